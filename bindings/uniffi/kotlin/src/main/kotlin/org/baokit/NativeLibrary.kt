// Selects and loads the native library, and explains a failure.

package org.baokit

import com.sun.jna.Native
import com.sun.jna.NativeLibrary
import com.sun.jna.Platform
import org.baokit.ffi.keepNativeThreadsAttached
import java.io.File

private const val LIBRARY = "baokit_uniffi"
private const val MUSL_LIBRARY = "baokit_uniffi_musl"

private const val FAILURE = "baokit can't load its native library"
private const val ADVICE = "Check that the jar was built for this platform. On a JVM, JNA unpacks libraries into a folder that " +
    "must be writable and allow execution: name one with -Djna.tmpdir, or unpack them in advance and set " +
    "-Djna.boot.library.path and -Djna.library.path. On JDK 24 and later, pass --enable-native-access=ALL-UNNAMED, " +
    "or --enable-native-access=com.sun.jna on the module path"

/**
 * Whether this process runs on musl, as on Alpine. A system can have both C libraries, so only the mapped files tell.
 * musl's file is `ld-musl-ARCH.so.1` or `libc.so`, and glibc's name has a version.
 */
internal val isMusl: Boolean = Platform.isLinux() && runCatching {
    File("/proc/self/maps").useLines { lines -> lines.any { "/ld-musl-" in it || it.endsWith("/libc.so") } }
}.getOrDefault(false)

internal fun loadNativeLibrary(): Unit = explainingFailure {
    keepNativeThreadsAttached()
    logNativeWarnings()
}

/** Binds the native methods of [type]. The generated code calls this instead of `Native.register`, with UniFFI's [name]. */
internal fun registerNatives(type: Class<*>, name: String): Unit = explainingFailure {
    val muslFile = "/${Platform.RESOURCE_PREFIX}/lib$MUSL_LIBRARY.so"
    // A jar that was built from source has one library, under the plain name.
    val hasMuslBuild = isMusl && name == LIBRARY && type.getResource(muslFile) != null
    Native.register(type, if (hasMuslBuild) MUSL_LIBRARY else name)
}

private fun explainingFailure(load: () -> Unit) {
    try {
        load()
    } catch (error: LinkageError) {
        val reason = (error.message ?: "${error.cause}").lineSequence().first()
        if (reason.startsWith(FAILURE)) throw error
        throw UnsatisfiedLinkError("$FAILURE on ${platform()} ($reason). $ADVICE").initCause(error)
    }
}

/** Returns JNA's name for this platform, and on Linux the C library. */
private fun platform(): String = when {
    isMusl -> "${Platform.RESOURCE_PREFIX} with musl"
    Platform.isLinux() -> "${Platform.RESOURCE_PREFIX} with ${glibc()}"
    else -> Platform.RESOURCE_PREFIX
}

/** The version is unknown if JNA's own library didn't load. */
private fun glibc(): String = runCatching {
    "glibc " + NativeLibrary.getProcess().getFunction("gnu_get_libc_version").invokeString(emptyArray(), false)
}.getOrDefault("glibc")
