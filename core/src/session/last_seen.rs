//! What the client has seen of each secret, so that no later read shows less.
//!
//! A standby is behind the leader, and a leader that slept through an election stays behind for minutes. Where the server
//! says how far it is ([`super::consistency`]), that finds most old answers. The last seen versions find the rest on every
//! server: an older version, a version that was deleted and is back, a secret that is gone.
//!
//! An older answer is no proof: a secret can be deleted and made anew, a snapshot restored. So a leader read confirms what
//! is there, and that counts from then on.

use crate::call::Observation;
use crate::hash::{EMPTY, hash_on};

/// How many secrets are remembered: so many rows of so many.
const ROWS: usize = 1024;
const ROW: usize = 8;

/// Of how many versions of one secret it is remembered whether they were deleted.
const STATES: usize = 8;

/// What was seen of one secret. Revisions count the changes of the whole table.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastSeen {
    /// The newest version that was read or written; 0 if none was.
    pub version: u64,
    /// The time at which that was written. The same version with another time is of a secret that was made anew.
    pub created: Option<u64>,
    /// The newest version of the secret that was there before this one was made anew, and the revision of that.
    former: u64,
    former_until: u64,
    /// Versions that were seen to be gone, or to be there again; the last observation comes last.
    states: Vec<(u64, bool)>,
    /// `version` at the time this client deleted the whole secret; 0 if it didn't.
    deleted_at: u64,
    /// The revision at which anything of this changed last.
    revision: u64,
}

impl LastSeen {
    /// Whether an answer is no older than what was seen: one about the newest version, or about a pinned one.
    pub fn admits(&self, shown: &Observation, pin: Option<u64>) -> bool {
        let Observation { version, created, gone } = *shown;
        if version == 0 {
            // Nothing is there: a contradiction if that version must have been there.
            return pin.unwrap_or(1) > self.version;
        }
        let known = self.state(version);
        let same_state = known.is_none_or(|was_gone| gone.is_none_or(|gone| gone == was_gone));
        let same_secret = version != self.version || self.created.is_none_or(|known| Some(known) == created);
        let of_former = version > self.version && version <= self.former;
        (pin.is_some() || version >= self.version) && same_state && same_secret && !of_former
    }

    fn add(&mut self, shown: &Observation) {
        let Observation { version, created, gone } = *shown;
        if version >= self.version {
            self.version = version;
            self.created = created;
        }
        // Of most secrets no version is ever gone, and nothing is kept.
        if let Some(gone) = gone
            && (gone || self.state(version).is_some())
        {
            self.put_state(version, gone);
        }
    }

    /// Whether this version was seen to be gone.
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

    /// Whether all of this was seen before.
    fn knows(&self, shown: &Observation) -> bool {
        let same_state = shown.gone.is_none_or(|gone| gone == self.state(shown.version).unwrap_or_default());
        self.version > shown.version || (self.version == shown.version && self.created == shown.created && same_state)
    }
}

/// The last seen versions of one client. Its settings name one cluster and one namespace, so that mount and path name a
/// secret.
///
/// The table has a fixed size: a secret's hash names its row, and the secrets used last stay there.
#[derive(Debug, Default)]
pub(crate) struct SeenVersions {
    rows: Vec<Vec<(Box<str>, LastSeen)>>,
    revision: u64,
}

impl SeenVersions {
    /// The time at which this version was written, if it is the newest that was seen.
    pub fn created(&self, key: &str, version: u64) -> Option<u64> {
        self.get(key).filter(|last| last.version == version)?.created
    }

    /// How often anything has changed. A read notes it when it begins.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Notes what a read showed that began at this revision.
    ///
    /// What was seen while the read was under way is newer than its answer, which can only add to it. If the secret was
    /// made anew meanwhile, the answer may be about the one before, and adds nothing.
    pub fn note(&mut self, key: &str, shown: &Observation, revision: u64) {
        let adds_nothing = |last: &LastSeen| {
            // The everyday case: it is known already.
            last.knows(shown)
                || (last.revision > revision && shown.version <= last.version)
                || (last.former_until > revision && shown.version <= last.former)
        };
        if self.get(key).is_some_and(adds_nothing) {
            // Used again, it is not the next that is forgotten.
            self.used(key);
        } else if shown.version > 0
            && let Some(last) = self.change(key)
        {
            last.add(shown);
        }
    }

    /// Notes that these versions were deleted or destroyed, or were undeleted.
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

    /// Notes what a leader read showed that began at this revision, also if it is less than what was seen. Returns the
    /// newest version of the secret that was there before, if it was made anew.
    ///
    /// What was seen meanwhile is newer than the answer, which can only add to it then. If a pinned version is not there,
    /// that says nothing of the newest: old versions are pruned.
    pub fn confirm(&mut self, key: &str, shown: &Observation, pin: Option<u64>, revision: u64) -> Option<u64> {
        let last = self.get(key).cloned().unwrap_or_default();
        if last.revision > revision {
            self.note(key, shown, revision);
            return None;
        }
        let Observation { version, created, gone } = *shown;
        let is_less = pin.is_none() && version < last.version;
        let is_another = version > 0 && version == last.version && last.created.is_some() && created != last.created;
        let is_anew = is_less || is_another;
        let before = last.version;
        let mut new = if is_anew { LastSeen { former: before.max(last.former), ..LastSeen::default() } } else { last };
        new.add(shown);
        if let Some(gone) = gone.filter(|_| is_anew) {
            // Otherwise the same version of the secret before, seen to be gone, would be taken for this one.
            new.put_state(version, gone);
        }
        if let Some(last) = self.change(key) {
            let revision = last.revision;
            *last = LastSeen { revision, former_until: if is_anew { revision } else { new.former_until }, ..new };
        }
        is_anew.then_some(before)
    }

    /// The address leads to another cluster: nothing that was seen counts any more.
    pub fn clear(&mut self) {
        self.rows.clear();
    }

    /// What was seen of this secret, to be changed now.
    fn change(&mut self, key: &str) -> Option<&mut LastSeen> {
        self.revision += 1;
        let revision = self.revision;
        let last = self.used(key)?;
        last.revision = revision;
        Some(last)
    }

    /// What was seen of this secret, if the table knows it. A reader asks [`super::Session::last_seen`], which knows more.
    pub fn get(&self, key: &str) -> Option<&LastSeen> {
        let row = self.rows.get(row_of(key))?;
        row.iter().find(|(known, _)| **known == *key).map(|(_, last)| last)
    }

    /// The same, which is the last one used in its row from now on.
    fn used(&mut self, key: &str) -> Option<&mut LastSeen> {
        if self.rows.is_empty() {
            self.rows.resize_with(ROWS, Vec::new);
        }
        let row = self.rows.get_mut(row_of(key))?;
        let entry = match row.iter().position(|(known, _)| **known == *key) {
            Some(place) => row.remove(place),
            None => {
                row.truncate(ROW - 1);
                (key.into(), LastSeen::default())
            }
        };
        row.insert(0, entry);
        row.first_mut().map(|(_, last)| last)
    }
}

/// The row of a secret, by the hash of its name. Names that are chosen to share a row make it forget, no more.
fn row_of(key: &str) -> usize {
    hash_on(EMPTY, key.as_bytes()) as usize % ROWS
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

    /// The table, and what it does with a secret.
    #[derive(Default)]
    struct Table(SeenVersions);

    impl Table {
        /// A table that has seen these, one after the other.
        fn of(shown: &[Observation]) -> Self {
            let mut table = Self::default();
            shown.iter().for_each(|shown| table.0.note("s", shown, table.0.revision()));
            table
        }

        fn confirm(&mut self, shown: Observation) -> Option<u64> {
            self.0.confirm("s", &shown, None, self.0.revision())
        }

        fn last(&self) -> LastSeen {
            self.0.get("s").cloned().unwrap_or_default()
        }

        fn admits(&self, shown: Observation, pin: Option<u64>) -> bool {
            self.last().admits(&shown, pin)
        }
    }

    #[test]
    fn nothing_older_than_what_was_seen_is_admitted() {
        let nothing = Observation::default();
        let table = Table::of(&[data(5)]);
        for (shown, pin, expected, why) in [
            (data(4), None, false, "an older version"),
            (data(5), None, true, "the same"),
            (data(6), None, true, "a newer one"),
            (of(5, "anew", false), None, false, "the same number of another time"),
            (of(5, "old", true), None, true, "it was deleted"),
            (nothing, None, false, "a secret that is gone"),
            (data(4), Some(4), true, "an old version may be asked for"),
            (nothing, Some(5), false, "one that was there is not"),
            (nothing, Some(6), true, "it was never seen"),
        ] {
            assert_eq!(table.admits(shown, pin), expected, "{why}");
        }
        assert!(LastSeen::default().admits(&nothing, None) && LastSeen::default().admits(&data(1), None));
    }

    #[test]
    fn a_version_that_is_gone_does_not_come_back_until_a_leader_read_confirms_it() {
        let mut table = Table::of(&[data(5), of(5, "old", true)]);
        assert!(!table.admits(data(5), None));
        assert_eq!(table.confirm(data(5)), None);
        assert!(table.admits(data(5), None), "it was undeleted");
        assert!(!table.admits(of(5, "old", true), None), "and its deletion is an old story");
        table.0.changed("s", &[3, 4], true);
        assert!(!table.admits(data(3), Some(3)) && table.admits(of(4, "old", true), Some(4)));
        table.0.changed("s", &(7..20).collect::<Vec<_>>(), true);
        assert_eq!((table.last().states.len(), table.last().state(3)), (STATES, None), "only the last are kept");
    }

    #[test]
    fn an_answer_that_comes_late_can_only_add_to_what_was_seen_meanwhile() {
        let mut table = Table::of(&[data(5)]);
        let begun = table.0.revision();
        table.0.note("s", &of(5, "old", true), begun);
        table.0.note("s", &data(5), begun);
        assert!(!table.admits(data(5), None), "its deletion was seen later");
        table.0.note("s", &data(6), begun);
        assert_eq!(table.last().version, 6);
        table.0.confirm("s", &data(8), None, begun);
        assert_eq!(table.last().version, 8, "a leader read may add too");
        assert_eq!(table.0.confirm("s", &data(2), None, begun), None);
        assert_eq!(table.last().version, 8, "and may not take back what was seen since it began");
    }

    #[test]
    fn a_secret_that_was_made_anew_is_not_taken_for_the_one_before() {
        let mut table = Table::of(&[data(5), of(5, "old", true)]);
        let begun = table.0.revision();
        assert_eq!(table.confirm(of(2, "anew", false)), Some(5));
        assert!(table.admits(of(2, "anew", false), None) && table.admits(of(6, "anew", false), None));
        assert!(!table.admits(data(5), None) && !table.admits(of(2, "old", true), Some(2)), "they may be of before");
        table.0.note("s", &data(5), begun);
        table.0.confirm("s", &data(4), None, begun);
        assert_eq!(table.last().version, 2, "nor does an answer count that comes late");
        let begun = table.0.revision();
        table.0.changed("s", &[1], true);
        table.0.confirm("s", &of(3, "newer", false), None, begun);
        assert_eq!(table.last().version, 3, "a write counts although another version was deleted meanwhile");
        assert_eq!(table.confirm(of(3, "another", false)), Some(3), "the same version of another time");
        assert_eq!(table.confirm(of(3, "another", false)), None);
        assert_eq!(table.confirm(Observation::default()), Some(3));
        assert!(table.admits(Observation::default(), None));
    }

    #[test]
    fn a_pinned_read_says_nothing_of_the_newest_version() {
        let mut table = Table::of(&[data(5)]);
        for (shown, pin) in [(Observation::default(), 3), (data(3), 3), (Observation::default(), 5)] {
            assert_eq!(table.0.confirm("s", &shown, Some(pin), table.0.revision()), None);
        }
        assert_eq!(table.last().version, 5);
    }

    #[test]
    fn what_is_known_changes_nothing_and_reads_of_one_secret_do_not_disturb_another() {
        let mut table = Table::of(&[data(5)]);
        let before = table.0.revision();
        for shown in [data(5), data(4), Observation::default()] {
            table.0.note("s", &shown, before);
        }
        assert_eq!(table.0.revision(), before);
        table.0.note("other", &data(1), before);
        assert_eq!(table.0.confirm("s", &data(2), None, before), Some(5), "the other's change does not count here");
    }

    #[test]
    fn the_secrets_used_last_are_remembered_and_no_more_than_the_table_holds() {
        let mut table = Table::of(&[data(5)]);
        for i in 0..2 * ROWS * ROW {
            table.0.confirm(&i.to_string(), &data(1), None, table.0.revision());
            assert_eq!(table.last().version, 5);
            table.0.note("s", &data(5), 0);
        }
        assert!(table.0.rows.iter().all(|row| row.len() <= ROW));
        assert!(table.0.get(&(2 * ROWS * ROW - 1).to_string()).is_some(), "the last is there");
    }
}
