// Secrets: redacted wherever they are printed, gone when they are closed.

package org.baokit

import org.baokit.ffi.ApiResponse as NativeResponse
import org.baokit.ffi.DetailedSecret
import org.baokit.ffi.Secret as NativeSecret
import org.baokit.ffi.SecretDetails
import org.baokit.ffi.SecretValue as NativeSecretValue
import org.baokit.ffi.wrongType

/**
 * A secret: the whole map, or one value if the URI had a fragment. Only the `expose` functions return it; printing shows
 * `[redacted]`. [close] wipes it.
 */
public class Secret internal constructor(private val native: NativeSecret, details: SecretDetails) : AutoCloseable {
    internal constructor(native: NativeSecret) : this(native, native.details())

    internal constructor(read: DetailedSecret) : this(read.secret, read.details)

    /** The version, counted from 1. */
    public val version: ULong = details.version

    /** Returns [version] as a signed number, for Java. */
    public fun getVersion(): Long = version.toLong()

    /** When the version was written: RFC 3339 in UTC, by the server's clock. */
    public val createdTime: String = details.createdTime

    /** The secret's `custom_metadata`, which all its versions share. */
    public val customMetadata: Map<String, String> = details.customMetadata

    /** The value as plain Kotlin. */
    public fun expose(): Any? = toPlain(native.exposeValue())

    /** The value, if it is a string; else it throws `WRONG_TYPE`. */
    public fun exposeString(): String = translated { native.exposeString() }

    /** The value as a JSON document. */
    public fun exposeJson(): String = native.exposeJson()

    override fun close(): Unit = native.close()

    override fun equals(other: Any?): Boolean = isSameSecret(this, other)

    override fun hashCode(): Int = System.identityHashCode(this)

    override fun toString(): String = "Secret(version=$version, [redacted])"
}

/** A secret JSON document, as [Client.request] returns it, or a secret text in another answer. */
public class SecretValue internal constructor(
    internal val native: NativeSecretValue,
    private val placeholder: (() -> String)?,
) : AutoCloseable {
    internal constructor(native: NativeSecretValue) : this(native, null)

    /** The value as plain Kotlin. */
    public fun expose(): Any? = toPlain(native.exposeValue())

    /** The value, if it is a string; else it throws `WRONG_TYPE`. */
    public fun exposeString(): String = translated { native.exposeString() }

    /** Returns a string field of the value, such as `password`. Throws `WRONG_TYPE` if there is none. */
    public fun exposeField(name: String): String =
        (expose() as? Map<*, *>)?.get(name) as? String ?: throw CallerException(wrongType("the value has no string \"$name\""))

    /** The value as a JSON document. */
    public fun exposeJson(): String = native.exposeJson()

    override fun close(): Unit = native.close()

    override fun equals(other: Any?): Boolean = isSameSecret(this, other)

    override fun hashCode(): Int = System.identityHashCode(this)

    override fun toString(): String = "SecretValue(${placeholder?.invoke() ?: "[redacted]"})"
}

/** An answer of OpenBao, as [Client.send] returns it. Only the `expose` functions return its content. */
public class ApiResponse internal constructor(private val native: NativeResponse) : AutoCloseable {
    /** The HTTP status. */
    public val status: Int = native.status().toInt()

    /** The headers, with names in lower case. */
    public val headers: Map<String, String> = native.headers()

    /** The JSON document as plain Kotlin. Other text, such as PEM, is a string; an empty body is null. */
    public fun expose(): Any? = toPlain(translated { native.exposeValue() })

    /** The body, unchanged. */
    public fun exposeBytes(): ByteArray = native.exposeBytes()

    override fun close(): Unit = native.close()

    override fun equals(other: Any?): Boolean = isSameSecret(this, other)

    override fun hashCode(): Int = System.identityHashCode(this)

    override fun toString(): String = "ApiResponse(status=$status, [redacted])"
}
