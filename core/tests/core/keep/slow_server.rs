//! The background jobs of a client with a short timeout, on a server that is alive but slow.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::{Client, Host, Kept};
use serde_json::json;

use super::{CREATE, MAY_REVOKE, RENEW, ROLE, Server};
use crate::scenario::{Reply, SECOND, Seen, World, leader_status, modelled};

const SECRET: &str = "openbao+kv2://secret/app";
const LOOKUP: &str = "/v1/auth/token/lookup-self";
const LOST: Duration = Duration::MAX;

/// Returns a server that takes `latency` for a request, or never gets it if that is [`LOST`].
fn server_with(latency: impl Fn(&Seen) -> Duration + 'static) -> Server {
    let server = Server::new(MAY_REVOKE);
    server.admin("POST", "secret/data/app", json!({"data": {"key": "one"}}));
    let model = server.model.clone();
    let world = World::slow(move |seen| match latency(seen) {
        LOST => (Duration::ZERO, Reply::Never),
        latency => (latency, modelled(&mut model.borrow_mut(), seen)),
    });
    Server { world: world.with_status(leader_status), ..server }
}

fn hasty_client(server: &Server) -> Client<World> {
    server.world.client(server.login(json!({"token_ttl": 3600})).timeout(2 * SECOND))
}

fn times(server: &Server, target: &str) -> Vec<Duration> {
    server.world.seen().iter().filter(|seen| seen.target == target).map(|seen| seen.at).collect()
}

/// Waits until the request `number` for `target` has been sent.
async fn wait_for_request(server: &Server, target: &str, number: usize) {
    while server.count(target) < number {
        assert!(server.world.elapsed() < 300 * SECOND);
        server.world.sleep(SECOND / 10).await;
    }
}

fn key(kept: &Kept<World>) -> String {
    kept.current().unwrap().expose_field("key").unwrap().to_owned()
}

#[test]
fn background_read_waits_for_a_slow_server() {
    let server = server_with(|seen| if seen.at < SECOND { Duration::ZERO } else { 15 * SECOND });
    server.keep(&hasty_client(&server), SECRET, async |kept| {
        server.admin("POST", "secret/data/app", json!({"data": {"key": "two"}}));
        server.world.sleep(50 * SECOND).await;
        assert_eq!((key(kept).as_str(), server.count("/v1/secret/data/app")), ("two", 2));
    });
}

#[test]
fn job_without_a_response_pauses_as_long_as_it_took_but_refresh_does_not_wait() {
    let is_silent = Rc::new(Cell::new(false));
    let state = is_silent.clone();
    let server = server_with(move |_| if state.get() { LOST } else { Duration::ZERO });
    server.keep(&hasty_client(&server), SECRET, async |kept| {
        is_silent.set(true);
        wait_for_request(&server, "/v1/secret/data/app", 2).await;
        server.world.sleep(31 * SECOND).await;
        is_silent.set(false);
        server.world.forget();
        server.world.sleep(25 * SECOND).await;
        assert_eq!(server.world.seen().len(), 0);
        kept.refresh().await.unwrap();
        assert_eq!(server.world.seen().len(), 1);
    });
}

#[test]
fn lost_renewal_leaves_time_for_another() {
    for timeout in [2, 90] {
        let is_first = Cell::new(true);
        let is_lost = move |seen: &Seen| seen.target == RENEW && is_first.take();
        let server = server_with(move |seen| if is_lost(seen) { LOST } else { Duration::ZERO });
        let client = server.world.client(server.login(json!({"token_ttl": 3600})).timeout(timeout * SECOND));
        server.keep(&client, ROLE, async |kept| server.stays_valid(kept, 100, 0).await);
        assert_eq!(server.count(CREATE), 1, "timeout {timeout}");
    }
}

#[test]
fn lost_replacement_leaves_time_for_another() {
    let is_first = Cell::new(true);
    let is_lost = move |seen: &Seen| seen.target == CREATE && seen.at > SECOND && is_first.take();
    let server = server_with(move |seen| if is_lost(seen) { LOST } else { Duration::ZERO });
    server.keep(&hasty_client(&server), ROLE, async |kept| server.stays_valid(kept, 250, 0).await);
    assert_eq!(server.count(CREATE), 3);
}

#[test]
fn repeated_renewal_waits_for_a_slow_server() {
    let server = server_with(|seen| if seen.target == RENEW { 12 * SECOND } else { Duration::ZERO });
    server.keep(&hasty_client(&server), ROLE, async |kept| {
        server.world.sleep(65 * SECOND).await;
        assert_eq!((kept.current().unwrap().generation, server.count(RENEW)), (1, 2));
    });
}

#[test]
fn renewal_looks_up_only_a_token_that_may_need_a_refresh() {
    let server = Server::new("");
    let client = server.client();
    let lease = server.world.run(client.lease(ROLE)).unwrap();
    let lookups = || {
        server.world.forget();
        server.world.run(client.renew_lease(ROLE, &lease.lease_id, None)).unwrap();
        server.count(LOOKUP)
    };
    server.world.pass(40);
    assert_eq!(lookups(), 0);
    server.world.set_clock_ahead(1300 * SECOND);
    assert_eq!(lookups(), 1);
}

#[test]
fn job_that_was_lost_in_a_short_freeze_is_repeated_before_keep_returns() {
    for freeze in [5, 15, 25] {
        let reads = Cell::new(0);
        let server = server_with(move |seen| {
            reads.set(reads.get() + u32::from(seen.target == "/v1/secret/data/app"));
            if reads.get() == 2 { LOST } else { Duration::ZERO }
        });
        let client = hasty_client(&server);
        server.keep(&client, SECRET, async |_| {
            wait_for_request(&server, "/v1/secret/data/app", 2).await;
            // A liveness query succeeds meanwhile, so the request itself would keep waiting.
            server.world.sleep(SECOND).await;
            server.admin("POST", "secret/data/app", json!({"data": {"key": "two"}}));
            server.world.clock().pass(server.world.elapsed() + freeze * SECOND);
            assert_eq!(key(&client.keep(SECRET).await.unwrap()), "two", "after {freeze} s");
        });
    }
}

#[test]
fn close_cancels_a_renewal_and_revokes_the_lease() {
    let server = server_with(|seen| if seen.target == RENEW { LOST } else { Duration::ZERO });
    server.keep(&hasty_client(&server), ROLE, async |_| wait_for_request(&server, RENEW, 1).await);
    assert!(server.world.elapsed() < times(&server, RENEW)[0] + SECOND);
    assert_eq!((server.users(), server.world.notices()), (vec![], vec![]));
}

#[test]
fn lost_revocation_ends_with_the_timeout_of_the_client() {
    let server = server_with(|seen| if seen.target.contains("revoke") { LOST } else { Duration::ZERO });
    server.keep(&hasty_client(&server), ROLE, async |_| {});
    assert!(server.world.elapsed() < 5 * SECOND, "{:?}", server.world.elapsed());
}

#[test]
fn close_lets_a_creation_finish_and_revokes_its_lease() {
    let server =
        server_with(|seen| if seen.target == CREATE && seen.at > SECOND { 5 * SECOND } else { Duration::ZERO });
    server.keep(&hasty_client(&server), ROLE, async |_| wait_for_request(&server, CREATE, 2).await);
    assert_eq!(server.users().len(), 0);
}

#[test]
fn lost_lookup_leaves_time_to_renew_the_token() {
    let is_first = Cell::new(true);
    let server = server_with(move |seen| if seen.at > 10 * SECOND && is_first.take() { LOST } else { Duration::ZERO });
    let token = server.token(json!({"ttl": "30s"}));
    let client = server.world.client(super::settings().token(token).timeout(5 * SECOND));
    server.world.run(baokit_core::within(&server.world, 60 * SECOND, client.keep_token_alive()));
    server.world.run(client.read(SECRET)).unwrap();
}

#[test]
fn keep_token_alive_waits_for_a_slow_server() {
    let server = server_with(|seen| if seen.target == LOOKUP { 15 * SECOND } else { Duration::ZERO });
    let client = hasty_client(&server);
    server.world.run(baokit_core::within(&server.world, 60 * SECOND, client.keep_token_alive()));
    assert_eq!((server.count(LOOKUP), server.world.notices()), (1, vec![]));
}
