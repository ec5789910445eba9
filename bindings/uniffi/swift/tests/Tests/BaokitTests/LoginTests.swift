// Login and JWT functions, the logins that the mobile library refuses, and the schemes for KVv1 and leases.

import Baokit
import XCTest

/// No test connects to it: the transport responds by itself.
private let url = "http://127.0.0.1:1"

final class LoginTests: XCTestCase {
    private let requests = Log<HttpRequest>()

    func testLoginFunctionSuppliesThePathAndTheBody() async throws {
        let request = LoginRequest(path: "auth/plugin/login", body: ["proof": "\(canary)"])
        assertRedacted(request)
        let body = try await logIn(client(loginFrom: .request { request }), at: "/v1/auth/plugin/login")
        XCTAssertEqual(body, ["proof": canary])
    }

    func testJwtFunctionTakesItsRoleAndMountFromTheSettings() async throws {
        let env = ["OPENBAO_URL": url, "OPENBAO_TOKEN": "t", "OPENBAO_AUTH_ROLE": "app", "OPENBAO_AUTH_MOUNT": "ci"]
        let clients = [
            try client(more: ["auth_role": "app", "auth_mount": "ci"], loginFrom: .jwt { canary }),
            try Client.fromEnv(env: env, loginFrom: .jwt { canary }, transport: granting()),
        ]
        for client in clients {
            let body = try await logIn(client, at: "/v1/auth/ci/login")
            XCTAssertEqual(body, ["role": "app", "jwt": canary])
        }
    }

    func testThrowingFunctionIsNamed() async throws {
        let cases = [
            (try client(loginFrom: .request { throw LeakyError() }), "LeakyError"),
            (try client(loginFrom: .request { throw TokenError.Failed(reason: "signed out") }), "signed out"),
            (try client(more: ["auth_role": "app"], loginFrom: .jwt { throw LeakyError() }), "LeakyError"),
        ]
        for (client, expected) in cases {
            let error = try await assertFails("LOCAL_IO") { try await client.lookupSelf() }
            XCTAssertTrue(error.localizedDescription.contains(expected), "\(error)")
        }
    }

    func testInvalidRequestIsNotSent() async throws {
        let requestsToReject = [
            LoginRequest(path: "sys/mounts/a", body: ["proof": "\(canary)"]),
            LoginRequest(path: "auth/a/login", body: "\(canary)"),
        ]
        for request in requestsToReject {
            let client = try client(loginFrom: .request { request })
            try await assertFails("INVALID_SETTING") { try await client.lookupSelf() }
        }
        XCTAssertEqual(requests.items.count, 0)
    }

    func testTwoCredentialsAreRejected() async throws {
        try await assertFails("INVALID_SETTING") { try Client(url: url, loginFrom: .jwt { canary }) { canary } }
        try await assertFails("INVALID_SETTING") {
            try client(more: ["auth_role": "app", "token": canary], loginFrom: .jwt { canary })
        }
    }

    func testCloudIdentitiesAreRefusedWithAdvice() async throws {
        for method in [["identity": "gcp", "identity_audience": "openbao"], ["auth_method": "aws"]] {
            let client = try client(more: method.merging(["auth_role": "app", "identity_url": url]) { $1 })
            let error = try await assertFails("AUTHENTICATION_FAILED") { try await client.lookupSelf() }
            XCTAssertTrue(error.advice.contains("JWT function"), "\(error)")
        }
        XCTAssertEqual(requests.items.count, 0)
    }

    func testKv1AndLeaseSchemes() async throws {
        let client = try Client(
            url: variable("OPENBAO_URL"), token: variable("OPENBAO_TOKEN"),
            allowedMounts: ["secret", "openbao+kv1:old", "openbao+lease:queue"])
        let setup: [(String, Value)] = [
            ("sys/mounts/old", ["type": "kv"]), ("old/app/db", ["password": "one"]),
            ("sys/mounts/queue", ["type": "database"]), ("queue/roles/app", ["default_ttl": 3600]),
        ]
        for (path, body) in setup {
            _ = try await client.request(method: "POST", path: path, body: body)
        }
        let (old, new) = ("openbao+kv1://old/app/db", uniqueUri())
        let secret = try await client.read(uri: "\(old)#password")
        XCTAssertEqual(try secret.exposeString(), "one")
        let listed = try await client.list(prefix: "openbao+kv1://old/app/")
        XCTAssertEqual(listed.names, ["db"])
        _ = try await client.copy(fromUri: old, toUri: new)
        let many = try await client.readMany(uris: ["\(old)#password", "\(new)#password"])
        XCTAssertEqual(try many.map { try $0.get().exposeString() }, ["one", "one"])

        let leased = try await client.lease(uri: "openbao+lease://queue/app")
        XCTAssertTrue(leased.leaseId.hasPrefix("queue/creds/app/"))
        let kept = try await client.keep(uri: "openbao+lease://queue/app")
        XCTAssertEqual(try kept.current().reason, "initial")
        await kept.close()
    }

    private func client(more: [String: String] = [:], loginFrom: LoginFunction? = nil) throws -> Client {
        try Client(url: url, more: more, loginFrom: loginFrom, transport: granting())
    }

    /// Returns a transport that records the requests, and grants every login.
    private func granting() -> ClosureTransport {
        let grant = #"{"auth": {"client_token": "granted", "lease_duration": 3600, "renewable": false}, "data": {}}"#
        return ClosureTransport { [requests] in
            if !$0.url.hasSuffix("/sys/leader") { requests.append($0) }
            let headers = [HttpHeader(name: "content-type", value: "application/json")]
            return HttpResponse(status: 200, headers: headers, body: Data(grant.utf8))
        }
    }

    /// Makes a call, and returns the body of its login.
    private func logIn(_ client: Client, at target: String) async throws -> [String: String] {
        let earlier = requests.items.count
        _ = try await client.request(method: "GET", path: "a/b")
        XCTAssertFalse(String(decoding: try JSONEncoder().encode(client.settings()), as: UTF8.self).contains(canary))
        let login = try XCTUnwrap(requests.items.dropFirst(earlier).first)
        XCTAssertEqual(login.target, target)
        return try JSONDecoder().decode([String: String].self, from: XCTUnwrap(login.body))
    }
}
