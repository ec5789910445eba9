//! Secret URIs: one canonical text for each resource.
//!
//! ```text
//! provider[+engine]://mount/path#fragment?version=N
//! openbao+kv2://secret/app/api#token?version=3
//! ```
//!
//! There is no authority: the first segment is the mount, unless the tenant guard allows a mount of several segments.
//! The fragment names one key of the secret, the version pins one version of it. What [`SecretUri`] accepts:
//!
//! - Provider and engine in any case: `openbao+kv2`, `hashicorp+kv2`, `yaml`. Mount, path and
//!   fragment are case-sensitive. `openbao kv2://` means `openbao+kv2://`: a form decoder has
//!   turned the `+` into a space.
//! - Names of all characters that OpenBao takes. `%XX` is decoded exactly once and must spell UTF-8. What means
//!   something else in a URI is escaped inside a name: `%20` for a space, `%25` for a percent sign, `%2A` for `*`,
//!   `%5C` for a backslash, `%3F` and `%23` for `?` and `#`. A name is not empty, `.` or `..`, and no escape may spell
//!   a slash or a dot.
//! - A fragment may hold slashes, and its pieces keep the rules of names. It ends at a `?`; a
//!   literal `?` or `#` is written `%3F` or `%23`.
//! - The one query key is `version`, a decimal number from 1 to [`MAX_VERSION`] without sign or leading zeros. It may
//!   follow the fragment or, as in RFC 3986, precede it.
//! - At most [`MAX_LENGTH`] bytes, in the input and in the canonical text.
//!
//! Canonical text is ASCII, and canonicalising it changes nothing. Two inputs have one canonical
//! text exactly when they name the same resource: nothing is normalised beyond the escapes and the
//! provider's case. In particular there is no Unicode normalisation, since OpenBao compares bytes:
//! `é` as one code point and `e` with a combining accent name two different secrets.
//!
//! [`path`] has the rules for mounts and paths that are given on their own. A list or a policy names a
//! [`SecretPrefix`]. A [`SecretPointer`] is a credential outside any mount. [`tenant`] decides which mounts may be
//! used.

mod characters;
mod grammar;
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

pub(crate) use self::names::excerpt;
use self::names::{Place, in_path_notation};
pub use self::names::{escape, unescape};
use self::path::{Mount, SecretPath};
pub use self::pointer::{PointerTarget, SecretPointer, SecretRef};
pub use self::prefix::SecretPrefix;
pub use self::provider::Provider;
use crate::error::{Code, Error, Result};

/// Longest URI or path, in bytes: of the input, and of the canonical text with its escapes.
pub const MAX_LENGTH: usize = 2048;

/// Greatest version: OpenBao reads versions as signed 64-bit integers.
pub const MAX_VERSION: u64 = i64::MAX as u64;

/// The canonical URI of one secret, or of one key in it.
///
/// Two URIs are equal exactly when they name the same resource; they are ordered by their text.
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
    /// The canonical text; everything below is an offset into it.
    text: Box<str>,
    mount_end: u16,
    path_end: u16,
    /// Equal to `path_end` where there is no fragment.
    fragment_end: u16,
    provider: Provider,
    version: Option<NonZeroU64>,
}

impl SecretUri {
    /// Parses a URI of one secret by the strict rules; for others see [`ParseOptions`].
    ///
    /// # Errors
    /// One of [`Code::InvalidUri`], [`Code::UriTooLong`], [`Code::IllegalSegment`],
    /// [`Code::InvalidWildcard`], [`Code::UnsupportedEngine`], [`Code::AmbiguousQuery`],
    /// [`Code::TrailingSlash`], [`Code::InvalidVersion`], [`Code::InvalidFragment`].
    pub fn parse(text: &str) -> Result<Self> {
        ParseOptions::new().parse(text)
    }

    /// The URI of a whole secret below a mount.
    ///
    /// # Errors
    /// [`Code::UriTooLong`] where the three together exceed [`MAX_LENGTH`].
    pub fn new(provider: Provider, mount: &Mount, path: &SecretPath) -> Result<Self> {
        grammar::assemble(provider, mount.wire(), path.wire())
    }

    /// The canonical text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Provider and engine.
    #[must_use]
    pub fn provider(&self) -> Provider {
        self.provider
    }

    /// The mount, as [`Client::kv2_read`](crate::Client::kv2_read) and its like take it.
    ///
    /// It is the first segment, unless the tenant guard or [`ParseOptions::mounts`] knows a mount of several segments.
    #[must_use]
    pub fn mount(&self) -> Cow<'_, str> {
        in_path_notation(self.mount_wire(), Place::Mount)
    }

    /// The path below the mount, as [`Client::kv2_read`](crate::Client::kv2_read) and its like take it.
    #[must_use]
    pub fn path(&self) -> Cow<'_, str> {
        in_path_notation(self.path_wire(), Place::Secret)
    }

    /// The key inside the secret, as it stands in the secret's data, if one is named.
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

    /// The mount as it goes onto the wire, percent-encoded.
    #[must_use]
    pub fn mount_wire(&self) -> &str {
        self.text.get(self.provider.prefix().len()..self.mount_end.into()).unwrap_or_default()
    }

    /// The path below the mount as it goes onto the wire, percent-encoded, without a leading slash.
    #[must_use]
    pub fn path_wire(&self) -> &str {
        self.text.get(usize::from(self.mount_end) + 1..self.path_end.into()).unwrap_or_default()
    }

    /// Mount and path as on the wire: the key under which a client remembers a secret.
    pub(crate) fn key(&self) -> &str {
        self.text.get(self.provider.prefix().len()..self.path_end.into()).unwrap_or_default()
    }

    /// The same URI with a mount of so many bytes. A slash must follow them.
    fn with_mount(mut self, length: usize) -> Self {
        self.mount_end = end_of_mount(self.provider, length);
        self
    }

    /// The URI of the whole secret in its latest version: without fragment and version.
    #[must_use]
    pub fn whole(&self) -> Self {
        Self {
            text: self.text.get(..self.path_end.into()).unwrap_or_default().into(),
            fragment_end: self.path_end,
            version: None,
            ..*self
        }
    }

    /// The same URI, pinned to this version, or to none.
    ///
    /// # Errors
    /// [`Code::InvalidVersion`] above [`MAX_VERSION`], [`Code::UriTooLong`] where the version makes
    /// the URI exceed [`MAX_LENGTH`].
    pub fn with_version(&self, version: Option<NonZeroU64>) -> Result<Self> {
        let mut text = self.text.get(..self.fragment_end.into()).unwrap_or_default().to_owned();
        if let Some(version) = version {
            if version.get() > MAX_VERSION {
                return Err(Error::new(Code::InvalidVersion));
            }
            text.push_str("?version=");
            text.push_str(&version.to_string());
        }
        Ok(Self { text: grammar::finish(text)?, version, ..*self })
    }
}

/// Options for parsing a URI by other rules than the strict ones of [`SecretUri::parse`].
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
    /// The strict rules.
    #[must_use]
    pub const fn new() -> Self {
        Self { accept_legacy: false, wildcard: false, mount: None, mounts: &[] }
    }

    /// Collapses duplicate slashes in mount and path, and trims ASCII white space around the
    /// whole (`SECRET_URI_ACCEPT_LEGACY`). Nothing else is forgiven.
    #[must_use]
    pub const fn accept_legacy(mut self, accept: bool) -> Self {
        self.accept_legacy = accept;
        self
    }

    /// Lets [`parse_prefix`](Self::parse_prefix) take a terminal `/*`.
    #[must_use]
    pub const fn wildcard(mut self, allow: bool) -> Self {
        self.wildcard = allow;
        self
    }

    /// Mounts of several segments, such as `team/kv`, that the URI may begin with. The longest one that fits is its mount,
    /// else its first name.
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

    /// A mount that was given beside the URI, as a parameter for instance.
    ///
    /// A URI contains its mount, so a second one is always an error: [`Code::DoubleMountSource`] if they agree, else
    /// [`Code::AmbiguousMount`].
    #[must_use]
    pub const fn mount(mut self, mount: Option<&'a str>) -> Self {
        self.mount = mount;
        self
    }

    /// Parses the URI of one secret.
    ///
    /// # Errors
    /// Those of [`SecretUri::parse`], and those of [`mount`](Self::mount).
    pub fn parse(&self, text: &str) -> Result<SecretUri> {
        let uri = grammar::parse_secret(text, self.accept_legacy)?;
        self.refuse_second_mount(after_provider(uri.provider, &uri.text))?;
        Ok(match longest_mount(self.mounts, after_provider(uri.provider, &uri.text)) {
            Some(length) => uri.with_mount(length),
            None => uri,
        })
    }

    /// Parses a pointer or a secret URI: either names one credential.
    ///
    /// # Errors
    /// Those of [`SecretPointer::parse`] or of [`ParseOptions::parse`]; a pointer has no mount, so that one given
    /// beside it is [`Code::AmbiguousMount`].
    pub fn parse_ref(&self, text: &str) -> Result<SecretRef> {
        match (pointer::parse_if_pointer(text), self.mount) {
            (None, _) => self.parse(text).map(SecretRef::Uri),
            (Some(pointer), None) => pointer.map(SecretRef::Pointer),
            (Some(_), Some(mount)) => {
                Err(Error::new(Code::AmbiguousMount).about(format!("mount \"{}\"", excerpt(mount))))
            }
        }
    }

    /// Parses a prefix: what a list, a search or a policy names.
    ///
    /// # Errors
    /// Those of [`SecretPrefix::parse`], and those of [`mount`](Self::mount).
    pub fn parse_prefix(&self, text: &str) -> Result<SecretPrefix> {
        let prefix = grammar::parse_prefix(text, self.accept_legacy, self.wildcard)?;
        self.refuse_second_mount(after_provider(prefix.provider, &prefix.text))?;
        Ok(match longest_mount(self.mounts, after_provider(prefix.provider, &prefix.text)) {
            Some(length) => prefix.with_mount(length),
            None => prefix,
        })
    }

    fn refuse_second_mount(&self, names: &str) -> Result<()> {
        let Some(second) = self.mount else { return Ok(()) };
        let code = match Mount::parse(second) {
            Ok(second) if is_below(names, &second) => Code::DoubleMountSource,
            _ => Code::AmbiguousMount,
        };
        Err(Error::new(code).about(format!("mount \"{}\"", excerpt(second))))
    }
}

/// What follows the provider in canonical text.
fn after_provider(provider: Provider, text: &str) -> &str {
    text.get(provider.prefix().len()..).unwrap_or_default()
}

/// The length of the longest of these mounts that contains the path. OpenBao's router chooses the same one.
fn longest_mount(mounts: &[Mount], names: &str) -> Option<usize> {
    mounts.iter().filter(|mount| is_below(names, mount)).map(|mount| mount.wire().len()).max()
}

fn is_below(names: &str, mount: &Mount) -> bool {
    names.strip_prefix(mount.wire()).is_some_and(|rest| rest.starts_with('/'))
}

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

/// Implements equality, order, hash, printing and serde for a type by its canonical text.
macro_rules! by_canonical_text {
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

by_canonical_text!(SecretUri);
by_canonical_text!(SecretPrefix);
by_canonical_text!(SecretPointer);
