//! Traces and metrics: the observer interface, and the counters of [`Client::stats`](baokit_core::Client::stats).

pub use baokit_core::observe::*;
