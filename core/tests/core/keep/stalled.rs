//! Kept credentials whose background task was dropped, or is no longer polled.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake};
use std::time::Duration;

use baokit_core::{Code, Host, Kept, within};
use futures_util::future::join;
use serde_json::json;

use super::{CREATE, MAY_REVOKE, Network, ROLE, Server};
use crate::scenario::{Reply, SECOND, World, secret};

const SECRET: &str = "openbao+kv2://secret/app";

fn keep(uri: &str) -> (Server, Kept<World>) {
    let server = Server::new("");
    server.admin("POST", "secret/data/app", json!({"data": {"key": "one"}}));
    let kept = server.world.run(server.client().keep(uri)).unwrap();
    (server, kept)
}

#[track_caller]
fn assert_reported(world: &World, kept: &Kept<World>, cause: &str) {
    let error = kept.current().unwrap_err();
    assert_eq!(error.code(), Code::CredentialExpired);
    assert!(error.reason().unwrap().contains(cause) && error.advice().contains("runtime"), "{error}");
    let notices = world.notices();
    assert!(matches!(&notices[..], [it] if it.starts_with("UPKEEP_FAILED") && it.contains(cause)), "{notices:?}");
}

#[test]
fn secret_of_a_dropped_task_is_served_until_its_next_read_is_due() {
    for was_polled in [false, true] {
        let (Server { world, .. }, kept) = keep(SECRET);
        let mut upkeep = Box::pin(kept.upkeep());
        if was_polled {
            world.poll_once(&mut upkeep);
        }
        drop(upkeep);
        world.pass(20);
        kept.current().unwrap();
        world.pass(20);
        assert_reported(&world, &kept, "has stopped");
        world.run(kept.refresh()).unwrap();
        kept.current().unwrap();
    }
}

#[test]
fn secret_of_an_idle_task_fails_after_two_missed_wakeups_until_the_task_runs() {
    for was_polled in [false, true] {
        let (Server { world, .. }, kept) = keep(SECRET);
        let mut upkeep = Box::pin(kept.upkeep());
        if was_polled {
            world.poll_once(&mut upkeep);
        }
        world.pass(40);
        for _ in 0..10 {
            kept.current().unwrap();
            world.pass(1);
        }
        assert_reported(&world, &kept, "isn't being run");
        world.run(within(&world, SECOND, &mut upkeep));
        kept.current().unwrap();
    }
}

#[test]
fn lease_of_a_stalled_task_is_served_with_a_warning_until_it_expires() {
    for (is_dropped, cause) in [(true, "has stopped"), (false, "isn't being run")] {
        let (Server { world, .. }, kept) = keep(ROLE);
        let _upkeep = (!is_dropped).then_some(kept.upkeep());
        for _ in 0..53 {
            world.pass(1);
            kept.current().unwrap();
        }
        assert_eq!(world.notices().len(), 1);
        world.pass(2);
        assert_reported(&world, &kept, cause);
    }
}

#[test]
fn second_handle_does_not_count_as_a_stopped_task() {
    let (server, kept) = keep(SECRET);
    let test = async {
        kept.upkeep().await;
        server.world.pass(3600);
        kept.current().unwrap();
        kept.close().await;
    };
    server.world.run(join(kept.upkeep(), test));
}

#[test]
fn secret_without_a_background_task_is_served() {
    let (Server { world, .. }, kept) = keep(SECRET);
    for _ in 0..5 {
        world.pass(3600);
        kept.current().unwrap();
    }
    assert_eq!(world.notices(), [""; 0]);
}

#[test]
fn secret_is_served_across_suspensions_and_during_an_outage() {
    for network in [Network::Up, Network::Down] {
        let (server, kept) = keep(SECRET);
        server.network.set(network);
        let test = async {
            for _ in 0..5 {
                // The process is suspended again before the task can react to the first call.
                for _ in 0..2 {
                    server.world.pass(3600);
                    (0..100).for_each(|_| drop(kept.current().unwrap()));
                }
                server.world.sleep(SECOND / 100).await;
            }
            kept.close().await;
        };
        server.world.run(join(kept.upkeep(), test));
    }
}

/// Timers stop during a suspension, so nothing else wakes a task whose request hangs.
#[test]
fn task_that_was_suspended_in_a_request_is_woken() {
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let world = World::new(|seen| if seen.at < SECOND { secret(1) } else { Reply::Never });
    let client = world.client(super::settings().token("token").renewal_threshold(Duration::ZERO));
    let kept = world.run(client.keep(SECRET)).unwrap();
    world.pass(30);
    let woken = Arc::new(Woken(AtomicBool::new(false)));
    let mut upkeep = pin!(kept.upkeep());
    assert!(upkeep.as_mut().poll(&mut Context::from_waker(&woken.clone().into())).is_pending());
    woken.0.store(false, Ordering::Relaxed);
    world.clock().pass(3600 * SECOND);
    assert!(!woken.0.load(Ordering::Relaxed));
    kept.current().unwrap();
    assert!(woken.0.load(Ordering::Relaxed));
}

#[test]
fn user_that_a_suspended_refresh_created_is_revoked_on_close() {
    let server = Server::new(MAY_REVOKE);
    let world = &server.world;
    let kept = world.run(server.client().keep(ROLE)).unwrap();
    world.pass(2);
    let mut suspended = Box::pin(kept.refresh());
    while server.count(CREATE) < 2 {
        world.run(world.sleep(SECOND / 1000));
        world.poll_once(&mut suspended);
    }
    world.pass(40);
    world.run(kept.refresh()).unwrap();
    world.run(suspended).unwrap();
    assert_eq!((kept.current().unwrap().generation, server.users().len()), (2, 3));
    world.run(kept.close());
    assert_eq!(server.users().len(), 0);
}

#[test]
fn background_task_revokes_the_lease_if_close_is_cancelled() {
    let server = Server::new(MAY_REVOKE);
    let kept = server.world.run(server.client().keep(ROLE)).unwrap();
    let upkeep = kept.upkeep();
    server.network.set(Network::Down);
    server.world.poll_once(&mut Box::pin(kept.close()));
    server.network.set(Network::Up);
    server.world.run(upkeep);
    assert_eq!(server.users().len(), 0);
}
