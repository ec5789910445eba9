// A transit key for Java.

package org.baokit

import kotlin.time.Duration

/** A [Transit] whose calls block. Each batch method returns one result per item, in order. */
public class BlockingTransit internal constructor(private val key: Transit, private val timeout: Duration?) {
    /** Returns a view whose calls throw only unchecked exceptions. */
    public fun unchecked(): UncheckedTransit = UncheckedTransit(this)

    /** Encrypts with the latest version of the key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun encrypt(plaintext: ByteArray): String = blocking { key.encrypt(plaintext, timeout) }

    /** Decrypts a ciphertext. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun decrypt(ciphertext: String): Plaintext = blocking { key.decrypt(ciphertext, timeout) }

    /** Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rewrap(ciphertext: String): String = blocking { key.rewrap(ciphertext, timeout) }

    /** Signs [input]. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun sign(input: ByteArray): String = blocking { key.sign(input, timeout) }

    /** Returns `true` if [signature] is valid for [input]. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun verify(input: ByteArray, signature: String): Boolean = blocking { key.verify(input, signature, timeout) }

    /** Computes the HMAC of [input] with the latest version of the key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun hmac(input: ByteArray): String = blocking { key.hmac(input, timeout) }

    /** Returns `true` if [hmac] is valid for [input], also with an earlier version of the key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun verifyHmac(input: ByteArray, hmac: String): Boolean = blocking { key.verifyHmac(input, hmac, timeout) }

    /** Generates a data key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun dataKey(): DataKey = blocking { key.dataKey(timeout) }

    /** Generates a data key and returns only its ciphertext, for a process that must not see the key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun wrappedDataKey(): String = blocking { key.wrappedDataKey(timeout) }

    /** Encrypts several plaintexts. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun encryptBatch(plaintexts: List<ByteArray>): List<ItemResult<String>> =
        blockingBatch { key.encryptBatch(plaintexts, timeout) }

    /** Decrypts several ciphertexts. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun decryptBatch(ciphertexts: List<String>): List<ItemResult<Plaintext>> =
        blockingBatch { key.decryptBatch(ciphertexts, timeout) }

    /** Re-encrypts several ciphertexts with the latest version of the key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rewrapBatch(ciphertexts: List<String>): List<ItemResult<String>> =
        blockingBatch { key.rewrapBatch(ciphertexts, timeout) }

    /** Signs several inputs. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun signBatch(inputs: List<ByteArray>): List<ItemResult<String>> = blockingBatch { key.signBatch(inputs, timeout) }

    /** Verifies several pairs, each a `Map.entry(input, signature)`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun verifyBatch(pairs: List<Map.Entry<ByteArray, String>>): List<ItemResult<Boolean>> =
        blockingBatch { key.verifyBatch(pairs.map { it.toPair() }, timeout) }

    /** Computes the HMACs of several inputs. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun hmacBatch(inputs: List<ByteArray>): List<ItemResult<String>> = blockingBatch { key.hmacBatch(inputs, timeout) }

    /** Verifies several pairs, each a `Map.entry(input, hmac)`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun verifyHmacBatch(pairs: List<Map.Entry<ByteArray, String>>): List<ItemResult<Boolean>> =
        blockingBatch { key.verifyHmacBatch(pairs.map { it.toPair() }, timeout) }
}
