//! The test vectors that every baokit binding must pass, and the server that runs them.
//!
//! This crate's README.md describes the file formats and how a binding runs them. [`Suite`] is one binding's test run,
//! and [`control`] exposes it over HTTP.

mod cases;
mod compare;
pub mod control;
mod flow;
mod http;
mod play;
mod script;
mod sizes;
mod suite;

pub use suite::{Misuse, Suite};
