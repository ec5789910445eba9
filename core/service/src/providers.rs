//! Providers other than OpenBao, such as `azure`, `db`, `yaml` and files. A host registers each as a [`Strategy`]. The
//! enforcer applies the same checks to them.
//!
//! A strategy's errors are shown to callers, so they must not contain secret values or credentials.

mod allowed_files;

use std::collections::BTreeMap;
use std::fmt;
use std::future::ready;
use std::sync::Arc;

use baokit_core::{Created, SecretValue};
use serde::Serialize;

pub use self::allowed_files::AllowedFiles;
pub(crate) use self::allowed_files::is_file;
pub use crate::shared::BoxFuture;

use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::shared::Shared;

/// The maximum length of a provider name, in bytes.
pub const MAX_NAME: usize = 32;

/// A value that a strategy has read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Found {
    /// The whole secret, or the key that the URI names.
    pub value: SecretValue,
    /// The secret's version, or `None` if the provider has no versions.
    pub version: Option<u64>,
}

impl Found {
    /// Creates an unversioned value.
    #[must_use]
    pub fn new(value: impl Into<SecretValue>) -> Self {
        Self { value: value.into(), version: None }
    }

    /// Sets the version.
    #[must_use]
    pub fn with_version(mut self, version: u64) -> Self {
        self.version = Some(version);
        self
    }
}

/// The versions before and after a change, if the provider has versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Changed {
    /// The previous version, or `None` for the first write.
    pub old_version: Option<u64>,
    /// The new version, or `None` if the provider has no versions.
    pub new_version: Option<u64>,
    /// What the change created, if there was no value to replace and the provider knows that.
    pub created: Option<Created>,
}

impl Changed {
    /// Creates a change from `old_version` to `new_version`.
    #[must_use]
    pub fn new(old_version: Option<u64>, new_version: Option<u64>) -> Self {
        Self { old_version, new_version, created: None }
    }

    /// Converts a change of a KVv2 secret, whose old version is 0 if there was none.
    pub(crate) fn of_kv2(old: u64, new: u64, created: Option<Created>) -> Self {
        Self { created, ..Self::new((old > 0).then_some(old), Some(new)) }
    }
}

/// The versions of a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct VersionList {
    /// The latest version, or `None` if there are no versions.
    pub current_version: Option<u64>,
    /// All versions, in ascending order.
    pub versions: Vec<VersionEntry>,
}

impl VersionList {
    /// Creates a list from `versions`, which must be in ascending order.
    #[must_use]
    pub fn new(versions: Vec<VersionEntry>) -> Self {
        Self { current_version: versions.last().map(|entry| entry.version), versions }
    }
}

/// Metadata for one version of a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct VersionEntry {
    /// The version number, starting at 1.
    pub version: u64,
    /// The creation time in RFC 3339 format (UTC), if the provider reports it.
    pub created_time: Option<String>,
    /// The deletion time, which may be in the future, or `None` if the version is neither deleted nor scheduled to be.
    pub deletion_time: Option<String>,
    /// Whether the version was permanently destroyed.
    pub destroyed: bool,
}

impl VersionEntry {
    /// Creates an entry for a live version. Set the other fields if they are known.
    #[must_use]
    pub fn new(version: u64) -> Self {
        Self { version, ..Self::default() }
    }
}

/// A page of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Listed {
    /// Names below the prefix. Folder names end in a slash.
    pub items: Vec<String>,
    /// The total number of names found.
    pub total: usize,
    /// Whether the list is complete. This is `false` if there were too many names, or some could not be listed.
    pub complete: bool,
}

impl Listed {
    /// Creates a page of a complete list of `total` names.
    #[must_use]
    pub fn new(items: Vec<String>, total: usize) -> Self {
        Self { items, total, complete: true }
    }
}

/// A provider other than OpenBao. Implement what it supports: the other methods return
/// [`Code::OperationNotSupported`] (501).
///
/// `reference` is the canonical URI without the version. `version` is the requested version in the provider's own
/// syntax, which the strategy must validate; only reads have one. Only reads, writes and rotations can have a `#key`.
/// As an exception, a `yaml://` reference may end in `?version=N`.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use std::collections::BTreeMap;
/// use std::future::ready;
///
/// use baokit::service::providers::{BoxFuture, Found, Providers, Strategy};
/// use baokit::service::{Code, Error, Result};
///
/// struct Table(BTreeMap<String, String>);
///
/// impl Strategy for Table {
///     fn read<'a>(&'a self, reference: &'a str, _version: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
///         let absent = || Error::from(baokit::Error::new(baokit::Code::SecretNotFound));
///         let found = self.0.get(reference).map(|value| Found::new(value.as_str()));
///         Box::pin(ready(found.ok_or_else(absent)))
///     }
/// }
///
/// # fn main() -> Result<()> {
/// let providers = Providers::default().with("db", std::sync::Arc::new(Table(BTreeMap::new())))?;
/// assert!(providers.find("db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301").is_some());
/// assert!(providers.find("openbao+kv2://secret/app").is_none());
/// # Ok(())
/// # }
/// ```
///
/// A call that exceeds the client's `VAULT_TIMEOUT` is cancelled. If the call could have modified the secret, the
/// request fails with `INDETERMINATE`.
///
/// Callers can only access what `TENANT_ALLOWED_MOUNTS` lists: `azure:vault` for `azure://vault/…`, and
/// `db:credentials` for `db` pointers.
pub trait Strategy: Shared {
    /// Returns a strategy specific to this tenant and caller, for example for row-level security, or `None` to use
    /// `self`. This is called before the PDP has decided.
    fn on_behalf_of(&self, _tenant_id: &str, _caller: &Caller) -> Option<Arc<dyn Strategy>> {
        None
    }

    /// Reads a secret, or the key that the reference names.
    fn read<'a>(&'a self, reference: &'a str, version: Option<&'a str>) -> BoxFuture<'a, Result<Found>>;

    /// Writes a new version.
    fn write<'a>(&'a self, _reference: &'a str, _value: SecretValue) -> BoxFuture<'a, Result<Changed>> {
        unsupported()
    }

    /// Replaces a value.
    fn rotate<'a>(&'a self, _reference: &'a str, _value: SecretValue) -> BoxFuture<'a, Result<Changed>> {
        unsupported()
    }

    /// Soft-deletes the latest version.
    fn delete<'a>(&'a self, _reference: &'a str) -> BoxFuture<'a, Result<()>> {
        unsupported()
    }

    /// Restores deleted versions.
    fn undelete<'a>(&'a self, _reference: &'a str, _versions: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        unsupported()
    }

    /// Permanently destroys versions.
    fn destroy_versions<'a>(&'a self, _reference: &'a str, _versions: &'a [u64]) -> BoxFuture<'a, Result<()>> {
        unsupported()
    }

    /// Permanently destroys all versions and the metadata.
    fn destroy<'a>(&'a self, _reference: &'a str) -> BoxFuture<'a, Result<()>> {
        unsupported()
    }

    /// Lists the versions.
    fn versions<'a>(&'a self, _reference: &'a str) -> BoxFuture<'a, Result<VersionList>> {
        unsupported()
    }

    /// Reads the secret's metadata, which is visible to callers with the `secrets.read_metadata` scope.
    fn metadata<'a>(&'a self, _reference: &'a str) -> BoxFuture<'a, Result<serde_json::Value>> {
        unsupported()
    }

    /// Lists the keys of the secret.
    fn keys<'a>(&'a self, _reference: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        unsupported()
    }

    /// Sets the owner.
    fn set_owner<'a>(&'a self, _reference: &'a str, _owner: &'a str) -> BoxFuture<'a, Result<()>> {
        unsupported()
    }

    /// Lists the names below a prefix.
    fn list<'a>(&'a self, _prefix: &'a str, _offset: usize, _limit: usize) -> BoxFuture<'a, Result<Listed>> {
        unsupported()
    }

    /// Recursively finds secrets below a prefix whose name contains the search string.
    fn search<'a>(
        &'a self,
        _prefix: &'a str,
        _text: &'a str,
        _offset: usize,
        _limit: usize,
    ) -> BoxFuture<'a, Result<Listed>> {
        unsupported()
    }

    /// Returns attributes for the PDP, such as the owner. The caller never sees them. Defaults to `None`.
    fn attributes<'a>(&'a self, _reference: &'a str) -> BoxFuture<'a, Result<Option<BTreeMap<String, String>>>> {
        Box::pin(ready(Ok(None)))
    }

    /// Returns `true` if the provider supports no change at all, so that a refusal can say so.
    #[doc(hidden)]
    fn is_read_only(&self) -> bool {
        false
    }
}

fn unsupported<'a, T: Shared + 'a>() -> BoxFuture<'a, Result<T>> {
    Box::pin(ready(Err(Error::new(Code::OperationNotSupported))))
}

/// The host's strategies, keyed by provider name.
#[derive(Clone, Default)]
pub struct Providers(BTreeMap<Box<str>, Arc<dyn Strategy>>);

impl Providers {
    /// Registers a strategy for references that start with `provider` and a colon, replacing any existing one. The name
    /// must be 1 to [`MAX_NAME`] lower-case ASCII letters and digits.
    ///
    /// # Errors
    /// [`baokit_core::Code::InvalidSetting`] if the name is invalid, or is the built-in `openbao` or `hashicorp`.
    pub fn with(mut self, provider: &str, strategy: Arc<dyn Strategy>) -> baokit_core::Result<Self> {
        let legal = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
        let invalid = |reason| baokit_core::Error::new(baokit_core::Code::InvalidSetting).because(reason);
        if !(1..=MAX_NAME).contains(&provider.len()) || !provider.bytes().all(legal) {
            let error = invalid("a provider name must be 1 to 32 lower-case letters and digits");
            return Err(error.with_advice("use the start of its URIs, such as azure or db, without an engine"));
        }
        if matches!(provider, "openbao" | "hashicorp") {
            return Err(invalid("openbao and hashicorp are built in: add a client for them"));
        }
        self.0.insert(provider.into(), strategy);
        Ok(self)
    }

    /// Returns the strategy for a canonical reference or prefix, or `None` if its provider isn't registered.
    #[must_use]
    pub fn find(&self, reference: &str) -> Option<&Arc<dyn Strategy>> {
        self.0.get(reference.split(':').next().unwrap_or_default())
    }

    /// Returns the provider names, for [`Metrics::new`](crate::audit::Metrics::new).
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(|name| &**name)
    }
}

impl fmt::Debug for Providers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}
