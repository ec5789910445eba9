// Awaits native calls, and controls which thread the caller resumes on.

package org.baokit.ffi

import com.sun.jna.CallbackThreadInitializer
import com.sun.jna.Native
import com.sun.jna.Pointer
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.async
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.suspendCancellableCoroutine
import org.baokit.BlockingCall
import org.baokit.isMusl
import org.baokit.translate
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CountDownLatch
import kotlin.coroutines.ContinuationInterceptor
import kotlin.coroutines.resume

/** An unbounded pool of JVM threads, so that a caller that blocks one never stalls another caller. */
@OptIn(ExperimentalCoroutinesApi::class)
internal val threads: CoroutineDispatcher = Dispatchers.IO.limitedParallelism(Int.MAX_VALUE)

/** Keeps native threads attached to the JVM, as daemons. By default, JNA creates a `Thread` for every result that they report. */
internal fun keepNativeThreadsAttached() {
    // JNA's library copies a thread's name with glibc's `__strdup`. musl lacks that function, so a name would crash the JVM.
    val initializer = CallbackThreadInitializer(true, false, if (isMusl) null else "baokit-native")
    Native.setCallbackThreadInitializer(Polls, initializer)
    Native.setCallbackThreadInitializer(uniffiCallbackInterfaceClientObserver.onStart, initializer)
    Native.setCallbackThreadInitializer(uniffiCallbackInterfaceClientObserver.onEnd, initializer)
}

/**
 * Awaits a native call. Rethrows its errors as this library's exceptions, with the caller's stack trace.
 *
 * The generated suspend functions resolve to this overload instead of UniFFI's, because `F` has a more specific bound.
 *
 * Every call starts on its caller's thread, so that an observer finds the caller's current span. One that needn't wait, such
 * as a cached read, also returns there without suspending.
 */
internal suspend fun <T, F : Any, E : Exception> uniffiRustCallAsync(
    rustFuture: Long,
    pollFunc: (Long, UniffiRustFutureContinuationCallback, Long) -> Unit,
    completeFunc: (Long, Pointer) -> F,
    freeFunc: (Long) -> Unit,
    liftFunc: (F) -> T,
    errorHandler: UniffiRustCallStatusErrorHandler<E>,
): T {
    // Capturing the stack is slow, and only suspending loses it.
    var caller: Throwable? = null
    try {
        val context = currentCoroutineContext()
        do {
            context.ensureActive()
            val poll = CompletableFuture<Byte>()
            pollFunc(rustFuture, Polls, Polls.pending.insert(poll))
            if (context === BlockingCall) {
                poll.block()
            } else if (!poll.isDone) {
                caller = caller ?: Throwable()
                poll.awaitOnJvmThread()
            }
        } while (poll.get() != UNIFFI_RUST_FUTURE_POLL_READY)
        return liftFunc(withStatus(errorHandler) { completeFunc(rustFuture, it) })
    } catch (error: CancellationException) {
        throw error
    } catch (error: Exception) {
        val thrown = if (error is BaokitException) error.translate() else error
        caller?.let { thrown.stackTrace = it.stackTrace }
        throw thrown
    } finally {
        freeFunc(rustFuture)
    }
}

/** Makes a native call, and throws its failure. UniFFI's function for that is private. */
private inline fun <T> withStatus(errorHandler: UniffiRustCallStatusErrorHandler<out Exception>, call: (Pointer) -> T): T {
    val buffer = UniffiRustCallStatusBuffer.get()
    val result = call(buffer)
    // The code is the first field, and a successful call changes nothing.
    if (buffer.getByte(0) == UNIFFI_CALL_SUCCESS) return result
    val status = UniffiRustCallStatusBuffer.takeFailure(buffer)
    if (status.isError()) throw errorHandler.lift(status.error_buf)
    throw InternalException(if (status.error_buf.len > 0) FfiConverterString.lift(status.error_buf) else "Rust panic")
}

/** Completes each poll: before it returns if the call is ready, and otherwise when the call is woken or freed. */
internal object Polls : UniffiRustFutureContinuationCallback {
    val pending = UniffiHandleMap<CompletableFuture<Byte>>()

    override fun callback(data: Long, pollResult: Byte) {
        pending.remove(data).complete(pollResult)
    }
}

/**
 * A poll completes on the native library's only thread, which all calls share. A caller with a dispatcher leaves that thread
 * immediately. `suspend fun main()`, `Dispatchers.Unconfined` and Spring's controllers would keep running on it, where a blocking
 * call deadlocks, so they resume on [threads] instead.
 */
private suspend fun CompletableFuture<Byte>.awaitOnJvmThread(): Byte {
    val context = currentCoroutineContext()
    val dispatcher = context[ContinuationInterceptor] as? CoroutineDispatcher
    if (dispatcher?.isDispatchNeeded(context) == true) return await()
    return coroutineScope { async(threads, CoroutineStart.UNDISPATCHED) { await() }.await() }
}

private suspend fun CompletableFuture<Byte>.await(): Byte =
    suspendCancellableCoroutine { caller -> thenAccept { caller.resume(it) } }

/** Parks the thread. In a `ForkJoinPool`, `get` would run the pool's other tasks inside this call, or add threads. */
private fun CompletableFuture<Byte>.block() {
    if (isDone) return
    val done = CountDownLatch(1)
    thenRun { done.countDown() }
    done.await()
}
