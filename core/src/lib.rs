//! The core of baokit, a client for OpenBao's secrets, without input and output.
//!
//! To use baokit, take the crate `baokit` or the package for your language. This crate is for programs that bring their own
//! [`Host`]: clocks, randomness and a way to send requests. [`Client`] is the same on all hosts.
//!
//! # How a request is handled
//!
//! ```text
//! text → uri → tenant guard → operation → call → request loop → (host: send, sleep) → request loop → call → Secret → expose
//! ```
//!
//! | module | what it is for |
//! |---|---|
//! | [`uri`] | secret URIs and pointers, their canonical form, and the guard of the tenant's mounts |
//! | [`config`] | settings, from any source of keys and values |
//! | [`http`] | requests, answers and failures as plain data |
//! | `call` | one call to OpenBao as data: what is asked, and how its answer is read |
//! | `request_loop` | carries out one call: token, node, retries, deadline |
//! | `host` | the trait that a host implements |
//! | `drive` | runs the request loop on a host |
//! | `operation` | what a user asks for: read, write, patch, rotate, delete, metadata, lists; what an operator does |
//! | [`sys`] | what the operator's calls take and answer |
//! | `session` | what operations share: the token, the nodes' health, what was seen, what was read |
//! | `shared_request` | one request for all who want its answer |
//! | `rules` | the client's rules by name, for the simulator to leave one out |
//! | `hash` | the one hash function: no randomness, the same everywhere |
//! | `secret` | values that wipe themselves and leave only through `expose` |
//! | [`error`] | every error code, in one table |

pub mod config;
pub mod error;
pub mod http;
pub mod uri;

mod call;
mod drive;
mod hash;
mod host;
mod operation;
mod request_loop;
mod rules;
mod secret;
mod session;
mod shared_request;

/// What the operator's calls take and answer; see [`Sys`].
pub mod sys {
    pub use crate::operation::sys::{
        AppRole, AuditDevice, AutopilotConfiguration, AutopilotServer, AutopilotState, EncryptionKey, HaNode, Health,
        Initialization, InstalledVersion, Join, Leader, Lease, LeaseInfo, Mount, MountConfig, Raft, RaftConfiguration,
        RaftServer, Rekey, Role, SealStatus, SecretId, SecretIdInfo, SnapshotInfo, SnapshotVerifier, SysHandle, Token,
        Wrapped, WrappingInfo,
    };
}

pub use call::auth::{Renewal, TokenInfo};
pub use call::kv2::config::Kv2Config;
pub use call::kv2::list::Entry;
pub use call::kv2::{Version, Versions, Written};
pub use call::metadata::{Metadata, MetadataChange};
pub use config::Settings;
pub use error::{Code, Error, Family, Result};
pub use host::{Host, Notice, Now, within};
pub use operation::sys::{Reply, Sys};
pub use operation::{
    Apply, ApplyError, Change, Client, Copied, CopyOptions, Created, Generator, Pages, ReadOptions, Rotated, Rotation,
    Scan, Search, Watch, Watched,
};
#[cfg(feature = "broken-rules")]
pub use rules::Rule;
pub use secret::{MAX_DEPTH, Redacted, Secret, SecretValue, from_json, to_json};
pub use session::cache::{CacheMetrics, HIT_AGE_BOUNDS, Partition};
#[doc(hidden)]
pub use shared_request::{LEASE, Requester, SharedRequest, Waiter};
pub use uri::SecretUri;
