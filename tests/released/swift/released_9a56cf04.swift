// A program written against commit 9a56cf04, for `keep`, transit and `readMany`; never edited afterwards.

import Baokit
import Foundation

/// An application's own protocol, as it would declare one for a test double.
protocol SecretReader {
    func read(uri: String, minVersion: UInt64?, timeout: Seconds?) async throws -> Secret
}

extension Client: SecretReader {}

@main
struct Released {
    static let secret = "openbao+kv2://secret/9a56cf04/swift"
    static let orders = "openbao+transit://transit/orders"
    static let data = Data([0, 255, 42])

    static func main() async throws {
        let (dev, real) = (try connect("DEV"), try connect("REAL"))
        try await reads(dev)
        try await keptValues(dev)
        try await keptCertificate(real)
        try await encryption(real)
        try await signatures(real)
        print("released 9a56cf04: ok")
    }

    static func connect(_ server: String) throws -> Client {
        try Client(
            url: ProcessInfo.processInfo.environment["RELEASED_\(server)_URL"], token: "root",
            allowedMounts: ["secret", "openbao+database:database", "openbao+transit:transit", "openbao+pki:pki"],
            more: ["keep_token_alive": "true"])
    }

    static func expect<T: Equatable>(_ actual: T, _ expected: T, line: UInt = #line) {
        precondition(actual == expected, "expected \(expected), found \(actual)", line: line)
    }

    static func code<T>(_ item: Result<T, BaokitError>) -> String? {
        if case .failure(let error) = item { error.code } else { nil }
    }

    static func reads(_ client: Client) async throws {
        try await client.write(uri: "\(secret)/many#user", value: "app")
        let uris = ["\(secret)/many#user", "\(secret)/many#host", "\(secret)/missing"]
        let items: [Result<Secret, BaokitError>] = try await client.readMany(uris: uris, timeout: 60)
        expect(items.map(code), [nil, "FRAGMENT_NOT_FOUND", "SECRET_NOT_FOUND"])
        expect(try items[0].get().exposeString(), "app")
        let reader: any SecretReader = client
        expect(try await reader.read(uri: uris[0], minVersion: 1, timeout: 60).exposeString(), "app")
    }

    static func keptValues(_ client: Client) async throws {
        let uri = "\(secret)/kept#password"
        try await client.write(uri: uri, value: "one")
        let user: Kept = try await client.keep(uri: "openbao+database://database/app", timeout: 60)
        let first: KeptValue = try user.current()
        expect(first.generation, 1)
        expect(first.reason, "initial")

        let password = try await client.keep(uri: uri)
        expect(try password.current().value.exposeString(), "one")
        try await client.write(uri: uri, value: "two")
        // This takes a second, after which the user is old enough to be replaced.
        expect(try await password.refresh().value.exposeString(), "two")
        await password.close()

        expect(try await user.refresh().reason, "rejected")
        var seen: [UInt64] = []
        for try await value in user.changes {
            seen.append(value.generation)
            expect(value.value.exposeJson() == first.value.exposeJson(), false)
            await user.close()
        }
        expect(seen, [2])
    }

    static func keptCertificate(_ client: Client) async throws {
        let kept = try await client.keep(
            uri: "openbao+pki://pki/web", commonName: "a.test", altNames: ["b.test"], ipSans: ["127.0.0.1"],
            uriSans: ["spiffe://a/b"], ttl: 600)
        expect(try kept.current().value.exposeJson().contains("PRIVATE KEY"), true)
        await kept.close()
    }

    static func encryption(_ client: Client) async throws {
        let context = Data("tenant".utf8)
        let key: Transit = try client.transit(uri: orders, context: context)
        let rewrapped = try await key.rewrap(ciphertext: key.encrypt(plaintext: data, timeout: 60))
        let plaintext: Plaintext = try await key.decrypt(ciphertext: rewrapped)
        expect(plaintext.expose(), data)
        let encrypted = try await key.encryptBatch(plaintexts: [data])[0].get()
        let ciphertext = try await key.rewrapBatch(ciphertexts: [encrypted])[0].get()

        let row = try client.transit(uri: orders, context: context, associatedData: Data("row 1".utf8))
        let bound = try await row.encrypt(plaintext: data)
        expect(try await row.decrypt(ciphertext: bound).expose(), data)
        let items = try await key.decryptBatch(ciphertexts: [bound, ciphertext])
        expect(code(items[0]), "REQUEST_REJECTED")
        expect(try items[1].get().expose(), data)
    }

    static func signatures(_ client: Client) async throws {
        let key = try client.transit(
            uri: "openbao+transit://transit/signer", hashAlgorithm: "sha2-512", signatureAlgorithm: "pkcs1v15")
        expect(try await key.verify(input: data, signature: key.sign(input: data)), true)
        let signature = try await key.signBatch(inputs: [data])[0].get()
        let pairs = [SignedInput(input: data, signature: signature), SignedInput(input: Data([1]), signature: signature)]
        expect(try await key.verifyBatch(pairs: pairs).map { try $0.get() }, [true, false])
    }
}
