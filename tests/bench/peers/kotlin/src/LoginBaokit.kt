// Logs in with baokit, prints the secrets that the arguments name, and waits for the end of the input.

import org.baokit.BlockingClient

fun main(paths: Array<String>) {
    val results = BlockingClient.fromEnv().readMany(paths.map { "openbao+kv2://secret/$it#token" })
    println(results.joinToString(" ") { it.get().exposeString() })
    System.`in`.read()
}
