// A program written against commit e79e3c5a, for the builder, logins, telemetry and more engines; never edited afterwards.

package releasede79e3c5a

import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.ClientBuilder
import org.baokit.ClientObserver
import org.baokit.DataKey
import org.baokit.LoginRequest
import org.baokit.ObservedSpan
import org.baokit.SpanOutcome
import org.baokit.Stats
import org.baokit.unwrap
import org.baokit.writePem
import kotlin.io.path.createTempFile
import kotlin.io.path.deleteIfExists
import kotlin.io.path.readText
import kotlin.time.Duration.Companion.minutes

private const val SECRET = "openbao+kv2://secret/e79e3c5a/kotlin"
private const val ORDERS = "openbao+transit://transit/orders"
private val MOUNTS =
    listOf("secret", "openbao+lease:database", "openbao+transit:transit", "openbao+pki:pki", "openbao+kv1:legacy")
private val DATA = byteArrayOf(0, -1, 42)

fun main() = runBlocking {
    builder("DEV").setAll(mapOf("token" to "root", "cache_ttl" to 10.minutes)).build().use {
        observerAndStats(it)
        leases(it)
    }
    builder("REAL").set("consistency", "session").tokenFrom { "root" }.build().use {
        reads(it)
        pemFile(it)
        dataKeysAndHmacs(it)
    }
    builder("REAL").set("auth_role", "app").jwtFrom { "jwt" }.build().close()
    val login = LoginRequest("auth/userpass/login/app", mapOf("password" to "password"))
    builder("REAL").loginFrom { login }.build().use { approval(it) }
    ReleasedJavaE79e3c5a.run()
    println("released e79e3c5a: ok")
}

private fun builder(server: String): ClientBuilder =
    Client.builder().set("url", System.getenv("RELEASED_${server}_URL")).set("allowed_mounts", MOUNTS)

private fun <T> assertEqual(actual: T, expected: T) = check(actual == expected) { "expected $expected, found $actual" }

private class Operations : ClientObserver {
    val ended = mutableListOf<List<Any?>>()

    override val includePaths = true

    override fun onStart(span: ObservedSpan) = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

    override fun onEnd(span: ObservedSpan, outcome: SpanOutcome) {
        if (span.kind == "operation" && !span.isBackground) {
            ended.add(listOf(span.name, span.attributes["baokit.uri"], outcome.error))
        }
    }
}

private suspend fun observerAndStats(client: Client) {
    val (uri, missing) = "$SECRET/observed#user" to "$SECRET/missing"
    client.write(uri, "app")
    val observer = Operations().also(client::observe)
    repeat(2) { client.read(uri).close() }
    runCatching { client.read(missing) }
    val failed = listOf("baokit.read", missing, "SECRET_NOT_FOUND")
    assertEqual(observer.ended, List(2) { listOf("baokit.read", uri, null) } + listOf(failed))

    val stats: Stats = client.stats()
    val (operations, attempts, failovers, cacheHits, tokenTtl, credentialTtls) = stats
    assertEqual(listOf(attempts > 0UL, failovers, cacheHits, tokenTtl, credentialTtls.size), listOf(true, 0UL, 1UL, null, 0))
    assertEqual(Stats(operations, attempts, 1UL, cacheHits, tokenTtl, credentialTtls), stats.copy(failovers = 1UL))
    assertEqual(operations.single { it.code == "SECRET_NOT_FOUND" }.let { it.operation to it.calls }, "read" to 1UL)
}

private suspend fun leases(client: Client) {
    val kept = client.keep("openbao+lease://database/app")
    checkNotNull(kept.current().expiresAt)
    kept.close(1.minutes)
}

private suspend fun reads(client: Client) {
    client.write("$SECRET/strong#user", "app")
    assertEqual(client.read("$SECRET/strong#user", strong = true).use { it.exposeString() }, "app")
    assertEqual(client.kv2("secret").read("e79e3c5a/kotlin/strong", strong = true).use { it.version }, 1UL)
    assertEqual(client.read("openbao+kv1://legacy/app#user").use { it.exposeString() }, "app")
}

private suspend fun pemFile(client: Client) {
    val path = createTempFile(suffix = ".pem")
    client.keep("openbao+pki://pki/web", commonName = "a.test").use { kept ->
        kept.writePem(path).use { check("PRIVATE KEY" in path.readText()) }
    }
    path.deleteIfExists()
}

private suspend fun dataKeysAndHmacs(client: Client) {
    val contexts = listOf("one", "two").map { it.toByteArray() }
    val dataKey: DataKey = client.transit(ORDERS, contexts[0]).dataKey()
    val wrapped = client.transit(ORDERS, contexts[1], bits = 512).wrappedDataKey()
    val keys = client.transit(ORDERS, contexts = contexts).decryptBatch(listOf(dataKey.ciphertext, wrapped))
    check(dataKey.use { it.plaintext.expose() } contentEquals keys[0].getOrThrow().expose())
    assertEqual(keys[1].getOrThrow().expose().size, 64)

    val key = client.transit(ORDERS)
    check(key.verifyHmac(DATA, key.hmac(DATA)))
    val hmac = key.hmacBatch(listOf(DATA)).single().getOrThrow()
    assertEqual(key.verifyHmacBatch(listOf(DATA to hmac, byteArrayOf(1) to hmac)).map { it.getOrThrow() }, listOf(true, false))
}

private suspend fun approval(client: Client) {
    val error = runCatching { client.sys().putPolicy("deferred", "# none") }.exceptionOrNull() as BaokitException
    val approval = checkNotNull(error.approval)
    assertEqual(error.code to approval.accessor.isEmpty(), "APPROVAL_REQUIRED" to false)
    check(runCatching { client.sys().unwrap(approval.token) }.exceptionOrNull() is BaokitException)
}
