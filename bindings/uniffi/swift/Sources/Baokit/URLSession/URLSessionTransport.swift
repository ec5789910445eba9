// Sends the client's requests with URLSession.

import BaokitGenerated
import Foundation

#if canImport(FoundationNetworking)
    import FoundationNetworking
#endif

/// A transport that follows no redirects, and uses no cache, cookies or stored credentials.
///
/// It never retries, but URLSession may resend a request after losing a reused connection: on Apple's platforms a GET
/// or HEAD request, and on Linux one without a body.
public final class URLSessionTransport: Transport {
    /// The default transport of all clients.
    public static let shared = URLSessionTransport()

    /// Longer than any of the client's own timeouts, which are at most a day.
    fileprivate static let timeout: TimeInterval = 25 * 3600

    /// Replaces URLSession's default of a few connections, which would queue a status query behind stalled requests.
    /// Each client's `maxConcurrent` limits their number instead.
    private static let connectionsPerHost = 1024

    /// The session, or the error of every request if the transport can't do what its arguments ask for.
    private let session: Result<URLSession, TransportError>

    /// Creates a transport with its own session, from a copy of `configuration`. `delegate` receives only the
    /// authentication challenges, on `delegateQueue` if given, so it can pin certificates or supply a client identity.
    ///
    /// Linux's URLSession can do neither, so with a delegate, every call fails there with `INVALID_SETTING`.
    public init(
        configuration: URLSessionConfiguration = .ephemeral, delegate: (any URLSessionDelegate)? = nil,
        delegateQueue: OperationQueue? = nil
    ) {
        guard configuration.identifier == nil else {
            let reason = "URLSessionTransport can't use a background session: pass a default or ephemeral configuration"
            session = .failure(.Failed(kind: .application, reason: reason))
            return
        }
        #if canImport(FoundationNetworking)
            guard delegate == nil else {
                let reason = "Linux's URLSession would ignore the transport's delegate, and any pins that it checks"
                session = .failure(.Failed(kind: .delegateIgnored, reason: reason))
                return
            }
        #endif
        let configuration = configuration.copy() as! URLSessionConfiguration
        configuration.urlCache = nil
        configuration.urlCredentialStorage = nil
        configuration.httpCookieStorage = nil
        configuration.httpShouldSetCookies = false
        configuration.timeoutIntervalForRequest = Self.timeout
        configuration.timeoutIntervalForResource = Self.timeout
        let defaultLimit = URLSessionConfiguration.default.httpMaximumConnectionsPerHost
        if configuration.httpMaximumConnectionsPerHost == defaultLimit {
            configuration.httpMaximumConnectionsPerHost = Self.connectionsPerHost
        }
        #if canImport(FoundationNetworking)
            session = .success(Libcurl.session(configuration: configuration))
        #else
            // Waiting would hide the connection errors that make the client fail over.
            configuration.waitsForConnectivity = false
            let forwarder = delegate.map { ChallengeForwarder(to: $0, on: delegateQueue) }
            session = .success(URLSession(configuration: configuration, delegate: forwarder, delegateQueue: nil))
        #endif
    }

    /// Creates a transport with the configuration, delegate and delegate queue of the application's session.
    public convenience init(session: URLSession) {
        self.init(
            configuration: session.configuration, delegate: session.delegate, delegateQueue: session.delegateQueue)
    }

    deinit {
        try? session.get().finishTasksAndInvalidate()
    }

    public func send(request: HttpRequest) async throws -> HttpResponse {
        let session = try self.session.get()
        #if !canImport(FoundationNetworking)
            // URLSession resends these if a reused connection is lost (QA1941). A new session has none to reuse.
            if ["DELETE", "PUT"].contains(request.method) {
                let singleUse = URLSession(
                    configuration: session.configuration, delegate: session.delegate, delegateQueue: nil)
                defer { singleUse.finishTasksAndInvalidate() }
                return try await send(request, in: singleUse)
            }
        #endif
        return try await send(request, in: session)
    }

    private func send(_ request: HttpRequest, in session: URLSession) async throws -> HttpResponse {
        try Task.checkCancellation()
        let task = session.dataTask(with: try URLRequest(request))
        let (result, continuation) = AsyncThrowingStream.makeStream(of: HttpResponse.self)
        // Cancel on the delegate's queue, so that it can't overlap a callback.
        continuation.onTermination = { _ in session.delegateQueue.addOperation { task.cancel() } }
        task.delegate = Exchange(maxResponseBytes: request.maxResponseBytes, result: continuation)
        task.resume()
        do {
            for try await response in result {
                return response
            }
        } catch  where Task.isCancelled {
            // URLSession's own error for the cancellation arrived first.
        }
        throw CancellationError()
    }
}

extension URLRequest {
    fileprivate init(_ request: HttpRequest) throws {
        guard let url = URL(string: request.url), url.absoluteString.hasSuffix(request.target) else {
            throw TransportError.Failed(kind: .beforeSend, reason: "URLSession would change the path or query")
        }
        guard request.method != "GET" || request.body == nil else {
            throw TransportError.Failed(kind: .beforeSend, reason: "URLSession can't send a GET request with a body")
        }
        self.init(url: url)
        httpMethod = request.method
        httpBody = request.body
        timeoutInterval = URLSessionTransport.timeout
        for header in request.headers {
            addValue(header.value, forHTTPHeaderField: header.name)
        }
    }
}
