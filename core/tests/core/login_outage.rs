//! Logins that fail although the credential is right, on virtual time.

#![allow(clippy::unwrap_used)]

use std::cell::Cell;
use std::rc::Rc;

use baokit_core::config::{CacheConfig, Credential};
use baokit_core::{Client, Code};

use crate::scenario::{SECOND, World, errors, json, logged_in, redirect, secret};

const URI: &str = "openbao+kv2://secret/app#token";

/// A login's status and message.
type Refusal = (u16, &'static str);

const NO_MOUNT: Refusal = (403, "permission denied");
const WRONG_PASSWORD: Refusal = (400, "ldap operation failed: failed to bind as user");
const OUTAGES: [Refusal; 7] = [
    (400, "ldap operation failed: failed to connect to LDAP server"),
    (400, "1 error occurred: * error connecting to host ldap://canary: LDAP Result Code 200: connection refused"),
    (400, "error validating token: error verifying token signature: fetching keys oidc: get keys failed: 503 canary"),
    (400, "error configuring token validator: keyset configuration error: Get canary: connection refused"),
    (400, "error making upstream request: error making request: Post canary: i/o timeout"),
    (400, "error making upstream request: received error code 503 from STS: canary"),
    (400, "error making upstream request: received error code 400 from STS: <Code>Throttling</Code> canary"),
];

/// Returns a client whose tokens last for a minute, and the switch that makes its logins fail.
fn set_up() -> (World, Client<World>, Rc<Cell<Option<Refusal>>>) {
    let refusal = Rc::new(Cell::new(None::<Refusal>));
    let shared = refusal.clone();
    let world = World::new(move |seen| match shared.get() {
        _ if !seen.target.contains("/login") => secret(1),
        Some((status, message)) => errors(status, message),
        None => logged_in(1, 60),
    });
    let cache = CacheConfig::new(SECOND).stale_if_error(600 * SECOND);
    let client = world.client(World::app_role(3).credential(Credential::ldap("ann", "canary").unwrap()).cache(cache));
    (world, client, refusal)
}

#[test]
fn client_recovers_within_30_seconds_if_nothing_counted_towards_a_lockout() {
    for failure in OUTAGES.into_iter().chain([NO_MOUNT, (400, "ldap backend not configured")]) {
        let (world, client, refusal) = set_up();
        refusal.set(Some(failure));
        while world.elapsed() < 150 * SECOND {
            assert!(!world.run(client.read(URI)).unwrap_err().to_string().contains("canary"));
            world.pass(1);
        }
        refusal.set(None);
        world.pass(30);
        assert!(world.run(client.read(URI)).is_ok(), "{failure:?}");
    }
}

#[test]
fn outage_of_identity_provider_is_retryable_and_covered_by_the_cache() {
    for outage in OUTAGES {
        let (world, client, refusal) = set_up();
        world.run(client.read(URI)).unwrap();
        refusal.set(Some(outage));
        world.pass(100);
        assert!(world.run(client.read(URI)).is_ok(), "{outage:?}");
        let error = world.run(client.read("openbao+kv2://secret/other")).unwrap_err();
        assert!(error.code() == Code::ServerError && error.is_retryable(), "{error}");
    }
}

#[test]
fn other_failures_between_wrong_passwords_do_not_reset_the_count() {
    let (world, client, refusal) = set_up();
    let mut counted = 0;
    for failure in [WRONG_PASSWORD, NO_MOUNT, OUTAGES[0]].into_iter().cycle() {
        refusal.set(Some(failure));
        world.forget();
        while world.seen().is_empty() && world.elapsed() <= 900 * SECOND {
            world.run(client.read(URI)).unwrap_err();
            world.pass(1);
        }
        if world.elapsed() > 900 * SECOND {
            break;
        }
        counted += if failure == WRONG_PASSWORD { world.seen().len() } else { 0 };
    }
    assert_eq!(counted, 3);
}

#[test]
fn readiness_check_never_sends_a_password_and_lets_a_request_retry() {
    let (world, client, refusal) = set_up();
    refusal.set(Some(NO_MOUNT));
    world.run(client.read(URI)).unwrap_err();
    let results = [0, 29, 1].map(|seconds| {
        world.pass(seconds);
        world.run(client.check_login(SECOND)).is_ok()
    });
    assert_eq!((results, world.seen().len()), ([false, false, true], 1));
}

#[test]
fn second_wrong_password_in_a_file_gets_one_attempt() {
    let world = World::new(|_| errors(WRONG_PASSWORD.0, WRONG_PASSWORD.1));
    let client = world.client(World::settings(1).option("username", "ann").option("password_file", "/password"));
    for second in 0..900 {
        world.put_file("/password", if second < 200 { "one" } else { "two" });
        world.run(client.read(URI)).unwrap_err();
        world.pass(1);
    }
    assert_eq!(world.seen().len(), 4);
}

#[test]
fn login_that_is_redirected_to_a_leader_that_has_gone_is_an_outage() {
    let world = World::new(|seen| match seen.target.as_str() {
        "/v1/sys/leader" => json(200, r#"{"ha_enabled":true,"is_self":false}"#),
        target => redirect(&format!("http://127.0.0.1:9{target}")),
    });
    assert_eq!(world.run(world.client(World::app_role(1)).read(URI)).unwrap_err().code(), Code::NoLeader);
}

#[test]
fn expired_jwt_is_named_as_the_cause() {
    let (world, client, refusal) = set_up();
    refusal.set(Some((400, "error validating token: invalid expiration time (exp) claim: token is expired")));
    assert!(world.run(client.read(URI)).unwrap_err().to_string().contains("the JWT has expired"));
}
