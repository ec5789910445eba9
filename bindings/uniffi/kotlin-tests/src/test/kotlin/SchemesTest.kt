// The schemes that aren't secret URIs: openbao+kv1 and openbao+lease.

import kotlinx.coroutines.runBlocking
import org.baokit.Client
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout

private const val OLD = "openbao+kv1://old/app/db"
private const val QUEUE = "openbao+lease://queue/app"

@Timeout(120)
class SchemesTest {
    @Test
    fun `KVv1 can be read, listed and copied, but not changed`() = withMounts { client ->
        client.request("POST", "sys/mounts/old", mapOf("type" to "kv", "options" to mapOf("version" to "1"))).close()
        client.request("POST", "old/app/db", mapOf("password" to "one")).close()
        assertEquals("one" to 0UL, client.read("$OLD#password").use { it.exposeString() to it.version })
        assertEquals(listOf("db"), client.list("openbao+kv1://old/app/").names)
        client.copy(OLD, "openbao+kv2://secret/db")
        val many = client.readMany(listOf("$OLD#password", "openbao+kv2://secret/db#password", "$OLD#other"))
        assertEquals(listOf("one", "one", null), many.map { it.getOrNull()?.exposeString() })
        assertEquals("UNSUPPORTED_ENGINE", codeOf { client.write("$OLD#password", "two") })
    }

    @Test
    fun `any engine's credential can be leased and kept`() = withMounts { client ->
        client.request("POST", "sys/mounts/queue", mapOf("type" to "database")).close()
        client.request("POST", "queue/roles/app", mapOf("default_ttl" to 3600)).close()
        val leased = client.lease(QUEUE)
        assertTrue(leased.leaseId.startsWith("queue/creds/app/"))
        client.renewLease(QUEUE, leased.leaseId)
        client.revokeLease(QUEUE, leased.leaseId)
        assertTrue(client.keep(QUEUE).use { "password" in it.current().value.exposeJson() })
    }

    private fun withMounts(body: suspend (Client) -> Unit) = withServer("dev server") { url ->
        val mounts = listOf("secret", "openbao+kv1:old", "openbao+lease:queue")
        runBlocking { Client(url = url, token = "root", allowedMounts = mounts).use { body(it) } }
    }
}
