// Secret URIs, prefixes and pointers: what core's parser accepted, as plain values.

package org.baokit

import org.baokit.ffi.SecretPointer as NativePointer
import org.baokit.ffi.SecretPrefix as NativePrefix
import org.baokit.ffi.SecretRef as NativeRef
import org.baokit.ffi.SecretUri as NativeUri

/** A URI, prefix or pointer. It prints and compares as its canonical text. */
public sealed class SecretName(private val text: String) {
    override fun equals(other: Any?): Boolean =
        other is SecretName && other.javaClass == javaClass && other.text == text

    override fun hashCode(): Int = text.hashCode()

    /** The canonical text. */
    override fun toString(): String = text
}

/**
 * Escapes a plain name for a mount or path that is given without a URI, where `%XX` is an escape. Names that baokit
 * returns are escaped already.
 */
public fun escape(name: String): String = org.baokit.ffi.escape(pathText(name))

/**
 * Returns the URI of [name] in [folder], or of one [key] in that secret. Pass the name as it was listed, and the key as it is in
 * the secret. A name that ends in a slash yields the URI of that subfolder.
 */
@JvmOverloads
@Throws(BaokitException::class)
public fun joinUri(folder: String, name: String, key: String? = null): String =
    translated { org.baokit.ffi.joinUri(uriText(folder), pathText(name), key?.let(::uriText)) }

/** A URI or a pointer, as [parseSecretRef] returns it. */
public sealed interface SecretRef

/** Parses a pointer or a URI. */
public fun parseSecretRef(text: String): SecretRef =
    when (val found = translated { org.baokit.ffi.parseSecretRef(uriText(text)) }) {
        is NativeRef.Uri -> found.uri.use(::SecretUri)
        is NativeRef.Pointer -> found.pointer.use(::SecretPointer)
    }

private fun mount(text: String?) = text?.let { wellFormed(it, "AMBIGUOUS_MOUNT") }

/** The canonical URI of one secret, or of one key in it. */
public class SecretUri internal constructor(native: NativeUri) : SecretName(native.toString()), SecretRef {
    /** Provider and engine, such as `openbao+kv2`. */
    public val provider: String = native.provider()

    /** The mount, decoded. */
    public val mount: String = native.mount()

    /** The path below the mount, decoded. */
    public val path: String = native.path()

    /** The key in the secret, decoded, if the URI has one. */
    public val fragment: String? = native.fragment()

    /** The version, if the URI has one. */
    public val version: ULong? = native.version()

    public companion object {
        /** Parses a URI. [acceptLegacy] accepts double slashes and white space around it. A [mount] is always refused: the URI has its own. */
        public fun parse(text: String, acceptLegacy: Boolean = false, mount: String? = null): SecretUri =
            parse(text, acceptLegacy, mount, emptyList())

        /** Parses a URI that may begin with one of the [mounts] of several names, such as `team/kv`. */
        public fun parse(
            text: String,
            acceptLegacy: Boolean = false,
            mount: String? = null,
            mounts: List<String>,
        ): SecretUri =
            translated { NativeUri.parse(uriText(text), acceptLegacy, mount(mount), mounts.map(::pathText)) }.use(::SecretUri)
    }
}

/** The canonical prefix of a list, a search or a policy. */
public class SecretPrefix internal constructor(native: NativePrefix) : SecretName(native.toString()) {
    public companion object {
        /** Parses a prefix. With [wildcard], it may end in `/` and a star. */
        public fun parse(
            text: String,
            acceptLegacy: Boolean = false,
            wildcard: Boolean = false,
            mount: String? = null,
        ): SecretPrefix =
            parse(text, acceptLegacy, wildcard, mount, emptyList())

        /** Parses a prefix that may begin with one of the [mounts] of several names, such as `team/kv`. */
        public fun parse(
            text: String,
            acceptLegacy: Boolean = false,
            wildcard: Boolean = false,
            mount: String? = null,
            mounts: List<String>,
        ): SecretPrefix =
            translated { NativePrefix.parse(uriText(text), acceptLegacy, wildcard, mount(mount), mounts.map(::pathText)) }
                .use(::SecretPrefix)
    }
}

/** A pointer to a credential outside any mount: `file:store:name` or `db:credentials:uuid`. */
public class SecretPointer internal constructor(native: NativePointer) : SecretName(native.toString()), SecretRef {
    public companion object {
        /** Parses a pointer. */
        public fun parse(text: String): SecretPointer =
            translated { NativePointer.parse(wellFormed(text, "INVALID_POINTER")) }.use(::SecretPointer)
    }
}
