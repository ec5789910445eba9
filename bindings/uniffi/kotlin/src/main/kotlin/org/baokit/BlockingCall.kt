// Runs the blocking classes' calls without a coroutine's job, dispatcher or event loop.

package org.baokit

import kotlin.coroutines.AbstractCoroutineContextElement
import kotlin.coroutines.Continuation
import kotlin.coroutines.CoroutineContext
import kotlin.coroutines.intrinsics.COROUTINE_SUSPENDED
import kotlin.coroutines.intrinsics.startCoroutineUninterceptedOrReturn

/** The context in which a native call blocks its thread instead of suspending. */
internal object BlockingCall : AbstractCoroutineContextElement(object : CoroutineContext.Key<BlockingCall> {})

/** Runs [call], whose only suspension points must be native calls. An interrupt aborts it with an [InterruptedException]. */
internal fun <T> blocking(call: suspend () -> T): T {
    if (Thread.interrupted()) throw InterruptedException()
    val result = call.startCoroutineUninterceptedOrReturn(Continuation(BlockingCall) {})
    check(result !== COROUTINE_SUSPENDED) { "a blocking call suspended, which is a bug in baokit; please report it" }
    @Suppress("UNCHECKED_CAST")
    return result as T
}
