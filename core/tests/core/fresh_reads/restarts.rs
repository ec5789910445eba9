//! Strong reads that must start again. Each wrapped read and each probe writes to the leader's storage.

use baokit_core::{Code, ReadOptions};

use super::URI;
use crate::scenario::{Reply, SECOND, Seen, World, errors, health, json, nothing, retry_after, secret, wrap_info};

const UNWRAP: &str = "/v1/sys/wrapping/unwrap";

fn invalid_token() -> Reply {
    errors(400, "wrapping token is not valid or does not exist")
}

/// Returns a cluster whose first connections reach a removed standby, which rejects every unwrap.
fn with_removed_standby(connections: usize, unwrap: fn(&Seen) -> Reply) -> World {
    let mut reconnects = 0;
    let world = World::of_closing_connections(move |seen| {
        let is_at_removed_standby = reconnects < connections;
        reconnects += usize::from(seen.closes);
        match seen.target.as_str() {
            target if target.starts_with("/v1/sys/health") => health(true, "primary"),
            UNWRAP if is_at_removed_standby => invalid_token(),
            UNWRAP => unwrap(seen),
            _ => json(200, wrap_info("wrapping-token")),
        }
    });
    world.with_health()
}

fn wrapped_requests(world: &World) -> usize {
    world.seen().iter().filter(|seen| seen.is_wrapped()).count()
}

#[test]
fn strong_read_leaves_a_removed_standby_within_a_second() {
    for (connections, expected_reads) in [(1, 1), (2, 1)] {
        let (world, client) = with_removed_standby(connections, |_| secret(2)).and_client(1);
        let secret = world.run(client.timeout(SECOND).read_with(URI, ReadOptions::new().strong())).unwrap();
        assert_eq!((secret.version(), wrapped_requests(&world)), (2, expected_reads));
    }
}

#[test]
fn strong_read_leaves_a_removed_standby_behind_a_proxy_that_replaces_the_token() {
    let unwrap = |seen: &Seen| if seen.body.contains("wrapping-token") { secret(2) } else { invalid_token() };
    let (world, client) = with_removed_standby(1, unwrap).and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 2);
}

#[test]
fn strong_read_leaves_a_node_that_fails_to_unwrap() {
    let mut has_reconnected = false;
    let world = World::of_closing_connections(move |seen| {
        has_reconnected |= seen.closes && seen.target != UNWRAP;
        match seen.target.as_str() {
            target if target.starts_with("/v1/sys/health") => health(true, "primary"),
            UNWRAP if has_reconnected => secret(2),
            UNWRAP => errors(500, "internal error"),
            _ => json(200, wrap_info("wrapping-token")),
        }
    });
    let (world, client) = world.with_health().and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 2);
    assert_eq!(wrapped_requests(&world), 2);
}

#[test]
fn strong_read_fails_immediately_if_unwraps_are_throttled_beyond_its_deadline() {
    let (world, client) = with_removed_standby(0, |_| retry_after(errors(429, "rate limit"), "119")).and_client(1);
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    assert_eq!((error.code(), error.retry_after()), (Code::StaleRead, Some(120 * SECOND)));
    assert_eq!(error.advice(), Code::RateLimited.advice());
    assert_eq!(wrapped_requests(&world), 1);
    assert!(world.elapsed() < SECOND);
}

#[test]
fn error_names_the_unwrap_and_its_status() {
    let reason = |unwrap| {
        let (world, client) = with_removed_standby(0, unwrap).and_client(1);
        let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
        assert!(error.advice().contains("proxies"), "{error}");
        error.reason().unwrap().to_owned()
    };
    assert_eq!(reason(|_| invalid_token()), "sys/wrapping/unwrap was rejected with status 400");
    assert_eq!(reason(|_| errors(500, "internal error")), "sys/wrapping/unwrap failed with status 500");
}

/// Runs a strong read that fails at its deadline, and returns the number of its requests to `target`.
fn requests_until_deadline(world: World, target: &str) -> usize {
    let (world, client) = world.and_client(1);
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    assert_eq!(error.code(), Code::StaleRead);
    assert!(world.elapsed() >= 29 * SECOND, "it gave up after {:?}", world.elapsed());
    world.seen().iter().filter(|seen| seen.target.starts_with(target)).count()
}

#[test]
fn strong_read_backs_off_if_every_unwrap_fails() {
    for unwrap in [|_: &Seen| invalid_token(), |_: &Seen| errors(500, "internal error")] {
        let reads = requests_until_deadline(with_removed_standby(0, unwrap), "/v1/secret/");
        assert!(reads <= 40, "{reads} wrapped reads");
    }
}

#[test]
fn strong_read_backs_off_and_probes_once_if_every_read_after_the_probe_fails() {
    let mut first_reply = Some(nothing());
    let world = World::new(move |seen| match seen.target.as_str() {
        _ if seen.is_probe() => json(200, wrap_info("probe")),
        _ => first_reply.take().unwrap_or_else(|| errors(500, "internal error")),
    });
    let reads = requests_until_deadline(world.clone(), "/v1/secret/");
    assert!(reads <= 85, "{reads} wrapped reads");
    assert_eq!(world.seen().iter().filter(|seen| seen.is_probe()).count(), 1);
}

#[test]
fn failing_unwraps_stay_within_a_workers_subrequests() {
    let world = World::of_isolated_tasks(|seen| match seen.target.as_str() {
        UNWRAP => invalid_token(),
        _ => json(200, wrap_info("wrapping-token")),
    });
    let requests = requests_until_deadline(world, "/");
    assert!(requests < 50, "{requests} requests");
}
