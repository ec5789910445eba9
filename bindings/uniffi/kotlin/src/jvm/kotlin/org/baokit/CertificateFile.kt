// Writes a kept certificate to a file. It is in the jar, but not in the AAR.

@file:JvmName("CertificateFiles")

package org.baokit

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.baokit.ffi.localIo
import org.baokit.ffi.threads
import java.io.FileOutputStream
import java.io.IOException
import java.nio.file.Files
import java.nio.file.Path
import java.nio.file.StandardCopyOption.ATOMIC_MOVE
import java.nio.file.attribute.PosixFilePermissions
import kotlin.time.Duration.Companion.seconds

private val RETRY_DELAY = 1.seconds
private val OWNER_ONLY = PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------"))

/**
 * Writes the private key, the certificate and its CA chain to one PEM file, and replaces the file atomically with each new
 * certificate. On Unix, only its owner can read it. [Kept.changes] emits after the file is written.
 *
 * Give a server this path as both its certificate and its key: two separate files can't be replaced together.
 *
 * Fails with `WRONG_TYPE` if the value isn't a certificate, and with `LOCAL_IO` if the first write fails. Later failures are
 * logged and retried.
 */
@Throws(BaokitException::class)
public fun Kept.writePem(path: Path): CertificateFile = CertificateFile(this, path.toAbsolutePath())

/** Like [Kept.writePem]. Java calls it as `CertificateFiles.writePem(kept, path)`. */
@Throws(BaokitException::class)
public fun BlockingKept.writePem(path: Path): CertificateFile = kept.writePem(path)

/** Keeps a certificate file up to date until it or its [Kept] is closed. The file remains. */
public class CertificateFile internal constructor(private val kept: Kept, private val path: Path) : AutoCloseable {
    private var written = write(kept.current())
    private val attempted = MutableStateFlow(written).also { kept.files.add(it) }
    private val updates = CoroutineScope(threads).launch { follow() }

    init {
        updates.invokeOnCompletion {
            attempted.value = ULong.MAX_VALUE
            kept.files.remove(attempted)
        }
    }

    /** Stops the updates, and waits for a write that is in progress. */
    override fun close(): Unit = runBlocking { updates.cancelAndJoin() }

    /** Returns a description with the file's path. */
    override fun toString(): String = "CertificateFile($path)"

    private suspend fun follow() {
        var hasWarned = false
        while (true) {
            val value = kept.nextChange(written) ?: return
            try {
                written = write(value)
                attempted.value = written
                hasWarned = false
            } catch (error: BaokitException) {
                if (!hasWarned) logWarning("${error.message}; the file keeps the previous certificate, and the write is retried")
                hasWarned = true
                attempted.value = value.generation
                delay(RETRY_DELAY)
            }
        }
    }

    /** Writes the value, and returns its generation. */
    private fun write(value: KeptValue): ULong {
        val content = value.value.use(::pem).toByteArray()
        try {
            replace(path, content)
        } catch (error: IOException) {
            throw CallerException(localIo("$path", "$error"))
        } finally {
            content.fill(0)
        }
        return value.generation
    }
}

private fun pem(value: SecretValue): String {
    val chain = (value.expose() as? Map<*, *>)?.get("ca_chain") as? List<*>
    val blocks = listOf(value.exposeField("private_key"), value.exposeField("certificate")) + chain.orEmpty()
    return blocks.joinToString("\n", postfix = "\n")
}

/** Writes a temporary file beside [path], and renames it. */
private fun replace(path: Path, content: ByteArray) {
    val attributes = if ("posix" in path.fileSystem.supportedFileAttributeViews()) arrayOf(OWNER_ONLY) else emptyArray()
    val temporary = Files.createTempFile(path.parent ?: throw IOException("not a file"), "baokit", ".tmp", *attributes)
    try {
        FileOutputStream(temporary.toFile()).use {
            it.write(content)
            it.fd.sync()
        }
        Files.move(temporary, path, ATOMIC_MOVE)
    } finally {
        Files.deleteIfExists(temporary)
    }
}
