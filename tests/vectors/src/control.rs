//! The control API, which exposes the suite over HTTP/1.1 on 127.0.0.1 for bindings in other languages.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

use crate::http::{Connection, Request};
use crate::suite::{Misuse, Suite};

/// The run is considered abandoned after this long without a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(900);
/// How long connections have to close after the run ends.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(500);

/// The control API of one run.
#[derive(Debug)]
pub struct Control {
    listener: TcpListener,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    suite: Suite,
    activity: Notify,
    ended: watch::Sender<bool>,
}

impl Control {
    /// Binds a free port on 127.0.0.1.
    ///
    /// # Errors
    /// Fails if the socket can't be bound.
    pub async fn bind(suite: Suite) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (ended, _) = watch::channel(false);
        Ok(Self { listener, shared: Arc::new(Shared { suite, activity: Notify::new(), ended }) })
    }

    /// Returns the listening address.
    ///
    /// # Errors
    /// Fails if the OS can't report the address.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until `POST /end`, until `stop` completes, or until 15 minutes pass without a request.
    pub async fn serve(&self, stop: impl Future<Output = ()>) {
        let mut ended = self.shared.ended.subscribe();
        let mut connections = JoinSet::new();
        let over = async {
            tokio::select! {
                () = stop => {}
                () = idle(&self.shared.activity) => {}
                // Can't fail: `self` owns the sender.
                _ = ended.wait_for(|ended| *ended) => {}
            }
        };
        tokio::select! {
            () = over => {}
            () = accept(&self.listener, &self.shared, &mut connections) => {}
        }
        // Let the client that ended the run receive its response.
        self.shared.ended.send_replace(true);
        let _ =
            tokio::time::timeout(SHUTDOWN_TIMEOUT, async { while connections.join_next().await.is_some() {} }).await;
    }

    /// Returns the suite.
    #[must_use]
    pub fn suite(&self) -> &Suite {
        &self.shared.suite
    }
}

async fn idle(activity: &Notify) {
    while tokio::time::timeout(IDLE_TIMEOUT, activity.notified()).await.is_ok() {}
}

async fn accept(listener: &TcpListener, shared: &Arc<Shared>, connections: &mut JoinSet<()>) {
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => { connections.spawn(handle_connection(stream, shared.clone())); }
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn handle_connection(stream: TcpStream, shared: Arc<Shared>) {
    let mut ended = shared.ended.subscribe();
    let mut connection = Connection::new(stream);
    while !*ended.borrow() {
        let request = tokio::select! {
            request = connection.read() => request,
            _ = ended.wait_for(|ended| *ended) => return,
        };
        // Drop the connection if the client disconnects or doesn't speak HTTP.
        let Ok(Some(request)) = request else { return };
        shared.activity.notify_one();
        let (status, body) = match respond(&shared, &request) {
            Ok(body) => (200, body),
            Err(HttpError(status, text)) => (status, json!({"error": text})),
        };
        if connection.write_json(status, &body.to_string()).await.is_err() {
            return;
        }
        if (request.method.as_str(), request.target.as_str()) == ("POST", "/end") {
            shared.ended.send_replace(true);
            return connection.finish().await;
        }
    }
}

struct HttpError(u16, String);

impl From<Misuse> for HttpError {
    fn from(misuse: Misuse) -> Self {
        match misuse {
            Misuse::Unknown => Self(404, "there is no such case".to_owned()),
            Misuse::Twice => Self(409, "the case was already started or finished".to_owned()),
            Misuse::Malformed(text) => Self(400, text),
        }
    }
}

fn respond(shared: &Shared, request: &Request) -> Result<Value, HttpError> {
    let suite = &shared.suite;
    let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
    let names: Vec<_> = path.trim_start_matches('/').split('/').collect();
    match (request.method.as_str(), names.as_slice()) {
        ("GET", ["cases"]) => Ok(json!({"cases": suite.cases(query.strip_prefix("kind="))})),
        ("POST", ["cases", id, "start"]) => Ok(suite.start(id)?),
        ("POST", ["cases", id, "finish"]) => {
            let outcome = serde_json::from_slice(&request.body)
                .map_err(|error| HttpError(400, format!("the outcome is not JSON: {error}")))?;
            Ok(match suite.finish(id, outcome)? {
                None => json!({"ok": true}),
                Some(problem) => json!({"ok": false, "problem": problem}),
            })
        }
        ("GET", ["tally"]) | ("POST", ["end"]) => Ok(suite.tally()),
        _ => Err(HttpError(404, "unknown endpoint: see tests/vectors/README.md".to_owned())),
    }
}
