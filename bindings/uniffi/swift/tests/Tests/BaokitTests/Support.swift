// Helpers for all tests. They run under baokit-devserver, which sets the client's environment variables.

import Baokit
import XCTest

#if canImport(FoundationNetworking)
    import FoundationNetworking
#endif

/// A secret that must not appear in any output.
let canary = "canary-7f3a"

func variable(_ name: String) throws -> String {
    try XCTUnwrap(ProcessInfo.processInfo.environment[name], "\(name) isn't set: use tests/run swift")
}

/// Returns a path that no other test uses.
func uniquePath() -> String {
    "swift/\(UUID().uuidString)"
}

func uniqueUri() -> String {
    "openbao+kv2://secret/\(uniquePath())"
}

/// Asserts that `call` fails with `code`, and that the error doesn't contain the canary.
@discardableResult
func assertFails<T>(
    _ code: String, file: StaticString = #filePath, line: UInt = #line, _ call: () async throws -> T
) async throws -> BaokitError {
    var thrown: BaokitError?
    do {
        _ = try await call()
    } catch let error as BaokitError {
        thrown = error
    }
    let error = try XCTUnwrap(thrown, "the call succeeded", file: file, line: line)
    XCTAssertEqual(error.code, code, "\(error)", file: file, line: line)
    assertRedacted(error, file: file, line: line)
    return error
}

/// Asserts that no way of printing or reflecting `value` reveals the canary.
func assertRedacted(_ value: Any, file: StaticString = #filePath, line: UInt = #line) {
    var output = "\(value) \(String(reflecting: value))"
    dump(value, to: &output)
    XCTAssertFalse(output.contains(canary), output, file: file, line: line)
    XCTAssertNil((value as? Data)?.range(of: Data(canary.utf8)), file: file, line: line)
    for child in Mirror(reflecting: value).children {
        assertRedacted(child.value, file: file, line: line)
    }
}

/// Polls `condition` for up to a minute.
func eventually(file: StaticString = #filePath, line: UInt = #line, _ condition: () async throws -> Bool) async throws {
    for _ in 0..<3000 {
        if try await condition() { return }
        try await Task.sleep(nanoseconds: 20_000_000)
    }
    XCTFail("the condition never held", file: file, line: line)
}

/// Calls the control API of a test server.
func control<T: Decodable>(_ method: String, _ url: String, _ body: Value? = nil) async throws -> T {
    var request = URLRequest(url: try XCTUnwrap(URL(string: url)))
    request.httpMethod = method
    request.httpBody = try body.map(JSONEncoder().encode)
    return try JSONDecoder().decode(T.self, from: await URLSession.shared.data(for: request).0)
}

/// A transport that runs a closure.
final class ClosureTransport: Transport {
    private let body: @Sendable (HttpRequest) async throws -> HttpResponse

    init(_ body: @escaping @Sendable (HttpRequest) async throws -> HttpResponse) {
        self.body = body
    }

    func send(request: HttpRequest) async throws -> HttpResponse {
        try await body(request)
    }
}

/// Rotation steps that run a closure with the step's name.
struct ClosureSteps: RotationSteps {
    let body: @Sendable (_ name: String, _ old: Secret?, _ new: SecretValue) throws -> Void

    func apply(old: Secret?, new: SecretValue) throws { try body("apply", old, new) }
    func test(new: SecretValue) throws { try body("test", nil, new) }
    func undo(old: Secret?, new: SecretValue) throws { try body("undo", old, new) }
}

/// Adds a step `create` that returns `created`.
struct CreatingSteps: CreatingRotationSteps {
    let steps: ClosureSteps
    let created: Value

    func apply(old: Secret?, new: SecretValue) throws { try steps.apply(old: old, new: new) }
    func test(new: SecretValue) throws { try steps.test(new: new) }
    func undo(old: Secret?, new: SecretValue) throws { try steps.undo(old: old, new: new) }

    func create(old: Secret?, generated: SecretValue) throws -> Value {
        try steps.body("create", old, generated)
        return created
    }
}

/// A list that threads can share.
final class Log<Item: Sendable>: @unchecked Sendable {
    private let queue = DispatchQueue(label: "log")
    private var storage: [Item] = []

    var items: [Item] { queue.sync { storage } }

    func append(_ item: Item) {
        queue.sync { storage.append(item) }
    }
}

/// An application's error, whose message holds a secret.
struct LeakyError: Error {
    let message = canary
}

/// Like `XCTAssertEqual`, whose arguments can't contain `await`.
func expect<T: Equatable>(_ actual: T, _ expected: T, file: StaticString = #filePath, line: UInt = #line) {
    XCTAssertEqual(actual, expected, file: file, line: line)
}
