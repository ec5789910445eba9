package org.baokit.spring;

import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.FunctionTimer;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tags;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.function.ToDoubleFunction;
import java.util.function.ToLongFunction;
import java.util.stream.Stream;
import org.baokit.BlockingClient;
import org.baokit.Results.OperationStats;
import org.baokit.Results.Stats;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;

/** Publishes {@link BlockingClient#stats} to Micrometer, with the OpenTelemetry adapter's names. */
final class StatsBinder implements MeterBinder, AutoCloseable {
  private final List<BlockingClient> clients;
  private final BooleanSupplier isNeeded;
  private final ScheduledExecutorService scheduler;

  StatsBinder(List<BlockingClient> clients, BooleanSupplier isNeeded) {
    this.clients = clients;
    this.isNeeded = isNeeded;
    CustomizableThreadFactory threads = new CustomizableThreadFactory("baokit-metrics-");
    threads.setDaemon(true);
    scheduler = Executors.newSingleThreadScheduledExecutor(threads);
  }

  @Override
  public void bindTo(MeterRegistry registry) {
    if (!isNeeded.getAsBoolean()) {
      return;
    }
    registerCounter(registry, Metric.ATTEMPTS, Stats::getAttempts);
    registerCounter(registry, Metric.FAILOVERS, Stats::getFailovers);
    registerCounter(registry, Metric.CACHE_HITS, Stats::getCacheHits);
    registerCounter(registry, Metric.CACHE_STALE_HITS, Stats::getStaleCacheHits);
    registerCounter(registry, Metric.FALLBACK_READS, Stats::getFallbackReads);
    // A meter has fixed tags, and operations, error codes and engines appear over time.
    Set<Tags> known = new HashSet<>();
    registerNew(registry, known);
    scheduler.scheduleWithFixedDelay(() -> registerNew(registry, known), 1, 1, TimeUnit.SECONDS);
  }

  @Override
  public void close() {
    scheduler.shutdown();
  }

  private void registerNew(MeterRegistry registry, Set<Tags> known) {
    for (Stats stats : stats().toList()) {
      for (OperationStats operation : stats.getOperations()) {
        if (known.add(tags(operation))) {
          registerOperation(registry, operation);
        }
      }
      if (stats.getTokenTtl() != null && known.add(Tags.empty())) {
        registerTtl(registry, Metric.TOKEN_TTL, Tags.empty(), Stats::getTokenTtl);
      }
      for (String engine : stats.getCredentialTtls().keySet()) {
        Tags tags = Tags.of("baokit.engine", engine);
        if (known.add(tags)) {
          registerTtl(
              registry, Metric.CREDENTIAL_TTL, tags, it -> it.getCredentialTtls().get(engine));
        }
      }
    }
  }

  private void registerCounter(MeterRegistry registry, Metric metric, ToLongFunction<Stats> value) {
    registerCounter(registry, metric, Tags.empty(), it -> it.stats().mapToLong(value).sum());
  }

  private void registerCounter(
      MeterRegistry registry, Metric metric, Tags tags, ToDoubleFunction<StatsBinder> value) {
    FunctionCounter.builder(metric.id, this, value)
        .tags(tags)
        .baseUnit(metric.baseUnit)
        .description(metric.description)
        .register(registry);
  }

  private void registerOperation(MeterRegistry registry, OperationStats operation) {
    Tags tags = tags(operation);
    FunctionTimer.builder(
            Metric.OPERATION_DURATION.id,
            this,
            it -> it.sum(tags, OperationStats::getCalls),
            it -> it.sum(tags, OperationStats::getMicroseconds),
            TimeUnit.MICROSECONDS)
        .tags(tags)
        .description(Metric.OPERATION_DURATION.description)
        .register(registry);
    if (hasFailed(operation)) {
      registerCounter(
          registry,
          Metric.OPERATION_ERRORS,
          errorTags(operation),
          it -> it.sum(tags, OperationStats::getCalls));
    }
  }

  private void registerTtl(
      MeterRegistry registry, Metric metric, Tags tags, Function<Stats, Long> ttl) {
    Gauge.builder(metric.id, this, it -> it.minimum(ttl))
        .tags(tags)
        .baseUnit(metric.baseUnit)
        .description(metric.description)
        .register(registry);
  }

  private long sum(Tags tags, ToLongFunction<OperationStats> value) {
    return stats()
        .flatMap(stats -> stats.getOperations().stream())
        .filter(operation -> tags(operation).equals(tags))
        .mapToLong(value)
        .sum();
  }

  private double minimum(Function<Stats, Long> ttl) {
    return stats()
        .map(ttl)
        .filter(Objects::nonNull)
        .mapToDouble(Long::doubleValue)
        .min()
        .orElse(Double.NaN);
  }

  private Stream<Stats> stats() {
    return clients.stream().map(BlockingClient::stats);
  }

  /** Prometheus requires the same tag names on all meters of one name, hence 0 and "none". */
  private static Tags tags(OperationStats operation) {
    return errorTags(operation).and("baokit.cancelled", isCancelled(operation) ? "1" : "0");
  }

  private static Tags errorTags(OperationStats operation) {
    String code = hasFailed(operation) ? operation.getCode() : "none";
    return Tags.of("baokit.operation", operation.getOperation(), "error.type", code);
  }

  private static boolean hasFailed(OperationStats operation) {
    return operation.getCode() != null && !isCancelled(operation);
  }

  private static boolean isCancelled(OperationStats operation) {
    return Metric.CANCELLED_CODE.equals(operation.getCode());
  }
}
