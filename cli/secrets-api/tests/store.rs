//! Grants and single-use tokens that four processes share through OpenBao. Out of a thousand concurrent requests, the
//! processes together admit exactly as many as a single process would.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;
#[path = "store/trace.rs"]
mod trace;

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Barrier, Mutex, PoisonError};
use std::time::Duration;

use baokit_openbao::{Server, Version};
use serde_json::{Value, json};
use support::issuer::Issuer;
use support::pdp::Pdp;
use support::{CANARY, Service, VALUE, send};

const PROCESSES: usize = 4;
const RACERS: usize = 1000;
/// Serializes the tests. Running both races concurrently would only double the load.
static SERIAL: Mutex<()> = Mutex::new(());

/// Starts a real server with a dedicated mount for the store, and returns it with its root token. It uses Raft storage,
/// as in production, because the in-memory backend tolerates loads that would permanently stall Raft.
fn server() -> (Server, String) {
    server_with(&json!({}))
}

/// Like `server`, with additional `settings` in its configuration file.
fn server_with(settings: &Value) -> (Server, String) {
    let server = Server::start_uninitialized_with(Version::V2_7_2, settings.as_object().unwrap()).unwrap();
    let unsealing = server.initialize().unwrap();
    server.unseal(&unsealing).unwrap();
    let token = [("X-Vault-Token", unsealing.root_token.as_str())];
    let mount = json!({"type": "kv", "options": {"version": "2"}}).to_string();
    for path in ["pep", "secret"] {
        let created = send(server.address(), "POST", &format!("/v1/sys/mounts/{path}"), &token, &mount);
        assert_eq!(created.status, 204, "{created:?}");
    }
    let secret = json!({"data": {"token": CANARY}}).to_string();
    // The server returns 400 until the new mount is ready.
    let write = || send(server.address(), "POST", "/v1/secret/data/app/api", &token, &secret).status;
    support::wait("the first write", || (write() == 200).then_some(()));
    (server, unsealing.root_token)
}

/// Starts five services that share a store. Only the first four receive requests in `race`.
fn services((server, root_token): &(Server, String), more: &[(&str, &str)]) -> Vec<Service> {
    let base = [
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", root_token),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("SECRETS_STORE", "openbao+kv2://pep/state"),
        ("MAX_CONCURRENT_REQUESTS", "1000"),
        // A thousand concurrent requests queue up, which can exceed the default timeout on a slow machine.
        ("VAULT_TIMEOUT", "120"),
    ];
    (0..=PROCESSES).map(|_| Service::start(&[&base, more].concat())).collect()
}

/// Requests the secret with `headers` and returns the status. Times out after two minutes.
fn status(to: SocketAddr, headers: &str) -> u16 {
    let mut socket = TcpStream::connect(to).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    write!(socket, "GET {VALUE} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\r\n").unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    response.split(' ').nth(1).unwrap().parse().unwrap()
}

/// Sends a thousand concurrent requests with `headers`. Returns the number of responses per status.
fn race(services: &[Service], headers: &str) -> BTreeMap<u16, usize> {
    let barrier = Barrier::new(RACERS);
    let mut statuses = BTreeMap::new();
    std::thread::scope(|scope| {
        let run = |racer: usize| {
            let (barrier, address) = (&barrier, services[racer % PROCESSES].address);
            move || {
                barrier.wait();
                status(address, headers)
            }
        };
        // The threads only wait for a response, so a small stack is enough.
        let spawn = |racer| std::thread::Builder::new().stack_size(256 * 1024).spawn_scoped(scope, run(racer)).unwrap();
        let racers: Vec<_> = (0..RACERS).map(spawn).collect();
        for racer in racers {
            *statuses.entry(racer.join().unwrap()).or_default() += 1;
        }
    });
    statuses
}

/// The PDP issues one grant with two uses and denies everything else. The first request consumes one use, so exactly
/// one of the thousand gets the other.
#[test]
#[ignore = "needs the real server: tests/run service"]
fn only_one_request_across_processes_gets_last_use_of_grant() {
    let _alone = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    let server = server();
    let mut permits = 1;
    let pdp = Pdp::start(move |_| {
        let permit = permits > 0;
        permits = 0;
        json!({"decision": permit, "context": {"max_uses": 2, "ttl_seconds": 300}})
    });
    let url = pdp.url();
    let services = services(&server, &[("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", &url)]);
    // Use the fifth service, so that the others can only learn of the grant from the store.
    assert_eq!(services[PROCESSES].value(&[]).status, 200, "the first use creates the grant");
    let statuses = race(&services, "");
    assert_eq!(statuses, BTreeMap::from([(200, 1), (403, RACERS - 1)]));
    assert_eq!(pdp.questions().len(), RACERS, "every request but the winner's reaches the PDP");
}

/// Sends 200 requests, 40 at a time. Returns the number of responses per status.
fn read_200_times(services: &[Service]) -> BTreeMap<u16, usize> {
    let statuses = Mutex::new(BTreeMap::new());
    let read_five_times = |address| {
        for _ in 0..5 {
            let status = status(address, "");
            *statuses.lock().unwrap().entry(status).or_default() += 1;
        }
    };
    std::thread::scope(|scope| {
        for address in services.iter().map(|service| service.address).cycle().take(40) {
            scope.spawn(move || read_five_times(address));
        }
    });
    statuses.into_inner().unwrap()
}

fn raft_index(server: &Server) -> u64 {
    let leader = send(server.address(), "GET", "/v1/sys/leader", &[], "");
    support::json(&leader)["raft_committed_index"].as_u64().unwrap()
}

/// The PDP issues one grant and denies everything else. The number of Raft entries depends on timing, so it is only
/// printed: core's tests count the writes on virtual time.
#[test]
#[ignore = "needs the real server: tests/run service"]
fn concurrent_uses_of_grant_succeed_up_to_its_limit() {
    let _alone = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    let server = server();
    let mut is_first = true;
    let pdp = Pdp::start(
        move |_| json!({"decision": std::mem::take(&mut is_first), "context": {"max_uses": 501, "ttl_seconds": 3600}}),
    );
    let url = pdp.url();
    let services = services(&server, &[("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", &url)]);
    assert_eq!(services[PROCESSES].value(&[]).status, 200, "the first use creates the grant");
    for processes in [1, PROCESSES] {
        let before = raft_index(&server.0);
        let statuses = read_200_times(&services[..processes]);
        println!("200 uses in {processes} processes: {} Raft entries", raft_index(&server.0) - before);
        assert_eq!(statuses, BTreeMap::from([(200, 200)]));
    }
    assert_eq!(read_200_times(&services), BTreeMap::from([(200, 100), (403, 100)]));
}

#[test]
#[ignore = "needs the real server: tests/run service"]
fn single_use_token_is_accepted_once_across_processes() {
    let _alone = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    let (server, issuer) = (server(), Issuer::start());
    let url = issuer.url();
    let environment =
        [("SECRETS_API_REQUIRE_AUTH", "true"), ("OIDC_ISSUER", url.as_str()), ("ANTI_REPLAY_TTL_S", "300")];
    let services = services(&server, &environment);
    let token = issuer.bearer(json!({}));
    let statuses = race(&services, &format!("Authorization: {token}\r\n"));
    assert_eq!(statuses, BTreeMap::from([(200, 1), (401, RACERS - 1)]));
}
