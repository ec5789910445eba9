//! Secret URIs, with one canonical form for each resource.
//!
//! ```text
//! provider[+engine]://mount/path#fragment?version=N
//! openbao+kv2://secret/app/api#token?version=3
//! ```
//!
//! There is no authority component: the first segment is the mount, unless the tenant guard allows a multi-segment
//! mount. The fragment selects one key of the secret, and the version pins one version. [`SecretUri`] accepts:
//!
//! - A case-insensitive provider and engine: `openbao+kv2`, `hashicorp+kv2`, `yaml`. Mount, path and fragment are
//!   case-sensitive. `openbao kv2://` means `openbao+kv2://`, because form decoders turn `+` into a space.
//! - Names with any characters that OpenBao accepts. `%XX` is decoded exactly once and must form valid UTF-8. Reserved
//!   characters must be escaped inside a name: `%20` for a space, `%25` for a percent sign, `%2A` for `*`, `%5C` for a
//!   backslash, `%3F` and `%23` for `?` and `#`. A name can't be empty, `.` or `..`, or contain an escaped slash or
//!   dot.
//! - A fragment, which may contain slashes; its segments follow the rules for names. It ends at a `?`; a literal `?` or
//!   `#` is written `%3F` or `%23`.
//! - One query parameter, `version`: a decimal number from 1 to [`MAX_VERSION`] without a sign or leading zeros. It may
//!   follow the fragment or, as in RFC 3986, precede it.
//! - At most [`MAX_LENGTH`] bytes, both in the input and in the canonical form.
//!
//! The canonical form is ASCII, and canonicalisation is idempotent. Two inputs have the same canonical form if and only
//! if they name the same resource: only escapes and the provider's case are normalised. In particular, there is no
//! Unicode normalisation, because OpenBao compares bytes: `é` as one code point and `e` with a combining accent name
//! different secrets.
//!
//! [`path`] has the rules for standalone mounts and paths. Lists and policies use a [`SecretPrefix`]. A
//! [`SecretPointer`] refers to a credential outside any mount. [`tenant`] restricts which mounts may be used.

mod characters;
mod engine;
mod grammar;
mod join;
mod kv1;
mod names;
pub mod path;
mod pointer;
mod prefix;
mod provider;
pub mod tenant;

use std::borrow::Cow;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::num::NonZeroU64;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use self::engine::{Engine, EngineUri};
pub use self::join::{append_key, append_name, join};
pub(crate) use self::kv1::{KV1_ADVICE, Kv1Uri};
pub(crate) use self::names::excerpt;
use self::names::{Context, to_path_notation};
pub use self::names::{escape, unescape};
use self::path::{Mount, SecretPath};
pub use self::pointer::{PointerTarget, SecretPointer, SecretRef};
pub use self::prefix::SecretPrefix;
pub use self::provider::Provider;
use crate::error::{Code, Error, Result};
pub(crate) use grammar::is_safe_to_show;

/// The maximum length of a URI or path in bytes. It applies to both the input and the escaped canonical form.
pub const MAX_LENGTH: usize = 2048;

/// The highest version number. OpenBao parses versions as signed 64-bit integers.
pub const MAX_VERSION: u64 = i64::MAX as u64;

/// The canonical URI of one secret, or of one key in it.
///
/// Two URIs are equal if and only if they name the same resource. They are ordered by their canonical form.
/// A wildcard or a prefix is never a `SecretUri`: see [`SecretPrefix`].
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::SecretUri;
///
/// # fn main() -> baokit_core::Result<()> {
/// let uri = SecretUri::parse("OpenBao+KV2://secret/app/%61pi?version=3#token")?;
/// assert_eq!(uri.as_str(), "openbao+kv2://secret/app/api#token?version=3");
/// assert_eq!((uri.mount().as_ref(), uri.path().as_ref()), ("secret", "app/api"));
/// assert_eq!(uri.fragment().as_deref(), Some("token"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct SecretUri {
    /// The canonical form. The `_end` fields are offsets into it.
    text: Box<str>,
    mount_end: u16,
    path_end: u16,
    /// Equal to `path_end` if there is no fragment.
    fragment_end: u16,
    provider: Provider,
    version: Option<NonZeroU64>,
}

impl SecretUri {
    /// Parses a secret URI strictly. See [`ParseOptions`] for alternatives.
    ///
    /// # Errors
    /// One of [`Code::InvalidUri`], [`Code::UriTooLong`], [`Code::IllegalSegment`],
    /// [`Code::InvalidWildcard`], [`Code::UnsupportedEngine`], [`Code::AmbiguousQuery`],
    /// [`Code::TrailingSlash`], [`Code::InvalidVersion`], [`Code::InvalidFragment`].
    pub fn parse(text: &str) -> Result<Self> {
        ParseOptions::new().parse(text)
    }

    /// Creates the URI of a whole secret from its parts.
    ///
    /// # Errors
    /// [`Code::UriTooLong`] if the result exceeds [`MAX_LENGTH`].
    pub fn new(provider: Provider, mount: &Mount, path: &SecretPath) -> Result<Self> {
        grammar::assemble(provider, mount.wire(), path.wire())
    }

    /// The canonical form.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The provider and engine.
    #[must_use]
    pub fn provider(&self) -> Provider {
        self.provider
    }

    /// The mount, as accepted by `Client::kv2`.
    ///
    /// It is the first segment, unless the tenant guard or [`ParseOptions::mounts`] lists a multi-segment mount.
    #[must_use]
    pub fn mount(&self) -> Cow<'_, str> {
        to_path_notation(self.mount_wire(), Context::Mount)
    }

    /// The path in the mount, as accepted by `Kv2::read` and similar methods.
    #[must_use]
    pub fn path(&self) -> Cow<'_, str> {
        to_path_notation(self.path_wire(), Context::Secret)
    }

    /// The unescaped key that the fragment selects, if any.
    #[must_use]
    pub fn fragment(&self) -> Option<Cow<'_, str>> {
        let start = usize::from(self.path_end) + 1;
        self.text.get(start..self.fragment_end.into()).map(unescape)
    }

    /// The pinned version, if any.
    #[must_use]
    pub fn version(&self) -> Option<NonZeroU64> {
        self.version
    }

    /// The percent-encoded mount, as sent on the wire.
    #[must_use]
    pub fn mount_wire(&self) -> &str {
        self.text.get(self.provider.prefix().len()..self.mount_end.into()).unwrap_or_default()
    }

    /// The percent-encoded path in the mount, as sent on the wire, without a leading slash.
    #[must_use]
    pub fn path_wire(&self) -> &str {
        self.text.get(usize::from(self.mount_end) + 1..self.path_end.into()).unwrap_or_default()
    }

    /// The percent-encoded mount and path, which the client uses as the key for per-secret state.
    pub(crate) fn mount_and_path(&self) -> &str {
        self.text.get(self.provider.prefix().len()..self.path_end.into()).unwrap_or_default()
    }

    /// Moves the boundary between mount and path, so that the mount is the first `length` bytes after `://`. The next
    /// byte must be a slash.
    fn with_mount_length(mut self, length: usize) -> Self {
        self.mount_end = end_of_mount(self.provider, length);
        self
    }

    /// Returns the URI without fragment and version: the latest version of the whole secret.
    #[must_use]
    pub fn whole(&self) -> Self {
        Self {
            text: self.text.get(..self.path_end.into()).unwrap_or_default().into(),
            fragment_end: self.path_end,
            version: None,
            ..*self
        }
    }

    /// Returns the URI pinned to `version`, or unpinned for `None`.
    ///
    /// # Errors
    /// [`Code::InvalidVersion`] above [`MAX_VERSION`], and [`Code::UriTooLong`] if the result exceeds [`MAX_LENGTH`].
    pub fn with_version(&self, version: Option<NonZeroU64>) -> Result<Self> {
        let mut text = self.text.get(..self.fragment_end.into()).unwrap_or_default().to_owned();
        if let Some(version) = version {
            if version.get() > MAX_VERSION {
                return Err(Error::new(Code::InvalidVersion));
            }
            text.push_str("?version=");
            text.push_str(&version.to_string());
        }
        Ok(Self { text: grammar::finish_canonical_form(text)?, version, ..*self })
    }
}

/// Options that adjust the strict rules of [`SecretUri::parse`].
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::{ParseOptions, SecretUri};
///
/// # fn main() -> baokit_core::Result<()> {
/// let legacy = ParseOptions::new().accept_legacy(true);
/// assert_eq!(legacy.parse(" openbao+kv2://secret//app ")?, SecretUri::parse("openbao+kv2://secret/app")?);
///
/// let everything = ParseOptions::new().wildcard(true).parse_prefix("openbao+kv2://secret/app/*")?;
/// assert!(everything.is_wildcard());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct ParseOptions<'a> {
    accept_legacy: bool,
    wildcard: bool,
    mount: Option<&'a str>,
    mounts: &'a [Mount],
}

impl<'a> ParseOptions<'a> {
    /// Creates the default, strict options.
    #[must_use]
    pub const fn new() -> Self {
        Self { accept_legacy: false, wildcard: false, mount: None, mounts: &[] }
    }

    /// Collapses duplicate slashes in mount and path, and trims surrounding ASCII whitespace
    /// (`SECRET_URI_ACCEPT_LEGACY`). All other rules still apply.
    #[must_use]
    pub const fn accept_legacy(mut self, accept: bool) -> Self {
        self.accept_legacy = accept;
        self
    }

    /// Allows a trailing `/*` in [`parse_prefix`](Self::parse_prefix).
    #[must_use]
    pub const fn wildcard(mut self, allow: bool) -> Self {
        self.wildcard = allow;
        self
    }

    /// Sets the known multi-segment mounts, such as `team/kv`. The longest match is the URI's mount; if none matches,
    /// the first segment is.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::uri::{ParseOptions, path::Mount};
    ///
    /// # fn main() -> baokit_core::Result<()> {
    /// let mounts = [Mount::parse("team/kv")?];
    /// let uri = ParseOptions::new().mounts(&mounts).parse("openbao+kv2://team/kv/app")?;
    /// assert_eq!((uri.mount().as_ref(), uri.path().as_ref()), ("team/kv", "app"));
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub const fn mounts(mut self, mounts: &'a [Mount]) -> Self {
        self.mounts = mounts;
        self
    }

    /// Sets a mount that was passed separately from the URI, for example as a parameter.
    ///
    /// A URI already contains its mount, so a second one is always an error: [`Code::DoubleMountSource`] if they match,
    /// otherwise [`Code::AmbiguousMount`].
    #[must_use]
    pub const fn mount(mut self, mount: Option<&'a str>) -> Self {
        self.mount = mount;
        self
    }

    /// Parses the URI of one secret.
    ///
    /// # Errors
    /// The errors of [`SecretUri::parse`] and [`mount`](Self::mount).
    pub fn parse(&self, text: &str) -> Result<SecretUri> {
        let uri = grammar::parse_secret(text, self.accept_legacy)?;
        self.reject_second_mount(strip_provider(uri.provider, &uri.text))?;
        Ok(match longest_mount_length(self.mounts, strip_provider(uri.provider, &uri.text)) {
            Some(length) => uri.with_mount_length(length),
            None => uri,
        })
    }

    /// Parses a reference to one credential: a pointer or a secret URI.
    ///
    /// # Errors
    /// The errors of [`SecretPointer::parse`] or [`ParseOptions::parse`]. A pointer has no mount, so combining it with
    /// the [`mount`](Self::mount) option fails with [`Code::AmbiguousMount`].
    pub fn parse_ref(&self, text: &str) -> Result<SecretRef> {
        match (pointer::parse_if_pointer(text), self.mount) {
            (None, _) => self.parse(text).map(SecretRef::Uri),
            (Some(pointer), None) => pointer.map(SecretRef::Pointer),
            (Some(_), Some(mount)) => {
                Err(Error::new(Code::AmbiguousMount).about(format!("mount \"{}\"", excerpt(mount))))
            }
        }
    }

    /// Parses a prefix, as used by lists, searches and policies.
    ///
    /// # Errors
    /// The errors of [`SecretPrefix::parse`] and [`mount`](Self::mount).
    pub fn parse_prefix(&self, text: &str) -> Result<SecretPrefix> {
        let prefix = grammar::parse_prefix(text, self.accept_legacy, self.wildcard)?;
        self.reject_second_mount(strip_provider(prefix.provider, &prefix.text))?;
        Ok(match longest_mount_length(self.mounts, strip_provider(prefix.provider, &prefix.text)) {
            Some(length) => prefix.with_mount_length(length),
            None => prefix,
        })
    }

    fn reject_second_mount(&self, names: &str) -> Result<()> {
        let Some(second) = self.mount else { return Ok(()) };
        let code = match Mount::parse(second) {
            Ok(second) if is_in_mount(names, &second) => Code::DoubleMountSource,
            _ => Code::AmbiguousMount,
        };
        Err(Error::new(code).about(format!("mount \"{}\"", excerpt(second))))
    }
}

/// Returns the part of a canonical URI after `://`.
fn strip_provider(provider: Provider, text: &str) -> &str {
    text.get(provider.prefix().len()..).unwrap_or_default()
}

/// Returns the length of the longest of `mounts` that `names` (a URI's mount and path) starts with. OpenBao's router
/// also picks the longest match.
fn longest_mount_length(mounts: &[Mount], names: &str) -> Option<usize> {
    mounts.iter().filter(|mount| is_in_mount(names, mount)).map(|mount| mount.wire().len()).max()
}

fn is_in_mount(names: &str, mount: &Mount) -> bool {
    names.strip_prefix(mount.wire()).is_some_and(|rest| rest.starts_with('/'))
}

/// Returns the offset in a canonical URI at which a mount of `length` bytes ends.
fn end_of_mount(provider: Provider, length: usize) -> u16 {
    u16::try_from(provider.prefix().len() + length).unwrap_or(u16::MAX)
}

impl FromStr for SecretUri {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse(text)
    }
}

impl TryFrom<&str> for SecretUri {
    type Error = Error;

    fn try_from(text: &str) -> Result<Self> {
        Self::parse(text)
    }
}

/// Implements equality, ordering, hashing, formatting and serde for a type in terms of its canonical form.
macro_rules! impl_traits_by_canonical_form {
    ($name:ident) => {
        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.as_str() == other.as_str()
            }
        }

        impl Eq for $name {}

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                self.as_str().cmp(other.as_str())
            }
        }

        impl Hash for $name {
            fn hash<H: Hasher>(&self, state: &mut H) {
                self.as_str().hash(state);
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                self.as_str()
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Self::parse(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({:?})", stringify!($name), self.as_str())
            }
        }
    };
}

impl_traits_by_canonical_form!(SecretUri);
impl_traits_by_canonical_form!(SecretPrefix);
impl_traits_by_canonical_form!(SecretPointer);
