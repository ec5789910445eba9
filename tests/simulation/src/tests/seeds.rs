//! End-to-end tests: runs are deterministic, and core upholds the invariants in runs that once failed.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};

use crate::campaign::Verdict;
use crate::checker::Case;
use crate::cluster::Era;
use crate::history::{Kind, Operation};
use crate::profile::Profile;
use crate::random::Random;
use crate::run::{Plan, play, run};
use crate::tally::Event;

fn fingerprint(seed: u64) -> (u64, usize) {
    let report = run(seed, &Plan { traced: true, ..Plan::default() });
    let mut hasher = DefaultHasher::new();
    report.trace.hash(&mut hasher);
    (hasher.finish(), report.trace.len())
}

/// Returns the plan of the regression seeds that were found with a `destroy` of one request.
fn with_unchecked_destroy() -> Plan {
    Plan { unchecked_destroy: true, ..Plan::default() }
}

#[test]
fn trace_is_determined_by_seed() {
    for seed in 1..20 {
        let (first, second) = (fingerprint(seed), fingerprint(seed));
        assert_eq!(first, second, "seed {seed}");
        assert!(first.1 > 20, "seed {seed} has a nearly empty trace");
        assert_ne!(first, fingerprint(seed + 1), "seed {seed}");
    }
}

#[test]
fn tracing_does_not_affect_run() {
    for seed in 1..10 {
        let (quiet, traced) = (run(seed, &Plan::default()), run(seed, &Plan { traced: true, ..Plan::default() }));
        assert_eq!((quiet.tally, quiet.violations), (traced.tally, traced.violations), "seed {seed}");
        assert!(quiet.trace.is_empty());
    }
}

#[test]
fn fault_free_run_has_no_unexpected_indeterminate_results() {
    for (seed, era) in [(1, Era::Indexed), (2, Era::Unindexed)] {
        let (world, _) = play(Profile::calm(era, 3), Random::new(seed), &Plan::default());
        let tally = world.tally.borrow();
        assert!(tally.of(Event::OperationSucceeded) > 10);
        assert_eq!(tally.of(Event::OperationCancelled), 0);
        // Exempt deletes before 2.7: a delete of the latest version followed by another client's write is
        // indistinguishable from a delete that a standby ignored.
        let in_doubt =
            |op: &&Operation| op.code() == Some("INDETERMINATE") && !(era == Era::Unindexed && op.kind == Kind::Delete);
        assert_eq!(world.history.borrow().operations.iter().filter(in_doubt).count(), 0);
    }
}

#[test]
fn only_rare_inefficiencies_are_tolerated() {
    for (name, count, failures) in [("needless-fallback", 5, 0), ("needless-fallback", 6, 6), ("stale-read", 1, 1)] {
        let verdict = Verdict { seeds: 5000, violations: [(name, (count, Vec::new()))].into(), ..Verdict::default() };
        assert_eq!(verdict.failures(), failures, "{name} in {count} seeds");
    }
}

/// In these runs, a strong read of a missing secret has a connection only to a standby, and new ones take 2 to 8 s.
#[test]
fn search_for_the_leader_waits_for_a_slow_connection() {
    for seed in [2_026_123_021_586, 2_026_123_032_952, 2_026_123_042_593] {
        assert_eq!(run(seed, &Plan { slow: true, ..Plan::default() }).violations, [], "seed {seed}");
    }
}

/// In this run, a Worker's search for the leader has less time left than its usual pause.
#[test]
fn search_for_the_leader_uses_its_whole_deadline() {
    assert_eq!(run(1300, &with_unchecked_destroy()).violations, []);
}

/// In these runs, a load balancer sends several requests of a strong read to a deposed leader.
#[test]
fn deposed_leader_does_not_decide_a_strong_read() {
    for seed in [861_003_487, 861_004_405, 861_009_476, 861_013_575, 861_017_917, 861_045_309, 970_025_160] {
        assert_eq!(run(seed, &with_unchecked_destroy()).violations, [], "seed {seed}");
    }
}

/// In these runs, the leader's circuit is open when an outage ends, and the next reads are of a missing secret.
#[test]
fn not_found_closes_the_circuit() {
    for seed in [2_027_010_945_844, 7_120_514_069] {
        assert_eq!(run(seed, &with_unchecked_destroy()).violations, [], "seed {seed}");
    }
}

/// In this run, a restored snapshot reverts a rotation's record to `begun`, and another rotation then stages its value.
#[test]
fn resumed_rotation_finds_its_version_beside_another_staged_value() {
    assert_eq!(run(970_011_549, &with_unchecked_destroy()).violations, []);
}

/// In these runs, a write is delayed until its secret or its rotation's stage has been purged, and still passes `cas`.
#[test]
fn write_from_before_a_purge_is_a_known_limit() {
    for seed in [7_122_008_277, 5_102_202_197] {
        let mut random = Random::new(seed);
        let (world, violations) = play(Profile::draw(&mut random), random, &with_unchecked_destroy());
        let (cluster, history) = (world.cluster.borrow(), world.history.borrow());
        let case = Case::new(cluster.era, world.profile.nodes, &cluster.log, &history);
        assert!((0..cluster.log.len()).any(|pos| case.is_write_from_before_purge(pos)), "seed {seed} has changed");
        assert!(violations.is_empty(), "seed {seed}: {violations:?}");
    }
}

/// In these runs, a token that can't be renewed is replaced with nearly the largest jitter.
#[test]
fn earliest_replacement_of_a_token_is_not_reported_as_a_needless_login() {
    for seed in [2_027_010_411_605, 2_027_010_447_564] {
        assert_eq!(run(seed, &with_unchecked_destroy()).violations, [], "seed {seed}");
    }
}

/// In this run, the token lookup before a new lease overtakes another call's renewal of the token.
#[test]
fn new_lease_accounts_for_concurrent_token_renewal() {
    assert_eq!(run(2_026_123_144_860, &Plan { leases: true, ..Plan::default() }).violations, []);
}
