//! What the operations of one client share: its token, the health of the nodes, what was seen and read, and who makes a
//! request for others.
//!
//! Plain data. It is changed in [`crate::request_loop`] and [`crate::operation`], under the lock of
//! [`crate::drive::SharedSession`].

pub(crate) mod breaker;
pub(crate) mod cache;
pub(crate) mod consistency;
pub(crate) mod last_seen;
pub(crate) mod log_in_step;
pub(crate) mod mounts;
pub(crate) mod nodes;
pub(crate) mod retry_budget;
pub(crate) mod semaphore;
pub(crate) mod token;
pub(crate) mod watches;

use std::sync::Arc;

use crate::call::{Needs, Observation};
use crate::config::{Credential, Settings};
use crate::error::Error;
use crate::rules::{Rule, Rules};
use crate::shared_request::Requester;
use breaker::CircuitBreaker;
use cache::{Cache, ReadId};
use consistency::Consistency;
use last_seen::{LastSeen, SeenVersions};
use mounts::Mounts;
use nodes::Nodes;
use retry_budget::RetryBudget;
use semaphore::Queues;
use token::Tokens;
use watches::Watches;

/// The shared state of one client.
#[derive(Debug)]
pub(crate) struct Session {
    pub nodes: Nodes,
    pub tokens: Tokens,
    pub consistency: Consistency,
    pub seen: SeenVersions,
    pub mounts: Mounts,
    pub cache: Cache,
    pub breaker: CircuitBreaker,
    pub retry_budget: RetryBudget,
    pub watches: Watches,
    pub queues: Queues,
    /// All rules hold; only the simulator switches one off.
    pub rules: Rules,
    pub namespace: Option<Arc<str>>,
    pub closed: bool,
    /// Requests that others waited for. They are woken when the lock is released.
    pub finished: Vec<Requester>,
    /// Why no node has answered this client yet, until its host is told.
    pub first_outage: Option<Error>,
}

impl Session {
    pub fn new(settings: &Settings, credential: Option<Credential>) -> Self {
        Self {
            nodes: Nodes::new(settings.nodes().iter().cloned()),
            tokens: Tokens::new(credential, settings.renewal_threshold()),
            consistency: Consistency::default(),
            seen: SeenVersions::default(),
            mounts: Mounts::default(),
            cache: Cache::default(),
            breaker: CircuitBreaker::default(),
            retry_budget: RetryBudget::default(),
            watches: Watches::default(),
            queues: Queues::new(settings.max_concurrent()),
            rules: Rules::default(),
            namespace: settings.namespace().map(Into::into),
            closed: false,
            finished: Vec::new(),
            first_outage: None,
        }
    }

    /// What was seen of a secret, and the revision of all that was seen, for a read that begins.
    ///
    /// If the table has forgotten the secret, the cache may know it: nothing older may take the place of what is cached.
    pub fn last_seen(&mut self, key: &str) -> (LastSeen, u64) {
        if self.seen.get(key).is_none() {
            for observation in self.cache.observations(key) {
                let revision = self.seen.revision();
                self.seen.note(key, &observation, revision);
            }
        }
        (self.seen.get(key).cloned().unwrap_or_default(), self.seen.revision())
    }

    /// Notes what an everyday read showed that began at this revision, and was not older than what was seen.
    pub fn note(&mut self, key: &str, shown: &Observation, revision: u64, by: &ReadId) {
        let before = self.seen.revision();
        self.seen.note(key, shown, revision);
        if self.seen.revision() != before {
            self.cache.overtake(key, self.seen.get(key), by);
        }
    }

    /// Notes what a leader read showed that began at this revision. Returns the version that was seen before, if the
    /// secret was deleted or recreated by someone else.
    pub fn confirm(
        &mut self,
        key: &str,
        shown: &Observation,
        pin: Option<u64>,
        revision: u64,
        by: &ReadId,
    ) -> Option<u64> {
        let replaced = self.record_write(key, shown, pin, revision);
        // Pinned versions too: they may be of another secret with that name.
        self.cache.purge(key, by);
        replaced
    }

    /// The same for a write. What is cached ends with every change, whatever comes of it.
    pub fn record_write(&mut self, key: &str, shown: &Observation, pin: Option<u64>, revision: u64) -> Option<u64> {
        if !self.rules.is_active(Rule::FloorsFall) {
            self.seen.note(key, shown, revision);
            return None;
        }
        let is_expected = self.seen.is_deletion_expected(key);
        let replaced = self.seen.confirm(key, shown, pin, revision);
        if replaced.is_some() {
            self.finished.extend(self.watches.restart(key));
        }
        replaced.filter(|_| !is_expected)
    }

    /// This client has changed a secret, or has tried to.
    pub fn changed(&mut self, key: &str) {
        if self.rules.is_active(Rule::CacheIsPurged) {
            self.cache.purge(key, &ReadId::default());
        }
    }

    /// The address leads to another cluster: nothing that was seen counts any more.
    pub fn forget_cluster(&mut self) {
        self.seen.clear();
        self.mounts.clear();
        self.cache.clear();
        self.finished.extend(self.watches.clear());
    }

    /// A node served a request that needs this.
    pub fn served(&mut self, needs: Needs) {
        self.breaker.served(needs, &mut self.finished);
    }

    /// Ends the session: the token and what was read are wiped, and every later step is refused.
    pub fn close(&mut self) {
        self.closed = true;
        self.finished.extend(self.tokens.forget());
        self.served(Needs::Leader);
        self.cache.clear();
        self.finished.extend(self.watches.clear());
    }
}
