//! Reads the state that a change builds on.
//!
//! Deleting, undeleting or destroying a version doesn't change the number that `cas` compares. So the base must be the
//! leader's, and data that the change carries over must come from a strong read: a deposed leader still serves a value
//! that its successor has destroyed, and the successor would accept the write.

use std::time::Duration;

use super::{Operation, ReadOptions};
use crate::call::Call;
use crate::call::kv2::{self, Address, ReadResponse, VersionState};
use crate::error::{Code, Error, Reason, Result};
use crate::host::{Host, Notice};
use crate::request_loop::CallSummary;
use crate::route::leader::Standbys;
use crate::route::{Route, ServedBy};
use crate::rules::Rule;
use crate::uri::SecretUri;

/// How long changes don't attempt a wrapped read after a proxy or an old standby has prevented one.
const WRAPPING_RETRY: Duration = Duration::from_secs(30);

impl ReadOptions {
    /// For a change that needs the leader's state.
    pub(super) const EXACT: Self = Self { route: Route::Leader, ..Self::new() };
    /// For a change that creates a missing secret with `cas=0`, so that any node's "not found" is safe.
    pub(super) const OR_MISSING: Self = Self { route: Route::LeaderIfFound, ..Self::new() };
}

impl<H: Host> Operation<'_, H> {
    /// Reads the newest version, for a change that replaces the secret or the key that `uri` names.
    pub(super) async fn read_base(&self, uri: &SecretUri, options: ReadOptions) -> Result<(VersionState, CallSummary)> {
        let (at, key) = (Address::of(uri), uri.fragment());
        let options = ReadOptions { is_carried: key.is_some(), ..options };
        let (read, run) = self.read_consistent(at, None, kv2::read_call(at, None), options, key.as_deref()).await?;
        Ok((read.version_state(), run))
    }

    /// Returns `true` if a deposed leader may have served the read.
    pub(super) fn may_be_outdated(&self, run: &CallSummary) -> bool {
        run.served_by != ServedBy::ConfirmedLeader
            && self.session(|it| {
                it.leader.standbys != Standbys::Absent && it.rules.is_active(Rule::CarriedKeysAreConfirmed)
            })
    }

    /// Replaces `plain` with a strong read, unless a change can safely build on it or strong reads are blocked.
    pub(super) async fn confirm_base(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        call: &Call<ReadResponse>,
        options: ReadOptions,
        replaced: Option<&str>,
        plain: (ReadResponse, CallSummary),
    ) -> Result<(ReadResponse, CallSummary)> {
        let (now, blocked_until) = (self.now(), self.session(|session| session.leader.wrapping_blocked_until));
        let is_safe = |(read, run): &(ReadResponse, CallSummary)| match run.served_by >= ServedBy::Leader {
            true => !(options.is_carried && carries_over(read, replaced) && self.may_be_outdated(run)),
            false => options.route == Route::LeaderIfFound && read.is_missing(),
        };
        let has_data = matches!(plain.0, ReadResponse::Version(VersionState::Data(_)));
        if is_safe(&plain) || (has_data && options.or_caught_up) || blocked_until.is_some_and(|until| now < until) {
            return Ok(plain);
        }
        // A node that can't wrap the read is deposed, so wait for its successor. Before 2.6.2, it may be a standby.
        let standbys_wrap = self.session(|session| session.leader.version) >= Some([2, 6, 2]);
        let strong = plain.1.served_by == ServedBy::Leader || (standbys_wrap && has_data && options.is_carried);
        let options = ReadOptions { strong, ..options };
        let is_blocked =
            |error: &Error| error.has_reason(&Reason::NotWrapped) || error.has_reason(&Reason::UnwrapBlocked);
        let (read, pause) = match self.read_confirmed(at, pin, call, options, None).await {
            // A denial may concern only this secret, and is quick, so the next change tries again.
            Err(error) if error.code() == Code::PermissionDenied || error.has_reason(&Reason::ProbeDenied) => {
                (plain, Duration::ZERO)
            }
            Err(error) if is_blocked(&error) => (plain, WRAPPING_RETRY),
            confirmed => (confirmed?, WRAPPING_RETRY),
        };
        if !is_safe(&read)
            && !read.0.is_missing()
            && self.session(|it| it.leader.wrapping_blocked_until.replace(now.saturating_add(pause))).is_none()
        {
            self.client.host.notice(&Notice::WrappingUnavailable);
        }
        Ok(read)
    }
}

/// Returns `true` if the version may have other keys than `replaced`. A deleted one may have been undeleted.
fn carries_over(read: &ReadResponse, replaced: Option<&str>) -> bool {
    match read {
        ReadResponse::Version(VersionState::Data(secret)) => {
            secret.expose().as_object().is_some_and(|data| data.keys().any(|key| Some(key.as_str()) != replaced))
        }
        read => matches!(read, ReadResponse::Version(VersionState::Deleted { .. })),
    }
}
