//! Deliberately slow clients: each one times out, while other clients are still served.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use support::{Service, TempDir, VALUE};

/// Sends `text` and then stalls. Returns what was received before the server closed the connection, and the time taken.
fn stall(service: &Service, text: &str) -> (String, Duration) {
    let mut socket = TcpStream::connect(service.address).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let started = Instant::now();
    socket.write_all(text.as_bytes()).unwrap();
    let mut response = Vec::new();
    // A reset also counts as closed; a read timeout doesn't.
    if let Err(error) = socket.read_to_end(&mut response) {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{text}: {error}");
    }
    (String::from_utf8_lossy(&response).into_owned(), started.elapsed())
}

const SIZE: usize = 1_000_000;
const REQUESTS: usize = 60;

/// Returns a connection that has requested more data than the socket buffers hold, and hasn't read any.
fn non_reader(service: &Service) -> TcpStream {
    let body = format!(r#"{{"uri": "openbao+kv2://secret/app/api#token", "value": "{}"}}"#, "x".repeat(SIZE));
    assert_eq!(service.send("POST", "/api/secrets", &[], &body).status, 200);
    let mut socket = TcpStream::connect(service.address).unwrap();
    socket.write_all(format!("GET {VALUE} HTTP/1.1\r\nHost: localhost\r\n\r\n").repeat(REQUESTS).as_bytes()).unwrap();
    socket
}

#[test]
#[ignore = "takes half a minute: tests/run service"]
fn stalled_clients_time_out_without_blocking_others() {
    let folder = TempDir::new();
    let (certificate, key) = folder.certificate("127.0.0.1");
    let secure = Service::start(&[("TLS_CERT", &certificate), ("TLS_KEY", &key)]);
    let plain = Service::start(&[("IDLE_TIMEOUT", "5")]);
    let narrow = Service::start(&[("MAX_CONNECTIONS", "1")]);
    std::thread::scope(|scope| {
        let handshake = scope.spawn(|| stall(&secure, "\u{16}\u{3}"));
        let head = scope.spawn(|| stall(&plain, "GET /healthz HTTP/1.1\r\nHost:"));
        let body = "POST /api/secrets HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{";
        let body = scope.spawn(|| stall(&plain, body));
        let idle = scope.spawn(|| stall(&plain, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"));
        let non_reader = scope.spawn(|| {
            let mut socket = non_reader(&plain);
            std::thread::sleep(Duration::from_secs(40));
            let mut rest = Vec::new();
            let _ = socket.read_to_end(&mut rest);
            rest.len()
        });
        // A client that holds the only slot without reading is evicted for the next one.
        let _other = self::non_reader(&narrow);
        let next = stall(&narrow, "GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        assert!(next.1.as_secs() < 10 && next.0.contains("200 OK"), "{next:?}");
        assert_eq!(plain.get("/healthz", &[]).status, 200);
        let seconds = |(_, time): &(String, Duration)| time.as_secs();
        assert!((9..20).contains(&seconds(&handshake.join().unwrap())));
        assert!((4..15).contains(&seconds(&head.join().unwrap())));
        let body = body.join().unwrap();
        assert!(
            (29..40).contains(&seconds(&body))
                && ["408", "BODY_TIMEOUT", "no-store"].iter().all(|text| body.0.contains(text)),
            "{body:?}"
        );
        let non_reader = non_reader.join().unwrap();
        assert!(non_reader > 0 && non_reader < SIZE * REQUESTS, "{non_reader}");
        let idle = idle.join().unwrap();
        assert!((4..15).contains(&seconds(&idle)) && idle.0.contains("200 OK"), "{idle:?}");
    });
}
