//! How current the result of a read must be, and which kind of read ensures that.
//!
//! Deleting, undeleting or destroying a version doesn't change the version number, so `cas` can't detect it. A change
//! must therefore read the version that it builds on (its base) from the leader. If the change writes the secret's
//! other keys back, it needs a strong read, which a deposed leader can't serve. A deposed leader may still return a
//! value that the new leader has destroyed, and the write would restore that value.

use std::time::Duration;

use super::Operation;
use super::read::{Read, ReadResult};
use crate::call::kv2::{ReadResponse, VersionState};
use crate::error::{Code, Error, Reason, Result};
use crate::host::{Host, Notice};
use crate::request_loop::CallSummary;
use crate::route::leader::StandbyMode;
use crate::route::{Route, ServedBy};
use crate::rules::Rule;

/// Strong reads rely on response wrapping. After a proxy or an old standby has prevented wrapping, changes skip their
/// strong reads for this long.
const WRAPPING_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// How current the result of a read must be. With any guarantee, a read never returns older state than the client has
/// already seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guarantee {
    /// No requirement beyond the client's `consistency` setting.
    Configured,
    /// The version comes from the leader. This is enough if `cas` detects every concurrent change that matters.
    Version,
    /// Like `Version`, but "not found" is accepted from any node. The change is then sent with `cas=0`, which fails if
    /// the secret does exist.
    VersionOrMissing,
    /// Like `Version`. In addition, if the change writes the secret's other keys back, they must not come from a
    /// deposed leader.
    Keys,
    /// Like `Keys`, but "not found" is accepted from any node.
    KeysOrMissing,
    /// The state is current, even if a deposed leader still responds.
    Strong,
    /// Like `Strong`, for a secret that probably exists although this client hasn't seen it.
    StrongExpected,
    /// Like `Strong`, but if no standby can reach the leader, a standby that has caught up with the client may respond.
    StrongOrCaughtUp,
}

/// How a read meets its [`Guarantee`].
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadStrategy {
    /// Where to send the plain (unwrapped) read, or `None` to skip it and start with a strong read.
    pub route: Option<Route>,
    /// Whether to confirm the result with a strong read if the secret has keys that the change would write back.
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
            Self::Strong | Self::StrongExpected => STRONG,
            Self::StrongOrCaughtUp => ReadStrategy { accepts_caught_up: true, ..STRONG },
        }
    }
}

impl ReadStrategy {
    /// Returns the strategy of a plain read along `route`.
    const fn plain(route: Route) -> Self {
        Self { route: Some(route), confirms_keys: false, accepts_caught_up: false }
    }

    /// Returns `true` if the plain read fetches the version that a change will build on.
    pub const fn is_for_change(self) -> bool {
        matches!(self.route, Some(Route::Leader | Route::LeaderIfFound))
    }
}

impl<H: Host> Operation<'_, H> {
    /// Returns the strategy for `read`. It is that of the read's guarantee, unless the simulator has disabled the rule
    /// that changes read from the leader.
    pub(super) fn strategy_for(&self, read: &Read<'_>) -> ReadStrategy {
        let strategy = read.guarantee.strategy();
        if strategy.is_for_change() && !self.with_session(|session| session.rules.is_active(Rule::ChangesStartAtLeader))
        {
            return Guarantee::Configured.strategy();
        }
        strategy
    }

    /// Returns `true` if a deposed leader may have served the read.
    fn may_be_from_deposed_leader(&self, summary: &CallSummary) -> bool {
        if summary.served_by == ServedBy::ConfirmedLeader {
            return false;
        }
        self.with_session(|session| {
            // Without standbys, no other node can take over, so the leader can't be deposed.
            session.leader.standbys() != StandbyMode::Absent && session.rules.is_active(Rule::CarriedKeysAreConfirmed)
        })
    }

    /// Returns `true` if a change can build on this response without confirming it with a strong read.
    pub(super) fn meets_guarantee(&self, read: &Read<'_>, result: &ReadResult) -> bool {
        let ReadResult { response, summary } = result;
        let strategy = self.strategy_for(read);
        if !strategy.is_for_change() {
            return true;
        }
        if summary.served_by < ServedBy::Leader {
            // A standby's "not found" is safe to build on: if the secret does exist, the write's `cas=0` fails.
            return strategy.route == Some(Route::LeaderIfFound) && response.is_missing();
        }
        let writes_keys_back = strategy.confirms_keys && has_other_keys(response, read.replaced_key);
        !(writes_keys_back && self.may_be_from_deposed_leader(summary))
    }

    /// Returns the state that a change should build on. That is `plain`, the result of an ordinary read, if it is safe
    /// to build on or if strong reads are blocked. Otherwise it is the result of a strong read.
    pub(super) async fn confirm_base(&self, read: &Read<'_>, plain: ReadResult) -> Result<ReadResult> {
        let strategy = self.strategy_for(read);
        let now = self.now();
        let has_data = matches!(plain.response, ReadResponse::Version(VersionState::Data(_)));
        let is_blocked = self.with_session(|session| session.leader.is_wrapping_blocked(now));
        if self.meets_guarantee(read, &plain) || is_blocked {
            return Ok(plain);
        }
        // A strong read is a wrapped read, which standbys forward to the leader since OpenBao 2.6.2. On those versions,
        // a node that fails to wrap a read is deposed or has no leader, so wait for the next leader. On older versions,
        // the node may be a healthy standby, and waiting wouldn't help.
        let standbys_wrap = self.with_session(|session| session.leader.standbys_forward_wrapped());
        let needs_leader =
            plain.summary.served_by == ServedBy::Leader || (standbys_wrap && has_data && strategy.confirms_keys);
        let accepts_standby = !needs_leader;
        let confirmed = self.read_confirmed(read, accepts_standby, None).await;
        let (result, blocked_for) = match confirmed {
            // Use the plain read, but don't block strong reads for later changes: the denial may apply only to this
            // secret, and a denied request costs little time.
            Err(error) if error.code() == Code::PermissionDenied || error.has_reason(&Reason::ProbeDenied) => {
                (plain, Duration::ZERO)
            }
            Err(error) if blocks_wrapping(&error) => (plain, WRAPPING_RETRY_INTERVAL),
            confirmed => {
                self.evict_outdated(read, confirmed.as_ref().map(|result| &result.response));
                // Standbys of 2.6.2 and later fail to forward a wrapped read only during an election. Don't block later
                // strong reads because of such a failure: they matter most right after an election, when a deposed
                // leader is most likely to respond.
                if standbys_wrap {
                    return confirmed;
                }
                (confirmed?, WRAPPING_RETRY_INTERVAL)
            }
        };
        if !self.meets_guarantee(read, &result) && !result.response.is_missing() {
            let is_first = self.with_session(|session| session.leader.block_wrapping(now.saturating_add(blocked_for)));
            if is_first {
                self.client.host.notice(&Notice::WrappingUnavailable);
            }
        }
        Ok(result)
    }
}

/// Returns `true` if the error shows that something, usually a proxy, prevents wrapping or unwrapping.
pub(super) fn blocks_wrapping(error: &Error) -> bool {
    error.has_reason(&Reason::NotWrapped) || error.has_reason(&Reason::UnwrapBlocked)
}

/// Returns `true` if the version may have keys other than `replaced_key`. That includes a deleted version, which a
/// newer leader may have undeleted.
fn has_other_keys(response: &ReadResponse, replaced_key: Option<&str>) -> bool {
    match response {
        ReadResponse::Version(VersionState::Data(secret)) => {
            secret.expose().as_object().is_some_and(|data| data.keys().any(|key| Some(key.as_str()) != replaced_key))
        }
        response => matches!(response, ReadResponse::Version(VersionState::Deleted { .. })),
    }
}
