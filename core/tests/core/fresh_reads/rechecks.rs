//! A 404 behind a load balancer, for a secret or version that the client has seen.

use baokit_core::config::Consistency;
use baokit_core::http::FailureKind;
use baokit_core::{Client, Code};
use serde_json::json;

use super::cluster::{Cluster, Server};
use super::{URI, version};
use crate::scenario::{self, Reply, SECOND, Seen, World, errors};

/// Returns a cluster on 2.6 and a client behind its load balancer that has just read the secret.
fn seen_behind_one_address() -> (Cluster, Client<World>) {
    let cluster = Cluster::with_secret(Server::V2_6);
    let client = cluster.client(1, Consistency::Leader);
    assert_eq!(version(&cluster, &client), 1);
    cluster.world.forget();
    (cluster, client)
}

/// Sends each probe to the leader, as a load balancer may. A standby would return 500.
fn probe_at_leader(seen: &Seen) -> Option<Reply> {
    (seen.is_probe()).then(|| scenario::json(200, scenario::wrap_info("nothing")))
}

fn wrapped_reads(cluster: &Cluster) -> usize {
    cluster.world.seen().iter().filter(|seen| seen.is_wrapped() && !seen.is_probe()).count()
}

/// Found by the simulator's seed 80000355.
#[test]
fn secret_that_the_client_has_seen_survives_a_stale_404_after_the_probe() {
    let (cluster, client) = seen_behind_one_address();
    // The plain read, the wrapped read and the read after the probe all reach stale nodes that lack the secret.
    let mut stale_responses = 0..3;
    cluster.proxy(move |seen, _| {
        let is_stale = seen.target == "/v1/secret/data/app" && stale_responses.next().is_some();
        is_stale.then(scenario::nothing).or_else(|| probe_at_leader(seen))
    });
    assert_eq!(version(&cluster, &client), 1);
}

/// Found by the simulator's seed 861009476.
#[test]
fn secret_that_the_client_has_seen_survives_a_deposed_leaders_404s_on_2_7() {
    let cluster = Cluster::with_secret(Server::V2_7);
    let client = cluster.client(1, Consistency::Leader);
    version(&cluster, &client);
    let mut stale_responses = 0..5;
    cluster.proxy(move |seen, _| {
        (seen.target == "/v1/secret/data/app" && stale_responses.next().is_some()).then(scenario::nothing)
    });
    assert_eq!(version(&cluster, &client), 1);
}

/// Found by the simulator's seed 861050201.
#[test]
fn secret_that_a_recheck_has_wrapped_is_not_reported_missing() {
    let (cluster, client) = seen_behind_one_address();
    let mut reads = 0;
    cluster.proxy(move |seen, _| match seen.target.as_str() {
        "/v1/sys/wrapping/unwrap" => Some(Reply::Fail(FailureKind::AfterSend)),
        "/v1/secret/data/app" => {
            reads += 1;
            (reads <= 3).then(scenario::nothing)
        }
        _ => probe_at_leader(seen),
    });
    assert_eq!(cluster.world.run(client.read(URI)).unwrap_err().code(), Code::StaleRead);
}

#[test]
fn secret_that_a_recheck_has_wrapped_is_not_reported_missing_by_standbys() {
    let (cluster, client) = seen_behind_one_address();
    let mut reads = 0;
    cluster.proxy(move |seen, _| {
        let is_read = seen.target == "/v1/secret/data/app";
        reads += usize::from(is_read);
        match reads {
            ..=3 if is_read => Some(scenario::nothing()),
            ..=3 => probe_at_leader(seen),
            4 if is_read => None,
            _ if is_read && !seen.is_wrapped() => Some(scenario::nothing()),
            _ => Some(errors(500, "internal error")),
        }
    });
    assert_eq!(cluster.world.run(client.read(URI)).unwrap_err().code(), Code::StaleRead);
}

#[test]
fn secret_that_another_client_removed_is_confirmed_missing_only_once() {
    let (cluster, client) = seen_behind_one_address();
    cluster.change("DELETE", "secret/metadata/app", json!({}));
    cluster.replicate();
    cluster.proxy(|seen, _| probe_at_leader(seen));
    for expected_reads in [11, 0] {
        assert_eq!(cluster.world.run(client.read(URI)).unwrap_err().code(), Code::SecretNotFound);
        assert_eq!(wrapped_reads(&cluster), expected_reads);
        cluster.world.forget();
    }
}

/// Found by the simulator's seed 861009476.
#[test]
fn failed_rechecks_fail_two_reads_and_then_the_404_is_accepted() {
    let (cluster, client) = seen_behind_one_address();
    cluster.change("DELETE", "secret/metadata/app", json!({}));
    cluster.replicate();
    for expected in [Code::StaleRead, Code::StaleRead, Code::SecretNotFound] {
        let mut successful_reads = 0..5;
        cluster.proxy(move |seen, _| {
            let fails = seen.target == "/v1/secret/data/app" && successful_reads.next().is_none();
            fails.then(|| errors(503, "Vault is sealed")).or_else(|| probe_at_leader(seen))
        });
        assert_eq!(cluster.world.run(client.read(URI)).unwrap_err().code(), expected);
        cluster.world.pass(60);
    }
}

/// Found by the simulator's seed 861045309.
#[test]
fn version_that_the_client_has_seen_survives_a_stale_404_after_the_probe() {
    let (cluster, client) = seen_behind_one_address();
    let mut stale_responses = 0..3;
    cluster.proxy(move |seen, _| {
        let is_stale = seen.target.ends_with("?version=1") && stale_responses.next().is_some();
        is_stale.then(scenario::nothing).or_else(|| probe_at_leader(seen))
    });
    assert_eq!(cluster.world.run(client.read(format!("{URI}?version=1"))).unwrap().version(), 1);
}

#[test]
fn pruned_version_is_rechecked_once_and_only_if_it_is_recent() {
    let (cluster, client) = seen_behind_one_address();
    cluster.change("POST", "secret/metadata/app", json!({"max_versions": 2}));
    for _ in 0..11 {
        cluster.change("POST", "secret/data/app", json!({"data": {"key": "value"}}));
    }
    cluster.replicate();
    assert_eq!(version(&cluster, &client), 12);
    cluster.proxy(|seen, _| probe_at_leader(seen));
    for (pin, expected_reads) in [(2, 4), (10, 11), (10, 4), (9, 4)] {
        cluster.world.forget();
        let error = cluster.world.run(client.read(format!("{URI}?version={pin}"))).unwrap_err();
        assert_eq!((error.code(), wrapped_reads(&cluster)), (Code::VersionNotFound, expected_reads), "version {pin}");
    }
}

/// Found by the simulator's seed 81050479.
#[test]
fn rechecks_of_a_missing_secret_end_before_the_deadline() {
    let (cluster, client) = seen_behind_one_address();
    cluster.change("DELETE", "secret/metadata/app", json!({}));
    cluster.replicate();
    cluster.proxy(|seen, _| probe_at_leader(seen));
    cluster.delay(|_| SECOND * 15 / 100);
    let error = cluster.world.run(client.timeout(SECOND).read(URI)).unwrap_err();
    assert_eq!(error.code(), Code::SecretNotFound, "{error}");
    assert!(cluster.world.elapsed() < SECOND);
}
