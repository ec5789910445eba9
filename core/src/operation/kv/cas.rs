//! Sends a write with check-and-set, and determines whether it was applied if its response was lost or may be wrong.
//!
//! A write with `cas` is applied at most once, so it is safe to retry. But a version mismatch doesn't prove that
//! another writer won: the first attempt may have succeeded, or a lagging standby or deposed leader may have rejected a
//! correct `cas`. So a mismatch is checked with a strong read, which no stale node can serve. If that read is
//! inconclusive, the result is [`Code::Indeterminate`].
//!
//! A strong read writes to storage, which is expensive if many writers conflict. So a plain read that shows a newer
//! version is enough if no attempt is in doubt and the change [starts over](OnConflict::StartOver).
//!
//! A browser [resends](Host::resends_requests) a request without reporting that its response was lost. There, any
//! mismatch may be caused by the write itself, and [`CasSource`] decides whether the stored value counts as proof.

use std::borrow::Cow;

use serde_json::Value;

use super::Operation;
use super::guarantee::Guarantee;
use super::read::Read;
use crate::call::kv2::{self, SecretLocation, VersionState, WriteResponse, Written};
use crate::call::size::check_response_size;
use crate::call::{Call, Observation};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::request_loop::CallSummary;
use crate::route::{Route, ServedBy};
use crate::rules::Rule;
use crate::secret::SecretValue;

const RECREATED_REASON: &str = "the secret was recreated in the meantime";

/// The check-and-set state of one write. `base` is the version that the write replaces. Several requests may carry its
/// number as `cas`, and at most one of them can succeed.
#[derive(Clone, Copy, Debug)]
pub(super) struct CasState {
    pub base: Observation,
    /// Whether a request with this `cas` got no response. It may have been applied, or may still be.
    pub in_doubt: bool,
    pub on_conflict: OnConflict,
    pub source: CasSource,
}

impl CasState {
    pub const fn new(base: Observation) -> Self {
        Self { base, in_doubt: false, on_conflict: OnConflict::Fail, source: CasSource::Caller }
    }

    /// Creates the state of a write that replaces whichever version the read of `summary` has found.
    pub fn from_read(base: Observation, summary: &CallSummary, on_conflict: OnConflict) -> Self {
        let source = if summary.served_by >= ServedBy::Leader { CasSource::Leader } else { CasSource::AnyNode };
        Self { base, in_doubt: false, on_conflict, source }
    }

    /// Returns `true` if the secret's `newest` version is consistent with this write having stored `data`.
    fn may_have_written(&self, data: &SecretValue, newest: &VersionState) -> bool {
        match newest.version().saturating_sub(self.base.version) {
            0 => false,
            1 => written_if_equal(data, newest).is_some(),
            _ => self.source == CasSource::Leader,
        }
    }
}

/// Where a write's `cas` came from. If the host may have resent the write, this decides whether finding its value in
/// the next version is a success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CasSource {
    /// The caller requires this version, and must see every conflict. Of two callers that take a lock by writing the
    /// same value, only one may succeed.
    Caller,
    /// The leader reported the version, so the next one counts even if another writer has replaced it since.
    Leader,
    /// A lagging standby may have reported the version. The next one may have been replaced before this call began, so
    /// it counts only if it is still the newest.
    AnyNode,
}

/// What a change does if another writer came first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnConflict {
    /// It reports the conflict, which must therefore be certain. Even a higher version is no proof: a stale node may
    /// have it from before the secret was recreated.
    Fail,
    /// It reads the secret again and retries, so a false conflict only costs a round.
    StartOver,
}

/// The result of a write or patch with `cas`.
pub(super) enum CasWriteResult {
    Written(Written),
    /// The `PATCH` was rejected or lost, but a `POST` may succeed.
    PatchRejected(Error),
}

impl<H: Host> Operation<'_, H> {
    /// Writes the version that follows `cas`, or writes unconditionally without one. Falls back to a patch if the data
    /// has too many strings for one request.
    pub(super) async fn write(
        &self,
        at: SecretLocation<'_>,
        data: &SecretValue,
        cas: Option<CasState>,
    ) -> Result<Written> {
        // If an earlier request may have been applied, no later error may claim that nothing was changed.
        let mark_if_in_doubt = |error: Error| error.indeterminate_if(cas.is_some_and(|cas| cas.in_doubt));
        let call = kv2::write_call(at, data, cas.map(|cas| cas.base.version)).map_err(mark_if_in_doubt)?;
        self.check_mount(at).await.map_err(mark_if_in_doubt)?;
        match (self.write_version(at, &call, data, cas).await, cas) {
            (Err(error), Some(cas)) if cas.base.version > 0 && error.has_reason(&Reason::TooManyStrings) => {
                self.write_as_patch(at, data, cas, error).await
            }
            (result, _) => result,
        }
    }

    /// Sends a write or patch that is expected to store `data` as a new version, and confirms the outcome.
    pub(super) async fn write_version(
        &self,
        at: SecretLocation<'_>,
        call: &Call<WriteResponse>,
        data: &SecretValue,
        cas: Option<CasState>,
    ) -> Result<Written> {
        let Some(mut cas) = cas else { return self.write_without_cas(at, call, data).await };
        match self.write_with_cas(at, call, data, &mut cas).await? {
            CasWriteResult::Written(written) => Ok(written),
            CasWriteResult::PatchRejected(error) => Err(error.indeterminate_if(cas.in_doubt)),
        }
    }

    /// Sends a request with `cas` until its outcome is known. Sets `cas.in_doubt` if an attempt gets no response.
    pub(super) async fn write_with_cas(
        &self,
        at: SecretLocation<'_>,
        call: &Call<WriteResponse>,
        data: &SecretValue,
        cas: &mut CasState,
    ) -> Result<CasWriteResult> {
        check_response_size(data.expose(), call.spec.path())?;
        let key = &at.key();
        let _invalidation = self.invalidate_on_drop(at);
        let previous = cas.base.version;
        // Look up when the base version (the one being replaced) was created. If the response is lost, comparing that
        // time with the server's shows whether the secret was deleted and recreated in the meantime.
        cas.base.created =
            cas.base.created.or_else(|| self.with_session(|session| session.seen.creation_time_hash(key, previous)));
        loop {
            let seen_revision = self.with_session(|session| session.seen.revision());
            let (response, summary) = match self.send(call, Route::Leader).await {
                Ok(result) => result,
                // A proxy may drop the connection of every PATCH, and browsers aren't allowed to send one. So report a
                // PATCH without a response as rejected, and let the caller fall back to a POST.
                Err(error) if call.spec.has_fallback && error.code() == Code::Indeterminate => {
                    cas.in_doubt = true;
                    return Ok(CasWriteResult::PatchRejected(error));
                }
                Err(error) => return Err(self.clean_up_kv1_write(at, error.indeterminate_if(cas.in_doubt)).await),
            };
            cas.in_doubt |= summary.in_doubt;
            let written = match response {
                WriteResponse::Version(written) => Some(written),
                WriteResponse::Mismatch(error) => {
                    self.resolve_mismatch(at, data, *cas, self.annotate_error(&summary, error)).await?
                }
                WriteResponse::PatchRejected(error) => {
                    return Ok(CasWriteResult::PatchRejected(self.annotate_error(&summary, error)));
                }
            };
            let Some(written) = written else {
                // The leader's newest version still equals `cas`, so the mismatch came from a stale node.
                self.avoid_lagging_node(&summary, key, cas.in_doubt).await?;
                continue;
            };
            let version = written.version();
            if Some(version) != previous.checked_add(1) {
                let reason = format!("the server reported version {version} for a write after version {previous}");
                return Err(self.unknown_outcome_error(&summary, key, reason));
            }
            self.record_written(at, key, &written, seen_revision);
            return Ok(CasWriteResult::Written(written));
        }
    }

    /// Sends a write without `cas`, and never retries it. If the response is lost, the write is considered applied if
    /// the leader has `data` in a version newer than any seen before.
    async fn write_without_cas(
        &self,
        at: SecretLocation<'_>,
        call: &Call<WriteResponse>,
        data: &SecretValue,
    ) -> Result<Written> {
        check_response_size(data.expose(), call.spec.path())?;
        let key = &at.key();
        let _invalidation = self.invalidate_on_drop(at);
        let (before, seen_revision) = self.with_session(|session| session.last_seen(key));
        // A read can confirm a lost write only if there is an earlier version to compare with.
        let is_checkable = before.version > 0;
        let written = match self.send_once(call, is_checkable).await {
            Ok((WriteResponse::Version(written), _)) => written,
            Ok((WriteResponse::Mismatch(error) | WriteResponse::PatchRejected(error), summary)) => {
                return Err(self.annotate_error(&summary, error));
            }
            Err(error) if error.code() == Code::Indeterminate => match self.read_version_strong(at, None).await {
                // An older version with equal data doesn't prove that this write was applied.
                Ok(VersionState::Data(secret))
                    if is_checkable
                        && secret.version > before.version
                        && eq_as_stored(data.expose(), secret.value.expose()) =>
                {
                    Written::new(secret.version, secret.created_time.clone())
                }
                _ => return Err(error),
            },
            Err(error) => return Err(self.clean_up_kv1_write(at, error).await),
        };
        self.record_written(at, key, &written, seen_revision);
        Ok(written)
    }

    /// Handles a node that rejected a correct `cas`: marks it as possibly stale, so that later requests avoid it, and
    /// waits briefly for it to catch up. Fails if there is no time left to retry.
    pub(super) async fn avoid_lagging_node(&self, summary: &CallSummary, path: &str, in_doubt: bool) -> Result<()> {
        self.mark_suspect(summary);
        let may_retry = self.wait_to_retry().await;
        if may_retry {
            return Ok(());
        }
        let reason = "a lagging node rejected the change although the version is current";
        let error = self.annotate_error(summary, Error::new(Code::StaleRead).about(path.to_owned()).because(reason));
        Err(error.indeterminate_if(in_doubt))
    }

    /// Returns the error for a change whose outcome is unknown.
    pub(super) fn unknown_outcome_error(
        &self,
        summary: &CallSummary,
        path: &str,
        reason: impl Into<Cow<'static, str>>,
    ) -> Error {
        self.annotate_error(summary, Error::new(Code::Indeterminate).about(path.to_owned()).because(reason))
    }

    /// After a version mismatch, checks at the leader whether an earlier attempt of the write succeeded, and returns
    /// its version if so. Returns `None` if nothing was written since `base`, which means that the mismatch was
    /// spurious. Fails if another writer won or the outcome is unknown.
    pub(super) async fn resolve_mismatch(
        &self,
        at: SecretLocation<'_>,
        data: &SecretValue,
        state: CasState,
        mismatch: Error,
    ) -> Result<Option<Written>> {
        let CasState { base, in_doubt, on_conflict, source } = state;
        let rules = self.with_session(|session| session.rules);
        if !rules.is_active(Rule::MismatchIsConfirmed) || (in_doubt && !rules.is_active(Rule::MismatchIsResolved)) {
            return Err(mismatch);
        }
        let cas = base.version;
        let conflict = |newest| format!("the newest version is {newest}, not {cas}");
        let checks_resend = source != CasSource::Caller && self.client.host.resends_requests();
        let may_be_own_write = |newest: &VersionState| checks_resend && state.may_have_written(data, newest);
        if !in_doubt && on_conflict == OnConflict::StartOver {
            let read = Read::for_base(at, None, Guarantee::Version);
            let plain =
                self.read_monotonic(&read).await.map_err(|error| error.indeterminate_if(checks_resend))?.response;
            let version = plain.observation().version;
            if version > cas && !may_be_own_write(&plain.version_state()) {
                return Err(mismatch.because(conflict(version)));
            }
        }
        let newest = match self.read_version_strong(at, None).await {
            // Without read permission, the mismatch can't be verified.
            Err(error) if is_read_denied(&error) && !in_doubt => return Err(mismatch),
            Err(error) if in_doubt || checks_resend => return Err(error.into_indeterminate()),
            newest => newest?,
        };
        let version = newest.version();
        if version == cas {
            return Ok(None);
        }
        if !in_doubt {
            if may_be_own_write(&newest)
                && let Some(successor) = self.read_successor(at, cas, newest).await?
                && let Some(written) = written_if_equal(data, &successor)
            {
                return Ok(Some(written));
            }
            return Err(mismatch.because(conflict(version)));
        }

        // An attempt got no response. If it was applied, it created the version after `cas`.
        let Some(successor) = self.read_successor(at, cas, newest).await? else {
            return Err(indeterminate_error(mismatch, RECREATED_REASON));
        };
        let VersionState::Data(secret) = successor else {
            let reason = "the version that it may have written is deleted, destroyed or pruned";
            return Err(indeterminate_error(mismatch, reason));
        };
        if eq_as_stored(data.expose(), secret.value.expose()) {
            // A copy may have assumed the destination's state instead of reading it from the leader. A matching version
            // that is no longer the newest may then come from an earlier copy. Don't report success: a move would
            // delete its source, although the destination now has another value.
            if base.is_assumed && secret.version < version {
                return Err(indeterminate_error(
                    mismatch,
                    "an older version has this value, but may be an earlier copy",
                ));
            }
            return Ok(Some(Written::new(secret.version, secret.created_time.clone())));
        }

        // The version after `cas` has a different value. Either another writer won, or this write succeeded and the
        // secret was then deleted and recreated. A recreation changes the creation time of version `cas`, so compare
        // that time. This is impossible if `cas` is 0 or the version was pruned.
        let mut created = None;
        if base.created.is_some() {
            let stored_base = self.read_version_strong(at, Some(cas)).await.map_err(Error::into_indeterminate)?;
            created = stored_base.observation().created;
        }
        if created.is_none() {
            return Err(mismatch.into_indeterminate().with_reason(Reason::OtherValueStored));
        }
        if created != base.created {
            return Err(indeterminate_error(mismatch, RECREATED_REASON));
        }

        // Read again before reporting a conflict. If a snapshot was restored since the read above, `cas` may be the
        // newest version again, and the attempt that got no response could still be applied.
        let newest = self.read_version_strong(at, None).await.map_err(Error::into_indeterminate)?;
        let version = newest.version();
        if version == cas {
            return Ok(None);
        }
        match self.read_successor(at, cas, newest).await? {
            None => Err(indeterminate_error(mismatch, RECREATED_REASON)),
            Some(successor) => {
                written_if_equal(data, &successor).map(Some).ok_or_else(|| mismatch.because(conflict(version)))
            }
        }
    }

    /// Returns the version after `cas`, or `None` if the `newest` version is older than that.
    async fn read_successor(
        &self,
        at: SecretLocation<'_>,
        cas: u64,
        newest: VersionState,
    ) -> Result<Option<VersionState>> {
        match newest.version().checked_sub(cas) {
            None | Some(0) => Ok(None),
            Some(1) => Ok(Some(newest)),
            Some(_) => {
                self.read_version_strong(at, cas.checked_add(1)).await.map(Some).map_err(Error::into_indeterminate)
            }
        }
    }

    /// Records the version created by an acknowledged write. This is as authoritative as a strong read: if a higher
    /// version was seen before the write was sent, the secret has been recreated.
    fn record_written(&self, at: SecretLocation<'_>, key: &str, written: &Written, seen_revision: u64) {
        let seen = Observation::new(written.version(), written.created_time(), None);
        let lowered_from = self.with_session(|session| {
            if !at.is_ambiguous() {
                session.mounts.record_kv2(at.parts().0);
            }
            session.record_write(key, &seen, None, seen_revision)
        });
        self.warn_if_regressed(key, lowered_from, seen.version);
    }
}

/// Returns the `stored` version as the result of a write, if it holds `data`.
fn written_if_equal(data: &SecretValue, stored: &VersionState) -> Option<Written> {
    let VersionState::Data(secret) = stored else { return None };
    eq_as_stored(data.expose(), secret.value.expose())
        .then(|| Written::new(secret.version, secret.created_time.clone()))
}

/// Returns the error for a caller's `cas` that isn't the `newest` version of the secret `name`.
pub(super) fn conflict_error(name: String, newest: u64, cas: u64) -> Error {
    Error::new(Code::CasConflict).about(name).because(format!("the newest version is {newest}, not {cas}"))
}

/// Turns a version mismatch into an error that says why the outcome of the write is unknown.
fn indeterminate_error(mismatch: Error, reason: &'static str) -> Error {
    mismatch.because(reason).into_indeterminate()
}

/// Returns `true` if the token may not read the secret, or only with an approval.
pub(super) fn is_read_denied(error: &Error) -> bool {
    matches!(error.code(), Code::PermissionDenied | Code::ApprovalRequired)
}

/// Returns `true` if the values are equal as OpenBao stores them, with all numbers as `float64`.
pub(super) fn eq_as_stored(written: &Value, stored: &Value) -> bool {
    match (written, stored) {
        (Value::Number(written), Value::Number(stored)) => written.as_f64() == stored.as_f64(),
        (Value::Array(written), Value::Array(stored)) => {
            written.len() == stored.len()
                && written.iter().zip(stored).all(|(written, stored)| eq_as_stored(written, stored))
        }
        (Value::Object(written), Value::Object(stored)) => {
            written.len() == stored.len()
                && written.iter().all(|(key, value)| stored.get(key).is_some_and(|stored| eq_as_stored(value, stored)))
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
        assert!(same.iter().all(|(written, stored)| eq_as_stored(written, stored)));
        assert!(eq_as_stored(&json!(9_007_199_254_740_993_u64), &json!(9_007_199_254_740_992_u64)));
        let different = [
            (json!(1), json!("1")),
            (json!({"a": 1}), json!({"a": 1, "b": 2})),
            (json!({"a": 1, "b": 2}), json!({"a": 1})),
            (json!([1, 2]), json!([2, 1])),
            (json!(null), json!({})),
        ];
        assert!(!different.iter().any(|(written, stored)| eq_as_stored(written, stored)));
    }
}
