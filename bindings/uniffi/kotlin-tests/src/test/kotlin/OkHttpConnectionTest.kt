// OkHttpTransport gives up on connections that stall, without disturbing the application's own calls.

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import okhttp3.Call
import okhttp3.Dns
import okhttp3.EventListener
import okhttp3.OkHttpClient
import okhttp3.Protocol
import okhttp3.Request
import okhttp3.mockwebserver.MockResponse
import okhttp3.mockwebserver.MockWebServer
import okhttp3.mockwebserver.SocketPolicy
import okhttp3.tls.HandshakeCertificates
import okhttp3.tls.HeldCertificate
import org.baokit.Client
import org.baokit.FailureKind
import org.baokit.HttpRequest
import org.baokit.OkHttpTransport
import org.baokit.TransportFailure
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import java.net.InetAddress
import java.net.InetSocketAddress
import java.net.Proxy
import java.net.ServerSocket
import java.util.concurrent.CountDownLatch
import java.util.concurrent.LinkedBlockingQueue
import java.util.concurrent.TimeUnit.MILLISECONDS
import java.util.concurrent.TimeUnit.SECONDS
import kotlin.time.Duration
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

@Timeout(120)
class OkHttpConnectionTest {
    private val held = HeldCertificate.Builder().addSubjectAlternativeName("127.0.0.1").build()
    private val tls = HandshakeCertificates.Builder().heldCertificate(held).addTrustedCertificate(held.certificate).build()
    private val app = OkHttpClient.Builder().sslSocketFactory(tls.sslSocketFactory(), tls.trustManager)
    private val server = MockWebServer().apply {
        useHttps(tls.sslSocketFactory(), false)
        start(LOOPBACK, 0)
    }
    private val origin = "https://127.0.0.1:${server.port}"

    @AfterEach
    fun stop() = server.shutdown()

    @Test
    fun `abandoned request's connection is not reused, and the application's stream on it continues`(): Unit = runBlocking {
        val client = app.build()
        val transport = OkHttpTransport(client)
        server.enqueue(MockResponse().setBody("whole").setBodyDelay(2, SECONDS))
        client.newCall(Request.Builder().url(origin).build()).execute().use { download ->
            assertEquals(Protocol.HTTP_2 to 0, download.protocol to server.takeRequest().sequenceNumber)
            server.enqueue(MockResponse().setSocketPolicy(SocketPolicy.NO_RESPONSE))
            val abandoned = launch(Dispatchers.IO) { transport.send(request()) }
            // A sequence number counts the earlier requests on the same connection.
            assertEquals(1, server.takeRequest().sequenceNumber)
            abandoned.cancelAndJoin()
            repeat(2) {
                server.enqueue(MockResponse())
                transport.send(request())
                assertEquals(it, server.takeRequest().sequenceNumber)
            }
            assertEquals("whole", download.body!!.string())
        }
    }

    @Test
    fun `retry doesn't share the connection of an attempt that is still open`(): Unit = runBlocking {
        server.enqueue(MockResponse().setSocketPolicy(SocketPolicy.NO_RESPONSE))
        repeat(5) { server.enqueue(MockResponse().setResponseCode(403)) }
        // This client sends no status query, whose cancellation would also retire the connection.
        Client.viaSecretsApi("$origin/prefix", transport = OkHttpTransport(app.build())) { "token" }.use { client ->
            val read = launch(Dispatchers.IO) { runCatching { client.read("openbao+kv2://secret/a") } }
            assertEquals(listOf(0, 0), List(2) { server.takeRequest().sequenceNumber })
            read.cancelAndJoin()
        }
    }

    @Test
    fun `stalled handshake fails as CONNECT at the application's timeout, up to a limit`() {
        // The kernel accepts the connections, and nothing reads from them.
        ServerSocket(0, 8, LOOPBACK).use { silent ->
            val request = request("https://127.0.0.1:${silent.localPort}", 400.milliseconds)
            for ((configured, effective) in listOf(100L to 100, 300L to 300, 60_000L to 400, 0L to 400)) {
                val failure = failure(OkHttpTransport(app.connectTimeout(configured, MILLISECONDS).build()), request)
                assertEquals(FailureKind.CONNECT to "no connection within ${effective}ms", failure.kind to failure.message)
            }
        }
    }

    @Test
    fun `stalled lookup fails as CONNECT`() {
        val release = CountDownLatch(1)
        app.dns(dns { listOf(LOOPBACK).also { release.await(60, SECONDS) } }).connectTimeout(100, MILLISECONDS)
        assertEquals(FailureKind.CONNECT, failure(OkHttpTransport(app.build()), request("https://localhost:${server.port}")).kind)
        release.countDown()
    }

    @Test
    fun `attempt after a connect timeout starts with the next address`() {
        val addresses = listOf("a", "b").map { InetAddress.getByAddress(it, LOOPBACK.address) }
        val tried = LinkedBlockingQueue<String>()
        val listener = object : EventListener() {
            override fun connectStart(call: Call, inetSocketAddress: InetSocketAddress, proxy: Proxy) =
                tried.put(inetSocketAddress.hostString)
        }
        val transport = OkHttpTransport(app.dns(dns { addresses }).eventListener(listener).build())
        ServerSocket(0, 8, LOOPBACK).use { silent ->
            repeat(2) { failure(transport, request("https://localhost:${silent.localPort}", 1.seconds)) }
        }
        assertEquals(listOf("a", "b"), tried.toList())
    }

    @Test
    fun `connect timeout doesn't limit the response`(): Unit = runBlocking {
        val client = app.build()
        repeat(2) { server.enqueue(MockResponse().setHeadersDelay(it * 1500L, MILLISECONDS)) }
        OkHttpTransport(client).send(request())
        assertEquals(200, OkHttpTransport(client).send(request(connectTimeout = 1.seconds)).status.toInt())
    }

    private fun failure(transport: OkHttpTransport, request: HttpRequest) =
        assertThrows<TransportFailure> { runBlocking { transport.send(request) } }

    private fun dns(addresses: () -> List<InetAddress>) = object : Dns {
        override fun lookup(hostname: String) = addresses()
    }

    private fun request(origin: String = this.origin, connectTimeout: Duration = 30.seconds) =
        HttpRequest("POST", "$origin/v1/a", "/v1/a", emptyList(), null, 100u, connectTimeout)
}
