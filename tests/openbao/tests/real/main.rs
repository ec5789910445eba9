//! Tests that need real OpenBao servers; most are the same on the dev server. One program, so that they are linked once
//! and wait for their servers together.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "the helpers of tests fail by panicking, as tests do"
)]

mod auth;
mod bad_input;
mod compatibility;
mod conformance;
mod connections;
mod kv2;
mod launcher;
mod names;
mod normal;
mod operator;
mod pages;
mod policies;
mod proxy;
mod servers;
mod snapshot;
mod support;
mod watch_and_cache;
