//! The issuer's keys: when they are fetched, and how long they count.
//!
//! | rule | time |
//! |---|---|
//! | keys count from the beginning of their fetch, so a withdrawn key is refused after that time | [`KEYS_MAX_AGE`], 60 s |
//! | they are fetched again before that; meanwhile the other callers use the old ones | after [`REFRESH`], 30 s |
//! | while fetches fail, the last keys count on | for `AUTH_JWKS_TTL_S` after the beginning of their fetch |
//! | a token with an unknown `kid` waits for newer keys; such a fetch begins at most once | in [`PAUSE`], 1 s |
//! | after a failed fetch, none is tried | for [`FAILURE_PAUSE`], 5 s |
//! | a fetch, which begins with discovery where no address is configured, takes at most | [`FETCH_LIMIT`], 5 s |
//! | after a fetch whose caller hung up, the next one begins | after [`PAUSE`], 1 s |
//!
//! So nobody can use up what others need: made-up key ids cause one fetch a second, which brings everybody's new keys, and
//! [`MOST_WAITING`] callers wait for it at a time. The others are told to come back in a second.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::{Host, LEASE, Requester, SharedRequest, Waiter, within};

use super::issuer::Source;
use super::jwk::{Algorithm, Key};
use crate::settings::KEYS_MAX_AGE;
use crate::{Code, Error};

/// After how long they are fetched anew.
pub(super) const REFRESH: Duration = Duration::from_secs(30);
/// How long a failure is shared instead of tried again.
pub(super) const FAILURE_PAUSE: Duration = Duration::from_secs(5);
/// How long after the beginning of a fetch the next one may begin, if it was abandoned or if the next one is for an unknown
/// key id. So neither callers who hang up nor tokens that are made up can flood the issuer.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// How many callers with an unknown key id wait until the next fetch may begin. Each of them takes the place of a request.
const MOST_WAITING: usize = 32;
/// How long a fetch may take.
const FETCH_LIMIT: Duration = Duration::from_secs(5);
/// How many keys are tried for one token.
const MAX_TRIES: usize = 4;

/// A key of the issuer's set.
#[derive(Debug)]
pub(super) struct Listed {
    pub kid: Option<String>,
    /// The key, or why it can't be used.
    pub key: Result<Key, &'static str>,
}

/// The keys of one fetch. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct KeySet {
    keys: Arc<[Listed]>,
    /// Which fetch it was.
    generation: u64,
    /// When the issuer was asked last: when this fetch began, or a later one that failed.
    pub fetched: Duration,
    /// What `fetched` becomes at the latest.
    latest: Duration,
}

impl KeySet {
    /// Whether there is a key of this id, whatever it is for.
    pub fn has(&self, kid: &str) -> bool {
        self.named(Some(kid)).next().is_some()
    }

    fn named(&self, kid: Option<&str>) -> impl Iterator<Item = &Listed> {
        self.keys.iter().filter(move |listed| kid.is_none() || listed.kid.as_deref() == kid)
    }

    /// The keys that may have signed a token with this header: at most four, for a set may have a name twice.
    pub fn candidates(&self, kid: Option<&str>, algorithm: Algorithm) -> impl Iterator<Item = &Key> {
        let usable = self.named(kid).filter_map(|listed| listed.key.as_ref().ok());
        usable.filter(move |key| key.fits(algorithm)).take(MAX_TRIES)
    }

    /// Why the key of this id can't be used.
    pub fn flaw(&self, kid: &str) -> Option<&'static str> {
        self.named(Some(kid)).find_map(|listed| listed.key.as_ref().err().copied())
    }
}

/// The cache of the keys of one issuer.
#[derive(Debug)]
pub(super) struct Keys {
    source: Source,
    outage: Duration,
    /// Each caller with an unknown key id holds a clone.
    waiting: Arc<()>,
    state: Mutex<State>,
}

impl Keys {
    /// `outage` is how long keys count after the beginning of their fetch while newer ones can't be fetched.
    pub fn new(source: Source, outage: Duration) -> Self {
        Self { source, outage, waiting: Arc::default(), state: Mutex::default() }
    }

    /// How many fetches have begun.
    pub fn begun(&self) -> u64 {
        self.lock().fetches
    }

    /// The keys that count, of a later fetch than the one with this number; 0 for any. Fetches them if that is called for, or
    /// waits for the caller who does.
    pub async fn get<H: Host>(&self, host: &H, after: u64) -> crate::Result<KeySet> {
        let _place = (after > 0).then(|| self.waiting.clone());
        let is_crowded = after > 0 && Arc::strong_count(&self.waiting) > MOST_WAITING + 1;
        loop {
            // The lock is released before anything is awaited.
            let next = self.lock().next(host.now().monotonic, after, is_crowded);
            match next {
                Next::Use(set) => return Ok(set),
                Next::Refuse(error) => return Err(error),
                // Only one of those who wait is told that a fetch was abandoned, and it may go away as well.
                Next::Wait(waiter, limit) => waiter.wait(host, limit.min(PAUSE)).await,
                Next::Pause(time) => host.sleep(time).await,
                Next::Fetch(requester) => {
                    let fetched = within(host, FETCH_LIMIT, self.source.fetch(host)).await;
                    let late = || Err(keys_error("the issuer did not answer within 5 s"));
                    self.lock().end(&requester, host.now().monotonic, self.outage, fetched.unwrap_or_else(late));
                }
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Each change leaves it valid, so what a panic left behind is, too.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An error that says what is wrong with the issuer.
pub(super) fn keys_error(reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Code::KeysUnreachable).because(reason)
}

/// What is known of the keys. It decides, and does nothing.
#[derive(Debug, Default)]
struct State {
    set: Option<KeySet>,
    /// The fetch under way.
    request: SharedRequest,
    /// How many fetches there were, and when the last one began.
    fetches: u64,
    began: Duration,
    /// When the last fetch failed, and why.
    failed: Option<(Duration, Error)>,
}

/// What a caller does next.
#[derive(Debug)]
enum Next {
    Use(KeySet),
    Refuse(Error),
    Fetch(Requester),
    /// Waits for the fetch of another caller.
    Wait(Waiter, Duration),
    /// Waits, since the last fetch began a moment ago.
    Pause(Duration),
}

impl State {
    fn next(&mut self, now: Duration, after: u64, is_crowded: bool) -> Next {
        let age = |set: &KeySet| now.saturating_sub(set.fetched);
        let current = self.set.clone().filter(|set| set.generation > after && age(set) < KEYS_MAX_AGE);
        let failed = self.failed.clone().filter(|(at, _)| now.saturating_sub(*at) < FAILURE_PAUSE);
        let under_way = self.request.under_way(now);
        let is_limited = after > 0 || self.request.is_abandoned();
        let pause = if is_limited { self.began.saturating_add(PAUSE).saturating_sub(now) } else { Duration::ZERO };
        let can_fetch = under_way.is_none() && failed.is_none() && pause.is_zero();
        if let Some(set) = current.filter(|set| after > 0 || age(set) < REFRESH || !can_fetch) {
            return Next::Use(set);
        }
        if let Some((at, error)) = failed {
            return Next::Refuse(error.with_retry_after(FAILURE_PAUSE.saturating_sub(now.saturating_sub(at))));
        }
        if is_crowded && !can_fetch {
            let reason = "too many callers wait for newer keys of the issuer";
            return Next::Refuse(keys_error(reason).with_retry_after(PAUSE));
        }
        if let Some((waiter, left)) = under_way {
            return Next::Wait(waiter, left);
        }
        if !pause.is_zero() {
            return Next::Pause(pause);
        }
        self.fetches = self.fetches.saturating_add(1);
        self.began = now;
        Next::Fetch(self.request.begin(now, LEASE))
    }

    fn end(&mut self, requester: &Requester, now: Duration, outage: Duration, fetched: crate::Result<Vec<Listed>>) {
        // A caller who was suspended for longer than the lease brings older keys than the one who took over.
        if !self.request.finish(requester, None) {
            return;
        }
        let began = self.began;
        match fetched {
            Ok(keys) => {
                let latest = began.saturating_add(outage).saturating_sub(KEYS_MAX_AGE);
                self.set = Some(KeySet { keys: keys.into(), generation: self.fetches, fetched: began, latest });
                self.failed = None;
            }
            Err(error) => {
                if let Some(set) = &mut self.set {
                    set.fetched = set.fetched.max(began.min(set.latest));
                }
                self.failed = Some((now, error));
            }
        }
    }
}
