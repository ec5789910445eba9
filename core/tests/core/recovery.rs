//! Behaviour during an outage, on virtual time: the circuit breaker, the retry budget and failover.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Host, Result, SecretValue};
use scenario::{
    Reply, SECOND, Seen, World, errors, json, logged_in, permission_denied, raw, redirect, secret, written,
};

const URI: &str = "openbao+kv2://secret/app#token";
const NO_LEADER: &str = "local node not active but active cluster node not found";

fn data() -> SecretValue {
    SecretValue::from(serde_json::json!({"token": "new"}))
}

fn serve(seen: &Seen) -> Reply {
    match (seen.method, seen.target.as_str()) {
        (_, "/v1/auth/approle/login") => logged_in(1, 3600),
        (Method::Get, _) => secret(1),
        _ => written(1),
    }
}

fn connect() -> Reply {
    Reply::Fail(FailureKind::Connect)
}

/// A cluster that returns `reply` until `end`, and then recovers.
fn down_until(end: Duration, reply: fn() -> Reply) -> impl FnMut(&Seen) -> Reply {
    move |seen| if seen.at < end { reply() } else { serve(seen) }
}

/// Returns a new path on each call, to avoid the per-secret concurrency limit.
fn next_path() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("app/{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

async fn read(client: &Client<World>) -> Result<()> {
    client.read(format!("openbao+kv2://secret/{}#token", next_path())).await.map(drop)
}

async fn write(client: &Client<World>) -> Result<()> {
    client.kv2_write("secret", &next_path(), &data(), None).await.map(drop)
}

/// Starts `count` operations evenly spread across `over`. If `mixed`, every third one is a write.
fn run_over(world: &World, client: &Client<World>, count: u32, over: Duration, mixed: bool) -> Vec<Result<()>> {
    world.run_all((0..count).map(|i| async move {
        world.sleep(over * i / count).await;
        if mixed && i % 3 == 0 { write(client).await } else { read(client).await }
    }))
}

#[test]
fn outage_limits_probes_to_three_per_second_and_all_waiters_recover() {
    let of_a_proxy = || raw(502, "text/html", b"<html>no node is up</html>".to_vec());
    for reply in [connect, || errors(503, "Vault is sealed"), || errors(500, NO_LEADER), of_a_proxy] {
        let world = World::new(down_until(20 * SECOND, reply));
        let client = world.client(World::settings(3).max_concurrent(10_000));
        let results = run_over(&world, &client, 1000, 10 * SECOND, false);
        assert!(results.iter().all(Result::is_ok));
        assert!(world.most_in_a_second(SECOND, 20 * SECOND) <= 3, "{:?}", world.most_in_a_second(SECOND, 20 * SECOND));
        let first = world.seen().iter().map(|seen| seen.at).find(|at| *at >= 20 * SECOND).unwrap();
        assert!(first <= 20 * SECOND + SECOND / 2, "{first:?}");
        assert!(world.elapsed() <= first + SECOND / 100, "all waiters resume together: {:?}", world.elapsed());
    }
}

#[test]
fn operations_in_flight_when_outage_starts_all_recover() {
    // Every operation has already made its first attempt. Resending after the outage must not use the retry budget.
    let world = World::new(down_until(20 * SECOND, connect));
    let client = world.client(World::settings(3).max_concurrent(1000));
    let results = world.run_all((0..1000).map(|_| read(&client)));
    assert!(results.iter().all(Result::is_ok));
    assert!(world.most_in_a_second(SECOND, 20 * SECOND) <= 3);
    assert!(world.elapsed() < 21 * SECOND, "{:?}", world.elapsed());
}

#[test]
fn reads_writes_and_logins_share_probe_rate_limit() {
    let world = World::new(down_until(20 * SECOND, connect));
    let client = world.client(World::settings(3).max_concurrent(10_000));
    let results = run_over(&world, &client, 2000, 19 * SECOND, true);
    assert!(results.iter().all(Result::is_ok));
    assert!(world.most_in_a_second(SECOND, 20 * SECOND) <= 3, "{}", world.most_in_a_second(SECOND, 20 * SECOND));
    assert!(world.elapsed() < 22 * SECOND, "{:?}", world.elapsed());

    let world = World::new(down_until(20 * SECOND, connect));
    let client = world.client(World::app_role(3).max_concurrent(10_000));
    let results = run_over(&world, &client, 2000, 19 * SECOND, true);
    assert!(results.iter().all(Result::is_ok));
    assert!(world.most_in_a_second(SECOND, 20 * SECOND) <= 3);
    let logins = world.seen().iter().filter(|seen| seen.at >= 20 * SECOND && seen.target.ends_with("login")).count();
    assert_eq!(logins, 1, "all operations share one login");
}

#[test]
fn long_outage_fails_operations_at_deadline_with_cause() {
    let world = World::new(|_| errors(503, "Vault is sealed"));
    let client = world.client(World::settings(2).max_concurrent(1000).timeout(5 * SECOND));
    let results = world.run_all((0..100).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            world.sleep(SECOND * i / 10).await;
            let started = world.elapsed();
            let result = read(client).await;
            (result.unwrap_err(), world.elapsed() - started)
        }
    }));
    for (error, took) in results {
        assert_eq!(error.code(), Code::ServerSealed, "{error}");
        assert!(error.node().is_some(), "{error}");
        assert!(took > 4 * SECOND && took <= 5 * SECOND, "{took:?}");
    }
}

#[test]
fn unresponsive_nodes_do_not_block_past_deadline() {
    let world = World::new(|_| Reply::Never);
    let client = world.client(World::settings(3).max_concurrent(1000).timeout(8 * SECOND));
    let results = world.run_all((0..100).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            world.sleep(SECOND * i / 10).await;
            let started = world.elapsed();
            let code = if i % 2 == 0 { read(client).await } else { write(client).await }.unwrap_err().code();
            (code, world.elapsed() - started)
        }
    }));
    assert!(results.iter().all(|(_, took)| *took <= 8 * SECOND), "{results:?}");
    let known = [Code::DeadlineExceeded, Code::Indeterminate];
    assert!(results.iter().all(|(code, _)| known.contains(code)), "{results:?}");
}

#[test]
fn reads_continue_during_election_and_writes_resume_within_500_ms() {
    let end = 7 * SECOND + Duration::from_millis(123);
    let (world, client) = World::new(move |seen| match seen.method {
        Method::Get => secret(1),
        _ if seen.at < end => errors(500, NO_LEADER),
        _ => written(1),
    })
    .and_client(3);
    let took = world.run_all((0..2).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            if i == 0 {
                write(client).await.unwrap();
                return world.elapsed();
            }
            let mut longest = Duration::ZERO;
            for _ in 0..60 {
                let started = world.elapsed();
                read(client).await.unwrap();
                longest = longest.max(world.elapsed() - started);
                world.sleep(SECOND / 10).await;
            }
            longest
        }
    }));
    assert!(took[0] > end && took[0] <= end + SECOND / 2 + Duration::from_millis(2), "{:?}", took[0]);
    assert!(took[1] <= Duration::from_millis(3), "{:?}", took[1]);
}

#[test]
fn isolated_tasks_recover_from_outage_without_waking_each_other() {
    let world = World::of_isolated_tasks(down_until(5 * SECOND, connect));
    let client = world.client(World::settings(3).max_concurrent(200));
    let results = world.run_all((0..200).map(|_| read(&client)));
    assert!(results.iter().all(Result::is_ok));
    assert_eq!(world.clock().wakes_between_tasks(), 0);
    assert!(world.most_in_a_second(SECOND, 5 * SECOND) <= 3);
    assert!(world.elapsed() < 6 * SECOND, "{:?}", world.elapsed());
}

#[test]
fn cancelled_probe_does_not_block_other_operations() {
    let (world, client) =
        World::new(|seen| if seen.at < SECOND / 2 { Reply::Never } else { serve(seen) }).and_client(1);
    // This read opens the circuit after its first attempt, and is cancelled while it probes.
    let dropped = with_timeout(&world, 7 * SECOND, read(&client));
    world.run(dropped);
    let started = world.elapsed();
    world.run(read(&client)).unwrap();
    assert!(world.elapsed() - started <= SECOND, "{:?}", world.elapsed() - started);
}

/// Runs `work` and drops it after `limit`.
async fn with_timeout(world: &World, limit: Duration, work: impl Future<Output = Result<()>>) {
    let (mut work, mut limit) = (std::pin::pin!(work), std::pin::pin!(world.sleep(limit)));
    std::future::poll_fn(|context| match work.as_mut().poll(context) {
        std::task::Poll::Ready(_) => std::task::Poll::Ready(()),
        std::task::Poll::Pending => limit.as_mut().poll(context),
    })
    .await;
}

#[test]
fn deposed_leader_is_used_again_if_it_recovers_first() {
    // Node 1 is a deposed leader. Then the other nodes go down, and node 1 recovers.
    let dead = Rc::new(Cell::new(false));
    let others = dead.clone();
    let (world, client) = World::new(move |seen| match (seen.node_index(), others.get()) {
        (1, false) => redirect(&format!("{}{}", seen.node, seen.target)),
        (1, true) if seen.at >= 3 * SECOND => serve(seen),
        (_, true) => connect(),
        _ => serve(seen),
    })
    .and_client(3);
    world.run(client.kv2_write("secret", "app", &data(), Some(0))).unwrap();
    dead.set(true);
    world.run(write(&client)).unwrap();
    assert!(world.elapsed() < 5 * SECOND, "{:?}", world.elapsed());
}

#[test]
fn health_and_pinned_calls_bypass_open_circuit_without_closing_it() {
    let health = r#"{"initialized":true,"sealed":true,"standby":true,"version":"2.7.2","server_time_utc":1}"#;
    let world = World::new(move |seen| match seen.target.contains("sys/health") {
        true => json(200, health),
        false if seen.target.contains("sys/mounts") => json(200, r#"{"data":{}}"#),
        false => errors(503, "Vault is sealed"),
    });
    let client = world.client(World::settings(2).timeout(4 * SECOND));
    let results = world.run_all((0..3).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            world.sleep(i * SECOND).await;
            let started = world.elapsed();
            match i {
                0 => drop(read(client).await),
                1 => drop(client.sys().health().await.unwrap_or_else(|error| panic!("{error}"))),
                _ => {
                    let sys = client.sys().at("http://127.0.0.1:2").unwrap_or_else(|error| panic!("{error}"));
                    drop(sys.mounts().await.unwrap_or_else(|error| panic!("{error}")));
                }
            }
            world.elapsed() - started
        }
    }));
    assert!(results[0] >= 3 * SECOND, "the outage continues: {results:?}");
    assert!(results[1] < SECOND / 10 && results[2] < SECOND / 10, "{results:?}");
    let reads = world.seen().iter().filter(|seen| seen.target.contains("/data/")).count();
    assert!(reads <= 9, "{reads}");
}

#[test]
fn not_found_closes_the_leaders_circuit_unless_a_proxy_sent_it() {
    let pause_after = |not_found: fn() -> Reply| {
        let mut replies = [errors(500, NO_LEADER), not_found()].into_iter();
        let (world, client) = World::new(move |seen| replies.next().unwrap_or_else(|| serve(seen))).and_client(1);
        world.run(client.kv2_write("secret", "app", &data(), Some(1))).unwrap_err();
        world.run(write(&client)).unwrap();
        let changes: Vec<_> =
            world.seen().iter().filter(|seen| seen.method != Method::Get).map(|seen| seen.at).collect();
        changes[2] - changes[1]
    };
    assert!(pause_after(scenario::nothing) < SECOND / 10);
    assert!(pause_after(|| raw(404, "text/plain", b"404 page not found".to_vec())) > SECOND / 10);
}

#[test]
fn close_wakes_operations_waiting_for_recovery() {
    let (world, client) = World::new(|_| connect()).and_client(1);
    let results = world.run_all((0..10).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            if i < 9 {
                return read(client).await.map_err(|error| error.code());
            }
            world.sleep(SECOND + SECOND / 4).await;
            client.close();
            Ok(())
        }
    }));
    assert!(results[..9].iter().all(|result| *result == Err(Code::ClientClosed)), "{results:?}");
    assert_eq!(world.elapsed(), SECOND + SECOND / 4);
}

#[test]
fn retry_budget_allows_100_retries_then_20_per_second() {
    let world = World::new(|_| errors(500, "boom"));
    let client = world.client(World::settings(3).max_concurrent(1000).timeout(10 * SECOND));
    let results = world.run_all((0..1000).map(|_| read(&client)));
    let codes: Vec<_> = results.iter().map(|result| result.as_ref().unwrap_err().code()).collect();
    assert!(codes.iter().all(|code| *code == Code::ServerError), "{codes:?}");
    assert!(world.seen().len() <= 1000 + 100 + 200, "{} requests", world.seen().len());
    assert!(world.elapsed() <= 10 * SECOND);
}

#[test]
fn redirects_to_leader_do_not_use_retry_budget() {
    let world = World::new(|seen| match seen.node_index() {
        1 => redirect(&format!("http://127.0.0.1:2{}", seen.target)),
        _ => serve(seen),
    });
    let client = world.client(World::settings(2).max_concurrent(1000));
    let results = world.run_all((0..1000).map(|_| read(&client)));
    assert!(results.iter().all(Result::is_ok));
    assert!(world.elapsed() < SECOND / 10, "{:?}", world.elapsed());
}

#[test]
fn denial_is_confirmed_by_exactly_one_other_node() {
    let refusals: [(fn() -> Reply, Code); 3] = [
        (permission_denied, Code::PermissionDenied),
        (|| errors(404, "no handler for route \"secret/data/app\". route entry not found."), Code::MountNotFound),
        // A static token, which the client can't replace.
        (|| errors(403, "permission denied"), Code::AuthenticationFailed),
    ];
    for (refusal, code) in refusals {
        let (world, client) = World::new(move |_| refusal()).and_client(3);
        let error = world.run(read(&client)).unwrap_err();
        assert_eq!((error.code(), error.tries(), world.node_indexes()), (code, 2, vec![1, 2]));
        assert!(error.node().is_some());

        let (world, client) =
            World::new(move |seen| if seen.node_index() == 1 { refusal() } else { serve(seen) }).and_client(3);
        world.run(read(&client)).unwrap();
        assert_eq!(world.node_indexes(), [1, 2], "the first node was lagging");

        // If the second node is unreachable, the third confirms. The first is never tried again.
        let (world, client) =
            World::new(move |seen| if seen.node_index() == 2 { connect() } else { refusal() }).and_client(3);
        assert_eq!(world.run(read(&client)).unwrap_err().code(), code);
        assert_eq!(world.node_indexes(), [1, 2, 3]);
    }
}

#[test]
fn unconfirmed_denial_is_returned_at_deadline() {
    let world = World::new(|_| permission_denied());
    let client = world.client(World::settings(2).max_concurrent(1000).timeout(2 * SECOND));
    let results = world.run_all((0..1000).map(|_| read(&client)));
    let codes: Vec<_> = results.iter().map(|result| result.as_ref().unwrap_err().code()).collect();
    assert!(codes.iter().all(|code| *code == Code::PermissionDenied), "{:?}", codes.last());
    let queried_twice = world.seen().len() - 1000;
    assert!((100..=140).contains(&queried_twice), "{queried_twice}");
    assert!(world.node_indexes()[1000..].iter().all(|node| *node == 2), "a node never confirms its own denial");
}

#[test]
fn denied_write_with_lost_confirmation_is_indeterminate() {
    let (world, client) =
        World::new(
            |seen| if seen.node_index() == 1 { permission_denied() } else { Reply::Fail(FailureKind::AfterSend) },
        )
        .and_client(2);
    assert_eq!(world.run(write(&client)).unwrap_err().code(), Code::Indeterminate);
}

#[test]
fn new_token_unknown_to_lagging_node_is_tried_on_another() {
    // Node 1 lags and doesn't know the second token. The first token has been revoked.
    let mut logins = 0;
    let world = World::new(move |seen| {
        if seen.target.ends_with("login") {
            logins += 1;
            return logged_in(logins, 3600);
        }
        let is_new = seen.token.as_deref() == Some("hvs.canary-token-2");
        if is_new && seen.node_index() == 2 { secret(1) } else { errors(403, "permission denied") }
    });
    let client = world.client(World::app_role(2));
    world.run(read(&client)).unwrap();
    assert_eq!(world.seen().iter().filter(|seen| seen.target.ends_with("login")).count(), 2);
}

#[test]
fn unseal_is_not_delayed_by_open_circuit() {
    let is_sealed = Rc::new(Cell::new(true));
    let sealed = is_sealed.clone();
    let world = World::new(move |seen| match seen.target.as_str() {
        "/v1/sys/unseal" => {
            sealed.set(false);
            json(
                200,
                r#"{"type":"shamir","initialized":true,"sealed":false,"t":1,"n":1,"progress":0,"version":"2.7.2","storage_type":"raft"}"#,
            )
        }
        _ if sealed.get() => errors(503, "Vault is sealed"),
        _ => secret(1),
    });
    let client = world.client(World::settings(3).timeout(3 * SECOND));
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::ServerSealed);
    let started = world.elapsed();
    let node = client.sys().at("http://127.0.0.1:2").unwrap();
    world.run(node.unseal("share")).unwrap();
    assert!(world.elapsed() - started < SECOND / 10, "{:?}", world.elapsed() - started);
    assert!(!is_sealed.get());
}

#[test]
fn retry_behind_load_balancer_uses_new_connection() {
    // The load balancer would keep routing the same connection to a sealed node.
    let world = World::new(|_| errors(503, "Vault is sealed"));
    let client = world.client(World::settings(1).timeout(3 * SECOND));
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::ServerSealed);
    let closed: Vec<_> = world.seen().iter().map(|seen| seen.closes).collect();
    assert!(closed.len() > 2 && !closed[0] && closed[1..].iter().all(|closes| *closes), "{closed:?}");

    let world = World::new(|_| errors(503, "Vault is sealed"));
    let client = world.client(World::settings(3).timeout(3 * SECOND));
    assert!(world.run(client.read(URI)).is_err() && world.seen().iter().all(|seen| !seen.closes));
}
