//! Runs a real OpenBao cluster locally: Raft nodes with TLS behind HAProxy, following OpenBao's production guide. One
//! call creates the cluster, using baokit's operator API.
//!
//! ```no_run
//! # async fn example() -> ha_cluster::Result<()> {
//! use ha_cluster::{Cluster, Options};
//!
//! let cluster = Cluster::up("/tmp/my-cluster", &Options::default(), &|step| eprintln!("{}", step.text)).await?;
//! let client = cluster.client_builder()?.build()?;
//! let leader = cluster.leader().await?;
//! cluster.kill(leader).await?; // simulate a crash
//! client.write("openbao+kv2://secret/app/api#token", "value").await?;
//! cluster.start(leader).await?;
//! cluster.down(true).await?;
//! # Ok(())
//! # }
//! ```
//!
//! A cluster consists of separate processes and one folder. It outlives the application that created it, and other
//! applications can open it by its folder. Several clusters can run side by side.
//!
//! | module | purpose |
//! |---|---|
//! | `cluster` | the `Cluster` handle: clients, fault injection, shutdown |
//! | `hosts` | membership changes for a remote cluster |
//! | `up` | the steps of `up`, in order |
//! | `change` | adding, replacing, removing and upgrading nodes |
//! | `voters` | waiting until every node is a voter and has caught up |
//! | `nodes` | starting and unsealing a node |
//! | `access` | the engine, policy and credential for clients |
//! | `balancer` | HAProxy |
//! | `certificates` | CA rotation without downtime |
//! | `status` | the health report |
//! | `environment` | client settings |
//! | `snapshot`, `restore` | backup and restore |
//! | `autopilot` | replication lag and failure tolerance |
//! | `remote` | a client for a remote cluster |
//! | `folder`, `files`, `state`, `keys` | file layout, atomic writes and permissions |
//! | `server`, `ports`, `pki`, `config`, `process` | binaries, ports, certificates, configuration, processes |

mod access;
mod autopilot;
mod balancer;
mod certificates;
mod change;
mod cluster;
mod config;
mod environment;
mod error;
mod files;
mod folder;
mod hosts;
mod keys;
mod node;
mod nodes;
mod pki;
mod ports;
mod process;
mod remote;
mod restore;
mod server;
mod snapshot;
mod state;
mod status;
mod up;
mod voters;
mod wait;

pub use access::Credentials;
pub use autopilot::{Autopilot, Member};
pub use certificates::HostCertificates;
pub use change::{Change, Plan};
pub use cluster::{Cluster, Reach};
pub use environment::Environment;
pub use error::{Error, Result};
pub use hosts::Members;
pub use node::NodeId;
pub use process::ProcessState;
pub use remote::{connect, connect_to_leader, settings_from_env};
pub use restore::{Restore, RestoreOptions};
pub use snapshot::Snapshot;
pub use status::{BalancerStatus, NodeStatus, Status};
pub use up::{Options, Outcome, Step};
