//! Responses that a cluster sends but a single dev server doesn't, with OpenBao's status codes and error messages.

use std::time::Duration;

use baokit_devserver::model::Response;

use super::Era;

/// Builds a JSON response.
pub(crate) fn json(status: u16, body: impl Into<Vec<u8>>) -> Response {
    let headers = vec![("Content-Type".to_owned(), "application/json".to_owned())];
    Response { status, headers, body: body.into() }
}

pub(crate) fn errors(status: u16, text: &str) -> Response {
    json(status, serde_json::json!({ "errors": [text] }).to_string())
}

/// Returns the error from a node that has no leader to forward the request to.
pub(crate) fn no_leader() -> Response {
    errors(500, "local node not active but active cluster node not found")
}

/// Returns the error from a node that lost leadership while executing the request.
pub(crate) fn lost_leadership() -> Response {
    errors(500, "1 error occurred:\n\t* node is not the leader\n\n")
}

pub(crate) fn sealed() -> Response {
    errors(503, "Vault is sealed")
}

/// Returns the 429 from a standby that is behind the request's index and wasn't asked to forward the request.
pub(crate) fn behind() -> Response {
    let mut response = json(429, r#"{"errors":[]}"#);
    response.headers.push(("Retry-After".to_owned(), "1".to_owned()));
    response
}

/// Returns the 429 for an exceeded rate limit quota. Most such responses have no `Retry-After`.
pub(crate) fn quota(path: &str, retry_after: Option<Duration>) -> Response {
    let mut response = errors(429, &format!("request path \"{path}\": rate limit quota exceeded"));
    if let Some(wait) = retry_after {
        response.headers.push(("Retry-After".to_owned(), wait.as_secs().to_string()));
    }
    response
}

/// Returns the error from a standby for a request that needs the leader's storage but can't be forwarded.
pub(crate) fn internal_error() -> Response {
    errors(500, "internal error")
}

/// Returns the 502 from a proxy that has sent the request to a dead node.
pub(crate) fn bad_gateway() -> Response {
    let headers = vec![("Content-Type".to_owned(), "text/plain".to_owned())];
    Response { status: 502, headers, body: b"Bad Gateway".to_vec() }
}

/// Returns the 503 from a proxy that can't reach any server.
pub(crate) fn unavailable(retry_after: Option<Duration>) -> Response {
    let mut headers = vec![("Content-Type".to_owned(), "text/html".to_owned())];
    if let Some(wait) = retry_after {
        headers.push(("Retry-After".to_owned(), wait.as_secs().to_string()));
    }
    Response { status: 503, headers, body: b"<html><body>503 Service Unavailable</body></html>".to_vec() }
}

/// Returns a 307 redirect to `target` on the node at `address`, with an empty body.
pub(crate) fn redirect(address: &str, target: &str) -> Response {
    let location = ("Location".to_owned(), format!("{address}{target}"));
    Response { status: 307, headers: vec![location], body: Vec::new() }
}

/// Returns the 403 from a standby that hasn't replicated the policy yet.
pub(crate) fn denied() -> Response {
    errors(403, "1 error occurred:\n\t* permission denied\n\n")
}

/// Returns the 404 from a standby that hasn't replicated the mount yet.
pub(crate) fn no_route(path: &str) -> Response {
    errors(404, &format!("no handler for route \"{path}\". route entry not found."))
}

/// Returns the `sys/health` response: 200 if the node is active, 429 if it is a standby, 503 if it is sealed. The query
/// in `target` can turn the latter two into 200.
pub(crate) fn health(sealed: bool, standby: bool, target: &str) -> Response {
    let status = if sealed && !target.contains("sealedcode=200") {
        503
    } else if standby && !target.contains("standbyok=true") {
        429
    } else {
        200
    };
    let mode = if sealed { "unknown" } else { "primary" };
    let body = serde_json::json!({
        "initialized": true, "sealed": sealed, "standby": sealed || standby, "version": "2.7.2",
        "replication_performance_mode": mode, "replication_dr_mode": "disabled",
    });
    json(status, body.to_string())
}

/// Returns the `sys/leader` response, which reports the node's own view of the leader.
pub(crate) fn leader(era: Era, is_self: bool, address: &str, index: u64) -> Response {
    let mut body = serde_json::json!({
        "ha_enabled": true, "is_self": is_self, "leader_address": address, "leader_cluster_address": "",
        "raft_applied_index": index,
    });
    if let Some(fields) = body.as_object_mut().filter(|_| era == Era::Unindexed && !is_self) {
        fields.remove("is_self");
    }
    json(200, body.to_string())
}

/// Returns the `sys/seal-status` response, which is available even while the node is sealed.
pub(crate) fn seal_status(sealed: bool) -> Response {
    let body = serde_json::json!({ "type": "shamir", "initialized": true, "sealed": sealed, "t": 1, "n": 1 });
    json(200, body.to_string())
}
