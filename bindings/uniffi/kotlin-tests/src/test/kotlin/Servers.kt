// Servers for the tests: the dev server, the real one, one that never answers.

import java.io.File
import java.net.InetAddress
import java.net.ServerSocket
import java.net.Socket
import java.net.SocketException
import java.util.concurrent.CountDownLatch
import java.util.concurrent.TimeUnit
import kotlin.concurrent.thread
import kotlinx.coroutines.runBlocking
import org.baokit.Client

val LOOPBACK: InetAddress = InetAddress.getByName("127.0.0.1")

/** What tests/run says where things are; a test that misses one fails and says so. */
fun given(name: String): String = System.getenv(name) ?: error("$name is not set: start this with tests/run uniffi")

/** Returns a port that stays reserved for a minute; see tests/openbao/src/port.rs. */
fun freePort(): Int = ServerSocket(0, 1, LOOPBACK).use { server ->
    Socket(LOOPBACK, server.localPort).use { server.accept().close() }
    server.localPort
}

/** A child process that ends with the test. */
class Child(private val process: Process) : AutoCloseable {
    override fun close() {
        process.destroy()
        if (!process.waitFor(5, TimeUnit.SECONDS)) process.destroyForcibly().waitFor()
    }
}

fun start(command: List<String>, home: File): Process {
    val builder = ProcessBuilder(command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.DISCARD)
    builder.environment()["HOME"] = home.path
    return builder.start()
}

/** Runs against the dev server, or against a real OpenBao started by the launcher in tests/openbao. */
fun withServer(kind: String, body: (url: String) -> Unit) {
    val isReal = kind != "dev server"
    val command = given(if (isReal) "BAOKIT_OPENBAO" else "BAOKIT_DEVSERVER")
    val process = ProcessBuilder(command).redirectErrorStream(true).start()
    try {
        val line = process.inputReader().readLine().orEmpty()
        check(line.startsWith("listening on ")) { "the server did not start: $line" }
        body(line.removePrefix("listening on "))
    } finally {
        if (isReal) process.outputStream.close() else process.destroy()
        process.waitFor(5, TimeUnit.SECONDS)
    }
}

/** Runs with a client of the dev server that may do everything; its second argument is the server's URL. */
fun withClient(body: suspend (Client, String) -> Unit) = withServer("dev server") { url ->
    runBlocking {
        Client(url = url, token = "root", allowedMounts = listOf("secret")).use { body(it, url) }
    }
}

/** Accepts, reads, and never answers. [asked] falls when a request came, [gone] when its end did. */
class SilentServer : AutoCloseable {
    private val socket = ServerSocket(0, 16, LOOPBACK)
    val url = "http://127.0.0.1:${socket.localPort}"
    val asked = CountDownLatch(1)
    val gone = CountDownLatch(1)

    init {
        thread(isDaemon = true) {
            try {
                while (true) {
                    val connection = socket.accept()
                    thread(isDaemon = true) { watch(connection) }
                }
            } catch (_: SocketException) {
                // The socket was closed: the test is over.
            }
        }
    }

    private fun watch(connection: java.net.Socket) {
        val buffer = ByteArray(4096)
        try {
            connection.use {
                while (it.getInputStream().read(buffer) >= 0) asked.countDown()
            }
        } catch (_: SocketException) {
            // A reset is an end as well.
        }
        gone.countDown()
    }

    override fun close() = socket.close()
}
