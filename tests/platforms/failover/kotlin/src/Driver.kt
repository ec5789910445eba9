// Executes operations over OkHttp, concurrently. See ../../README.md for the protocol.

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import okhttp3.OkHttpClient
import okhttp3.tls.HandshakeCertificates
import okhttp3.tls.decodeCertificatePem
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.HttpRequest
import org.baokit.OkHttpTransport
import org.baokit.Transport
import org.baokit.TransportFailure
import java.io.File

fun main() = runBlocking {
    val transport = Reporting(OkHttpTransport(trusting(System.getenv("OPENBAO_CACERT"))))
    val client = Client.fromEnv(System.getenv() - "OPENBAO_CACERT", transport = transport)
    for (line in generateSequence(::readlnOrNull)) {
        val (id, operation, path, value) = line.split(" ")
        launch(Dispatchers.Default) {
            try {
                println("$id ok ${client.execute(operation, path, value)}")
            } catch (error: BaokitException) {
                println("$id error ${error.code} ${error.message}")
            }
        }
    }
}

private suspend fun Client.execute(operation: String, path: String, value: String): Any {
    val uri = "openbao+kv2://secret/$path#v"
    return when (operation) {
        "read" -> read(uri).use { "${it.version} ${it.exposeString()}" }
        "write" -> write(uri, value).newVersion
        "rotate" -> rotate(uri, value, mustExist = false).newVersion
        "put" -> kv2("secret").write(path, mapOf("v" to value)).version
        else -> request(operation, path, mapOf("v" to value).takeIf { value != "-" })
    }
}

private fun trusting(caFile: String?): OkHttpClient {
    if (caFile == null) return OkHttpClient()
    val tls = HandshakeCertificates.Builder().addTrustedCertificate(File(caFile).readText().decodeCertificatePem()).build()
    return OkHttpClient.Builder().sslSocketFactory(tls.sslSocketFactory(), tls.trustManager).build()
}

private class Reporting(private val transport: Transport) : Transport {
    override suspend fun send(request: HttpRequest) = try {
        transport.send(request)
    } catch (failure: TransportFailure) {
        println("failure ${failure.kind}")
        throw failure
    }
}
