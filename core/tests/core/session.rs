//! Token management in the session: shared logins, generations, leases and rejected tokens.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::time::Duration;

use baokit_core::{Code, Error};
use scenario::{CANARY_TOKEN, Reply, SECOND, Seen, World, errors, logged_in, secret};

const URI: &str = "openbao+kv2://secret/app/api#token";
const LOGIN: &str = "/v1/auth/approle/login";

fn is_login(seen: &Seen) -> bool {
    seen.target == LOGIN
}

fn logins(world: &World) -> usize {
    world.seen().iter().filter(|seen| is_login(seen)).count()
}

/// A server that numbers the tokens it issues, and accepts those numbered `first_valid` or higher.
fn server(lease: u64, first_valid: usize) -> impl FnMut(&Seen) -> Reply {
    let mut count = 0;
    move |seen| {
        if is_login(seen) {
            count += 1;
            return logged_in(count, lease);
        }
        let known = (first_valid..=count).any(|i| seen.token.as_deref() == Some(&format!("{CANARY_TOKEN}-{i}")));
        if known { secret(1) } else { errors(403, "permission denied") }
    }
}

#[test]
fn isolated_tasks_share_one_login_without_waking_each_other() {
    let run = |world: World| {
        // Fewer permits than operations, so that they wait for permits as well as for the login.
        let client = world.client(World::app_role(1).max_concurrent(100));
        let results = world.run_all((0..1000).map(|i| client.read(format!("openbao+kv2://secret/{i}"))));
        assert!(results.iter().all(Result::is_ok));
        assert_eq!((logins(&world), world.seen().len()), (1, 1001));
        assert!(world.elapsed() < SECOND);
        world.clock().wakes_between_tasks()
    };
    assert_eq!(run(World::of_isolated_tasks(server(3600, 1))), 0);
    assert_ne!(run(World::new(server(3600, 1))), 0, "control: ordinary tasks do wake each other");
}

#[test]
fn isolated_task_waiting_for_permit_times_out_at_deadline() {
    let world = World::of_isolated_tasks(|_| Reply::Never);
    let client = world.client(World::settings(1).max_concurrent(1).timeout(SECOND));
    let codes: Vec<_> =
        world.run_all([client.read(URI), client.read(URI)]).into_iter().map(|r| r.unwrap_err().code()).collect();
    assert_eq!((codes, world.elapsed()), (vec![Code::DeadlineExceeded; 2], SECOND));
}

#[test]
fn rejected_login_is_shared_with_all_waiters() {
    let world = World::new(|_| errors(400, "invalid role or secret ID"));
    let client = world.client(World::app_role(1).max_concurrent(100));
    let codes: Vec<_> =
        world.run_all((0..100).map(|_| client.read(URI))).into_iter().map(|r| r.unwrap_err().code()).collect();
    assert_eq!((codes, logins(&world)), (vec![Code::AuthenticationFailed; 100], 1));
}

#[test]
fn failed_login_is_not_repeated_by_each_waiter() {
    let throttled = || scenario::retry_after(scenario::json(429, r#"{"errors":["rate limit quota exceeded"]}"#), "25");
    let world = World::new(move |_| throttled());
    let client = world.client(World::app_role(1));
    let results = world.run_all((0..10).map(|_| client.read(URI)));
    assert!(results.iter().all(|result| result.as_ref().unwrap_err().code() == Code::RateLimited));
    assert_eq!(logins(&world), 2, "one immediately, one after Retry-After");

    for kind in [baokit_core::http::FailureKind::Tls, baokit_core::http::FailureKind::TooLarge] {
        let world = World::new(move |_| Reply::Fail(kind));
        let client = world.client(World::app_role(1).max_concurrent(1000));
        let results = world.run_all((0..1000).map(|_| client.read(URI)));
        assert!(results.iter().all(Result::is_err));
        assert_eq!(logins(&world), 1);
    }
}

#[test]
fn waiter_with_later_deadline_retries_throttled_login() {
    let mut throttle = true;
    let world = World::slow(move |seen| match is_login(seen) {
        true if std::mem::take(&mut throttle) => {
            (3 * SECOND, scenario::retry_after(scenario::json(429, r#"{"errors":[]}"#), "4"))
        }
        true => (Duration::ZERO, logged_in(1, 3600)),
        false => (Duration::ZERO, secret(1)),
    });
    let client = world.client(World::app_role(1).timeout(5 * SECOND));
    let results = world.run_all((0..2).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            // At 3 s, the first task's login is told to wait past its 5 s deadline. The second task starts at 2 s,
            // so its deadline is later.
            baokit_core::Host::sleep(world, i * 2 * SECOND).await;
            client.read(URI).await.map(drop)
        }
    }));
    assert_eq!(results[0].as_ref().unwrap_err().code(), Code::RateLimited);
    assert!(results[1].is_ok());
}

#[test]
fn outage_is_probed_by_one_login_at_a_time() {
    let world = World::new(|_| Reply::Fail(baokit_core::http::FailureKind::Connect));
    let client = world.client(World::app_role(1).max_concurrent(1000));
    let results = world.run_all((0..1000).map(|_| client.read(URI)));
    assert!(results.iter().all(|result| result.as_ref().unwrap_err().code() == Code::ServerUnreachable));
    assert!(logins(&world) < 150, "{} logins in 30 s", logins(&world));
}

#[test]
fn login_response_with_invalid_token_is_malformed() {
    for token in ["", "bad\\ntoken", "bl ank", "\u{e9}"] {
        let world = World::new(move |_| {
            scenario::json(
                200,
                format!(r#"{{"auth":{{"client_token":"{token}","lease_duration":60,"renewable":true}}}}"#),
            )
        });
        let error = world.run(world.client(World::app_role(1)).read(URI)).unwrap_err();
        assert_eq!(error.code(), Code::MalformedAnswer, "{token:?}");
    }
}

#[test]
fn slow_renewal_of_old_token_does_not_affect_new_token() {
    let mut count = 0;
    let world = World::slow(move |seen| match seen.target.as_str() {
        LOGIN => {
            count += 1;
            (Duration::from_millis(1), logged_in(count, 60))
        }
        "/v1/auth/token/renew-self" => {
            (3 * SECOND, scenario::json(200, r#"{"auth":{"lease_duration":3600,"renewable":true}}"#))
        }
        _ if seen.token.as_deref() == Some("hvs.canary-token-1") => (SECOND, errors(403, "permission denied")),
        _ => (Duration::from_millis(1), secret(1)),
    });
    let client = world.client(World::app_role(1));
    let results =
        world.run_all(
            (0..2).map(|i| {
                let client = &client;
                async move {
                    if i == 0 { client.renew_self(None).await.map(drop) } else { client.read(URI).await.map(drop) }
                }
            }),
        );
    assert!(results.iter().all(Result::is_ok));
    world.pass(120);
    world.run(client.read(URI)).unwrap();
    assert_eq!(logins(&world), 3, "the second token expired with its own lease");
}

#[test]
fn stalled_login_is_taken_over_after_six_seconds() {
    let world = World::new(server(3600, 1));
    let client = world.client(World::app_role(1));
    let mut leader = Box::pin(client.read(URI));
    world.poll_once(&mut leader);
    world.run(client.read(URI)).unwrap();
    assert_eq!((logins(&world), world.elapsed()), (2, 6 * SECOND + Duration::from_millis(2)));
    world.run(leader).unwrap();
    assert_eq!(logins(&world), 2, "the late leader uses the other task's token");
    assert_eq!(world.seen().last().unwrap().token.as_deref(), Some("hvs.canary-token-2"));
}

#[test]
fn token_is_replaced_shortly_before_expiry() {
    let world = World::new(server(100, 1));
    let client = world.client(World::app_role(1));
    world.run(client.read(URI)).unwrap();
    world.pass(85);
    world.run(client.read(URI)).unwrap();
    assert_eq!(logins(&world), 1);
    world.pass(5);
    world.run(client.read(URI)).unwrap();
    assert_eq!(logins(&world), 2, "90 s of the 100 s lease have passed");
}

#[test]
fn renewal_extends_token_lifetime() {
    let mut inner = server(100, 1);
    let world = World::new(move |seen| match seen.target.as_str() {
        "/v1/auth/token/renew-self" => scenario::json(200, r#"{"auth":{"lease_duration":1000,"renewable":true}}"#),
        _ => inner(seen),
    });
    let client = world.client(World::app_role(1));
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.run(client.renew_self(Some(1000))).unwrap().lease_duration(), 1000);
    world.pass(900);
    world.run(client.read(URI)).unwrap();
    assert_eq!(logins(&world), 1);
}

#[test]
fn static_token_is_still_used_after_its_lease_duration() {
    let (world, client) = World::new(|seen| match seen.target.as_str() {
        "/v1/auth/token/renew-self" => scenario::json(200, r#"{"auth":{"lease_duration":10,"renewable":true}}"#),
        _ => secret(1),
    })
    .and_client(1);
    world.run(client.renew_self(Some(10))).unwrap();
    world.pass(3600);
    world.run(client.read(URI)).unwrap();
}

#[test]
fn waiters_time_out_at_deadline_if_login_hangs() {
    let world = World::new(|_| Reply::Never);
    let client = world.client(World::app_role(1).timeout(8 * SECOND));
    let start = world.elapsed();
    let errors: Vec<Error> =
        world.run_all((0..10).map(|_| client.read(URI))).into_iter().map(Result::unwrap_err).collect();
    assert!(errors.iter().all(|error| error.code() == Code::DeadlineExceeded), "{errors:?}");
    assert!(world.elapsed() - start <= 8 * SECOND);
}
