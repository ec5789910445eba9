// Logs the library's warnings.

package org.baokit

import org.baokit.ffi.WarningHandler
import org.baokit.ffi.setWarningHandler
import java.util.logging.Logger

private val logger = Logger.getLogger("baokit")

internal fun logNativeWarnings() = setWarningHandler(
    object : WarningHandler {
        override fun warn(text: String) = logWarning(text)
    },
)

/** Logs a warning. Prints it to standard error in a shutdown hook, because `java.util.logging` removes its handlers then. */
internal fun logWarning(text: String) {
    logger.warning(text)
    val hasHandler = generateSequence(logger) { it.parent }.any { it.handlers.isNotEmpty() }
    if (!hasHandler && isShuttingDown()) System.err.println("WARNING: baokit: $text")
}

private fun isShuttingDown(): Boolean =
    runCatching { Runtime.getRuntime().removeShutdownHook(Thread.currentThread()) }.exceptionOrNull() is IllegalStateException
