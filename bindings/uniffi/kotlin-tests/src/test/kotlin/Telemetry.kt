// An OpenTelemetry SDK that keeps its spans and metrics in memory.

import io.opentelemetry.api.common.Attributes
import io.opentelemetry.api.trace.Span
import io.opentelemetry.sdk.OpenTelemetrySdk
import io.opentelemetry.sdk.metrics.SdkMeterProvider
import io.opentelemetry.sdk.metrics.data.MetricData
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter
import io.opentelemetry.sdk.trace.SdkTracerProvider
import io.opentelemetry.sdk.trace.data.SpanData
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor
import io.opentelemetry.sdk.trace.samplers.Sampler
import java.util.concurrent.TimeUnit

class Telemetry(sampler: Sampler = Sampler.alwaysOn()) {
    private val exporter = InMemorySpanExporter.create()
    private val reader = InMemoryMetricReader.create()
    private val tracers = SdkTracerProvider.builder().setSampler(sampler).addSpanProcessor(SimpleSpanProcessor.create(exporter))
    val sdk: OpenTelemetrySdk = OpenTelemetrySdk.builder()
        .setTracerProvider(tracers.build())
        .setMeterProvider(SdkMeterProvider.builder().registerMetricReader(reader).build())
        .build()

    /** The spans that have ended, in the order of their end. */
    val spans: List<SpanData> get() = exporter.finishedSpanItems

    fun startSpan(name: String): Span = sdk.getTracer("test").spanBuilder(name).setNoParent().startSpan()

    fun metrics(): Map<String, MetricData> = reader.collectAllMetrics().associateBy { it.name }
}

fun Attributes.byName(): Map<String, Any> = asMap().mapKeys { it.key.key }

/** Polls [condition] for up to a minute. */
fun awaitCondition(description: String, condition: () -> Boolean) {
    val deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(1)
    while (!condition()) {
        check(System.nanoTime() < deadline) { "timed out waiting for $description" }
        Thread.sleep(20)
    }
}
