//! HTTP requests and responses as plain data, exchanged between the core and its host.
//!
//! The types are small and self-contained, so that a host needs no particular HTTP library. Their `Debug` output shows
//! methods, addresses and sizes, but never a body or a header that holds a token.

mod body;
mod failure;
mod header;
mod request;
mod response;

use std::time::Duration;

pub use body::{Body, Sink, Source, Transfer};
pub use failure::{Failure, FailureKind};
pub use header::Header;
pub use request::{Method, Request};
pub use response::Response;

pub use crate::call::api::ApiRequest;

/// The maximum response size in bytes: 32 MiB, the same as OpenBao's request size limit.
///
/// A host stops reading at this limit and reports [`FailureKind::TooLarge`].
pub const MAX_ANSWER_BYTES: usize = 32 * 1024 * 1024;

/// The default timeout for opening a connection. A host should apply [`Request::connect_timeout`], which may differ.
/// `fetch` and URLSession have their own connect timeouts, so there only the attempt's limit applies.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
