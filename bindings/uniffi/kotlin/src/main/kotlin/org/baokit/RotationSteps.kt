// The application's steps in a rotation that also changes an external system.

package org.baokit

import kotlinx.coroutines.runInterruptible
import org.baokit.ffi.CreateStep
import org.baokit.ffi.StepException
import org.baokit.ffi.RotationSteps as NativeSteps
import org.baokit.ffi.Secret as NativeSecret
import org.baokit.ffi.SecretValue as NativeSecretValue

/**
 * A change outside OpenBao that is part of [Client.rotateApplied], such as a new database password. `old` is the whole previous
 * secret, if any, and `new` is the whole new secret.
 *
 * Each step may run more than once with the same values, because recovery may repeat it. Give each step a timeout:
 * one that hangs blocks the rotation. After a slow one, the rotation continues beyond the call's timeout.
 *
 * Use the `expose` functions: formatting a secret gives a placeholder. In [test], it has a random suffix, so that a login with
 * it fails.
 */
public interface RotationSteps {
    /** Applies the new value to the external system, for example with `ALTER ROLE … PASSWORD`. */
    public suspend fun apply(old: Secret?, new: SecretValue)

    /** Checks that a value works, for example by logging in with it. It may also get the stored value. */
    public suspend fun test(new: SecretValue)

    /** Restores the old value after a failure. It must also succeed if [apply] changed nothing. */
    public suspend fun undo(old: Secret?, new: SecretValue)
}

/** [RotationSteps] that also build the new secret, for alternating users or for keys that a provider issues. */
public interface CreatingRotationSteps : RotationSteps {
    /**
     * Returns the secret or its changed keys, with `generated.exposeString()` as its password. It runs under the lock, and only if
     * the URI has no `#key` and the rotation has no value.
     */
    public suspend fun create(old: Secret?, generated: SecretValue): Map<String, Any?>
}

/** [RotationSteps] that may block, for [BlockingClient.rotateApplied]. They don't run on the caller's thread. */
public interface BlockingRotationSteps {
    /** Applies the new value to the external system. */
    @Throws(Exception::class)
    public fun apply(oldSecret: Secret?, newSecret: SecretValue)

    /** Checks that a value works. It may also get the stored value. */
    @Throws(Exception::class)
    public fun test(newSecret: SecretValue)

    /** Restores the old value after a failure. It must also succeed if [apply] changed nothing. */
    @Throws(Exception::class)
    public fun undo(oldSecret: Secret?, newSecret: SecretValue)
}

/** [CreatingRotationSteps] that may block, for [BlockingClient.rotateApplied]. */
public interface BlockingCreatingRotationSteps : BlockingRotationSteps {
    /** Returns the new secret or its changed keys. See [CreatingRotationSteps.create]. */
    @Throws(Exception::class)
    public fun create(oldSecret: Secret?, generated: SecretValue): Map<String, *>
}

internal fun suspending(steps: BlockingRotationSteps): RotationSteps {
    if (steps !is BlockingCreatingRotationSteps) return SuspendingSteps(steps)
    return object : CreatingRotationSteps, RotationSteps by SuspendingSteps(steps) {
        override suspend fun create(old: Secret?, generated: SecretValue) = runInterruptible { steps.create(old, generated) }
    }
}

private class SuspendingSteps(private val steps: BlockingRotationSteps) : RotationSteps {
    override suspend fun apply(old: Secret?, new: SecretValue) = runInterruptible { steps.apply(old, new) }

    override suspend fun test(new: SecretValue) = runInterruptible { steps.test(new) }

    override suspend fun undo(old: Secret?, new: SecretValue) = runInterruptible { steps.undo(old, new) }
}

internal fun nativeSteps(steps: RotationSteps): NativeSteps = object : NativeSteps {
    override suspend fun apply(old: NativeSecret?, new: NativeSecretValue) =
        step { steps.apply(old?.let(::Secret), SecretValue(new)) }

    override suspend fun test(new: NativeSecretValue) = step { steps.test(testArgument(new)) }

    override suspend fun undo(old: NativeSecret?, new: NativeSecretValue) =
        step { steps.undo(old?.let(::Secret), SecretValue(new)) }
}

private fun testArgument(native: NativeSecretValue): SecretValue = SecretValue(native) {
    try {
        native.placeholder()
    } catch (_: IllegalStateException) {
        // The step has closed its argument, and may still log it.
        "[redacted]-closed"
    }
}

internal fun nativeCreate(steps: RotationSteps): CreateStep? {
    if (steps !is CreatingRotationSteps) return null
    return object : CreateStep {
        override suspend fun create(old: NativeSecret?, generated: NativeSecretValue) =
            step { toValue(steps.create(old?.let(::Secret), SecretValue(generated))) }
    }
}

private suspend fun <T> step(code: suspend () -> T): T =
    callback({ StepException.Failed(CallbackFailures.register(it)) }, code = code)
