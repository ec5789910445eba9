//! What the modules of the npm package share: core's host over the platform's `fetch`, and how errors, settings and secrets
//! pass between Rust and JavaScript. `npm/host.js` calls the platform. Nothing is decided here.
//!
//! | module | what it is for |
//! |---|---|
//! | `host` | one request over `fetch`, both clocks, randomness |
//! | `task` | operations under way, and what they wait for |
//! | `settings` | options and environments into core's settings |
//! | `secrets` | secrets on their way to JavaScript |
//! | `values` | errors and other values on their way to JavaScript |

mod host;
mod secrets;
mod settings;
mod task;
mod values;

pub use host::{DpopKey, FetchHost, call, warn};
pub use secrets::{response, secret, secret_value};
pub use settings::{Lookup, read_environment, settings, warn_of_setting};
pub use task::{Promise, RawTask, start};
pub use values::{ErrorTemplate, Header, js_error, pairs, parse_value, to_js, to_json};

/// Wipes copies of secrets that libraries free without wiping, such as serde_json's buffer for strings with escapes.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: zeroizing_alloc::ZeroAlloc<std::alloc::System> = zeroizing_alloc::ZeroAlloc(std::alloc::System);
