//! Records audit events on a dedicated thread, so that a full disk or a blocked pipe doesn't stall requests.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, iter, thread};

use baokit_service::audit::{Event, Sink, SinkFailed};

/// The maximum number of queued events, about 8 MB.
const CAPACITY: usize = 8192;
/// How long the sink may spend on one event before auditing is reported as failing.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before retrying an event that the sink failed to record.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long the thread pauses once the queue is empty. Events that arrive meanwhile don't have to wake it, which would
/// cost more than recording them.
const BATCH_DELAY: Duration = Duration::from_millis(2);

/// A queue in front of a slow sink, such as a file. Clones share the queue.
///
/// Each event is retried until the sink records it, so a temporarily full disk loses nothing. If an event takes more
/// than a second, or 8192 are queued, [`record`](Sink::record) fails and this is logged. Events that don't fit in the
/// queue are dropped and counted.
///
/// `AUDIT_REQUIRED` rejects requests in both cases, and also from the sink's first error until its next success.
///
/// ```
/// use std::time::Duration;
///
/// use baokit::service::{AuditQueue, JsonLines};
/// use baokit_service::audit::Audit;
/// use baokit_service::settings::Settings;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let queue = AuditQueue::new(JsonLines::stderr())?;
/// let random = [7; 32]; // use the system's random source in real code
/// let audit = Audit::new(&Settings::from_lookup(|_| None)?, random).with_sink(queue.clone());
/// # drop(audit);
/// // Before exiting:
/// assert_eq!(queue.finish(Duration::from_secs(5)), 0);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct AuditQueue {
    events: SyncSender<Event>,
    progress: Arc<Progress>,
}

#[derive(Default)]
struct Progress {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The number of events not yet recorded.
    waiting: usize,
    /// The number of events dropped because the queue was full.
    lost: usize,
    /// When the sink started on the current event.
    since: Option<Instant>,
    /// Whether the sink has returned an error for the current event.
    has_failed: bool,
    /// Whether the current failure has been logged.
    is_reported: bool,
}

impl State {
    fn is_stalled(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() >= STALL_TIMEOUT)
    }
}

impl Progress {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AuditQueue {
    /// Creates a queue in front of `sink`.
    ///
    /// # Errors
    /// Fails if the thread can't be spawned.
    pub fn new(sink: impl Sink + 'static) -> io::Result<Self> {
        let (events, received) = sync_channel(CAPACITY);
        let progress = Arc::<Progress>::default();
        let thread_progress = progress.clone();
        thread::Builder::new()
            .name("baokit-audit".to_owned())
            .spawn(move || drain(&received, &sink, &thread_progress))?;
        Ok(Self { events, progress })
    }

    /// Waits up to `limit` for the queue to drain. Returns the number of unrecorded events, including those dropped
    /// earlier. Call it before exiting, once all requests have finished.
    #[must_use]
    pub fn finish(&self, limit: Duration) -> usize {
        let Progress { changed, .. } = &*self.progress;
        let waited = changed.wait_timeout_while(self.progress.lock(), limit, |state| state.waiting > 0);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.waiting + state.lost
    }
}

/// Passes events to the sink until the queue is dropped.
fn drain(events: &Receiver<Event>, sink: &impl Sink, progress: &Arc<Progress>) {
    for first in events {
        for event in iter::once(first).chain(events.try_iter()) {
            deliver(&event, sink, progress);
        }
        progress.changed.notify_all();
        thread::sleep(BATCH_DELAY);
    }
}

/// Retries `event` until it is recorded or the queue is dropped.
fn deliver(event: &Event, sink: &impl Sink, progress: &Arc<Progress>) {
    progress.lock().since = Some(Instant::now());
    while sink.record(event).is_err() && Arc::strong_count(progress) > 1 {
        progress.lock().has_failed = true;
        thread::sleep(RETRY_DELAY);
    }
    let mut state = progress.lock();
    state.waiting -= 1;
    state.since = None;
    state.has_failed = false;
    let has_recovered = state.waiting == 0 && std::mem::take(&mut state.is_reported);
    let lost = state.lost;
    drop(state);
    if has_recovered {
        tracing::info!(lost, "the audit log has recovered");
    }
}

impl Sink for AuditQueue {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        let event = event.clone();
        let mut state = self.progress.lock();
        let is_taken = self.events.try_send(event).is_ok();
        state.waiting += usize::from(is_taken);
        state.lost += usize::from(!is_taken);
        if is_taken && !state.is_stalled() {
            return Ok(());
        }
        let (waiting, is_reported) = (state.waiting, std::mem::replace(&mut state.is_reported, true));
        drop(state);
        if !is_reported {
            tracing::error!(
                waiting,
                "the audit log can't be written: events are queued in memory, and some may be lost"
            );
        }
        Err(SinkFailed)
    }

    fn is_failing(&self) -> Option<bool> {
        let state = self.progress.lock();
        Some(state.has_failed || state.is_stalled() || state.waiting >= CAPACITY)
    }
}
