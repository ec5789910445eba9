// Checks that many concurrent calls, some of them cancelled, leak nothing. It uses Linux's /proc and glibc's malloc.

#if os(Linux)
    import Baokit
    import FoundationNetworking
    import Malloc
    import XCTest

    private struct Usage {
        let heapBytes = mallinfo2().uordblks
        let threads: Int
        let files: Int

        init() throws {
            threads = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/task").count
            files = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count
        }
    }

    private typealias Read = @Sendable (_ uri: String) async throws -> Void

    private let value = String(repeating: "x", count: 1500)

    /// One secret per task, because concurrent reads of one secret share a request.
    private let uris = (0..<16).map { _ in "\(uniqueUri())#key" }

    final class LoadTests: XCTestCase {
        override func setUp() async throws {
            let client = try Client.fromEnv()
            for uri in uris { try await client.write(uri: uri, value: value) }
        }

        func testCallsOnAnInMemoryTransportLeakNothing() async throws {
            let responses = Log<HttpResponse>()
            let recorder = ClosureTransport {
                let response = try await URLSessionTransport.shared.send(request: $0)
                if !$0.url.hasSuffix("/sys/leader") { responses.append(response) }
                return response
            }
            _ = try await Client.fromEnv(transport: recorder).read(uri: uris[0])
            let response = try XCTUnwrap(responses.items.last)
            try await assertNoLeak("in memory", bytesPerCall: 64) { _ in
                try await Task.sleep(nanoseconds: 2_000_000)
                return response
            }
        }

        func testCallsOnUrlSessionLeakNoResponsesOrConnections() async throws {
            // Linux's URLSession leaks even without baokit, so measure that first.
            let bare = try await leak("bare URLSession", try bareRead(of: uris[0]))
            try await assertNoLeak("URLSession", bytesPerCall: bare + 128, URLSessionTransport.shared.send)
        }

        /// Returns a function that always reads this secret, with Foundation alone.
        private func bareRead(of uri: String) throws -> Read {
            let path = try XCTUnwrap(URL(string: uri)).path
            let url = URL(string: "\(try variable("OPENBAO_URL"))/v1/secret/data\(path)")
            var request = URLRequest(url: try XCTUnwrap(url))
            request.setValue(try variable("OPENBAO_TOKEN"), forHTTPHeaderField: "X-Vault-Token")
            let configuration = URLSessionConfiguration.ephemeral
            configuration.urlCache = nil
            let session = URLSession(configuration: configuration)
            return { [request] _ in
                let (bodies, continuation) = AsyncStream.makeStream(of: Data.self)
                let task = session.dataTask(with: request) { body, _, _ in continuation.yield(body ?? Data()) }
                continuation.onTermination = { _ in session.delegateQueue.addOperation { task.cancel() } }
                task.resume()
                for await body in bodies {
                    try Task.checkCancellation()
                    return XCTAssertNotNil(body.range(of: Data(value.utf8)))
                }
                throw CancellationError()
            }
        }

        private func assertNoLeak(
            _ name: String, bytesPerCall: Int,
            _ send: @escaping @Sendable (HttpRequest) async throws -> HttpResponse
        ) async throws {
            weak var retained: ClosureTransport?
            do {
                let transport = ClosureTransport(send)
                retained = transport
                let client = try Client.fromEnv(transport: transport)
                let leaked = try await leak(name) {
                    let read = try await client.read(uri: $0).exposeString()
                    XCTAssertEqual(read, value)
                }
                XCTAssertLessThan(leaked, bytesPerCall)
            }
            // Rust releases the transport only when no client or call refers to it.
            try await eventually { retained == nil }
        }

        /// Returns the heap's growth per call, and checks that no threads or files leak.
        private func leak(_ name: String, _ read: @escaping Read) async throws -> Int {
            // Fill the thread and connection pools first.
            _ = try await load(read, callsPerTask: 60)
            let before = try Usage()
            let cancelled = try await load(read, callsPerTask: 625)
            let after = try Usage()
            print("\(name): 10000 calls, \(cancelled) cancelled, from \(before) to \(after)")
            XCTAssertGreaterThan(cancelled, 100)
            XCTAssertLessThanOrEqual(after.threads, before.threads + 16)
            XCTAssertLessThanOrEqual(after.files, before.files + 16)
            return (after.heapBytes - before.heapBytes) / 10_000
        }

        /// Reads from 16 tasks, and cancels every fifth call after 0 to 20 ms. Returns how many ended as cancelled.
        private func load(_ read: @escaping Read, callsPerTask: Int) async throws -> Int {
            let cancelled = try await withThrowingTaskGroup(of: Int.self) { group in
                for uri in uris {
                    group.addTask {
                        var cancelled = 0
                        for index in 0..<callsPerTask {
                            let call = Task { try await read(uri) }
                            if index % 5 == 0 {
                                try await Task.sleep(nanoseconds: UInt64(index % 100 * (index % 100)) * 2_000)
                                call.cancel()
                            }
                            do {
                                try await call.value
                            } catch is CancellationError {
                                cancelled += 1
                            }
                        }
                        return cancelled
                    }
                }
                return try await group.reduce(0, +)
            }
            try await eventually { uniffiForeignFutureHandleCountBaokit() == 0 }
            return cancelled
        }
    }
#endif
