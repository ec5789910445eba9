//! The options that an application can set for one read or write.

use std::time::Duration;

use super::guarantee::Guarantee;
use crate::error::{Code, Error, Result};
use crate::session::cache::Partition;
use crate::uri::MAX_VERSION;

/// Requirements for a read, beyond those of the client's [`Consistency`](crate::config::Consistency).
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::ReadOptions;
///
/// // Another process wrote version 7: require that version or a later one.
/// let options = ReadOptions::new().min_version(7);
///
/// // Require the current state, at the cost of a slower read.
/// let options = ReadOptions::new().strong();
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadOptions {
    pub(super) min_version: u64,
    pub(super) strong: bool,
    pub(super) is_for_change: bool,
    pub(super) partition: Option<Partition>,
    pub(super) max_age: Duration,
}

impl Default for ReadOptions {
    fn default() -> Self {
        Self::new()
    }
}

impl ReadOptions {
    /// Returns the default requirements.
    #[must_use]
    pub const fn new() -> Self {
        Self { min_version: 0, strong: false, is_for_change: false, partition: None, max_age: Duration::MAX }
    }

    /// Requires at least `version`, so that one process can read what another wrote. The default, 0, requires nothing.
    /// Reads of a pinned version ignore it. If no node has that version, the read fails with
    /// [`StaleRead`](crate::Code::StaleRead).
    #[must_use]
    pub const fn min_version(mut self, version: u64) -> Self {
        self.min_version = version;
        self
    }

    /// Requires the current state, for data that you are going to write back with `cas`. Deleting or destroying a
    /// version doesn't change the version number, so `cas` wouldn't stop an outdated copy from bringing the value back.
    /// The read bypasses the cache, never falls back to a standby, and confirms any data with a [strong](Self::strong)
    /// read, unless response wrapping is blocked.
    #[must_use]
    pub const fn for_change(mut self) -> Self {
        self.is_for_change = true;
        self
    }

    /// Requires the current state, even if a deposed leader still responds. This takes two requests, which both write
    /// to the cluster's log; a plain read takes one, and writes nothing.
    ///
    /// If the client has a list of nodes, the result is never stale. Behind a load balancer, it can be stale if the
    /// response can't be wrapped. That happens if the secret is missing, if its path has a control group or contains
    /// `..`, or if repeated attempts reach no node that can wrap it.
    ///
    /// Endpoints: that of the read, wrapped (`X-Vault-Wrap-TTL`), and `POST sys/wrapping/unwrap`. If there is nothing
    /// to wrap, a wrapped `GET sys/internal/ui/mounts/MOUNT` identifies the leader. These need no further policy. A
    /// response that can't be wrapped needs `POST sys/wrapping/wrap`, which the default policy allows.
    #[must_use]
    pub const fn strong(mut self) -> Self {
        self.strong = true;
        self
    }

    /// Sets the cache partition, which identifies on whose behalf the secret is read. Only entries read in the same
    /// partition are served from the cache. The default is the client's own partition. See [`Partition`].
    #[must_use]
    pub const fn partition(mut self, partition: Partition) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Limits the age of a cached result, measured from when it was requested. The limit holds even if the cluster is
    /// unavailable. By default, only the limits of [`CacheConfig`](crate::config::CacheConfig) apply.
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
        self.max_age = age;
        self
    }

    pub(super) const fn guarantee(self) -> Guarantee {
        if self.strong {
            Guarantee::Strong
        } else if self.is_for_change {
            Guarantee::Keys
        } else {
            Guarantee::Configured
        }
    }
}

/// Conditions for a write or patch.
///
/// ```
/// # use baokit_core as baokit;
/// // Apply the change only if version 7 is still the newest.
/// let options = baokit::WriteOptions::new().cas(7);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteOptions {
    pub(super) cas: Option<u64>,
    pub(super) is_verbatim: bool,
}

impl WriteOptions {
    /// Returns options without a condition: the last writer wins.
    #[must_use]
    pub const fn new() -> Self {
        Self { cas: None, is_verbatim: false }
    }

    /// Applies the change only if the secret's newest version is `version` (check-and-set). 0 means that the secret was
    /// never written, and `None` sets no condition.
    ///
    /// A deleted or destroyed version keeps its number, so a write succeeds over it. A patch fails.
    #[must_use]
    pub fn cas(mut self, version: impl Into<Option<u64>>) -> Self {
        self.cas = version.into();
        self
    }

    /// Accepts a value that looks like a printed secret. The Secrets API sets this for the body of a request.
    #[doc(hidden)]
    #[must_use]
    pub const fn verbatim(mut self, is_verbatim: bool) -> Self {
        self.is_verbatim = is_verbatim;
        self
    }
}

/// Rejects a `cas` that no version can have.
pub(super) fn check_cas(cas: Option<u64>) -> Result<()> {
    match cas {
        Some(cas) if cas > MAX_VERSION => Err(Error::new(Code::InvalidVersion)
            .about(format!("cas {cas}"))
            .with_advice("pass the secret's current version, or 0 for a new secret")),
        _ => Ok(()),
    }
}
