// Encryption and signatures with keys that never leave OpenBao.

package org.baokit

import org.baokit.ffi.SignedInput
import kotlin.time.Duration
import org.baokit.ffi.Plaintext as NativePlaintext
import org.baokit.ffi.Transit as NativeTransit

/** Decrypted bytes. Only [expose] returns them; printing shows `[redacted]`. [close] wipes them. */
public class Plaintext internal constructor(private val native: NativePlaintext) : AutoCloseable {
    /** Returns a copy of the bytes. */
    public fun expose(): ByteArray = native.expose()

    /** Wipes the bytes, which can't be exposed afterwards. */
    override fun close(): Unit = native.close()

    /** Compares by identity. To compare the bytes, call [expose]. */
    override fun equals(other: Any?): Boolean = isSameSecret(this, other)

    /** Returns a hash that doesn't depend on the bytes. */
    override fun hashCode(): Int = System.identityHashCode(this)

    /** Returns a placeholder without the bytes. */
    override fun toString(): String = "Plaintext([redacted])"
}

/**
 * A new random key for envelope encryption. [close] wipes it.
 *
 * @property plaintext the key
 * @property ciphertext the key, encrypted with the transit key. Store it; [Transit.decrypt] returns the key again
 */
public class DataKey internal constructor(public val plaintext: Plaintext, public val ciphertext: String) : AutoCloseable {
    /** Closes [plaintext]. */
    override fun close(): Unit = plaintext.close()

    /** Returns a description in which [plaintext] is redacted. */
    override fun toString(): String = "DataKey(plaintext=$plaintext, ciphertext=$ciphertext)"
}

/**
 * A transit key, returned by [Client.transit]. Ciphertexts and signatures are OpenBao's strings, such as `vault:v1:…`.
 *
 * Each batch method returns one result per item, in order, so a bad item doesn't affect the others.
 */
public class Transit internal constructor(private val native: NativeTransit) {
    /** Encrypts with the latest version of the key. */
    public suspend fun encrypt(plaintext: ByteArray, timeout: Duration? = null): String = native.encrypt(plaintext, timeout)

    /** Decrypts. Fails with `REQUEST_REJECTED` if the ciphertext, the associated data or a derived key's context doesn't match. */
    public suspend fun decrypt(ciphertext: String, timeout: Duration? = null): Plaintext =
        Plaintext(native.decrypt(ciphertext, timeout))

    /** Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext. */
    public suspend fun rewrap(ciphertext: String, timeout: Duration? = null): String = native.rewrap(ciphertext, timeout)

    /** Signs [input]. */
    public suspend fun sign(input: ByteArray, timeout: Duration? = null): String = native.sign(input, timeout)

    /** Returns `true` if [signature] is valid for [input]. */
    public suspend fun verify(input: ByteArray, signature: String, timeout: Duration? = null): Boolean =
        native.verify(input, signature, timeout)

    /** Computes the HMAC of [input] with the latest version of the key. */
    public suspend fun hmac(input: ByteArray, timeout: Duration? = null): String = native.hmac(input, timeout)

    /** Returns `true` if [hmac] is valid for [input], also with an earlier version of the key. */
    public suspend fun verifyHmac(input: ByteArray, hmac: String, timeout: Duration? = null): Boolean =
        native.verifyHmac(input, hmac, timeout)

    /** Generates a data key. */
    public suspend fun dataKey(timeout: Duration? = null): DataKey =
        native.dataKey(timeout).let { DataKey(Plaintext(it.plaintext), it.ciphertext) }

    /** Generates a data key and returns only its ciphertext, for a process that must not see the key. */
    public suspend fun wrappedDataKey(timeout: Duration? = null): String = native.wrappedDataKey(timeout)

    /** Encrypts several plaintexts. */
    public suspend fun encryptBatch(plaintexts: List<ByteArray>, timeout: Duration? = null): List<Result<String>> =
        native.encryptBatch(plaintexts, timeout).map { it.toResult() }

    /** Decrypts several ciphertexts. */
    public suspend fun decryptBatch(ciphertexts: List<String>, timeout: Duration? = null): List<Result<Plaintext>> =
        native.decryptBatch(ciphertexts, timeout).map { it.toResult() }

    /** Re-encrypts several ciphertexts with the latest version of the key. */
    public suspend fun rewrapBatch(ciphertexts: List<String>, timeout: Duration? = null): List<Result<String>> =
        native.rewrapBatch(ciphertexts, timeout).map { it.toResult() }

    /** Signs several inputs. */
    public suspend fun signBatch(inputs: List<ByteArray>, timeout: Duration? = null): List<Result<String>> =
        native.signBatch(inputs, timeout).map { it.toResult() }

    /** Verifies several pairs of input and signature. */
    public suspend fun verifyBatch(pairs: List<Pair<ByteArray, String>>, timeout: Duration? = null): List<Result<Boolean>> =
        native.verifyBatch(pairs.map { (input, signature) -> SignedInput(input, signature) }, timeout).map { it.toResult() }

    /** Computes the HMACs of several inputs. */
    public suspend fun hmacBatch(inputs: List<ByteArray>, timeout: Duration? = null): List<Result<String>> =
        native.hmacBatch(inputs, timeout).map { it.toResult() }

    /** Verifies several pairs of input and HMAC. */
    public suspend fun verifyHmacBatch(pairs: List<Pair<ByteArray, String>>, timeout: Duration? = null): List<Result<Boolean>> =
        native.verifyHmacBatch(pairs.map { (input, hmac) -> SignedInput(input, hmac) }, timeout).map { it.toResult() }
}
