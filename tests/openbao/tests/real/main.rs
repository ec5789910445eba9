//! Tests that need real OpenBao servers. Most also run against the dev server. They share one binary, so they are
//! linked once and wait for their servers concurrently.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "test helpers may panic"
)]

mod advice;
mod approvals;
mod auth;
mod bad_input;
mod certificates;
mod compatibility;
mod conformance;
mod connections;
mod dev_server;
mod kv1;
mod kv2;
mod launcher;
mod leases;
mod names;
mod normal;
mod operator;
mod pages;
mod policies;
mod proxy;
mod servers;
mod snapshot;
mod support;
mod transit;
mod watch_and_cache;
