// OkHttpTransport sends each request at most once, and reports how far a failed request got.

import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import kotlinx.coroutines.runBlocking
import okhttp3.Cache
import okhttp3.CertificatePinner
import okhttp3.ConnectionSpec
import okhttp3.Cookie
import okhttp3.CookieJar
import okhttp3.Dns
import okhttp3.HttpUrl
import okhttp3.OkHttpClient
import okhttp3.Protocol
import okhttp3.mockwebserver.Dispatcher
import okhttp3.mockwebserver.MockResponse
import okhttp3.mockwebserver.MockWebServer
import okhttp3.mockwebserver.RecordedRequest
import okhttp3.mockwebserver.SocketPolicy
import okhttp3.tls.HandshakeCertificates
import okhttp3.tls.HeldCertificate
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.FailureKind
import org.baokit.HttpHeader
import org.baokit.HttpRequest
import org.baokit.HttpResponse
import org.baokit.OkHttpTransport
import org.baokit.TransportFailure
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable
import org.junit.jupiter.api.io.TempDir
import java.io.File
import java.io.IOException
import java.net.InetAddress
import java.net.InetSocketAddress
import java.net.Proxy
import java.net.Socket
import java.util.concurrent.CyclicBarrier
import java.util.concurrent.TimeUnit.MILLISECONDS
import java.util.concurrent.TimeUnit.SECONDS
import java.util.concurrent.atomic.AtomicInteger
import javax.net.SocketFactory
import kotlin.time.Duration.Companion.seconds

private const val LIMIT = 100
private const val CANARY = "canary-41c9"

@Timeout(120)
class OkHttpTest {
    private val server = MockWebServer().apply { start(LOOPBACK, 0) }
    private val app = OkHttpClient.Builder()
    private var origin = "http://127.0.0.1:${server.port}"

    @AfterEach
    fun stop() = server.shutdown()

    @Test
    fun `request and response pass unchanged through the application's interceptors`() {
        app.addInterceptor { it.proceed(it.request().newBuilder().header("x-app", "1").build()) }
        server.enqueue(MockResponse().setResponseCode(201).addHeader("x-a", "1").addHeader("x-a", "2").setBody(CANARY))
        val request = request("POST", "/v1/a%20b?c=%2F").copy(body = CANARY.toByteArray())
        val response = send(request)
        val received = server.takeRequest()
        assertEquals("POST /v1/a%20b?c=%2F HTTP/1.1" to CANARY, received.requestLine to received.body.readUtf8())
        assertEquals(CANARY to "1", received.getHeader("x-vault-token") to received.getHeader("x-app"))
        assertEquals(201 to CANARY, response.status.toInt() to response.body.decodeToString())
        assertEquals(listOf("1", "2"), response.headers.filter { it.name == "x-a" }.map { it.value })
        assertFalse(CANARY in "$request $response ${request.headers}")
    }

    @Test
    fun `no status causes a second request`() {
        val seen = mutableListOf<Int>()
        app.authenticator { _, response -> response.request }.proxyAuthenticator { _, response -> response.request }
        app.addInterceptor { chain -> chain.proceed(chain.request()).also { seen += it.code } }
        app.addNetworkInterceptor { chain -> chain.proceed(chain.request()).also { seen += it.code } }
        val transport = OkHttpTransport(app.build())
        for (method in listOf("GET", "POST", "DELETE")) {
            for (status in listOf(300, 301, 302, 303, 307, 308, 401, 407, 408, 421, 503)) {
                val before = server.requestCount
                seen.clear()
                server.enqueue(MockResponse().setResponseCode(status).setHeader("location", "/b").setHeader("retry-after", "0"))
                assertEquals(status, send(request(method), transport).status.toInt())
                assertEquals(1 to listOf(status, status), server.requestCount - before to seen) { "$method $status" }
            }
        }
    }

    @Test
    fun `request on a reused connection that breaks is not sent again`() {
        val transport = OkHttpTransport(app.build())
        for (method in listOf("GET", "POST", "DELETE")) {
            server.enqueue(MockResponse())
            server.enqueue(MockResponse().setSocketPolicy(SocketPolicy.DISCONNECT_AFTER_REQUEST))
            send(request(), transport)
            assertEquals(FailureKind.AFTER_SEND, assertThrows<TransportFailure> { send(request(method), transport) }.kind)
        }
        assertEquals(6, server.requestCount)
    }

    @Test
    fun `interceptor can't send the request again`() {
        app.addInterceptor { chain ->
            chain.proceed(chain.request()).close()
            chain.proceed(chain.request())
        }
        server.enqueue(MockResponse().setResponseCode(500))
        assertEquals(FailureKind.AFTER_SEND to 1, failure(request("POST")).kind to server.requestCount)
    }

    @Test
    fun `interceptor's own IOException counts as possibly sent, and its message is omitted`() {
        app.addInterceptor { throw IOException(CANARY) }
        val failure = failure()
        assertEquals(FailureKind.AFTER_SEND, failure.kind)
        assertFalse(CANARY in "$failure")
    }

    @Test
    fun `next address is tried if the first doesn't connect`() {
        val sockets = AtomicInteger()
        app.socketFactory(socketFactory { Socket().apply { if (sockets.getAndIncrement() == 0) close() } })
        app.dns(
            object : Dns {
                override fun lookup(hostname: String) = listOf(LOOPBACK, LOOPBACK)
            },
        )
        origin = "http://localhost:${server.port}"
        server.enqueue(MockResponse())
        assertEquals(200 to 2, send().status.toInt() to sockets.get())
    }

    @Test
    fun `cache and cookies are not used`(@TempDir folder: File) {
        val jar = object : CookieJar {
            override fun loadForRequest(url: HttpUrl) = listOf(Cookie.parse(url, "session=1")!!)

            override fun saveFromResponse(url: HttpUrl, cookies: List<Cookie>) = error("a cookie was saved")
        }
        app.cache(Cache(folder, 1_000_000)).cookieJar(jar)
        repeat(2) {
            server.enqueue(MockResponse().setHeader("cache-control", "max-age=60").setHeader("set-cookie", "a=b").setBody("$it"))
            assertEquals("$it", send().body.decodeToString())
            assertNull(server.takeRequest().getHeader("cookie"))
        }
        assertEquals(emptyList<String>(), folder.list()!!.toList())
    }

    @Test
    fun `application's timeouts and limit per host don't apply`() {
        val barrier = CyclicBarrier(16)
        server.dispatcher = object : Dispatcher() {
            override fun dispatch(request: RecordedRequest): MockResponse {
                barrier.await(60, SECONDS)
                return MockResponse().setHeadersDelay(100, MILLISECONDS)
            }
        }
        val transport = OkHttpTransport(app.readTimeout(1, MILLISECONDS).callTimeout(1, MILLISECONDS).build())
        val responses = runBlocking { List(barrier.parties) { async { transport.send(request()) } }.awaitAll() }
        assertEquals(setOf(200), responses.map { it.status.toInt() }.toSet())
    }

    @Test
    fun `request that OkHttp would change or reject is not sent`() {
        val requests = listOf(
            request(target = "/v1/a/%2e%2e/b"),
            request(target = "/v1/a?b='"),
            request(target = "/v1/a#b"),
            request().copy(headers = listOf(HttpHeader("x-vault-token", "$CANARY\n"))),
            request().copy(body = ByteArray(1)),
        )
        for (failure in requests.map(::failure)) {
            assertEquals(FailureKind.BEFORE_SEND, failure.kind)
            assertFalse(CANARY in failure.stackTraceToString())
        }
        assertEquals(0, server.requestCount)
    }

    @Test
    fun `response body is limited, and must be complete`() {
        server.enqueue(MockResponse().setChunkedBody("x".repeat(LIMIT), 7))
        assertEquals(LIMIT, send().body.size)
        server.enqueue(MockResponse().setChunkedBody("x".repeat(LIMIT + 1), 7))
        assertEquals(FailureKind.TOO_LARGE, failure().kind)
        server.enqueue(MockResponse().setHeader("content-length", LIMIT + 1))
        assertEquals(FailureKind.TOO_LARGE, failure().kind)
        server.enqueue(MockResponse().setBody("x").setHeader("content-length", 2).setSocketPolicy(SocketPolicy.DISCONNECT_AT_END))
        assertEquals(FailureKind.BODY, failure().kind)
    }

    @Test
    fun `application's CA and pins apply`() {
        val held = HeldCertificate.Builder().addSubjectAlternativeName("127.0.0.1").build()
        val tls = HandshakeCertificates.Builder().heldCertificate(held).addTrustedCertificate(held.certificate).build()
        server.useHttps(tls.sslSocketFactory(), false)
        origin = "https://127.0.0.1:${server.port}"
        assertEquals(FailureKind.TLS, failure().kind)

        fun pin(pinned: HeldCertificate) =
            app.certificatePinner(CertificatePinner.Builder().add("127.0.0.1", CertificatePinner.pin(pinned.certificate)).build())
        app.sslSocketFactory(tls.sslSocketFactory(), tls.trustManager)
        pin(HeldCertificate.Builder().build())
        val mismatch = failure()
        assertEquals(FailureKind.TLS, mismatch.kind)
        assertTrue("pinning" in "$mismatch") { "$mismatch" }

        pin(held)
        var protocol: Protocol? = null
        app.addNetworkInterceptor { it.proceed(it.request()).apply { protocol = this.protocol } }
        server.enqueue(MockResponse().setBody(CANARY))
        val closing = request().copy(headers = listOf(HttpHeader("connection", "close")))
        assertEquals(CANARY to Protocol.HTTP_2, send(closing).body.decodeToString() to protocol)
    }

    @Test
    fun `forbidden cleartext and an untrusted certificate fail immediately, with the platform's advice`() {
        fun assertAdvice(scheme: String, expected: String) {
            val client = Client(url = "$scheme://127.0.0.1:${server.port}", token = "t", transport = OkHttpTransport(app.build()))
            val error = assertThrows<BaokitException> { client.use { runBlocking { it.lookupSelf() } } }
            assertEquals("TLS_FAILED" to 1, error.code to error.tries)
            assertTrue(expected in error.advice && error.advice in "$error" && "OPENBAO_CACERT" !in "$error") { "$error" }
        }
        // This throws the same exception as Android's network security configuration.
        app.connectionSpecs(listOf(ConnectionSpec.MODERN_TLS))
        assertAdvice("http", "permit cleartext")
        val tls = HandshakeCertificates.Builder().heldCertificate(HeldCertificate.Builder().build()).build()
        server.useHttps(tls.sslSocketFactory(), false)
        assertAdvice("https", "OkHttpClient")
    }

    @Test
    fun `another certificate is retryable only after a good handshake`() {
        val own = HeldCertificate.Builder().addSubjectAlternativeName("127.0.0.1").build()
        val tls = HandshakeCertificates.Builder().heldCertificate(own).addTrustedCertificate(own.certificate).build()
        val other = HandshakeCertificates.Builder().heldCertificate(HeldCertificate.Builder().build()).build()
        app.sslSocketFactory(tls.sslSocketFactory(), tls.trustManager).protocols(listOf(Protocol.HTTP_1_1))

        val url = "https://127.0.0.1:${server.port}"

        fun connect() = Client(url = url, token = "t", timeout = 2.0, transport = OkHttpTransport(app.build()))

        fun failure(client: Client): Pair<String, Boolean> {
            val error = assertThrows<BaokitException> { runBlocking { client.lookupSelf() } }
            return error.code to error.retryable
        }
        connect().use { client ->
            server.useHttps(tls.sslSocketFactory(), false)
            val rejection = MockResponse().setResponseCode(400).setBody("""{"errors":["bad"]}""")
            server.enqueue(rejection.addHeader("content-type", "application/json").addHeader("connection", "close"))
            assertEquals("REQUEST_REJECTED" to false, failure(client))
            server.useHttps(other.sslSocketFactory(), false)
            assertEquals("TLS_FAILED" to true, failure(client))
        }
        connect().use { assertEquals("TLS_FAILED" to false, failure(it)) }
    }

    @Test
    @DisabledIfEnvironmentVariable(named = "BAOKIT_LIBRARY", matches = "mobile", disabledReason = "it has no Rust transport")
    fun `built-in transport says that it ignores the JDK's trust store`() {
        val tls = HandshakeCertificates.Builder().heldCertificate(HeldCertificate.Builder().build()).build()
        server.useHttps(tls.sslSocketFactory(), false)
        val client = Client(url = "https://127.0.0.1:${server.port}", token = "t")
        val error = assertThrows<BaokitException> { client.use { runBlocking { it.lookupSelf() } } }
        assertTrue("cacerts" in error.advice && "caPath" in error.advice) { "$error" }
    }

    @Test
    fun `server's date is passed on for the DPoP clock`() {
        val date = HttpHeader("Date", "Sun, 06 Nov 1994 08:49:37 GMT")
        server.enqueue(MockResponse().setResponseCode(401).setHeader(date.name, date.value))
        assertTrue(date in send().headers)
    }

    @Test
    fun `application's proxy applies`() {
        app.proxy(Proxy(Proxy.Type.HTTP, InetSocketAddress(LOOPBACK, server.port)))
        server.enqueue(MockResponse())
        send()
        // Only a proxy gets the whole URL.
        assertEquals("GET $origin/v1/a HTTP/1.1", server.takeRequest().requestLine)
    }

    @Test
    fun `wrong protocol and closed port are identified`() {
        server.enqueue(MockResponse().setStatus("SSH-2.0 $CANARY"))
        val notHttp = failure()
        assertEquals(FailureKind.NOT_HTTP, notHttp.kind)
        assertFalse(CANARY in notHttp.stackTraceToString())
        server.shutdown()
        assertEquals(FailureKind.CONNECT, failure().kind)
        withServer("dev server") { url ->
            origin = url.replace("http:", "https:")
            assertEquals(FailureKind.NOT_TLS, failure().kind)
        }
    }

    private fun request(method: String = "GET", target: String = "/v1/a"): HttpRequest {
        val headers = listOf(HttpHeader("x-vault-token", CANARY))
        return HttpRequest(method, origin + target, target, headers, null, LIMIT.toULong(), 30.seconds)
    }

    private fun send(request: HttpRequest = request(), transport: OkHttpTransport = OkHttpTransport(app.build())): HttpResponse =
        runBlocking { transport.send(request) }

    private fun failure(request: HttpRequest = request()) = assertThrows<TransportFailure> { send(request) }
}

/** OkHttp only creates unconnected sockets. */
private fun socketFactory(create: () -> Socket) = object : SocketFactory() {
    override fun createSocket() = create()

    override fun createSocket(host: String, port: Int) = error("unused")

    override fun createSocket(host: InetAddress, port: Int) = error("unused")

    override fun createSocket(host: String, port: Int, local: InetAddress, localPort: Int) = error("unused")

    override fun createSocket(host: InetAddress, port: Int, local: InetAddress, localPort: Int) = error("unused")
}
