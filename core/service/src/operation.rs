//! Operations on a resource, and their outcomes, as plain data.

use std::fmt;

use baokit_core::SecretValue;
use serde_json::Value;

use crate::audit::{Kind, KvVersion};
pub use crate::engines::EngineOperation;
use crate::error::Error;
use crate::providers::{Changed, Found, Listed, VersionList};
use crate::purpose::Purpose;

/// An operation that a caller requests.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Operation {
    /// Reads the whole secret, or the one key that the URI names.
    Read,
    /// Reads with consistency requirements, so that one process sees another's write.
    ReadAtLeast {
        /// The minimum acceptable version.
        version: u64,
        /// Whether to read from the leader.
        strong: bool,
    },
    /// Writes a new version. If the URI names a key, the other keys are preserved.
    Write {
        /// The whole secret, or the value of the URI's key.
        value: SecretValue,
        /// The version that must be the newest (check-and-set). 0 means never written.
        cas: Option<u64>,
    },
    /// Merges a value into the newest version, or into the key that the URI names (RFC 7396).
    Patch {
        /// The value to merge.
        changes: SecretValue,
        /// The version that must be the newest.
        cas: Option<u64>,
    },
    /// Writes a new version, but fails if the secret is modified concurrently.
    Rotate {
        /// The whole secret, or the value of the URI's key.
        value: SecretValue,
        /// With `None`, a missing value is inserted, and an existing one must keep its shape. With `true`, it must also
        /// exist. `false` checks neither. Only KVv2 secrets are checked.
        must_exist: Option<bool>,
        /// Whether an existing value may become null.
        allows_null: bool,
    },
    /// Deletes the newest version, or the one that the URI names.
    Delete,
    /// Destroys the secret, with all versions and the metadata.
    DestroyAll,
    /// Restores deleted versions.
    Undelete(Vec<u64>),
    /// Destroys these versions.
    Destroy(Vec<u64>),
    /// Lists the versions of the secret.
    Versions,
    /// Reads versions, settings and `custom_metadata`.
    Metadata,
    /// Lists the keys of the newest version, without their values.
    Keys,
    /// Sets the owner of the secret.
    SetOwner(String),
    /// Lists the names below a prefix.
    List(Window),
    /// Lists the names below a prefix that sort after the given name. Fetches only that page, without a total count.
    ListAfter(String, Window),
    /// Finds secrets below a prefix whose path or owner contains the given string.
    Search(String, Window),
    /// Calls a non-KV secrets engine with the given request fields.
    Engine(&'static EngineOperation, SecretValue),
}

/// Pagination parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// The number of items to skip.
    pub offset: usize,
    /// The maximum number of items to return, up to [`Window::MOST`].
    pub limit: usize,
}

impl Window {
    /// The maximum page size.
    pub const MOST: usize = 1000;
}

impl Default for Window {
    fn default() -> Self {
        Self { offset: 0, limit: 100 }
    }
}

impl Operation {
    const fn name_and_purpose(&self) -> (&'static str, Purpose) {
        match self {
            Self::Read | Self::ReadAtLeast { .. } => ("read", Purpose::Execute),
            Self::Write { .. } => ("write", Purpose::Write),
            Self::Patch { .. } => ("patch", Purpose::Write),
            Self::Rotate { .. } => ("rotate", Purpose::Rotate),
            Self::Delete => ("delete", Purpose::Delete),
            Self::DestroyAll => ("destroy_all", Purpose::DestroyVersions),
            Self::Undelete(_) => ("undelete", Purpose::Undelete),
            Self::Destroy(_) => ("destroy", Purpose::DestroyVersions),
            Self::Versions => ("versions", Purpose::ReadMetadata),
            Self::Metadata => ("metadata", Purpose::ReadMetadata),
            Self::Keys => ("keys", Purpose::ReadMetadata),
            Self::SetOwner(_) => ("set_owner", Purpose::OwnerUpdate),
            Self::List(_) | Self::ListAfter(..) => ("list", Purpose::ReadMetadata),
            Self::Search(..) => ("search", Purpose::ReadMetadata),
            Self::Engine(operation, _) => (operation.name, operation.purpose),
        }
    }

    /// Returns the purpose, which is sent to the PDP as the action.
    #[must_use]
    pub fn purpose(&self) -> Purpose {
        self.name_and_purpose().1
    }

    /// Returns the name used in metrics.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name_and_purpose().0
    }

    /// Returns the kind of audit event recorded on success.
    pub(crate) fn event(&self) -> Kind {
        if matches!(self, Self::DestroyAll) { Kind::Destroyed } else { Kind::of(self.purpose()) }
    }

    /// Returns the pagination parameters of a list or search, which target a prefix, or `None` for other operations.
    #[must_use]
    pub fn window(&self) -> Option<Window> {
        match self {
            Self::List(window) | Self::ListAfter(_, window) | Self::Search(_, window) => Some(*window),
            _ => None,
        }
    }

    /// Returns the value that the operation stores in place of the old one.
    pub(crate) fn value(&self) -> Option<&SecretValue> {
        match self {
            Self::Write { value, .. } | Self::Rotate { value, .. } => Some(value),
            _ => None,
        }
    }

    /// Returns the value that the operation would store in a missing secret, if it can create one.
    pub(crate) fn first_value(&self) -> Option<&SecretValue> {
        let needs_secret =
            matches!(self, Self::Write { cas: Some(1..), .. } | Self::Rotate { must_exist: Some(true), .. });
        self.value().filter(|_| !needs_secret)
    }

    /// Returns the versions that the operation explicitly targets.
    pub(crate) fn versions(&self) -> Option<KvVersion> {
        match self {
            Self::Undelete(versions) | Self::Destroy(versions) => Some(KvVersion::Several(versions.clone())),
            _ => None,
        }
    }
}

/// The outcome of an operation.
#[derive(Clone)]
#[non_exhaustive]
pub enum Outcome {
    /// The value and its version.
    Value(Found),
    /// A new version was written.
    Changed(Changed),
    /// The operation succeeded and has no result.
    Done,
    /// There was nothing to delete, restore or destroy.
    Unchanged,
    /// The secret's versions.
    Versions(VersionList),
    /// The metadata of the secret, as a JSON object.
    Metadata(Value),
    /// A page of a list.
    Items(Listed),
    /// A page that starts after a name. `total` counts only this page, and `complete` is `true` on the last page.
    Page(Listed),
    /// The response object from a non-KV secrets engine.
    Answer(SecretValue),
}

impl Outcome {
    /// Maps a unit result to [`Outcome::Done`].
    pub(crate) fn done<E: Into<Error>>(result: Result<(), E>) -> Result<Self, Error> {
        result.map(|()| Self::Done).map_err(Into::into)
    }
}

impl fmt::Debug for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Value(_) => "Value([redacted])",
            Self::Changed(_) => "Changed",
            Self::Done => "Done",
            Self::Unchanged => "Unchanged",
            Self::Versions(_) => "Versions",
            Self::Metadata(_) => "Metadata",
            Self::Items(_) => "Items",
            Self::Page(_) => "Page",
            Self::Answer(_) => "Answer([redacted])",
        })
    }
}
