// Literals, Codable and redaction.

import Baokit
import XCTest

private struct Database: Codable, Equatable {
    enum Mode: String, Codable { case primary, replica }

    var password: String
    var port: UInt16
    var modes: [Mode]
    var extra: Value
}

final class ValueTests: XCTestCase {
    func testLiteralsAndTheirRoundTrip() throws {
        let literal: Value = ["a": ["x\(1)", true, -1, 0.5, .null, [:], []]]
        let items: [Value] = [
            .text(value: "x1"), .flag(value: true), .integer(value: -1), .number(value: 0.5), .null,
            .object(entries: [:]), .array(items: []),
        ]
        XCTAssertEqual(literal, .object(entries: ["a": .array(items: items)]))
        XCTAssertEqual(try Value(encoding: literal), literal)
        XCTAssertEqual(try Value(encoding: UInt64.max), .unsigned(value: .max))
        XCTAssertEqual(try Value(encoding: Int64.min), .integer(value: .min))
    }

    func testCodableRoundTrip() async throws {
        let (client, path) = (try Client.fromEnv(), uniquePath())
        let uri = "openbao+kv2://secret/\(path)"
        var database = Database(password: "one", port: 5432, modes: [.replica], extra: ["ratio": 0.25])
        try await client.write(uri: uri, value: database)
        database.password = "two"
        try await client.rotate(uri: "\(uri)#password", value: database.password)
        let secret = try await client.read(uri: uri)
        XCTAssertEqual(try secret.expose(as: Database.self), database)

        try await client.kv2(mount: "secret").write(path: path, data: database)
        let document = try await client.request(method: "GET", path: "secret/data/\(path)")
        let response = try await client.send(method: "GET", path: "secret/data/\(path)")
        XCTAssertEqual(try document.expose(as: Envelope.self).data.data, database)
        XCTAssertEqual(try response.expose(as: Envelope.self).data.data, database)
    }

    func testDecodingErrorsNameThePositionButNotTheValue() async throws {
        let client = try Client.fromEnv()
        let cases: [(Value, String)] = [
            (["password": "p", "port": "\(canary)"], "'/port'"),
            (["password": "p", "port": 1, "modes": ["primary", "\(canary)"]], "'/modes/1'"),
            (["password": "\(canary)"], "'port' is missing"),
            (["password": "p", "port": 987_654_321], "does not fit"),
        ]
        for (value, expected) in cases {
            let uri = uniqueUri()
            try await client.write(uri: uri, value: value)
            let error = try await assertFails("WRONG_TYPE") {
                try await client.read(uri: uri).expose(as: Database.self)
            }
            XCTAssertTrue(error.localizedDescription.contains(expected), "\(error)")
            XCTAssertFalse(error.localizedDescription.contains("987654321"))
        }
    }

    func testUnencodableValuesFail() async throws {
        struct Throwing: Encodable {
            func encode(to encoder: any Encoder) throws { throw LeakyError() }
        }
        let client = try Client.fromEnv()
        let deep = (0..<200).reduce(Value.null) { inner, _ in ["a": inner] }
        try await assertFails("INVALID_VALUE") { try await client.write(uri: uniqueUri(), value: ["n": Double.nan]) }
        try await assertFails("INVALID_VALUE") { try await client.write(uri: uniqueUri(), value: Throwing()) }
        try await assertFails("INVALID_VALUE") { try await client.write(uri: uniqueUri(), value: deep) }
    }

    func testNumbersKeepTheirDigits() throws {
        XCTAssertEqual(try Value(encoding: Float(0.1)), 0.1)
        XCTAssertEqual(try Value(encoding: Decimal(string: "-19.990")), -19.99)
        for number in [0.1 + 0.2, 1e-7, 1e300, Double.pi, Double.leastNormalMagnitude] {
            XCTAssertEqual(try Value(encoding: number), .number(value: number))
        }
        let text = #"\" 0.12345678901234567890123 \"#
        XCTAssertEqual(try Value(encoding: [text, text]), ["\(text)", "\(text)"])
    }

    func testDecimalsThatWouldBeRoundedFail() async throws {
        for digits in ["0.12345678901234567890123", "1.00000000000000000001", "123456789012345678901234567"] {
            let error = try await assertFails("INVALID_VALUE") { try Value(encoding: ["n": Decimal(string: digits)]) }
            XCTAssertFalse(error.localizedDescription.contains(digits))
        }
    }

    func testNothingPrintsSecretsTokensOrCustomMetadata() async throws {
        let (exchanges, folder) = (Log<any Sendable>(), uniquePath())
        let transport = ClosureTransport {
            let response = try await URLSessionTransport.shared.send(request: $0)
            exchanges.append(($0, response))
            return response
        }
        let client = try Client.fromEnv(transport: transport)
        let (kv2, path) = (client.kv2(mount: "secret"), "\(folder)/a")
        let value: Value = [canary: ["\(canary)"]]
        let change = MetadataChange(customMetadata: [canary: canary])
        try await kv2.write(path: path, data: value)
        try await kv2.writeMetadata(path: path, change: change)
        let secret = try await kv2.read(path: path)
        XCTAssertTrue(secret.exposeJson().contains(canary))
        let holders: [Any] = [
            value, change, secret, secret.exposeValue(), kv2,
            try await kv2.versions(path: path),
            try await kv2.metadata(path: path),
            try await kv2.listDetailed(folder: folder),
            try await client.request(method: "GET", path: "secret/data/\(path)"),
            try await client.send(method: "GET", path: "secret/data/\(path)", headers: ["x-key": canary]),
            try client.rotation(value: value),
            try Client(url: variable("OPENBAO_URL"), token: canary),
            exchanges.items,
        ]
        assertRedacted(holders)
    }

    func testAuditDeviceIsPrintedWithoutItsOptions() {
        let device = AuditDevice(kind: "http", description: "SIEM", options: ["headers": canary])
        assertRedacted(device)
        assertRedacted(["siem/": device])
        XCTAssertEqual("\(device)", #"AuditDevice(kind: "http", description: "SIEM")"#)
    }
}

private struct Envelope: Decodable {
    struct Inner: Decodable { let data: Database }

    let data: Inner
}
