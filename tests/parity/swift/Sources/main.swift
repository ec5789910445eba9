// The Swift runner. See ../../README.md.

import Baokit
import Foundation

struct Step: Decodable {
    struct Options: Decodable {
        let minVersion: UInt64?
        let mustExist: Bool?
        let overwrite: Bool?
    }

    let op: String
    let args: [Value]
    let options: Options?

    func argument<T: Decodable>(_ index: Int) throws -> T {
        try JSONDecoder().decode(T.self, from: JSONEncoder().encode(args[index]))
    }
}

/// Signs with the `openssl` command, because Linux has no CryptoKit.
struct OpenSslSigner: DpopSigner {
    let publicKey = FileManager.default.contents(atPath: variable("PUBLIC_KEY"))!

    func sign(_ data: Data) async throws -> Data {
        let (process, input, output) = (Process(), Pipe(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = ["openssl", "dgst", "-sha256", "-keyform", "DER", "-sign", variable("PRIVATE_KEY")]
        (process.standardInput, process.standardOutput) = (input, output)
        try process.run()
        try input.fileHandleForWriting.write(contentsOf: data)
        try input.fileHandleForWriting.close()
        return output.fileHandleForReading.readDataToEndOfFile()
    }
}

func variable(_ name: String) -> String {
    ProcessInfo.processInfo.environment[name]!
}

func connect(route: String) throws -> Client {
    if route == "direct" { return try Client.fromEnv() }
    let signer = route == "api" ? OpenSslSigner() : nil
    return try Client.viaSecretsApi(url: variable("SECRETS_API_URL"), dpopSigner: signer) { variable("ACCESS_TOKEN") }
}

func call(_ client: Client, _ step: Step) async throws -> any Sendable {
    let (uri, overwrite): (String, Bool) = (try step.argument(0), step.options?.overwrite ?? false)
    switch step.op {
    case "read":
        let secret = try await client.read(uri: uri, minVersion: step.options?.minVersion)
        return (
            value: secret.exposeValue(), version: secret.version(), createdTime: secret.createdTime(),
            customMetadata: secret.customMetadata()
        )
    case "write": return try await client.write(uri: uri, value: step.args[1])
    case "rotate": return try await client.rotate(uri: uri, value: step.args[1], mustExist: step.options?.mustExist)
    case "patch": return try await client.patch(uri: uri, changes: step.args[1])
    case "delete": return try await client.delete(uri: uri)
    case "undelete": return try await client.undelete(uri: uri, versions: step.argument(1))
    case "destroy": return try await client.destroy(uri: uri, versions: step.argument(1))
    case "set_owner": return try await client.setOwner(uri: uri, owner: step.argument(1))
    case "versions":
        // The mirrors of `Versions` and `Metadata` are redacted.
        let it = try await client.versions(uri: uri)
        return (currentVersion: it.currentVersion, versions: it.versions, customMetadata: it.customMetadata)
    case "metadata":
        let it = try await client.metadata(uri: uri)
        return (
            currentVersion: it.currentVersion, versions: it.versions, customMetadata: it.customMetadata,
            createdTime: it.createdTime, updatedTime: it.updatedTime, oldestVersion: it.oldestVersion,
            maxVersions: it.maxVersions, casRequired: it.casRequired, metadataCasRequired: it.metadataCasRequired,
            deleteVersionAfter: it.deleteVersionAfter
        )
    case "list": return try await client.list(prefix: uri)
    case "search": return try await client.search(prefix: uri, text: step.argument(1))
    case "copy": return try await client.copy(fromUri: uri, toUri: step.argument(1), overwrite: overwrite)
    case "move": return try await client.move(fromUri: uri, toUri: step.argument(1), overwrite: overwrite)
    default: fatalError("unknown op \(step.op)")
    }
}

/// Converts a result to JSON by reflection, with its field names in snake case.
func fields(of result: Any) throws -> Value {
    if let encodable = result as? any Encodable { return try Value(encoding: encodable) }
    if let items = result as? [Any] { return .array(items: try items.map(fields)) }
    var entries: [String: Value] = [:]
    for (name, value) in Mirror(reflecting: result).children {
        entries[name!.map { $0.isUppercase ? "_\($0.lowercased())" : "\($0)" }.joined()] = try fields(of: value)
    }
    return .object(entries: entries)
}

let client = try connect(route: CommandLine.arguments[1])
let decoder = JSONDecoder()
decoder.keyDecodingStrategy = .convertFromSnakeCase
for step in try decoder.decode([Step].self, from: Data(contentsOf: URL(fileURLWithPath: CommandLine.arguments[2]))) {
    let result: Value
    do {
        result = try await fields(of: call(client, step))
    } catch let error as BaokitError {
        result = ["code": "\(error.code)"]
    }
    print(String(decoding: try JSONEncoder().encode(result), as: UTF8.self))
}
