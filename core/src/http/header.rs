//! Request headers, and the validation of those that a caller supplies.

use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use secrecy::{ExposeSecret, SecretString};

use crate::error::{Code, Error};

/// Headers that control message framing and routing. Callers can't set them.
const RESERVED_HEADERS: [&str; 8] =
    ["connection", "content-length", "expect", "host", "te", "trailer", "transfer-encoding", "upgrade"];

/// Interns a header name, because hosts receive names as `&'static str`. Returns `None` after 256 distinct names.
fn intern(name: String) -> Option<&'static str> {
    static NAMES: Mutex<Vec<&str>> = Mutex::new(Vec::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let known = names.iter().copied().find(|known| *known == name);
    known.or_else(|| {
        let name = (names.len() < 256).then(|| &*name.leak())?;
        names.push(name);
        Some(name)
    })
}

/// One header of a request.
#[derive(Clone)]
pub struct Header {
    name: &'static str,
    value: HeaderValue,
}

#[derive(Clone)]
enum HeaderValue {
    Plain(Cow<'static, str>),
    Shared(Arc<str>),
    Secret(Arc<SecretString>),
}

impl Header {
    pub(crate) fn plain(name: &'static str, value: impl Into<Cow<'static, str>>) -> Self {
        Self { name, value: HeaderValue::Plain(value.into()) }
    }

    pub(crate) fn shared(name: &'static str, value: Arc<str>) -> Self {
        Self { name, value: HeaderValue::Shared(value) }
    }

    pub(crate) fn secret(name: &'static str, value: Arc<SecretString>) -> Self {
        Self { name, value: HeaderValue::Secret(value) }
    }

    /// Validates a caller-supplied header. Its value is always redacted.
    pub(crate) fn custom(name: &str, value: SecretString) -> crate::Result<Self> {
        let refused = |reason| Err(Error::new(Code::InvalidValue).about("a header").because(reason));
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
        if name.is_empty() || name.len() > 100 || !name.bytes().all(is_name) {
            return refused("its name is invalid");
        }
        if !value.expose_secret().bytes().all(|byte| byte == b'\t' || (b' '..=b'~').contains(&byte)) {
            return refused("its value contains illegal characters");
        }
        let name = name.to_ascii_lowercase();
        if RESERVED_HEADERS.contains(&name.as_str()) {
            return refused("the HTTP library sets it automatically");
        }
        match intern(name) {
            Some(name) => Ok(Self::secret(name, Arc::new(value))),
            None => refused("a process can send at most 256 distinct header names"),
        }
    }

    /// The name, in lower case.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The value as sent on the wire. It may be a token if [`Header::is_secret`] returns `true`.
    #[must_use]
    pub fn expose(&self) -> &str {
        match &self.value {
            HeaderValue::Plain(text) => text,
            HeaderValue::Shared(text) => text,
            HeaderValue::Secret(secret) => secret.expose_secret(),
        }
    }

    /// Returns `true` if the value must never be logged.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        matches!(self.value, HeaderValue::Secret(_))
    }
}

impl fmt::Debug for Header {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            HeaderValue::Plain(text) => write!(f, "{}: {text}", self.name),
            HeaderValue::Shared(text) => write!(f, "{}: {text}", self.name),
            HeaderValue::Secret(_) => write!(f, "{}: [redacted]", self.name),
        }
    }
}
