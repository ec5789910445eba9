//! Response parsing: OpenBao's JSON envelope, and classification of error responses.
//!
//! Errors never include the server's message, which may quote a secret from the request. Instead, the message is
//! matched against the fixed [`phrases`] of OpenBao and Vault, and the error shows the matching phrase.

mod phrases;
mod rejections;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::object::Object;
use super::{RequestSpec, approval};
use crate::error::{Code, Error, Reason, Result};
use crate::http::{Method, Response};
use crate::secret::{JsonError, SecretValue, from_json, parse_json};
use phrases::{
    BATCH_REJECTED, DATABASE_UNREACHABLE, INLINE_FAILED, INLINE_MFA, INLINE_PREFIX, NO_SUCH_PATH, PHRASES, Phrase,
};

/// A body larger than this isn't treated as an OpenBao error.
const MAX_ERROR_BYTES: usize = 64 * 1024;

/// The final response to a request, after any retries.
#[derive(Debug)]
pub(crate) struct ServerResponse {
    pub response: Response,
    /// The classification of the response, unless it is a success.
    pub error_response: Option<ErrorClass>,
    /// Whether an earlier attempt of the same call may have been applied, or may still be.
    pub in_doubt: bool,
}

/// The classification of an unsuccessful response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorClass {
    /// The token is unknown, expired or revoked.
    InvalidToken,
    /// The token is valid, but no policy allows the request.
    MissingCapability,
    /// The message contains a known phrase.
    Phrase {
        phrase: &'static Phrase,
        /// Whether the phrase is the entire message. If other text surrounds it, the error may have been raised while
        /// the request was being executed.
        is_exact: bool,
    },
    /// An OpenBao error response with an empty `errors` list.
    NoMessage,
    /// An OpenBao error response with an unrecognised message.
    Unknown,
    /// A JSON object without `errors`: a deleted version, or a node's status.
    Document,
    /// Not an OpenBao response: a proxy's error page, for example, or a truncated body.
    Foreign,
}

impl ErrorClass {
    /// Classifies an unsuccessful response.
    pub fn parse(response: &Response) -> Self {
        let body = response.body();
        if body.len() > MAX_ERROR_BYTES || !response.is_json() {
            return Self::Foreign;
        }
        // A PATCH of a missing secret returns an empty body.
        if body.is_empty() && response.status() == 404 {
            return Self::NoMessage;
        }
        let Some(document) = parse_json(body).ok().and_then(Object::from_document) else {
            return Self::Foreign;
        };
        // OpenBao's errors always have a list of strings under `errors`.
        let Some(errors) = document.get::<Vec<&str>>("errors") else {
            return match (document.is_null("data"), document.is_null("warnings")) {
                _ if document.has("errors") => Self::Foreign,
                (true, false) => Self::Phrase { phrase: &NO_SUCH_PATH, is_exact: true },
                _ if document.has_path("/data/batch_results") => {
                    Self::Phrase { phrase: &BATCH_REJECTED, is_exact: true }
                }
                _ => Self::Document,
            };
        };
        let Some(&first) = errors.first() else { return Self::NoMessage };
        // Vault 1.15 and later report an invalid token by appending "invalid token" to "permission denied".
        if first == "permission denied" || first.contains("* invalid token") {
            return Self::InvalidToken;
        }
        // `sys/internal/ui/mounts` says "preflight capability check" if the token has no capabilities under the mount.
        // Both phrases mean a policy denial only with status 403. With any other status, they come from an engine's
        // backend, such as a database.
        let refusals = ["permission denied", "preflight capability check"];
        let is_denial = response.status() == 403 && refusals.iter().any(|text| first.contains(text));
        if is_denial && !first.starts_with(INLINE_PREFIX) {
            return Self::MissingCapability;
        }
        let Some(phrase) = PHRASES.iter().find(|phrase| errors.iter().any(|text| text.contains(phrase.text))) else {
            return Self::Unknown;
        };
        Self::Phrase { phrase, is_exact: errors.len() == 1 && first == phrase.text }
    }

    /// Reclassifies the response as an authentication failure, whichever message the auth method returned. Used when
    /// the server has rejected a request's inline authentication.
    pub fn for_inline_login(self) -> Self {
        if self.rejects_login() { self } else { Self::Phrase { phrase: &INLINE_FAILED, is_exact: false } }
    }

    /// Returns `true` if the response proves that the request wasn't executed, so that it is safe to retry.
    pub fn proves_not_executed(self, status: u16) -> bool {
        match self {
            // 412: a standby is behind the requested index. 429: a rate limit quota was hit.
            _ if matches!(status, 412 | 429) => true,
            Self::Phrase { phrase, is_exact } => phrase.before_execution && (is_exact || status == 400),
            _ => false,
        }
    }

    /// Returns `true` if a retry can't help despite a 5xx status: the request is invalid, the namespace is sealed,
    /// or an engine's database is down.
    pub fn is_final_refusal(self) -> bool {
        let is_final = |phrase: &Phrase| matches!(phrase.code, Code::RequestRejected | Code::NamespaceSealed);
        matches!(self, Self::Phrase { phrase, .. }
            if is_final(phrase) || [INLINE_MFA, DATABASE_UNREACHABLE].contains(phrase))
    }

    /// Returns `true` if the response reports an authentication failure.
    pub fn rejects_login(self) -> bool {
        matches!(self, Self::Phrase { phrase, .. } if phrase.code == Code::AuthenticationFailed)
    }

    /// Returns `true` if replication lag could explain the error, so that another node may accept the request. A policy
    /// or a wrapping token takes 100 ms to reach a standby, and a mount takes a second.
    pub fn may_be_replication_lag(self) -> bool {
        match self {
            Self::MissingCapability => true,
            Self::Phrase { phrase, .. } => {
                matches!(phrase.code, Code::MountNotFound | Code::NamespaceSealed | Code::WrappingTokenSpent)
            }
            _ => false,
        }
    }

    /// Converts the classification into the default error. A call's parser may handle it differently.
    pub fn into_error(self, spec: &RequestSpec, status: u16) -> Error {
        let error = |code| Error::new(code).about(spec.path().to_owned());
        let (code, reason) = match (self, status) {
            (_, 412) => (Code::StaleRead, "the node lags behind what this client has seen".to_owned()),
            (Self::NoMessage, 429) => {
                let error = error(Code::RateLimited).because("the server returned 429");
                return error.with_hint("a standby does that if a proxy removes X-Vault-Inconsistent");
            }
            (_, 429) => (Code::RateLimited, "the server returned 429".to_owned()),
            (Self::Phrase { phrase, .. }, _) => {
                return error(phrase.code).with_reason(phrase.reason.clone()).caused_by(phrase.cause);
            }
            (Self::InvalidToken, _) => return rejections::invalid_token(spec),
            (Self::MissingCapability, _) => return rejections::missing_capability(spec),
            _ if is_outage(status) => {
                let message = format!("the server, or a proxy in front of it, returned {status}");
                return error(Code::ServerError)
                    .with_reason(Reason::Outage(message.into()))
                    .with_advice(outage_advice(status));
            }
            (Self::Foreign, 413) => {
                let error = error(Code::ValueTooLarge).because("a proxy returned 413");
                return error.with_advice("raise the proxy's limit for request bodies, or send less");
            }
            (_, 413) => (Code::ValueTooLarge, "the server returned 413".to_owned()),
            (Self::Foreign, 401 | 403) => {
                let error = error(Code::MalformedAnswer).because(format!("the response ({status}) isn't OpenBao's"));
                return error.with_hint("a gateway may require a credential in the setting headers");
            }
            (Self::Document | Self::Foreign, _) => {
                (Code::MalformedAnswer, format!("the response ({status}) isn't OpenBao's"))
            }
            (_, 403) => {
                let error = error(Code::PermissionDenied).because("the server returned 403");
                return error.with_advice("check the path, and the token's policies");
            }
            // A Secrets API's own errors have a code, and don't get here.
            (_, 404) if spec.is_for_secrets_api() => {
                let error = error(Code::NotFound).because("the response (404) isn't a Secrets API's");
                return error.with_advice("check that the address is the service's, and not OpenBao's");
            }
            (_, 404) => (Code::NotFound, "nothing exists at this path".to_owned()),
            (_, 405) => (Code::NotSupported, "the server returned 405".to_owned()),
            (_, 400..=499) => (Code::RequestRejected, format!("the server returned {status}")),
            _ => (Code::ServerError, format!("the server returned {status}")),
        };
        error(code).because(reason)
    }
}

/// Returns `true` if `status` indicates a sealed node, or a proxy that has timed out or has no backend. Cloudflare uses
/// 520 to 530 for such failures.
pub(crate) fn is_outage(status: u16) -> bool {
    matches!(status, 408 | 502..=504 | 520..=530)
}

/// Returns the advice for an [outage](is_outage). If Cloudflare can't connect to a node, that node's log won't say why.
fn outage_advice(status: u16) -> &'static str {
    match status {
        521..=523 => "check that the server is running, and that Cloudflare can reach its address and port",
        525 | 526 => {
            "check the server's TLS settings and certificate: Cloudflare rejects one that has expired, lacks the \
             host's name, or is from a private CA"
        }
        _ => "check that the servers behind this address are running and unsealed",
    }
}

impl Error {
    /// The server's error messages as a list of strings; empty if there were none.
    ///
    /// These messages may quote the request, so baokit keeps them out of errors and logs. Show them only to users who
    /// are allowed to see the request.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use baokit::sys::MountConfig;
    ///
    /// let error = client.sys().enable_mount("secret", &MountConfig::new("kv")).await.unwrap_err();
    /// println!("{error}"); // doesn't include the server's message
    /// assert_eq!(error.server_messages().expose()[0], "path is already in use at secret/");
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn server_messages(&self) -> SecretValue {
        let response = self.response_body().and_then(|body| from_json(body).ok());
        let Some(mut document) = response.and_then(Object::from_document) else {
            return serde_json::Value::Array(Vec::new()).into();
        };
        let errors = document.take("errors");
        if errors.expose().is_array() {
            return errors;
        }
        // A Secrets API returns a single `message`.
        let message = Some(document.take("message").take()).filter(serde_json::Value::is_string);
        serde_json::Value::Array(message.into_iter().collect()).into()
    }
}

#[derive(Deserialize)]
pub(super) struct Envelope<T> {
    pub data: T,
}

impl ServerResponse {
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.response.status())
    }

    /// Returns `true` for OpenBao's plain 404: no such secret or version, or an empty list.
    pub fn is_not_found(&self) -> bool {
        self.response.status() == 404 && self.error_response == Some(ErrorClass::NoMessage)
    }

    /// Returns `true` if the response may describe a deleted or destroyed version: a 404 with a success body.
    pub fn is_deleted_version(&self) -> bool {
        self.response.status() == 404 && matches!(self.error_response, Some(ErrorClass::Document | ErrorClass::Foreign))
    }

    /// Returns `true` if the body should be JSON, but is cut short. Truncation is transient, so the client must not use
    /// such a response to learn how the server or a proxy is configured.
    pub fn is_truncated(&self) -> bool {
        let is_empty = self.response.status() == 200 && self.response.body().is_empty();
        self.response.is_json() && (is_empty || self.response.value().is_err())
    }

    /// Returns `true` if transit rejected the request, or an item of a batch, because the node doesn't know the key or
    /// its version.
    pub fn lacks_transit_key(&self) -> bool {
        ["version is too new", "key not found"].iter().any(|phrase| self.response.body_contains(phrase))
    }

    /// Returns `true` if a proxy, or a policy, refused the endpoint.
    pub fn is_blocked(&self) -> bool {
        // When a deleted version is unwrapped, the response has no JSON content type and is classified as `Foreign`.
        // Its `data` field distinguishes it from a proxy's page.
        let is_foreign = self.error_response == Some(ErrorClass::Foreign) && !self.response.body_contains(r#""data""#);
        is_foreign || self.response.status() == 403
    }

    /// Returns `true` if the request is a `PATCH` that the policy, the server or a proxy doesn't allow.
    pub fn rejects_patch(&self, spec: &RequestSpec) -> bool {
        let Some(rejection) = self.error_response.filter(|_| spec.method == Method::Patch) else { return false };
        // Servers respond with 400, 405 or 415. A proxy's error page counts as a malformed response.
        matches!(
            rejection.into_error(spec, self.response.status()).code(),
            Code::PermissionDenied | Code::NotSupported | Code::RequestRejected | Code::MalformedAnswer
        )
    }

    /// Returns `true` if this is a kind of response that OpenBao would wrap on request, and that unwrapping can
    /// therefore return: a success, or a 404 that has data.
    pub fn is_wrappable(&self) -> bool {
        self.is_success()
            || self.is_deleted_version()
            || matches!(self.error_response, Some(ErrorClass::Phrase { phrase, .. }) if *phrase == NO_SUCH_PATH)
    }

    /// Converts an unsuccessful response into an error.
    pub fn into_error(self, spec: &RequestSpec) -> Error {
        let error = self.error_response.unwrap_or(ErrorClass::Foreign).into_error(spec, self.response.status());
        error.with_response(self.response)
    }

    /// Returns the raw response, or fails if it is an error or isn't from OpenBao. A response that describes a deleted
    /// version or a node's status is accepted despite its error status.
    pub fn checked_raw_response(spec: &RequestSpec, reply: Self) -> Result<Response> {
        let status = reply.response.status();
        let response = &reply.response;
        let is_document = reply.error_response == Some(ErrorClass::Document) && (status == 404 || spec.is_node_status);
        if !reply.is_success() && !is_document {
            return Err(reply.into_error(spec));
        }
        let is_empty = status == 200 && response.body().is_empty() && spec.method != Method::Head;
        if is_empty || response.has_content_type("text/html") {
            let error = malformed_response_error(spec, format!("the response ({status}) is empty or a web page"));
            return Err(error.with_response(reply.response));
        }
        Ok(reply.response)
    }

    /// Like [`Self::checked_raw_response`], but returns the body as a value.
    pub fn value(spec: &RequestSpec, response: Self) -> Result<SecretValue> {
        Self::checked_raw_response(spec, response)?.value().map_err(|error| error.about(spec.path().to_owned()))
    }

    /// Deserializes the `data` of a successful response.
    pub fn data<T: DeserializeOwned>(spec: &RequestSpec, response: Self) -> Result<T> {
        Self::document::<Envelope<T>>(spec, response).map(|envelope| envelope.data)
    }

    /// Deserializes the whole body of a successful response.
    pub fn document<T: DeserializeOwned>(spec: &RequestSpec, response: Self) -> Result<T> {
        if response.is_success() { parse(spec, &response.response) } else { Err(response.into_error(spec)) }
    }

    /// Deserializes one field of a successful response's `data`.
    pub fn field<T: DeserializeOwned>(self, spec: &RequestSpec, name: &str) -> Result<T> {
        if !self.is_success() {
            return Err(self.into_error(spec));
        }
        self.parse(spec, |mut document| document.object("data")?.get(name))
    }

    /// Returns the keys of a list response. OpenBao returns 404 for an empty list.
    pub fn names(spec: &RequestSpec, response: Self) -> Result<Vec<String>> {
        if response.is_not_found() { Ok(Vec::new()) } else { response.field(spec, "keys") }
    }

    /// Applies `parser` to the `data` of a successful response.
    pub fn data_as<T>(self, spec: &RequestSpec, parser: fn(Object) -> Option<T>) -> Result<T> {
        if self.is_success() { self.parse_part(spec, "data", parser) } else { Err(self.into_error(spec)) }
    }

    /// Applies `parser` to the `auth` of a successful response.
    pub fn auth_as<T>(self, spec: &RequestSpec, parser: fn(Object) -> Option<T>) -> Result<T> {
        if self.is_success() { self.parse_part(spec, "auth", parser) } else { Err(self.into_error(spec)) }
    }

    /// Applies `parser` to the top-level object `name`, regardless of the status.
    pub fn parse_part<T>(&self, spec: &RequestSpec, name: &str, parser: fn(Object) -> Option<T>) -> Result<T> {
        self.parse(spec, |mut document| document.object(name).and_then(parser))
    }

    /// Applies `parser` to the whole body, regardless of the status.
    pub fn parse<T>(&self, spec: &RequestSpec, parser: impl FnOnce(Object) -> Option<T>) -> Result<T> {
        parse_object(spec, &self.response)?.and_then(parser).ok_or_else(|| unexpected_json_error(spec, &self.response))
    }

    /// Returns the whole body of a successful response, or null if it has no content.
    pub fn whole_body(spec: &RequestSpec, response: Self) -> Result<SecretValue> {
        // Only a 204 may lack a JSON body. A 200 without one is probably a proxy's page.
        if response.response.status() == 204 && response.response.body().is_empty() {
            return Ok(SecretValue::default());
        }
        if response.is_success() { parse(spec, &response.response) } else { Err(response.into_error(spec)) }
    }

    /// Checks for success and discards the body.
    pub fn discard_body(spec: &RequestSpec, response: Self) -> Result<()> {
        approval::check_not_dropped(spec, Self::whole_body(spec, response)?.expose())
    }
}

/// Deserializes a JSON response body.
pub(crate) fn parse<T: DeserializeOwned>(spec: &RequestSpec, response: &Response) -> Result<T> {
    if !response.is_json() {
        return Err(malformed_response_error(spec, format!("the response ({}) isn't JSON", response.status())));
    }
    parse_json(response.body()).map_err(|error| {
        let dropped = response.value().ok().and_then(|it| approval::check_not_dropped(spec, it.expose()).err());
        dropped.unwrap_or_else(|| invalid_json_error(spec, response, error))
    })
}

/// Parses the body as an object. Returns `None` for other JSON values, and an error for invalid JSON.
fn parse_object(spec: &RequestSpec, response: &Response) -> Result<Option<Object>> {
    let document: SecretValue = parse(spec, response)?;
    approval::check_not_dropped(spec, document.expose()).map(|()| Object::from_document(document))
}

fn unexpected_json_error(spec: &RequestSpec, response: &Response) -> Error {
    let reason = format!("the response ({}, {} bytes) has unexpected JSON", response.status(), response.body().len());
    malformed_response_error(spec, reason)
}

fn invalid_json_error(spec: &RequestSpec, response: &Response, JsonError { what, at, .. }: JsonError) -> Error {
    let status = response.status();
    let size = response.body().len();
    malformed_response_error(spec, format!("the response ({status}) {what}, at byte {at} of {size}"))
}

fn malformed_response_error(spec: &RequestSpec, reason: String) -> Error {
    Error::new(Code::MalformedAnswer).about(spec.path().to_owned()).because(reason)
}

/// Builds a JSON response for parser tests.
#[cfg(test)]
pub(crate) fn json(status: u16, body: &str) -> Response {
    Response::new(status, zeroize::Zeroizing::new(body.as_bytes().to_vec())).header("content-type", b"application/json")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(body: &str) -> ErrorClass {
        ErrorClass::parse(&json(400, body))
    }

    #[test]
    fn invalid_token_is_distinguished_from_missing_capability() {
        assert_eq!(classify(r#"{"errors":["permission denied"]}"#), ErrorClass::InvalidToken);
        assert_eq!(
            classify(r#"{"errors":["2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n"]}"#),
            ErrorClass::InvalidToken
        );
        let denial = r#"{"errors":["1 error occurred:\n\t* permission denied\n\n"]}"#;
        assert_eq!(ErrorClass::parse(&json(403, denial)), ErrorClass::MissingCapability);
        assert_eq!(ErrorClass::parse(&json(500, denial)), ErrorClass::Unknown);
    }

    #[test]
    fn mount_upgrade_error_is_safe_to_retry() {
        for first in ["Upgrading", "Waiting for the primary to upgrade"] {
            let body = format!(
                r#"{{"errors":["{first} from non-versioned to versioned data. This backend will be unavailable for a brief period"]}}"#
            );
            assert!(classify(&body).proves_not_executed(400), "{first}");
        }
    }

    #[test]
    fn non_openbao_bodies_are_classified_as_foreign() {
        assert_eq!(classify(r#"{"errors":[]}"#), ErrorClass::NoMessage);
        assert_eq!(classify(r#"{"errors":["something new"]}"#), ErrorClass::Unknown);
        assert_eq!(classify(r#"{"sealed":true}"#), ErrorClass::Document);
        for foreign in ["", "[]", r#"{"errors":"x"}"#, r#"{"errors":[1]}"#, r#"{"errors":["#, "<html>"] {
            assert_eq!(classify(foreign), ErrorClass::Foreign, "{foreign}");
        }
        assert_eq!(ErrorClass::parse(&json(404, "")), ErrorClass::NoMessage);
        let html = Response::new(404, zeroize::Zeroizing::new(br#"{"errors":[]}"#.to_vec()))
            .header("Content-Type", b"text/html");
        assert_eq!(ErrorClass::parse(&html), ErrorClass::Foreign);
    }

    #[test]
    fn error_omits_server_message() {
        let spec =
            super::super::kv2::read_call(super::super::kv2::SecretLocation::for_test("secret", "app"), None).spec;
        for body in [
            r#"{"errors":["canary"]}"#,
            r#"{"errors":["check-and-set parameter required for this call canary"]}"#,
            "canary",
        ] {
            let error = classify(body).into_error(&spec, 400);
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
    }
}
