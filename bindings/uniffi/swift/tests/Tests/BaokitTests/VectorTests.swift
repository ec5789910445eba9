// Runs every case of the flow server through the public API. The server compares the results.

import Baokit
import XCTest

/// The needs that this binding supports. A new need is skipped, which fails the test.
private let supported: Set = [
    "prefix", "ref", "provider", "expose_text", "files", "verify_tls", "tenant_code", "connect_errors", "token_calls",
    "verify_errors",
]

final class VectorTests: XCTestCase {
    func testEveryVectorGivesItsResult() async throws {
        let server = try variable("BAOKIT_FLOWS")
        let all: Value = try await control("GET", "\(server)/cases")
        for vector in all["cases"].items {
            let url = "\(server)/cases/\(vector["id"].text)"
            let missing = vector["needs"].items.first { !supported.contains($0.text) }
            let outcome: Value = if let missing { ["skipped": missing] } else { try await play(vector, at: url) }
            let verdict: Value = try await control("POST", "\(url)/finish", outcome)
            XCTAssertEqual(verdict["ok"], true, "\(vector["name"].text): \(verdict["problem"].text)")
        }
        let tally: Value = try await control("POST", "\(server)/end")
        XCTAssertEqual(tally["skipped"].items.map(\.["name"].text), [])
    }

    func testJoinUriVectors() async throws {
        let file = try Data(contentsOf: URL(fileURLWithPath: variable("BAOKIT_URI_JOIN")))
        let vectors = try JSONDecoder().decode(Value.self, from: file)["cases"].items
        XCTAssertFalse(vectors.isEmpty)
        for vector in vectors {
            let join = {
                try joinUri(folder: vector["folder"].text, name: vector["name"].text, key: vector["key"].optionalText)
            }
            if let code = vector["code"].optionalText {
                try await assertFails(code, join)
            } else {
                XCTAssertEqual(try join(), vector["canonical"].text)
            }
        }
    }
}

private func play(_ vector: Value, at url: String) async throws -> Value {
    guard ["path", "tenant", "flow"].contains(vector["kind"].text) else {
        return ["results": [await caught { try parse(vector) }]]
    }
    let started: Value = try await control("POST", "\(url)/start")
    let client: Client
    do {
        client = try makeClient(vector, env: started["env"].strings)
    } catch {
        return ["error": describe(error)]
    }
    defer { client.close() }
    let handles = Log<Kept>()
    var results: [Value] = []
    for step in vector["steps"].items {
        let copies = await withTaskGroup(of: Value.self) { group in
            for _ in 0..<(step["parallel"].number ?? 1) {
                group.addTask { await caught { try await call(client, step, handles: handles) } }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        results.append(copies.count == 1 ? copies[0] : .array(items: copies))
    }
    return ["results": .array(items: results)]
}

private func parse(_ vector: Value) throws -> Value {
    let (text, legacy, mount) = (vector["input"].text, vector["legacy"] == true, vector["mount"].optionalText)
    switch (vector["kind"].text, vector["as"].text) {
    case ("config", _):
        return try describeSettings(env: vector["env"].strings, provider: vector["provider"].text)
    case ("pointer", "ref"):
        switch try parseSecretRef(text: text) {
        case .uri(let uri): return ["canonical": "\(uri)"]
        case .pointer(let pointer): return ["canonical": "\(pointer)"]
        }
    case ("pointer", _):
        return ["canonical": "\(try SecretPointer.parse(text: text))"]
    case (_, "secret"):
        let uri = try SecretUri.parse(text: text, acceptLegacy: legacy, mount: mount)
        return try object([
            "canonical": "\(uri)", "provider": uri.provider(), "mount": uri.mount(), "path": uri.path(),
            "fragment": uri.fragment(), "version": uri.version(),
        ])
    case (_, let form):
        let prefix = try SecretPrefix.parse(
            text: text, acceptLegacy: legacy, wildcard: form == "wildcard", mount: mount)
        return ["canonical": "\(prefix)"]
    }
}

private func makeClient(_ vector: Value, env: [String: String]) throws -> Client {
    let provider = vector["provider"].text
    guard let tenant = vector["tenant"].optionalText else { return try Client.fromEnv(env: env, provider: provider) }
    return try Client(
        url: env["OPENBAO_URL"], token: env["OPENBAO_TOKEN"], tenantId: tenant,
        allowedMounts: env["TENANT_ALLOWED_MOUNTS"]?.components(separatedBy: ","), provider: provider)
}

private func call(_ client: Client, _ step: Value, handles: Log<Kept>) async throws -> Value {
    let (uri, path, method, value) = (step["uri"].text, step["path"].text, step["method"].text, step["value"])
    let (kv2, body) = (client.kv2(mount: step["mount"].text), step["body"] == .null ? nil : step["body"])
    switch step["op"].text {
    case "read": return try describe(await client.read(uri: uri, strong: step["strong"] == true))
    case "read_text": return ["value": .text(value: try await client.read(uri: uri).exposeString())]
    case "write": return try describe(await client.write(uri: uri, value: value, cas: step["cas"].number))
    case "patch": return try describe(await client.patch(uri: uri, changes: value, cas: step["cas"].number))
    case "rotate":
        return try describe(await client.rotate(uri: uri, value: value, mustExist: step["must_exist"].optionalFlag))
    case "delete": try await client.delete(uri: uri)
    case "versions": return try describe(await client.versions(uri: uri))
    case "list":
        let sequence = try client.names(prefix: uri)
        let names = try await sequence.reduce(into: []) { $0.append($1) }
        return try describe(Names(names: names, isComplete: await sequence.isComplete))
    case "kv2_read":
        return try describe(await kv2.read(path: path, version: step["version"].number, strong: step["strong"] == true))
    case "kv2_write":
        let written = try await kv2.write(path: path, data: value, cas: step["cas"].number)
        return try object(["version": written.version, "created_time": written.createdTime])
    case "kv2_delete":
        let versions = step["versions"]
        try await kv2.delete(path: path, versions: versions == .null ? nil : versions.items.compactMap(\.number))
    case "destroy": try await client.destroy(uri: uri, versions: step["versions"].items.compactMap(\.number))
    case "undelete": try await client.undelete(uri: uri, versions: step["versions"].items.compactMap(\.number))
    case "kv2_destroy_secret": try await kv2.destroySecret(path: path)
    case "kv2_write_metadata":
        try await kv2.writeMetadata(path: path, change: MetadataChange(customMetadata: step["custom"].strings))
    case "kv2_scan": return try describe(await kv2.scan(folder: path))
    case "move_all": try await client.move(fromUri: uri, toUri: step["to"].text, allVersions: true)
    case "kv2_versions": return try describe(await kv2.versions(path: path))
    case "kv2_list": return try describe(await kv2.list(folder: path))
    case "request": return ["value": try await client.request(method: method, path: path, body: body).exposeValue()]
    case "send":
        let response = try await client.send(
            method: method, path: path, query: step["query"].strings, headers: step["headers"].strings, json: body,
            token: step["token"].optionalText, namespace: step["namespace"].optionalText,
            checked: step["checked"] != false)
        return try object(["status": response.status(), "headers": response.headers(), "value": response.exposeValue()])
    case "escape": return ["value": .text(value: escape(name: step["name"].text))]
    case "lookup_self":
        let token = try await client.lookupSelf()
        return try object([
            "accessor": token.accessor, "policies": token.policies, "ttl": token.ttl, "renewable": token.renewable,
            "num_uses": token.numUses,
        ])
    case "renew_self":
        let renewal = try await client.renewSelf(increment: step["increment"].number)
        return try object(["lease_duration": renewal.leaseDuration, "renewable": renewal.renewable])
    case "revoke_self": try await client.revokeSelf()
    case "admit_prefix": _ = try client.admitPrefix(uri: uri)
    case "close": client.close()
    case "read_many": return try batch(await client.readMany(uris: step["uris"].texts)) { try describe($0) }
    case "watch": return try await firstVersions(client, uris: step["uris"].texts)
    default: return try await callCredentials(client, step, handles: handles)
    }
    return [:]
}

private func firstVersions(_ client: Client, uris: [String]) async throws -> Value {
    let tasks = uris.map { uri in Task { try await client.watch(uri: uri).next().version } }
    var items: [Value] = []
    for task in tasks {
        items.append(["version": .unsigned(value: try await task.value)])
    }
    return ["items": .array(items: items)]
}

func batch<T>(_ results: [Result<T, BaokitError>], _ success: (T) throws -> Value) throws -> Value {
    let items = try results.map { result in
        switch result {
        case .success(let value): try success(value)
        case .failure(let error): describe(error)
        }
    }
    return ["items": .array(items: items)]
}

func caught(_ call: () async throws -> Value) async -> Value {
    do {
        return try await call()
    } catch {
        return describe(error)
    }
}

private func describe(_ error: any Error) -> Value {
    guard let failure = (error as? BaokitError)?.failure else { return ["code": "FOREIGN", "subject": "\(error)"] }
    return [
        "code": .text(value: failure.code.code), "subject": failure.subject.map(Value.text) ?? .null,
        "server_messages": failure.serverMessages.exposeValue(),
    ]
}

private func describe(_ secret: Secret) throws -> Value {
    try object([
        "value": secret.exposeValue(), "version": secret.version(), "created_time": secret.createdTime(),
        "custom_metadata": secret.customMetadata(),
    ])
}

private func describe(_ change: Change) throws -> Value {
    try object(["old_version": change.oldVersion, "new_version": change.newVersion, "created": change.created])
}

private func describe(_ names: Names) throws -> Value {
    try object(["names": names.names, "is_complete": names.isComplete])
}

private func describe(_ history: Versions) throws -> Value {
    let versions = try history.versions.map {
        try object([
            "version": $0.version, "created_time": $0.createdTime, "deletion_time": $0.deletionTime,
            "destroyed": $0.destroyed,
        ])
    }
    return try object([
        "current_version": history.currentVersion, "custom_metadata": history.customMetadata, "versions": versions,
    ])
}

func object(_ fields: [String: any Encodable]) throws -> Value {
    .object(entries: try fields.mapValues { try $0 as? Value ?? Value(encoding: $0) })
}

/// Reads the fields of a case. A missing field is null or empty.
extension Value {
    subscript(key: String) -> Value {
        if case .object(let entries) = self { entries[key] ?? .null } else { .null }
    }

    var items: [Value] {
        if case .array(let items) = self { items } else { [] }
    }

    var strings: [String: String] {
        if case .object(let entries) = self { entries.compactMapValues(\.optionalText) } else { [:] }
    }

    var optionalText: String? {
        if case .text(let value) = self { value } else { nil }
    }

    var optionalFlag: Bool? {
        if case .flag(let value) = self { value } else { nil }
    }

    var text: String { optionalText ?? "" }

    var texts: [String] { items.map(\.text) }

    var number: UInt64? {
        switch self {
        case .integer(let value): UInt64(value)
        case .unsigned(let value): value
        default: nil
        }
    }
}
