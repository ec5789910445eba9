//! What a read must prove about its result, and the strategy that proves it.
//!
//! Deleting, undeleting or destroying a version doesn't change the version number, so `cas` can't detect it. A change
//! must therefore read its base version from the leader. Keys that it writes back need a strong read: a deposed leader
//! may still serve a value that the new leader has destroyed, and the write would restore that value.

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

/// How long changes skip wrapped reads after a proxy or an old standby has prevented one.
const WRAPPING_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// What a read must prove. No read returns older state than the client has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guarantee {
    /// Only what the setting `consistency` requires.
    Configured,
    /// The version comes from the leader. This is enough if `cas` detects every concurrent change that matters.
    Version,
    /// Like `Version`, but any node may report that the secret is missing, because the change then has `cas=0`.
    VersionOrMissing,
    /// Like `Version`, and the keys that the change writes back don't come from a deposed leader.
    Keys,
    /// Like `Keys`, but any node may report that the secret is missing.
    KeysOrMissing,
    /// Like `KeysOrMissing`, right after a strong read has confirmed a conflict. Any node that has caught up with that
    /// read may respond, because a second strong read is slow enough to cause another conflict.
    KeysAfterConflict,
    /// The state is current, even if a deposed leader still responds.
    Strong,
    /// Like `Strong`, but if no standby can reach the leader, a standby that has caught up with the client may respond.
    StrongOrCaughtUp,
}

/// How a read meets its [`Guarantee`].
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadStrategy {
    /// The route of a plain read, or `None` to start with a strong read.
    pub route: Option<Route>,
    /// Whether a strong read follows if the secret has keys to write back.
    confirms_keys: bool,
    /// Whether a standby may serve the read if it has caught up with the state that the client has seen.
    pub accepts_caught_up: bool,
}

impl Guarantee {
    pub const fn strategy(self) -> ReadStrategy {
        const STRONG: ReadStrategy = ReadStrategy { route: None, confirms_keys: false, accepts_caught_up: false };
        match self {
            Self::Configured => ReadStrategy::plain(Route::Read),
            Self::Version => ReadStrategy::plain(Route::Leader),
            Self::VersionOrMissing => ReadStrategy::plain(Route::LeaderIfFound),
            Self::Keys => ReadStrategy { confirms_keys: true, ..ReadStrategy::plain(Route::Leader) },
            Self::KeysOrMissing => ReadStrategy { confirms_keys: true, ..ReadStrategy::plain(Route::LeaderIfFound) },
            Self::KeysAfterConflict => ReadStrategy {
                confirms_keys: true,
                accepts_caught_up: true,
                ..ReadStrategy::plain(Route::LeaderIfFound)
            },
            Self::Strong => STRONG,
            Self::StrongOrCaughtUp => ReadStrategy { accepts_caught_up: true, ..STRONG },
        }
    }
}

impl ReadStrategy {
    /// Returns the strategy of a plain read along `route`.
    const fn plain(route: Route) -> Self {
        Self { route: Some(route), confirms_keys: false, accepts_caught_up: false }
    }

    /// Returns `true` if the plain read provides the base version of a change.
    pub const fn is_for_change(self) -> bool {
        matches!(self.route, Some(Route::Leader | Route::LeaderIfFound))
    }
}

impl<H: Host> Operation<'_, H> {
    /// Returns the strategy for `read` under the active rules.
    pub(super) fn strategy_for(&self, read: &Read<'_>) -> ReadStrategy {
        let strategy = read.guarantee.strategy();
        if strategy.is_for_change() && !self.session(|session| session.rules.is_active(Rule::ChangesStartAtLeader)) {
            return Guarantee::Configured.strategy();
        }
        strategy
    }

    /// Returns `true` if a deposed leader may have served the read.
    fn may_be_from_deposed_leader(&self, run: &CallSummary) -> bool {
        if run.served_by == ServedBy::ConfirmedLeader {
            return false;
        }
        self.session(|session| {
            // Without standbys, no other node can take over, so the leader can't be deposed.
            session.leader.standbys() != Standbys::Absent && session.rules.is_active(Rule::CarriedKeysAreConfirmed)
        })
    }

    /// Returns `true` if a change can build on `result` without a strong read.
    pub(super) fn meets_guarantee(&self, read: &Read<'_>, (response, run): &ReadResult) -> bool {
        let strategy = self.strategy_for(read);
        if !strategy.is_for_change() {
            return true;
        }
        if run.served_by < ServedBy::Leader {
            // A standby's "not found" is safe to build on: if the secret does exist, the write's `cas=0` fails.
            return strategy.route == Some(Route::LeaderIfFound) && response.is_missing();
        }
        let writes_keys_back = strategy.confirms_keys && has_other_keys(response, read.replaced);
        !(writes_keys_back && self.may_be_from_deposed_leader(run))
    }

    /// Replaces `plain` with a strong read, unless a change can safely build on it or strong reads are blocked.
    pub(super) async fn confirm_base(&self, read: &Read<'_>, plain: ReadResult) -> Result<ReadResult> {
        let strategy = self.strategy_for(read);
        let now = self.now();
        let has_data = matches!(plain.0, ReadResponse::Version(VersionState::Data(_)));
        let is_blocked = self.session(|session| session.leader.is_wrapping_blocked(now));
        if self.meets_guarantee(read, &plain) || (has_data && strategy.accepts_caught_up) || is_blocked {
            return Ok(plain);
        }
        // Since 2.6.2, standbys forward wrapped reads. A node that fails to wrap one is then deposed or has no leader,
        // so wait for the next leader. Before 2.6.2 it may be a healthy standby, and waiting wouldn't help.
        let standbys_wrap = self.session(|session| session.leader.version()) >= Some([2, 6, 2]);
        let needs_leader =
            plain.1.served_by == ServedBy::Leader || (standbys_wrap && has_data && strategy.confirms_keys);
        let accepts_standby = !needs_leader || strategy.accepts_caught_up;
        let confirmed = self.read_confirmed(read, accepts_standby, None).await;
        let (result, blocked_for) = match confirmed {
            // A denial may concern only this secret, and costs little time, so later changes still try a strong read.
            Err(error) if error.code() == Code::PermissionDenied || error.has_reason(&Reason::ProbeDenied) => {
                (plain, Duration::ZERO)
            }
            Err(error) if blocks_wrapping(&error) => (plain, WRAPPING_RETRY_INTERVAL),
            confirmed => {
                self.update_cache(read, confirmed.as_ref().map(|(response, _)| response));
                // These standbys forward wrapped reads except during an election. Don't block later strong reads in
                // that case: a deposed leader is most likely to respond right after an election.
                if standbys_wrap {
                    return confirmed;
                }
                (confirmed?, WRAPPING_RETRY_INTERVAL)
            }
        };
        if !self.meets_guarantee(read, &result) && !result.0.is_missing() {
            let is_first = self.session(|session| session.leader.block_wrapping(now.saturating_add(blocked_for)));
            if is_first {
                self.client.host.notice(&Notice::WrappingUnavailable);
            }
        }
        Ok(result)
    }
}

/// Returns `true` if the error shows that something, usually a proxy, prevents wrapping or unwrapping.
fn blocks_wrapping(error: &Error) -> bool {
    error.has_reason(&Reason::NotWrapped) || error.has_reason(&Reason::UnwrapBlocked)
}

/// Returns `true` if the version may have keys other than `replaced`. That includes a deleted version, which a newer
/// leader may have undeleted.
fn has_other_keys(response: &ReadResponse, replaced: Option<&str>) -> bool {
    match response {
        ReadResponse::Version(VersionState::Data(secret)) => {
            secret.expose().as_object().is_some_and(|data| data.keys().any(|key| Some(key.as_str()) != replaced))
        }
        response => matches!(response, ReadResponse::Version(VersionState::Deleted { .. })),
    }
}
