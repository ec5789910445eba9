// The KVv2 engine by mount and path.

package org.baokit

import org.baokit.ffi.PathRead
import kotlin.time.Duration
import org.baokit.ffi.Kv2 as NativeKv2

/** An update to a secret's metadata. Omitted fields are unchanged. */
public typealias MetadataChange = org.baokit.ffi.MetadataChange

/** The KVv2 engine at one mount. */
public class Kv2 internal constructor(private val native: NativeKv2) {
    /**
     * Reads the given [version] of a secret, by default the latest. Fails with `STALE_READ` if the latest version is
     * older than [minVersion]. With [strong], the leader proves that the result is current.
     */
    public suspend fun read(
        path: String,
        version: ULong? = null,
        minVersion: ULong? = null,
        timeout: Duration? = null,
        strong: Boolean = false,
    ): Secret = Secret(native.readDetailed(PathRead(pathText(path), version, minVersion, timeout, strong)))

    /** Reads a secret's keys with null in place of their values. [depth] limits the nesting; 0 means no limit. */
    public suspend fun subkeys(path: String, version: ULong? = null, depth: ULong = 0U, timeout: Duration? = null): Secret =
        Secret(native.subkeys(pathText(path), version, depth, timeout))

    /** Writes a whole secret. If [cas] is given, it must match the current version (0 for a new secret). */
    public suspend fun write(path: String, data: Any?, cas: ULong? = null, timeout: Duration? = null): Written =
        native.write(pathText(path), toValue(data), cas, timeout)

    /** Merges [changes] into the latest version; null removes a key. If [cas] is given, it must match the current version. */
    public suspend fun patch(path: String, changes: Any?, cas: ULong? = null, timeout: Duration? = null): Change =
        native.patch(pathText(path), toValue(changes), cas, timeout)

    /** Soft-deletes the given [versions], by default the latest. An empty list fails with `INVALID_VERSION`. */
    public suspend fun delete(path: String, versions: List<ULong>? = null, timeout: Duration? = null): Unit =
        native.delete(pathText(path), versions, timeout)

    /** Restores soft-deleted versions. */
    public suspend fun undelete(path: String, versions: List<ULong>, timeout: Duration? = null): Unit =
        native.undelete(pathText(path), versions, timeout)

    /** Permanently destroys the data of the given [versions]. */
    public suspend fun destroy(path: String, versions: List<ULong>, timeout: Duration? = null): Unit =
        native.destroy(pathText(path), versions, timeout)

    /** Permanently deletes a secret with all its versions and metadata, and any value that a failed rotation staged. */
    public suspend fun destroySecret(path: String, timeout: Duration? = null): Unit =
        native.destroySecret(pathText(path), timeout)

    /** Lists the versions of a secret, oldest first, without their data. */
    public suspend fun versions(path: String, timeout: Duration? = null): Versions = native.versions(pathText(path), timeout)

    /** Reads the versions and the settings of a secret. */
    public suspend fun metadata(path: String, timeout: Duration? = null): Metadata = native.metadata(pathText(path), timeout)

    /**
     * Updates a secret's settings and replaces its `custom_metadata`, except the entries that start with `baokit_`. [cas] is the
     * expected metadata version.
     */
    public suspend fun writeMetadata(
        path: String,
        change: MetadataChange,
        cas: ULong? = null,
        timeout: Duration? = null,
    ): Unit = native.writeMetadata(pathText(path), change.wellFormed(), cas, timeout)

    /** Like [writeMetadata], but merges `custom_metadata`: other keys are kept, and null removes a key. */
    public suspend fun patchMetadata(
        path: String,
        change: MetadataChange,
        cas: ULong? = null,
        timeout: Duration? = null,
    ): Unit = native.patchMetadata(pathText(path), change.wellFormed(), cas, timeout)

    /** Lists the names in a folder, or at the top of the mount. [timeout] applies to each page of names. */
    public suspend fun list(folder: String = "", timeout: Duration? = null): Names = native.list(pathText(folder), timeout)

    /** Lists a folder with the metadata of each secret. */
    public suspend fun listDetailed(folder: String = "", timeout: Duration? = null): Entries =
        native.listDetailed(pathText(folder), timeout)

    /** Recursively lists the paths of all secrets under a folder. */
    public suspend fun scan(folder: String = "", timeout: Duration? = null): Names = native.scan(pathText(folder), timeout)

    /** Reads the settings of the mount. */
    public suspend fun config(timeout: Duration? = null): Kv2Config = native.config(timeout)

    /** Replaces all settings of the mount. Read the current ones first, and pass a modified copy. */
    public suspend fun writeConfig(config: Kv2Config, timeout: Duration? = null): Unit = native.writeConfig(config, timeout)

    private fun MetadataChange.wellFormed() =
        apply { customMetadata?.forEach { (key, value) -> texts(mapOf(key to value.orEmpty())) } }
}
