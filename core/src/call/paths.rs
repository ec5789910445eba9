//! Classifies the paths of raw requests by their segments, because the engine behind a path is unknown.

use std::borrow::Cow;

/// Paths at which a `GET` creates a credential. `+` matches one segment; other segments may precede or follow.
///
/// Keep `docs/limits/consistency.md` in sync.
const CREDENTIAL_PATHS: [&str; 10] = [
    "+/creds/+",
    "+/sts/+",
    "+/roleset/+/key",
    "+/roleset/+/token",
    "+/static-account/+/key",
    "+/static-account/+/token",
    "+/impersonated-account/+/token",
    "gcp/key/+",
    "gcp/token/+",
    "identity/oidc/token/+",
];

/// The endpoint segments that appear between a KVv2 mount and a secret's path.
const KV2_ENDPOINTS: [&str; 4] = ["data", "metadata", "detailed-metadata", "subkeys"];

/// Built-in mounts. Their paths contain user-chosen names, which could match [`CREDENTIAL_PATHS`] by accident.
const SYSTEM_MOUNTS: [&str; 3] = ["sys/", "auth/", "cubbyhole/"];

/// Endpoints below `sys/` that read or change only the node that executes the request. Each includes its subpaths.
const NODE_LOCAL_ENDPOINTS: [&str; 15] = [
    "config/state",
    "health",
    "host-info",
    "in-flight-req",
    "init",
    "leader",
    "loggers",
    "metrics",
    "monitor",
    "pprof",
    "seal",
    "seal-status",
    "storage/raft/bootstrap",
    "storage/raft/join",
    "unseal",
];

/// What OpenTelemetry's conventions put in place of a credential in a URL.
pub(crate) const REDACTED: &str = "REDACTED";

/// The endpoints whose path may end with a token.
const TOKEN_ENDPOINTS: [&str; 4] = ["lookup", "renew", "revoke", "revoke-orphan"];

/// Redacts the token in a path such as `auth/token/lookup/TOKEN`, with everything that follows it. It is public for the
/// hosts' logs, and isn't part of the stable API.
#[must_use]
pub fn redact_path(path: &str) -> Cow<'_, str> {
    let token = path.split_once("auth/token/").and_then(|(_, rest)| rest.split_once('/'));
    let token = token.filter(|(endpoint, token)| TOKEN_ENDPOINTS.contains(endpoint) && !token.is_empty());
    match token.and_then(|(_, token)| path.strip_suffix(token)) {
        Some(start) => [start, REDACTED].concat().into(),
        None => path.into(),
    }
}

/// Returns `true` if a request to `path` reads or changes only the node that executes it.
pub(crate) fn is_node_local(path: &str) -> bool {
    let Some(path) = path.strip_prefix("sys/") else { return false };
    let mut rests = NODE_LOCAL_ENDPOINTS.iter().filter_map(|endpoint| path.strip_prefix(endpoint));
    rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns `true` if a `GET` of `path` creates a credential.
pub(super) fn creates_credential(path: &str) -> bool {
    // An OIDC callback consumes its single-use authorization code.
    if path.starts_with("auth/") && path.ends_with("/oidc/callback") {
        return true;
    }
    if SYSTEM_MOUNTS.iter().any(|mount| path.starts_with(mount)) || is_kv2(path) {
        return false;
    }
    let segments: Vec<_> = path.split('/').collect();
    CREDENTIAL_PATHS.iter().any(|pattern| {
        let pattern: Vec<_> = pattern.split('/').collect();
        let matches = |window: &[&str]| pattern.iter().zip(window).all(|(want, have)| *want == "+" || want == have);
        segments.windows(pattern.len()).any(matches)
    })
}

/// Returns `true` if `path` issues a certificate. Generating its key can take seconds.
pub(super) fn issues_certificate(path: &str) -> bool {
    path.rsplit('/').nth(1) == Some("issue")
}

/// Returns `true` if `path` has a KVv2 endpoint between a mount and a secret's path.
fn is_kv2(path: &str) -> bool {
    let folders = path.rsplit_once('/').map_or("", |(folders, _)| folders);
    folders.split('/').skip(1).any(|segment| KV2_ENDPOINTS.contains(&segment))
}

/// Returns the mount and path of the KVv2 secret that `target` appears to address.
pub(crate) fn secret_path(target: &str) -> Option<String> {
    let path = target.split_once('?').map_or(target, |(path, _)| path).strip_prefix("/v1/")?;
    let mut end = 0;
    for part in path.split('/') {
        // The first segment is always part of the mount.
        if end > 0 && ["data", "metadata", "subkeys", "delete", "undelete", "destroy"].contains(&part) {
            return Some([path.get(..end)?, path.get(end + part.len()..)?].concat());
        }
        end += part.len() + 1;
    }
    None
}
