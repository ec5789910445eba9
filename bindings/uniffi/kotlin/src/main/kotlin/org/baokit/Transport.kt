// The application's HTTP stack as the client's transport.

package org.baokit

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.DelicateCoroutinesApi
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.GlobalScope
import kotlinx.coroutines.Job
import kotlinx.coroutines.isActive
import kotlinx.coroutines.launch
import org.baokit.ffi.Reply
import org.baokit.ffi.RequestSender
import org.baokit.ffi.senderTransport
import org.baokit.ffi.threads
import java.io.IOException
import java.util.concurrent.ConcurrentHashMap
import org.baokit.ffi.Client as NativeClient
import org.baokit.ffi.Transport as NativeTransport

/** A request for a [Transport]. Printing it shows neither the headers nor the body. */
public typealias HttpRequest = org.baokit.ffi.HttpRequest

/** A response with any status. Printing it shows neither the headers nor the body. */
public typealias HttpResponse = org.baokit.ffi.HttpResponse

/** An HTTP header. Printing it shows only the name. */
public typealias HttpHeader = org.baokit.ffi.HttpHeader

/** How far a failed request got. */
public typealias FailureKind = org.baokit.ffi.FailureKind

/** Sends a client's HTTP requests. [OkHttpTransport] is the implementation for most applications. */
public interface Transport {
    /**
     * Sends [request] once. It must not retry, follow a redirect, cache the response or change the request's `target`. The
     * coroutine is cancelled if the client abandons the request.
     *
     * @throws TransportFailure if there is no response. Any other exception fails the call without a retry.
     */
    public suspend fun send(request: HttpRequest): HttpResponse
}

/**
 * A request that got no response.
 *
 * @property kind how far the request got. The client resends a write only if nothing was sent, so use `AFTER_SEND` if in doubt.
 * @param message appears in the call's error, so it must not contain a header or a body
 */
public class TransportFailure(public val kind: FailureKind, message: String, cause: Throwable? = null) :
    IOException(message, cause)

/** Calls [create] with the native form of [given]. The new client holds the only reference, so closing it releases the transport. */
internal fun withTransport(given: Transport?, create: (NativeTransport?) -> NativeClient): NativeClient = translated {
    val native = nativeTransport(given)
    (native as? AutoCloseable).use { create(native) }
}

/** Adapts [given] for the native library. Returns null to select the Rust transport. */
private fun nativeTransport(given: Transport?): NativeTransport? {
    if (given != null) return senderTransport(TransportSender(given))
    if (org.baokit.ffi.hasRustTransport()) return null
    val own = OkHttpTransport()
    return senderTransport(TransportSender(own) { own.closeIdleConnections() })
}

/** Runs each request of [transport] in a coroutine. */
private class TransportSender(private val transport: Transport, private val onRelease: () -> Unit = {}) : RequestSender {
    private val running = ConcurrentHashMap<ULong, Job>()

    @OptIn(DelicateCoroutinesApi::class)
    override fun start(id: ULong, request: HttpRequest, reply: Reply) {
        // `OkHttpTransport.send` never blocks. Running it without a dispatcher saves several thread switches per request.
        val (dispatcher, start) = when (transport) {
            is OkHttpTransport -> Dispatchers.Unconfined to CoroutineStart.UNDISPATCHED
            else -> threads to CoroutineStart.DEFAULT
        }
        val job = GlobalScope.launch(dispatcher, start) {
            try {
                reply.respond(transport.send(request).checked())
            } catch (error: Throwable) {
                if (isActive) reply.failWith(error)
            }
        }
        running[id] = job
        job.invokeOnCompletion {
            running.remove(id)
            reply.close()
        }
    }

    override fun cancel(id: ULong) {
        running[id]?.cancel()
    }

    override fun retireConnections(origin: String) {
        if (transport is OkHttpTransport) transport.retireConnections(origin)
    }

    override fun release() = onRelease()
}

/** Checks the headers in advance, because the generated code leaks a handle if it can't convert an argument. */
private fun HttpResponse.checked() = apply { headers.forEach { wellFormed("${it.name}:${it.value}", "INVALID_VALUE") } }

private fun Reply.failWith(error: Throwable) = when (error) {
    is TransportFailure -> fail(error.kind, CallbackFailures.register(error.cause ?: error, "${error.message}"))
    else -> fail(FailureKind.APPLICATION, CallbackFailures.register(error))
}
