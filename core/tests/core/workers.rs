//! Outages on Cloudflare Workers, which limit requests and hide TLS failures. `--nocapture` prints the request counts.

#![allow(clippy::unwrap_used)]

use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, Error, Host, ReadOptions, Secret};
use serde_json::json as value;

use crate::scenario::{Reply, SECOND, Seen, World, errors, raw, redirect, secret, standby_status, written};

const URI: &str = "openbao+kv2://secret/app";
/// The subrequest limit of Cloudflare's free plan.
const FREE_PLAN: usize = 50;

/// Returns a Worker that refuses to send more than `limit` requests.
fn worker(limit: usize, server: impl Fn(&Seen) -> Reply + 'static) -> World {
    let mut requests = 0;
    World::of_isolated_tasks(move |seen| {
        requests += 1;
        if requests > limit { Reply::Fail(FailureKind::RequestLimit) } else { server(seen) }
    })
}

fn error_page(status: u16) -> Reply {
    raw(status, "text/html", b"<html>".to_vec())
}

#[track_caller]
fn assert_mentions(error: &Error, text: &str) {
    assert!(error.to_string().contains(text), "{error}");
}

#[test]
fn outage_leaves_subrequests_and_names_its_status() {
    for (status, nodes, max_requests) in [(521, 1, 20), (521, 3, 24), (500, 1, 20), (500, 3, 40)] {
        for (name, settings) in [("read", World::settings(nodes)), ("login", World::app_role(nodes))] {
            let world = worker(FREE_PLAN, move |_| errors(status, "down")).with_health();
            let error = world.run(world.client(settings).read(URI)).unwrap_err();
            let requests = world.seen().len();
            println!("{name}, status {status}, {nodes} nodes: {requests} requests");
            assert_mentions(&error, &format!("returned {status}"));
            assert!(requests <= max_requests);
        }
    }
}

#[test]
fn strong_read_names_the_status() {
    let (world, client) = worker(FREE_PLAN, |_| error_page(521)).and_client(1);
    let error = world.run(client.read_with(URI, ReadOptions::new().strong())).unwrap_err();
    assert_mentions(&error, "returned 521");
    assert!(world.seen().len() <= 20);
}

#[test]
fn write_outlasts_an_election() {
    let no_leader: fn(&Seen) -> Reply = |_| errors(500, "local node not active but active cluster node not found");
    let to_dead_leader: fn(&Seen) -> Reply = |seen| redirect(&format!("https://leader{}", seen.target));
    for (name, failure) in [("no leader", no_leader), ("redirects", to_dead_leader)] {
        for (nodes, election) in [(1, 8 * SECOND), (1, 22 * SECOND), (3, 8 * SECOND), (3, 22 * SECOND)] {
            let world = worker(FREE_PLAN, move |seen| match seen.method {
                Method::Get if seen.target == "/v1/sys/leader" => standby_status(),
                Method::Get => secret(1),
                _ if seen.at < election => failure(seen),
                _ => written(2),
            });
            world.run(world.client(World::settings(nodes)).write(URI, value!({"token": "new"}))).unwrap();
            let requests = world.seen().len();
            println!("{name} for {election:?}, {nodes} nodes: {requests} requests in {:?}", world.elapsed());
            assert!(requests <= 35);
            assert!(world.elapsed() < election + Duration::from_millis(3100));
        }
    }
}

#[test]
fn every_call_names_the_outage_when_subrequests_run_out() {
    for limit in [3, FREE_PLAN] {
        let (world, client) = worker(limit, |_| error_page(521)).and_client(1);
        let first = world.run(client.read(URI));
        let waiting = world.run_all((0..8).map(|_| client.read(URI)));
        for error in waiting.into_iter().chain([first]).map(Result::unwrap_err) {
            assert_eq!(error.code(), Code::ServerError);
            assert_mentions(&error, "returned 521");
            assert_eq!(error.to_string().contains("subrequests"), limit < FREE_PLAN, "{error}");
        }
    }
}

#[test]
fn subrequest_limit_without_an_outage_is_a_local_error() {
    let (world, client) = worker(0, |_| secret(1)).and_client(1);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::LocalIo);
}

#[test]
fn denied_request_keeps_its_cause_during_an_outage() {
    let server = |seen: &Seen| if seen.at < SECOND { error_page(521) } else { Reply::Fail(FailureKind::Denied) };
    let (world, client) = worker(FREE_PLAN, server).and_client(1);
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::LocalIo);
}

#[test]
fn change_that_is_never_dropped_invalidates_the_cache() {
    let world = worker(FREE_PLAN, |seen| if seen.method == Method::Get { secret(1) } else { Reply::Never });
    let client = world.client(World::settings(1).cache(CacheConfig::new(600 * SECOND)));
    world.run(client.read(URI)).unwrap();
    let mut abandoned = Box::pin(client.delete(URI));
    assert!(world.run(baokit_core::within(client.host(), SECOND / 10, &mut abandoned)).is_none());

    let requests = world.seen().len();
    world.run(client.read(URI)).unwrap();
    assert!(world.seen().len() > requests);
}

#[test]
fn stale_value_is_served_when_an_outage_uses_up_the_subrequests() {
    let world = worker(2, |seen| if seen.at < SECOND { secret(1) } else { error_page(521) });
    let client = world.client(World::settings(1).cache(CacheConfig::new(SECOND).stale_if_error(60 * SECOND)));
    world.run(client.read(URI)).unwrap();
    world.pass(2);
    world.run(client.read(URI)).unwrap();
}

#[test]
fn cloudflare_tls_errors_name_the_certificate_to_waiting_calls_too() {
    for status in [525, 526] {
        let world = worker(FREE_PLAN, move |_| error_page(status));
        let client = world.client(World::settings(1).timeout(SECOND / 10));
        for was_sent in [true, false] {
            let error = world.run(client.read(URI)).unwrap_err();
            assert_eq!(error.tries() > 0, was_sent);
            assert_mentions(&error, &format!("returned {status}"));
            assert_mentions(&error, "certificate");
        }
    }
}

#[test]
fn lost_connection_names_the_certificate_only_if_it_may_be_the_cause() {
    let names_certificate = |world: World, url: &str| {
        let client = world.client(World::settings(1).urls([url]));
        let error = (0..2).find_map(|_| world.run(client.read(URI)).err()).unwrap();
        assert_eq!(error.code(), Code::ConnectionLost);
        error.advice().contains("certificate")
    };
    let lost = |_: &Seen| Reply::Fail(FailureKind::AfterSend);
    let lost_later = move |seen: &Seen| if seen.at.is_zero() { secret(1) } else { lost(seen) };
    assert!(names_certificate(worker(FREE_PLAN, lost), "https://127.0.0.1:1"));
    assert!(!names_certificate(worker(FREE_PLAN, lost), "http://127.0.0.1:1"));
    assert!(!names_certificate(worker(FREE_PLAN, lost_later), "https://127.0.0.1:1"));
    assert!(!names_certificate(World::new(lost), "https://127.0.0.1:1"));
}

/// Returns a client whose first read has succeeded. Each later one takes 6 s, which is longer than an attempt's limit.
fn stalled_server(platform: fn(World) -> World) -> (World, Client<World>) {
    let world = World::slow(|seen| (if seen.at < SECOND { Duration::ZERO } else { 6 * SECOND }, secret(1)));
    let (world, client) = platform(world.with_status(|| error_page(403))).and_client(1);
    world.run(client.read(URI)).unwrap();
    world.pass(10);
    (world, client)
}

fn on_worker(world: World) -> World {
    world.isolate_tasks();
    world
}

fn uris(count: usize) -> Vec<String> {
    (0..count).map(|index| format!("{URI}/{index}")).collect()
}

#[test]
fn visitors_that_share_a_client_all_get_their_late_response() {
    for (visitors, interval) in [(5, Duration::ZERO), (5, SECOND / 10), (50, SECOND / 100)] {
        let (world, client) = stalled_server(on_worker);
        let client = client.timeout(10 * SECOND);
        let visit = async |index| {
            world.sleep(interval * index).await;
            client.read(URI).await
        };
        let failed = world.run_all((0..visitors).map(visit)).iter().filter(|result| result.is_err()).count();
        assert_eq!(failed, 0, "of {visitors} visitors");
    }
}

#[test]
fn visitor_gets_a_late_response_beside_the_read_many_of_another() {
    let (world, client) = stalled_server(on_worker);
    let uris = uris(6);
    let hurried = client.timeout(10 * SECOND);
    let (many, one) = world.run(futures_util::future::join(client.read_many(&uris), hurried.read(URI)));
    assert!(many.is_ok() && one.is_ok());
}

/// Returns how many of `reads` stalled reads kept their first attempt open. `read` runs them with a timeout of 10 s,
/// which leaves a retry too little time.
fn late_successes(platform: fn(World) -> World, reads: usize, read: ReadAll) -> usize {
    let (world, client) = stalled_server(platform);
    read(&world, &client.timeout(10 * SECOND), &uris(reads)).iter().filter(|result| result.is_ok()).count()
}

type ReadAll = fn(&World, &Client<World>, &[String]) -> Vec<Result<Secret, Error>>;

#[test]
fn read_many_leaves_its_visitor_a_connection() {
    let read_many: ReadAll = |world, client, uris| world.run(client.read_many(uris)).unwrap();
    assert_eq!([1, 2, 3, 5, 6].map(|reads| late_successes(on_worker, reads, read_many)), [1, 2, 2, 0, 0]);
}

#[test]
fn separate_reads_share_the_connections_of_a_browser() {
    let read_each: ReadAll = |world, client, uris| world.run_all(uris.iter().map(|uri| client.read(uri)));
    assert_eq!([1, 2, 3, 5, 6].map(|reads| late_successes(World::from_a_page, reads, read_each)), [1, 2, 2, 0, 0]);
}
