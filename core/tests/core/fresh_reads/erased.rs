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
        (Node::Standby | Node::Removed, "/v1/sys/wrapping/wrap") => errors(500, "internal error"),
        (Node::RemovedOld, _) if seen.is_wrapped() => errors(500, "internal error"),
        _ if seen.is_probe() => json(200, wrap_info("probe")),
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
        node if seen.target.starts_with("/v1/sys/health") => health(node != Node::Leader, "primary"),
        Node::Leader => json(200, wrap_info("token")),
        Node::RemovedOld if !seen.is_probe() => nothing(),
        _ => errors(500, "internal error"),
    });
    let (world, client) = world.with_health().and_client(1);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 1);
}

/// Found by the simulator's seed 861003487.
#[test]
fn plain_response_is_not_accepted_once_the_leader_has_wrapped_the_secret() {
    let mut wrapped_reads = 0;
    let world = World::new(move |seen| match seen.target.as_str() {
        _ if seen.is_probe() => json(200, wrap_info("probe")),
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
        _ if seen.is_probe() => json(200, wrap_info("probe")),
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

#[test]
fn only_ten_404s_overrule_a_wrapping_token() {
    for (stale_responses, expected) in [(10, Ok(1)), (11, Err(Code::SecretNotFound))] {
        let mut wrapped_reads = 0;
        let world = World::new(move |seen| match seen.target.as_str() {
            target if target.starts_with("/v1/sys/health") => health(true, "primary"),
            _ if seen.is_probe() => json(200, wrap_info("probe")),
            "/v1/sys/wrapping/unwrap" if wrapped_reads == 1 => errors(500, "internal error"),
            "/v1/sys/wrapping/unwrap" => secret(1),
            _ if seen.is_wrapped() => {
                wrapped_reads += 1;
                let is_stale = (2..2 + stale_responses).contains(&wrapped_reads);
                if is_stale { nothing() } else { json(200, wrap_info("token")) }
            }
            _ => nothing(),
        });
        let (world, client) = world.with_health().and_client(1);
        let result = world.run(client.read_with(URI, ReadOptions::new().strong()));
        assert_eq!(result.map(|secret| secret.version()).map_err(|error| error.code()), expected);
    }
}

#[test]
fn one_404_after_the_probe_is_enough_for_a_token_with_limited_uses() {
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
    assert_eq!(world.seen().iter().filter(|seen| seen.is_wrapped()).count(), 3);
}
