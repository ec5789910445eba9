// Errors: one class for each family of core's table; codes, texts and advice are core's.

package org.baokit

import org.baokit.ffi.Failure
import org.baokit.ffi.BaokitException as NativeException
import org.baokit.ffi.SecretValue

/** A failed call: what failed, where, after how many tries, and what to do next. */
public sealed class BaokitException(failure: Failure) : Exception(failure.message) {
    init {
        CallbackFailures.causeOf(failure.message)?.let(::initCause)
    }

    /** The stable code, such as `SECRET_NOT_FOUND`. */
    public val code: String = failure.code.code

    /** Who has to act: `caller`, `policy`, `server`, `transport` or `bug`. */
    public val family: String = failure.code.family

    /** The HTTP status with which the Secrets API reports this code. */
    public val httpStatus: Int = failure.code.httpStatus.toInt()

    /** Whether the secret, version or key is missing, deleted or destroyed. */
    public val isNotFound: Boolean = failure.isNotFound

    /** The HTTP status of the server's error response, if there was one. */
    public val serverStatus: Int? = failure.serverStatus?.toInt()

    /** Whether the same call may succeed later. */
    public val retryable: Boolean = failure.code.retryable

    /** What to do next, in one line. */
    public val advice: String = failure.code.advice

    /** The key, path, setting or host at fault, if it is known. */
    public val subject: String? = failure.subject

    /** The node that was asked last, if any. */
    public val node: String? = failure.node

    /** How many requests were sent. */
    public val tries: Int = failure.tries.toInt()

    /** The deferred request of `APPROVAL_REQUIRED`. Approvers need its `accessor`; then [unwrap] its `token` to execute it. */
    @Transient
    public val approval: Wrapped? = failure.approval

    @Transient
    private val said: SecretValue? = failure.serverMessages

    /** OpenBao's own error texts. They may quote the request: show them only to people who may see it. */
    public fun serverMessages(): List<String> = (said?.let { toPlain(it.exposeValue()) } as? List<*>).orEmpty().map { "$it" }
}

/** The program must act: a malformed URI or setting, a missing secret, a conflict. */
public class CallerException internal constructor(failure: Failure) : BaokitException(failure)

/** Who grants rights must act: a mount that the tenant may not use, a missing right, a refused log-in. */
public class PolicyException internal constructor(failure: Failure) : BaokitException(failure)

/** Who runs the server, or a proxy in front of it, must act. */
public class ServerException internal constructor(failure: Failure) : BaokitException(failure)

/** The network failed: no node reachable, no answer in time, an unknown outcome. */
public class TransportException internal constructor(failure: Failure) : BaokitException(failure)

/** A bug in baokit: please report it. */
public class InternalException internal constructor(failure: Failure) : BaokitException(failure)

/**
 * A wrong argument: an object that JSON can't hold, a map key that isn't a string, or a text with half a surrogate pair,
 * which UTF-8 can't encode.
 */
public class BadValueException internal constructor(
    /** `INVALID_VALUE`, or the code for the text's purpose, such as `INVALID_URI`. */
    public val code: String,
    message: String,
) : IllegalArgumentException("$code: $message")

/** Runs a call of the generated half that does not wait, and throws its errors as this package's. */
internal inline fun <T> translated(crossinline call: () -> T): T =
    try {
        call()
    } catch (error: NativeException) {
        throw error.translate()
    }

internal fun NativeException.translate(): BaokitException =
    when (this) {
        is NativeException.Caller -> CallerException(failure)
        is NativeException.Policy -> PolicyException(failure)
        is NativeException.Server -> ServerException(failure)
        is NativeException.Transport -> TransportException(failure)
        is NativeException.Internal -> InternalException(failure)
    }
