//! The counters that every client keeps.

use std::collections::BTreeMap;

/// What a client has done since it was created, and how long its credentials remain valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// The finished operations, with one entry for each combination of name and error code.
    pub operations: Vec<OperationStats>,
    /// The number of HTTP requests, including retries and logins.
    pub attempts: u64,
    /// How often a node served a request after another attempt of its operation got no response, a redirect or a
    /// server error.
    pub failovers: u64,
    /// The number of reads that the cache served.
    pub cache_hits: u64,
    /// The seconds for which the client's token remains usable. Absent if it doesn't expire, or if its TTL isn't known
    /// yet.
    pub token_ttl: Option<u64>,
    /// The seconds for which kept credentials remain usable: the minimum for each engine, such as `database` or `pki`.
    /// Static roles and KV secrets don't count.
    pub credential_ttls: BTreeMap<String, u64>,
    /// The number of reads that went to any node because the leader was unavailable, so that their results may be
    /// stale. Always 0 with the consistency `session`.
    pub fallback_reads: u64,
    /// The number of cache hits that returned an expired entry, which `stale_if_error` allows during an outage.
    pub stale_cache_hits: u64,
}

/// The operations with one name and one result.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OperationStats {
    /// The name, such as `read`, `transit.encrypt` or `login`.
    pub operation: String,
    /// The error code, or `CANCELLED`. Absent if the operations succeeded.
    pub code: Option<String>,
    /// The number of operations.
    pub calls: u64,
    /// Their total duration, in microseconds.
    pub microseconds: u64,
}
