//! Watches a secret for new versions by polling its metadata.
//!
//! OpenBao has no change notifications. All watchers of a secret on one client share each poll
//! ([`crate::session::watches`]), and jitter spreads the polls of different clients over the interval.

use std::sync::{Arc, Weak};
use std::time::Duration;

use serde::Serialize;

use super::Client;
use super::guarantee::Guarantee;
use crate::call::kv2::{SecretLocation, Version};
use crate::drive::SharedSession;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::observe::Initiator;
use crate::rules::Rule;
use crate::session::watches::{NewestVersion, WatchAction, Watcher};
use crate::shared_request::Requester;
use crate::uri::tenant::TenantUri;

/// The default poll interval.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(30);

/// The minimum poll interval. Callers that need fresher data should read the secret.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum poll interval.
const MAX_INTERVAL: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// How long a poll may overrun the operation deadline before another watcher takes it over.
const POLL_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// A secret that is being watched. [`Client::watch`] creates one.
#[derive(Debug)]
pub struct Watch {
    /// The client that created the watch. The tenant check and the polls' sequence numbers apply only to that client.
    client: Weak<SharedSession>,
    uri: TenantUri,
    key: Arc<str>,
    interval: Duration,
    /// The sequence number of the first poll that this watcher hasn't seen, or `None` for a new watcher.
    first_unseen_poll: Option<u64>,
    /// The version last reported, or `None` if there is none yet or the secret doesn't exist.
    reported: Option<Version>,
    /// Whether the last poll found the secret deleted or missing.
    is_deleted: bool,
}

/// A change of a watched secret; see [`Client::next_change`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Watched {
    /// The secret's newest version, or the last version reported if the secret was removed with its metadata.
    pub version: u64,
    /// Whether the version is deleted or destroyed, or the whole secret was removed.
    pub is_deleted: bool,
}

impl Watch {
    /// Sets the poll interval: 30 s by default, from 1 s to one week. Each interval has ±25% jitter.
    #[must_use]
    pub fn every(mut self, interval: Duration) -> Self {
        self.interval = interval.clamp(MIN_INTERVAL, MAX_INTERVAL);
        self
    }

    /// Returns the polled version if it hasn't been reported yet, and records it as reported.
    fn take_new_version(&mut self, newest: NewestVersion) -> Option<Version> {
        let is_reported = match (&newest, &self.reported) {
            (Some(new), Some(old)) => (new.version(), new.created_time()) == (old.version(), old.created_time()),
            (None, _) => true,
            (Some(_), None) => false,
        };
        self.reported.clone_from(&newest);
        newest.filter(|_| !is_reported)
    }

    /// Like `take_new_version`, but also reports deletions and undeletions.
    fn take_change(&mut self, newest: NewestVersion, now: Duration) -> Option<Watched> {
        let is_deleted = newest.as_ref().is_none_or(|newest| newest.is_deleted_or_destroyed(now));
        let has_toggled = std::mem::replace(&mut self.is_deleted, is_deleted) != is_deleted;
        let reported = self.reported.clone().filter(|_| has_toggled);
        Some(Watched { version: self.take_new_version(newest).or(reported)?.version(), is_deleted })
    }
}

impl<H: Host> Client<H> {
    /// Watches a secret. No request is sent until [`Client::next_version`] or [`Client::next_change`] is called.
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
    /// Those of an invalid URI or a mount that the tenant may not use; [`Code::VersionNotAllowed`] if the URI pins a
    /// version, which never changes; [`Code::FragmentNotAllowed`], because versions belong to the whole secret.
    pub fn watch(&self, uri: impl AsRef<str>) -> Result<Watch> {
        let uri = self.parse_whole_secret_uri(uri.as_ref())?;
        if uri.uri().version().is_some() {
            return Err(Error::new(Code::VersionNotAllowed).about(uri.uri().to_string()));
        }
        let key = SecretLocation::from_uri(uri.uri()).key().into();
        let client = Arc::downgrade(&self.shared);
        Ok(Watch {
            client,
            uri,
            key,
            interval: DEFAULT_INTERVAL,
            first_unseen_poll: None,
            reported: None,
            is_deleted: false,
        })
    }

    /// Waits for the next version of a watched secret. The first call returns the newest version, and later calls
    /// return each new version that a poll finds. Intermediate versions between polls are skipped. A recreated secret
    /// is reported too, possibly with a lower version. Use [`Client::next_change`] to also see deletions.
    ///
    /// If the cluster is unavailable, it keeps waiting. It holds no concurrency slot while it waits.
    ///
    /// Endpoint: `GET mount/metadata/path`.
    ///
    /// # Errors
    /// Only errors that waiting can't fix: [`Code::PermissionDenied`], [`Code::AuthenticationFailed`],
    /// [`Code::MountNotFound`], [`Code::UnsupportedEngine`], [`Code::MalformedAnswer`],
    /// [`Code::RedirectRefused`], [`Code::ClientClosed`]. The watch remains usable after an error.
    /// [`Code::RequestRejected`] if the watch belongs to another client.
    pub async fn next_version(&self, watch: &mut Watch) -> Result<Version> {
        loop {
            let newest = self.wait_for_poll(watch).await?;
            if let Some(version) = watch.take_new_version(newest) {
                return Ok(version);
            }
        }
    }

    /// Waits for the next change of a watched secret, including deletions. Like [`Client::next_version`], but also
    /// reports when the newest version is deleted or restored, or the whole secret is removed. If it is already
    /// deleted, that is the first change.
    ///
    /// Endpoint: `GET mount/metadata/path`.
    ///
    /// # Errors
    /// Those of [`Client::next_version`].
    pub async fn next_change(&self, watch: &mut Watch) -> Result<Watched> {
        loop {
            let newest = self.wait_for_poll(watch).await?;
            if let Some(change) = watch.take_change(newest, self.host.now().wall) {
                return Ok(change);
            }
        }
    }

    /// Waits for the next poll and returns its result.
    async fn wait_for_poll(&self, watch: &mut Watch) -> Result<NewestVersion> {
        if !Weak::ptr_eq(&watch.client, &Arc::downgrade(&self.shared)) {
            let error = Error::new(Code::RequestRejected).about(watch.uri.uri().to_string());
            let error = error.because("the watch belongs to another client");
            return Err(error.with_advice("use the client that created it, or create a watch with this one"));
        }
        let limit = self.settings.deadline().saturating_add(POLL_GRACE_PERIOD);
        loop {
            let now = self.host.now().monotonic;
            let (is_closed, next_action) = self.shared.with(|session| {
                let is_checked = session.rules.is_active(Rule::WatchIsMonotonic);
                let seen = if is_checked { session.last_seen(&watch.key).0.newest_possible() } else { 0 };
                let watcher =
                    Watcher { first_unseen_poll: watch.first_unseen_poll, seen, interval: watch.interval, limit };
                (session.closed, session.watches.next_action(&watch.key, watcher, now))
            });
            if is_closed {
                return Err(Error::new(Code::ClientClosed).about(watch.uri.uri().to_string()));
            }
            match next_action {
                WatchAction::Report(number, newest) => {
                    watch.first_unseen_poll = Some(number + 1);
                    return newest;
                }
                WatchAction::Poll(number, requester) => {
                    watch.first_unseen_poll = Some(number);
                    self.poll(requester, watch).await;
                }
                WatchAction::Wait(first_unseen_poll, waiter, limit) => {
                    watch.first_unseen_poll = first_unseen_poll;
                    if self.host.wakes_across_tasks() {
                        waiter.wait(&self.host, limit).await;
                    } else {
                        // This host can't wake other tasks. Watches tolerate latency, so a coarse timer is enough.
                        self.host.sleep(limit.min(MIN_INTERVAL)).await;
                    }
                }
            }
        }
    }

    /// Polls on behalf of all watchers of the secret. If this future is dropped, another watcher takes over.
    async fn poll(&self, requester: Requester, watch: &Watch) {
        // Other watchers depend on this poll, so use the configured deadline instead of this caller's.
        let deadline = self.host.now().monotonic.saturating_add(self.settings.deadline());
        let operation = self.begin_with_deadline(deadline);
        let uri = watch.uri.uri();
        let poll = operation.read_metadata(SecretLocation::from_uri(uri), Guarantee::Configured);
        // A watch may run for days, so its polls don't belong in the caller's trace.
        let result = self.span_for(Initiator::Background, "watch", uri.as_ref()).run(poll).await;
        let outcome = match result {
            Ok((metadata, _)) => Some(Ok(metadata.and_then(|metadata| metadata.versions().latest().cloned()))),
            Err(error) if error.is_retryable() || error.code() == Code::StaleRead => None,
            Err(error) => Some(Err(error)),
        };
        let now = self.host.now().monotonic;
        let next = now.saturating_add(self.add_jitter(watch.interval));
        self.shared.with(|session| session.watches.finish_poll(&watch.key, &requester, outcome, now, next));
    }

    /// Adds ±25% jitter to `interval`.
    fn add_jitter(&self, interval: Duration) -> Duration {
        let mut random = [0; 1];
        self.host.random(&mut random);
        interval * 3 / 4 + interval / 512 * u32::from(random[0])
    }
}
