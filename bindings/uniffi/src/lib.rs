//! baokit for Kotlin and Swift: core's client, exported through UniFFI.
//!
//! This crate only converts values. The logic for URIs, settings, retries and responses is in core. `baokit-bindgen`
//! generates both languages' sources from this crate's exports, and `kotlin/` and `swift/` add a handwritten layer.
//!
//! The desktop build includes the Rust transport. The mobile build, without default features, has no HTTP stack: the
//! application supplies a [`Transport`]. Both export the same interface.
//!
//! The caller's coroutine or task polls the future of an async call. Only the desktop build's I/O and timers use tokio.

#![allow(clippy::result_large_err, reason = "UniFFI passes records by value, and each error is only converted once")]

mod arguments;
mod background;
mod cancellation;
mod client;
mod constructors;
mod detailed;
mod dpop;
mod engines;
mod error;
mod foreign;
mod host;
mod item;
mod joinable;
mod keep;
mod kv2;
mod login_source;
mod observer;
mod options;
mod pages;
mod pool;
mod reference;
mod results;
mod rotation;
mod rotation_steps;
mod runtime;
mod secret;
mod sender;
mod settings;
mod sys;
mod timeout;
mod tls_advice;
mod token_source;
mod transit;
mod transport;
mod uri;
mod value;
mod warnings;
mod watch;

pub use arguments::{SendArguments, TransitArguments};
pub use cancellation::Cancellation;
pub use client::Client;
pub use detailed::{DetailedSecret, PathRead, UriRead};
pub use dpop::{DpopKey, DpopSigner, SignerError};
pub use engines::CertificateRequest;
pub use error::{BaokitError, CodeInfo, Failure, Result, codes, invalid_value, local_io, wrong_type};
pub use host::has_rust_transport;
pub use item::{BoolItem, PlaintextItem, SecretItem, StringItem};
pub use keep::Kept;
pub use kv2::{Kv2, MetadataChange};
pub use login_source::{LoginRequest, LoginSource};
pub use observer::{ClientObserver, ObservedSpan, ObservedValue, SpanOutcome, library_version};
pub use options::{build_client, parse_flag, setting_names};
pub use pages::Pages;
pub use pool::{PoolAttempts, PoolCheckout, PoolCredential, PoolLogin};
pub use reference::read_reference;
pub use results::*;
pub use rotation::Rotation;
pub use rotation_steps::{CreateStep, RotationSteps, StepError};
pub use secret::{ApiResponse, Hidden, Secret, SecretDetails, SecretValue};
pub use sender::{Reply, RequestSender, sender_transport};
pub use settings::describe_settings;
pub use sys::{AppRole, Raft, Sys};
pub use timeout::Seconds;
pub use token_source::{TokenError, TokenSource};
pub use transit::{DataKey, Plaintext, SignedInput, Transit};
pub use transport::{FailureKind, HttpHeader, HttpRequest, HttpResponse, Transport, TransportError};
pub use uri::{SecretPointer, SecretPrefix, SecretRef, SecretUri, escape, join_uri, parse_secret_ref};
pub use value::{Json, Nested, Value, require_depth};
pub use warnings::{WarningHandler, set_warning_handler};
pub use watch::Watch;

uniffi::setup_scaffolding!("baokit");
