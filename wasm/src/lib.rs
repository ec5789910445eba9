//! baokit for JavaScript: core's operations over the platform's `fetch`.
//!
//! This crate is the WebAssembly half of the npm package `baokit`. `npm/client.js` has the classes that users import,
//! which delegate to it. `npm/shapes.js` checks argument types and converts names to JavaScript's conventions.
//! `npm/host.js` calls the platform. None of these files contains client logic.
//!
//! | module | purpose |
//! |---|---|
//! | `operations` | the operations, each returning a promise |
//! | `engines`, `transit` | database leases, certificates and encryption |
//! | `keep` | credentials that stay valid |
//! | `observe` | the observer and the counters |
//! | `pool` | the rules behind `baokit/pg` |
//! | `references` | the rules behind `resolveReferences` |
//! | `steps` | the application's steps of a rotation |
//! | `sys` | the operator API |
//! | `client` | the client that runs the operations |
//! | `results` | converts results into JavaScript values |
//! | `values` | converts URIs for JavaScript |
//! | `shapes` | TypeScript types and conversions of arguments |
//!
//! `baokit_wasm_host` has the code shared with the other modules: requests over `fetch`, settings and errors.

mod client;
mod engines;
mod keep;
mod observe;
mod operations;
mod pool;
mod references;
mod results;
mod shapes;
mod steps;
mod sys;
mod transit;
mod values;

pub use client::{Client, Kv2, describe_settings};
pub use keep::{RawKept, closed_handle};
pub use pool::{RawAttempts, RawLogin, RawPool};
pub use references::{classify, is_own_setting, read_references};
pub use sys::{AppRole, Raft, Sys};
pub use transit::Transit;
pub use values::{Notation, escape, join_uri, parse};
