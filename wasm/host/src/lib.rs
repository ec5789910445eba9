//! Code shared by the npm package's modules: core's host over the platform's `fetch`, and conversions of errors,
//! settings and secrets between Rust and JavaScript. `npm/host.js` calls the platform. All client logic is in core.
//!
//! | module | purpose |
//! |---|---|
//! | `host` | single requests over `fetch`, clocks, randomness |
//! | `task` | running operations, and the I/O they wait for |
//! | `background` | keeps an idle client's token alive |
//! | `settings` | builds core's settings from options and environment variables |
//! | `login` | the application's function for a token, a login, a JWT or AWS credentials |
//! | `secrets` | passes secrets to JavaScript |
//! | `values` | converts errors and other values |

mod background;
mod host;
mod login;
mod secrets;
mod settings;
mod task;
mod values;

pub use background::keep_token_alive;
pub use host::{DpopKey, FetchHost, call, warn};
pub use login::Supplier;
pub use secrets::{response, secret, secret_value};
pub use settings::{Lookup, settings, warn_of_setting};
pub use task::{Promise, RawTask, spawn, start};
pub use values::{ErrorTemplate, Header, js_error, pairs, parse_value, to_js, to_json};

/// Wipes copies of secrets that libraries free without wiping, such as serde_json's buffer for strings with escapes.
#[cfg(target_family = "wasm")]
#[global_allocator]
static ALLOCATOR: zeroizing_alloc::ZeroAlloc<std::alloc::System> = zeroizing_alloc::ZeroAlloc(std::alloc::System);
