//! HTTP responses, as returned by a host.

use std::fmt;
use std::mem::take;
use std::time::Duration;

use memchr::memrchr_iter;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use crate::error::{Code, Error, RawResponse, Result};
use crate::secret::{SecretValue, from_json, parse_json};
use crate::text::before;

/// An HTTP response with any status.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::http::Response;
///
/// let response = Response::new(200, br#"{"data":null}"#.to_vec().into()).header("Content-Type", b"application/json");
/// assert_eq!((response.status(), response.header_value("content-type")), (200, Some("application/json")));
/// assert!(response.value()?.expose()["data"].is_null());
/// # Ok::<(), baokit::Error>(())
/// ```
#[derive(Clone)]
pub struct Response {
    status: u16,
    /// One `name:value` line per header, with lower-case names. A single string needs only one allocation.
    headers: String,
    body: Zeroizing<Vec<u8>>,
}

impl Response {
    /// Creates a response without headers.
    #[must_use]
    pub fn new(status: u16, body: Zeroizing<Vec<u8>>) -> Self {
        Self { status, headers: String::new(), body }
    }

    /// Adds a header. Hosts should pass all headers; a value that isn't UTF-8 or contains a newline is ignored.
    #[must_use]
    pub fn header(mut self, name: &str, value: &[u8]) -> Self {
        let Ok(value) = std::str::from_utf8(value) else { return self };
        if self.headers.is_empty() {
            self.headers.reserve(512);
        }
        if !value.contains('\n') {
            let start = self.headers.len();
            self.headers.push_str(name);
            self.headers.get_mut(start..).unwrap_or_default().make_ascii_lowercase();
            [":", value, "\n"].iter().for_each(|part| self.headers.push_str(part));
        }
        self
    }

    /// Replaces the headers with `lines`, which has one `name:value` line per header, with the name in lower case.
    #[must_use]
    pub fn with_header_lines(mut self, lines: String) -> Self {
        self.headers = lines;
        self
    }

    /// Replaces the body.
    #[must_use]
    pub fn with_body(mut self, body: Zeroizing<Vec<u8>>) -> Self {
        self.body = body;
        self
    }

    /// The HTTP status code.
    #[must_use]
    pub fn status(&self) -> u16 {
        self.status
    }

    /// The headers as name-value pairs, with lower-case names.
    pub fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers.lines().filter_map(|line| line.split_once(':'))
    }

    /// Returns the value of the header `name`, ignoring case. If it occurs several times, returns the last value.
    #[must_use]
    pub fn header_value(&self, name: &str) -> Option<&str> {
        // This runs several times per response, and `str::rsplit` is much slower than memchr.
        let mut starts = memrchr_iter(b'\n', self.headers.as_bytes()).map(|newline| newline + 1).chain([0]);
        let rest = starts.find_map(|start| {
            let (found, rest) = self.headers.get(start..)?.split_at_checked(name.len())?;
            rest.strip_prefix(':').filter(|_| found.eq_ignore_ascii_case(name))
        });
        rest.map(|rest| before(rest, b'\n'))
    }

    /// The `content-type` header, if present.
    #[must_use]
    pub fn content_type(&self) -> Option<&str> {
        self.header_value("content-type")
    }

    /// Returns `true` if the content type is JSON. OpenBao always sets it; a proxy's page has another type.
    pub(crate) fn is_json(&self) -> bool {
        self.has_content_type("application/json")
    }

    pub(crate) fn has_content_type(&self, wanted: &str) -> bool {
        let essence = |kind: &str| before(kind, b';').trim_ascii().eq_ignore_ascii_case(wanted);
        self.content_type().is_some_and(essence)
    }

    /// The `retry-after` header, if it is in seconds. The date form that RFC 9110 also allows is ignored, because it
    /// relies on the server's clock.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.header_value("retry-after")?.trim().parse().ok().map(Duration::from_secs)
    }

    /// The body, which may contain a secret.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// Returns `true` if the body is UTF-8 and contains `words`.
    pub(crate) fn body_contains(&self, words: &str) -> bool {
        std::str::from_utf8(&self.body).is_ok_and(|text| text.contains(words))
    }

    /// Deserializes a JSON body. serde's error is dropped, because it may quote a value.
    pub(crate) fn deserialize<T: DeserializeOwned>(&self) -> Option<T> {
        if self.is_json() { parse_json(&self.body).ok() } else { None }
    }

    /// Returns the body as a value: parsed JSON, a string for other text such as PEM, or null if it is empty.
    ///
    /// # Errors
    /// [`Code::MalformedAnswer`] for invalid JSON. [`Code::WrongType`] for binary data, such as a DER certificate; use
    /// [`Response::body`] instead.
    pub fn value(&self) -> Result<SecretValue> {
        if self.body.is_empty() {
            return Ok(SecretValue::default());
        }
        if self.is_json() {
            let malformed =
                |_| Error::new(Code::MalformedAnswer).because("the content type is JSON, but the body isn't");
            return from_json(&self.body).map_err(malformed);
        }
        let text = std::str::from_utf8(&self.body).map(SecretValue::from);
        text.map_err(|_| Error::new(Code::WrongType).because("the response isn't text").with_advice("use its bytes"))
    }
}

impl Drop for Response {
    fn drop(&mut self) {
        // `Zeroizing` wipes a vector's elements one by one, but its spare capacity in bulk. Clearing the body first
        // turns all of it into spare capacity, which is faster to wipe.
        self.body.clear();
    }
}

impl From<Response> for RawResponse {
    fn from(mut response: Response) -> Self {
        Self { status: response.status, headers: take(&mut response.headers), body: take(&mut response.body) }
    }
}

impl RawResponse {
    pub(crate) fn into_http(self) -> Response {
        Response { status: self.status, headers: self.headers, body: self.body }
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Response({}, [redacted, {} bytes])", self.status, self.body.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_lookup_is_case_insensitive_and_resists_injection() {
        let response = Response::new(200, Zeroizing::default())
            .header("X-Vault-Index", b"one")
            .header("x-evil", b"a\nx-vault-index:forged")
            .header("Retry-After", b" 3 ")
            .header("Link", b"a:b");
        assert_eq!(response.header_value("x-vault-INDEX"), Some("one"));
        assert_eq!(response.retry_after(), Some(Duration::from_secs(3)));
        assert_eq!(response.headers().collect::<Vec<_>>()[2], ("link", "a:b"));
        assert_eq!(response.header("x-vault-index", b"two").header_value("x-vault-index"), Some("two"));
    }
}
