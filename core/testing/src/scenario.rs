//! The test host. It runs on virtual time, uses a closure as its server, and records all requests.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Waker};
use std::time::Duration;

use baokit_core::config::{Credential, Settings, SettingsBuilder};
use baokit_core::http::{Failure, FailureKind, Method, Request, Response, Transfer};
use baokit_core::uri::Provider;
use baokit_core::{Client, Host, Notice, Now};
use baokit_devserver::model::{self, Model};
use secrecy::SecretString;
use serde_json::json as value;
use zeroize::Zeroizing;

use crate::time::Clock;

/// A snapshot of a new OpenBao 2.7.2 node. Downloads return it, unless the reply has its own non-JSON body.
pub const SNAPSHOT: &[u8] = include_bytes!("../raft.snap");

/// One second.
pub const SECOND: Duration = Duration::from_secs(1);
/// The initial wall-clock time, since the Unix epoch. It equals [`EPOCH`].
pub const START: Duration = Duration::from_secs(1_767_225_600);
/// The client's token. Like the other canaries, it must never appear in a log, error or metric.
pub const CANARY_TOKEN: &str = "hvs.canary-token";
/// The secret ID of [`World::app_role`].
pub const CANARY_SECRET_ID: &str = "canary-secret-id";
/// The value of the `token` key in the response that [`secret`] returns.
pub const CANARY_VALUE: &str = "canary-value";
/// The prefix of wrapping tokens.
pub const CANARY_WRAP: &str = "canary-wrap";

/// A request as received by the server.
#[derive(Clone, Debug, PartialEq)]
pub struct Seen {
    /// When the request was sent, measured from the start of the test.
    pub at: Duration,
    /// The HTTP method.
    pub method: Method,
    /// The node's address.
    pub node: String,
    /// The path and query string.
    pub target: String,
    /// The token, if any.
    pub token: Option<String>,
    /// All headers, including the token header.
    pub headers: Vec<(&'static str, String)>,
    /// The body, which may be empty.
    pub body: String,
    /// Whether the connection should be closed after the response.
    pub closes: bool,
    /// The time allowed for opening a connection.
    pub connect_timeout: Duration,
}

impl Seen {
    /// The node's number, starting at 1.
    pub fn node_index(&self) -> usize {
        self.node.rsplit(':').next().unwrap().parse().unwrap()
    }

    /// Returns `true` if the request asks for response wrapping.
    pub fn is_wrapped(&self) -> bool {
        self.header("x-vault-wrap-ttl").is_some()
    }

    /// Returns `true` for either of the probes with which a strong read finds the leader.
    pub fn is_probe(&self) -> bool {
        self.target == "/v1/sys/wrapping/wrap"
            || (self.is_wrapped() && self.target.contains("/sys/internal/ui/mounts/"))
    }

    /// Returns the value of the header `name`, which must be in lower case, if the request has it.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }
}

/// How the server handles a request.
pub enum Reply {
    /// Returns this response.
    Response(Response),
    /// Returns a 404 for a deleted version. As in OpenBao, it is wrapped on request.
    Gone(Response),
    /// Fails without a response.
    Fail(FailureKind),
    /// Never responds.
    Never,
}

/// A JSON response.
pub fn json(status: u16, body: impl Into<String>) -> Reply {
    raw(status, "application/json", body.into().into_bytes())
}

/// A response with the content type `kind`.
pub fn raw(status: u16, kind: &str, body: Vec<u8>) -> Reply {
    Reply::Response(Response::new(status, Zeroizing::new(body)).header("Content-Type", kind.as_bytes()))
}

/// A redirect to `location`.
pub fn redirect(location: &str) -> Reply {
    Reply::Response(Response::new(307, Zeroizing::new(Vec::new())).header("Location", location.as_bytes()))
}

/// Adds an `X-Vault-Index` header to `reply`.
pub fn at_index(reply: Reply, cluster: &str, value: u64) -> Reply {
    use base64ct::{Base64, Encoding};
    let index = Base64::encode_string(format!(r#"{{"cluster":"{cluster}","value":"{value}"}}"#).as_bytes());
    match reply {
        Reply::Response(response) => Reply::Response(response.header("X-Vault-Index", index.as_bytes())),
        Reply::Gone(response) => Reply::Gone(response.header("X-Vault-Index", index.as_bytes())),
        reply => reply,
    }
}

/// Adds a `Retry-After` header to `reply`.
pub fn retry_after(reply: Reply, seconds: &str) -> Reply {
    match reply {
        Reply::Response(response) => Reply::Response(response.header("Retry-After", seconds.as_bytes())),
        reply => reply,
    }
}

/// Returns a read response for `version` of a secret whose only key, `token`, holds [`CANARY_VALUE`].
pub fn secret(version: u64) -> Reply {
    holding(version, CANARY_VALUE, EPOCH)
}

/// The default creation time of versions.
pub const EPOCH: &str = "2026-01-01T00:00:00Z";

/// Returns a read response for `version` of a secret with the given `token` value and creation time.
pub fn holding(version: u64, token: &str, created: &str) -> Reply {
    json(
        200,
        format!(
            r#"{{"data":{{"data":{{"token":"{token}"}},"metadata":{{"created_time":"{created}","custom_metadata":null,"deletion_time":"","destroyed":false,"version":{version}}}}}}}"#
        ),
    )
}

/// Returns a read response for a version that is scheduled for deletion at `deletion_time`.
pub fn ending(version: u64, deletion_time: &str) -> Reply {
    let metadata = value!({"created_time": EPOCH, "deletion_time": deletion_time, "version": version});
    json(200, value!({"data": {"data": {"token": CANARY_VALUE}, "metadata": metadata}}).to_string())
}

/// Returns the 404 response for a deleted version.
pub fn gone(version: u64) -> Reply {
    let body = format!(
        r#"{{"data":{{"data":null,"metadata":{{"created_time":"{EPOCH}","custom_metadata":null,"deletion_time":"2026-02-01T00:00:00Z","destroyed":false,"version":{version}}}}}}}"#
    );
    let Reply::Response(response) = json(404, body) else { panic!("json() returns a response") };
    Reply::Gone(response)
}

/// The response of `sys/health`. `mode` is `primary` if standbys serve reads, and otherwise `disabled`.
pub fn health(standby: bool, mode: &str) -> Reply {
    let status = value!({
        "initialized": true, "sealed": false, "standby": standby, "replication_performance_mode": mode,
        "version": "2.7.2", "server_time_utc": START.as_secs(),
    });
    json(200, status.to_string())
}

/// The leader's response to `sys/leader`.
pub fn leader_status() -> Reply {
    json(200, r#"{"ha_enabled":true,"is_self":true,"leader_address":"https://leader"}"#)
}

/// A standby's response to `sys/leader`.
pub fn standby_status() -> Reply {
    json(200, r#"{"ha_enabled":true,"leader_address":"https://leader"}"#)
}

/// The response for a missing secret.
pub fn nothing() -> Reply {
    json(404, r#"{"errors":[]}"#)
}

/// The 403 response for a token that lacks a capability.
pub fn permission_denied() -> Reply {
    errors(403, "1 error occurred:\n\t* permission denied\n\n")
}

/// The response to a write that created `version`.
pub fn written(version: u64) -> Reply {
    json(
        200,
        format!(
            r#"{{"data":{{"created_time":"2026-01-01T00:00:00Z","custom_metadata":null,"deletion_time":"","destroyed":false,"version":{version}}}}}"#
        ),
    )
}

/// The body of a response that is wrapped in `token`.
pub fn wrap_info(token: &str) -> String {
    format!(
        r#"{{"wrap_info":{{"token":"{token}","accessor":"a","ttl":60,"creation_time":"2026-01-01T00:00:00Z","creation_path":"secret/data/app"}}}}"#
    )
}

/// An error response with the message `text`.
pub fn errors(status: u16, text: &str) -> Reply {
    json(status, format!(r#"{{"errors":[{}]}}"#, serde_json::Value::from(text)))
}

/// A login response with a token that ends in `number` and a TTL of `lease` seconds.
pub fn logged_in(number: usize, lease: u64) -> Reply {
    json(
        200,
        format!(r#"{{"auth":{{"client_token":"{CANARY_TOKEN}-{number}","lease_duration":{lease},"renewable":true}}}}"#),
    )
}

/// OpenBao's message for a check-and-set mismatch.
pub const MISMATCH: &str = "check-and-set parameter did not match the current version";

/// Passes the request to the dev server's model and returns its response.
pub fn modelled(model: &mut Model, seen: &Seen) -> Reply {
    let mut request = model::Request::new(seen.method.as_str(), seen.target.clone()).body(seen.body.clone());
    for (name, value) in &seen.headers {
        request = request.header(name, value);
    }
    let reply = model.handle(START + seen.at, &request);
    let response = Response::new(reply.status, Zeroizing::new(reply.body));
    let with = |response: Response, (name, value): &(String, String)| response.header(name, value.as_bytes());
    Reply::Response(reply.headers.iter().fold(response, with))
}

type Server = Box<dyn FnMut(&Seen) -> (Duration, Reply)>;

struct Inner {
    clock: Clock,
    /// The time that `clock` has missed.
    paused_for: Cell<Duration>,
    /// How far the client's wall clock is ahead of the server's.
    clock_error: Cell<Duration>,
    seen: RefCell<Vec<Seen>>,
    notices: RefCell<Vec<String>>,
    in_flight: Cell<usize>,
    most_in_flight: Cell<usize>,
    random: Cell<u64>,
    has_randomness: Cell<bool>,
    forwards_mount_lookups: Cell<bool>,
    forwards_health_checks: Cell<bool>,
    wakes_across_tasks: Cell<bool>,
    closes_connections: Cell<bool>,
    is_page: Cell<bool>,
    files: RefCell<BTreeMap<String, String>>,
    loads: Cell<usize>,
    server: RefCell<Server>,
    /// Responds to `sys/leader` instead of `server`.
    status: Cell<Option<fn() -> Reply>>,
}

/// A simulated host: a virtual clock, a server, and a log of all requests.
#[derive(Clone)]
pub struct World(Rc<Inner>);

impl World {
    /// Creates a world whose server responds after 1 ms.
    pub fn new(mut server: impl FnMut(&Seen) -> Reply + 'static) -> Self {
        Self::slow(move |seen| (Duration::from_millis(1), server(seen)))
    }

    /// Creates a world whose server supports response wrapping. Like OpenBao, it doesn't wrap errors or plain 404s. A
    /// node is the leader if `server` returns 200 for its leader probe.
    pub fn wrapping(mut server: impl FnMut(&Seen) -> Reply + 'static) -> Self {
        let (mut wrapped, mut tokens) = (Vec::<(String, Reply)>::new(), 0);
        Self::new(move |seen| {
            if seen.target == "/v1/sys/wrapping/unwrap" {
                let position = wrapped.iter().position(|(token, _)| Some(token) == seen.token.as_ref());
                return match position {
                    Some(position) => wrapped.remove(position).1,
                    None => errors(400, "wrapping token is not valid or does not exist"),
                };
            }
            let reply = server(seen);
            if seen.is_probe() {
                return match reply {
                    Reply::Response(response) if response.status() == 200 => json(200, wrap_info("wrap-nothing")),
                    refused => refused,
                };
            }
            let is_wrapped = seen.header("x-vault-wrap-ttl").is_some()
                && match &reply {
                    Reply::Response(response) => response.status() == 200,
                    reply => matches!(reply, Reply::Gone(_)),
                };
            if !is_wrapped {
                return reply;
            }
            tokens += 1;
            let token = format!("{CANARY_WRAP}-{tokens}");
            wrapped.push((token.clone(), reply));
            json(200, wrap_info(&token))
        })
    }

    /// Creates a world whose server chooses the latency of each response.
    pub fn slow(server: impl FnMut(&Seen) -> (Duration, Reply) + 'static) -> Self {
        Self::on(&Clock::default(), server)
    }

    pub(crate) fn on(clock: &Clock, server: impl FnMut(&Seen) -> (Duration, Reply) + 'static) -> Self {
        Self(Rc::new(Inner {
            clock: clock.clone(),
            paused_for: Cell::default(),
            clock_error: Cell::default(),
            seen: RefCell::default(),
            notices: RefCell::default(),
            in_flight: Cell::default(),
            most_in_flight: Cell::default(),
            random: Cell::new(1),
            has_randomness: Cell::new(true),
            forwards_mount_lookups: Cell::new(false),
            forwards_health_checks: Cell::new(false),
            wakes_across_tasks: Cell::new(true),
            closes_connections: Cell::new(false),
            is_page: Cell::new(false),
            files: RefCell::default(),
            loads: Cell::default(),
            server: RefCell::new(Box::new(server)),
            status: Cell::default(),
        }))
    }

    /// Creates a world that behaves like an isolate-per-request runtime; see [`Host::wakes_across_tasks`].
    pub fn of_isolated_tasks(server: impl FnMut(&Seen) -> Reply + 'static) -> Self {
        let world = Self::new(server);
        world.isolate_tasks();
        world
    }

    /// Stops tasks from waking each other.
    pub fn isolate_tasks(&self) {
        self.0.wakes_across_tasks.set(false);
    }

    /// Creates a world whose host closes connections on request.
    pub fn of_closing_connections(server: impl FnMut(&Seen) -> Reply + 'static) -> Self {
        let world = Self::new(server);
        world.0.closes_connections.set(true);
        world
    }

    /// Sends requests as a cross-origin web page would.
    pub fn from_a_page(self) -> Self {
        self.0.is_page.set(true);
        self
    }

    /// Makes the random number generator fail.
    pub fn without_randomness(self) -> Self {
        self.0.has_randomness.set(false);
        self
    }

    /// Passes mount lookups to the server. By default the host answers them instantly, reporting every mount as KVv2.
    pub fn with_mounts(self) -> Self {
        self.0.forwards_mount_lookups.set(true);
        self
    }

    /// Passes the client's search for the leader and its index to the server. By default the host responds instantly, as a server
    /// without standbys.
    pub fn with_health(self) -> Self {
        self.0.forwards_health_checks.set(true);
        self
    }

    /// Responds to `sys/leader` with `reply`, without recording these queries or passing them to the server.
    pub fn with_status(self, reply: fn() -> Reply) -> Self {
        self.0.status.set(Some(reply));
        self
    }

    /// The clock, for tests that run their own executor.
    pub fn clock(&self) -> &Clock {
        &self.0.clock
    }

    /// Stores an in-memory file that the client can load from `path`.
    pub fn put_file(&self, path: &str, text: &str) {
        self.0.files.borrow_mut().insert(path.to_owned(), text.to_owned());
    }

    /// Returns how many times the client has tried to load a file.
    pub fn loads(&self) -> usize {
        self.0.loads.get()
    }

    /// Returns settings with a token that is never looked up, so that a test sees only its own requests.
    pub fn settings(nodes: usize) -> SettingsBuilder {
        Self::app_role(nodes).credential(Credential::token(CANARY_TOKEN)).renewal_threshold(Duration::ZERO)
    }

    /// Returns settings with an AppRole login.
    pub fn app_role(nodes: usize) -> SettingsBuilder {
        Settings::builder(Provider::OpenBao)
            .urls((1..=nodes).map(|i| format!("http://127.0.0.1:{i}")))
            .credential(Credential::app_role("role", CANARY_SECRET_ID).unwrap())
            .allowed_mounts(["secret"])
    }

    /// Returns this world and a client that is configured with `nodes` nodes and the default test token.
    pub fn and_client(self, nodes: usize) -> (Self, Client<Self>) {
        let client = self.client(Self::settings(nodes));
        (self, client)
    }

    /// Creates a client in this world.
    pub fn client(&self, settings: SettingsBuilder) -> Client<Self> {
        Client::new(self.clone(), settings.build().unwrap())
    }

    /// The virtual time since the start.
    pub fn elapsed(&self) -> Duration {
        self.0.clock.now() + self.0.paused_for.get()
    }

    /// All requests, in order.
    pub fn seen(&self) -> Vec<Seen> {
        self.0.seen.borrow().clone()
    }

    /// Clears the request log.
    pub fn forget(&self) {
        self.0.seen.borrow_mut().clear();
    }

    /// The paths and queries of all requests.
    pub fn targets(&self) -> Vec<String> {
        self.seen().into_iter().map(|seen| seen.target).collect()
    }

    /// The peak number of concurrent requests.
    pub fn most_in_flight(&self) -> usize {
        self.0.most_in_flight.get()
    }

    /// The node number of each request, in order.
    pub fn node_indexes(&self) -> Vec<usize> {
        self.seen().iter().map(Seen::node_index).collect()
    }

    /// The peak number of requests in any one-second window between `from` and `until`.
    pub fn most_in_a_second(&self, from: Duration, until: Duration) -> usize {
        let times: Vec<_> = self.seen().iter().map(|seen| seen.at).filter(|at| (from..until).contains(at)).collect();
        times
            .iter()
            .map(|start| times.iter().filter(|at| (*start..*start + SECOND).contains(at)).count())
            .max()
            .unwrap_or(0)
    }

    /// The number of requests other than `GET` that were sent to a `/data/` path.
    pub fn writes(&self) -> usize {
        self.seen().iter().filter(|seen| seen.method != Method::Get && seen.target.contains("/data/")).count()
    }

    /// The notices logged so far.
    pub fn notices(&self) -> Vec<String> {
        self.0.notices.borrow().clone()
    }

    /// Advances virtual time by `seconds`.
    pub fn pass(&self, seconds: u64) {
        self.run(self.sleep(Duration::from_secs(seconds)));
    }

    /// Pauses the client's machine: `length` passes for the server and the wall clock, but not for the monotonic clock.
    pub fn pause(&self, length: Duration) {
        self.0.paused_for.set(self.0.paused_for.get() + length);
    }

    /// Sets the client's wall clock ahead of the server's.
    pub fn set_clock_ahead(&self, error: Duration) {
        self.0.clock_error.set(error);
    }

    /// Runs a future to completion.
    pub fn run<T>(&self, work: impl Future<Output = T>) -> T {
        self.run_all([work]).pop().unwrap()
    }

    /// Runs futures concurrently to completion.
    pub fn run_all<T>(&self, work: impl IntoIterator<Item = impl Future<Output = T>>) -> Vec<T> {
        self.0.clock.run_all(work)
    }

    /// Polls a future once, so that it sends its first request. The test can then hold or drop it. Panics if the future
    /// completes.
    pub fn poll_once<T>(&self, work: &mut Pin<Box<impl Future<Output = T>>>) {
        assert!(work.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    }
}

struct InFlight<'a>(&'a Cell<usize>);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

/// Completes `request` with the server's `reply`.
async fn deliver(request: &Request, reply: Reply) -> Result<Response, Failure> {
    match reply {
        Reply::Response(response) | Reply::Gone(response) => match request.transfer() {
            Some(Transfer::Download(sink)) if response.status() == 200 => {
                let is_json = response.body().first() == Some(&b'{');
                let body = if is_json || response.body().is_empty() { SNAPSHOT } else { response.body() };
                sink.write(body).map(|()| response)
            }
            _ => Ok(response),
        },
        Reply::Fail(kind) => Err(Failure::new(kind, "injected failure")),
        Reply::Never => std::future::pending().await,
    }
}

impl Host for World {
    fn now(&self) -> Now {
        Now { monotonic: self.0.clock.now(), wall: START + self.elapsed() + self.0.clock_error.get() }
    }

    fn random(&self, buffer: &mut [u8]) {
        for byte in buffer {
            let next =
                self.0.random.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            self.0.random.set(next);
            *byte = (next >> 56) as u8;
        }
    }

    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        self.random(buffer);
        if self.0.has_randomness.get() { Ok(()) } else { Err(Failure::new(FailureKind::Caller, "no such device")) }
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let request = match self.0.is_page.get() {
            true => match request.from_page() {
                Ok(request) => request,
                Err(refusal) => return Ok(refusal),
            },
            false => request,
        };
        let is_wrapped = request.headers().iter().any(|header| header.name() == "x-vault-wrap-ttl");
        if !self.0.forwards_mount_lookups.get()
            && !is_wrapped
            && let Some(path) = request.target().strip_prefix("/v1/sys/internal/ui/mounts/")
        {
            let mount = path.split('/').next().unwrap_or_default();
            let about = value!({"path": format!("{mount}/"), "type": "kv", "options": {"version": "2"}});
            let Reply::Response(response) = json(200, value!({ "data": about }).to_string()) else {
                panic!("json() returns a response")
            };
            return Ok(response);
        }
        if !self.0.forwards_health_checks.get()
            && request.target().starts_with("/v1/sys/health?standbyok=true&sealedcode")
            && let Reply::Response(response) =
                json(200, r#"{"sealed":false,"standby":false,"replication_performance_mode":"disabled"}"#)
        {
            return Ok(response);
        }
        if let Some(reply) = self.0.status.get().filter(|_| request.target() == "/v1/sys/leader") {
            return deliver(&request, reply()).await;
        }
        let has_token = request.headers().iter().any(|header| header.name() == "x-vault-token");
        if !self.0.forwards_health_checks.get()
            && !has_token
            && request.target() == "/v1/sys/internal/ui/mounts"
            && let Reply::Response(response) = errors(404, "unsupported path")
        {
            return Ok(response);
        }
        let headers: Vec<_> =
            request.headers().iter().map(|header| (header.name(), header.expose().to_owned())).collect();
        let token = headers.iter().find(|(name, _)| *name == "x-vault-token").map(|(_, value)| value.clone());
        let seen = Seen {
            at: self.elapsed(),
            method: request.method(),
            node: request.node().as_str().to_owned(),
            target: request.target().to_owned(),
            token,
            headers,
            body: request.body().map_or_else(String::new, |body| String::from_utf8(body.as_ref().to_vec()).unwrap()),
            closes: request.closes_connection(),
            connect_timeout: request.connect_timeout(),
        };
        self.0.in_flight.set(self.0.in_flight.get() + 1);
        let _in_flight = InFlight(&self.0.in_flight);
        self.0.most_in_flight.set(self.0.most_in_flight.get().max(self.0.in_flight.get()));
        self.0.seen.borrow_mut().push(seen.clone());
        let (after, reply) = (self.0.server.borrow_mut())(&seen);
        self.sleep(after).await;
        deliver(&request, reply).await
    }

    async fn load(&self, path: &str) -> Result<SecretString, Failure> {
        self.0.loads.set(self.0.loads.get() + 1);
        self.sleep(SECOND / 1000).await;
        match self.0.files.borrow().get(path) {
            Some(text) => Ok(text.as_str().into()),
            None => Err(Failure::new(FailureKind::Caller, "No such file or directory (os error 2)")),
        }
    }

    fn notice(&self, notice: &Notice<'_>) {
        self.0.notices.borrow_mut().push(notice.to_string());
    }

    async fn sleep(&self, duration: Duration) {
        self.0.clock.sleep(duration).await;
    }

    fn wakes_across_tasks(&self) -> bool {
        self.0.wakes_across_tasks.get()
    }

    fn limits_connections(&self) -> bool {
        self.0.is_page.get() || !self.wakes_across_tasks()
    }

    fn resends_requests(&self) -> bool {
        self.0.is_page.get()
    }

    fn closes_connections(&self) -> bool {
        self.0.closes_connections.get()
    }
}
