//! The rules that keep a client right, by name, so that the simulator can leave one out and show that it is needed.
//!
//! Without the feature `broken-rules`, which no package turns on, every rule holds: [`Rules::is_active`] is the constant
//! true, and nothing of this is left in a build.

macro_rules! rules {
    ($( $(#[$attribute:meta])+ $name:ident = $text:literal, )+) => {
        /// A rule of the client. `docs/consistency.md` and the code that asks for it say what it prevents.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Rule { $( $(#[$attribute])+ $name, )+ }

        #[cfg(feature = "broken-rules")]
        impl Rule {
            /// All of them.
            pub const ALL: &'static [Self] = &[$( Self::$name, )+];

            /// Its name, such as `no-blind-retry`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$name => $text, )+ }
            }
        }
    };
}

rules! {
    /// A change that no guard protects is not sent again once a byte of it may have left.
    NoBlindRetry = "no-blind-retry",
    /// A redirect is not followed with such a change.
    NoRedirectForPlainWrites = "no-redirect-for-plain-writes",
    /// A read whose answer is behind the index that it asked for is stale.
    IndexIsJudged = "index-is-judged",
    /// A read that shows less than the client has seen of the secret is stale.
    FloorIsJudged = "floor-is-judged",
    /// If a leader read shows less than was seen, the secret was made anew, and the last seen version is lowered.
    FloorsFall = "floors-fall",
    /// A leader read can be answered by the leader alone.
    StrongReadsAreStrong = "strong-reads-are-strong",
    /// A mismatch is a conflict only after a leader read.
    MismatchIsConfirmed = "mismatch-is-confirmed",
    /// A mismatch of a write that may have been carried out is compared with what is there.
    MismatchIsResolved = "mismatch-is-resolved",
    /// A server's refusal of a token ends that token and no later one.
    OnlyItsGeneration = "only-its-generation",
    /// A call that needs a token while a log-in is under way waits for that one.
    OneLogIn = "one-log-in",
    /// A change that may have been carried out is not said to have failed.
    DoubtIsTold = "doubt-is-told",
    /// A rotation records what it is going to do before it does it.
    IntentIsFirst = "intent-is-first",
    /// What was read for one partition is not served to another.
    CacheIsPartitioned = "cache-is-partitioned",
    /// What a client changes leaves its cache.
    CacheIsPurged = "cache-is-purged",
    /// A move deletes the version that it copied, by its number, and not whatever is the newest by then.
    MoveNamesItsVersion = "move-names-its-version",
    /// A watcher is not told of less than its client has seen.
    WatchIsJudged = "watch-is-judged",
}

/// The rules that a client keeps: all, but for the simulator's broken ones.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rules {
    #[cfg(feature = "broken-rules")]
    without: Option<Rule>,
}

impl Rules {
    /// All but this one.
    #[cfg(feature = "broken-rules")]
    pub const fn without(rule: Rule) -> Self {
        Self { without: Some(rule) }
    }

    /// Whether the rule holds: always, but for clients of the simulator that leave one out.
    #[cfg(feature = "broken-rules")]
    pub fn is_active(self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    /// Whether the rule holds: always, but for clients of the simulator that leave one out.
    #[cfg(not(feature = "broken-rules"))]
    #[allow(clippy::unused_self, reason = "the twin above needs it")]
    pub const fn is_active(self, _rule: Rule) -> bool {
        true
    }
}
