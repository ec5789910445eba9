//! The effect of a committed request, derived from the request and its response. Effects form the
//! authoritative log that the checker compares client results against.

use baokit_devserver::model::{Request, Response};
use serde_json::Value;

/// The start of the path that creates a database user.
pub(crate) const CREDENTIALS: &str = "/v1/database/creds/";

/// The phase of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Begun,
    Finished,
    Abandoned,
    /// It has ended, but its version may exist or may still be written.
    Unclear,
}

/// The fields of a rotation record that the checker needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// The operation ID.
    pub(crate) id: String,
    /// The latest version when the rotation started.
    pub(crate) base: u64,
    pub(crate) phase: Phase,
}

impl Record {
    /// Parses the record from the body of a metadata update.
    pub(crate) fn in_body(body: &Value) -> Option<Self> {
        let text = body.pointer("/custom_metadata/baokit_rotation")?.as_str()?;
        let record: Value = serde_json::from_str(text).ok()?;
        let phase = match record.get("phase")?.as_str()? {
            "begun" => Phase::Begun,
            "finished" => Phase::Finished,
            "unclear" => Phase::Unclear,
            _ => Phase::Abandoned,
        };
        Some(Self { id: record.get("op")?.as_str()?.to_owned(), base: record.get("base")?.as_u64()?, phase })
    }
}

/// A change to the cluster's state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Effect {
    /// The initial state.
    Setup,
    Wrote {
        key: String,
        version: u64,
        value: Value,
    },
    /// The newest version was deleted.
    DeletedLatest {
        key: String,
    },
    Deleted {
        key: String,
        versions: Vec<u64>,
    },
    Undeleted {
        key: String,
        versions: Vec<u64>,
    },
    Destroyed {
        key: String,
        versions: Vec<u64>,
    },
    /// The key was deleted with all its versions and metadata.
    Gone {
        key: String,
    },
    /// The key's metadata was updated, optionally with a new version limit or rotation record.
    Metadata {
        key: String,
        max_versions: Option<u64>,
        record: Option<Record>,
    },
    /// The state was rolled back to the first `length` log entries.
    Restored {
        length: usize,
    },
    LoggedIn {
        token: String,
    },
    /// A database user was created, with a lease whose parent is `token`.
    Leased {
        id: String,
        user: String,
        token: String,
    },
    /// A change that secret reads can't observe, such as to tokens, wrapping or settings.
    Other,
}

impl Effect {
    /// Returns the effect of a successful request.
    pub(crate) fn of(request: &Request, response: &Response) -> Self {
        let path = request.target.split_once('?').map_or(request.target.as_str(), |(path, _)| path);
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let response_body = || serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
        let versions = || at(&body, "/versions").as_array().map(|all| all.iter().filter_map(Value::as_u64).collect());
        let delete = request.method == "DELETE";
        if path.starts_with("/v1/auth/") && path.ends_with("/login") {
            let token = at(&response_body(), "/auth/client_token").as_str().unwrap_or_default().to_owned();
            return Self::LoggedIn { token };
        }
        if path.starts_with(CREDENTIALS) {
            let response = response_body();
            let [id, user] =
                ["/lease_id", "/data/username"].map(|field| at(&response, field).as_str().unwrap_or_default());
            let token = request.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("x-vault-token"));
            let token = token.map(|(_, token)| token.clone()).unwrap_or_default();
            return Self::Leased { id: id.to_owned(), user: user.to_owned(), token };
        }
        let wrapped = request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("x-vault-wrap-ttl"));
        let Some((part, key)) = path.strip_prefix("/v1/secret/").and_then(|rest| rest.split_once('/')) else {
            return Self::Other;
        };
        let key = key.to_owned();
        match part {
            _ if wrapped => Self::Other,
            "data" if delete => Self::DeletedLatest { key },
            "data" => {
                let version = at(&response_body(), "/data/version").as_u64().unwrap_or_default();
                Self::Wrote { key, version, value: body.get("data").cloned().unwrap_or_default() }
            }
            "delete" => Self::Deleted { key, versions: versions().unwrap_or_default() },
            "undelete" => Self::Undeleted { key, versions: versions().unwrap_or_default() },
            "destroy" => Self::Destroyed { key, versions: versions().unwrap_or_default() },
            "metadata" if delete => Self::Gone { key },
            "metadata" => Self::Metadata {
                key,
                max_versions: at(&body, "/max_versions").as_u64(),
                record: Record::in_body(&body),
            },
            _ => Self::Other,
        }
    }

    /// Returns the affected key, if any.
    pub(crate) fn key(&self) -> Option<&str> {
        match self {
            Self::Wrote { key, .. }
            | Self::DeletedLatest { key }
            | Self::Deleted { key, .. }
            | Self::Undeleted { key, .. }
            | Self::Destroyed { key, .. }
            | Self::Gone { key }
            | Self::Metadata { key, .. } => Some(key),
            Self::Setup | Self::Restored { .. } | Self::LoggedIn { .. } | Self::Leased { .. } | Self::Other => None,
        }
    }
}

/// Returns the value at `pointer`, or null if there is none.
fn at<'a>(document: &'a Value, pointer: &str) -> &'a Value {
    document.pointer(pointer).unwrap_or(&Value::Null)
}
