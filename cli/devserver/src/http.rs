//! Serves the model over HTTP/1.1 on 127.0.0.1, adding a clock and a request log.
//!
//! Each server runs on its own thread, so it responds even if the caller's runtime is blocked, and
//! synchronous tests need no runtime.

use crate::model::{Model, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// Maximum body bytes to read: one more than the model's limit, so that it can detect an oversized body.
const BODY_READ: usize = (32 << 20) + 1;
/// Capacity of the request log. The oldest entries are dropped first.
const LOG_LENGTH: usize = 100_000;

type Clock = Box<dyn Fn() -> Duration + Send + Sync>;
type Setup = Box<dyn FnOnce(&mut Model) + Send>;

/// An entry in the request log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logged {
    /// The HTTP method.
    pub method: String,
    /// The path and query, exactly as received.
    pub target: String,
    /// The header names, in lowercase. Header values and the body aren't logged, because they may
    /// contain secrets.
    pub headers: Vec<String>,
    /// The response's status code.
    pub status: u16,
}

/// A running dev server. The server stops when this is dropped.
///
/// ```
/// use baokit_devserver::DevServer;
/// use std::time::Duration;
///
/// let server = DevServer::start_blocking()?;
/// // Point the application under test at the server.
/// let _settings = [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token())];
/// // Advance the clock, seal the server and inspect the request log.
/// server.advance(Duration::from_secs(3600));
/// server.with_model(|model| model.seal());
/// assert!(server.requests().is_empty());
/// # Ok::<(), std::io::Error>(())
/// ```
pub struct DevServer {
    address: SocketAddr,
    url: String,
    root_token: String,
    shared: Arc<Shared>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    clock: Clock,
    state: Mutex<State>,
}

struct State {
    model: Model,
    log: std::collections::VecDeque<Logged>,
    advanced: Duration,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        // Ignore poisoning: the model is still usable after a panic in a caller's closure.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn handle(&self, request: &Request) -> Response {
        let now = (self.clock)();
        let mut state = self.lock();
        let now = now.saturating_add(state.advanced);
        let response = state.model.handle(now, request);
        if request.headers.iter().any(|(name, value)| name == "x-requested-with" && value == "baokit-liveness") {
            return response;
        }
        if state.log.len() == LOG_LENGTH {
            state.log.pop_front();
        }
        state.log.push_back(Logged {
            method: request.method.clone(),
            target: request.target.clone(),
            headers: request.headers.iter().map(|(name, _)| name.clone()).collect(),
            status: response.status,
        });
        response
    }
}

/// A builder for a [`DevServer`].
pub struct Builder {
    root_token: String,
    seed: u64,
    port: u16,
    clock: Clock,
    setup: Vec<Setup>,
}

impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Builder").field("seed", &self.seed).field("port", &self.port).finish_non_exhaustive()
    }
}

impl std::fmt::Debug for DevServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DevServer").field("url", &self.url).finish_non_exhaustive()
    }
}

impl Builder {
    /// Sets the root token. Defaults to `root`.
    pub fn root_token(mut self, token: impl Into<String>) -> Builder {
        self.root_token = token.into();
        self
    }

    /// Sets the seed for generated IDs. Defaults to a fixed value, so runs are reproducible.
    pub fn seed(mut self, seed: u64) -> Builder {
        self.seed = seed;
        self
    }

    /// Sets the port. Defaults to any free port.
    pub fn port(mut self, port: u16) -> Builder {
        self.port = port;
        self
    }

    /// Sets the clock, which returns the time since the Unix epoch. Defaults to the system clock.
    pub fn clock(mut self, clock: impl Fn() -> Duration + Send + Sync + 'static) -> Builder {
        self.clock = Box::new(clock);
        self
    }

    /// Adds a function that configures the model before the first request.
    pub fn setup(mut self, setup: impl FnOnce(&mut Model) + Send + 'static) -> Builder {
        self.setup.push(Box::new(setup));
        self
    }

    /// Starts the server from async code.
    pub async fn start(self) -> io::Result<DevServer> {
        // This doesn't block: it only binds the socket and spawns the server thread.
        self.start_blocking()
    }

    /// Starts the server. It is ready to accept connections when this returns.
    pub fn start_blocking(self) -> io::Result<DevServer> {
        let mut model = Model::new(self.seed, &self.root_token);
        for setup in self.setup {
            setup(&mut model);
        }
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, self.port))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let state = State { model, log: std::collections::VecDeque::new(), advanced: Duration::ZERO };
        let shared = Arc::new(Shared { clock: self.clock, state: Mutex::new(state) });
        let (stop, stopped) = oneshot::channel();
        let serving = shared.clone();
        let thread = std::thread::Builder::new().name("baokit-devserver".into()).spawn(move || {
            runtime.block_on(async move {
                let Ok(listener) = TcpListener::from_std(listener) else { return };
                tokio::select! {
                    () = accept(listener, serving) => {}
                    _ = stopped => {}
                }
            });
        })?;
        Ok(DevServer {
            address,
            url: format!("http://{address}"),
            root_token: self.root_token,
            shared,
            stop: Some(stop),
            thread: Some(thread),
        })
    }
}

impl DevServer {
    /// Returns a builder with the default settings.
    pub fn builder() -> Builder {
        Builder {
            root_token: "root".into(),
            seed: 1,
            port: 0,
            clock: Box::new(|| SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()),
            setup: Vec::new(),
        }
    }

    /// Starts a server with the root token `root` on a free port.
    pub async fn start() -> io::Result<DevServer> {
        Self::builder().start().await
    }

    /// The synchronous version of [`DevServer::start`].
    pub fn start_blocking() -> io::Result<DevServer> {
        Self::builder().start_blocking()
    }

    /// Returns the server's URL, `http://127.0.0.1:port`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the root token.
    pub fn root_token(&self) -> &str {
        &self.root_token
    }

    /// Advances the clock. Tokens and secret IDs expire as if that time had passed.
    pub fn advance(&self, by: Duration) {
        let mut state = self.shared.lock();
        state.advanced = state.advanced.saturating_add(by);
    }

    /// Calls `f` to inspect or modify the model. Requests block until it returns.
    pub fn with_model<T>(&self, f: impl FnOnce(&mut Model) -> T) -> T {
        f(&mut self.shared.lock().model)
    }

    /// Returns the logged requests, in the order they were handled. The client's liveness queries are omitted, because
    /// they depend on how busy the machine is.
    pub fn requests(&self) -> Vec<Logged> {
        self.shared.lock().log.iter().cloned().collect()
    }

    /// Clears the request log.
    pub fn clear_requests(&self) {
        self.shared.lock().log.clear();
    }
}

impl Drop for DevServer {
    fn drop(&mut self) {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(());
        }
        if let Some(thread) = self.thread.take() {
            // The join is quick: the thread only has to drop its connections.
            let _ = thread.join();
        }
    }
}

async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // The process is most likely out of file descriptors, so wait briefly and retry.
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let shared = shared.clone();
        tokio::spawn(async move {
            let service = service_fn(move |request| respond(shared.clone(), request));
            let connection = hyper::server::conn::http1::Builder::new()
                .timer(TokioTimer::new())
                .serve_connection(TokioIo::new(stream), service);
            // Connection errors are for the client to handle.
            let _ = connection.await;
        });
    }
}

async fn respond(
    shared: Arc<Shared>,
    request: hyper::Request<Incoming>,
) -> Result<hyper::Response<Full<Bytes>>, hyper::Error> {
    let (head, mut incoming) = request.into_parts();
    let mut body = Vec::new();
    while body.len() < BODY_READ {
        let Some(frame) = incoming.frame().await else { break };
        if let Ok(data) = frame?.into_data() {
            let room = BODY_READ - body.len();
            body.extend(data.iter().take(room));
        }
    }
    let target = head.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned();
    let headers = head
        .headers
        .iter()
        .map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned()))
        .collect();
    let response = shared.handle(&Request { method: head.method.to_string(), target, headers, body });
    let mut outgoing = hyper::Response::new(Full::new(Bytes::from(response.body)));
    if let Ok(status) = hyper::StatusCode::from_u16(response.status) {
        *outgoing.status_mut() = status;
    }
    for (name, value) in response.headers {
        let name = hyper::header::HeaderName::from_bytes(name.as_bytes());
        let value = hyper::header::HeaderValue::from_bytes(value.as_bytes());
        if let (Ok(name), Ok(value)) = (name, value) {
            outgoing.headers_mut().append(name, value);
        }
    }
    Ok(outgoing)
}
