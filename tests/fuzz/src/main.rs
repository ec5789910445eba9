//! The libFuzzer entry point. `tests/fuzz/run` builds it and selects the target with `FUZZ_TARGET`.

#![no_main]

use std::sync::OnceLock;

use baokit_fuzz::{Target, Verdict, target};
use libfuzzer_sys::{Corpus, fuzz_target};

static TARGET: OnceLock<Target> = OnceLock::new();

fuzz_target!(
    init: {
        let name = std::env::var("FUZZ_TARGET").unwrap_or_default();
        let Some(found) = target(&name) else { panic!("unknown FUZZ_TARGET {name:?}") };
        let _ = TARGET.set(found);
    },
    |data: &[u8]| -> Corpus {
        let Some(target) = TARGET.get() else { panic!("no target selected") };
        match target(data) {
            Verdict::Keep => Corpus::Keep,
            Verdict::Reject => Corpus::Reject,
        }
    }
);
