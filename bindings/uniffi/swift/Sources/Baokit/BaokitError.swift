// Shorthands for the details of an error.

import BaokitGenerated

extension BaokitError {
    /// The details: `message`, `subject`, `node`, `tries`, `serverMessages`, and the properties of the code.
    public var failure: Failure {
        switch self {
        case .Caller(let failure), .Policy(let failure), .Server(let failure), .Transport(let failure),
            .Internal(let failure):
            failure
        }
    }

    /// The stable error code, such as `SECRET_NOT_FOUND`.
    public var code: String { failure.code.code }

    /// Whether the secret, version or key is missing, deleted or destroyed.
    public var isNotFound: Bool { failure.isNotFound }

    /// The HTTP status of the server's error response, if there was one.
    public var serverStatus: Int? { failure.serverStatus.map(Int.init) }

    /// Whether the same call may succeed later.
    public var isRetryable: Bool { failure.code.retryable }

    /// What to do next, in one line.
    public var advice: String { failure.code.advice }

    /// The deferred request of `APPROVAL_REQUIRED`. Approvers need its `accessor`; then unwrap its `token` to execute it.
    public var approval: Wrapped? { failure.approval }

    /// What the token provider, login function, signer, transport or rotation step threw, unless that was a
    /// `TransportError`. Read it when you catch the error: the process keeps only the last 128 causes.
    public var cause: (any Error)? { CallbackFailures.shared.cause(of: failure.message) }
}

// The generated `errorDescription`, and so `localizedDescription`, returns the debug description.
extension BaokitError: CustomDebugStringConvertible {
    public var debugDescription: String { failure.message }
}
