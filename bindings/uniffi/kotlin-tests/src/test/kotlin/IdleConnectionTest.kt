// A write succeeds after the server has closed an idle connection, and is sent only once.

import kotlinx.coroutines.runBlocking
import okhttp3.OkHttpClient
import okhttp3.tls.HandshakeCertificates
import okhttp3.tls.HeldCertificate
import org.baokit.Client
import org.baokit.OkHttpTransport
import org.baokit.Transport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.net.ServerSocket
import java.net.Socket
import java.util.concurrent.CopyOnWriteArrayList
import java.util.concurrent.CountDownLatch
import kotlin.concurrent.thread

private const val IDLE_MILLIS = 200L

@Timeout(120)
class IdleConnectionTest {
    @Test
    fun `default transport replaces a closed connection`() = assertReplaced(ServerSocket(0, 8, LOOPBACK), "http", null)

    @Test
    fun `OkHttp replaces a closed TLS connection`() {
        val held = HeldCertificate.Builder().addSubjectAlternativeName("127.0.0.1").build()
        val tls = HandshakeCertificates.Builder().heldCertificate(held).addTrustedCertificate(held.certificate).build()
        val app = OkHttpClient.Builder().sslSocketFactory(tls.sslSocketFactory(), tls.trustManager).build()
        assertReplaced(tls.sslContext().serverSocketFactory.createServerSocket(0, 8, LOOPBACK), "https", OkHttpTransport(app))
    }

    /** The server responds twice on its first connection, and then closes it without notice. */
    private fun assertReplaced(server: ServerSocket, scheme: String, transport: Transport?) = server.use {
        val (received, closed) = CopyOnWriteArrayList<String>() to CountDownLatch(1)
        thread(isDaemon = true) {
            server.accept().use { first -> repeat(2) { respond(first) { path -> received += "first $path" } } }
            closed.countDown()
            server.accept().use { second -> respond(second) { path -> received += "second $path" } }
        }
        Client(url = "$scheme://127.0.0.1:${server.localPort}", token = "t", transport = transport).use { client ->
            for (path in listOf("a", "b", "c")) {
                if (path == "c") closed.await()
                if (path != "a") Thread.sleep(IDLE_MILLIS)
                runBlocking { client.request("POST", path) }
            }
        }
        assertEquals(listOf("first /v1/a", "first /v1/b", "second /v1/c"), received)
    }

    private fun respond(socket: Socket, record: (String) -> Unit) {
        val head = socket.getInputStream().bufferedReader().lineSequence().takeWhile { it.isNotEmpty() }.toList()
        record(head.first().split(" ")[1])
        socket.getOutputStream().write("HTTP/1.1 204 No Content\r\n\r\n".toByteArray())
    }
}
