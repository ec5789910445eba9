// Adapts Linux's URLSession, which is built on libcurl and behaves differently from Apple's.

#if canImport(FoundationNetworking)
    import BaokitGenerated
    import Foundation
    import FoundationNetworking

    enum Libcurl {
        static func session(configuration: URLSessionConfiguration) -> URLSession {
            let session = URLSession(configuration: configuration, delegate: Forwarder(), delegateQueue: nil)
            // Never free the session: Foundation crashes if it still has a TLS connection.
            return Unmanaged.passRetained(session).takeUnretainedValue()
        }

        /// Classifies an error that occurs before a request is sent. Foundation has no code for TLS errors, and reports
        /// any error as `cannotConnectToHost` once one of the host's addresses has refused, so this reads the message.
        static func unsent(_ error: URLError, task: URLSessionTask) -> FailureKind? {
            // If a reused connection closes, libcurl connects again. Only a body's byte count reveals the first attempt.
            let request = task.originalRequest
            guard ["GET", "HEAD"].contains(request?.httpMethod) || request?.httpBody?.isEmpty == false else {
                return nil
            }
            let message = error.localizedDescription
            if message.hasPrefix("TLS connect error"), message.hasSuffix("wrong version number") {
                return .notTls
            }
            if ["TLS connect error", "SSL certificate", "SSL: no alternative"].contains(where: message.hasPrefix) {
                return .tls
            }
            return error.code == .cannotFindHost || message.hasPrefix("Failed to connect") ? .connect : nil
        }
    }

    /// Forwards the events that Foundation sends to the session's delegate even if the task has its own.
    private final class Forwarder: NSObject, URLSessionDataDelegate {
        func urlSession(
            _ session: URLSession, dataTask: URLSessionDataTask, didReceive response: URLResponse,
            completionHandler: @escaping @Sendable (URLSession.ResponseDisposition) -> Void
        ) {
            (dataTask.delegate as? Exchange)?
                .urlSession(session, dataTask: dataTask, didReceive: response, completionHandler: completionHandler)
        }

        func urlSession(_ session: URLSession, dataTask: URLSessionDataTask, didReceive data: Data) {
            (dataTask.delegate as? Exchange)?.urlSession(session, dataTask: dataTask, didReceive: data)
        }

        func urlSession(_ session: URLSession, task: URLSessionTask, didCompleteWithError error: (any Error)?) {
            (task.delegate as? Exchange)?.urlSession(session, task: task, didCompleteWithError: error)
        }
    }
#endif
