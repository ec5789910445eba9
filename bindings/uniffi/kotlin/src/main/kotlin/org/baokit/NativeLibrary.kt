// Loads the native library, and explains a failure.

package org.baokit

import org.baokit.ffi.keepNativeThreadsAttached

private const val ADVICE = "Check that the jar was built for this platform. On a JVM, JNA unpacks libraries into a folder that " +
    "must be writable and allow execution: name one with -Djna.tmpdir, or unpack them in advance and set " +
    "-Djna.boot.library.path and -Djna.library.path. On JDK 24 and later, pass --enable-native-access=ALL-UNNAMED, " +
    "or --enable-native-access=com.sun.jna on the module path"

internal fun loadNativeLibrary() {
    try {
        keepNativeThreadsAttached()
        logNativeWarnings()
    } catch (error: LinkageError) {
        val reason = (error.message ?: "${error.cause}").lineSequence().first()
        throw UnsatisfiedLinkError("baokit can't load its native library ($reason). $ADVICE").initCause(error)
    }
}
