//! Monotonic reads, on virtual time: indices, last seen versions and leader reads.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Host, ReadOptions, Result, Secret, SecretValue};
use scenario::{
    EPOCH, Reply, SECOND, Seen, World, at_index, errors, gone, holding, json, nothing, raw, secret, wrap_info, written,
};

const URI: &str = "openbao+kv2://secret/app#token";
const DATA: &str = "/v1/secret/data/app";
const UNWRAP: &str = "/v1/sys/wrapping/unwrap";
const PROBE: &str = "/v1/sys/wrapping/wrap";
const LATER: &str = "2026-03-01T00:00:00Z";

fn data() -> SecretValue {
    SecretValue::from(serde_json::json!({"token": "new"}))
}

fn version(result: &Result<Secret>) -> u64 {
    result.as_ref().unwrap().version()
}

/// Returns a client that has written version `newest`. The server must accept writes.
fn having_written(world: &World, nodes: usize, newest: u64) -> Client<World> {
    let client = world.client(World::settings(nodes));
    world.run(client.kv2_write("secret", "app", &data(), newest.checked_sub(1))).unwrap();
    client
}

fn is_write(seen: &Seen) -> bool {
    seen.method == Method::Post && seen.target == DATA
}

/// Returns the kind and node of each request after the first `from`: `r` is an unwrapped read, `w` a wrapped read, `u`
/// an unwrap, `p` a leader probe and `x` any other request.
fn trace(world: &World, from: usize) -> String {
    let describe = |seen: &Seen| {
        let kind = match seen.target.as_str() {
            UNWRAP => 'u',
            _ if seen.is_probe() => 'p',
            _ if seen.is_wrapped() => 'w',
            _ if seen.method == Method::Get => 'r',
            _ => 'x',
        };
        format!("{kind}{}", seen.node_index())
    };
    world.seen()[from..].iter().map(describe).collect::<Vec<_>>().join(" ")
}

#[test]
fn response_with_old_index_fails_over_and_deprioritizes_node() {
    // Node 1 missed an election. The client has never read the other secret, so only the index reveals the lag.
    let mut deposed = false;
    let world = World::new(move |seen| match (seen.node_index(), is_write(seen)) {
        (1, true) if !std::mem::replace(&mut deposed, true) => at_index(written(1), "c", 9),
        (_, true) => at_index(written(2), "c", 9),
        (1, false) => at_index(secret(1), "c", 5),
        _ => at_index(secret(2), "c", 9),
    });
    let client = having_written(&world, 2, 1);
    for _ in 0..2 {
        assert_eq!(version(&world.run(client.read("openbao+kv2://secret/other"))), 2);
    }
    assert_eq!(trace(&world, 1), "r1 r2 r2");
}

#[test]
fn read_falls_back_to_leader_if_all_nodes_report_old_index() {
    // After a restore from a disk image, the index continues from a lower number, for wrapped reads too.
    let world = World::new(|seen| match seen.target.as_str() {
        UNWRAP => secret(2),
        _ if is_write(seen) => at_index(written(1), "c", 9),
        _ if seen.is_wrapped() => at_index(json(200, wrap_info("w")), "c", 5),
        _ => at_index(secret(2), "c", 5),
    });
    let client = having_written(&world, 2, 1);
    assert_eq!(version(&world.run(client.read("openbao+kv2://secret/other"))), 2);
    assert_eq!(trace(&world, 1), "r1 r2 w1 u1");
}

#[test]
fn leader_read_may_regress_version_and_warns_once() {
    let world = World::wrapping(|seen| if is_write(seen) { written(5) } else { holding(2, "x", LATER) });
    let client = having_written(&world, 1, 5);
    assert_eq!(version(&world.run(client.read(URI))), 2);
    assert_eq!(version(&world.run(client.read(URI))), 2);
    assert_eq!(trace(&world, 1), "r1 w1 u1 r1", "the second read is checked against the lowered floor");
    assert_eq!(world.notices().len(), 1);
    assert!(world.notices()[0].contains("secret/app: the newest version was 5 and is now 2"), "{:?}", world.notices());
}

#[test]
fn missing_secret_is_confirmed_by_leader() {
    // Node 2 is a standby, so it fails the probe, which needs a write.
    let world = World::wrapping(|seen| match (seen.is_probe(), seen.node_index()) {
        (true, 2) => errors(500, "standby"),
        (true, _) => json(200, "{}"),
        _ if is_write(seen) => written(5),
        _ => nothing(),
    });
    let client = having_written(&world, 2, 5);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretNotFound);
    assert_eq!(trace(&world, 1), "r1 w2 p2 p1 w1");
    assert_eq!(world.notices().len(), 1);
    let seen = world.seen().len();
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretNotFound);
    assert_eq!(world.seen().len(), seen + 1, "no second confirmation is needed");
}

#[test]
fn not_found_from_deposed_leader_is_ignored() {
    let world = World::wrapping(|seen| match (seen.is_probe(), seen.node_index()) {
        (true, 1 | 2) => errors(500, "no leader any more"),
        (true, _) => json(200, "{}"),
        _ if is_write(seen) => written(1),
        (_, 1 | 2) => nothing(),
        _ => secret(1),
    });
    let client = having_written(&world, 3, 1);
    assert_eq!(version(&world.run(client.read(URI))), 1);
    assert_eq!(trace(&world, 1), "r1 w2 p2 p3 w3 u3");
    assert!(world.notices().is_empty());
}

#[test]
fn node_is_not_deprioritized_if_leader_confirms_its_older_version() {
    // Node 2 goes down after serving the leader read.
    let mut dead = false;
    let world = World::wrapping(move |seen| match (is_write(seen), seen.node_index()) {
        (true, _) => written(5),
        (_, 2) if dead => Reply::Fail(FailureKind::Connect),
        (_, node) => {
            dead = node == 2;
            holding(2, "x", LATER)
        }
    });
    let client = having_written(&world, 3, 5);
    world.run(client.read(URI)).unwrap();
    world.run(client.read(URI)).unwrap();
    assert_eq!(trace(&world, 1), "r1 w2 u2 r2 r1");
}

#[test]
fn pruned_pinned_version_does_not_lower_last_seen_version() {
    let world = World::wrapping(|seen| match seen.target.as_str() {
        PROBE => json(200, "{}"),
        _ if is_write(seen) => written(5),
        target if target.ends_with("?version=5") => nothing(),
        // The latest version is 6, but unwrapped reads reach a stale node.
        _ if seen.is_wrapped() => secret(6),
        _ => secret(4),
    });
    let client = having_written(&world, 1, 5);
    let error = world.run(client.read("openbao+kv2://secret/app?version=5")).unwrap_err();
    assert_eq!(error.code(), Code::VersionNotFound);
    assert!(world.notices().is_empty(), "nothing regressed: {:?}", world.notices());
    assert_eq!(version(&world.run(client.read(URI))), 6);
}

#[test]
fn leader_read_raises_last_seen_version_despite_concurrent_read() {
    // The leader read takes a second and returns version 7. Meanwhile, an unwrapped read returns version 6.
    let (world, client) = World::slow(|seen| match (seen.target.as_str(), seen.is_wrapped()) {
        (UNWRAP, _) => (Duration::ZERO, secret(7)),
        (_, true) => (SECOND, json(200, wrap_info("w"))),
        _ => (Duration::ZERO, secret(6)),
    })
    .and_client(1);
    let results = world.run_all((0..2).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            if i == 0 {
                return client.read_with(URI, ReadOptions::new().strong()).await;
            }
            world.sleep(SECOND / 2).await;
            client.read(URI).await
        }
    }));
    assert_eq!((version(&results[0]), version(&results[1])), (7, 6));
    let seen = world.seen().len();
    assert_eq!(version(&world.run(client.read(URI))), 7, "7 was seen");
    assert_eq!(trace(&world, seen), "r1 w1 u1");
}

#[test]
fn late_response_does_not_overwrite_newer_state() {
    // The first response predates the secret's recreation and takes a second to arrive.
    let mut first = true;
    let (world, client) = World::slow(move |seen| match (seen.target.as_str(), seen.is_wrapped()) {
        (UNWRAP, _) => (Duration::ZERO, holding(1, "anew", LATER)),
        (_, true) => (Duration::ZERO, json(200, wrap_info("w"))),
        _ if std::mem::take(&mut first) => (SECOND, holding(1, "old", EPOCH)),
        _ => (Duration::ZERO, holding(1, "old", EPOCH)),
    })
    .and_client(1);
    let results = world.run_all((0..2).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            world.sleep(i * SECOND / 2).await;
            let options = if i == 0 { ReadOptions::new() } else { ReadOptions::new().strong() };
            client.read_with(URI, options).await
        }
    }));
    assert_eq!(results.iter().map(|r| r.as_ref().unwrap().expose_str().unwrap()).collect::<Vec<_>>(), ["old", "anew"]);
    assert_eq!(world.run(client.read(URI)).unwrap().expose_str().unwrap(), "anew");
}

#[test]
fn read_returns_at_least_min_version_or_fails_as_stale() {
    let (world, client) = World::wrapping(|seen| if seen.is_wrapped() { secret(7) } else { secret(6) }).and_client(1);
    let read = world.run(client.read_with(URI, ReadOptions::new().min_version(7)));
    assert_eq!((version(&read), trace(&world, 0)), (7, "r1 w1 u1".to_owned()));

    let error = world.run(client.read_with(URI, ReadOptions::new().min_version(8))).unwrap_err();
    assert_eq!(error.code(), Code::StaleRead);
    assert_eq!((error.node(), error.tries()), (Some("http://127.0.0.1:1"), 1));
    assert!(error.to_string().contains("the newest version is 7, and 8"), "{error}");
    assert!(world.elapsed() < SECOND, "the client doesn't wait for a version that may never exist");
}

#[test]
fn rejected_unwrap_is_retried_and_a_lost_one_needs_a_new_wrapping_token() {
    let wrong: [fn() -> Reply; 6] = [
        || errors(400, "wrapping token is not valid or does not exist"),
        || errors(403, "permission denied"),
        || scenario::permission_denied(),
        nothing,
        || errors(500, "boom"),
        || Reply::Fail(FailureKind::AfterSend),
    ];
    for (i, reply) in wrong.into_iter().enumerate() {
        let mut first = true;
        let (world, client) = World::new(move |seen| match seen.target.as_str() {
            UNWRAP if std::mem::take(&mut first) => reply(),
            UNWRAP => secret(3),
            _ => json(200, wrap_info("w")),
        })
        .and_client(1);
        let read = world.run(client.read_with(URI, ReadOptions::new().strong()));
        let expected = if i < 4 { "w1 u1 u1" } else { "w1 u1 w1 u1" };
        assert_eq!((i, version(&read), trace(&world, 0)), (i, 3, expected.to_owned()));
        assert!(world.elapsed() < SECOND);
    }
}

#[test]
fn failing_unwrap_reports_stale_read_without_leaking_token() {
    let world = World::new(|seen| match seen.target.as_str() {
        UNWRAP => errors(400, "wrapping token is not valid or does not exist"),
        _ => json(200, wrap_info(scenario::CANARY_WRAP)),
    });
    let client = world.client(World::settings(1).timeout(3 * SECOND));
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::StaleRead, Some("secret/data/app")));
    assert!(error.node().is_some() && error.tries() > 0, "{error}");
    assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
    assert!(world.elapsed() > 2 * SECOND && world.elapsed() <= 3 * SECOND, "{:?}", world.elapsed());
    assert!(world.seen().len() <= 60, "{} requests in 3 s", world.seen().len());
}

#[test]
fn plain_read_retried_behind_load_balancer_probes_leader_again() {
    let mut reads = 0;
    let (world, client) = World::wrapping(move |seen| match seen.target.as_str() {
        PROBE => json(200, ""),
        _ => {
            reads += 1;
            match reads {
                1 => Reply::Fail(FailureKind::AfterSend),
                // A node that hasn't replicated the secret yet.
                2 => nothing(),
                _ => secret(3),
            }
        }
    })
    .and_client(1);
    let read = world.run(client.kv2_read("secret", "x..y", None, ReadOptions::new().strong()));
    assert_eq!((version(&read), trace(&world, 0)), (3, "p1 r1 r1 p1 r1".to_owned()));
}

#[test]
fn unwrapped_response_to_leader_read_is_rejected() {
    for reply in [|| secret(3), || gone(3)] {
        let world = World::new(move |seen| if seen.target == PROBE { errors(500, "standby") } else { reply() });
        let client = world.client(World::settings(1).timeout(SECOND));
        let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
        assert_eq!(error.code(), Code::StaleRead, "{error}");
        assert!(error.to_string().contains("X-Vault-Wrap-TTL"), "{error}");
        assert_eq!(error.node(), Some("http://127.0.0.1:1"));
    }
}

#[test]
fn read_fails_immediately_if_leader_probe_is_denied() {
    let world = World::wrapping(|seen| match seen.target.as_str() {
        PROBE => scenario::permission_denied(),
        _ if is_write(seen) => written(1),
        _ => nothing(),
    });
    let client = having_written(&world, 2, 1);
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!(error.code(), Code::StaleRead);
    assert!(error.to_string().contains("sys/wrapping/wrap"), "{error}");
    assert!(error.node().is_some() && error.tries() > 0, "{error}");
    assert!(world.elapsed() < SECOND, "{:?}", world.elapsed());
}

#[test]
fn deletion_is_verified_and_remembered_with_or_without_index() {
    let run = |with_index: bool| {
        let (world, client) = World::wrapping(move |seen| {
            let reply = match seen.method {
                Method::Delete => json(204, ""),
                _ if seen.is_wrapped() => gone(3),
                _ if with_index => gone(3),
                // A lagging standby.
                _ => secret(3),
            };
            if with_index { at_index(reply, "c", 1) } else { reply }
        })
        .and_client(1);
        world.run(client.delete("openbao+kv2://secret/app")).unwrap();
        let codes = [(); 2].map(|()| world.run(client.read(URI)).unwrap_err().code());
        (codes, trace(&world, 1))
    };
    // The standby's responses contradict the known deletion, so each read falls back to the leader.
    assert_eq!(run(false), ([Code::SecretDeleted; 2], "w1 u1 r1 w1 u1 r1 w1 u1".to_owned()));
    // The client has no index before the first response, so only the deletion needs a leader read.
    assert_eq!(run(true), ([Code::SecretDeleted; 2], "w1 u1 r1 r1".to_owned()));
}

#[test]
fn raw_read_with_old_index_falls_back_to_leader() {
    let world = World::wrapping(|seen| match (is_write(seen), seen.is_wrapped()) {
        (true, _) => at_index(written(1), "c", 9),
        (_, true) => at_index(json(200, r#"{"data":"fresh"}"#), "c", 9),
        _ => at_index(json(200, r#"{"data":"stale"}"#), "c", 5),
    });
    let client = having_written(&world, 2, 1);
    let value = world.run(client.request("GET", "sys/mounts", None)).unwrap();
    assert_eq!(value.expose()["data"], "fresh");
    assert_eq!(trace(&world, 1), "r1 r2 w1 u1");
}

#[test]
fn version_list_is_not_older_than_own_write() {
    let metadata = |current: u64| {
        let versions = format!(r#"{{"{current}":{{"created_time":"{EPOCH}"}}}}"#);
        json(200, format!(r#"{{"data":{{"current_version":{current},"versions":{versions}}}}}"#))
    };
    let world = World::wrapping(move |seen| match (is_write(seen), seen.is_wrapped()) {
        (true, _) => written(5),
        (_, true) => metadata(5),
        _ => metadata(4),
    });
    let client = having_written(&world, 1, 5);
    assert_eq!(world.run(client.versions("openbao+kv2://secret/app")).unwrap().current_version(), 5);
}

#[test]
fn new_cluster_id_resets_consistency_state() {
    let mut cluster = "a";
    let world = World::new(move |seen| match is_write(seen) {
        true => at_index(written(5), cluster, 9),
        false => {
            cluster = "b";
            at_index(secret(2), cluster, 1)
        }
    });
    let client = having_written(&world, 1, 5);
    world.run(client.read("openbao+kv2://secret/other")).unwrap();
    assert_eq!(version(&world.run(client.read(URI))), 2);
    // The first read is repeated, because the new cluster ignored the request to forward it.
    assert!(world.notices().is_empty() && trace(&world, 1) == "r1 r1 r1", "{}", trace(&world, 1));
}

#[test]
fn health_and_snapshot_requests_carry_no_index() {
    let world = World::new(|seen| match seen.target.as_str() {
        "/v1/sys/storage/raft/snapshot" => at_index(raw(200, "application/gzip", Vec::new()), "c", 5),
        _ if is_write(seen) => at_index(written(1), "c", 9),
        _ => json(200, r#"{"initialized":true,"sealed":false,"standby":true,"version":"2.7.2","server_time_utc":1}"#),
    });
    let client = having_written(&world, 2, 1);
    world.run(client.sys().health()).unwrap_or_else(|error| panic!("{error}"));
    let file = world.run(client.sys().raft().snapshot(Vec::new())).unwrap();
    assert_eq!(file, scenario::SNAPSHOT, "the snapshot is written only once");
    let seen = world.seen();
    let requests: Vec<&str> = seen.iter().skip(1).filter_map(|seen| seen.target.split('?').next()).collect();
    // Both nodes are queried to find the leader.
    let leader = "/v1/sys/leader";
    assert_eq!(requests, ["/v1/sys/health", leader, leader, "/v1/sys/storage/raft/snapshot"]);
    assert!(seen.iter().all(|seen| seen.header("x-vault-index").is_none()));
}

#[test]
fn undecodable_index_is_forwarded_but_does_not_confirm_deletion() {
    let mut left = 1;
    let (world, client) = World::wrapping(move |seen| {
        let is_deletion = seen.target == "/v1/secret/delete/app";
        let reply = match (is_deletion, seen.is_wrapped()) {
            (true, _) => json(204, ""),
            // The first deletion reached a lagging node and had no effect.
            (_, true) if std::mem::take(&mut left) > 0 => secret(1),
            (_, true) => gone(1),
            _ => secret(1),
        };
        match reply {
            Reply::Response(response) => Reply::Response(response.header("X-Vault-Index", b"opaque")),
            reply => reply,
        }
    })
    .and_client(1);
    world.run(client.read(URI)).unwrap();
    world.run(client.kv2_delete_versions("secret", "app", &[1])).unwrap();
    let deletions: Vec<_> = world.seen().into_iter().filter(|seen| seen.target.contains("/delete/")).collect();
    assert_eq!(deletions.len(), 2, "a leader read showed that the first had no effect");
    assert!(deletions.iter().all(|seen| seen.header("x-vault-index") == Some("opaque")));
}

#[cfg(feature = "broken-rules")]
mod broken {
    use super::*;
    use baokit_core::Rule;

    /// With `rule` disabled, writes version 5 and reads twice. Unwrapped reads return version 4, and leader reads
    /// return version `strong`. Returns both versions and the number of requests after the write.
    fn read(rule: Rule, strong: u64) -> (u64, u64, usize) {
        let world = World::wrapping(move |seen| match (is_write(seen), seen.is_wrapped()) {
            (true, _) => written(5),
            (_, true) => secret(strong),
            _ => secret(4),
        });
        let client = world.client(World::settings(1)).without(rule);
        world.run(client.kv2_write("secret", "app", &data(), Some(4))).unwrap();
        let versions = [(); 2].map(|()| version(&world.run(client.read(URI))));
        (versions[0], versions[1], world.seen().len() - 1)
    }

    #[test]
    fn reads_are_stale_or_repeated_without_consistency_rules() {
        assert_eq!(read(Rule::UnknownOutcomeIsReported, 5), (5, 5, 6), "an unrelated rule has no effect");
        assert_eq!(read(Rule::OlderVersionIsRejected, 5), (4, 4, 2));
        assert_eq!(read(Rule::StrongReadsNeedLeader, 5), (4, 4, 3), "the floor is lowered too");
        assert_eq!(read(Rule::UnknownOutcomeIsReported, 4), (4, 4, 4));
        assert_eq!(read(Rule::RecreationLowersVersion, 4), (4, 4, 6), "every read needs a leader read");

        let world = World::new(|seen| match is_write(seen) {
            true => at_index(written(1), "c", 9),
            false if seen.node_index() == 1 => at_index(secret(1), "c", 5),
            false => at_index(secret(2), "c", 9),
        });
        let client = world.client(World::settings(2)).without(Rule::StaleIndexIsRejected);
        world.run(client.kv2_write("secret", "app", &data(), Some(0))).unwrap();
        assert_eq!(version(&world.run(client.read("openbao+kv2://secret/other"))), 1);
    }
}
