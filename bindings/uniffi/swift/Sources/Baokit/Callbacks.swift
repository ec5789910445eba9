// Adapts the application's callbacks for Rust. An unexpected error is reported by its type, because its message could
// contain a token or a password.

import BaokitGenerated
import Foundation

final class TokenAdapter: TokenSource {
    private let provider: TokenProvider

    init(_ provider: @escaping TokenProvider) {
        self.provider = provider
    }

    func token() async throws -> String {
        try await callback(provider) { TokenError.Failed(reason: report($0)) }
    }
}

final class LoginAdapter: LoginSource {
    private let function: @Sendable () async throws -> LoginRequest

    init(_ function: @escaping @Sendable () async throws -> LoginRequest) {
        self.function = function
    }

    func login() async throws -> LoginRequest {
        try await callback(function) { TokenError.Failed(reason: report($0)) }
    }
}

final class SignerAdapter: BaokitGenerated.DpopSigner {
    private let signer: any DpopSigner

    init(_ signer: any DpopSigner) {
        self.signer = signer
    }

    func sign(data: Data) async throws -> Data {
        try await callback {
            try await signer.sign(data)
        } convert: {
            SignerError.Failed(reason: report($0, thrower: "the signer"))
        }
    }
}

final class TransportAdapter: Transport {
    private let transport: any Transport

    init(_ transport: any Transport) {
        self.transport = transport
    }

    func send(request: HttpRequest) async throws -> HttpResponse {
        try await callback {
            try await transport.send(request: request)
        } convert: {
            $0 as? TransportError ?? .Failed(kind: .application, reason: report($0, thrower: "the transport"))
        }
    }
}

final class StepsAdapter: BaokitGenerated.RotationSteps {
    private let steps: any RotationSteps

    init(_ steps: any RotationSteps) {
        self.steps = steps
    }

    func apply(old: Secret?, new: SecretValue) async throws {
        try await run { try await steps.apply(old: old, new: new) }
    }

    func test(new: SecretValue) async throws {
        try await run { try await steps.test(new: new) }
    }

    func undo(old: Secret?, new: SecretValue) async throws {
        try await run { try await steps.undo(old: old, new: new) }
    }

    private func run(_ step: () async throws -> Void) async throws {
        try await callback(step) { StepError.Failed(reason: report($0)) }
    }
}

final class CreateAdapter: CreateStep {
    private let steps: any CreatingRotationSteps

    init(_ steps: any CreatingRotationSteps) {
        self.steps = steps
    }

    func create(old: Secret?, generated: SecretValue) async throws -> Value {
        try await callback {
            try await steps.create(old: old, generated: generated)
        } convert: {
            StepError.Failed(reason: report($0))
        }
    }
}

/// Stores `error` as the cause of the call's error, and returns the reason for that error's message.
private func report(_ error: any Error, thrower: String = "it") -> String {
    let description =
        switch error {
        case TokenError.Failed(let reason), SignerError.Failed(let reason), StepError.Failed(let reason): reason
        default: "\(thrower) threw \(type(of: error))"
        }
    return CallbackFailures.shared.register(error, description: description)
}

private func callback<T, Expected: Error>(
    _ body: () async throws -> T, convert: (any Error) -> Expected
) async throws -> T {
    do {
        let result = try await body()
        try Task.checkCancellation()
        return result
    } catch {
        throw Task.isCancelled ? Abandoned() : convert(error)
    }
}

/// Ends a callback that Rust has cancelled. UniFFI would never free its result, but an empty message needs no memory.
private struct Abandoned: Error, CustomStringConvertible {
    let description = ""
}
