//! Tests of the built `baokit` binary, with a cleared environment and servers on 127.0.0.1.

// The tests use shell scripts, signals and pseudo-terminals.
#![cfg(unix)]
// clippy.toml exempts test functions, but not their helpers.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::panic, clippy::unwrap_used)]

mod connection;
mod guide;
mod kv1;
mod login;
mod oidc;
mod operations;
mod run;
mod supervisor;
mod support;
mod tools;
mod transfer;
