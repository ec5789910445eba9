// Sign-in with the OAuth device authorization grant (RFC 8628). The tokens are bound to a key with DPoP (RFC 9449).

import com.nimbusds.jose.JWSAlgorithm
import com.nimbusds.jose.jwk.Curve
import com.nimbusds.jose.jwk.gen.ECKeyGenerator
import com.nimbusds.oauth2.sdk.AuthorizationGrant
import com.nimbusds.oauth2.sdk.RefreshTokenGrant
import com.nimbusds.oauth2.sdk.Scope
import com.nimbusds.oauth2.sdk.TokenRequest
import com.nimbusds.oauth2.sdk.TokenResponse
import com.nimbusds.oauth2.sdk.TokenRevocationRequest
import com.nimbusds.oauth2.sdk.device.DeviceAuthorizationRequest
import com.nimbusds.oauth2.sdk.device.DeviceAuthorizationResponse
import com.nimbusds.oauth2.sdk.device.DeviceCodeGrant
import com.nimbusds.oauth2.sdk.dpop.DefaultDPoPProofFactory
import com.nimbusds.oauth2.sdk.http.HTTPRequest
import com.nimbusds.oauth2.sdk.id.ClientID
import com.nimbusds.oauth2.sdk.id.Issuer
import com.nimbusds.oauth2.sdk.token.RefreshToken
import com.nimbusds.openid.connect.sdk.OIDCTokenResponseParser
import com.nimbusds.openid.connect.sdk.op.OIDCProviderMetadata
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.delay
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withContext
import org.baokit.KeyPairSigner
import java.io.IOException
import java.net.URI
import kotlin.time.Duration.Companion.seconds
import kotlin.time.TimeSource

private val CLIENT_ID = ClientID("baokit-example")
private val SCOPE = Scope("openid", "offline_access", "secrets.read", "secrets.read_metadata", "secrets.write")
private const val TIMEOUT_MS = 10_000

/** The identity provider no longer accepts the refresh token. */
class SessionExpired : Exception()

/** A signed-in user. The refresh token and the DPoP key exist only in memory. */
class Session private constructor(private val provider: OIDCProviderMetadata) {
    private val key = ECKeyGenerator(Curve.P_256).generate()
    private val refreshing = Mutex()
    private var refreshToken: RefreshToken? = null

    /** The name to display. */
    var user = ""
        private set

    /** Signs with the key that the tokens are bound to. */
    val signer = KeyPairSigner(key.toKeyPair())

    /** Returns a new access token. baokit calls this on first use, and when the token has expired. */
    suspend fun newAccessToken(): String = refreshing.withLock {
        // Closing the client cancels this function, but `signOut` needs the new refresh token to revoke it.
        withContext(NonCancellable) {
            val response = requestTokens(RefreshTokenGrant(refreshToken ?: throw SessionExpired()))
            if (!response.indicatesSuccess()) {
                val code = response.toErrorResponse().errorObject.code
                if (code == "invalid_grant") throw SessionExpired()
                error("Your identity provider refused to renew the session ($code). Sign out, then sign in again.")
            }
            val tokens = response.toSuccessResponse().tokens
            refreshToken = tokens.refreshToken ?: refreshToken
            tokens.accessToken.value
        }
    }

    /** Waits for a refresh in flight, then forgets the refresh token and revokes it (RFC 7009). */
    suspend fun signOut(): Unit = refreshing.withLock {
        val token = refreshToken ?: return@withLock
        refreshToken = null
        val endpoint = provider.revocationEndpointURI ?: throw IOException("the provider can't revoke tokens")
        val response = send(TokenRevocationRequest(endpoint, CLIENT_ID, token).toHTTPRequest())
        if (!response.indicatesSuccess()) throw IOException("the provider responded with ${response.statusCode}")
    }

    private suspend fun authorize(prompt: (URI, String) -> Unit) {
        // Without `max_age`, the browser's cookie would sign the next person in as the previous one.
        // It is 1 second because oidc-provider ignores 0 in the device grant.
        val freshLogin = mapOf("max_age" to listOf("1"))
        val request = DeviceAuthorizationRequest(provider.deviceAuthorizationEndpointURI, CLIENT_ID, SCOPE, freshLogin)
        val response = DeviceAuthorizationResponse.parse(send(request.toHTTPRequest()))
        check(response.indicatesSuccess()) { "Sign-in failed: ${response.toErrorResponse().errorObject}" }
        val device = response.toSuccessResponse()
        prompt(device.verificationURIComplete ?: device.verificationURI, device.userCode.value)

        // If the user never responds, the provider ends this loop with `expired_token`.
        var interval = device.interval.seconds
        val expiry = TimeSource.Monotonic.markNow() + device.lifetime.seconds
        while (true) {
            delay(interval)
            val result = try {
                requestTokens(DeviceCodeGrant(device.deviceCode))
            } catch (offline: IOException) {
                // While the code is valid, keep polling, but less often (RFC 8628, section 3.5).
                if (expiry.hasPassedNow()) throw offline
                interval += 5.seconds
                continue
            }
            if (result.indicatesSuccess()) {
                val tokens = result.toSuccessResponse().tokens.toOIDCTokens()
                refreshToken = checkNotNull(tokens.refreshToken) { "Sign-in gave no refresh token" }
                user = tokens.idToken?.jwtClaimsSet?.let { it.getStringClaim("name") ?: it.subject }.orEmpty()
                return
            }
            when (val code = result.toErrorResponse().errorObject.code) {
                "authorization_pending" -> continue
                "slow_down" -> interval += 5.seconds
                "expired_token" -> error("This code has expired. Start over to get a new one.")
                "access_denied" -> error("The sign-in was declined. Start over to try again.")
                else -> error("Sign-in failed: $code")
            }
        }
    }

    private suspend fun requestTokens(grant: AuthorizationGrant): TokenResponse {
        val request = TokenRequest.Builder(provider.tokenEndpointURI, CLIENT_ID, grant).build().toHTTPRequest()
        request.dPoP = DefaultDPoPProofFactory(key, JWSAlgorithm.ES256).createDPoPJWT("POST", request.uri)
        return OIDCTokenResponseParser.parse(send(request))
    }

    private suspend fun send(request: HTTPRequest) = withContext(Dispatchers.IO) {
        request.connectTimeout = TIMEOUT_MS
        request.readTimeout = TIMEOUT_MS
        // JDK 17 prefers HTML by default, and would get `authorization_pending` as a web page.
        request.accept = "application/json"
        val response = request.send()
        val isUnavailable = response.statusCode >= 500 || response.statusCode == 429
        if (isUnavailable) throw IOException("the provider responded with ${response.statusCode}")
        response
    }

    companion object {
        /** Passes a web address and a code to [prompt], and returns once the user has confirmed the code there. */
        suspend fun signIn(issuer: String, prompt: (URI, String) -> Unit): Session {
            val provider = withContext(Dispatchers.IO) { OIDCProviderMetadata.resolve(Issuer(issuer), TIMEOUT_MS, TIMEOUT_MS) }
            return Session(provider).apply { authorize(prompt) }
        }
    }
}
