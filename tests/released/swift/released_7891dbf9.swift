// A program written against commit 7891dbf9, for `cas` and `joinUri`; never edited afterwards.

import Baokit
import Foundation

@main
struct Released {
    static let folder = "openbao+kv2://secret/7891dbf9/swift/"
    static let dev = ProcessInfo.processInfo.environment["RELEASED_DEV_URL"]!

    static func main() async throws {
        let client = try Client(url: dev, token: "root", allowedMounts: ["secret"])
        let uri = try joinUri(folder: folder, name: "wifi office")
        let first: Value = ["key": "first"]
        _ = try await client.write(uri: uri, value: first, cas: 0)
        let saved = try await client.patch(uri: uri, changes: ["key": "second"], cas: 1)
        precondition(saved.newVersion == 2, "the patch wasn't saved")
        let stale = try? await client.patch(uri: uri, changes: ["key": "third"], cas: 1)
        precondition(stale == nil, "an old version was accepted")
        print("released 7891dbf9: ok")
    }
}
