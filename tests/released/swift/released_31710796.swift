// A program written against commit 31710796, for scheduled rotation; never edited afterwards.

import Baokit
import Foundation

struct Steps: CreatingRotationSteps {
    func create(old: Secret?, generated: SecretValue) async throws -> Value { ["key": "issued"] }
    func apply(old: Secret?, new: SecretValue) async throws {}
    func test(new: SecretValue) async throws {}
    func undo(old: Secret?, new: SecretValue) async throws {}
}

@main
struct Released {
    static let folder = "openbao+kv2://secret/31710796/swift/"
    static let dev = ProcessInfo.processInfo.environment["RELEASED_DEV_URL"]!

    static func main() async throws {
        let client = try Client(url: dev, token: "root", allowedMounts: ["secret"])
        for _ in 0..<2 {
            let daily = try client.rotation(ifOlderThan: 86400)
            let done = try await client.rotateApplied(uri: "\(folder)db", rotation: daily, steps: Steps())
            precondition(done.newVersion == 1, "the secret was rotated twice")
        }
        let statuses = try await client.rotationStatus(prefix: folder)
        precondition(statuses.map(\.state) == ["ok"], "the state isn't ok")
        print("released 31710796: ok")
    }
}
