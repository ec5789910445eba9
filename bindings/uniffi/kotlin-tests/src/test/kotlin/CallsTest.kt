// Raw requests, the cache, token callbacks, revocation on close and warnings.

import kotlinx.coroutines.delay
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.SecretPrefix
import org.baokit.SecretUri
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
    fun `formatted secret and length as a value are refused`() = withClient { client, _ ->
        client.write("$URI#password", "canary")
        val secret = client.read("$URI#password")
        assertEquals("INVALID_VALUE", codeOf { client.write("$URI#url", "postgres://app:$secret@db") })
        assertEquals("INVALID_VALUE", codeOf { client.rotateWith("$URI#password", client.rotation(40)) })
        assertEquals(1UL, client.versions(URI).currentVersion)
    }

    @Test
    fun `rotation creates a key only if mustExist is false`() = withClient { client, _ ->
        client.write("$URI#password", "one")
        assertEquals("FRAGMENT_NOT_FOUND", codeOf { client.rotate("$URI#pasword", "two") })
        assertEquals("FRAGMENT_NOT_FOUND", codeOf { client.rotate("$URI#pasword", "two", mustExist = true) })
        assertEquals("FRAGMENT_NOT_FOUND", codeOf { client.rotateWith("$URI#pasword") })
        assertEquals(2UL, client.rotate("$URI#user", "app", mustExist = false).newVersion)
        assertEquals(3UL, client.rotateWith("$URI#token", client.rotation(mustExist = false)).newVersion)
    }

    @Test
    fun `unusable settings and rotation of missing secret log warnings`() = withClient { client, url ->
        val warnings = warningsOf {
            val bundle = mapOf("SSL_CERT_FILE" to "/absent/ca.pem", "VAULT_MAX_RETRIES" to "3")
            Client.fromEnv(mapOf("OPENBAO_URL" to url, "OPENBAO_TOKEN" to "root") + bundle).close()
            client.rotate("$URI#pasword", "one", mustExist = false)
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
    fun `a Secrets API client rejects mounts that are set twice`() {
        val options = mapOf("allowed_mounts" to "other")
        val error = assertThrows(BaokitException::class.java) {
            Client.viaSecretsApi("https://127.0.0.1:1", allowedMounts = listOf("secret"), options = options) { "t" }
        }
        assertEquals("INVALID_SETTING" to "allowed_mounts", error.code to error.subject)
    }

    @Test
    fun `proxy and TLS server name appear in client settings`() {
        val client = Client(url = "https://127.0.0.1:1", token = "t", proxy = "http://127.0.0.1:2", tlsServerName = "bao")
        assertEquals("http://127.0.0.1:2" to "bao", client.settings["proxy"] to client.settings["tls_server_name"])
        client.close()
    }
}
