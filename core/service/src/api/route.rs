//! The route table, which drives both request dispatch and the OpenAPI document.

use crate::engines::{DECRYPT, ENCRYPT, ISSUE, LEASE, RENEW_LEASE, REVOKE_LEASE, SIGN, VERIFY};
use crate::operation::{EngineOperation, Operation, Window};
use crate::purpose::Purpose;

/// An endpoint. Its required purposes are derived from `action`.
pub(crate) struct Route {
    /// The `operationId` of the OpenAPI document.
    pub name: &'static str,
    pub method: &'static str,
    pub path: &'static str,
    pub action: Action,
    /// The allowed query parameters.
    pub query: &'static [&'static str],
    pub summary: &'static str,
}

/// The handler for an endpoint.
pub(crate) enum Action {
    /// An endpoint that needs no authentication.
    Open(Open),
    /// An endpoint that is subject to all access checks.
    Guarded(Guarded),
}

pub(crate) enum Open {
    Health,
    Ready,
    Metrics,
    Description,
}

pub(crate) enum Guarded {
    /// An operation whose target and arguments are in the query.
    Query(Operation),
    /// A mutation, identified by its bulk `op` name. Its arguments are in the body.
    Change(&'static str, Purpose),
    /// An operation on a non-KV engine.
    Engine(&'static EngineOperation),
    /// Several mutations in one request.
    Bulk,
    Copy,
    Move,
    /// A live stream of audit events.
    Events,
    /// Recent audit events.
    Audit,
}

const URI: &[&str] = &["uri", "mount"];
const ANY: Window = Window { offset: 0, limit: 0 };

pub(crate) static ROUTES: [Route; 31] = {
    use Guarded::{Audit, Bulk, Change, Copy, Engine, Events, Move, Query};
    [
        get("execute", "/api/secrets", Query(Operation::Read), URI, "Reads a yaml:// secret, except in production"),
        post(
            "write",
            "/api/secrets",
            Change("set", Purpose::Write),
            "Writes a new version; the first one also stores created_by, created_at, owner and owner_issuer in custom_metadata",
        ),
        route(
            "DELETE",
            "delete",
            "/api/secrets",
            Query(Operation::Delete),
            &["uri", "mount", "destroy"],
            "Deletes the latest version, or the one in the URI; destroy=true permanently removes all versions and metadata",
        ),
        get(
            "value",
            "/api/secrets/value",
            Query(Operation::Read),
            &["uri", "mount", "version", "minVersion", "strong"],
            "Reads a secret, or the one key that the URI names",
        ),
        post(
            "patch",
            "/api/secrets/patch",
            Change("patch", Purpose::Write),
            "Merges a value into the latest version (RFC 7396): null removes a key, and objects merge recursively",
        ),
        post(
            "rotate",
            "/api/secrets/rotate",
            Change("rotate", Purpose::Rotate),
            "Inserts a value, or replaces one of the same shape; fails with 409 CAS_CONFLICT on a concurrent change",
        ),
        get(
            "detail",
            "/api/secrets/metadata/detail",
            Query(Operation::Metadata),
            URI,
            "Returns the versions, settings and custom_metadata of a secret",
        ),
        get("versions", "/api/secrets/versions", Query(Operation::Versions), URI, "Lists the versions of a secret"),
        get(
            "list",
            "/api/secrets/metadata",
            Query(Operation::List(ANY)),
            &["prefix", "mount", "after", "offset", "limit"],
            "Lists the names below a prefix",
        ),
        get("keys", "/api/secrets/keys", Query(Operation::Keys), URI, "Lists the keys of a secret, without values"),
        get(
            "search",
            "/api/secrets/search",
            Query(Operation::Search(String::new(), ANY)),
            &["q", "prefix", "mount", "offset", "limit"],
            "Finds secrets below a prefix whose path or owner contains a string",
        ),
        post("undelete", "/api/secrets/undelete", Change("undelete", Purpose::Undelete), "Restores deleted versions"),
        post(
            "destroy",
            "/api/secrets/destroy-versions",
            Change("destroy", Purpose::DestroyVersions),
            "Permanently destroys versions",
        ),
        post(
            "owner",
            "/api/secrets/metadata/owner",
            Change("owner", Purpose::OwnerUpdate),
            "Sets the owner of a secret",
        ),
        post("bulk", "/api/secrets/bulk", Bulk, "Applies several changes in order"),
        post("copy", "/api/secrets/copy", Copy, "Copies a secret"),
        post(
            "move",
            "/api/secrets/move",
            Move,
            "Copies a secret with its owner and other metadata, then deletes the copied version of the source",
        ),
        post(
            "lease",
            "/api/secrets/lease",
            Engine(&LEASE),
            "Generates credentials for a role: a database user that expires with its lease",
        ),
        post("renew_lease", "/api/secrets/lease/renew", Engine(&RENEW_LEASE), "Renews a lease"),
        post("revoke_lease", "/api/secrets/lease/revoke", Engine(&REVOKE_LEASE), "Revokes a lease and its credentials"),
        post("encrypt", "/api/secrets/encrypt", Engine(&ENCRYPT), "Encrypts with a key that never leaves OpenBao"),
        post("decrypt", "/api/secrets/decrypt", Engine(&DECRYPT), "Decrypts with a key"),
        post("sign", "/api/secrets/sign", Engine(&SIGN), "Signs with a key"),
        post("verify", "/api/secrets/verify", Engine(&VERIFY), "Verifies a signature"),
        post("issue", "/api/secrets/issue", Engine(&ISSUE), "Issues a certificate with a new private key"),
        get("events", "/api/secrets/events", Events, &[], "Streams audit events as they happen"),
        get(
            "audit",
            "/api/secrets/audit",
            Audit,
            &["filter", "offset", "limit"],
            "Returns the latest audit events, if ENVIRONMENT is dev or test",
        ),
        open("health", "/healthz", Open::Health, "Returns 200 while the service is running"),
        open(
            "ready",
            "/readyz",
            Open::Ready,
            "Returns 200 if this instance can serve requests; does not check the issuer or the PDP",
        ),
        open("metrics", "/metrics", Open::Metrics, "Returns metrics in the Prometheus text format"),
        open("description", "/openapi.json", Open::Description, "Describes the API in OpenAPI 3.1"),
    ]
};

/// Defines an unauthenticated endpoint.
const fn open(name: &'static str, path: &'static str, open: Open, summary: &'static str) -> Route {
    Route { name, method: "GET", path, action: Action::Open(open), query: &[], summary }
}

const fn get(
    name: &'static str,
    path: &'static str,
    guarded: Guarded,
    query: &'static [&'static str],
    summary: &'static str,
) -> Route {
    route("GET", name, path, guarded, query, summary)
}

const fn post(name: &'static str, path: &'static str, guarded: Guarded, summary: &'static str) -> Route {
    route("POST", name, path, guarded, &[], summary)
}

const fn route(
    method: &'static str,
    name: &'static str,
    path: &'static str,
    guarded: Guarded,
    query: &'static [&'static str],
    summary: &'static str,
) -> Route {
    Route { name, method, path, action: Action::Guarded(guarded), query, summary }
}

impl Guarded {
    /// Returns the sets of purposes that the endpoint can require; a request needs every purpose in one set. The set
    /// for a bulk request is empty, since its purposes depend on its operations.
    pub fn purposes(&self) -> Vec<Vec<Purpose>> {
        match self {
            Self::Query(Operation::Delete) => vec![vec![Purpose::Delete], vec![Purpose::DestroyVersions]],
            Self::Query(operation) => vec![vec![operation.purpose()]],
            Self::Change(_, purpose) => vec![vec![*purpose]],
            Self::Engine(operation) => vec![vec![operation.purpose]],
            Self::Bulk => vec![Vec::new()],
            Self::Copy => vec![vec![Purpose::Read, Purpose::Write]],
            Self::Move => vec![vec![Purpose::Read, Purpose::Delete, Purpose::Write]],
            Self::Events | Self::Audit => vec![vec![Purpose::ReadMetadata]],
        }
    }

    /// Returns the purpose to audit for a malformed request. Bulk requests use `Write`.
    pub fn purpose(&self) -> Purpose {
        self.purposes().first().and_then(|set| set.last()).copied().unwrap_or(Purpose::Write)
    }
}

/// Finds the route, or else returns the methods allowed for `path` (empty if it is unknown). `HEAD` is routed as
/// `GET`, and the host must drop the body.
pub(crate) fn find(method: &str, path: &str) -> Result<&'static Route, Vec<&'static str>> {
    let method = if method == "HEAD" { "GET" } else { method };
    let matching = || ROUTES.iter().filter(|route| route.path == path);
    let allowed = |route: &Route| if route.method == "GET" { "GET, HEAD" } else { route.method };
    matching().find(|route| route.method == method).ok_or_else(|| matching().map(allowed).collect())
}
