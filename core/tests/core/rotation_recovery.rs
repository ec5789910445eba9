//! Recoveries that `rotation_histories` doesn't reach: earlier formats, repeated failures, and the ways out of a stop.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use baokit_core::{Apply, Code};
use serde_json::{Value, json};

use crate::rotation::bao::{Bao, Database, LEASE, PASSWORD, SECRET, after_each_step, code, is_write};
use crate::rotation::target::{Failure, Kind, Target};

const STAGE: &str = "secret/data/app.baokit-stage";

fn stage(bao: &Bao) -> Value {
    bao.request("GET", STAGE, "")["data"]["data"].clone()
}

fn set_password(bao: &Bao, database: &Database, password: &Value) {
    bao.run(database.apply(None, &json!({"password": password}).into())).unwrap();
}

#[test]
fn stage_in_the_first_format_resumes_with_or_without_its_record() {
    for (has_record, is_applied) in [(true, false), (true, true), (false, true)] {
        let (bao, database, client) = Bao::with_database();
        let data = json!({"operation_id": "first", "value": {"password": "staged"}});
        bao.request("POST", STAGE, &json!({"data": data}).to_string());
        if has_record {
            let record =
                r#"{"op":"first","base":1,"phase":"begun","until":0,"by":"b","of":0,"applied":true,"marks":[]}"#;
            let metadata = json!({"custom_metadata": {"baokit_rotation": record}});
            bao.request("POST", "secret/metadata/app", &metadata.to_string());
        }
        if is_applied {
            set_password(&bao, &database, &json!("staged"));
        }
        let resumed = client.resume_rotation("first").value(json!({"password": "unused"}));
        assert_eq!(bao.run(client.rotate_applied(SECRET, &resumed, &database)).unwrap().new_version, 2);
        assert_eq!(
            (bao.password().as_str(), database.password().as_str(), bao.has_stage()),
            ("staged", "staged", false)
        );
    }
}

/// Checks the fields that version 0.6 requires. It ignores all others.
fn assert_has_first_format(bao: &Bao) {
    if let Some(record) = bao.custom().get("baokit_rotation") {
        let record: Value = serde_json::from_str(record).unwrap();
        assert!(["op", "by"].iter().all(|name| record[name].is_string()), "{record}");
        assert!(["base", "until", "of"].iter().all(|name| record[name].is_u64()), "{record}");
        assert!(["begun", "finished", "abandoned", "unclear"].iter().any(|phase| record["phase"] == *phase));
        assert!(record["applied"].is_boolean(), "{record}");
        assert!(serde_json::from_value::<Vec<u16>>(record["marks"].clone()).unwrap().len() <= 16);
    }
    let stage = stage(bao);
    assert!(stage.is_null() || (stage["operation_id"].is_string() && stage["value"].is_string()));
}

#[test]
fn records_and_stages_keep_the_first_format_at_every_step() {
    for failing in [&[][..], &["test"], &["test", "undo"]] {
        after_each_step(|step| {
            let (bao, database, client) = Bao::with_database();
            let rotation = client.rotation();
            database.fails(failing);
            bao.kill_after(step, client.rotate_applied(PASSWORD, &rotation, &database));
            assert_has_first_format(&bao);
            bao.wait(LEASE);
            let resumed = client.resume_rotation(rotation.operation_id());
            bao.kill_after(step, client.rotate_applied(PASSWORD, &resumed, &database));
            assert_has_first_format(&bao);
            bao.wait(LEASE);
            database.fails(&[]);
            let is_over = bao.kill_after(step, client.rotate_applied(PASSWORD, &client.rotation(), &database));
            assert_has_first_format(&bao);
            is_over.is_some()
        });
    }
}

#[test]
fn any_undone_value_survives_repeated_failures() {
    for late in 0..3 {
        let (bao, database, client) = Bao::with_database();
        database.fails(&["apply", "test"]);
        let staged = [(); 6].map(|()| {
            assert_eq!(
                code(bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database))),
                Code::RotationFailed
            );
            stage(&bao)["value"].clone()
        });
        assert_eq!(stage(&bao)["carried"].as_array().unwrap().len(), 2);
        database.fails(&[]);
        set_password(&bao, &database, &staged[late]);
        bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap();
        assert_eq!((bao.version(), &bao.data()["password"], bao.has_stage()), (2, &staged[late], false));
    }
}

#[test]
fn stop_changes_nothing_and_each_way_out_works_immediately() {
    let dead = r#"{"data":{"password":"dead"}}"#;
    let undelete = ("POST", "secret/undelete/app", r#"{"versions":[1]}"#);
    let repair = ("POST", "secret/data/app", r#"{"data":{"password":"third"}}"#);
    for (method, body, expected, advice, way_out) in [
        ("DELETE", "", Code::Indeterminate, "undelete", undelete),
        ("DELETE", "", Code::Indeterminate, "delete the stage", ("DELETE", STAGE, "")),
        ("POST", dead, Code::RotationFailed, "store a working value", repair),
        ("POST", dead, Code::RotationFailed, "delete the stage", ("DELETE", STAGE, "")),
    ] {
        let (bao, database, client) = Bao::with_database();
        bao.kill_at(is_write, client.rotate_applied(PASSWORD, &client.rotation(), &database));
        bao.wait(LEASE);
        bao.request(method, "secret/data/app", body);
        set_password(&bao, &database, &json!("third"));
        let state = || (bao.version(), stage(&bao), database.password());
        let before = state();
        let error = bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap_err();
        assert_eq!((error.code(), state()), (expected, before));
        assert!(error.advice().contains(advice) && error.to_string().contains("secret/app.baokit-stage"), "{error}");

        bao.request(way_out.0, way_out.1, way_out.2);
        bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap();
        assert_eq!((database.password(), bao.has_stage()), (bao.password(), false));
    }
}

#[test]
fn late_value_survives_retries_during_its_lease() {
    let (bao, database, client) = Bao::with_database();
    database.fails(&["apply"]);
    let fail = || {
        bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap_err();
        stage(&bao)["value"].clone()
    };
    let first = fail();
    (0..12).for_each(|_| drop(fail()));
    assert_eq!(stage(&bao)["carried"][11]["value"], first);
    bao.wait(LEASE);
    fail();
    assert_eq!(stage(&bao)["carried"].as_array().unwrap().len(), 2);
}

#[test]
fn usual_recoveries_test_no_wrong_password() {
    for (failing, expected) in
        [(&["test", "undo"][..], &["apply", "test"][..]), (&["apply"], &["test", "apply", "test"])]
    {
        let (bao, database, client) = Bao::with_database();
        database.fails(failing);
        bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap_err();
        database.fails(&[]);
        bao.wait(LEASE);
        let earlier = database.log().len();
        bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap();
        assert_eq!(database.log()[earlier..], *expected);
    }
}

#[test]
fn value_that_cannot_be_applied_twice_is_published() {
    let (bao, database, client) = Bao::with_database();
    bao.kill_at(is_write, client.rotate_applied(PASSWORD, &client.rotation(), &database));
    bao.wait(LEASE);
    database.fails(&["apply"]);
    bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap();
    assert_eq!((bao.version(), bao.password()), (2, database.password()));
}

/// Found by the simulator's seed 921.
#[test]
fn first_value_that_the_target_has_stays_resumable_after_apply_fails() {
    let (bao, database, client) = Bao::with_database();
    bao.request("DELETE", "secret/metadata/app", "");
    let rotation = client.rotation();
    bao.kill_at(is_write, client.rotate_applied(PASSWORD, &rotation, &database));
    let resume =
        || bao.run(client.rotate_applied(PASSWORD, &client.resume_rotation(rotation.operation_id()), &database));
    database.fails(&["apply"]);
    assert_eq!(code(resume()), Code::RotationFailed);
    database.fails(&[]);
    assert_eq!((resume().unwrap().new_version, bao.password()), (1, database.password()));
}

#[test]
fn repeated_failures_with_a_dead_password_block_neither_key() {
    let (bao, database, client) = Bao::with_database();
    bao.write(&json!({"password": "expired"}));
    database.fails(&["apply", "test"]);
    let errors = [(); 5].map(|()| bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap_err());
    assert!(errors[4].advice().contains("delete the stage"), "{}", errors[4]);
    bao.run(client.rotate_applied(PASSWORD, &client.rotation().value("own"), &database)).unwrap_err();
    assert_eq!(bao.phase().as_deref(), Some("abandoned"));
    database.fails(&[]);
    set_password(&bao, &database, &json!("unknown"));
    let rotation = client.rotation();
    let done = bao.run(client.rotate_applied(PASSWORD, &rotation, &database)).unwrap();
    assert_ne!(done.operation_id, rotation.operation_id(), "the value was staged before this call");
    assert_eq!((bao.password(), bao.has_stage()), (database.password(), false));
}

#[test]
fn target_that_returns_between_two_tests_keeps_a_repair() {
    let (bao, _, client) = Bao::with_database();
    let target = Target::new(&bao, Kind::Previous, "password");
    let rotation = client.rotation();
    bao.kill_at(is_write, client.rotate_applied(PASSWORD, &rotation, &target));
    let repaired = json!({"password": "repaired"});
    bao.write(&repaired);
    bao.run(target.apply(None, &repaired.into())).unwrap();
    target.failure.set(Failure { first: 3, count: 1, has_effect: false });
    assert_eq!(code(bao.run(client.rotate_applied(PASSWORD, &rotation, &target))), Code::CasConflict);
    assert_eq!(bao.password(), "repaired");
}

/// A restored snapshot can revert the record of a rotation whose version exists, just before another one stages.
#[test]
fn resume_finds_its_version_although_another_value_is_staged() {
    let (bao, database, client) = Bao::with_database();
    let rotation = client.rotation();
    bao.kill_at(is_write, client.rotate_applied(PASSWORD, &rotation, &database));
    let mut other = stage(&bao);
    other["operation_id"] = json!("other");
    other["value"] = json!("never applied");
    other["base"] = json!("2");
    bao.write(&json!({"password": database.password()}));
    bao.request("POST", STAGE, &json!({"data": other}).to_string());

    let resumed = client.resume_rotation(rotation.operation_id());
    assert_eq!(bao.run(client.rotate_applied(PASSWORD, &resumed, &database)).unwrap().new_version, 2);
    assert_eq!((bao.version(), bao.password()), (2, database.password()));
}
