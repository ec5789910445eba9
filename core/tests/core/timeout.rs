//! Per-call timeouts, on virtual time: a timeout covers everything that the call does, and affects no other call.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use crate::scenario;

use std::time::Duration;

use baokit_core::http::FailureKind;
use baokit_core::{Client, Code, Result, Secret};
use scenario::{Reply, SECOND, Seen, World, errors, json, logged_in, secret};

const URI: &str = "openbao+kv2://secret/app#token";
const MS: Duration = Duration::from_millis(1);

async fn read(client: &Client<World>, timeout: Duration) -> Result<Secret> {
    client.timeout(timeout).read(URI).await
}

#[test]
fn timeout_covers_login_queueing_and_retries_without_changing_settings() {
    let faults: [fn(&Seen) -> Reply; 4] = [
        |_| Reply::Never,
        |_| Reply::Fail(FailureKind::Connect),
        |seen| if seen.target.ends_with("/login") { logged_in(1, 3600) } else { Reply::Never },
        |seen| if seen.target.ends_with("/login") { logged_in(1, 3600) } else { errors(503, "Vault is sealed") },
    ];
    for fault in faults {
        let world = World::new(fault);
        let client = world.client(World::app_role(2).max_concurrent(1));
        let start = world.elapsed();
        let results = world.run_all((0..3).map(|_| read(&client, 2 * SECOND)));
        assert!(results.iter().all(|result| result.as_ref().unwrap_err().is_retryable()), "{results:?}");
        assert!(world.elapsed() - start <= 2 * SECOND + MS, "{:?}", world.elapsed() - start);
        assert_eq!(client.settings().deadline(), 30 * SECOND);
        world.run(client.read(URI)).unwrap_err();
        assert!(world.elapsed() - start > 20 * SECOND, "the client has its own deadline");
    }
}

/// Runs two concurrent reads with timeouts of 300 ms and 1200 ms, and asserts that only the first times out.
#[track_caller]
fn only_the_first_fails(world: &World, client: &Client<World>) {
    let results = world.run_all([300 * MS, 1200 * MS].map(|timeout| read(client, timeout)));
    assert_eq!(results[0].as_ref().unwrap_err().code(), Code::DeadlineExceeded);
    assert_eq!(results[1].as_ref().unwrap().expose(), scenario::CANARY_VALUE);
}

#[test]
fn short_timeout_does_not_fail_shared_login() {
    let world = World::slow(|seen| match seen.target.ends_with("/login") {
        true => (600 * MS, logged_in(1, 3600)),
        false => (Duration::ZERO, secret(1)),
    });
    only_the_first_fails(&world, &world.client(World::app_role(1)));
}

#[test]
fn short_timeout_does_not_fail_shared_read() {
    let world = World::slow(|_| (600 * MS, secret(1)));
    only_the_first_fails(
        &world,
        &world.client(World::settings(1).cache(baokit_core::config::CacheConfig::new(10 * SECOND))),
    );
}

#[test]
fn watch_uses_configured_deadline_instead_of_call_timeout() {
    let metadata = r#"{"data":{"current_version":1,"versions":{"1":{"created_time":"2026-01-01T00:00:00Z"}}}}"#;
    let (world, client) = World::slow(move |_| (600 * MS, json(200, metadata))).and_client(1);
    let mut watch = client.watch("openbao+kv2://secret/app").unwrap();
    assert_eq!(world.run(client.timeout(MS).next_version(&mut watch)).unwrap().version(), 1);
}
