//! Serves the Secrets API at the edge. docs/guide/rust-edge.md describes how to build it.

#![cfg(target_family = "wasm")]

#[cfg(target_os = "wasi")]
mod wasi;
#[cfg(target_os = "unknown")]
mod workers;

use log::{Level, LevelFilter, Log, Metadata, Record};

/// Prints baokit's warnings, such as those about a misspelled setting or a disabled check.
struct Warnings(fn(&str));

impl Warnings {
    fn install(&'static self) {
        if log::set_logger(self).is_ok() {
            log::set_max_level(LevelFilter::Warn);
        }
    }
}

impl Log for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Warn
    }

    fn log(&self, record: &Record<'_>) {
        self.0(&record.args().to_string());
    }

    fn flush(&self) {}
}
