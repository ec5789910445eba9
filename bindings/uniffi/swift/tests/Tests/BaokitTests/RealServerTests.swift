// What the dev server doesn't have: control groups and transit.

import Baokit
import XCTest

private let deferred = """
    path "sys/policies/acl/*" {
        capabilities = ["create", "update"]
        control_group = {
            ttl = "1h"
            factor "ops" {
                controlled_capabilities = ["create", "update"]
                identity {
                    group_names = ["ops"]
                    approvals   = 1
                }
            }
        }
    }
    """

final class RealServerTests: XCTestCase {
    func testDeferredRequestIsExecutedByUnwrappingItsApproval() async throws {
        try await post("sys/auth/userpass", ["type": "userpass"])
        let (requester, _) = try await user("requester", policy: deferred)
        let (approver, id) = try await user(
            "approver", policy: #"path "sys/control-group/*" { capabilities = ["update"] }"#)
        try await post("identity/group", ["name": "ops", "member_entity_ids": ["\(id)"]])
        let error = try await assertFails("APPROVAL_REQUIRED") {
            try await requester.sys { try await $0.putPolicy(name: "new", policy: "# new") }
        }
        let approval = try XCTUnwrap(error.approval)
        var output = "\(error) \(error.failure) \(approval)"
        dump(error, to: &output)
        XCTAssertFalse(output.contains(try approval.token.exposeString()))
        _ = try await approver.request(
            method: "POST", path: "sys/control-group/authorize", body: ["accessor": "\(approval.accessor)"])
        _ = try await requester.sys { try await $0.unwrap(token: approval.token) }
        let policy = try await client().sys { try await $0.policy(name: "new") }
        XCTAssertEqual(policy, "# new")
    }

    func testDataKeysHmacsAndContextsPerItem() async throws {
        try await post("sys/mounts/keys", ["type": "transit"])
        try await post("keys/keys/files", ["derived": true])
        let (client, uri, one, two) = (try client(), "openbao+transit://keys/files", Data([1]), Data([2]))

        let derived = try client.transit(uri: uri, context: one)
        let dataKey = try await derived.dataKey()
        let wrapped = try await client.transit(uri: uri, context: one, bits: 512).wrappedDataKey()
        let keys = try await derived.decryptBatch(ciphertexts: [dataKey.ciphertext, wrapped]).map { try $0.get() }
        XCTAssertEqual(keys.map { $0.expose().count }, [32, 64])
        XCTAssertEqual(keys.first?.expose(), dataKey.plaintext.expose())

        let key = try client.transit(uri: uri)
        let hmac = try await key.hmac(input: one)
        let isValid = try await key.verifyHmac(input: one, hmac: hmac)
        XCTAssertTrue(isValid)
        let pairs = try await key.hmacBatch(inputs: [one, two]).map { SignedInput(input: one, signature: try $0.get()) }
        let verified = try await key.verifyHmacBatch(pairs: pairs).map { try $0.get() }
        XCTAssertEqual(verified, [true, false])

        let perItem = try client.transit(uri: uri, contexts: [one, two])
        let second = try await perItem.encryptBatch(plaintexts: [one, two])[1].get()
        let decrypted = try await perItem.decryptBatch(ciphertexts: [second, second])
        XCTAssertEqual(decrypted.map { try? $0.get().expose() }, [nil, two])
    }

    private func client(token: String = "root") throws -> Client {
        try Client(url: variable("BAOKIT_REAL_URL"), token: token, allowedMounts: ["openbao+transit:keys"])
    }

    @discardableResult
    private func post(_ path: String, _ body: Value) async throws -> SecretValue {
        try await client().request(method: "POST", path: path, body: body)
    }

    /// Returns a client for a new user with this policy, and the ID of its entity.
    private func user(_ name: String, policy: String) async throws -> (Client, String) {
        struct Login: Decodable {
            struct Auth: Decodable { let clientToken, entityId: String }
            let auth: Auth
        }
        try await post("sys/policies/acl/\(name)", ["policy": "\(policy)"])
        try await post("auth/userpass/users/\(name)", ["password": "password", "token_policies": "\(name)"])
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let response = try await post("auth/userpass/login/\(name)", ["password": "password"])
        let auth = try response.expose(as: Login.self, using: decoder).auth
        return (try client(token: auth.clientToken), auth.entityId)
    }
}
