// Prints one secret with baokit's blocking client.

import org.baokit.BlockingClient

fun main() = println(BlockingClient.fromEnv().read("openbao+kv2://secret/32/0#token").exposeString())
