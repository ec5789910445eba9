//! The load that clients put on a server during conflicts, rejections, rate limits and outages, on virtual time.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::cell::Cell;
use std::time::Duration;

use baokit_core::config::Consistency;
use baokit_core::http::Method;
use baokit_core::{Client, Code, Host};
use futures_util::future::join;
use serde_json::json;

use crate::fresh_reads::cluster::{Cluster, Server};
use crate::keep;
use crate::scenario::{self, Reply, SECOND, Seen, World, errors, logged_in, permission_denied, retry_after, secret};

const URI: &str = "openbao+kv2://secret/app";

fn count(world: &World, suffix: &str) -> usize {
    world.targets().iter().filter(|target| target.ends_with(suffix)).count()
}

/// Has 100 clients write their own key of one secret concurrently. Returns the number of successes and of strong reads.
fn write_own_keys(allows_patch: bool) -> (usize, usize) {
    let cluster = Cluster::with_secret(Server::V2_7);
    cluster.delay(|seen| if seen.method == Method::Get && !seen.is_wrapped() { Duration::ZERO } else { SECOND / 100 });
    cluster.proxy(move |seen, _| (seen.method == Method::Patch && !allows_patch).then(permission_denied));
    let clients: Vec<_> = (0..100).map(|_| cluster.client(3, Consistency::Leader)).collect();
    cluster.world.run_all(clients.iter().map(|client| client.read(URI)));
    cluster.world.forget();

    let writes = clients.iter().enumerate().map(|(number, client)| client.write(format!("{URI}#key{number}"), "1"));
    let successes = cluster.world.run_all(writes).iter().flatten().count();
    assert_eq!(cluster.stored().as_object().unwrap().len(), 1 + successes);
    (successes, count(&cluster.world, "/unwrap"))
}

#[test]
fn concurrent_key_writes_succeed_without_strong_reads() {
    assert_eq!(write_own_keys(true), (100, 0));
}

#[test]
fn concurrent_key_writes_succeed_without_patch() {
    let (successes, strong_reads) = write_own_keys(false);
    assert!(successes >= 98 && strong_reads < 550, "{successes} successes, {strong_reads} strong reads");
}

#[test]
fn value_destroyed_after_a_conflict_is_not_written_back() {
    // A null can't be sent as a PATCH.
    for (value, nodes) in [(json!("1"), 1), (json!("1"), 3), (json!(null), 1), (json!(null), 3)] {
        let cluster = Cluster::with_secret(Server::V2_7);
        let world = &cluster.world;
        let client = cluster.client(nodes, Consistency::Leader);
        world.run(client.read(URI)).unwrap();
        cluster.conflict_with_next_write(json!({"leaked": "1"}));
        let destroy = async {
            for _ in 0..1000 {
                world.sleep(SECOND / 2000).await;
                if cluster.stored()["leaked"] == "1" {
                    break;
                }
            }
            // The old leader keeps serving the rival's version, which its successor destroys.
            cluster.replicate();
            cluster.depose_leader(2);
            cluster.change("POST", "secret/destroy/app", json!({"versions": [2]}));
        };
        world.run(join(client.write(format!("{URI}#new"), value.clone()), destroy)).0.unwrap();
        assert_eq!(cluster.stored(), json!({"new": value}), "{nodes} nodes");
    }
}

fn token_rejected() -> Reply {
    errors(403, "permission denied")
}

fn token_info() -> Reply {
    scenario::json(200, r#"{"data":{"policies":[],"ttl":3600,"creation_ttl":3600,"renewable":true,"num_uses":0}}"#)
}

/// Returns a world in which logins succeed, and `server` handles all other requests.
fn with_logins(server: impl Fn(&Seen) -> Reply + 'static) -> (World, Client<World>) {
    let mut logins = 0;
    let world = World::new(move |seen| {
        if !seen.target.ends_with("/login") {
            return server(seen);
        }
        logins += 1;
        logged_in(logins, 3600)
    });
    let client = world.client(World::app_role(3));
    (world, client)
}

#[test]
fn logins_back_off_while_new_tokens_are_rejected() {
    let (world, client) = with_logins(|seen| if seen.at < 130 * SECOND { token_rejected() } else { secret(1) });
    for _ in 0..240 {
        for result in world.run_all((0..4).map(|number| client.read(format!("{URI}/{number}")))) {
            assert_eq!(result.unwrap_err().code(), Code::AuthenticationFailed);
        }
        world.run(world.sleep(SECOND / 2));
    }
    // Two logins at the start, and one after each pause: 1, 2, 4, 8, 16, 30 and 30 s.
    assert_eq!((count(&world, "/login"), count(&world, "/lookup-self")), (9, 8));
    let message = world.run(client.read(URI)).unwrap_err().to_string();
    assert!(message.contains("token_bound_cidrs") && message.contains("next login attempt"), "{message}");

    world.pass(30);
    world.run(client.read(URI)).unwrap();
}

#[test]
fn denied_path_does_not_start_the_login_backoff() {
    let denials: [fn() -> Reply; 2] = [permission_denied, token_rejected];
    let lookups: [fn() -> Reply; 3] = [token_info, permission_denied, || errors(500, "internal error")];
    for denial in denials {
        for lookup in lookups {
            let (world, client) = with_logins(move |seen| match seen.target.as_str() {
                "/v1/auth/token/lookup-self" => lookup(),
                "/v1/secret/data/app" => secret(1),
                _ => denial(),
            });
            for _ in 0..5 {
                assert_eq!(world.run(client.read(format!("{URI}/denied"))).unwrap_err().retry_after(), None);
            }
            world.run(client.read(URI)).unwrap();
        }
    }
}

#[test]
fn revoked_tokens_that_had_worked_are_replaced_immediately() {
    let is_revoked = Cell::new(false);
    let (world, client) =
        with_logins(move |_| if is_revoked.replace(!is_revoked.get()) { token_rejected() } else { secret(1) });
    for _ in 0..10 {
        world.run(client.read(URI)).unwrap();
    }
    assert_eq!((count(&world, "/login"), count(&world, "/lookup-self")), (10, 0));
}

fn throttled(seconds: u64) -> Reply {
    retry_after(errors(429, "rate limit quota exceeded"), &seconds.to_string())
}

/// Returns a server that blocks all requests for 10 s once it gets more than 10 in a second.
fn blocking_quota() -> World {
    let mut blocked_until = Duration::ZERO;
    let mut admitted = Vec::new();
    World::new(move |seen| {
        if seen.at >= blocked_until {
            admitted.retain(|second| *second == seen.at.as_secs());
            if admitted.len() < 10 {
                admitted.push(seen.at.as_secs());
                return secret(1);
            }
            blocked_until = seen.at + 10 * SECOND;
        }
        throttled((blocked_until - seen.at).as_secs())
    })
}

#[test]
fn retries_do_not_keep_a_quota_blocked() {
    let world = &blocking_quota();
    let burst = [Duration::ZERO; 30].into_iter();
    let steady = (0..240).map(|number| number * SECOND / 2);
    let results = world.run_all(burst.chain(steady).map(|start| async move {
        world.sleep(start).await;
        let result = world.client(World::settings(1)).read(URI).await;
        (start, result.is_ok(), world.elapsed() - start)
    }));
    let failures = results.iter().filter(|(_, is_ok, _)| !is_ok).count();
    let last_blocked = results.iter().filter(|(.., time)| *time > SECOND).map(|(start, ..)| *start).max().unwrap();
    assert!(failures <= 5 && last_blocked < 30 * SECOND, "{failures} failures, blocked until {last_blocked:?}");
}

const INTERNAL_ERROR: fn() -> Reply = || errors(500, "internal error");
const SEALED: fn() -> Reply = || errors(503, "Vault is sealed");

fn failing_until(end: Duration, failure: fn() -> Reply) -> World {
    World::new(move |seen| if seen.at < end { failure() } else { secret(1) })
}

/// Has 50 clients read concurrently, and checks that all succeed.
fn read_with_many_clients(world: &World, nodes: usize) {
    for result in world.run_all((0..50).map(|_| async { world.client(World::settings(nodes)).read(URI).await })) {
        result.unwrap();
    }
}

#[test]
fn lasting_server_error_gets_about_one_request_per_node_and_second() {
    let requests = [1, 3].map(|nodes| {
        let (world, client) = failing_until(Duration::MAX, INTERNAL_ERROR).and_client(nodes);
        assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::ServerError);
        world.seen().len()
    });
    assert!(requests[0] <= 33 && requests[1] <= 3 * 33, "{requests:?}");
}

#[test]
fn idle_client_slows_its_probes_of_a_sealed_cluster() {
    let world = World::new(|_| SEALED());
    let client = world.client(World::app_role(3));
    world.run(join(client.keep_token_alive(), async {
        world.sleep(60 * SECOND).await;
        world.forget();
        world.sleep(300 * SECOND).await;
        client.close();
    }));
    let requests = world.seen().len();
    assert!((60..150).contains(&requests), "{requests} requests in 300 s");
}

#[test]
fn end_of_an_election_is_noticed_within_two_seconds() {
    for (failure, limit) in [(SEALED, SECOND / 2), (INTERNAL_ERROR, 2 * SECOND)] {
        for (seconds, nodes) in [(8, 1), (8, 3), (22, 1), (22, 3)] {
            let world = failing_until(seconds * SECOND, failure);
            read_with_many_clients(&world, nodes);
            let delay = world.elapsed() - seconds * SECOND;
            assert!(delay < limit + SECOND / 100, "{delay:?} after {seconds} s");
        }
    }
}

#[test]
fn long_pause_leaves_time_for_a_last_attempt() {
    for failure in [SEALED, INTERNAL_ERROR, || errors(429, "rate limit quota exceeded"), || throttled(28)] {
        read_with_many_clients(&failing_until(29 * SECOND, failure), 1);
    }
}

#[test]
fn call_with_a_short_timeout_notices_the_end_of_a_long_outage() {
    let (world, client) = failing_until(120 * SECOND, SEALED).and_client(3);
    world.run(client.timeout(120 * SECOND).read(URI)).unwrap_err();
    world.run(client.timeout(SECOND).read(URI)).unwrap();
}

/// Checks that the 100 requests to `suffix` after the start are spread over the time from `earliest` to `latest`.
fn assert_spread(world: &World, suffix: &str, earliest: u64, latest: u64) {
    let requests = world.seen().into_iter().filter(|seen| seen.target.ends_with(suffix) && seen.at > SECOND);
    let seconds: Vec<_> = requests.map(|seen| seen.at.as_secs()).collect();
    assert_eq!(seconds.len(), 100, "{suffix}");
    assert!(seconds.iter().all(|second| (earliest..=latest).contains(second)), "{suffix}: {seconds:?}");
    let peak = seconds.chunk_by(u64::eq).map(<[u64]>::len).max().unwrap();
    assert!(peak <= 15, "{suffix}: {peak} in one second");
}

#[test]
fn clients_that_start_together_refresh_their_tokens_at_different_times() {
    for (is_renewable, suffix) in [(true, "/renew-self"), (false, "/login")] {
        let auth = json!({"auth": {"client_token": "t", "lease_duration": 300, "renewable": is_renewable}}).to_string();
        let world = World::new(move |seen| match seen.method {
            Method::Get => secret(1),
            _ => scenario::json(200, auth.clone()),
        });
        world.run_all((0..100).map(|_| async {
            let client = world.client(World::app_role(1));
            for pause in [165].into_iter().chain([1; 40]) {
                client.read(URI).await.unwrap();
                world.sleep(pause * SECOND).await;
            }
        }));
        assert_spread(&world, suffix, 170, 200);
    }
}

#[test]
fn idle_clients_renew_their_tokens_at_different_times() {
    let server = keep::Server::new("");
    let world = &server.world;
    world.run_all((0..100).map(|_| async {
        let client = server.client();
        let close = async {
            world.sleep(2000 * SECOND).await;
            client.close();
        };
        join(client.keep_token_alive(), close).await;
    }));
    assert_spread(world, "/renew-self", 1439, 1800);
}

#[test]
fn kept_leases_are_renewed_at_different_times() {
    let server = keep::Server::new("");
    server.admin("POST", "database/roles/app", json!({"default_ttl": 900, "max_ttl": 9000}));
    let world = &server.world;
    world.run_all((0..100).map(|_| async {
        let client = server.client();
        let kept = client.keep(keep::ROLE).await.unwrap();
        let close = async {
            world.sleep(700 * SECOND).await;
            kept.close().await;
        };
        join(kept.upkeep(), close).await;
    }));
    assert_spread(world, "/leases/renew", 570, 600);
}
