// The application's observer of operations and attempts, and the client's counters.

import BaokitGenerated

/// Receives the start and the end of a client's operations and attempts.
///
/// The methods run synchronously and concurrently, so they must not block. An operation starts in its caller's task.
public protocol ClientObserver: Sendable {
    /// Whether spans have `baokit.uri`, `url.path` and `url.full`, which name the secret. It is read once, and is
    /// `false` by default.
    var includePaths: Bool { get }

    /// Called when a span starts. For an attempt, a valid result is sent as the request's `traceparent` header.
    func onStart(span: ObservedSpan) -> String?

    /// Called once for each started span, also if it is cancelled. A span ends before its parent does.
    func onEnd(span: ObservedSpan, outcome: SpanOutcome)
}

extension ClientObserver {
    public var includePaths: Bool { false }

    public func onStart(span: ObservedSpan) -> String? { nil }
}

extension Client {
    /// Reports the client's operations and attempts to `observer` from now on. Fails with `INVALID_VALUE` if the client
    /// already has one. The client retains the observer, so refer to the client only weakly from it.
    public func observe(_ observer: any ClientObserver) throws {
        try generated.observe(observer: ObserverAdapter(observer), includePaths: observer.includePaths)
    }

    /// Returns the client's counters, and how long its token and kept credentials remain valid. Sends no request.
    public func stats() -> Stats {
        generated.stats()
    }
}

private final class ObserverAdapter: BaokitGenerated.ClientObserver {
    private let observer: any ClientObserver

    init(_ observer: any ClientObserver) {
        self.observer = observer
    }

    func onStart(span: ObservedSpan) -> String {
        observer.onStart(span: span) ?? ""
    }

    func onEnd(span: ObservedSpan, outcome: SpanOutcome) {
        observer.onEnd(span: span, outcome: outcome)
    }
}
