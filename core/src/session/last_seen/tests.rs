//! Single histories, mostly of secrets that were recreated.

use super::*;

fn observation(version: u64, created: &str, gone: bool) -> Observation {
    Observation::new(version, created, Some(if gone { Availability::Deleted } else { Availability::Live }))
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
    table.0.record_availability("s", &[2], Availability::Deleted);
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
    table.0.record_availability("s", &[3, 4], Availability::Deleted);
    assert!(!table.admits(data(3), Some(3)) && table.admits(observation(4, "old", true), Some(4)));
}

#[test]
fn deletions_of_old_versions_do_not_displace_the_newest() {
    let deleted = [100].into_iter().chain(1..50).map(|version| observation(version, "old", true));
    let last = Table::with_observations(&deleted.collect::<Vec<_>>()).last();
    assert_eq!([1, 49, 100].map(|version| last.is_gone(version)), [false, true, true]);
    assert_eq!((1..=100).filter(|version| last.is_gone(*version)).count(), deletions::MAX_VERSIONS);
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
    table.0.record_availability("s", &[1], Availability::Deleted);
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
    assert!(!table.admits(data(5), None) && !table.admits(observation(2, "old", true), Some(2)), "from the old secret");
    table.0.record_observation("s", &data(5), started);
    table.0.record_confirmed("s", &data(4), None, started);
    assert_eq!(table.last().version, 2, "late responses are ignored");
    let started = table.0.revision();
    table.0.record_availability("s", &[1], Availability::Deleted);
    table.0.record_confirmed("s", &observation(3, "newer", false), None, started);
    assert_eq!(table.last().version, 3, "a write is recorded despite a concurrent deletion");
    assert_eq!(table.confirm(observation(3, "another", false)), Some(3), "the same version with another creation time");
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
