// Adapts the application's token function, and attaches its exceptions as the cause of failed calls.

package org.baokit

import org.baokit.ffi.TokenException
import org.baokit.ffi.TokenSource

internal fun tokenSource(function: suspend () -> String): TokenSource =
    object : TokenSource {
        override suspend fun token(): String =
            try {
                settingText(function())
            } catch (error: Throwable) {
                // Catch `Error` as well as `Exception`: otherwise UniFFI would never complete the call.
                throw TokenException.Failed(TokenFailures.register(error))
            }
    }

/**
 * The most recent exceptions thrown by token functions. Only a string passes through the native library, and several
 * calls can share one failure, so each exception gets a number that the calls use to look it up.
 */
internal object TokenFailures {
    private const val CAPACITY = 32
    private val exceptions = LinkedHashMap<String, Throwable>()
    private var count = 0L

    /** Stores [exception] and returns the reason to report, without the message, which could quote the token. */
    @Synchronized
    fun register(exception: Throwable): String {
        val reason = "${exception.javaClass.name} (failure ${++count})"
        exceptions[reason] = exception
        if (exceptions.size > CAPACITY) exceptions.remove(exceptions.keys.first())
        return reason
    }

    /** Returns the exception that an error [message] refers to, if any. */
    @Synchronized
    fun causeOf(message: String): Throwable? = exceptions.entries.firstOrNull { it.key in message }?.value
}
