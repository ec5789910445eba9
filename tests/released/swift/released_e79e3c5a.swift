// A program written against commit e79e3c5a, for logins, telemetry and more engines; never edited afterwards.

import Baokit
import Foundation

/// Records the name and the error of each operation.
final class Operations: ClientObserver, @unchecked Sendable {
    private let lock = NSLock()
    private var lines: [String] = []

    var ended: [String] {
        lock.lock()
        defer { lock.unlock() }
        return lines
    }

    func onEnd(span: ObservedSpan, outcome: SpanOutcome) {
        guard span.kind == "operation" else { return }
        let result = outcome.error ?? "ok"
        lock.lock()
        defer { lock.unlock() }
        lines.append("\(span.name) \(result)")
    }
}

@main
struct Released {
    static let secret = "openbao+kv2://secret/e79e3c5a/swift"
    static let orders = "openbao+transit://transit/orders"

    static func main() async throws {
        let (dev, real) = (try connect("DEV"), try connect("REAL"))
        try await observerAndStats(dev)
        try await leases(dev)
        try await reads(real)
        try await dataKeysAndHmacs(real)
        try await loginAndApproval()
        print("released e79e3c5a: ok")
    }

    static func url(_ server: String) -> String? {
        ProcessInfo.processInfo.environment["RELEASED_\(server)_URL"]
    }

    static func connect(_ server: String) throws -> Client {
        try Client(
            url: url(server), token: "root",
            allowedMounts: ["secret", "openbao+lease:database", "openbao+transit:transit", "openbao+kv1:legacy"],
            more: ["consistency": "session"])
    }

    static func expect<T: Equatable>(_ actual: T, _ expected: T, line: UInt = #line) {
        precondition(actual == expected, "expected \(expected), found \(actual)", line: line)
    }

    static func observerAndStats(_ client: Client) async throws {
        let observer = Operations()
        try client.observe(observer)
        _ = try? await client.read(uri: "\(secret)/missing")
        expect(observer.ended, ["baokit.read SECRET_NOT_FOUND"])
        let stats: Stats = client.stats()
        expect(stats.operations.map { $0.operation }, ["read"])
        let copy = Stats(
            operations: stats.operations, attempts: stats.attempts, failovers: stats.failovers,
            cacheHits: stats.cacheHits, tokenTtl: stats.tokenTtl, credentialTtls: stats.credentialTtls)
        expect(copy.failovers + copy.cacheHits, 0)
    }

    static func leases(_ client: Client) async throws {
        let kept = try await client.keep(uri: "openbao+lease://database/app")
        let value = try kept.current()
        expect(value.expiresAt == nil, false)
        try await kept.close(timeout: 60)
    }

    static func reads(_ client: Client) async throws {
        try await client.write(uri: "\(secret)/strong#user", value: "app")
        expect(try await client.read(uri: "\(secret)/strong#user", strong: true).exposeString(), "app")
        expect(try await client.read(uri: "openbao+kv1://legacy/app#user").exposeString(), "app")
    }

    static func dataKeysAndHmacs(_ client: Client) async throws {
        let (one, two) = (Data([1]), Data([2]))
        let dataKey: DataKey = try await client.transit(uri: orders, context: one).dataKey()
        let wrapped = try await client.transit(uri: orders, context: two, bits: 512).wrappedDataKey()
        let batch = try client.transit(uri: orders, contexts: [one, two])
        let keys = try await batch.decryptBatch(ciphertexts: [dataKey.ciphertext, wrapped]).map { try $0.get() }
        expect(keys[0].expose(), dataKey.plaintext.expose())
        expect(keys[1].expose().count, 64)

        let key = try client.transit(uri: orders)
        let hmac = try await key.hmac(input: one)
        expect(try await key.verifyHmac(input: one, hmac: hmac), true)
        let pairs = try await key.hmacBatch(inputs: [one, two]).map { SignedInput(input: one, signature: try $0.get()) }
        expect(try await key.verifyHmacBatch(pairs: pairs).map { try $0.get() }, [true, false])
    }

    static func loginAndApproval() async throws {
        _ = try Client(url: url("REAL"), more: ["auth_role": "app"], loginFrom: .jwt { "jwt" })
        let request = LoginRequest(path: "auth/userpass/login/app", body: ["password": "password"])
        let client = try Client(url: url("REAL"), loginFrom: .request { request })
        do {
            try await client.sys { try await $0.putPolicy(name: "deferred", policy: "# none") }
            preconditionFailure("the request wasn't deferred")
        } catch let error as BaokitError {
            expect(error.code, "APPROVAL_REQUIRED")
            expect(error.advice.isEmpty, false)
            expect(error.approval?.accessor.isEmpty, false)
        }
    }
}
