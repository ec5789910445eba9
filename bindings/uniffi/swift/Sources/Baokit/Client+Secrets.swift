// Operations on secrets by URI.

import BaokitGenerated

extension Client {
    /// Reads a secret, or one key of it if the URI names one, such as `#token`. Fails with `STALE_READ` if the
    /// latest version is older than `minVersion`. With `strong`, the leader proves that the result is current, which
    /// takes a second request and a Raft write.
    public func read(
        uri: String, minVersion: UInt64? = nil, strong: Bool = false, timeout: Seconds? = nil
    ) async throws -> Secret {
        try await run { try await $0.read(uri: uri, minVersion: minVersion, timeout: timeout, strong: strong) }
    }

    /// Reads several secrets or keys concurrently, with one request per secret. Returns one result per URI, in order.
    public func readMany(uris: [String], timeout: Seconds? = nil) async throws -> [Result<Secret, BaokitError>] {
        try await run { try await $0.readMany(uris: uris, timeout: timeout) }.map(\.result)
    }

    /// Writes a new version. If the URI names a key, `value` replaces that key. Otherwise `value` is the whole
    /// secret and must be an object. With `cas`, it fails with `CAS_CONFLICT` unless that is the secret's latest
    /// version. 0 means never written.
    @discardableResult
    public func write(uri: String, value: Value, cas: UInt64? = nil, timeout: Seconds? = nil) async throws -> Change {
        try await run { try await $0.write(uri: uri, value: value, cas: cas, timeout: timeout) }
    }

    /// Encodes `value` and writes it as a new version.
    @discardableResult
    public func write(
        uri: String, value: some Encodable & Sendable, cas: UInt64? = nil, timeout: Seconds? = nil
    ) async throws -> Change {
        try await write(uri: uri, value: Value(encoding: value), cas: cas, timeout: timeout)
    }

    /// Replaces a value. Fails with `CAS_CONFLICT` if another writer changed the secret concurrently.
    ///
    /// The value must exist and keep its shape, unless `mustExist` is `false`.
    @discardableResult
    public func rotate(
        uri: String, value: Value, mustExist: Bool? = nil, timeout: Seconds? = nil
    ) async throws -> Change {
        try await run { try await $0.rotate(uri: uri, value: value, mustExist: mustExist, timeout: timeout) }
    }

    /// Encodes `value` and rotates to it.
    @discardableResult
    public func rotate(
        uri: String, value: some Encodable & Sendable, mustExist: Bool? = nil, timeout: Seconds? = nil
    ) async throws -> Change {
        try await rotate(uri: uri, value: Value(encoding: value), mustExist: mustExist, timeout: timeout)
    }

    /// Merges `changes` into the latest version: `.null` removes a key, and other keys are kept. With `cas`, such as
    /// the version that a form shows, it fails with `CAS_CONFLICT` unless that is the secret's latest version.
    @discardableResult
    public func patch(uri: String, changes: Value, cas: UInt64? = nil, timeout: Seconds? = nil) async throws -> Change {
        try await run { try await $0.patch(uri: uri, changes: changes, cas: cas, timeout: timeout) }
    }

    /// Prepares a rotation to `value`, or to `length` random characters from `alphabet` (default: letters and digits).
    /// To resume a rotation, pass its `operationId` and the same arguments as before.
    ///
    /// The old value must exist, and `value` must keep its shape, unless `mustExist` is `false`.
    ///
    /// With `ifOlderThan`, it runs only if the last rotation is at least that old, so that any number of processes can
    /// call it from a timer. Otherwise, its result has `oldVersion == newVersion`.
    public func rotation(
        value: Value? = nil, length: UInt32 = 32, alphabet: String? = nil, mustExist: Bool? = nil,
        operationId: String? = nil, ifOlderThan: Seconds? = nil
    ) throws -> Rotation {
        try generated.rotation(
            value: value, length: length, alphabet: alphabet, mustExist: mustExist, operationId: operationId,
            ifOlderThan: ifOlderThan)
    }

    /// Runs a rotation. It creates exactly one new version, no matter how often it is interrupted and resumed.
    @discardableResult
    public func rotateWith(uri: String, rotation: Rotation, timeout: Seconds? = nil) async throws -> Rotated {
        try await run { try await $0.rotateWith(uri: uri, rotation: rotation, timeout: timeout) }
    }

    /// Lists the rotated secrets and keys under `prefix`, with their age and state. It reads no value.
    public func rotationStatus(prefix: String, timeout: Seconds? = nil) async throws -> [RotationStatus] {
        try await run { try await $0.rotationStatus(prefix: prefix, timeout: timeout) }
    }

    /// Soft-deletes the latest version, or the one selected by `?version=`. `undelete` restores it.
    public func delete(uri: String, timeout: Seconds? = nil) async throws {
        try await run { try await $0.delete(uri: uri, timeout: timeout) }
    }

    /// Restores soft-deleted versions.
    public func undelete(uri: String, versions: [UInt64], timeout: Seconds? = nil) async throws {
        try await run { try await $0.undelete(uri: uri, versions: versions, timeout: timeout) }
    }

    /// Permanently destroys the data of the given versions.
    public func destroy(uri: String, versions: [UInt64], timeout: Seconds? = nil) async throws {
        try await run { try await $0.destroy(uri: uri, versions: versions, timeout: timeout) }
    }

    /// Lists the versions of a secret, oldest first, without their data.
    public func versions(uri: String, timeout: Seconds? = nil) async throws -> Versions {
        try await run { try await $0.versions(uri: uri, timeout: timeout) }
    }

    /// Reads the versions and the settings of a secret.
    public func metadata(uri: String, timeout: Seconds? = nil) async throws -> Metadata {
        try await run { try await $0.metadata(uri: uri, timeout: timeout) }
    }

    /// Sets the `owner` key of a secret's custom metadata.
    public func setOwner(uri: String, owner: String, timeout: Seconds? = nil) async throws {
        try await run { try await $0.setOwner(uri: uri, owner: owner, timeout: timeout) }
    }

    /// Lists all names in a folder, such as `openbao+kv2://secret/app/`.
    public func list(prefix: String, timeout: Seconds? = nil) async throws -> Names {
        try await run { try await $0.list(prefix: prefix, timeout: timeout) }
    }

    /// Returns the names in a folder as a sequence that fetches each page when it is needed.
    public func names(prefix: String, timeout: Seconds? = nil) throws -> NameSequence {
        NameSequence(pages: try generated.pages(prefix: prefix, timeout: timeout))
    }

    /// Finds the secrets under `prefix` whose path or owner contains `text`, ignoring case.
    public func search(prefix: String, text: String, timeout: Seconds? = nil) async throws -> Search {
        try await run { try await $0.search(prefix: prefix, text: text, timeout: timeout) }
    }

    /// Watches a secret for new versions and deletions. `every` is the polling interval in seconds (default: 30).
    public func watch(uri: String, every: UInt64? = nil) throws -> Watch {
        Watch(generated: try generated.watch(uri: uri, every: every))
    }

    /// Copies the latest version to another URI, or all readable versions with `allVersions`. Without `overwrite`,
    /// fails with `CAS_CONFLICT` if the destination was ever written.
    @discardableResult
    public func copy(
        fromUri: String, toUri: String, overwrite: Bool = false, allVersions: Bool = false, timeout: Seconds? = nil
    ) async throws -> Copied {
        try await run {
            try await $0.copy(
                fromUri: fromUri, toUri: toUri, overwrite: overwrite, allVersions: allVersions, timeout: timeout)
        }
    }

    /// Copies like `copy`, then soft-deletes the copied versions at the source. A new destination gets the metadata.
    /// With `allVersions`, it fails after the copy and keeps the source if the destination has dropped a version.
    @discardableResult
    public func move(
        fromUri: String, toUri: String, overwrite: Bool = false, allVersions: Bool = false, timeout: Seconds? = nil
    ) async throws -> Copied {
        try await run {
            try await $0.move(
                fromUri: fromUri, toUri: toUri, overwrite: overwrite, allVersions: allVersions, timeout: timeout)
        }
    }
}
