//! Reads through the cache: without a request and without a slot under the concurrency limit, or else with one request for
//! all who want the same.

use std::sync::Arc;
use std::time::Duration;

use super::read::no_such_key;
use super::{Client, ReadOptions};
use crate::drive::SharedSession;
use crate::error::{Code, Error, Result};
use crate::host::{Host, fill_random};
use crate::request_loop::grace;
use crate::rules::Rule;
use crate::secret::Secret;
use crate::session::cache::{CacheMetrics, CachedSecret, Lookup, Partition, Query, SharedRead};
use crate::uri::SecretUri;
use crate::uri::tenant::TenantUriRef;

/// How long a read may take that has something to fall back on.
const PATIENCE: Duration = Duration::from_secs(2);

/// What a read demands of the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Demands {
    partition: Option<Partition>,
    max_age: Duration,
}

impl Demands {
    pub const NONE: Self = Self { partition: None, max_age: Duration::MAX };
}

impl Default for Demands {
    fn default() -> Self {
        Self::NONE
    }
}

impl ReadOptions {
    /// On whose behalf the secret is read: it comes from the cluster, or from what was read on the same
    /// behalf. By default that of the client itself. See [`Partition`].
    #[must_use]
    pub const fn partition(mut self, partition: Partition) -> Self {
        self.cached.partition = Some(partition);
        self
    }

    /// What comes from the cache was asked for so long ago at most, even where the cluster can't be had. Without it
    /// the times of [`CacheConfig`](crate::config::CacheConfig) hold.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use std::time::Duration;
    /// use baokit::ReadOptions;
    ///
    /// let options = ReadOptions::new().max_age(Duration::from_secs(5));
    /// ```
    #[must_use]
    pub const fn max_age(mut self, age: Duration) -> Self {
        self.cached.max_age = age;
        self
    }
}

impl<H: Host> Client<H> {
    /// Reads the counters of the cache; all are zero if it is off. It sends nothing.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let metrics = client.cache_metrics();
    /// println!("{} of {} reads were answered by the cache", metrics.hits, metrics.hits + metrics.misses);
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn cache_metrics(&self) -> CacheMetrics {
        self.shared.with(|session| session.cache.metrics())
    }

    /// Reads from the cache, or for it.
    pub(super) async fn read_cached(&self, uri: TenantUriRef<'_>, options: ReadOptions) -> Result<Secret> {
        let uri = uri.uri();
        let pin = uri.version().map_or(0, u64::from);
        let mut query = Query {
            path: uri.key(),
            pin,
            partition: options.cached.partition.unwrap_or_default(),
            // A pinned version can't be too old.
            min_version: if pin == 0 { options.min_version } else { 0 },
            strong: options.strong,
            max_age: options.cached.max_age,
        };
        let mut at = self.host.now();
        let deadline = at.monotonic.saturating_add(self.timeout);
        let mut is_patient = false;
        loop {
            let lookup = self.shared.with(|session| {
                if !session.rules.is_active(Rule::CacheIsPartitioned) {
                    query.partition = Partition::default();
                }
                session.cache.look_up(&query, at)
            });
            let now = at.monotonic;
            let outcome = match lookup {
                None => {
                    self.turn_cache_on()?;
                    None
                }
                Some(Lookup::Hit(secret)) => Some(Ok(secret)),
                Some(Lookup::Wait(waiter, limit, shares_error)) => {
                    let left = deadline.saturating_sub(now);
                    if left.is_zero() {
                        let error = Error::new(Code::DeadlineExceeded).about(uri.to_string());
                        return Err(error.because("it waited for another read of the secret, which took too long"));
                    }
                    waiter.wait(&self.host, limit.min(left)).await;
                    waiter.answer(deadline).filter(|answer| match answer {
                        Ok(secret) => secret.version() >= query.min_version,
                        Err(_) => shares_error,
                    })
                }
                Some(Lookup::Read(read)) => {
                    let is_hasty = read.has_fallback && !is_patient;
                    let by = if is_hasty { deadline.min(now.saturating_add(PATIENCE)) } else { deadline };
                    match self.read_for_all(uri, options, &query, read, by).await {
                        // What there was to fall back on was purged meanwhile, or is too old for this error.
                        Err(error) if error.is_retryable() && by < deadline => {
                            is_patient = true;
                            None
                        }
                        result => Some(result),
                    }
                }
            };
            if let Some(outcome) = outcome {
                let cached = outcome?;
                let fragment = uri.fragment();
                let secret = cached.show(fragment.as_deref());
                return secret.ok_or_else(|| no_such_key(uri, cached.version()));
            }
            at = self.host.now();
        }
    }

    /// With the first read: a client can be made where the system has no randomness, and the read says so.
    fn turn_cache_on(&self) -> Result<()> {
        let Some(config) = self.settings.cache() else {
            return Err(Error::new(Code::Internal).because("a read went through a cache that is off"));
        };
        let mut seed = [0; 16];
        fill_random(&self.host, &mut seed)?;
        self.shared.with(|session| session.cache.turn_on(*config, seed));
        Ok(())
    }

    /// Reads for all who want the same.
    async fn read_for_all(
        &self,
        uri: &SecretUri,
        options: ReadOptions,
        query: &Query<'_>,
        read: SharedRead,
        deadline: Duration,
    ) -> Result<Arc<CachedSecret>> {
        let reading = Reading { shared: &self.shared, read };
        let mut operation = self.begin_by(deadline);
        operation.shared_read = Some(reading.read.requester.waiter());
        let entered = operation.enter().await;
        // An answer is as old as the first request that could have brought it.
        let fetched = self.host.now().monotonic;
        let result = match entered {
            Ok(()) => operation.read_secret(uri, options).await,
            Err(error) => Err(error),
        };
        let now = self.host.now();
        match result {
            Ok((secret, _)) => {
                let mut jitter = [0; 8];
                self.host.random(&mut jitter);
                let secret = Arc::new(CachedSecret::from(secret));
                let jitter = u64::from_ne_bytes(jitter);
                self.shared.with(|session| {
                    let last_seen = session.seen.get(query.path);
                    session.cache.put(&reading.read, &secret, last_seen, (fetched, now), jitter);
                });
                Ok(secret)
            }
            Err(error) => {
                // A refusal holds for all; who has more time than this read had may try on.
                let until =
                    if error.is_retryable() { deadline.saturating_add(grace(self.timeout)) } else { Duration::MAX };
                let served = self.shared.with(|session| session.cache.fail(&reading.read, query, &error, until, now));
                served.ok_or(error)
            }
        }
    }
}

/// A read for all who want the same. It is given up when its caller drops the future.
struct Reading<'a> {
    shared: &'a SharedSession,
    read: SharedRead,
}

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        self.shared.with(|session| session.cache.give_up(&self.read));
    }
}
