// Writes, reads and rotates a secret on the server at OPENBAO_URL, with the generated sources instead of the package.
// See docs/install/swift.md for how to run it.

import Foundation

let uri = "openbao+kv2://secret/quickstart/swift#token"

@main
struct Quickstart {
    static func main() async throws {
        let client = try Client.fromEnv(env: ProcessInfo.processInfo.environment)
        _ = try await client.write(uri: uri, value: .text(value: "old-value"))
        let token = try await client.read(uri: uri)
        print("the token is \(try token.exposeString())")
        let done = try await client.rotate(uri: uri, value: .text(value: "new-value"))
        print("rotated: version \(done.oldVersion) -> \(done.newVersion)")
    }
}
