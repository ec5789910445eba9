// A program written against commit 854dc26; never edited afterwards. It uses calls and arguments that were added after
// e6d8aec, on the server that OPENBAO_URL names.

package released854dc26

import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.MetadataChange
import org.baokit.Role
import org.baokit.SecretUri
import org.baokit.escape
import kotlin.time.Duration.Companion.minutes

private const val FOLDER = "openbao+kv2://secret/854dc26"
private const val POLICY = """path "secret/data/854dc26/*" { capabilities = ["read"] }"""

fun main() = runBlocking {
    Client.fromEnv(revokeOnClose = true).use { client ->
        versionsAndMetadata(client)
        rotations(client)
        copiesAndLists(client)
        mountOperations(client)
        rawRequests(client)
        operatorCalls(client)
    }
    println("released 854dc26: ok")
}

private fun <T> assertEqual(actual: T, expected: T) = check(actual == expected) { "expected $expected, found $actual" }

private suspend fun errorCode(call: suspend () -> Any?): String? =
    try {
        call()
        null
    } catch (error: BaokitException) {
        error.code
    }

private suspend fun versionsAndMetadata(client: Client) {
    val uri = "$FOLDER/api"
    client.write(uri, mapOf("a" to 1L, "b" to 2L), timeout = 1.minutes)
    assertEqual(client.patch(uri, mapOf("b" to null)).newVersion, 2UL)
    assertEqual(client.read(uri, minVersion = 2U).use { it.expose() }, mapOf("a" to 1L))
    assertEqual(client.watch(uri, every = 1U).first().let { it.version to it.isDeleted }, 2UL to false)
    client.delete(uri)
    client.undelete(uri, listOf(2U))
    client.destroy(uri, listOf(1U))
    client.setOwner(uri, "payments")
    val metadata = client.metadata(uri)
    assertEqual(metadata.versions.map { it.destroyed }, listOf(true, false))
    assertEqual(metadata.customMetadata, mapOf("owner" to "payments"))
}

private suspend fun rotations(client: Client) {
    val uri = "$FOLDER/rotated"
    client.write("$uri#token", "one")
    assertEqual(errorCode { client.rotate("$uri#tokn", "two", mustExist = true) }, "FRAGMENT_NOT_FOUND")
    val rotated = client.rotation(length = 40U, alphabet = "0123456789abcdef").use { client.rotateWith("$uri#token", it) }
    assertEqual(client.read("$uri#token").use { it.exposeString().length }, 40)
    val resumed = client.rotation(length = 40U, alphabet = "0123456789abcdef", operationId = rotated.operationId)
    assertEqual(resumed.use { client.rotateWith("$uri#token", it).newVersion }, 2UL)
}

private suspend fun copiesAndLists(client: Client) {
    val (first, second, third) = listOf("a", "b", "c").map { "$FOLDER/copies/$it" }
    for (number in 1L..2L) client.write(first, mapOf("n" to number))
    assertEqual(client.copy(first, second, allVersions = true).newVersion, 2UL)
    assertEqual(errorCode { client.copy(first, second) }, "CAS_CONFLICT")
    assertEqual(client.move(second, third, overwrite = true).sourceVersion, 2UL)
    assertEqual(errorCode { client.read(second) }, "SECRET_DELETED")
    assertEqual(client.list("$FOLDER/copies/").let { it.names to it.isComplete }, listOf("a", "b", "c") to true)
    assertEqual(client.search("$FOLDER/", "PAYMENTS").uris, listOf("$FOLDER/api"))
}

private suspend fun mountOperations(client: Client) {
    client.sys().enableMount("team/kv", "kv", options = mapOf("version" to "2"))
    assertEqual(SecretUri.parse("openbao+kv2://team/kv/app", mounts = listOf("team/kv")).mount, "team/kv")
    val kv2 = client.kv2("team/kv")
    val path = "app/${escape("a b")}"
    kv2.write(path, mapOf("a" to 1L))
    assertEqual(kv2.patch(path, mapOf("b" to 2L), cas = 1U).newVersion, 2UL)
    assertEqual(kv2.subkeys(path, depth = 1U).use { it.expose() }, mapOf("a" to null, "b" to null))
    kv2.writeMetadata(path, MetadataChange(maxVersions = 20U, customMetadata = mapOf("a" to "1", "b" to "2")))
    kv2.patchMetadata(path, MetadataChange(customMetadata = mapOf("b" to null)))
    assertEqual(kv2.metadata(path).let { it.maxVersions to it.customMetadata }, 20UL to mapOf("a" to "1"))
    assertEqual(kv2.list().names, listOf("app/"))
    assertEqual(kv2.scan().names.size to kv2.listDetailed("app").entries.size, 1 to 1)
    kv2.writeConfig(kv2.config().copy(maxVersions = 5U))
    assertEqual(kv2.config().maxVersions, 5UL)
    kv2.deleteKey(path)
    assertEqual(errorCode { kv2.read(path) }, "SECRET_NOT_FOUND")
    client.sys().disableMount("team/kv")
}

private suspend fun rawRequests(client: Client) {
    client.send("GET", "secret/data/854dc26/api", query = mapOf("version" to "2")).use {
        assertEqual(it.status to ("data" in it.expose() as Map<*, *>), 200 to true)
    }
    assertEqual(client.send("GET", "secret/data/854dc26/api", token = "", checked = false).use { it.status }, 403)
}

private suspend fun operatorCalls(client: Client) {
    val url = System.getenv("OPENBAO_URL")
    val sys = client.sys()
    assertEqual(sys.at(url).health().sealed, false)
    sys.putPolicy("reader", POLICY)
    assertEqual(sys.policy("reader"), POLICY)
    sys.enableAuth("machines", "approle")
    val appRole = sys.appRole("machines")
    appRole.putRole("reader", Role(listOf("reader"), tokenTtl = 1200U))
    Client(
        url = url,
        roleId = appRole.roleId("reader").exposeString(),
        wrappedSecretId = appRole.wrappedSecretId("reader", 1.minutes).token.exposeString(),
        authMount = "machines",
        allowedMounts = listOf("secret"),
        cacheTtl = 60.0,
    ).use { reader ->
        assertEqual(reader.read("$FOLDER/api").use { it.version }, 2UL)
        reader.revokeSelf()
    }
    Client(url = url, tokenFrom = { "root" }).use { assertEqual(it.lookupSelf().policies, listOf("root")) }
    val wrapped = sys.wrap(mapOf("pin" to "1234"), 1.minutes).token.exposeString()
    assertEqual(sys.unwrap(wrapped).use { (it.expose() as Map<*, *>)["data"] }, mapOf("pin" to "1234"))
    assertEqual(errorCode { sys.unwrap(wrapped) }, "WRAPPING_TOKEN_SPENT")
}
