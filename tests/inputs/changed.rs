//! Runs the parsers of untrusted input on the seeds in `tests/fuzz` and on random mutations of them.
//!
//! `tests/fuzz/run` runs the same targets with coverage guidance, for a configurable time.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::Path;

use baokit_fuzz::{Verdict, target};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, TestRunner};

/// The number of mutated inputs per target.
const INPUTS: u32 = 2000;

/// An edit at a random position.
#[derive(Clone, Debug)]
enum Mutation {
    Replace(Index, u8),
    Insert(Index, u8),
    Remove(Index, usize),
    Repeat(Index, usize),
}

impl Mutation {
    fn any() -> impl Strategy<Value = Self> {
        // Bias towards bytes that are significant to parsers.
        let byte = || prop_oneof![select(b"\"'\\/%.{}[]:,;=&?#+- \r\n\t0".as_slice()), any::<u8>()];
        prop_oneof![
            (any::<Index>(), byte()).prop_map(|(position, byte)| Self::Replace(position, byte)),
            (any::<Index>(), byte()).prop_map(|(position, byte)| Self::Insert(position, byte)),
            (any::<Index>(), 1..20_usize).prop_map(|(position, length)| Self::Remove(position, length)),
            (any::<Index>(), 1..20_usize).prop_map(|(position, length)| Self::Repeat(position, length)),
        ]
    }

    fn apply(self, input: &mut Vec<u8>) {
        // Add 1 so that the end of the input is a valid position.
        let (Self::Replace(position, _)
        | Self::Insert(position, _)
        | Self::Remove(position, _)
        | Self::Repeat(position, _)) = self;
        let begin = position.index(input.len() + 1);
        let until = |length: usize| input.len().min(begin + length);
        match self {
            Self::Replace(_, byte) => drop(input.splice(begin..until(1), [byte])),
            Self::Insert(_, byte) => input.insert(begin, byte),
            Self::Remove(_, length) => drop(input.drain(begin..until(length))),
            Self::Repeat(_, length) => input.extend_from_within(begin..until(length)),
        }
    }
}

/// Checks that the target never panics, and that at least one seed exercises it.
fn fuzz(name: &str) {
    let target = target(name).unwrap();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/seeds").join(name);
    let mut seeds: Vec<_> = fs::read_dir(folder).unwrap().map(|file| fs::read(file.unwrap().path()).unwrap()).collect();
    // A folder's order differs between machines, and `PROPTEST_RNG_SEED` must give the same inputs on all.
    seeds.sort();
    assert!(seeds.iter().filter(|seed| target(seed) == Verdict::Keep).count() > 0, "no seed of {name} reaches it");

    let config = Config { cases: INPUTS, failure_persistence: None, ..Config::default() };
    let inputs = (select(seeds), vec(Mutation::any(), 1..6)).prop_map(|(mut input, changes)| {
        changes.into_iter().for_each(|change| change.apply(&mut input));
        input
    });
    let run = TestRunner::new(config).run(&inputs, |input| {
        target(&input);
        Ok(())
    });
    run.unwrap();
}

#[test]
fn uri_parser_does_not_panic_on_mutated_input() {
    fuzz("uri");
}

#[test]
fn access_token_parser_does_not_panic_on_mutated_input() {
    fuzz("jwt");
}

#[test]
fn dpop_proof_parser_does_not_panic_on_mutated_input() {
    fuzz("dpop");
}

#[test]
fn jwks_parser_does_not_panic_on_mutated_input() {
    fuzz("jwks");
}

#[test]
fn query_parser_does_not_panic_on_mutated_input() {
    fuzz("query");
}

#[test]
fn request_body_parser_does_not_panic_on_mutated_input() {
    fuzz("body");
}

#[test]
fn pdp_response_parser_does_not_panic_on_mutated_input() {
    fuzz("pdp");
}
