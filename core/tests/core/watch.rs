//! Watching secrets, on virtual time: each new version is reported once, and watchers share polls.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::http::FailureKind;
use baokit_core::{Client, Code, Host, ReadOptions, Result};
use scenario::{
    EPOCH, Reply, SECOND, Seen, World, at_index, holding, json, nothing, permission_denied, secret, wrap_info, written,
};

const URI: &str = "openbao+kv2://secret/app";
const METADATA: &str = "/v1/secret/metadata/app";
const LATER: &str = "2026-03-01T00:00:00Z";
const EVERY: Duration = Duration::from_secs(20);

/// Metadata of a secret whose latest version is `version`.
fn newest(version: u64, created: &str) -> Reply {
    json(
        200,
        format!(
            r#"{{"data":{{"current_version":{version},"current_metadata_version":0,"custom_metadata":null,"versions":{{"{version}":{{"created_time":"{created}","deletion_time":"","destroyed":false}}}}}}}}"#
        ),
    )
}

/// Returns a world and a cell that sets the secret's latest version. Version 0 means that the secret is missing.
fn world() -> (World, Rc<Cell<u64>>) {
    let current = Rc::new(Cell::new(1));
    let served = current.clone();
    let world = World::new(move |seen| match (seen.target.as_str(), served.get()) {
        (METADATA, 0) => nothing(),
        (METADATA, version) => newest(version, EPOCH),
        _ => secret(1),
    });
    (world, current)
}

/// Watches the secret and returns the next `count` versions, each with the time it was reported.
async fn follow(world: &World, client: &Client<World>, count: usize) -> Events {
    let mut watch = client.watch(URI).unwrap().every(EVERY);
    let mut events = Vec::new();
    while events.len() < count {
        let version = client.next_version(&mut watch).await.unwrap();
        events.push((version.version(), world.elapsed()));
    }
    events
}

type Events = Vec<(u64, Duration)>;

fn run_both(world: &World, one: impl Future<Output = Events>, other: impl Future<Output = Events>) -> Vec<Events> {
    let both: [Pin<Box<dyn Future<Output = Events> + '_>>; 2] = [Box::pin(one), Box::pin(other)];
    world.run_all(both)
}

#[test]
fn watch_reports_current_version_immediately_and_each_new_one_once() {
    let (world, current) = world();
    let client = world.client(World::settings(1));
    let writer = async {
        for version in [2, 3, 5] {
            world.sleep(100 * SECOND).await;
            current.set(version);
        }
        Vec::new()
    };
    let events = run_both(&world, follow(&world, &client, 4), writer);
    assert_eq!(events[0].iter().map(|(version, _)| *version).collect::<Vec<_>>(), [1, 2, 3, 5]);
    assert!(events[0][0].1 <= SECOND);
    for (index, (_, at)) in events[0].iter().enumerate().skip(1) {
        let written = 100 * SECOND * u32::try_from(index).unwrap();
        assert!(*at >= written && *at <= written + EVERY * 5 / 4 + SECOND, "{at:?} after {written:?}");
    }
}

#[test]
fn poll_interval_is_jittered_by_one_quarter() {
    let (world, current) = world();
    let client = world.client(World::settings(1));
    let end = async {
        world.sleep(EVERY * 40).await;
        current.set(2);
        Vec::new()
    };
    run_both(&world, follow(&world, &client, 2), end);
    let at: Vec<_> = world.seen().iter().filter(|seen| seen.target == METADATA).map(|seen| seen.at).collect();
    let gaps: Vec<_> = at.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert!(gaps.iter().all(|gap| *gap >= EVERY * 3 / 4 && *gap <= EVERY * 5 / 4 + SECOND), "{gaps:?}");
    assert!(gaps.iter().max().unwrap().saturating_sub(*gaps.iter().min().unwrap()) > EVERY / 4, "{gaps:?}");
}

#[test]
fn watchers_of_one_secret_share_polls_and_are_all_notified() {
    let (world, current) = world();
    let client = world.client(World::settings(1).max_concurrent(1));
    let events = world.run_all((0..100).map(|i| {
        let (world, client, current) = (&world, &client, &current);
        async move {
            if i == 0 {
                world.sleep(50 * SECOND).await;
                current.set(2);
            }
            follow(world, client, if i == 0 { 1 } else { 2 }).await
        }
    }));
    assert!(events[1..].iter().all(|events| events.iter().map(|(version, _)| *version).eq([1, 2])));
    assert!(world.seen().len() <= 6, "{} requests in {:?}", world.seen().len(), world.elapsed());
}

#[test]
fn waiting_watcher_holds_no_concurrency_permit() {
    let (world, current) = world();
    let client = world.client(World::settings(1).max_concurrent(1));
    let results = world.run_all((0..2).map(|i| {
        let (world, client, current) = (&world, &client, &current);
        async move {
            if i == 0 {
                return follow(world, client, 2).await;
            }
            world.sleep(SECOND).await;
            let before = world.elapsed();
            client.read(URI).await.unwrap();
            current.set(2);
            vec![(0, world.elapsed() - before)]
        }
    }));
    assert!(results[1][0].1 < SECOND);
}

#[test]
fn cancelled_poll_is_taken_over_immediately() {
    let (world, client) = World::slow(|_| (2 * SECOND, newest(1, EPOCH))).and_client(1);
    let mut first = client.watch(URI).unwrap();
    let mut leader = Box::pin(client.next_version(&mut first));
    world.poll_once(&mut leader);
    let mut second = client.watch(URI).unwrap();
    let mut follower = Box::pin(client.next_version(&mut second));
    world.poll_once(&mut follower);
    assert_eq!(world.seen().len(), 1, "both watchers share one poll");
    drop(leader);
    assert_eq!(world.run(follower).unwrap().version(), 1);
    assert!(world.elapsed() < 5 * SECOND, "{:?}", world.elapsed());
}

#[test]
fn new_watcher_joins_in_flight_poll_without_blocking_others() {
    let (world, client) = World::slow(|_| (2 * SECOND, newest(1, EPOCH))).and_client(1);
    let events = world.run_all((0..2).map(|i| {
        let (world, client) = (&world, &client);
        async move {
            // The first poll finishes at 2 s. The second starts by 25 s and finishes by 29 s.
            let mut watch = client.watch(URI).unwrap().every(EVERY);
            if i == 1 {
                while world.seen().len() < 2 {
                    world.sleep(SECOND / 2).await;
                }
                return client.next_version(&mut watch).await.unwrap().version();
            }
            client.next_version(&mut watch).await.unwrap();
            let mut rest = Box::pin(world.sleep(40 * SECOND));
            let mut next = Box::pin(client.next_version(&mut watch));
            std::future::poll_fn(|context| {
                assert!(next.as_mut().poll(context).is_pending());
                rest.as_mut().poll(context).map(|()| 0)
            })
            .await
        }
    }));
    assert_eq!(events, [0, 1]);
}

#[test]
fn watch_survives_outage_and_continues_after_reporting_denial() {
    let mut count = 0;
    let (world, client) = World::new(move |seen| match seen.at {
        at if at < 100 * SECOND || seen.target != METADATA => Reply::Fail(FailureKind::Connect),
        _ => {
            count += 1;
            if count == 1 { permission_denied() } else { newest(4, EPOCH) }
        }
    })
    .and_client(1);
    let mut watch = client.watch(URI).unwrap();
    assert_eq!(world.run(client.next_version(&mut watch)).unwrap_err().code(), Code::PermissionDenied);
    assert!(world.elapsed() >= 100 * SECOND);
    assert_eq!(world.run(client.next_version(&mut watch)).unwrap().version(), 4);
}

#[test]
fn recreated_secret_is_reported_with_lower_version() {
    let mut polls = 0;
    let (world, client) = World::wrapping(move |seen| {
        polls += usize::from(!seen.is_wrapped() && seen.target == METADATA);
        if polls <= 1 { newest(5, EPOCH) } else { newest(1, LATER) }
    })
    .and_client(1);
    let events = world.run(follow(&world, &client, 2));
    assert_eq!(events.iter().map(|(version, _)| *version).collect::<Vec<_>>(), [5, 1]);
    assert_eq!(world.notices().len(), 1, "the regression causes a warning");
}

#[test]
fn missing_secret_is_reported_once_written() {
    let (world, current) = world();
    current.set(0);
    let client = world.client(World::settings(1));
    let results = world.run_all((0..2).map(|i| {
        let (world, client, current) = (&world, &client, &current);
        async move {
            if i == 0 {
                return follow(world, client, 1).await;
            }
            world.sleep(100 * SECOND).await;
            current.set(1);
            Vec::new()
        }
    }));
    assert!(results[0][0].1 >= 100 * SECOND);
}

#[test]
fn deletions_are_reported_by_next_change_but_not_next_version() {
    baokit_core_testing::run(async {
        let client = baokit_core_testing::server();
        let (mut changes, mut versions) = (client.watch(URI)?, client.watch(URI)?);
        for round in 0..7 {
            match round {
                1 => client.delete(URI).await?,
                2 => client.undelete(URI, &[1]).await?,
                3 => client.destroy(URI, &[1]).await?,
                5 => client.kv2_destroy_secret("secret", "app").await?,
                _ => {
                    client.write(URI, serde_json::json!({"token": "x"})).await?;
                }
            }
            let change = client.next_change(&mut changes).await?;
            let events = [(1, false), (1, true), (1, false), (1, true), (2, false), (2, true), (1, false)];
            assert_eq!((change.version, change.is_deleted), events[round]);
            if !change.is_deleted && round != 2 {
                assert_eq!(client.next_version(&mut versions).await?.version(), change.version);
            }
        }
        Ok(())
    });
}

#[test]
fn shortest_interval_applies_to_shared_polls() {
    let (world, current) = world();
    let client = world.client(World::settings(1));
    let events = world.run_all((0..3).map(|i| {
        let (world, client, current) = (&world, &client, &current);
        async move {
            if i == 2 {
                world.sleep(60 * SECOND).await;
                current.set(2);
                return Duration::ZERO;
            }
            world.sleep(i * SECOND).await;
            let interval = if i == 0 { Duration::MAX } else { 5 * SECOND };
            let mut watch = client.watch(URI).unwrap().every(interval);
            client.next_version(&mut watch).await.unwrap();
            client.next_version(&mut watch).await.unwrap();
            world.elapsed()
        }
    }));
    assert!(events[..2].iter().all(|at| *at >= 60 * SECOND && *at <= 71 * SECOND), "{events:?}");
}

#[test]
fn new_watcher_never_gets_version_older_than_own_write() {
    let current = Rc::new(Cell::new(1));
    let served = current.clone();
    let (world, client) = World::new(move |seen| match seen.target.as_str() {
        METADATA => newest(served.get(), EPOCH),
        _ => written(served.get()),
    })
    .and_client(1);
    for pause in [SECOND, 3600 * SECOND] {
        world.run(follow(&world, &client, 1));
        world.run(world.sleep(pause));
        let before = current.replace(current.get() + 1);
        let data = serde_json::json!({}).into();
        world.run(client.kv2_write("secret", "app", &data, Some(before))).unwrap();
        assert_eq!(world.run(follow(&world, &client, 1))[0].0, current.get());
    }
}

#[test]
fn inconsistent_server_is_polled_at_most_once_per_second() {
    let odd = r#"{"data":{"current_version":5,"current_metadata_version":0,"custom_metadata":null,"versions":{}}}"#;
    let (world, client) = World::new(move |_| json(200, odd)).and_client(1);
    let mut watch = client.watch(URI).unwrap();
    let mut next_version = Box::pin(client.next_version(&mut watch));
    let mut rest = Box::pin(world.sleep(20 * SECOND));
    world.run(std::future::poll_fn(|context| {
        assert!(next_version.as_mut().poll(context).is_pending());
        rest.as_mut().poll(context)
    }));
    assert!(world.seen().len() <= 21, "{} polls in 20 s", world.seen().len());
}

/// Returns the first version that a new watcher receives, and its creation time.
fn first_event(world: &World, client: &Client<World>) -> Result<(u64, String)> {
    let mut watch = client.watch(URI).unwrap();
    world.run(client.next_version(&mut watch)).map(|version| (version.version(), version.created_time().to_owned()))
}

#[test]
fn watcher_started_during_outage_gets_no_stale_version() {
    let (world, client) = World::new(|seen| match seen.at {
        at if at < 10 * SECOND => newest(1, EPOCH),
        at if at < 1200 * SECOND => Reply::Fail(FailureKind::Connect),
        _ => newest(2, EPOCH),
    })
    .and_client(1);
    let late = async {
        world.sleep(600 * SECOND).await;
        follow(&world, &client, 1).await
    };
    let events = run_both(&world, follow(&world, &client, 2), late);
    assert_eq!((events[0][1].0, events[1][0].0), (2, 2));
    assert!(events[1][0].1 >= 1200 * SECOND, "{events:?}");
}

#[test]
fn watcher_started_after_denial_polls_again() {
    let mut polls = 0;
    let (world, client) = World::new(move |_| {
        polls += 1;
        if polls == 2 { permission_denied() } else { newest(polls, EPOCH) }
    })
    .and_client(1);
    let mut watch = client.watch(URI).unwrap();
    assert_eq!(world.run(client.next_version(&mut watch)).unwrap().version(), 1);
    assert_eq!(world.run(client.next_version(&mut watch)).unwrap_err().code(), Code::PermissionDenied);
    let before = world.elapsed();
    assert_eq!(first_event(&world, &client).unwrap().0, 3);
    assert!(world.elapsed() - before < SECOND);
}

#[test]
fn denial_is_reported_once_to_each_watcher() {
    let (world, client) =
        World::new(|seen| if seen.at < SECOND { permission_denied() } else { newest(4, EPOCH) }).and_client(1);
    let events = world.run_all((0..4).map(|_| {
        let (world, client) = (&world, &client);
        async move {
            let mut watch = client.watch(URI).unwrap();
            let code = client.next_version(&mut watch).await.unwrap_err().code();
            let at = world.elapsed();
            (code, at, client.next_version(&mut watch).await.unwrap().version())
        }
    }));
    assert!(events.iter().all(|(code, at, next)| *code == Code::PermissionDenied && *at < SECOND && *next == 4));
    assert_eq!(world.seen().len(), 2, "{events:?}");
}

/// Returns a world and a client that has read version 5. The first leader read reveals that the secret was recreated
/// and is at `version`. The first metadata poll takes `first_poll`.
fn recreated(version: u64, first_poll: Duration) -> (World, Client<World>) {
    let (mut is_recreated, mut polls) = (false, 0);
    let (world, client) = World::slow(move |seen: &Seen| match seen.target.as_str() {
        METADATA => {
            polls += 1;
            let reply = if is_recreated { newest(version, LATER) } else { newest(5, EPOCH) };
            (if polls == 1 { first_poll } else { Duration::ZERO }, reply)
        }
        "/v1/sys/wrapping/unwrap" => (Duration::ZERO, holding(version, "x", LATER)),
        _ if seen.is_wrapped() => {
            is_recreated = true;
            (Duration::ZERO, json(200, wrap_info("w")))
        }
        _ => (Duration::ZERO, secret(5)),
    })
    .and_client(1);
    world.run(client.read(URI)).unwrap();
    (world, client)
}

#[test]
fn in_flight_poll_is_discarded_if_version_regresses() {
    let (world, client) = recreated(2, 3 * SECOND);
    let strong = async {
        world.sleep(SECOND).await;
        client.read_with(URI, ReadOptions::new().strong()).await.unwrap();
        Vec::new()
    };
    let events = run_both(&world, follow(&world, &client, 1), strong);
    assert_eq!(events[0][0].0, 2);
}

#[test]
fn watch_reports_secret_recreated_with_same_version() {
    let (world, client) = recreated(5, Duration::ZERO);
    assert_eq!(first_event(&world, &client).unwrap(), (5, EPOCH.to_owned()));
    world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap();
    assert_eq!(first_event(&world, &client).unwrap(), (5, LATER.to_owned()));
    assert!(world.notices().is_empty(), "no version regressed: {:?}", world.notices());
}

#[test]
fn poll_is_discarded_if_a_slow_read_finds_the_secret_recreated() {
    let mut polls = 0;
    let (world, client) = World::slow(move |seen: &Seen| match seen.target.as_str() {
        _ if seen.is_wrapped() => (Duration::ZERO, json(200, wrap_info("w"))),
        METADATA | "/v1/sys/wrapping/unwrap" => {
            polls += 1;
            (Duration::ZERO, if polls == 1 { newest(5, EPOCH) } else { newest(1, LATER) })
        }
        _ => (SECOND, holding(1, "x", LATER)),
    })
    .and_client(1);
    let slow_read = async {
        assert_eq!(client.read(URI).await.unwrap().version(), 1);
        Vec::new()
    };
    run_both(&world, slow_read, follow(&world, &client, 1));
    assert_eq!(first_event(&world, &client).unwrap(), (1, LATER.to_owned()));
}

#[test]
fn version_from_previous_cluster_is_not_reported() {
    let mut cluster = "a";
    let (world, client) = World::new(move |seen| match (seen.target.as_str(), cluster) {
        (METADATA, "a") => at_index(newest(5, EPOCH), cluster, 9),
        (METADATA, _) => at_index(newest(2, LATER), cluster, 1),
        _ => {
            cluster = "b";
            at_index(secret(1), cluster, 1)
        }
    })
    .and_client(1);
    assert_eq!(first_event(&world, &client).unwrap().0, 5);
    world.run(client.read("openbao+kv2://secret/other")).unwrap();
    assert_eq!(first_event(&world, &client).unwrap().0, 2);
}

#[test]
fn watch_from_other_client_is_rejected_locally() {
    let (world, _) = world();
    let of_others = world.client(World::settings(1).allowed_mounts(["other"]));
    let mut watch = world.client(World::settings(1)).watch(URI).unwrap();
    assert_eq!(world.run(of_others.next_version(&mut watch)).unwrap_err().code(), Code::RequestRejected);
    assert!(world.seen().is_empty());
}

#[test]
fn close_stops_all_watchers() {
    for isolated in [false, true] {
        let server = |_: &Seen| newest(1, EPOCH);
        let world = if isolated { World::of_isolated_tasks(server) } else { World::new(server) };
        let client = world.client(World::settings(1));
        let results: Vec<Result<u64>> = world.run_all((0..3).map(|i| {
            let (world, client) = (&world, &client);
            async move {
                if i == 0 {
                    world.sleep(5 * SECOND).await;
                    client.close();
                    return Ok(0);
                }
                let mut watch = client.watch(URI)?;
                client.next_version(&mut watch).await?;
                client.next_version(&mut watch).await.map(|version| version.version())
            }
        }));
        assert!(results[1..].iter().all(|result| result.as_ref().unwrap_err().code() == Code::ClientClosed));
        assert!(world.elapsed() <= 7 * SECOND, "{:?}", world.elapsed());
    }
}

#[test]
fn unwatchable_uri_is_rejected_locally() {
    let (world, _) = world();
    let client = world.client(World::settings(1));
    let code = |uri: &str| client.watch(uri).unwrap_err().code();
    assert_eq!(code("openbao+kv2://secret/app?version=3"), Code::VersionNotAllowed);
    assert_eq!(code("openbao+kv2://secret/app#token"), Code::FragmentNotAllowed);
    assert_eq!(code("openbao+kv2://other/app"), Code::TenantMountMismatch);
    assert!(world.seen().is_empty());
}

#[cfg(feature = "broken-rules")]
mod broken {
    use super::*;
    use baokit_core::Rule;

    #[test]
    fn without_last_seen_version_watcher_misses_own_write() {
        let first_event = |rule| {
            let current = Rc::new(Cell::new(1));
            let served = current.clone();
            let world = World::new(move |seen| match seen.target.as_str() {
                METADATA => newest(served.get(), EPOCH),
                _ => written(2),
            });
            let client = world.client(World::settings(1)).without(rule);
            world.run(follow(&world, &client, 1));
            current.set(2);
            let data = serde_json::json!({}).into();
            world.run(client.kv2_write("secret", "app", &data, Some(1))).unwrap();
            world.run(follow(&world, &client, 1))[0].0
        };
        assert_eq!(first_event(Rule::MoveDeletesCopiedVersion), 2, "an unrelated rule has no effect");
        assert_eq!(first_event(Rule::WatchIsMonotonic), 1);
    }
}
