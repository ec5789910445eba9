//! Serves the Secrets API at the edge. docs/guide/rust-edge.md describes how to build it.

#![cfg(target_family = "wasm")]

#[cfg(target_os = "wasi")]
mod wasi;
#[cfg(target_os = "unknown")]
mod workers;
