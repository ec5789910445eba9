//! A client whose only URL has a name with three addresses.

#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::Client;

/// The name that [`lookup`] resolves to [`ADDRESSES`].
pub(super) const NAME: &str = "three-addresses.test";
pub(super) const ADDRESSES: [[u8; 4]; 3] = [[127, 0, 0, 1], [127, 0, 0, 2], [127, 0, 0, 3]];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Node {
    Healthy,
    Sealed,
    WithoutLeader,
    Hung,
    Resetting,
}

async fn serve(stream: TcpStream, node: Node, failures: Arc<AtomicUsize>) {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head).await.is_ok_and(|length| length > 0) {
        if !head.ends_with("\r\n\r\n") {
            continue;
        }
        head.clear();
        failures.fetch_add((node != Node::Healthy).into(), Ordering::SeqCst);
        let (status, body) = match node {
            Node::Healthy => (200, r#"{"data":{}}"#),
            Node::Sealed => (503, r#"{"errors":["Vault is sealed"]}"#),
            Node::WithoutLeader => (500, r#"{"errors":["local node not active but active cluster node not found"]}"#),
            Node::Hung => continue,
            Node::Resetting => return,
        };
        let headers = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
        let _ = stream.write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").as_bytes()).await;
    }
}

/// Listens on the same port of each address. Returns `None` if that port is taken at one of them.
async fn bind_all() -> Option<(u16, Vec<TcpListener>)> {
    let mut port = 0;
    let mut listeners = Vec::new();
    for address in ADDRESSES {
        let listener = TcpListener::bind(SocketAddr::from((address, port))).await.ok()?;
        port = listener.local_addr().unwrap().port();
        listeners.push(listener);
    }
    Some((port, listeners))
}

/// Starts the nodes. Returns a client, and the number of requests that have reached an unhealthy node.
async fn cluster(nodes: [Node; 3]) -> (Client, Arc<AtomicUsize>) {
    let (port, listeners) = match bind_all().await {
        Some(bound) => bound,
        None => bind_all().await.unwrap(),
    };
    let failures = Arc::new(AtomicUsize::new(0));
    for (listener, node) in listeners.into_iter().zip(nodes) {
        let failures = failures.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, node, failures.clone()));
            }
        });
    }
    let builder = Client::builder().url(format!("http://{NAME}:{port}")).token("root").allowed_mounts(["secret"]);
    (builder.timeout(Duration::from_secs(20)).build().unwrap(), failures)
}

/// Checks that a call succeeds, and that later calls go directly to the healthy node.
async fn assert_reaches_healthy_node(nodes: [Node; 3]) {
    let (client, failures) = cluster(nodes).await;
    let call = async || client.request("GET", "sys/audit", None).await.map(drop).map_err(|error| error.to_string());
    assert_eq!(call().await, Ok(()), "{nodes:?}");
    let before = failures.load(Ordering::SeqCst);
    for _ in 0..3 {
        assert_eq!(call().await, Ok(()), "{nodes:?}");
    }
    assert_eq!(failures.load(Ordering::SeqCst), before, "{nodes:?}");
}

#[tokio::test]
async fn call_passes_addresses_that_return_server_errors() {
    assert_reaches_healthy_node([Node::Sealed, Node::Healthy, Node::Healthy]).await;
    assert_reaches_healthy_node([Node::Sealed, Node::WithoutLeader, Node::Healthy]).await;
}

#[tokio::test]
async fn call_passes_an_address_that_does_not_respond() {
    assert_reaches_healthy_node([Node::Resetting, Node::Healthy, Node::Sealed]).await;
    assert_reaches_healthy_node([Node::Hung, Node::Healthy, Node::Sealed]).await;
}

#[test]
fn failed_addresses_come_last_until_they_serve_a_request() {
    let order = AddressOrder::default();
    let [first, second, third] = ADDRESSES.map(IpAddr::from);
    let sorted = || {
        let mut addresses = ADDRESSES.map(|address| SocketAddr::from((address, 0)));
        order.sort(&mut addresses);
        addresses.map(|address| address.ip())
    };
    order.record_response(second, 503);
    order.record_response(first, 307);
    assert_eq!(sorted(), [third, second, first]);
    order.record_no_response();
    assert_eq!(sorted(), [second, first, third]);
    order.record_response(first, 404);
    assert_eq!(sorted(), [first, second, third]);
}
