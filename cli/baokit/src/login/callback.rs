//! Receives the identity provider's redirect, on the loopback interface only.
//!
//! Any local process and any web page can send requests here, so one without the login's `state` changes nothing.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::error::{Error, FAILURE, Result};

const PATH: &str = "/oidc/callback";
/// The limit in bytes for a request's head, and for its body. Browsers send the cookies of every port of localhost.
const MAX_REQUEST: usize = 64 * 1024;
/// Browsers open connections in advance and leave them idle, so several are served concurrently.
const MAX_CONNECTIONS: usize = 64;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the exit waits for the browser to receive the last page.
const LINGER: Duration = Duration::from_secs(1);

pub struct Listener {
    sockets: Vec<TcpListener>,
    port: u16,
}

/// The parameters of a redirect, from its query or its form.
pub struct Redirect(Vec<(String, Zeroizing<String>)>);

/// A redirect with the right state, and the channel that tells the browser whether the login succeeded.
type Arrival = (Redirect, oneshot::Sender<bool>);

impl Listener {
    /// Listens on both addresses of `localhost`, or only on IPv4 if the machine lacks IPv6.
    pub async fn bind(port: u16) -> Result<Self> {
        let failed = |error| {
            Error::new(FAILURE, format!("can't listen on port {port}: {error}: finish the other login, or use --port"))
        };
        let ipv4 = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.map_err(failed)?;
        let port = ipv4.local_addr().map_err(failed)?.port();
        match TcpListener::bind((Ipv6Addr::LOCALHOST, port)).await {
            Ok(ipv6) => Ok(Self { sockets: vec![ipv4, ipv6], port }),
            // The browser would give the code to the other process.
            Err(error) if error.kind() == ErrorKind::AddrInUse => Err(failed(error)),
            Err(_) => Ok(Self { sockets: vec![ipv4], port }),
        }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn uri(port: u16) -> String {
        format!("http://localhost:{port}{PATH}")
    }

    /// Waits for the redirect with `state`, and passes it to `complete`. The caller limits the time.
    pub async fn serve<T>(self, state: &str, complete: impl AsyncFnOnce(Redirect) -> Result<T>) -> Result<T> {
        let (state, (arrivals, mut receiver)) = (Arc::<str>::from(state), mpsc::channel::<Arrival>(1));
        let mut connections = JoinSet::new();
        let (redirect, outcome) = loop {
            let accept = select_all(self.sockets.iter().map(|socket| Box::pin(socket.accept())));
            tokio::select! {
                Some(arrival) = receiver.recv() => break arrival,
                Some(_) = connections.join_next() => {}
                (accepted, ..) = accept, if connections.len() < MAX_CONNECTIONS => match accepted {
                    Ok((stream, _)) => drop(connections.spawn(connection(stream, state.clone(), arrivals.clone()))),
                    Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                    Err(error) => return Err(Error::io("the login's callback", error)),
                },
            }
        };
        drop((self, receiver));
        let result = complete(redirect).await;
        // The browser may be gone, or keep an idle connection. Neither affects the login.
        let _ = outcome.send(result.is_ok());
        let _ = timeout(LINGER, async { while connections.join_next().await.is_some() {} }).await;
        result
    }
}

impl Redirect {
    fn parse(form: &[u8]) -> Self {
        let pairs = url::form_urlencoded::parse(form);
        Self(pairs.map(|(name, value)| (name.into_owned(), value.into_owned().into())).collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

async fn connection(stream: TcpStream, state: Arc<str>, arrivals: mpsc::Sender<Arrival>) {
    let service = service_fn(|request| async { Ok::<_, Infallible>(page(respond(request, &state, &arrivals).await)) });
    let mut http = http1::Builder::new();
    http.keep_alive(false).max_buf_size(MAX_REQUEST);
    // A failed connection doesn't end the login.
    let _ = timeout(CONNECTION_TIMEOUT, http.serve_connection(TokioIo::new(stream), service)).await;
}

/// Returns a status and a fixed message, so that no page can repeat a request's text.
async fn respond(
    request: Request<Incoming>,
    state: &str,
    arrivals: &mpsc::Sender<Arrival>,
) -> (StatusCode, &'static str) {
    let redirect = match *request.method() {
        _ if request.uri().path() != PATH => return (StatusCode::NOT_FOUND, "Not found."),
        Method::GET => Redirect::parse(request.uri().query().unwrap_or_default().as_bytes()),
        Method::POST => match Limited::new(request.into_body(), MAX_REQUEST).collect().await {
            Ok(body) => Redirect::parse(&body.to_bytes()),
            Err(_) => return (StatusCode::PAYLOAD_TOO_LARGE, "The request is too large."),
        },
        _ => return (StatusCode::METHOD_NOT_ALLOWED, "Use GET or POST."),
    };
    if redirect.get("state") != Some(state) {
        return (StatusCode::BAD_REQUEST, "This page belongs to another login. Open the address in the terminal.");
    }
    let (sender, outcome) = oneshot::channel();
    // If another request came first, the sender is dropped.
    let _ = arrivals.send((redirect, sender)).await;
    match outcome.await {
        Ok(true) => (StatusCode::OK, "The login was accepted. Close this page, and return to the terminal."),
        Ok(false) => (StatusCode::FORBIDDEN, "The login failed. The terminal shows the reason."),
        Err(_) => (StatusCode::CONFLICT, "This login was already completed."),
    }
}

fn page((status, message): (StatusCode, &str)) -> Response<String> {
    let mut response = Response::new(format!("baokit: {message}\n"));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
