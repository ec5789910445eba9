// The builder: settings by name, and the token, login and JWT functions.

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.yield
import org.baokit.BadValueException
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.ClientBuilder
import org.baokit.LoginRequest
import org.baokit.OkHttpTransport
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import org.junit.jupiter.api.io.TempDir
import java.io.File
import java.util.concurrent.Callable
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

private const val CANARY = "canary-90d4"

@Timeout(120)
class BuilderTest {
    private val server = FakeServer()

    @AfterEach
    fun stop() = server.close()

    @Test
    fun `every setting of the table reaches its parser`() {
        val names = ClientBuilder.settingNames()
        assertTrue(names.containsAll(listOf("provider", "urls", "identity", "revoke_on_close", "cache_ttl"))) { "$names" }
        for (name in names + "no_such_name") {
            val error = runCatching { builder("token" to "t", name to "?").build().close() }.exceptionOrNull()
            assertTrue(error == null || error is BaokitException) { "$name: $error" }
            assertEquals(name !in names, "no such setting" in "$error") { "$name: $error" }
        }
    }

    @Test
    fun `headers take a map`(): Unit = runBlocking {
        builder("token" to "t", "headers" to mapOf("X-Gateway" to "key")).build().use { it.request("GET", "a/b").close() }
        assertEquals("key", server.requests.single().headers.getFirst("x-gateway"))
    }

    @Test
    fun `typed values and strings give the constructor's settings`() {
        val urls = listOf(server.url, "${server.url}/other")
        val expected = Client(
            provider = "hashicorp+kv2",
            urls = urls,
            token = "t",
            allowedMounts = listOf("a", "b"),
            timeout = 2.05,
            renewalThreshold = 90.0,
            maxConcurrent = 7U,
            acceptLegacy = true,
        ).use { it.settings }
        val names = listOf("urls", "allowed_mounts", "timeout", "renewal_threshold", "max_concurrent", "accept_legacy")
        val forms = listOf(
            listOf(urls, setOf("a", "b"), 2050.milliseconds, java.time.Duration.ofSeconds(90), 7, true),
            listOf(urls.toTypedArray(), listOf("a", "b"), 2.05, 90L, 7U, true),
            listOf(urls.joinToString(","), "a, b", "2050ms", "1m30s", "7", "yes"),
        )
        for (values in forms) {
            val builder = Client.builder().setAll(names.zip(values).toMap()).set("provider", "hashicorp+kv2").set("token", "t")
            assertEquals(expected, builder.build().use { it.settings })
        }
    }

    @Test
    fun `settings override the environment, and null removes one`() {
        val env = mapOf("OPENBAO_URL" to server.url, "OPENBAO_TOKEN" to "t", "TENANT_ID" to "env")
        val builder = Client.builder().set("tenant_id", "code").fromEnv(env)
        assertEquals("code", builder.build().use { it.settings["tenant_id"] })
        assertEquals("env", builder.set("tenant_id", null).build().use { it.settings["tenant_id"] })
    }

    @Test
    fun `invalid settings are named without their values`() {
        val cases = listOf(
            "authRole" to CANARY,
            "token" to listOf(CANARY),
            "token" to 1,
            "urls" to listOf(1),
            "allowed_mounts" to "a,,b",
            "timeout" to (-1).seconds,
            "timeout" to Double.NaN,
            "timeout" to true,
            "max_concurrent" to 1.5,
            "revoke_on_close" to CANARY,
        )
        for (case in cases) {
            val error = assertThrows<BaokitException> { builder("token" to CANARY, case).build() }
            assertEquals("INVALID_SETTING" to case.first, error.code to error.subject)
            assertFalse(CANARY in "$error")
        }
        assertTrue("did you mean auth_role?" in "${assertThrows<BaokitException> { builder("auth-role" to "a").build() }}")
        assertEquals("INVALID_SETTING", assertThrows<BadValueException> { builder("ca_path" to File("ca.pem")) }.code)
    }

    @Test
    fun `settings that can't apply are rejected`() = runBlocking {
        val proxied = builder("token" to "t", "proxy" to server.url).transport(OkHttpTransport())
        assertEquals("INVALID_SETTING", codeOf { proxied.build() })
        val service = Client.builder().set("secrets_api", server.url).tokenFrom { "access" }
        service.build().close()
        assertEquals("INVALID_SETTING", codeOf { service.set("namespace", "team").build() })
    }

    @Test
    fun `login function supplies the path and the body, and close revokes the token`() {
        val builder = builder("revoke_on_close" to "true").loginFrom {
            yield()
            LoginRequest("auth/plugin/login", mapOf("proof" to CANARY, "nested" to listOf(1)))
        }
        val login = logIn(builder, "login_from")
        assertEquals("/v1/auth/plugin/login", login.target)
        assertEquals(CANARY to 1, login.json["proof"].asText() to login.json["nested"][0].asInt())
        assertEquals("/v1/auth/token/revoke-self", server.requests.last().target)
        assertFalse(CANARY in "${LoginRequest("auth/a/login", mapOf("proof" to CANARY))} $builder")
    }

    @Test
    fun `JWT function takes its role from the environment, and replaces its token`() {
        val env = mapOf("OPENBAO_TOKEN" to "t", "OPENBAO_AUTH_ROLE" to "app")
        val login = logIn(builder("auth_mount" to "ci").fromEnv(env).jwtFrom { CANARY }, "jwt")
        assertEquals("/v1/auth/ci/login", login.target)
        assertEquals("app" to CANARY, login.json["role"].asText() to login.json["jwt"].asText())
    }

    @Test
    fun `credential files work by name and from the environment`(@TempDir folder: File) {
        val file = File(folder, "secret").apply { writeText("$CANARY\n") }.path
        val ldap = logIn(builder("auth_method" to "ldap", "username" to "ann", "password_file" to file), "user_pass")
        assertEquals("/v1/auth/ldap/login/ann" to CANARY, ldap.target to ldap.json["password"].asText())
        val env = mapOf("OPENBAO_ROLE_ID" to "role", "OPENBAO_SECRET_ID_FILE" to file)
        assertEquals(CANARY, logIn(builder().fromEnv(env), "app_role").json["secret_id"].asText())
    }

    @Test
    fun `function's exception is the cause of the error`() {
        val thrown = IllegalStateException(CANARY)
        val builders = listOf(
            builder().tokenFrom { throw thrown },
            builder().loginFrom { throw thrown },
            builder("auth_role" to "app").jwtFrom { throw thrown },
        )
        for (error in builders.map(::failure)) {
            assertEquals("LOCAL_IO", error.code)
            assertTrue(thrown in generateSequence(error.cause) { it.cause }) { error.stackTraceToString() }
            assertFalse(CANARY in "$error")
        }
    }

    @Test
    fun `invalid login request isn't sent`() {
        val requests = listOf(
            LoginRequest("sys/mounts/a", mapOf("proof" to CANARY)),
            LoginRequest("auth/a/login", mapOf("proof" to File(CANARY))),
            LoginRequest("auth/a/login", mapOf("proof" to Double.NaN)),
        )
        val errors = requests.map { request -> failure(builder().loginFrom { request }) }
        assertEquals(listOf("INVALID_SETTING", "LOCAL_IO", "LOCAL_IO"), errors.map { it.code })
        assertFalse(CANARY in "$errors")
        assertEquals(0, server.requests.size)
    }

    @Test
    fun `two credentials are an error or a warning`() = runBlocking {
        val request = LoginRequest("auth/a/login", emptyMap<String, Any>())
        assertEquals("INVALID_SETTING", codeOf { builder().tokenFrom { "t" }.loginFrom { request }.build() })
        assertEquals("INVALID_SETTING", codeOf { builder("token" to "t", "auth_role" to "app").jwtFrom { "j" }.build() })
        assertEquals("INVALID_SETTING", codeOf { builder("inline" to true).loginFrom { request }.build() })
        val warnings = warningsOf {
            builder("token" to CANARY).loginFrom { request }.build().close()
            builder("aws_region" to "eu-west-1").tokenFrom { "t" }.build().close()
        }
        val expected = listOf("token has no effect: loginFrom", "awsRegion has no effect: tokenFrom")
        assertEquals(expected, warnings.map { it.substringBefore(" is set too") })
    }

    @Test
    fun `blocked function doesn't stall the background thread`() = runBlocking {
        val (first, second) = List(2) { CompletableDeferred<Unit>() }
        val waiting = Callable {
            first.complete(Unit)
            runBlocking { second.await() }
            "token"
        }
        builder("keep_token_alive" to true).tokenFrom(waiting).build().use {
            first.await()
            val other = builder("keep_token_alive" to true).tokenFrom { "token".also { second.complete(Unit) } }
            other.build().use { second.await() }
        }
    }

    private fun builder(vararg settings: Pair<String, Any>) = Client.builder().set("url", server.url).setAll(settings.toMap())

    /** Makes a call, and returns its login. */
    private fun logIn(builder: ClientBuilder, credential: String): FakeServer.Request {
        server.requests.clear()
        builder.build().use { client ->
            runBlocking { client.request("GET", "a/b").close() }
            assertEquals(credential, client.settings["credential"])
            assertFalse(CANARY in "${client.settings}")
        }
        // An AppRole login follows a request for the cluster's index.
        val (login, request) = server.requests.dropWhile { !it.target.startsWith("/v1/auth/") }
        assertEquals("granted", request.headers.getFirst("X-Vault-Token"))
        return login
    }

    private fun failure(builder: ClientBuilder) =
        builder.build().use { assertThrows<BaokitException> { runBlocking { it.request("GET", "a/b") } } }
}
