//! Tokens that need special care: limited uses, batch tokens and wrapping tokens.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::cell::Cell;
use std::collections::HashMap;
use std::rc::Rc;

use baokit_core::http::FailureKind;
use baokit_core::{Code, SecretValue};
use serde_json::json as value;

use crate::scenario::{Reply, SECOND, Seen, World, errors, json, logged_in, permission_denied, secret};

const URI: &str = "openbao+kv2://secret/app#token";

/// A server whose tokens allow `num_uses` requests. `respond` handles each request that has a valid token.
fn server(num_uses: u32, mut respond: impl FnMut(&Seen) -> Reply + 'static) -> World {
    let mut uses_left = HashMap::new();
    World::new(move |seen| {
        let Some(token) = &seen.token else {
            let token = format!("token-{}", uses_left.len());
            uses_left.insert(token.clone(), num_uses);
            let auth = value!({"client_token": token, "lease_duration": 60, "renewable": true, "num_uses": num_uses});
            return json(200, value!({ "auth": auth }).to_string());
        };
        let left = uses_left.get_mut(token).unwrap();
        assert!(*left > 0, "{} was sent with an exhausted token", seen.target);
        *left -= 1;
        respond(seen)
    })
}

fn logins(world: &World) -> usize {
    world.targets().iter().filter(|target| target.ends_with("/login")).count()
}

#[test]
fn concurrent_reads_never_exceed_token_uses() {
    for (num_uses, expected_logins) in [(10, 20), (1, 200)] {
        let world = server(num_uses, |_| secret(1));
        let client = world.client(World::app_role(1).max_concurrent(32));
        let results = world.run_all((0..200).map(|_| client.read(URI)));
        assert!(results.iter().all(Result::is_ok));
        assert_eq!(logins(&world), expected_logins);
    }
}

#[test]
fn retries_never_exceed_token_uses() {
    let mut count = 0;
    let world = server(3, move |_| {
        count += 1;
        if count % 4 == 0 { Reply::Fail(FailureKind::AfterSend) } else { secret(1) }
    });
    let client = world.client(World::app_role(3).max_concurrent(32));
    assert!(world.run_all((0..100).map(|_| client.read(URI))).iter().all(Result::is_ok));
}

#[test]
fn token_with_limited_uses_fails_over_immediately() {
    let is_down = Rc::new(Cell::new(0));
    let down = is_down.clone();
    let world =
        server(
            100,
            move |seen| if seen.node_index() == down.get() { Reply::Fail(FailureKind::Connect) } else { secret(1) },
        );
    let client = world.client(World::app_role(2));
    world.run(client.read(URI)).unwrap();
    for node in [1, 2, 1] {
        is_down.set(node);
        world.run(client.read(URI)).unwrap();
    }
    assert!(world.elapsed() < SECOND / 4, "{:?}", world.elapsed());
}

#[test]
fn denial_is_confirmed_once_with_single_use_tokens() {
    let world = server(1, |_| permission_denied());
    let client = world.client(World::app_role(3));
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::PermissionDenied);
    assert_eq!(logins(&world), 2);
}

#[test]
fn token_with_limited_uses_is_replaced_instead_of_renewed() {
    let world = server(10, |_| secret(1));
    let client = world.client(World::app_role(1));
    world.run(client.read(URI)).unwrap();
    world.pass(45);
    world.run(client.request("GET", "database/creds/app", None)).unwrap();
    assert_eq!((logins(&world), world.seen().len()), (2, 4));
    assert_eq!(world.seen()[3].token.as_deref(), Some("token-1"), "the lease belongs to the new token");
}

#[test]
fn log_out_accepts_batch_token_and_revoke_self_rejects_it() {
    let world = World::new(|seen| match seen.target.as_str() {
        "/v1/auth/approle/login" => logged_in(1, 60),
        "/v1/auth/token/lookup-self" => json(200, r#"{"data":{"accessor":"","type":"batch","policies":[],"ttl":60}}"#),
        "/v1/auth/token/revoke-self" => errors(400, "batch tokens cannot be revoked"),
        _ => secret(1),
    });
    let [first, second] = [(); 2].map(|()| world.client(World::app_role(1)));
    world.run_all([first.read(URI), second.read(URI)]);
    world.run(first.log_out()).unwrap();
    assert_eq!(world.run(first.read(URI)).unwrap_err().code(), Code::ClientClosed);
    let error = world.run(second.revoke_self()).unwrap_err();
    assert!(error.code() == Code::RequestRejected && error.to_string().contains("batch token"), "{error}");
}

#[test]
fn denial_names_the_capability_and_only_a_rejection_mentions_wrapping() {
    let (world, client) = World::new(|_| permission_denied()).and_client(1);
    let read = world.run(client.read(URI)).unwrap_err();
    assert_eq!(read.reason(), Some("the token's policies don't allow read"));
    let write = world.run(client.kv2_write("secret", "app", &SecretValue::from(value!({})), None)).unwrap_err();
    assert_eq!(write.reason(), Some("the token's policies don't allow create or update"));
    assert!(!format!("{read} {write}").contains("wrap"), "{read} {write}");

    let (world, client) = World::new(|_| errors(403, "permission denied")).and_client(1);
    let rejected = world.run(client.read(URI)).unwrap_err();
    assert!(rejected.to_string().contains("a spent wrapping token"), "{rejected}");
}

#[test]
fn token_about_to_expire_is_not_reported_as_permanent() {
    let data =
        value!({"accessor": "a", "policies": [], "ttl": 0, "renewable": true, "expire_time": "2026-01-01T00:00:00Z"});
    let (world, client) = World::new(move |_| json(200, value!({ "data": data }).to_string())).and_client(1);
    assert_eq!(world.run(client.lookup_self()).unwrap().ttl(), 1);
}
