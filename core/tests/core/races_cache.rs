//! Races on the cache's shared requests (flights): readers share one request even if some are cancelled, and no read
//! that starts after this client's write gets the old value. See races.rs for how schedules are explored.

#![allow(clippy::unwrap_used, clippy::panic)]

use crate::races::orders;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit_core::config::{CacheConfig, Credential, Settings};
use baokit_core::http::{Method, Request, Response};
use baokit_core::uri::Provider;
use baokit_core::{Client, SecretValue};
use orders::{RacingHost, SCHEDULES, TASKS, cancel_after_polls, code, explore, json, pause};
use shuttle::rand::Rng;

const URI: &str = "openbao+kv2://secret/app#token";

/// A server with one secret.
#[derive(Default)]
struct Server {
    reads: Mutex<Reads>,
    /// The number of writes since version 1.
    written: AtomicU64,
}

/// Read counters: total, currently in flight, and the peak in flight.
#[derive(Clone, Copy, Debug, Default)]
struct Reads {
    sent: u64,
    in_flight: u64,
    max_in_flight: u64,
}

impl Server {
    fn version(&self) -> u64 {
        1 + self.written.load(Ordering::SeqCst)
    }
}

/// Counts a read as in flight until it completes or is cancelled.
struct InFlightRead<'a>(&'a Server);

impl<'a> InFlightRead<'a> {
    fn begin(server: &'a Server) -> Self {
        let mut reads = server.reads.lock().unwrap();
        reads.sent += 1;
        reads.in_flight += 1;
        reads.max_in_flight = reads.max_in_flight.max(reads.in_flight);
        Self(server)
    }
}

impl Drop for InFlightRead<'_> {
    fn drop(&mut self) {
        self.0.reads.lock().unwrap().in_flight -= 1;
    }
}

async fn serve(server: Arc<Server>, request: Request) -> Response {
    if request.target().starts_with("/v1/sys/") {
        // The first write looks up the mount's engine.
        return json(200, r#"{"data":{"path":"secret/","type":"kv","options":{"version":"2"}}}"#);
    }
    let is_read = request.method() == Method::Get;
    let _in_flight = is_read.then(|| InFlightRead::begin(&server));
    pause().await;
    if !is_read {
        server.written.fetch_add(1, Ordering::SeqCst);
    }
    let version = server.version();
    // The response is now in transit.
    pause().await;
    shuttle::thread::yield_now();
    let about = format!(r#""created_time":"2026-01-01T00:00:0{version}Z","deletion_time":"","version":{version}"#);
    json(
        200,
        match is_read {
            true => format!(r#"{{"data":{{"data":{{"token":"x"}},"metadata":{{{about}}}}}}}"#),
            false => format!(r#"{{"data":{{{about}}}}}"#),
        },
    )
}

/// A function that returns the client, possibly with one of its rules disabled.
type Configure = fn(Client<RacingHost>) -> Client<RacingHost>;

/// The result of one race.
#[derive(Clone, Copy, Debug)]
struct Outcome {
    reads: Reads,
    /// The number of shared requests (flights) that the cache started.
    flights: u64,
    /// Whether the cancellable reader was dropped before it finished.
    is_dropped: bool,
    /// The number of readers that got a version invalidated before they started.
    old: usize,
}

/// Runs concurrent reads of a cold key and cancels one. If `writes`, the same client writes concurrently.
fn race(writes: bool, configure: Configure) -> Outcome {
    let server = Arc::new(Server::default());
    let settings = Settings::builder(Provider::OpenBao)
        .urls(["http://127.0.0.1:1"])
        .credential(Credential::token("t"))
        .allowed_mounts(["secret"])
        .cache(CacheConfig::new(Duration::from_secs(60)))
        .build()
        .unwrap();
    let served = server.clone();
    let host = RacingHost::new(shuttle::thread::yield_now, move |request| serve(served.clone(), request));
    let client = Arc::new(configure(Client::new(host, settings)));
    // The lowest version that a reader starting now may get.
    let ended = Arc::new(AtomicU64::new(0));
    let readers: Vec<_> = (0..TASKS)
        .map(|i| {
            let (client, ended) = (client.clone(), ended.clone());
            let polls = if i == 0 { shuttle::rand::thread_rng().gen_range(0..6) } else { usize::MAX };
            shuttle::thread::spawn(move || {
                let least = ended.load(Ordering::SeqCst);
                let read = shuttle::future::block_on(cancel_after_polls(client.read(URI), polls));
                read.map(|secret| secret.unwrap().version() < least)
            })
        })
        .collect();
    if writes {
        let data = SecretValue::from(serde_json::json!({"token": "new"}));
        let written = shuttle::future::block_on(client.kv2_write("secret", "app", &data, None));
        ended.store(written.unwrap().version(), Ordering::SeqCst);
    }
    let served: Vec<_> = readers.into_iter().map(|reader| reader.join().unwrap()).collect();
    // A final read sees whatever the race left in the cache.
    let before = server.reads.lock().unwrap().sent;
    let least = ended.load(Ordering::SeqCst);
    let last = shuttle::future::block_on(client.read(URI));
    assert_eq!(code(last.as_ref().map_err(Clone::clone)), None);
    let reads = *server.reads.lock().unwrap();
    assert!(reads.sent <= before + 1);
    let old = served.iter().flatten().chain([&(last.unwrap().version() < least)]).filter(|is_old| **is_old).count();
    Outcome { reads, flights: client.cache_metrics().misses, is_dropped: served.iter().any(Option::is_none), old }
}

fn outcomes(writes: bool, configure: Configure) -> Vec<Outcome> {
    let outcomes = explore(SCHEDULES, move || race(writes, configure));
    assert_eq!(outcomes.len(), SCHEDULES);
    outcomes
}

fn count(outcomes: &[Outcome], predicate: fn(&Outcome) -> bool) -> usize {
    outcomes.iter().filter(|outcome| predicate(outcome)).count()
}

#[test]
fn concurrent_reads_share_one_request_unless_sender_is_cancelled() {
    let outcomes = outcomes(false, |client| client);
    for outcome in &outcomes {
        let Outcome { reads, flights, is_dropped, .. } = *outcome;
        assert!(
            reads.max_in_flight == 1 && reads.sent <= flights && flights <= 1 + u64::from(is_dropped),
            "{outcome:?}"
        );
    }
    let passed_on = count(&outcomes, |outcome| outcome.flights == 2);
    assert!(passed_on > SCHEDULES / 50, "the leader was dropped in {passed_on} of {SCHEDULES} races");
}

#[test]
fn read_started_after_write_never_gets_old_version() {
    let outcomes = outcomes(true, |client| client);
    for outcome in &outcomes {
        let Outcome { reads, flights, is_dropped, old } = *outcome;
        assert_eq!(old, 0, "{outcome:?}");
        // One flight before the write, one after it, and one to replace a cancelled reader.
        assert!(
            reads.max_in_flight <= 2 && reads.sent <= flights && flights <= 2 + u64::from(is_dropped),
            "{outcome:?}"
        );
    }
    let ended = count(&outcomes, |outcome| outcome.reads.max_in_flight == 2);
    assert!(ended > SCHEDULES / 50, "the write invalidated a flight in only {ended} of {SCHEDULES} races");
}

#[cfg(feature = "broken-rules")]
mod broken {
    use super::*;
    use baokit_core::Rule;

    #[test]
    fn without_purging_some_readers_get_old_version() {
        let outcomes = outcomes(true, |client| client.without(Rule::CacheIsPurged));
        assert!(count(&outcomes, |outcome| outcome.old > 0) > 0);
    }
}
