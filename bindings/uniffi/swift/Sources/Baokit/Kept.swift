// Credentials that stay valid.

import BaokitGenerated

/// A credential that the client keeps valid in the background. Copies are the same handle. Releasing the last copy is
/// like `close`, but doesn't wait for the revocation.
public struct Kept: Sendable {
    let generated: BaokitGenerated.Kept

    /// Returns the valid value, without a request. Fails with `CREDENTIAL_EXPIRED` if there is none, as after a long
    /// outage or a suspension; `refresh` then waits for the next.
    public func current() throws -> KeptValue {
        try generated.current()
    }

    /// The current value, and then each new one. It waits through outages, and ends when the handle or its client is
    /// closed. A slow consumer gets only the latest value.
    public var changes: Changes { Changes(generated: generated) }

    /// Reports that the value was rejected, and waits for a new one. Concurrent calls share one replacement. Fails with
    /// `RATE_LIMITED` after five replacements in a row.
    @discardableResult
    public func refresh() async throws -> KeptValue {
        try await withCancellation { try await generated.refresh(cancellation: $0) }
    }

    /// Closes the handle. Closing the last one for its URI revokes the leases, also in a cancelled task, and waits for
    /// up to 3 seconds. A lease that isn't revoked by then causes a warning.
    public func close() async {
        await generated.close()
    }

    /// Like `close()`, but waits for up to `timeout`. The revocation then continues in the background. Throws only if
    /// `timeout` is invalid.
    public func close(timeout: Seconds) async throws {
        try await generated.closeWithin(timeout: timeout)
    }

    /// The values of a kept credential. Each iteration starts with the current one.
    public struct Changes: AsyncSequence, Sendable {
        let generated: BaokitGenerated.Kept

        public func makeAsyncIterator() -> AsyncIterator {
            AsyncIterator(generated: generated)
        }

        public struct AsyncIterator: AsyncIteratorProtocol {
            let generated: BaokitGenerated.Kept
            var seen: UInt64 = 0

            public mutating func next() async throws -> KeptValue? {
                let value = try await withCancellation { [generated, seen] in
                    try await generated.nextChange(seen: seen, cancellation: $0)
                }
                seen = value?.generation ?? seen
                return value
            }
        }
    }
}

extension Client {
    /// Obtains a database credential or a KVv2 secret, and keeps it valid. All handles for one URI share one credential.
    public func keep(uri: String, timeout: Seconds? = nil) async throws -> Kept {
        Kept(generated: try await run { try await $0.keep(uri: uri, timeout: timeout) })
    }

    /// Issues a certificate like `issue`, and replaces it, with a new key, at two thirds of its lifetime.
    public func keep(
        uri: String, commonName: String, altNames: [String] = [], ipSans: [String] = [], uriSans: [String] = [],
        ttl: Seconds? = nil, timeout: Seconds? = nil
    ) async throws -> Kept {
        let request = CertificateRequest(
            commonName: commonName, altNames: altNames, ipSans: ipSans, uriSans: uriSans, ttl: ttl)
        return Kept(generated: try await run { try await $0.keep(uri: uri, certificate: request, timeout: timeout) })
    }
}
