// Kept credentials and applied rotations: what the shared vectors can't check.

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.produceIn
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.HttpRequest
import org.baokit.OkHttpTransport
import org.baokit.RotationSteps
import org.baokit.Secret
import org.baokit.SecretValue
import org.baokit.Transport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertInstanceOf
import org.junit.jupiter.api.Assertions.assertNotEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.io.File
import java.util.concurrent.TimeUnit
import java.util.logging.Logger
import kotlin.concurrent.thread
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

const val ROLE = "openbao+database://database/app"
private const val URI = "openbao+kv2://secret/app/db#password"
private val MOUNTS = listOf("secret", "openbao+database:database")

/** Runs with a client of the dev server, whose role [ROLE] issues users that expire after [maxTtl] seconds. */
fun withDatabase(maxTtl: Int = 3600, body: suspend (Client, String) -> Unit) = withServer("dev server") { url ->
    runBlocking {
        Client(url = url, token = "root", allowedMounts = MOUNTS).use { client ->
            client.request("POST", "sys/mounts/database", mapOf("type" to "database"))
            client.request("POST", "database/roles/app", mapOf("default_ttl" to maxTtl, "max_ttl" to maxTtl))
            body(client, url)
        }
    }
}

/** An application that exits without closing anything. */
object UnclosedApplication {
    @JvmStatic
    fun main(arguments: Array<String>) = runBlocking {
        val client = Client(url = arguments[0], token = "root", allowedMounts = MOUNTS, keepTokenAlive = true)
        println("${client.settings["keep_token_alive"]} ${client.keep(ROLE).changes.first().reason}")
    }
}

/** An application that closes its credential in a shutdown hook, while OpenBao doesn't respond. */
object ClosingApplication {
    @JvmStatic
    fun main(arguments: Array<String>) = runBlocking {
        val transport = object : Transport {
            override suspend fun send(request: HttpRequest) =
                if (request.url.endsWith("/revoke")) awaitCancellation() else OkHttpTransport().send(request)
        }
        val kept = Client(url = arguments[0], token = "root", allowedMounts = MOUNTS, transport = transport).keep(ROLE)
        val root = Logger.getLogger("").also { check(it.handlers.isNotEmpty()) }
        val hook = thread(start = false) {
            // Wait for the hook of `java.util.logging`.
            while (root.handlers.isNotEmpty()) Thread.sleep(10)
            kept.close(50.milliseconds)
        }
        Runtime.getRuntime().addShutdownHook(hook)
    }
}

/** Prepares a JVM whose output a test compares. It doesn't inherit `JAVA_TOOL_OPTIONS`, which it would announce there. */
fun jvmProcess(command: List<String>): ProcessBuilder {
    val builder = ProcessBuilder(command).redirectErrorStream(true)
    builder.environment().remove("JAVA_TOOL_OPTIONS")
    return builder
}

/** Runs an application in a new JVM, and returns its output. */
fun outputOf(application: String, url: String): String {
    val java = File(System.getProperty("java.home"), "bin/java").path
    val options = listOf("-XX:TieredStopAtLevel=1", "--enable-native-access=ALL-UNNAMED")
    val command = listOf(java) + options + listOf("-cp", System.getProperty("java.class.path"), application, url)
    val process = jvmProcess(command).start()
    return Child(process).use {
        assertTrue(process.waitFor(90, TimeUnit.SECONDS)) { "the process is still running" }
        process.inputReader().readText().trim()
    }
}

@Timeout(120)
class KeptTest {
    @Test
    fun `credential is replaced in the background until it is closed`() = withDatabase(maxTtl = 3) { client, _ ->
        coroutineScope {
            val kept = client.keep(ROLE)
            val changes = kept.changes.produceIn(this)
            val (first, second) = changes.receive() to changes.receive()
            assertNotEquals(first.value.exposeField("username"), second.value.exposeField("username"))
            kept.close()
            // The scope returns only if the flow ends.
            assertEquals("CLIENT_CLOSED", codeOf { kept.current() })
        }
    }

    @Test
    fun `upkeep does not keep the JVM alive`() = withDatabase { _, url ->
        assertEquals("true initial", outputOf("UnclosedApplication", url))
    }

    @Test
    fun `close in a shutdown hook times out and prints its warning`() = withDatabase { _, url ->
        val output = outputOf("ClosingApplication", url)
        assertTrue("LEASE_NOT_REVOKED" in output && "within 3s" !in output) { output }
    }

    @Test
    fun `negative timeout leaves the handle open`() = withDatabase { client, _ ->
        client.keep(ROLE).use { kept ->
            assertEquals("INVALID_VALUE", codeOf { kept.close((-1).seconds) })
            assertEquals(1UL, kept.current().generation)
        }
    }

    @Test
    fun `interrupted thread still closes the handle`() = withDatabase { client, _ ->
        val kept = client.keep(ROLE)
        Thread.currentThread().interrupt()
        // If the revocation has already finished, `close` may return and leave the flag set.
        assertTrue(runCatching { kept.close() }.exceptionOrNull() is InterruptedException || Thread.interrupted())
        kept.changes.collect {}
        assertEquals("CLIENT_CLOSED", codeOf { kept.current() })
    }

    @Test
    fun `credentials are redacted`() = withDatabase { client, _ ->
        client.keep(ROLE).use { kept ->
            val (current, leased) = kept.current() to client.lease(ROLE)
            assertEquals("Kept($ROLE)", "$kept")
            assertFalse(current.value.exposeField("password") in "$current")
            assertFalse(leased.value.exposeField("password") in "$leased")
            assertEquals("WRONG_TYPE", codeOf { current.value.exposeField("missing") })
        }
    }

    @Test
    fun `exception of a step is the cause and is not quoted`() = withClient { client, _ ->
        client.write(URI, "old")
        val failure = runCatching { client.rotateApplied(URI, client.rotation("hunter2"), RecordedSteps(listOf("test"))) }
        val error = assertInstanceOf(BaokitException::class.java, failure.exceptionOrNull())
        assertEquals("ROTATION_FAILED", error.code)
        assertTrue("IllegalStateException" in "$error" && "hunter2" !in "$error") { "$error" }
        assertEquals("""test failed for {"password":"hunter2"}""", error.cause?.message)
    }

    @Test
    fun `steps that format their argument fail`() = withClient { client, _ ->
        client.write(URI, "old")
        var password = ""
        val steps = object : RotationSteps by RecordedSteps(emptyList()) {
            override suspend fun apply(old: Secret?, new: SecretValue) {
                password = "$new"
            }

            override suspend fun test(new: SecretValue) = check("$new" == password)
        }
        val failure = runCatching { client.rotateApplied(URI, client.rotation("new"), steps) }
        val error = assertInstanceOf(BaokitException::class.java, failure.exceptionOrNull())
        assertTrue("may be the placeholder and must be reset" in "$error") { "$error" }
        assertEquals("SecretValue([redacted])", password)
    }

    @Test
    fun `test may log its argument even after closing it`() = withClient { client, _ ->
        client.write(URI, "old")
        val steps = object : RotationSteps by RecordedSteps(emptyList()) {
            override suspend fun test(new: SecretValue) {
                new.use { check("[redacted]-" in "$it") }
                check("[redacted]-" in "$new")
            }
        }
        client.rotateApplied(URI, client.rotation("new"), steps)
        assertEquals("new", client.read(URI).exposeString())
    }

    @Test
    fun `closed rotation is rejected`() = withClient { client, _ ->
        val rotation = client.rotation("new")
        rotation.close()
        val failure = runCatching { client.rotateApplied(URI, rotation, RecordedSteps(emptyList())) }
        assertInstanceOf(IllegalStateException::class.java, failure.exceptionOrNull())
    }

    @Test
    fun `bad period and bad result of create are rejected`() = withClient { client, _ ->
        client.write(URI, "old")
        assertEquals("INVALID_VALUE", codeOf { client.rotation(ifOlderThan = (-1).seconds) })
        for (bad in listOf(File("hunter2"), Double.NaN)) {
            val steps = RecordedSteps(emptyList()).creating(mapOf("password" to "hunter2", "bad" to bad))
            val failure = runCatching { client.rotateApplied(URI.substringBefore('#'), client.rotation(), steps) }
            val error = assertInstanceOf(BaokitException::class.java, failure.exceptionOrNull())
            assertEquals("ROTATION_FAILED", error.code)
            assertFalse("hunter2" in error.stackTraceToString())
        }
    }

    @Test
    fun `cancelled rotation cancels its step and can be resumed`() = withClient { client, _ ->
        client.write(URI, "old")
        val (started, cancelled) = CompletableDeferred<Unit>() to CompletableDeferred<Unit>()
        val hanging = object : RotationSteps by RecordedSteps(emptyList()) {
            override suspend fun test(new: SecretValue): Unit = try {
                started.complete(Unit)
                awaitCancellation()
            } finally {
                cancelled.complete(Unit)
            }
        }
        val rotation = client.rotation("new")
        coroutineScope {
            val job = launch { client.rotateApplied(URI, rotation, hanging) }
            started.await()
            job.cancelAndJoin()
        }
        cancelled.await()
        client.rotateApplied(URI, rotation, RecordedSteps(emptyList()))
        assertEquals("new", client.read(URI).exposeString())
    }
}
