//! The tests that can share a process. Each binary takes seconds to link, so add new tests here, unless they install a
//! logger or measure their process.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod api;
mod environment;
mod networks;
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
