//! A standby that hasn't replicated a new token rejects a mount lookup, instead of forwarding it.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::{Client, Code, Result};
use serde_json::json as value;

use crate::scenario::{Reply, SECOND, Seen, World, errors, json};

const FOLDER: &str = "openbao+kv2://secret/app/";
const KV2_MOUNT: &str = r#"{"data":{"path":"secret/","type":"kv","options":{"version":"2"}}}"#;

fn token_rejected() -> Reply {
    errors(403, "permission denied")
}

/// Returns a server that rejects a token's mount lookups for `lag` after its login. 0 `uses` are unlimited.
fn lagging(lag: Duration, uses: u32) -> World {
    World::new(server(lag, uses)).with_mounts()
}

fn server(lag: Duration, uses: u32) -> impl FnMut(&Seen) -> Reply {
    let mut logins = Vec::new();
    move |seen| {
        if seen.target.ends_with("/login") {
            logins.push(seen.at);
            let auth = value!({"client_token": logins.len().to_string(), "lease_duration": 3600, "num_uses": uses});
            return json(200, value!({ "auth": auth }).to_string());
        }
        let issued = seen.token.as_ref().and_then(|token| logins.get(token.parse::<usize>().ok()? - 1));
        match seen.target.starts_with("/v1/sys/internal/ui/mounts") {
            true if issued.is_none_or(|issued| seen.at < *issued + lag) => token_rejected(),
            true => json(200, KV2_MOUNT),
            false => json(200, r#"{"data":{"keys":["api"]}}"#),
        }
    }
}

fn list(world: &World, client: &Client<World>) -> Result<()> {
    world.run(client.list(FOLDER)?.next(client)).map(drop)
}

fn count(world: &World, part: &str) -> usize {
    world.targets().iter().filter(|target| target.contains(part)).count()
}

#[test]
fn mount_lookup_waits_for_a_new_token_to_replicate() {
    for lag in [SECOND / 10, SECOND, 4 * SECOND] {
        for uses in [0, 2] {
            let world = lagging(lag, uses);
            list(&world, &world.client(World::app_role(1))).unwrap();
            assert_eq!(count(&world, "/login"), 1, "{lag:?}, {uses} uses");
        }
    }
}

#[test]
fn slow_login_leaves_time_for_the_standby() {
    let mut server = server(7 * SECOND, 0);
    let latency = |seen: &Seen| if seen.target.ends_with("/login") { 6 * SECOND } else { SECOND / 1000 };
    let world = World::slow(move |seen| (latency(seen), server(seen))).with_mounts();
    list(&world, &world.client(World::app_role(1))).unwrap();
    let tokens: Vec<_> = world.seen().into_iter().filter_map(|seen| seen.token).collect();
    assert!(tokens.len() > 2 && tokens.iter().all(|token| *token == tokens[0]), "{tokens:?}");
}

#[test]
fn revoked_token_is_not_retried_after_another_call_has_replaced_it() {
    let mut server = server(Duration::ZERO, 0);
    let world = World::slow(move |seen| match seen.token.as_deref() {
        Some("1") if seen.target.contains("/ui/mounts") => (SECOND / 10, token_rejected()),
        Some("1") if seen.at > SECOND => (SECOND / 1000, token_rejected()),
        _ => (SECOND / 1000, server(seen)),
    });
    let world = world.with_mounts();
    let client = world.client(World::app_role(1));
    world.run(client.request("GET", "sys/policies/acl/app", None)).unwrap();
    world.pass(10);
    let paths = ["sys/internal/ui/mounts/secret", "sys/policies/acl/app"];
    assert!(world.run_all(paths.map(|path| client.request("GET", path, None))).iter().all(Result::is_ok));
    assert_eq!(count(&world, "/ui/mounts"), 2);
}

#[test]
fn healthy_server_gets_one_login_and_one_lookup() {
    let world = lagging(Duration::ZERO, 0);
    list(&world, &world.client(World::app_role(1))).unwrap();
    assert_eq!((count(&world, "/login"), count(&world, "/ui/mounts")), (1, 1));
}

#[test]
fn token_that_is_never_accepted_is_reported_after_five_seconds_and_two_logins() {
    let world = lagging(3600 * SECOND, 0);
    let error = list(&world, &world.client(World::app_role(1))).unwrap_err();
    assert!(error.to_string().contains("token_bound_cidrs"), "{error}");
    assert!((5 * SECOND..7 * SECOND).contains(&world.elapsed()), "{:?}", world.elapsed());
    assert_eq!(count(&world, "/login"), 2);
    assert!(count(&world, "/ui/mounts") < 20);
}

#[test]
fn short_timeout_leaves_time_to_find_the_cause() {
    let world = lagging(3600 * SECOND, 0);
    let error = list(&world, &world.client(World::app_role(1).timeout(2 * SECOND))).unwrap_err();
    assert!(error.to_string().contains("token_bound_cidrs"), "{error}");
}

#[test]
fn older_token_is_replaced_without_waiting() {
    let world = lagging(3600 * SECOND, 0);
    let client = world.client(World::app_role(1));
    world.run(client.request("GET", "sys/policies/acl/app", None)).unwrap();
    world.pass(5);
    world.forget();
    list(&world, &client).unwrap_err();
    let targets = world.targets();
    assert!(targets[0].contains("/ui/mounts") && targets[1].ends_with("/login"), "{targets:?}");
}

#[test]
fn supplied_token_is_rejected_without_waiting() {
    let world = lagging(3600 * SECOND, 0);
    world.put_file("/token", "supplied");
    for settings in [World::settings(1), World::settings(1).token_file("/token")] {
        assert_eq!(list(&world, &world.client(settings)).unwrap_err().code(), Code::AuthenticationFailed);
        assert!(world.elapsed() < SECOND);
    }
}

#[test]
fn wrong_secret_id_is_sent_once() {
    let world = World::new(|_| errors(400, "invalid role or secret ID")).with_mounts();
    let error = list(&world, &world.client(World::app_role(1))).unwrap_err();
    assert_eq!(world.targets(), ["/v1/auth/approle/login"]);
    assert!(error.advice().contains("the auth mount and the namespace"), "{error}");
}

#[test]
fn failed_login_has_the_same_subject_in_list_and_read() {
    let world = World::new(|_| errors(400, "invalid role or secret ID")).with_mounts();
    let wrapped = Credential::wrapped_app_role("role", "wrapping-token", None).unwrap();
    let base = || World::app_role(1);
    for settings in [base(), base().token_file("/missing"), base().credential(wrapped)] {
        let read = world.run(world.client(settings.clone()).read(format!("{FOLDER}api"))).unwrap_err();
        assert_eq!(list(&world, &world.client(settings)).unwrap_err().subject(), read.subject());
    }
}
