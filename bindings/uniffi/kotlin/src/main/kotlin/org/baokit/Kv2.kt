// The KVv2 engine by mount and path.

package org.baokit

import kotlin.time.Duration
import org.baokit.ffi.Kv2 as NativeKv2

/** Changes of a secret's metadata. What is left out stays as it is. */
public typealias MetadataChange = org.baokit.ffi.MetadataChange

/** The KVv2 engine at one mount. */
public class Kv2 internal constructor(private val native: NativeKv2) {
    /**
     * Reads the newest version of a secret, or this one. With [minVersion], its newest version is that one or a later one; else
     * it fails with `STALE_READ`.
     */
    public suspend fun read(
        path: String,
        version: ULong? = null,
        minVersion: ULong? = null,
        timeout: Duration? = null,
    ): Secret = Secret(native.read(pathText(path), version, minVersion, timeout))

    /** Reads the names of a secret's keys without their values, which are null. [depth] limits the levels; 0 means all. */
    public suspend fun subkeys(path: String, version: ULong? = null, depth: ULong = 0U, timeout: Duration? = null): Secret =
        Secret(native.subkeys(pathText(path), version, depth, timeout))

    /** Writes a whole secret. With [cas], only if that is the current version (0 for a new secret). */
    public suspend fun write(path: String, data: Any?, cas: ULong? = null, timeout: Duration? = null): Written =
        native.write(pathText(path), toValue(data), cas, timeout)

    /** Merges [changes] into the newest version: null removes a key. With [cas], only if that is the current version. */
    public suspend fun patch(path: String, changes: Any?, cas: ULong? = null, timeout: Duration? = null): Change =
        native.patch(pathText(path), toValue(changes), cas, timeout)

    /** Deletes these versions, or the newest if there is no list. An empty list fails with `INVALID_VERSION`. */
    public suspend fun delete(path: String, versions: List<ULong>? = null, timeout: Duration? = null): Unit =
        native.delete(pathText(path), versions, timeout)

    /** Makes the data of deleted versions readable again. */
    public suspend fun undelete(path: String, versions: List<ULong>, timeout: Duration? = null): Unit =
        native.undelete(pathText(path), versions, timeout)

    /** Destroys the data of these versions for good. */
    public suspend fun destroy(path: String, versions: List<ULong>, timeout: Duration? = null): Unit =
        native.destroy(pathText(path), versions, timeout)

    /** Deletes a secret with all its versions and its metadata, for good. */
    public suspend fun deleteKey(path: String, timeout: Duration? = null): Unit = native.deleteKey(pathText(path), timeout)

    /** Lists the versions of a secret, oldest first, without their data. */
    public suspend fun versions(path: String, timeout: Duration? = null): Versions = native.versions(pathText(path), timeout)

    /** Reads the versions and the settings of a secret. */
    public suspend fun metadata(path: String, timeout: Duration? = null): Metadata = native.metadata(pathText(path), timeout)

    /** Changes the settings of a secret, and replaces its `custom_metadata`. [cas] is the version of the metadata. */
    public suspend fun writeMetadata(
        path: String,
        change: MetadataChange,
        cas: ULong? = null,
        timeout: Duration? = null,
    ): Unit = native.writeMetadata(pathText(path), change.wellFormed(), cas, timeout)

    /** The same, but changes only the named keys of `custom_metadata`: null removes one. */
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

    /** Lists the paths of all secrets below a folder, at any depth. */
    public suspend fun scan(folder: String = "", timeout: Duration? = null): Names = native.scan(pathText(folder), timeout)

    /** Reads the settings of the mount. */
    public suspend fun config(timeout: Duration? = null): Kv2Config = native.config(timeout)

    /** Writes the settings of the mount, all of them: change a copy of what [config] returns. */
    public suspend fun writeConfig(config: Kv2Config, timeout: Duration? = null): Unit = native.writeConfig(config, timeout)

    // What programs call that were compiled before calls had a timeout.

    @Deprecated(COMPILED, level = DeprecationLevel.HIDDEN)
    public suspend fun read(path: String, version: ULong? = null): Secret = read(path, version, timeout = null)

    @Deprecated(COMPILED, level = DeprecationLevel.HIDDEN)
    public suspend fun write(path: String, data: Any?, cas: ULong? = null): Written = write(path, data, cas, timeout = null)

    @Deprecated(COMPILED, level = DeprecationLevel.HIDDEN)
    public suspend fun delete(path: String, versions: List<ULong>? = null): Unit = delete(path, versions, timeout = null)

    @Deprecated(COMPILED, level = DeprecationLevel.HIDDEN)
    public suspend fun versions(path: String): Versions = versions(path, timeout = null)

    private fun MetadataChange.wellFormed() =
        apply { customMetadata?.forEach { (key, value) -> texts(mapOf(key to value.orEmpty())) } }
}
