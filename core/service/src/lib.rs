//! Policy enforcement and the Secrets API, built on [`baokit_core`]. This crate does no I/O: the host supplies HTTP,
//! clocks, settings and randomness, so every host enforces the same rules.
//!
//! The Secrets API serves callers only with authentication, or with `SECRETS_API_REQUIRE_AUTH=false`. See
//! `docs/secrets-api.md` in the repository for the settings, the endpoints, and the order of the checks.
//!
//! | module | contents |
//! |---|---|
//! | [`settings`] | configuration |
//! | [`purpose`] | operation purposes and their scopes |
//! | [`resource`] | secrets, prefixes and pointers that the tenant guard has admitted |
//! | [`operation`] | operations and their outcomes |
//! | [`caller`] | caller identity |
//! | [`bearer`] | access tokens, DPoP proofs and client certificates |
//! | [`policy`] | the PDP client, grants, replay protection, and their store |
//! | [`audit`] | audit events and metrics |
//! | [`enforcer`] | runs the checks, then calls the provider |
//! | [`api`] | the Secrets API, for a host to serve |
//! | [`providers`] | providers other than OpenBao |
//! | [`shared`] | `Send` and `Sync` bounds |
//! | [`error`] | errors and their codes |

pub mod api;
pub mod audit;
pub mod bearer;
pub mod caller;
pub mod enforcer;
pub mod error;
pub mod operation;
pub mod policy;
pub mod providers;
pub mod purpose;
pub mod resource;
pub mod settings;
pub mod shared;

mod concurrent;
mod engines;
mod json;
mod kv2;
mod names;
mod single_flight;
mod strategy;

pub use api::SecretsApi;
pub use baokit_core::{Host, Now};
pub use caller::Caller;
pub use enforcer::{Enforcer, Permit, Who};
pub use error::{Code, Error, Result};
pub use operation::{Operation, Outcome};
pub use settings::Settings;
