//! Cached reads. A hit needs neither a request nor a concurrency slot, and concurrent misses share one request.

use std::sync::Arc;
use std::time::Duration;

use super::read::no_such_key_error;
use super::{Client, ReadOptions};
use crate::drive::SharedSession;
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice, fill_random};
use crate::observe::count_cache_hit;
use crate::request_loop::grace_period;
use crate::rules::Rule;
use crate::secret::Secret;
use crate::session::cache::{CacheMetrics, CachedSecret, Hit, Lookup, Partition, Query, SharePolicy, SharedRead};
use crate::uri::SecretUri;
use crate::uri::tenant::TenantUriRef;

impl<H: Host> Client<H> {
    /// Returns the cache's counters, without sending a request. All are zero if the cache is disabled.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let metrics = client.cache_metrics();
    /// println!("{} of {} reads were cache hits", metrics.hits, metrics.hits + metrics.misses);
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn cache_metrics(&self) -> CacheMetrics {
        self.shared.with(|session| session.cache.metrics())
    }

    /// Reads from the cache, and fills it on a miss. `deadline` defaults to the client's timeout from now.
    pub(super) async fn read_cached(
        &self,
        uri: TenantUriRef<'_>,
        options: ReadOptions,
        deadline: Option<Duration>,
    ) -> Result<Secret> {
        let mut at = self.host.now();
        let uri = uri.uri();
        let pin = uri.version().map_or(0, u64::from);
        let mut query = Query {
            path: uri.mount_and_path(),
            pin,
            partition: options.partition.unwrap_or_default(),
            // `min_version` doesn't apply to a pinned version.
            min_version: if pin == 0 { options.min_version } else { 0 },
            strong: options.strong || options.is_for_change,
            max_age: options.max_age,
            began: at,
            timeout: self.timeout,
        };
        let deadline = deadline.unwrap_or_else(|| at.monotonic.saturating_add(self.timeout));
        let mut uses_full_deadline = false;
        loop {
            let lookup = self.shared.with(|session| {
                if !session.rules.is_active(Rule::CacheIsPartitioned) {
                    query.partition = Partition::default();
                }
                session.cache.look_up(&query, &session.timeouts, at)
            });
            let now = at.monotonic;
            let outcome = match lookup {
                None => {
                    self.enable_cache()?;
                    None
                }
                Some(Lookup::Hit(hit)) => {
                    self.record_hit(&hit);
                    Some(Ok(hit.secret))
                }
                Some(Lookup::Wait(waiter, limit, shared)) => {
                    let left = deadline.saturating_sub(now);
                    if left.is_zero() {
                        let error = Error::new(Code::DeadlineExceeded).about(uri.to_string());
                        return Err(error.because("timed out waiting for a concurrent read of the secret"));
                    }
                    waiter.wait(&self.host, limit.min(left)).await;
                    waiter.result(deadline).filter(|shared_result| match shared_result {
                        Ok(secret) => shared != SharePolicy::Nothing && secret.version() >= query.min_version,
                        Err(_) => shared == SharePolicy::SecretOrError,
                    })
                }
                Some(Lookup::Read(read)) => {
                    let limit = read.fallback_after.filter(|_| !uses_full_deadline);
                    let read_deadline = limit.map_or(deadline, |limit| deadline.min(now.saturating_add(limit)));
                    match self.run_shared_read(uri, options, &query, read, read_deadline).await {
                        // The read had a shortened deadline because a cached value could be served instead. That value
                        // was purged or is now too old, so retry with the full deadline.
                        Err(error) if error.is_retryable() && read_deadline < deadline => {
                            uses_full_deadline = true;
                            None
                        }
                        result => Some(result),
                    }
                }
            };
            if let Some(outcome) = outcome {
                let cached = outcome?;
                let fragment = uri.fragment();
                let secret = cached.to_secret(fragment.as_deref());
                return secret.ok_or_else(|| no_such_key_error(uri, cached.version()));
            }
            at = self.host.now();
        }
    }

    /// Counts a hit, and warns when the cache starts serving stale values.
    fn record_hit(&self, hit: &Hit) {
        count_cache_hit(hit.is_stale);
        if !hit.is_stale {
            return;
        }
        let now = self.host.now().monotonic;
        if let Some(code) = self.shared.with(|session| session.cache.report_stale(now)) {
            self.host.notice(&Notice::StaleValues { code });
        }
    }

    /// Seeds and enables the cache. This runs on the first read, so that a failing random number generator fails that
    /// read instead of the client's construction.
    fn enable_cache(&self) -> Result<()> {
        let Some(config) = self.settings.cache() else {
            return Err(Error::new(Code::Internal).because("a read went through a cache that is off"));
        };
        let mut seed = [0; 16];
        fill_random(&self.host, &mut seed)?;
        self.shared.with(|session| session.cache.enable(*config, seed));
        Ok(())
    }

    /// Performs the read that concurrent callers share, and caches its result. On an error, returns a stale entry
    /// instead if the cache allows that.
    async fn run_shared_read(
        &self,
        uri: &SecretUri,
        options: ReadOptions,
        query: &Query<'_>,
        read: SharedRead,
        deadline: Duration,
    ) -> Result<Arc<CachedSecret>> {
        let guard = SharedReadGuard { shared: &self.shared, read };
        let mut operation = self.begin_with_deadline(deadline);
        operation.shared_read = Some(guard.read.requester.waiter());
        // `is_extended` means that earlier refreshes, which used short attempts, timed out. Allow a single attempt to
        // use all the time available for this refresh.
        operation.attempt_limit = guard.read.fallback_after.filter(|_| guard.read.is_extended);
        let entered = operation.acquire_slot().await;
        // The cache entry's age counts from here, before the first request is sent, so it is never underestimated.
        let fetched = self.host.now();
        let result = match entered {
            Ok(()) => operation.read_secret(uri, options).await,
            Err(error) => Err(error),
        };
        let now = self.host.now();
        match result {
            Ok((secret, summary)) => {
                let mut jitter = [0; 8];
                self.host.random(&mut jitter);
                let secret = Arc::new(CachedSecret::from(secret));
                let jitter = u64::from_ne_bytes(jitter);
                self.shared.with(|session| {
                    let last_seen = session.seen.get(query.path);
                    session.cache.put(&guard.read, &secret, summary.served_by, last_seen, (fetched, now), jitter);
                });
                Ok(secret)
            }
            Err(error) => {
                // Callers waiting for this read get the error if their deadline is before `until`. So a permanent error
                // fails them all, while after a transient error, those with more time left retry.
                let until = if error.is_retryable() {
                    deadline.saturating_add(grace_period(self.timeout))
                } else {
                    Duration::MAX
                };
                let cached_hit = self.shared.with(|session| {
                    session.cache.record_failure(&guard.read, query, &error, until, &session.timeouts, now)
                });
                let hit = cached_hit.ok_or(error)?;
                self.record_hit(&hit);
                Ok(hit.secret)
            }
        }
    }
}

/// Abandons a shared read when its caller drops the future.
struct SharedReadGuard<'a> {
    shared: &'a SharedSession,
    read: SharedRead,
}

impl Drop for SharedReadGuard<'_> {
    fn drop(&mut self) {
        self.shared.with(|session| session.cache.abandon_read(&self.read));
    }
}
