// Executes operations over URLSession, concurrently. See ../../README.md for the protocol.

import Baokit
import Foundation

final class Reporting: Transport {
    func send(request: HttpRequest) async throws -> HttpResponse {
        do {
            return try await URLSessionTransport.shared.send(request: request)
        } catch TransportError.Failed(let kind, let reason) {
            respond("failure \(kind)")
            throw TransportError.Failed(kind: kind, reason: reason)
        }
    }
}

/// Writes a line without buffering.
func respond(_ line: String) {
    FileHandle.standardOutput.write(Data("\(line)\n".utf8))
}

func execute(_ operation: String, path: String, value: String, on client: Client) async throws -> String {
    let uri = "openbao+kv2://secret/\(path)#v"
    let body: Value = ["v": "\(value)"]
    switch operation {
    case "read":
        let secret = try await client.read(uri: uri)
        return "\(secret.version()) \(try secret.exposeString())"
    case "write": return "\(try await client.write(uri: uri, value: value).newVersion)"
    case "rotate": return "\(try await client.rotate(uri: uri, value: value, mustExist: false).newVersion)"
    case "put": return "\(try await client.kv2(mount: "secret").write(path: path, data: body).version)"
    default: return "\(try await client.request(method: operation, path: path, body: value == "-" ? nil : body))"
    }
}

// The suite makes the cluster's CA the system's, since Linux's URLSession has no other way to trust one.
let environment = ProcessInfo.processInfo.environment.filter { $0.key != "OPENBAO_CACERT" }
let client = try Client.fromEnv(env: environment, transport: Reporting())
while let line = readLine() {
    let words = line.components(separatedBy: " ")
    Task.detached { [client] in
        do {
            respond("\(words[0]) ok \(try await execute(words[1], path: words[2], value: words[3], on: client))")
        } catch let error as BaokitError {
            respond("\(words[0]) error \(error.code) \(error.localizedDescription)")
        }
    }
}
