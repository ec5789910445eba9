//! Calls that need many requests: they overlap them where they can, and say so if only their size exceeds the deadline.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::time::Duration;

use baokit_core::http::FailureKind;
use baokit_core::{Client, Code, CopyOptions, Error, MAX_BATCH};
use baokit_devserver::model::Model;
use serde_json::{Value, json as value};

use crate::scenario::{CANARY_TOKEN, Reply, SECOND, Seen, World, json, modelled, permission_denied};

const KEY: &str = "openbao+transit://transit/key";
const FROM: &str = "openbao+kv2://secret/from";
const TO: &str = "openbao+kv2://secret/to";
const LATENCY: Duration = Duration::from_millis(30);

/// Responds to a batch of ciphertexts with the same ciphertexts.
fn echo(seen: &Seen) -> Reply {
    let body: Value = serde_json::from_str(&seen.body).unwrap();
    json(200, value!({"data": {"batch_results": body["batch_input"]}}).to_string())
}

fn transit_client(world: &World, max_concurrent: usize) -> Client<World> {
    world.client(World::settings(1).allowed_mounts(["openbao+transit:transit"]).max_concurrent(max_concurrent))
}

fn ciphertexts(count: usize) -> Vec<String> {
    (0..count).map(|index| format!("vault:v1:{index}")).collect()
}

fn rewrap(world: &World, client: &Client<World>, items: &[String]) -> Result<Vec<String>, Error> {
    world.run(client.transit(KEY).unwrap().rewrap_batch(items))?.into_iter().collect()
}

#[track_caller]
fn assert_blames_size(error: &Error, done: &str) {
    let message = error.to_string();
    assert!(message.contains(&format!("{done}, and the server was still responding")), "{message}");
    assert!(message.contains("the timeout is too short") && !message.contains("check that"), "{message}");
}

#[test]
fn largest_batch_meets_the_default_deadline() {
    let world = World::slow(|seen| (LATENCY * 2, echo(seen)));
    let items = ciphertexts(MAX_BATCH);
    assert!(rewrap(&world, &transit_client(&world, 50), &items).unwrap() == items);
    assert_eq!(world.most_in_flight(), 50);
}

#[test]
fn width_of_a_batch_depends_on_the_latency_and_the_size_of_its_items() {
    // The time of a request in ms, the bytes of an item, and the most requests in flight.
    let cases = [(24, 20, 4), (25, 20, 50), (25, 1000, 10), (25, 3000, 4), (500, 20, 10), (1000, 20, 1)];
    for (latency, bytes, width) in cases {
        let world = World::slow(move |seen| (Duration::from_millis(latency), echo(seen)));
        let world = world.with_status(crate::scenario::leader_status);
        let items = vec![format!("{:x<bytes$}", "vault:v1:"); (width + 3) * 100];
        rewrap(&world, &transit_client(&world, 50), &items).unwrap();
        assert_eq!(world.most_in_flight(), width, "{latency} ms, {bytes} bytes");
    }
}

#[test]
fn concurrent_batches_share_max_concurrent() {
    let world = World::slow(|seen| (LATENCY, echo(seen)));
    let client = transit_client(&world, 10);
    let (transit, items) = (client.transit(KEY).unwrap(), ciphertexts(2000));
    assert!(world.run_all((0..3).map(|_| transit.rewrap_batch(&items))).iter().all(Result::is_ok));
    assert_eq!(world.most_in_flight(), 10);
}

#[test]
fn batch_keeps_its_order_and_respects_max_concurrent() {
    for max_concurrent in [1, 2, 4] {
        let mut requests = 0;
        let world = World::slow(move |seen| {
            requests += 1;
            (LATENCY * (3 - requests % 3), echo(seen))
        });
        let items = ciphertexts(1050);
        assert_eq!(rewrap(&world, &transit_client(&world, max_concurrent), &items).unwrap(), items);
        assert_eq!(world.most_in_flight(), max_concurrent);
    }
}

#[test]
fn denied_batch_sends_one_request() {
    let world = World::new(|_| permission_denied());
    let error = rewrap(&world, &transit_client(&world, 50), &ciphertexts(1000)).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::PermissionDenied, 1));
}

#[test]
fn batch_that_runs_out_of_time_reports_its_progress() {
    let world = World::slow(|seen| (LATENCY, echo(seen)));
    let error = rewrap(&world, &transit_client(&world, 4).timeout(SECOND), &ciphertexts(20_000)).unwrap_err();
    assert_eq!(error.code(), Code::DeadlineExceeded);
    assert_blames_size(&error, "12600 of 20000 items were done");
}

#[test]
fn batch_that_stalls_blames_the_node() {
    let world = World::slow(|seen| (LATENCY, if seen.at < SECOND / 4 { echo(seen) } else { Reply::Never }));
    let error = rewrap(&world, &transit_client(&world, 4).timeout(SECOND), &ciphertexts(20_000)).unwrap_err();
    assert!(error.to_string().contains("check that the node responds"), "{error}");
}

#[test]
fn slow_start_does_not_excuse_a_long_stall() {
    let world = World::slow(|seen| (4 * SECOND, if seen.at < SECOND { echo(seen) } else { Reply::Never }))
        .with_status(crate::scenario::leader_status);
    let error = rewrap(&world, &transit_client(&world, 50).timeout(11 * SECOND), &ciphertexts(200)).unwrap_err();
    assert!(error.to_string().contains("check that the node responds"), "{error}");
}

/// Returns a world and a client. `FROM` has `count` versions.
fn with_versions(count: u64) -> (World, Client<World>) {
    let mut model = Model::new(1, CANARY_TOKEN);
    let (world, client) = World::slow(move |seen| (LATENCY, modelled(&mut model, seen))).and_client(1);
    world.run(async {
        let config = value!({"max_versions": count}).into();
        client.request("POST", "secret/config", Some(&config)).await.unwrap();
        for version in 1..=count {
            client.write(FROM, value!({ "n": version })).await.unwrap();
        }
    });
    (world, client)
}

#[test]
fn copy_of_all_versions_that_runs_out_of_time_reports_its_progress() {
    let all = CopyOptions::new().all_versions(true);
    for (seconds, code, done) in
        [(1, Code::DeadlineExceeded, "versions were read"), (4, Code::Indeterminate, "of 50 versions were written")]
    {
        let (world, client) = with_versions(50);
        let error = world.run(client.timeout(seconds * SECOND).copy_with(FROM, TO, all)).unwrap_err();
        assert_eq!(error.code(), code, "{error}");
        assert_blames_size(&error, done);
    }
}

#[test]
fn change_of_many_versions_that_runs_out_of_time_reports_its_progress() {
    let (world, client) = with_versions(50);
    let versions: Vec<_> = (1..=50).collect();
    let error = world.run(client.timeout(SECOND).destroy(FROM, &versions)).unwrap_err();
    assert_eq!(error.code(), Code::Indeterminate);
    assert_blames_size(&error, "versions were verified");
}

#[test]
fn advice_fits_the_call() {
    let (world, client) = World::new(|_| json(413, "")).and_client(1);
    let error = world.run(client.kv2_destroy("secret", "app", &[1])).unwrap_err();
    assert_eq!((error.code(), error.advice()), (Code::ValueTooLarge, "name fewer versions in one call"));

    let world = World::new(|_| permission_denied());
    let error = rewrap(&world, &transit_client(&world, 1), &ciphertexts(1)).unwrap_err();
    assert_eq!(
        (error.code(), error.reason()),
        (Code::PermissionDenied, Some("the token's policies don't allow create or update"))
    );

    let (world, client) = World::new(|_| Reply::Fail(FailureKind::Connect)).and_client(1);
    let error = world.run(client.copy(FROM, TO, false)).unwrap_err();
    assert_eq!(error.advice(), Code::ServerUnreachable.advice());
}
