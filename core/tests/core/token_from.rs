//! The application's token callback: when it is called, who waits for it, and how its failures are reported.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use crate::scenario;

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use baokit_core::config::Credential;
use baokit_core::{Client, Code, Host, Result};
use event_listener::Event;
use scenario::{Reply, SECOND, Seen, World, errors, json, secret};

const URI: &str = "openbao+kv2://secret/app#token";
const NAME: &str = "the function that returns the token";

/// The callback's results, one per call. The last one repeats.
type Results = &'static [Result<&'static str, &'static str>];

/// Returns a call counter and a credential whose callback returns `responses`.
fn function(responses: Results) -> (Arc<AtomicUsize>, Credential) {
    let calls = Arc::new(AtomicUsize::new(0));
    let count = calls.clone();
    let next = move || std::future::ready(responses[count.fetch_add(1, Ordering::Relaxed).min(responses.len() - 1)]);
    (calls, Credential::token_from(next))
}

/// A server that accepts only the token in the returned cell, and supports `revoke-self`.
fn server() -> (Rc<Cell<&'static str>>, World) {
    let good = Rc::new(Cell::new("first"));
    let known = good.clone();
    let world = World::new(move |seen| match seen.token.as_deref() {
        token if token != Some(known.get()) => errors(403, "permission denied"),
        _ if seen.target.ends_with("/revoke-self") => json(204, ""),
        _ => secret(1),
    });
    (good, world)
}

fn client(world: &World, credential: Credential) -> Client<World> {
    world.client(World::settings(1).credential(credential).max_concurrent(1000))
}

#[test]
fn callback_is_called_once_lazily_and_again_after_rejection() {
    let (good, world) = server();
    let (calls, credential) = function(&[Ok("first"), Ok("second\n")]);
    let client = client(&world, credential);
    let called = || calls.load(Ordering::Relaxed);
    assert_eq!(called(), 0);
    let read_all = || world.run_all((0..100).map(|_| client.read(URI))).into_iter().all(|read| read.is_ok());
    assert!(read_all() && read_all());
    assert_eq!(called(), 1);
    good.set("second");
    assert!(read_all() && called() == 2);
    // The token belongs to the application and may be shared, so it isn't revoked.
    world.run(client.log_out()).unwrap();
    assert!(!world.targets().iter().any(|target| target.contains("/auth/")), "{:?}", world.targets());
}

#[test]
fn callback_error_names_callback_hides_token_and_is_not_cached() {
    let cases: [(Results, Code, &str); 5] = [
        (&[Err("the store is locked"), Ok("first")], Code::LocalIo, "the store is locked"),
        (&[Ok(""), Ok("first")], Code::InvalidSetting, "empty"),
        (&[Ok("canary token"), Ok("first")], Code::InvalidSetting, "visible ASCII"),
        (&[Ok("canary"), Ok("canary"), Ok("first")], Code::AuthenticationFailed, "still holds"),
        (&[Ok("canary"), Err("gone"), Ok("first")], Code::LocalIo, "gone"),
    ];
    for (responses, code, reason) in cases {
        let (_, world) = server();
        let client = client(&world, function(responses).1);
        let error = world.run(client.read(URI)).unwrap_err();
        assert_eq!((error.code(), error.subject()), (code, Some(NAME)));
        assert!(error.to_string().contains(reason) && !format!("{error} {error:?}").contains("canary"), "{error}");
        world.run(client.read(URI)).unwrap();
    }
}

#[test]
fn slow_callback_is_shared_and_may_use_whole_deadline() {
    let (_, world) = server();
    let (calls, over) = (Arc::new(AtomicUsize::new(0)), Arc::new(Event::new()));
    let (count, end) = (calls.clone(), over.clone());
    let credential = Credential::token_from(move || {
        count.fetch_add(1, Ordering::Relaxed);
        let end = end.listen();
        async move {
            end.await;
            Ok::<_, &str>("first")
        }
    });
    let client = client(&world, credential);
    let (impatient, finish) = (client.timeout(2 * SECOND), async {
        world.sleep(20 * SECOND).await;
        over.notify(usize::MAX);
        Ok(())
    });
    let read = |client| -> Pin<Box<dyn Future<Output = Result<()>>>> {
        Box::pin(async move { Client::read(client, URI).await.map(drop) })
    };
    let results = world.run_all([read(&client), read(&impatient), read(&client), Box::pin(finish)]);
    assert_eq!(results[1].as_ref().unwrap_err().code(), Code::DeadlineExceeded);
    assert!(results[0].is_ok() && results[2].is_ok(), "{results:?}");
    assert_eq!(calls.load(Ordering::Relaxed), 1);
}

#[test]
fn cancelled_or_timed_out_callback_is_taken_over_by_waiter() {
    let (_, world) = server();
    let calls = Arc::new(AtomicUsize::new(0));
    let count = calls.clone();
    let credential = Credential::token_from(move || {
        let hangs = count.fetch_add(1, Ordering::Relaxed) < 2;
        async move { if hangs { std::future::pending().await } else { Ok::<_, &str>("first") } }
    });
    let client = client(&world, credential);
    let mut gone = Box::pin(client.read(URI));
    world.poll_once(&mut gone);
    drop(gone);
    let results = world.run_all([2, 20].map(|time| {
        let client = client.timeout(time * SECOND);
        async move { client.read(URI).await }
    }));
    let error = results[0].as_ref().unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::DeadlineExceeded, Some(NAME)));
    assert!(results[1].is_ok() && calls.load(Ordering::Relaxed) == 3);
    assert_eq!(world.elapsed().as_secs(), 2);
}

#[test]
fn host_token_is_loaded_from_host_and_reloaded_after_rejection() {
    let (good, world) = server();
    let client = client(&world, Credential::HostToken);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::LocalIo);
    for token in ["first", "second"] {
        good.set(token);
        world.put_file(NAME, token);
        world.run(client.read(URI)).unwrap();
    }
    assert_eq!(world.loads(), 3);
}

#[test]
fn revoke_self_loads_token_and_revokes_it_unless_a_proxy_replaces_it() {
    for (lookup, expected) in [
        (r#"{"data":{"id":"first"}}"#, Ok(())),
        (r#"{"data":{"id":"other"}}"#, Err(Code::NotSupported)),
        (r#"{"data":{"ttl":60}}"#, Err(Code::NotSupported)),
    ] {
        for credential in [function(&[Ok("first")]).1, Credential::token_file("/token")] {
            let world = World::new(move |seen| {
                assert_eq!(seen.token.as_deref(), Some("first"));
                if seen.target.ends_with("/lookup-self") { json(200, lookup) } else { json(204, "") }
            });
            world.put_file("/token", "first\n");
            let client = client(&world, credential);
            assert_eq!(world.run(client.revoke_self()).map_err(|error| error.code()), expected, "{lookup}");
            assert_eq!(world.targets().iter().any(|target| target.ends_with("/revoke-self")), expected.is_ok());
            assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::ClientClosed);
        }
    }
}

#[test]
fn revoke_self_reports_failed_load_and_accepts_invalid_token() {
    let cases: [(Results, _); 2] = [(&[Err("offline")], Err(Code::LocalIo)), (&[Ok("revoked")], Ok(()))];
    for (responses, expected) in cases {
        let (_, world) = server();
        let client = client(&world, function(responses).1);
        assert_eq!(world.run(client.revoke_self()).map_err(|error| error.code()), expected);
        assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::ClientClosed);
    }
}

/// A standby that has no tokens, and forwards a request that requires an index. `status` is its response to `sys/health`.
fn lagging_standby(status: fn() -> Reply) -> World {
    let server = move |seen: &Seen| match seen.target.as_str() {
        target if target.starts_with("/v1/sys/health") => status(),
        "/v1/sys/internal/ui/mounts" => scenario::at_index(json(200, "{}"), "cluster", 5),
        _ if seen.header("x-vault-index").is_none() => errors(403, "permission denied"),
        "/v1/auth/token/lookup-self" => json(200, r#"{"data":{"id":"first"}}"#),
        _ => json(204, ""),
    };
    World::new(server).with_health()
}

#[test]
fn revoke_self_confirms_a_rejection_at_the_leader() {
    for credential in [Credential::token("first"), function(&[Ok("first")]).1] {
        let world = lagging_standby(|| scenario::health(true, "primary"));
        world.run(client(&world, credential).revoke_self()).unwrap();
        let last = world.seen().pop().unwrap();
        assert!(last.target.ends_with("/revoke-self") && last.header("x-vault-index").is_some());
    }
}

#[test]
fn revoke_self_fails_if_a_rejection_can_not_be_confirmed() {
    for credential in [Credential::token("first"), function(&[Ok("first")]).1] {
        let world = lagging_standby(|| errors(503, "Vault is sealed"));
        assert_eq!(world.run(client(&world, credential).revoke_self()).unwrap_err().code(), Code::NoLeader);
    }
}

#[test]
fn revoke_self_revokes_a_valid_token_although_status_requests_are_throttled() {
    let server = |seen: &Seen| match seen.target.as_str() {
        "/v1/auth/token/lookup-self" => json(200, r#"{"data":{"id":"first"}}"#),
        "/v1/auth/token/revoke-self" => json(204, ""),
        _ => scenario::retry_after(errors(429, "rate limit quota exceeded"), "1"),
    };
    let world = World::new(server).with_health();
    world.run(client(&world, function(&[Ok("first")]).1).revoke_self()).unwrap();
    assert!(world.targets().iter().any(|target| target.ends_with("/revoke-self")));
}

#[test]
fn revoke_self_does_not_replace_rejected_token() {
    let (_, world) = server();
    let (calls, credential) = function(&[Ok("expired"), Err("offline"), Ok("first")]);
    let client = client(&world, credential);
    world.run(client.read(URI)).unwrap_err();
    let requests = world.seen().len();
    world.run(client.revoke_self()).unwrap();
    assert_eq!((calls.load(Ordering::Relaxed), world.seen().len()), (2, requests));
}

#[test]
fn log_out_does_not_load_token() {
    let (_, world) = server();
    let (calls, credential) = function(&[Ok("first")]);
    let client = client(&world, credential);
    world.run(client.log_out()).unwrap();
    assert_eq!(world.run(client.revoke_self()).unwrap_err().code(), Code::ClientClosed);
    assert_eq!((calls.load(Ordering::Relaxed), world.seen().len()), (0, 0));
}
