// A program written against commit 71c713b8, with all arguments of `Client`, `send` and `transit`; never edited afterwards.

package released71c713b8

import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.FailureKind
import org.baokit.HttpRequest
import org.baokit.HttpResponse
import org.baokit.Stats
import org.baokit.Transport
import org.baokit.TransportFailure
import java.util.concurrent.CopyOnWriteArrayList
import kotlin.io.path.createTempFile
import kotlin.io.path.deleteIfExists
import kotlin.io.path.writeText
import kotlin.time.Duration.Companion.minutes

private const val PATH = "71c713b8/kotlin"
private const val ORDERS = "openbao+transit://transit/orders"
private const val SIGNER = "openbao+transit://transit/signer"
private val DEV = System.getenv("RELEASED_DEV_URL")
private val REAL = System.getenv("RELEASED_REAL_URL")
private val DATA = byteArrayOf(0, -1, 42)

fun main() = runBlocking {
    settingsAndStats()
    logins()
    Client(url = REAL, token = "root", allowedMounts = listOf("openbao+transit:transit", "openbao+pki:pki")).use {
        tlsSettings(it)
        transit(it)
    }
    Client(url = REAL, tokenFrom = { "unknown" }).use { send(it) }
    ReleasedJava71c713b8.run()
    println("released 71c713b8: ok")
}

private fun <T> assertEqual(actual: T, expected: T) = check(actual == expected) { "expected $expected, found $actual" }

/** Compares numbers by value, whatever their class. */
private fun assertSettings(client: Client, vararg expected: Pair<String, Any>) {
    for ((name, value) in expected) {
        assertEqual(name to client.settings[name].let { if (it is Number) it.toInt() else it }, name to value)
    }
}

private suspend fun settingsAndStats() {
    val client = Client(
        urls = listOf(DEV),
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
        assertSettings(client, "nodes" to listOf(DEV), "credential" to "token", "timeout" to 61, "renewal_threshold" to 62)
        assertSettings(client, "pool_size" to 3, "max_concurrent" to 4, "tenant_id" to "tenant", "accept_legacy" to true)
        assertSettings(client, "allowed_mounts" to listOf("secret"), "provider" to "hashicorp+kv2")
        assertSettings(client, "keep_token_alive" to true, "consistency" to "session")

        val uri = "hashicorp+kv2://secret/$PATH/cached#user"
        client.write(uri, "app")
        repeat(2) { client.read(uri).close() }
        val stats: Stats = client.stats()
        val (operations, attempts, failovers, cacheHits, tokenTtl, credentialTtls, fallbackReads, staleCacheHits) = stats
        assertEqual(listOf(cacheHits, fallbackReads, staleCacheHits), listOf(1UL, 0UL, 0UL))
        val changed = Stats(operations, attempts, failovers, cacheHits, tokenTtl, credentialTtls, 1UL, 2UL)
        assertEqual(stats.copy(fallbackReads = 1UL, staleCacheHits = 2UL), changed)
    }
}

/** Creates clients that send nothing. */
private suspend fun tlsSettings(issuer: Client) {
    val issued = issuer.send("POST", "pki/issue/web", body = mapOf("common_name" to "a.test")).use { it.expose() }
    val data = (issued as Map<*, *>)["data"] as Map<*, *>
    val client = Client(
        url = "https://127.0.0.1:1",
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
    Client(url = "https://127.0.0.1:1", token = "root", caPath = "$file").use { assertSettings(it, "ca" to "$file") }
    Client(url = REAL, token = "root", verifyTls = false).use { assertSettings(it, "verify_tls" to false) }
    file.deleteIfExists()
}

/** Records each request's target, header values and body, and fails it. */
private class Recorder : Transport {
    val requests = CopyOnWriteArrayList<String>()

    override suspend fun send(request: HttpRequest): HttpResponse {
        requests.add("${request.target} ${request.headers.map { it.value }} ${request.body?.decodeToString()}")
        throw TransportFailure(FailureKind.APPLICATION, "recorded")
    }
}

private suspend fun assertSends(vararg parts: String, create: (Transport) -> Client) {
    val recorder = Recorder()
    create(recorder).use { check(runCatching { it.lookupSelf() }.exceptionOrNull() is BaokitException) }
    check(recorder.requests.any { request -> parts.all { it in request } }) { "${recorder.requests} lack ${parts.toList()}" }
}

private suspend fun logins() {
    assertSends("auth/approle/login", "\"role_id\":\"a-role\"", "\"secret_id\":\"a-secret\"") {
        Client(url = DEV, roleId = "a-role", secretId = "a-secret", transport = it)
    }
    assertSends("auth/a-mount/login", "a-namespace", "\"role\":\"a-role\"", "\"jwt\":\"a-jwt\"") {
        Client(
            url = DEV,
            authMethod = "jwt",
            authRole = "a-role",
            authMount = "a-mount",
            authNamespace = "a-namespace",
            idToken = "a-jwt",
            transport = it,
        )
    }
    assertSends("sys/wrapping/", "a-wrapper") {
        Client(url = DEV, roleId = "a-role", wrappedSecretId = "a-wrapper", transport = it)
    }
    val file = createTempFile().apply { writeText("a-token") }
    assertSends("lookup-self", "a-token") { Client(url = DEV, tokenFile = "$file", transport = it) }
    file.deleteIfExists()
    assertSends("lookup-self", "auth/userpass/login/app") {
        Client(url = DEV, username = "app", password = "password", inline = true, transport = it)
    }

    val accessor = Client(url = REAL, username = "app", password = "password", revokeOnClose = true).use {
        checkNotNull(it.lookupSelf().accessor)
    }
    Client(url = REAL, token = "root").use {
        val lookup = it.send("POST", "auth/token/lookup-accessor", body = mapOf("accessor" to accessor), checked = false)
        check(lookup.status in 400..499) { "the token is still valid" }
    }
}

/** The token of [client] is unknown, so only the argument `token` authorizes these requests. */
private suspend fun send(client: Client) {
    val path = "secret/data/$PATH/sent"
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
    assertEqual(patched.status, 200)
    for ((version, user) in mapOf("1" to "first", "2" to "second")) {
        val response = client.send(method = "GET", path = path, query = mapOf("version" to version), token = "root")
        check(user in response.exposeBytes().decodeToString())
    }
    assertEqual(client.send("GET", path, token = "root", namespace = "missing", checked = false).status, 404)
    assertEqual(client.send("GET", path, token = "", checked = false).status, 403)
    check(runCatching { client.send("GET", path, token = "") }.exceptionOrNull() is BaokitException)
}

private suspend fun transit(client: Client) {
    val (one, two, row) = listOf("one", "two", "row").map { it.toByteArray() }
    val ciphertext = client.transit(uri = ORDERS, context = one, associatedData = row).encrypt(DATA)
    val batch = client.transit(
        uri = ORDERS,
        context = null,
        associatedData = row,
        hashAlgorithm = null,
        signatureAlgorithm = null,
        bits = null,
        contexts = listOf(one, two),
    )
    assertEqual(batch.decryptBatch(listOf(ciphertext, ciphertext)).map { it.isSuccess }, listOf(true, false))
    check(runCatching { client.transit(uri = ORDERS, context = one, associatedData = two).decrypt(ciphertext) }.isFailure)
    assertEqual(client.transit(uri = ORDERS, context = one, bits = 128).dataKey().use { it.plaintext.expose().size }, 16)

    val signer = client.transit(uri = SIGNER, hashAlgorithm = "sha2-512", signatureAlgorithm = "pkcs1v15")
    val signature = signer.sign(DATA)
    check(signer.verify(DATA, signature))
    check(!client.transit(uri = SIGNER, hashAlgorithm = "sha2-512").verify(DATA, signature))
    check(!client.transit(uri = SIGNER, signatureAlgorithm = "pkcs1v15").verify(DATA, signature))
}
