// Every argument of `Client`, `send` and `transit` takes effect. Many have the same type, so a mix-up would compile.

import Baokit
import XCTest

/// Records each request's target, header values and body, and fails it.
private actor RequestRecorder: Transport {
    private(set) var requests: [String] = []

    func send(request: HttpRequest) async throws -> HttpResponse {
        let body = String(decoding: request.body ?? Data(), as: UTF8.self)
        requests.append("\(request.target) \(request.headers.map { $0.value }) \(body)")
        throw TransportError.Failed(kind: .application, reason: "recorded")
    }
}

final class ArgumentTests: XCTestCase {
    func testGeneralSettingsAreApplied() async throws {
        let (dev, token) = (try variable("OPENBAO_URL"), try variable("OPENBAO_TOKEN"))
        let client = try Client(
            url: nil, urls: [dev], token: token, roleId: nil, secretId: nil, namespace: nil, timeout: 61,
            renewalThreshold: 62, maxConcurrent: 4, tenantId: "tenant", allowedMounts: ["secret"], acceptLegacy: true,
            provider: "hashicorp+kv2", more: ["cache_ttl": "600"], loginFrom: nil,
            transport: URLSessionTransport.shared, tokenFrom: nil)
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        let settings = String(decoding: try encoder.encode(client.settings()), as: UTF8.self)
        let expected = [
            #""nodes":["\#(dev)"]"#, #""timeout":61"#, #""renewal_threshold":62"#, #""max_concurrent":4"#,
            #""tenant_id":"tenant""#, #""allowed_mounts":["secret"]"#, #""accept_legacy":true"#,
            #""provider":"hashicorp+kv2""#,
        ]
        expect(expected.filter { !settings.contains($0) }, [])

        let uri = "hashicorp+kv2://secret/\(uniquePath())#user"
        try await client.write(uri: uri, value: "app")
        for _ in 0..<2 {
            expect(try await client.read(uri: uri).exposeString(), "app")
        }
        expect(client.stats().cacheHits, 1)
    }

    func testLoginSettingsAreSent() async throws {
        let dev = try variable("OPENBAO_URL")
        let recorder = RequestRecorder()
        let appRole = try Client(
            url: dev, roleId: "a-role", secretId: "a-secret", namespace: "a-namespace", transport: recorder)
        let jwt = try Client(url: dev, more: ["auth_role": "app"], loginFrom: .jwt { "a-jwt" }, transport: recorder)
        for client in [appRole, jwt] {
            _ = try? await client.lookupSelf()
        }
        let sent = await recorder.requests.joined()
        let expected = [#""role_id":"a-role""#, #""secret_id":"a-secret""#, "a-namespace", #""jwt":"a-jwt""#]
        expect(expected.filter { !sent.contains($0) }, [])
    }

    func testArgumentsOfSendAreApplied() async throws {
        // The client's token is unknown, so only the argument `token` authorizes these requests.
        let client = try Client(url: variable("BAOKIT_REAL_URL"), tokenFrom: { "unknown" })
        let secret = "secret/data/\(uniquePath())"
        try await client.send(method: "POST", path: secret, json: ["data": ["user": "first"]], token: "root")
        let patched = try await client.send(
            method: "PATCH", path: secret, query: nil, headers: ["Content-Type": "application/merge-patch+json"],
            json: nil, bytes: Data(#"{"data": {"user": "second"}}"#.utf8), token: "root", namespace: "", checked: true,
            timeout: 60)
        expect(patched.status(), 200)
        for (version, user) in ["1": "first", "2": "second"] {
            let response = try await client.send(
                method: "GET", path: secret, query: ["version": version], token: "root")
            expect(String(decoding: response.exposeBytes(), as: UTF8.self).contains(user), true)
        }
        let other = try await client.send(
            method: "GET", path: secret, token: "root", namespace: "missing", checked: false)
        expect(other.status(), 404)
        expect(try await client.send(method: "GET", path: secret, token: "", checked: false).status(), 403)
    }

    func testArgumentsOfFromEnvAndTransitAreApplied() async throws {
        let url = try variable("BAOKIT_REAL_URL")
        let env = ["OPENBAO_URL": url, "OPENBAO_TOKEN": "unknown", "TENANT_ALLOWED_MOUNTS": "secret"]
        let client = try Client.fromEnv(
            env: env, provider: "openbao+kv2", allowedMounts: ["openbao+transit:transit"], loginFrom: nil,
            transport: URLSessionTransport.shared, tokenFrom: { "root" })
        try await client.request(method: "POST", path: "sys/mounts/transit", body: ["type": "transit"])
        try await client.request(method: "POST", path: "transit/keys/orders", body: ["derived": true])
        try await client.request(method: "POST", path: "transit/keys/signer", body: ["type": "rsa-2048"])
        let (orders, signer) = ("openbao+transit://transit/orders", "openbao+transit://transit/signer")
        let data = Data([0, 255, 42])

        let (one, two, row) = (Data([1]), Data([2]), Data([3]))
        let bound = try client.transit(uri: orders, context: one, associatedData: row)
        let ciphertext = try await bound.encrypt(plaintext: data)
        let batch = try client.transit(
            uri: orders, context: nil, associatedData: row, hashAlgorithm: nil, signatureAlgorithm: nil, bits: nil,
            contexts: [one, two])
        let results = try await batch.decryptBatch(ciphertexts: [ciphertext, ciphertext])
        expect(results.map { try? $0.get().expose() }, [data, nil])
        expect(try await client.transit(uri: orders, context: one, bits: 128).dataKey().plaintext.expose().count, 16)

        let key = try client.transit(uri: signer, hashAlgorithm: "sha2-512", signatureAlgorithm: "pkcs1v15")
        let signature = try await key.sign(input: data)
        expect(try await key.verify(input: data, signature: signature), true)
        let pss = try client.transit(uri: signer, hashAlgorithm: "sha2-512")
        expect(try await pss.verify(input: data, signature: signature), false)
    }
}
