//! Who watches which secret: its metadata is read once for all who watch it, at times that are spread.
//!
//! Plain data, like the rest of the session. A watcher who comes when a look is due takes it; the others wait for what it
//! shows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::call::kv2::Version;
use crate::error::Result;
use crate::shared_request::{Requester, SharedRequest, Waiter};

/// How soon to look again after a look that showed less than the client has seen.
const SOONEST: Duration = Duration::from_secs(1);

/// For how many looks a secret that nobody asks about is remembered.
const IDLE_LOOKS: u32 = 8;

/// The newest version of a secret, or none where there is no such secret.
pub(crate) type Newest = Option<Version>;

#[derive(Debug, Default)]
struct Watched {
    /// The number of the last look, and what it showed or why it was refused; none if the cluster could not be reached.
    outcome: Option<(u64, Result<Newest>)>,
    /// When the last look ended, and when the next one is due.
    last: Duration,
    next: Duration,
    /// The look that is under way, or the next one, and its number.
    look: SharedRequest,
    number: u64,
    /// Until when it is remembered.
    until: Duration,
}

/// Who watches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watcher {
    /// The number of the first look that it has not heard of; none for one who has just come.
    pub awaits: Option<u64>,
    /// The newest version that the client has seen.
    pub seen: u64,
    pub interval: Duration,
    /// After so long the others don't wait for a look any more.
    pub limit: Duration,
}

/// What a watcher has to do.
#[derive(Debug)]
pub(crate) enum Turn {
    /// Take what the look of this number showed. The watcher awaits the next one then.
    Hear(u64, Result<Newest>),
    /// Look for all, with this number, and hear of it then.
    Look(u64, Requester),
    /// Await the look of this number, but no longer than so long: one may be due then.
    Wait(Option<u64>, Waiter, Duration),
}

/// The watched secrets of one client.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    secrets: BTreeMap<Arc<str>, Watched>,
    /// When there are so many of them, those that nobody asks about are forgotten.
    sweep_at: usize,
    looks: u64,
}

impl Watches {
    /// What a watcher does now.
    ///
    /// What is older than the version that the client has seen is not told, and looked at anew.
    pub fn turn(&mut self, key: &Arc<str>, watcher: Watcher, now: Duration) -> Turn {
        let Watcher { awaits, seen, interval, limit } = watcher;
        self.sweep(now);
        let watched = self.secrets.entry(key.clone()).or_default();
        watched.until = watched.until.max(now.saturating_add(limit).saturating_add(interval * IDLE_LOOKS));
        // Who watches more closely than the one that looked last does not wait as long.
        let mut next = watched.next.min(watched.last.saturating_add(interval * 2));
        if let Some((number, outcome)) =
            watched.outcome.as_ref().filter(|(number, _)| awaits.is_none_or(|first| *number >= first))
        {
            // Who has just come wants to know what is there now, and may be allowed what was refused to others before.
            let is_recent = match awaits {
                Some(_) => now < watched.last.saturating_add(interval * 2),
                None => outcome.is_ok() && now < next.min(watched.last.saturating_add(interval)),
            };
            next = match outcome {
                // Not later than is due anyway: whoever waits is woken if a look was given up, and must find it due.
                outcome if is_old(outcome, seen) => next.min(watched.last.saturating_add(SOONEST)),
                outcome if is_recent => return Turn::Hear(*number, outcome.clone()),
                _ => now,
            };
        }
        if let Some((waiter, left)) = watched.look.under_way(now) {
            return Turn::Wait(Some(watched.number), waiter, left);
        }
        if now < next && !watched.look.is_abandoned() {
            // Another who watches more closely may look before.
            return Turn::Wait(awaits, watched.look.waiter(), next.saturating_sub(now));
        }
        self.looks += 1;
        watched.number = self.looks;
        Turn::Look(self.looks, watched.look.begin(now, limit))
    }

    /// Forgets the secrets that nobody asks about, each time that there are twice as many as were left: so each new
    /// one costs the same, however many are watched.
    fn sweep(&mut self, now: Duration) {
        if self.secrets.len() >= self.sweep_at {
            self.secrets.retain(|_, watched| now < watched.until);
            self.sweep_at = 2 * self.secrets.len().max(1);
        }
    }

    /// A look is over, and the next one is due at `next`. All are told what it showed or why it was refused; if the cluster
    /// could not be reached there is nothing to tell, nor is what was shown before.
    pub fn looked(
        &mut self,
        key: &str,
        requester: &Requester,
        outcome: Option<Result<Newest>>,
        now: Duration,
        next: Duration,
    ) {
        if let Some(watched) = self.secrets.get_mut(key).filter(|watched| watched.look.is_made_by(requester)) {
            watched.look.finish(requester, None);
            (watched.last, watched.next) = (now, next);
            watched.outcome = outcome.map(|outcome| (watched.number, outcome));
        }
    }

    /// The secret was made anew: neither what was seen of it counts, nor what a look under way shows. The next one looks
    /// at once.
    pub fn restart(&mut self, key: &str) -> Option<Requester> {
        let watched = self.secrets.get_mut(key)?;
        (watched.outcome, watched.next) = (None, Duration::ZERO);
        watched.look.stop()
    }

    /// The same for all secrets.
    pub fn clear(&mut self) -> impl Iterator<Item = Requester> + use<> {
        std::mem::take(&mut self.secrets).into_values().filter_map(|mut watched| watched.look.stop())
    }
}

/// Whether a look showed less than the client has seen.
fn is_old(outcome: &Result<Newest>, seen: u64) -> bool {
    outcome.as_ref().is_ok_and(|newest| newest.as_ref().map_or(0, Version::version) < seen)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn turn(watches: &mut Watches, key: &str, watcher: (Option<u64>, u64), seconds: u32) -> Turn {
        let (awaits, seen) = watcher;
        watches.turn(&key.into(), Watcher { awaits, seen, interval: 10 * SECOND, limit: 5 * SECOND }, SECOND * seconds)
    }

    #[test]
    fn who_is_to_wait_has_nothing_to_do_yet_whatever_the_last_look_showed() {
        let mut watches = Watches::default();
        let Turn::Look(1, requester) = turn(&mut watches, "s", (None, 0), 0) else { panic!("the first looks") };
        watches.looked("s", &requester, Some(Ok(None)), SECOND, 11 * SECOND);
        // The client has seen more since.
        let Turn::Look(2, requester) = turn(&mut watches, "s", (Some(2), 1), 11) else { panic!("it is due") };
        assert!(matches!(turn(&mut watches, "s", (None, 1), 11), Turn::Wait(Some(2), ..)), "who has just come waits");
        drop(requester);
        assert!(matches!(turn(&mut watches, "s", (Some(2), 1), 2), Turn::Look(..)), "whoever is woken looks");
    }

    #[test]
    fn a_secret_that_nobody_asks_about_is_forgotten_when_others_are_watched() {
        let mut watches = Watches::default();
        for (number, key) in (0..).zip(["s", "other", "third"]) {
            assert!(matches!(turn(&mut watches, key, (None, 0), number * 1000), Turn::Look(..)));
        }
        assert_eq!(watches.secrets.len(), 1);
    }
}
