// A program written against commit 7891dbf9, for `cas` and `joinUri`; never edited afterwards.

package released7891dbf9

import kotlinx.coroutines.runBlocking
import org.baokit.Client
import org.baokit.joinUri

private const val FOLDER = "openbao+kv2://secret/7891dbf9/kotlin/"

fun main() = runBlocking {
    val builder = Client.builder()
        .set("url", System.getenv("RELEASED_DEV_URL"))
        .set("token", "root")
        .set("allowed_mounts", listOf("secret"))
    builder.build().use { client ->
        val uri = joinUri(FOLDER, "wifi office")
        client.write(uri, mapOf("C#" to "first"), cas = 0UL)
        client.patch(uri, mapOf("C#" to "second"), cas = 1UL)
        check(runCatching { client.patch(uri, mapOf("C#" to "third"), cas = 1UL) }.isFailure) { "an old version was accepted" }
        val stored = client.read(joinUri(FOLDER, "wifi office", "C#")).use { it.exposeString() }
        check(stored == "second") { "the patch wasn't saved" }
    }
    ReleasedJava7891dbf9.run()
    println("released 7891dbf9: ok")
}
