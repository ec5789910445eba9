// Every argument of `Client`, `send` and `transit` takes effect. Many have the same type, so a mix-up would compile.

import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.FailureKind
import org.baokit.HttpRequest
import org.baokit.HttpResponse
import org.baokit.Transport
import org.baokit.TransportFailure
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.util.concurrent.CopyOnWriteArrayList
import kotlin.io.path.createTempFile
import kotlin.io.path.deleteIfExists
import kotlin.io.path.writeText
import kotlin.time.Duration.Companion.minutes

private const val NOBODY = "https://127.0.0.1:1"
private const val ORDERS = "openbao+transit://transit/orders"
private const val SIGNER = "openbao+transit://transit/signer"
private val DATA = byteArrayOf(0, -1, 42)

@Timeout(120)
class ArgumentsTest {
    @Test
    fun `general settings are applied`() = withClient { _, url ->
        val client = Client(
            urls = listOf(url),
            token = "root",
            timeout = 61.0,
            renewalThreshold = 62.0,
            poolSize = 3u,
            maxConcurrent = 4u,
            tenantId = "tenant",
            allowedMounts = listOf("secret"),
            acceptLegacy = true,
            provider = "hashicorp+kv2",
            cacheTtl = 600.0,
            cacheStaleIfError = 60.0,
            keepTokenAlive = true,
            consistency = "session",
        )
        client.use {
            assertSettings(client, "nodes" to listOf(url), "credential" to "token", "timeout" to 61, "renewal_threshold" to 62)
            assertSettings(client, "pool_size" to 3, "max_concurrent" to 4, "tenant_id" to "tenant", "accept_legacy" to true)
            assertSettings(client, "allowed_mounts" to listOf("secret"), "provider" to "hashicorp+kv2")
            assertSettings(client, "keep_token_alive" to true, "consistency" to "session")

            val uri = "hashicorp+kv2://secret/cached#user"
            client.write(uri, "app")
            repeat(2) { client.read(uri).close() }
            assertEquals(1UL, client.stats().cacheHits)
        }
    }

    @Test
    fun `TLS and proxy settings are applied`() = withRealServer { root, url ->
        root.request("POST", "sys/mounts/pki", mapOf("type" to "pki"))
        root.request("POST", "pki/root/generate/internal", mapOf("common_name" to "CA", "key_type" to "ec", "ttl" to "48h"))
        root.request("POST", "pki/roles/web", mapOf("allow_any_name" to true, "key_type" to "ec", "ttl" to "1h"))
        val issued = root.request("POST", "pki/issue/web", mapOf("common_name" to "a.test")).use { it.expose() }
        val data = (issued as Map<*, *>)["data"] as Map<*, *>
        val client = Client(
            url = NOBODY,
            namespace = "team",
            caPem = data["issuing_ca"] as String,
            clientCertificatePem = data["certificate"] as String,
            clientKeyPem = data["private_key"] as String,
            verifyTls = true,
            tlsServerName = "a.test",
            proxy = "http://127.0.0.1:2",
            authMethod = "cert",
        )
        client.use {
            assertSettings(it, "namespace" to "team", "ca" to "[text]", "client_certificate" to listOf("[text]", "[text]"))
            assertSettings(it, "verify_tls" to true, "tls_server_name" to "a.test", "proxy" to "http://127.0.0.1:2")
        }
        val file = createTempFile(suffix = ".pem").apply { writeText(data["issuing_ca"] as String) }
        Client(url = NOBODY, token = "root", caPath = "$file").use { assertSettings(it, "ca" to "$file") }
        Client(url = url, token = "root", verifyTls = false).use { assertSettings(it, "verify_tls" to false) }
        file.deleteIfExists()
    }

    @Test
    fun `login settings are sent`(): Unit = runBlocking {
        assertSends("auth/approle/login", "\"role_id\":\"a-role\"", "\"secret_id\":\"a-secret\"") {
            Client(url = NOBODY, roleId = "a-role", secretId = "a-secret", transport = it)
        }
        assertSends("auth/a-mount/login", "a-namespace", "\"role\":\"a-role\"", "\"jwt\":\"a-jwt\"") {
            Client(
                url = NOBODY,
                authMethod = "jwt",
                authRole = "a-role",
                authMount = "a-mount",
                authNamespace = "a-namespace",
                idToken = "a-jwt",
                transport = it,
            )
        }
        assertSends("sys/wrapping/", "a-wrapper") {
            Client(url = NOBODY, roleId = "a-role", wrappedSecretId = "a-wrapper", transport = it)
        }
        val file = createTempFile().apply { writeText("a-token") }
        assertSends("lookup-self", "a-token") { Client(url = NOBODY, tokenFile = "$file", transport = it) }
        file.deleteIfExists()
        assertSends("lookup-self", "auth/userpass/login/app") {
            Client(url = NOBODY, username = "app", password = "password", inline = true, transport = it)
        }
    }

    @Test
    fun `token of a password login is revoked on close`() = withRealServer { root, url ->
        root.request("POST", "sys/auth/userpass", mapOf("type" to "userpass"))
        root.request("POST", "auth/userpass/users/app", mapOf("password" to "password"))
        val accessor = Client(url = url, username = "app", password = "password", revokeOnClose = true).use {
            checkNotNull(it.lookupSelf().accessor)
        }
        val lookup = root.send("POST", "auth/token/lookup-accessor", body = mapOf("accessor" to accessor), checked = false)
        assertTrue(lookup.status in 400..499) { "the token is still valid" }
    }

    @Test
    fun `arguments of send are applied`() = withRealServer { _, url ->
        // The client's token is unknown, so only the argument `token` authorizes these requests.
        Client(url = url, tokenFrom = { "unknown" }).use { client ->
            val path = "secret/data/sent"
            client.send(method = "POST", path = path, body = mapOf("data" to mapOf("user" to "first")), token = "root").close()
            val patched = client.send(
                method = "PATCH",
                path = path,
                query = emptyMap(),
                headers = mapOf("Content-Type" to "application/merge-patch+json"),
                body = """{"data": {"user": "second"}}""".toByteArray(),
                token = "root",
                namespace = "",
                checked = true,
                timeout = 1.minutes,
            )
            assertEquals(200, patched.status)
            for ((version, user) in mapOf("1" to "first", "2" to "second")) {
                val response = client.send(method = "GET", path = path, query = mapOf("version" to version), token = "root")
                assertTrue(user in response.exposeBytes().decodeToString())
            }
            assertEquals(404, client.send("GET", path, token = "root", namespace = "missing", checked = false).status)
            assertEquals(403, client.send("GET", path, token = "", checked = false).status)
            assertTrue(runCatching { client.send("GET", path, token = "") }.exceptionOrNull() is BaokitException)
        }
    }

    @Test
    fun `arguments of transit are applied`() = withRealServer { client, _ ->
        client.request("POST", "sys/mounts/transit", mapOf("type" to "transit"))
        client.request("POST", "transit/keys/orders", mapOf("derived" to true))
        client.request("POST", "transit/keys/signer", mapOf("type" to "rsa-2048"))
        val (one, two, row) = listOf("one", "two", "row").map { it.toByteArray() }
        val ciphertext = client.transit(uri = ORDERS, context = one, associatedData = row).encrypt(DATA)
        val batch = client.transit(uri = ORDERS, associatedData = row, contexts = listOf(one, two))
        assertEquals(listOf(true, false), batch.decryptBatch(listOf(ciphertext, ciphertext)).map { it.isSuccess })
        val otherRow = client.transit(uri = ORDERS, context = one, associatedData = two)
        assertTrue(runCatching { otherRow.decrypt(ciphertext) }.isFailure)
        assertEquals(16, client.transit(uri = ORDERS, context = one, bits = 128).dataKey().use { it.plaintext.expose().size })

        val signer = client.transit(uri = SIGNER, hashAlgorithm = "sha2-512", signatureAlgorithm = "pkcs1v15")
        val signature = signer.sign(DATA)
        assertTrue(signer.verify(DATA, signature))
        assertFalse(client.transit(uri = SIGNER, hashAlgorithm = "sha2-512").verify(DATA, signature))
        assertFalse(client.transit(uri = SIGNER, signatureAlgorithm = "pkcs1v15").verify(DATA, signature))
    }

    private fun withRealServer(body: suspend (Client, String) -> Unit) = withServer("real") { url ->
        Client(url = url, token = "root", allowedMounts = listOf("openbao+transit:transit")).use { runBlocking { body(it, url) } }
    }

    /** Compares numbers by value, whatever their class. */
    private fun assertSettings(client: Client, vararg expected: Pair<String, Any>) {
        for ((name, value) in expected) {
            assertEquals(value, client.settings[name].let { if (it is Number) it.toInt() else it }, name)
        }
    }

    private suspend fun assertSends(vararg parts: String, create: (Transport) -> Client) {
        val recorder = Recorder()
        create(recorder).use { assertTrue(runCatching { it.lookupSelf() }.exceptionOrNull() is BaokitException) }
        val requests = recorder.requests
        assertTrue(requests.any { request -> parts.all { it in request } }) { "$requests lack ${parts.toList()}" }
    }

    /** Records each request's target, header values and body, and fails it. */
    private class Recorder : Transport {
        val requests = CopyOnWriteArrayList<String>()

        override suspend fun send(request: HttpRequest): HttpResponse {
            requests.add("${request.target} ${request.headers.map { it.value }} ${request.body?.decodeToString()}")
            throw TransportFailure(FailureKind.APPLICATION, "recorded")
        }
    }
}
