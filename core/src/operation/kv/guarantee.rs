//! What a read must prove about its result, and how it does.
//!
//! Deleting, undeleting or destroying a version doesn't change the number that `cas` compares. So the base of a change
//! must be the leader's, and keys that the change writes back must come from a strong read: a deposed leader still
//! serves a value that its successor has destroyed, and the successor would accept the write.

use std::time::Duration;

use super::Operation;
use super::read::{Read, ReadResult};
use crate::call::kv2::{ReadResponse, VersionState};
use crate::error::{Code, Error, Reason, Result};
use crate::host::{Host, Notice};
use crate::request_loop::CallSummary;
use crate::route::leader::Standbys;
use crate::route::{Route, ServedBy};
use crate::rules::Rule;

/// How long changes don't attempt a wrapped read after a proxy or an old standby has prevented one.
const WRAPPING_RETRY: Duration = Duration::from_secs(30);

/// What a read must prove. No read returns older state than the client has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guarantee {
    /// Only what the setting `consistency` requires.
    Configured,
    /// The version is the leader's. That is enough for a change whose `cas` catches the rest.
    Version,
    /// Like `Version`, but any node may report that the secret is missing, because the change then has `cas=0`.
    VersionOrMissing,
    /// Like `Version`, and the keys that the change writes back aren't those of a deposed leader.
    Keys,
    /// Like `Keys`, but any node may report that the secret is missing.
    KeysOrMissing,
    /// Like `KeysOrMissing`, right after a strong read has confirmed a conflict. Any node that has caught up with that
    /// read will do: another strong read would give the other writers time to win again.
    KeysAfterConflict,
    /// The state is current, even if a deposed leader still responds.
    Strong,
    /// Like `Strong`, but if no standby can reach the leader, one that has caught up with the client will do.
    StrongOrCaughtUp,
}

/// How a read meets its [`Guarantee`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Method {
    /// The route of a plain read, or `None` to start with a strong read.
    pub route: Option<Route>,
    /// Whether a strong read follows if the secret has keys to write back.
    confirms_keys: bool,
    /// Whether a node that has everything that the client has seen may stand in for the leader.
    pub accepts_caught_up: bool,
}

impl Guarantee {
    pub const fn method(self) -> Method {
        let (route, confirms_keys, accepts_caught_up) = match self {
            Self::Configured => (Some(Route::Read), false, false),
            Self::Version => (Some(Route::Leader), false, false),
            Self::VersionOrMissing => (Some(Route::LeaderIfFound), false, false),
            Self::Keys => (Some(Route::Leader), true, false),
            Self::KeysOrMissing => (Some(Route::LeaderIfFound), true, false),
            Self::KeysAfterConflict => (Some(Route::LeaderIfFound), true, true),
            Self::Strong => (None, false, false),
            Self::StrongOrCaughtUp => (None, false, true),
        };
        Method { route, confirms_keys, accepts_caught_up }
    }
}

impl Method {
    /// Returns `true` if a change builds on the plain read.
    pub const fn is_for_change(self) -> bool {
        matches!(self.route, Some(Route::Leader | Route::LeaderIfFound))
    }
}

impl<H: Host> Operation<'_, H> {
    /// Returns the method for `read` under the active rules.
    pub(super) fn method_of(&self, read: &Read<'_>) -> Method {
        let method = read.guarantee.method();
        if method.is_for_change() && !self.session(|session| session.rules.is_active(Rule::ChangesStartAtLeader)) {
            return Guarantee::Configured.method();
        }
        method
    }

    /// Returns `true` if a deposed leader may have served the read.
    fn may_be_outdated(&self, run: &CallSummary) -> bool {
        run.served_by != ServedBy::ConfirmedLeader
            && self.session(|it| {
                it.leader.standbys() != Standbys::Absent && it.rules.is_active(Rule::CarriedKeysAreConfirmed)
            })
    }

    /// Returns `true` if a change can build on `result` without a strong read.
    pub(super) fn meets_guarantee(&self, read: &Read<'_>, (response, run): &ReadResult) -> bool {
        let method = self.method_of(read);
        if !method.is_for_change() {
            return true;
        }
        if run.served_by < ServedBy::Leader {
            return method.route == Some(Route::LeaderIfFound) && response.is_missing();
        }
        let writes_keys_back = method.confirms_keys && has_other_keys(response, read.replaced);
        !(writes_keys_back && self.may_be_outdated(run))
    }

    /// Replaces `plain` with a strong read, unless a change can safely build on it or strong reads are blocked.
    pub(super) async fn confirm_base(&self, read: &Read<'_>, plain: ReadResult) -> Result<ReadResult> {
        let method = self.method_of(read);
        let now = self.now();
        let has_data = matches!(plain.0, ReadResponse::Version(VersionState::Data(_)));
        let is_blocked = self.session(|session| session.leader.is_wrapping_blocked(now));
        if self.meets_guarantee(read, &plain) || (has_data && method.accepts_caught_up) || is_blocked {
            return Ok(plain);
        }
        // A node that can't wrap the read is deposed, so wait for its successor. Before 2.6.2, it may be a standby.
        let standbys_wrap = self.session(|session| session.leader.version()) >= Some([2, 6, 2]);
        let needs_leader = plain.1.served_by == ServedBy::Leader || (standbys_wrap && has_data && method.confirms_keys);
        let confirmed = self.read_confirmed(read, !needs_leader || method.accepts_caught_up, None).await;
        let (result, pause) = match confirmed {
            // A denial may concern only this secret, and is quick, so the next change tries again.
            Err(error) if error.code() == Code::PermissionDenied || error.has_reason(&Reason::ProbeDenied) => {
                (plain, Duration::ZERO)
            }
            Err(error) if blocks_wrapping(&error) => (plain, WRAPPING_RETRY),
            confirmed => {
                self.update_cache(read, confirmed.as_ref().map(|(response, _)| response));
                // If these standbys couldn't wrap the read, there is an election. Later changes must not skip their
                // strong reads because of that: it is when a deposed leader is most likely to respond.
                if standbys_wrap {
                    return confirmed;
                }
                (confirmed?, WRAPPING_RETRY)
            }
        };
        if !self.meets_guarantee(read, &result) && !result.0.is_missing() {
            let is_first = self.session(|session| session.leader.block_wrapping(now.saturating_add(pause)));
            if is_first {
                self.client.host.notice(&Notice::WrappingUnavailable);
            }
        }
        Ok(result)
    }
}

fn blocks_wrapping(error: &Error) -> bool {
    error.has_reason(&Reason::NotWrapped) || error.has_reason(&Reason::UnwrapBlocked)
}

/// Returns `true` if the version may have other keys than `replaced`. A deleted one may have been undeleted.
fn has_other_keys(response: &ReadResponse, replaced: Option<&str>) -> bool {
    match response {
        ReadResponse::Version(VersionState::Data(secret)) => {
            secret.expose().as_object().is_some_and(|data| data.keys().any(|key| Some(key.as_str()) != replaced))
        }
        response => matches!(response, ReadResponse::Version(VersionState::Deleted { .. })),
    }
}
