//! A sans-IO model of the server: it takes a request and the current time and returns a response.
//!
//! The model is deterministic. Time is an argument and IDs are derived from a seed, so the same requests
//! at the same times produce the same bytes. Clones are independent, which lets a simulator replicate the
//! state or explore alternative outcomes.
//!
//! ```
//! use baokit_devserver::model::{Model, Request};
//! use std::time::Duration;
//!
//! let mut model = Model::new(7, "root");
//! let at = Duration::from_secs(1_800_000_000);
//! let write = Request::new("POST", "/v1/secret/data/app")
//!     .token("root")
//!     .body(r#"{"data":{"user":"ada"},"options":{"cas":0}}"#);
//! assert_eq!(model.handle(at, &write).status, 200);
//! assert_eq!(model.handle(at, &write).status, 400, "cas=0 succeeds only once");
//! ```

mod approle;
mod approle_login;
mod dispatch;
mod fields;
mod hcl;
mod ids;
mod kv1;
mod kv2;
mod kv2_list;
mod kv2_metadata;
mod leases;
mod mounts;
mod policies;
mod policy;
mod renewal;
mod response;
mod sys;
mod text;
mod token;
mod ttl;
mod wire;
mod wrapping;

use fields::Fields;
use ids::Ids;
use response::Body;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The OpenBao version that the model reports.
pub const VERSION: &str = "2.7.2";

/// A raw HTTP request.
#[derive(Clone)]
pub struct Request {
    /// The HTTP method.
    pub method: String,
    /// The path and query, exactly as sent.
    pub target: String,
    /// The headers, as name-value pairs.
    pub headers: Vec<(String, String)>,
    /// The request body.
    pub body: Vec<u8>,
}

impl Request {
    /// Creates a request with no headers or body.
    pub fn new(method: impl Into<String>, target: impl Into<String>) -> Request {
        Request { method: method.into(), target: target.into(), headers: Vec::new(), body: Vec::new() }
    }

    /// Adds an `X-Vault-Token` header.
    pub fn token(self, token: &str) -> Request {
        self.header("X-Vault-Token", token)
    }

    /// Adds a header.
    pub fn header(mut self, name: &str, value: &str) -> Request {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the body.
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Request {
        self.body = body.into();
        self
    }

    /// Returns a header's value. `name` is case-insensitive.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, v)| v.as_str())
    }
}

/// Omits the headers and body, which may contain secrets.
impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Request({} {})", self.method, self.target)
    }
}

/// A raw HTTP response.
#[derive(Clone)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, as name-value pairs, without transport headers such as `Content-Length` and `Date`.
    pub headers: Vec<(String, String)>,
    /// The response body.
    pub body: Vec<u8>,
}

impl Response {
    /// Returns the body as a string.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

/// Omits the body, which may contain secrets.
impl std::fmt::Debug for Response {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Response({}, {} bytes)", self.status, self.body.len())
    }
}

/// The operation that a request performs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Op {
    Write,
    #[default]
    Read,
    List,
    Scan,
    Delete,
    Patch,
    Head,
}

impl Op {
    /// Returns the capability that the operation requires. For a write to a new path, `authorize` uses `create`.
    fn capability(self) -> &'static str {
        match self {
            Op::Write => "update",
            Op::Read => "read",
            Op::List => "list",
            Op::Scan => "scan",
            Op::Delete => "delete",
            Op::Patch => "patch",
            Op::Head => "",
        }
    }
}

/// A parsed request, as passed to the backends.
#[derive(Default)]
pub(crate) struct Call {
    op: Op,
    /// The path without the `/v1/` prefix.
    path: String,
    fields: Fields,
    token: Option<String>,
    now: Duration,
    /// The AppRole or database mount and role named in the path.
    mount: String,
    role: String,
    /// The response wrapping TTL in seconds, or 0 for no wrapping.
    wrap: i64,
    /// The endpoint's request parameters and path parameters, used to generate warnings.
    known: Option<Vec<&'static str>>,
    captured: Vec<&'static str>,
}

/// The server's state. Clones share data copy-on-write.
#[derive(Clone)]
pub struct Model {
    ids: Ids,
    cluster_id: String,
    cluster_name: String,
    started: Option<Duration>,
    initialized: bool,
    sealed: bool,
    max_entry: Option<usize>,
    mounts: BTreeMap<String, mounts::Mount>,
    policies: Arc<BTreeMap<String, policies::Policy>>,
    tokens: BTreeMap<String, Arc<token::Token>>,
    cubbyholes: BTreeMap<String, kv1::Store>,
    wrapped: BTreeMap<String, Arc<Body>>,
    leases: Arc<BTreeMap<String, leases::Lease>>,
}

impl std::fmt::Debug for Model {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Model")
            .field("sealed", &self.sealed)
            .field("mounts", &self.mounts.keys())
            .finish_non_exhaustive()
    }
}

impl Model {
    /// Creates a server like `bao server -dev`: unsealed, with a KVv2 mount at `secret/` and a root
    /// token. All IDs are derived from `seed`.
    pub fn new(seed: u64, root_token: &str) -> Model {
        let mut ids = Ids::new(seed);
        let mut model = Model {
            cluster_id: ids.uuid(),
            cluster_name: format!("vault-cluster-{}", ids.mount("").trim_start_matches('_')),
            mounts: mounts::initial(&mut ids),
            policies: Arc::new(policies::initial()),
            tokens: BTreeMap::new(),
            cubbyholes: BTreeMap::new(),
            wrapped: BTreeMap::new(),
            leases: Arc::default(),
            started: None,
            initialized: true,
            sealed: false,
            max_entry: None,
            ids,
        };
        let root = token::Token::new(root_token.to_owned(), model.ids.letters(24), Duration::ZERO, 0);
        let root = token::Token { policies: vec!["root".into()], ..root };
        model.tokens.insert(root_token.to_owned(), Arc::new(root));
        model
    }

    /// Handles a request. `now` is the time since the Unix epoch and must not decrease between calls.
    pub fn handle(&mut self, now: Duration, request: &Request) -> Response {
        self.start_at(now);
        wire::handle(self, now, request)
    }

    /// On the first request, sets the start time and the timestamps of the initial tokens and policies.
    fn start_at(&mut self, now: Duration) {
        if self.started.is_none() {
            self.started = Some(now);
            for token in self.tokens.values_mut() {
                Arc::make_mut(token).created = now;
            }
            for policy in Arc::make_mut(&mut self.policies).values_mut() {
                policy.modified = now;
            }
        }
    }

    /// Seals the server. Until [`Model::unseal`], all but the status, init and seal endpoints return 503.
    pub fn seal(&mut self) {
        self.sealed = true;
    }

    /// Unseals the server, preserving its data. Does nothing if the server is uninitialised.
    pub fn unseal(&mut self) {
        if self.initialized {
            self.sealed = false;
        }
    }

    /// Returns `true` if the server is sealed.
    pub fn is_sealed(&self) -> bool {
        self.sealed
    }

    /// Puts the server in the uninitialised state, in which it is sealed and can't be unsealed.
    pub fn uninitialize(&mut self) {
        self.initialized = false;
        self.sealed = true;
    }

    /// Sets the maximum size of a stored value, in bytes. Raft storage allows 1 MiB. By default, as in
    /// `bao server -dev`, only the request body limit applies.
    pub fn limit_entry(&mut self, bytes: Option<usize>) {
        self.max_entry = bytes;
    }

    /// Reseeds the ID generator. Call this when restoring an earlier clone, such as a snapshot. Otherwise new
    /// tokens would reuse the IDs of tokens issued after the clone was taken.
    pub fn reseed(&mut self, seed: u64) {
        self.ids = Ids::new(seed);
    }

    /// Revokes a token and its children, as if another client had revoked it.
    pub fn revoke(&mut self, token: &str) {
        self.revoke_tree(token);
    }
}
