// The exceptions of the unchecked views, such as `UncheckedClient`, which are generated from the blocking classes.

package org.baokit

/**
 * A [BaokitException] as an unchecked exception.
 *
 * @property cause The checked exception, which has the details.
 */
public class UncheckedBaokitException(override val cause: BaokitException) : RuntimeException(cause.message, cause) {
    /** The stable code, such as `SECRET_NOT_FOUND`. */
    public val code: String get() = cause.code

    /** Whether the secret, version or key is missing, deleted or destroyed. */
    public val isNotFound: Boolean get() = cause.isNotFound

    /** The HTTP status of the server's error response, if there was one. */
    public val serverStatus: Int? get() = cause.serverStatus
}

/**
 * An [InterruptedException] as an unchecked exception. The thread's interrupt status is set again before it is thrown.
 *
 * @property cause The checked exception.
 */
public class UncheckedInterruptedException internal constructor(override val cause: InterruptedException) :
    RuntimeException("the thread was interrupted, so the call was aborted; a write that was already sent may still apply", cause)

internal inline fun <T> rethrowUnchecked(call: () -> T): T = try {
    call()
} catch (error: BaokitException) {
    throw UncheckedBaokitException(error)
} catch (error: InterruptedException) {
    Thread.currentThread().interrupt()
    throw UncheckedInterruptedException(error)
}
