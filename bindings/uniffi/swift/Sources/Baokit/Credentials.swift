// The application's token provider, login function and DPoP signer.

import BaokitGenerated
import Foundation

/// Returns a token. It is called on the first operation, and again when the server no longer accepts the token.
///
/// If it throws, the operation's error names only the thrown type, because a message could contain the token. Throw
/// `TokenError.Failed` to give a reason. The original error is its `cause`.
///
/// If the operation is cancelled or times out, the provider keeps running for up to 15 s from its start, and the next
/// operation joins that run.
public typealias TokenProvider = @Sendable () async throws -> String

// Not two closure parameters: in language mode 5, a trailing closure could bind to them instead of `tokenFrom`.
/// A function that is called for each login. The client renews and replaces the resulting token.
///
/// Its errors are reported like those of a `TokenProvider`.
public enum LoginFunction: Sendable {
    /// Returns the whole request, for any auth method or plugin.
    case request(@Sendable () async throws -> LoginRequest)
    /// Returns a JWT for the role in the setting `auth_role`, at `auth/jwt` or at `auth_mount`.
    case jwt(TokenProvider)
}

/// The P-256 key that access tokens are bound to (RFC 9449). Its private half can stay in the Secure Enclave.
public protocol DpopSigner: Sendable {
    /// The public key, as a DER `SubjectPublicKeyInfo` or an uncompressed X9.63 point.
    var publicKey: Data { get }

    /// Returns the ECDSA signature of the SHA-256 hash of `data`: DER, or r and s with 32 bytes each.
    ///
    /// If it throws, the operation's error names only the thrown type. Throw `SignerError.Failed` to give a reason.
    func sign(_ data: Data) async throws -> Data
}
