// A kept credential for Java.

package org.baokit

import kotlinx.coroutines.runBlocking
import java.util.concurrent.TimeUnit
import java.util.function.Consumer
import kotlin.time.toDuration
import kotlin.time.toDurationUnit

/** A [Kept] whose calls block. Threads may share it. */
public class BlockingKept internal constructor(internal val kept: Kept) : AutoCloseable {
    /** Returns the valid value, without a request. Fails with `CREDENTIAL_EXPIRED` if there is none. */
    @Throws(BaokitException::class)
    public fun current(): Results.KeptValue = Results.KeptValue(kept.current())

    /** Passes the current value and then each new one to [listener], until the handle is closed or the thread interrupted. */
    @Throws(InterruptedException::class)
    public fun changes(listener: Consumer<Results.KeptValue>): Unit =
        runBlocking { kept.changes.collect { listener.accept(Results.KeptValue(it)) } }

    /** Reports that the value was rejected, and waits for a new one. See [Kept.refresh]. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun refresh(): Results.KeptValue = blocking { Results.KeptValue(kept.refresh()) }

    /** Returns a view whose calls throw only unchecked exceptions. Closing either closes both. */
    public fun unchecked(): UncheckedKept = UncheckedKept(this)

    /** Closes the handle. Closing the last one for its URI revokes the leases, and blocks for up to 3 seconds. */
    override fun close(): Unit = kept.close()

    /** Like the other overload, but blocks for up to [timeout]. The revocation then continues in the background. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun close(timeout: Long, unit: TimeUnit): Unit = kept.close(timeout.toDuration(unit.toDurationUnit()))

    /** Returns a description with the URI, but not the value. */
    override fun toString(): String = "Blocking$kept"
}
