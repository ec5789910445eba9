// Credentials that stay valid.

package org.baokit

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.async
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.runBlocking
import org.baokit.ffi.PoolCredential
import org.baokit.ffi.threads
import java.util.concurrent.CopyOnWriteArrayList
import kotlin.time.Duration
import org.baokit.ffi.Kept as NativeKept

/**
 * A credential that the client keeps valid, on a thread that doesn't keep the JVM alive. Created by [Client.keep]. Threads and
 * coroutines may share it.
 *
 * Hold a reference for as long as the credential is in use: a handle that is garbage-collected is closed.
 */
public class Kept internal constructor(
    private val native: NativeKept,
    private val uri: String,
    // Keeps the client reachable, because the gauges of its credentials refer to it only weakly.
    @Suppress("unused") private val client: Client,
) : AutoCloseable {
    /** For each certificate file, the last generation that it has written or failed to write. */
    internal val files: MutableList<Flow<ULong>> = CopyOnWriteArrayList()

    /** Emits the current value and then each new one, until the handle is closed. A slow collector gets only the latest. */
    public val changes: Flow<KeptValue> = flow {
        var seen = 0UL
        while (true) {
            val value = nextChange(seen) ?: break
            seen = value.generation
            for (file in files) file.first { it >= seen }
            emit(value)
        }
    }

    /** Returns the valid value, without a request. Fails with `CREDENTIAL_EXPIRED` if there is none, as in a long outage. */
    public fun current(): KeptValue = translated { native.current() }

    /**
     * Reports that the value was rejected, for example by the database, and waits for a new one. If there is no valid value,
     * it waits for the next. Fails with `RATE_LIMITED` after five replacements in a row.
     */
    public suspend fun refresh(): KeptValue = native.refresh()

    /**
     * Closes the handle. Closing the last one for its URI revokes the leases, and blocks for up to 3 seconds. A lease that isn't
     * revoked by then causes a warning.
     */
    override fun close(): Unit = awaitClosing { native.end() }

    /** Like the other overload, but blocks for up to [timeout]. The revocation then continues in the background. */
    public fun close(timeout: Duration): Unit = awaitClosing { native.closeWithin(timeout) }

    /** Waits for a value with a later generation than [seen]. Returns null once the handle is closed. */
    internal suspend fun nextChange(seen: ULong): KeptValue? = native.nextChange(seen)

    internal fun forPool(): PoolCredential = native.forPool()

    private fun awaitClosing(close: suspend () -> Unit) {
        // A separate coroutine, so that an interrupt ends the wait but not the revocation.
        val closing = CoroutineScope(threads).async { close() }
        runBlocking { closing.await() }
    }

    /** Returns a description with the URI, but not the value. */
    override fun toString(): String = "Kept($uri)"
}
