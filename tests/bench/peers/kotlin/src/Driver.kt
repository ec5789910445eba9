// Runs jobs with the JVM clients. processes.py describes the protocol.

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.runBlocking
import kotlin.system.exitProcess

private val threadPerLane = Dispatchers.IO.limitedParallelism(100)

/** Returns the token's length. The stub starts each token with its secret's path. */
private fun checked(path: String, token: String): Long {
    check(token.startsWith(path)) { "wrong value for $path" }
    return token.length.toLong()
}

private suspend fun run(client: Peer, operation: String, paths: List<String>, repeats: Int): Long = coroutineScope {
    if (operation == "many") {
        return@coroutineScope (1..repeats).sumOf { paths.zip((client as BatchPeer).readMany(paths), ::checked).sum() }
    }
    val lanes = paths.map { path ->
        async(if (client is Baokit) Dispatchers.Default else threadPerLane) {
            (1..repeats).sumOf {
                when (operation) {
                    "write" -> client.write(path)
                    "list" -> client.list(path).size.toLong()
                    else -> checked(path, client.read(path))
                }
            }
        }
    }
    lanes.awaitAll().sum()
}

fun main() {
    val clients = HashMap<List<String>, Peer>()
    for (line in generateSequence(::readlnOrNull)) {
        val (name, operation, size, lanes, repeats) = line.split("\t")
        val key = listOf(name, operation, lanes)
        val client = clients.getOrPut(key) { connect(name, operation) }
        val paths = List(lanes.toInt()) { "$size/$it" }
        val began = System.nanoTime()
        val total = runBlocking { run(client, operation, paths, repeats.toInt()) }
        println("${(System.nanoTime() - began) / 1e9} $total")
    }
    exitProcess(0)
}
