// A request that a control group defers, on a real server.

import kotlinx.coroutines.runBlocking
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.PolicyException
import org.baokit.unwrap
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import java.io.ByteArrayOutputStream
import java.io.ObjectOutputStream

private const val DEFERRED = """path "sys/policies/acl/*" {
    capabilities = ["create", "update"]
    control_group = {
        ttl = "1h"
        factor "ops" {
            controlled_capabilities = ["create", "update"]
            identity {
                group_names = ["ops"]
                approvals   = 1
            }
        }
    }
}"""

@Timeout(120)
class ApprovalTest {
    @Test
    fun `deferred request is executed by unwrapping its approval`() = withServer("real") { url ->
        runBlocking {
            val root = Client(url = url, token = "root")
            root.sys().enableAuth("userpass", "userpass")
            val (requester, _) = user(root, url, "requester", DEFERRED)
            val (approver, id) = user(root, url, "approver", """path "sys/control-group/*" { capabilities = ["update"] }""")
            root.request("POST", "identity/group", mapOf("name" to "ops", "member_entity_ids" to listOf(id)))
            for (name in listOf("kotlin", "java")) {
                val error = assertThrows<PolicyException> { requester.sys().putPolicy(name, "# new") }
                val approval = error.approval!!
                val serialized = ByteArrayOutputStream().also { ObjectOutputStream(it).writeObject(error) }
                assertEquals("APPROVAL_REQUIRED", error.code)
                assertFalse(approval.token.exposeString() in "${error.stackTraceToString()} $approval $serialized")
                assertFalse(name in root.sys().policies())
                approver.request("POST", "sys/control-group/authorize", mapOf("accessor" to approval.accessor))
                if (name == "java") BlockingClient(requester).unwrap(approval.token) else requester.sys().unwrap(approval.token)
                assertEquals("# new", root.sys().policy(name))
            }
            listOf(root, requester, approver).forEach(Client::close)
        }
    }

    /** Returns a client for a new user with this policy, and the ID of its entity. */
    private suspend fun user(root: Client, url: String, name: String, policy: String): Pair<Client, Any?> {
        root.sys().putPolicy(name, policy)
        root.request("POST", "auth/userpass/users/$name", mapOf("password" to "password", "token_policies" to name))
        val login = root.request("POST", "auth/userpass/login/$name", mapOf("password" to "password"))
        val auth = (login.expose() as Map<*, *>)["auth"] as Map<*, *>
        return Client(url = url, token = auth["client_token"] as String) to auth["entity_id"]
    }
}
