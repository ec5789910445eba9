//! Cache metrics.

use std::time::Duration;

/// The upper bounds of the buckets in [`CacheMetrics::hit_ages`].
pub const HIT_AGE_BOUNDS: [Duration; 5] = [
    Duration::from_secs(1),
    Duration::from_secs(10),
    Duration::from_secs(60),
    Duration::from_secs(300),
    Duration::from_secs(3600),
];

/// The metrics of a client's cache since the client was created. Only `entries` and `bytes` can decrease.
/// [`Client::cache_metrics`](crate::Client::cache_metrics) returns them.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{CacheMetrics, HIT_AGE_BOUNDS};
///
/// let metrics = CacheMetrics::default(); // client.cache_metrics()
/// for (bound, hits) in HIT_AGE_BOUNDS.iter().zip(metrics.hit_ages) {
///     println!("younger than {} s: {hits}", bound.as_secs());
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CacheMetrics {
    /// Reads served from the cache.
    pub hits: u64,
    /// Hits served after their TTL because the cluster was unavailable.
    pub stale: u64,
    /// Reads sent to the cluster because there was no usable entry.
    pub misses: u64,
    /// Reads that waited for an in-flight read instead of sending their own.
    pub joined: u64,
    /// Reads sent to the cluster to refresh an entry before it expired.
    pub refreshes: u64,
    /// Entries evicted to make room for others.
    pub evictions: u64,
    /// Entries invalidated because the secret was changed or deleted, or access to it was denied.
    pub purges: u64,
    /// The current number of entries.
    pub entries: usize,
    /// The approximate size of all entries, in bytes.
    pub bytes: usize,
    /// The sum of the entries' ages over all hits.
    pub hit_age: Duration,
    /// A histogram of the entries' ages at each hit, not cumulative. [`HIT_AGE_BOUNDS`] has the exclusive upper bounds;
    /// the last bucket is unbounded.
    pub hit_ages: [u64; 6],
}

impl CacheMetrics {
    /// Records a hit on an entry of the given `age`.
    pub(super) fn record_hit(&mut self, age: Duration, ttl: Duration) {
        self.hits += 1;
        self.stale += u64::from(age >= ttl);
        self.hit_age = self.hit_age.saturating_add(age);
        let bucket = HIT_AGE_BOUNDS.iter().take_while(|bound| age >= **bound).count();
        if let Some(count) = self.hit_ages.get_mut(bucket) {
            *count += 1;
        }
    }
}
