// A program written against commit 74c0880d, for `destroySecret` and `headers`; never edited afterwards.

package released74c0880d

import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client
import kotlin.time.Duration.Companion.minutes

private const val PATH = "74c0880d/kotlin"
private const val URI = "openbao+kv2://secret/$PATH#user"

fun main() = runBlocking {
    val builder = Client.builder()
        .set("url", System.getenv("RELEASED_DEV_URL"))
        .set("token", "root")
        .set("allowed_mounts", listOf("secret"))
        .set("headers", mapOf("X-Gateway" to "key"))
    builder.build().use { client ->
        client.write(URI, "app")
        client.kv2("secret").destroySecret(path = PATH, timeout = 1.minutes)
        val error = runCatching { client.read(URI) }.exceptionOrNull()
        check(error is BaokitException && error.code == "SECRET_NOT_FOUND") { "expected SECRET_NOT_FOUND, found $error" }
    }
    ReleasedJava74c0880d.run()
    println("released 74c0880d: ok")
}
