// Calls that return without suspending, and calls that block their thread.

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancel
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.HttpRequest
import org.baokit.HttpResponse
import org.baokit.OkHttpTransport
import org.baokit.Secret
import org.baokit.Transport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertInstanceOf
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.api.assertThrows
import java.net.InetAddress
import java.net.ServerSocket
import java.util.concurrent.Callable
import java.util.concurrent.CompletableFuture
import java.util.concurrent.ExecutionException
import java.util.concurrent.ForkJoinPool
import java.util.concurrent.FutureTask
import java.util.concurrent.atomic.AtomicInteger
import kotlin.coroutines.Continuation
import kotlin.coroutines.EmptyCoroutineContext
import kotlin.coroutines.intrinsics.startCoroutineUninterceptedOrReturn

private const val URI = "openbao+kv2://secret/app/api#token"
private val MOUNTS = listOf("secret")

@Timeout(120)
class WaitingTest {
    @Test
    fun `cached read returns without suspending, unless its coroutine is cancelled`() = withClient { root, url ->
        root.write(URI, "value")
        Client(url = url, token = "root", allowedMounts = MOUNTS, cacheTtl = 600.0).use { client ->
            client.read(URI).close()
            val result = suspend { client.read(URI) }.startCoroutineUninterceptedOrReturn(Continuation(EmptyCoroutineContext) {})
            assertEquals("value", (result as Secret).use { it.exposeString() })

            var error: Throwable? = null
            runBlocking {
                launch {
                    cancel()
                    error = runCatching { client.read(URI) }.exceptionOrNull()
                }
            }
            assertInstanceOf(CancellationException::class.java, error)
        }
    }

    @Test
    fun `every kind of read returns the same metadata`() = withClient { client, _ ->
        repeat(2) { client.write(URI, "value$it") }
        client.setOwner(URI.substringBefore('#'), "team")
        val secrets = listOf(client.read(URI), client.kv2("secret").read("app/api"), client.readMany(listOf(URI))[0].getOrThrow())
        val (version, _, custom) = secrets.map { Triple(it.version, it.createdTime, it.customMetadata) }.distinct().single()
        assertEquals(2UL to mapOf("owner" to "team"), version to custom)
    }

    @Test
    fun `interrupt aborts a blocking read, and clears the status`() = SilentServer().use { server ->
        BlockingClient(Client(url = server.url, token = "t", allowedMounts = MOUNTS, timeout = 600.0)).use { client ->
            val call = FutureTask {
                try {
                    client.read(URI)
                } finally {
                    assertFalse(Thread.currentThread().isInterrupted)
                }
            }
            val thread = Thread(call).apply { start() }
            server.asked.await()
            thread.interrupt()
            assertTrue(assertThrows<ExecutionException> { call.get() }.cause is InterruptedException)
            server.gone.await()
        }
    }

    @Test
    fun `blocking call in an unconfined coroutine fails with the caller's stack`() = withServer("dev server") { url ->
        BlockingClient(Client(url = url, tokenFrom = { "root" }, allowedMounts = MOUNTS, transport = OkHttpTransport())).use {
            val error = runBlocking(Dispatchers.Unconfined) { assertThrows<BaokitException> { readAbsent(it) } }
            assertEquals("SECRET_NOT_FOUND", error.code)
            assertTrue(error.stackTrace.any { frame -> frame.methodName == "readAbsent" }) { error.stackTraceToString() }
        }
    }

    @Test
    fun `blocking call in a fork-join pool neither runs other tasks nor adds threads`() = withClient { root, url ->
        root.write(URI, "value")
        val (pool, running, most) = Triple(ForkJoinPool(1), AtomicInteger(), AtomicInteger())
        BlockingClient(Client(url = url, token = "root", allowedMounts = MOUNTS)).use { client ->
            val read = Runnable {
                most.accumulateAndGet(running.incrementAndGet(), ::maxOf)
                client.read(URI).close()
                running.decrementAndGet()
            }
            pool.submit(Callable { List(20) { CompletableFuture.runAsync(read, pool) } }).get().forEach { it.get() }
        }
        pool.shutdown()
        assertEquals(1, most.get())
    }

    @Test
    fun `close releases the idle connection while the client is still reachable`() = assertReleasesConnection { client, _ ->
        client.close()
    }

    @Test
    fun `revokeSelf releases the connection too`() = assertReleasesConnection { client, respond ->
        val call = CompletableFuture.runAsync { client.revokeSelf() }
        respond()
        call.get()
    }

    /** [close] gets a client with an idle connection, and a function that responds to the next request on it. */
    private fun assertReleasesConnection(close: (BlockingClient, () -> Unit) -> Unit) {
        ServerSocket(0, 1, InetAddress.getByName("127.0.0.1")).use { server ->
            val client = BlockingClient(Client(url = "http://127.0.0.1:${server.localPort}", token = "t", allowedMounts = MOUNTS))
            // A slow GET would cause a liveness query, on a second connection.
            val call = CompletableFuture.runAsync { client.request("POST", "sys/tools/random").close() }
            server.accept().use { socket ->
                socket.soTimeout = 30_000
                val request = socket.getInputStream().bufferedReader()
                val response = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}"
                val respond = {
                    request.lineSequence().first { it.isEmpty() }
                    socket.getOutputStream().write(response.toByteArray())
                }
                respond()
                call.get()
                close(client, respond)
                assertEquals(-1, request.read())
            }
            assertEquals("CLIENT_CLOSED", assertThrows<BaokitException> { client.read(URI) }.code)
        }
    }

    @Test
    fun `cancelled call leaves no pending poll, and cancels its request`() = runBlocking {
        val (sent, cancelled) = CompletableDeferred<Unit>() to CompletableDeferred<Unit>()
        val transport = object : Transport {
            override suspend fun send(request: HttpRequest): HttpResponse = try {
                sent.complete(Unit)
                awaitCancellation()
            } finally {
                cancelled.complete(Unit)
            }
        }
        Client(url = "http://127.0.0.1:1", token = "t", allowedMounts = MOUNTS, timeout = 600.0, transport = transport).use {
            val before = pendingPolls()
            val call = launch { it.read(URI) }
            sent.await()
            call.cancelAndJoin()
            cancelled.await()
            assertTrue(pendingPolls() <= before)
        }
    }

    private fun pendingPolls(): Int {
        val polls = Class.forName("org.baokit.ffi.Polls")
        val pending = polls.getMethod("getPending").invoke(polls.getField("INSTANCE").get(null))
        return pending.javaClass.getMethod("getSize").invoke(pending) as Int
    }

    private fun readAbsent(client: BlockingClient) = client.read(URI)
}
