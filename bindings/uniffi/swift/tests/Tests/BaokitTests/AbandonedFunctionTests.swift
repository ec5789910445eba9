// A token provider whose call was cancelled.

import Baokit
import XCTest

final class AbandonedFunctionTests: XCTestCase {
    private let events = Log<String>()

    func testLaterCallsJoinTheRun() async throws {
        let client = try await clientWithAbandonedRun()
        try await assertFails("DEADLINE_EXCEEDED") { try await client.lookupSelf(timeout: 0.2) }
        XCTAssertEqual(events.items, ["started"])
        events.append("released")
        try await eventually { events.items.contains("finished") }
        _ = try await client.lookupSelf()
    }

    func testCloseCancelsTheRun() async throws {
        let start = Date()
        let client = try await clientWithAbandonedRun()
        defer { withExtendedLifetime(client) {} }
        client.close()
        try await eventually { events.items == ["started", "cancelled"] }
        XCTAssertLessThan(Date().timeIntervalSince(start), 15, "the run was cancelled only because of its age")
    }

    /// Returns a client whose token provider waits for the event `released`.
    private func clientWithAbandonedRun() async throws -> Client {
        let client = try Client.fromEnv { [events] in
            events.append("started")
            defer { events.append(Task.isCancelled ? "cancelled" : "finished") }
            try await eventually { events.items.contains("released") }
            return try variable("OPENBAO_TOKEN")
        }
        let call = Task { try await client.lookupSelf() }
        try await eventually { events.items == ["started"] }
        call.cancel()
        let result = await call.result
        XCTAssertThrowsError(try result.get()) { XCTAssertTrue($0 is CancellationError) }
        return client
    }
}
