//! Tracks the last seen state of each secret, to make reads monotonic.
//!
//! A standby lags behind the leader, and a leader that was paused during an election stays stale for minutes. The
//! cluster index ([`super::index`]) detects most stale responses, if the server reports one. This module detects
//! the rest on any server: an older version, a deleted version that reappears, or a secret that has vanished.
//!
//! An older response isn't necessarily stale: the secret may have been recreated, or a snapshot restored. So a strong
//! read confirms the current state, which becomes the new baseline.

use crate::call::Observation;
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};

/// The table holds `ROWS` rows of `ROW_SIZE` secrets each.
const ROWS: usize = 1024;
const ROW_SIZE: usize = 8;

/// The number of versions per secret whose deletion state is tracked.
const MAX_DELETION_STATES: usize = 8;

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
    /// Versions seen as deleted (`true`) or restored (`false`), oldest observation first.
    deletion_states: Vec<(u64, bool)>,
    /// The value of `version` when this client deleted the whole secret; 0 if it didn't.
    version_at_deletion: u64,
    /// The revision of the last change to this entry.
    revision: u64,
}

impl LastSeen {
    /// Returns `true` if `observed` is at least as new as this state, so that the response isn't stale. `pin` is the
    /// version that was requested, or `None` for the newest.
    pub fn admits(&self, observed: &Observation, pin: Option<u64>) -> bool {
        let Observation { version, created, gone, .. } = *observed;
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
            self.deletion_state(version).is_none_or(|was_gone| gone.is_none_or(|gone| gone == was_gone));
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

    /// Merges an observation into this state. It never lowers the version.
    fn merge(&mut self, observed: &Observation) {
        let Observation { version, created, gone, .. } = *observed;
        if version > self.version {
            self.version_revision = self.revision;
        }
        if version >= self.version {
            self.version = version;
            self.created = created;
            self.creation_order = observed.creation_order;
        }
        // Most secrets never have a deleted version, so avoid storing a state for them.
        if let Some(gone) = gone
            && (gone || self.deletion_state(version).is_some())
        {
            self.set_deletion_state(version, gone);
        }
    }

    /// Returns `true` if `version` was seen as deleted or destroyed.
    pub fn is_gone(&self, version: u64) -> bool {
        self.deletion_state(version) == Some(true)
    }

    /// Returns whether `version` was last seen as deleted, or `None` if that isn't tracked.
    fn deletion_state(&self, version: u64) -> Option<bool> {
        self.deletion_states.iter().find(|(known, _)| *known == version).map(|(_, gone)| *gone)
    }

    fn set_deletion_state(&mut self, version: u64, gone: bool) {
        self.deletion_states.retain(|(known, _)| *known != version);
        if self.deletion_states.len() >= MAX_DELETION_STATES {
            self.deletion_states.remove(0);
        }
        self.deletion_states.push((version, gone));
    }

    /// Returns `true` if the result of a request that started at `revision` may describe the secret before it was
    /// recreated.
    fn may_predate_recreation(&self, observed: &Observation, revision: u64) -> bool {
        self.recreation_revision > revision && observed.version <= self.version_before_recreation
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

    /// Returns `true` if the observation adds nothing to this state.
    fn subsumes(&self, observed: &Observation) -> bool {
        let same_state =
            observed.gone.is_none_or(|gone| gone == self.deletion_state(observed.version).unwrap_or_default());
        self.version > observed.version
            || (self.version == observed.version && self.created == observed.created && same_state)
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
    /// If the secret's state changed while the read was in flight, the result is recorded only if it has a higher
    /// version. If the secret was recreated in the meantime, a result that may describe the old secret is ignored.
    pub fn record_observation(&mut self, key: &str, observed: &Observation, revision: u64) {
        let mut observed = *observed;
        if let Some(last) = self.get(key) {
            let has_changed_meanwhile = last.revision > revision;
            let may_predate_recreation = last.may_predate_recreation(&observed, revision);
            // A slow read may be the first to see that the secret was recreated. It can't lower the version by itself,
            // because other requests have finished since it began.
            if has_changed_meanwhile && !may_predate_recreation && last.contradicts(&observed) {
                self.mark_uncertain(key, observed.version);
                return;
            }
            let is_outdated = has_changed_meanwhile && observed.version <= last.version;
            if last.subsumes(&observed) || is_outdated || may_predate_recreation {
                // Mark the entry as recently used anyway, so that a secret that is read often but never changes isn't
                // evicted.
                self.touch_or_insert(key);
                return;
            }
            // The version may have been deleted or undeleted while the read was in flight. That state takes precedence,
            // even if this is the first result that shows the version.
            if has_changed_meanwhile && last.deletion_state(observed.version).is_some() {
                observed.gone = None;
            }
        }
        // Version 0 means "not found", which has nothing to record.
        if observed.version == 0 {
            return;
        }
        if let Some(last) = self.entry_for_update(key) {
            last.merge(&observed);
        }
    }

    /// Records the `position` in the cluster's log at which a node returned `version`. Does nothing unless `version` is
    /// the newest version seen.
    pub fn record_position(&mut self, key: &str, version: u64, position: u64) {
        if let Some(last) = self.touch_or_insert(key).filter(|last| last.version == version) {
            last.position = position;
        }
    }

    /// Records that `versions` were deleted or destroyed (`gone`), or undeleted.
    pub fn record_deletion_states(&mut self, key: &str, versions: &[u64], gone: bool) {
        if let Some(last) = self.entry_for_update(key) {
            versions.iter().for_each(|version| last.set_deletion_state(*version, gone));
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

    /// Returns `true` if this client has seen a version of the secret, and hasn't deleted the whole secret since.
    pub fn should_exist(&self, key: &str) -> bool {
        self.get(key).is_some_and(|last| last.version > 0) && !self.is_deletion_expected(key)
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
            let may_predate_recreation = last.may_predate_recreation(observed, revision) && !last.subsumes(observed);
            // A lower version is no sign of a recreation if the higher one was written while this read was in flight.
            let shows_recreation = last.version_revision <= revision && last.is_recreation_proven_by(observed, pin);
            // The secret may have been recreated, and it is unclear whether this result or the state recorded meanwhile
            // describes the current one.
            if may_predate_recreation || shows_recreation {
                self.mark_uncertain(key, observed.version);
            }
            return None;
        }

        let Observation { version, gone, .. } = *observed;
        let is_recreated = last.is_recreation_proven_by(observed, pin);
        let old_version = last.version;
        let is_new_version = is_recreated || version > old_version;
        let mut new = if is_recreated {
            LastSeen {
                version_before_recreation: old_version.max(last.version_before_recreation),
                ..LastSeen::default()
            }
        } else {
            last
        };
        new.merge(observed);
        // Clear the log position, which serves to detect lagging standbys. After a strong read or a write, standbys
        // must reach that response's index anyway.
        new.position = 0;
        // Only a read of the newest version shows whether the secret was recreated, so a pinned read doesn't resolve
        // the uncertainty.
        if pin.is_none() {
            new.uncertain_version = None;
        }
        if let Some(gone) = gone.filter(|_| is_recreated) {
            // The old secret may have had a deleted version with the same number. Record this version's deletion state,
            // so that a stale response about the old version is rejected.
            new.set_deletion_state(version, gone);
        }
        if let Some(last) = self.entry_for_update(key) {
            let revision = last.revision;
            let recreation_revision = if is_recreated { revision } else { new.recreation_revision };
            let version_revision = if is_new_version { revision } else { new.version_revision };
            *last = LastSeen { revision, recreation_revision, version_revision, ..new };
        }
        is_recreated.then_some(old_version)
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
mod tests {
    use super::*;

    fn observation(version: u64, created: &str, gone: bool) -> Observation {
        Observation::new(version, created, Some(gone))
    }

    fn data(version: u64) -> Observation {
        observation(version, "old", false)
    }

    /// A `SeenVersions` with helpers for a single secret.
    #[derive(Default)]
    struct Table(SeenVersions);

    impl Table {
        /// Creates a table with these observations, recorded in order.
        fn with_observations(observed: &[Observation]) -> Self {
            let mut table = Self::default();
            observed.iter().for_each(|observed| table.0.record_observation("s", observed, table.0.revision()));
            table
        }

        fn confirm(&mut self, observed: Observation) -> Option<u64> {
            self.0.record_confirmed("s", &observed, None, self.0.revision())
        }

        fn last(&self) -> LastSeen {
            self.0.get("s").cloned().unwrap_or_default()
        }

        fn admits(&self, observed: Observation, pin: Option<u64>) -> bool {
            self.last().admits(&observed, pin)
        }
    }

    #[test]
    fn write_during_a_recreation_may_be_the_newest_version() {
        let mut table = Table::with_observations(&[data(5)]);
        let sent = table.0.revision();
        table.confirm(observation(1, "new", false));
        table.0.record_confirmed("s", &observation(2, "new", false), None, sent);
        assert_eq!((table.last().version, table.last().newest_possible()), (1, 2));
        table.confirm(observation(1, "new", false));
        assert_eq!(table.last().newest_possible(), 1);
    }

    #[test]
    fn recreation_is_noticed_despite_a_concurrent_deletion() {
        let mut table = Table::with_observations(&[data(3)]);
        let sent = table.0.revision();
        table.0.record_deletion_states("s", &[2], true);
        table.0.record_confirmed("s", &observation(1, "new", false), None, sent);
        assert!(!table.admits(data(3), None));
        assert_eq!(table.confirm(observation(1, "new", false)), Some(3));
    }

    #[test]
    fn concurrent_write_is_no_recreation() {
        let mut table = Table::with_observations(&[data(3)]);
        let sent = table.0.revision();
        table.confirm(data(4));
        table.0.record_confirmed("s", &data(3), None, sent);
        assert!(table.admits(data(4), None));
    }

    #[test]
    fn stale_observations_are_rejected() {
        let nothing = Observation::default();
        let table = Table::with_observations(&[data(5)]);
        for (observed, pin, expected, why) in [
            (data(4), None, false, "an older version"),
            (data(5), None, true, "the same version"),
            (data(6), None, true, "a newer version"),
            (observation(5, "anew", false), None, false, "the same version with another creation time"),
            (observation(5, "old", true), None, true, "a deletion"),
            (nothing, None, false, "a missing secret"),
            (data(4), Some(4), true, "an old pinned version"),
            (nothing, Some(5), false, "a known version is missing"),
            (nothing, Some(6), true, "an unseen version is missing"),
        ] {
            assert_eq!(table.admits(observed, pin), expected, "{why}");
        }
        assert!(LastSeen::default().admits(&nothing, None) && LastSeen::default().admits(&data(1), None));
    }

    #[test]
    fn deleted_version_is_rejected_until_leader_confirms_it() {
        let mut table = Table::with_observations(&[data(5), observation(5, "old", true)]);
        assert!(!table.admits(data(5), None));
        assert_eq!(table.confirm(data(5)), None);
        assert!(table.admits(data(5), None), "it was undeleted");
        assert!(!table.admits(observation(5, "old", true), None), "the deletion is now stale");
        table.0.record_deletion_states("s", &[3, 4], true);
        assert!(!table.admits(data(3), Some(3)) && table.admits(observation(4, "old", true), Some(4)));
        table.0.record_deletion_states("s", &(7..20).collect::<Vec<_>>(), true);
        assert_eq!(
            (table.last().deletion_states.len(), table.last().deletion_state(3)),
            (MAX_DELETION_STATES, None),
            "only the last are kept"
        );
    }

    #[test]
    fn late_response_does_not_override_newer_state() {
        let mut table = Table::with_observations(&[data(5)]);
        let started = table.0.revision();
        table.0.record_observation("s", &observation(5, "old", true), started);
        table.0.record_observation("s", &data(5), started);
        assert!(!table.admits(data(5), None), "its deletion was seen later");
        table.0.record_observation("s", &data(6), started);
        assert_eq!(table.last().version, 6);
        table.0.record_confirmed("s", &data(8), None, started);
        assert_eq!(table.last().version, 8, "a late strong read can advance the version");
        assert_eq!(table.0.record_confirmed("s", &data(2), None, started), None);
        assert_eq!(table.last().version, 8, "a late strong read can't lower the version");
    }

    /// Found by the simulator's seed 87093876.
    #[test]
    fn late_first_read_does_not_revive_a_destroyed_version() {
        let mut table = Table::default();
        let started = table.0.revision();
        table.0.record_deletion_states("s", &[1], true);
        table.0.record_observation("s", &data(1), started);
        assert_eq!(table.last().version, 1);
        assert!(!table.admits(data(1), None));
    }

    /// Found by the simulator's seed 83071711.
    #[test]
    fn late_response_with_other_creation_time_requires_leader_read() {
        let mut table = Table::with_observations(&[data(3)]);
        let started = table.0.revision();
        table.0.record_observation("s", &data(5), started);
        let restored = observation(5, "new", false);
        table.0.record_observation("s", &restored, started);
        assert!(!table.admits(data(5), None), "the cached version may be from before a restore");
        assert!(!table.admits(restored, None));
        table.confirm(restored);
        assert!(table.admits(restored, None));
    }

    /// Found by the simulator's seed 84056451.
    #[test]
    fn late_lower_version_requires_leader_read_only_if_it_was_created_later() {
        let newest = observation(5, "2027-01-15T08:00:00.32Z", false);
        for (created, is_recreated) in [("2027-01-15T08:00:00.319999Z", false), ("2027-01-15T08:00:00.6Z", true)] {
            let mut table = Table::default();
            let started = table.0.revision();
            table.0.record_observation("s", &newest, started);
            table.0.record_observation("s", &observation(1, created, false), started);
            assert_eq!(table.admits(newest, None), !is_recreated, "{created}");
        }
    }

    #[test]
    fn write_that_overlaps_noticed_recreation_requires_leader_read() {
        let mut table = Table::with_observations(&[data(1)]);
        let nothing = Observation::default();
        let written = observation(1, "anew", false);
        let started = table.0.revision();
        assert_eq!(table.confirm(nothing), Some(1));
        table.0.record_confirmed("s", &written, None, started);
        assert!(!table.admits(nothing, None), "it may be older than the write");
        assert!(!table.admits(written, None), "it may be older than the strong read");
        assert_eq!(table.confirm(written), None);
        assert!(table.admits(written, None) && !table.admits(nothing, None));
    }

    #[test]
    fn recreated_secret_is_distinguished_from_old_one() {
        let mut table = Table::with_observations(&[data(5), observation(5, "old", true)]);
        let started = table.0.revision();
        assert_eq!(table.confirm(observation(2, "anew", false)), Some(5));
        assert!(table.admits(observation(2, "anew", false), None) && table.admits(observation(6, "anew", false), None));
        assert!(
            !table.admits(data(5), None) && !table.admits(observation(2, "old", true), Some(2)),
            "from the old secret"
        );
        table.0.record_observation("s", &data(5), started);
        table.0.record_confirmed("s", &data(4), None, started);
        assert_eq!(table.last().version, 2, "late responses are ignored");
        let started = table.0.revision();
        table.0.record_deletion_states("s", &[1], true);
        table.0.record_confirmed("s", &observation(3, "newer", false), None, started);
        assert_eq!(table.last().version, 3, "a write is recorded despite a concurrent deletion");
        assert_eq!(
            table.confirm(observation(3, "another", false)),
            Some(3),
            "the same version with another creation time"
        );
        assert_eq!(table.confirm(observation(3, "another", false)), None);
        assert_eq!(table.confirm(Observation::default()), Some(3));
        assert!(table.admits(Observation::default(), None));
    }

    #[test]
    fn pinned_read_does_not_change_newest_version() {
        let mut table = Table::with_observations(&[data(5)]);
        for (observed, pin) in [(Observation::default(), 3), (data(3), 3), (Observation::default(), 5)] {
            assert_eq!(table.0.record_confirmed("s", &observed, Some(pin), table.0.revision()), None);
        }
        assert_eq!(table.last().version, 5);
    }

    #[test]
    fn entry_revision_ignores_stale_reads_and_other_secrets() {
        let mut table = Table::with_observations(&[data(5)]);
        let before = table.0.revision();
        for observed in [data(5), data(4), Observation::default()] {
            table.0.record_observation("s", &observed, before);
        }
        assert_eq!(table.0.revision(), before);
        table.0.record_observation("other", &data(1), before);
        assert_eq!(
            table.0.record_confirmed("s", &data(2), None, before),
            Some(5),
            "the other secret's change has no effect"
        );
    }

    #[test]
    fn full_table_keeps_recently_used_secrets() {
        let mut table = Table::with_observations(&[data(5)]);
        for i in 0..2 * ROWS * ROW_SIZE {
            table.0.record_confirmed(&i.to_string(), &data(1), None, table.0.revision());
            assert_eq!(table.last().version, 5);
            table.0.record_observation("s", &data(5), 0);
        }
        assert!(table.0.rows.iter().all(|row| row.len() <= ROW_SIZE));
        assert!(table.0.get(&(2 * ROWS * ROW_SIZE - 1).to_string()).is_some(), "the newest entry is kept");
    }
}
