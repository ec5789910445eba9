//! Measures wall-clock time for the steps that `instructions.rs` counts. The results depend on the machine and its
//! load, so they never fail a run. Run with `tests/bench/run --times`.

use std::fmt;

use baokit_bench::service::{Authenticator, Permitted};
use baokit_bench::{ESCAPED, LONG, PINNED, TYPICAL, WHOLE, Warm};
use baokit_core::{Result, Secret, SecretUri};
use divan::{Bencher, black_box};

/// A case name, matching the one in `instructions.rs`, and its URI.
#[derive(Clone, Copy)]
struct Case(&'static str, &'static str);

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

fn main() {
    divan::main();
}

#[divan::bench(sample_size = 1000, args = [
    Case("typical", TYPICAL), Case("pinned", PINNED), Case("escaped", ESCAPED), Case("long", LONG),
])]
fn parse(case: Case) -> Result<SecretUri> {
    SecretUri::parse(black_box(case.1))
}

#[divan::bench(sample_size = 100, args = [Case("key", TYPICAL), Case("whole", WHOLE)])]
fn read(bencher: Bencher, case: Case) {
    let client = Warm::new();
    bencher.with_inputs(|| client.load()).bench_local_values(|()| -> Result<Secret> { client.read(black_box(case.1)) });
}

/// Parses a URI, authorises it from a cached grant and computes the audit reference, for an authenticated caller.
#[divan::bench(sample_size = 1000)]
fn enforce_known(bencher: Bencher) {
    let service = Permitted::new(TYPICAL);
    bencher.bench_local(|| service.known(black_box(TYPICAL)));
}

/// Like `enforce_known`, for a caller that presents a previously verified token.
#[divan::bench(sample_size = 1000)]
fn enforce_granted(bencher: Bencher) {
    let service = Permitted::new(TYPICAL);
    bencher.bench_local(|| service.presented(black_box(TYPICAL)));
}

#[divan::bench(sample_size = 100, args = ["ES256", "RS256", "EdDSA"])]
fn token_cached(bencher: Bencher, algorithm: &str) {
    let authenticator = Authenticator::new(algorithm);
    bencher.bench_local(|| authenticator.cached());
}

#[divan::bench(sample_count = 50, sample_size = 1, args = ["ES256", "RS256", "EdDSA"])]
fn token_new(bencher: Bencher, algorithm: &str) {
    bencher
        .with_inputs(|| Authenticator::new(algorithm))
        .bench_local_values(|authenticator| (authenticator.first(), authenticator).0);
}
