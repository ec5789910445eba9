//! Binds requests to the host's key (DPoP, RFC 9449), so that a Secrets API rejects the access token from anyone else.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use base64ct::{Base64UrlUnpadded, Encoding};
use sha2::{Digest, Sha256};

use crate::host::{Host, within};
use crate::http::{Failure, FailureKind, Header, Request, Response};

/// The least difference between the clocks that is corrected. `Date` has whole seconds, and responses take time.
const MIN_SKEW: u64 = 5;

/// How many seconds the server's clock is ahead of the host's. A Secrets API rejects proofs that are a minute off.
#[derive(Debug, Default)]
pub(super) struct ClockSkew(AtomicI32);

impl ClockSkew {
    /// Returns the server's time, in seconds since the Unix epoch.
    fn server_time(&self, host: &impl Host) -> u64 {
        host.now().wall.as_secs().saturating_add_signed(self.0.load(Ordering::Relaxed).into())
    }

    /// Adopts the time of a response that rejects a proof, if it differs from `expected`, the time that the client
    /// assumed when the response arrived. Returns `true` in that case.
    fn correct(&self, host: &impl Host, response: &Response, expected: u64) -> bool {
        let rejects_proof = response.status() == 401 && response.body_contains("invalid_dpop_proof");
        let date = response.header_value("date").filter(|_| rejects_proof);
        let time = date.and_then(|date| httpdate::parse_http_date(date).ok()?.duration_since(UNIX_EPOCH).ok());
        let Some(time) = time.map(|time| time.as_secs()).filter(|time| time.abs_diff(expected) >= MIN_SKEW) else {
            return false;
        };
        let skew = i32::try_from(i128::from(time) - i128::from(host.now().wall.as_secs()));
        skew.inspect(|skew| self.0.store(*skew, Ordering::Relaxed)).is_ok()
    }
}

/// Sends a request, adding a DPoP proof if it has an access token and the host has a key. Returns `None` on timeout.
pub(super) async fn send<H: Host>(
    host: &H,
    skew: &ClockSkew,
    request: Request,
    limit: Duration,
    deadline: Duration,
) -> Option<Result<Response, Failure>> {
    match request.headers.iter().position(|header| header.name() == "authorization") {
        // Boxed so that this doesn't enlarge the future of every request to OpenBao.
        Some(index) => Box::pin(send_bound(host, skew, request, index, limit, deadline)).await,
        // Pinned here, because `within` would otherwise hold two copies of this large future.
        None => within(host, limit, pin!(host.send(request))).await,
    }
}

/// Sends a request whose access token is in the header at `index`. If the proof is rejected because of the host's clock,
/// nothing was executed, so it is sent once more with the server's time.
///
/// Signing is bounded by `deadline`, not `limit`, because the key store may prompt the user for a fingerprint.
async fn send_bound<H: Host>(
    host: &H,
    skew: &ClockSkew,
    request: Request,
    index: usize,
    limit: Duration,
    deadline: Duration,
) -> Option<Result<Response, Failure>> {
    let left = || deadline.saturating_sub(host.now().monotonic);
    let late = || Err(Failure::new(FailureKind::NotSigned, "the signature took too long"));
    let mut is_first = true;
    loop {
        let (mut bound, issued_at, start) = (request.clone(), skew.server_time(host), host.now().monotonic);
        let is_bound = match within(host, left(), bind(host, &mut bound, index, issued_at)).await.unwrap_or_else(late) {
            Ok(is_bound) => is_bound,
            Err(failure) => return Some(Err(failure)),
        };
        let result = within(host, limit.min(left()), pin!(host.send(bound))).await;
        let expected = issued_at.saturating_add(host.now().monotonic.saturating_sub(start).as_secs());
        match &result {
            Some(Ok(response)) if is_bound && is_first && skew.correct(host, response, expected) => is_first = false,
            _ => return result,
        }
    }
}

/// Binds the access token in the header at `index` to the host's key. Returns `false` if the host has none. Each
/// attempt needs a new proof.
async fn bind<H: Host>(host: &H, request: &mut Request, index: usize, issued_at: u64) -> Result<bool, Failure> {
    let Some(key) = host.dpop_key().await? else { return Ok(false) };
    let header = request.headers.swap_remove(index);
    let token = header.expose().strip_prefix("Bearer ").unwrap_or_default();
    let signed = claims(host, request, &key, token, issued_at)?;
    let signature = host.sign(&signed).await?;
    let proof = [signed, signature].join(".");
    let token = ["DPoP ", token].concat();
    let secret = |name, text: String| Header::secret(name, Arc::new(text.into()));
    request.headers.extend([secret("authorization", token), secret("dpop", proof)]);
    Ok(true)
}

/// Builds the proof's signing input: header and payload. Neither the URL nor the JWK needs JSON escaping.
fn claims<H: Host>(host: &H, request: &Request, key: &str, token: &str, issued_at: u64) -> Result<String, Failure> {
    let mut id = [0; 16];
    host.try_random(&mut id)?;
    let url = request.url();
    let claims = format!(
        r#"{{"jti":"{}","htm":"{}","htu":"{}","iat":{},"ath":"{}"}}"#,
        Base64UrlUnpadded::encode_string(&id),
        request.method.as_str(),
        url.split('?').next().unwrap_or_default(),
        issued_at,
        Base64UrlUnpadded::encode_string(&Sha256::digest(token)),
    );
    let header = format!(r#"{{"typ":"dpop+jwt","alg":"ES256","jwk":{key}}}"#);
    Ok([header, claims].map(|part| Base64UrlUnpadded::encode_string(part.as_bytes())).join("."))
}
