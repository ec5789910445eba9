// Logins with a cloud's identity. Every endpoint is a mock on loopback. The mobile library must refuse them.

import com.fasterxml.jackson.databind.ObjectMapper
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.OkHttpTransport
import org.baokit.ffi.hasRustTransport
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import org.junit.jupiter.api.io.TempDir
import java.io.File
import java.security.KeyPairGenerator
import java.security.Signature
import java.time.Instant
import java.util.Base64
import java.util.concurrent.TimeUnit

private const val CANARY = "canary-c61a"

@Timeout(120)
class IdentityTest {
    private val keys = KeyPairGenerator.getInstance("EC").apply { initialize(256) }.generateKeyPair()
    private val jwt = signedJwt()
    private val issuer = FakeServer { jwt }

    @AfterEach
    fun stop() = issuer.close()

    @Test
    fun `Google's identity token logs in, except on mobile`() {
        val builder = Client.builder().set("identity_url", issuer.url).set("identity", "gcp")
        builder.set("identity_audience", "openbao").set("auth_role", "app")
        if (!hasRustTransport()) {
            val error = builder.set("url", issuer.url).build().use {
                assertThrows<BaokitException> { runBlocking { it.lookupSelf() } }
            }
            assertTrue("JWT function" in error.advice) { "$error" }
            return assertEquals(0, issuer.requests.size)
        }
        withServer("OpenBao") { url ->
            val env = mapOf(
                "OPENBAO_URL" to url,
                "OPENBAO_IDENTITY_URL" to issuer.url,
                "OPENBAO_IDENTITY" to "gcp",
                "OPENBAO_IDENTITY_AUDIENCE" to "openbao",
                "OPENBAO_AUTH_ROLE" to "app",
            )
            runBlocking {
                Client(url = url, token = "root").use { trustIssuer(it) }
                val warnings = warningsOf {
                    for (client in listOf(builder.set("url", url).build(), Client.fromEnv(env, transport = OkHttpTransport()))) {
                        assertTrue("workload" in client.use { it.lookupSelf().policies })
                        assertFalse(jwt in "${client.settings}")
                    }
                }
                assertEquals(emptyList<String>(), warnings)
                val error = builder.set("identity_audience", "x").set("auth_role", "other").build().use {
                    assertThrows<BaokitException> { it.lookupSelf() }
                }
                assertEquals("AUTHENTICATION_FAILED", error.code)
                assertFalse(jwt in error.stackTraceToString())
            }
        }
        for (request in issuer.requests.take(2)) {
            assertTrue(request.target.endsWith("/identity?audience=openbao&format=full")) { request.target }
            assertEquals("Google", request.headers.getFirst("Metadata-Flavor"))
            assertNull(request.headers.getFirst("X-Vault-Request"))
        }
    }

    @Test
    fun `AWS login is signed with the process's credentials, except on mobile`(@TempDir home: File) = FakeServer().use { server ->
        val output = runInEnvironment(
            home,
            "AWS_EC2_METADATA_DISABLED" to "true",
            "AWS_ACCESS_KEY_ID" to "AKIDEXAMPLE",
            "AWS_SECRET_ACCESS_KEY" to CANARY,
            "OPENBAO_URL" to server.url,
            "OPENBAO_IDENTITY_URL" to issuer.url,
            "OPENBAO_AUTH_METHOD" to "aws",
            "OPENBAO_AUTH_ROLE" to "app",
            "OPENBAO_AWS_REGION" to "eu-west-1",
        )
        assertFalse(CANARY in output)
        assertEquals(0, issuer.requests.size)
        if (!hasRustTransport()) {
            assertTrue("JWT function" in output) { output }
            return@use assertEquals(0, server.requests.size)
        }
        assertTrue("credential=aws" in output) { output }
        val login = server.requests.first()
        fun decoded(field: String) = Base64.getDecoder().decode(login.json[field].asText()).decodeToString()
        assertEquals("/v1/auth/aws/login" to "app", login.target to login.json["role"].asText())
        assertEquals("https://sts.eu-west-1.amazonaws.com/", decoded("iam_request_url"))
        val headers = ObjectMapper().readTree(decoded("iam_request_headers"))
        assertEquals("vault.example", headers["X-Vault-AWS-IAM-Server-ID"][0].asText())
        assertTrue(Regex("Credential=AKIDEXAMPLE/\\d+/eu-west-1/sts/") in headers["Authorization"][0].asText())
        assertFalse(CANARY in login.body + headers)
    }

    /** Runs [AwsApplication] with only these variables, because the library finds AWS credentials in the real environment. */
    private fun runInEnvironment(home: File, vararg variables: Pair<String, String>): String {
        val java = File(System.getProperty("java.home"), "bin/java").path
        val options = listOf("-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"))
        val log = File(home, "output.log")
        val program = ProcessBuilder(listOf(java) + options + "AwsApplication").redirectErrorStream(true).redirectOutput(log)
        // This variable selects the mobile library.
        program.environment().keys.retainAll(setOf("LD_LIBRARY_PATH"))
        program.environment() += variables.toMap() + ("HOME" to File(home, "empty").apply { mkdir() }.path)
        val process = program.start()
        try {
            assertTrue(process.waitFor(100, TimeUnit.SECONDS)) { "the process hangs: ${log.readText()}" }
        } finally {
            process.destroyForcibly()
        }
        return log.readText()
    }

    private fun signedJwt(): String {
        fun encoded(bytes: ByteArray) = Base64.getUrlEncoder().withoutPadding().encodeToString(bytes)
        val now = Instant.now().epochSecond
        val claims = """{"sub": "workload", "aud": "openbao", "iat": $now, "exp": ${now + 3600}}"""
        val text = listOf("""{"alg": "ES256"}""", claims).joinToString(".") { encoded(it.toByteArray()) }
        val signer = Signature.getInstance("SHA256withECDSAinP1363Format")
        signer.initSign(keys.private)
        signer.update(text.toByteArray())
        return "$text.${encoded(signer.sign())}"
    }

    private suspend fun trustIssuer(root: Client) {
        val key = Base64.getMimeEncoder().encodeToString(keys.public.encoded)
        val pem = "-----BEGIN PUBLIC KEY-----\n$key\n-----END PUBLIC KEY-----"
        val role = mapOf("role_type" to "jwt", "user_claim" to "sub", "bound_audiences" to "openbao")
        root.request("POST", "sys/auth/jwt", mapOf("type" to "jwt")).close()
        root.request("POST", "auth/jwt/config", mapOf("jwt_validation_pubkeys" to listOf(pem))).close()
        root.request("POST", "auth/jwt/role/app", role + ("token_policies" to "workload")).close()
    }
}

object AwsApplication {
    @JvmStatic
    fun main(arguments: Array<String>) {
        Client.builder().fromEnv().set("aws_server_id", "vault.example").build().use { client ->
            runBlocking { client.request("GET", "a/b").close() }
            println(client.settings)
        }
    }
}
