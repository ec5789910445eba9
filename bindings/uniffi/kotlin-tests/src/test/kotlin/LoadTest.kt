// Concurrent calls over OkHttp, some of them cancelled, leak nothing.

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import okhttp3.OkHttpClient
import org.baokit.Client
import org.baokit.OkHttpTransport
import org.baokit.ffi.uniffiForeignFutureHandleCount
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.io.File
import java.util.concurrent.atomic.AtomicInteger
import kotlin.time.measureTime

private const val COROUTINES = 16
private const val CALLS = 10_000

/** One secret per coroutine, because concurrent reads of one secret share a request. */
private val URIS = List(COROUTINES) { "openbao+kv2://secret/app/$it#token" }

/** Large enough that leaking the responses of the cancelled calls would exceed the limit on resident memory. */
private val VALUE = "x".repeat(16 * 1024)

@Timeout(300)
class LoadTest {
    private val http = OkHttpClient()
    private val cancelled = AtomicInteger()

    @Test
    fun `10,000 calls from 16 coroutines leak no memory, threads or handles`() = withServer("dev server") { url ->
        val (userThreads, callbacks) = userThreads() to uniffiForeignFutureHandleCount()
        Client(url = url, token = "root", allowedMounts = listOf("secret"), transport = OkHttpTransport(http)).use { client ->
            runBlocking { URIS.forEach { client.write(it, VALUE) } }
            val before = usageAfter(client, CALLS / 5)
            cancelled.set(0)
            val after = usageAfter(client, CALLS)
            println("kotlin: $CALLS calls over OkHttp, $cancelled of them cancelled in flight: $before -> $after")
            assertTrue(cancelled.get() > 0)
            // JNA's table of allocations grows by up to 2 MiB, depending on the time between collections.
            assertTrue(after.heapKib - before.heapKib < 3 * 1024)
            assertTrue(after.residentKib - before.residentKib < 8 * 1024)
            // The pool keeps idle threads for a minute, and its peak varies.
            assertTrue(after.threads - before.threads <= 2 * COROUTINES)
            assertTrue(after.files <= before.files)
            assertTrue(uniffiForeignFutureHandleCount() <= callbacks)
            assertEquals(emptySet<Thread>(), userThreads() - userThreads) { "these would keep the JVM alive" }
        }
    }

    private fun usageAfter(client: Client, calls: Int): Usage {
        runBlocking(Dispatchers.Default) {
            for (uri in URIS) launch { repeat(calls / COROUTINES / 5) { fiveCalls(client, uri, stage = it % 10) } }
        }
        // Cancelled requests end on their own threads. A leaked connection never becomes idle, so the test would time out.
        while (http.dispatcher.runningCallsCount() + http.connectionPool.connectionCount() > 0) {
            http.connectionPool.evictAll()
            Thread.sleep(10)
        }
        repeat(3) {
            System.gc()
            Thread.sleep(100)
        }
        val heap = Runtime.getRuntime().run { totalMemory() - freeMemory() }
        return Usage(heap / 1024, status("VmRSS"), status("Threads"), File("/proc/self/fd").list()!!.size)
    }

    /** Cancels the last call after [stage] tenths of the time that the others took on average. */
    private suspend fun fiveCalls(client: Client, uri: String, stage: Int) = coroutineScope {
        suspend fun read() = assertEquals(VALUE, client.read(uri).use { it.exposeString() })
        val latency = measureTime { repeat(4) { read() } } / 4
        val last = launch { read() }
        delay(latency * stage / 10)
        last.cancelAndJoin()
        if (last.isCancelled) cancelled.incrementAndGet()
    }
}

private data class Usage(val heapKib: Long, val residentKib: Long, val threads: Long, val files: Int)

private fun status(name: String) =
    File("/proc/self/status").readLines().first { it.startsWith("$name:") }.filter(Char::isDigit).toLong()

private fun userThreads() = Thread.getAllStackTraces().keys.filterNot { it.isDaemon }.toSet()
