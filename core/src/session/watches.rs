//! Watched secrets. Each secret's metadata is polled once for all its watchers, at staggered times.
//!
//! This is plain data under the session's lock. The first watcher that finds a poll due performs it, and the others
//! wait for the result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::call::kv2::Version;
use crate::error::Result;
use crate::shared_request::{Requester, SharedRequest, Waiter};

/// The delay before polling again after a stale result.
const STALE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The number of poll intervals for which a secret without watchers is kept.
const MAX_IDLE_INTERVALS: u32 = 8;

/// The newest version of a secret, or `None` if the secret doesn't exist.
pub(crate) type NewestVersion = Option<Version>;

#[derive(Debug, Default)]
struct WatchedSecret {
    /// The sequence number and result of the last poll. `None` if there is none yet, or if it failed transiently.
    result: Option<(u64, Result<NewestVersion>)>,
    /// When the last poll finished.
    last_poll: Duration,
    /// When the next poll is due.
    next_poll: Duration,
    /// The poll that watchers wait for: the one in flight, or the next one if none is in flight.
    poll: SharedRequest,
    /// The sequence number of the poll that started last.
    poll_number: u64,
    /// When this entry may be removed, unless a watcher uses it again.
    keep_until: Duration,
}

/// The state of one watcher.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watcher {
    /// The sequence number of the first poll that this watcher hasn't seen. `None` for a new watcher.
    pub first_unseen_poll: Option<u64>,
    /// The newest version that the client has seen.
    pub seen: u64,
    pub interval: Duration,
    /// How long other watchers wait for this one's poll.
    pub limit: Duration,
}

/// What a watcher must do next.
#[derive(Debug)]
pub(crate) enum WatchAction {
    /// Use the result of the poll with this number, then wait for the next one.
    Report(u64, Result<NewestVersion>),
    /// Perform the poll with this number on behalf of all watchers, then use its result.
    Poll(u64, Requester),
    /// Wait for the poll with this number, at most for the given duration, after which a poll may be due.
    Wait(Option<u64>, Waiter, Duration),
}

/// The watched secrets of one client.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    secrets: BTreeMap<Arc<str>, WatchedSecret>,
    /// The size of `secrets` at which the secrets without watchers are next removed.
    sweep_at: usize,
    /// The number of polls started, over all secrets.
    polls: u64,
}

impl Watches {
    /// Returns the watcher's next action.
    ///
    /// If the last poll's result is older than the version that the client has seen, it isn't reported, and the secret
    /// is polled again.
    pub fn next_action(&mut self, key: &Arc<str>, watcher: Watcher, now: Duration) -> WatchAction {
        let Watcher { first_unseen_poll, seen, interval, limit } = watcher;
        self.sweep(now);
        let watched = self.secrets.entry(key.clone()).or_default();
        let keep_until = now.saturating_add(limit).saturating_add(interval * MAX_IDLE_INTERVALS);
        watched.keep_until = watched.keep_until.max(keep_until);

        // A watcher with a longer interval may have scheduled the next poll. Wait at most two of this watcher's
        // intervals.
        let latest_due = watched.last_poll.saturating_add(interval * 2);
        let mut due = watched.next_poll.min(latest_due);
        let unseen =
            watched.result.as_ref().filter(|(number, _)| first_unseen_poll.is_none_or(|first| *number >= first));
        if let Some((number, result)) = unseen {
            let is_recent = match first_unseen_poll {
                Some(_) => now < latest_due,
                // Give a new watcher only a successful result that is less than one interval old. A stored error may be
                // outdated, for example if a permission has been granted since.
                None => result.is_ok() && now < due.min(watched.last_poll.saturating_add(interval)),
            };
            if is_stale(result, seen) {
                // The result is stale, so poll again soon. Only ever move the poll earlier: if another watcher abandons
                // its poll, the waiter that is woken must find the poll due.
                due = due.min(watched.last_poll.saturating_add(STALE_RETRY_DELAY));
            } else if is_recent {
                return WatchAction::Report(*number, result.clone());
            } else {
                due = now;
            }
        }

        if let Some((waiter, left)) = watched.poll.in_flight(now) {
            return WatchAction::Wait(Some(watched.poll_number), waiter, left);
        }
        if now < due && !watched.poll.is_abandoned() {
            // Wait on the shared poll instead of sleeping, because a watcher with a shorter interval may poll first.
            return WatchAction::Wait(first_unseen_poll, watched.poll.waiter(), due.saturating_sub(now));
        }
        self.polls += 1;
        watched.poll_number = self.polls;
        WatchAction::Poll(self.polls, watched.poll.begin(now, limit))
    }

    /// Removes unwatched secrets whenever the map has doubled since the last sweep, which is amortized O(1).
    fn sweep(&mut self, now: Duration) {
        if self.secrets.len() >= self.sweep_at {
            self.secrets.retain(|_, watched| now < watched.keep_until);
            self.sweep_at = 2 * self.secrets.len().max(1);
        }
    }

    /// Completes a poll, and schedules the following poll for the time `next`. All watchers receive `result`. Pass
    /// `None` after a transient failure, which also discards the previous result.
    pub fn finish_poll(
        &mut self,
        key: &str,
        requester: &Requester,
        result: Option<Result<NewestVersion>>,
        now: Duration,
        next: Duration,
    ) {
        // Ignore a poll that was cancelled or taken over. Its result may be from before the secret was recreated.
        if let Some(watched) = self.secrets.get_mut(key).filter(|watched| watched.poll.is_owned_by(requester)) {
            watched.poll.finish(requester, None);
            watched.last_poll = now;
            watched.next_poll = next;
            watched.result = result.map(|result| (watched.poll_number, result));
        }
    }

    /// Discards the last result and any in-flight poll, because the secret was recreated. The next poll is due now.
    pub fn restart(&mut self, key: &str) -> Option<Requester> {
        let watched = self.secrets.get_mut(key)?;
        watched.result = None;
        watched.next_poll = Duration::ZERO;
        watched.poll.stop()
    }

    /// Forgets all watched secrets and cancels their polls. Dropping the returned requesters wakes their waiters.
    pub fn clear(&mut self) -> impl Iterator<Item = Requester> + use<> {
        std::mem::take(&mut self.secrets).into_values().filter_map(|mut watched| watched.poll.stop())
    }
}

/// Returns `true` if a poll's result is older than the version `seen`.
fn is_stale(result: &Result<NewestVersion>, seen: u64) -> bool {
    result.as_ref().is_ok_and(|newest| newest.as_ref().map_or(0, Version::version) < seen)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn next_action(watches: &mut Watches, key: &str, watcher: (Option<u64>, u64), seconds: u32) -> WatchAction {
        let (first_unseen_poll, seen) = watcher;
        watches.next_action(
            &key.into(),
            Watcher { first_unseen_poll, seen, interval: 10 * SECOND, limit: 5 * SECOND },
            SECOND * seconds,
        )
    }

    #[test]
    fn watcher_waits_for_in_flight_poll_and_takes_over_abandoned_one() {
        let mut watches = Watches::default();
        let WatchAction::Poll(1, requester) = next_action(&mut watches, "s", (None, 0), 0) else {
            panic!("expected a poll")
        };
        watches.finish_poll("s", &requester, Some(Ok(None)), SECOND, 11 * SECOND);
        // The client has since seen a newer version.
        let WatchAction::Poll(2, requester) = next_action(&mut watches, "s", (Some(2), 1), 11) else {
            panic!("expected a poll")
        };
        assert!(
            matches!(next_action(&mut watches, "s", (None, 1), 11), WatchAction::Wait(Some(2), ..)),
            "a new watcher waits"
        );
        drop(requester);
        assert!(
            matches!(next_action(&mut watches, "s", (Some(2), 1), 2), WatchAction::Poll(..)),
            "a woken watcher polls"
        );
    }

    #[test]
    fn unwatched_secret_is_removed_when_others_are_added() {
        let mut watches = Watches::default();
        for (number, key) in (0..).zip(["s", "other", "third"]) {
            assert!(matches!(next_action(&mut watches, key, (None, 0), number * 1000), WatchAction::Poll(..)));
        }
        assert_eq!(watches.secrets.len(), 1);
    }
}
