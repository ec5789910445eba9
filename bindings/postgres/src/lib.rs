//! PostgreSQL connection pools that log in with a [kept credential](baokit::Client::keep), and follow its replacements.
//!
//! ```toml
//! [dependencies]
//! baokit = { path = "../baokit/bindings/native" }
//! baokit-postgres = { path = "../baokit/bindings/postgres", features = ["sqlx"] } # or "deadpool"
//! ```
//!
//! | pool | feature | function |
//! |---|---|---|
//! | `sqlx::PgPool` | `sqlx` | `sqlx::connect` |
//! | `deadpool_postgres::Pool` | `deadpool` | `deadpool::create_pool` |
//!
//! Both return the library's own pool type. A replaced user serves until the new one can log in, and its connections
//! are then closed. Each checkout sends one query that checks the connection's user, so a revocation fails only the
//! queries in flight. [`baokit::pool`] has the rules.
//!
//! At exit, close the pool, and then the credential's handle.

// Shows which feature an item needs, on docs.rs.
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "deadpool")]
pub mod deadpool;
#[cfg(any(feature = "deadpool", feature = "sqlx"))]
mod sessions;
#[cfg(feature = "sqlx")]
pub mod sqlx;
