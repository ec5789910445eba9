//! A ring buffer of recent events, for subscribers and the development audit endpoint.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::{Host, within};
use serde::{Serialize, Serializer};

use super::event::Event;
use super::time::rfc3339;

/// How many events are kept in memory.
pub const RECENT_EVENTS: usize = 1000;

/// How often a subscriber looks for events in runtimes where one request can't wake another.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A page of recent events.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Page {
    /// The events, newest first.
    #[serde(serialize_with = "items")]
    pub items: Vec<Arc<Event>>,
    /// How many events were skipped.
    pub offset: usize,
    /// The maximum page size.
    pub limit: usize,
    /// The number of events that match the filter, across all pages.
    pub total: usize,
}

fn items<S: Serializer>(items: &[Arc<Event>], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(items.iter().map(|event| &**event))
}

pub(super) struct Recent {
    /// Identifies this enforcer in events and their IDs, since every enforcer counts from 1.
    source_id: String,
    state: Mutex<State>,
    changed: event_listener::Event,
}

#[derive(Default)]
struct State {
    last: u64,
    events: VecDeque<Arc<Event>>,
}

impl Recent {
    pub(super) fn new(source_id: String) -> Self {
        Self { source_id, state: Mutex::default(), changed: event_listener::Event::new() }
    }

    /// Formats an event ID, which a subscriber can use to resume.
    fn id(&self, sequence: u64) -> String {
        format!("{}-{sequence}", self.source_id)
    }

    /// Parses the sequence number from an event ID. Returns `None` if this process didn't issue the ID.
    fn number(&self, id: &str) -> Option<u64> {
        let number = id.strip_prefix(self.source_id.as_str())?.strip_prefix('-')?.parse().ok()?;
        (number <= self.last()).then_some(number)
    }

    /// Returns the sequence number of the last event older than `ts`.
    fn before(&self, ts: &str) -> u64 {
        let state = self.lock();
        let newer = state.events.iter().rev().take_while(|event| event.ts.as_str() >= ts).count();
        state.last.saturating_sub(newer as u64)
    }

    pub(super) fn push(&self, mut event: Event) -> Arc<Event> {
        event.source_id.clone_from(&self.source_id);
        let recorded = {
            let mut state = self.lock();
            state.last += 1;
            event.sequence = state.last;
            let recorded = Arc::new(event);
            if state.events.len() == RECENT_EVENTS {
                state.events.pop_front();
            }
            state.events.push_back(Arc::clone(&recorded));
            recorded
        };
        // Notify outside the lock, since this may run wakers.
        self.changed.notify(usize::MAX);
        recorded
    }

    pub(super) fn page(&self, filter: Option<&str>, offset: usize, limit: usize) -> Page {
        // Filter a copy, since holding the lock blocks every request that records an event.
        let mut events: Vec<_> = self.lock().events.iter().rev().cloned().collect();
        events.retain(|event| filter.is_none_or(|text| event.mentions(text)));
        let total = events.len();
        Page { items: events.into_iter().skip(offset).take(limit).collect(), offset, limit, total }
    }

    pub(super) fn last(&self) -> u64 {
        self.lock().last
    }

    /// Returns the first event after `sequence` that is still in the buffer.
    fn after(&self, sequence: u64) -> Option<Arc<Event>> {
        let state = self.lock();
        let oldest = state.events.front()?.sequence;
        let index = sequence.saturating_add(1).saturating_sub(oldest);
        state.events.get(usize::try_from(index).ok()?).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A subscription to audit events. A subscriber that lags by more than [`RECENT_EVENTS`] loses the oldest events, and
/// is told how many.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::audit::{Audit, Effect, Kind};
/// use baokit::service::{caller::Caller, purpose::Purpose, settings::Settings};
///
/// let audit = Audit::new(&Settings::from_lookup(|_| None).unwrap(), [7; 32]);
/// let now = std::time::Duration::ZERO; // since the Unix epoch
/// let mut subscription = audit.subscribe(None);
/// audit.record(audit.event(Kind::Deny, Effect::Deny, Purpose::Write, &Caller::anonymous(), None, now));
/// // A server awaits `next()` instead.
/// let delivery = subscription.try_next().unwrap();
/// assert!(delivery.to_server_sent_event().contains("\nevent: SECRET_DENY\ndata: {"));
/// // After reconnecting, resume where the last subscription left off.
/// let later = audit.subscribe(Some(&delivery.id));
/// # drop(later);
/// ```
pub struct Subscription {
    recent: Arc<Recent>,
    seen: u64,
    /// The sequence number of the last event that is too old to deliver.
    oldest: u64,
    lifetime: Option<Duration>,
}

impl Subscription {
    pub(super) fn new(recent: Arc<Recent>, after: Option<&str>) -> Self {
        // Start from the oldest event if the ID is from another process, since the subscriber may have seen none here.
        let seen = after.map_or_else(|| recent.last(), |id| recent.number(id).unwrap_or_default());
        Self { recent, seen, oldest: 0, lifetime: None }
    }

    pub(crate) fn lasting(mut self, time: Duration) -> Self {
        self.lifetime = Some(time);
        self
    }

    /// Skips events older than the wall-clock time `wall`.
    pub(crate) fn not_before(mut self, wall: Duration) -> Self {
        self.oldest = self.recent.before(&rfc3339(wall));
        // Don't report the skipped events as missed to a subscriber that is new to this process.
        self.seen = if self.seen == 0 { self.oldest } else { self.seen };
        self
    }

    /// Returns the first message of a server-sent event stream, which carries the ID that the stream starts after.
    #[must_use]
    pub fn to_server_sent_event(&self) -> String {
        format!("id: {}\n\n", self.recent.id(self.seen))
    }

    /// Returns the subscription's maximum duration, or `None` if it is unlimited. The host must enforce the limit.
    #[must_use]
    pub fn lasts(&self) -> Option<Duration> {
        self.lifetime
    }

    /// Waits for the next event. This method is cancel safe.
    pub async fn next(&mut self) -> Delivery {
        loop {
            if let Some(delivery) = self.try_next() {
                return delivery;
            }
            let changed = self.recent.changed.listen();
            // An event may have arrived before the listener was registered.
            if let Some(delivery) = self.try_next() {
                return delivery;
            }
            changed.await;
        }
    }

    /// Returns the next server-sent event, or a comment that keeps the connection open if none arrives within `limit`.
    pub async fn next_server_sent_event(&mut self, host: &impl Host, limit: Duration) -> String {
        let next = async {
            while !host.wakes_across_tasks() {
                if let Some(delivery) = self.try_next() {
                    return delivery;
                }
                host.sleep(POLL_INTERVAL).await;
            }
            self.next().await
        };
        within(host, limit, next).await.map_or_else(|| ":\n\n".to_owned(), |event| event.to_server_sent_event())
    }

    /// Returns the next event, if any, without waiting.
    pub fn try_next(&mut self) -> Option<Delivery> {
        let event = self.recent.after(self.seen.max(self.oldest))?;
        let missed = event.sequence.saturating_sub(self.seen).saturating_sub(1);
        self.seen = event.sequence;
        Some(Delivery { missed, id: self.recent.id(event.sequence), event })
    }
}

/// An event delivered to a subscriber.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Delivery {
    /// How many events before this one were lost.
    pub missed: u64,
    /// The event ID, which a later subscription can resume from.
    pub id: String,
    /// The event and its sequence number.
    pub event: Arc<Event>,
}

impl Delivery {
    /// Formats a server-sent event, with the kind as its name and the JSON as its data. If events were lost, an
    /// `EVENTS_MISSED` event with `{"missed": n}` precedes it.
    #[must_use]
    pub fn to_server_sent_event(&self) -> String {
        let event = &*self.event;
        let mut text = String::new();
        if self.missed > 0 {
            text = format!("event: EVENTS_MISSED\ndata: {{\"missed\":{}}}\n\n", self.missed);
        }
        // Serialising can't fail, since events contain only strings and numbers.
        let data = serde_json::to_string(event).unwrap_or_default();
        text + &format!("id: {}\nevent: {}\ndata: {data}\n\n", self.id, event.event.as_str())
    }
}
