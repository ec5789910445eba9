//! A slow server gets each request once, and a late response still counts. The simulator's overload workload covers
//! many clients.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::config::{CacheConfig, Consistency};
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Host, ReadOptions, Result, SecretValue};
use baokit_devserver::model::Model;
use serde_json::json as value;

use crate::fresh_reads::cluster::is_forwarded;
use crate::scenario::{
    CANARY_TOKEN, MISMATCH, Reply, SECOND, Seen, World, at_index, errors, health, json, leader_status, logged_in,
    modelled, nothing, permission_denied, raw, redirect, retry_after, secret, standby_status, wrap_info, written,
};

pub const URI: &str = "openbao+kv2://secret/app";
const STATUS: &str = "/v1/sys/leader";
const MILLISECOND: Duration = Duration::from_millis(1);

fn blocked() -> Reply {
    raw(403, "text/html", b"<html>Forbidden</html>".to_vec())
}

pub async fn write(client: &Client<World>) -> Result<()> {
    client.kv2_write("secret", "app", &SecretValue::from(value!({"a": "1"})), Some(1)).await.map(drop)
}

/// Returns a world that gives these replies in order, each after its number of seconds, and then none.
pub fn scripted<const N: usize>(replies: [(u32, Reply); N]) -> World {
    let mut replies = replies.into_iter();
    World::slow(move |_| replies.next().map_or((SECOND, Reply::Never), |(seconds, reply)| (seconds * SECOND, reply)))
}

/// Returns the second in which each request was sent.
pub fn send_times(world: &World) -> Vec<u64> {
    world.seen().iter().map(|seen| seen.at.as_secs()).collect()
}

/// Returns a client with one address that knows how to reach the leader. `server` handles all later reads.
fn warm(status: fn() -> Reply, server: fn(&Seen) -> (Duration, Reply)) -> (World, Client<World>) {
    let world = World::slow(move |seen| {
        let (latency, reply) = if seen.at < SECOND { (Duration::ZERO, secret(1)) } else { server(seen) };
        (latency, at_index(reply, "c", 7))
    });
    let (world, client) = world.with_status(status).and_client(1);
    world.run(client.read(URI)).unwrap();
    world.pass(10);
    world.forget();
    (world, client)
}

#[test]
fn slow_write_is_sent_once() {
    let throttled = || errors(429, "rate limit quota exceeded");
    for (nodes, status) in [(1, standby_status as fn() -> Reply), (3, standby_status), (1, throttled)] {
        let (world, client) = scripted([(19, written(2))]).with_status(status).and_client(nodes);
        world.run(write(&client)).unwrap();
        assert_eq!(send_times(&world), [0]);
        assert!(client.stats().attempts <= 3, "only the search, the mount lookup and the write count");
    }
}

#[test]
fn slow_login_is_sent_once_for_all_calls() {
    let world = World::slow(|seen| match seen.method {
        Method::Post => (19 * SECOND, logged_in(1, 3600)),
        _ => (MILLISECOND, secret(1)),
    });
    let world = world.with_status(leader_status);
    let client = world.client(World::app_role(3));
    assert!(world.run_all((0..20).map(|_| client.read(URI))).iter().all(Result::is_ok));
    assert_eq!(world.targets().iter().filter(|target| target.ends_with("/login")).count(), 1);
}

#[test]
fn slow_strong_read_is_wrapped_and_unwrapped_once() {
    let mut model = Model::new(1, CANARY_TOKEN);
    let world = World::slow(move |seen| {
        (if seen.target.ends_with("/unwrap") { 12 * SECOND } else { MILLISECOND }, modelled(&mut model, seen))
    });
    let (world, client) = world.with_status(leader_status).and_client(3);
    world.run(client.write(URI, value!({"a": "1"}))).unwrap();
    world.forget();
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn reads_that_share_a_request_all_wait_for_a_node_without_standbys() {
    let (world, client) = warm(leader_status, |_| (12 * SECOND, secret(2)));
    assert!(world.run_all((0..30).map(|_| client.read(URI))).iter().all(Result::is_ok));
    assert_eq!((send_times(&world), world.notices()), (vec![10, 10], vec![]), "the first read can't be shared");
}

#[test]
fn read_falls_back_without_a_retry_at_the_leader_if_a_standby_responds() {
    let (world, client) =
        warm(standby_status, |seen| (MILLISECOND, if is_forwarded(seen) { Reply::Never } else { secret(1) }));
    world.run(client.read(URI)).unwrap();
    assert_eq!((send_times(&world), client.stats().fallback_reads), (vec![10, 14], 1));
}

#[test]
fn late_response_of_the_leader_is_neither_a_fallback_nor_a_failover() {
    let (world, client) = warm(standby_status, |seen| (6 * SECOND, secret(if is_forwarded(seen) { 2 } else { 1 })));
    assert_eq!((world.run(client.read(URI)).unwrap().version(), send_times(&world)), (2, vec![10, 14]));
    assert_eq!((client.stats().fallback_reads, client.stats().failovers, world.notices()), (0, 0, vec![]));
}

#[test]
fn lost_request_is_retried_after_two_thirds_of_the_timeout_or_90_seconds() {
    for (timeout, retry) in [(30, 20), (3600, 90)] {
        let (world, client) = scripted([(0, Reply::Never), (0, written(2))]).with_status(leader_status).and_client(1);
        world.run(write(&client.timeout(timeout * SECOND))).unwrap();
        assert_eq!(send_times(&world), [0, retry]);
    }
}

#[test]
fn lost_renewal_is_retried_like_any_other_request() {
    let renewed = json(200, r#"{"lease_id":"a","lease_duration":60,"renewable":true}"#);
    let (world, client) = scripted([(0, Reply::Never), (0, renewed)]).with_status(leader_status).and_client(1);
    world.run(client.sys().renew_lease("a", None)).unwrap();
    assert_eq!(send_times(&world), [0, 20]);
}

#[test]
fn failed_liveness_query_leaves_the_usual_time_limit() {
    let replies: [fn() -> Reply; 6] = [
        blocked,
        || json(200, "{}"),
        || errors(503, "Vault is sealed"),
        || Reply::Fail(FailureKind::ProxyDenied),
        || Reply::Fail(FailureKind::Tls),
        || Reply::Never,
    ];
    for status in replies {
        let (world, client) = scripted([(0, Reply::Never), (0, written(2))]).with_status(status).and_client(1);
        world.run(write(&client)).unwrap();
        assert_eq!(send_times(&world), [0, 5]);
    }
}

#[test]
fn request_is_retried_when_a_slow_node_stops_responding() {
    let (world, client) = World::new(|seen| match seen.node_index() {
        1 if seen.target == STATUS && seen.at < 4 * SECOND => leader_status(),
        1 => Reply::Never,
        _ => written(2),
    })
    .and_client(2);
    world.run(write(&client)).unwrap();
    assert_eq!(world.elapsed().as_secs(), 9);
}

#[test]
fn liveness_queries_are_shared_and_carry_no_token() {
    for status in [leader_status, blocked, || Reply::Never] {
        let world = World::new(move |seen| if seen.target == STATUS { status() } else { Reply::Never });
        let client = world.client(World::settings(1).option("headers", r#"{"gateway": "key"}"#));
        world.run_all((0..50).map(|index| {
            let (world, client) = (&world, &client);
            async move {
                world.sleep(MILLISECOND * 10 * index).await;
                client.read(format!("{URI}/{index}")).await.unwrap_err()
            }
        }));
        let queries: Vec<_> = world.seen().into_iter().filter(|seen| seen.target == STATUS).collect();
        assert!((1..=15).contains(&queries.len()), "{} queries", queries.len());
        assert!(queries.iter().all(|seen| seen.token.is_none() && seen.header("gateway") == Some("key")));
        assert_eq!(queries[0].header("x-requested-with"), Some("baokit-liveness"));
    }
}

#[test]
fn first_read_succeeds_if_it_fits_into_the_timeout() {
    for (nodes, status) in [(1, leader_status as fn() -> Reply), (1, blocked), (3, leader_status)] {
        let (world, client) = World::slow(|_| (6 * SECOND, secret(1))).with_status(status).and_client(nodes);
        world.run(client.timeout(10 * SECOND).read(URI)).unwrap();
        assert_eq!(world.elapsed(), 6 * SECOND);
        assert!(world.most_in_flight() <= 2);
    }
}

#[test]
fn late_404_of_a_read_counts() {
    let (world, client) = scripted([(6, nothing())]).with_status(blocked).and_client(1);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretNotFound);
}

#[test]
fn late_failure_of_a_write_does_not_hide_the_success_of_its_retry() {
    for late in [errors(400, MISMATCH), errors(500, "internal error"), Reply::Fail(FailureKind::AfterSend)] {
        let (world, client) = scripted([(6, late), (2, written(2))]).with_status(blocked).and_client(1);
        world.run(write(&client)).unwrap();
        assert_eq!(send_times(&world), [0, 5]);
    }
}

#[test]
fn overdue_attempt_outlasts_a_retry_that_has_no_time_left() {
    let throttled = retry_after(errors(429, "rate limit quota exceeded"), "60");
    let (world, client) = scripted([(25, secret(1)), (0, throttled)]).with_status(blocked).and_client(1);
    world.run(client.read(URI)).unwrap();
}

#[test]
fn login_whose_retry_is_rejected_waits_for_the_attempt_that_spent_the_secret_id() {
    let rejected = || errors(400, "invalid role or secret ID");
    let failed = Err(Code::AuthenticationFailed);
    for (first, expected, seconds) in
        [(logged_in(1, 3600), Ok(()), 8), (rejected(), failed, 8), (Reply::Never, failed, 15)]
    {
        let world = scripted([(8, first), (0, rejected()), (0, secret(1))]).with_status(blocked);
        let result = world.run(world.client(World::app_role(1)).read(URI));
        assert_eq!((result.map(drop).map_err(|error| error.code()), world.elapsed().as_secs()), (expected, seconds));
    }
}

#[test]
fn overdue_attempt_is_cancelled_when_the_token_is_replaced() {
    let world = scripted([
        (0, logged_in(1, 3600)),
        (7, secret(1)),
        (0, errors(403, "permission denied")),
        (0, logged_in(2, 3600)),
        (4, secret(2)),
    ]);
    let world = world.with_status(blocked);
    assert_eq!(world.run(world.client(World::app_role(1)).read(URI)).unwrap().version(), 2);
}

#[test]
fn overdue_write_keeps_other_writes_of_its_secret_waiting() {
    let world = World::slow(|seen| match seen.at.as_secs() {
        0 => (9 * SECOND, written(2)),
        1..9 => (MILLISECOND, Reply::Fail(FailureKind::Connect)),
        _ => (MILLISECOND, written(3)),
    });
    let (world, client) = world.with_status(blocked).and_client(1);
    let data = SecretValue::from(value!({"a": "1"}));
    let results = world.run_all([1, 2].map(|cas| client.kv2_write("secret", "app", &data, Some(cas))));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(world.seen().iter().find(|seen| seen.body.contains(r#""cas":2"#)).unwrap().at, 9 * SECOND);
}

#[test]
fn worker_sends_no_queries() {
    let world = World::slow(|_| (6 * SECOND, secret(1)));
    world.isolate_tasks();
    let (world, client) = world.and_client(1);
    world.run(client.timeout(10 * SECOND).read(URI)).unwrap();
    assert_eq!(send_times(&world), [0, 5]);
}

#[test]
fn client_of_a_secrets_api_sends_no_queries() {
    let world = World::new(|_| Reply::Never);
    let client = world.client(World::settings(1).secrets_api("https://api.example"));
    world.run_all((0..3).map(|_| async { client.read(URI).await.unwrap_err() }));
    assert!(world.seen().len() > 1 && world.targets().iter().all(|target| target.starts_with("/api/")));
}

#[test]
fn calls_that_wait_for_a_login_leave_its_attempt_open_on_a_worker() {
    let world = World::slow(|seen| match seen.method {
        Method::Post if seen.at < SECOND => (6 * SECOND, logged_in(1, 3600)),
        Method::Post => (MILLISECOND, errors(400, "invalid role or secret ID")),
        _ => (MILLISECOND, secret(1)),
    });
    world.isolate_tasks();
    let client = world.client(World::app_role(1));
    assert!(world.run_all((0..10).map(|_| client.read(URI))).iter().all(Result::is_ok));
}

#[test]
fn rejected_retry_of_a_login_starts_the_backoff_even_if_the_call_is_cancelled() {
    let world = scripted([(0, Reply::Never), (0, errors(400, "invalid role or secret ID"))]).with_status(blocked);
    let client = world.client(World::app_role(1));
    assert!(world.run(baokit_core::within(&world, 6 * SECOND, client.read(URI))).is_none());
    assert_eq!((world.run(client.read(URI)).unwrap_err().code(), world.seen().len()), (Code::AuthenticationFailed, 2));
}

#[test]
fn slow_read_is_sent_once_if_the_listed_standbys_forward_everything() {
    let world = World::slow(|seen| match seen.target.contains("health") {
        true => (MILLISECOND, health(true, "disabled")),
        false => (12 * SECOND, secret(1)),
    });
    let (world, client) = world.with_health().with_status(standby_status).and_client(3);
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn slow_probe_for_the_leader_is_sent_once() {
    let is_probe = |seen: &Seen| seen.method == Method::Post;
    let world = World::slow(move |seen| match is_probe(seen) {
        true => (12 * SECOND, json(200, wrap_info("nothing"))),
        false => (MILLISECOND, nothing()),
    });
    let (world, client) = world.with_status(leader_status).and_client(3);
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    assert_eq!((error.code(), world.seen().into_iter().filter(is_probe).count()), (Code::SecretNotFound, 1));
}

#[test]
fn slow_cache_miss_is_sent_once_for_all_readers() {
    let world = World::slow(|_| (12 * SECOND, secret(1))).with_status(leader_status);
    let client = world.client(World::settings(1).cache(CacheConfig::new(SECOND)));
    assert!(world.run_all((0..30).map(|_| client.read(URI))).iter().all(Result::is_ok));
    assert_eq!(send_times(&world), [0]);
}

#[test]
fn late_denial_is_confirmed_by_another_node() {
    let mut lagging = None;
    let world = World::slow(move |seen| {
        let is_lagging = *lagging.get_or_insert(seen.node_index()) == seen.node_index();
        (SECOND * 3 / 2, if is_lagging { permission_denied() } else { secret(1) })
    });
    world.run(world.client(World::settings(2).consistency(Consistency::Session)).read(URI)).unwrap();
}

#[test]
fn timed_out_cache_refresh_does_not_delay_the_failover_of_the_next_read() {
    let world = World::new(|seen| if (1..6).contains(&seen.at.as_secs()) { Reply::Never } else { secret(1) });
    let client = world.client(World::settings(3).cache(CacheConfig::new(SECOND).stale_if_error(60 * SECOND)));
    world.run(client.read(URI)).unwrap();
    world.pass(3);
    world.run(client.read(URI)).unwrap();
    world.run(client.read(format!("{URI}/other"))).unwrap();
    assert_eq!(world.elapsed().as_secs(), 6);
}

#[test]
fn query_after_a_slow_redirect_leaves_time_for_a_retry() {
    let (world, client) = World::slow(|seen| match (seen.target == STATUS, seen.at.as_secs()) {
        (true, ..12) => (MILLISECOND, standby_status()),
        (true, _) => (MILLISECOND, Reply::Never),
        (false, 0) => (12 * SECOND, redirect(&format!("https://leader{}", seen.target))),
        (false, _) => (MILLISECOND, written(2)),
    })
    .and_client(1);
    world.run(write(&client)).unwrap();
    assert_eq!(world.elapsed().as_secs(), 17);
}
