//! Validated URLs for issuers, PDPs and the service itself.

use std::fmt;

use baokit_core::config::{Origin, Scheme};
use baokit_core::{Code, Error, Result};

/// An HTTP(S) URL without user info or a fragment. [`Endpoint::parse`] also rejects queries and non-loopback HTTP.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::settings::Endpoint;
///
/// # fn main() -> baokit_core::Result<()> {
/// let issuer = Endpoint::parse("https://issuer.example/tenant/")?;
/// assert_eq!(issuer.join("/.well-known/openid-configuration"), "/tenant/.well-known/openid-configuration");
/// assert!(Endpoint::parse("http://issuer.example").is_err());
/// assert!(Endpoint::parse("http://127.0.0.1:8080").is_ok());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint {
    origin: Origin,
    path: String,
    query: Option<String>,
}

impl Endpoint {
    /// Parses a URL.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`], which describes the problem without quoting the URL.
    pub fn parse(text: &str) -> Result<Self> {
        Self::read(text, false)
    }

    /// Like [`Endpoint::parse`], but accepts non-loopback HTTP if `allow_http` is set.
    pub(crate) fn read(text: &str, allow_http: bool) -> Result<Self> {
        let invalid = |reason| Error::new(Code::InvalidSetting).because(reason);
        let start = text.find("://").map_or(0, |at| at + 3);
        let end = text.get(start..).and_then(|rest| rest.find(['/', '?', '#'])).map_or(text.len(), |at| start + at);
        let (origin, path) = text.split_at_checked(end).unwrap_or((text, ""));
        let origin = Origin::parse(origin)?;
        if origin.scheme() == Scheme::Http && !origin.is_loopback() && !allow_http {
            return Err(invalid(
                "use https; http is allowed only for loopback, such as 127.0.0.1, and for issuer and PDP with \
                 AUTH_ALLOW_HTTP=true",
            ));
        }
        let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~!$&'()*+,;=:@".contains(&byte);
        let dots = |segment: &str| matches!(segment, "." | "..");
        if !path.bytes().all(legal) || path.split('/').any(dots) || path.contains("//") {
            return Err(invalid("the URL must have no query, no fragment, no escapes, and no empty segment, . or .."));
        }
        Ok(Self { origin, path: path.to_owned(), query: None })
    }

    /// Like [`Endpoint::read`], but accepts a query, as some issuers' JWKS URLs have.
    pub(crate) fn read_document(text: &str, allow_http: bool) -> Result<Self> {
        let Some((address, query)) = text.split_once('?') else { return Self::read(text, allow_http) };
        // The characters that a query may have unescaped (RFC 3986, section 3.4).
        let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@/?%".contains(&byte);
        if !query.bytes().all(legal) {
            return Err(
                Error::new(Code::InvalidSetting).because("the query of the URL has characters that must be escaped")
            );
        }
        Ok(Self { query: Some(query.to_owned()), ..Self::read(address, allow_http)? })
    }

    /// Returns the HTTP request target: the path (`/` if empty) and the query.
    #[must_use]
    pub fn target(&self) -> String {
        let path = if self.path.is_empty() { "/" } else { &self.path };
        self.query.as_ref().map_or_else(|| path.to_owned(), |query| format!("{path}?{query}"))
    }

    /// Returns the scheme, host and port.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Returns the path, which is empty or starts with a slash.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the path with `below` appended. `below` must start with a slash.
    #[must_use]
    pub fn join(&self, below: &str) -> String {
        format!("{}{below}", self.path.strip_suffix('/').unwrap_or(&self.path))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin, self.path)
    }
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Endpoint({self})")
    }
}
