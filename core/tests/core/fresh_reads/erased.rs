//! Strong reads of an erased secret on 2.6, behind a round-robin proxy. One standby was removed from the cluster, but
//! still runs and has the secret.

use baokit_core::{Code, ReadOptions};

use super::URI;
use crate::scenario::{Reply, SECOND, Seen, World, errors, health, json, nothing, secret, wrap_info};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Node {
    Leader,
    Standby,
    /// Forwards a wrapped read, as on 2.6.2.
    Removed,
    /// Fails to wrap its own data, as on 2.6.1.
    RemovedOld,
}

/// Serves a request. The secret is erased after the first second.
fn serve(node: Node, seen: &Seen) -> Reply {
    match (node, seen.target.as_str()) {
        (_, target) if target.starts_with("/v1/sys/health") => health(node != Node::Leader, "primary"),
        _ if seen.at < SECOND => secret(1),
        (Node::Leader, "/v1/sys/wrapping/wrap") => json(200, wrap_info("probe")),
        (_, "/v1/sys/wrapping/wrap") => errors(500, "internal error"),
        (Node::RemovedOld, _) if seen.is_wrapped() => errors(500, "internal error"),
        (Node::Removed | Node::RemovedOld, _) if !seen.is_wrapped() => secret(1),
        _ => nothing(),
    }
}

#[test]
fn plain_response_never_overrules_the_404_of_a_wrapped_read() {
    for removed in [Node::Removed, Node::RemovedOld] {
        for nodes in [[Node::Leader, removed, Node::Standby], [Node::Leader, Node::Standby, removed]] {
            for (first, has_seen_secret) in (0..3).flat_map(|first| [(first, false), (first, true)]) {
                let mut turns = nodes.into_iter().cycle().skip(first);
                let world = World::of_closing_connections(move |seen| serve(turns.next().unwrap(), seen));
                let (world, client) = world.with_health().and_client(1);
                if has_seen_secret {
                    world.run(client.read(URI)).unwrap();
                }
                world.pass(1);
                let result = world.run(client.read_with(URI, ReadOptions::new().strong()));
                let code = result.err().map(|error| error.code());
                assert_eq!(code, Some(Code::SecretNotFound), "{nodes:?}, from {first}, seen: {has_seen_secret}");
            }
        }
    }
}

/// On 2.6.1, the responses up to the failed read after the probe are the same as for an erased secret.
#[test]
fn new_secret_is_found_although_every_read_after_a_probe_reaches_a_standby() {
    let mut turns = [Node::RemovedOld, Node::Leader, Node::Standby].into_iter().cycle();
    let world = World::of_closing_connections(move |seen| match turns.next().unwrap() {
        _ if seen.target == "/v1/sys/wrapping/unwrap" => secret(1),
        Node::Leader => json(200, wrap_info("token")),
        Node::RemovedOld if seen.target != "/v1/sys/wrapping/wrap" => nothing(),
        _ => errors(500, "internal error"),
    });
    let (world, client) = world.and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 1);
}

/// Found by the simulator's seed 861003487.
#[test]
fn plain_response_is_not_accepted_once_the_leader_has_wrapped_the_secret() {
    let mut wrapped_reads = 0;
    let world = World::new(move |seen| match seen.target.as_str() {
        "/v1/sys/wrapping/wrap" => json(200, wrap_info("probe")),
        "/v1/sys/wrapping/unwrap" if wrapped_reads == 1 => errors(400, "wrapping token is not valid or does not exist"),
        "/v1/sys/wrapping/unwrap" => secret(2),
        _ if seen.is_wrapped() => {
            wrapped_reads += 1;
            let is_at_deposed_leader = (2..20).contains(&wrapped_reads);
            if is_at_deposed_leader { errors(500, "internal error") } else { json(200, wrap_info("token")) }
        }
        _ => secret(1),
    });
    let (world, client) = world.and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 2);
}

#[test]
fn plain_response_is_not_accepted_after_a_truncated_wrapped_response() {
    let mut wrapped_reads = 0;
    let world = World::new(move |seen| match seen.target.as_str() {
        "/v1/sys/wrapping/wrap" => json(200, wrap_info("probe")),
        "/v1/sys/wrapping/unwrap" => secret(2),
        _ if seen.is_wrapped() => {
            wrapped_reads += 1;
            match wrapped_reads {
                1 => json(200, r#"{"request_id":"#),
                2..30 => errors(500, "internal error"),
                _ => json(200, wrap_info("token")),
            }
        }
        _ => secret(1),
    });
    let (world, client) = world.and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 2);
}

/// On 2.6.1, a standby that has the secret fails to wrap it, and a standby that lags returns 404.
#[test]
fn missing_secret_is_confirmed_more_often_after_a_plain_response_has_shown_it() {
    let mut wrapped_reads = 0;
    let world = World::new(move |seen| match seen.target.as_str() {
        "/v1/sys/wrapping/wrap" => json(200, wrap_info("probe")),
        _ if seen.is_wrapped() => {
            wrapped_reads += 1;
            match wrapped_reads {
                1 => errors(500, "internal error"),
                2..12 => nothing(),
                _ => json(200, wrap_info("token")),
            }
        }
        _ => secret(1),
    });
    let (world, client) = world.and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 1);
}

#[test]
fn unconfirmed_404_does_not_overrule_a_wrapping_token() {
    let mut has_wrapped = false;
    let mut follows_probe = false;
    let world = World::new(move |seen| {
        let is_probe = seen.target == "/v1/sys/wrapping/wrap";
        let is_diverted = std::mem::replace(&mut follows_probe, is_probe);
        match seen.target.as_str() {
            _ if is_probe => json(200, wrap_info("probe")),
            "/v1/sys/wrapping/unwrap" => errors(400, "wrapping token is not valid or does not exist"),
            _ if is_diverted => errors(500, "internal error"),
            _ if has_wrapped => nothing(),
            _ => {
                has_wrapped = true;
                json(200, wrap_info("token"))
            }
        }
    });
    let (world, client) = world.and_client(1);
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    assert_eq!(error.code(), Code::StaleRead);
}

#[test]
fn rechecks_do_not_spend_a_token_with_limited_uses() {
    let world = World::new(|seen| match seen.target.as_str() {
        "/v1/auth/approle/login" => json(200, r#"{"auth":{"client_token":"t","lease_duration":60,"num_uses":50}}"#),
        target if target.starts_with("/v1/sys/health") => health(true, "primary"),
        _ => serve(Node::Leader, seen),
    });
    let world = world.with_health();
    let client = world.client(World::app_role(1));
    world.run(client.read(URI)).unwrap();
    world.pass(1);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretNotFound);
    assert_eq!(world.seen().iter().filter(|seen| seen.target == "/v1/sys/wrapping/wrap").count(), 1);
}
