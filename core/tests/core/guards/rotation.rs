//! A rotation publishes only a value that its target accepts.

use baokit_core::Code;
use serde_json::json;

use crate::rotation::bao::{Bao, PASSWORD, code};
use crate::rotation::target::{Kind, Target};

#[test]
fn full_stage_takes_no_more_values() {
    let (bao, database, client) = Bao::with_database();
    let value = |number: u64| json!({"operation_id": "other", "value": "x", "of": number.to_string()});
    let mut stage = value(1);
    stage["carried"] = (2..=32).map(value).collect();
    bao.request("POST", "secret/data/app.baokit-stage", &json!({"data": stage}).to_string());
    assert_eq!(code(bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database))), Code::RotationFailed);
    assert!(database.log().is_empty());
}

#[test]
fn value_is_applied_again_if_target_lost_it_during_a_conflict() {
    let bao = Bao::new();
    let (target, client) = (Target::new(&bao, Kind::Admin, "password"), bao.client());
    let rotation = client.rotation();
    let mut work = Box::pin(client.rotate_applied(PASSWORD, &rotation, &target));
    bao.suspend_when(&mut work, || !target.accepts(&bao.data()));
    // Wait for the step `test`, which sleeps after its check.
    let steps = bao.steps();
    bao.suspend_when(&mut work, || bao.steps() > steps);
    // An operator restores the old password in the target, and edits another key.
    let edited = json!({"user": "ada", "password": "old", "note": "restored"});
    target.reset(&edited);
    bao.write(&edited);
    bao.run(work).unwrap();
    assert!(target.accepts(&bao.data()));
}
