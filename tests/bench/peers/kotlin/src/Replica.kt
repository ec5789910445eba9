// Runs concurrent reads and writes with the client that the argument names. failover.py describes the protocol.

import org.baokit.BlockingClient
import java.util.concurrent.Executors

private interface Replica {
    fun read(path: String): String

    /** Returns the new version. */
    fun write(path: String, token: String): Number
}

private class BaokitReplica : Replica {
    private val client = BlockingClient.fromEnv()

    override fun read(path: String) = client.read("openbao+kv2://secret/$path#token").use { it.exposeString() }

    override fun write(path: String, token: String) =
        client.write("openbao+kv2://secret/$path", mapOf("token" to token)).newVersion
}

private class SpringReplica : Replica {
    private val kv2 = springVault()

    override fun read(path: String) = kv2.token(path)

    override fun write(path: String, token: String) = kv2.put(path, mapOf("token" to token)).version.version
}

fun main(arguments: Array<String>) {
    val client: Replica = if (arguments[0] == "baokit") BaokitReplica() else SpringReplica()
    val threads = Executors.newCachedThreadPool()
    for (line in generateSequence(::readlnOrNull)) {
        val fields = line.split("\t")
        threads.execute {
            val result = runCatching { if (fields.size == 2) client.read(fields[1]) else client.write(fields[1], fields[2]) }
            println(fields[0] + result.fold({ "\tok\t$it" }, { "\tfailed\t${it.toString().lines().first()}" }))
        }
    }
    threads.shutdown()
}
