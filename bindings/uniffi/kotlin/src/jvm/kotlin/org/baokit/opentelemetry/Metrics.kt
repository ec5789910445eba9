// The OpenTelemetry instruments of a client.

package org.baokit.opentelemetry

import io.opentelemetry.api.common.AttributeKey
import io.opentelemetry.api.common.Attributes
import io.opentelemetry.api.metrics.LongCounter
import io.opentelemetry.api.metrics.Meter
import io.opentelemetry.api.metrics.MeterProvider
import io.opentelemetry.context.Context
import org.baokit.Client
import org.baokit.ObservedSpan
import org.baokit.SpanOutcome
import org.baokit.Stats
import java.util.Collections
import java.util.WeakHashMap

/** The counters that start at 0, because an alert can't see the first increase of a series that starts at 1. */
private val ALERTED = listOf(Metric.FAILOVERS, Metric.CACHE_STALE_HITS, Metric.FALLBACK_READS)

/** The clients of each meter and meter provider. A value must not refer to its key, or neither could be collected. */
private val clientsByMeter = WeakHashMap<Any, LiveClients>()

internal class Metrics(private val provider: MeterProvider, private val meter: Meter) {
    private val duration = Metric.OPERATION_DURATION.run {
        meter.histogramBuilder(id).setUnit(unit).setDescription(description).setExplicitBucketBoundariesAdvice(BUCKETS).build()
    }
    private val errors = counter(Metric.OPERATION_ERRORS)
    private val attempts = counter(Metric.ATTEMPTS)

    /** The counters that add up the span attribute with their name. */
    private val sums = (ALERTED + Metric.CACHE_HITS).associate { it.id to counter(it) }

    /** Includes [client] in the gauges, until it is garbage-collected. */
    fun track(client: Client) {
        for (metric in ALERTED) sums[metric.id]?.add(0)
        synchronized(clientsByMeter) {
            // Two SDKs may wrap one provider and share its meter, and a bridge may create a new meter for each call.
            val clients = clientsByMeter[meter] ?: clientsByMeter[provider] ?: LiveClients().also { it.registerGauges(meter) }
            clientsByMeter[meter] = clients
            clientsByMeter[provider] = clients
            clients.add(client)
        }
    }

    /** Records a span that has ended. [context] links exemplars to it. */
    fun record(span: ObservedSpan, outcome: SpanOutcome, context: Context) {
        for ((name, value) in outcome.attributes) {
            if (value is Long) sums[name]?.add(value, Attributes.empty(), context)
        }
        if (span.isAttempt) return attempts.add(1, Attributes.empty(), context)
        val all = span.attributes + outcome.attributes
        val attributes = toAttributes(all.filterKeys { it in Metric.OPERATION_DURATION.attributes })
        duration.record(outcome.duration, attributes, context)
        if (outcome.error != null) errors.add(1, attributes, context)
    }

    private fun counter(metric: Metric): LongCounter =
        meter.counterBuilder(metric.id).setUnit(metric.unit).setDescription(metric.description).build()
}

/** The clients that share one pair of gauges. */
private class LiveClients {
    private val clients = Collections.newSetFromMap(WeakHashMap<Client, Boolean>())

    fun add(client: Client) {
        synchronized(clients) { clients.add(client) }
    }

    fun registerGauges(meter: Meter) {
        fun gauge(metric: Metric) =
            meter.gaugeBuilder(metric.id).ofLongs().setUnit(metric.unit).setDescription(metric.description)
        gauge(Metric.TOKEN_TTL).buildWithCallback { measurement ->
            stats().mapNotNull { it.tokenTtl }.minOrNull()?.let { measurement.record(it.toLong()) }
        }
        gauge(Metric.CREDENTIAL_TTL).buildWithCallback { measurement ->
            for ((engine, ttls) in stats().flatMap { it.credentialTtls.entries }.groupBy({ it.key }, { it.value.toLong() })) {
                measurement.record(ttls.min(), Attributes.of(AttributeKey.stringKey("baokit.engine"), engine))
            }
        }
    }

    // `toList` would fail if the only client were collected between its calls of `size` and `next`.
    private fun stats(): List<Stats> = synchronized(clients) { ArrayList(clients) }.map(Client::stats)
}
