//! Shared benchmark inputs and a mock host.
//!
//! The benchmarks measure only the core, so the host does as little as possible: responses are prepared in advance,
//! the clock is frozen, and futures are always ready.

pub mod service;

/// Signing keys and tokens, shared with the service's tests.
#[allow(missing_docs, reason = "shared with another crate's tests")]
#[path = "../../../core/service/tests/service/bearer/keys.rs"]
pub mod keys;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::{Future, pending};
use std::hint::black_box;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use baokit_core::config::{CacheConfig, Credential, SettingsBuilder};
use baokit_core::http::{Failure, Request, Response};
use baokit_core::observe::{Observer, Outcome, Span, TraceParent};
use baokit_core::uri::Provider;
use baokit_core::{Client, Host, Kept, Now, ReadOptions, Result, Secret, SecretUri, Settings};
use zeroize::Zeroizing;

/// A typical URI, which selects one key.
pub const TYPICAL: &str = "openbao+kv2://secret/app/api#token";
/// A URI of a whole secret.
pub const WHOLE: &str = "openbao+kv2://secret/app/api";
/// A URI that selects one key of a pinned version.
pub const PINNED: &str = "openbao+kv2://secret/app/api?version=3#token";
/// A URI with percent-escapes in its path and fragment.
pub const ESCAPED: &str = "openbao+kv2://secret/app/api%20key%20%C3%BC#my%20token";
/// A 195-byte URI with a deeply nested path.
pub const LONG: &str = concat!(
    "openbao+kv2://secret/organisation/department/team-seven/environment/production/region-one/cluster-two/namespace",
    "/application/component/subsystem/database/primary/credentials/rotation/current#token",
);

/// OpenBao 2.7's response to a read of a small secret.
const RESPONSE: &str = concat!(
    r#"{"request_id":"c9a1b5ee-0a2b-9d4f-5a43-2d4d3d4a3c11","lease_id":"","renewable":false,"lease_duration":0,"#,
    r#""data":{"data":{"password":"correct horse battery staple","token":"a1b2c3d4e5f6a7b8c9d0","user":"app"},"#,
    r#""metadata":{"created_time":"2026-01-02T03:04:05.678901234Z","custom_metadata":null,"deletion_time":"","#,
    r#""destroyed":false,"version":3}},"wrap_info":null,"warnings":null,"auth":null}"#,
);

/// A mock host that returns the next queued response, or else the fixed response for the request target.
#[derive(Clone, Debug, Default)]
pub struct MockHost {
    next: Rc<RefCell<VecDeque<Response>>>,
    always: Rc<[(&'static str, String)]>,
}

impl Host for MockHost {
    fn now(&self) -> Now {
        Now { monotonic: Duration::from_secs(100), wall: Duration::from_secs(1_800_000_000) }
    }

    fn random(&self, buffer: &mut [u8]) {
        buffer.fill(7);
    }

    async fn send(&self, request: Request) -> std::result::Result<Response, Failure> {
        let response = self.next.borrow_mut().pop_front();
        Ok(response.unwrap_or_else(|| {
            let known = self.always.iter().find(|(target, _)| *target == request.target());
            known.map_or_else(|| json(404, r#"{"errors":[]}"#), |(_, body)| json(200, body))
        }))
    }

    async fn sleep(&self, _duration: Duration) {
        pending().await
    }
}

fn settings() -> SettingsBuilder {
    Settings::builder(Provider::OpenBao)
        .urls(["https://openbao-1.example:8200"])
        .credential(Credential::token("bench-token"))
        .allowed_mounts(["secret"])
}

fn json(status: u16, body: &str) -> Response {
    Response::new(status, Zeroizing::new(body.as_bytes().to_vec())).header("content-type", b"application/json")
}

struct Adapter;

impl Observer for Adapter {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        black_box((span.name(), span.attributes(false)));
        TraceParent::parse(black_box("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"))
    }

    fn end(&self, _: &Span<'_>, outcome: &Outcome<'_>) {
        black_box(outcome.attributes());
    }
}

/// A client that has already completed one read, to measure steady-state rather than first-call cost.
#[derive(Debug)]
pub struct Warm {
    host: MockHost,
    client: Client<MockHost>,
}

impl Warm {
    /// Creates the client and performs one read.
    ///
    /// # Panics
    /// Panics if the read fails, since the benchmark would measure the error path.
    #[must_use]
    pub fn new() -> Self {
        let host = MockHost::default();
        let client = Client::new(host.clone(), settings().build().expect("valid settings"));
        let warm = Self { host, client };
        warm.load();
        let secret = warm.read(TYPICAL).expect("valid response");
        assert_eq!(secret.expose_str().expect("the key holds a string"), "a1b2c3d4e5f6a7b8c9d0");
        warm
    }

    /// Adds an observer that does what every adapter does: it takes each span's name and attributes, and supplies a
    /// `traceparent`.
    ///
    /// # Panics
    /// Panics if the client already has an observer.
    pub fn observe(&self) {
        self.client.observe(Adapter).expect("the first observer");
    }

    /// Queues one response, so that building it isn't measured.
    pub fn load(&self) {
        self.host.next.borrow_mut().push_back(json(200, RESPONSE));
    }

    /// Parses `uri` and reads the secret from the queued response.
    ///
    /// # Errors
    /// See [`Client::read`].
    pub fn read(&self, uri: &str) -> Result<Secret> {
        poll_once(self.client.read(uri))
    }

    /// Returns a handle that keeps `uri`.
    ///
    /// # Panics
    /// Panics if the read fails.
    #[must_use]
    pub fn keep(&self, uri: &str) -> Kept<MockHost> {
        self.load();
        poll_once(self.client.keep(uri)).expect("valid response")
    }
}

/// A client with a populated cache. Each secret has its own path.
#[derive(Debug)]
pub struct Cached(Warm);

impl Cached {
    /// Creates the client and reads `entries` secrets into its cache.
    ///
    /// # Panics
    /// Panics if a read fails or a secret isn't cached.
    #[must_use]
    pub fn new(entries: usize) -> Self {
        let cache = CacheConfig::new(Duration::from_secs(3600)).max_entries(entries).max_bytes(1 << 30);
        let host = MockHost::default();
        let client = Client::new(host.clone(), settings().cache(cache).build().expect("valid settings"));
        let cached = Self(Warm { host, client });
        for index in 0..entries {
            cached.0.load();
            drop(cached.0.read(&Self::uri(index)).expect("valid response"));
        }
        assert_eq!(cached.0.client.cache_metrics().entries, entries);
        cached
    }

    /// Returns the URI of one key of the secret at `index`.
    #[must_use]
    pub fn uri(index: usize) -> String {
        format!("openbao+kv2://secret/app/api-{index}#token")
    }

    /// Parses `uri` and reads it from the cache.
    ///
    /// # Errors
    /// See [`Client::read`]. A cache miss fails, because no response is queued.
    pub fn read(&self, uri: &str) -> Result<Secret> {
        self.0.read(uri)
    }

    /// Reads a parsed URI from the cache.
    ///
    /// # Errors
    /// See [`Cached::read`].
    pub fn read_uri(&self, uri: &SecretUri) -> Result<Secret> {
        poll_once(self.0.client.read_uri(uri, ReadOptions::new()))
    }
}

impl Default for Warm {
    fn default() -> Self {
        Self::new()
    }
}

/// Polls a future that must be ready immediately.
fn poll_once<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("the future is pending, but the mock host is always ready"),
    }
}
