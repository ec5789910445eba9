//! The mock nodes of one case: listeners on 127.0.0.1 that follow its script.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

use crate::cases::Scenario;
use crate::flow::{Exchange, Fault, Response};
use crate::http::Connection;
use crate::script::Script;

/// The maximum number of requests per connection.
const MAX_REQUESTS: usize = 10_000;
/// How long to keep a connection open after sending fewer bytes than `Content-Length` announced.
const HOLD: Duration = Duration::from_secs(60);
/// Bytes that no parser accepts as HTTP.
const GARBAGE: &[u8] = b"\x15\x03\x01\x00\x02this is not HTTP\r\n\r\n";
/// The placeholder for a node that the client isn't configured with.
const STRANGER: &str = "{stranger}";

/// The servers of a running case. Dropping it closes all sockets.
pub(crate) struct MockCluster {
    script: Arc<Shared>,
    tasks: Vec<AbortHandle>,
    started: Instant,
    /// The unreachable nodes' sockets. They are bound but not listening, so that connections are refused and no other
    /// process takes the port.
    _unreachable: Vec<TcpSocket>,
}

struct Shared {
    script: Mutex<Script>,
    origins: Vec<String>,
    stranger: String,
    /// Disables keep-alive in cases with faults, since a client may resend a request that fails on a reused connection.
    no_keep_alive: bool,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for MockCluster {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

fn bind() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
    Ok(socket)
}

fn origin(socket: &TcpSocket) -> io::Result<String> {
    Ok(format!("http://{}", socket.local_addr()?))
}

impl MockCluster {
    /// Binds free ports and starts serving. Must be called within a tokio runtime.
    pub fn start(scenario: &Scenario) -> io::Result<Self> {
        let sockets = (0..scenario.nodes).map(|_| bind()).collect::<io::Result<Vec<_>>>()?;
        let stranger = bind()?;
        let shared = Arc::new(Shared {
            script: Mutex::new(Script::new(&scenario.exchanges, scenario.any_order, scenario.token())),
            origins: sockets.iter().map(origin).collect::<io::Result<_>>()?,
            stranger: origin(&stranger)?,
            no_keep_alive: scenario.exchanges.iter().any(|exchange| exchange.fault.is_some()),
        });
        let mut cluster =
            Self { script: shared.clone(), tasks: Vec::new(), started: Instant::now(), _unreachable: Vec::new() };
        for (node, socket) in sockets.into_iter().enumerate() {
            if scenario.unreachable.contains(&node) {
                cluster._unreachable.push(socket);
            } else {
                cluster.serve(Some(node), socket)?;
            }
        }
        // macOS doesn't refuse connections to a bound port, but lets them time out.
        #[cfg(target_os = "macos")]
        cluster._unreachable.clear();
        cluster.serve(None, stranger)?;
        Ok(cluster)
    }

    fn serve(&mut self, node: Option<usize>, socket: TcpSocket) -> io::Result<()> {
        let listener = socket.listen(1024)?;
        self.tasks.push(tokio::spawn(accept(listener, node, self.script.clone())).abort_handle());
        Ok(())
    }

    /// Returns the node URLs, separated by commas.
    pub fn urls(&self) -> String {
        self.script.origins.join(",")
    }

    /// Replaces the node placeholders in a setting's value with the nodes' origins.
    pub fn resolve(&self, value: &str) -> String {
        resolve(value, &self.script)
    }

    /// Returns the time since the case started.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns the mismatches between expected and received requests.
    pub fn verdict(&self) -> Vec<String> {
        self.script.lock().verdict()
    }
}

async fn accept(listener: TcpListener, node: Option<usize>, shared: Arc<Shared>) {
    // Dropping the set aborts all connections together with this task.
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => { connections.spawn(handle_connection(stream, node, shared.clone())); }
                // Probably out of file descriptors, which is temporary.
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn handle_connection(stream: TcpStream, node: Option<usize>, shared: Arc<Shared>) {
    let mut connection = Connection::new(stream);
    for _ in 0..MAX_REQUESTS {
        let request = match connection.read().await {
            Ok(Some(request)) => request,
            Ok(None) => return,
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return shared.lock().problem(format!("malformed request: {error}"));
            }
            // The client disconnected.
            Err(_) => return,
        };
        let Some(node) = node else {
            return shared
                .lock()
                .problem(format!("an unconfigured node received {} {}", request.method, request.target));
        };
        let Some(exchange) = shared.lock().arrive(node, &request) else {
            // Respond with 400, which no operation retries or treats as success.
            let refusal = r#"{"errors":["an unexpected request"]}"#;
            let _ = connection.write_json(400, refusal).await;
            return connection.finish().await;
        };
        match perform(connection, &exchange, &shared).await {
            Some(open) => connection = open,
            None => return,
        }
    }
}

/// Sends the exchange's response or injects its fault. Returns the connection if it stays open.
async fn perform(mut connection: Connection, exchange: &Exchange, shared: &Shared) -> Option<Connection> {
    if exchange.delay > 0 {
        tokio::time::sleep(Duration::from_millis(exchange.delay)).await;
    }
    match exchange.fault {
        Some(Fault::Close) => return None,
        Some(Fault::Reset) => {
            connection.reset();
            return None;
        }
        // Hangs until the cluster is dropped.
        Some(Fault::Silence) => std::future::pending().await,
        Some(Fault::Garbage) => {
            let _ = connection.write(GARBAGE).await;
            connection.finish().await;
            return None;
        }
        Some(Fault::Truncate) | None => {}
    }
    let response = exchange.response.as_ref()?;
    let (head, mut body) = compose(response, shared);
    if exchange.fault == Some(Fault::Truncate) {
        body.truncate(body.len() / 2);
    }
    // A write error means that the client has disconnected, which isn't a failure.
    let written = connection.write(&[head.as_bytes(), &body].concat()).await;
    if response.announce.is_some() {
        let _ = tokio::time::timeout(HOLD, connection.until_closed()).await;
        return None;
    }
    if shared.no_keep_alive || response.until_close || written.is_err() || exchange.fault.is_some() {
        connection.finish().await;
        return None;
    }
    Some(connection)
}

fn compose(response: &Response, shared: &Shared) -> (String, Vec<u8>) {
    let mut head = format!("HTTP/1.1 {} \r\n", response.status);
    for (name, value) in &response.headers {
        head.push_str(&format!("{name}: {}\r\n", resolve(value, shared)));
    }
    let (body, kind) = response.body().unwrap_or((Vec::new(), ""));
    if !kind.is_empty() {
        head.push_str(&format!("Content-Type: {kind}\r\n"));
    }
    // A 204 response has no body and no `Content-Length`.
    if response.status != 204 && !response.until_close {
        let length = response.announce.unwrap_or(body.len() as u64);
        head.push_str(&format!("Content-Length: {length}\r\n"));
    }
    if shared.no_keep_alive || response.until_close {
        head.push_str("Connection: close\r\n");
    }
    head.push_str("\r\n");
    (head, body)
}

/// Replaces `{nodeN}` and `{stranger}` in `value` with the corresponding origins.
fn resolve(value: &str, shared: &Shared) -> String {
    let value = value.replace(STRANGER, &shared.stranger);
    shared
        .origins
        .iter()
        .enumerate()
        .fold(value, |value, (node, origin)| value.replace(&format!("{{node{node}}}"), origin))
}
