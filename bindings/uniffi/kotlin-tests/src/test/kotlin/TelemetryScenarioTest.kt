// The scenario of tests/telemetry.

import com.fasterxml.jackson.databind.JsonNode
import com.fasterxml.jackson.databind.ObjectMapper
import io.opentelemetry.api.common.Attributes
import io.opentelemetry.api.trace.StatusCode
import io.opentelemetry.extension.kotlin.asContextElement
import io.opentelemetry.sdk.metrics.data.HistogramPointData
import io.opentelemetry.sdk.metrics.data.LongPointData
import io.opentelemetry.sdk.metrics.data.MetricData
import io.opentelemetry.sdk.metrics.data.MetricDataType
import io.opentelemetry.sdk.trace.data.SpanData
import io.opentelemetry.sdk.trace.data.StatusData
import kotlinx.coroutines.withContext
import org.baokit.Client
import org.baokit.Stats
import org.baokit.opentelemetry.instrument
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.io.File

private const val NO_PARENT = "0000000000000000"
private val TYPES =
    mapOf("histogram" to MetricDataType.HISTOGRAM, "counter" to MetricDataType.LONG_SUM, "gauge" to MetricDataType.LONG_GAUGE)

@Timeout(120)
class TelemetryScenarioTest {
    private val json = ObjectMapper()
    private val expected = json.readTree(File(given("BAOKIT_TELEMETRY")))
    private val telemetry = Telemetry()

    @Test
    fun `spans and metrics match the other languages`() = withClient { root, url ->
        for (request in expected["setup"]) {
            val body = json.convertValue(request["body"], Map::class.java)
            root.request(request["method"].asText(), request["path"].asText(), body)
        }
        val roleId = field(root, "GET", "role-id", "role_id")
        val secretId = field(root, "POST", "secret-id", "secret_id")
        val client = Client(
            urls = listOf("http://127.0.0.1:${freePort()}", url),
            roleId = roleId,
            secretId = secretId,
            allowedMounts = listOf("secret", "openbao+database:database"),
            consistency = "session",
            cacheTtl = 60.0,
        )
        instrument(client, telemetry.sdk)
        val caller = telemetry.startSpan("caller")
        val kept = withContext(caller.asContextElement()) {
            repeat(2) { client.read("openbao+kv2://secret/private/api#token").close() }
            assertEquals("SECRET_NOT_FOUND", codeOf { client.read("openbao+kv2://secret/private/missing") })
            client.keep(ROLE)
        }
        caller.end()
        awaitCondition("the renewal") { telemetry.spans.any { it.name == "baokit.keep.renew" } }
        val spans = telemetry.spans
        val metrics = telemetry.metrics()
        val stats = client.stats()
        kept.close()
        client.close()

        assertChildren(expected["traces"], NO_PARENT, spans)
        assertEquals(expected["metrics"].fieldNames().asSequence().toSet(), metrics.keys)
        for ((name, metric) in metrics) assertMetric(expected["metrics"][name], metric)
        assertStats(stats)
        val scopes = spans.filter { it.name != "caller" }.map { it.instrumentationScopeInfo } +
            metrics.values.map { it.instrumentationScopeInfo }
        assertTrue(scopes.all { it.name == "baokit" && Regex("""\d+\.\d+\.\d+.*""").matches("${it.version}") }) { "$scopes" }
        for (text in expected["private"].map { it.asText() } + secretId) assertFalse(text in "$spans $metrics") { text }
    }

    private suspend fun field(root: Client, method: String, path: String, name: String): String =
        json.valueToTree<JsonNode>(root.request(method, "auth/approle/role/app/$path").expose())["data"][name].asText()

    /** Siblings don't overlap, so they end in the order of their start. */
    private fun assertChildren(expected: JsonNode, parentId: String, spans: List<SpanData>) {
        val children = spans.filter { it.parentSpanId == parentId }
        assertEquals(expected.map { it["name"].asText() }, children.map { it.name })
        for ((node, span) in expected.zip(children)) {
            assertTrue(matches(node["attributes"], span.attributes)) { "$span isn't $node" }
            assertEquals(node.path("kind").asText("internal"), span.kind.name.lowercase())
            val status = if (node["attributes"].has("error.type")) StatusCode.ERROR else StatusCode.UNSET
            assertEquals(StatusData.create(status, ""), span.status)
            assertEquals(0, span.events.size)
            assertChildren(node.path("children"), span.spanId, spans)
        }
    }

    private fun assertMetric(expected: JsonNode, metric: MetricData) {
        assertEquals(TYPES[expected["type"].asText()] to expected["unit"].asText(), metric.type to metric.unit)
        assertEquals(expected["description"].asText(), metric.description)
        assertEquals(expected["points"].size(), metric.data.points.size) { "$metric" }
        for (node in expected["points"]) {
            val point = metric.data.points.single { matches(node["attributes"], it.attributes) }
            if (point is HistogramPointData) assertEquals(expected["buckets"].map { it.asDouble() }, point.boundaries)
            assertValue(node, if (point is HistogramPointData) point.count else (point as LongPointData).value)
        }
    }

    private fun assertStats(stats: Stats) {
        fun points(name: String) = expected["metrics"]["baokit.$name"]["points"]
        val calls = points("operation.duration").map {
            Triple(it["attributes"]["baokit.operation"].asText(), it["attributes"]["error.type"]?.asText(), it["value"].asLong())
        }
        assertEquals(calls.toSet(), stats.operations.map { Triple(it.operation, it.code, it.calls.toLong()) }.toSet())
        val values = mapOf(
            "attempts" to stats.attempts,
            "failovers" to stats.failovers,
            "cache.hits" to stats.cacheHits,
            "cache.stale_hits" to stats.staleCacheHits,
            "fallback.reads" to stats.fallbackReads,
            "token.ttl" to checkNotNull(stats.tokenTtl),
            "credential.ttl" to stats.credentialTtls.getValue("database"),
        )
        for ((name, value) in values) assertValue(points(name).single(), value.toLong())
    }

    private fun assertValue(point: JsonNode, value: Long) {
        val bounds = (point["between"] ?: listOf(point["value"])).map { it.asLong() }
        assertTrue(value in bounds.first()..bounds.last()) { "$value doesn't match $point" }
    }

    private fun matches(expected: JsonNode, attributes: Attributes): Boolean {
        val values = expected.properties().associate { (name, it) -> name to if (it.isNumber) it.asLong() else it.asText() }
        return values == attributes.byName().mapValues { (name, value) -> if (values[name] == "*") "*" else value }
    }
}
