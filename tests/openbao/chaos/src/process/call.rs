//! A call and its reply, in the format that `porcupine/history.go` reads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};

use crate::cluster::MOUNT;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Op {
    Read,
    Metadata,
    List,
    /// Replaces the whole secret.
    Put,
    /// Replaces the whole secret if its newest version is the call's. The Secrets API doesn't offer it.
    Cas,
    /// Writes one key, as do `Rotate` and `Patch`.
    Write,
    Rotate,
    Patch,
    Delete,
    Undelete,
    Destroy,
}

impl Op {
    pub(crate) fn is_query(self) -> bool {
        matches!(self, Self::Read | Self::Metadata | Self::List)
    }
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Call {
    pub(crate) op: Op,
    pub(crate) folder: String,
    pub(crate) secret: String,
    /// The version to read, change or compare with. For a read or a deletion, 0 means the newest.
    pub(crate) version: u64,
    /// The key to write and its value.
    pub(crate) data: BTreeMap<String, String>,
    pub(crate) strong: bool,
}

impl Call {
    pub(crate) fn new(op: Op, folder: &str, secret: &str) -> Self {
        let (folder, secret) = (folder.to_owned(), secret.to_owned());
        Self { op, folder, secret, version: 0, data: BTreeMap::new(), strong: false }
    }

    pub(crate) fn version(self, version: u64) -> Self {
        Self { version, ..self }
    }

    /// Sets the key to write, with a value that no other call has.
    pub(crate) fn key(self, key: &str) -> Self {
        static VALUES: AtomicU64 = AtomicU64::new(1);
        Self { data: [(key.to_owned(), VALUES.fetch_add(1, Ordering::Relaxed).to_string())].into(), ..self }
    }

    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.folder, self.secret)
    }

    /// Returns the URI that the operation takes: of the folder, the secret, one version or one key.
    pub(super) fn uri(&self) -> String {
        let uri = format!("openbao+kv2://{MOUNT}/{}", self.path());
        match (self.op, self.data.keys().next()) {
            (Op::List, _) => format!("openbao+kv2://{MOUNT}/{}/", self.folder),
            (Op::Read | Op::Delete, _) if self.version > 0 => format!("{uri}?version={}", self.version),
            (Op::Write | Op::Rotate | Op::Patch, Some(key)) => format!("{uri}#{key}"),
            _ => uri,
        }
    }

    /// Returns the value for [`Call::uri`].
    pub(super) fn value(&self) -> serde_json::Value {
        match self.op {
            Op::Put | Op::Cas => self.data.clone().into_iter().collect(),
            _ => self.data.values().next().cloned().into(),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Reply {
    /// The error code, or an empty string on success.
    pub(crate) error: String,
    /// The version that was read or written.
    pub(crate) version: u64,
    pub(crate) data: BTreeMap<String, String>,
    pub(crate) names: Vec<String>,
    /// The status of each version, oldest first.
    pub(crate) statuses: Vec<Status>,
}

impl Reply {
    pub(crate) fn failed(code: &str) -> Self {
        Self { error: code.to_owned(), ..Self::default() }
    }

    pub(crate) fn wrote(version: u64) -> Self {
        Self { version, ..Self::default() }
    }

    /// Returns the reply to a read. Data that no call can have written is recorded as empty, which matches no version.
    pub(crate) fn read(version: u64, data: &serde_json::Value) -> Self {
        Self { version, data: Deserialize::deserialize(data).unwrap_or_default(), ..Self::default() }
    }

    pub(crate) fn metadata(statuses: impl IntoIterator<Item = Status>) -> Self {
        Self { statuses: statuses.into_iter().collect(), ..Self::default() }
    }

    pub(crate) fn list(names: Vec<String>) -> Self {
        Self { names, ..Self::default() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Live,
    Deleted,
    Destroyed,
}

impl Status {
    pub(crate) fn new(deletion_time: Option<&str>, is_destroyed: bool) -> Self {
        match deletion_time {
            _ if is_destroyed => Self::Destroyed,
            None | Some("") => Self::Live,
            Some(_) => Self::Deleted,
        }
    }

    /// Converts a version's metadata, from OpenBao or the Secrets API.
    pub(crate) fn from_json(version: &serde_json::Value) -> Self {
        let is_destroyed = version.get("destroyed").is_some_and(|flag| flag == true);
        Self::new(version.get("deletion_time").and_then(|time| time.as_str()), is_destroyed)
    }
}
