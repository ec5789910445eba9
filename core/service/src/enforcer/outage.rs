//! Remembers the last known attributes of secrets, so that the PDP can still authorise cached reads during an OpenBao
//! outage.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::config::CacheConfig;
use baokit_core::{Client, Host};

use super::{Access, Enforcer, readiness};
use crate::caller::Caller;
use crate::error::Result;
use crate::kv2::Lookup;
use crate::policy::Store;
use crate::policy::pdp::Attributes;
use crate::purpose::Purpose;

/// The maximum number of secrets remembered.
const CAPACITY: usize = 10_000;

/// Maps a secret's URI to its attributes and the time they were requested.
#[derive(Default)]
pub(super) struct LastAttributes(Mutex<BTreeMap<String, (Duration, Attributes)>>);

impl LastAttributes {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Duration, Attributes)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Returns the attributes to send to the PDP, using the last known ones during an outage.
    pub(super) async fn attributes_to_read_by(&self, access: &Access, caller: &Caller) -> Result<Attributes> {
        if let Some(known) = self.attributes_in_outage(access).await {
            return Ok(known);
        }
        let started = self.now();
        let found = self.attributes(access, caller, Lookup::AnyNode).await?;
        self.keep_attributes(access, started, &found);
        Ok(found)
    }

    /// Returns the client and its number of stale reads so far, if `access` is a read that may be served stale.
    pub(super) fn stale_reads(&self, access: &Access) -> Option<(&Client<H>, u64)> {
        let client = self.client_of(&access.resource).filter(|_| access.purpose == Purpose::Execute)?;
        (!readiness::stale_if_error(client).is_zero()).then(|| (client, client.cache_metrics().stale))
    }

    /// Returns the last known attributes for a read, but only if no node is ready and the client's cache could still
    /// hold the secret.
    async fn attributes_in_outage(&self, access: &Access) -> Option<Attributes> {
        let longest = self.max_cache_age(access)?;
        let (at, known) = self.last_attributes.lock().get(access.resource.uri().ok()?.uri().whole().as_str())?.clone();
        let is_young = self.now().saturating_sub(at) < longest;
        (is_young && self.is_in_outage().await).then_some(known)
    }

    /// Remembers the attributes for a read, if the client has a cache.
    fn keep_attributes(&self, access: &Access, at: Duration, attributes: &Attributes) {
        let (Some(_), Ok(uri)) = (self.max_cache_age(access), access.resource.uri()) else { return };
        let mut all = self.last_attributes.lock();
        if all.len() >= CAPACITY {
            all.clear();
        }
        all.insert(uri.uri().whole().as_str().to_owned(), (at, attributes.clone()));
    }

    /// Returns the maximum age of a secret served from the cache. Returns `None` unless `access` is a read, there is
    /// only one client, and it has a cache.
    fn max_cache_age(&self, access: &Access) -> Option<Duration> {
        // With several clusters, the probe doesn't report which one is down.
        let client = self.client_of(&access.resource).filter(|_| self.clients.len() == 1)?;
        client.settings().cache().filter(|_| access.purpose == Purpose::Execute).map(CacheConfig::longest)
    }
}
