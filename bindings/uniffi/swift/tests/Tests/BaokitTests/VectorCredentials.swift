// The vectors' calls for engines, kept credentials and applied rotations.

import Baokit
import Foundation

func callCredentials(_ client: Client, _ step: Value, handles: Log<Kept>) async throws -> Value {
    let (uri, leaseId, names) = (step["uri"].text, step["lease_id"].text, step["certificate"])
    var kept: Kept { handles.items[Int(step["handle"].number ?? 0)] }
    switch step["op"].text {
    case "rotate_with": return try versions(await client.rotateWith(uri: uri, rotation: client.rotation()))
    case "rotate_applied": return try await rotateApplied(client, step)
    case "lease":
        let leased = try await client.lease(uri: uri)
        return try object([
            "value": leased.value.exposeValue(), "lease_id": leased.leaseId, "lease_duration": leased.leaseDuration,
            "renewable": leased.renewable,
        ])
    case "renew_lease":
        let lease = try await client.renewLease(uri: uri, leaseId: leaseId, increment: step["increment"].seconds)
        return try object([
            "lease_id": lease.leaseId, "lease_duration": lease.leaseDuration, "renewable": lease.renewable,
        ])
    case "revoke_lease": try await client.revokeLease(uri: uri, leaseId: leaseId)
    case "issue":
        let issued = try await client.issue(
            uri: uri, commonName: names["common_name"].text, altNames: names["alt_names"].texts,
            ipSans: names["ip_sans"].texts, uriSans: names["uri_sans"].texts, ttl: names["ttl"].seconds)
        return try object([
            "certificate": issued.certificate, "ca_chain": issued.caChain,
            "private_key": issued.privateKey.exposeValue(), "private_key_type": issued.privateKeyType,
            "serial_number": issued.serialNumber, "expiration": issued.expiration,
        ])
    case "transit": return try await run(step["action"].text, on: key(client, step), item: step["item"])
    case "transit_batch":
        let items = repeatElement(step["items"].items, count: Int(step["copies"].number ?? 1)).flatMap { $0 }
        return try await run(step["action"].text, on: key(client, step), items: items)
    case "keep" where names == .null: handles.append(try await client.keep(uri: uri))
    case "keep":
        handles.append(
            try await client.keep(
                uri: uri, commonName: names["common_name"].text, altNames: names["alt_names"].texts,
                ipSans: names["ip_sans"].texts, uriSans: names["uri_sans"].texts, ttl: names["ttl"].seconds))
    case "kept_current": return try describe(kept.current())
    case "kept_refresh": return try describe(await kept.refresh())
    case "kept_change":
        for try await value in kept.changes where value.generation >= step["generation"].number ?? 0 {
            return try describe(value)
        }
        return ["ended": true]
    case "kept_close": await kept.close()
    case let op: return unknown(op)
    }
    return [:]
}

private func key(_ client: Client, _ step: Value) throws -> Transit {
    let options = step["options"]
    return try client.transit(
        uri: step["uri"].text, context: options["context"].optionalBytes,
        associatedData: options["associated_data"].optionalBytes, hashAlgorithm: options["hash_algorithm"].optionalText,
        signatureAlgorithm: options["signature_algorithm"].optionalText)
}

private func run(_ action: String, on key: Transit, item: Value) async throws -> Value {
    let (bytes, text) = (item["bytes"].bytes, item["text"].text)
    switch action {
    case "encrypt": return try value(await key.encrypt(plaintext: bytes))
    case "decrypt": return try describe(await key.decrypt(ciphertext: text))
    case "rewrap": return try value(await key.rewrap(ciphertext: text))
    case "sign": return try value(await key.sign(input: bytes))
    case "verify": return try value(await key.verify(input: bytes, signature: text))
    default: return unknown(action)
    }
}

private func run(_ action: String, on key: Transit, items: [Value]) async throws -> Value {
    let (bytes, texts) = (items.map(\.["bytes"].bytes), items.map(\.["text"].text))
    switch action {
    case "encrypt": return try batch(await key.encryptBatch(plaintexts: bytes), value)
    case "decrypt": return try batch(await key.decryptBatch(ciphertexts: texts)) { try describe($0) }
    case "rewrap": return try batch(await key.rewrapBatch(ciphertexts: texts), value)
    case "sign": return try batch(await key.signBatch(inputs: bytes), value)
    case "verify": return try batch(await key.verifyBatch(pairs: zip(bytes, texts).map(SignedInput.init)), value)
    default: return unknown(action)
    }
}

private func rotateApplied(_ client: Client, _ step: Value) async throws -> Value {
    let calls = Log<Value>()
    let given: Value? = step["value"] == .null ? .none : .some(step["value"])
    let rotation = try client.rotation(
        value: given, mustExist: step["must_exist"].optionalFlag, ifOlderThan: step["if_older_than"].seconds)
    let recorded = ClosureSteps { name, old, new in
        let isFailingCall = step["failing_calls"].items.contains { $0.number == UInt64(calls.items.count) }
        calls.append(["step": "\(name)", "old": old?.exposeValue() ?? .null, "new": new.exposeValue()])
        if isFailingCall || step["failing"].texts.contains(name) { throw LeakyError() }
    }
    let created = step["created"]
    let steps: any RotationSteps = created == .null ? recorded : CreatingSteps(steps: recorded, created: created)
    let result = await caught {
        try versions(await client.rotateApplied(uri: step["uri"].text, rotation: rotation, steps: steps))
    }
    guard case .object(var fields) = result else { return result }
    fields["calls"] = .array(items: calls.items)
    return .object(entries: fields)
}

private func versions(_ rotated: Rotated) throws -> Value {
    try object(["old_version": rotated.oldVersion, "new_version": rotated.newVersion])
}

private func value(_ value: some Encodable) throws -> Value {
    try object(["value": value])
}

private func describe(_ plaintext: Plaintext) throws -> Value {
    try value([UInt8](plaintext.expose()))
}

private func describe(_ kept: KeptValue) throws -> Value {
    try object(["value": kept.value.exposeValue(), "generation": kept.generation, "reason": kept.reason])
}

private func unknown(_ name: String) -> Value {
    ["code": "FOREIGN", "subject": "the runner doesn't know \(name)"]
}

extension Value {
    fileprivate var seconds: Seconds? { number.map { Seconds($0) } }

    fileprivate var bytes: Data { Data(items.compactMap(\.number).map { UInt8($0) }) }

    fileprivate var optionalBytes: Data? { self == .null ? nil : bytes }
}
