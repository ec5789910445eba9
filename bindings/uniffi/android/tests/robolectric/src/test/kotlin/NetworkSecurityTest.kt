// Android's cleartext policy, and TLS with Conscrypt, which is Android's provider.

import android.security.NetworkSecurityPolicy
import okhttp3.CertificatePinner
import okhttp3.OkHttpClient
import okhttp3.Protocol
import okhttp3.mockwebserver.MockResponse
import okhttp3.mockwebserver.MockWebServer
import okhttp3.mockwebserver.SocketPolicy
import okhttp3.tls.HandshakeCertificates
import okhttp3.tls.HeldCertificate
import org.baokit.Client
import org.junit.After
import org.junit.Assert.assertEquals
import org.junit.Assert.assertTrue
import org.junit.Before
import org.junit.Test
import org.junit.runner.RunWith
import org.robolectric.RobolectricTestRunner

private const val HOST = "127.0.0.1"

@RunWith(RobolectricTestRunner::class)
class NetworkSecurityTest {
    private val certificate = HeldCertificate.Builder().addSubjectAlternativeName(HOST).build()
    private val server = MockWebServer()
    private val url get() = "https://$HOST:${server.port}"

    @Before
    fun startServer() {
        server.useHttps(HandshakeCertificates.Builder().heldCertificate(certificate).build().sslSocketFactory(), false)
        server.protocols = listOf(Protocol.HTTP_1_1)
        server.start(LOOPBACK, 0)
    }

    @After
    fun stopServer() = server.close()

    @Test
    fun `forbidden cleartext fails with TLS_FAILED`() {
        val policy = NetworkSecurityPolicy.getInstance()
        policy.setCleartextTrafficPermitted(false)
        try {
            val error = newClient().use { failureOf { it.read(newUri()) } }
            assertEquals("TLS_FAILED" to 1, error.code to error.tries)
            assertTrue(error.message, "network security policy" in "${error.message}")
        } finally {
            policy.setCleartextTrafficPermitted(true)
        }
    }

    @Test
    fun `baokit's own TLS and proxy settings fail with INVALID_SETTING`() {
        for ((name, value) in mapOf("ca_pem" to certificate.certificatePem(), "proxy" to OPENBAO)) {
            val error = failureOf { Client.builder().set("url", url).set("token", "root").set(name, value).build() }
            assertEquals(name, "INVALID_SETTING", error.code)
        }
    }

    @Test
    fun `an untrusted certificate fails with TLS_FAILED`() {
        assertEquals("TLS_FAILED", newClient(url).use { failureOf { post(it) } }.code)
    }

    @Test
    fun `only the pinned certificate is accepted`() {
        server.enqueue(response())
        val wrong = newClient(url, pinning(HeldCertificate.Builder().build())).use { failureOf { post(it) } }
        assertEquals("TLS_FAILED" to 1, wrong.code to wrong.tries)
        newClient(url, pinning(certificate)).use { onMain { post(it) } }
        assertEquals(1, server.requestCount)
    }

    @Test
    fun `a server without TLS is reported as such`() {
        val error = newClient(OPENBAO.replace("http:", "https:")).use { failureOf { post(it) } }
        assertEquals("TLS_FAILED", error.code)
        assertTrue(error.message, "the port doesn't use TLS" in "${error.message}")
    }

    @Test
    fun `an idle connection is reused, unless the server has closed it`() {
        listOf(response(), response().setSocketPolicy(SocketPolicy.DISCONNECT_AT_END), response()).forEach(server::enqueue)
        newClient(url, pinning(certificate)).use { client ->
            repeat(3) {
                onMain { post(client) }
                // The transport checks only connections that have been idle for 100 ms.
                Thread.sleep(500)
            }
        }
        assertEquals(listOf(0, 1, 0), List(server.requestCount) { server.takeRequest().sequenceNumber })
    }

    /** Returns a client that trusts the server's certificate, and pins [pinned]. */
    private fun pinning(pinned: HeldCertificate): OkHttpClient {
        val trust = HandshakeCertificates.Builder().addTrustedCertificate(certificate.certificate).build()
        val pins = CertificatePinner.Builder().add(HOST, CertificatePinner.pin(pinned.certificate)).build()
        val builder = OkHttpClient.Builder().sslSocketFactory(trust.sslSocketFactory(), trust.trustManager)
        return builder.certificatePinner(pins).build()
    }
}

private fun response() = MockResponse().setResponseCode(204)

/** Sends one request that isn't idempotent. */
private suspend fun post(client: Client) = client.request("POST", "sys/tools/random").close()
