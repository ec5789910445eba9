// The OpenTelemetry adapter: parents, headers, cancellation, and several clients.

import com.sun.net.httpserver.HttpServer
import io.opentelemetry.api.OpenTelemetry
import io.opentelemetry.api.baggage.Baggage
import io.opentelemetry.extension.kotlin.asContextElement
import io.opentelemetry.sdk.trace.samplers.Sampler
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.ClientObserver
import org.baokit.ObservedSpan
import org.baokit.SpanOutcome
import org.baokit.opentelemetry.instrument
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.lang.ref.WeakReference
import java.net.InetSocketAddress
import java.util.Base64
import java.util.concurrent.CountDownLatch
import kotlin.concurrent.thread
import kotlin.coroutines.EmptyCoroutineContext

private const val FOLDER = "openbao+kv2://secret/"
private const val DATABASE = "openbao+database:database"

/** Starts a standby without a leader: it serves a secret, unless the request has an index that it hasn't reached. */
private fun startStandby(): HttpServer = HttpServer.create(InetSocketAddress(LOOPBACK, 0), 0).apply {
    val index = Base64.getEncoder().encodeToString("""{"cluster":"c","value":"7"}""".toByteArray())
    val secret = """{"data": {"data": {"a": "b"}, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z"}}}"""
    val noLeader = """{"errors": ["local node not active but active cluster node not found"]}"""
    createContext("/") { exchange ->
        val needsLeader = (exchange.requestHeaders.getFirst("X-Vault-Index") ?: index) != index
        exchange.responseHeaders.add("Content-Type", "application/json")
        exchange.responseHeaders.add("X-Vault-Index", index)
        exchange.sendResponseHeaders(if (needsLeader) 503 else 200, 0)
        exchange.responseBody.use { it.write((if (needsLeader) noLeader else secret).toByteArray()) }
    }
    start()
}

/** An application that exits while the upkeep thread is calling its observer. */
object ObservedApplication {
    @JvmStatic
    fun main(arguments: Array<String>) = runBlocking {
        val client = Client(url = arguments[0], token = "root", allowedMounts = listOf(DATABASE))
        var upkeep: Thread? = null
        val isCalled = CountDownLatch(1)
        client.observe { span, _ ->
            if (span.isBackground) {
                upkeep = Thread.currentThread()
                isCalled.countDown()
                Thread.sleep(Long.MAX_VALUE)
            }
        }
        thread(isDaemon = true) {
            // The caller revokes the lease itself if the upkeep hasn't started yet.
            for (attempt in 1..30) {
                val kept = runBlocking { client.keep(ROLE) }
                Thread.sleep(100L * attempt)
                kept.close()
            }
        }
        isCalled.await()
        println("${upkeep?.name} ${upkeep?.isDaemon}")
    }
}

@Timeout(120)
class OpenTelemetryTest {
    private val telemetry = Telemetry()

    @Test
    fun `concurrent coroutines keep their parents on every dispatcher`() = withClient { client, _ ->
        instrument(client, telemetry.sdk, includePaths = true)
        val dispatchers = listOf(EmptyCoroutineContext, Dispatchers.Default, Dispatchers.IO, Dispatchers.Unconfined)
        coroutineScope {
            repeat(40) { index ->
                val caller = telemetry.startSpan("caller$index")
                launch(dispatchers[index % dispatchers.size] + caller.asContextElement()) {
                    repeat(2) { codeOf { client.read("${FOLDER}caller$index") } }
                    caller.end()
                }
            }
        }
        assertParents(reads = 80)
    }

    @Test
    fun `concurrent threads keep their parents`() = withClient { client, _ ->
        val blocking = BlockingClient(client)
        instrument(blocking, telemetry.sdk, includePaths = true)
        val threads = List(8) { index ->
            thread {
                val caller = telemetry.startSpan("caller$index")
                caller.makeCurrent().use { repeat(2) { runCatching { blocking.read("${FOLDER}caller$index") } } }
                caller.end()
            }
        }
        threads.forEach { it.join() }
        assertParents(reads = 16)
    }

    @Test
    fun `call without a dispatcher starts below the span of its thread`() = withClient { client, _ ->
        instrument(client, telemetry.sdk, includePaths = true)
        val caller = telemetry.startSpan("caller")
        caller.makeCurrent().use { runBlocking(Dispatchers.Unconfined) { codeOf { client.read("${FOLDER}caller") } } }
        caller.end()
        assertParents(reads = 1)
    }

    @Test
    fun `request carries only the traceparent of its attempt`() {
        val headers = headersWith(telemetry.sdk)
        val attempt = telemetry.spans.single { it.name == "GET" }
        assertEquals(listOf("00-${attempt.traceId}-${attempt.spanId}-01"), headers["traceparent"])
        assertFalse(headers.containsKey("baggage") || headers.containsKey("tracestate"))
        assertFalse(headersWith(OpenTelemetry.noop()).containsKey("traceparent"))
    }

    @Test
    fun `unsampled calls are measured`() {
        val unsampled = Telemetry(Sampler.alwaysOff())
        assertTrue(headersWith(unsampled.sdk).getFirst("traceparent").endsWith("-00"))
        assertEquals(0, unsampled.spans.size)
        val metrics = unsampled.metrics()
        assertEquals(1L, metrics.getValue("baokit.attempts").longSumData.points.single().value)
        assertEquals(0L, metrics.getValue("baokit.failovers").longSumData.points.single().value)
    }

    @Test
    fun `fallback reads and stale cache hits are counted`() {
        val standby = startStandby()
        val settings = mapOf("url" to "http://127.0.0.1:${standby.address.port}", "token" to "root", "allowed_mounts" to "secret")
        Client.builder().setAll(settings).set("cache_ttl", 1).set("cache_stale_if_error", 600).buildBlocking().use { client ->
            fun assertCounts(expected: List<Long>) {
                val metrics = listOf("baokit.fallback.reads", "baokit.cache.stale_hits").map(telemetry.metrics()::getValue)
                assertEquals(expected, metrics.map { it.longSumData.points.single().value })
                assertEquals(expected, client.stats().let { listOf(it.fallbackReads, it.staleCacheHits) })
            }
            instrument(client, telemetry.sdk)
            client.read("${FOLDER}app").close()
            standby.stop(0)
            assertCounts(listOf(1, 0))
            Thread.sleep(1100)
            client.read("${FOLDER}app").close()
            assertCounts(listOf(1, 1))
        }
    }

    @Test
    fun `cancellation ends all spans, and is no error`() = runBlocking {
        SilentServer().use { server ->
            val client = Client(url = server.url, token = "root")
            instrument(client, telemetry.sdk)
            val call = launch(Dispatchers.Default) { client.request("GET", "sys/mounts") }
            server.asked.await()
            call.cancelAndJoin()
            val ends = telemetry.spans.map { span ->
                span.attributes.byName().let { listOf(span.status.statusCode.name, it["error.type"], it["baokit.cancelled"]) }
            }
            assertEquals(List(2) { listOf("UNSET", null, 1L) }, ends)
            val metrics = telemetry.metrics()
            assertEquals(null, metrics["baokit.operation.errors"])
            val point = metrics.getValue("baokit.operation.duration").data.points.single()
            assertEquals(mapOf("baokit.operation" to "request", "baokit.cancelled" to 1L), point.attributes.byName())
        }
    }

    @Test
    fun `gauge is the minimum over all clients, and lets a dropped one be collected`() = withDatabase { root, url ->
        root.request("POST", "database/roles/short", mapOf("default_ttl" to 600))
        fun keep(uri: String) = Client(url = url, token = "root", allowedMounts = listOf(DATABASE)).let { client ->
            instrument(client, telemetry.sdk)
            WeakReference(client) to BlockingClient(client).keep(uri)
        }
        fun ttl() = telemetry.metrics().getValue("baokit.credential.ttl").longGaugeData.points.single().value
        val long = keep(ROLE).second
        val short = mutableListOf(keep("openbao+database://database/short"))
        System.gc()
        assertTrue(ttl() in 1..600)
        val dropped = short[0].first
        short.removeAt(0).second.close()
        awaitCondition("the client's collection") {
            System.gc()
            dropped.get() == null
        }
        assertTrue(ttl() in 601..3600)
        long.close()
    }

    @Test
    fun `throwing observer breaks no call and is logged once`() = withClient { client, _ ->
        client.observe(
            object : ClientObserver {
                override fun onStart(span: ObservedSpan) = if (span.kind == "attempt") "\ud800" else error("canary")

                override fun onEnd(span: ObservedSpan, outcome: SpanOutcome): Unit = throw AssertionError("canary")
            },
        )
        val warning = warningsOf { repeat(2) { client.write("${FOLDER}app#key", "value") } }.single { "observer" in it }
        assertTrue("IllegalStateException" in warning && "canary" !in warning) { warning }
    }

    @Test
    fun `second observer is an error`() = runBlocking {
        val client = Client(url = "http://127.0.0.1:${freePort()}", token = "root")
        client.observe { _, _ -> }
        assertEquals("INVALID_VALUE", codeOf { instrument(client, telemetry.sdk) })
        assertEquals(emptySet<String>(), telemetry.metrics().keys)
    }

    @Test
    fun `JVM exits during a callback from the upkeep thread`() = withDatabase { _, url ->
        assertEquals("baokit-native true", outputOf("ObservedApplication", url))
    }

    /** Checks that each read of a secret is below the span of that name, and each attempt below a read of its secret. */
    private fun assertParents(reads: Int) {
        val spans = telemetry.spans.associateBy { it.spanId }
        fun secret(id: String) = spans.getValue(id).run {
            "${attributes.byName().let { it["baokit.uri"] ?: it["url.path"] } ?: name}".substringAfterLast('/')
        }
        val ours = spans.values.filter { it.name == "baokit.read" || "/data/" in "${it.attributes.byName()["url.path"]}" }
        assertEquals(reads, ours.count { it.name == "baokit.read" })
        // A read has several attempts if one times out on a busy machine.
        assertEquals(reads, ours.filter { it.name == "GET" }.distinctBy { it.parentSpanId }.size)
        for (span in ours) {
            assertEquals(secret(span.spanId), secret(span.parentSpanId))
            assertEquals(span.name == "GET", spans.getValue(span.parentSpanId).name == "baokit.read")
        }
    }

    private fun headersWith(openTelemetry: OpenTelemetry) = FakeServer().use { server ->
        BlockingClient(Client(url = server.url, token = "root")).use { client ->
            instrument(client, openTelemetry)
            Baggage.builder().put("user", "canary").build().makeCurrent().use { client.request("GET", "sys/mounts") }
        }
        server.requests.single().headers
    }
}
