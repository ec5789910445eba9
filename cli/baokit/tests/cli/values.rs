//! Awkward values for property tests.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde_json::{Map, Value};

#[rustfmt::skip]
pub const AWKWARD: &[&str] = &[
    "", " ", "  ", "\t", "\n", "\r", "\r\n", "'", "\"", "\\", "\\n", "$", "$HOME", "${HOME}", "`", "#", " #", "=",
    "!", "~", "$(touch executed)", "`touch executed`", "'; touch executed; '", "\nexport X=1\n", "NO", "007", "1e3",
    "0x1F", "null", "true", "<<", "---", ": ", "- ", "*a", "&a", "{", "]", "é", "日本", "🔑", "\u{1}", "\u{1b}",
    "\u{7f}", "\u{85}", "\u{a0}", "\u{2028}", "\u{feff}", "\u{ffff}", "%", "%41", "+", "p@ss/w:rd?#%", "&a=b", "{{", "}}",
];

fn strings() -> impl Strategy<Value = String> {
    let other = any::<char>().prop_filter("NUL", |c| *c != '\0').prop_map(String::from);
    let part = prop_oneof![3 => prop::sample::select(AWKWARD).prop_map(str::to_owned), 1 => other];
    prop::collection::vec(part, 1..6).prop_map(|parts| parts.concat())
}

/// Checks `property` for a fixed sequence of cases.
pub fn for_all<S: Strategy>(cases: u32, strategy: S, property: impl Fn(S::Value)) {
    let config = Config { cases, failure_persistence: None, max_shrink_iters: 200, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = runner.run(&strategy, |value| {
        property(value);
        Ok(())
    });
    result.unwrap();
}

/// Secrets with each awkward string on its own, and random combinations.
pub fn secrets() -> impl Strategy<Value = Map<String, Value>> {
    prop::collection::vec(strings(), 0..200).prop_map(|random| {
        let values = AWKWARD.iter().map(ToString::to_string).chain(random);
        values.enumerate().map(|(index, value)| (format!("K{index}"), value.into())).collect()
    })
}
