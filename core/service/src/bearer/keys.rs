//! Caches and refreshes an issuer's keys.
//!
//! | rule | time |
//! |---|---|
//! | key lifetime from the start of the fetch, after which a withdrawn key is rejected | [`KEYS_MAX_AGE`], 60 s |
//! | age at which one caller refreshes the keys while the others keep using them | [`REFRESH`], 30 s |
//! | key lifetime from the start of the last successful fetch, while fetches fail | `AUTH_JWKS_TTL_S` |
//! | minimum interval between fetches for an unknown `kid`, which the caller waits for | [`MIN_INTERVAL`], 1 s |
//! | age at which a token that the keys don't verify causes a fetch | [`MIN_INTERVAL`], 1 s |
//! | backoff after a failed fetch | [`FAILURE_BACKOFF`], 5 s |
//! | fetch timeout, including discovery | [`FETCH_TIMEOUT`], 5 s |
//! | minimum interval after a cancelled fetch | [`MIN_INTERVAL`], 1 s |
//!
//! These limits keep one caller from starving the others. Bogus key IDs trigger at most one shared fetch per second.
//! Up to [`MAX_WAITERS`] callers wait for it, because after a key rotation every request has an unknown key ID. Each
//! occupies a request slot, so only [`MAX_WAITERS_IN_FLOOD`] do while forged tokens keep arriving. The rest are told to
//! retry in a second.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::{Host, LEASE, Notice, Now, Requester, SharedRequest, Waiter, within};

use super::issuer::Source;
use super::jwk::{Algorithm, Key};
use crate::settings::KEYS_MAX_AGE;
use crate::{Code, Error};

/// The age at which keys are refreshed.
pub(super) const REFRESH: Duration = Duration::from_secs(30);
/// How long a fetch failure is cached.
pub(super) const FAILURE_BACKOFF: Duration = Duration::from_secs(5);
/// The minimum time between the starts of two fetches, if the first was cancelled or the second is for an unknown key
/// ID. It keeps disconnecting callers and forged tokens from flooding the issuer.
pub(super) const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of callers that wait for newer keys: half of the server's default number of request slots.
const MAX_WAITERS: usize = 128;
/// The same during a flood, which means that more tokens than this were rejected within [`FLOOD_WINDOW`].
const MAX_WAITERS_IN_FLOOD: usize = 32;
const FLOOD_WINDOW: Duration = Duration::from_secs(10);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of keys tried per token.
const MAX_CANDIDATES: usize = 4;

/// An entry in the issuer's key set.
#[derive(Debug)]
pub(super) struct KeyEntry {
    pub kid: Option<String>,
    /// The key, or why it can't be used.
    pub key: Result<Key, &'static str>,
}

/// The keys from one fetch. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct KeySet {
    keys: Arc<[KeyEntry]>,
    /// The sequence number of the fetch.
    pub generation: u64,
    /// The time from which the keys' age is measured: the start of their fetch. Failed refreshes move it forward.
    pub fetched: Duration,
    /// The upper bound for `fetched`, which limits how long failed fetches can extend the keys' lifetime.
    latest: Duration,
    /// The same two times on the wall clock. Only that clock advances while a machine is paused.
    fetched_wall: Duration,
    latest_wall: Duration,
}

impl KeySet {
    /// Returns `true` if the set has a key with this ID, even an unusable one.
    pub fn has(&self, kid: &str) -> bool {
        self.named(Some(kid)).next().is_some()
    }

    fn named(&self, kid: Option<&str>) -> impl Iterator<Item = &KeyEntry> {
        self.keys.iter().filter(move |listed| kid.is_none() || listed.kid.as_deref() == kid)
    }

    /// Returns the keys that match a token's header: up to four, since key IDs need not be unique.
    pub fn candidates(&self, kid: Option<&str>, algorithm: Algorithm) -> impl Iterator<Item = &Key> {
        let usable = self.named(kid).filter_map(|listed| listed.key.as_ref().ok());
        usable.filter(move |key| key.fits(algorithm)).take(MAX_CANDIDATES)
    }

    /// Returns the reason why the key with this ID is unusable, or `None` if it is usable or unknown.
    pub fn flaw(&self, kid: &str) -> Option<&'static str> {
        self.named(Some(kid)).find_map(|listed| listed.key.as_ref().err().copied())
    }
}

/// The key cache for one issuer.
#[derive(Debug)]
pub(super) struct Keys {
    source: Source,
    outage: Duration,
    /// Counts waiters: each caller with an unknown key ID holds a clone.
    waiting: Arc<()>,
    state: Mutex<State>,
}

impl Keys {
    /// Creates an empty cache. `outage` is how long keys stay valid, from the start of their fetch, while refreshes
    /// fail.
    pub fn new(source: Source, outage: Duration) -> Self {
        Self { source, outage, waiting: Arc::default(), state: Mutex::default() }
    }

    /// Returns the number of fetches started so far.
    pub fn fetch_count(&self) -> u64 {
        self.lock().fetches
    }

    /// Returns valid keys from a fetch later than number `after` (0 for any). Starts a fetch if needed, or waits for
    /// the one in flight.
    pub async fn get<H: Host>(&self, host: &H, after: u64) -> crate::Result<KeySet> {
        let _slot = (after > 0).then(|| self.waiting.clone());
        let is_crowded =
            after > 0 && Arc::strong_count(&self.waiting) > self.lock().max_waiters(host.now().monotonic) + 1;
        loop {
            // The lock is released before anything is awaited.
            let next = self.lock().next(host.now(), after, is_crowded);
            match next {
                Next::Use(set) => return Ok(set),
                Next::Fail(error) => {
                    // While the issuer hangs, forged tokens end here after holding their slots.
                    if after > 0 && error.code() != Code::Overloaded {
                        self.count_rejection(host.now().monotonic);
                    }
                    return Err(error);
                }
                // Cap the wait: a cancelled fetch wakes only one waiter, which may be cancelled too.
                Next::Wait(waiter, limit) => waiter.wait(host, limit.min(MIN_INTERVAL)).await,
                Next::Pause(time) => host.sleep(time).await,
                Next::Fetch(requester) => {
                    // Boxed to keep the future small for requests that use cached keys.
                    let fetched = Box::pin(within(host, FETCH_TIMEOUT, self.source.fetch(host))).await;
                    let late = || Err(keys_error("the issuer did not respond within 5 s"));
                    self.end_fetch(host, &requester, fetched.unwrap_or_else(late));
                }
            }
        }
    }

    /// Stores the result of a fetch, and warns if refreshes begin to fail, which the cached keys would hide.
    fn end_fetch<H: Host>(&self, host: &H, requester: &Requester, fetched: crate::Result<Vec<KeyEntry>>) {
        let now = host.now().monotonic;
        let mut state = self.lock();
        let was_failing = state.failed.is_some();
        state.end(requester, now, self.outage, fetched);
        if !was_failing && let (Some(set), Some((_, error))) = (&state.set, &state.failed) {
            let left = set.latest.saturating_add(KEYS_MAX_AGE).saturating_sub(now).as_secs();
            let origin = self.source.origin();
            let message = match left {
                0 => format!("the keys from {origin} have expired, so their tokens get 503: {error}"),
                _ => format!("the keys from {origin} expire in {left} s, after which their tokens get 503: {error}"),
            };
            drop(state);
            host.notice(&Notice::KeysNotRefreshed { message: &message });
        }
    }

    /// Returns keys that are newer than `set`, which failed to verify a token: the issuer may have replaced a key
    /// without changing its ID. Returns `None` if `set` is under a second old, or the fetch fails.
    pub async fn newer<H: Host>(&self, host: &H, set: &KeySet) -> Option<KeySet> {
        if host.now().monotonic.saturating_sub(set.fetched) < MIN_INTERVAL {
            return None;
        }
        self.get(host, set.generation).await.ok()
    }

    /// Records a token that no key verifies.
    pub fn count_rejection(&self, now: Duration) {
        let mut state = self.lock();
        state.rejections.push_front(now);
        state.rejections.truncate(MAX_WAITERS_IN_FLOOD + 1);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Every update leaves the state consistent, so poisoning can be ignored.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates a [`Code::KeysUnreachable`] error.
pub(super) fn keys_error(reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Code::KeysUnreachable).because(reason)
}

/// The cache's state machine. It does no I/O.
#[derive(Debug, Default)]
struct State {
    set: Option<KeySet>,
    /// The in-flight fetch.
    request: SharedRequest,
    /// The number of fetches started. `began` is the start time of the last one.
    fetches: u64,
    began: Duration,
    began_wall: Duration,
    /// When the last fetch failed, and why.
    failed: Option<(Duration, Error)>,
    /// When the most recent tokens were rejected, newest first.
    rejections: VecDeque<Duration>,
}

/// The caller's next step.
#[derive(Debug)]
enum Next {
    Use(KeySet),
    Fail(Error),
    Fetch(Requester),
    /// Wait for another caller's fetch.
    Wait(Waiter, Duration),
    /// Sleep, because the last fetch started too recently.
    Pause(Duration),
}

impl State {
    fn max_waiters(&self, now: Duration) -> usize {
        let oldest = self.rejections.get(MAX_WAITERS_IN_FLOOD);
        let is_flooded = oldest.is_some_and(|time| now.saturating_sub(*time) < FLOOD_WINDOW);
        if is_flooded { MAX_WAITERS_IN_FLOOD } else { MAX_WAITERS }
    }

    fn next(&mut self, at: Now, after: u64, is_crowded: bool) -> Next {
        let now = at.monotonic;
        let age = |set: &KeySet| now.saturating_sub(set.fetched).max(at.wall.saturating_sub(set.fetched_wall));
        let current = self.set.clone().filter(|set| set.generation > after && age(set) < KEYS_MAX_AGE);
        let failed = self.failed.clone().filter(|(at, _)| now.saturating_sub(*at) < FAILURE_BACKOFF);
        let in_flight = self.request.in_flight(now);
        let is_limited = after > 0 || self.request.is_abandoned();
        let pause =
            if is_limited { self.began.saturating_add(MIN_INTERVAL).saturating_sub(now) } else { Duration::ZERO };
        let can_fetch = in_flight.is_none() && failed.is_none() && pause.is_zero();
        if let Some(set) = current.filter(|set| after > 0 || age(set) < REFRESH || !can_fetch) {
            return Next::Use(set);
        }
        if let Some((at, error)) = failed {
            return Next::Fail(error.with_retry_after(FAILURE_BACKOFF.saturating_sub(now.saturating_sub(at))));
        }
        if is_crowded && !can_fetch {
            let reason = "too many requests are waiting for the issuer's keys to refresh";
            return Next::Fail(Error::new(Code::Overloaded).because(reason).with_retry_after(MIN_INTERVAL));
        }
        if let Some((waiter, left)) = in_flight {
            return Next::Wait(waiter, left);
        }
        if !pause.is_zero() {
            return Next::Pause(pause);
        }
        self.fetches = self.fetches.saturating_add(1);
        self.began = now;
        self.began_wall = at.wall;
        Next::Fetch(self.request.begin(now, LEASE))
    }

    fn end(&mut self, requester: &Requester, now: Duration, outage: Duration, fetched: crate::Result<Vec<KeyEntry>>) {
        // Discard the result if this caller stalled past its lease: the caller that took over has newer keys.
        if !self.request.finish(requester, None) {
            return;
        }
        let began = self.began;
        match fetched {
            Ok(keys) => {
                let latest = |began: Duration| began.saturating_add(outage).saturating_sub(KEYS_MAX_AGE);
                self.set = Some(KeySet {
                    keys: keys.into(),
                    generation: self.fetches,
                    fetched: began,
                    latest: latest(began),
                    fetched_wall: self.began_wall,
                    latest_wall: latest(self.began_wall),
                });
                self.failed = None;
            }
            Err(error) => {
                if let Some(set) = &mut self.set {
                    set.fetched = set.fetched.max(began.min(set.latest));
                    set.fetched_wall = set.fetched_wall.max(self.began_wall.min(set.latest_wall));
                }
                self.failed = Some((now, error));
            }
        }
    }
}
