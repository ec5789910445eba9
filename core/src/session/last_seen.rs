//! Tracks the last seen state of each secret, to make reads monotonic.
//!
//! A standby lags behind the leader, and a leader that was paused during an election stays stale for minutes. The
//! cluster index ([`super::index`]) detects most stale responses, if the server reports one. This module detects
//! the rest on any server: an older version, a deleted version that reappears, or a secret that has vanished.
//!
//! An older response isn't necessarily stale: the secret may have been recreated, or a snapshot restored. So a leader
//! read confirms the current state, which becomes the new baseline.

use crate::call::Observation;
use crate::hash::{EMPTY, fnv1a};

/// The table holds `ROWS` rows of `ROW` secrets each.
const ROWS: usize = 1024;
const ROW: usize = 8;

/// The number of versions per secret whose deletion state is tracked.
const STATES: usize = 8;

/// The last seen state of one secret. Revisions count changes to the whole table.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastSeen {
    /// The newest version that was read or written; 0 if none was.
    pub version: u64,
    /// A hash of the newest version's creation time. If it changes for the same version, the secret was recreated.
    pub created: Option<u64>,
    /// The revision at which `version` was first seen.
    version_since: u64,
    /// The position in the cluster's log at which a plain read first showed `version`; 0 if unknown.
    position: u64,
    /// The newest version before the secret was recreated, and the revision at which that was noticed.
    former: u64,
    former_until: u64,
    /// The version of a late result that could belong to either the old or the recreated secret. Only the leader can
    /// tell.
    uncertain: Option<u64>,
    /// Versions seen as deleted (`true`) or restored (`false`), oldest observation first.
    states: Vec<(u64, bool)>,
    /// `version` at the time this client deleted the whole secret; 0 if it didn't.
    deleted_at: u64,
    /// The revision of the last change to this entry.
    revision: u64,
}

impl LastSeen {
    /// Returns `true` if a response for the newest version, or for the version `pin`, is no older than this state.
    pub fn admits(&self, observed: &Observation, pin: Option<u64>) -> bool {
        let Observation { version, created, gone, .. } = *observed;
        if self.is_uncertain() {
            return false;
        }
        if version == 0 {
            // "Not found" is stale if the version is known to have existed.
            return pin.unwrap_or(1) > self.version;
        }
        let known = self.state(version);
        let same_state = known.is_none_or(|was_gone| gone.is_none_or(|gone| gone == was_gone));
        let same_secret = version != self.version || self.created.is_none_or(|known| Some(known) == created);
        let of_former = version > self.version && version <= self.former;
        (pin.is_some() || version >= self.version) && same_state && same_secret && !of_former
    }

    /// Returns `true` if only the leader can tell whether the secret was recreated.
    pub fn is_uncertain(&self) -> bool {
        self.uncertain.is_some()
    }

    /// Returns the newest version that the client may have seen of the current secret.
    pub fn newest_possible(&self) -> u64 {
        self.version.max(self.uncertain.unwrap_or_default())
    }

    /// Returns `true` if a node at `position` shows a higher version, although it lags behind the node that showed this
    /// one. That version may be from before the secret was recreated or a snapshot was restored.
    pub fn supersedes(&self, observed: &Observation, position: Option<u64>) -> bool {
        observed.version > self.version && position.is_some_and(|position| position < self.position)
    }

    fn add(&mut self, observed: &Observation) {
        let Observation { version, created, gone, .. } = *observed;
        if version > self.version {
            self.version_since = self.revision;
        }
        if version >= self.version {
            self.version = version;
            self.created = created;
        }
        // Most secrets never have a deleted version, so avoid storing a state for them.
        if let Some(gone) = gone
            && (gone || self.state(version).is_some())
        {
            self.put_state(version, gone);
        }
    }

    /// Returns `true` if `version` was seen as deleted or destroyed.
    pub fn is_gone(&self, version: u64) -> bool {
        self.state(version) == Some(true)
    }

    fn state(&self, version: u64) -> Option<bool> {
        self.states.iter().find(|(known, _)| *known == version).map(|(_, gone)| *gone)
    }

    fn put_state(&mut self, version: u64, gone: bool) {
        self.states.retain(|(known, _)| *known != version);
        if self.states.len() >= STATES {
            self.states.remove(0);
        }
        self.states.push((version, gone));
    }

    /// Returns `true` if the result of a request that started at `revision` may describe the secret before it was
    /// recreated.
    fn may_be_former(&self, observed: &Observation, revision: u64) -> bool {
        self.former_until > revision && observed.version <= self.former
    }

    /// Returns `true` if a result from the leader proves that the secret was recreated since this state.
    fn is_replaced_by(&self, observed: &Observation, pin: Option<u64>) -> bool {
        let Observation { version, created, .. } = *observed;
        let is_less = pin.is_none() && version < self.version;
        let is_another = version > 0 && version == self.version && self.created.is_some() && created != self.created;
        is_less || is_another
    }

    /// Returns `true` if the observation contains nothing new.
    fn knows(&self, observed: &Observation) -> bool {
        let same_state = observed.gone.is_none_or(|gone| gone == self.state(observed.version).unwrap_or_default());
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
    pub fn created(&self, key: &str, version: u64) -> Option<u64> {
        self.get(key).filter(|last| last.version == version)?.created
    }

    /// Returns the change counter. A read records it when it starts.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Records the result of a read that started at `revision`.
    ///
    /// Anything seen while the read was in flight takes precedence, so the result can only add to it. If the secret was
    /// recreated in the meantime, the result may describe the old secret and is ignored.
    pub fn note(&mut self, key: &str, observed: &Observation, revision: u64) {
        let adds_nothing = |last: &LastSeen| {
            // Common case: nothing new.
            last.knows(observed)
                || (last.revision > revision && observed.version <= last.version)
                || last.may_be_former(observed, revision)
        };
        if self.get(key).is_some_and(adds_nothing) {
            // Mark the entry as recently used.
            self.used(key);
        } else if observed.version > 0
            && let Some(last) = self.change(key)
        {
            last.add(observed);
        }
    }

    /// Records that a node at `position` in the cluster's log showed `version`, if that is still the newest.
    pub fn record_position(&mut self, key: &str, version: u64, position: u64) {
        if let Some(last) = self.used(key).filter(|last| last.version == version) {
            last.position = position;
        }
    }

    /// Records that `versions` were deleted or destroyed (`gone`), or undeleted.
    pub fn changed(&mut self, key: &str, versions: &[u64], gone: bool) {
        if let Some(last) = self.change(key) {
            versions.iter().for_each(|version| last.put_state(*version, gone));
        }
    }

    /// Records whether this client is deleting the whole secret, or may have done so.
    pub fn expect_deletion(&mut self, key: &str, is_expected: bool) {
        if let Some(last) = self.used(key) {
            last.deleted_at = if is_expected { last.version } else { 0 };
        }
    }

    /// Returns `true` if this client deleted the secret after it saw the newest version.
    pub fn is_deletion_expected(&self, key: &str) -> bool {
        self.get(key).is_some_and(|last| last.deleted_at == last.version)
    }

    /// Records the result of a strong read that started at `revision`, even if it is older than the stored state. If
    /// the secret was recreated, returns its previous newest version.
    ///
    /// Anything seen while the read was in flight takes precedence, so the result can then only add to it. A missing
    /// pinned version implies nothing about the newest one, because old versions are pruned.
    pub fn confirm(&mut self, key: &str, observed: &Observation, pin: Option<u64>, revision: u64) -> Option<u64> {
        let last = self.get(key).cloned().unwrap_or_default();
        if last.revision > revision {
            self.note(key, observed, revision);
            let may_be_former = last.may_be_former(observed, revision) && !last.knows(observed);
            // A deletion that was recorded in the meantime may belong to either secret, so the state can't be replaced.
            let shows_recreation = last.version_since <= revision && last.is_replaced_by(observed, pin);
            if (may_be_former || shows_recreation)
                && let Some(last) = self.change(key)
            {
                last.uncertain = last.uncertain.max(Some(observed.version));
            }
            return None;
        }
        let Observation { version, gone, .. } = *observed;
        let is_recreated = last.is_replaced_by(observed, pin);
        let before = last.version;
        let is_new_version = is_recreated || version > before;
        let mut new =
            if is_recreated { LastSeen { former: before.max(last.former), ..LastSeen::default() } } else { last };
        new.add(observed);
        // Standbys must reach the index of a strong read or a write anyway.
        new.position = 0;
        new.uncertain = new.uncertain.filter(|_| pin.is_some());
        if let Some(gone) = gone.filter(|_| is_recreated) {
            // Record the state, so that the old secret's deleted version with the same number isn't taken for this one.
            new.put_state(version, gone);
        }
        if let Some(last) = self.change(key) {
            let revision = last.revision;
            let former_until = if is_recreated { revision } else { new.former_until };
            let version_since = if is_new_version { revision } else { new.version_since };
            *last = LastSeen { revision, former_until, version_since, ..new };
        }
        is_recreated.then_some(before)
    }

    /// Forgets all secrets, because the address now points to a different cluster.
    pub fn clear(&mut self) {
        self.rows.clear();
    }

    /// Returns the entry for `key` for modification, and bumps the revision.
    fn change(&mut self, key: &str) -> Option<&mut LastSeen> {
        self.revision += 1;
        let revision = self.revision;
        let last = self.used(key)?;
        last.revision = revision;
        Some(last)
    }

    /// Returns the entry for `key`, if any. Reads should use [`super::Session::last_seen`], which also restores an
    /// evicted entry from the cache.
    pub fn get(&self, key: &str) -> Option<&LastSeen> {
        let row = self.rows.get(row_of(key))?;
        row.iter().find(|(known, _)| **known == *key).map(|(_, last)| last)
    }

    /// Returns the entry for `key`, inserting it if needed, and marks it as most recently used.
    fn used(&mut self, key: &str) -> Option<&mut LastSeen> {
        if self.rows.is_empty() {
            self.rows.resize_with(ROWS, Vec::new);
        }
        let row = self.rows.get_mut(row_of(key))?;
        let entry = match row.iter().position(|(known, _)| **known == *key) {
            Some(index) => row.remove(index),
            None => {
                row.truncate(ROW - 1);
                (key.into(), LastSeen::default())
            }
        };
        row.insert(0, entry);
        row.first_mut().map(|(_, last)| last)
    }
}

/// Returns the row for `key`. Deliberate hash collisions can only cause evictions.
fn row_of(key: &str) -> usize {
    fnv1a(EMPTY, key.as_bytes()) as usize % ROWS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(version: u64, created: &str, gone: bool) -> Observation {
        Observation::of(version, created, Some(gone))
    }

    fn data(version: u64) -> Observation {
        of(version, "old", false)
    }

    /// A `SeenVersions` with helpers for a single secret.
    #[derive(Default)]
    struct Table(SeenVersions);

    impl Table {
        /// Creates a table with these observations, recorded in order.
        fn of(observed: &[Observation]) -> Self {
            let mut table = Self::default();
            observed.iter().for_each(|observed| table.0.note("s", observed, table.0.revision()));
            table
        }

        fn confirm(&mut self, observed: Observation) -> Option<u64> {
            self.0.confirm("s", &observed, None, self.0.revision())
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
        let mut table = Table::of(&[data(5)]);
        let sent = table.0.revision();
        table.confirm(of(1, "new", false));
        table.0.confirm("s", &of(2, "new", false), None, sent);
        assert_eq!((table.last().version, table.last().newest_possible()), (1, 2));
        table.confirm(of(1, "new", false));
        assert_eq!(table.last().newest_possible(), 1);
    }

    #[test]
    fn recreation_is_noticed_despite_a_concurrent_deletion() {
        let mut table = Table::of(&[data(3)]);
        let sent = table.0.revision();
        table.0.changed("s", &[2], true);
        table.0.confirm("s", &of(1, "new", false), None, sent);
        assert!(!table.admits(data(3), None));
        assert_eq!(table.confirm(of(1, "new", false)), Some(3));
    }

    #[test]
    fn concurrent_write_is_no_recreation() {
        let mut table = Table::of(&[data(3)]);
        let sent = table.0.revision();
        table.confirm(data(4));
        table.0.confirm("s", &data(3), None, sent);
        assert!(table.admits(data(4), None));
    }

    #[test]
    fn stale_observations_are_rejected() {
        let nothing = Observation::default();
        let table = Table::of(&[data(5)]);
        for (observed, pin, expected, why) in [
            (data(4), None, false, "an older version"),
            (data(5), None, true, "the same version"),
            (data(6), None, true, "a newer version"),
            (of(5, "anew", false), None, false, "the same version with another creation time"),
            (of(5, "old", true), None, true, "a deletion"),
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
        let mut table = Table::of(&[data(5), of(5, "old", true)]);
        assert!(!table.admits(data(5), None));
        assert_eq!(table.confirm(data(5)), None);
        assert!(table.admits(data(5), None), "it was undeleted");
        assert!(!table.admits(of(5, "old", true), None), "the deletion is now stale");
        table.0.changed("s", &[3, 4], true);
        assert!(!table.admits(data(3), Some(3)) && table.admits(of(4, "old", true), Some(4)));
        table.0.changed("s", &(7..20).collect::<Vec<_>>(), true);
        assert_eq!((table.last().states.len(), table.last().state(3)), (STATES, None), "only the last are kept");
    }

    #[test]
    fn late_response_does_not_override_newer_state() {
        let mut table = Table::of(&[data(5)]);
        let started = table.0.revision();
        table.0.note("s", &of(5, "old", true), started);
        table.0.note("s", &data(5), started);
        assert!(!table.admits(data(5), None), "its deletion was seen later");
        table.0.note("s", &data(6), started);
        assert_eq!(table.last().version, 6);
        table.0.confirm("s", &data(8), None, started);
        assert_eq!(table.last().version, 8, "a late strong read can advance the version");
        assert_eq!(table.0.confirm("s", &data(2), None, started), None);
        assert_eq!(table.last().version, 8, "a late strong read can't lower the version");
    }

    #[test]
    fn write_that_overlaps_noticed_recreation_requires_leader_read() {
        let (mut table, nothing, written) = (Table::of(&[data(1)]), Observation::default(), of(1, "anew", false));
        let started = table.0.revision();
        assert_eq!(table.confirm(nothing), Some(1));
        table.0.confirm("s", &written, None, started);
        assert!(!table.admits(nothing, None), "it may be older than the write");
        assert!(!table.admits(written, None), "it may be older than the strong read");
        assert_eq!(table.confirm(written), None);
        assert!(table.admits(written, None) && !table.admits(nothing, None));
    }

    #[test]
    fn recreated_secret_is_distinguished_from_old_one() {
        let mut table = Table::of(&[data(5), of(5, "old", true)]);
        let started = table.0.revision();
        assert_eq!(table.confirm(of(2, "anew", false)), Some(5));
        assert!(table.admits(of(2, "anew", false), None) && table.admits(of(6, "anew", false), None));
        assert!(!table.admits(data(5), None) && !table.admits(of(2, "old", true), Some(2)), "from the old secret");
        table.0.note("s", &data(5), started);
        table.0.confirm("s", &data(4), None, started);
        assert_eq!(table.last().version, 2, "late responses are ignored");
        let started = table.0.revision();
        table.0.changed("s", &[1], true);
        table.0.confirm("s", &of(3, "newer", false), None, started);
        assert_eq!(table.last().version, 3, "a write is recorded despite a concurrent deletion");
        assert_eq!(table.confirm(of(3, "another", false)), Some(3), "the same version with another creation time");
        assert_eq!(table.confirm(of(3, "another", false)), None);
        assert_eq!(table.confirm(Observation::default()), Some(3));
        assert!(table.admits(Observation::default(), None));
    }

    #[test]
    fn pinned_read_does_not_change_newest_version() {
        let mut table = Table::of(&[data(5)]);
        for (observed, pin) in [(Observation::default(), 3), (data(3), 3), (Observation::default(), 5)] {
            assert_eq!(table.0.confirm("s", &observed, Some(pin), table.0.revision()), None);
        }
        assert_eq!(table.last().version, 5);
    }

    #[test]
    fn entry_revision_ignores_stale_reads_and_other_secrets() {
        let mut table = Table::of(&[data(5)]);
        let before = table.0.revision();
        for observed in [data(5), data(4), Observation::default()] {
            table.0.note("s", &observed, before);
        }
        assert_eq!(table.0.revision(), before);
        table.0.note("other", &data(1), before);
        assert_eq!(table.0.confirm("s", &data(2), None, before), Some(5), "the other secret's change has no effect");
    }

    #[test]
    fn full_table_keeps_recently_used_secrets() {
        let mut table = Table::of(&[data(5)]);
        for i in 0..2 * ROWS * ROW {
            table.0.confirm(&i.to_string(), &data(1), None, table.0.revision());
            assert_eq!(table.last().version, 5);
            table.0.note("s", &data(5), 0);
        }
        assert!(table.0.rows.iter().all(|row| row.len() <= ROW));
        assert!(table.0.get(&(2 * ROWS * ROW - 1).to_string()).is_some(), "the newest entry is kept");
    }
}
