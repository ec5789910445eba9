//! Tests of the built `baokit` binary, with a cleared environment and servers on 127.0.0.1.

// The tests use shell scripts, signals and pseudo-terminals.
#![cfg(unix)]
// clippy.toml exempts test functions, but not their helpers.
#![allow(clippy::expect_used, clippy::indexing_slicing, clippy::panic, clippy::unwrap_used)]

mod cluster;
mod connection;
mod destinations;
mod diff;
mod doctor;
mod dry_runs;
mod edit;
mod env_files;
mod expansion;
mod files;
mod folder_moves;
mod folder_warnings;
mod folders;
mod formats;
mod guide;
mod hints;
mod inherited;
mod kv1;
mod layers;
mod login;
mod logout;
mod losses;
mod many_secrets;
mod masks;
mod messages;
mod misreads;
#[cfg(target_os = "linux")]
mod notify;
mod oidc;
mod old_exports;
mod operations;
mod passed_token;
mod paths;
mod placeholders;
mod proxy;
mod recovery;
mod references;
mod rollback;
mod rotate;
mod rotations;
mod run;
mod servers;
mod signals;
mod streams;
mod supervisor;
mod support;
mod surprises;
mod tokens;
mod tools;
mod transfer;
mod trips;
mod values;
mod vault;
