//! Classifies responses and transport failures. This is the only place that acts on status codes before a call parses
//! its response.

use std::time::Duration;

use crate::call::response::{ErrorClass, is_outage};
use crate::call::{Bearer, RequestSpec, approval, secrets_api};
use crate::error::{Cause, Code, Error, Reason};
use crate::http::{Failure, FailureKind, Method, Response, Transfer};
use crate::timeouts::ExpiredLimit;

/// The responses of OpenBao, nginx and Apache to a plain HTTP request on a TLS port.
const HTTP_ON_TLS_PORT_MESSAGES: [&str; 3] = [
    "Client sent an HTTP request to an HTTPS server",
    "The plain HTTP request was sent to HTTPS port",
    "speaking plain HTTP to an SSL-enabled server port",
];

/// How long to wait for a standby that lags behind the required index. A healthy one is about 80 ms behind the leader.
pub(super) const CATCH_UP_DELAY: Duration = Duration::from_millis(250);

/// Whether the server may have executed the request, or may still do so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Executed {
    No,
    Maybe,
}

/// The classification of a response.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The request was served.
    Success,
    /// OpenBao returned this error response. The call's own parser decides what it means.
    Refused(ErrorClass),
    /// The token is invalid, and the request wasn't executed.
    TokenRejected(Error),
    /// The request awaits approval, and wasn't executed.
    Deferred(Error),
    /// A redirect, which [`super::redirect`] handles.
    Redirect,
    /// The node did not serve the request.
    AttemptError(AttemptError),
}

/// Why a request was not served.
#[derive(Debug)]
pub(super) struct AttemptError {
    pub executed: Executed,
    pub scope: FailureScope,
    pub error: Error,
    /// The time limit that ended the attempt, if any.
    pub expired: Option<ExpiredLimit>,
}

/// What a failure affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureScope {
    /// Only this request, though it may fail on other nodes too. For example, a 500 may be specific to one secret.
    Request,
    /// All requests on this node, because the node or its leader has failed.
    Node,
    /// The node is rate limiting, and will serve the request later.
    Throttled,
    /// This request on all nodes: retrying won't help.
    AllNodes,
}

impl AttemptError {
    fn new(executed: Executed, scope: FailureScope, error: Error) -> Self {
        Self { executed, scope, error, expired: None }
    }

    /// Creates a failure after which another node may still serve the request.
    pub fn at_node(executed: Executed, error: Error) -> Self {
        let is_down = matches!(
            error.code(),
            Code::ServerUnreachable
                | Code::TlsFailed
                | Code::ConnectionLost
                | Code::ServerSealed
                | Code::NoLeader
                | Code::RedirectRefused
                | Code::CorsRefused
        );
        Self::new(executed, if is_down { FailureScope::Node } else { FailureScope::Request }, error)
    }

    /// Creates a failure that a retry can't fix.
    pub fn at_all_nodes(executed: Executed, error: Error) -> Self {
        Self::new(executed, FailureScope::AllNodes, error)
    }
}

/// Classifies a response.
pub(super) fn classify_response(spec: &RequestSpec, response: &Response) -> Verdict {
    let status = response.status();
    // With this header, the response is about a rejected inline login, not about the request itself.
    let inline_auth_failed = status < 500 && response.header_value("x-vault-inline-auth-failed").is_some();
    if (200..300).contains(&status) && !inline_auth_failed {
        return approval::approval_required_error(spec, response).map_or(Verdict::Success, Verdict::Deferred);
    }
    if matches!(status, 301 | 302 | 303 | 307 | 308) {
        return Verdict::Redirect;
    }
    if spec.is_for_secrets_api()
        && let Some(verdict) = classify_secrets_api_error(spec, response)
    {
        return verdict;
    }
    if (inline_auth_failed || spec.is_login())
        && let Some(error) = crate::login::refusal::outage_error(spec, response)
    {
        // OpenBao can't reach the identity provider. Back off as for a rate limit: the node itself is healthy, and
        // quick retries would only add to the provider's load.
        return Verdict::AttemptError(AttemptError::new(Executed::No, FailureScope::Throttled, error));
    }
    // A response to HEAD has no body to parse.
    let error_response = match spec.method {
        Method::Head if spec.is_node_status => ErrorClass::Document,
        Method::Head => ErrorClass::Unknown,
        _ => ErrorClass::parse(response),
    };
    let error_response = if inline_auth_failed { error_response.for_inline_login() } else { error_response };
    if spec.is_node_status && error_response == ErrorClass::Document {
        // A node status endpoint reports its state in the status code, so let the call parse the response.
        return Verdict::Refused(error_response);
    }
    if status == 400 && HTTP_ON_TLS_PORT_MESSAGES.iter().any(|phrase| response.body_contains(phrase)) {
        let reason = "the port expects TLS";
        let error = Error::new(Code::TlsFailed).about(spec.path().to_owned()).because(reason);
        let error = error.with_advice("use https:// in the address");
        return Verdict::AttemptError(AttemptError::at_node(Executed::No, error));
    }
    if error_response == ErrorClass::InvalidToken && status == 403 && matches!(spec.bearer, Bearer::Client) {
        return Verdict::TokenRejected(error_response.into_error(spec, status));
    }
    let executed = if error_response.proves_not_executed(status) { Executed::No } else { Executed::Maybe };
    let error = error_response.into_error(spec, status);
    // Add a second, because OpenBao rounds `Retry-After` down.
    let retry_after = response.retry_after().map(|time| time.saturating_add(Duration::from_secs(1)));
    Verdict::AttemptError(match (status, error.code()) {
        (_, Code::ValueTooLarge) => AttemptError::at_all_nodes(Executed::No, error),
        (_, Code::ServerNotInitialized) => AttemptError::at_all_nodes(executed, error),
        (500 | 503, _) if error_response.is_final_refusal() => return Verdict::Refused(error_response),
        // Vault's DR secondaries and performance standbys return these codes.
        (472 | 473, _) => {
            let reason = format!("status {status}");
            AttemptError::at_node(executed, Error::new(Code::NoLeader).about(spec.path().to_owned()).because(reason))
        }
        // A lagging standby has rejected the request instead of forwarding it. Its `Retry-After` is a fixed second,
        // which is far longer than it needs.
        _ if spec.is_node_local() && is_from_lagging_standby(response) => {
            let reason = "the standby lags behind what this client has seen";
            let error = Error::new(Code::RateLimited).about(spec.path().to_owned()).because(reason);
            AttemptError::new(executed, FailureScope::Throttled, error.with_retry_after(Some(CATCH_UP_DELAY)))
        }
        (429 | 503, _) if status == 429 || retry_after.is_some() => {
            AttemptError::new(executed, FailureScope::Throttled, error.with_retry_after(retry_after))
        }
        (407, _) => AttemptError::at_all_nodes(Executed::No, proxy_denied_error()),
        _ if is_outage(status) => AttemptError::new(executed, FailureScope::Node, error),
        // A 412 comes from a performance standby of Vault Enterprise that lags behind the requested index.
        (412 | 500, _) => AttemptError::at_node(executed, error),
        (400..=499, _) if executed == Executed::No => AttemptError::at_node(executed, error),
        (200..=299 | 400..=499 | 501, _) => return Verdict::Refused(error_response),
        _ => {
            let error = Error::new(Code::MalformedAnswer).about(spec.path().to_owned());
            AttemptError::at_all_nodes(executed, error.because(format!("status {status}")))
        }
    })
}

/// Returns `true` for the response of a standby that hasn't reached the required index, and may not forward the request.
pub(super) fn is_from_lagging_standby(response: &Response) -> bool {
    response.status() == 429 && ErrorClass::parse(response) == ErrorClass::NoMessage
}

/// Classifies an error from a Secrets API. Returns `None` for a proxy's error page, unless its status is
/// 401. Any error code other than `Indeterminate` means that nothing was changed.
fn classify_secrets_api_error(spec: &RequestSpec, response: &Response) -> Option<Verdict> {
    let (error, rejects_token) = secrets_api::parse_error(spec, response)?;
    let code = error.code();
    if rejects_token && matches!(spec.bearer, Bearer::Client) {
        return Some(Verdict::TokenRejected(error));
    }
    let executed = if code == Code::Indeterminate { Executed::Maybe } else { Executed::No };
    let scope = match error.retry_after() {
        // Don't retry `StaleRead`: the Secrets API returns it only after it has tried the leader itself.
        _ if !code.is_retryable() || code == Code::StaleRead => FailureScope::AllNodes,
        Some(_) => FailureScope::Throttled,
        None => FailureScope::Request,
    };
    Some(Verdict::AttemptError(AttemptError::new(executed, scope, error)))
}

/// Classifies a failure to get a response.
pub(super) fn classify_failure(spec: &RequestSpec, failure: Failure) -> AttemptError {
    let is_download = matches!(spec.transfer, Some(Transfer::Download(_)));
    let (code, executed, is_retryable) = match failure.kind() {
        FailureKind::ProxyDenied => return AttemptError::at_all_nodes(Executed::No, proxy_denied_error()),
        FailureKind::NoRuntime => (Code::NoRuntime, Executed::No, false),
        FailureKind::Misconfigured => (Code::InvalidSetting, Executed::No, false),
        FailureKind::NotTls => (Code::TlsFailed, Executed::No, true),
        FailureKind::NotHttp => (Code::ConnectionLost, Executed::Maybe, true),
        FailureKind::Connect => (Code::ServerUnreachable, Executed::No, true),
        FailureKind::Tls | FailureKind::TlsUnclear => (Code::TlsFailed, Executed::No, true),
        FailureKind::BeforeSend => (Code::Internal, Executed::No, false),
        FailureKind::NotSigned | FailureKind::Denied | FailureKind::RequestLimit => {
            (Code::LocalIo, Executed::No, false)
        }
        FailureKind::Caller => (Code::LocalIo, Executed::Maybe, false),
        // Don't retry a download: chunks that were already written to the sink can't be taken back.
        FailureKind::Body if is_download => (Code::ConnectionLost, Executed::Maybe, false),
        FailureKind::Timeout if is_download => (Code::DeadlineExceeded, Executed::Maybe, false),
        FailureKind::AfterSend | FailureKind::Body => (Code::ConnectionLost, Executed::Maybe, true),
        FailureKind::Cors => (Code::CorsRefused, Executed::Maybe, true),
        FailureKind::TooLarge => (Code::AnswerTooLarge, Executed::Maybe, false),
        FailureKind::Timeout => (Code::DeadlineExceeded, Executed::Maybe, true),
    };
    let is_unfinished_transfer = spec.transfer.is_some() && failure.kind() == FailureKind::Timeout;
    let cause = match failure.kind() {
        _ if is_unfinished_transfer => Some(Cause::ShortTimeout),
        FailureKind::Tls if mentions_tld_wildcard(failure.reason()) => Some(Cause::TldWildcard),
        _ => failure.known_cause(),
    };
    let advice = match failure.kind() {
        _ if is_unfinished_transfer => None,
        FailureKind::NotTls => Some("use http:// in the address, or the TLS port"),
        // A host's advice for the server's certificate is about CAs, so drop it if the cause is known to be another.
        _ if matches!(cause, Some(Cause::WrongHostName | Cause::TldWildcard | Cause::CertificateDates)) => None,
        _ => failure.advice,
    };
    let is_withheld = matches!(
        failure.kind(),
        FailureKind::NotSigned | FailureKind::Denied | FailureKind::RequestLimit | FailureKind::Misconfigured
    );
    let to_reason = if is_withheld { Reason::NotSent } else { Reason::Message };
    let reason = match failure.kind() {
        FailureKind::NotTls => "the port doesn't use TLS".into(),
        FailureKind::NotHttp => "the server's response isn't HTTP: if it is a TLS port, use https://".into(),
        _ if is_unfinished_transfer => "the deadline passed before the transfer was complete".into(),
        _ if cause == Some(Cause::UntrustedIssuer) => "the certificate's issuer isn't trusted".into(),
        _ if cause == Some(Cause::ClientCertificate) => {
            format!("the server requires a valid client certificate ({})", failure.reason()).into()
        }
        _ => failure.clone().into_reason(),
    };
    let error = Error::new(code).about(spec.path().to_owned()).with_reason(to_reason(reason));
    let error = error.caused_by(cause).with_source(failure);
    let error = match advice {
        Some(advice) => error.with_advice(advice),
        None => error,
    };
    if is_retryable { AttemptError::at_node(executed, error) } else { AttemptError::at_all_nodes(executed, error) }
}

/// Returns `true` if a TLS error quotes a wildcard with a single label after it, such as `*.openbao-internal`. Most TLS
/// libraries reject such a name. Go accepts it, so these certificates are common in Kubernetes.
fn mentions_tld_wildcard(message: &str) -> bool {
    let is_in_name = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.');
    message.split("*.").skip(1).any(|rest| rest.chars().take_while(is_in_name).all(|c| c != '.'))
}

fn proxy_denied_error() -> Error {
    let reason = Reason::NotSent("the proxy requires other credentials (407)".into());
    let error = Error::new(Code::InvalidSetting).about("proxy").with_reason(reason);
    error.with_advice("correct the user and password in the proxy's URL")
}
