//! Tracks the last seen state of each secret, to make reads monotonic.
//!
//! A standby lags behind the leader, and a leader that was paused during an election stays stale for minutes. The
//! cluster index ([`super::index`]) detects most stale responses, if the server reports one. This module detects
//! the rest on any server: an older version, a deleted version that reappears, or a secret that has vanished.
//!
//! An older response isn't necessarily stale: the secret may have been recreated, or a snapshot restored. So a strong
//! read confirms the current state, which becomes the new baseline.
//!
//! A higher version that arrives later is accepted even if its creation time is earlier. It may be from before a
//! recreation, but a new leader whose clock is behind looks the same. Demanding a strong read for it would fail correct
//! reads whenever there is no leader or no response wrapping.

mod deletions;

use self::deletions::Deletions;
use crate::call::{Availability, Observation};
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// The table holds `ROWS` rows of `ROW_SIZE` secrets each.
const ROWS: usize = 1024;
const ROW_SIZE: usize = 8;

/// The number of versions that OpenBao keeps by default. It is no surprise if an older one is missing.
const KEPT_VERSIONS: u64 = 10;

/// After this many reads have failed to confirm a 404, the next one needs fewer requests for that. Otherwise a client
/// under a tight rate limit would never learn that a secret is gone. A cached read makes two attempts.
const MAX_UNCONFIRMED_404S: u8 = 2;

/// The last seen state of one secret. A revision is a value of [`SeenVersions::revision`], which counts the changes to
/// all secrets and so orders them in time.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastSeen {
    /// The newest version that was read or written; 0 if none was.
    pub version: u64,
    /// A hash of the newest version's creation time. If it changes for the same version, the secret was recreated.
    pub created: Option<u64>,
    /// The [`Observation::creation_order`] of the newest version.
    creation_order: u64,
    /// The revision at which `version` was first seen.
    version_revision: u64,
    /// The position in the cluster's log at which a regular (not strong) read first returned `version`; 0 if unknown.
    position: u64,
    /// The newest version before the secret was recreated; 0 if it wasn't.
    version_before_recreation: u64,
    /// The revision at which the recreation was noticed.
    recreation_revision: u64,
    /// The version in a delayed response that could belong to the secret either before or after a recreation. While it
    /// is set, every response is treated as stale, until a strong read settles the question.
    uncertain_version: Option<u64>,
    deletions: Deletions,
    /// The value of `version` when this client deleted the whole secret; 0 if it didn't.
    version_at_deletion: u64,
    /// The highest pinned version that a strong read has found missing; 0 if there is none. OpenBao prunes the oldest
    /// versions first, so those below it are missing too.
    pruned_up_to: u64,
    /// How many reads have failed to confirm a 404 since the last one that had a result.
    unconfirmed_404s: u8,
    /// The revision of the last change to this entry.
    revision: u64,
}

impl LastSeen {
    /// Returns `true` if `observed` is at least as new as this state, so that the response isn't stale. `pin` is the
    /// version that was requested, or `None` for the newest.
    pub fn admits(&self, observed: &Observation, pin: Option<u64>) -> bool {
        let Observation { version, created, availability, .. } = *observed;
        if self.is_uncertain() {
            return false;
        }
        if version == 0 {
            // Version 0 means "not found", which is stale if the requested version is known to have existed.
            return pin.unwrap_or(1) > self.version;
        }
        let is_new_enough = pin.is_some() || version >= self.version;
        // A lagging node may show a version as live after its deletion, or as deleted after it was restored.
        let is_same_state =
            self.deletions.get(version).zip(availability).is_none_or(|(known, seen)| known.is_gone() == seen.is_gone());
        // A recreated secret reuses version numbers, so only the creation time tells the two secrets apart.
        let is_same_secret = version != self.version || self.created.is_none_or(|known| Some(known) == created);
        // If a secret had 5 versions and was recreated, a lagging node's version 4 looks newer than the new version 1.
        let may_be_old_secret = version > self.version && version <= self.version_before_recreation;
        is_new_enough && is_same_state && is_same_secret && !may_be_old_secret
    }

    /// Returns `true` if the secret may have been recreated, and only a strong read from the leader can tell.
    pub fn is_uncertain(&self) -> bool {
        self.uncertain_version.is_some()
    }

    /// Returns the highest version that the current secret may have reached, including an uncertain version that may
    /// instead be from before a recreation.
    pub fn newest_possible(&self) -> u64 {
        self.version.max(self.uncertain_version.unwrap_or_default())
    }

    /// Returns `true` if this state is newer than `observed`, although `observed` has a higher version. That is assumed
    /// if the responding node's log `position` is behind the one at which the last seen version was read. The higher
    /// version may then be from before the secret was recreated or a snapshot was restored.
    pub fn supersedes(&self, observed: &Observation, position: Option<u64>) -> bool {
        observed.version > self.version && position.is_some_and(|position| position < self.position)
    }

    /// Merges the result of a request that started at `revision` into this state. It never lowers the version.
    fn merge(&mut self, observed: &Observation, revision: u64) {
        let Observation { version, created, .. } = *observed;
        if version > self.version {
            self.version_revision = self.revision;
        }
        if version >= self.version {
            self.version = version;
            self.created = created;
            self.creation_order = observed.creation_order;
        }
        if self.is_pruned(version) {
            self.pruned_up_to = 0;
        }
        self.unconfirmed_404s = 0;
        if let Some(availability) = self.later_availability(observed, revision) {
            self.set_availability(version, availability);
        }
    }

    fn is_pruned(&self, version: u64) -> bool {
        (1..=self.pruned_up_to).contains(&version)
    }

    /// Returns the observed availability, if it is later than what this state knows of the same version.
    fn later_availability(&self, observed: &Observation, revision: u64) -> Option<Availability> {
        observed.availability.filter(|seen| self.deletions.is_outdated_by(observed.version, *seen, revision))
    }

    fn set_availability(&mut self, version: u64, availability: Availability) {
        self.deletions.set(version, availability, self.revision, self.version);
    }

    /// Returns `true` if `version` was seen as deleted or destroyed.
    pub fn is_gone(&self, version: u64) -> bool {
        self.deletions.get(version).is_some_and(Availability::is_gone)
    }

    /// Returns `true` if the result of a request that started at `revision` may describe the secret before it was
    /// recreated.
    fn may_predate_recreation(&self, observed: &Observation, revision: u64) -> bool {
        let is_newest_version = observed.version == self.version && observed.created == self.created;
        self.recreation_revision > revision && observed.version <= self.version_before_recreation && !is_newest_version
    }

    /// Returns `true` if a result from the leader proves that the secret was recreated since this state.
    fn is_recreation_proven_by(&self, observed: &Observation, pin: Option<u64>) -> bool {
        // A pinned read returns an old version on purpose, so its lower number proves nothing.
        let has_lower_version = pin.is_none() && observed.version < self.version;
        has_lower_version || self.has_other_creation_time(observed)
    }

    /// Returns `true` if the creation times show that the observation and this state describe different secrets.
    fn contradicts(&self, observed: &Observation) -> bool {
        let is_created_later = self.creation_order > 0 && observed.creation_order > self.creation_order;
        let is_out_of_order = observed.version < self.version && is_created_later;
        is_out_of_order || (observed.created.is_some() && self.has_other_creation_time(observed))
    }

    /// Returns `true` if the observation has the number of the newest version, but not its creation time.
    fn has_other_creation_time(&self, observed: &Observation) -> bool {
        let is_same_version = observed.version > 0 && observed.version == self.version;
        is_same_version && self.created.is_some() && observed.created != self.created
    }

    /// Returns `true` if the result of a request that started at `revision` adds nothing to this state.
    fn subsumes(&self, observed: &Observation, revision: u64) -> bool {
        let adds_creation_time =
            observed.version == self.version && self.created.is_none() && observed.created.is_some();
        let was_doubted = self.unconfirmed_404s > 0 || self.is_pruned(observed.version);
        let is_known_version = observed.version <= self.version && !was_doubted;
        is_known_version && !adds_creation_time && self.later_availability(observed, revision).is_none()
    }
}

/// The last seen versions of one client. A client has one cluster and namespace, so mount and path identify a secret.
///
/// The table has a fixed size. A secret's hash selects its row, and each row evicts its least recently used entry.
#[derive(Debug, Default)]
pub(crate) struct SeenVersions {
    rows: Vec<Vec<(Box<str>, LastSeen)>>,
    revision: u64,
}

impl SeenVersions {
    /// Returns the hash of the creation time of `version`, if it is the newest version seen.
    pub fn creation_time_hash(&self, key: &str, version: u64) -> Option<u64> {
        self.get(key).filter(|last| last.version == version)?.created
    }

    /// Returns the revision, a counter that grows with every change to the table. A read saves it when it starts, to
    /// detect changes that happen while it is in flight.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Records the result of a read that started at `revision`.
    ///
    /// Of two overlapping results, the entry keeps the higher version and the later availability.
    /// If the secret was recreated while the read was in flight, a result that may describe the old secret is ignored.
    pub fn record_observation(&mut self, key: &str, observed: &Observation, revision: u64) {
        if let Some(last) = self.get(key) {
            let has_changed_meanwhile = last.revision > revision;
            let may_predate_recreation = last.may_predate_recreation(observed, revision);
            // A slow read may be the first to see that the secret was recreated. It can't lower the version by itself,
            // because other requests have finished since it began.
            if has_changed_meanwhile && !may_predate_recreation && last.contradicts(observed) {
                // The strong read that settles this shows only the newest version, so keep the deletion of another.
                if let Some(gone) = observed.availability.filter(|seen| seen.is_gone()) {
                    self.record_availability(key, &[observed.version], gone);
                }
                self.mark_uncertain(key, observed.version);
                return;
            }
            if last.subsumes(observed, revision) || may_predate_recreation {
                // Mark the entry as recently used anyway, so that a secret that is read often but never changes isn't
                // evicted.
                self.touch_or_insert(key);
                return;
            }
        }
        // Version 0 means "not found", which has nothing to record.
        if observed.version == 0 {
            return;
        }
        if let Some(last) = self.entry_for_update(key) {
            last.merge(observed, revision);
        }
    }

    /// Records the `position` in the cluster's log at which a node returned `version`. Does nothing unless `version` is
    /// the newest version seen.
    pub fn record_position(&mut self, key: &str, version: u64, position: u64) {
        if let Some(last) = self.touch_or_insert(key).filter(|last| last.version == version) {
            last.position = position;
        }
    }

    /// Records that `versions` were deleted, undeleted or destroyed.
    pub fn record_availability(&mut self, key: &str, versions: &[u64], availability: Availability) {
        let Some(last) = self.entry_for_update(key) else { return };
        for &version in versions {
            // The server acknowledges a change to a destroyed version, and ignores it.
            if last.deletions.get(version) != Some(Availability::Destroyed) {
                last.set_availability(version, availability);
            }
        }
    }

    /// Records whether this client is deleting the whole secret, or may have done so.
    pub fn expect_deletion(&mut self, key: &str, is_expected: bool) {
        if let Some(last) = self.touch_or_insert(key) {
            last.version_at_deletion = if is_expected { last.version } else { 0 };
        }
    }

    /// Returns `true` if this client deleted the secret after it saw the newest version.
    pub fn is_deletion_expected(&self, key: &str) -> bool {
        self.get(key).is_some_and(|last| last.version_at_deletion == last.version)
    }

    /// Returns `true` if the client knows that the secret, or its version `pin`, existed, and has no reason to believe
    /// that it is gone.
    pub fn should_exist(&self, key: &str, pin: Option<u64>) -> bool {
        let Some(last) = self.get(key) else { return false };
        let gone_up_to = last.pruned_up_to.max(last.version.saturating_sub(KEPT_VERSIONS));
        let is_known = pin.map_or(last.version > 0, |pin| gone_up_to < pin && pin <= last.version);
        is_known && last.unconfirmed_404s < MAX_UNCONFIRMED_404S && !self.is_deletion_expected(key)
    }

    /// Records that a read couldn't confirm a 404 for data that [should exist](Self::should_exist).
    pub fn record_unconfirmed_404(&mut self, key: &str) {
        if let Some(last) = self.touch_or_insert(key) {
            last.unconfirmed_404s = last.unconfirmed_404s.saturating_add(1);
        }
    }

    /// Records the result of a strong read that started at `revision`, even if it is older than the stored state. If
    /// the secret was recreated, returns its previous newest version.
    ///
    /// If the secret's state changed while the read was in flight, that state takes precedence, and the result can't
    /// lower the version. A missing pinned version implies nothing about the newest one, because old versions are
    /// pruned.
    pub fn record_confirmed(
        &mut self,
        key: &str,
        observed: &Observation,
        pin: Option<u64>,
        revision: u64,
    ) -> Option<u64> {
        let last = self.get(key).cloned().unwrap_or_default();
        let has_changed_meanwhile = last.revision > revision;
        if has_changed_meanwhile {
            self.record_observation(key, observed, revision);
            let may_predate_recreation =
                last.may_predate_recreation(observed, revision) && observed.version >= last.version;
            // A lower version is no sign of a recreation if the higher one was written while this read was in flight.
            let shows_recreation = last.version_revision <= revision && last.is_recreation_proven_by(observed, pin);
            // The secret may have been recreated, and it is unclear whether this result or the state recorded meanwhile
            // describes the current one.
            if may_predate_recreation || shows_recreation {
                self.mark_uncertain(key, observed.version);
            }
            return None;
        }

        let is_recreated = last.is_recreation_proven_by(observed, pin);
        let new = self.entry_for_update(key)?;
        if is_recreated {
            *new = LastSeen {
                version_before_recreation: last.version.max(last.version_before_recreation),
                recreation_revision: new.revision,
                version_revision: new.revision,
                revision: new.revision,
                ..LastSeen::default()
            };
            // The old secret may have had a deleted version with the same number. Record this version's availability,
            // so that a stale response about the old version is rejected.
            if let Some(availability) = observed.availability {
                new.set_availability(observed.version, availability);
            }
        }
        new.merge(observed, revision);
        if let Some(missing) = pin.filter(|pin| observed.version == 0 && *pin <= new.version) {
            new.pruned_up_to = new.pruned_up_to.max(missing);
        }
        // Clear the log position, which serves to detect lagging standbys. After a strong read or a write, standbys
        // must reach that response's index anyway.
        new.position = 0;
        // Only a read of the newest version shows whether the secret was recreated, so a pinned read doesn't resolve
        // the uncertainty.
        if pin.is_none() {
            new.uncertain_version = None;
        }
        is_recreated.then_some(last.version)
    }

    /// Records that `version` may or may not belong to the current secret. Every response then counts as stale, until a
    /// strong read shows the newest version.
    fn mark_uncertain(&mut self, key: &str, version: u64) {
        if let Some(last) = self.entry_for_update(key) {
            last.uncertain_version = last.uncertain_version.max(Some(version));
        }
    }

    /// Forgets all secrets, because the address now points to a different cluster.
    pub fn clear(&mut self) {
        self.rows.clear();
    }

    /// Returns the entry for `key` for modification, and bumps the revision.
    fn entry_for_update(&mut self, key: &str) -> Option<&mut LastSeen> {
        self.revision += 1;
        let revision = self.revision;
        let last = self.touch_or_insert(key)?;
        last.revision = revision;
        Some(last)
    }

    /// Returns the entry for `key`, if any. Reads should use [`super::Session::last_seen`], which also restores an
    /// evicted entry from the cache.
    pub fn get(&self, key: &str) -> Option<&LastSeen> {
        let row = self.rows.get(row_index(key))?;
        row.iter().find(|(known, _)| **known == *key).map(|(_, last)| last)
    }

    /// Returns the entry for `key`, inserting it if needed, and marks it as most recently used.
    fn touch_or_insert(&mut self, key: &str) -> Option<&mut LastSeen> {
        if self.rows.is_empty() {
            self.rows.resize_with(ROWS, Vec::new);
        }
        let row = self.rows.get_mut(row_index(key))?;
        let entry = match row.iter().position(|(known, _)| **known == *key) {
            Some(index) => row.remove(index),
            None => {
                row.truncate(ROW_SIZE - 1);
                (key.into(), LastSeen::default())
            }
        };
        row.insert(0, entry);
        row.first_mut().map(|(_, last)| last)
    }
}

/// Returns the row for `key`. Deliberate hash collisions can only cause evictions.
fn row_index(key: &str) -> usize {
    fnv1a(FNV_OFFSET_BASIS, key.as_bytes()) as usize % ROWS
}

#[cfg(test)]
mod exhaustive;
#[cfg(test)]
mod tests;
