//! Detects that a credential's background task no longer runs, because its runtime has shut down or is idle.
//!
//! Overdue work alone proves nothing: after a suspension, the task is late but about to run. So a caller that finds
//! overdue work wakes the task, and the task counts as idle only if it still isn't polled.

use std::task::Waker;
use std::time::Duration;

use crate::error::{Code, Error};

/// How long a task may take to react to a wakeup.
const WAKEUP_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Why a credential's background task isn't running an overdue fetch or renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stall {
    /// The task has missed one wakeup. The process may have been suspended again right after it.
    Suspected,
    /// The task has missed several wakeups in a row.
    Idle,
    /// The task was dropped.
    Stopped,
}

impl Stall {
    /// Returns the error that reports the stall. Connection pools treat its code as temporary, and keep their last
    /// password.
    pub fn error(self) -> Error {
        let reason = match self {
            Self::Suspected | Self::Idle => "its background task isn't being run: the runtime is idle or blocked",
            Self::Stopped => "its background task has stopped: the runtime has shut down",
        };
        Error::new(Code::CredentialExpired).because(reason).with_advice(
            "call keep on a runtime that keeps running; in synchronous Rust, hold a multi-thread runtime for as long \
             as the handle",
        )
    }
}

#[derive(Debug, Default)]
pub(crate) struct Watchdog {
    /// The number of background tasks that exist. `None` if there never was one, as on Cloudflare Workers.
    tasks: Option<usize>,
    waker: Option<Waker>,
    /// The time of the last wakeup that the task hasn't reacted to.
    woken_at: Option<Duration>,
    missed_wakeups: u8,
    has_warned: bool,
}

impl Watchdog {
    pub fn task_created(&mut self) {
        *self.tasks.get_or_insert(0) += 1;
    }

    pub fn task_dropped(&mut self) {
        self.tasks = self.tasks.map(|tasks| tasks.saturating_sub(1));
        // Break the reference cycle: the waker may own the task, and the task owns this state.
        if self.tasks == Some(0) {
            self.waker = None;
        }
    }

    /// Records that the background task is being polled, which clears any missed wakeups.
    pub fn task_polled(&mut self, waker: &Waker) {
        *self = Self { tasks: self.tasks, waker: Some(waker.clone()), ..Self::default() };
    }

    /// Records that a caller has found overdue work. Returns the stall, if there is one, and a waker that the caller
    /// must wake after it has released the lock.
    pub fn record_overdue_work(&mut self, now: Duration) -> (Option<Stall>, Option<Waker>) {
        match self.tasks {
            None => return (None, None),
            Some(0) => return (Some(Stall::Stopped), None),
            Some(_) => {}
        }
        let woken_at = *self.woken_at.get_or_insert(now);
        if now.saturating_sub(woken_at) >= WAKEUP_GRACE_PERIOD {
            self.woken_at = Some(now);
            self.missed_wakeups = self.missed_wakeups.saturating_add(1);
        }
        let stall = match self.missed_wakeups {
            0 => None,
            1 => Some(Stall::Suspected),
            _ => Some(Stall::Idle),
        };
        (stall, self.waker.take())
    }

    /// Returns `true` only the first time that it is called for a stall, so that the host is warned once.
    pub fn should_warn(&mut self) -> bool {
        !std::mem::replace(&mut self.has_warned, true)
    }
}
