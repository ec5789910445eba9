//! Serves connections: a limited number at once, each with time limits against slow clients.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::http::Request;
use baokit::SecretsApi;
use baokit::axum::ClientCertificate;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_io_timeout::TimeoutStream;

use crate::layers;
use crate::places::{Place, Places};
use crate::shutdown::End;
use crate::tls::Tls;

/// How long a client has to shake hands.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// How long a client may leave an answer unread.
const UNREAD: Duration = Duration::from_secs(30);
/// How long a connection that has to make room may take to send the rest of its last answer.
const LEAVING: Duration = Duration::from_secs(1);
/// Longest head of a request, in bytes: an access token and a proof have 24 KiB at most.
const MAX_HEAD: usize = 64 * 1024;

/// What connections are given.
pub struct Server {
    pub app: Router,
    /// The API, whose changes are completed even if the caller hangs up.
    pub api: SecretsApi,
    pub tls: Option<Tls>,
    pub places: Places,
    /// How long one may be idle, and how long a client has to send a request's head.
    pub idle: Duration,
    pub end: End,
}

/// Serves until the shutdown begins, and then completes the requests in flight. It is an error if some were cut off.
pub async fn serve(listener: TcpListener, server: Server) -> Result<(), &'static str> {
    let server = Arc::new(server);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = server.end.begins() => break,
        };
        let Ok((stream, peer)) = accepted else {
            // For example, there are no free file descriptors: wait for some.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let is_proxy = server.api.enforcer().settings().trusts(Some(peer.ip()));
        let Some(place) = server.places.admit(peer.ip(), is_proxy) else { continue };
        tokio::spawn(connection(stream, peer, place, server.clone()));
    }
    drop(listener);
    let rest = async {
        server.places.are_empty().await;
        server.api.finished().await;
    };
    let limit = server.end.limit();
    timeout(limit, rest).await.map_err(|_| "requests were cut off, because they ran longer than SHUTDOWN_TIMEOUT")
}

async fn connection(stream: TcpStream, peer: SocketAddr, place: Arc<Place>, server: Arc<Server>) {
    // Each answer is written in one piece, so waiting for more data would only delay it.
    let _ = stream.set_nodelay(true);
    let mut stream = TimeoutStream::new(stream);
    stream.set_write_timeout(Some(UNREAD));
    let stream = Box::pin(stream);
    let Some(tls) = &server.tls else { return requests(stream, peer, None, &place, &server).await };
    let shaken = tokio::select! {
        shaken = timeout(HANDSHAKE, tls.acceptor().accept(stream)) => shaken,
        () = place.has_to_leave() => return,
        () = server.end.begins() => return,
    };
    let Ok(Ok(stream)) = shaken else { return };
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.map(|certificate| ClientCertificate(Arc::from(certificate.as_ref())));
    requests(stream, peer, certificate, &place, &server).await;
}

/// Answers the requests of a connection. Each carries the peer's address and certificate.
async fn requests<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    stream: S,
    peer: SocketAddr,
    certificate: Option<ClientCertificate>,
    place: &Place,
    server: &Server,
) {
    let app = TowerToHyperService::new(server.app.clone());
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(ConnectInfo(peer));
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        let is_refused = place.is_spare && request.uri().path().starts_with("/api/");
        let answer = (!is_refused).then(|| app.call(request));
        async move {
            let Some(answer) = answer else { return Ok(layers::crowded()) };
            place.set_busy(true);
            let answer = answer.await;
            place.set_busy(false);
            answer
        }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(server.idle).max_buf_size(MAX_HEAD).keep_alive(!place.is_spare);
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    // A broken connection is no error of the service.
    tokio::select! {
        _ = connection.as_mut() => {}
        () = server.end.begins() => {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        }
        () = place.has_to_leave() => {
            connection.as_mut().graceful_shutdown();
            while timeout(LEAVING, connection.as_mut()).await.is_err() && !place.is_idle() {}
        }
    }
}
