//! The tests that can share a process. Each binary takes seconds to link, so add new tests here, unless they install a
//! logger or measure their process.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod api;
mod environment;
#[cfg(feature = "service")]
#[allow(dead_code, reason = "shared with the service's tests")]
#[path = "../../../../core/service/tests/service/bearer/keys.rs"]
mod keys;
mod networks;
#[cfg(feature = "axum")]
mod service_closed;
#[cfg(feature = "doctor")]
mod service_doctor;
#[cfg(all(feature = "service", unix))]
mod service_files;
#[cfg(feature = "service")]
mod service_signatures;
#[cfg(feature = "service")]
mod service_sinks;
#[cfg(feature = "service")]
mod service_yaml;
#[path = "../support/mod.rs"]
mod support;
mod suspend;
mod wire;
