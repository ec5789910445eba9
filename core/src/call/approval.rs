//! Control groups: policies that defer a request until others have approved it.
//!
//! OpenBao doesn't execute such a request. It responds with 200 and a wrapping token, and unwrapping that token after
//! the approval executes the request.

use serde_json::Value;

use super::RequestSpec;
use super::object::Object;
use crate::error::{Code, Error, Result};
use crate::http::Response;
use crate::secret::parse_json;
use crate::sys::Wrapped;

/// The prefix of every wrapped response. Checking for it avoids parsing other responses twice.
const WRAPPED_PREFIX: &[u8] = br#"{"request_id":"","#;

/// The endpoints that return a wrapping token without being asked to.
const WRAPPING_ENDPOINTS: [&str; 2] = ["sys/wrapping/", "sys/replication/"];

/// Returns `true` if the response is a wrapping token.
pub(crate) fn is_wrapped(response: &Response) -> bool {
    response.body().starts_with(WRAPPED_PREFIX) && parse_wrap_info(response.body()).is_some()
}

/// Returns [`Code::ApprovalRequired`] if a successful response is a control group's wrapping token.
pub(crate) fn approval_required_error(spec: &RequestSpec, response: &Response) -> Option<Error> {
    if !response.body().starts_with(WRAPPED_PREFIX) || WRAPPING_ENDPOINTS.iter().any(|it| spec.path().contains(it)) {
        return None;
    }
    let wrapped = parse_wrap_info(response.body())?;
    // Ignore wrapping that the caller requested. It has the caller's TTL, whereas a control group sets its own. A
    // `wrap_ttl` of 0 means that the caller set the TTL in a custom header, so there is nothing to compare.
    if spec.wrap_ttl.is_some_and(|ttl| ttl == 0 || ttl == wrapped.ttl) {
        return None;
    }
    let accessor: String = wrapped.accessor.chars().take(64).filter(char::is_ascii_graphic).collect();
    let reason =
        format!("a control group deferred the request for up to {} s; its accessor is {accessor}", wrapped.ttl);
    Some(Error::new(Code::ApprovalRequired).about(spec.path().to_owned()).because(reason))
}

/// Fails if `document` shows that the request was dropped, which happens if its control group has no TTL. OpenBao then
/// returns its JSON envelope with null in all content fields, whereas an executed change returns 204.
pub(super) fn check_not_dropped(spec: &RequestSpec, document: &Value) -> Result<()> {
    let is_empty =
        ["data", "wrap_info", "warnings", "auth"].iter().all(|name| document.get(name) == Some(&Value::Null));
    // This check applies only to OpenBao, so skip Vault's responses, which have a `mount_type` field.
    if is_empty && document.get("mount_type").is_none() { Err(dropped_request_error(spec)) } else { Ok(()) }
}

/// Returns the error for a request that a control group without a TTL has dropped.
pub(crate) fn dropped_request_error(spec: &RequestSpec) -> Error {
    let error = Error::new(Code::ApprovalRequired).about(spec.path().to_owned());
    let error = error.because("a control group without a ttl dropped the request");
    error.with_advice("give the control group a ttl, so that requests can be approved")
}

fn parse_wrap_info(body: &[u8]) -> Option<Wrapped> {
    Object::from_document(parse_json(body).ok()?)?.get("wrap_info")
}

impl Error {
    /// Returns the wrapping token of the deferred request, if the code is [`Code::ApprovalRequired`]. Approvers need
    /// its `accessor`. After their approval, passing its `token` to [`Sys::unwrap`](crate::Sys::unwrap) executes the
    /// request.
    ///
    /// Returns `None` for other codes. It also returns `None` if the control group has no TTL, or if the client uses a
    /// Secrets API, which doesn't disclose the token.
    #[must_use]
    pub fn approval(&self) -> Option<Wrapped> {
        parse_wrap_info(self.response_body().filter(|_| self.code() == Code::ApprovalRequired)?)
    }
}
