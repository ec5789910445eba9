//! The server's memory while uploads stall. The tests read `/proc`, so they need Linux.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::io::{Read, Write};
use std::net::TcpStream;

use baokit::service::api::Request;
use serde_json::json;
use support::{Service, TIMEOUT, wait};

const UPLOADS: usize = 128;
/// Half of the limit in `examples/deploy/kubernetes.yaml`. The other half is for connections and running requests.
const MAX_RESIDENT_MIB: usize = 128;

/// Returns a field of `/proc/PID/status`, in MiB.
fn memory(service: &Service, field: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", service.id())).unwrap();
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_suffix(" kB")).unwrap();
    value.trim_start_matches(':').trim().parse::<usize>().unwrap() / 1024
}

/// Announces a body of the maximum size, and sends only `part` once the server reads it.
fn stall(service: &Service, part: &[u8]) -> TcpStream {
    let mut socket = TcpStream::connect(service.address).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.set_write_timeout(Some(TIMEOUT)).unwrap();
    let headers = format!("Host: localhost\r\nExpect: 100-continue\r\nContent-Length: {}\r\n", Request::MAX_BODY);
    socket.write_all(format!("POST /api/secrets HTTP/1.1\r\n{headers}\r\n").as_bytes()).unwrap();
    let mut response = [0; 25];
    socket.read_exact(&mut response).unwrap();
    assert_eq!(&response, b"HTTP/1.1 100 Continue\r\n\r\n");
    // The server may close a rejected upload before it is sent.
    let _ = socket.write_all(part);
    socket.set_nonblocking(true).unwrap();
    socket
}

fn is_rejected(socket: &TcpStream) -> bool {
    let mut start = [0; 12];
    socket.peek(&mut start).is_ok() && &start == b"HTTP/1.1 503"
}

fn write(service: &Service, size: usize) -> u16 {
    let body = json!({"uri": "openbao+kv2://secret/app/api#token", "value": "x".repeat(size)});
    service.send("POST", "/api/secrets", &[], &body.to_string()).status
}

#[test]
fn stalled_uploads_get_503_within_memory_limit() {
    let service = Service::start(&[]);
    let part = vec![b' '; Request::MAX_BODY - 1];
    let stalled: Vec<_> = (0..UPLOADS).map(|_| stall(&service, &part)).collect();
    let check_peak = || {
        let peak = memory(&service, "VmHWM");
        assert!(peak < MAX_RESIDENT_MIB, "{peak} MiB");
    };
    check_peak();
    wait("the rejections", || (stalled.iter().filter(|it| is_rejected(it)).count() >= UPLOADS - 16).then_some(()));
    check_peak();
    assert_eq!((write(&service, 1000), service.get("/readyz", &[]).status), (200, 200));
    drop(stalled);
    wait("the memory to be released", || (write(&service, 900_000) == 200).then_some(()));
}

#[test]
fn announced_length_reserves_no_memory() {
    // With one worker, the allocator's per-thread reserves don't grow with the number of cores.
    let service = Service::start(&[("TOKIO_WORKER_THREADS", "1")]);
    assert_eq!(write(&service, 1000), 200);
    // Unlike resident memory, this includes allocations that were never written to.
    let before = memory(&service, "VmData");
    let stalled: Vec<_> = (0..UPLOADS).map(|_| stall(&service, b"{")).collect();
    assert_eq!(write(&service, 1000), 200);
    let growth = memory(&service, "VmData").saturating_sub(before);
    assert!(growth < 32, "{growth} MiB");
    assert_eq!(write(&service, 900_000), 200);
    assert!(!stalled.iter().any(is_rejected));
}
