// Captures the library's warnings.

import java.util.concurrent.CopyOnWriteArrayList
import java.util.logging.Handler
import java.util.logging.LogRecord
import java.util.logging.Logger

/** Returns the warnings that are logged while [body] runs. */
suspend fun warningsOf(body: suspend () -> Unit): List<String> {
    val messages = CopyOnWriteArrayList<String>()
    val handler = object : Handler() {
        override fun publish(record: LogRecord) {
            messages += record.message
        }

        override fun flush() = Unit

        override fun close() = Unit
    }
    val logger = Logger.getLogger("baokit")
    logger.addHandler(handler)
    try {
        body()
    } finally {
        logger.removeHandler(handler)
    }
    return messages
}
