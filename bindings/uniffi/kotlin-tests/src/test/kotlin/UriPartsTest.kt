// A change refuses the parts of a URI that it can't apply.

import kotlinx.coroutines.runBlocking
import org.baokit.Client
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout

private const val WHOLE = "openbao+kv2://secret/app"
private const val OTHER = "openbao+kv2://secret/other"

@Timeout(120)
class UriPartsTest {
    @Test
    fun `no change ignores a key, a version or a provider`() = withServer("dev server") { url ->
        runBlocking { Client(url = url, token = "root", allowedMounts = listOf("secret")).use { check(it) } }
    }

    private suspend fun check(client: Client) {
        val data = mapOf("token" to "one")
        client.write(WHOLE, data)
        val ofWholeSecret = listOf<suspend (String) -> Any>(
            { client.undelete(it, listOf(1UL)) },
            { client.destroy(it, listOf(1UL)) },
            { client.setOwner(it, "ada") },
            { client.move(it, OTHER) },
            { client.move(OTHER, it) },
            { client.copy(OTHER, it) },
        )
        val ofAnyVersion = listOf<suspend (String) -> Any>({ client.delete(it) }, { client.copy(it, OTHER) })
        val ofAnyKey = listOf<suspend (String) -> Any>(
            { client.write(it, data) },
            { client.write(it, data, cas = 1UL) },
            { client.patch(it, data) },
            { client.patch(it, data, cas = 1UL) },
            { client.rotate(it, data) },
            { client.rotateWith(it, client.rotation(data)) },
        )
        val cases = listOf(
            Triple("$WHOLE#token", "FRAGMENT_NOT_ALLOWED", ofWholeSecret + ofAnyVersion),
            Triple("$WHOLE?version=1", "VERSION_NOT_ALLOWED", ofWholeSecret + ofAnyKey),
            Triple("hashicorp+kv2://secret/app", "UNSUPPORTED_ENGINE", ofWholeSecret + ofAnyVersion + ofAnyKey),
        )
        for ((uri, code, changes) in cases) {
            assertEquals(changes.map { code }, changes.map { change -> codeOf { change(uri) } }, uri)
        }
        assertEquals(1UL, client.read(WHOLE).use { it.version })
    }
}
