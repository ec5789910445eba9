//! Converts a Secrets API's error responses.

use crate::call::object::Object;
use crate::call::{RequestSpec, RetrySafety};
use crate::error::{Code, Error, Reason};
use crate::http::Response;
use crate::secret::from_json;

/// The maximum length of a code that a message quotes.
const MAX_CODE: usize = 40;

/// The ways in which the service denies access, as `(key, reason, advice)`. The key matches the response's `code` or
/// `error` field. The advice replaces the error code's default advice, which applies only to OpenBao.
const REJECTIONS: [(&str, &str, &str); 11] = [
    (
        "APPROVAL_REQUIRED",
        "a control group deferred the service's request to OpenBao",
        "ask the operator to exempt the service's token from the control group",
    ),
    ("TOKEN_MISSING", "the Secrets API requires an access token", "set a token or a token function"),
    ("TOKEN_EXPIRED", "the access token has expired", "use a token function that returns a current access token"),
    (
        "SENDER_KEY_MISMATCH",
        "the access token is bound to another DPoP key or client certificate",
        "use the key or certificate that the token was requested with",
    ),
    (
        "invalid_token",
        "the Secrets API rejected the access token",
        "get a new one from the issuer that the service trusts; the error's server messages say why",
    ),
    (
        "invalid_dpop_proof",
        "the request has no valid DPoP proof",
        "give the client a DPoP signer or key: the one that the access token is bound to",
    ),
    ("invalid_audience", "the access token is for another audience", "get a token for the audience of this service"),
    (
        "invalid_tenant",
        "the access token isn't for the service's tenant",
        "get a token for that tenant; the error's server messages say what it lacks",
    ),
    (
        "insufficient_scope",
        "the access token lacks the scope that this operation needs",
        "get a token with the scope that the error's server messages name",
    ),
    (
        "OBLIGATION_NOT_SUPPORTED",
        "the service's policy has an obligation that it can't fulfil",
        "ask the policy administrator for a permit without it",
    ),
    ("access_denied", "the service's policy doesn't allow it", "ask the policy administrator for access"),
];

/// Returns a Secrets API's error, and whether the token was rejected. Returns `None` if the response came from
/// something else, such as a proxy, unless it is a 401.
pub(crate) fn parse_error(spec: &RequestSpec, response: &Response) -> Option<(Error, bool)> {
    let document = from_json(response.body()).ok().and_then(Object::from_document);
    let name = document.as_ref().and_then(|document| document.get::<&str>("code"));
    let kind = document.as_ref().and_then(|document| document.get::<&str>("error"));
    if response.status() == 401 && !name.is_some_and(is_authentication_code) {
        return Some(gateway_error(spec, response));
    }
    let name = name?;
    let known = Code::ALL.iter().copied().find(|known| known.as_str() == name);
    let code = known.unwrap_or_else(|| code_from_status(spec, response.status()));
    let error = Error::new(code).about(spec.path().to_owned()).with_retry_after(response.retry_after());
    if response.status() == 502 && matches!(code, Code::AuthenticationFailed | Code::TlsFailed) {
        let error = error.because("the Secrets API can't connect or log in to its backend");
        return Some((error.with_advice("the operator should check the service's log"), false));
    }
    // Name the service's code, because all its 401s have the same one here. Other text from a server isn't quoted.
    let is_code = name.len() <= MAX_CODE && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    let error = match REJECTIONS.iter().find(|(key, ..)| *key == name || Some(*key) == kind) {
        Some((_, reason, advice)) if response.status() == 401 && is_code => {
            error.because(format!("{reason} ({name})")).with_advice(advice)
        }
        Some((_, reason, advice)) => error.because(*reason).with_advice(advice),
        None => error.because(format!("the Secrets API returned {}", response.status())),
    };
    Some((error, name.starts_with("TOKEN_")))
}

/// Returns `true` for the codes that the service itself sends with a 401. A gateway's JSON may have a `code` too.
fn is_authentication_code(name: &str) -> bool {
    name.starts_with("TOKEN_") || name.starts_with("DPOP_") || name == "SENDER_KEY_MISMATCH"
}

/// Returns the error for a gateway's 401, and whether a new token may help.
fn gateway_error(spec: &RequestSpec, response: &Response) -> (Error, bool) {
    let error = Error::new(Code::AuthenticationFailed).about(spec.path().to_owned());
    let challenge = response.header_value("www-authenticate").unwrap_or_default();
    let mentions = |text: &str| challenge.contains(text) || response.body_contains(text);
    if mentions("invalid_dpop_proof") || mentions("use_dpop_nonce") {
        let advice = "use the DPoP key that the access token is bound to, and check that no gateway requires a nonce";
        return (error.because("the request has no valid DPoP proof").with_advice(advice), false);
    }
    let advice = "get a new access token, and check which issuer, audience and headers the gateway requires";
    (error.with_reason(Reason::GatewayRejectedToken).with_advice(advice), true)
}

/// Derives an error code from the HTTP status, for Secrets API errors that have no baokit equivalent.
fn code_from_status(spec: &RequestSpec, status: u16) -> Code {
    match status {
        401 => Code::AuthenticationFailed,
        403 => Code::PermissionDenied,
        // The service lacks the endpoint, as CRUDService's own API does for some operations.
        404 | 405 | 501 => Code::NotSupported,
        413 => Code::ValueTooLarge,
        429 => Code::RateLimited,
        400..=499 => Code::RequestRejected,
        // The change may have been applied, as after a gateway timeout or a move that copied but didn't delete. Only a
        // 503 guarantees that the service changed nothing.
        500.. if status != 503 && spec.replay != RetrySafety::Harmless => Code::Indeterminate,
        _ => Code::ServerError,
    }
}
