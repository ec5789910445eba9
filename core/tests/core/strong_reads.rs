//! What a strong read sends through a proxy that routes each request to the next node.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, ReadOptions};

use crate::scenario::{
    MISMATCH, Reply, SECOND, Seen, World, errors, health, json, nothing, permission_denied, redirect, retry_after,
    secret, wrap_info,
};

const URI: &str = "openbao+kv2://secret/app";
const LOOKUP: &str = "/v1/sys/internal/ui/mounts/secret";
const WRAP: &str = "/v1/sys/wrapping/wrap";
const UNWRAP: &str = "/v1/sys/wrapping/unwrap";

/// The nodes of a cluster on 2.6.2.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Node {
    Leader,
    Standby,
    /// A deposed leader that still has the secret.
    Deposed,
}

/// Serves a request. The secret is erased after the first second.
fn serve(node: Node, seen: &Seen) -> Reply {
    match (node, seen.target.as_str()) {
        (_, target) if target.starts_with("/v1/sys/health") => health(node == Node::Standby, "primary"),
        _ if seen.at < SECOND => secret(1),
        (Node::Deposed, _) if seen.is_wrapped() => errors(500, "internal error"),
        (Node::Deposed, _) => secret(1),
        (Node::Standby, WRAP) => errors(500, "internal error"),
        _ if seen.is_probe() => json(200, wrap_info("probe")),
        _ => nothing(),
    }
}

fn round_robin(nodes: &'static [Node]) -> impl FnMut(&Seen) -> Reply + use<> {
    let mut turns = nodes.iter().cycle();
    move |seen| serve(*turns.next().unwrap(), seen)
}

/// Returns a client of one address after the secret was erased. If `has_seen`, it has read the secret before.
fn client_of(world: &World, has_seen: bool) -> Client<World> {
    let client = world.client(World::settings(1));
    world.run(client.read(if has_seen { URI } else { "openbao+kv2://secret/other" })).unwrap();
    world.pass(1);
    world.forget();
    client
}

/// Runs a strong read that fails. Returns its code, and its requests other than health checks: `w` is a wrapped read,
/// `m` a mount lookup, and `p` the other probe.
fn strong_read(world: &World, client: &Client<World>) -> (Code, String) {
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    let letter = |seen: &Seen| match seen.target.as_str() {
        LOOKUP => Some('m'),
        WRAP => Some('p'),
        _ => seen.is_wrapped().then_some('w'),
    };
    (error.code(), world.seen().iter().filter_map(letter).collect())
}

#[test]
fn missing_secret_takes_five_requests_and_an_erased_one_twelve() {
    for nodes in [&[Node::Leader, Node::Standby][..], &[Node::Standby]] {
        for (has_seen, expected) in [(false, "wmwww"), (true, "wmwwwwwwwwww")] {
            let world = World::of_closing_connections(round_robin(nodes)).with_health();
            let result = strong_read(&world, &client_of(&world, has_seen));
            assert_eq!(result, (Code::SecretNotFound, expected.to_owned()), "{nodes:?}");
            assert!(!world.seen().iter().any(|seen| seen.closes));
        }
    }
}

#[test]
fn count_continues_beside_a_deposed_leader() {
    let world = World::of_closing_connections(round_robin(&[Node::Leader, Node::Deposed, Node::Standby])).with_health();
    let (code, requests) = strong_read(&world, &client_of(&world, true));
    assert_eq!((code, requests.len(), requests.matches('m').count()), (Code::SecretNotFound, 17, 1), "{requests}");
    assert!(world.elapsed() < SECOND + SECOND / 10 && world.seen().last().unwrap().closes);
}

#[test]
fn one_404_after_the_probe_is_enough_with_a_node_list_or_without_standbys() {
    for (nodes, is_cluster) in [(3, true), (1, false)] {
        let world = World::new(|seen| serve(Node::Leader, seen));
        let (world, client) = if is_cluster { world.with_health() } else { world }.and_client(nodes);
        world.pass(1);
        assert_eq!(strong_read(&world, &client), (Code::SecretNotFound, "wmw".to_owned()));
    }
}

#[test]
fn token_without_the_default_policy_finds_that_a_secret_was_erased() {
    let world = World::new(|seen| if seen.target == WRAP { permission_denied() } else { serve(Node::Leader, seen) });
    let client = client_of(&world, true);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::SecretNotFound);
}

#[test]
fn other_probe_follows_a_lookup_that_is_rejected_or_not_wrapped() {
    for reply in [permission_denied, || json(200, r#"{"data":{"type":"kv"},"wrap_info":null}"#)] {
        let world = World::new(move |seen| if seen.target == LOOKUP { reply() } else { serve(Node::Leader, seen) });
        let world = world.with_health();
        assert_eq!(strong_read(&world, &client_of(&world, false)), (Code::SecretNotFound, "wmpwww".to_owned()));
    }
}

/// Found by the simulator's seed 4101118575.
#[test]
fn slow_probe_does_not_shorten_the_count() {
    let mut stale_responses = 0..6;
    let world = World::slow(move |seen| match seen.target.as_str() {
        _ if seen.is_probe() && seen.at < 27 * SECOND => (Duration::ZERO, errors(503, "Vault is sealed")),
        _ if seen.is_probe() => (Duration::ZERO, json(200, wrap_info("probe"))),
        UNWRAP => (Duration::ZERO, secret(1)),
        _ if !seen.is_wrapped() => (Duration::ZERO, serve(Node::Leader, seen)),
        _ if stale_responses.next().is_some() => (SECOND / 100, nothing()),
        _ => (Duration::ZERO, json(200, wrap_info("token"))),
    });
    let world = world.with_health();
    let client = client_of(&world, true);
    assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 1);
}

#[test]
fn slow_link_shortens_the_count_only_if_nothing_has_failed() {
    for (has_failure, expected) in [(false, Code::SecretNotFound), (true, Code::StaleRead)] {
        let mut requests = 0;
        let world = World::slow(move |seen| {
            if !seen.is_wrapped() {
                return (Duration::ZERO, serve(Node::Leader, seen));
            }
            requests += 1;
            (3 * SECOND, serve(if has_failure && requests == 3 { Node::Deposed } else { Node::Leader }, seen))
        });
        let world = world.with_health();
        assert_eq!(strong_read(&world, &client_of(&world, true)).0, expected);
    }
}

#[test]
fn slow_link_does_not_let_a_few_404s_overrule_a_wrapping_token() {
    let mut has_wrapped = false;
    let world = World::slow(move |seen| match seen.target.as_str() {
        UNWRAP => (Duration::ZERO, errors(500, "internal error")),
        _ if !seen.is_wrapped() => (Duration::ZERO, serve(Node::Leader, seen)),
        _ if seen.is_probe() => (Duration::ZERO, json(200, wrap_info("probe"))),
        _ if std::mem::replace(&mut has_wrapped, true) => (4 * SECOND, nothing()),
        _ => (Duration::ZERO, json(200, wrap_info("token"))),
    });
    let world = world.with_health();
    assert_eq!(strong_read(&world, &client_of(&world, true)).0, Code::StaleRead);
}

#[test]
fn response_that_the_leader_cannot_wrap_is_read_plainly() {
    for (nodes, wrapped_reads) in [(1, 11), (3, 6)] {
        let world = World::new(|seen| match seen.target.as_str() {
            _ if seen.is_probe() => json(200, wrap_info("probe")),
            _ if seen.is_wrapped() => errors(500, "internal error"),
            _ => serve(Node::Leader, seen),
        });
        let (world, client) = world.with_health().and_client(nodes);
        assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 1);
        let probes: Vec<_> = world.seen().into_iter().filter(Seen::is_probe).map(|seen| seen.target).collect();
        assert_eq!(probes, [LOOKUP, WRAP]);
        assert_eq!(world.seen().iter().filter(|seen| seen.is_wrapped()).count(), wrapped_reads + 2);
    }
}

#[test]
fn each_wrapping_token_gets_three_unwraps() {
    let mut rejections = 0..4;
    let world = World::new(move |seen| match seen.target.as_str() {
        UNWRAP if rejections.next().is_some() => errors(400, "wrapping token is not valid or does not exist"),
        UNWRAP => secret(1),
        _ => json(200, wrap_info("token")),
    });
    let (world, client) = world.and_client(1);
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    let requests: String = world.seen().iter().map(|seen| if seen.is_wrapped() { 'w' } else { 'u' }).collect();
    assert_eq!(requests, "wuuuwuu");
}

#[test]
fn write_in_step_with_a_deposed_leader_backs_off() {
    let world = World::wrapping(|seen| if seen.method == Method::Post { errors(400, MISMATCH) } else { secret(1) });
    let (world, client) = world.and_client(1);
    let error = world.run(crate::slow_servers::write(&client)).unwrap_err();
    assert_eq!(error.code(), Code::StaleRead);
    assert!(world.seen().len() < 100, "{} requests", world.seen().len());
}

#[test]
fn inline_login_does_not_look_up_the_mount() {
    let world = World::new(|seen| serve(Node::Leader, seen));
    let client = world.client(World::settings(1).credential(Credential::app_role("role", "id").unwrap().inline()));
    world.pass(1);
    assert_eq!(strong_read(&world, &client), (Code::SecretNotFound, "wpw".to_owned()));
}

#[test]
fn probe_that_closed_its_connection_does_not_vouch_for_a_plain_read() {
    let mut is_first = true;
    let mut is_at_leader = false;
    let world = World::of_closing_connections(move |seen| match seen.target.as_str() {
        WRAP if std::mem::take(&mut is_first) => errors(502, "bad gateway"),
        WRAP => {
            is_at_leader = !seen.closes;
            json(200, wrap_info("probe"))
        }
        _ => secret(if is_at_leader { 2 } else { 1 }),
    });
    let (world, client) = world.and_client(1);
    assert_eq!(world.run(client.kv2_read("secret", "a..b", None, ReadOptions::new().strong())).unwrap().version(), 2);
}

#[test]
fn change_does_not_accept_a_404_that_no_probe_has_confirmed() {
    let world = World::slow(|seen| match seen.target.as_str() {
        _ if seen.is_probe() => (SECOND, errors(500, "internal error")),
        _ => (Duration::ZERO, serve(Node::Leader, seen)),
    });
    let world = world.with_health();
    let client = client_of(&world, true);
    let patch = serde_json::json!({"token": "new"});
    assert_eq!(world.run(client.write(format!("{URI}#a"), patch)).unwrap_err().code(), Code::StaleRead);
}

#[test]
fn tight_quota_shortens_the_count() {
    let mut next_request = Duration::ZERO;
    let world = World::new(move |seen| match seen.is_wrapped() {
        true if seen.at < next_request => retry_after(errors(429, "rate limit quota exceeded"), "2"),
        is_wrapped => {
            next_request = if is_wrapped { seen.at + 3 * SECOND } else { next_request };
            serve(Node::Leader, seen)
        }
    });
    let world = world.with_health();
    assert_eq!(strong_read(&world, &client_of(&world, true)).0, Code::SecretNotFound);
}

#[test]
fn count_ends_with_the_last_use_of_a_supplied_token() {
    let mut uses = 0..5;
    let world = World::new(move |seen| match seen.is_wrapped() && uses.next().is_none() {
        true => errors(403, "permission denied"),
        false => serve(Node::Leader, seen),
    });
    let world = world.with_health();
    assert_eq!(strong_read(&world, &client_of(&world, true)).0, Code::SecretNotFound);
}

#[test]
fn read_keeps_the_leaders_connection_if_standbys_cannot_forward_it() {
    let mut connection = 0;
    let world = World::of_closing_connections(move |seen| {
        let is_at_leader = connection % 5 == 3;
        connection += usize::from(seen.closes);
        match seen.target.as_str() {
            target if target.starts_with("/v1/sys/health") => json(
                200,
                r#"{"sealed":false,"standby":true,"replication_performance_mode":"primary","version":"2.6.1"}"#,
            ),
            _ if !seen.is_wrapped() => secret(1),
            _ if is_at_leader => json(200, wrap_info("token")),
            _ => errors(500, "internal error"),
        }
    });
    let (world, client) = world.with_health().and_client(1);
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    world.forget();
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn read_at_a_standby_recovers_soon_after_wrapping_has_failed_for_long() {
    for is_narrow in [false, true] {
        let world = World::new(move |seen| match seen.target.as_str() {
            WRAP if is_narrow => permission_denied(),
            UNWRAP => secret(2),
            LOOKUP if !is_narrow => json(200, wrap_info("probe")),
            WRAP => errors(500, "internal error"),
            _ if seen.is_wrapped() && seen.at < 15 * SECOND => errors(500, "internal error"),
            _ if seen.is_wrapped() => json(200, wrap_info("token")),
            _ if seen.target.contains("health") => health(true, "primary"),
            _ => secret(1),
        });
        let (world, client) = world.with_health().and_client(1);
        assert_eq!(world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap().version(), 2);
        assert!(world.elapsed() < 17 * SECOND, "{:?}", world.elapsed());
    }
}

#[test]
fn denial_that_no_other_node_can_confirm_is_not_final() {
    let world = World::new(|seen| match (seen.target.as_str(), seen.node_index()) {
        (WRAP, 1) => permission_denied(),
        (WRAP, _) if seen.at < 3 * SECOND => errors(503, "Vault is sealed"),
        (WRAP, _) => json(200, wrap_info("probe")),
        _ => secret(1),
    });
    let (world, client) = world.and_client(3);
    world.run(client.kv2_read("secret", "a..b", None, ReadOptions::new().strong())).unwrap();
}

#[test]
fn other_probe_follows_a_lookup_that_a_gateway_fails() {
    let replies: [fn() -> Reply; 5] = [
        || errors(403, "permission denied"),
        || redirect("/login"),
        || errors(503, "blocked"),
        || errors(429, "blocked"),
        || Reply::Fail(FailureKind::AfterSend),
    ];
    for reply in replies {
        let world = World::new(move |seen| if seen.target == LOOKUP { reply() } else { serve(Node::Leader, seen) });
        assert_eq!(strong_read(&world, &client_of(&world, true)).0, Code::SecretNotFound);
    }
}

#[test]
fn count_ends_with_a_spent_quota() {
    let mut quota = 0..4;
    let world = World::new(move |seen| match seen.is_wrapped() && quota.next().is_none() {
        true => errors(429, "rate limit quota exceeded"),
        false => serve(Node::Leader, seen),
    });
    let world = world.with_health();
    assert_eq!(strong_read(&world, &client_of(&world, true)).0, Code::SecretNotFound);
}

#[test]
fn reconnecting_does_not_keep_probes_in_step_with_a_standby() {
    for nodes in [&[Node::Leader, Node::Standby], &[Node::Standby, Node::Leader]] {
        let world = World::of_closing_connections(round_robin(nodes)).with_health();
        let read = world.run(client_of(&world, false).kv2_read("secret", "a..b", None, ReadOptions::new().strong()));
        assert_eq!(read.unwrap_err().code(), Code::SecretNotFound);
        assert!(world.seen().len() < 15, "{}", world.seen().len());
    }
}

/// Found by the simulator's search with two faults.
#[test]
fn read_that_has_left_a_deposed_leader_keeps_its_new_connection() {
    let mut is_at_deposed_leader = true;
    let world = World::of_closing_connections(move |seen| {
        let fails = is_at_deposed_leader;
        is_at_deposed_leader ^= seen.closes;
        match seen.target.as_str() {
            _ if fails => errors(500, "internal error"),
            UNWRAP => secret(2),
            _ => json(200, wrap_info("token")),
        }
    });
    let (world, client) = world.and_client(1);
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    world.forget();
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn interrupted_count_does_not_overrule_a_wrapping_token() {
    let mut replies = [json(200, wrap_info("token")), nothing(), nothing()].into_iter();
    let world = World::new(move |seen| match seen.target.as_str() {
        UNWRAP => errors(500, "internal error"),
        _ if seen.is_probe() || !seen.is_wrapped() => serve(Node::Leader, seen),
        _ => replies.next().unwrap_or_else(|| errors(403, "permission denied")),
    });
    let world = world.with_health();
    assert_eq!(strong_read(&world, &client_of(&world, false)).0, Code::AuthenticationFailed);
}
