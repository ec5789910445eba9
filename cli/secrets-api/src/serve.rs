//! Accepts and serves connections, with a connection limit and timeouts for slow clients.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::ConnectInfo;
use axum::http::Request;
use baokit::SecretsApi;
use baokit::axum::ClientCertificate;
use baokit::service::Code;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustix::io::Errno;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_io_timeout::TimeoutStream;

use crate::layers;
use crate::shutdown::Shutdown;
use crate::slots::{Slot, Slots};
use crate::tls::Tls;

/// How long a client has to complete the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may leave a response unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an evicted connection has to finish sending its last response.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum size of a request head in bytes. An access token and a DPoP proof take at most 24 KiB.
const MAX_HEAD: usize = 64 * 1024;
/// The pause after a failure to accept a connection.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The minimum time between two log messages about failures to accept a connection.
const ACCEPT_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// State shared by all connections.
pub struct Server {
    pub app: Router,
    /// Kept so that shutdown can wait for in-flight writes, which continue even if the caller disconnects.
    pub api: SecretsApi,
    pub tls: Option<Tls>,
    pub slots: Slots,
    /// How long a connection may be idle, and how long a client has to send a request head.
    pub idle: Duration,
    pub shutdown: Shutdown,
}

/// Serves until shutdown starts, then drains in-flight requests. Fails if they don't finish in time.
pub async fn serve(listener: TcpListener, server: Server) -> Result<(), &'static str> {
    let server = Arc::new(server);
    let mut failures = AcceptFailures::default();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = server.shutdown.started() => break,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                failures.log(&error);
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let is_proxy = server.api.enforcer().settings().trusts(Some(peer.ip()));
        let Some(slot) = server.slots.admit(peer.ip(), is_proxy) else { continue };
        tokio::spawn(connection(stream, peer, slot, server.clone()));
    }
    drop(listener);
    let drain = async {
        server.slots.drained().await;
        server.api.finished().await;
    };
    let limit = server.shutdown.limit();
    timeout(limit, drain).await.map_err(|_| "requests were cancelled because they exceeded SHUTDOWN_TIMEOUT")
}

/// Logs failures to accept a connection, at a limited rate.
#[derive(Default)]
struct AcceptFailures {
    last_logged: Option<Instant>,
}

impl AcceptFailures {
    fn log(&mut self, error: &io::Error) {
        let has_client_left = error.kind() == io::ErrorKind::ConnectionAborted;
        if has_client_left || self.last_logged.is_some_and(|at| at.elapsed() < ACCEPT_LOG_INTERVAL) {
            return;
        }
        self.last_logged = Some(Instant::now());
        let advice = match Errno::from_io_error(error) {
            Some(Errno::MFILE | Errno::NFILE) => "raise the limit on open files (ulimit -n), or lower MAX_CONNECTIONS",
            _ => "check the system's memory and network",
        };
        tracing::error!(target: "baokit", "could not accept a connection, and will retry: {error}; {advice}");
    }
}

async fn connection(stream: TcpStream, peer: SocketAddr, slot: Arc<Slot>, server: Arc<Server>) {
    // Each response is written in one piece, so Nagle's algorithm would only delay it.
    let _ = stream.set_nodelay(true);
    let mut stream = TimeoutStream::new(stream);
    stream.set_write_timeout(Some(WRITE_TIMEOUT));
    let stream = Box::pin(stream);
    let Some(tls) = &server.tls else { return requests(stream, peer, None, &slot, &server).await };
    let handshake = tokio::select! {
        handshake = timeout(HANDSHAKE_TIMEOUT, tls.acceptor().accept(stream)) => handshake,
        () = slot.evicted() => return,
        () = server.shutdown.started() => return,
    };
    let Ok(Ok(stream)) = handshake else { return };
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.map(|certificate| ClientCertificate(Arc::from(certificate.as_ref())));
    requests(stream, peer, certificate, &slot, &server).await;
}

/// Serves the requests on one connection, attaching the peer's address and certificate to each.
async fn requests<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    stream: S,
    peer: SocketAddr,
    certificate: Option<ClientCertificate>,
    slot: &Slot,
    server: &Server,
) {
    let app = &TowerToHyperService::new(server.app.clone());
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        async move {
            if slot.is_spare && request.uri().path().starts_with("/api/") {
                return Ok(baokit::axum::to_axum(server.api.turn_away(Code::Overloaded)));
            }
            slot.set_busy(true);
            let response = layers::wrap(request, peer.ip(), &server.shutdown, |request| app.call(request)).await;
            slot.set_busy(false);
            Ok::<_, Infallible>(response)
        }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(server.idle).max_buf_size(MAX_HEAD).keep_alive(!slot.is_spare);
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    // Connection errors are ignored: they aren't failures of the service.
    tokio::select! {
        _ = connection.as_mut() => {}
        () = server.shutdown.started() => {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        }
        () = slot.evicted() => {
            connection.as_mut().graceful_shutdown();
            while timeout(EVICTION_TIMEOUT, connection.as_mut()).await.is_err() && !slot.is_idle() {}
        }
    }
}
