// Resumable rotations.

package org.baokit

import java.util.concurrent.TimeUnit
import kotlin.time.toDuration
import kotlin.time.toDurationUnit
import org.baokit.ffi.Rotation as NativeRotation

/** A rotation whose progress is recorded in the secret's `custom_metadata`. Created by [Client.rotation]. */
public class Rotation internal constructor(internal val native: NativeRotation) : AutoCloseable {
    /** The ID by which any process can resume the rotation. Save it before the rotation starts. */
    public val operationId: String = native.operationId()

    /**
     * Returns a copy that runs only if the last rotation has reached 99 % of [period]. Otherwise, its result has
     * `oldVersion == newVersion`. In Kotlin, pass `ifOlderThan` to [Client.rotation].
     */
    @Throws(BaokitException::class)
    public fun ifOlderThan(period: Long, unit: TimeUnit): Rotation =
        Rotation(translated { native.ifOlderThan(period.toDuration(unit.toDurationUnit())) })

    /** Releases the native copy of the new value. */
    override fun close(): Unit = native.close()

    /** Returns a description with the [operationId], but not the new value. */
    override fun toString(): String = "Rotation(operationId=$operationId, [redacted])"
}
