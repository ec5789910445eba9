//! Patches: a JSON merge patch of a secret's newest version.
//!
//! Like every write, a patch uses check-and-set, so the newest version is read first. If the token may not patch or a
//! proxy rejects the method, the client writes the merged data as [a key write](super::write) does.

use std::fmt::Display;

use super::cas::{CasState, CasWriteResult, OnConflict, conflict_error, is_read_denied};
use super::conflict_retry::Rounds;
use super::guarantee::Guarantee;
use super::merge::{apply_patch, patch_between};
use super::read::{Read, ReadResult, require_data};
use super::write::{PatchOrPostResult, is_nothing_to_patch};
use super::{Change, Operation, WriteOptions};
use crate::call::Observation;
use crate::call::kv2::{self, ReadResponse, SecretLocation, VersionState, Written};
use crate::config::Origin;
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::route::ServedBy;
use crate::secret::{Secret, SecretValue};

/// The state of one `patch` call, kept across retries.
struct Patch<'a, H> {
    operation: &'a Operation<'a, H>,
    at: SecretLocation<'a>,
    changes: &'a SecretValue,
    /// The version that the caller requires to be the newest.
    cas: Option<u64>,
    /// Whether `changes` may look like a printed secret.
    is_verbatim: bool,
    name: &'a (dyn Display + Sync),
    /// Whether to send a `PATCH` even if the mount has recently rejected one.
    forces_patch: bool,
    rounds: Rounds,
}

impl<H: Host> Patch<'_, H> {
    async fn run(&mut self) -> Result<Written> {
        let Self { operation, at, changes, cas, .. } = *self;
        let mut guarantee = Guarantee::Version;
        let mut confirmed = None;
        loop {
            let result = match confirmed.take() {
                Some(confirmed) => Ok(confirmed),
                None => operation.read(&Read::for_base(at, None, guarantee)).await,
            };
            let ReadResult { response, summary } = match result {
                // The token may be allowed to patch but not to read, which rules out a local merge.
                Err(error) if is_read_denied(&error) => {
                    self.reject_added_mask(None)?;
                    let call = kv2::patch_call(at, changes, cas)?;
                    let cas = cas.map(|version| CasState::new(Observation { version, ..Observation::default() }));
                    return operation.write_version(at, &call, changes, cas).await;
                }
                result => result?,
            };
            let version = response.observation().version;
            if let Some(cas) = cas.filter(|cas| *cas != version) {
                if summary.served_by == ServedBy::ConfirmedLeader {
                    let error = conflict_error(self.name.to_string(), version, cas);
                    return Err(operation.annotate_error(&summary, error));
                }
                guarantee = Guarantee::Strong;
                continue;
            }
            let held = response.version_state();
            let secret =
                require_data(held, at, self.name, None).map_err(|error| operation.annotate_error(&summary, error))?;
            self.reject_added_mask(Some(&secret))?;
            let merged = SecretValue::from(apply_patch(secret.expose(), changes.expose()));
            let now = operation.now();
            let is_rejected =
                operation.with_session(|it| it.mounts.patches.is_allowed(at.parts().0, now)) == Some(false);
            let skips_patch = is_rejected && !self.forces_patch;
            // OpenBao can only patch an object, and the stored data may be `null`.
            let patch = (!skips_patch && secret.expose().is_object()).then_some(changes);
            let base = ReadResult { response: ReadResponse::Version(VersionState::Data(secret)), summary };
            let read = Read::for_base(at, None, Guarantee::Keys);
            let state = match cas {
                Some(_) => CasState::new(base.response.observation()),
                None => CasState::from_read(base.response.observation(), &summary, OnConflict::StartOver),
            };
            match operation.patch_or_post(&read, base, patch, &merged, state).await {
                Ok(PatchOrPostResult::Written(written)) => return Ok(written),
                Ok(PatchOrPostResult::Outdated(current)) => confirmed = Some(current),
                Ok(PatchOrPostResult::DeletedInDoubt(ReadResult { summary, .. })) => {
                    return Err(operation.unknown_outcome_error(
                        &summary,
                        &at.key(),
                        "the version was deleted, and may be undeleted",
                    ));
                }
                // The PATCH found no data, although the read did. Either the node is lagging or the secret was just
                // deleted. A strong read will show which.
                Err(error) if is_nothing_to_patch(&error) => {
                    guarantee = Guarantee::Strong;
                    operation.mark_suspect_from_error(&error);
                    let may_retry = self.rounds.try_start_next() && operation.wait_to_retry().await;
                    if !may_retry {
                        return Err(nothing_to_patch_error(at, &error));
                    }
                }
                // The POST was denied. PATCH was skipped because the mount had rejected one, but possibly for another
                // secret. This secret's policy may allow only PATCH, so try it.
                Err(error) if skips_patch && error.code() == Code::PermissionDenied => self.forces_patch = true,
                Err(error) if cas.is_none() => self.rounds.retry_on_conflict(operation, error).await?,
                Err(error) => return Err(error),
            }
        }
    }

    fn reject_added_mask(&self, old: Option<&Secret>) -> Result<()> {
        if self.is_verbatim {
            return Ok(());
        }
        self.operation.client.reject_added_mask(self.name, None, old, self.changes)
    }
}

impl<H: Host> Operation<'_, H> {
    /// Merges `changes` into the newest version, which must equal `cas` if that is given.
    pub(super) async fn patch(
        &self,
        at: SecretLocation<'_>,
        changes: &SecretValue,
        WriteOptions { cas, is_verbatim }: WriteOptions,
        name: &(dyn Display + Sync),
    ) -> Result<Change> {
        let rounds = Rounds::new(self.now());
        let mut patch = Patch { operation: self, at, changes, cas, is_verbatim, name, forces_patch: false, rounds };
        let new_version = patch.run().await.map_err(|error| patch.rounds.final_error(error))?.version();
        Ok(Change { old_version: new_version.saturating_sub(1), new_version, created: None })
    }

    /// Marks the node that `error` came from as possibly stale, so that later requests avoid it.
    fn mark_suspect_from_error(&self, error: &Error) {
        let Some(Ok(origin)) = error.node().map(Origin::parse) else { return };
        self.with_session(|session| {
            if let Some(node) = session.nodes.find(&origin) {
                session.nodes.mark_suspect(node);
            }
        });
    }

    /// Writes `data` as a patch, after a plain write was refused for exceeding OpenBao's limit of 1000 strings per
    /// request. A patch contains only the changes, so it may fit. Fails with `refusal`, the plain write's error, if a
    /// patch is impossible.
    pub(super) async fn write_as_patch(
        &self,
        at: SecretLocation<'_>,
        data: &SecretValue,
        mut cas: CasState,
        refusal: Error,
    ) -> Result<Written> {
        let version = Some(cas.base.version);
        let VersionState::Data(secret) = self.read_version(at, version, Guarantee::Configured).await?.0 else {
            return Err(refusal);
        };
        let Some(changes) = patch_between(secret.expose(), data.expose()) else { return Err(refusal) };
        match self.write_with_cas(at, &kv2::patch_call(at, &changes, version)?, data, &mut cas).await? {
            CasWriteResult::Written(written) => Ok(written),
            CasWriteResult::PatchRejected(error) if cas.in_doubt || is_nothing_to_patch(&error) => {
                Err(error.indeterminate_if(cas.in_doubt))
            }
            CasWriteResult::PatchRejected(_) => {
                let advice = format!(
                    "to change single keys of this secret, the token needs the capability patch on {}",
                    at.data_path()
                );
                Err(refusal.because(format!("{}; {advice}", Reason::TooManyStrings.as_str())))
            }
        }
    }
}

/// Returns the error for a secret that reads keep finding, although each `PATCH` fails with the 404 in `not_found`.
fn nothing_to_patch_error(at: SecretLocation<'_>, not_found: &Error) -> Error {
    let error = Error::new(Code::StaleRead)
        .about(at.key())
        .because("the PATCH found nothing to change, although the secret was just read")
        .with_advice("retry if a node is lagging, or check that your proxy passes PATCH requests");
    match not_found.node() {
        Some(node) => error.at(node, not_found.tries()),
        None => error,
    }
}
