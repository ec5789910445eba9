//! Whether a change was carried out, if its answer was lost or may be wrong.
//!
//! A write that names the version it follows (`cas`) may be sent again, since it is carried out once at most. The second
//! try may be rejected as a version mismatch because the first one succeeded, and a lagging standby or a deposed leader
//! rejects a right `cas` too. So a mismatch is believed only after a leader read. If that proves nothing, the outcome is
//! [`Code::Indeterminate`].

use std::borrow::Cow;
use std::cmp::Ordering;

use serde_json::Value;

use super::change::{Created, require_there};
use super::{Change, Operation, ReadOptions};
use crate::call::kv2::{self, Address, VersionChange, VersionState, WriteAnswer, Written};
use crate::call::size::require_readable;
use crate::call::{Call, Observation};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::request_loop::CallSummary;
use crate::rules::Rule;
use crate::secret::SecretValue;
use crate::uri::SecretUri;

/// How often a write starts over because another writer came first.
pub(super) const WRITE_ROUNDS: u32 = 8;

/// What the newest version is replaced for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The last writer wins: where another one comes first, it starts over.
    Write,
    /// Another writer is a conflict.
    Rotate,
    /// The same, and nothing may be created.
    RotateExisting,
}

impl<H: Host> Operation<'_, H> {
    /// Reads the newest version of a secret, makes new data of it, and writes that as the version that follows.
    pub(super) async fn replace_newest(
        &self,
        uri: &SecretUri,
        purpose: Purpose,
        make: impl Fn(VersionState) -> Result<SecretValue>,
    ) -> Result<Change> {
        let at = Address::of(uri);
        let mut round = 1;
        loop {
            let (mut held, run) = self.read_version(at, None, ReadOptions::new()).await.map_err(needs_read)?;
            if purpose == Purpose::RotateExisting {
                held = require_there(uri, held).map_err(|error| self.with_node(&run, error))?;
            }
            let (base, created) = (held.observation(), Created::by(uri, &held));
            match self.write(at, &make(held)?, Some(base)).await {
                Ok(written) => {
                    return Ok(Change { old_version: base.version, new_version: written.version(), created });
                }
                Err(error) if purpose == Purpose::Write => start_over(error, &mut round)?,
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes the version that follows `base`; without a base the next one, whatever is there.
    pub(super) async fn write(
        &self,
        at: Address<'_>,
        data: &SecretValue,
        base: Option<Observation>,
    ) -> Result<Written> {
        let call = kv2::write_call(at, data, base.map(|base| base.version))?;
        self.check_mount(at).await?;
        match (self.make_version(at, &call, data, base).await, base) {
            (Err(error), Some(base)) if base.version > 0 && error.has_reason(&Reason::TooManyStrings) => {
                self.write_as_patch(at, data, base, error).await
            }
            (result, _) => result,
        }
    }

    /// Sends a write or patch that makes a version with this data, and finds out whether it did.
    pub(super) async fn make_version(
        &self,
        at: Address<'_>,
        call: &Call<WriteAnswer>,
        data: &SecretValue,
        base: Option<Observation>,
    ) -> Result<Written> {
        require_readable(data.expose(), call.spec.path())?;
        let key = &at.key();
        let _changes = self.changes(at);
        let Some(mut base) = base else { return self.make_unguarded(at, key, call, data).await };
        let cas = base.version;
        base.created = base.created.or_else(|| self.session(|session| session.seen.created(key, cas)));
        let mut in_doubt = false;
        loop {
            let seen_revision = self.session(|session| session.seen.revision());
            let (wrote, run) = match self.send_guarded(call, &mut in_doubt).await {
                Err(error) => return Err(self.remove_from_kv1(at, error).await),
                Ok(answered) => answered,
            };
            let written = match wrote {
                WriteAnswer::Version(written) => Some(written),
                WriteAnswer::Mismatch(error) => {
                    self.find_written(at, data, base, self.with_node(&run, error), in_doubt).await?
                }
            };
            let Some(written) = written else {
                self.leave_lagging_node(&run, key, in_doubt).await?;
                continue;
            };
            let version = written.version();
            if Some(version) != cas.checked_add(1) {
                let reason = format!("the server reported version {version} for a write after version {cas}");
                return Err(self.unknown(&run, key, reason));
            }
            self.record_written(at, key, &written, seen_revision);
            return Ok(written);
        }
    }

    /// Sends a write without `cas`, once. If its answer is lost, it counts as carried out where the data is in a version
    /// newer than all that were seen before.
    async fn make_unguarded(
        &self,
        at: Address<'_>,
        key: &str,
        call: &Call<WriteAnswer>,
        data: &SecretValue,
    ) -> Result<Written> {
        let (before, seen_revision) = self.session(|session| session.last_seen(key));
        let written = match self.send(call).await {
            Ok((WriteAnswer::Version(written), _)) => written,
            Ok((WriteAnswer::Mismatch(error), run)) => return Err(self.with_node(&run, error)),
            Err(error) if error.code() == Code::Indeterminate => match self.version_at_leader(at, None).await {
                // An equal version that was there before is not its work.
                Ok(VersionState::Data(secret))
                    if before.version > 0
                        && secret.version > before.version
                        && is_stored_as(data.expose(), secret.value.expose()) =>
                {
                    Written::new(secret.version, secret.created_time.clone())
                }
                _ => return Err(error),
            },
            Err(error) => return Err(self.remove_from_kv1(at, error).await),
        };
        self.record_written(at, key, &written, seen_revision);
        Ok(written)
    }

    /// Sends a change that names the version it follows. `in_doubt` tells whether a try of it may have been carried out
    /// without an answer, before and after this one.
    pub(super) async fn send_guarded<T>(&self, call: &Call<T>, in_doubt: &mut bool) -> Result<(T, CallSummary)> {
        let (answer, run) = self.send_to(call.spec.clone(), self.node, self.deadline, *in_doubt).await?;
        *in_doubt = run.in_doubt;
        self.name_node_on_error(call.parse(answer), run)
    }

    /// Avoids a node that rejected a right version as a mismatch, and gives it a moment to catch up. It is an error where
    /// no time is left for another try.
    pub(super) async fn leave_lagging_node(&self, run: &CallSummary, path: &str, in_doubt: bool) -> Result<()> {
        self.suspect(run);
        if self.pause().await {
            return Ok(());
        }
        let reason = "a lagging node rejected the change although the version is current";
        let error = self.with_node(run, Error::new(Code::StaleRead).about(path.to_owned()).because(reason));
        Err(if in_doubt { error.into_indeterminate() } else { error })
    }

    /// The error of a change whose outcome can't be known.
    pub(super) fn unknown(&self, run: &CallSummary, path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
        self.with_node(run, Error::new(Code::Indeterminate).about(path.to_owned()).because(reason))
    }

    /// Asks the leader whether a write that a node rejected as a mismatch has made its version all the same, by an earlier
    /// try. None if nobody has written since `base`: the node was wrong.
    async fn find_written(
        &self,
        at: Address<'_>,
        data: &SecretValue,
        base: Observation,
        mismatch: Error,
        in_doubt: bool,
    ) -> Result<Option<Written>> {
        let rules = self.session(|session| session.rules);
        if !rules.is_active(Rule::MismatchIsConfirmed) || (in_doubt && !rules.is_active(Rule::MismatchIsResolved)) {
            return Err(mismatch);
        }
        let cas = base.version;
        let newest = match self.version_at_leader(at, None).await {
            // Who may write and not read has to take the server's word.
            Err(error) if error.code() == Code::PermissionDenied && !in_doubt => return Err(mismatch),
            Err(error) if in_doubt => return Err(error.into_indeterminate()),
            newest => newest?,
        };
        let conflict = |newest| format!("the newest version is {newest}, not {cas}");
        let version = newest.version();
        if version == cas {
            return Ok(None);
        }
        if !in_doubt {
            return Err(mismatch.because(conflict(version)));
        }
        let reason = 'unknown: {
            let follower = match version.checked_sub(cas) {
                Some(1) => newest,
                Some(_) => self.version_at_leader(at, cas.checked_add(1)).await.map_err(Error::into_indeterminate)?,
                None => break 'unknown "the secret was recreated in the meantime",
            };
            let VersionState::Data(secret) = follower else {
                break 'unknown "the version that it may have written is deleted, destroyed or pruned";
            };
            if is_stored_as(data.expose(), secret.value.expose()) {
                return Ok(Some(Written::new(secret.version, secret.created_time.clone())));
            }
            // Another value follows `cas`. The time of version `cas` tells whether this is still the same secret. A new
            // secret has no such version, and an old version may be pruned.
            let mut created = None;
            if base.created.is_some() {
                let held = self.version_at_leader(at, Some(cas)).await.map_err(Error::into_indeterminate)?;
                created = held.observation().created;
            }
            if created.is_none() {
                return Err(mismatch.into_indeterminate().with_reason(Reason::OtherValueStored));
            }
            if created != base.created {
                break 'unknown "the secret was recreated in the meantime";
            }
            // If a snapshot was restored since the first leader read, the same `cas` is the newest again.
            let newest = self.version_at_leader(at, None).await.map_err(Error::into_indeterminate)?.version();
            match newest.cmp(&cas) {
                Ordering::Equal => return Ok(None),
                Ordering::Greater => return Err(mismatch.because(conflict(newest))),
                Ordering::Less => "the secret was recreated in the meantime",
            }
        };
        Err(mismatch.because(reason).into_indeterminate())
    }

    /// Records the version that an acknowledged write has made. It counts as much as a leader read: if a higher version was
    /// seen before the write was sent, the secret was made anew since.
    fn record_written(&self, at: Address<'_>, key: &str, written: &Written, seen_revision: u64) {
        let seen = Observation::of(written.version(), written.created_time(), None);
        let fell = self.session(|session| {
            if !at.is_ambiguous() {
                session.mounts.saw_kv2(at.parts().0);
            }
            session.record_write(key, &seen, None, seen_revision)
        });
        self.report_regression(key, fell, seen.version);
    }

    /// Reads a version as the leader has it, the newest where none is named.
    pub(super) async fn version_at_leader(&self, at: Address<'_>, version: Option<u64>) -> Result<VersionState> {
        Ok(self.read_version(at, version, ReadOptions::new().strong()).await?.0)
    }

    /// Undeletes these versions. A lost answer counts as a success if all are there, and one that was seen deleted is
    /// among them: it was undeleted, by this client or by another.
    pub(super) async fn undelete(&self, at: Address<'_>, versions: &[u64]) -> Result<()> {
        let before = self.session(|session| session.last_seen(&at.key()).0);
        match self.change_versions(at, VersionChange::Undelete, versions, None).await {
            Err(error)
                if error.code() == Code::Indeterminate && versions.iter().any(|version| before.is_gone(*version)) =>
            {
                for version in versions {
                    if !matches!(self.version_at_leader(at, Some(*version)).await, Ok(VersionState::Data(_))) {
                        return Err(error);
                    }
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Deletes, undeletes or destroys these versions, or deletes the newest where none is named. `created` is the hash
    /// of the time at which the last of them was written, if that is known: another time means a recreated secret.
    ///
    /// A lagging node acknowledges the change of a version that it does not know, and does nothing. Where the servers
    /// don't say how far they are, a leader read shows whether it was done.
    pub(super) async fn change_versions(
        &self,
        at: Address<'_>,
        change: VersionChange,
        versions: &[u64],
        created: Option<u64>,
    ) -> Result<()> {
        self.check_mount(at).await?;
        let key = &at.key();
        let _changes = self.changes(at);
        let before = self.session(|session| session.last_seen(key).0.version);
        let call = match versions {
            [] => kv2::delete_latest(at),
            _ => kv2::change_versions(at, change, versions)?,
        };
        let ((), mut run) = self.send(&call).await?;
        self.session(|session| session.seen.changed(key, versions, change != VersionChange::Undelete));
        if run.is_current {
            return Ok(());
        }
        loop {
            let Some(held) = trust_if_unreadable(self.find_undone(at, change, versions).await)? else { return Ok(()) };
            let version = held.version();
            if created.is_some() {
                let newest = match versions.last() {
                    Some(newest) if *newest != version => {
                        self.version_at_leader(at, Some(*newest)).await.map_err(Error::into_indeterminate)?
                    }
                    _ => held,
                };
                if newest.observation().created != created {
                    return Err(self.unknown(&run, key, "the secret was recreated in the meantime"));
                }
            }
            if versions.is_empty()
                && version != before
                && self.may_be_done(at, version).await.map_err(Error::into_indeterminate)?
            {
                return Err(self.unknown(
                    &run,
                    key,
                    format!(
                        "version {version} exists, and may have been written \
                     since"
                    ),
                ));
            }
            self.suspect(&run);
            if !self.pause().await {
                return Err(self.unknown(&run, key, "a lagging node reported success, but nothing was changed"));
            }
            // By its number, so that nothing newer is deleted.
            let newest = [version];
            let call = kv2::change_versions(at, change, if versions.is_empty() { &newest } else { versions })?;
            run = self.send(&call).await.map_err(Error::into_indeterminate)?.1;
        }
    }

    /// One of these versions, or the newest where none is named, that the change has still to be made to. What is destroyed
    /// or not there counts as done.
    async fn find_undone(
        &self,
        at: Address<'_>,
        change: VersionChange,
        versions: &[u64],
    ) -> Result<Option<VersionState>> {
        let options = ReadOptions { or_caught_up: true, ..ReadOptions::new().strong() };
        let named = versions.iter().rev().copied().map(Some);
        for version in named.chain(versions.is_empty().then_some(None)) {
            let (held, _) = self.read_version(at, version, options).await?;
            if !change.is_done(&held) {
                return Ok(Some(held));
            }
        }
        Ok(None)
    }

    /// Whether a deletion of the newest version, which is this one now, may have hit the one before it.
    async fn may_be_done(&self, at: Address<'_>, version: u64) -> Result<bool> {
        let before = version.checked_sub(1).filter(|before| *before > 0);
        let Some(before) = before else { return Ok(false) };
        Ok(!matches!(self.version_at_leader(at, Some(before)).await?, VersionState::Data(_)))
    }
}

/// What a leader read shows of a change that was acknowledged; none if it was made. Who may change a secret and not read it
/// has to take the server's word.
pub(super) fn trust_if_unreadable<T>(undone: Result<Option<T>>) -> Result<Option<T>> {
    match undone {
        Err(error) if error.code() == Code::PermissionDenied => Ok(None),
        undone => undone.map_err(Error::into_indeterminate),
    }
}

/// Begins another round because another writer came first. Every other error ends the operation, and so does the last
/// round.
pub(super) fn start_over(error: Error, round: &mut u32) -> Result<()> {
    if error.code() != Code::CasConflict && !error.has_reason(&Reason::OtherValueStored) {
        return Err(error);
    }
    if *round == WRITE_ROUNDS {
        let node = error.node().map(str::to_owned);
        let error = error.because(format!("other writers came first {WRITE_ROUNDS} times in a row"));
        return Err(match node {
            Some(node) => error.at(node, WRITE_ROUNDS),
            None => error,
        });
    }
    *round += 1;
    Ok(())
}

/// Names the capability that a change lacks if the read before it is refused.
fn needs_read(error: Error) -> Error {
    match error.code() {
        Code::PermissionDenied => error
            .because("the token's policies lack the capability read, and the newest version is read before a write"),
        _ => error,
    }
}

/// Whether OpenBao stores both values alike: its numbers are `float64`.
pub(super) fn is_stored_as(written: &Value, stored: &Value) -> bool {
    match (written, stored) {
        (Value::Number(written), Value::Number(stored)) => written.as_f64() == stored.as_f64(),
        (Value::Array(written), Value::Array(stored)) => {
            written.len() == stored.len()
                && written.iter().zip(stored).all(|(written, stored)| is_stored_as(written, stored))
        }
        (Value::Object(written), Value::Object(stored)) => {
            written.len() == stored.len()
                && written.iter().all(|(key, value)| stored.get(key).is_some_and(|stored| is_stored_as(value, stored)))
        }
        _ => written == stored,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_are_compared_as_openbao_stores_them() {
        let same = [(json!(1), json!(1.0)), (json!({"a": [1, "x"]}), json!({"a": [1.0, "x"]}))];
        assert!(same.iter().all(|(written, stored)| is_stored_as(written, stored)));
        assert!(is_stored_as(&json!(9_007_199_254_740_993_u64), &json!(9_007_199_254_740_992_u64)));
        let different = [
            (json!(1), json!("1")),
            (json!({"a": 1}), json!({"a": 1, "b": 2})),
            (json!({"a": 1, "b": 2}), json!({"a": 1})),
            (json!([1, 2]), json!([2, 1])),
            (json!(null), json!({})),
        ];
        assert!(!different.iter().any(|(written, stored)| is_stored_as(written, stored)));
    }
}
