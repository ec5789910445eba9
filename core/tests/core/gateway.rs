//! A gateway in front of a Secrets API that checks the access token itself.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use baokit_core::config::{Credential, Settings, SettingsBuilder};
use baokit_core::http::{FailureKind, Response};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code};

use crate::scenario::{Reply, SECOND, Seen, World, json};

const URI: &str = "openbao+kv2://secret/app#token";
const EXPIRED: &str = "Jwt is expired";

fn api() -> SettingsBuilder {
    Settings::builder(Provider::OpenBao).secrets_api("https://api.test")
}

/// Returns a client whose function issues `token-0`, `token-1` and so on, and a getter for the number of tokens issued.
fn counting_client(world: &World, settings: SettingsBuilder) -> (Client<World>, impl Fn() -> usize + use<>) {
    let issued = Arc::new(AtomicUsize::new(0));
    let counter = issued.clone();
    let credential = Credential::token_from(move || {
        let number = counter.fetch_add(1, Ordering::Relaxed);
        std::future::ready(Ok::<_, &str>(format!("token-{number}")))
    });
    (world.client(settings.credential(credential)), move || issued.load(Ordering::Relaxed))
}

fn has_first_token(seen: &Seen) -> bool {
    seen.header("authorization") == Some("Bearer token-0")
}

/// A response that suits both a read and a write.
fn success() -> Reply {
    json(200, r#"{"value":"one","version":1,"old_version":null,"new_version":1}"#)
}

#[test]
fn write_is_repeated_with_new_token_after_any_401() {
    for body in [
        "",
        EXPIRED,
        "<html>401 Authorization Required</html>",
        r#"{"message":"Unauthorized"}"#,
        r#"{"code":401}"#,
        r#"{"code":"UNAUTHENTICATED"}"#,
        r#"{"code":"PERMISSION_DENIED","error":"invalid_token"}"#,
    ] {
        let world = World::new(move |seen| if has_first_token(seen) { json(401, body) } else { success() });
        let (client, issued) = counting_client(&world, api());
        world.run(client.write(URI, "one")).unwrap();
        assert_eq!((issued(), world.seen().len()), (2, 2), "{body}");
    }
}

#[test]
fn late_401_for_evicted_token_is_retried() {
    let mut rejections = 0;
    let world = World::slow(move |seen| {
        if !has_first_token(seen) {
            return (SECOND / 1000, success());
        }
        rejections += 1;
        (SECOND / 100 * rejections, json(401, EXPIRED))
    });
    let (client, issued) = counting_client(&world, api());
    let results = world.run_all((0..8).map(|number| client.read(format!("openbao+kv2://secret/{number}#token"))));
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!((issued(), world.seen().len()), (2, 16));
}

#[test]
fn constant_401_replaces_one_token_per_ten_seconds() {
    let world = World::new(|_| json(401, EXPIRED));
    let (client, issued) = counting_client(&world, api());
    for (pause, expected) in [(0, 2), (8, 2), (2, 3)] {
        world.pass(pause);
        for _ in 0..100 {
            let error = world.run(client.read(URI)).unwrap_err();
            assert_eq!((error.code(), error.status()), (Code::AuthenticationFailed, Some(401)));
        }
        assert_eq!(issued(), expected);
    }
}

#[test]
fn single_use_tokens_are_replaced_without_limit() {
    let mut used = std::collections::HashSet::new();
    let world = World::new(move |seen| {
        let is_new = used.insert(seen.header("authorization").unwrap().to_owned());
        if is_new { success() } else { json(401, r#"{"code":"TOKEN_REPLAYED"}"#) }
    });
    let (client, issued) = counting_client(&world, api());
    for _ in 0..5 {
        world.run(client.read(URI)).unwrap();
    }
    assert_eq!(issued(), 5);
}

#[test]
fn dpop_complaint_keeps_token() {
    for (body, challenge) in [
        (r#"{"code":"DPOP_PROOF_REPLAYED"}"#, ""),
        (r#"{"code":"SENDER_KEY_MISMATCH","error":"invalid_token"}"#, ""),
        (r#"{"error":"invalid_dpop_proof"}"#, ""),
        ("", r#"DPoP error="invalid_dpop_proof""#),
        ("", r#"DPoP error="use_dpop_nonce""#),
    ] {
        let world = World::new(move |_| {
            let response = Response::new(401, body.as_bytes().to_vec().into());
            Reply::Response(response.header("WWW-Authenticate", challenge.as_bytes()))
        });
        let (client, issued) = counting_client(&world, api());
        assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::AuthenticationFailed);
        assert_eq!((issued(), world.seen().len()), (1, 1), "{body}{challenge}");
    }
}

#[test]
fn token_is_kept_after_403_and_by_direct_client() {
    for (settings, status) in [(api(), 403), (World::settings(1), 401)] {
        let world = World::new(move |_| json(status, EXPIRED));
        let (client, issued) = counting_client(&world, settings);
        assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::MalformedAnswer);
        assert_eq!(issued(), 1);
    }
}

#[test]
fn fixed_token_fails_after_one_request() {
    let world = World::new(|_| json(401, EXPIRED));
    let error = world.run(world.client(api().token("fixed")).write(URI, "one")).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::AuthenticationFailed, 1));
    assert!(!error.to_string().contains("wrapping"), "{error}");
}

#[test]
fn lost_response_of_repeated_write_is_indeterminate() {
    let world =
        World::new(|seen| if has_first_token(seen) { json(401, EXPIRED) } else { Reply::Fail(FailureKind::AfterSend) });
    let (client, _) = counting_client(&world, api());
    assert_eq!(world.run(client.write(URI, "one")).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn revoke_self_does_not_load_access_token() {
    let world = World::new(|_| success());
    let (client, issued) = counting_client(&world, api());
    world.run(client.revoke_self()).unwrap();
    assert_eq!((issued(), world.seen().len()), (0, 0));
}
