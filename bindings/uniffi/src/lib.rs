//! baokit for Kotlin and Swift: the native client, exported through UniFFI.
//!
//! This crate only converts values. The logic for URIs, settings, retries and responses is in core. `baokit-bindgen`
//! generates both languages' sources from this crate's exports, and `kotlin/` adds a thin handwritten layer.

#![allow(clippy::result_large_err, reason = "UniFFI passes records by value, and each error is only converted once")]

mod answers;
mod client;
mod error;
mod kv2;
mod rotation;
mod secret;
mod settings;
mod sys;
mod timeout;
mod token_source;
mod uri;
mod value;
mod warnings;
mod watch;

pub use answers::*;
pub use client::Client;
pub use error::{BaokitError, CodeInfo, Failure, Result, codes};
pub use kv2::{Kv2, MetadataChange};
pub use rotation::Rotation;
pub use secret::{ApiResponse, Hidden, Secret, SecretValue};
pub use settings::describe_settings;
pub use sys::{AppRole, Raft, Sys};
pub use timeout::Seconds;
pub use token_source::{TokenError, TokenSource};
pub use uri::{SecretPointer, SecretPrefix, SecretRef, SecretUri, escape, parse_secret_ref};
pub use value::{Json, Nested, Value, require_depth};
pub use warnings::{WarningHandler, set_warning_handler};
pub use watch::Watch;

uniffi::setup_scaffolding!("baokit");
