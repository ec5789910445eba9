//! Rotates the password of a PostgreSQL role while clients keep connecting.
//!
//! A role has only one password, and clients can't all learn the new one at the instant it changes. This example
//! therefore uses two roles, `app_a` and `app_b`, which inherit the privileges of one owner. The secret names the
//! active one: `{"user": "app_a", "password": "…"}`. A rotation sets a new password on the *other* role, logs in with
//! it, and then switches the secret. The previous role keeps its password until the next rotation, so clients with the
//! old secret can still log in.
//!
//! | module | purpose |
//! |---|---|
//! | `roles` | the scheme: builds, applies, tests and undoes the next secret; copy this into your project |
//! | `pool` | clients that read the secret, connect, and count failures |
//! | `server` | a temporary PostgreSQL server |
//! | `halt` | simulates a crash in the middle of a rotation |

mod halt;
mod pool;
mod roles;
mod server;

pub use halt::{Halt, Step};
pub use pool::{Counts, Pool};
pub use roles::{TwoRoles, next_secret};
pub use server::Postgres;

/// The error type of this example.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
/// A result with this example's error type.
pub type Result<T, E = Error> = std::result::Result<T, E>;
