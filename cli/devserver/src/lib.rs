//! An in-memory OpenBao-compatible server for testing your applications.
//!
//! `DevServer` listens on a free port on 127.0.0.1 and behaves like `bao server -dev`. It supports KV
//! version 2 at `secret/` (versions, check-and-set, soft deletion, custom metadata and listing); tokens and
//! AppRole, with TTLs on a clock that tests can advance; enforced path policies; response wrapping; and the
//! health, seal, mount and policy endpoints. It starts in a millisecond and needs no files.
//! Conformance tests send the same requests to it and to a real server and compare the responses; see
//! `tests/openbao` in the repository.
//!
//! ```
//! # #[cfg(feature = "http")]
//! # fn main() -> std::io::Result<()> {
//! use baokit_devserver::DevServer;
//! use std::io::{Read, Write};
//!
//! let server = DevServer::start_blocking()?; // or DevServer::start().await
//! let mut socket = std::net::TcpStream::connect(server.address())?;
//! write!(socket, "LIST /v1/secret/metadata/app HTTP/1.1\r\nHost: dev\r\nConnection: close\r\n")?;
//! write!(socket, "X-Vault-Token: {}\r\n\r\n", server.root_token())?;
//! let mut response = String::new();
//! socket.read_to_string(&mut response)?;
//! assert!(response.starts_with("HTTP/1.1 404 Not Found"), "the mount is empty");
//! assert_eq!(server.requests()[0].target, "/v1/secret/metadata/app");
//! # Ok(())
//! # }
//! # #[cfg(not(feature = "http"))]
//! # fn main() {}
//! ```
//!
//! # Without sockets
//! [`model`] is the server as a sans-IO state machine: it takes a request and the current time and returns
//! a response. It compiles for wasm. To build only the model, set `default-features = false`.
//!
//! # Limitations
//! - Only the root namespace exists. Any other is reported as not found.
//! - There is one active node, without Raft or `X-Vault-Index`.
//! - The database engine has roles, leases and `sys/leases`, but no connections or static roles.
//! - Not modelled: other secrets engines and auth methods, identity, audit, quotas, batch tokens,
//!   token roles, CIDR bindings, AppRole's per-setting endpoints, parameter constraints in policies,
//!   upgrading KV 1 to 2, and unseal keys.
//! - Policy rules with a template are ignored, even a `deny`. Failed logins cause no lockout.
//! - A mount's `default_lease_ttl` and `max_lease_ttl` apply, but a default above the maximum is capped instead of
//!   refused. `sys/auth/…/tune` can only be read.
//! - Entry size is unlimited, as in `bao server -dev`, unless you call [`model::Model::limit_entry`]. Raft
//!   storage allows 1 MiB.
//!
//! Unsupported endpoints get OpenBao's response for an unknown route or plugin. An unsupported parameter
//! that would change an endpoint's behaviour gets a 400 that says "not modelled by the dev server".
//!
//! The server is not secure: IDs are derived from a seed, and values are kept in memory unencrypted.

#[cfg(feature = "http")]
mod command;
#[doc(hidden)]
pub mod hcl;
mod json;
pub mod model;

#[cfg(feature = "http")]
mod http;
#[cfg(feature = "http")]
pub use http::{Builder, DevServer, Logged};
