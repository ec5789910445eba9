//! What one answer, or the lack of one, means for the request. It is the only list of statuses that are acted on before a
//! call reads its answer.

use std::time::Duration;

use crate::call::answer::ErrorAnswer;
use crate::call::secrets_api;
use crate::call::{Bearer, RequestSpec};
use crate::error::{Code, Error};
use crate::http::{Failure, FailureKind, Method, Response, Transfer};

/// What OpenBao, nginx and Apache answer on a port for TLS to a request without it.
const PLAIN_TO_TLS: [&str; 3] = [
    "Client sent an HTTP request to an HTTPS server",
    "The plain HTTP request was sent to HTTPS port",
    "speaking plain HTTP to an SSL-enabled server port",
];

/// Whether the request may have been carried out, now or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Executed {
    No,
    Maybe,
}

/// What the answer means.
#[derive(Debug)]
pub(super) enum Verdict {
    /// The request was served.
    Success,
    /// It was refused, in these words of OpenBao's: the call reads them.
    Refused(ErrorAnswer),
    /// The token is dead; the request was not carried out.
    TokenDead(Error),
    /// To be followed, or not, by [`super::redirect`].
    Redirect,
    /// The node did not serve the request.
    Trouble(Trouble),
}

/// Why a request was not served.
#[derive(Debug)]
pub(super) struct Trouble {
    pub executed: Executed,
    pub scope: Scope,
    pub error: Error,
}

/// What a trouble concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// This request at this node, perhaps at all nodes: a 500 may be one secret's own trouble.
    Request,
    /// All requests at this node, by its own fault or by that of the leader behind it.
    Node,
    /// The node serves the request later.
    Throttled,
    /// This request at all nodes: no other try will go better.
    AllNodes,
}

impl Trouble {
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
        Self { executed, scope: if is_down { Scope::Node } else { Scope::Request }, error }
    }

    pub fn at_all_nodes(executed: Executed, error: Error) -> Self {
        Self { executed, scope: Scope::AllNodes, error }
    }
}

/// What an answer means.
pub(super) fn of_response(spec: &RequestSpec, response: &Response) -> Verdict {
    let status = response.status();
    // OpenBao answers so in place of the request where the log-in that went along is refused.
    let is_of_log_in = status < 500 && response.header_value("x-vault-inline-auth-failed").is_some();
    if (200..300).contains(&status) && !is_of_log_in {
        return Verdict::Success;
    }
    if matches!(status, 301 | 302 | 303 | 307 | 308) {
        return Verdict::Redirect;
    }
    if spec.is_for_secrets_api()
        && let Some(verdict) = of_secrets_api(spec, response)
    {
        return verdict;
    }
    // An answer to HEAD has no body that could say more.
    let error_answer = match spec.method {
        Method::Head if spec.about_node => ErrorAnswer::Document,
        Method::Head => ErrorAnswer::Unknown,
        _ => ErrorAnswer::parse(response),
    };
    let error_answer = if is_of_log_in { error_answer.of_log_in() } else { error_answer };
    if spec.about_node && error_answer == ErrorAnswer::Document {
        // The status is a part of what was asked for.
        return Verdict::Refused(error_answer);
    }
    if status == 400 && PLAIN_TO_TLS.iter().any(|phrase| response.says(phrase)) {
        let reason = "the port expects TLS: use https://";
        let error = Error::new(Code::TlsFailed).about(spec.path().to_owned()).because(reason);
        return Verdict::Trouble(Trouble::at_node(Executed::No, error));
    }
    if error_answer == ErrorAnswer::TokenDead && status == 403 && matches!(spec.bearer, Bearer::Client) {
        return Verdict::TokenDead(error_answer.into_error(spec, status));
    }
    let executed = if error_answer.proves_not_executed(status) { Executed::No } else { Executed::Maybe };
    let error = error_answer.into_error(spec, status);
    // OpenBao rounds it down.
    let retry_after = response.retry_after().map(|time| time.saturating_add(Duration::from_secs(1)));
    Verdict::Trouble(match (status, error.code()) {
        (_, Code::ValueTooLarge) => Trouble::at_all_nodes(Executed::No, error),
        (_, Code::ServerNotInitialized) => Trouble::at_all_nodes(executed, error),
        (500 | 503, _) if error_answer.is_final_refusal() => return Verdict::Refused(error_answer),
        // What Vault's standbys of other kinds say of themselves.
        (472 | 473, _) => {
            let reason = format!("status {status}");
            Trouble::at_node(executed, Error::new(Code::NoLeader).about(spec.path().to_owned()).because(reason))
        }
        (429 | 503, _) if status == 429 || retry_after.is_some() => {
            Trouble { executed, scope: Scope::Throttled, error: error.after(retry_after) }
        }
        // A sealed node, or a proxy without one.
        (502..=504, _) => Trouble { executed, scope: Scope::Node, error },
        (412 | 500, _) => Trouble::at_node(executed, error),
        (400..=499, _) if executed == Executed::No => Trouble::at_node(executed, error),
        (200..=299 | 400..=499 | 501, _) => return Verdict::Refused(error_answer),
        _ => {
            let error = Error::new(Code::MalformedAnswer).about(spec.path().to_owned());
            Trouble::at_all_nodes(executed, error.because(format!("status {status}")))
        }
    })
}

/// What an error of a Secrets API means; none if something else has answered. Unless the code says that the outcome is not known,
/// nothing was changed.
fn of_secrets_api(spec: &RequestSpec, response: &Response) -> Option<Verdict> {
    let (code, rejects_token) = secrets_api::code_of(spec, response)?;
    let reason = format!("the Secrets API answered {}", response.status());
    let error = Error::new(code).about(spec.path().to_owned()).because(reason).after(response.retry_after());
    if rejects_token && matches!(spec.bearer, Bearer::Client) {
        return Some(Verdict::TokenDead(error));
    }
    let executed = if code == Code::Indeterminate { Executed::Maybe } else { Executed::No };
    let scope = match error.retry_after() {
        // The service has asked the leader before it said that nothing is new enough.
        _ if !code.is_retryable() || code == Code::StaleRead => Scope::AllNodes,
        Some(_) => Scope::Throttled,
        None => Scope::Request,
    };
    Some(Verdict::Trouble(Trouble { executed, scope, error }))
}

/// What it means that there was no answer.
pub(super) fn of_failure(spec: &RequestSpec, failure: Failure) -> Trouble {
    let (code, executed, sent_again) = match failure.kind() {
        FailureKind::NoRuntime => (Code::NoRuntime, Executed::No, false),
        FailureKind::NotTls => (Code::TlsFailed, Executed::No, true),
        FailureKind::NotHttp => (Code::ConnectionLost, Executed::Maybe, true),
        FailureKind::Connect => (Code::ServerUnreachable, Executed::No, true),
        FailureKind::Tls => (Code::TlsFailed, Executed::No, true),
        FailureKind::BeforeSend => (Code::Internal, Executed::No, false),
        FailureKind::NotSigned => (Code::LocalIo, Executed::No, false),
        FailureKind::Caller => (Code::LocalIo, Executed::Maybe, false),
        // What was written of a download can't be taken back.
        FailureKind::Body | FailureKind::Timeout if matches!(spec.transfer, Some(Transfer::Download(_))) => {
            (Code::ConnectionLost, Executed::Maybe, false)
        }
        FailureKind::AfterSend | FailureKind::Body => (Code::ConnectionLost, Executed::Maybe, true),
        FailureKind::Cors => (Code::CorsRefused, Executed::Maybe, true),
        FailureKind::TooLarge => (Code::AnswerTooLarge, Executed::Maybe, false),
        FailureKind::Timeout => (Code::DeadlineExceeded, Executed::Maybe, true),
    };
    let reason = match failure.kind() {
        FailureKind::NotTls => "the port doesn't use TLS: use http://, or the TLS port".into(),
        FailureKind::NotHttp => "the server doesn't answer in HTTP: if it is a TLS port, use https://".into(),
        _ => failure.into_reason(),
    };
    let error = Error::new(code).about(spec.path().to_owned()).because(reason);
    if sent_again { Trouble::at_node(executed, error) } else { Trouble::at_all_nodes(executed, error) }
}
