package org.baokit.springtests;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.micrometer.core.instrument.Meter;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import io.micrometer.core.instrument.search.Search;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.data.MetricData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SpanProcessor;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.baokit.BaokitException;
import org.baokit.BlockingClient;
import org.junit.jupiter.api.Test;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;

class TelemetryTest extends ApplicationFixture {
  private static final String URI = "openbao+kv2://secret/traced";

  static class WithSpans {
    final InMemorySpanExporter exporter = InMemorySpanExporter.create();

    @Bean
    SpanProcessor inMemory() {
      return SimpleSpanProcessor.create(exporter);
    }

    SpanData span(String name) {
      return exporter.getFinishedSpanItems().stream()
          .filter(span -> span.getName().equals(name))
          .findFirst()
          .orElseThrow();
    }
  }

  static class WithMetricReader {
    final InMemoryMetricReader reader = InMemoryMetricReader.create();

    @Bean
    OpenTelemetry openTelemetry() {
      return OpenTelemetrySdk.builder()
          .setMeterProvider(SdkMeterProvider.builder().registerMetricReader(reader).build())
          .build();
    }
  }

  @Test
  void observationIsTheParentAndMetricsReachMicrometer() throws Exception {
    Servers.write("traced", Map.of("key", MARKER));
    String properties =
        """
        spring.config.import=baokit:secret/traced
        management.tracing.sampling.probability=1
        baokit.telemetry.include-paths=true
        """;
    ApplicationContext context =
        start(ROOT + Servers.pool("traced") + properties, Full.class, WithSpans.class);
    BlockingClient client = context.getBean(BlockingClient.class);
    Observation.createNotStarted("order", context.getBean(ObservationRegistry.class))
        .observe(() -> client.unchecked().read(URI).close());

    WithSpans spans = context.getBean(WithSpans.class);
    SpanData read = spans.span("baokit.read");
    assertThat(read.getParentSpanId()).isEqualTo(spans.span("order").getSpanId());
    assertThat(read.getAttributes().get(AttributeKey.stringKey("baokit.uri"))).isEqualTo(URI);

    MeterRegistry meters = context.getBean(MeterRegistry.class);
    client.readReference(URI).close();
    // The import's read counts too.
    assertThat(
            meters
                .get("baokit.operation.duration")
                .tags("baokit.operation", "read_many", "error.type", "none")
                .functionTimer()
                .count())
        .isEqualTo(2);
    assertThat(meters.get("baokit.credential.ttl").tag("baokit.engine", "database").gauge().value())
        .isBetween(1.0, 3600.0);
    assertThat(meters.get("baokit.fallback.reads").functionCounter().count()).isZero();
    assertThat(meters.get("baokit.cache.stale_hits").functionCounter().count()).isZero();

    assertThatThrownBy(() -> client.read(URI + "/missing")).isInstanceOf(BaokitException.class);
    Search errors = meters.find("baokit.operation.errors").tag("error.type", "SECRET_NOT_FOUND");
    for (int attempt = 0; attempt < 600 && errors.meter() == null; attempt++) {
      Thread.sleep(100);
    }
    assertThat(errors.functionCounter().count()).isEqualTo(1);

    // A counter's unit would become part of its name in Prometheus.
    Meter.Id id = errors.meter().getId();
    assertThat(id.getBaseUnit()).isNull();
    assertThat(id.getDescription()).isNotEmpty();
    assertThat(meters.get("baokit.credential.ttl").gauge().getId().getBaseUnit())
        .isEqualTo("seconds");
  }

  @Test
  void cancelledCallHasADurationButIsNoError() throws Exception {
    try (ServerSocket silent = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
      silent.setSoTimeout(60_000);
      String url = "baokit.url=http://127.0.0.1:" + silent.getLocalPort();
      ApplicationContext context = start(url + "\nbaokit.token=root\nbaokit.timeout=60\n");
      BlockingClient client = context.getBean(BlockingClient.class);
      FutureTask<?> call = new FutureTask<>(client::lookupSelf);
      new Thread(call).start();
      Socket connection = silent.accept();
      call.cancel(true);
      for (int attempt = 0; attempt < 600 && client.stats().getOperations().isEmpty(); attempt++) {
        Thread.sleep(100);
      }
      connection.close();

      MeterRegistry meters = new SimpleMeterRegistry();
      context.getBean(MeterBinder.class).bindTo(meters);
      assertThat(meters.find("baokit.operation.errors").meters()).isEmpty();
      Search duration = meters.find("baokit.operation.duration").tag("error.type", "none");
      assertThat(duration.tag("baokit.cancelled", "1").functionTimer().count()).isEqualTo(1);
    }
  }

  @Test
  void metricsGoOnlyToOpenTelemetryIfItHasAReader() throws Exception {
    ApplicationContext context = start(ROOT, Minimal.class, WithMetricReader.class);
    MeterRegistry meters = new SimpleMeterRegistry();
    context.getBean(MeterBinder.class).bindTo(meters);
    assertThat(meters.getMeters()).isEmpty();
    assertThat(context.getBean(WithMetricReader.class).reader.collectAllMetrics())
        .extracting(MetricData::getName)
        .contains("baokit.failovers");
  }

  @Test
  void propertyTurnsTelemetryOff() throws Exception {
    ApplicationContext context =
        start(ROOT + "baokit.telemetry.enabled=false", Minimal.class, WithMetricReader.class);
    assertThat(context.getBeansOfType(MeterBinder.class)).isEmpty();
    assertThat(context.getBean(WithMetricReader.class).reader.collectAllMetrics()).isEmpty();
  }
}
