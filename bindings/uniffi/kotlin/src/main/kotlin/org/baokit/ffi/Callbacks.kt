// Runs the coroutines that the native library starts: token functions, signers and rotation steps.

package org.baokit.ffi

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.DelicateCoroutinesApi
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.GlobalScope
import kotlinx.coroutines.isActive
import kotlinx.coroutines.launch

/**
 * Starts a callback, and reports its outcome to the native library exactly once.
 *
 * The generated code resolves to this overload instead of UniFFI's, because `T` has a more specific bound. UniFFI's runs on
 * `Dispatchers.Default`, which the application may have blocked while it waits for this callback. It also leaks native memory on
 * cancellation: the arguments if the coroutine hasn't started, and otherwise the outcome, which is never read.
 *
 * The callback starts on the thread that polls the call, so it must switch to [threads] before it runs anything that may block.
 */
@OptIn(DelicateCoroutinesApi::class)
internal inline fun <T : Any, reified E : Throwable> uniffiTraitInterfaceCallAsyncWithError(
    crossinline makeCall: suspend () -> T,
    crossinline handleSuccess: (T) -> Unit,
    crossinline handleError: (UniffiRustCallStatus.ByValue) -> Unit,
    crossinline lowerError: (E) -> RustBuffer.ByValue,
    onDrop: UniffiForeignFutureDroppedCallbackStruct,
) {
    val job = GlobalScope.launch(Dispatchers.Unconfined, CoroutineStart.UNDISPATCHED) {
        val outcome = runCatching { makeCall() }
        val error = outcome.exceptionOrNull()
        when {
            isActive && error == null -> handleSuccess(outcome.getOrThrow())
            isActive && error is E -> handleError(UniffiRustCallStatus.create(UNIFFI_CALL_ERROR, lowerError(error)))
            else -> handleError(UniffiRustCallStatus.create(UNIFFI_CALL_UNEXPECTED_ERROR, RustBuffer.ByValue()))
        }
    }
    val handle = uniffiForeignFutureHandleMap.insert(job)
    onDrop.uniffiSetValue(UniffiForeignFutureDroppedCallbackStruct(handle, uniffiForeignFutureDroppedCallbackImpl))
}
