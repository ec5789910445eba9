//! Binds requests to the host's key (DPoP, RFC 9449), so that a Secrets API rejects the access token from anyone else.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use base64ct::{Base64UrlUnpadded, Encoding};
use futures_util::future::Either;
use sha2::{Digest, Sha256};

use super::attempt::SendResult;
use super::race::race;
use crate::host::Host;
use crate::http::{Failure, FailureKind, Header, Request, Response};

/// The smallest clock skew that is corrected, in seconds. A smaller difference may be a measurement error, because the
/// `Date` header has whole seconds and responses take time to arrive.
const MIN_SKEW_SECONDS: u64 = 5;

/// How many seconds the server's clock is ahead of the host's. A Secrets API rejects a DPoP proof whose timestamp is a
/// minute off.
#[derive(Debug, Default)]
pub(super) struct ClockSkew(AtomicI32);

impl ClockSkew {
    /// Returns the server's time, in seconds since the Unix epoch.
    fn server_time(&self, host: &impl Host) -> u64 {
        host.now().wall.as_secs().saturating_add_signed(self.0.load(Ordering::Relaxed).into())
    }

    /// Updates the skew from the `Date` header of a response that rejects a DPoP proof. Returns `true` if it did.
    ///
    /// `expected` is the client's estimate of the server's time. If `Date` is close to it, the clock didn't cause the
    /// rejection, and nothing changes.
    fn update_from_response(&self, host: &impl Host, response: &Response, expected: u64) -> bool {
        let rejects_proof = response.status() == 401 && response.body_contains("invalid_dpop_proof");
        if !rejects_proof {
            return false;
        }
        let Some(time) = parse_date_header(response) else { return false };
        if time.abs_diff(expected) < MIN_SKEW_SECONDS {
            return false;
        }
        let skew = i128::from(time) - i128::from(host.now().wall.as_secs());
        let Ok(skew) = i32::try_from(skew) else { return false };
        self.0.store(skew, Ordering::Relaxed);
        true
    }
}

/// Returns the response's `Date` header, in seconds since the Unix epoch.
fn parse_date_header(response: &Response) -> Option<u64> {
    let date = httpdate::parse_http_date(response.header_value("date")?).ok()?;
    Some(date.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// The state of a request after waiting for it.
pub(super) enum Sending<F> {
    Finished(SendResult),
    /// The request is still in flight. Dropping the future cancels it.
    Unanswered(Pin<Box<F>>),
}

/// Waits at most `limit` for a `response`.
async fn wait_for<F: Future<Output = SendResult>>(
    host: &impl Host,
    limit: Duration,
    mut response: Pin<Box<F>>,
) -> Sending<F> {
    let outcome = race(&mut response, host.sleep(limit)).await;
    match outcome {
        Either::Left(result) => Sending::Finished(result),
        Either::Right(()) => Sending::Unanswered(response),
    }
}

/// Sends a request with `send`, and waits at most `limit`. Adds a DPoP proof if the request has an access token and the
/// host has a key.
pub(super) fn send<H: Host, F: Future<Output = SendResult>>(
    host: &H,
    skew: &ClockSkew,
    send: &impl Fn(Request) -> F,
    request: Request,
    limit: Duration,
    deadline: Duration,
) -> impl Future<Output = Sending<F>> {
    match request.headers.iter().position(|header| header.name() == "authorization") {
        // Boxed so that this doesn't enlarge the future of every request to OpenBao.
        Some(index) => Either::Left(Box::pin(send_with_proof(host, skew, send, request, index, limit, deadline))),
        None => Either::Right(wait_for(host, limit, Box::pin(send(request)))),
    }
}

/// Adds a DPoP proof to a request and sends it. `index` is the position of its `authorization` header.
///
/// If the proof is rejected because of clock skew, the request is sent once more, with a proof that has the server's
/// time. That is safe, because the rejected request wasn't executed.
///
/// Signing may take until the operation's `deadline`, not just the attempt's `limit`, because the key store may prompt
/// the user for a fingerprint.
async fn send_with_proof<H: Host, F: Future<Output = SendResult>>(
    host: &H,
    skew: &ClockSkew,
    send: &impl Fn(Request) -> F,
    request: Request,
    index: usize,
    limit: Duration,
    deadline: Duration,
) -> Sending<F> {
    let left = || deadline.saturating_sub(host.now().monotonic);
    let signing_timed_out = || Err(Failure::new(FailureKind::NotSigned, "the signature took too long"));
    let mut is_first = true;
    loop {
        let mut bound = request.clone();
        let issued_at = skew.server_time(host);
        let start = host.now().monotonic;
        let is_bound = match race(add_proof(host, &mut bound, index, issued_at), host.sleep(left())).await {
            Either::Left(Ok(is_bound)) => is_bound,
            Either::Left(Err(failure)) => return Sending::Finished(Err(failure)),
            Either::Right(()) => return Sending::Finished(signing_timed_out()),
        };
        let result = wait_for(host, limit.min(left()), Box::pin(send(bound))).await;
        let expected = issued_at.saturating_add(host.now().monotonic.saturating_sub(start).as_secs());
        let is_corrected = match &result {
            Sending::Finished(Ok(response)) if is_bound && is_first => {
                skew.update_from_response(host, response, expected)
            }
            _ => false,
        };
        if !is_corrected {
            return result;
        }
        is_first = false;
    }
}

/// Replaces the bearer token in the header at `index` with a DPoP token, and adds a proof signed with the host's key.
/// Returns `false` if the host has no key. Each attempt needs a new proof.
async fn add_proof<H: Host>(host: &H, request: &mut Request, index: usize, issued_at: u64) -> Result<bool, Failure> {
    let Some(key) = host.dpop_key().await? else { return Ok(false) };
    let header = request.headers.swap_remove(index);
    let token = header.expose().strip_prefix("Bearer ").unwrap_or_default();
    let signed = signing_input(host, request, &key, token, issued_at)?;
    let signature = host.sign(&signed).await?;
    let proof = [signed, signature].join(".");
    let token = ["DPoP ", token].concat();
    let secret = |name, text: String| Header::secret(name, Arc::new(text.into()));
    request.headers.extend([secret("authorization", token), secret("dpop", proof)]);
    Ok(true)
}

/// Builds the proof's signing input: header and payload. Neither the URL nor the JWK needs JSON escaping.
fn signing_input<H: Host>(
    host: &H,
    request: &Request,
    key: &str,
    token: &str,
    issued_at: u64,
) -> Result<String, Failure> {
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
