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
    registerCounter(registry, "baokit.attempts", Stats::getAttempts);
    registerCounter(registry, "baokit.failovers", Stats::getFailovers);
    registerCounter(registry, "baokit.cache.hits", Stats::getCacheHits);
    registerCounter(registry, "baokit.cache.stale_hits", Stats::getStaleCacheHits);
    registerCounter(registry, "baokit.fallback.reads", Stats::getFallbackReads);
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
          registerOperation(registry, tags(operation), operation.getCode() != null);
        }
      }
      if (stats.getTokenTtl() != null && known.add(Tags.empty())) {
        registerTtl(registry, "baokit.token.ttl", Tags.empty(), Stats::getTokenTtl);
      }
      for (String engine : stats.getCredentialTtls().keySet()) {
        Tags tags = Tags.of("baokit.engine", engine);
        if (known.add(tags)) {
          registerTtl(
              registry, "baokit.credential.ttl", tags, it -> it.getCredentialTtls().get(engine));
        }
      }
    }
  }

  private void registerCounter(MeterRegistry registry, String name, ToLongFunction<Stats> value) {
    FunctionCounter.builder(name, this, it -> it.stats().mapToLong(value).sum()).register(registry);
  }

  private void registerOperation(MeterRegistry registry, Tags tags, boolean isError) {
    FunctionTimer.builder(
            "baokit.operation.duration",
            this,
            it -> it.sum(tags, OperationStats::getCalls),
            it -> it.sum(tags, OperationStats::getMicroseconds),
            TimeUnit.MICROSECONDS)
        .tags(tags)
        .register(registry);
    if (isError) {
      FunctionCounter.builder(
              "baokit.operation.errors", this, it -> it.sum(tags, OperationStats::getCalls))
          .tags(tags)
          .register(registry);
    }
  }

  private void registerTtl(
      MeterRegistry registry, String name, Tags tags, Function<Stats, Long> ttl) {
    Gauge.builder(name, this, it -> it.minimum(ttl))
        .tags(tags)
        .baseUnit("seconds")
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

  /** Prometheus requires the same tag names on all meters of one name, hence {@code none}. */
  private static Tags tags(OperationStats operation) {
    String code = Objects.requireNonNullElse(operation.getCode(), "none");
    return Tags.of("baokit.operation", operation.getOperation(), "error.type", code);
  }
}
