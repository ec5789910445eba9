//! Raft administration: members, autopilot and snapshots.

use std::fs::File;
use std::io;

use baokit_core::sys::Join;
use baokit_core::{Code, Error};

use super::table::{Handle, operations};
use crate::host::FfiHost;
use crate::results::*;

/// Raft cluster operations.
#[derive(uniffi::Object)]
pub struct Raft(pub(super) Handle);

operations! {
    Raft |handle| raft = handle.sys()?.raft();

    /// Joins one node to a cluster. `leader` is the address of any node in that cluster, and `ca_pem` is the CA that
    /// signed its certificate. With `retry`, the joining node keeps trying until it succeeds.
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

    /// Removes a member by its ID. Stop the node first, or it keeps serving stale reads.
    remove_peer(id: String) -> () = raft.remove_peer(&id);

    /// Promotes a member to voter.
    promote(id: String) -> () = raft.promote(&id);

    /// Demotes a member to non-voter.
    demote(id: String) -> () = raft.demote(&id);

    /// Reads the state of the cluster, as autopilot sees it.
    autopilot_state() -> AutopilotState = raft.autopilot_state();

    /// Reads the settings of autopilot.
    autopilot_configuration() -> AutopilotConfiguration = raft.autopilot_configuration();

    /// Replaces the autopilot settings. Pass a modified copy of the result of `autopilot_configuration`.
    set_autopilot_configuration(configuration: AutopilotConfiguration) -> () =
        raft.set_autopilot_configuration(&configuration.into());

    /// Saves a snapshot of the cluster's storage to `file`. Only the owner can read the file, and an older
    /// snapshot is kept until the new one is complete. The snapshot contains every secret, encrypted with a key that
    /// the unseal key protects.
    snapshot(file: String) -> () = snapshot(raft, &file);

    /// Restores one of this cluster's snapshots. All writes since the snapshot are lost, and their version numbers will
    /// be reused.
    restore(file: String) -> () = raft.restore(File::open(&file).map_err(|error| io_error(&file, &error))?);

    /// Replaces all storage with another cluster's snapshot. That cluster's unseal key applies afterwards.
    restore_force(file: String) -> () = raft.restore_force(File::open(&file).map_err(|error| io_error(&file, &error))?);
}

async fn snapshot(raft: baokit_core::sys::Raft<'_, FfiHost>, file: &str) -> Result<(), Error> {
    let failure = |error| io_error(file, &error);
    let (replacement, writer) = baokit_os::Replacement::create(file.as_ref()).map_err(failure)?;
    replacement.commit(raft.snapshot(writer).await?).map_err(failure)
}

fn io_error(file: &str, error: &io::Error) -> Error {
    Error::new(Code::LocalIo).about(file.to_owned()).because(error.to_string())
}
