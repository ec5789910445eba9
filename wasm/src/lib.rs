//! baokit for JavaScript: core's operations over the platform's `fetch`.
//!
//! This crate is the WebAssembly half of the npm package `baokit`. `npm/client.js` has the classes that users import,
//! which delegate to it. `npm/shapes.js` checks argument types and converts names to JavaScript's conventions.
//! `npm/host.js` calls the platform. None of these files contains client logic.
//!
//! | module | purpose |
//! |---|---|
//! | `operations` | the operations, each returning a promise |
//! | `sys` | the operator API |
//! | `client` | the client that runs the operations |
//! | `results` | converts results into JavaScript values |
//! | `values` | converts URIs for JavaScript |
//! | `shapes` | TypeScript types and conversions of arguments |
//!
//! `baokit_wasm_host` has the code shared with the other modules: requests over `fetch`, settings and errors.

mod client;
mod operations;
mod results;
mod shapes;
mod sys;
mod values;

pub use client::{Client, Kv2, describe_settings};
pub use sys::{AppRole, Raft, Sys};
pub use values::{Notation, escape, parse};
