// A program written against commit a742aa92, for `isNotFound` and `serverStatus`; never edited afterwards.

package releaseda742aa92

import kotlinx.coroutines.runBlocking
import org.baokit.BaokitException
import org.baokit.Client

fun main() = runBlocking {
    val builder = Client.builder()
        .set("url", System.getenv("RELEASED_DEV_URL"))
        .set("token", "root")
        .set("allowed_mounts", listOf("secret"))
    builder.build().use { client ->
        val error = runCatching { client.read("openbao+kv2://secret/a742aa92/kotlin") }.exceptionOrNull()
        check(error is BaokitException && error.isNotFound && error.serverStatus == 404) { "expected a 404, found $error" }
    }
    println("released a742aa92: ok")
}
