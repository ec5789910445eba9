//! A read behind a load balancer hangs at a standby that is cut off from the cluster, and falls back.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::{Client, Host};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};

use crate::scenario::{self, Reply, SECOND, Seen, World, at_index, retry_after, secret};
use crate::slow_servers::URI;

const STATUS: &str = "/v1/sys/leader";

/// A standby, with its position in the log and its version of the secret.
#[derive(Clone, Copy)]
struct Standby {
    index: u64,
    version: u64,
}

const CUT_OFF: Standby = Standby { index: 7, version: 1 };
const CURRENT: Standby = Standby { index: 9, version: 2 };

fn required_index(seen: &Seen) -> Option<u64> {
    let index: Value = serde_json::from_slice(&Base64::decode_vec(seen.header("x-vault-index")?).unwrap()).unwrap();
    index["value"].as_str()?.parse().ok()
}

fn is_forwarded(seen: &Seen) -> bool {
    required_index(seen) > Some(u32::MAX.into())
}

impl Standby {
    fn respond(self, seen: &Seen) -> Reply {
        if seen.target == STATUS {
            return scenario::json(200, json!({"ha_enabled": true, "raft_applied_index": self.index}).to_string());
        }
        if is_forwarded(seen) {
            return Reply::Never;
        }
        if required_index(seen) > Some(self.index) {
            assert_eq!(seen.header("x-vault-inconsistent"), Some("fail"));
            return retry_after(scenario::json(429, r#"{"errors":[]}"#), "1");
        }
        at_index(secret(self.version), "c", self.index)
    }
}

/// Returns a load balancer that sends the liveness queries to the standbys `queried`, and the fallbacks to `read`. The
/// last of each list gets all further requests. In the first second, the cluster is healthy.
fn balancer(queried: &'static [Standby], read: &'static [Standby]) -> impl FnMut(&Seen) -> Reply + use<> {
    let mut queried = queried.iter().chain(std::iter::repeat(queried.last().unwrap()));
    let mut read = read.iter().chain(std::iter::repeat(read.last().unwrap()));
    move |seen| match seen.target.as_str() {
        _ if seen.at < SECOND => at_index(secret(1), "c", CUT_OFF.index),
        STATUS => queried.next().unwrap().respond(seen),
        _ if is_forwarded(seen) => Reply::Never,
        _ => read.next().unwrap().respond(seen),
    }
}

/// Returns a client that knows how to reach the leader, at the tenth second.
fn warm(world: &World, cache: Option<CacheConfig>) -> Client<World> {
    let client = world.client(cache.into_iter().fold(World::settings(1), |settings, cache| settings.cache(cache)));
    world.run(client.read(format!("{URI}/other"))).unwrap();
    world.pass(10);
    world.forget();
    client
}

fn fallbacks(world: &World) -> Vec<Seen> {
    world.seen().into_iter().filter(|seen| seen.target != STATUS && !is_forwarded(seen)).collect()
}

#[test]
fn fallback_requires_the_highest_index_of_the_liveness_queries() {
    let queried = &[CUT_OFF, CUT_OFF, CURRENT, CUT_OFF];
    let world = World::of_closing_connections(balancer(queried, &[CUT_OFF, CUT_OFF, CURRENT]));
    let client = warm(&world, None);
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 2);
    let sent: Vec<_> =
        fallbacks(&world).iter().map(|seen| (seen.at.as_secs(), required_index(seen), seen.closes)).collect();
    assert_eq!(sent, [(14, Some(9), true); 3]);
}

#[test]
fn failed_query_does_not_drop_the_requirement() {
    let mut cluster = balancer(&[CURRENT], &[CUT_OFF, CURRENT]);
    let world = World::of_closing_connections(move |seen| match seen.target.as_str() {
        STATUS if seen.at > 11 * SECOND => scenario::errors(502, "bad gateway"),
        _ => cluster(seen),
    });
    assert_eq!(world.run(warm(&world, None).read(URI)).unwrap().version(), 2);
}

#[test]
fn fallback_accepts_a_lagging_standby_after_ten_rejections() {
    let world = World::of_closing_connections(balancer(&[CURRENT], &[CUT_OFF]));
    let client = warm(&world, None);
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 1);
    assert_eq!((fallbacks(&world).len(), world.elapsed().as_secs()), (11, 14));
}

#[test]
fn host_that_cannot_reconnect_backs_off_and_drops_the_requirement_before_the_deadline() {
    let world = World::new(balancer(&[CURRENT], &[CUT_OFF]));
    let client = warm(&world, None);
    assert_eq!(world.run(client.timeout(4 * SECOND).read(URI)).unwrap().version(), 1);
    let times: Vec<_> = fallbacks(&world).iter().map(|seen| seen.at).collect();
    assert!(times[1] - times[0] > Duration::from_millis(150), "{times:?}");
    assert!(times.len() <= 11 && world.elapsed() < 14 * SECOND, "{times:?}");
}

#[test]
fn slow_rejections_leave_time_for_an_attempt_without_the_requirement() {
    let mut cluster = balancer(&[CURRENT], &[CUT_OFF]);
    let world = World::slow(move |seen| {
        let is_fallback = seen.at > SECOND && seen.target != STATUS;
        (if is_fallback { SECOND / 3 } else { Duration::ZERO }, cluster(seen))
    });
    let client = warm(&world, None);
    assert_eq!(world.run(client.timeout(4 * SECOND).read(URI)).unwrap().version(), 1);
}

#[test]
fn requirement_expires_with_the_queries() {
    let mut cluster = balancer(&[CURRENT], &[CURRENT]);
    let world = World::of_closing_connections(move |seen| match seen.at.as_secs() {
        60.. if is_forwarded(seen) => scenario::errors(500, "local node not active but active cluster node not found"),
        60.. => at_index(secret(1), "c", CURRENT.index),
        _ => cluster(seen),
    });
    let client = warm(&world, None);
    world.run(client.read(URI)).unwrap();
    world.pass(60);
    world.forget();
    world.run(client.read(format!("{URI}/other"))).unwrap();
    assert_eq!(fallbacks(&world)[0].header("x-vault-inconsistent"), Some("forward-active-node"));
}

#[test]
fn queries_stop_at_the_first_standby_without_a_raft_index() {
    let world = World::of_closing_connections(|seen| match seen.target.as_str() {
        STATUS => scenario::standby_status(),
        _ if seen.at < SECOND => at_index(secret(1), "c", CUT_OFF.index),
        _ => CUT_OFF.respond(seen),
    });
    let client = warm(&world, None);
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.seen().iter().filter(|seen| seen.target == STATUS && seen.closes).count(), 1);
    assert_eq!(fallbacks(&world)[0].header("x-vault-inconsistent"), Some("forward-active-node"));
}

#[test]
fn cache_refreshes_the_value_of_a_fallback_within_ten_seconds() {
    let world = World::of_closing_connections(balancer(&[CUT_OFF], &[CUT_OFF, CURRENT]));
    let client = warm(&world, Some(CacheConfig::new(300 * SECOND)));
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 1);
    world.run(world.sleep(6 * SECOND));
    assert_eq!(world.run(client.read(URI)).unwrap().version(), 2);
}
