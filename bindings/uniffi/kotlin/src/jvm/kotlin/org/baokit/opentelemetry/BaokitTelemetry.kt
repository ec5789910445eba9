// Connects a client to OpenTelemetry. Only this package needs `opentelemetry-api`.

@file:JvmName("BaokitTelemetry")

package org.baokit.opentelemetry

import io.opentelemetry.api.OpenTelemetry
import org.baokit.BaokitException
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.ffi.libraryVersion

private const val SCOPE = "baokit"

/**
 * Records the spans and metrics of [client] with [openTelemetry], and adds `traceparent` to its requests.
 *
 * An operation's span is a child of the caller's current span. In a coroutine, set that with `asContextElement()`. Fails with
 * `INVALID_VALUE` if the client already has an observer.
 *
 * @param includePaths whether spans have `baokit.uri`, `url.path` and `url.full`, which name the secret. Metrics never do
 */
@JvmOverloads
@Throws(BaokitException::class)
public fun instrument(client: Client, openTelemetry: OpenTelemetry, includePaths: Boolean = false) {
    val version = libraryVersion()
    val meter = openTelemetry.meterBuilder(SCOPE).setInstrumentationVersion(version).build()
    val metrics = Metrics(openTelemetry.meterProvider, meter)
    client.observe(TracingObserver(openTelemetry.getTracer(SCOPE, version), metrics, includePaths))
    metrics.track(client)
}

/** Like the other overloads, for a blocking client and all of its views. */
@JvmOverloads
@Throws(BaokitException::class)
public fun instrument(client: BlockingClient, openTelemetry: OpenTelemetry, includePaths: Boolean = false): Unit =
    instrument(client.client, openTelemetry, includePaths)
