// Calls the application's functions and signer, and attaches their exceptions as the cause of failed calls.

package org.baokit

import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.withContext
import org.baokit.ffi.LoginSource
import org.baokit.ffi.TokenException
import org.baokit.ffi.TokenSource
import org.baokit.ffi.threads
import org.baokit.ffi.LoginRequest as NativeLoginRequest

internal fun tokenSource(function: suspend () -> String): TokenSource =
    object : TokenSource {
        override suspend fun token(): String =
            callback({ TokenException.Failed(CallbackFailures.register(it)) }) { settingText(function()) }
    }

internal fun loginSource(function: suspend () -> LoginRequest): LoginSource =
    object : LoginSource {
        override suspend fun login(): NativeLoginRequest =
            callback({ TokenException.Failed(CallbackFailures.register(it)) }) { function().toNative() }
    }

/** Runs the application's [code] until the native library cancels it. Converts anything that it throws, even an `Error`. */
internal suspend fun <T> callback(toNative: (Throwable) -> Exception, code: suspend () -> T): T = withContext(threads) {
    try {
        code()
    } catch (error: Throwable) {
        ensureActive()
        throw toNative(error)
    }
}

/**
 * The most recent exceptions thrown by the application's code. Only a string passes through the native library, and several
 * calls can share one failure, so each exception gets a number that the calls use to look it up.
 */
internal object CallbackFailures {
    private const val CAPACITY = 128
    private val exceptions = LinkedHashMap<String, Throwable>()
    private var count = 0L

    /** Stores [exception] and returns the reason to report. The default omits the message, which could quote a token. */
    @Synchronized
    fun register(exception: Throwable, description: String = exception.javaClass.name): String {
        // The round trip replaces unpaired surrogates, which can't be passed to the native library.
        val reason = "${description.toByteArray().decodeToString()} (failure ${++count})"
        exceptions[reason] = exception
        if (exceptions.size > CAPACITY) exceptions.remove(exceptions.keys.first())
        return reason
    }

    /** Returns the exception that an error [message] refers to, if any. */
    @Synchronized
    fun causeOf(message: String): Throwable? = exceptions.entries.firstOrNull { it.key in message }?.value
}
