// The client: the generated half with Kotlin's own values, errors and AutoCloseable.

package org.baokit

import kotlin.time.Duration
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.runBlocking
import org.baokit.ffi.CertificateRequest
import org.baokit.ffi.Client as NativeClient
import org.baokit.ffi.SendArguments
import org.baokit.ffi.TransitArguments
import org.baokit.ffi.UriRead
import org.baokit.ffi.buildClient

/** An error code, with what it means for the caller. */
public typealias CodeInfo = org.baokit.ffi.CodeInfo

/** All error codes. */
public fun codes(): List<CodeInfo> = org.baokit.ffi.codes()

private const val DEFAULT_PROVIDER = "openbao+kv2"

/**
 * A client of one OpenBao cluster. Threads and coroutines may share it. A cancelled coroutine ends its request.
 *
 * `timeout` is the deadline of one call, including log-in, waits and retries. Without it, the client's own deadline applies.
 *
 * A value to write is a string, boolean, number, list, map with strings as keys, or null.
 */
public class Client private constructor(private val native: NativeClient, private val revokes: Boolean, transport: Transport?) : AutoCloseable {
    /**
     * Makes a client with these settings; the others have their defaults. It sends nothing: the first call logs in.
     *
     * [builder] takes every setting.
     *
     * @param timeout the deadline of a whole operation, in seconds; 30 by default
     * @param renewalThreshold how long before it expires a token is renewed, in seconds; 600 by default
     * @param caPath a file with a private CA, or a folder of such files
     * @param tlsServerName the name in the nodes' certificates, if it isn't the URL's host
     * @param proxy the HTTP proxy to use
     * @param authMethod how to log in: `approle`, `cert`, `jwt`, `kubernetes`, `token`, `userpass`, or `none` if an agent adds the
     *   token
     * @param authRole the role for `cert`, `jwt` and `kubernetes`; with [wrappedSecretId], the role that it was made for
     * @param authMount the mount of the log-in method, if it isn't the default one
     * @param authNamespace the namespace of the log-in, if it isn't the client's
     * @param tokenFile a file with the JWT for `jwt` and `kubernetes`, else with a token that an agent renews
     * @param idToken the JWT for `jwt` and `kubernetes`
     * @param revokeOnClose whether [close] revokes a token from a log-in, and waits for that
     * @param username a user's name, for a log-in with [password]
     * @param wrappedSecretId the wrapping token of the secret id, for a log-in with [roleId]
     * @param cacheTtl how many seconds a secret is cached
     * @param cacheStaleIfError how many seconds longer it is served while no node serves
     * @param inline whether the credential is sent with every request, so that the server stores no token
     * @param tokenFrom returns the token, such as one that another store of secrets keeps. It is called at the first operation, and
     *   again when a server doesn't know the token any more. An exception that it throws is the `cause` of the call's error
     * @param transport sends the requests, and owns the TLS and proxy settings. The default is the Rust transport, or an
     *   [OkHttpTransport] on Android
     * @param keepTokenAlive whether the token is renewed in the background, so that it doesn't expire while the client is idle
     * @param consistency `leader`, the default, reads the completed changes of all clients; `session` lets standbys serve reads
     */
    public constructor(
        url: String? = null,
        urls: List<String>? = null,
        token: String? = null,
        roleId: String? = null,
        secretId: String? = null,
        namespace: String? = null,
        caPem: String? = null,
        clientCertificatePem: String? = null,
        clientKeyPem: String? = null,
        verifyTls: Boolean? = null,
        timeout: Double? = null,
        renewalThreshold: Double? = null,
        poolSize: UInt? = null,
        maxConcurrent: UInt? = null,
        tenantId: String? = null,
        allowedMounts: List<String>? = null,
        acceptLegacy: Boolean? = null,
        provider: String = DEFAULT_PROVIDER,
        caPath: String? = null,
        tlsServerName: String? = null,
        proxy: String? = null,
        authMethod: String? = null,
        authRole: String? = null,
        authMount: String? = null,
        authNamespace: String? = null,
        tokenFile: String? = null,
        idToken: String? = null,
        revokeOnClose: Boolean = false,
        username: String? = null,
        password: String? = null,
        wrappedSecretId: String? = null,
        inline: Boolean? = null,
        tokenFrom: (suspend () -> String)? = null,
        cacheTtl: Double? = null,
        cacheStaleIfError: Double? = null,
        transport: Transport? = null,
        keepTokenAlive: Boolean? = null,
        consistency: String? = null,
    ) : this(
        withTransport(transport) { nativeTransport ->
            val options = options(
                "url" to url, "urls" to urls?.map(::settingText), "token" to token, "role_id" to roleId, "secret_id" to secretId,
                "namespace" to namespace, "ca_pem" to caPem, "client_certificate_pem" to clientCertificatePem,
                "client_key_pem" to clientKeyPem, "verify_tls" to verifyTls, "timeout" to timeout,
                "renewal_threshold" to renewalThreshold, "pool_size" to poolSize, "max_concurrent" to maxConcurrent,
                "tenant_id" to tenantId, "allowed_mounts" to allowedMounts?.map(::settingText), "accept_legacy" to acceptLegacy,
                "provider" to provider, "ca_path" to caPath, "tls_server_name" to tlsServerName, "proxy" to proxy,
                "auth_method" to authMethod, "auth_role" to authRole, "auth_mount" to authMount, "auth_namespace" to authNamespace,
                "token_file" to tokenFile, "id_token" to idToken, "username" to username, "password" to password,
                "wrapped_secret_id" to wrappedSecretId, "inline" to inline, "cache_ttl" to cacheTtl,
                "cache_stale_if_error" to cacheStaleIfError, "keep_token_alive" to keepTokenAlive, "consistency" to consistency,
            )
            buildClient(options, emptyMap(), tokenFrom?.let(::tokenSource), loginFrom = null, jwtFrom = null, nativeTransport)
        },
        revokeOnClose,
        transport,
    )

    /** The client's settings, without the credential. */
    public val settings: Map<String, Any?> = describe(native.settings())

    init {
        if (transport == null && org.baokit.ffi.hasRustTransport()) warnOfIgnoredJvmSettings(settings)
    }

    /**
     * Reads a secret, or one key of it if the URI has a fragment such as `#token`.
     *
     * With [minVersion], its newest version is that one or a later one: so you see what another program wrote. If there is no
     * such version, it fails with `STALE_READ`.
     *
     * With [strong], the leader proves that the result is current, which takes a second request and a Raft write.
     */
    public suspend fun read(uri: String, minVersion: ULong? = null, timeout: Duration? = null, strong: Boolean = false): Secret =
        Secret(native.readDetailed(UriRead(uriText(uri), minVersion, timeout, strong)))

    /** Reads several secrets or keys concurrently, with one request per secret. Returns one result per URI, in order. */
    public suspend fun readMany(uris: List<String>, timeout: Duration? = null): List<Result<Secret>> =
        native.readMany(uris.map(::uriText), timeout).map { it.toResult() }

    @JvmSynthetic
    internal suspend fun readReference(reference: String, timeout: Duration?): Secret? =
        org.baokit.ffi.readReference(native, uriText(reference), timeout)?.let { Secret(it) }

    /**
     * Writes a new version. With a fragment, [value] replaces that key; without one, it is the whole secret, a map.
     *
     * With [cas], it fails with `CAS_CONFLICT` unless that is the secret's latest version. 0 means never written.
     */
    public suspend fun write(uri: String, value: Any?, cas: ULong? = null, timeout: Duration? = null): Change =
        native.write(uriText(uri), toValue(value), cas, timeout)

    /**
     * Replaces a value. Fails with `CAS_CONFLICT` if another writer changed the secret meanwhile.
     *
     * The value must exist and keep its shape, unless [mustExist] is `false`.
     */
    public suspend fun rotate(uri: String, value: Any?, mustExist: Boolean? = null, timeout: Duration? = null): Change =
        native.rotate(uriText(uri), toValue(value), mustExist, timeout)

    /**
     * Prepares a rotation that any process can finish, for [rotateWith].
     *
     * @param value the new value; without it, a text is generated
     * @param length the number of characters of a generated text
     * @param alphabet the characters to choose from; letters and digits by default
     * @param mustExist `false` lets the rotation create a missing key or secret, and change its shape
     * @param operationId resumes the rotation that has this id; say again what it rotates to
     * @param ifOlderThan runs the rotation only if the last one has 99 % of this age, so that any number of processes can call it
     *   from a timer. Otherwise, its result has `oldVersion == newVersion`
     */
    public fun rotation(
        value: Any? = null,
        length: UInt = 32U,
        alphabet: String? = null,
        mustExist: Boolean? = null,
        operationId: String? = null,
        ifOlderThan: Duration? = null,
    ): Rotation {
        val given = value?.let { toValue(it) }
        val (characters, id) = listOf(alphabet, operationId).map { text -> text?.let { wellFormed(it, "INVALID_VALUE") } }
        return Rotation(translated { native.rotation(given, length, characters, mustExist, id, ifOlderThan) })
    }

    /** Carries a rotation out. It makes exactly one new version, however often it is cut off and resumed. */
    public suspend fun rotateWith(uri: String, rotation: Rotation = rotation(), timeout: Duration? = null): Rotated =
        native.rotateWith(uriText(uri), rotation.native, timeout)

    /**
     * Runs a rotation that also changes an external system. The secret is written only after [steps] have applied and tested
     * the new value. If a step throws, the change is undone, and the call fails with `ROTATION_FAILED` and that `cause`.
     */
    public suspend fun rotateApplied(uri: String, rotation: Rotation, steps: RotationSteps, timeout: Duration? = null): Rotated =
        native.rotateApplied(uriText(uri), rotation.native, nativeSteps(steps), timeout, nativeCreate(steps))

    /** Lists the rotated secrets and keys under [prefix], with their age and state. It reads no value. */
    public suspend fun rotationStatus(prefix: String, timeout: Duration? = null): List<RotationStatus> =
        native.rotationStatus(uriText(prefix), timeout)

    /**
     * Merges [changes] into the newest version: null removes a key, and a key that isn't named stays.
     *
     * With [cas], such as the version that a form shows, it fails with `CAS_CONFLICT` unless that is the secret's latest version.
     */
    public suspend fun patch(uri: String, changes: Any?, cas: ULong? = null, timeout: Duration? = null): Change =
        native.patch(uriText(uri), toValue(changes), cas, timeout)

    /** Deletes the newest version, or the one that `?version=` names. It can be undeleted. */
    public suspend fun delete(uri: String, timeout: Duration? = null): Unit = native.delete(uriText(uri), timeout)

    /** Makes the data of deleted versions readable again. */
    public suspend fun undelete(uri: String, versions: List<ULong>, timeout: Duration? = null): Unit =
        native.undelete(uriText(uri), versions, timeout)

    /** Destroys the data of these versions for good. */
    public suspend fun destroy(uri: String, versions: List<ULong>, timeout: Duration? = null): Unit =
        native.destroy(uriText(uri), versions, timeout)

    /** Lists the versions of a secret, oldest first, without their data. */
    public suspend fun versions(uri: String, timeout: Duration? = null): Versions = native.versions(uriText(uri), timeout)

    /** Reads the versions and the settings of a secret. */
    public suspend fun metadata(uri: String, timeout: Duration? = null): Metadata = native.metadata(uriText(uri), timeout)

    /** Sets the owner of a secret: `owner` in its `custom_metadata`. */
    public suspend fun setOwner(uri: String, owner: String, timeout: Duration? = null): Unit =
        native.setOwner(uriText(uri), wellFormed(owner, "INVALID_VALUE"), timeout)

    /** Lists the names in a folder, such as `openbao+kv2://secret/app/`. [timeout] applies to each page of names. */
    public suspend fun list(prefix: String, timeout: Duration? = null): Names = native.list(uriText(prefix), timeout)

    /**
     * Finds the secrets below a prefix that have [text] in their path or as a part of their owner, in upper or lower case.
     * An empty text finds all.
     */
    public suspend fun search(prefix: String, text: String, timeout: Duration? = null): Search =
        native.search(uriText(prefix), wellFormed(text, "INVALID_VALUE"), timeout)

    /**
     * Copies the newest version to another URI, or with [allVersions] all that can be read. Without [overwrite], it fails with
     * `CAS_CONFLICT` if anything was ever written to [toUri].
     */
    public suspend fun copy(
        fromUri: String,
        toUri: String,
        overwrite: Boolean = false,
        allVersions: Boolean = false,
        timeout: Duration? = null,
    ): Copied = native.copy(uriText(fromUri), uriText(toUri), overwrite, allVersions, timeout)

    /** Copies like [copy], and then deletes the versions that were copied. A new destination also gets the metadata. */
    public suspend fun move(
        fromUri: String,
        toUri: String,
        overwrite: Boolean = false,
        allVersions: Boolean = false,
        timeout: Duration? = null,
    ): Copied = native.move(uriText(fromUri), uriText(toUri), overwrite, allVersions, timeout)

    /**
     * The changes of a secret as they come: the newest version at first, then each new one, and its deletion. It looks every
     * 30 seconds, or [every] so many, and goes on waiting while no node answers.
     */
    public fun watch(uri: String, every: ULong? = null): Flow<Watched> =
        flow {
            translated { native.watch(uriText(uri), every) }.use { watch -> while (true) emit(watch.next()) }
        }

    /**
     * Obtains a database credential, such as `openbao+database://database/app`, or a KVv2 secret, and keeps it valid in the
     * background. All handles for one URI share one credential.
     */
    public suspend fun keep(uri: String, timeout: Duration? = null): Kept = Kept(native.keep(uriText(uri), null, timeout), uri, this)

    /** Issues a certificate like [issue], and replaces it in the background at two thirds of its lifetime. */
    public suspend fun keep(
        uri: String,
        commonName: String,
        altNames: List<String> = emptyList(),
        ipSans: List<String> = emptyList(),
        uriSans: List<String> = emptyList(),
        ttl: Duration? = null,
        timeout: Duration? = null,
    ): Kept = Kept(native.keep(uriText(uri), CertificateRequest(commonName, altNames, ipSans, uriSans, ttl), timeout), uri, this)

    /** Creates a database user, or reads a static role. [keep] also renews and replaces it. */
    public suspend fun lease(uri: String, timeout: Duration? = null): Leased = native.lease(uriText(uri), timeout)

    /** Renews a lease of the role [uri] for [increment] from now, by default the role's TTL. */
    public suspend fun renewLease(uri: String, leaseId: String, increment: Duration? = null, timeout: Duration? = null): Lease =
        native.renewLease(uriText(uri), leaseId, increment, timeout)

    /** Revokes a lease of the role [uri], which drops its database user. */
    public suspend fun revokeLease(uri: String, leaseId: String, timeout: Duration? = null): Unit =
        native.revokeLease(uriText(uri), leaseId, timeout)

    /** Issues a certificate with a new private key from a PKI role, such as `openbao+pki://pki/web`. */
    public suspend fun issue(
        uri: String,
        commonName: String,
        altNames: List<String> = emptyList(),
        ipSans: List<String> = emptyList(),
        uriSans: List<String> = emptyList(),
        ttl: Duration? = null,
        timeout: Duration? = null,
    ): Certificate = native.issue(uriText(uri), CertificateRequest(commonName, altNames, ipSans, uriSans, ttl), timeout)

    /**
     * Returns the transit key at [uri], such as `openbao+transit://transit/orders`. Sends no request. An option that doesn't
     * apply to an operation makes it fail with `INVALID_VALUE`.
     *
     * @param context the context from which a derived key is computed, such as a tenant's ID. OpenBao ignores it if the key
     *   isn't derived
     * @param associatedData data that is authenticated but not encrypted. It binds a ciphertext to its owner with any AEAD key
     * @param hashAlgorithm the hash function for signatures and HMACs; `sha2-256` by default
     * @param signatureAlgorithm the padding of RSA signatures: `pss`, the default, or `pkcs1v15`
     * @param bits the length of a data key: 128, 256, the default, or 512
     * @param contexts a context for each item of a batch, in order
     */
    public fun transit(
        uri: String,
        context: ByteArray? = null,
        associatedData: ByteArray? = null,
        hashAlgorithm: String? = null,
        signatureAlgorithm: String? = null,
        bits: Int? = null,
        contexts: List<ByteArray>? = null,
    ): Transit = translated {
        val arguments = TransitArguments(context, associatedData, hashAlgorithm, signatureAlgorithm, bits?.toUInt(), contexts)
        Transit(native.transitWith(uriText(uri), arguments))
    }

    /** The KVv2 engine at a mount. It takes paths instead of URIs, and the tenant's allowed mounts don't limit it. */
    public fun kv2(mount: String): Kv2 = Kv2(native.kv2(pathText(mount)))

    /** The operations for operators: the state of the nodes, unsealing, Raft, mounts, policies and AppRole. */
    public fun sys(): Sys = native.sys()

    /** Parses a prefix and checks that the tenant may use its mount. Sends nothing. */
    public fun admitPrefix(uri: String): SecretPrefix =
        translated { native.admitPrefix(uriText(uri)) }.use(::SecretPrefix)

    /** Sends a request to any end point, and returns the JSON answer. */
    public suspend fun request(method: String, path: String, body: Any? = null, timeout: Duration? = null): SecretValue {
        val named = wellFormed(method, "NOT_SUPPORTED")
        return SecretValue(native.request(named, pathText(path), body?.let { toValue(it) }, timeout))
    }

    /**
     * Sends any request, with the failover, retries, deadline and redaction of the other calls.
     *
     * @param body a JSON value, or a [ByteArray] with the header `Content-Type`
     * @param token replaces the client's token; an empty one sends none, as for a log-in
     * @param namespace replaces the client's namespace; an empty one is the root namespace
     * @param checked false returns error statuses instead of throwing
     */
    public suspend fun send(
        method: String,
        path: String,
        query: Map<String, String> = emptyMap(),
        headers: Map<String, String> = emptyMap(),
        body: Any? = null,
        token: String? = null,
        namespace: String? = null,
        checked: Boolean = true,
        timeout: Duration? = null,
    ): ApiResponse {
        val bytes = body as? ByteArray
        val document = if (bytes == null) body?.let { toValue(it) } else null
        val arguments =
            SendArguments(
                wellFormed(method, "NOT_SUPPORTED"), pathText(path), texts(query), texts(headers), document, bytes,
                token?.let(::settingText), namespace?.let(::settingText), checked,
            )
        return ApiResponse(native.sendWith(arguments, timeout))
    }

    /** Looks up the client's own token. This takes one use from a token with limited uses. */
    public suspend fun lookupSelf(timeout: Duration? = null): TokenInfo = native.lookupSelf(timeout)

    /** Renews the client's own token. [increment] is its new time to live in seconds; without it, OpenBao decides. */
    public suspend fun renewSelf(increment: ULong? = null, timeout: Duration? = null): Renewal = native.renewSelf(increment, timeout)

    /** Revokes the client's own token, and closes the client. */
    public suspend fun revokeSelf(timeout: Duration? = null): Unit = native.revokeSelf(timeout)

    /**
     * Reports this client's operations and attempts to [observer] from now on. Fails with `INVALID_VALUE` if the client already has
     * one. The native library holds the observer, so a strong reference from it to the client keeps both in memory.
     */
    public fun observe(observer: ClientObserver): Unit = translated { native.observe(ObserverBridge(observer), observer.includePaths) }

    /** Returns the client's counters, and how long its token and kept credentials remain valid. Sends no request. */
    public fun stats(): Stats = native.stats()

    /**
     * Wipes token and credential. Calls under way send nothing more, and later calls fail with `CLIENT_CLOSED`.
     *
     * With `revokeOnClose`, it first revokes a token from a log-in; a token that was given stays valid. If that fails, it
     * logs a warning.
     */
    override fun close() {
        try {
            if (revokes) runBlocking { native.logOut() }
        } catch (error: BaokitException) {
            logWarning("could not revoke the token, which stays valid until it expires: ${error.message}")
        } finally {
            native.end()
        }
    }

    override fun toString(): String = "Client(nodes=${settings["nodes"]})"

    public companion object {
        init {
            loadNativeLibrary()
        }

        /** Returns a builder that takes any setting by name, and the token, login and JWT functions. */
        @JvmStatic
        public fun builder(): ClientBuilder = ClientBuilder()

        @JvmSynthetic
        internal fun wrap(native: NativeClient, revokes: Boolean, transport: Transport?): Client = Client(native, revokes, transport)

        /**
         * Makes a client with the settings of an environment: `OPENBAO_URL`, `OPENBAO_TOKEN` and others. With [revokeOnClose],
         * [close] revokes a token from a log-in. [tokenFrom] returns the token, and replaces the environment's log-in.
         * [transport] sends the requests, instead of the default transport.
         */
        public fun fromEnv(
            env: Map<String, String> = System.getenv(),
            provider: String = DEFAULT_PROVIDER,
            revokeOnClose: Boolean = false,
            transport: Transport? = null,
            tokenFrom: (suspend () -> String)? = null,
        ): Client {
            val source = tokenFrom?.let(::tokenSource)
            val native = withTransport(transport) { NativeClient.fromEnv(settings(env), settingText(provider), source, it) }
            return Client(native, revokeOnClose, transport)
        }

        /**
         * Creates a client that calls a Secrets API instead of OpenBao, so that the application needs no cluster credential.
         * Operations that the Secrets API doesn't offer fail with `NOT_SUPPORTED`.
         *
         * @param dpopSigner the key that the access tokens are bound to, if any
         * @param transport sends the requests. The default is the Rust transport, or an [OkHttpTransport] on Android
         * @param allowedMounts the mounts that URIs may name; by default, the service decides
         * @param timeout the deadline of a whole operation, in seconds; 30 by default
         * @param options other settings by name, such as `ca_pem` or `proxy`
         * @param accessToken returns the user's access token. It is called on the first operation, and again whenever the service
         *   rejects the token
         */
        public fun viaSecretsApi(
            url: String,
            dpopSigner: DpopSigner? = null,
            transport: Transport? = null,
            allowedMounts: List<String>? = null,
            timeout: Double? = null,
            options: Map<String, String> = emptyMap(),
            accessToken: suspend () -> String,
        ): Client {
            if (timeout != null && "timeout" in options) throw BadValueException("INVALID_SETTING", "timeout is also set in options")
            val native = withTransport(transport) { nativeTransport ->
                NativeClient.viaSecretsApi(
                    settingText(url), tokenSource(accessToken), dpopSigner?.let(::dpopKey), allowedMounts?.map(::settingText),
                    settings(options) + listOfNotNull(timeout?.let { "timeout" to it.toString() }), nativeTransport,
                )
            }
            return Client(native, revokes = false, transport)
        }

        /** The settings that [fromEnv] would use, without the credential. */
        public fun describeSettings(
            env: Map<String, String> = System.getenv(),
            provider: String = DEFAULT_PROVIDER,
        ): Map<String, Any?> = describe(translated { org.baokit.ffi.describeSettings(settings(env), settingText(provider)) })

        private fun options(vararg options: Pair<String, Any?>) =
            options.mapNotNull { (name, value) -> value?.let { name to settingValue(name, it) } }.toMap()

        private fun settings(env: Map<String, String>) =
            env.entries.associate { (key, value) -> settingText(key) to settingText(value) }

        // core describes settings as an object, whose keys are strings.
        @Suppress("UNCHECKED_CAST")
        private fun describe(value: org.baokit.ffi.Value) = toPlain(value) as Map<String, Any?>
    }
}
