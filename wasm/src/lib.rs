//! baokit for JavaScript: core's operations over the platform's `fetch`.
//!
//! This crate is the inner half of the npm package `baokit`. The outer half, `npm/client.js`, has the classes that users
//! import; their operations are those of this crate. `npm/shapes.js` checks the types of arguments, since those are
//! JavaScript's own matter, and names things as JavaScript does. `npm/host.js` calls the platform. Nothing is decided there.
//!
//! | module | what it is for |
//! |---|---|
//! | `operations` | the operations, each a promise |
//! | `sys` | those for operators |
//! | `client` | the client that runs them |
//! | `results` | their results as JavaScript values |
//! | `values` | URIs on their way to JavaScript |
//! | `shapes` | arguments and answers by their types in TypeScript |
//!
//! `baokit_wasm_host` has what this module shares with others: the requests over `fetch`, settings, errors.

mod client;
mod operations;
mod results;
mod shapes;
mod sys;
mod values;

pub use client::{Client, Kv2, describe_settings};
pub use sys::{AppRole, Raft, Sys};
pub use values::{Notation, escape, parse};
