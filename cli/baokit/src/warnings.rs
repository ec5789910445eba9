//! Prints the client's warnings.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use log::{Level, LevelFilter, Log, Metadata, Record};

use crate::output;

/// The log target of a warning that is printed only once, although every read of `--watch` causes it.
pub const ONCE: &str = "baokit::once";

static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
static HELD: Mutex<Option<Vec<String>>> = Mutex::new(None);

/// The logger that prints warnings to standard error.
pub struct Warnings;

impl Log for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Warn && metadata.target().starts_with("baokit")
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            let message = record.args().to_string();
            let is_once = record.target() == ONCE;
            if is_once && !PRINTED.lock().unwrap_or_else(PoisonError::into_inner).insert(message.clone()) {
                return;
            }
            match &mut *held() {
                Some(held) => held.push(message),
                None => print(&message),
            }
        }
    }

    fn flush(&self) {}
}

/// Does nothing if the process already has a logger.
pub fn print_to_stderr() {
    if log::set_logger(&Warnings).is_ok() {
        log::set_max_level(LevelFilter::Warn);
    }
}

/// Delays warnings until the result is dropped, because a later step may resolve them.
pub fn hold() -> Hold {
    *held() = Some(Vec::new());
    Hold(())
}

pub struct Hold(());

impl Hold {
    pub fn is_empty(&self) -> bool {
        held().as_ref().is_none_or(Vec::is_empty)
    }

    pub fn discard(&mut self) {
        *held() = None;
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        held().take().iter().flatten().for_each(|message| print(message));
    }
}

fn held() -> MutexGuard<'static, Option<Vec<String>>> {
    HELD.lock().unwrap_or_else(PoisonError::into_inner)
}

fn print(message: &str) {
    output::note(format_args!("warning: {message}"));
}
