//! Answers as a host reports them.

use std::fmt;
use std::time::Duration;

use zeroize::Zeroizing;

use crate::error::{Code, Error, RawResponse, Result};
use crate::secret::{SecretValue, from_json};

/// An HTTP answer of any status.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::http::Response;
///
/// let answer = Response::new(200, br#"{"data":null}"#.to_vec().into()).header("Content-Type", b"application/json");
/// assert_eq!((answer.status(), answer.header_value("content-type")), (200, Some("application/json")));
/// assert!(answer.value()?.expose()["data"].is_null());
/// # Ok::<(), baokit::Error>(())
/// ```
#[derive(Clone)]
pub struct Response {
    status: u16,
    /// A line `name:value` for each, the names in lower case. One text is one allocation for every answer.
    headers: String,
    body: Zeroizing<Vec<u8>>,
}

impl Response {
    /// An answer with this status and body, without headers.
    #[must_use]
    pub fn new(status: u16, body: Zeroizing<Vec<u8>>) -> Self {
        Self { status, headers: String::new(), body }
    }

    /// Adds a header. A host passes all; one that is not text is left out.
    #[must_use]
    pub fn header(mut self, name: &str, value: &[u8]) -> Self {
        let Ok(value) = std::str::from_utf8(value) else { return self };
        if self.headers.is_empty() {
            self.headers.reserve(512);
        }
        if !value.contains('\n') {
            self.headers.extend(name.chars().map(|character| character.to_ascii_lowercase()));
            [":", value, "\n"].iter().for_each(|part| self.headers.push_str(part));
        }
        self
    }

    /// The same answer with these headers instead: a line `name:value` for each.
    #[must_use]
    pub fn with_header_lines(mut self, lines: String) -> Self {
        self.headers = lines;
        self
    }

    /// The same answer with this body.
    #[must_use]
    pub fn with_body(mut self, body: Zeroizing<Vec<u8>>) -> Self {
        self.body = body;
        self
    }

    /// The status.
    #[must_use]
    pub fn status(&self) -> u16 {
        self.status
    }

    /// The headers: names in lower case, and values.
    pub fn headers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers.lines().filter_map(|line| line.split_once(':'))
    }

    /// The value of a header, in any letter case; the last one where there are several.
    #[must_use]
    pub fn header_value(&self, name: &str) -> Option<&str> {
        // Asked several times for each answer, so it splits no line that isn't meant.
        let is_it = |line: &&str| {
            let found = line.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name));
            found && line.as_bytes().get(name.len()) == Some(&b':')
        };
        self.headers.rsplit('\n').find(is_it)?.get(name.len() + 1..)
    }

    /// The header `content-type`, where there is one.
    #[must_use]
    pub fn content_type(&self) -> Option<&str> {
        self.header_value("content-type")
    }

    /// OpenBao labels every document as JSON; a proxy's page calls itself something else.
    pub(crate) fn is_json(&self) -> bool {
        self.is_of_type("application/json")
    }

    pub(crate) fn is_of_type(&self, wanted: &str) -> bool {
        let essence = |kind: &str| kind.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case(wanted);
        self.content_type().is_some_and(essence)
    }

    /// The header `retry-after`, where it says seconds. RFC 9110 also allows a date, which would trust the server's
    /// clock.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.header_value("retry-after")?.trim().parse().ok().map(Duration::from_secs)
    }

    /// The body; it may hold a secret.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// Whether the body is text with these words.
    pub(crate) fn says(&self, words: &str) -> bool {
        std::str::from_utf8(&self.body).is_ok_and(|text| text.contains(words))
    }

    /// The body as a value: the JSON document; other text, such as PEM, as a string; null where there is none.
    ///
    /// # Errors
    /// [`Code::MalformedAnswer`] for JSON that can't be read; [`Code::WrongType`] for what is no text, such as a
    /// certificate in DER: take [`Response::body`].
    pub fn value(&self) -> Result<SecretValue> {
        if self.body.is_empty() {
            return Ok(SecretValue::default());
        }
        if self.is_json() {
            let malformed = |_| Error::new(Code::MalformedAnswer).because("its type is JSON, but its content isn't");
            return from_json(&self.body).map_err(malformed);
        }
        let text = std::str::from_utf8(&self.body).map(SecretValue::from);
        text.map_err(|_| Error::new(Code::WrongType).because("the answer isn't text; use its bytes"))
    }
}

impl From<Response> for RawResponse {
    fn from(Response { status, headers, body }: Response) -> Self {
        Self { status, headers, body }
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
    fn headers_are_found_in_any_letter_case_and_can_not_forge_another() {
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
