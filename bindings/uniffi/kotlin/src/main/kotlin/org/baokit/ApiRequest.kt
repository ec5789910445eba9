// The arguments of `send` for Java, which has no named arguments.

package org.baokit

import kotlin.time.Duration

/** A request for [BlockingClient.send]. Each `with` method returns a changed copy. Printing it shows none of its content. */
public class ApiRequest private constructor(private val arguments: Arguments) {
    /** Creates a request for [path], which is relative to `/v1/`. */
    public constructor(method: String, path: String) : this(Arguments(method, path))

    /** Sets a query parameter. */
    public fun withQuery(name: String, value: String): ApiRequest =
        ApiRequest(arguments.copy(query = arguments.query + (name to value)))

    /** Sets a header. */
    public fun withHeader(name: String, value: String): ApiRequest =
        ApiRequest(arguments.copy(headers = arguments.headers + (name to value)))

    /** Sets the body: a JSON value such as a `Map`, or a `byte[]` with the header `Content-Type`. */
    public fun withBody(body: Any?): ApiRequest = ApiRequest(arguments.copy(body = body))

    /** Replaces the client's token. An empty one sends none, as for a login. */
    public fun withToken(token: String): ApiRequest = ApiRequest(arguments.copy(token = token))

    /** Replaces the client's namespace. An empty one is the root namespace. */
    public fun withNamespace(namespace: String): ApiRequest = ApiRequest(arguments.copy(namespace = namespace))

    /** Returns a response with an error status instead of throwing. */
    public fun withErrorResponses(): ApiRequest = ApiRequest(arguments.copy(checked = false))

    /** Returns a placeholder without the request's content. */
    override fun toString(): String = "ApiRequest([redacted])"

    @JvmSynthetic
    internal suspend fun sendWith(client: Client, timeout: Duration?): ApiResponse =
        with(arguments) { client.send(method, path, query, headers, body, token, namespace, checked, timeout) }

    private data class Arguments(
        val method: String,
        val path: String,
        val query: Map<String, String> = emptyMap(),
        val headers: Map<String, String> = emptyMap(),
        val body: Any? = null,
        val token: String? = null,
        val namespace: String? = null,
        val checked: Boolean = true,
    ) {
        // The generated form would print the token, headers and body.
        override fun toString(): String = "Arguments([redacted])"
    }
}
