// Callers never resume on the native library's thread, whatever their dispatcher.

import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.GlobalScope
import kotlinx.coroutines.asCoroutineDispatcher
import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeout
import org.baokit.Client
import org.baokit.ffi.hasRustTransport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.io.File
import java.util.concurrent.CyclicBarrier
import java.util.concurrent.Executor
import java.util.concurrent.TimeUnit

private const val URI = "openbao+kv2://secret/app/api"
private const val LIMIT = 60_000L

@Timeout(120)
class ThreadsTest {
    @Test
    fun `blocking in suspend main after a request does not deadlock`() = withServer("dev server") { url ->
        runBlocking { root(url).close() }
        val java = File(System.getProperty("java.home"), "bin/java").path
        val options = listOf("--enable-native-access=ALL-UNNAMED", "-cp", System.getProperty("java.class.path"))
        val program = jvmProcess(listOf(java) + options + "MainKt")
        program.environment() += mapOf("OPENBAO_URL" to url, "OPENBAO_TOKEN" to "root", "TENANT_ALLOWED_MOUNTS" to "secret")
        val output = File.createTempFile("baokit", ".log")
        val process = program.redirectOutput(output).start()
        try {
            assertTrue(process.waitFor(LIMIT, TimeUnit.MILLISECONDS)) { "the process hangs: ${output.readText()}" }
            // Expect no other output, especially none from JNA.
            assertEquals("value value", output.readText().trim())
        } finally {
            process.destroyForcibly()
            output.delete()
        }
    }

    @Test
    fun `blocking after call does not stall other callers`() = withServer("dev server") { url ->
        runBlocking {
            val client = root(url)
            // More callers than a default thread pool has threads, all blocking at the same time.
            val barrier = CyclicBarrier(100)
            // A fast call doesn't suspend, so each caller needs its own thread to start on.
            val starters = Executor { Thread(it).start() }.asCoroutineDispatcher()
            val programs = List(barrier.parties) {
                GlobalScope.async(starters) {
                    withContext(Dispatchers.Unconfined) {
                        client.read(URI).close()
                        barrier.await(LIMIT, TimeUnit.MILLISECONDS)
                        runBlocking { client.read("$URI#token").use { it.exposeString() } }
                    }
                }
            }
            assertEquals(setOf("value"), withTimeout(LIMIT) { programs.awaitAll() }.toSet())
            client.close()
        }
    }

    @Test
    fun `stack trace includes caller`() = withServer("dev server") { url ->
        runBlocking {
            val client = root(url)
            for (dispatcher in listOf<CoroutineDispatcher>(Dispatchers.Unconfined, Dispatchers.Default)) {
                val error = GlobalScope.async(dispatcher) { runCatching { absent(client) }.exceptionOrNull()!! }.await()
                val frames = error.stackTrace.map { it.methodName }
                assertTrue("absent" in frames) { error.stackTraceToString() }
            }
            client.close()
        }
    }

    @Test
    fun `token function does not run on the caller's thread`() = withServer("dev server") { url ->
        var thread: Thread? = null
        val tokenFrom = suspend { "root".also { thread = Thread.currentThread() } }
        runBlocking { Client(url = url, tokenFrom = tokenFrom).use { it.lookupSelf() } }
        assertTrue(thread != null && thread != Thread.currentThread())
    }

    @Test
    fun `thread of the Rust transport stays attached as a daemon`() = withServer("dev server") { url ->
        runBlocking { root(url).use { client -> repeat(20) { client.read(URI).close() } } }
        val isAttached = Thread.getAllStackTraces().keys.any { it.name == "baokit-native" && it.isDaemon }
        assertTrue(isAttached || !hasRustTransport())
    }

    /** Makes a tail call, so the compiler leaves no frame for this function in the coroutine. */
    private suspend fun absent(client: Client) = client.read("openbao+kv2://secret/absent")

    private suspend fun root(url: String): Client {
        val client = Client(url = url, token = "root", allowedMounts = listOf("secret"))
        client.write("$URI#token", "value")
        return client
    }
}
