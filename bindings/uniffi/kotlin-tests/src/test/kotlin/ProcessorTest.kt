// What depends on the processor: calls with many arguments, and numbers and dates that exceed 32 bits.
// The suites arm64 and armv7 also run this class, with the vectors.

import kotlinx.coroutines.runBlocking
import org.baokit.Client
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import java.util.Base64
import kotlin.time.Duration.Companion.seconds

private const val SECRET = "openbao+kv2://secret/app#count"
private const val KEY = "openbao+transit://transit/orders"
private const val LARGE_VERSION = 5_000_000_000uL
private const val LARGE_COUNT = -9_007_199_254_740_993

class ProcessorTest {
    @Test
    fun `the constructor passes its arguments`() = FakeServer { stored() }.use { server ->
        Client(
            url = server.url,
            namespace = "team",
            timeout = 61.0,
            renewalThreshold = 62.0,
            maxConcurrent = 7u,
            tenantId = "tenant",
            allowedMounts = listOf("secret"),
            acceptLegacy = true,
            consistency = "session",
            tokenFrom = { "computed" },
        ).use { client ->
            val expected = mapOf(
                "timeout" to "61",
                "renewal_threshold" to "62",
                "max_concurrent" to "7",
                "tenant_id" to "tenant",
                "accept_legacy" to "true",
                "consistency" to "session",
            )
            assertEquals(expected, expected.mapValues { "${client.settings[it.key]}".removeSuffix(".0") })
            runBlocking { client.read(SECRET).close() }
        }
        val headers = server.requests.last().headers
        assertEquals(listOf("computed", "team"), listOf("X-Vault-Token", "X-Vault-Namespace").map(headers::getFirst))
    }

    @Test
    fun `send passes its arguments`() = withFake("""{"data": {}}""") { client, server ->
        val (query, headers, body) = listOf(mapOf("q" to "1"), mapOf("X-Extra" to "extra"), mapOf("key" to "value"))
        client.send("POST", "plugin/path", query, headers, body, "other", "team", checked = false, timeout = 60.seconds).close()
        val request = server.requests.last()
        assertEquals("/v1/plugin/path?q=1", request.target)
        val sent = listOf("X-Extra", "X-Vault-Token", "X-Vault-Namespace").map(request.headers::getFirst)
        assertEquals(listOf("extra", "other", "team"), sent)
        assertEquals(body, plain(request.json))
    }

    @Test
    fun `transit passes its options`() = withFake("""{"data": {"ciphertext": "vault:v1:AA=="}}""") { client, server ->
        val key = client.transit(KEY, context = "owner".toByteArray(), associatedData = "order".toByteArray())
        assertEquals("vault:v1:AA==", key.encrypt("card".toByteArray()))
        val body = server.requests.last().json
        val sent = listOf("context", "associated_data", "plaintext").map { Base64.getDecoder().decode(body.text(it)) }
        assertEquals(listOf("owner", "order", "card"), sent.map { it.decodeToString() })
        client.transit(KEY, bits = 512).wrappedDataKey()
        assertEquals(512, server.requests.last().json["bits"].asInt())
    }

    @Test
    fun `versions and values keep 64 bits`() = withFake(stored()) { client, server ->
        client.read(SECRET, minVersion = LARGE_VERSION).use {
            assertEquals(LARGE_VERSION, it.version)
            assertEquals(LARGE_COUNT, it.expose())
        }
        client.kv2("secret").read("app", LARGE_VERSION).close()
        assertEquals("/v1/secret/data/app?version=$LARGE_VERSION", server.requests.last().target)
    }

    @Test
    fun `a version that expires after 2038 is cached`() = withFake(stored(deletionTime = "2110-01-01T00:00:00Z")) { client, _ ->
        repeat(2) { client.read(SECRET).close() }
        assertEquals(1uL, client.stats().cacheHits)
    }
}

private fun stored(deletionTime: String = "") = """
    {"data": {
        "data": {"count": $LARGE_COUNT},
        "metadata": {"version": $LARGE_VERSION, "created_time": "2026-01-01T00:00:00Z", "deletion_time": "$deletionTime"}
    }}
"""

private fun withFake(response: String, body: suspend (Client, FakeServer) -> Unit) = FakeServer { response }.use { server ->
    val mounts = listOf("secret", "openbao+transit:transit")
    Client(url = server.url, token = "root", allowedMounts = mounts, cacheTtl = 600.0).use { runBlocking { body(it, server) } }
}
