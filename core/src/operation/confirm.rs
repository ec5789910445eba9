//! Determines whether a change was applied when its response was lost or may be wrong.
//!
//! A write with `cas` is applied at most once, so it is safe to retry. But the retry may fail with a version mismatch
//! because the first attempt succeeded, and a lagging standby or a deposed leader also rejects a correct `cas`. So a
//! mismatch is trusted only after a strong read. If that is inconclusive, the result is [`Code::Indeterminate`].

use std::borrow::Cow;
use std::cmp::Ordering;

use serde_json::Value;

use super::change::{Created, require_existing};
use super::progress::Progress;
use super::rounds::Rounds;
use super::{Change, Operation, ReadOptions};
use crate::call::kv2::{self, Address, VersionChange, VersionState, WriteResponse, Written};
use crate::call::size::require_readable;
use crate::call::{Call, Observation};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::request_loop::CallSummary;
use crate::route::{Route, ServedBy};
use crate::rules::Rule;
use crate::secret::SecretValue;
use crate::uri::SecretUri;

/// Why the newest version is replaced, which determines how conflicts are handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The last writer wins: a conflict restarts the write.
    Write,
    /// Like `Write`, with a value that an older version of the secret may hold already.
    Copy,
    /// A conflict is an error.
    Rotate,
    /// Like `Rotate`, and the key or secret must already exist.
    RotateExisting,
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
        let at = Address::of(uri);
        let mut options = match purpose {
            // Nothing is carried over, and a stale version only costs another round.
            Purpose::Write | Purpose::Copy if uri.fragment().is_none() => ReadOptions::new(),
            Purpose::Write | Purpose::Copy | Purpose::Rotate => ReadOptions::OR_MISSING,
            Purpose::RotateExisting => ReadOptions::EXACT,
        };
        loop {
            let (mut held, run) = self.read_base(uri, options).await.map_err(explain_denied_read)?;
            if purpose == Purpose::RotateExisting {
                held = require_existing(uri, held).map_err(|error| self.with_node(&run, error))?;
            }
            let is_assumed = purpose == Purpose::Copy && run.served_by < ServedBy::Leader;
            let base = Observation { is_assumed, ..held.observation() };
            let created = Created::by(uri, &held);
            match self.write(at, &make(held)?, Some(base)).await {
                Ok(written) => {
                    return Ok(Change { old_version: base.version, new_version: written.version(), created });
                }
                Err(error) if matches!(purpose, Purpose::Write | Purpose::Copy) => {
                    rounds.retry_on_conflict(error)?;
                    // A strong read has confirmed the conflict. Another would give the other writers time to win again.
                    options.or_caught_up = true;
                }
                // The secret existed before the call, but the node that was read didn't have it yet.
                Err(error)
                    if error.code() == Code::CasConflict
                        && base.version == 0
                        && run.served_by < ServedBy::Leader
                        && options != ReadOptions::EXACT =>
                {
                    options = ReadOptions::EXACT;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes the version after `base`, or writes unconditionally if `base` is `None`. Falls back to a patch if the
    /// data has too many strings for one request.
    pub(super) async fn write(
        &self,
        at: Address<'_>,
        data: &SecretValue,
        base: Option<Observation>,
    ) -> Result<Written> {
        let call = kv2::write_call(at, data, base.map(|base| base.version))?;
        self.check_mount(at).await?;
        match (self.write_version(at, &call, data, base).await, base) {
            (Err(error), Some(base)) if base.version > 0 && error.has_reason(&Reason::TooManyStrings) => {
                self.write_as_patch(at, data, base, error).await
            }
            (result, _) => result,
        }
    }

    /// Sends a write or patch that is expected to store `data` as a new version, and confirms the outcome.
    pub(super) async fn write_version(
        &self,
        at: Address<'_>,
        call: &Call<WriteResponse>,
        data: &SecretValue,
        base: Option<Observation>,
    ) -> Result<Written> {
        require_readable(data.expose(), call.spec.path())?;
        let key = &at.key();
        let _changes = self.changes(at);
        let Some(mut base) = base else { return self.write_unguarded(at, key, call, data).await };
        let cas = base.version;
        base.created = base.created.or_else(|| self.session(|session| session.seen.created(key, cas)));
        let mut in_doubt = false;
        loop {
            let seen_revision = self.session(|session| session.seen.revision());
            let (wrote, run) = match self.send(call, Route::Leader).await {
                Err(error) => return Err(self.remove_from_kv1(at, error.indeterminate_if(in_doubt)).await),
                Ok(result) => result,
            };
            in_doubt |= run.in_doubt;
            let written = match wrote {
                WriteResponse::Version(written) => Some(written),
                WriteResponse::Mismatch(error) => {
                    self.find_written(at, data, base, self.with_node(&run, error), in_doubt).await?
                }
            };
            let Some(written) = written else {
                self.avoid_lagging_node(&run, key, in_doubt).await?;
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

    /// Sends a write without `cas`, and never retries it. If the response is lost, the write is considered applied if
    /// the leader has `data` in a version newer than any seen before.
    async fn write_unguarded(
        &self,
        at: Address<'_>,
        key: &str,
        call: &Call<WriteResponse>,
        data: &SecretValue,
    ) -> Result<Written> {
        let (before, seen_revision) = self.session(|session| session.last_seen(key));
        let written = match self.send_once(call, before.version > 0).await {
            Ok((WriteResponse::Version(written), _)) => written,
            Ok((WriteResponse::Mismatch(error), run)) => return Err(self.with_node(&run, error)),
            Err(error) if error.code() == Code::Indeterminate => match self.version_at_leader(at, None).await {
                // An older version with equal data doesn't prove that this write was applied.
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

    /// Marks a node that rejected a correct version as suspect, and waits briefly for it to catch up. Fails if there is
    /// no time left to retry.
    pub(super) async fn avoid_lagging_node(&self, run: &CallSummary, path: &str, in_doubt: bool) -> Result<()> {
        self.suspect(run);
        if self.pause().await {
            return Ok(());
        }
        let reason = "a lagging node rejected the change although the version is current";
        let error = self.with_node(run, Error::new(Code::StaleRead).about(path.to_owned()).because(reason));
        Err(error.indeterminate_if(in_doubt))
    }

    /// Returns the error for a change whose outcome is unknown.
    pub(super) fn unknown(&self, run: &CallSummary, path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
        self.with_node(run, Error::new(Code::Indeterminate).about(path.to_owned()).because(reason))
    }

    /// After a version mismatch, checks at the leader whether an earlier attempt of the write succeeded, and returns
    /// its version if so. Returns `None` if nothing was written since `base`, which means that the mismatch was
    /// spurious. Fails if another writer won or the outcome is unknown.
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
            // Without read permission, the mismatch can't be verified.
            Err(error) if is_unreadable(&error) && !in_doubt => return Err(mismatch),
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
                // A move would delete its source, although the destination has long had another value.
                if base.is_assumed && secret.version < version {
                    break 'unknown "an older version has this value, but may be an earlier copy";
                }
                return Ok(Some(Written::new(secret.version, secret.created_time.clone())));
            }
            // The version after `cas` has a different value. Compare the creation time of version `cas` to tell whether
            // the secret was recreated. That is impossible if `cas` is 0 or the version has been pruned.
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
            // Read again: a snapshot restored since the first strong read can make `cas` the newest version.
            let newest = self.version_at_leader(at, None).await.map_err(Error::into_indeterminate)?.version();
            match newest.cmp(&cas) {
                Ordering::Equal => return Ok(None),
                Ordering::Greater => return Err(mismatch.because(conflict(newest))),
                Ordering::Less => "the secret was recreated in the meantime",
            }
        };
        Err(mismatch.because(reason).into_indeterminate())
    }

    /// Records the version created by an acknowledged write. This is as authoritative as a strong read: if a higher
    /// version was seen before the write was sent, the secret has been recreated.
    fn record_written(&self, at: Address<'_>, key: &str, written: &Written, seen_revision: u64) {
        let seen = Observation::of(written.version(), written.created_time(), None);
        let lowered_from = self.session(|session| {
            if !at.is_ambiguous() {
                session.mounts.saw_kv2(at.parts().0);
            }
            session.record_write(key, &seen, None, seen_revision)
        });
        self.report_regression(key, lowered_from, seen.version);
    }

    /// Reads `version` from the leader, or the newest version if it is `None`.
    pub(super) async fn version_at_leader(&self, at: Address<'_>, version: Option<u64>) -> Result<VersionState> {
        Ok(self.read_version(at, version, ReadOptions::new().strong()).await?.0)
    }

    /// Undeletes `versions`. If the response is lost, succeeds if all of them are live and at least one was seen
    /// deleted earlier, since this client or another must then have undeleted it.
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

    /// Deletes, undeletes or destroys `versions`, or deletes the newest version if the list is empty. `created` is the
    /// hash of the creation time of the last of `versions`, if known. It detects a secret that was recreated.
    ///
    /// A lagging node acknowledges a change to a version that it doesn't have, without applying it. If the server
    /// doesn't report its index, a strong read verifies the change.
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
        let seen = self.session(|session| session.last_seen(key).0);
        let before = seen.version;
        let call = match versions {
            [] => kv2::delete_latest(at),
            _ => kv2::change_versions(at, change, versions)?,
        };
        let sent = match change {
            VersionChange::Undelete => self.send_once(&call, versions.iter().any(|it| seen.is_gone(*it))).await,
            _ => self.send(&call, Route::Leader).await,
        };
        let ((), mut run) = sent.map_err(|error| match error.code() {
            Code::ValueTooLarge => error.with_advice("name fewer versions in one call"),
            _ => error,
        })?;
        self.session(|session| session.seen.changed(key, versions, change != VersionChange::Undelete));
        if run.is_current {
            return Ok(());
        }
        loop {
            let Some(held) = trust_if_unreadable(self.find_unapplied(at, change, versions).await)? else {
                return Ok(());
            };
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
                && self.may_have_deleted_previous(at, version).await.map_err(Error::into_indeterminate)?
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
            // Retry by version number, so that a newer version is never deleted.
            let newest = [version];
            let call = kv2::change_versions(at, change, if versions.is_empty() { &newest } else { versions })?;
            run = self.send(&call, Route::Leader).await.map_err(Error::into_indeterminate)?.1;
        }
    }

    /// Returns the state of one of `versions` (or of the newest version, if the list is empty) that still needs the
    /// change, or `None` if it is fully applied. Destroyed and missing versions need no change.
    async fn find_unapplied(
        &self,
        at: Address<'_>,
        change: VersionChange,
        versions: &[u64],
    ) -> Result<Option<VersionState>> {
        let options = ReadOptions { or_caught_up: true, ..ReadOptions::new().strong() };
        let named = versions.iter().rev().copied().map(Some);
        let mut progress = Progress::new(self);
        for (done, version) in named.chain(versions.is_empty().then_some(None)).enumerate() {
            let read = self.read_version(at, version, options).await;
            let (held, _) = read.map_err(|error| progress.explain(error, &format!("{done} versions were verified")))?;
            progress.advance();
            if !change.is_done(&held) {
                return Ok(Some(held));
            }
        }
        Ok(None)
    }

    /// Returns `true` if the version before `version` has no data, so a request to delete the newest version may have
    /// deleted that one.
    async fn may_have_deleted_previous(&self, at: Address<'_>, version: u64) -> Result<bool> {
        let before = version.checked_sub(1).filter(|before| *before > 0);
        let Some(before) = before else { return Ok(false) };
        Ok(!matches!(self.version_at_leader(at, Some(before)).await?, VersionState::Data(_)))
    }
}

/// Maps the errors of the strong read that verifies an acknowledged change. If the read is denied, trusts the
/// acknowledgement and returns `None`, which means that the change was applied. Other errors become indeterminate.
pub(super) fn trust_if_unreadable<T>(unapplied: Result<Option<T>>) -> Result<Option<T>> {
    match unapplied {
        Err(error) if is_unreadable(&error) => Ok(None),
        unapplied => unapplied.map_err(Error::into_indeterminate),
    }
}

/// Returns `true` if the token may not read the secret, or only with an approval.
pub(super) fn is_unreadable(error: &Error) -> bool {
    matches!(error.code(), Code::PermissionDenied | Code::ApprovalRequired)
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

/// Returns `true` if the values are equal as OpenBao stores them, with all numbers as `float64`.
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
    fn numbers_compare_as_float64() {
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
