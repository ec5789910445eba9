//! Writes one key or a whole secret: `write`, `rotate`, and a copy with `overwrite`.
//!
//! ```text
//!   ┌─► read the newest version at the leader
//!   │     ├─ the secret has other keys ─► strong read ─┐
//!   │     ▼                                            │
//!   │   POST the new data, with `cas` ◄────────────────┘
//!   │     ├─ stored ─► done
//!   └─────┴─ another writer came first (a rotation fails instead)
//! ```
//!
//! [`super::guarantee`] explains the strong read, and [`super::cas`] what happens if a response is lost.

use super::change::{Created, require_existing};
use super::guarantee::Guarantee;
use super::read::Read;
use super::rounds::Rounds;
use super::{Change, Operation};
use crate::call::Observation;
use crate::call::kv2::{Address, VersionState};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::route::ServedBy;
use crate::secret::SecretValue;
use crate::uri::SecretUri;

/// Why the newest version is replaced, which determines how conflicts are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The last writer wins: a conflict restarts the write.
    Write,
    /// Like `Write`, with a value that an older version of the secret may hold already.
    Copy,
    /// A conflict is an error.
    Rotate,
    /// Like `Rotate`, and the key or secret must already exist.
    RotateExisting,
}

impl Purpose {
    const fn is_rotation(self) -> bool {
        matches!(self, Self::Rotate | Self::RotateExisting)
    }

    /// Returns what the first read must prove, for a change of one key or of the whole secret.
    pub(super) const fn guarantee(self, is_key: bool) -> Guarantee {
        match (self, is_key) {
            // Nothing is written back, and a stale version only costs another round.
            (Self::Write | Self::Copy, false) => Guarantee::Configured,
            (Self::Rotate, false) => Guarantee::VersionOrMissing,
            (Self::RotateExisting, false) => Guarantee::Version,
            (Self::Write | Self::Copy | Self::Rotate, true) => Guarantee::KeysOrMissing,
            (Self::RotateExisting, true) => Guarantee::Keys,
        }
    }
}

impl<H: Host> Operation<'_, H> {
    /// Read-modify-write: passes the newest version to `make`, and writes the result as the next version.
    pub(super) async fn replace_newest(
        &self,
        uri: &SecretUri,
        purpose: Purpose,
        make: impl Fn(VersionState) -> Result<SecretValue>,
    ) -> Result<Change> {
        let mut rounds = Rounds::default();
        self.replace_in_rounds(uri, purpose, make, &mut rounds).await.map_err(|error| rounds.fail(error))
    }

    async fn replace_in_rounds(
        &self,
        uri: &SecretUri,
        purpose: Purpose,
        make: impl Fn(VersionState) -> Result<SecretValue>,
        rounds: &mut Rounds,
    ) -> Result<Change> {
        let (at, key) = (Address::of(uri), uri.fragment());
        let mut read = Read::of_base(at, key.as_deref(), purpose.guarantee(key.is_some()));
        loop {
            let (response, run) = self.read(&read).await.map_err(explain_denied_read)?;
            let mut held = response.version_state();
            if purpose == Purpose::RotateExisting {
                held = require_existing(uri, held).map_err(|error| self.with_node(&run, error))?;
            }
            let is_assumed = purpose == Purpose::Copy && run.served_by < ServedBy::Leader;
            let base = Observation { is_assumed, ..held.observation() };
            let created = Created::by(uri, &held);
            let error = match self.write(at, &make(held)?, Some(base)).await {
                Ok(written) => {
                    return Ok(Change { old_version: base.version, new_version: written.version(), created });
                }
                Err(error) => error,
            };
            if !purpose.is_rotation() {
                rounds.retry_on_conflict(error)?;
                if key.is_some() {
                    read.guarantee = Guarantee::KeysAfterConflict;
                }
                continue;
            }
            // The secret existed before the call, but the node that was read didn't have it yet.
            let was_missed = error.code() == Code::CasConflict && base.version == 0 && run.served_by < ServedBy::Leader;
            let at_leader = Purpose::RotateExisting.guarantee(key.is_some());
            if !was_missed || read.guarantee == at_leader {
                return Err(error);
            }
            read.guarantee = at_leader;
        }
    }
}

/// Explains the error if the read before a write was denied or deferred.
fn explain_denied_read(error: Error) -> Error {
    match error.code() {
        Code::PermissionDenied => error
            .because("the token's policies lack the capability read, and the newest version is read before a write"),
        Code::ApprovalRequired => error.with_advice(
            "this is the read before the write, so an approval wouldn't write anything: exempt read from the control group",
        ),
        _ => error,
    }
}
