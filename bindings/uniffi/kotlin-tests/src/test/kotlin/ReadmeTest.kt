// A call for each row of the README's table of calls, as version 0.10 spelled it. Add to this file for a new row. If an
// existing call has to change, so does users' code: the changelog then needs an upgrade step.

import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import org.baokit.ApiResponse
import org.baokit.Certificate
import org.baokit.Change
import org.baokit.Client
import org.baokit.CreatingRotationSteps
import org.baokit.Kept
import org.baokit.Lease
import org.baokit.Leased
import org.baokit.Metadata
import org.baokit.MetadataChange
import org.baokit.OkHttpTransport
import org.baokit.Rotated
import org.baokit.RotationStatus
import org.baokit.Secret
import org.baokit.SecretUri
import org.baokit.SecretValue
import org.baokit.Versions
import org.baokit.escape
import org.baokit.joinUri
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertNotNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import kotlin.time.Duration.Companion.days
import kotlin.time.Duration.Companion.minutes

private const val FOLDER = "openbao+kv2://secret/app/"
private const val URI = "${FOLDER}db"
private const val KEY = "$URI#password"
private val MOUNTS = listOf("secret", "openbao+database:database", "openbao+transit:transit", "openbao+pki:pki")

@Timeout(120)
class ReadmeTest {
    @Test
    fun `clients and their settings`() = onServer("dev server") { client, url ->
        val env = mapOf("OPENBAO_URL" to url, "OPENBAO_TOKEN" to "root")
        Client.fromEnv(env).use { it.lookupSelf() }
        Client.fromEnv(env, tokenFrom = { "root" }, transport = OkHttpTransport()).use { it.lookupSelf() }
        Client.fromEnv(env) { "root" }.use { it.lookupSelf() }
        Client(url = url, tokenFrom = { "root" }, transport = OkHttpTransport()).use { it.lookupSelf() }
        Client(url = url, token = "root", keepTokenAlive = true, consistency = "session").close()
        assertEquals(Client.describeSettings(env)["nodes"], client.settings["nodes"])

        assertEquals(FOLDER, "${client.admitPrefix(FOLDER)}")
        assertEquals(KEY, "${SecretUri.parse(KEY)}")
        assertEquals("a%2541", escape("a%41"))
        assertEquals(listOf(URI, KEY), listOf(joinUri(FOLDER, "db"), joinUri(FOLDER, "db", "password")))
        client.close()
    }

    @Test
    fun `reads and writes`() = onServer("dev server") { client, _ ->
        val change: Change = client.write(URI, mapOf("password" to "one"), 0U)
        assertEquals(listOf(0UL, 1UL, "secret"), listOf(change.oldVersion, change.newVersion, change.created))
        client.write(KEY, "two")
        client.write(KEY, "three", timeout = 1.minutes)
        client.write(KEY, "four", cas = 3U, timeout = 1.minutes)
        client.patch(URI, mapOf("user" to "app"))
        client.patch(URI, mapOf("user" to null), 5U)
        client.patch(URI, mapOf("user" to "app"), timeout = 1.minutes)
        client.rotate(KEY, "five", true)

        val secret: Secret = client.read(KEY, 8U, strong = true)
        assertEquals(listOf("five", "five", "\"five\""), listOf(secret.expose(), secret.exposeString(), secret.exposeJson()))
        assertEquals(8UL to emptyMap<String, String>(), secret.version to secret.customMetadata)
        assertTrue(secret.createdTime.endsWith("Z"))
        val results: List<Result<Secret>> = client.readMany(listOf(KEY, "${FOLDER}missing"))
        assertEquals(listOf(true, false), results.map { it.isSuccess })
        assertEquals(8UL to false, client.watch(URI, 1U).first().let { it.version to it.isDeleted })
    }

    @Test
    fun rotations() = onServer("dev server") { client, _ ->
        client.write(KEY, "one")
        val rotation = client.rotation("two")
        val rotated: Rotated = client.rotateWith(KEY, rotation)
        val resumed = client.rotateWith(KEY, client.rotation("two", 32U, null, true, rotation.operationId))
        assertEquals(rotated.newVersion, resumed.newVersion)
        val early = client.rotateWith(KEY, client.rotation(ifOlderThan = 30.days))
        assertEquals(early.oldVersion, early.newVersion)
        val statuses: List<RotationStatus> = client.rotationStatus(FOLDER)
        assertNotNull(statuses.single().age)
        assertTrue(statuses.single().state.isNotEmpty())

        val steps = object : CreatingRotationSteps {
            override suspend fun create(old: Secret?, generated: SecretValue) = mapOf("key" to generated.exposeString())

            override suspend fun apply(old: Secret?, new: SecretValue) {}

            override suspend fun test(new: SecretValue) {
                check(new.exposeField("key") != "revoked")
            }

            override suspend fun undo(old: Secret?, new: SecretValue) {}
        }
        client.write("${FOLDER}api#key", "revoked")
        assertEquals(2UL, client.rotateApplied("${FOLDER}api", client.rotation(), steps).newVersion)
    }

    @Test
    fun `versions, folders and paths`() = onServer("real") { client, _ ->
        client.write(KEY, "one")
        client.setOwner(URI, "payments")
        client.delete(URI)
        client.undelete(URI, listOf(1U))
        val versions: Versions = client.versions(URI)
        val metadata: Metadata = client.metadata(URI)
        assertEquals(versions.currentVersion, metadata.currentVersion)
        assertEquals(listOf("db") to true, client.list(FOLDER).let { it.names to it.isComplete })
        assertEquals(listOf(URI) to true, client.search(FOLDER, "payments").let { it.uris to it.isComplete })
        client.copy(URI, "${URI}2", false, true)
        client.move("${URI}2", "${URI}3", true, false)
        assertEquals("one", client.read("${URI}3#password").exposeString())
        client.destroy(URI, listOf(1U))

        val kv2 = client.kv2("secret")
        kv2.write("other/db", mapOf("password" to "one"))
        assertEquals(kv2.read("other/db").version, kv2.subkeys("other/db").version)
        kv2.writeMetadata("other/db", MetadataChange(maxVersions = 3U))
        kv2.patchMetadata("other/db", MetadataChange(casRequired = true))
        assertEquals(kv2.scan("other").names, kv2.listDetailed("other").entries.map { it.name })
        kv2.writeConfig(kv2.config().copy(maxVersions = 7U))
        kv2.destroySecret("other/db")
    }

    @Test
    fun `database users`() = onServer("dev server") { client, _ ->
        client.request("POST", "sys/mounts/database", mapOf("type" to "database"))
        client.request("POST", "database/roles/app", mapOf("default_ttl" to 3600))
        val role = "openbao+database://database/app"
        val kept: Kept = client.keep(role)
        kept.use { assertFalse(it.current().value.exposeField("password").isEmpty()) }
        val leased: Leased = client.lease(role)
        val lease: Lease = client.renewLease(role, leased.leaseId, 10.minutes)
        assertEquals(600UL, lease.leaseDuration)
        client.revokeLease(role, leased.leaseId)
    }

    @Test
    fun `certificates and transit`() = onServer("real") { client, _ ->
        client.request("POST", "sys/mounts/pki", mapOf("type" to "pki"))
        client.request("POST", "pki/root/generate/internal", mapOf("common_name" to "CA", "key_type" to "ec", "ttl" to "48h"))
        val web = mapOf("allow_any_name" to true, "allowed_uri_sans" to "*", "key_type" to "ec", "ttl" to "1h")
        client.request("POST", "pki/roles/web", web)
        val role = "openbao+pki://pki/web"
        val issued: Certificate =
            client.issue(role, "a.test", listOf("b.test"), listOf("127.0.0.1"), listOf("spiffe://test/a"), 10.minutes)
        assertTrue(issued.caChain.isNotEmpty() && "PRIVATE KEY" in issued.privateKey.exposeString())
        client.keep(role, "a.test", ttl = 10.minutes).close()

        client.request("POST", "sys/mounts/transit", mapOf("type" to "transit"))
        client.request("POST", "transit/keys/orders", mapOf("type" to "aes256-gcm96"))
        client.request("POST", "transit/keys/signer", mapOf("type" to "ed25519"))
        val data = byteArrayOf(1, 2)
        val key = client.transit("openbao+transit://transit/orders", null, null, null, null, null, null)
        assertEquals(data.toList(), key.decrypt(key.rewrap(key.encrypt(data))).expose().toList())
        assertTrue(key.verifyHmac(data, key.hmac(data)))
        assertEquals(key.dataKey().plaintext.expose().size, key.decrypt(key.wrappedDataKey()).expose().size)
        assertTrue(key.encryptBatch(listOf(data)).single().isSuccess)
        val signer = client.transit("openbao+transit://transit/signer")
        assertTrue(signer.verify(data, signer.sign(data)))
    }

    @Test
    fun `operator calls, raw requests and the token`() = onServer("real") { client, url ->
        assertFalse(client.sys().at(url).sealStatus().sealed)
        client.sys().raft().close()
        client.sys().appRole("approle").close()
        val response: ApiResponse = client.send("GET", "sys/mounts", emptyMap(), emptyMap(), null, "", "", false)
        assertEquals(403, response.status)

        val body = mapOf("ttl" to "1h", "policies" to listOf("default"))
        val created: SecretValue = client.request("POST", "auth/token/create", body)
        val auth = (created.expose() as Map<*, *>)["auth"] as Map<*, *>
        Client(url = url, token = auth["client_token"] as String).use {
            it.lookupSelf()
            it.renewSelf(600U)
            it.revokeSelf()
        }
    }

    private fun onServer(kind: String, body: suspend (Client, String) -> Unit) = withServer(kind) { url ->
        Client(url = url, token = "root", allowedMounts = MOUNTS).use { runBlocking { body(it, url) } }
    }
}
