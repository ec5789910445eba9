// Reuses the structure in which a native call reports its failure.

package org.baokit.ffi

import java.util.concurrent.ConcurrentLinkedQueue

/**
 * Makes a native call that has no error type, such as allocating a buffer or cloning a handle.
 *
 * The generated code resolves to this overload instead of UniFFI's, because `T` has a more specific bound.
 */
internal inline fun <T : Any> uniffiRustCall(call: (UniffiRustCallStatus) -> T): T =
    withStatus(UniffiNullRustCallStatusErrorHandler, call)

/** Makes a native call that can fail. The generated code resolves to this overload, because the handler's type is specific. */
internal inline fun <T> uniffiRustCallWithError(handler: BaokitException.ErrorHandler, call: (UniffiRustCallStatus) -> T): T =
    withStatus(handler, call)

/** UniFFI allocates native memory for each call's status and copies its fields by reflection, which costs more than the call. */
internal inline fun <T> withStatus(
    errorHandler: UniffiRustCallStatusErrorHandler<out Exception>,
    call: (UniffiRustCallStatus) -> T,
): T {
    val status = Statuses.take()
    val result = call(status)
    Statuses.check(status, errorHandler)
    return result
}

internal object Statuses {
    /** Statuses that no call is using and that have never held a failure. Calls nest, so one per thread wouldn't be enough. */
    private val idle = ConcurrentLinkedQueue<UniffiRustCallStatus>()

    fun take(): UniffiRustCallStatus = idle.poll() ?: UniffiRustCallStatus().apply {
        write()
        setAutoSynch(false)
    }

    /** Throws the failure in [status], or keeps it for another call. */
    fun check(status: UniffiRustCallStatus, errorHandler: UniffiRustCallStatusErrorHandler<out Exception>) {
        // The code is the first field, and a successful call changes nothing.
        if (status.pointer.getByte(0) == UNIFFI_CALL_SUCCESS) {
            idle.add(status)
            return
        }
        status.read()
        if (status.isError()) throw errorHandler.lift(status.error_buf)
        throw InternalException(if (status.error_buf.len > 0) FfiConverterString.lift(status.error_buf) else "Rust panic")
    }
}
