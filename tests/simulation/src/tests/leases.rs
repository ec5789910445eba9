//! Tests for the lease workload and its checks.

use std::time::Duration;

use baokit_devserver::model::Request;

use crate::campaign::Campaign;
use crate::cluster::effect::Effect;
use crate::cluster::{Cluster, Era, FIXED, ROOT};
use crate::history::SendId;
use crate::leases::checks::{User, crowded_minute, user};
use crate::random::Random;
use crate::run::{Plan, run};
use crate::tally::Event;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster with a lease of 20 s whose token lasts `token_ttl`, and the lease's ID and user.
fn leased(token_ttl: &str) -> (Cluster, String, String) {
    let mut cluster = Cluster::new(Era::Indexed, 3, 3600, Random::new(1));
    let steps = [
        ("sys/mounts/database", r#"{"type":"database"}"#.to_owned()),
        ("database/roles/app", r#"{"default_ttl":20}"#.to_owned()),
        ("auth/token/create", format!(r#"{{"id":"parent","ttl":"{token_ttl}"}}"#)),
    ];
    assert!(cluster.configure(steps));
    cluster.execute(Duration::ZERO, &Request::new("GET", "/v1/database/creds/app").token("parent"), Some(SendId(0)));
    let Effect::Leased { id, user, .. } = cluster.log[1].effect.clone() else { panic!("no lease") };
    (cluster, id, user)
}

#[test]
fn user_expires_with_its_lease_or_its_token() {
    for (token_ttl, end) in [("60s", 20), ("10s", 10)] {
        let (cluster, _, name) = leased(token_ttl);
        assert_eq!([end - 1, end].map(|at| user(&cluster, &name, at * SECOND)), [User::Valid, User::Expired]);
    }
}

#[test]
fn only_an_operator_who_destroys_a_user_excuses_the_client() {
    let (_, id, _) = leased("60s");
    for (path, body, by, expected) in [
        ("sys/leases/revoke", format!(r#"{{"lease_id":"{id}"}}"#), None, User::Destroyed),
        ("sys/leases/revoke", format!(r#"{{"lease_id":"{id}"}}"#), Some(SendId(1)), User::Expired),
        ("auth/token/revoke", r#"{"token":"parent"}"#.to_owned(), None, User::Destroyed),
        ("auth/token/revoke", format!(r#"{{"token":"{FIXED}"}}"#), None, User::Expired),
    ] {
        let (mut cluster, _, name) = leased("60s");
        cluster.execute(SECOND, &Request::new("POST", format!("/v1/{path}")).token(ROOT).body(body), by);
        assert_eq!(user(&cluster, &name, 30 * SECOND), expected, "{path} by {by:?}");
    }
}

#[test]
fn eighteen_orphans_in_a_minute_are_too_many() {
    let orphans = |count: u32, gap: u32| (1..=count).map(|index| index * gap * SECOND).collect::<Vec<_>>();
    assert_eq!(crowded_minute(&orphans(17, 1)), None);
    assert_eq!(crowded_minute(&orphans(100, 4)), None);
    assert_eq!(crowded_minute(&orphans(18, 3)), Some(3 * SECOND));
}

#[test]
fn trace_is_determined_by_seed() {
    let trace = |seed| run(seed, &Plan { leases: true, traced: true, ..Plan::default() }).trace;
    (1..10).for_each(|seed| assert_eq!(trace(seed), trace(seed), "seed {seed}"));
}

#[test]
fn campaign_covers_each_outcome_without_violations() {
    let plan = Plan { leases: true, ..Plan::default() };
    let verdict = Campaign { first: 1, count: 100, threads: 2, plan, survey: true, progress: false }.run();
    assert_eq!(verdict.violations, std::collections::BTreeMap::new());
    for event in Event::ALL.iter().filter(|event| **event >= Event::CredentialValid) {
        assert!(verdict.tally.of(*event) > 0, "no {}", event.as_str());
    }
}

/// In these runs, a pool gives up its user before the successor is replicated: after a jump of the wall clock, or in the
/// last one because of a deposed leader.
#[test]
fn pool_may_wait_if_its_user_seems_expired_or_revoked() {
    for seed in [2_027_010_201_897, 2_027_010_210_986, 2_027_010_232_666, 2_027_010_235_183, 2_027_010_240_284] {
        assert_eq!(run(seed, &Plan { leases: true, ..Plan::default() }).violations, [], "seed {seed}");
    }
}
