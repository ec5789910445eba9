// A command prompt that lists, reads and rotates secrets through the Secrets API. It holds no OpenBao credential.

import Baokit
import Foundation

let environment = ProcessInfo.processInfo.environment
let issuer = environment["OIDC_ISSUER"] ?? "http://127.0.0.1:8001"
let secretsApi = environment["SECRETS_API_URL"] ?? "http://127.0.0.1:8000"

do {
    // Sign in first: the token function runs within a call's deadline, so it can't wait for the user.
    let session = try await Session(issuer: issuer) { address, code in
        tell("To sign in, open \(address) and confirm the code \(code).\n")
    }
    let client = try Client.viaSecretsApi(url: secretsApi, more: ["timeout": "10"]) {
        try await session.newAccessToken()
    }
    defer { client.close() }
    let commands = Commands(client: client, folder: "openbao+kv2://secret/apps/")

    tell("\(Commands.usage)\n> ")
    while let line = readLine() {
        do {
            try await commands.run(line)
        } catch {
            tell("\(explain(error))\n")
        }
        tell("> ")
    }
} catch {
    tell("Sign-in failed: \(explain(error))\n")
    exit(1)
}

/// Writes to standard error, so that standard output has only results.
func tell(_ text: String) {
    FileHandle.standardError.write(Data(text.utf8))
}
