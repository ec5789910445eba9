//! Parsing answers: OpenBao's JSON envelope, and what an error answer means.
//!
//! An error never repeats the server's text, since that may quote a secret that was sent. Fixed phrases of OpenBao, and of
//! Vault, which speaks the same protocol, are recognised, and errors show the phrase from [`phrases`].

mod phrases;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::object::Object;
use super::{Bearer, RequestSpec};
use crate::error::{Code, Error, Result};
use crate::http::{Method, Response};
use crate::secret::{NoJson, SecretValue, from_json, read_json};
use phrases::{BATCH_TOKEN, INLINE, INLINE_MFA, INLINE_REFUSED, NO_SUCH_PATH, PHRASES, Phrase};

/// A longer body is no error of OpenBao's.
const MAX_ERROR_BYTES: usize = 64 * 1024;

/// An answer after which the request is not sent again.
#[derive(Debug)]
pub(crate) struct Answer {
    pub response: Response,
    /// What it says, if it is no success.
    pub error_answer: Option<ErrorAnswer>,
    /// Whether an earlier try of the same call may have been carried out, or may still be.
    pub in_doubt: bool,
}

/// What an answer means that is no success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorAnswer {
    /// The token is unknown, expired or revoked.
    TokenDead,
    /// The token is valid, and no policy allows the request.
    MissingRight,
    /// It says a known phrase.
    Phrase {
        phrase: &'static Phrase,
        /// Whether it says nothing else. While a request is carried out, the same words come wrapped in others.
        is_all: bool,
    },
    /// OpenBao's error document, with an empty list of errors.
    Nothing,
    /// OpenBao's error document, with a text that is not in the table.
    Unknown,
    /// A document without errors: a deleted version, or the state of a node.
    Document,
    /// No document of OpenBao's, but a proxy's page, say, or a body that was cut off.
    Foreign,
}

impl ErrorAnswer {
    /// Parses an answer that is no success.
    pub fn parse(response: &Response) -> Self {
        let body = response.body();
        if body.len() > MAX_ERROR_BYTES || !response.is_json() {
            return Self::Foreign;
        }
        // A PATCH of a secret that does not exist is answered without a body.
        if body.is_empty() && response.status() == 404 {
            return Self::Nothing;
        }
        let Some(document) = read_json(body).ok().and_then(Object::of) else {
            return Self::Foreign;
        };
        // Only a document with a list of texts under `errors` counts as an error of OpenBao's.
        let Some(errors) = document.get::<Vec<&str>>("errors") else {
            return match (document.is_null("data"), document.is_null("warnings")) {
                _ if document.has("errors") => Self::Foreign,
                (true, false) => Self::Phrase { phrase: &NO_SUCH_PATH, is_all: true },
                _ => Self::Document,
            };
        };
        let Some(&first) = errors.first() else { return Self::Nothing };
        // Vault, since 1.15, adds the second reason to the first.
        if first == "permission denied" || first.contains("* invalid token") {
            return Self::TokenDead;
        }
        // The second comes from `sys/internal/ui/mounts` if the token has no right below a mount.
        let refusals = ["permission denied", "preflight capability check"];
        if refusals.iter().any(|text| first.contains(text)) && !first.starts_with(INLINE_REFUSED) {
            return Self::MissingRight;
        }
        let Some(phrase) = PHRASES.iter().find(|phrase| errors.iter().any(|text| text.contains(phrase.text))) else {
            return Self::Unknown;
        };
        Self::Phrase { phrase, is_all: errors.len() == 1 && first == phrase.text }
    }

    /// The same for a refused inline log-in. Auth methods say it in words of their own, so each of them counts as one.
    pub fn of_log_in(self) -> Self {
        if self.refuses_log_in() { self } else { Self::Phrase { phrase: &INLINE, is_all: false } }
    }

    /// Whether it proves that the request was not carried out, so that it may be sent again.
    pub fn proves_not_executed(self, status: u16) -> bool {
        match self {
            // A standby that lags behind the index in the request, and a quota.
            _ if matches!(status, 412 | 429) => true,
            Self::Phrase { phrase, is_all } => phrase.before_execution && (is_all || status == 400),
            _ => false,
        }
    }

    /// Whether a retry can't help although the status is 5xx: the request itself is refused, or the namespace is sealed.
    pub fn is_final_refusal(self) -> bool {
        let is_final = |phrase: &Phrase| matches!(phrase.code, Code::RequestRejected | Code::NamespaceSealed);
        matches!(self, Self::Phrase { phrase, .. } if is_final(phrase) || *phrase == INLINE_MFA)
    }

    /// Whether it refuses the caller, not the request.
    pub fn refuses_log_in(self) -> bool {
        matches!(self, Self::Phrase { phrase, .. } if phrase.code == Code::AuthenticationFailed)
    }

    /// Whether another node may accept the request: a policy or a wrapping token reaches a standby after 100 ms, a mount
    /// after a second.
    pub fn may_be_late(self) -> bool {
        match self {
            Self::MissingRight => true,
            Self::Phrase { phrase, .. } => {
                matches!(phrase.code, Code::MountNotFound | Code::NamespaceSealed | Code::WrappingTokenSpent)
            }
            _ => false,
        }
    }

    /// The error for the answer, if its call doesn't parse it in another way.
    pub fn into_error(self, spec: &RequestSpec, status: u16) -> Error {
        let error = |code| Error::new(code).about(spec.path().to_owned());
        let (code, reason) = match (self, status) {
            (_, 412) => (Code::StaleRead, "the node lags behind what this client has seen".to_owned()),
            (_, 429) => (Code::RateLimited, "the server answered 429".to_owned()),
            (Self::Phrase { phrase, .. }, _) => return error(phrase.code).with_reason(phrase.reason.clone()),
            (Self::TokenDead, _) => {
                let reason = match spec.bearer {
                    Bearer::None if spec.path().starts_with("auth/") => {
                        "the log-in was refused, or no auth method is mounted there"
                    }
                    Bearer::None => "the server requires a token",
                    Bearer::Client | Bearer::Token(_) => {
                        "the server rejected the token: it is unknown, expired or revoked, its entity is disabled, or \
                         it is bound to other addresses (CIDR)"
                    }
                };
                (Code::AuthenticationFailed, reason.to_owned())
            }
            (Self::MissingRight, _) => (Code::PermissionDenied, "the token's policies don't allow it".to_owned()),
            (_, 502..=504) => (Code::ServerError, format!("the server, or a proxy in front of it, answered {status}")),
            (_, 413) => (Code::ValueTooLarge, "the server answered 413".to_owned()),
            (Self::Document | Self::Foreign, _) => {
                (Code::MalformedAnswer, format!("the answer ({status}) isn't OpenBao's"))
            }
            (_, 403) => (Code::PermissionDenied, "the server answered 403".to_owned()),
            (_, 404) => (Code::NotFound, "nothing exists at this path".to_owned()),
            (_, 405) => (Code::NotSupported, "the server answered 405".to_owned()),
            (_, 400..=499) => (Code::RequestRejected, format!("the server answered {status}")),
            _ => (Code::ServerError, format!("the server answered {status}")),
        };
        error(code).because(reason)
    }
}

impl Error {
    /// The server's error messages as a list of strings; empty if there were none.
    ///
    /// Such a text may quote what was sent, so that no error text and no log holds it. Show it to whoever may see the
    /// request.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use baokit::sys::MountConfig;
    ///
    /// let error = client.sys().enable_mount("secret", &MountConfig::new("kv")).await.unwrap_err();
    /// println!("{error}"); // without the server's text
    /// assert_eq!(error.server_messages().expose()[0], "path is already in use at secret/");
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn server_messages(&self) -> SecretValue {
        let answer = self.response_body().and_then(|body| from_json(body).ok());
        let Some(mut document) = answer.and_then(Object::of) else {
            return serde_json::Value::Array(Vec::new()).into();
        };
        let errors = document.take("errors");
        if errors.expose().is_array() {
            return errors;
        }
        // A Secrets API has one text.
        let message = Some(document.take("message").take()).filter(serde_json::Value::is_string);
        serde_json::Value::Array(message.into_iter().collect()).into()
    }
}

#[derive(Deserialize)]
struct Envelope<T> {
    data: T,
}

impl Answer {
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.response.status())
    }

    /// Whether OpenBao has nothing there: no secret, no such version, no name in a list.
    pub fn is_not_found(&self) -> bool {
        self.response.status() == 404 && self.error_answer == Some(ErrorAnswer::Nothing)
    }

    /// Whether it may tell of a deleted or destroyed version: a 404 with the document of a success.
    pub fn is_deleted_version(&self) -> bool {
        self.response.status() == 404 && matches!(self.error_answer, Some(ErrorAnswer::Document | ErrorAnswer::Foreign))
    }

    /// Returns `true` if a revocation was rejected because the token is a batch token.
    pub fn is_about_batch_token(&self) -> bool {
        matches!(self.error_answer, Some(ErrorAnswer::Phrase { phrase, .. }) if *phrase == BATCH_TOKEN)
    }

    /// Whether it was wrapped: OpenBao wraps successes, and documents that it sends with a 404.
    pub fn is_unwrapped(&self) -> bool {
        self.is_success()
            || self.is_deleted_version()
            || matches!(self.error_answer, Some(ErrorAnswer::Phrase { phrase, .. }) if *phrase == NO_SUCH_PATH)
    }

    /// The error for an answer that is no success.
    pub fn into_error(self, spec: &RequestSpec) -> Error {
        let error = self.error_answer.unwrap_or(ErrorAnswer::Foreign).into_error(spec, self.response.status());
        error.answered(self.response)
    }

    /// Refuses what is no answer of OpenBao's, or an error. A deleted version and the state of a node are no errors.
    pub fn checked(spec: &RequestSpec, answer: Self) -> Result<Response> {
        let (status, response) = (answer.response.status(), &answer.response);
        let is_document = answer.error_answer == Some(ErrorAnswer::Document) && (status == 404 || spec.about_node);
        if !answer.is_success() && !is_document {
            return Err(answer.into_error(spec));
        }
        let is_empty = status == 200 && response.body().is_empty() && spec.method != Method::Head;
        if is_empty || response.is_of_type("text/html") {
            let error = malformed(spec, format!("the answer ({status}) is empty or a web page"));
            return Err(error.answered(answer.response));
        }
        Ok(answer.response)
    }

    /// The same, with the body as a value.
    pub fn value(spec: &RequestSpec, answer: Self) -> Result<SecretValue> {
        Self::checked(spec, answer)?.value().map_err(|error| error.about(spec.path().to_owned()))
    }

    /// The `data` of a successful answer.
    pub fn data<T: DeserializeOwned>(spec: &RequestSpec, answer: Self) -> Result<T> {
        Self::document::<Envelope<T>>(spec, answer).map(|envelope| envelope.data)
    }

    /// The whole document of a successful answer.
    pub fn document<T: DeserializeOwned>(spec: &RequestSpec, answer: Self) -> Result<T> {
        if answer.is_success() { parse(spec, &answer.response) } else { Err(answer.into_error(spec)) }
    }

    /// One field of the `data` of a successful answer.
    pub fn field<T: DeserializeOwned>(self, spec: &RequestSpec, name: &str) -> Result<T> {
        if !self.is_success() {
            return Err(self.into_error(spec));
        }
        self.parse(spec, |mut document| {
            let mut data = document.object("data")?;
            data.has(name).then(|| data.take(name))?.deserialize().ok()
        })
    }

    /// The names that a list holds. OpenBao answers 404 where there are none.
    pub fn names(spec: &RequestSpec, answer: Self) -> Result<Vec<String>> {
        if answer.is_not_found() { Ok(Vec::new()) } else { answer.field(spec, "keys") }
    }

    /// What the parser finds in the `data` of a successful answer.
    pub fn data_as<T>(self, spec: &RequestSpec, parser: fn(Object) -> Option<T>) -> Result<T> {
        if self.is_success() { self.part(spec, "data", parser) } else { Err(self.into_error(spec)) }
    }

    /// What the parser finds in the `auth` of a successful answer.
    pub fn auth_as<T>(self, spec: &RequestSpec, parser: fn(Object) -> Option<T>) -> Result<T> {
        if self.is_success() { self.part(spec, "auth", parser) } else { Err(self.into_error(spec)) }
    }

    /// What the parser finds in one object of the document, whatever the status.
    pub fn part<T>(&self, spec: &RequestSpec, name: &str, parser: fn(Object) -> Option<T>) -> Result<T> {
        self.parse(spec, |mut document| document.object(name).and_then(parser))
    }

    /// What the parser finds in the document, whatever the status.
    pub fn parse<T>(&self, spec: &RequestSpec, parser: impl FnOnce(Object) -> Option<T>) -> Result<T> {
        parse_object(spec, &self.response)?.and_then(parser).ok_or_else(|| another_shape(spec, &self.response))
    }

    /// The whole document of a successful answer, null for one without content.
    pub fn whole(spec: &RequestSpec, answer: Self) -> Result<SecretValue> {
        // The only success without a document; a proxy's page is a 200.
        if answer.response.status() == 204 && answer.response.body().is_empty() {
            return Ok(SecretValue::default());
        }
        if answer.is_success() { read(spec, &answer.response) } else { Err(answer.into_error(spec)) }
    }

    /// A success, whose document is of no interest.
    pub fn nothing(spec: &RequestSpec, answer: Self) -> Result<()> {
        Self::whole(spec, answer).map(drop)
    }
}

/// Parses a document of OpenBao's.
pub(crate) fn parse<T: DeserializeOwned>(spec: &RequestSpec, response: &Response) -> Result<T> {
    require_json(spec, response)?;
    serde_json::from_slice(response.body()).map_err(|error| misread(spec, response, error.into()))
}

/// The same for one that may be anything.
fn read(spec: &RequestSpec, response: &Response) -> Result<SecretValue> {
    require_json(spec, response)?;
    read_json(response.body()).map_err(|fault| misread(spec, response, fault))
}

fn require_json(spec: &RequestSpec, response: &Response) -> Result<()> {
    if response.is_json() {
        return Ok(());
    }
    Err(malformed(spec, format!("the answer ({}) isn't JSON", response.status())))
}

/// The document as an object; none if it is something else, and an error if it is no JSON.
fn parse_object(spec: &RequestSpec, response: &Response) -> Result<Option<Object>> {
    read(spec, response).map(Object::of)
}

fn another_shape(spec: &RequestSpec, response: &Response) -> Error {
    let reason = format!("the answer ({}, {} bytes) has unexpected JSON", response.status(), response.body().len());
    malformed(spec, reason)
}

fn misread(spec: &RequestSpec, response: &Response, NoJson { what, at }: NoJson) -> Error {
    let (status, size) = (response.status(), response.body().len());
    malformed(spec, format!("the answer ({status}) {what}, at byte {at} of {size}"))
}

fn malformed(spec: &RequestSpec, reason: String) -> Error {
    Error::new(Code::MalformedAnswer).about(spec.path().to_owned()).because(reason)
}

/// A response for tests of readers.
#[cfg(test)]
pub(crate) fn json(status: u16, body: &str) -> Response {
    Response::new(status, zeroize::Zeroizing::new(body.as_bytes().to_vec())).header("content-type", b"application/json")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meaning(body: &str) -> ErrorAnswer {
        ErrorAnswer::parse(&json(400, body))
    }

    #[test]
    fn a_dead_token_and_a_missing_right_are_told_apart() {
        assert_eq!(meaning(r#"{"errors":["permission denied"]}"#), ErrorAnswer::TokenDead);
        assert_eq!(
            meaning(r#"{"errors":["2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n"]}"#),
            ErrorAnswer::TokenDead
        );
        assert_eq!(
            meaning(r#"{"errors":["1 error occurred:\n\t* permission denied\n\n"]}"#),
            ErrorAnswer::MissingRight
        );
    }

    #[test]
    fn a_mount_that_is_being_upgraded_serves_a_moment_later_and_did_nothing() {
        for first in ["Upgrading", "Waiting for the primary to upgrade"] {
            let body = format!(
                r#"{{"errors":["{first} from non-versioned to versioned data. This backend will be unavailable for a brief period"]}}"#
            );
            assert!(meaning(&body).proves_not_executed(400), "{first}");
        }
    }

    #[test]
    fn only_an_error_document_counts_as_openbao_s() {
        assert_eq!(meaning(r#"{"errors":[]}"#), ErrorAnswer::Nothing);
        assert_eq!(meaning(r#"{"errors":["something new"]}"#), ErrorAnswer::Unknown);
        assert_eq!(meaning(r#"{"sealed":true}"#), ErrorAnswer::Document);
        for foreign in ["", "[]", r#"{"errors":"x"}"#, r#"{"errors":[1]}"#, r#"{"errors":["#, "<html>"] {
            assert_eq!(meaning(foreign), ErrorAnswer::Foreign, "{foreign}");
        }
        assert_eq!(ErrorAnswer::parse(&json(404, "")), ErrorAnswer::Nothing);
        let html = Response::new(404, zeroize::Zeroizing::new(br#"{"errors":[]}"#.to_vec()))
            .header("Content-Type", b"text/html");
        assert_eq!(ErrorAnswer::parse(&html), ErrorAnswer::Foreign);
    }

    #[test]
    fn text_of_a_server_is_not_repeated() {
        let spec = super::super::kv2::read_call(super::super::kv2::Address::for_test("secret", "app"), None).spec;
        for body in [
            r#"{"errors":["canary"]}"#,
            r#"{"errors":["check-and-set parameter required for this call canary"]}"#,
            "canary",
        ] {
            let error = meaning(body).into_error(&spec, 400);
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
    }
}
