//! baokit for Kotlin and Swift: the native client in types that UniFFI can carry over.
//!
//! Nothing is decided here. Texts and values go through to core and come back; rules about URIs,
//! settings, retries and answers are core's. The sources of both languages are generated from what
//! this crate exports (`baokit-bindgen`); Kotlin has a thin layer by hand on top, in `kotlin/`.

#![allow(clippy::result_large_err, reason = "UniFFI carries records by value; an error is made once and crosses over")]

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
