// Remembers what the application's callbacks threw, for `BaokitError.cause`.

import Foundation

/// The most recent errors of callbacks. Only a string passes through Rust, and several calls can share one failure, so
/// each error gets a number that appears in their messages.
final class CallbackFailures: @unchecked Sendable {
    static let shared = CallbackFailures()
    private static let capacity = 128

    private let lock = NSLock()
    private var failures: [(reason: String, error: any Error)] = []
    private var count = 0

    /// Stores `error`, and returns the reason to report.
    func register(_ error: any Error, description: String) -> String {
        lock.withLock {
            count += 1
            let reason = "\(description) (failure \(count))"
            failures.append((reason, error))
            if failures.count > Self.capacity { failures.removeFirst() }
            return reason
        }
    }

    /// Returns the error that `message` refers to, if any.
    func cause(of message: String) -> (any Error)? {
        lock.withLock { failures.last { message.contains($0.reason) }?.error }
    }
}
