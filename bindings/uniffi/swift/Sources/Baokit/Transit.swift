// Encryption and signatures with keys that never leave OpenBao.

import BaokitGenerated
import Foundation

/// A transit key. Ciphertexts and signatures are OpenBao's strings, such as `vault:v1:…`.
///
/// Each batch method returns one result per item, in order, so a bad item doesn't affect the others.
public struct Transit: Sendable {
    let client: Client
    /// Returns the key on a generated client, whose cancellation it inherits.
    let key: @Sendable (BaokitGenerated.Client) throws -> BaokitGenerated.Transit

    /// Encrypts with the latest version of the key.
    public func encrypt(plaintext: Data, timeout: Seconds? = nil) async throws -> String {
        try await client.run { try await key($0).encrypt(plaintext: plaintext, timeout: timeout) }
    }

    /// Decrypts a ciphertext. Fails with `REQUEST_REJECTED` if it, the associated data or a derived key's context
    /// doesn't match.
    public func decrypt(ciphertext: String, timeout: Seconds? = nil) async throws -> Plaintext {
        try await client.run { try await key($0).decrypt(ciphertext: ciphertext, timeout: timeout) }
    }

    /// Re-encrypts a ciphertext with the latest version of the key, without revealing the plaintext.
    public func rewrap(ciphertext: String, timeout: Seconds? = nil) async throws -> String {
        try await client.run { try await key($0).rewrap(ciphertext: ciphertext, timeout: timeout) }
    }

    /// Signs `input`.
    public func sign(input: Data, timeout: Seconds? = nil) async throws -> String {
        try await client.run { try await key($0).sign(input: input, timeout: timeout) }
    }

    /// Returns `true` if `signature` is valid for `input`.
    public func verify(input: Data, signature: String, timeout: Seconds? = nil) async throws -> Bool {
        try await client.run { try await key($0).verify(input: input, signature: signature, timeout: timeout) }
    }

    /// Computes the HMAC of `input` with the latest version of the key.
    public func hmac(input: Data, timeout: Seconds? = nil) async throws -> String {
        try await client.run { try await key($0).hmac(input: input, timeout: timeout) }
    }

    /// Returns `true` if `hmac` is valid for `input`, also with an earlier version of the key.
    public func verifyHmac(input: Data, hmac: String, timeout: Seconds? = nil) async throws -> Bool {
        try await client.run { try await key($0).verifyHmac(input: input, hmac: hmac, timeout: timeout) }
    }

    /// Generates a data key for envelope encryption. Store its `ciphertext`; `decrypt` returns the key again.
    public func dataKey(timeout: Seconds? = nil) async throws -> DataKey {
        try await client.run { try await key($0).dataKey(timeout: timeout) }
    }

    /// Generates a data key and returns only its ciphertext, for a process that must not see the key.
    public func wrappedDataKey(timeout: Seconds? = nil) async throws -> String {
        try await client.run { try await key($0).wrappedDataKey(timeout: timeout) }
    }

    /// Encrypts several plaintexts.
    public func encryptBatch(
        plaintexts: [Data], timeout: Seconds? = nil
    ) async throws -> [Result<String, BaokitError>] {
        try await client.run { try await key($0).encryptBatch(plaintexts: plaintexts, timeout: timeout) }.map(\.result)
    }

    /// Decrypts several ciphertexts.
    public func decryptBatch(
        ciphertexts: [String], timeout: Seconds? = nil
    ) async throws -> [Result<Plaintext, BaokitError>] {
        try await client.run { try await key($0).decryptBatch(ciphertexts: ciphertexts, timeout: timeout) }
            .map(\.result)
    }

    /// Re-encrypts several ciphertexts with the latest version of the key.
    public func rewrapBatch(
        ciphertexts: [String], timeout: Seconds? = nil
    ) async throws -> [Result<String, BaokitError>] {
        try await client.run { try await key($0).rewrapBatch(ciphertexts: ciphertexts, timeout: timeout) }.map(\.result)
    }

    /// Signs several inputs.
    public func signBatch(inputs: [Data], timeout: Seconds? = nil) async throws -> [Result<String, BaokitError>] {
        try await client.run { try await key($0).signBatch(inputs: inputs, timeout: timeout) }.map(\.result)
    }

    /// Verifies several pairs of input and signature.
    public func verifyBatch(pairs: [SignedInput], timeout: Seconds? = nil) async throws -> [Result<Bool, BaokitError>] {
        try await client.run { try await key($0).verifyBatch(pairs: pairs, timeout: timeout) }.map(\.result)
    }

    /// Computes the HMACs of several inputs.
    public func hmacBatch(inputs: [Data], timeout: Seconds? = nil) async throws -> [Result<String, BaokitError>] {
        try await client.run { try await key($0).hmacBatch(inputs: inputs, timeout: timeout) }.map(\.result)
    }

    /// Verifies several pairs of input and HMAC, which is the pair's `signature`.
    public func verifyHmacBatch(
        pairs: [SignedInput], timeout: Seconds? = nil
    ) async throws -> [Result<Bool, BaokitError>] {
        try await client.run { try await key($0).verifyHmacBatch(pairs: pairs, timeout: timeout) }.map(\.result)
    }
}

extension Client {
    /// Returns the transit key at `uri`, such as `openbao+transit://transit/orders`. Sends no request.
    ///
    /// `context` selects a derived key, and `contexts` one for each item of a batch; OpenBao ignores both if the key
    /// isn't derived. `associatedData` is authenticated but not encrypted, and binds a ciphertext to its owner with any
    /// AEAD key. The algorithms are for signatures and HMACs, and `bits` is the length of a data key. An option that
    /// doesn't apply to an operation makes it fail with `INVALID_VALUE`.
    public func transit(
        uri: String, context: Data? = nil, associatedData: Data? = nil, hashAlgorithm: String? = nil,
        signatureAlgorithm: String? = nil, bits: UInt32? = nil, contexts: [Data]? = nil
    ) throws -> Transit {
        let transit = Transit(client: self) {
            try $0.transit(
                uri: uri, context: context, associatedData: associatedData, hashAlgorithm: hashAlgorithm,
                signatureAlgorithm: signatureAlgorithm, bits: bits, contexts: contexts)
        }
        // Report an invalid URI now rather than on first use.
        _ = try transit.key(generated)
        return transit
    }
}
