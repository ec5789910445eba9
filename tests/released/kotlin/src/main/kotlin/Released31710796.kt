// A program written against commit 31710796, for scheduled rotation; never edited afterwards.

package released31710796

import kotlinx.coroutines.runBlocking
import org.baokit.Client
import org.baokit.CreatingRotationSteps
import org.baokit.Secret
import org.baokit.SecretValue
import kotlin.time.Duration.Companion.days

private const val FOLDER = "openbao+kv2://secret/31710796/kotlin/"

private class Steps : CreatingRotationSteps {
    val calls = mutableListOf<String>()

    override suspend fun create(old: Secret?, generated: SecretValue): Map<String, Any?> =
        mapOf("password" to generated.exposeString())

    override suspend fun apply(old: Secret?, new: SecretValue) {
        calls.add("apply")
    }

    override suspend fun test(new: SecretValue) {
        calls.add("test")
    }

    override suspend fun undo(old: Secret?, new: SecretValue) {
        calls.add("undo")
    }
}

fun main() = runBlocking {
    val builder = Client.builder()
        .set("url", System.getenv("RELEASED_DEV_URL"))
        .set("token", "root")
        .set("allowed_mounts", listOf("secret"))
    builder.build().use { client ->
        val steps = Steps()
        repeat(2) { client.rotateApplied("${FOLDER}db", client.rotation(ifOlderThan = 30.days), steps) }
        check(steps.calls == listOf("apply", "test")) { "expected one rotation, found ${steps.calls}" }
        val status = client.rotationStatus(prefix = FOLDER).single()
        check(status.state == "ok" && status.advice == null) { "expected ok, found $status" }
    }
    ReleasedJava31710796.run()
    println("released 31710796: ok")
}
