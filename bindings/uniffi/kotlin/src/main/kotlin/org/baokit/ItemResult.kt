// The result for one item of a batch: `Result` in Kotlin, and `ItemResult` in Java.

package org.baokit

import org.baokit.ffi.BoolItem
import org.baokit.ffi.PlaintextItem
import org.baokit.ffi.SecretItem
import org.baokit.ffi.StringItem

/** One item's value or error, for Java, which can't use Kotlin's [Result]. */
public class ItemResult<T> internal constructor(private val result: Result<T>) {
    /** The error, or null if the item succeeded. */
    public val error: BaokitException? = result.exceptionOrNull() as BaokitException?

    /** Returns the value, or throws [error]. */
    @Throws(BaokitException::class)
    public fun get(): T = result.getOrThrow()

    /** Returns the value, or throws [error] as an [UncheckedBaokitException]. */
    public fun getUnchecked(): T = rethrowUnchecked { get() }

    /** Returns a description of the value or the exception. */
    override fun toString(): String = result.toString()
}

internal fun <T> blockingBatch(call: suspend () -> List<Result<T>>): List<ItemResult<T>> =
    blocking { call().map { ItemResult(it) } }

internal fun StringItem.toResult(): Result<String> = when (this) {
    is StringItem.Success -> Result.success(value)
    is StringItem.Failure -> Result.failure(error.translate())
}

internal fun BoolItem.toResult(): Result<Boolean> = when (this) {
    is BoolItem.Success -> Result.success(value)
    is BoolItem.Failure -> Result.failure(error.translate())
}

internal fun PlaintextItem.toResult(): Result<Plaintext> = when (this) {
    is PlaintextItem.Success -> Result.success(Plaintext(value))
    is PlaintextItem.Failure -> Result.failure(error.translate())
}

internal fun SecretItem.toResult(): Result<Secret> = when (this) {
    is SecretItem.Success -> Result.success(Secret(value))
    is SecretItem.Failure -> Result.failure(error.translate())
}
