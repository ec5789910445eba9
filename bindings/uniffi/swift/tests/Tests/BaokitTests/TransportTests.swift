// URLSessionTransport and cancellation, on the servers of faults.py.

import Baokit
import XCTest

#if canImport(FoundationNetworking)
    import FoundationNetworking
#endif

/// One new server of faults.py.
private struct Server: Decodable {
    let url: String

    init(tls: Bool = false) async throws {
        self = try await control("POST", "\(variable("BAOKIT_FAULTS"))/\(tls ? "https" : "http")")
    }

    /// The requests that it received, and the connections that a client abandoned.
    var events: [String] {
        get async throws { try await control("GET", "\(variable("BAOKIT_FAULTS"))/\(url)") }
    }

    func client(transport: URLSessionTransport = .shared) throws -> Client {
        try Client(url: url, token: canary, allowedMounts: ["secret"], transport: transport)
    }
}

final class TransportTests: XCTestCase {
    func testWriteOnALostReusedConnectionIsNotSentAgain() async throws {
        for method in ["POST", "PUT", "PATCH"] {
            let server = try await Server()
            let client = try server.client()
            try await client.send(method: "GET", path: "ok")
            try await assertFails("INDETERMINATE") {
                try await client.send(method: method, path: "drop", json: ["n": 1])
            }
            let events = try await server.events
            XCTAssertEqual(events, ["GET ok", "\(method) drop"])
        }
    }

    func testWriteAfterTheServerClosedAnIdleConnectionSucceeds() async throws {
        let server = try await Server()
        let client = try server.client()
        try await client.send(method: "GET", path: "last")
        try await eventually { try await server.events.last == "closed" }
        try await client.send(method: "POST", path: "ok", json: ["n": 1])
        let events = try await server.events
        XCTAssertEqual(events, ["GET last", "closed", "POST ok"])
    }

    func testTlsFailureIsImmediateAndHasThePlatformsAdvice() async throws {
        // App Transport Security's refusal, which Linux doesn't have.
        let refusing = ClosureTransport { _ in throw TransportError.Failed(kind: .tls, reason: "cleartext") }
        #if canImport(FoundationNetworking)
            let whereToTrust = "trust store or the OkHttpClient;"
        #else
            let whereToTrust = "URLSession's delegate"
        #endif
        let cases = [
            (try await Server(tls: true).client(), whereToTrust),
            (try Client(url: "http://127.0.0.1:1", token: canary, transport: refusing), "App Transport Security"),
        ]
        for (client, advice) in cases {
            let error = try await assertFails("TLS_FAILED") { try await client.lookupSelf() }
            XCTAssertEqual(error.failure.tries, 1)
            XCTAssertTrue(error.advice.contains(advice), error.advice)
            XCTAssertFalse(error.localizedDescription.contains("OPENBAO_CACERT"))
        }
    }

    func testServersDateIsPassedOnForTheDpopClock() async throws {
        let response = try await URLSessionTransport.shared.send(request: request("GET", Server().url, "/v1/bearer"))
        XCTAssertTrue(response.headers.contains { $0.name.lowercased() == "date" && $0.value.hasSuffix(" GMT") })
    }

    func testRefusedReconnectionDoesNotCountAsUnsent() async throws {
        for body in [Value?.some(["n": 1]), nil] {
            let client = try await Server().client()
            try await client.send(method: "GET", path: "ok")
            try await assertFails("INDETERMINATE") { try await client.send(method: "POST", path: "crash", json: body) }
        }
    }

    func testTlsFailuresCountAsUnsent() async throws {
        let (untrusted, plain) = (try await Server(tls: true), try await Server())
        let cases: [(String, FailureKind)] = [
            (untrusted.url, .tls), (plain.url.replacingOccurrences(of: "http:", with: "https:"), .notTls),
        ]
        for (url, expected) in cases {
            let kind = try await failure(of: request("POST", url, "/v1/ok", body: Data("{}".utf8)))
            XCTAssertEqual(kind, expected)
        }
    }

    func testRequestThatUrlSessionWouldChangeIsNotSent() async throws {
        let server = try await Server()
        for request in [request("GET", server.url, "/v1/a b"), request("GET", server.url, "/v1/ok", body: Data([1]))] {
            let kind = try await failure(of: request)
            XCTAssertEqual(kind, .beforeSend)
        }
        let events = try await server.events
        XCTAssertEqual(events, [])
    }

    func testRedirectsAndChallengesAreReturned() async throws {
        let server = try await Server()
        for (path, status) in ["redirect": 307, "basic": 401, "bearer": 401] as KeyValuePairs<String, UInt16> {
            let response = try await URLSessionTransport.shared.send(request: request("GET", server.url, "/v1/\(path)"))
            XCTAssertEqual(response.status, status)
            XCTAssertEqual(response.body, Data("{}".utf8))
        }
        let events = try await server.events
        XCTAssertEqual(events, ["GET redirect", "GET basic", "GET bearer"])
    }

    func testSizeLimitIgnoresTheLengthOfAHeadResponse() async throws {
        let server = try await Server()
        var head = request("HEAD", server.url, "/v1/ok")
        head.maxResponseBytes = 1
        let response = try await URLSessionTransport.shared.send(request: head)
        XCTAssertEqual(response.status, 200)
        head.method = "GET"
        let kind = try await failure(of: head)
        XCTAssertEqual(kind, .tooLarge)
    }

    func testApplicationSessionAppliesExceptForItsCacheAndCookies() async throws {
        let (server, configuration) = (try await Server(), URLSessionConfiguration.ephemeral)
        configuration.httpAdditionalHeaders = ["X-App": "1"]
        configuration.urlCache = URLCache(memoryCapacity: 1 << 20, diskCapacity: 0, diskPath: nil)
        configuration.requestCachePolicy = .returnCacheDataElseLoad
        configuration.httpCookieAcceptPolicy = .always
        let client = try server.client(
            transport: URLSessionTransport(session: URLSession(configuration: configuration)))
        try await client.send(method: "GET", path: "ok")
        try await client.send(method: "GET", path: "ok")
        let events = try await server.events
        XCTAssertEqual(events, ["GET ok X-App", "GET ok X-App"])
    }

    func testSessionTimeoutsDoNotShortenACall() async throws {
        let (server, configuration) = (try await Server(), URLSessionConfiguration.ephemeral)
        configuration.timeoutIntervalForRequest = 1
        configuration.timeoutIntervalForResource = 1
        let client = try server.client(transport: URLSessionTransport(configuration: configuration))
        try await client.send(method: "POST", path: "slow", json: ["n": 1], timeout: 60)
        let events = try await server.events
        XCTAssertEqual(events, ["POST slow"])
    }

    func testBackgroundConfigurationFailsCalls() async throws {
        #if canImport(FoundationNetworking)
            let configuration = URLSessionConfiguration.ephemeral
            configuration.identifier = "background"
        #else
            let configuration = URLSessionConfiguration.background(withIdentifier: "background")
        #endif
        let client = try await Server().client(transport: URLSessionTransport(configuration: configuration))
        let error = try await assertFails("LOCAL_IO") { try await client.send(method: "GET", path: "ok") }
        XCTAssertTrue(error.localizedDescription.contains("background session"), error.localizedDescription)
    }

    #if canImport(FoundationNetworking)
        func testDelegateFailsCallsOnLinux() async throws {
            final class Pinning: NSObject, URLSessionDelegate {}

            let server = try await Server()
            let session = URLSession(configuration: .ephemeral, delegate: Pinning(), delegateQueue: nil)
            for transport in [URLSessionTransport(delegate: Pinning()), URLSessionTransport(session: session)] {
                let client = try server.client(transport: transport)
                for method in ["GET", "POST"] {
                    let error = try await assertFails("INVALID_SETTING") {
                        try await client.send(method: method, path: "ok")
                    }
                    XCTAssertTrue(error.localizedDescription.contains("would ignore"), error.localizedDescription)
                    XCTAssertTrue(error.advice.contains("only on Apple's platforms"), error.advice)
                }
            }
            let events = try await server.events
            XCTAssertEqual(events, [])
        }
    #endif

    func testStalledRequestsDoNotQueueAnother() async throws {
        let server = try await Server()
        let stalled = request("GET", server.url, "/v1/silent")
        let tasks = (0..<10).map { _ in Task { try await URLSessionTransport.shared.send(request: stalled) } }
        defer {
            for task in tasks { task.cancel() }
        }
        try await eventually { try await server.events.count == 10 }
        try await server.client().send(method: "GET", path: "ok")
    }

    func testCancellationClosesTheConnection() async throws {
        let calls: [@Sendable (Client) async throws -> Void] = [
            { _ = try await $0.read(uri: "openbao+kv2://secret/a") },
            { _ = try await $0.kv2(mount: "secret").read(path: "a") },
            { _ = try await $0.sys { try await $0.policies() } },
            { for try await _ in try $0.watch(uri: "openbao+kv2://secret/a") {} },
            { for try await _ in try $0.names(prefix: "openbao+kv2://secret/") {} },
        ]
        for call in calls {
            let server = try await Server()
            let client = try server.client()
            let task = Task { try await call(client) }
            try await eventually { try await server.events.count == 1 }
            task.cancel()
            await assertCancelled(task)
            try await eventually { try await server.events.last == "abandoned" }
            try await client.send(method: "GET", path: "ok")
        }
    }

    func testCancellationEndsTheWaitOfAWatch() async throws {
        let (client, uri) = (try Client.fromEnv(), uniqueUri())
        try await client.write(uri: uri, value: ["n": 1])
        let watch = try client.watch(uri: uri, every: 3600)
        _ = try await watch.next()
        let task = Task { _ = try await watch.next() }
        try await Task.sleep(nanoseconds: 50_000_000)
        task.cancel()
        await assertCancelled(task)
    }

    func testCancellationDuringRedirectsDoesNotCrash() async throws {
        let request = request("GET", try await Server().url, "/v1/redirect")
        for attempt in 0..<300 {
            let task = Task { try await URLSessionTransport.shared.send(request: request) }
            try await Task.sleep(nanoseconds: UInt64(attempt) * 10_000)
            task.cancel()
            switch await task.result {
            case .success(let response): XCTAssertEqual(response.status, 307)
            case .failure(let error): XCTAssertTrue(error is CancellationError, "\(error)")
            }
        }
    }

    private func assertCancelled(_ task: Task<Void, any Error>, line: UInt = #line) async {
        let result = await task.result
        XCTAssertThrowsError(try result.get(), line: line) {
            XCTAssertTrue($0 is CancellationError, "\($0)", line: line)
        }
    }

    private func request(_ method: String, _ node: String, _ target: String, body: Data? = nil) -> HttpRequest {
        HttpRequest(
            method: method, url: node + target, target: target, headers: [], body: body, maxResponseBytes: 1000,
            connectTimeout: 2)
    }

    private func failure(of request: HttpRequest) async throws -> FailureKind? {
        do {
            _ = try await URLSessionTransport.shared.send(request: request)
            return nil
        } catch TransportError.Failed(let kind, _) {
            return kind
        }
    }
}
