// The client for Java, which can call neither suspend functions nor functions that take unsigned numbers or durations.

package org.baokit

import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.runInterruptible
import java.util.concurrent.Callable
import java.util.concurrent.TimeUnit
import java.util.function.Consumer
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds
import kotlin.time.toDuration
import kotlin.time.toDurationUnit

/**
 * A [Client] whose calls block, for Java. Threads may share it. Interrupting a thread aborts its request, though a write that was
 * already sent may still apply.
 *
 * Create one with [fromEnv], or with [Client.builder] and [ClientBuilder.buildBlocking].
 */
public class BlockingClient private constructor(@get:JvmSynthetic internal val client: Client, private val timeout: Duration?) :
    AutoCloseable {
    /** Wraps a client that Kotlin code created. Closing either closes both. */
    public constructor(client: Client) : this(client, null)

    /** Returns a view of this client whose calls have another deadline. Closing either closes both. */
    public fun withTimeout(timeout: Long, unit: TimeUnit): BlockingClient =
        BlockingClient(client, timeout.toDuration(unit.toDurationUnit()))

    /** Returns a view whose calls throw only unchecked exceptions, for lambdas and streams. Closing either closes both. */
    public fun unchecked(): UncheckedClient = UncheckedClient(this)

    /**
     * Reads a secret, or one key of it if the URI names one. To read one version, put it in the URI, as in
     * `openbao+kv2://secret/app?version=1`.
     */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun read(uri: String): Secret = read(uri, minVersion = 0, strong = false)

    /**
     * Reads like the other overload. With [strong], the leader proves that the result is current. See [Client.read].
     *
     * [minVersion] is a lower bound, as in [readAtLeast], and 0 sets none. To read one version, put `?version=` in the URI.
     */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun read(uri: String, minVersion: Long, strong: Boolean): Secret =
        blocking { client.read(uri, version(minVersion), timeout, strong) }

    /**
     * Reads the latest version of a secret, or one key of it, and fails with `STALE_READ` if that is older than [minVersion].
     * Pass the version from a write or a watch, so that no cache or lagging node returns an older one.
     *
     * To read one version, call [read] with `?version=` in the URI.
     */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun readAtLeast(uri: String, minVersion: Long): Secret = read(uri, minVersion, strong = false)

    /** Reads several secrets or keys concurrently, with one request per secret. Returns one result per URI, in order. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun readMany(uris: List<String>): List<ItemResult<Secret>> = blockingBatch { client.readMany(uris, timeout) }

    /** Reads a URI from a setting. After `optional:`, returns null if the secret, version or key is missing, deleted or null. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun readReference(reference: String): Secret? = blocking { client.readReference(reference, timeout) }

    /** Writes a new version. With a #key, [value] replaces that key; without one, it is the whole secret, a map. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun write(uri: String, value: Any?): Results.Change =
        blocking { Results.Change(client.write(uri, value, timeout = timeout)) }

    /** Writes only if the secret's latest version is [cas], where 0 means never written. Otherwise fails with `CAS_CONFLICT`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun write(uri: String, value: Any?, cas: Long): Results.Change =
        blocking { Results.Change(client.write(uri, value, unsigned(cas, "INVALID_VERSION"), timeout)) }

    /** Merges [changes] into the latest version. Null removes a key. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun patch(uri: String, changes: Any?): Results.Change =
        blocking { Results.Change(client.patch(uri, changes, timeout = timeout)) }

    /** Patches only if the secret's latest version is [cas]. Otherwise fails with `CAS_CONFLICT`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun patch(uri: String, changes: Any?, cas: Long): Results.Change =
        blocking { Results.Change(client.patch(uri, changes, unsigned(cas, "INVALID_VERSION"), timeout)) }

    /**
     * Replaces a value, or fails with `CAS_CONFLICT` after a concurrent write. The value must exist and keep its shape.
     */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rotate(uri: String, value: Any?): Results.Change =
        blocking { Results.Change(client.rotate(uri, value, timeout = timeout)) }

    /**
     * Replaces a value. If [mustExist] is `false`, it also creates a missing key or secret, and accepts any shape. Through a
     * Secrets API, `true` fails with `NOT_SUPPORTED`.
     */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rotate(uri: String, value: Any?, mustExist: Boolean): Results.Change =
        blocking { Results.Change(client.rotate(uri, value, mustExist, timeout)) }

    /**
     * Prepares a rotation to [value], or to 32 random letters and digits. [operationId] resumes an earlier one. For another
     * length, use [generatedRotation]. The old value must exist and keep its shape, unless [mustExist] is `false`.
     */
    @JvmOverloads
    @Throws(BaokitException::class)
    public fun rotation(value: Any? = null, operationId: String? = null, mustExist: Boolean = true): Rotation =
        client.rotation(value, mustExist = mustExist, operationId = operationId)

    /** Prepares a rotation to [length] random letters and digits. */
    @Throws(BaokitException::class)
    public fun generatedRotation(length: Int): Rotation = generatedRotation(length, null, null)

    /**
     * Prepares a rotation to [length] random characters of [alphabet], or to letters and digits if that is null.
     * [operationId] resumes an earlier rotation, unless it is null. The old value must exist, unless [mustExist] is `false`.
     */
    @JvmOverloads
    @Throws(BaokitException::class)
    public fun generatedRotation(length: Int, alphabet: String?, operationId: String?, mustExist: Boolean = true): Rotation =
        client.rotation(null, unsignedInt(length.toLong()), alphabet, mustExist, operationId)

    /** Executes a rotation. It creates exactly one new version, however often it is interrupted and resumed. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rotateWith(uri: String, rotation: Rotation): Results.Rotated =
        blocking { Results.Rotated(client.rotateWith(uri, rotation, timeout)) }

    /** Executes a rotation that also changes an external system. See [Client.rotateApplied]. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rotateApplied(uri: String, rotation: Rotation, steps: BlockingRotationSteps): Results.Rotated =
        blocking { Results.Rotated(client.rotateApplied(uri, rotation, suspending(steps), timeout)) }

    /** Lists the rotated secrets and keys under [prefix], with their age and state. It reads no value. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun rotationStatus(prefix: String): List<Results.RotationStatus> =
        blocking { client.rotationStatus(prefix, timeout).map { Results.RotationStatus(it) } }

    /** Soft-deletes the latest version, or the one selected by `?version=`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun delete(uri: String): Unit = blocking { client.delete(uri, timeout) }

    /** Restores soft-deleted versions. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun undelete(uri: String, vararg versions: Long): Unit =
        blocking { client.undelete(uri, versions.map(::version), timeout) }

    /** Permanently destroys the data of the given versions. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun destroy(uri: String, vararg versions: Long): Unit =
        blocking { client.destroy(uri, versions.map(::version), timeout) }

    /** Lists the versions of a secret, oldest first, without their data. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun versions(uri: String): Results.Versions =
        blocking { Results.Versions(client.versions(uri, timeout)) }

    /** Reads the versions and the settings of a secret. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun metadata(uri: String): Results.Metadata =
        blocking { Results.Metadata(client.metadata(uri, timeout)) }

    /** Sets the `owner` key of a secret's `custom_metadata`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun setOwner(uri: String, owner: String): Unit = blocking { client.setOwner(uri, owner, timeout) }

    /** Lists the names in a folder, such as `openbao+kv2://secret/app/`. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun list(prefix: String): Results.Names = blocking { Results.Names(client.list(prefix, timeout)) }

    /** Finds the secrets under [prefix] whose path or owner contains [text], ignoring case. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun search(prefix: String, text: String): Results.Search =
        blocking { Results.Search(client.search(prefix, text, timeout)) }

    /** Copies the latest version, or [allVersions]. Without [overwrite], fails with `CAS_CONFLICT` if [toUri] was ever written. */
    @JvmOverloads
    @Throws(BaokitException::class, InterruptedException::class)
    public fun copy(fromUri: String, toUri: String, overwrite: Boolean = false, allVersions: Boolean = false): Results.Copied =
        blocking { Results.Copied(client.copy(fromUri, toUri, overwrite, allVersions, timeout)) }

    /** Copies like [copy], then soft-deletes the copied versions. A new destination also gets the metadata. */
    @JvmOverloads
    @Throws(BaokitException::class, InterruptedException::class)
    public fun move(fromUri: String, toUri: String, overwrite: Boolean = false, allVersions: Boolean = false): Results.Copied =
        blocking { Results.Copied(client.move(fromUri, toUri, overwrite, allVersions, timeout)) }

    /** Passes the latest version and then each change to [listener], until the thread is interrupted. No deadline applies. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun watch(uri: String, everySeconds: Long, listener: Consumer<Results.Watched>): Unit = runBlocking {
        client.watch(uri, unsigned(everySeconds, "INVALID_VALUE")).collect { listener.accept(Results.Watched(it)) }
    }

    /** Obtains a database credential or a KVv2 secret, and keeps it valid in the background. See [Client.keep]. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun keep(uri: String): BlockingKept = blocking { BlockingKept(client.keep(uri, timeout)) }

    /** Issues a certificate like [issue], and replaces it in the background at two thirds of its lifetime. */
    @JvmOverloads
    @Throws(BaokitException::class, InterruptedException::class)
    public fun keep(
        uri: String,
        commonName: String,
        altNames: List<String> = emptyList(),
        ipSans: List<String> = emptyList(),
        uriSans: List<String> = emptyList(),
        ttlSeconds: Long? = null,
    ): BlockingKept =
        blocking { BlockingKept(client.keep(uri, commonName, altNames, ipSans, uriSans, ttlSeconds?.seconds, timeout)) }

    /** Creates a database user, or reads a static role. [keep] also renews and replaces it. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun lease(uri: String): Results.Leased = blocking { Results.Leased(client.lease(uri, timeout)) }

    /** Renews a lease of the role [uri] for [incrementSeconds] from now, by default the role's TTL. */
    @JvmOverloads
    @Throws(BaokitException::class, InterruptedException::class)
    public fun renewLease(uri: String, leaseId: String, incrementSeconds: Long? = null): Results.Lease =
        blocking { Results.Lease(client.renewLease(uri, leaseId, incrementSeconds?.seconds, timeout)) }

    /** Revokes a lease of the role [uri], which drops its database user. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun revokeLease(uri: String, leaseId: String): Unit = blocking { client.revokeLease(uri, leaseId, timeout) }

    /** Issues a certificate with a new private key from a PKI role. */
    @JvmOverloads
    @Throws(BaokitException::class, InterruptedException::class)
    public fun issue(
        uri: String,
        commonName: String,
        altNames: List<String> = emptyList(),
        ipSans: List<String> = emptyList(),
        uriSans: List<String> = emptyList(),
        ttlSeconds: Long? = null,
    ): Results.Certificate = blocking {
        Results.Certificate(client.issue(uri, commonName, altNames, ipSans, uriSans, ttlSeconds?.seconds, timeout))
    }

    /** Returns the transit key at [uri]. Sends no request. */
    @Throws(BaokitException::class)
    public fun transit(uri: String): BlockingTransit = transit(uri, context = null, associatedData = null)

    /**
     * Returns the transit key at [uri], with the options of [Client.transit]. Pass both [context] and [associatedData], even if
     * one is null: they are easy to confuse, and a key that isn't derived ignores the context.
     */
    @JvmOverloads
    @Throws(BaokitException::class)
    public fun transit(
        uri: String,
        context: ByteArray?,
        associatedData: ByteArray?,
        hashAlgorithm: String? = null,
        signatureAlgorithm: String? = null,
    ): BlockingTransit = BlockingTransit(client.transit(uri, context, associatedData, hashAlgorithm, signatureAlgorithm), timeout)

    /** Like the other overloads, with the length of a data key, and a context for each item of a batch. */
    @Throws(BaokitException::class)
    public fun transit(
        uri: String,
        context: ByteArray?,
        associatedData: ByteArray?,
        hashAlgorithm: String?,
        signatureAlgorithm: String?,
        bits: Int?,
        contexts: List<ByteArray>?,
    ): BlockingTransit =
        BlockingTransit(client.transit(uri, context, associatedData, hashAlgorithm, signatureAlgorithm, bits, contexts), timeout)

    /** Consumes a wrapping token, such as that of an [approval][BaokitException.approval], and returns the wrapped response. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun unwrap(token: SecretValue): SecretValue = blocking { client.sys().use { it.unwrap(token, timeout) } }

    /** Sends a request to any endpoint and returns the JSON response. */
    @JvmOverloads
    @Throws(BaokitException::class, InterruptedException::class)
    public fun request(method: String, path: String, body: Any? = null): SecretValue =
        blocking { client.request(method, path, body, timeout) }

    /** Sends any request, with the failover, retries, deadline and redaction of the other calls. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun send(request: ApiRequest): ApiResponse = blocking { request.sendWith(client, timeout) }

    /** Returns the KVv2 engine at [mount]. It takes paths instead of URIs, and the allowed mounts don't limit it. */
    public fun kv2(mount: String): BlockingKv2 = BlockingKv2(client.kv2(mount), timeout)

    /** Returns the administrative operations: node status, unsealing, Raft, mounts, policies and AppRole. */
    public fun sys(): BlockingSys = BlockingSys(client.sys(), timeout)

    /** Looks up the client's own token. This takes one use from a token with limited uses. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun lookupSelf(): Results.TokenInfo = blocking { Results.TokenInfo(client.lookupSelf(timeout)) }

    /** Renews the client's own token for the TTL that OpenBao chooses. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun renewSelf(): Results.Renewal = blocking { Results.Renewal(client.renewSelf(null, timeout)) }

    /** Renews the client's own token for [incrementSeconds] from now. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun renewSelf(incrementSeconds: Long): Results.Renewal =
        blocking { Results.Renewal(client.renewSelf(unsigned(incrementSeconds, "INVALID_VALUE"), timeout)) }

    /** Revokes the client's own token, and closes the client. */
    @Throws(BaokitException::class, InterruptedException::class)
    public fun revokeSelf(): Unit = blocking { client.revokeSelf(timeout) }

    /** Reports the operations and attempts of this client and its views to [observer] from now on. See [Client.observe]. */
    @Throws(BaokitException::class)
    public fun observe(observer: ClientObserver): Unit = client.observe(observer)

    /** Returns the client's counters, and how long its token and kept credentials remain valid. Sends no request. */
    public fun stats(): Results.Stats = Results.Stats(client.stats())

    /** Returns the client's settings, without the credential. */
    public fun getSettings(): Map<String, Any?> = client.settings

    /** Wipes the token and credential. Later calls fail with `CLIENT_CLOSED`. */
    override fun close(): Unit = client.close()

    /** Returns a description with the addresses of the nodes. */
    override fun toString(): String = "Blocking$client"

    /** Creates clients. */
    public companion object {
        /** Creates a client from environment variables such as `OPENBAO_URL`. See [Client.fromEnv]. */
        @JvmStatic
        @JvmOverloads
        @Throws(BaokitException::class)
        public fun fromEnv(
            env: Map<String, String> = System.getenv(),
            transport: Transport? = null,
            revokeOnClose: Boolean = false,
        ): BlockingClient = BlockingClient(Client.fromEnv(env, revokeOnClose = revokeOnClose, transport = transport))

        /** Creates a client that calls a Secrets API. [accessToken] may block. See [Client.viaSecretsApi]. */
        @JvmStatic
        @JvmOverloads
        @Throws(BaokitException::class)
        public fun viaSecretsApi(
            url: String,
            accessToken: Callable<String>,
            dpopSigner: DpopSigner? = null,
            transport: Transport? = null,
            options: Map<String, String> = emptyMap(),
        ): BlockingClient = BlockingClient(
            Client.viaSecretsApi(url, dpopSigner, transport, options = options) { runInterruptible { accessToken.call() } },
        )
    }
}

private fun version(number: Long): ULong = unsigned(number, "INVALID_VERSION")
