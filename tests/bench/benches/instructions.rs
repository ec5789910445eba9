//! Counts instructions (Callgrind) and allocations (DHAT) for each step of a read.
//!
//! `tests/bench/run` runs this and compares the counts with the baseline. Dropping a benchmark's
//! return value is not counted.

#![allow(missing_docs, reason = "the macros generate undocumented public items")]

use std::hint::black_box;
use std::sync::Arc;

use baokit_bench::service::{Authenticator, Permitted};
use baokit_bench::{Cached, ESCAPED, LONG, MockHost, PINNED, TYPICAL, WHOLE, Warm};
use baokit_core::{Kept, KeptValue, Result, Secret, SecretUri};
use baokit_service::bearer::Authenticated;
use baokit_service::{Permit, Result as ServiceResult};
use gungraun::{Dhat, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main};

/// Warms up the allocator. The cost of the first allocation of a given size depends on allocator state,
/// which varies with the length of paths and arguments.
fn parsed_before(uri: &'static str) -> &'static str {
    drop(black_box(SecretUri::parse(uri)));
    uri
}

#[library_benchmark(setup = parsed_before)]
#[bench::typical(TYPICAL)]
#[bench::pinned(PINNED)]
#[bench::escaped(ESCAPED)]
#[bench::long(LONG)]
fn parse(uri: &str) -> Result<SecretUri> {
    black_box(SecretUri::parse(black_box(uri)))
}

fn warm(uri: &'static str) -> (Warm, &'static str) {
    let client = Warm::new();
    client.load();
    (client, uri)
}

fn observed(uri: &'static str) -> (Warm, &'static str) {
    let (client, uri) = warm(uri);
    client.observe();
    (client, uri)
}

#[library_benchmark]
#[bench::key(args = (TYPICAL), setup = warm)]
#[bench::whole(args = (WHOLE), setup = warm)]
#[bench::observed(args = (TYPICAL), setup = observed)]
fn read((client, uri): (Warm, &'static str)) -> (Warm, Result<Secret>) {
    let secret = black_box(client.read(black_box(uri)));
    (client, secret)
}

/// Returns a client with `entries` cached secrets, and the URI (string and parsed) of one that has had a cache hit.
fn cached(entries: usize) -> (Cached, String, SecretUri) {
    let (client, text) = (Cached::new(entries), Cached::uri(entries / 2));
    let uri = SecretUri::parse(&text).expect("valid URI");
    drop((client.read(&text), client.read_uri(&uri)));
    (client, text, uri)
}

#[library_benchmark]
#[bench::of_100(args = (100), setup = cached)]
// Larger caches take minutes to fill under Valgrind. The `cache` benchmark times 100,000 entries.
#[bench::of_2k(args = (2_000), setup = cached)]
fn cached_parsed((client, text, uri): (Cached, String, SecretUri)) -> (Cached, String, SecretUri, Result<Secret>) {
    let secret = black_box(client.read_uri(black_box(&uri)));
    (client, text, uri, secret)
}

#[library_benchmark]
#[bench::of_100(args = (100), setup = cached)]
fn cached_text((client, text, uri): (Cached, String, SecretUri)) -> (Cached, String, SecretUri, Result<Secret>) {
    let secret = black_box(client.read(black_box(&text)));
    (client, text, uri, secret)
}

#[library_benchmark]
#[bench::kept(Warm::new().keep(TYPICAL))]
fn current(kept: Kept<MockHost>) -> (Kept<MockHost>, Result<Arc<KeptValue>>) {
    let value = black_box(black_box(&kept).current());
    (kept, value)
}

/// Returns a service that has already authorised a read of `TYPICAL`.
fn permitted() -> Permitted {
    let service = Permitted::new(TYPICAL);
    drop((service.known(TYPICAL), service.presented(TYPICAL)));
    service
}

#[library_benchmark]
#[bench::known(setup = permitted)]
fn enforce(service: Permitted) -> (Permitted, (ServiceResult<Permit>, String)) {
    let permit = black_box(service.known(black_box(TYPICAL)));
    (service, permit)
}

#[library_benchmark]
#[bench::granted(setup = permitted)]
fn enforce_token(service: Permitted) -> (Permitted, (ServiceResult<Permit>, String)) {
    let permit = black_box(service.presented(black_box(TYPICAL)));
    (service, permit)
}

#[library_benchmark]
#[bench::cached(args = ("ES256"), setup = Authenticator::new)]
fn token(authenticator: Authenticator) -> (Authenticator, ServiceResult<Authenticated>) {
    let caller = black_box(authenticator.cached());
    (authenticator, caller)
}

#[library_benchmark]
#[bench::es256(args = ("ES256"), setup = Authenticator::new)]
#[bench::es256_portable(args = ("ES256"), setup = Authenticator::portable)]
#[bench::rs256(args = ("RS256"), setup = Authenticator::new)]
#[bench::eddsa(args = ("EdDSA"), setup = Authenticator::new)]
fn new_token(authenticator: Authenticator) -> (Authenticator, ServiceResult<Authenticated>) {
    let caller = black_box(authenticator.first());
    (authenticator, caller)
}

library_benchmark_group!(name = core; benchmarks = parse, read, cached_parsed, cached_text, current);
library_benchmark_group!(name = service; benchmarks = enforce, enforce_token, token, new_token);

main!(
    config = LibraryBenchmarkConfig::default().tool(Dhat::default());
    library_benchmark_groups = core, service
);
