// Sign-in with the OAuth device authorization grant (RFC 8628).

import Foundation

#if canImport(FoundationNetworking)
    import FoundationNetworking
#endif

private let clientId = "baokit-example"
private let scope = "openid offline_access secrets.read secrets.read_metadata secrets.rotate"

/// An error response of the identity provider.
struct SignInError: Decodable, LocalizedError {
    let error: String

    var errorDescription: String? { "the identity provider responded with \(error)" }
}

/// The identity provider no longer accepts the refresh token.
struct SessionExpired: Error {}

/// A signed-in user. The refresh token exists only in memory.
actor Session {
    private let tokenEndpoint: URL
    private var refreshToken: String

    /// Passes a web address and a code to `prompt`, and returns once the user has confirmed the code there.
    init(issuer: String, prompt: @Sendable (URL, String) -> Void) async throws {
        guard let issuer = URL(string: issuer) else { throw URLError(.badURL) }
        let discovery = issuer.appendingPathComponent(".well-known/openid-configuration")
        let provider: Provider = try await send(URLRequest(url: discovery))
        let device: Device = try await post(provider.deviceAuthorizationEndpoint, ["scope": scope])
        prompt(device.verificationUriComplete ?? device.verificationUri, device.userCode)
        let tokens = try await poll(provider.tokenEndpoint, for: device)
        guard let refreshToken = tokens.refreshToken else { throw SignInError(error: "no refresh token") }
        self.tokenEndpoint = provider.tokenEndpoint
        self.refreshToken = refreshToken
    }

    /// Returns a new access token. baokit calls this on first use, and when the token has expired.
    func newAccessToken() async throws -> String {
        do {
            let tokens: Tokens = try await post(
                tokenEndpoint, ["grant_type": "refresh_token", "refresh_token": refreshToken])
            refreshToken = tokens.refreshToken ?? refreshToken
            return tokens.accessToken
        } catch let response as SignInError where response.error == "invalid_grant" {
            throw SessionExpired()
        }
    }
}

private struct Provider: Decodable {
    let deviceAuthorizationEndpoint: URL
    let tokenEndpoint: URL
}

private struct Device: Decodable {
    let deviceCode: String
    let userCode: String
    let verificationUri: URL
    let verificationUriComplete: URL?
    let interval: Int?
}

private struct Tokens: Decodable {
    let accessToken: String
    let refreshToken: String?
}

/// Waits for the user. If they never respond, the provider ends the loop with `expired_token`.
private func poll(_ endpoint: URL, for device: Device) async throws -> Tokens {
    let grant = ["grant_type": "urn:ietf:params:oauth:grant-type:device_code", "device_code": device.deviceCode]
    var interval = device.interval ?? 5
    while true {
        try await Task.sleep(for: .seconds(interval))
        do {
            return try await post(endpoint, grant)
        } catch let response as SignInError where response.error == "authorization_pending" {
            continue
        } catch let response as SignInError where response.error == "slow_down" {
            interval += 5
        }
    }
}

private func post<Response: Decodable>(_ url: URL, _ fields: [String: String]) async throws -> Response {
    let form = fields.map { "\($0)=\($1.addingPercentEncoding(withAllowedCharacters: .alphanumerics) ?? "")" }
    var request = URLRequest(url: url)
    request.httpMethod = "POST"
    request.setValue("application/x-www-form-urlencoded", forHTTPHeaderField: "Content-Type")
    request.httpBody = Data((form + ["client_id=\(clientId)"]).joined(separator: "&").utf8)
    return try await send(request)
}

/// Unlike `URLSession.shared`, an ephemeral session never writes a response, and so a token, to disk.
private let http = URLSession(configuration: .ephemeral)

private func send<Response: Decodable>(_ request: URLRequest) async throws -> Response {
    var request = request
    request.setValue("application/json", forHTTPHeaderField: "Accept")
    request.timeoutInterval = 10
    let (body, response) = try await http.data(for: request)
    guard let status = (response as? HTTPURLResponse)?.statusCode, status < 500, status != 429 else {
        throw URLError(.badServerResponse)
    }
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    guard status == 200 else {
        throw try decoder.decode(SignInError.self, from: body)
    }
    return try decoder.decode(Response.self, from: body)
}
