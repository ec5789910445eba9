//! Hanging nodes, slow nodes and leaderless clusters, on virtual time: the client fails over from a hanging node, waits
//! for a slow one, and limits its request rate.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Host, ReadOptions, Result, SecretValue};
use scenario::{Reply, SECOND, World, errors, json, nothing, redirect, retry_after, secret, wrap_info, written};

const URI: &str = "openbao+kv2://secret/app";
const NO_LEADER: &str = "local node not active but active cluster node not found";
const OUTAGE: Duration = Duration::from_secs(20);

/// Returns a new path on each call, to avoid the per-secret concurrency limit.
fn next_path() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("app/{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

async fn read(client: &Client<World>) -> Result<()> {
    client.read(format!("openbao+kv2://secret/{}#token", next_path())).await.map(drop)
}

async fn write(client: &Client<World>) -> Result<()> {
    let data = SecretValue::from(serde_json::json!({"token": "new"}));
    client.kv2_write("secret", &next_path(), &data, Some(1)).await.map(drop)
}

fn failures(results: &[Result<()>]) -> Vec<Code> {
    results.iter().filter_map(|result| result.as_ref().err().map(|error| error.code())).collect()
}

#[test]
fn hanging_cluster_is_probed_at_limited_rate_and_no_operation_fails() {
    for writes in [false, true] {
        let world = World::new(|seen| match (seen.at < OUTAGE, seen.method) {
            (true, _) => Reply::Never,
            (_, Method::Get) => secret(1),
            _ => written(2),
        })
        .with_status(|| Reply::Never);
        let client = world.client(World::settings(3).max_concurrent(10_000));
        let results =
            world.run_all((0..300).map(|_| async { if writes { write(&client).await } else { read(&client).await } }));
        assert_eq!(failures(&results), []);
        let most = world.most_in_a_second(SECOND * if writes { 31 } else { 11 } / 10, OUTAGE);
        assert!(most <= 4, "{most} requests in a second");
    }
}

#[test]
fn slow_cluster_is_not_flooded_with_retries() {
    for (milliseconds, deadline, writes, last_first) in [
        (1200, 10, false, false),
        (1200, 10, true, false),
        (2500, 10, false, false),
        (900, 5, false, false),
        // Reverse order: the latest caller resumes first, so each probe is the first attempt of a different call.
        (1200, 10, false, true),
    ] {
        let world = World::slow(move |seen| {
            let response = if seen.method == Method::Get { secret(1) } else { written(2) };
            (Duration::from_millis(milliseconds), response)
        });
        let client = world.client(World::settings(3).max_concurrent(10_000).timeout(deadline * SECOND));
        let results = world.run_all((0..1000).map(|i| {
            let (world, client) = (&world, &client);
            async move {
                world.sleep(OUTAGE * if last_first { 999 - i } else { i } / 1000).await;
                if writes { write(client).await } else { read(client).await }
            }
        }));
        let sent = world.seen().len();
        assert_eq!(failures(&results), [], "{milliseconds} ms, {sent} requests");
        assert!(sent <= 1200, "{milliseconds} ms: {sent} requests for 1000 operations");
    }
}

#[test]
fn latency_recovers_as_soon_as_cluster_stall_ends() {
    let (from, until) = (5 * SECOND, Duration::from_millis(8500));
    let world = World::slow(move |seen| {
        let stalls = seen.at >= from && seen.at < until;
        (if stalls { until - seen.at } else { Duration::from_millis(1) }, secret(1))
    });
    let client = world.client(World::settings(3).max_concurrent(10_000));
    let times = world.run_all((0..2000).map(|i| {
        let (world, client) = (&world, &client);
        async move {
            world.sleep(OUTAGE * i / 2000).await;
            let started = world.elapsed();
            client.read(URI).await.unwrap();
            world.elapsed() - started
        }
    }));
    assert!(*times.iter().max().unwrap() <= 5 * SECOND, "{:?}", times.iter().max());
    assert!(world.seen().len() <= 2200, "{}", world.seen().len());
}

#[test]
fn read_fails_over_within_one_second_despite_old_node_failures() {
    let (world, client) = World::new(|seen| match (seen.node_index(), seen.at.as_secs()) {
        (1, 0..50) | (2, 100..150) => Reply::Fail(FailureKind::Connect),
        (3, 1000..) => Reply::Never,
        _ => secret(1),
    })
    .and_client(3);
    world.run(async {
        for _ in 0..11 {
            client.read(URI).await.unwrap();
            world.sleep(110 * SECOND).await;
        }
        let started = world.elapsed();
        assert_eq!(world.node_indexes().last(), Some(&1), "the client has failed over by now");
        client.read(URI).await.unwrap();
        assert!(world.elapsed() - started <= SECOND);
    });
    let waits: Vec<_> = world.seen().windows(2).map(|pair| pair[1].at - pair[0].at).collect();
    assert!(waits.iter().all(|wait| *wait <= 111 * SECOND), "{waits:?}");
}

#[test]
fn leader_reads_are_rate_limited_while_cluster_has_no_leader() {
    let world = World::new(|seen| if seen.method == Method::Get { nothing() } else { errors(500, NO_LEADER) });
    let client = world.client(World::settings(3).max_concurrent(10_000).timeout(OUTAGE));
    let results =
        world.run_all((0..50).map(|_| async { client.read_with(URI, ReadOptions::new().strong()).await.map(drop) }));
    assert!(failures(&results).iter().all(|code| *code == Code::StaleRead));
    // Two rounds per second, each with a wrapped read and a probe of every node.
    let most = world.most_in_a_second(3 * SECOND, OUTAGE);
    assert!(most <= 12, "{most} requests in a second");
}

#[test]
fn read_behind_load_balancer_drops_connection_to_leaderless_node() {
    for hangs in [false, true] {
        let pinned = Rc::new(Cell::new(true));
        let is_pinned = pinned.clone();
        let (world, client) = World::of_closing_connections(move |seen| match is_pinned.get() {
            _ if !seen.is_probe() => nothing(),
            // A client closes the connection of a request that times out.
            true if hangs => {
                is_pinned.set(false);
                Reply::Never
            }
            true => {
                is_pinned.set(!seen.closes);
                errors(500, NO_LEADER)
            }
            false => json(200, wrap_info("w")),
        })
        .and_client(1);
        let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
        assert_eq!(error.code(), Code::SecretNotFound, "{error}");
        assert!(!pinned.get() && world.elapsed() <= 6 * SECOND, "{:?}", world.elapsed());
    }
}

#[test]
fn redirects_to_dead_leader_are_limited_to_three_requests_per_second() {
    for reply in [|| Reply::Never, || Reply::Fail(FailureKind::Connect)] as [fn() -> Reply; 2] {
        let world = World::new(move |seen| match seen.node_index() {
            _ if seen.at >= OUTAGE => written(2),
            1 => reply(),
            _ => redirect(&format!("http://127.0.0.1:1{}", seen.target)),
        })
        .with_status(|| Reply::Never);
        let client = world.client(World::settings(3).max_concurrent(10_000));
        let results = world.run_all((0..50).map(|_| write(&client)));
        assert_eq!(failures(&results), []);
        let most = world.most_in_a_second(5 * SECOND, OUTAGE);
        assert!(most <= 3, "{most} requests in a second");
    }
}

#[test]
fn operations_waiting_to_retry_succeed_after_recovery() {
    for reply in [|| errors(500, "internal error"), || retry_after(errors(429, "rate limit quota exceeded"), "1")]
        as [fn() -> Reply; 2]
    {
        let world = World::new(move |seen| if seen.at < OUTAGE { reply() } else { secret(1) });
        let client = world.client(World::settings(3).max_concurrent(10_000));
        let results = world.run_all((0..300).map(|_| read(&client)));
        assert_eq!(failures(&results), []);
    }
}

#[test]
fn calls_with_a_short_timeout_recover_from_a_long_outage_at_a_slow_server() {
    let end = 60 * SECOND;
    let world = World::slow(move |seen| match seen.at < end {
        true => (SECOND / 100, errors(503, "Vault is sealed")),
        false => (SECOND * 7 / 10, secret(1)),
    });
    let client = world.client(World::settings(1).timeout(2 * SECOND));
    assert!((0..32).any(|_| world.run(read(&client)).is_ok()) && world.elapsed() > end);
}
