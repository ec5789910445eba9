//! Pointers to credentials stored outside any mount.
//!
//! `file:<store>:<name>` is a file that the host opens in the store's directory, without following symlinks.
//! `db:credentials:<uuid>` is a database row that the host resolves. The core only validates the syntax: names are a
//! single plain segment, which prevents path traversal.

use super::{ParseOptions, SecretUri, excerpt};
use crate::error::{Code, Error, Result};

/// The maximum length of a store or name in bytes, matching file system limits.
const MAX_NAME_LEN: usize = 255;

const FILE_PREFIX: &str = "file:";
const DB_PREFIX: &str = "db:";
const CREDENTIALS_PREFIX: &str = "credentials:";

/// The store used if a file pointer doesn't name one.
pub const DEFAULT_STORE: &str = "primary";

/// A validated pointer in canonical form.
///
/// Store and name have 1 to 255 ASCII letters, digits, `.`, `_` or `-`, and can't start with a dot. A UUID is written
/// with hyphens and canonicalised to lower case. The scheme is case-insensitive, like a provider. There are no escapes,
/// fragments or versions.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::{PointerTarget, SecretPointer};
///
/// # fn main() -> baokit_core::Result<()> {
/// let pointer = SecretPointer::parse("file:db-password")?;
/// assert_eq!(pointer.as_str(), "file:primary:db-password");
/// assert_eq!(pointer.target(), PointerTarget::File { store: "primary", name: "db-password" });
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct SecretPointer(Box<str>);

/// What a [`SecretPointer`] points to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PointerTarget<'a> {
    /// A file in a store.
    File {
        /// The store; `primary` by default.
        store: &'a str,
        /// The file's name, one segment.
        name: &'a str,
    },
    /// A row in the host's credentials table.
    DbCredentials {
        /// The UUID, in lower case.
        id: &'a str,
    },
}

impl SecretPointer {
    /// Parses a pointer.
    ///
    /// # Errors
    /// [`Code::InvalidPointer`].
    pub fn parse(text: &str) -> Result<Self> {
        if let Some(rest) = strip_prefix_ignore_case(text, FILE_PREFIX) {
            let (store, name) = rest.split_once(':').unwrap_or((DEFAULT_STORE, rest));
            if is_valid_name(store) && is_valid_name(name) {
                return Ok(Self(format!("{FILE_PREFIX}{store}:{name}").into()));
            }
            let reason = "store and name must be one segment of letters, digits, dots, _ and -, without a leading dot";
            return Err(invalid_pointer_error(text, reason));
        }
        if let Some(id) =
            strip_prefix_ignore_case(text, DB_PREFIX).and_then(|rest| rest.strip_prefix(CREDENTIALS_PREFIX))
        {
            if is_uuid(id) {
                return Ok(Self(format!("{DB_PREFIX}{CREDENTIALS_PREFIX}{}", id.to_ascii_lowercase()).into()));
            }
            return Err(invalid_pointer_error(text, "the text after db:credentials: isn't a UUID"));
        }
        Err(Error::new(Code::InvalidPointer).because("it must begin with file: or db:credentials:"))
    }

    /// The canonical form.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The file or row that it points to.
    #[must_use]
    pub fn target(&self) -> PointerTarget<'_> {
        let file = self.0.strip_prefix(FILE_PREFIX).and_then(|rest| rest.split_once(':'));
        match file {
            Some((store, name)) => PointerTarget::File { store, name },
            None => PointerTarget::DbCredentials { id: self.0.rsplit(':').next().unwrap_or_default() },
        }
    }
}

/// A reference to a secret: either a URI or a pointer.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::SecretRef;
///
/// # fn main() -> baokit_core::Result<()> {
/// assert!(matches!(SecretRef::parse("openbao+kv2://secret/app#token")?, SecretRef::Uri(_)));
/// assert!(matches!(SecretRef::parse("file:db-password")?, SecretRef::Pointer(_)));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SecretRef {
    /// A secret URI, such as `openbao+kv2://secret/app#token`.
    Uri(SecretUri),
    /// A `file:` or `db:credentials:` pointer.
    Pointer(SecretPointer),
}

impl SecretRef {
    /// Parses a pointer if `text` starts with `file:` or `db:` but not `file://` or `db://`, and a URI otherwise.
    ///
    /// # Errors
    /// The errors of [`SecretPointer::parse`] or [`SecretUri::parse`].
    pub fn parse(text: &str) -> Result<Self> {
        ParseOptions::new().parse_ref(text)
    }

    /// The canonical form.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Uri(uri) => uri.as_str(),
            Self::Pointer(pointer) => pointer.as_str(),
        }
    }
}

/// Parses `text` if it starts with `file:` or `db:` but not `file://` or `db://`. Returns `None` otherwise.
pub(super) fn parse_if_pointer(text: &str) -> Option<Result<SecretPointer>> {
    let rest = strip_prefix_ignore_case(text, FILE_PREFIX).or_else(|| strip_prefix_ignore_case(text, DB_PREFIX))?;
    if rest.starts_with("//") { None } else { Some(SecretPointer::parse(text)) }
}

/// Strips the prefix `word`, ignoring case.
fn strip_prefix_ignore_case<'a>(text: &'a str, word: &str) -> Option<&'a str> {
    let (head, rest) = text.split_at_checked(word.len())?;
    head.eq_ignore_ascii_case(word).then_some(rest)
}

fn is_valid_name(name: &str) -> bool {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    (1..=MAX_NAME_LEN).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(legal)
}

fn is_uuid(id: &str) -> bool {
    let mut groups = id.split('-');
    let hex = |group: &str| group.bytes().all(|byte| byte.is_ascii_hexdigit());
    [8, 4, 4, 4, 12].iter().all(|length| groups.next().is_some_and(|group| group.len() == *length && hex(group)))
        && groups.next().is_none()
}

fn invalid_pointer_error(text: &str, reason: &'static str) -> Error {
    Error::new(Code::InvalidPointer).about(format!("\"{}\"", excerpt(text))).because(reason)
}
