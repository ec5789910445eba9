//! The Raft cluster as an operator sees it: members, autopilot, snapshots.

use std::fs::{self, File};
use std::io;

use baokit::sys::Join;
use baokit::{Code, Error, NativeHost};

use super::table::{Handle, operations};
use crate::answers::*;

/// The operations on the Raft cluster.
#[derive(Debug, uniffi::Object)]
pub struct Raft(pub(super) Handle);

operations! {
    Raft |handle| raft = handle.sys()?.raft();

    /// Joins one node to a cluster, through any node of that cluster. `ca_pem` is the authority that signed that node's
    /// certificate. With `retry`, the node tries by itself until it has joined.
    join(leader: String, ca_pem: Option<String> = None, non_voter: bool = false, retry: bool = false) -> () = {
        let mut join = Join::to(leader);
        if let Some(pem) = ca_pem {
            join = join.ca_pem(pem);
        }
        if non_voter {
            join = join.non_voter();
        }
        if retry {
            join = join.retry();
        }
        raft.join(join)
    };

    /// Lists the members of the cluster.
    configuration() -> RaftConfiguration = raft.configuration();

    /// Removes a member by its id. Stop the node first: otherwise it keeps answering reads with old data.
    remove_peer(id: String) -> () = raft.remove_peer(&id);

    /// Allows a member to vote.
    promote(id: String) -> () = raft.promote(&id);

    /// Takes a member's vote away.
    demote(id: String) -> () = raft.demote(&id);

    /// Reads the state of the cluster, as autopilot sees it.
    autopilot_state() -> AutopilotState = raft.autopilot_state();

    /// Reads the settings of autopilot.
    autopilot_configuration() -> AutopilotConfiguration = raft.autopilot_configuration();

    /// Changes the settings of autopilot: pass a changed copy of what `autopilot_configuration` returns.
    set_autopilot_configuration(configuration: AutopilotConfiguration) -> () =
        raft.set_autopilot_configuration(&configuration.into());

    /// Writes a snapshot of the cluster's whole storage to a file, by way of one that ends in `.part`: so an older snapshot stays
    /// until the new one is complete. It has every secret, encrypted with the key that the unseal key protects.
    snapshot(file: String) -> () = snapshot(raft, &file);

    /// Replaces the cluster's whole storage by one of its snapshots. Later writes are lost, and version numbers of secrets
    /// repeat.
    restore(file: String) -> () = raft.restore(File::open(&file).map_err(|error| local(&file, &error))?);

    /// Replaces the cluster's whole storage by a snapshot of another cluster, whose unseal key is valid from then on.
    restore_force(file: String) -> () = raft.restore_force(File::open(&file).map_err(|error| local(&file, &error))?);
}

async fn snapshot(raft: baokit::sys::Raft<'_, NativeHost>, file: &str) -> Result<(), Error> {
    let path = format!("{file}.part");
    let writer = File::create(&path).map_err(|error| local(&path, &error))?;
    let part = Part(path);
    raft.snapshot(writer).await?;
    fs::rename(&part.0, file).map_err(|error| local(file, &error))
}

/// The unfinished snapshot. Its file is removed if the snapshot fails or is cancelled.
struct Part(String);

impl Drop for Part {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

fn local(file: &str, error: &io::Error) -> Error {
    Error::new(Code::LocalIo).about(file.to_owned()).because(error.to_string())
}
