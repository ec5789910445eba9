// Rotations that also change an external system.

import BaokitGenerated

/// A change outside OpenBao that is part of a rotation, such as a new database password.
///
/// `old` is the whole previous secret, if any, and `new` is the whole new secret. A step may run more than once with the
/// same values. Give each a timeout below the client's, because the rotation waits for it, and then continues.
///
/// Use the `expose` methods: formatting a secret gives a placeholder. In `test`, it has a random suffix, so that a
/// login with it fails.
///
/// If a step throws, the rotation's error names only the thrown type. To give a reason, throw `StepError.Failed`.
public protocol RotationSteps: Sendable {
    /// Applies the new value to the external system, for example with `ALTER ROLE … PASSWORD`.
    func apply(old: Secret?, new: SecretValue) async throws

    /// Checks that a value works, for example by logging in with it. It may also get the stored value.
    func test(new: SecretValue) async throws

    /// Restores the old value after a failure. It must also succeed if `apply` changed nothing.
    func undo(old: Secret?, new: SecretValue) async throws
}

/// Steps that also build the new secret, for alternating users or for keys that a provider issues.
public protocol CreatingRotationSteps: RotationSteps {
    /// Returns the secret or its changed keys, with `generated.exposeValue()` as its password. It runs under the lock,
    /// and only if the URI has no `#key` and the rotation has no value.
    func create(old: Secret?, generated: SecretValue) async throws -> Value
}

extension Client {
    /// Runs a rotation that writes the secret only after `steps` have applied and tested the new value. If one of them
    /// fails, the change is undone and the call fails with `ROTATION_FAILED`.
    ///
    /// Cancellation doesn't undo the change. As after a crash, resume the rotation by its `operationId()`.
    @discardableResult
    public func rotateApplied(
        uri: String, rotation: Rotation, steps: any RotationSteps, timeout: Seconds? = nil
    ) async throws -> Rotated {
        let create = (steps as? any CreatingRotationSteps).map(CreateAdapter.init)
        return try await run {
            try await $0.rotateApplied(
                uri: uri, rotation: rotation, steps: StepsAdapter(steps), timeout: timeout, create: create)
        }
    }
}
