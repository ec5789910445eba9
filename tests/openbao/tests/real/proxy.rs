//! A proxy that rewrites requests and responses to emulate servers that aren't available as packages, and a load
//! balancer.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, Method, Response, Uri};
use baokit_openbao::wire::{Reply, exchange};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_blocking;

/// An intercepted request.
pub struct Request {
    pub method: String,
    /// Path and query.
    pub target: String,
    /// The headers, with lowercase names.
    pub headers: Vec<(String, String)>,
    pub body: String,
}

impl Request {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    pub fn send(&self, to: SocketAddr) -> Reply {
        exchange(to, &self.method, &self.target, &self.headers, self.body.as_bytes()).unwrap()
    }
}

/// Starts a proxy that responds with `respond`, and returns its URL. It stops with the test's runtime.
pub async fn start(respond: impl Fn(Request) -> Reply + Send + Sync + 'static) -> String {
    let respond = Arc::new(respond);
    let handler = async move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
        let headers = headers.iter().map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned()));
        let request = Request {
            method: method.to_string(),
            target: uri.to_string(),
            headers: headers.filter(|(name, _)| !is_hop_by_hop(name)).collect(),
            body: String::from_utf8(body.to_vec()).unwrap(),
        };
        let reply = spawn_blocking(move || respond(request)).await.unwrap();
        let headers = reply.headers.iter().filter(|(name, _)| !is_hop_by_hop(name));
        let response = Response::builder().status(reply.status);
        let response = headers.fold(response, |response, (name, value)| response.header(name, value));
        response.body(Body::from(reply.body)).unwrap()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(handler)).await });
    url
}

/// Returns `true` for connection-specific headers, which must not be forwarded.
fn is_hop_by_hop(name: &str) -> bool {
    ["connection", "content-length", "host", "transfer-encoding"].contains(&name)
}

/// Starts a round-robin TCP load balancer for `nodes`, and returns its URL.
pub async fn balance(nodes: [SocketAddr; 2]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for node in nodes.into_iter().cycle() {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut server = TcpStream::connect(node).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    url
}
