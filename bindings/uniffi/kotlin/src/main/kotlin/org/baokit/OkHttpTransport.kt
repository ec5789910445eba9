// The transport on OkHttp. Only this file and IdleConnections.kt may refer to OkHttp, which is an optional dependency.

package org.baokit

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Job
import kotlinx.coroutines.asExecutor
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.suspendCancellableCoroutine
import okhttp3.Call
import okhttp3.CookieJar
import okhttp3.Dns
import okhttp3.Interceptor
import okhttp3.OkHttpClient
import okhttp3.Request
import okhttp3.RequestBody.Companion.toRequestBody
import okhttp3.Response
import org.baokit.ffi.threads
import java.io.IOException
import java.net.HttpURLConnection.HTTP_OK
import java.net.InetAddress
import java.net.ProtocolException
import java.net.SocketException
import java.net.UnknownServiceException
import java.util.Collections
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.TimeUnit.MILLISECONDS
import java.util.concurrent.atomic.AtomicBoolean
import javax.net.ssl.SSLException
import kotlin.time.Duration
import kotlin.time.Duration.Companion.milliseconds

/**
 * Sends requests with OkHttp 4.12 or 5. It uses the TLS settings, certificate pins, proxy, DNS, connection pool and
 * interceptors of [client]. Interceptors see tokens and secrets, so don't let them log headers or bodies.
 *
 * The connect timeout of [client] applies if it is shorter than the request's, and includes DNS and the TLS handshake. Its other
 * timeouts, cache, cookies, authenticator and dispatcher aren't used. The transport never follows a redirect or sends a request
 * twice, even if an interceptor tries to.
 */
public class OkHttpTransport(private val client: OkHttpClient = OkHttpClient()) : Transport {
    /** The resolver of each origin whose connections have been retired. */
    private val resolvers = ConcurrentHashMap<String, Resolver>()

    private val idleConnections = IdleConnections()

    override suspend fun send(request: HttpRequest): HttpResponse = coroutineScope {
        val origin = request.url.removeSuffix(request.target)
        if (idleConnections.recordRequest(origin)) retireConnections(origin)
        val resolver = resolvers[origin]
        val attempt = Attempt(client, resolver ?: client.dns, idleConnections, request)
        val timer = launch(start = CoroutineStart.UNDISPATCHED) { attempt.failUnlessConnectedWithin(connectTimeout(request)) }
        suspendCancellableCoroutine { continuation ->
            continuation.invokeOnCancellation {
                resolvers[origin] = Resolver(client.dns, (resolver?.offset ?: 0) + if (attempt.mayBeSent) 0 else 1)
                attempt.call.cancel()
            }
            // `enqueue` would allow only five calls per host, keep the JVM alive, and crash Android if an interceptor throws.
            threads.asExecutor().execute { continuation.resumeWith(runCatching(attempt::execute)) }
        }.also { timer.cancel() }
    }

    /** Keeps later requests to [origin] off its present connections. Requests in flight continue. */
    @JvmSynthetic
    internal fun retireConnections(origin: String) {
        resolvers[origin] = Resolver(client.dns, resolvers[origin]?.offset ?: 0)
    }

    /** Empties the pool in the background, because Android forbids closing a TLS socket on the main thread. */
    @JvmSynthetic
    internal fun closeIdleConnections() = threads.asExecutor().execute(client.connectionPool::evictAll)

    /** Returns the shorter of both connect timeouts. Core abandons the attempt soon after its own, and assumes that it was sent. */
    private fun connectTimeout(request: HttpRequest): Duration {
        val limit = request.connectTimeout
        return if (client.connectTimeoutMillis == 0) limit else minOf(client.connectTimeoutMillis.milliseconds, limit)
    }
}

/**
 * Keeps requests off earlier connections, because OkHttp reuses a connection only for an equal [Dns].
 *
 * Cancelling a call leaves its HTTP/2 connection in the pool even if it is dead, as after a phone's sleep. Closing the socket
 * instead would break the application's own streams on a live one.
 *
 * @property offset the index of the address to try first, so that an unresponsive one doesn't use up every attempt
 */
private class Resolver(private val dns: Dns, val offset: Int) : Dns {
    override fun lookup(hostname: String): List<InetAddress> =
        dns.lookup(hostname).toMutableList().also { Collections.rotate(it, -offset) }
}

/**
 * One request, sent at most once.
 *
 * OkHttp retries and follows up between the last application interceptor and the first network interceptor, and its settings
 * can't disable all of that: it always repeats a GET after a 503 with `Retry-After: 0`, and without `retryOnConnectionFailure`
 * OkHttp 4 only tries the first address of a host. So [hideOutcome] shows that layer nothing to act on, and [restoreOutcome]
 * gives the application's interceptors the real outcome.
 */
private class Attempt(client: OkHttpClient, dns: Dns, private val idle: IdleConnections, private val request: HttpRequest) {
    private val connecting = Job()

    /** Cleared by either the connect timeout or the start of sending, which excludes the other. */
    private val isPending = AtomicBoolean(true)

    @Volatile
    var mayBeSent = false
        private set
    private var status: Int? = null
    private var connectError: IOException? = null

    /** How many more connections may turn out to be closed. After these, OkHttp opens a new one. */
    private var suspects = client.connectionPool.idleConnectionCount()

    val call: Call = client.newBuilder()
        .dns(dns)
        .cache(null)
        .cookieJar(CookieJar.NO_COOKIES)
        .readTimeout(0, MILLISECONDS)
        .writeTimeout(0, MILLISECONDS)
        .callTimeout(0, MILLISECONDS)
        .addInterceptor(::restoreOutcome)
        .apply { networkInterceptors().add(0, Interceptor(::hideOutcome)) }
        .build()
        .newCall(request.toOkHttp())

    fun execute(): HttpResponse {
        val response = try {
            call.execute()
        } catch (error: IOException) {
            // An interceptor that throws an exception of its own may have sent the request some other way.
            throw if (error === connectError && !mayBeSent) notSent(error) else maybeSent(error)
        }
        return response.use {
            HttpResponse(it.code.toUShort(), it.headers.map { (name, value) -> HttpHeader(name, value) }, readBody(it))
        }
    }

    /** OkHttp's own connect timeout covers neither DNS nor the TLS handshake. */
    suspend fun failUnlessConnectedWithin(timeout: Duration) {
        connecting.join()
        delay(timeout)
        if (isPending.getAndSet(false)) throw TransportFailure(FailureKind.CONNECT, "no connection within $timeout")
    }

    private fun restoreOutcome(chain: Interceptor.Chain): Response {
        if (mayBeSent) throw TransportFailure(FailureKind.AFTER_SEND, "an interceptor tried to send the request again")
        connecting.complete()
        try {
            val response = proceedOnOpenConnection(chain)
            return response.newBuilder().code(status ?: response.code).build()
        } catch (error: Unrecoverable) {
            throw error.original
        } catch (error: IOException) {
            connectError = error
            throw error
        }
    }

    private fun proceedOnOpenConnection(chain: Interceptor.Chain): Response {
        while (true) {
            try {
                return chain.proceed(chain.request())
            } catch (_: ClosedWhileIdle) {
                suspects--
            }
        }
    }

    private fun hideOutcome(chain: Interceptor.Chain): Response {
        val connection = chain.connection()
        // OkHttp discards the connection of an exchange that fails.
        if (suspects > 0 && connection != null && idle.isUnusable(connection)) throw ClosedWhileIdle()
        if (!isPending.getAndSet(false)) throw Unrecoverable(TransportFailure(FailureKind.CONNECT, "connected too late"))
        mayBeSent = true
        try {
            val response = chain.proceed(chain.request())
            status = response.code
            connection?.let(idle::markUsed)
            return response.newBuilder().code(HTTP_OK).build()
        } catch (error: IOException) {
            throw Unrecoverable(error)
        }
    }

    private fun readBody(response: Response): ByteArray {
        val body = response.body ?: return ByteArray(0)
        val limit = request.maxResponseBytes.toLong()
        val length = body.contentLength()
        try {
            // Never read past the end: OkHttp may close the HTTP/2 connection after the last byte, which fails the next read.
            if (length in 0..limit) return body.source().readByteArray(length)
            if (length < 0 && !body.source().request(limit + 1)) return body.source().buffer.readByteArray()
        } catch (error: IOException) {
            throw TransportFailure(FailureKind.BODY, "the response ended early", error)
        }
        throw TransportFailure(FailureKind.TOO_LARGE, "the response is longer than $limit bytes")
    }
}

/** Wraps an exception in a type that OkHttp never retries. */
private class Unrecoverable(val original: IOException) : ProtocolException()

/** A pooled connection was closed or idle for too long, so nothing was sent on it. OkHttp never retries this type. */
private class ClosedWhileIdle : ProtocolException()

private fun HttpRequest.toOkHttp(): Request {
    val content = body ?: ByteArray(0).takeIf { method in setOf("POST", "PUT", "PATCH") }
    val converted = try {
        val builder = Request.Builder().url(url).method(method, content?.toRequestBody()).header("accept-encoding", "identity")
        headers.forEach { builder.header(it.name, it.value) }
        builder.build()
    } catch (_: IllegalArgumentException) {
        // Omit the exception, which quotes an invalid header's value.
        throw TransportFailure(FailureKind.BEFORE_SEND, "OkHttp can't send this URL or header, or a body with GET or HEAD")
    }
    if (listOfNotNull(converted.url.encodedPath, converted.url.encodedQuery).joinToString("?") != target) {
        throw TransportFailure(FailureKind.BEFORE_SEND, "OkHttp's URL parser would change the path")
    }
    return converted
}

/** How the JDK and Android report a peer that doesn't speak TLS. */
private val NOT_TLS = Regex("(?i)unrecognized SSL message|WRONG_VERSION_NUMBER|Unable to parse TLS packet header")

private fun notSent(error: IOException): TransportFailure {
    // An UnknownServiceException means that Android or `connectionSpecs` forbid cleartext, or the server's TLS versions.
    val kind = when {
        error is UnknownServiceException -> FailureKind.TLS
        error !is SSLException -> FailureKind.CONNECT
        NOT_TLS.containsMatchIn("$error") -> FailureKind.NOT_TLS
        else -> FailureKind.TLS
    }
    return TransportFailure(kind, "$error".lines().first(), error)
}

/** Includes only the system's messages, because those of OkHttp and of interceptors can quote a request or a response. */
private fun maybeSent(error: IOException): TransportFailure = when {
    error is TransportFailure -> error
    error is SocketException || error is SSLException -> TransportFailure(FailureKind.AFTER_SEND, "$error", error)
    error.message.orEmpty().startsWith("Unexpected status line") -> TransportFailure(FailureKind.NOT_HTTP, "not HTTP")
    else -> TransportFailure(FailureKind.AFTER_SEND, "the request ended with ${error.javaClass.name}", error)
}
