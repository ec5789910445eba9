// A program written against commit 9a56cf04, for `keep`, transit and `readMany`; never edited afterwards.

package released9a56cf04

import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.toList
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.Kept
import org.baokit.KeptValue
import org.baokit.Plaintext
import org.baokit.Secret
import org.baokit.Transit
import kotlin.time.Duration.Companion.minutes

private const val SECRET = "openbao+kv2://secret/9a56cf04/kotlin"
private const val ORDERS = "openbao+transit://transit/orders"
private val MOUNTS = listOf("secret", "openbao+database:database", "openbao+transit:transit", "openbao+pki:pki")
private val DATA = byteArrayOf(0, -1, 42)

fun main() = runBlocking {
    Client(url = System.getenv("RELEASED_DEV_URL"), token = "root", allowedMounts = MOUNTS, keepTokenAlive = true).use {
        reads(it)
        keptValues(it)
    }
    Client(url = System.getenv("RELEASED_REAL_URL"), token = "root", allowedMounts = MOUNTS).use {
        keptCertificate(it)
        encryption(it)
        signatures(it)
    }
    ReleasedJava9a56cf04.run()
    println("released 9a56cf04: ok")
}

private fun <T> assertEqual(actual: T, expected: T) = check(actual == expected) { "expected $expected, found $actual" }

private val Result<*>.code: String? get() = (exceptionOrNull() as BaokitException?)?.code

private suspend fun reads(client: Client) {
    client.write("$SECRET/many", mapOf("user" to "app"))
    val uris = listOf("$SECRET/many#user", "$SECRET/many#host", "$SECRET/missing")
    val items: List<Result<Secret>> = client.readMany(uris, timeout = 1.minutes)
    assertEqual(items.map { it.code }, listOf(null, "FRAGMENT_NOT_FOUND", "SECRET_NOT_FOUND"))
    assertEqual(items[0].getOrThrow().use { it.exposeString() }, "app")
    assertEqual(client.read("$SECRET/many", 1U, 1.minutes).use { it.version }, 1UL)
    assertEqual(client.read("$SECRET/many").use { it.version }, 1UL)
    assertEqual(client.kv2("secret").read("9a56cf04/kotlin/many", 1U, 1U, 1.minutes).use { it.version }, 1UL)
    assertEqual(client.kv2("secret").read("9a56cf04/kotlin/many").use { it.version }, 1UL)
}

private suspend fun keptValues(client: Client) {
    client.write("$SECRET/kept#password", "one")
    val user: Kept = client.keep("openbao+database://database/app", timeout = 1.minutes)
    val first: KeptValue = user.current()
    assertEqual(first.generation to first.reason, 1UL to "initial")
    client.keep("$SECRET/kept#password").use { secret ->
        assertEqual(secret.current().value.exposeString(), "one")
        client.write("$SECRET/kept#password", "two")
        // This takes a second, after which the user is old enough to be replaced.
        assertEqual(secret.refresh().let { it.value.exposeString() to it.reason }, "two" to "updated")
    }
    val second = user.refresh()
    assertEqual(second.reason to user.changes.first().generation, "rejected" to 2UL)
    check(second.value.exposeField("username") != first.value.exposeField("username"))
    user.close()
    assertEqual(user.changes.toList(), emptyList())
    assertEqual(runCatching { user.current() }.code, "CLIENT_CLOSED")
}

private suspend fun keptCertificate(client: Client) {
    val kept = client.keep(
        "openbao+pki://pki/web",
        commonName = "a.test",
        altNames = listOf("b.test"),
        ipSans = listOf("127.0.0.1"),
        uriSans = listOf("spiffe://a/b"),
        ttl = 10.minutes,
    )
    kept.use { check("BEGIN CERTIFICATE" in it.current().value.exposeField("certificate")) }
}

private suspend fun encryption(client: Client) {
    val context = "tenant".toByteArray()
    val key: Transit = client.transit(ORDERS, context = context)
    val plaintext: Plaintext = key.decrypt(key.rewrap(key.encrypt(DATA, timeout = 1.minutes)))
    check(plaintext.use { it.expose() } contentEquals DATA)
    val ciphertext = key.rewrapBatch(key.encryptBatch(listOf(DATA)).map { it.getOrThrow() }).single().getOrThrow()
    val (bad, good) = key.decryptBatch(listOf("malformed", ciphertext))
    assertEqual(bad.code, "REQUEST_REJECTED")
    check(good.getOrThrow().expose() contentEquals DATA)

    val row = client.transit(ORDERS, context, associatedData = "row 1".toByteArray())
    val bound = row.encrypt(DATA)
    check(row.decrypt(bound).expose() contentEquals DATA)
    assertEqual(runCatching { key.decrypt(bound) }.code, "REQUEST_REJECTED")
}

private suspend fun signatures(client: Client) {
    val key = client.transit("openbao+transit://transit/signer", hashAlgorithm = "sha2-512", signatureAlgorithm = "pkcs1v15")
    check(key.verify(DATA, key.sign(DATA)))
    val signature = key.signBatch(listOf(DATA)).single().getOrThrow()
    val verified = key.verifyBatch(listOf(DATA to signature, byteArrayOf(1) to signature))
    assertEqual(verified.map { it.getOrThrow() }, listOf(true, false))
}
