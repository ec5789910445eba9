//! The client's safety rules. They are named so that the simulator can disable one and show that it is needed.
//!
//! Without the `broken-rules` feature, which no package enables, [`Rules::is_active`] is always `true` and the checks
//! compile away.

macro_rules! rules {
    ($( $(#[$attribute:meta])+ $name:ident = $text:literal, )+) => {
        /// A safety rule of the client. The code that checks it explains what it prevents.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Rule { $( $(#[$attribute])+ $name, )+ }

        #[cfg(feature = "broken-rules")]
        impl Rule {
            /// All rules.
            pub const ALL: &'static [Self] = &[$( Self::$name, )+];

            /// The rule's name, such as `no-blind-retry`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$name => $text, )+ }
            }
        }
    };
}

rules! {
    /// A non-idempotent write without check-and-set is never retried if any part of the request may have been sent.
    NoBlindRetry = "no-blind-retry",
    /// A non-idempotent write without check-and-set doesn't follow redirects.
    NoRedirectForPlainWrites = "no-redirect-for-plain-writes",
    /// A response that is behind the requested index is rejected as stale.
    StaleIndexIsRejected = "stale-index-is-rejected",
    /// A response that is older than the last seen version of the secret is rejected as stale.
    OlderVersionIsRejected = "older-version-is-rejected",
    /// If a strong read returns an older version, the secret was recreated, and the last seen version is lowered.
    RecreationLowersVersion = "recreation-lowers-version",
    /// Only the leader can serve a strong read.
    StrongReadsNeedLeader = "strong-reads-need-leader",
    /// If the consistency setting is `leader`, reads go to the leader as long as it responds.
    ReadsGoToLeader = "reads-go-to-leader",
    /// A change that writes stored data back, such as a read-modify-write, reads that data from the leader.
    ChangesStartAtLeader = "changes-start-at-leader",
    /// A change that writes the secret's other keys back unchanged reads them with a strong read.
    CarriedKeysAreConfirmed = "carried-keys-are-confirmed",
    /// If the client has only one address, such as a load balancer's, a read makes several attempts before it gives up
    /// on the leader.
    SilentNodeIsRetried = "silent-node-is-retried",
    /// A read shares only a request that was sent after it began.
    SharedReadIsFresh = "shared-read-is-fresh",
    /// A check-and-set mismatch is reported as a conflict only after a strong read confirms it.
    MismatchIsConfirmed = "mismatch-is-confirmed",
    /// After a check-and-set mismatch, the client reads the stored value to find out whether an earlier attempt of the
    /// same write was applied.
    MismatchIsResolved = "mismatch-is-resolved",
    /// If the server rejects a token, only that token is evicted, never a newer one.
    OnlyRejectedTokenIsEvicted = "only-rejected-token-is-evicted",
    /// A call that needs a token waits for the login in progress instead of starting another.
    LoginIsShared = "login-is-shared",
    /// A renewal that is redirected, for example to a dead leader, leaves the token renewable.
    RedirectedRenewalIsRetried = "redirected-renewal-is-retried",
    /// A change that may have been applied is reported as indeterminate, not as failed.
    UnknownOutcomeIsReported = "unknown-outcome-is-reported",
    /// A rotation records its intent before acting.
    IntentIsRecordedFirst = "intent-is-recorded-first",
    /// An entry cached for one partition is never served to another.
    CacheIsPartitioned = "cache-is-partitioned",
    /// Changing a secret invalidates its cache entries.
    CacheIsPurged = "cache-is-purged",
    /// A move deletes exactly the version that it copied, even if a newer one exists by then.
    MoveDeletesCopiedVersion = "move-deletes-copied-version",
    /// A watcher is never notified of an older version than its client has seen.
    WatchIsMonotonic = "watch-is-monotonic",
    /// A lease's reported duration is capped at the lifetime of the token that created it.
    LeaseExpiresWithToken = "lease-expires-with-token",
    /// A kept credential is never returned after it has expired.
    ExpiryIsChecked = "expiry-is-checked",
    /// Attempts to create a credential are rate-limited if their responses get lost, because each may leave an unused
    /// credential behind.
    OrphansAreLimited = "orphans-are-limited",
    /// A connection pool keeps using its previous database user until the new user can log in.
    PreviousUserServes = "previous-user-serves",
    /// A connection pool waits for a new database user to be replicated, instead of replacing a user that can't log in
    /// yet.
    NewUsersAreAwaited = "new-users-are-awaited",
    /// A connection pool closes the connections of a replaced database user instead of using them.
    RetiredUsersAreClosed = "retired-users-are-closed",
    /// A connection pool checks a connection before each use if its database user has expired.
    ExpiredUsersAreChecked = "expired-users-are-checked",
    /// A connection pool checks a connection as soon as it is returned after the database denied a query.
    DenialsAreChecked = "denials-are-checked",
    /// After one connection fails its check, a connection pool checks all the others.
    FailedChecksSpread = "failed-checks-spread",
}

/// The active rules. Only the simulator disables any.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules {
    #[cfg(feature = "broken-rules")]
    without: Option<Rule>,
}

impl Rules {
    /// Enables every rule except `rule`.
    #[cfg(feature = "broken-rules")]
    pub const fn without(rule: Rule) -> Self {
        Self { without: Some(rule) }
    }

    /// Returns `true` unless the simulator has disabled `rule`.
    #[cfg(feature = "broken-rules")]
    pub fn is_active(self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    /// Always returns `true`: rules can't be disabled in this build.
    #[cfg(not(feature = "broken-rules"))]
    #[allow(clippy::unused_self, reason = "matches the signature above")]
    pub const fn is_active(self, _rule: Rule) -> bool {
        true
    }
}
