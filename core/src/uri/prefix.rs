//! URI prefixes, used by lists, searches and policies.

use std::borrow::Cow;
use std::str::FromStr;

use super::names::{Context, to_path_notation};
use super::{ParseOptions, Provider, end_of_mount};
use crate::error::{Error, Result};

/// A folder in a mount. Its canonical form ends in one slash or in `/*`.
///
/// It is a separate type so that it can't be passed to an operation on a single secret. `…/app/` is the folder `app`.
/// `…/app/*`, which requires [`ParseOptions::wildcard`], is everything below it at any depth. A prefix has no fragment
/// or version.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::SecretPrefix;
///
/// # fn main() -> baokit_core::Result<()> {
/// let folder = SecretPrefix::parse("openbao+kv2://secret/app")?;
/// assert_eq!(folder.as_str(), "openbao+kv2://secret/app/");
/// assert_eq!(SecretPrefix::parse("openbao+kv2://secret/")?.path_wire(), "");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct SecretPrefix {
    pub(super) text: Box<str>,
    pub(super) mount_end: u16,
    /// The offset in `text` at which the path ends, before the trailing slash. Equal to `mount_end` if the path is
    /// empty.
    pub(super) path_end: u16,
    pub(super) provider: Provider,
    pub(super) wildcard: bool,
}

impl SecretPrefix {
    /// Parses a prefix. A trailing slash is optional, and a wildcard isn't allowed.
    ///
    /// # Errors
    /// The errors of [`SecretUri::parse`](super::SecretUri::parse), except for the trailing slash, and
    /// [`FragmentNotAllowed`](crate::Code::FragmentNotAllowed) or
    /// [`VersionNotAllowed`](crate::Code::VersionNotAllowed).
    pub fn parse(text: &str) -> Result<Self> {
        ParseOptions::new().parse_prefix(text)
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

    /// Returns `true` if the prefix ends in `/*`.
    #[must_use]
    pub fn is_wildcard(&self) -> bool {
        self.wildcard
    }

    /// The mount, in the form that `Client::kv2` accepts. See
    /// [`SecretUri::mount`](super::SecretUri::mount).
    #[must_use]
    pub fn mount(&self) -> Cow<'_, str> {
        to_path_notation(self.mount_wire(), Context::Mount)
    }

    /// The path in the mount, in the form that `Kv2::list` accepts. It has no
    /// trailing slash, and is empty at the mount's root.
    #[must_use]
    pub fn path(&self) -> Cow<'_, str> {
        to_path_notation(self.path_wire(), Context::Secret)
    }

    /// Moves the boundary between mount and path, so that the mount is the first `length` bytes after `://`. The next
    /// byte must be a slash.
    pub(super) fn with_mount_length(mut self, length: usize) -> Self {
        self.mount_end = end_of_mount(self.provider, length);
        self
    }

    /// The percent-encoded mount, as sent on the wire.
    #[must_use]
    pub fn mount_wire(&self) -> &str {
        self.text.get(self.provider.prefix().len()..self.mount_end.into()).unwrap_or_default()
    }

    /// The percent-encoded path, as sent on the wire, without leading or trailing slashes. Empty at the mount's root.
    #[must_use]
    pub fn path_wire(&self) -> &str {
        self.text.get(usize::from(self.mount_end) + 1..self.path_end.into()).unwrap_or_default()
    }

    /// Returns the policy path that allows detailed lists below this prefix. It is public for the `baokit` command, and
    /// isn't part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn detailed_metadata_rule(&self) -> String {
        let slash = if self.path_wire().is_empty() { "" } else { "/" };
        format!("{}/detailed-metadata/{}{slash}*", self.mount(), self.path())
    }
}

impl FromStr for SecretPrefix {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse(text)
    }
}
