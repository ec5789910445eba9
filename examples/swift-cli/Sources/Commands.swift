// The tool's calls to baokit.

import Baokit
import Foundation

/// Commands for the secrets in one folder. Only `reveal` prints a value.
struct Commands {
    static let usage = "Commands: list, read NAME, reveal NAME KEY, rotate NAME KEY. Quote spaces. Ctrl-D exits."

    let client: Client
    let folder: String

    func run(_ line: String) async throws {
        let words = line.matches(of: #/"([^"]*)"|\S+/#).map { String($0.output.1 ?? $0.output.0) }
        switch (words.first, words.count) {
        case ("list", 1):
            for try await name in try client.names(prefix: folder) {
                // `a%20b` is listed as `a%2520b`.
                print(name.replacingOccurrences(of: "%25", with: "%"))
            }
        case ("read", 2):
            let secret = try await client.read(uri: uri(words[1]))
            for key in try secret.expose(as: [String: Value].self).keys.sorted() {
                print("\(key): ********")
            }
        case ("reveal", 3):
            print(try await client.read(uri: uri(words[1], key: words[2])).exposeString())
        case ("rotate", 3):
            let uri = try uri(words[1], key: words[2])
            // Fail on a mistyped key, which `rotate` would create through a Secrets API.
            _ = try await client.read(uri: uri)
            // Swift's default generator is cryptographically secure.
            let value = Data((0..<24).map { _ in UInt8.random(in: 0...255) }).base64EncodedString()
            let change = try await client.rotate(uri: uri, value: value)
            print("Rotated \(words[2]): \(words[1]) is at version \(change.newVersion).")
        default:
            tell("\(Self.usage)\n")
        }
    }

    private func uri(_ name: String, key: String? = nil) throws -> String {
        // The user types a plain name, and `joinUri` takes it as listed.
        try joinUri(folder: folder, name: escape(name: name), key: key)
    }
}

/// Returns a message for the user. baokit's own messages never contain a secret.
func explain(_ error: any Error) -> String {
    let offline = "Can't reach the server. Check your connection, then try again."
    switch error {
    case is SessionExpired:
        return "Your session has expired. Restart to sign in again."
    case is URLError:
        return offline
    case let error as BaokitError:
        // The cause is what the token function threw.
        if error.code == "LOCAL_IO", let cause = error.cause { return explain(cause) }
        if error.code == "PERMISSION_DENIED" { return "You don't have permission for this." }
        return error.isRetryable ? offline : error.localizedDescription
    default:
        return error.localizedDescription
    }
}
