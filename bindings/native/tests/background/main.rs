//! Tests that wait for a background task. They share a binary, so that they wait concurrently.
//!
//! No test here may capture `log` records: once a process has had a subscriber, `tracing` no longer writes to `log`.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[cfg(feature = "opentelemetry")]
mod observe;
#[path = "../support/mod.rs"]
mod support;
mod synchronous;
#[cfg(feature = "service")]
mod token_upkeep;
