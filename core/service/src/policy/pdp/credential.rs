//! Authenticates to the PDP with a static token or header, or with the client credentials grant (RFC 6749, section
//! 4.4).

use std::time::Duration;

use baokit_core::http::{Method, Request};
use baokit_core::{Host, within};
use base64ct::{Base64, Encoding};
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::{Pdp, TIMEOUT, json, pdp_error, send, with_retry_after};
use crate::error::Result;
use crate::settings::{PdpCredential, PdpSettings};

/// The token lifetime, in seconds, if the response has no `expires_in`.
const DEFAULT_LIFETIME: f64 = 60.0;
/// The cap on a token's lifetime.
const MAX_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
/// The token endpoint timeout. It is shorter than the evaluation timeout, so that the error names the right server.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a token failure is cached.
const FAILURE_BACKOFF: Duration = Duration::from_secs(1);
/// How long before expiry a token is refreshed, up to a quarter of its lifetime.
const REFRESH_MARGIN: Duration = Duration::from_secs(30);

/// The `Authorization` header for a PDP request.
pub(super) struct Authorization {
    pub value: SecretString,
    /// The token's cache expiry time, or `None` if it is static or newly fetched. Only a cached token is replaced and
    /// retried after a 401.
    pub remembered: Option<Duration>,
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: SecretString,
    token_type: String,
    expires_in: Option<f64>,
}

impl Pdp {
    /// Returns the `Authorization` header, if a credential is configured. Concurrent requests share one token fetch.
    pub(super) async fn authorization<H: Host>(&self, host: &H) -> Result<Option<Authorization>> {
        let bearer = |token: &SecretString| SecretString::from(format!("Bearer {}", token.expose_secret()));
        match &self.settings.credential {
            None => return Ok(None),
            Some(PdpCredential::Token(token)) => {
                // Bearer tokens have no spaces, so a value with one is a complete header, such as `Basic …`.
                let is_whole = token.expose_secret().contains(' ');
                let value = if is_whole { token.clone() } else { bearer(token) };
                return Ok(Some(Authorization { value, remembered: None }));
            }
            Some(PdpCredential::Client { .. }) => {}
        }
        let mut is_new = false;
        let work = async {
            is_new = true;
            let hangs = || Err(pdp_error("the server at PDP_TOKEN_URL did not respond within 3 s"));
            match within(host, FETCH_TIMEOUT, fetch(host, &self.settings)).await.unwrap_or_else(hangs) {
                Ok((token, until)) => (Ok(token), until),
                Err(error) => (Err(error), host.now().monotonic.saturating_add(FAILURE_BACKOFF)),
            }
        };
        let late = || pdp_error(format!("PDP_TOKEN_URL issued no token within {} s", TIMEOUT.as_secs()));
        let (token, until) = self.token.get(host, TIMEOUT, work).await.ok_or_else(late)?;
        Ok(Some(Authorization { value: bearer(&token?), remembered: (!is_new).then_some(until) }))
    }
}

/// Fetches a token, and returns it with the time at which to refresh it.
async fn fetch<H: Host>(host: &H, settings: &PdpSettings) -> Result<(SecretString, Duration)> {
    let Some(PdpCredential::Client { id, secret, token_url: url }) = &settings.credential else {
        return Err(pdp_error("no client is configured"));
    };
    let sent = host.now().monotonic;
    // The ID and secret are form-encoded before they are joined (RFC 6749, section 2.3.1).
    let pair = Zeroizing::new(format!("{}:{}", *form(id), *form(secret.expose_secret())));
    let basic = Zeroizing::new(Base64::encode_string(pair.as_bytes()));
    let mut body = "grant_type=client_credentials".to_owned();
    for (name, value) in [("scope", &settings.token_scope), ("audience", &settings.token_audience)] {
        if let Some(value) = value {
            body.extend(["&", name, "=", form(value).as_str()]);
        }
    }
    let request = Request::new(Method::Post, url.origin().clone(), url.target())
        .with_header("content-type", "application/x-www-form-urlencoded")
        .with_header("accept", "application/json")
        .with_secret_header("authorization", SecretString::from(format!("Basic {}", *basic)))
        .with_body(Zeroizing::new(body.into_bytes()));
    let peer = "the server at PDP_TOKEN_URL";
    let response = send(host, request, peer).await?;
    match response.status() {
        200 => {}
        400 | 401 | 403 => {
            return Err(pdp_error(format!("{peer} rejected PDP_CLIENT_ID and PDP_CLIENT_SECRET")));
        }
        status => return Err(with_retry_after(pdp_error(format!("{peer} responded with status {status}")), &response)),
    }
    let response = json(response, peer)?;
    let malformed = |_| pdp_error(format!("{peer} responded without a token"));
    let issued: TokenResponse = serde_json::from_slice(response.body()).map_err(malformed)?;
    let token = issued.access_token.expose_secret();
    if !issued.token_type.eq_ignore_ascii_case("bearer") {
        return Err(pdp_error(format!("{peer} issued a token that is not a bearer token")));
    }
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(pdp_error(format!("{peer} issued a token that can't be sent in a header")));
    }
    let lifetime = Duration::try_from_secs_f64(issued.expires_in.unwrap_or(DEFAULT_LIFETIME))
        .unwrap_or_default()
        .min(MAX_LIFETIME);
    let until = sent.saturating_add(lifetime.saturating_sub(REFRESH_MARGIN.min(lifetime / 4)));
    Ok((issued.access_token, until))
}

/// Encodes as `application/x-www-form-urlencoded`.
fn form(text: &str) -> Zeroizing<String> {
    // Preallocate, since reallocating would leave copies of the secret in memory.
    let mut out = Zeroizing::new(String::with_capacity(text.len() * 3));
    out.extend(form_urlencoded::byte_serialize(text.as_bytes()));
    out
}
