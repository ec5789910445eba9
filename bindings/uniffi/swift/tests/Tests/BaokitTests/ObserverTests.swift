// The observer and the counters.

import Baokit
import XCTest

private let traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

private struct Recorder: ClientObserver {
    @TaskLocal static var caller = "none"

    let callers = Log<String>()
    let ended = Log<(span: ObservedSpan, outcome: SpanOutcome)>()

    func onStart(span: ObservedSpan) -> String? {
        callers.append(Self.caller)
        return traceparent
    }

    func onEnd(span: ObservedSpan, outcome: SpanOutcome) {
        ended.append((span, outcome))
    }
}

final class ObserverTests: XCTestCase {
    func testObserverAndStatsReportAFailedRead() async throws {
        let (recorder, headers) = (Recorder(), Log<HttpHeader>())
        let transport = ClosureTransport {
            $0.headers.forEach(headers.append)
            return try await URLSessionTransport.shared.send(request: $0)
        }
        let client = try Client.fromEnv(transport: transport)
        try client.observe(recorder)
        try await assertFails("INVALID_VALUE") { try client.observe(recorder) }
        try await Recorder.$caller.withValue("test") {
            _ = try await assertFails("SECRET_NOT_FOUND") { try await client.read(uri: uniqueUri()) }
        }

        let (status, ended) = ("http.response.status_code", recorder.ended.items)
        let attempt = try XCTUnwrap(ended.first { $0.outcome.attributes[status] == .integer(value: 404) })
        let read = try XCTUnwrap(ended.last)
        XCTAssertEqual(recorder.callers.items.first, "test")
        XCTAssertEqual([read.span.name, read.outcome.error], ["baokit.read", "SECRET_NOT_FOUND"])
        XCTAssertEqual(read.span.attributes, ["baokit.operation": .text(value: "read")])
        XCTAssertEqual(attempt.span.parent, read.span.id)
        XCTAssertNil(attempt.outcome.error)
        XCTAssertEqual(headers.items.last { $0.name == "traceparent" }?.value, traceparent)

        let stats = client.stats()
        XCTAssertEqual(stats.operations.filter { $0.operation == "read" }.map(\.code), ["SECRET_NOT_FOUND"])
        XCTAssertEqual(Int(stats.attempts), recorder.ended.items.filter { $0.span.kind == "attempt" }.count)
    }
}
