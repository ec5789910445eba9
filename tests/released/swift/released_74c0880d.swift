// A program written against commit 74c0880d, for `destroySecret` and `headers`; never edited afterwards.

import Baokit
import Foundation

/// Requires the gateway's header on each request.
final class Gateway: Transport {
    func send(request: HttpRequest) async throws -> HttpResponse {
        precondition(request.headers.contains { $0.name.lowercased() == "x-gateway" && $0.value == "key" })
        return try await URLSessionTransport.shared.send(request: request)
    }
}

@main
struct Released {
    static let path = "74c0880d/swift"
    static let dev = ProcessInfo.processInfo.environment["RELEASED_DEV_URL"]!

    static func main() async throws {
        let client = try Client(
            url: dev, token: "root", allowedMounts: ["secret"], more: ["headers": #"{"X-Gateway": "key"}"#],
            transport: Gateway())
        let uri = "openbao+kv2://secret/\(path)#user"
        try await client.write(uri: uri, value: "first")
        try await client.kv2(mount: "secret").destroySecret(path: path, timeout: 60)
        let change = try await client.write(uri: uri, value: "second")
        precondition(change.newVersion == 1, "the secret kept its versions")
        print("released 74c0880d: ok")
    }
}
