// What the vectors don't cover for kept credentials, engines and applied rotations: cancellation, release and redaction.

import Baokit
import XCTest

final class CredentialTests: XCTestCase {
    func testChangesEndOnCloseAndThrowOnCancellation() async throws {
        let (client, uri) = (try Client.fromEnv(), uniqueUri())
        try await client.write(uri: uri, value: ["password": "one"])
        let (kept, seen) = (try await client.keep(uri: uri), Log<UInt64>())
        let follow: @Sendable () async throws -> Void = {
            for try await value in kept.changes { seen.append(value.generation) }
        }
        let (cancelled, closed) = (Task(operation: follow), Task(operation: follow))
        try await eventually { seen.items.count == 2 }
        cancelled.cancel()
        guard case .failure(is CancellationError) = await cancelled.result else { return XCTFail("it didn't throw") }
        await kept.close()
        try await closed.value
        XCTAssertEqual(seen.items, [1, 1])
    }

    func testReleasingAHandleRevokesItsLease() async throws {
        let revocations = Log<UInt16>()
        let transport = ClosureTransport {
            let response = try await URLSessionTransport.shared.send(request: $0)
            if $0.url.hasSuffix("/sys/leases/revoke") { revocations.append(response.status) }
            return response
        }
        let client = try clientWithEngines(transport: transport)
        _ = try await client.request(method: "POST", path: "sys/mounts/database", body: ["type": "database"])
        _ = try await client.request(method: "POST", path: "database/roles/app", body: ["default_ttl": 3600])
        var kept: Kept? = try await client.keep(uri: "openbao+database://database/app")
        XCTAssertEqual(revocations.items, [])
        XCTAssertEqual(try kept?.current().reason, "initial")
        kept = nil
        try await eventually { revocations.items == [204] }
    }

    func testCloseGivesUpOnARevocationAtItsTimeout() async throws {
        let transport = ClosureTransport {
            if $0.url.hasSuffix("/sys/leases/revoke") { try await Task.sleep(nanoseconds: 600_000_000_000) }
            return try await URLSessionTransport.shared.send(request: $0)
        }
        let client = try Client(
            url: variable("OPENBAO_URL"), token: variable("OPENBAO_TOKEN"), allowedMounts: ["openbao+database:slow"],
            transport: transport)
        defer { client.close() }
        _ = try await client.request(method: "POST", path: "sys/mounts/slow", body: ["type": "database"])
        _ = try await client.request(method: "POST", path: "slow/roles/app", body: ["default_ttl": 3600])
        let (kept, warnings) = (try await client.keep(uri: "openbao+database://slow/app"), Log<String>())
        let expiry = try XCTUnwrap(kept.current().expiresAt)
        XCTAssertEqual(Double(expiry), Date().timeIntervalSince1970 + 3600, accuracy: 120)
        try await assertFails("INVALID_VALUE") { try await kept.close(timeout: -1) }
        setWarningHandler { warnings.append($0) }
        try await kept.close(timeout: 0.05)
        let warning = try XCTUnwrap(warnings.items.first { $0.contains("LEASE_NOT_REVOKED") })
        XCTAssertFalse(warning.contains("within 3s"), warning)
    }

    func testCancellingATransitCallAbortsItsRequest() async throws {
        let requests = Log<String>()
        let hanging = ClosureTransport {
            requests.append($0.url)
            try await Task.sleep(nanoseconds: 600_000_000_000)
            throw LeakyError()
        }
        let key = try clientWithEngines(transport: hanging).transit(uri: "openbao+transit://transit/orders")
        let call = Task { try await key.encrypt(plaintext: Data()) }
        try await eventually { !requests.items.isEmpty }
        call.cancel()
        guard case .failure(is CancellationError) = await call.result else { return XCTFail("it didn't throw") }
    }

    func testFailedStepIsReportedByItsTypeOrReason() async throws {
        let (client, uri) = (try Client.fromEnv(), "\(uniqueUri())#password")
        try await client.write(uri: uri, value: "old-\(canary)")
        let cases: [(any Error, String)] = [(LeakyError(), "LeakyError"), (StepError.Failed(reason: "28P01"), "28P01")]
        for (thrown, reported) in cases {
            let steps = ClosureSteps { name, old, new in
                assertRedacted([old as Any, new])
                if name == "test" { throw thrown }
            }
            let error = try await assertFails("ROTATION_FAILED") {
                try await client.rotateApplied(uri: uri, rotation: client.rotation(value: "\(canary)"), steps: steps)
            }
            XCTAssertTrue(error.localizedDescription.contains(reported), "\(error)")
        }
    }

    func testStepsThatFormatTheirArgumentFailUnlessTheyOnlyLogIt() async throws {
        let (client, uri) = (try Client.fromEnv(), "\(uniqueUri())#password")
        try await client.write(uri: uri, value: "old")
        let logging = ClosureSteps { name, _, new in
            XCTAssertEqual(String(reflecting: new).contains("[redacted]-"), name == "test")
        }
        try await client.rotateApplied(uri: uri, rotation: client.rotation(), steps: logging)

        let passwords = Log<String>()
        let formatting = ClosureSteps { name, _, new in
            if name == "apply" { passwords.append("\(new)") }
            if name == "test" && !passwords.items.contains("\(new)") { throw LeakyError() }
        }
        let error = try await assertFails("ROTATION_FAILED") {
            try await client.rotateApplied(uri: uri, rotation: client.rotation(), steps: formatting)
        }
        XCTAssertTrue(error.localizedDescription.contains("may be the placeholder and must be reset"), "\(error)")
        XCTAssertEqual(passwords.items, ["SecretValue([redacted])"])
    }

    func testBadPeriodAndBadResultOfCreateAreRejected() async throws {
        let client = try Client.fromEnv()
        for period in [-1, Double.nan] {
            try await assertFails("INVALID_VALUE") { try client.rotation(ifOlderThan: period) }
        }
        let folder = "\(uniqueUri())/"
        try await client.write(uri: "\(folder)db", value: ["password": "old"])
        let steps = CreatingSteps(steps: ClosureSteps { _, _, _ in }, created: "\(canary)")
        try await assertFails("INVALID_VALUE") {
            try await client.rotateApplied(uri: "\(folder)db", rotation: client.rotation(), steps: steps)
        }
        let statuses = try await client.rotationStatus(prefix: folder)
        XCTAssertEqual(statuses.map(\.state), ["failed"])
    }

    func testNothingPrintsPasswordsPrivateKeysOrPlaintexts() async throws {
        // One response with the fields of every call.
        let plaintext: Value = "\(Data(canary.utf8).base64EncodedString())"
        let data: Value = [
            "ttl": 3600, "password": "\(canary)", "plaintext": plaintext, "certificate": "", "serial_number": "",
            "ciphertext": "a",
            "private_key": "\(canary)", "private_key_type": "ec", "expiration": 4_102_444_800,
            "batch_results": [["plaintext": plaintext], ["error": "\(canary)"]],
        ]
        let body = try JSONEncoder().encode(["data": data, "lease_id": "", "lease_duration": 0, "renewable": false])
        let headers = [HttpHeader(name: "content-type", value: "application/json")]
        let client = try clientWithEngines(
            transport: ClosureTransport { _ in HttpResponse(status: 200, headers: headers, body: body) })
        let (role, pki) = ("openbao+database://database/static-creds/app", "openbao+pki://pki/web")
        let key = try client.transit(uri: "openbao+transit://transit/orders", context: Data(canary.utf8))
        let kept = try await client.keep(uri: pki, commonName: "web")
        let decrypted = try await key.decrypt(ciphertext: "a")
        XCTAssertEqual(decrypted.expose(), Data(canary.utf8))
        XCTAssertTrue(try kept.current().value.exposeJson().contains(canary))
        let holders: [Any] = [
            key, decrypted, kept, kept.changes, try kept.current(),
            try await key.decryptBatch(ciphertexts: ["a", "b"]),
            try await key.dataKey(),
            try await client.lease(uri: role),
            try await client.issue(uri: pki, commonName: "web"),
        ]
        assertRedacted(holders)
    }
}

private func clientWithEngines(transport: any Transport = URLSessionTransport.shared) throws -> Client {
    try Client(
        url: variable("OPENBAO_URL"), token: variable("OPENBAO_TOKEN"),
        allowedMounts: ["openbao+database:database", "openbao+transit:transit", "openbao+pki:pki"], transport: transport
    )
}
