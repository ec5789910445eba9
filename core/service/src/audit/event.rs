//! The audit event type, which records the caller, the request, the decision and the outcome.

use serde::Serialize;
use serde_json::Value;

use crate::names::named_enum;
use crate::purpose::Purpose;

/// The maximum length of a string field, in bytes. Longer values are truncated and end in `…`.
pub const MAX_TEXT: usize = 256;
/// The maximum number of versions listed in an event.
pub const MAX_VERSIONS: usize = 100;

named_enum! {
    /// The event type, which is also the name of the server-sent event.
    Kind {
        /// A value, metadata or names were read, or an application was authorised for `purpose`.
        Permit = "SECRET_PERMIT",
        /// The request was denied and had no effect.
        Deny = "SECRET_DENY",
        /// A new version was written.
        Written = "SECRET_WRITTEN",
        /// A value was replaced. `kv_version` has the old and the new version.
        Rotated = "SECRET_ROTATED",
        /// A version was soft-deleted.
        VersionDeleted = "SECRET_VERSION_DELETED",
        /// Deleted versions were restored.
        VersionsUndeleted = "SECRET_VERSIONS_UNDELETED",
        /// Versions were permanently destroyed.
        VersionsDestroyed = "SECRET_VERSIONS_DESTROYED",
        /// All versions and the metadata were permanently destroyed.
        Destroyed = "SECRET_DESTROYED",
        /// The owner was set.
        OwnerChanged = "SECRET_OWNER_CHANGED",
        /// The operation or its authorisation failed. `code` gives the cause, and `effect` the decision.
        Error = "SECRET_ERROR",
        /// There was nothing to delete, restore or destroy. `purpose` and `kv_version` describe the request.
        Unchanged = "SECRET_UNCHANGED",
    }
}

impl Kind {
    /// Returns the event type for a successful operation with `purpose`. Destroying a whole secret uses
    /// [`Kind::Destroyed`] instead.
    #[must_use]
    pub const fn of(purpose: Purpose) -> Self {
        match purpose {
            Purpose::Write => Self::Written,
            Purpose::Rotate => Self::Rotated,
            Purpose::Delete => Self::VersionDeleted,
            Purpose::Undelete => Self::VersionsUndeleted,
            Purpose::DestroyVersions => Self::VersionsDestroyed,
            Purpose::OwnerUpdate => Self::OwnerChanged,
            _ => Self::Permit,
        }
    }
}

named_enum! {
    /// The access decision.
    Effect {
        /// The operation was permitted. It may have failed afterwards.
        Permit = "permit",
        /// The operation was denied.
        Deny = "deny",
        /// No decision was reached, for example because the PDP was unreachable. The operation did not run.
        Error = "error",
    }
}

/// The versions that an event refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum KvVersion {
    /// A single version, serialised as a number.
    One(u64),
    /// Up to [`MAX_VERSIONS`] versions, serialised as a list.
    Several(Vec<u64>),
    /// A version and its replacement, serialised as an object.
    Replaced {
        /// The previous version, or null for the first write.
        old: Option<u64>,
        /// The new version.
        new: u64,
    },
}

/// An audit event. It serialises to a JSON object with the same field names, omitting fields that are `None`.
///
/// It never contains a secret value, a token or a URI. Before an event reaches a sink, its strings are truncated to
/// [`MAX_TEXT`] bytes, and control characters and line breaks are replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Event {
    /// The event type.
    pub event: Kind,
    /// The timestamp, in RFC 3339 format (UTC) with milliseconds.
    pub ts: String,
    /// The tenant: `TENANT_ID`.
    pub tenant_id: String,
    /// The caller's tenants, comma-separated, if it was denied and `tenant_id` isn't among them. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller_tenant: Option<String>,
    /// The subject of the access token, or `anonymous`.
    pub subject: String,
    /// `true` if the issuer signed the token, but the sender may not be its subject. Otherwise absent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub subject_unproven: bool,
    /// The issuer of the access token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The client that the access token was issued to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The purpose of the operation.
    pub purpose: Purpose,
    /// The decision: `permit`, `deny`, or `error` if there was none.
    pub effect: Effect,
    /// A keyed hash of the canonical URI. Absent if the URI was invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_ref: Option<String>,
    /// Identifies the `TENANT_SALT` used for the hash.
    pub salt_id: String,
    /// The PDP's decision ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decision_id: Option<String>,
    /// The version of the PDP's policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy_version: Option<String>,
    /// The version that was read or changed: a number, a list, or an object with `old` and `new`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kv_version: Option<KvVersion>,
    /// The error code of a denial or failure, such as `SECRET_AUTHZ_FAILED`, or `CANCELLED` if the caller disconnected and nothing changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<&'static str>,
    /// The ID of the calling system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system_id: Option<String>,
    /// The workflow run ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workflow_run_id: Option<String>,
    /// The workflow node ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
    /// The request ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correlation_id: Option<String>,
    /// The trace ID (W3C Trace Context).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// The thumbprint of the caller's DPoP key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cnf_jkt: Option<String>,
    /// The thumbprint of the caller's client certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtls_thumbprint: Option<String>,
    /// The access token's ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_jti: Option<String>,
    /// How many operations the event represents: 1, or `AUDIT_SAMPLE_CACHE_HIT_N` if a stored permit was used.
    pub sampled: u32,
    /// Like `resource_ref`, but of the URI without key and version, so it is the same for all events of a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<String>,
    /// How many versions the request named, if `kv_version` lists only the first 100. Otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kv_version_count: Option<usize>,
    /// A random ID of the enforcer that recorded the event. It differs between workers, and after a restart.
    pub source_id: String,
    /// The number of the event within its source. It starts at 1, and a gap means that an event was lost.
    pub sequence: u64,
}

impl Event {
    /// Truncates and sanitises all strings, so that a caller can't fill the disk or forge log lines.
    pub(super) fn bounded(mut self) -> Self {
        let always = [&mut self.ts, &mut self.tenant_id, &mut self.subject, &mut self.salt_id];
        let known = [
            &mut self.caller_tenant,
            &mut self.issuer,
            &mut self.client_id,
            &mut self.resource_ref,
            &mut self.decision_id,
            &mut self.policy_version,
            &mut self.system_id,
            &mut self.workflow_run_id,
            &mut self.node_id,
            &mut self.correlation_id,
            &mut self.trace_id,
            &mut self.cnf_jkt,
            &mut self.mtls_thumbprint,
            &mut self.token_jti,
            &mut self.secret_ref,
        ];
        always.into_iter().chain(known.into_iter().flatten()).for_each(bound);
        if let Some(KvVersion::Several(versions)) = &mut self.kv_version {
            if versions.len() > MAX_VERSIONS {
                self.kv_version_count = Some(versions.len());
            }
            versions.truncate(MAX_VERSIONS);
            // `truncate` alone would keep the full allocation.
            versions.shrink_to_fit();
        }
        self
    }

    /// Returns `true` if any string field other than `ts`, `salt_id` and `source_id` contains `text`.
    pub(super) fn mentions(&self, text: &str) -> bool {
        let Ok(Value::Object(fields)) = serde_json::to_value(self) else { return false };
        let mut strings = fields.iter().filter(|(name, _)| !matches!(name.as_str(), "ts" | "salt_id" | "source_id"));
        strings.any(|(_, value)| value.as_str().is_some_and(|field| field.contains(text)))
    }
}

const ELLIPSIS: char = '…';

fn bound(text: &mut String) {
    if text.len() <= MAX_TEXT && !text.chars().any(is_unsafe) {
        return;
    }
    let clean: String = text.chars().map(|c| if is_unsafe(c) { char::REPLACEMENT_CHARACTER } else { c }).collect();
    *text = clean;
    if text.len() > MAX_TEXT {
        text.truncate(text.floor_char_boundary(MAX_TEXT - ELLIPSIS.len_utf8()));
        text.push(ELLIPSIS);
        text.shrink_to_fit();
    }
}

/// Matches control characters, Unicode line separators and bidirectional overrides.
fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
