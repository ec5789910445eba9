// The application's observer of operations and attempts.

package org.baokit

import org.baokit.ffi.ObservedValue
import java.util.concurrent.atomic.AtomicBoolean
import org.baokit.ffi.ClientObserver as NativeObserver
import org.baokit.ffi.ObservedSpan as NativeSpan
import org.baokit.ffi.SpanOutcome as NativeOutcome

/**
 * Receives the start and the end of a client's operations and attempts. See [Client.observe].
 *
 * The methods run synchronously and concurrently, so they must be thread-safe and must not block. An operation starts on its
 * caller's thread, and background work on a daemon thread. An exception doesn't affect the call; the first one is logged.
 */
public fun interface ClientObserver {
    /** Whether spans have the attributes `baokit.uri`, `url.path` and `url.full`, which name the secret. It is read once. */
    public val includePaths: Boolean get() = false

    /** Called when a span starts. For an attempt, a valid result is sent as the request's `traceparent` header. */
    public fun onStart(span: ObservedSpan): String? = null

    /** Called once for each started span, also if it is cancelled. A span ends before its parent does. */
    public fun onEnd(span: ObservedSpan, outcome: SpanOutcome)
}

/** An operation, or an attempt to send one of its requests. */
public class ObservedSpan internal constructor(native: NativeSpan) {
    /** Identifies the span within the process. */
    public val id: Long = native.id.toLong()

    /** The ID of the operation that this span belongs to. Without one, the parent is the caller's current span. */
    public val parent: Long? = native.parent?.toLong()

    /** The name, such as `baokit.read`, or an attempt's HTTP method. */
    public val name: String = native.name

    /** `operation` or `attempt`. */
    public val kind: String = native.kind

    /** Whether a background task started the operation. It then begins a new trace. */
    public val isBackground: Boolean = native.isBackground

    /** The attributes that are known at the start, named by OpenTelemetry's conventions. Each is a `String` or a `Long`. */
    public val attributes: Map<String, Any> = plainAttributes(native.attributes)

    /** Returns a description without the attributes. */
    override fun toString(): String = "ObservedSpan(id=$id, parent=$parent, name=$name)"
}

/** How a span ended. */
public class SpanOutcome internal constructor(native: NativeOutcome) {
    /** The seconds since the span started. */
    public val duration: Double = native.duration

    /** If the span failed: an operation's error code, or an attempt's status or kind of failure. Null if cancelled. */
    public val error: String? = native.error

    /** The attributes that are known at the end. Each is a `String` or a `Long`. */
    public val attributes: Map<String, Any> = plainAttributes(native.attributes)

    /** Returns a description without the attributes. */
    override fun toString(): String = "SpanOutcome(duration=$duration, error=$error)"
}

/** Calls [observer], and lets nothing that it throws reach the native library. */
internal class ObserverBridge(private val observer: ClientObserver) : NativeObserver {
    private val hasWarned = AtomicBoolean()

    // A string with an unpaired surrogate can't be passed to the native library, and a valid header is ASCII.
    override fun onStart(span: NativeSpan): String =
        guarded { observer.onStart(ObservedSpan(span)) }?.takeIf { header -> header.none(Char::isSurrogate) }.orEmpty()

    override fun onEnd(span: NativeSpan, outcome: NativeOutcome) {
        guarded { observer.onEnd(ObservedSpan(span), SpanOutcome(outcome)) }
    }

    private inline fun <T> guarded(call: () -> T): T? = try {
        call()
    } catch (error: Throwable) {
        // Omit the message, which could quote a secret.
        if (!hasWarned.getAndSet(true)) {
            logWarning("the observer threw ${error.javaClass.name}; calls are unaffected, and later exceptions aren't logged")
        }
        null
    }
}

private fun plainAttributes(attributes: Map<String, ObservedValue>): Map<String, Any> = attributes.mapValues { (_, value) ->
    when (value) {
        is ObservedValue.Text -> value.value
        is ObservedValue.Integer -> value.value
    }
}
