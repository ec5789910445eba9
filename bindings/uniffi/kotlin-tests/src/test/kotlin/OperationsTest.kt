// Secret operations, by URI and by path.

import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.take
import kotlinx.coroutines.runBlocking
import org.baokit.BadValueException
import org.baokit.Client
import org.baokit.MetadataChange
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import kotlin.time.Duration
import kotlin.time.Duration.Companion.milliseconds

private const val URI = "openbao+kv2://secret/app/api"
private const val OTHER = "openbao+kv2://secret/app/other"

@Timeout(60)
class OperationsTest {
    @Test
    fun `patch merges into latest version`() =
        withClient { client, _ ->
            client.write(URI, mapOf("a" to 1L, "b" to 2L))
            val change = client.patch(URI, mapOf("b" to null, "c" to 3L))
            assertEquals(1UL to 2UL, change.oldVersion to change.newVersion)
            assertEquals(mapOf("a" to 1L, "c" to 3L), client.read(URI, minVersion = 2U).use { it.expose() })
            assertEquals("STALE_READ", codeOf { client.read(URI, minVersion = 3U) })
        }

    @Test
    fun `versions are undeleted and destroyed`() =
        withClient { client, _ ->
            client.write("$URI#token", "one")
            client.delete(URI)
            client.undelete(URI, listOf(1U))
            assertEquals("one", client.read("$URI#token").use { it.exposeString() })
            client.destroy(URI, listOf(1U))
            assertTrue(
                client
                    .metadata(URI)
                    .versions
                    .single()
                    .destroyed,
            )
            assertEquals("INVALID_VERSION", codeOf { client.undelete(URI, emptyList()) })
            assertEquals("INVALID_VERSION", codeOf { client.destroy(URI, emptyList()) })
        }

    @Test
    fun `search finds secret by owner`() =
        withClient { client, _ ->
            client.write(URI, mapOf("a" to 1))
            client.write(OTHER, mapOf("a" to 1))
            client.setOwner(URI, "payments")
            val metadata = client.metadata(URI)
            assertEquals(mapOf("owner" to "payments"), metadata.customMetadata)
            assertEquals(1UL to 0UL, metadata.currentVersion to metadata.deleteVersionAfter)
            assertFalse("payments" in "$metadata")
            val found = client.search("openbao+kv2://secret/", "PAY")
            assertEquals(listOf(URI) to true, found.uris to found.isComplete)
        }

    @Test
    fun `secret is copied and moved`() =
        withClient { client, _ ->
            client.write(URI, mapOf("a" to 1))
            val copied = client.copy(URI, OTHER)
            assertEquals(listOf(1UL, 0UL, 1UL), listOf(copied.sourceVersion, copied.oldVersion, copied.newVersion))
            assertEquals("CAS_CONFLICT", codeOf { client.copy(URI, OTHER) })
            assertEquals("CAS_CONFLICT", codeOf { client.move(URI, OTHER) })
            assertEquals(2UL, client.move(URI, OTHER, overwrite = true).newVersion)
            assertEquals("SECRET_DELETED", codeOf { client.read(URI) })
            client.write(OTHER, mapOf("a" to 2L))
            assertEquals(3UL, client.copy(OTHER, "$URI-copy", allVersions = true).newVersion)
            assertEquals(mapOf("a" to 1L), client.read("$URI-copy?version=1").use { it.expose() })
        }

    @Test
    fun `kv2 patches, undeletes and destroys versions by path`() =
        withClient { client, _ ->
            val kv2 = client.kv2("secret")
            kv2.write("app/api", mapOf("a" to 1L, "b" to mapOf("c" to "canary")))
            assertEquals("CAS_CONFLICT", codeOf { kv2.patch("app/api", mapOf("a" to 2L), cas = 7U) })
            assertEquals(2UL, kv2.patch("app/api", mapOf("a" to 2L), cas = 1U).newVersion)
            assertEquals(2UL, kv2.read("app/api", minVersion = 2U).use { it.version })
            assertEquals(mapOf("a" to null, "b" to mapOf("c" to null)), kv2.subkeys("app/api").use { it.expose() })
            kv2.delete("app/api", listOf(1U))
            kv2.undelete("app/api", listOf(1U))
            assertEquals(1UL, kv2.read("app/api", version = 1U).use { it.version })
            kv2.destroy("app/api", listOf(1U))
            assertEquals(listOf(true, false), kv2.metadata("app/api").versions.map { it.destroyed })
            kv2.destroySecret("app/api")
            assertEquals("SECRET_NOT_FOUND", codeOf { kv2.read("app/api") })
        }

    @Test
    fun `metadata is written and patched`() =
        withClient { client, _ ->
            val kv2 = client.kv2("secret")
            kv2.write("app/api", mapOf("a" to 1))
            val custom = mapOf("a" to "canary", "b" to "2")
            val change = MetadataChange(maxVersions = 20U, deleteVersionAfter = 3600U, customMetadata = custom)
            assertFalse("canary" in "$change")
            kv2.writeMetadata("app/api", change)
            kv2.patchMetadata("app/api", MetadataChange(casRequired = true, customMetadata = mapOf("b" to null)))
            val metadata = kv2.metadata("app/api")
            assertEquals(mapOf("a" to "canary"), metadata.customMetadata)
            assertEquals("Versions(currentVersion=1, versions=[1], …)", "${kv2.versions("app/api")}")
            assertEquals(20UL to 3600UL, metadata.maxVersions to metadata.deleteVersionAfter)
            assertTrue(metadata.casRequired)
            val half = MetadataChange(customMetadata = mapOf("a" to "\ud800"))
            assertThrows(BadValueException::class.java) { runBlocking { kv2.writeMetadata("app/api", half) } }
            val entries = kv2.listDetailed("app")
            assertEquals("api" to metadata, entries.entries.single().let { it.name to it.metadata })
            assertFalse("canary" in "$entries")
        }

    @Test
    fun `scan lists nested paths and mount config round-trips`() =
        withClient { client, _ ->
            val kv2 = client.kv2("secret")
            for (path in listOf("a", "b/c/d")) kv2.write(path, mapOf("a" to 1))
            assertEquals(listOf("a", "b/c/d") to true, kv2.scan().let { it.names to it.isComplete })
            assertEquals(listOf("a", "b/"), kv2.listDetailed().entries.map { it.name })
            kv2.writeConfig(kv2.config().copy(maxVersions = 5U))
            assertEquals(5UL, kv2.config().maxVersions)
        }

    @Test
    fun `watch reports new versions and deletions`() =
        withClient { client, _ ->
            client.write(URI, mapOf("a" to 1))
            val seen = mutableListOf<Pair<ULong, Boolean>>()
            client.watch(URI, every = 1U).take(3).collect {
                seen += it.version to it.isDeleted
                if (seen.size == 1) client.write(URI, mapOf("a" to 2)) else client.delete(URI)
            }
            assertEquals(listOf(1UL to false, 2UL to false, 2UL to true), seen)
            assertEquals("FRAGMENT_NOT_ALLOWED", codeOf { client.watch("$URI#a").first() })
        }

    @Test
    fun `per-call timeout overrides client timeout`() =
        SilentServer().use { server ->
            val client = Client(url = server.url, token = "t", allowedMounts = listOf("secret"))
            runBlocking {
                assertEquals("DEADLINE_EXCEEDED", codeOf { client.read(URI, timeout = 50.milliseconds) })
                assertEquals("DEADLINE_EXCEEDED", codeOf { client.kv2("secret").list(timeout = Duration.ZERO) })
                assertEquals("INVALID_VALUE", codeOf { client.request("GET", "sys/mounts", timeout = (-1).milliseconds) })
            }
            client.close()
        }

    @Test
    fun `resuming finished rotation creates no new version`() =
        withClient { client, _ ->
            client.write("$URI#token", "one")
            client.rotation(length = 40U, alphabet = "0123456789abcdef").use { rotation ->
                val done = client.rotateWith("$URI#token", rotation)
                assertEquals(rotation.operationId to true, done.operationId to done.isRecorded)
                assertEquals(1UL to 2UL, done.oldVersion to done.newVersion)
                val resumed = client.rotation(length = 40U, operationId = rotation.operationId)
                assertEquals(done, client.rotateWith("$URI#token", resumed))
            }
            assertTrue(Regex("[0-9a-f]{40}").matches(client.read("$URI#token").use { it.exposeString() }))
            client.rotateWith("$URI#token", client.rotation("canary").also { assertFalse("canary" in "$it") })
            assertEquals("canary", client.read("$URI#token").use { it.exposeString() })
            assertEquals("FRAGMENT_NOT_FOUND", codeOf { client.rotateWith("$URI#tokn", client.rotation(mustExist = true)) })
            assertEquals("INVALID_VALUE", codeOf { client.rotation(alphabet = "aa") })
        }
}
