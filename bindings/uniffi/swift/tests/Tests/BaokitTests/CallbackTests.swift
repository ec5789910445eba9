// The application's transport, token provider and signer.

import Baokit
import XCTest

private struct Signer: DpopSigner {
    /// P-256's base point.
    let publicKey = Data(
        base64Encoded: "BGsX0fLhLEJH+Lzm5WOkQPJ3A32BLeszoPShOUXYmMKWT+NC4v4af5uO5+tKfA+eFivOM1drMV7Oy7ZAaDe/UfU=")!
    let signature: @Sendable () throws -> Data

    func sign(_ data: Data) async throws -> Data {
        try signature()
    }
}

final class CallbackTests: XCTestCase {
    func testThrowingTransportFailsWithoutRetry() async throws {
        let client = try Client.fromEnv(transport: ClosureTransport { _ in throw LeakyError() })
        let error = try await assertFails("LOCAL_IO") { try await client.read(uri: uniqueUri()) }
        XCTAssertEqual(error.failure.tries, 1)
        XCTAssertTrue(error.cause is LeakyError)
        XCTAssertTrue(error.localizedDescription.contains("LeakyError"), "\(error)")
    }

    func testTransportErrorKeepsItsKindAndReason() async throws {
        let transport = ClosureTransport { _ in throw TransportError.Failed(kind: .afterSend, reason: "VPN lost") }
        let error = try await assertFails("INDETERMINATE") {
            try await Client.fromEnv(transport: transport).request(method: "POST", path: "a/b", body: ["n": 1])
        }
        XCTAssertTrue(error.localizedDescription.contains("VPN lost"), "\(error)")
        XCTAssertNil(error.cause)
    }

    func testThrowingTokenProviderIsNamed() async throws {
        let cases: [(any Error, String)] = [
            (LeakyError(), "LeakyError"), (TokenError.Failed(reason: "signed out"), "signed out"),
        ]
        for (thrown, expected) in cases {
            let client = try Client.viaSecretsApi(url: variable("OPENBAO_URL")) { throw thrown }
            let error = try await assertFails("LOCAL_IO") { try await client.read(uri: uniqueUri()) }
            XCTAssertTrue(error.localizedDescription.contains(expected), "\(error)")
            XCTAssertEqual(error.cause.map { "\($0)" }, "\(thrown)")
        }
    }

    func testThrowingSignerIsNamed() async throws {
        let signer = Signer { throw LeakyError() }
        let client = try Client.viaSecretsApi(url: variable("OPENBAO_URL"), dpopSigner: signer) { canary }
        let error = try await assertFails("LOCAL_IO") { try await client.read(uri: uniqueUri()) }
        XCTAssertTrue(error.localizedDescription.contains("LeakyError"), "\(error)")
    }

    func testRequestCarriesTheTokenAndTheSignature() async throws {
        let (headers, signature) = (Log<HttpHeader>(), Data(repeating: 4, count: 64))
        let transport = ClosureTransport {
            $0.headers.forEach(headers.append)
            throw LeakyError()
        }
        let client = try Client.viaSecretsApi(
            url: variable("OPENBAO_URL"), dpopSigner: Signer { signature }, transport: transport
        ) { canary }
        try await assertFails("LOCAL_IO") { try await client.read(uri: uniqueUri()) }
        let sent = Dictionary(uniqueKeysWithValues: headers.items.map { ($0.name, $0.value) })
        XCTAssertEqual(sent["authorization"], "DPoP \(canary)")
        XCTAssertEqual(sent["dpop"]?.split(separator: ".").last, signature.base64EncodedString().dropLast(2))
    }
}
