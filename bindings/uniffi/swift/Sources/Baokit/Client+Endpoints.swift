// Access to the rest of OpenBao's API.

import BaokitGenerated
import Foundation

extension Client {
    /// Returns the KVv2 engine at a mount. It takes paths instead of URIs, and isn't restricted to the tenant's allowed
    /// mounts.
    public func kv2(mount: String) -> Kv2 {
        Kv2(client: self, mount: mount)
    }

    /// Runs operator calls, which stop when the current task is cancelled.
    ///
    ///     let members = try await client.sys { try await $0.raft().configuration() }
    public func sys<T>(
        isolation: isolated (any Actor)? = #isolation, _ calls: (Sys) async throws -> T
    ) async throws -> T {
        try await run { try await calls($0.sys()) }
    }

    /// Sends a request to any endpoint and returns the JSON response.
    @discardableResult
    public func request(
        method: String, path: String, body: Value? = nil, timeout: Seconds? = nil
    ) async throws -> SecretValue {
        try await run { try await $0.request(method: method, path: path, body: body, timeout: timeout) }
    }

    /// Sends any request, with the failover, retries and redaction of the other calls. Pass an empty `token` to send
    /// no token, as for a login. If `checked` is false, error responses are returned instead of thrown.
    @discardableResult
    public func send(
        method: String, path: String, query: [String: String]? = nil, headers: [String: String]? = nil,
        json: Value? = nil, bytes: Data? = nil, token: String? = nil, namespace: String? = nil, checked: Bool = true,
        timeout: Seconds? = nil
    ) async throws -> ApiResponse {
        try await run {
            try await $0.send(
                method: method, path: path, query: query, headers: headers, json: json, bytes: bytes, token: token,
                namespace: namespace, checked: checked, timeout: timeout)
        }
    }
}

extension Sys {
    /// Consumes a redacted wrapping token, such as that of an error's `approval`, and returns the wrapped response.
    public func unwrap(token: SecretValue, timeout: Seconds? = nil) async throws -> SecretValue {
        try await unwrap(token: token.exposeString(), timeout: timeout)
    }
}
