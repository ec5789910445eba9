// Token, login and JWT functions whose call was cancelled or has timed out.

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineStart.UNDISPATCHED
import kotlinx.coroutines.async
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeout
import org.baokit.Client
import org.baokit.HttpHeader
import org.baokit.HttpRequest
import org.baokit.HttpResponse
import org.baokit.LoginRequest
import org.baokit.Transport
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import org.junit.jupiter.params.ParameterizedTest
import org.junit.jupiter.params.provider.ValueSource
import java.util.concurrent.Callable
import java.util.concurrent.CopyOnWriteArrayList
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds
import kotlin.time.measureTime

private const val LOGIN_RESPONSE = """{"auth": {"client_token": "t", "accessor": "a", "lease_duration": 0, "renewable": false}}"""

@Timeout(120)
class AbandonedFunctionTest {
    /** The result of each run of the function, for the test to complete. It is cancelled if the run is. */
    private val runs = Channel<CompletableDeferred<String>>(Channel.UNLIMITED)
    private val sent = CopyOnWriteArrayList<String>()
    private val server = object : Transport {
        override suspend fun send(request: HttpRequest): HttpResponse {
            sent += request.headers.map { it.value } + request.body?.decodeToString().orEmpty()
            return HttpResponse(200U, listOf(HttpHeader("content-type", "application/json")), LOGIN_RESPONSE.toByteArray())
        }
    }

    @ParameterizedTest
    @ValueSource(strings = ["token", "jwt", "login", "blocking"])
    fun `later calls join the run`(kind: String) = runBlocking {
        client(kind).use { client ->
            val run = abandonRun(client)
            assertEquals("DEADLINE_EXCEEDED", codeOf { client.request("GET", "a/b", timeout = 100.milliseconds) })
            val call = async(start = UNDISPATCHED) { client.call() }
            run.complete("first-run")
            call.await()
            assertTrue(runs.tryReceive().isFailure)
            assertTrue(sent.any { "first-run" in it })
        }
    }

    @Test
    fun `call that joined gets the function's exception`() = runBlocking {
        client().use { client ->
            val run = abandonRun(client)
            val call = async(start = UNDISPATCHED) { runCatching { client.call() } }
            run.completeExceptionally(IllegalStateException("signed out"))
            assertEquals("signed out", call.await().exceptionOrNull()?.cause?.message)
        }
    }

    @Test
    fun `result that no call awaits is discarded`() = runBlocking {
        client().use { client ->
            abandonRun(client).complete("first-run")
            // Nothing signals that the result has reached the native library.
            delay(2.seconds)
            assertStartsNewRun(client)
        }
    }

    @ParameterizedTest
    @ValueSource(strings = ["token", "jwt", "login", "blocking"])
    fun `close cancels the run`(kind: String) = runBlocking {
        val run = client(kind).use { abandonRun(it) }
        withTimeout(10.seconds) { run.join() }
        assertTrue(run.isCancelled)
    }

    @Test
    fun `run is cancelled after 15 seconds unless a call awaits it`() = runBlocking {
        client().use { waiting ->
            val awaited = abandonRun(waiting)
            val call = async(start = UNDISPATCHED) { waiting.call() }
            client().use { idle ->
                assertTrue(measureTime { abandonRun(idle).join() } > 14.seconds)
                assertStartsNewRun(idle)
            }
            assertTrue(awaited.complete("slow-run"))
            call.await()
        }
    }

    private suspend fun function(): String {
        val result = CompletableDeferred<String>()
        try {
            runs.send(result)
            return result.await()
        } finally {
            result.cancel()
        }
    }

    private fun client(kind: String = "token"): Client {
        val builder = Client.builder().set("url", "http://127.0.0.1:1").set("timeout", 60).transport(server)
        when (kind) {
            "jwt" -> builder.set("auth_role", "app").jwtFrom { function() }
            "login" -> builder.loginFrom { LoginRequest("auth/plugin/login", mapOf("proof" to function())) }
            "blocking" -> builder.tokenFrom(Callable { runBlocking { function() } })
            else -> builder.tokenFrom { function() }
        }
        return builder.build()
    }

    private suspend fun Client.call() = request("GET", "a/b").close()

    private suspend fun abandonRun(client: Client): CompletableDeferred<String> = coroutineScope {
        val call = launch { client.call() }
        runs.receive().also { call.cancelAndJoin() }
    }

    private suspend fun assertStartsNewRun(client: Client) = coroutineScope {
        val call = async { client.call() }
        runs.receive().complete("second-run")
        call.await()
        assertEquals(setOf("second-run"), sent.filter { it.endsWith("-run") }.toSet())
    }
}
