// The KVv2 engine by mount and path.

import BaokitGenerated

/// The KVv2 engine at one mount.
public struct Kv2: Sendable {
    let client: Client
    let mount: String

    /// Reads the given version of a secret, by default the latest. Fails with `STALE_READ` if the latest version is
    /// older than `minVersion`. With `strong`, the leader proves that the result is current.
    public func read(
        path: String, version: UInt64? = nil, minVersion: UInt64? = nil, strong: Bool = false, timeout: Seconds? = nil
    ) async throws -> Secret {
        try await run {
            try await $0.read(path: path, version: version, minVersion: minVersion, timeout: timeout, strong: strong)
        }
    }

    /// Reads a secret's keys with null in place of their values. `depth` limits the nesting; 0 means no limit.
    public func subkeys(
        path: String, version: UInt64? = nil, depth: UInt64 = 0, timeout: Seconds? = nil
    ) async throws -> Secret {
        try await run { try await $0.subkeys(path: path, version: version, depth: depth, timeout: timeout) }
    }

    /// Writes a whole secret. If `cas` is given, it must match the current version (0 for a new secret).
    @discardableResult
    public func write(path: String, data: Value, cas: UInt64? = nil, timeout: Seconds? = nil) async throws -> Written {
        try await run { try await $0.write(path: path, data: data, cas: cas, timeout: timeout) }
    }

    /// Encodes `data` and writes it as a whole secret.
    @discardableResult
    public func write(
        path: String, data: some Encodable & Sendable, cas: UInt64? = nil, timeout: Seconds? = nil
    ) async throws -> Written {
        try await write(path: path, data: Value(encoding: data), cas: cas, timeout: timeout)
    }

    /// Merges `changes` into the latest version: `.null` removes a key, and other keys are kept. If `cas` is given, it
    /// must match the current version.
    @discardableResult
    public func patch(
        path: String, changes: Value, cas: UInt64? = nil, timeout: Seconds? = nil
    ) async throws -> Change {
        try await run { try await $0.patch(path: path, changes: changes, cas: cas, timeout: timeout) }
    }

    /// Soft-deletes the given versions, by default the latest.
    public func delete(path: String, versions: [UInt64]? = nil, timeout: Seconds? = nil) async throws {
        try await run { try await $0.delete(path: path, versions: versions, timeout: timeout) }
    }

    /// Restores soft-deleted versions.
    public func undelete(path: String, versions: [UInt64], timeout: Seconds? = nil) async throws {
        try await run { try await $0.undelete(path: path, versions: versions, timeout: timeout) }
    }

    /// Permanently destroys the data of the given versions.
    public func destroy(path: String, versions: [UInt64], timeout: Seconds? = nil) async throws {
        try await run { try await $0.destroy(path: path, versions: versions, timeout: timeout) }
    }

    /// Permanently deletes a secret with all its versions and metadata, and any value that a failed rotation staged.
    public func destroySecret(path: String, timeout: Seconds? = nil) async throws {
        try await run { try await $0.destroySecret(path: path, timeout: timeout) }
    }

    /// Lists the versions of a secret, oldest first, without their data.
    public func versions(path: String, timeout: Seconds? = nil) async throws -> Versions {
        try await run { try await $0.versions(path: path, timeout: timeout) }
    }

    /// Reads the versions and the settings of a secret.
    public func metadata(path: String, timeout: Seconds? = nil) async throws -> Metadata {
        try await run { try await $0.metadata(path: path, timeout: timeout) }
    }

    /// Updates a secret's settings and replaces its custom metadata, except the entries that start with `baokit_`.
    /// `cas` is the expected metadata version.
    public func writeMetadata(
        path: String, change: MetadataChange, cas: UInt64? = nil, timeout: Seconds? = nil
    ) async throws {
        try await run { try await $0.writeMetadata(path: path, change: change, cas: cas, timeout: timeout) }
    }

    /// Updates a secret's settings and merges into its custom metadata. `cas` is the expected metadata version.
    public func patchMetadata(
        path: String, change: MetadataChange, cas: UInt64? = nil, timeout: Seconds? = nil
    ) async throws {
        try await run { try await $0.patchMetadata(path: path, change: change, cas: cas, timeout: timeout) }
    }

    /// Lists all names in a folder, or at the top of the mount.
    public func list(folder: String = "", timeout: Seconds? = nil) async throws -> Names {
        try await run { try await $0.list(folder: folder, timeout: timeout) }
    }

    /// Returns the names in a folder as a sequence that fetches each page when it is needed.
    public func names(folder: String = "", timeout: Seconds? = nil) throws -> NameSequence {
        NameSequence(pages: try client.generated.kv2(mount: mount).pages(folder: folder, timeout: timeout))
    }

    /// Lists a folder with the metadata of each secret.
    public func listDetailed(folder: String = "", timeout: Seconds? = nil) async throws -> Entries {
        try await run { try await $0.listDetailed(folder: folder, timeout: timeout) }
    }

    /// Recursively lists all secrets under a folder.
    public func scan(folder: String = "", timeout: Seconds? = nil) async throws -> Names {
        try await run { try await $0.scan(folder: folder, timeout: timeout) }
    }

    /// Reads the settings of the mount.
    public func config(timeout: Seconds? = nil) async throws -> Kv2Config {
        try await run { try await $0.config(timeout: timeout) }
    }

    /// Replaces all settings of the mount.
    public func writeConfig(config: Kv2Config, timeout: Seconds? = nil) async throws {
        try await run { try await $0.writeConfig(config: config, timeout: timeout) }
    }

    private func run<T>(_ call: (BaokitGenerated.Kv2) async throws -> T) async throws -> T {
        try await client.run { try await call($0.kv2(mount: mount)) }
    }
}
