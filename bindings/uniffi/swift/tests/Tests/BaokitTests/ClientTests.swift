// Each operation of the wrapper, on the dev server. This is also the smoke test on Apple's platforms.

import Baokit
import XCTest

final class ClientTests: XCTestCase {
    func testErrorsHaveIsNotFoundAndServerStatus() async throws {
        let (client, uri) = (try Client.fromEnv(), uniqueUri())
        try await client.write(uri: uri, value: ["a": 1])
        let errors = [
            try await assertFails("SECRET_NOT_FOUND") { try await client.read(uri: uniqueUri()) },
            try await assertFails("FRAGMENT_NOT_FOUND") { try await client.read(uri: "\(uri)#b") },
            try await assertFails("MOUNT_NOT_FOUND") { try await client.kv2(mount: "absent").read(path: "a") },
        ]
        XCTAssertEqual(errors.map(\.isNotFound), [true, true, false])
        XCTAssertEqual(errors.map(\.serverStatus), [404, nil, 404])
    }

    func testSecretLifecycle() async throws {
        let (client, uri) = (try Client.fromEnv(), uniqueUri())
        try await client.write(uri: uri, value: ["user": "app", "password": "one", "old": true])
        try await client.rotate(uri: "\(uri)#password", value: "two", mustExist: true)
        let change = try await client.patch(uri: uri, changes: ["old": .null])
        XCTAssertEqual(change, Change(oldVersion: 2, newVersion: 3, created: nil))
        try await assertFails("STALE_READ") { try await client.read(uri: uri, minVersion: 9, timeout: 5) }

        try await client.delete(uri: uri)
        try await assertFails("SECRET_DELETED") { try await client.read(uri: uri) }
        try await client.undelete(uri: uri, versions: [3])
        let secret = try await client.read(uri: uri)
        XCTAssertEqual(secret.exposeValue(), ["user": "app", "password": "two"])

        try await client.destroy(uri: uri, versions: [1])
        let versions = try await client.versions(uri: uri)
        XCTAssertEqual(versions.versions.map(\.destroyed), [true, false, false])
    }

    func testRotationCreatesAKeyOnlyIfMustExistIsFalse() async throws {
        let (client, uri) = (try Client.fromEnv(), uniqueUri())
        try await client.write(uri: uri, value: ["password": "one"])
        let typo = "\(uri)#pasword"
        try await assertFails("FRAGMENT_NOT_FOUND") { try await client.rotate(uri: typo, value: "two") }
        try await assertFails("FRAGMENT_NOT_FOUND") { try await client.rotate(uri: typo, value: String("two")) }
        try await assertFails("FRAGMENT_NOT_FOUND") {
            try await client.rotateWith(uri: typo, rotation: client.rotation())
        }
        try await client.rotate(uri: "\(uri)#user", value: "app", mustExist: false)
        let rotated = try await client.rotateWith(uri: "\(uri)#token", rotation: client.rotation(mustExist: false))
        XCTAssertEqual(rotated.newVersion, 3)
    }

    func testFormattedSecretAndLengthAsAValueAreRefused() async throws {
        let (client, uri) = (try Client.fromEnv(), "\(uniqueUri())#password")
        try await client.write(uri: uri, value: "one")
        let secret = try await client.read(uri: uri)
        try await assertFails("INVALID_VALUE") { try await client.write(uri: uri, value: "app:\(secret)") }
        try await assertFails("INVALID_VALUE") {
            try await client.rotateWith(uri: uri, rotation: client.rotation(value: 40))
        }
        let stored = try await client.read(uri: uri)
        XCTAssertEqual(stored.version(), 1)
    }

    func testGeneratedRotation() async throws {
        let (client, uri) = (try Client.fromEnv(), "\(uniqueUri())#password")
        try await client.write(uri: uri, value: "old")
        let rotation = try client.rotation(length: 40, alphabet: "abcdefghijklmnop")
        try await client.rotateWith(uri: uri, rotation: rotation)
        let resumed = try client.rotation(length: 40, alphabet: "abcdefghijklmnop", operationId: rotation.operationId())
        let rotated = try await client.rotateWith(uri: uri, rotation: resumed)
        let password = try await client.read(uri: uri).exposeString()
        XCTAssertEqual(rotated.newVersion, 2)
        XCTAssertEqual(password.count, 40)
        XCTAssertTrue(password.allSatisfy { "abcdefghijklmnop".contains($0) })
    }

    func testCopyMoveAndSearch() async throws {
        let (client, folder) = (try Client.fromEnv(), "\(uniqueUri())/")
        try await client.write(uri: "\(folder)a", value: ["n": 1])
        try await client.write(uri: "\(folder)a", value: ["n": 2])
        let copied = try await client.copy(fromUri: "\(folder)a", toUri: "\(folder)b", allVersions: true)
        let moved = try await client.move(fromUri: "\(folder)a", toUri: "\(folder)b", overwrite: true)
        XCTAssertEqual([copied.newVersion, moved.newVersion], [2, 3])
        try await assertFails("SECRET_DELETED") { try await client.read(uri: "\(folder)a") }

        try await client.setOwner(uri: "\(folder)b", owner: "payments")
        let metadata = try await client.metadata(uri: "\(folder)b")
        let found = try await client.search(prefix: folder, text: "payments")
        XCTAssertEqual(metadata.customMetadata["owner"], "payments")
        XCTAssertEqual(found.uris, ["\(folder)b"])
    }

    func testKv2() async throws {
        let (kv2, folder) = (try Client.fromEnv().kv2(mount: "secret"), uniquePath())
        let path = "\(folder)/db"
        try await kv2.write(path: path, data: ["a": ["b": 1]], cas: 0)
        try await assertFails("CAS_CONFLICT") { try await kv2.patch(path: path, changes: ["c": 2], cas: 7) }
        try await kv2.patch(path: path, changes: ["c": 2], cas: 1)
        let keys = try await kv2.subkeys(path: path, version: 2, depth: 1)
        XCTAssertEqual(keys.exposeValue(), ["a": .null, "c": .null])

        try await kv2.delete(path: path, versions: [1, 2])
        try await kv2.undelete(path: path, versions: [2])
        try await kv2.destroy(path: path, versions: [1])
        try await kv2.writeMetadata(path: path, change: MetadataChange(customMetadata: ["x": "1"]))
        try await kv2.patchMetadata(path: path, change: MetadataChange(customMetadata: ["y": "2"]))
        let metadata = try await kv2.metadata(path: path)
        XCTAssertEqual(metadata.customMetadata, ["x": "1", "y": "2"])
        XCTAssertEqual(metadata.versions.map(\.destroyed), [true, false])
        XCTAssertNil(metadata.versions.last?.deletionTime)

        let (detailed, scanned) = (try await kv2.listDetailed(folder: folder), try await kv2.scan(folder: folder))
        XCTAssertEqual(detailed.entries.map(\.metadata?.currentVersion), [2])
        XCTAssertEqual(scanned.names, ["db"])
        try await kv2.destroySecret(path: path)
        try await assertFails("SECRET_NOT_FOUND") { try await kv2.versions(path: path) }

        try await kv2.writeConfig(config: Kv2Config(maxVersions: 20))
        let config = try await kv2.config()
        XCTAssertEqual(config.maxVersions, 20)
    }

    func testNamesAsAListAndAsASequence() async throws {
        let (client, folder) = (try Client.fromEnv(), uniquePath())
        let kv2 = client.kv2(mount: "secret")
        for name in ["b", "a", "c/d"] {
            try await kv2.write(path: "\(folder)/\(name)", data: ["n": 1])
        }
        let list = try await client.list(prefix: "openbao+kv2://secret/\(folder)/")
        let iterated = try await kv2.names(folder: folder).reduce(into: []) { $0.append($1) }
        XCTAssertEqual(list, Names(names: ["a", "b", "c/"], isComplete: true))
        XCTAssertEqual(iterated, list.names)
    }

    func testWatchYieldsVersionsAndDeletions() async throws {
        let (client, uri) = (try Client.fromEnv(), uniqueUri())
        try await client.write(uri: uri, value: ["n": 1])
        var changes: [Watched] = []
        for try await change in try client.watch(uri: uri, every: 1).prefix(2) {
            changes.append(change)
            try await client.delete(uri: uri)
        }
        XCTAssertEqual(changes, [Watched(version: 1, isDeleted: false), Watched(version: 1, isDeleted: true)])
    }

    func testOperatorCallsFromTheMainActor() async throws {
        let client = try Client(url: variable("OPENBAO_URL")) { try variable("OPENBAO_TOKEN") }
        let health = try await Task { @MainActor in try await client.sys { try await $0.health() } }.value
        XCTAssertTrue(health.initialized)
    }

    func testLogOutClosesTheClient() async throws {
        let client = try Client.fromEnv()
        try await client.logOut()
        try await assertFails("CLIENT_CLOSED") { try await client.sys { try await $0.health() } }
    }

    func testErrorIsLocalized() async throws {
        let error = try await assertFails("SECRET_NOT_FOUND") { try await Client.fromEnv().read(uri: uniqueUri()) }
        XCTAssertTrue(error.failure.message.contains("SECRET_NOT_FOUND"))
        XCTAssertEqual((error as any Error).localizedDescription, error.failure.message)
        XCTAssertFalse(error.isRetryable)
    }

    func testWarningHandlerCanBeSetAfterTheFirstClient() async throws {
        let (client, warnings) = (try Client.fromEnv(), Log<String>())
        _ = try client.rotation(value: "x", length: 8)
        setWarningHandler { warnings.append($0) }
        _ = try client.rotation(value: "x", length: 8)
        XCTAssertEqual(warnings.items.map { $0.contains("no effect") }, [true])
    }
}
