//! Checks that thousands of calls, hundreds of them cancelled, don't leak memory. This is the only test in its binary,
//! since it measures the whole process.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::panic)]

use std::time::Duration;

use baokit::Client;
use baokit_devserver::DevServer;
use serde_json::json;

const CALLS: usize = 3000;
const URI: &str = "openbao+kv2://secret/app/api#token";
/// The allowed growth in resident memory. Small enough to detect a leak of 400 bytes per call.
const SLACK_KIB: u64 = 1200;

/// Returns the process's resident set size.
fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[tokio::test]
async fn repeated_and_cancelled_reads_do_not_leak_memory() {
    let server = DevServer::start().await.unwrap();
    let client = Client::builder().url(server.url()).token("root").allowed_mounts(["secret"]).build().unwrap();
    client.write("openbao+kv2://secret/app/api", json!({"token": "x".repeat(1000)})).await.unwrap();
    let round = async || {
        for i in 0..CALLS {
            client.read(URI).await.unwrap();
            if i % 10 == 0 {
                // The timeout cancels some calls before their request is sent, and some after.
                let _ = tokio::time::timeout(Duration::from_micros(200), client.read(URI)).await;
            }
        }
        // Clear the server's request log, which is in this process and would look like a leak.
        server.clear_requests();
    };
    round().await;
    let before = resident_kib();
    round().await;
    let after = resident_kib();
    println!("memory of {CALLS} calls: {before} KiB, then {after} KiB");
    assert!(after < before + SLACK_KIB, "{before} KiB, then {after} KiB");
}
