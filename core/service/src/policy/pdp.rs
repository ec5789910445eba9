//! A policy decision point (PDP) client for the OpenID AuthZEN Authorization API 1.0. It fails closed: any response
//! other than a decision is an error.

mod credential;
mod discovery;
mod question;
mod response;

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::http::{FailureKind, Method, Request, Response};
use baokit_core::{Host, within};
use secrecy::SecretString;
use zeroize::Zeroizing;

pub(crate) use self::question::{Attributes, parts};
pub use self::question::{Question, ResourceAttributes};
pub use self::response::Decision;
pub(crate) use self::response::Evaluation;

use self::discovery::Endpoints;
use crate::concurrent::run_in_order;
use crate::error::{Code, Error, Result};
use crate::settings::{PdpCredential, PdpSettings};
use crate::single_flight::SharedResult;

/// The timeout for one evaluation, including discovery, fetching a token and one retry.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum response size.
const MAX_RESPONSE_BYTES: usize = 256 * 1024;

/// The maximum number of evaluations per request. Larger batches are split.
pub const MAX_BATCH: usize = 50;

/// A PDP client. It caches the PDP's endpoints and its own access token.
///
/// It posts to `/access/v1/evaluation` and `/access/v1/evaluations` below the configured URL, or to same-origin
/// endpoints from the PDP's metadata (sections 6, 7 and 9). It does not follow redirects.
///
/// Every request has an `X-Request-ID` header (section 10): the caller's correlation ID if that is 1 to 128 visible
/// ASCII characters, otherwise a random ID. It also has the caller's `traceparent`, if any.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::policy::{Pdp, Question, ResourceAttributes};
/// use baokit::service::purpose::Purpose;
/// use baokit::service::{Caller, Host, Result};
///
/// async fn may_read<H: Host>(pdp: &Pdp, host: &H, caller: &Caller) -> Result<bool> {
///     let question = Question {
///         tenant_id: "dev",
///         caller,
///         purpose: Purpose::Execute,
///         resource: "openbao+kv2://secret/app/api#token",
///         attributes: ResourceAttributes::default(),
///     };
///     Ok(pdp.evaluate(host, &question).await?.permit)
/// }
/// ```
pub struct Pdp {
    settings: PdpSettings,
    /// The cached token from the client credentials grant, or the error from fetching it.
    token: SharedResult<Result<SecretString>>,
    endpoints: Mutex<Option<Endpoints>>,
}

impl Pdp {
    /// Creates a client. No request is sent yet.
    #[must_use]
    pub fn new(settings: &PdpSettings) -> Self {
        Self { settings: settings.clone(), token: SharedResult::default(), endpoints: Mutex::default() }
    }

    /// Evaluates one request (section 6) within [`TIMEOUT`].
    ///
    /// Retries once if the connection fails, and once with a new token if the PDP rejects the cached one.
    ///
    /// # Errors
    /// [`Code::ObligationNotSupported`] for a permit with an obligation that the service can't fulfil;
    /// [`Code::PdpUnreachable`] if the PDP returns no decision.
    pub async fn evaluate<H: Host>(&self, host: &H, question: &Question<'_>) -> Result<Decision> {
        let (decision, refusal) = self.evaluate_with_reason(host, question).await?;
        refusal.map_or(Ok(decision), Err)
    }

    /// Like `evaluate`, but returns a permit with an unsupported obligation as a denial, along with the reason.
    pub(crate) async fn evaluate_with_reason<H: Host>(&self, host: &H, question: &Question<'_>) -> Result<Evaluation> {
        let work = async {
            let endpoints = self.endpoints(host).await?;
            let body = question::one(question, self.settings.has_opaque_ids)?;
            let response = self.post(host, &endpoints.one, body, question).await?;
            response::one(self.accept(response)?.body())
        };
        with_timeout(host, work).await
    }

    /// Evaluates several requests (section 7) and returns the decisions in order. A missing decision is a denial, and
    /// so is a permit with an obligation that the service can't fulfil. Each batch holds up to [`MAX_BATCH`] requests
    /// and is limited to [`TIMEOUT`].
    ///
    /// Requests are sent individually, eight at a time, if the PDP doesn't support batches, or if two of them give the
    /// same resource different properties, because Cerbos 0.55 would use the first one's properties for both.
    ///
    /// # Errors
    /// [`Code::PdpUnreachable`]. One malformed decision fails the whole call.
    pub async fn evaluate_all<H: Host>(&self, host: &H, questions: &[Question<'_>]) -> Result<Vec<Decision>> {
        Ok(self.evaluate_all_with_reasons(host, questions).await?.into_iter().map(|(decision, _)| decision).collect())
    }

    /// Like `evaluate_all`, but includes the reason when an unsupported obligation causes a denial.
    pub(crate) async fn evaluate_all_with_reasons<H: Host>(
        &self,
        host: &H,
        questions: &[Question<'_>],
    ) -> Result<Vec<Evaluation>> {
        let mut decisions = Vec::with_capacity(questions.len());
        for batch in questions.chunks(MAX_BATCH) {
            match with_timeout(host, self.evaluate_batch(host, batch)).await? {
                Some(responses) => decisions.extend(responses),
                None => {
                    // `evaluate_batch` has discovered the endpoints, so these requests don't each do it again.
                    let queries = batch.iter().map(|question| self.evaluate_with_reason(host, question));
                    decisions.extend(run_in_order(queries).await?);
                }
            }
        }
        Ok(decisions)
    }

    /// Evaluates one batch. Returns `None` if its requests must be sent individually.
    async fn evaluate_batch<H: Host>(&self, host: &H, batch: &[Question<'_>]) -> Result<Option<Vec<Evaluation>>> {
        let ([first, _, ..], Some(target)) = (batch, self.endpoints(host).await?.many) else { return Ok(None) };
        if question::is_ambiguous(batch) {
            return Ok(None);
        }
        let body = question::many(batch, self.settings.has_opaque_ids)?;
        let response = self.post(host, &target, body, first).await?;
        // Without a discovery document, only this shows that the PDP has no batch endpoint.
        if matches!(response.status(), 404 | 405 | 501) {
            return Ok(None);
        }
        response::many(self.accept(response)?.body(), batch.len()).map(Some)
    }

    /// Posts an evaluation request.
    async fn post<H: Host>(
        &self,
        host: &H,
        target: &str,
        body: Zeroizing<Vec<u8>>,
        question: &Question<'_>,
    ) -> Result<Response> {
        let id = request_id(host, question);
        let mut attempts = 0;
        loop {
            attempts += 1;
            let authorization = self.authorization(host).await?;
            let remembered = authorization.as_ref().and_then(|authorization| authorization.remembered);
            let mut request = Request::new(Method::Post, self.settings.url.origin().clone(), target)
                .with_header("content-type", "application/json")
                .with_header("accept", "application/json")
                .with_header("x-request-id", id.clone())
                .with_body(body.clone());
            if let Some(parent) = &question.caller.context.trace_parent {
                request = request.with_header("traceparent", parent.as_str().to_owned());
            }
            if let Some(authorization) = authorization {
                request = request.with_secret_header("authorization", authorization.value);
            }
            let response = send(host, request, "the PDP").await?;
            match (response.status(), remembered) {
                // The token may have been revoked, so discard it and retry. A newer cached token is kept.
                (401, Some(until)) if attempts == 1 => self.token.forget(until),
                _ => return Ok(response),
            }
        }
    }

    /// Fails unless the response is JSON with status 200.
    fn accept(&self, response: Response) -> Result<Response> {
        match response.status() {
            200 => json(response, "the PDP"),
            status => Err(with_retry_after(self.refusal(status), &response)),
        }
    }

    fn refusal(&self, status: u16) -> Error {
        let credential = match &self.settings.credential {
            None => {
                "the PDP requires a credential: set PDP_TOKEN, or PDP_CLIENT_ID, PDP_CLIENT_SECRET and PDP_TOKEN_URL"
            }
            Some(PdpCredential::Token(_)) => "the PDP rejected PDP_TOKEN",
            Some(PdpCredential::Client { .. }) => "the PDP rejected the token that was issued to PDP_CLIENT_ID",
        };
        match status {
            401 | 403 | 404 | 405 => {
                // The endpoints may have changed, so rediscover them next time.
                *self.cached_endpoints() = None;
                pdp_error(if status < 404 { credential } else { "there is no AuthZEN endpoint at PDP_URL" })
            }
            400 => pdp_error("the PDP rejected the request as malformed (status 400)"),
            300..=399 => pdp_error("the PDP redirects, and redirects are not followed: check PDP_URL"),
            status => pdp_error(format!("the PDP responded with status {status}")),
        }
    }

    fn cached_endpoints(&self) -> MutexGuard<'_, Option<Endpoints>> {
        // Every update is a single assignment, so poisoning can be ignored.
        self.endpoints.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Pdp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pdp").field("url", &self.settings.url).finish_non_exhaustive()
    }
}

/// Copies the `Retry-After` of a 429 or 503 response into `error`.
fn with_retry_after(error: Error, response: &Response) -> Error {
    match response.retry_after() {
        Some(time) if matches!(response.status(), 429 | 503) => error.with_retry_after(time),
        _ => error,
    }
}

fn pdp_error(reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Code::PdpUnreachable).because(reason)
}

async fn with_timeout<H: Host, T>(host: &H, work: impl Future<Output = Result<T>>) -> Result<T> {
    let late = || Err(pdp_error(format!("the PDP did not respond within {} s", TIMEOUT.as_secs())));
    within(host, TIMEOUT, work).await.unwrap_or_else(late)
}

/// Sends a request, retrying once if it fails to connect.
async fn send<H: Host>(host: &H, request: Request, peer: &str) -> Result<Response> {
    let again = request.clone();
    let result = match host.send(request).await {
        Err(failure) if failure.kind() == FailureKind::Connect => host.send(again).await,
        result => result,
    };
    result.map_err(|failure| {
        let what = match failure.kind() {
            FailureKind::Connect => "can't be reached",
            FailureKind::Tls | FailureKind::TlsUnclear => "failed the TLS handshake",
            FailureKind::TooLarge => "sent a response that is too large",
            FailureKind::Timeout => "did not respond in time",
            _ => "closed the connection",
        };
        pdp_error(format!("{peer} {what}"))
    })
}

/// Rejects a response that isn't JSON or is too large.
fn json(response: Response, peer: &str) -> Result<Response> {
    let kind = response.content_type().unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let is_json = kind == "application/json" || (kind.starts_with("application/") && kind.ends_with("+json"));
    if !is_json {
        return Err(pdp_error(format!("{peer} did not respond with JSON: it may have returned a login page")));
    }
    if response.body().len() > MAX_RESPONSE_BYTES {
        return Err(pdp_error(format!("{peer} sent more than {MAX_RESPONSE_BYTES} bytes")));
    }
    Ok(response)
}

/// Returns the correlation ID if it is a valid header value, otherwise a random ID.
fn request_id<H: Host>(host: &H, question: &Question<'_>) -> String {
    let is_sendable = |id: &&str| (1..=128).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic());
    match question.caller.context.correlation_id.as_deref().filter(is_sendable) {
        Some(id) => id.to_owned(),
        None => {
            let mut bytes = [0; 16];
            host.random(&mut bytes);
            base16ct::lower::encode_string(&bytes)
        }
    }
}
