//! Watching a secret: its new versions one after the other, by looking at its metadata from time to time.
//!
//! OpenBao tells nobody of a change, so somebody has to ask. All who watch one secret through one client share
//! a look ([`crate::session::watches`]), and the looks of many clients are spread over the interval.

use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::Serialize;

use super::{Client, ReadOptions};
use crate::call::kv2::{Address, Version};
use crate::drive::SharedSession;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::rules::Rule;
use crate::session::watches::{Newest, Turn, Watcher};
use crate::shared_request::Requester;
use crate::uri::tenant::TenantUri;

/// How long from one look to the next, where nothing else is said.
const INTERVAL: Duration = Duration::from_secs(30);

/// The shortest interval: a secret that has to be newer than that is read.
const SHORTEST: Duration = Duration::from_secs(1);

/// The longest.
const LONGEST: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// How much longer than an operation a look may take before another takes it over.
const GRACE: Duration = Duration::from_secs(1);

/// A secret that is being watched. [`Client::watch`] creates one.
#[derive(Debug)]
pub struct Watch {
    /// The client whose guard has admitted it, and whose looks it has heard of.
    client: Weak<SharedSession>,
    uri: TenantUri,
    key: Arc<str>,
    interval: Duration,
    /// The number of the first look that this watcher has not heard of; none if it has just come.
    awaits: Option<u64>,
    /// The version that was told last; none where nothing was, or there is nothing.
    told: Option<Version>,
    /// Whether the last look showed that it is deleted, or that there is nothing.
    is_deleted: bool,
}

/// A change of a watched secret; see [`Client::next_change`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Watched {
    /// The newest version. If the secret was removed with its metadata, it is the last one that was reported.
    pub version: u64,
    /// Whether it is deleted or destroyed.
    pub is_deleted: bool,
}

impl Watch {
    /// Sets the time between two checks: 30 s by default, 1 s to a week, with a quarter of jitter either way.
    #[must_use]
    pub fn every(mut self, interval: Duration) -> Self {
        self.interval = interval.clamp(SHORTEST, LONGEST);
        self
    }

    /// The version, where a look showed one that was not told before.
    fn news(&mut self, newest: Newest) -> Option<Version> {
        let is_told = match (&newest, &self.told) {
            (Some(new), Some(old)) => (new.version(), new.created_time()) == (old.version(), old.created_time()),
            (None, _) => true,
            (Some(_), None) => false,
        };
        self.told.clone_from(&newest);
        newest.filter(|_| !is_told)
    }

    /// The same with deletions and what follows them.
    fn change(&mut self, newest: Newest, now: Duration) -> Option<Watched> {
        let is_deleted = newest.as_ref().is_none_or(|newest| newest.is_gone(now));
        let is_turned = std::mem::replace(&mut self.is_deleted, is_deleted) != is_deleted;
        let told = self.told.clone().filter(|_| is_turned);
        Some(Watched { version: self.news(newest).or(told)?.version(), is_deleted })
    }
}

impl<H: Host> Client<H> {
    /// Watches a secret. Nothing is sent before [`Client::next_version`] is called.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let watch = client.watch("openbao+kv2://secret/app")?;
    /// assert!(client.watch("openbao+kv2://secret/app#token").is_err());
    /// # let _ = watch;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of the URI and of the tenant guard; [`Code::VersionNotAllowed`] for one that pins a version, which
    /// never changes, and [`Code::FragmentNotAllowed`], since a version is of the whole secret.
    pub fn watch(&self, uri: impl AsRef<str>) -> Result<Watch> {
        let uri = self.admit_without_fragment(uri.as_ref())?;
        if uri.uri().version().is_some() {
            return Err(Error::new(Code::VersionNotAllowed).about(uri.uri().to_string()));
        }
        let key = Address::of(uri.uri()).key().into();
        let client = Arc::downgrade(&self.shared);
        Ok(Watch { client, uri, key, interval: INTERVAL, awaits: None, told: None, is_deleted: false })
    }

    /// Waits for the next version of a watched secret: first the newest one, then each new one that a check finds.
    /// Versions between two checks are skipped. A recreated secret is reported too, with a version that may be lower.
    /// Deletions are not: [`Client::next_change`] reports them as well.
    ///
    /// While no node serves, it goes on waiting. It holds no place under the concurrency limit while it waits.
    ///
    /// End point: `GET mount/metadata/path`.
    ///
    /// # Errors
    /// What can't be mended by waiting: [`Code::PermissionDenied`], [`Code::AuthenticationFailed`],
    /// [`Code::MountNotFound`], [`Code::UnsupportedEngine`], [`Code::MalformedAnswer`],
    /// [`Code::RedirectRefused`], [`Code::ClientClosed`]. It may be called again after that.
    /// [`Code::RequestRejected`] for a watch of another client.
    pub async fn next_version(&self, watch: &mut Watch) -> Result<Version> {
        loop {
            let newest = self.hear(watch).await?;
            if let Some(version) = watch.news(newest) {
                return Ok(version);
            }
        }
    }

    /// Waits for the next change of a watched secret like [`Client::next_version`], and also reports when its newest
    /// version is deleted or restored, or the whole secret is removed. If it is deleted already, that is the first change.
    ///
    /// End point: `GET mount/metadata/path`.
    ///
    /// # Errors
    /// Those of [`Client::next_version`].
    pub async fn next_change(&self, watch: &mut Watch) -> Result<Watched> {
        loop {
            let newest = self.hear(watch).await?;
            if let Some(change) = watch.change(newest, self.host.now().wall) {
                return Ok(change);
            }
        }
    }

    /// Waits for the next look, and returns what it showed.
    async fn hear(&self, watch: &mut Watch) -> Result<Newest> {
        if !Weak::ptr_eq(&watch.client, &Arc::downgrade(&self.shared)) {
            let error = Error::new(Code::RequestRejected).about(watch.uri.uri().to_string());
            return Err(error.because("the watch belongs to another client"));
        }
        let limit = self.settings.deadline().saturating_add(GRACE);
        loop {
            let now = self.host.now().monotonic;
            let (is_closed, turn) = self.shared.with(|session| {
                let is_judged = session.rules.is_active(Rule::WatchIsJudged);
                let seen = if is_judged { session.last_seen(&watch.key).0.version } else { 0 };
                let watcher = Watcher { awaits: watch.awaits, seen, interval: watch.interval, limit };
                (session.closed, session.watches.turn(&watch.key, watcher, now))
            });
            if is_closed {
                return Err(Error::new(Code::ClientClosed).about(watch.uri.uri().to_string()));
            }
            match turn {
                Turn::Hear(number, newest) => {
                    watch.awaits = Some(number + 1);
                    return newest;
                }
                Turn::Look(number, requester) => {
                    watch.awaits = Some(number);
                    self.look(requester, watch).await;
                }
                Turn::Wait(awaits, waiter, limit) => {
                    watch.awaits = awaits;
                    if self.host.wakes_across_tasks() {
                        waiter.wait(&self.host, limit).await;
                    } else {
                        // Such waits are long, and nobody is in a hurry.
                        self.host.sleep(limit.min(SHORTEST)).await;
                    }
                }
            }
        }
    }

    /// Looks for all who watch the secret. If this one goes away, another of them looks.
    async fn look(&self, requester: Requester, watch: &Watch) {
        // Others wait for it, so the settings hold, and not the watcher's own deadline.
        let deadline = self.host.now().monotonic.saturating_add(self.settings.deadline());
        let result = self.begin_by(deadline).metadata(Address::of(watch.uri.uri()), ReadOptions::new()).await;
        let outcome = match result {
            Ok((metadata, _)) => Some(Ok(metadata.and_then(|metadata| metadata.versions().newest().cloned()))),
            Err(error) if error.is_retryable() || error.code() == Code::StaleRead => None,
            Err(error) => Some(Err(error)),
        };
        let now = self.host.now().monotonic;
        let next = now.saturating_add(self.spread(watch.interval));
        self.shared.with(|session| session.watches.looked(&watch.key, &requester, outcome, now, next));
    }

    /// The interval, a quarter longer or shorter.
    fn spread(&self, interval: Duration) -> Duration {
        let mut random = [0; 1];
        self.host.random(&mut random);
        interval * 3 / 4 + interval / 512 * u32::from(random[0])
    }
}
