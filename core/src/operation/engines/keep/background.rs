//! The background task of a kept credential, and the check that it still runs.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Waker;
use std::time::Duration;

use super::{OnDrop, Task, TaskRole};
use crate::host::{Host, Notice};
use crate::session::kept::upkeep::Upkeep;
use crate::session::kept::watchdog::Stall;

impl<H: Host + Clone> Task<H> {
    /// Returns the background task. See [`super::Kept::upkeep`].
    pub(super) fn into_background(self) -> impl Future<Output = ()> {
        // Register the task now with the watchdog, which detects a task that doesn't run. Inside the future would be
        // too late, because an idle runtime may never poll it.
        self.entry.with(|state| state.watchdog.task_created());
        let entry = self.entry.clone();
        let registration = OnDrop(move || entry.with(|state| state.watchdog.task_dropped()));
        async move {
            let _registration = registration;
            let entry = &self.entry;
            if entry.with(|state| std::mem::replace(&mut state.has_runner, true)) {
                return;
            }
            let _stop = OnDrop(|| entry.with(|state| (state.has_runner, state.upkeep.has_changed) = (false, true)));
            let is_finished = |upkeep: &mut Upkeep, now| upkeep.is_finished(now).then_some(Ok(()));
            let mut jobs = pin!(self.run_until(TaskRole::Runner, Duration::MAX, is_finished));
            poll_fn(|context| {
                entry.with(|state| state.watchdog.task_polled(context.waker()));
                jobs.as_mut().poll(context).map(drop)
            })
            .await;
        }
    }

    /// Runs beside the background task's job `number`, and returns if that job should be cancelled.
    pub(super) async fn supervise(&self, number: u64) {
        loop {
            let changed = self.listen();
            let now = self.now().monotonic;
            let Some(next_check) = self.entry.with(|state| state.upkeep.supervise(number, now)) else { return };
            self.wait_for_change(changed, next_check.saturating_sub(now)).await;
        }
    }

    /// Wakes the background task because a job is overdue. If the task was dropped or has ignored earlier wakeups,
    /// warns once and returns the kind of stall.
    pub(super) fn wake_background(&self, now: Duration) -> Option<Stall> {
        let (stall, waker) = self.entry.with(|state| {
            state.upkeep.has_changed = true;
            state.watchdog.record_overdue_work(now)
        });
        // Setting `has_changed` isn't enough, because the task doesn't listen for changes while it has a request in
        // flight. So use its waker too.
        waker.filter(|_| self.client.host.wakes_across_tasks()).into_iter().for_each(Waker::wake);
        let stall = stall?;
        if self.entry.with(|state| state.watchdog.should_warn()) {
            let uri = self.entry.source.uri();
            let error = stall.error().to_string();
            self.client.host.notice(&Notice::UpkeepFailed { name: self.client.shared.name(&uri), error: &error });
        }
        Some(stall)
    }
}
