// Administrative operations: on the dev server if it supports them, otherwise on a real two-node cluster.

import kotlinx.coroutines.delay
import kotlinx.coroutines.runBlocking
import org.baokit.BadValueException
import org.baokit.Client
import org.baokit.Role
import org.baokit.SecretValue
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.io.File
import java.nio.file.Files
import java.nio.file.attribute.PosixFilePermissions
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

private const val POLICY = """path "secret/data/app/*" { capabilities = ["read"] }"""

@Timeout(600)
class SysTest {
    @Test
    fun `mounts, policies and roles are created and deleted`() =
        withClient { client, url ->
            val sys = client.sys()
            assertFalse(sys.at(url).health(timeout = 5.seconds).sealed)
            assertEquals("INVALID_NODE", codeOf { sys.at("http://127.0.0.1:1").health() })
            assertEquals("INVALID_VALUE", codeOf { sys.health(timeout = (-1).seconds) })

            sys.enableMount("team", "kv", "the team's", mapOf("version" to "2"))
            assertEquals("the team's" to "2", sys.mounts().getValue("team/").let { it.description to it.options["version"] })
            sys.disableMount("team")
            assertFalse("team/" in sys.mounts())
            sys.putPolicy("app", POLICY)
            assertEquals(POLICY to true, sys.policy("app") to ("app" in sys.policies()))

            sys.enableAuth("approle", "approle")
            assertEquals("approle", sys.auths().getValue("approle/").kind)
            val appRole = sys.appRole()
            appRole.putRole("app", Role(listOf("app"), tokenTtl = 1200U))
            assertEquals(listOf("app") to 1200UL, appRole.roles() to appRole.role("app").tokenTtl)
            val issued = appRole.secretId("app")
            val credential = listOf(appRole.roleId("app"), issued.secretId).map { it.exposeString() }
            assertFalse(credential.any { it in "$issued" })
            assertTrue("app" in policies(Client(url = url, roleId = credential[0], secretId = credential[1])))
            appRole.destroySecretId("app", issued.accessor)
            val wrapped = appRole.wrappedSecretId("app", 1.minutes).token.exposeString()
            assertEquals("auth/approle/role/app/secret-id", sys.wrappingLookup(wrapped).creationPath)
            assertTrue("app" in policies(Client(url = url, roleId = credential[0], wrappedSecretId = wrapped)))
            appRole.deleteRole("app")
            sys.disableAuth("approle")
            sys.deletePolicy("app")
            assertEquals("NOT_FOUND", codeOf { sys.policy("app") })
            assertThrows(BadValueException::class.java) { runBlocking { sys.policy("\ud800") } }
            sys.stepDown()
        }

    @Test
    fun `wrapping token is single-use`() =
        withClient { client, _ ->
            val first = client.sys().wrap(mapOf("pin" to "canary"), 1.minutes)
            val second = client.sys().rewrap(first.token.exposeString())
            assertFalse(first.token.exposeString() in "$first")
            assertEquals("WRAPPING_TOKEN_SPENT", codeOf { client.sys().unwrap(first.token.exposeString()) })
            val document = client.sys().unwrap(second.token.exposeString())
            assertEquals(mapOf("pin" to "canary"), (document.expose() as Map<*, *>)["data"])
            assertFalse("canary" in "$document")
        }

    @Test
    fun `cluster is initialised, joined, snapshotted and restored`() =
        withNodes { first, second ->
            val sealed = Client(urls = listOf(first, second), token = "none").sys()
            assertEquals("INVALID_NODE", codeOf { sealed.init(3U, 2U) })
            val keys = sealed.at(first).init(3U, 2U)
            val root = keys.rootToken.exposeString()
            assertEquals(3 to 0, keys.shares.size to keys.recoveryShares.size)
            assertFalse((keys.shares + keys.rootToken).any { it.exposeString() in "$keys" })
            assertEquals(1.toUByte(), sealed.at(first).unseal(keys.shares[0].exposeString()).progress)
            assertEquals(0.toUByte(), sealed.at(first).resetUnseal().progress)
            for (share in keys.shares.take(2)) sealed.at(first).unseal(share.exposeString())
            until { sealed.at(first).leader().isSelf }

            sealed.at(second).raft().join(first, nonVoter = true)
            // Retry, because a node rejects valid shares while it is joining.
            until {
                sealed.at(second).resetUnseal()
                for (share in keys.shares.drop(1)) sealed.at(second).unseal(share.exposeString())
                !sealed.at(second).sealStatus().sealed
            }
            until { sealed.at(second).leader().leaderAddress == first }
            assertEquals(listOf(false, true), listOf(first, second).map { sealed.at(it).health().standby })

            // Use only the leader: a standby learns of a new engine slightly later.
            Client(url = first, token = root).use { checkClusterOperations(it, first, second) }
        }

    private suspend fun checkClusterOperations(client: Client, first: String, second: String) {
        val (sys, raft) = client.sys() to client.sys().raft()
        // Poll, because a standby reports to the leader only every few seconds.
        until { sys.haStatus().map { it.apiAddress }.toSet() == setOf(first, second) }
        assertEquals(sys.health().version, sys.versionHistory().single().version)
        assertEquals(mapOf("one" to true, "two" to false), raft.configuration().servers.associate { it.nodeId to it.voter })
        until { raft.autopilotState().leader == "one" }
        val autopilot = raft.autopilotConfiguration().copy(serverStabilizationTime = "5s")
        raft.setAutopilotConfiguration(autopilot)
        assertEquals(autopilot, raft.autopilotConfiguration())
        assertEquals("REQUEST_REJECTED", codeOf { raft.promote("none") })
        assertEquals("REQUEST_REJECTED", codeOf { raft.demote("none") })

        val lease = certificate(client)
        assertTrue(sys.lookupLease(lease).ttl > 0)
        assertEquals("REQUEST_REJECTED", codeOf { sys.renewLease(lease, 5.minutes) })
        sys.revokeLease(lease)
        checkUserpassLogin(client, first)

        val folder = Files.createTempDirectory("baokit").toFile()
        val file = File(folder, "raft.snapshot")
        try {
            sys.putPolicy("app", POLICY)
            raft.snapshot(file.path)
            assertTrue(file.length() > 1024)
            if ("posix" in file.toPath().fileSystem.supportedFileAttributeViews()) {
                assertEquals("rw-------", PosixFilePermissions.toString(Files.getPosixFilePermissions(file.toPath())))
            }
            sys.deletePolicy("app")
            raft.restore(file.path, timeout = 1.minutes)
            until { sys.policy("app") == POLICY }
            assertEquals("LOCAL_IO", codeOf { raft.restoreForce("${file.path}.none") })
            assertEquals("LOCAL_IO", codeOf { raft.snapshot("${file.path}/none") })
            val refused = Client(url = first, token = "none").use { codeOf { it.sys().raft().snapshot(file.path) } }
            assertEquals("AUTHENTICATION_FAILED" to listOf(file), refused to folder.listFiles()?.toList())
        } finally {
            folder.deleteRecursively()
        }
        val leader = sys.at(first)
        leader.raft().removePeer("two")
        assertEquals(listOf("one"), leader.raft().configuration().servers.map { it.nodeId })
        leader.seal()
        assertTrue(leader.sealStatus().sealed)
    }

    /** Issues a certificate and returns the ID of its non-renewable lease. */
    private suspend fun certificate(client: Client): String {
        client.sys().enableMount("pki", "pki")
        client.request("POST", "pki/root/generate/internal", mapOf("common_name" to "root", "key_type" to "ec")).close()
        val role = mapOf("allow_any_name" to true, "generate_lease" to true, "key_type" to "ec")
        client.request("POST", "pki/roles/app", role).close()
        val response: SecretValue = client.request("POST", "pki/issue/app", mapOf("common_name" to "app.internal", "ttl" to "1h"))
        return response.use { (it.expose() as Map<*, *>)["lease_id"] as String }
    }

    private suspend fun checkUserpassLogin(client: Client, url: String) {
        client.sys().enableAuth("userpass", "userpass")
        client.request("POST", "auth/userpass/users/ann", mapOf("password" to "canary")).close()
        assertTrue("default" in policies(Client(url = url, username = "ann", password = "canary")))
        Client(url = url, username = "ann", password = "canary", inline = true).use {
            assertEquals("PERMISSION_DENIED", codeOf { it.sys().mounts() })
        }
    }

    private suspend fun policies(client: Client) = client.use { it.lookupSelf().policies }

    private suspend fun until(condition: suspend () -> Boolean) {
        repeat(1200) {
            if (runCatching { condition() }.getOrDefault(false)) return
            delay(100)
        }
        error("timed out waiting for the condition")
    }

    /** Runs [body] with two uninitialised servers on Raft storage. */
    private fun withNodes(body: suspend (String, String) -> Unit) {
        val home = Files.createTempDirectory("baokit").toFile()
        val urls = List(2) { "http://127.0.0.1:${freePort()}" }
        try {
            node(home, "one", urls[0]).use { node(home, "two", urls[1]).use { runBlocking { body(urls[0], urls[1]) } } }
        } finally {
            home.deleteRecursively()
        }
    }

    private suspend fun isUp(url: String) = Client(url = url, token = "none").use { it.sys().health().version.isNotEmpty() }

    private fun node(home: File, name: String, url: String): Child {
        val cluster = "127.0.0.1:${freePort()}"
        val data = File(home, name).apply { mkdir() }
        val address = url.removePrefix("http://")
        val listener = """{"tcp": {"address": "$address", "cluster_address": "$cluster", "tls_disable": true}}"""
        val storage = """{"raft": {"path": "$data", "node_id": "$name", "performance_multiplier": "1"}}"""
        val addresses = """"api_addr": "$url", "cluster_addr": "http://$cluster""""
        val config = File(home, "$name.json")
        config.writeText("""{$addresses, "storage": $storage, "listener": [$listener]}""")
        val child = Child(start(listOf(given("BAOKIT_BAO"), "server", "-config=$config"), home))
        runBlocking { until { isUp(url) } }
        return child
    }
}
