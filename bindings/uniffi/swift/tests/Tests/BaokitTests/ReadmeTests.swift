// A call for each row of the README's tables of calls, as version 0.10 spelled it. Add to this file for a new row. If an
// existing call has to change, so does users' code: the changelog then needs an upgrade step.

import Baokit
import XCTest

final class ReadmeTests: XCTestCase {
    func testClients() async throws {
        let (url, token) = (try variable("OPENBAO_URL"), try variable("OPENBAO_TOKEN"))
        try Client(url: url, token: token, more: ["consistency": "session"]).close()
        try await Client(url: url) { token }.logOut()
        try Client.fromEnv(allowedMounts: ["secret"]) { token }.close()
        try Client.viaSecretsApi(url: url, dpopSigner: nil) { token }.close()
    }

    func testReadsAndWrites() async throws {
        let (client, uri) = (try Client.fromEnv(allowedMounts: ["secret"]), uniqueUri())
        let key = "\(uri)#password"
        let change: Change = try await client.write(uri: uri, value: ["password": "one"], cas: 0)
        expect([change.oldVersion, change.newVersion], [0, 1])
        expect(change.created, "secret")
        try await client.write(uri: key, value: "two")
        try await client.write(uri: key, value: String("three"), timeout: 60)
        try await client.write(uri: key, value: String("four"), cas: 3, timeout: 60)
        try await client.patch(uri: uri, changes: ["user": "app"])
        try await client.patch(uri: uri, changes: ["user": .null], cas: 5, timeout: 60)
        try await client.rotate(uri: key, value: "five", mustExist: true)

        let secret: Secret = try await client.read(uri: key, minVersion: 7, strong: true, timeout: 60)
        expect(try [secret.exposeString(), secret.expose(as: String.self)], ["five", "five"])
        expect(secret.exposeValue(), "five")
        expect(secret.exposeJson(), #""five""#)
        expect(secret.version(), 7)
        expect(secret.createdTime().last, "Z")
        expect(secret.customMetadata(), [:])
        let results: [Result<Secret, BaokitError>] = try await client.readMany(uris: [key, uniqueUri()])
        expect(results.map { try? $0.get().version() }, [7, nil])
        for try await watched in try client.watch(uri: uri, every: 1) {
            expect(watched.version, 7)
            expect(watched.isDeleted, false)
            break
        }
    }

    func testRotations() async throws {
        let (client, folder) = (try Client.fromEnv(), "\(uniqueUri())/")
        let key = try joinUri(folder: folder, name: "db", key: "password")
        try await client.write(uri: key, value: "one")
        let rotation = try client.rotation()
        let rotated: Rotated = try await client.rotateWith(uri: key, rotation: rotation)
        let resumed = try client.rotation(operationId: rotation.operationId())
        expect(try await client.rotateWith(uri: key, rotation: resumed).newVersion, rotated.newVersion)
        let early = try await client.rotateWith(uri: key, rotation: client.rotation(ifOlderThan: 86400))
        expect(early.newVersion, early.oldVersion)
        let statuses: [RotationStatus] = try await client.rotationStatus(prefix: folder)
        expect(statuses.map { $0.age != nil && !$0.state.isEmpty }, [true])

        let steps = ClosureSteps { _, _, new in
            if new.exposeJson().contains("revoked") { throw StepError.Failed(reason: "the key is revoked") }
        }
        let (api, creating) = ("\(folder)api", CreatingSteps(steps: steps, created: ["key": "new"]))
        try await client.write(uri: api, value: ["key": "revoked"])
        expect(try await client.rotateApplied(uri: api, rotation: client.rotation(), steps: creating).newVersion, 2)
    }

    func testVersionsFoldersAndPaths() async throws {
        let (client, path) = (try Client.fromEnv(), uniquePath())
        let (folder, uri) = ("openbao+kv2://secret/\(path)/", "openbao+kv2://secret/\(path)/db")
        try await client.write(uri: uri, value: ["password": "one"])
        try await client.setOwner(uri: uri, owner: "payments")
        try await client.delete(uri: uri)
        try await client.undelete(uri: uri, versions: [1])
        let versions: Versions = try await client.versions(uri: uri)
        let metadata: Metadata = try await client.metadata(uri: uri)
        expect(versions.currentVersion, metadata.currentVersion)
        for try await name in try client.names(prefix: folder) {
            expect(name, "db")
        }
        let listed = try await client.list(prefix: folder)
        let found = try await client.search(prefix: folder, text: "payments")
        expect([listed.names, found.uris], [["db"], [uri]])
        expect([listed.isComplete, found.isComplete], [true, true])
        let _: Copied = try await client.copy(fromUri: uri, toUri: "\(uri)2")
        let _: Copied = try await client.move(fromUri: "\(uri)2", toUri: "\(uri)3")
        expect(try await client.kv2(mount: "secret").read(path: "\(path)/db3").version(), 1)
        try await client.destroy(uri: uri, versions: [1])
    }

    func testDatabaseUsers() async throws {
        let client = try Client.fromEnv(allowedMounts: ["openbao+database:users"])
        try await client.request(method: "POST", path: "sys/mounts/users", body: ["type": "database"])
        try await client.request(method: "POST", path: "users/roles/app", body: ["default_ttl": 3600])
        let role = "openbao+database://users/app"
        let kept: Kept = try await client.keep(uri: role)
        let current: KeptValue = try kept.current()
        XCTAssertTrue(current.value.exposeJson().contains("password"))
        XCTAssertTrue(!current.reason.isEmpty && current.expiresAt != nil)
        for try await value in kept.changes {
            expect(value.generation, current.generation)
            break
        }
        let refreshed = try await kept.refresh()
        XCTAssertGreaterThanOrEqual(refreshed.generation, current.generation)
        await kept.close()

        let leased: Leased = try await client.lease(uri: role)
        let lease: Lease = try await client.renewLease(uri: role, leaseId: leased.leaseId, increment: 600)
        expect(lease.leaseDuration, 600)
        try await client.revokeLease(uri: role, leaseId: leased.leaseId)
    }

    func testCertificatesAndTransit() async throws {
        let mounts = ["openbao+pki:pki", "openbao+transit:crypto"]
        let client = try Client(url: variable("BAOKIT_REAL_URL"), token: "root", allowedMounts: mounts)
        let setup: [(String, Value)] = [
            ("sys/mounts/pki", ["type": "pki"]),
            ("pki/root/generate/internal", ["common_name": "CA", "key_type": "ec", "ttl": "48h"]),
            ("pki/roles/web", ["allow_any_name": true, "allowed_uri_sans": "*", "key_type": "ec", "ttl": "1h"]),
            ("sys/mounts/crypto", ["type": "transit"]),
            ("crypto/keys/orders", ["type": "aes256-gcm96"]),
            ("crypto/keys/signer", ["type": "ed25519"]),
        ]
        for (path, body) in setup {
            try await client.request(method: "POST", path: path, body: body)
        }
        let role = "openbao+pki://pki/web"
        let _: Certificate = try await client.issue(
            uri: role, commonName: "a.test", altNames: ["b.test"], ipSans: ["127.0.0.1"], uriSans: ["spiffe://test/a"],
            ttl: 600)
        try await client.keep(uri: role, commonName: "a.test", ttl: 600).close(timeout: 60)

        let data = Data([1, 2])
        let key = try client.transit(
            uri: "openbao+transit://crypto/orders", context: nil, associatedData: nil, hashAlgorithm: nil,
            signatureAlgorithm: nil, bits: nil, contexts: nil)
        let ciphertext = try await key.rewrap(ciphertext: key.encrypt(plaintext: data))
        expect(try await key.decrypt(ciphertext: ciphertext).expose(), data)
        expect(try await key.verifyHmac(input: data, hmac: key.hmac(input: data)), true)
        expect(try await key.dataKey().plaintext.expose().count, 32)
        expect(try await key.decrypt(ciphertext: key.wrappedDataKey()).expose().count, 32)
        expect(try await key.encryptBatch(plaintexts: [data]).count, 1)
        let signer = try client.transit(uri: "openbao+transit://crypto/signer")
        expect(try await signer.verify(input: data, signature: signer.sign(input: data)), true)
    }

    func testOperatorCallsRawRequestsAndTheToken() async throws {
        let url = try variable("BAOKIT_REAL_URL")
        let client = try Client(url: url, token: "root")
        _ = try await client.sys { try await $0.health() }
        expect(try await client.sys { try await $0.at(node: url).sealStatus() }.sealed, false)
        _ = try await client.sys { ($0.raft(), $0.appRole(mount: "approle")) }
        // The server is already initialized.
        let initialized = try? await client.sys { try await $0.initialize(shares: 1, threshold: 1) }
        XCTAssertNil(initialized)
        expect(try await client.send(method: "GET", path: "sys/mounts").status(), 200)

        let body: Value = ["ttl": "1h", "policies": ["default"]]
        let created = try await client.request(method: "POST", path: "auth/token/create", body: body)
        let own = try Client(url: url, token: created.exposeValue()["auth"]["client_token"].text)
        _ = try await own.lookupSelf()
        try await own.renewSelf(increment: 600)
        try await own.revokeSelf()
    }
}
