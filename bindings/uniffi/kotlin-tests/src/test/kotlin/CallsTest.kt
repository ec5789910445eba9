// Raw requests, the cache, token callbacks, revocation on close, warnings and binary compatibility.

import kotlinx.coroutines.delay
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.Kv2
import org.baokit.SecretPrefix
import org.baokit.SecretUri
import org.baokit.Transport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertSame
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout

private const val URI = "openbao+kv2://secret/app/api"

@Timeout(60)
class CallsTest {
    @Test
    fun `empty version list deletes nothing`() = withClient { client, _ ->
        client.write(URI, mapOf("a" to 1))
        assertEquals("INVALID_VERSION", codeOf { client.kv2("secret").delete("app/api", emptyList()) })
        assertEquals(1UL, client.read(URI).use { it.version })
        client.kv2("secret").delete("app/api")
        assertEquals("SECRET_DELETED", codeOf { client.read(URI) })
    }

    @Test
    fun `cached secret is not read again`() = withClient { other, url ->
        val mounts = listOf("secret")
        Client(url = url, token = "root", allowedMounts = mounts, cacheTtl = 60.0, cacheStaleIfError = 60.0).use { client ->
            client.write(URI, mapOf("a" to 1))
            client.read(URI).close()
            other.write(URI, mapOf("a" to 2))
            assertEquals(1UL, client.read(URI).use { it.version })
        }
    }

    @Test
    fun `response bodies and server messages are redacted`() = withClient { client, _ ->
        val bytes = """{"data":{"token":"canary"}}""".toByteArray()
        client.send("POST", "secret/data/app", body = bytes, headers = mapOf("Content-Type" to "application/json")).close()
        client.send("GET", "secret/data/app").use {
            assertTrue("canary" in it.exposeBytes().decodeToString() && "canary" !in "$it")
        }
        val body = mapOf("token_ttl" to "2h", "token_max_ttl" to "1h")
        val error = assertThrows(BaokitException::class.java) {
            runBlocking { client.request("POST", "auth/approle/role/app", body) }
        }
        for (text in error.serverMessages()) assertFalse(text in error.stackTraceToString())
    }

    @Test
    fun `multi-segment mount is parsed`() {
        val uri = SecretUri.parse("openbao+kv2://team/kv/app", mounts = listOf("team/kv"))
        assertEquals("team/kv" to "app", uri.mount to uri.path)
        SecretPrefix.parse("openbao+kv2://team/kv/", mounts = listOf("team/kv"))
    }

    @Test
    fun `close revokes login token but not supplied token`() = withClient { root, url ->
        suspend fun fieldOf(client: Client, method: String, path: String, part: String, key: String): String {
            val body = if (method == "POST") emptyMap<String, Any>() else null
            return client.request(method, path, body).use { ((it.expose() as Map<*, *>)[part] as Map<*, *>)[key] as String }
        }
        suspend fun isAlive(token: String) = codeOf { Client(url = url, token = token).use { it.lookupSelf() } } == "it succeeded"
        val (roleId, secretId) = appRole(root)
        val environment = mapOf("OPENBAO_URL" to url, "OPENBAO_ROLE_ID" to roleId, "OPENBAO_SECRET_ID" to secretId)
        val clients = listOf(
            Client(url = url, roleId = roleId, secretId = secretId, revokeOnClose = true),
            Client.fromEnv(environment, revokeOnClose = true),
        )
        val obtained = clients.map { client -> client.use { fieldOf(it, "GET", "auth/token/lookup-self", "data", "id") } }
        val given = fieldOf(root, "POST", "auth/token/create", "auth", "client_token")
        Client(url = url, token = given, revokeOnClose = true).use { it.lookupSelf() }
        assertEquals(listOf(false, false, true), (obtained + given).map { isAlive(it) })
    }

    @Test
    fun `token callback supplies token and reports failures`() = withClient { _, url ->
        var calls = 0
        suspend fun codeWith(tokenFrom: suspend () -> String) =
            codeOf { Client(url = url, tokenFrom = tokenFrom).use { it.lookupSelf() } }
        val code = codeWith {
            delay(1)
            calls++
            "root"
        }
        assertEquals("it succeeded", code)
        assertEquals(1, calls)
        Client.fromEnv(mapOf("OPENBAO_URL" to url, "OPENBAO_TOKEN" to "none"), tokenFrom = { "root" }).use { it.lookupSelf() }
        assertEquals("AUTHENTICATION_FAILED", codeWith { "none" })
        for (thrown in listOf(IllegalStateException("canary"), NotImplementedError("canary"))) {
            val error = assertThrows(BaokitException::class.java) {
                runBlocking { Client(url = url, tokenFrom = { throw thrown }).use { it.lookupSelf() } }
            }
            assertEquals("LOCAL_IO", error.code)
            assertTrue(thrown.javaClass.name in error.message!! && "canary" !in "$error")
            assertSame(thrown, error.cause)
        }
    }

    @Test
    fun `ignored argument logs warning`() = withClient { client, url ->
        val none = warningsOf {
            client.rotation("value").close()
            client.rotation(length = 8U, alphabet = "ab").close()
            Client(url = url, tokenFrom = { "root" }).close()
        }
        assertEquals(emptyList<String>(), none)
        assertTrue("length" in warningsOf { client.rotation("value", length = 8U).close() }.single())
        assertTrue("alphabet" in warningsOf { client.rotation("value", alphabet = "ab").close() }.single())
        assertTrue("tokenFrom" in warningsOf { Client(url = url, token = "a", tokenFrom = { "root" }).close() }.single())
        assertTrue("tokenFile" in warningsOf { Client(url = url, tokenFile = "/a", tokenFrom = { "root" }).close() }.single())
    }

    @Test
    fun `formatted secret and length as a value log warnings`() = withClient { client, _ ->
        client.write("$URI#password", "canary")
        val secret = client.read("$URI#password")
        val warnings = warningsOf {
            client.write("$URI#url", "postgres://app:$secret@db")
            client.rotateWith("$URI#password", client.rotation(40))
        }
        assertEquals(listOf("REDACTED_TEXT_WRITTEN", "ROTATED_TO_UNLIKELY_VALUE"), warnings.map { it.substringBefore(":") })
    }

    @Test
    fun `released JVM signatures still exist`() {
        fun signatures(type: Class<*>) = type.methods.map { method ->
            "${method.name}(${method.parameterTypes.joinToString { it.simpleName }})"
        }
        val ofClient = setOf(
            "read(String, Continuation)",
            "read-l4TnP14(String, ULong, Duration, Continuation)",
            "read-l4TnP14\$default(Client, String, ULong, Duration, Continuation, int, Object)",
            "write(String, Object, Continuation)",
            "rotate(String, Object, Continuation)",
            "delete(String, Continuation)",
            "versions(String, Continuation)",
            "lookupSelf(Continuation)",
            "request(String, String, Object, Continuation)",
            "request\$default(Client, String, String, Object, Continuation, int, Object)",
            "renewSelf-S8_Dj7E(ULong, Continuation)",
            "renewSelf-S8_Dj7E\$default(Client, ULong, Continuation, int, Object)",
        )
        val ofKv2 = setOf(
            "read-trFcsSw(String, ULong, Continuation)",
            "read-trFcsSw\$default(Kv2, String, ULong, Continuation, int, Object)",
            "read-NxaYnMo(String, ULong, ULong, Duration, Continuation)",
            "read-NxaYnMo\$default(Kv2, String, ULong, ULong, Duration, Continuation, int, Object)",
            "write-hD4c688(String, Object, ULong, Continuation)",
            "write-hD4c688\$default(Kv2, String, Object, ULong, Continuation, int, Object)",
            "delete(String, List, Continuation)",
            "delete\$default(Kv2, String, List, Continuation, int, Object)",
            "versions(String, Continuation)",
        )
        val ofCompanion = setOf(
            "fromEnv(Map, String)",
            "fromEnv\$default(Companion, Map, String, int, Object)",
            "fromEnv(Map, String, boolean, Function1)",
            "fromEnv\$default(Companion, Map, String, boolean, Function1, int, Object)",
        )
        assertEquals(emptySet<String>(), ofClient - signatures(Client::class.java))
        assertEquals(emptySet<String>(), ofKv2 - signatures(Kv2::class.java))
        assertEquals(emptySet<String>(), ofCompanion - signatures(Client.Companion::class.java))
        assertTrue("read\$default(BlockingClient, String, long, int, Object)" in signatures(BlockingClient::class.java))
        assertTrue(signatures(Class.forName("org.baokit.ffi.SysInterface")).any { it.matches(Regex("health.*default.*")) })
        // 18 and 35 settings, and 36 and 37 with `transport`, plus the parameters that the compiler adds for default arguments.
        val (newer, older) = Client::class.java.constructors.partition { Transport::class.java in it.parameterTypes }
        assertEquals(emptySet<Int>(), setOf(19, 20, 36, 38) - older.map { it.parameterCount })
        assertEquals(emptySet<Int>(), setOf(37, 39, 38, 40) - newer.map { it.parameterCount })
    }

    @Test
    fun `unusable settings and rotation of missing secret log warnings`() = withClient { client, url ->
        val warnings = warningsOf {
            val bundle = mapOf("SSL_CERT_FILE" to "/absent/ca.pem", "VAULT_MAX_RETRIES" to "3")
            Client.fromEnv(mapOf("OPENBAO_URL" to url, "OPENBAO_TOKEN" to "root") + bundle).close()
            client.rotate("$URI#pasword", "one")
        }
        for (word in listOf("VAULT_MAX_RETRIES", "SSL_CERT_FILE /absent/ca.pem", "ROTATION_CREATED")) {
            assertTrue(warnings.any { word in it }) { "$word: $warnings" }
        }
    }

    @Test
    fun `consistency appears in client settings, and is rejected for a Secrets API`() {
        val url = "https://127.0.0.1:1"
        assertEquals("leader", Client(url = url, token = "t").use { it.settings["consistency"] })
        assertEquals("session", Client(url = url, token = "t", consistency = "session").use { it.settings["consistency"] })
        val error = runCatching { Client.viaSecretsApi(url, options = mapOf("consistency" to "session")) { "t" } }
        assertEquals("INVALID_SETTING", (error.exceptionOrNull() as BaokitException).code)
    }

    @Test
    fun `proxy and TLS server name appear in client settings`() {
        val client = Client(url = "https://127.0.0.1:1", token = "t", proxy = "http://127.0.0.1:2", tlsServerName = "bao")
        assertEquals("http://127.0.0.1:2" to "bao", client.settings["proxy"] to client.settings["tls_server_name"])
        client.close()
    }
}
