// Turns an observer's events into OpenTelemetry spans.

package org.baokit.opentelemetry

import io.opentelemetry.api.common.Attributes
import io.opentelemetry.api.trace.Span
import io.opentelemetry.api.trace.SpanKind
import io.opentelemetry.api.trace.StatusCode
import io.opentelemetry.api.trace.Tracer
import io.opentelemetry.context.Context
import org.baokit.ClientObserver
import org.baokit.ObservedSpan
import org.baokit.SpanOutcome
import java.util.concurrent.ConcurrentHashMap

internal class TracingObserver(private val tracer: Tracer, private val metrics: Metrics, override val includePaths: Boolean) :
    ClientObserver {
    /** The context of each span that hasn't ended, by its ID. */
    private val contexts = ConcurrentHashMap<Long, Context>()

    override fun onStart(span: ObservedSpan): String? {
        val parent = span.parent?.let(contexts::get) ?: if (span.isBackground) Context.root() else Context.current()
        val started = tracer.spanBuilder(span.name)
            .setParent(parent)
            .setSpanKind(if (span.isAttempt) SpanKind.CLIENT else SpanKind.INTERNAL)
            .setAllAttributes(toAttributes(span.attributes))
            .startSpan()
        contexts[span.id] = parent.with(started)
        // The configured propagators could add baggage, or use another format.
        return started.spanContext.takeIf { span.isAttempt && it.isValid }?.run { "00-$traceId-$spanId-${traceFlags.asHex()}" }
    }

    override fun onEnd(span: ObservedSpan, outcome: SpanOutcome) {
        val context = contexts.remove(span.id) ?: Context.root()
        metrics.record(span, outcome, context)
        val ended = Span.fromContext(context).setAllAttributes(toAttributes(outcome.attributes))
        if (outcome.error != null) ended.setStatus(StatusCode.ERROR)
        ended.end()
    }
}

internal val ObservedSpan.isAttempt: Boolean get() = kind == "attempt"

internal fun toAttributes(values: Map<String, Any>): Attributes {
    val builder = Attributes.builder()
    for ((name, value) in values) {
        if (value is Long) builder.put(name, value) else builder.put(name, value.toString())
    }
    return builder.build()
}
