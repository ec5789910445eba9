// A server on loopback that records its requests, in place of OpenBao or an identity provider.

import com.fasterxml.jackson.databind.JsonNode
import com.fasterxml.jackson.databind.ObjectMapper
import com.sun.net.httpserver.Headers
import com.sun.net.httpserver.HttpServer
import java.net.InetSocketAddress
import java.util.concurrent.CopyOnWriteArrayList

private const val GRANT = """{
    "auth": {"client_token": "granted", "lease_duration": 3600, "renewable": false},
    "data": {"accessor": "own", "policies": [], "ttl": 3600}
}"""

/** Responds to every request with [response], which by default grants a login. */
class FakeServer(private val response: () -> String = { GRANT }) : AutoCloseable {
    class Request(val target: String, val headers: Headers, val body: String) {
        val json: JsonNode get() = ObjectMapper().readTree(body)
    }

    private val server = HttpServer.create(InetSocketAddress(LOOPBACK, 0), 0)
    val url = "http://127.0.0.1:${server.address.port}"
    val requests = CopyOnWriteArrayList<Request>()

    init {
        server.createContext("/") {
            val request = Request("${it.requestURI}", it.requestHeaders, it.requestBody.readAllBytes().decodeToString())
            // Any slow response causes this liveness query.
            if (request.target != "/v1/sys/leader") requests += request
            val bytes = response().toByteArray()
            it.responseHeaders.add("Content-Type", "application/json")
            it.sendResponseHeaders(200, bytes.size.toLong())
            it.responseBody.use { body -> body.write(bytes) }
        }
        server.start()
    }

    override fun close() = server.stop(0)
}
