// A closed client releases its callbacks, and a client survives the thread limit.

import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.ClientObserver
import org.baokit.KeyPairSigner
import org.baokit.ffi.hasRustTransport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Assumptions.assumeTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import org.junit.jupiter.api.io.TempDir
import java.io.File
import java.lang.ref.WeakReference
import java.security.KeyPairGenerator
import java.util.concurrent.TimeUnit

private const val URI = "openbao+kv2://secret/app/api#token"

@Timeout(120)
class ResourcesTest {
    @Test
    fun `close releases the callbacks`() {
        val (client, callbacks) = clientWithCallbacks()
        client.close()
        fun retained() = callbacks.filterValues { it.get() != null }.keys
        repeat(20) { if (retained().isNotEmpty()) System.gc() }
        assertEquals(emptySet<String>(), retained())
        // The client itself is still reachable.
        client.stats()
    }

    @Test
    fun `client recovers from the thread limit`(@TempDir folder: File) = withServer("dev server") { url ->
        val source = System.getenv("BAOKIT_THREAD_LIMIT")
        assumeTrue(source != null && hasRustTransport() && System.getProperty("os.name") == "Linux")
        val library = File(folder, "limit.so").path
        assertEquals(0, ProcessBuilder("cc", "-shared", "-fPIC", "-o", library, source).start().waitFor())
        val java = File(System.getProperty("java.home"), "bin/java").path
        val command = ProcessBuilder(java, "-XX:+UseSerialGC", "-cp", System.getProperty("java.class.path"), "AtThreadLimit", url)
        command.environment() += mapOf("LD_PRELOAD" to library, "THREAD_LIMIT_FILE" to File(folder, "limit").path)
        val output = File(folder, "output")
        val process = command.redirectErrorStream(true).redirectOutput(output).start()
        try {
            assertTrue(process.waitFor(60, TimeUnit.SECONDS) && process.exitValue() == 0) { output.readText() }
        } finally {
            process.destroyForcibly()
        }
    }

    private fun clientWithCallbacks(): Pair<Client, Map<String, WeakReference<Any>>> {
        val signer = KeyPairSigner(KeyPairGenerator.getInstance("EC").apply { initialize(256) }.generateKeyPair())
        val token = StringBuilder("access")
        val client = Client.viaSecretsApi("http://127.0.0.1:1", signer) { token.toString() }
        val observer = ClientObserver { _, _ -> client.stats() }
        client.observe(observer)
        return client to mapOf("signer" to signer, "token" to token, "observer" to observer).mapValues { WeakReference(it.value) }
    }
}

/** Reaches each native thread's first use at the limit, and repeats the call without it. */
object AtThreadLimit {
    @JvmStatic
    fun main(arguments: Array<String>) {
        // Load the library, which needs threads.
        Client.describeSettings(mapOf("OPENBAO_URL" to arguments[0], "OPENBAO_TOKEN" to "root"))
        val url = arguments[0].replace("127.0.0.1", "localhost")
        val client = failAndRecover { Client(url = url, token = "root", allowedMounts = listOf("secret"), timeout = 3.0) }
        failAndRecover { client.lookupSelf() }
        runBlocking { client.write(URI, "value") }
        failAndRecover { client.keep(URI) }.close()
        System.exit(0)
    }

    private fun <T> failAndRecover(call: suspend () -> T): T {
        val limit = File(given("THREAD_LIMIT_FILE"))
        limit.writeText("1")
        val error = assertThrows<BaokitException> { runBlocking { call() } }
        assertTrue("thread" in error.message.orEmpty() && "raise the" in error.message.orEmpty()) { error.toString() }
        limit.delete()
        return runBlocking { call() }
    }
}
