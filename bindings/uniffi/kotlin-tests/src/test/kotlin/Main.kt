// An application without a dispatcher. ThreadsTest runs it as a separate process.

import kotlinx.coroutines.runBlocking
import org.baokit.Client

suspend fun main() {
    val client = Client.fromEnv()
    val uri = "openbao+kv2://secret/app/main#token"
    client.write(uri, "value")
    val read = client.read(uri).use { it.exposeString() }
    val nested = runBlocking { client.read(uri).use { it.exposeString() } }
    client.close()
    println("$read $nested")
}
