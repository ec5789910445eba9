// Awaits native calls, and controls which thread the caller resumes on.

package org.baokit.ffi

import com.sun.jna.CallbackThreadInitializer
import com.sun.jna.Native
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.async
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import org.baokit.translate
import kotlin.coroutines.ContinuationInterceptor

/** An unbounded pool of JVM threads, so that a caller that blocks one never stalls another caller. */
@OptIn(ExperimentalCoroutinesApi::class)
internal val threads: CoroutineDispatcher = Dispatchers.IO.limitedParallelism(Int.MAX_VALUE)

/** Keeps native threads attached to the JVM, as daemons. By default, JNA creates a `Thread` for every result that they report. */
internal fun keepNativeThreadsAttached() {
    val initializer = CallbackThreadInitializer(true, false, "baokit-native")
    Native.setCallbackThreadInitializer(uniffiRustFutureContinuationCallbackImpl, initializer)
    Native.setCallbackThreadInitializer(uniffiCallbackInterfaceClientObserver.onStart, initializer)
    Native.setCallbackThreadInitializer(uniffiCallbackInterfaceClientObserver.onEnd, initializer)
}

/**
 * Awaits a native call. Rethrows its errors as this library's exceptions, with the caller's stack trace.
 *
 * The generated suspend functions resolve to this overload instead of UniFFI's, because its last parameter has a more
 * specific type.
 *
 * The result arrives on the native library's only thread, which all calls share. A caller with a dispatcher leaves that
 * thread immediately. `suspend fun main()`, `Dispatchers.Unconfined` and Spring's controllers would keep running on it,
 * where a blocking call deadlocks, so they resume on [threads] instead. Every call starts on its caller's thread, so that an
 * observer finds the caller's current span.
 */
internal suspend fun <T, F> uniffiRustCallAsync(
    rustFuture: Long,
    pollFunc: (Long, UniffiRustFutureContinuationCallback, Long) -> Unit,
    completeFunc: (Long, UniffiRustCallStatus) -> F,
    freeFunc: (Long) -> Unit,
    liftFunc: (F) -> T,
    errorHandler: BaokitException.ErrorHandler,
): T {
    // Three type arguments select UniFFI's overload. Free the future in `finally` instead of in that overload, which
    // never runs if the coroutine is already cancelled.
    suspend fun call() =
        uniffiRustCallAsync<T, F, BaokitException>(rustFuture, pollFunc, completeFunc, {}, liftFunc, errorHandler)
    val caller = Throwable()
    try {
        val context = currentCoroutineContext()
        val dispatcher = context[ContinuationInterceptor] as? CoroutineDispatcher
        if (dispatcher?.isDispatchNeeded(context) == true) return call()
        context.ensureActive()
        return coroutineScope { async(threads, CoroutineStart.UNDISPATCHED) { call() }.await() }
    } catch (error: CancellationException) {
        throw error
    } catch (error: Exception) {
        val ours = if (error is BaokitException) error.translate() else error
        throw ours.apply { stackTrace = caller.stackTrace }
    } finally {
        freeFunc(rustFuture)
    }
}
