// A program written against commit 71c713b8, with every named argument of `Client`, `send` and `transit`; never edited
// afterwards.

import Baokit
import Foundation

/// Records each request's target, header values and body, and fails it.
actor Recorder: Transport {
    private(set) var requests: [String] = []

    func send(request: HttpRequest) async throws -> HttpResponse {
        let body = String(decoding: request.body ?? Data(), as: UTF8.self)
        requests.append("\(request.target) \(request.headers.map { $0.value }) \(body)")
        throw TransportError.Failed(kind: .application, reason: "recorded")
    }
}

@main
struct Released {
    static let path = "71c713b8/swift"
    static let orders = "openbao+transit://transit/orders"
    static let signer = "openbao+transit://transit/signer"
    static let data = Data([0, 255, 42])
    static let dev = ProcessInfo.processInfo.environment["RELEASED_DEV_URL"]!
    static let real = ProcessInfo.processInfo.environment["RELEASED_REAL_URL"]!

    static func main() async throws {
        try await settingsAndStats()
        try await logins()
        try await send(Client(url: real, tokenFrom: { "unknown" }))
        let env = ["OPENBAO_URL": real, "OPENBAO_TOKEN": "unknown", "TENANT_ALLOWED_MOUNTS": "secret"]
        let client = try Client.fromEnv(
            env: env, provider: "openbao+kv2", allowedMounts: ["openbao+transit:transit"], loginFrom: nil,
            transport: URLSessionTransport.shared, tokenFrom: { "root" })
        try await transit(client)
        print("released 71c713b8: ok")
    }

    static func expect<T: Equatable>(_ actual: T, _ expected: T, line: UInt = #line) {
        precondition(actual == expected, "expected \(expected), found \(actual)", line: line)
    }

    static func settingsAndStats() async throws {
        let client = try Client(
            url: nil, urls: [dev], token: "root", roleId: nil, secretId: nil, namespace: nil, timeout: 61,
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

        let uri = "hashicorp+kv2://secret/\(path)/cached#user"
        try await client.write(uri: uri, value: "app")
        for _ in 0..<2 {
            expect(try await client.read(uri: uri).exposeString(), "app")
        }
        let stats: Stats = client.stats()
        let copy = Stats(
            operations: stats.operations, attempts: stats.attempts, failovers: stats.failovers,
            cacheHits: stats.cacheHits, tokenTtl: stats.tokenTtl, credentialTtls: stats.credentialTtls,
            fallbackReads: stats.fallbackReads, staleCacheHits: stats.staleCacheHits)
        expect([copy.cacheHits, copy.fallbackReads, copy.staleCacheHits], [1, 0, 0])
    }

    static func logins() async throws {
        let recorder = Recorder()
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

    /// The client's token is unknown, so only the argument `token` authorizes these requests.
    static func send(_ client: Client) async throws {
        let secret = "secret/data/\(path)/sent"
        try await client.send(method: "POST", path: secret, json: ["data": ["user": "first"]], token: "root")
        let patched = try await client.send(
            method: "PATCH", path: secret, query: nil, headers: ["Content-Type": "application/merge-patch+json"],
            json: nil, bytes: Data(#"{"data": {"user": "second"}}"#.utf8), token: "root", namespace: "", checked: true,
            timeout: 60)
        expect(patched.status(), 200)
        for (version, user) in ["1": "first", "2": "second"] {
            let response = try await client.send(method: "GET", path: secret, query: ["version": version], token: "root")
            expect(String(decoding: response.exposeBytes(), as: UTF8.self).contains(user), true)
        }
        let other = try await client.send(method: "GET", path: secret, token: "root", namespace: "missing", checked: false)
        expect(other.status(), 404)
        expect(try await client.send(method: "GET", path: secret, token: "", checked: false).status(), 403)
    }

    static func transit(_ client: Client) async throws {
        let (one, two, row) = (Data([1]), Data([2]), Data([3]))
        let ciphertext = try await client.transit(uri: orders, context: one, associatedData: row).encrypt(plaintext: data)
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
