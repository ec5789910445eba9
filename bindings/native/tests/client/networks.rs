//! Tests the host on networks that misbehave: silent handshakes, dropped connections, proxies and gateways.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baokit::{Client, Code};
use futures_util::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;

use crate::support::{MockServer, SECRET, URI, builder, child, json, response};

#[tokio::test]
async fn gateway_gets_its_header_and_is_told_not_to_compress() {
    let server = MockServer::start(json(200, SECRET)).await;
    let client = builder(&server.url).option("headers", r#"{"CF-Access-Client-Id": "id"}"#).build().unwrap();
    client.read(URI).await.unwrap();
    let seen = server.seen()[0].to_lowercase();
    assert!(seen.contains("\r\naccept-encoding: identity\r\n"), "{seen}");
    assert!(seen.contains("\r\ncf-access-client-id: id\r\n"), "{seen}");
}

#[tokio::test]
async fn wrong_proxy_password_is_sent_once() {
    for url in ["https://openbao.test:8200", "http://openbao.test:8200"] {
        let proxy = MockServer::start(response(407, "Proxy-Authenticate: Basic\r\n", b"")).await;
        let client = builder(url).proxy(&proxy.url.replace("//", "//ada:hunter2@")).build().unwrap();
        let error = client.read(URI).await.unwrap_err();
        assert_eq!((error.code(), error.subject(), proxy.seen().len()), (Code::InvalidSetting, Some("proxy"), 1));
        assert!(!error.to_string().contains("hunter2"));
    }
}

#[tokio::test]
async fn unreachable_proxy_is_named() {
    let builder = builder("https://openbao.test:8200").proxy("http://127.0.0.1:1").timeout(Duration::from_secs(1));
    let error = builder.build().unwrap().read(URI).await.unwrap_err();
    assert!(error.advice().starts_with("check the proxy"), "{error}");
}

#[tokio::test]
#[ignore = "run by `unreachable_server_error_names_an_ignored_proxy`"]
async fn print_error_of_unreachable_server() {
    let client = builder("http://127.0.0.1:1").timeout(Duration::from_secs(1)).build().unwrap();
    println!("{}", client.read(URI).await.unwrap_err());
}

#[test]
fn unreachable_server_error_names_an_ignored_proxy() {
    let output =
        child("networks::print_error_of_unreachable_server", &[("HTTPS_PROXY", "http://ada:hunter2@127.0.0.1:2")]);
    assert!(output.contains("ignores HTTPS_PROXY") && !output.contains("hunter2"), "{output}");
    let output = child("networks::print_error_of_unreachable_server", &[]);
    assert!(output.contains("SERVER_UNREACHABLE") && !output.contains("HTTPS_PROXY"), "{output}");
}

#[tokio::test]
async fn hanging_handshake_is_reported_as_a_failure_to_connect() {
    // The kernel accepts the connections, and nothing reads from them.
    let listeners = [TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap()];
    let urls = listeners.iter().map(|listener| format!("https://{}", listener.local_addr().unwrap()));
    let client = builder("https://openbao.test").urls(urls).timeout(Duration::from_secs(3)).build().unwrap();
    // A read's first attempts have less time than the usual connect timeout.
    let error = client.request("GET", "sys/mounts", None).await.unwrap_err();
    assert_eq!(error.code(), Code::ServerUnreachable, "{error}");
    assert!(error.to_string().contains("handshake timed out"), "{error}");
}

/// Serves one request, once all of `together` have one. A NAT then drops the connection without telling the client.
async fn serve_once(mut stream: TcpStream, together: Option<Arc<Barrier>>, lost: Arc<AtomicUsize>) {
    let mut buffer = [0; 4096];
    let _ = stream.read(&mut buffer).await;
    if let Some(barrier) = together {
        barrier.wait().await;
    }
    let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json";
    let _ = stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{SECRET}", SECRET.len()).as_bytes()).await;
    while stream.read(&mut buffer).await.is_ok_and(|length| length > 0) {
        lost.fetch_add(1, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn connections_that_a_nat_has_dropped_cost_one_attempt() {
    const CONNECTIONS: usize = 10;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client: Client = builder(&format!("http://{}", listener.local_addr().unwrap())).build().unwrap();
    let (barrier, lost) = (Arc::new(Barrier::new(CONNECTIONS)), Arc::new(AtomicUsize::new(0)));
    let counted = lost.clone();
    let server = tokio::spawn(async move {
        for index in 0..10 * CONNECTIONS {
            let (stream, _) = listener.accept().await.unwrap();
            tokio::spawn(serve_once(stream, (index < CONNECTIONS).then(|| barrier.clone()), counted.clone()));
        }
    });
    let call = || client.request("GET", "sys/audit", None);
    assert!(join_all((0..CONNECTIONS).map(|_| call())).await.iter().all(Result::is_ok));
    call().await.unwrap();
    assert_eq!(lost.load(Ordering::SeqCst), 1);
    server.abort();
}
