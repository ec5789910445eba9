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

private const val OPERATION = "baokit.operation"
private const val FAILOVERS = "baokit.failovers"
private const val CACHE_HITS = "baokit.cache.hits"
private const val STALE_HITS = "baokit.cache.stale_hits"
private const val FALLBACK_READS = "baokit.fallback.reads"
private val BUCKETS = listOf(0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0)

/** The clients of each meter and meter provider. A value must not refer to its key, or neither could be collected. */
private val clientsByMeter = WeakHashMap<Any, LiveClients>()

internal class Metrics(private val provider: MeterProvider, private val meter: Meter) {
    private val duration = meter.histogramBuilder("baokit.operation.duration")
        .setUnit("s")
        .setDescription("The duration of operations, including logins, waits and retries")
        .setExplicitBucketBoundariesAdvice(BUCKETS)
        .build()
    private val errors = counter("baokit.operation.errors", "{error}", "Failed operations")
    private val attempts = counter("baokit.attempts", "{attempt}", "HTTP requests, including retries and logins")
    private val failovers = counter(FAILOVERS, "{failover}", "Requests that a node served after another attempt failed")
    private val cacheHits = counter(CACHE_HITS, "{hit}", "Reads that the cache served")
    private val staleHits = counter(STALE_HITS, "{hit}", "Cache hits that returned an expired entry")
    private val fallbackReads = counter(FALLBACK_READS, "{read}", "Reads sent to any node because the leader was unavailable")

    /** Includes [client] in the gauges, until it is garbage-collected. */
    fun track(client: Client) {
        // An alert can't see the first increase of a series that starts at 1.
        for (counter in listOf(failovers, staleHits, fallbackReads)) counter.add(0)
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
        (outcome.attributes[FAILOVERS] as? Long)?.let { failovers.add(it, Attributes.empty(), context) }
        (outcome.attributes[CACHE_HITS] as? Long)?.let { cacheHits.add(it, Attributes.empty(), context) }
        (outcome.attributes[STALE_HITS] as? Long)?.let { staleHits.add(it, Attributes.empty(), context) }
        (outcome.attributes[FALLBACK_READS] as? Long)?.let { fallbackReads.add(it, Attributes.empty(), context) }
        if (span.isAttempt) return attempts.add(1, Attributes.empty(), context)
        val labels = Attributes.builder().put(OPERATION, span.attributes[OPERATION].toString())
        val attributes = labels.apply { outcome.error?.let { put("error.type", it) } }.build()
        duration.record(outcome.duration, attributes, context)
        if (outcome.error != null) errors.add(1, attributes, context)
    }

    private fun counter(name: String, unit: String, description: String): LongCounter =
        meter.counterBuilder(name).setUnit(unit).setDescription(description).build()
}

/** The clients that share one pair of gauges. */
private class LiveClients {
    private val clients = Collections.newSetFromMap(WeakHashMap<Client, Boolean>())

    fun add(client: Client) {
        synchronized(clients) { clients.add(client) }
    }

    fun registerGauges(meter: Meter) {
        fun gauge(name: String, description: String) = meter.gaugeBuilder(name).ofLongs().setUnit("s").setDescription(description)
        gauge("baokit.token.ttl", "The time for which the token remains usable").buildWithCallback { measurement ->
            stats().mapNotNull { it.tokenTtl }.minOrNull()?.let { measurement.record(it.toLong()) }
        }
        gauge("baokit.credential.ttl", "The time for which kept credentials remain usable").buildWithCallback { measurement ->
            for ((engine, ttls) in stats().flatMap { it.credentialTtls.entries }.groupBy({ it.key }, { it.value.toLong() })) {
                measurement.record(ttls.min(), Attributes.of(AttributeKey.stringKey("baokit.engine"), engine))
            }
        }
    }

    // `toList` would fail if the only client were collected between its calls of `size` and `next`.
    private fun stats(): List<Stats> = synchronized(clients) { ArrayList(clients) }.map(Client::stats)
}
