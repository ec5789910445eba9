//! A result of `create` that names only some of the stored keys gains the others, once it has passed its test.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::cell::{Cell, RefCell};

use baokit_core::{Apply, ApplyError, Code, Host, Result, Rotated, Rotation, Secret, SecretValue};
use serde_json::{Value, json};

use crate::rotation::bao::{Bao, LEASE, SECRET, after_each_step, code};
use crate::rotation::job::MONTH;
use crate::scenario::SECOND;

const STAGE: &str = "secret/data/app.baokit-stage";

/// A database with one password, whose step `create` returns only that.
struct Database {
    bao: Bao,
    password: RefCell<Value>,
    /// The argument `new` of each `apply`, `test` and `undo`.
    arguments: RefCell<Vec<Value>>,
    creates: Cell<usize>,
}

impl Database {
    fn new() -> Self {
        Self { bao: Bao::new(), password: json!("old").into(), arguments: RefCell::default(), creates: Cell::new(0) }
    }

    async fn rotate(&self, rotation: Rotation) -> Result<Rotated> {
        self.bao.client().rotate_applied(SECRET, &rotation, self).await
    }

    fn monthly(&self) -> Rotation {
        self.bao.client().rotation().if_older_than(MONTH)
    }

    /// Logs a step. The process can be killed just after it.
    async fn log(&self, new: &SecretValue) {
        self.arguments.borrow_mut().push(new.expose().clone());
        self.bao.step();
        self.bao.world.sleep(SECOND / 1000).await;
    }

    fn assert_stored_with(&self, user: &str) {
        assert_ne!(*self.password.borrow(), "old");
        assert_eq!(self.bao.data(), json!({"user": user, "password": *self.password.borrow()}));
    }
}

impl Apply for Database {
    fn can_create(&self) -> bool {
        true
    }

    async fn create(&self, _: Option<&Secret>, generated: &SecretValue) -> Result<SecretValue, ApplyError> {
        self.creates.set(self.creates.get() + 1);
        Ok(json!({"password": generated.expose()}).into())
    }

    async fn apply(&self, _: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.password.replace(new.expose()["password"].clone());
        self.log(new).await;
        Ok(())
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.log(new).await;
        if new.expose()["password"] == *self.password.borrow() { Ok(()) } else { Err(ApplyError::new("login failed")) }
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.password.replace(old.unwrap().expose()["password"].clone());
        self.log(new).await;
        Ok(())
    }
}

#[test]
fn steps_get_the_result_alone_and_the_secret_keeps_its_other_keys() {
    let database = Database::new();
    database.bao.run(database.rotate(database.monthly())).unwrap();
    database.assert_stored_with("ada");
    let alone = json!({"password": database.bao.password()});
    assert_eq!(database.arguments.take(), [alone.clone(), alone]);
}

#[test]
fn crash_at_any_step_publishes_one_version_with_all_keys() {
    for (is_delivered, is_unchecked) in [(false, false), (true, false), (false, true)] {
        after_each_step(|steps| {
            let database = Database::new();
            let bao = &database.bao;
            let is_done = bao.kill_after(steps, database.rotate(database.monthly())).is_some();
            if is_delivered {
                bao.execute_hung();
            }
            bao.wait(LEASE);
            // A staged value follows the option of the call that staged it.
            let recovery =
                if is_unchecked && bao.has_stage() { database.monthly().or_create() } else { database.monthly() };
            bao.run(database.rotate(recovery)).unwrap();
            database.assert_stored_with("ada");
            assert_eq!((bao.version(), bao.has_stage()), (2, false), "after {steps} steps");
            is_done
        });
    }
}

#[test]
fn outage_at_any_request_is_recovered_with_all_keys() {
    for request in 1..40 {
        let database = Database::new();
        let bao = &database.bao;
        drop(bao.run_with_outage(request, database.rotate(database.monthly())));
        bao.execute_hung();
        bao.wait(LEASE);
        bao.run(database.rotate(database.monthly())).unwrap();
        database.assert_stored_with("ada");
        assert_eq!(bao.version(), 2, "from request {request}");
    }
}

#[test]
fn edit_between_the_two_stagings_is_kept() {
    for crashes in [false, true] {
        let database = Database::new();
        let bao = &database.bao;
        let mut call = Box::pin(database.rotate(database.monthly()));
        bao.suspend_when(&mut call, || database.arguments.borrow().len() == 2);
        bao.write(&json!({"user": "bob", "password": "old"}));
        if crashes {
            drop(call);
            bao.wait(LEASE);
            call = Box::pin(database.rotate(database.monthly()));
        }
        bao.run(call).unwrap();
        database.assert_stored_with("bob");
        assert_eq!(database.creates.get(), 1);
    }
}

#[test]
fn failed_second_staging_is_undone() {
    let database = Database::new();
    let client = database.bao.client_with(
        r#"path "secret/*" { capabilities = ["create", "read", "update"] }
           path "secret/data/app.baokit-stage" { capabilities = ["create", "read"] }"#,
    );
    let result = database.bao.run(client.rotate_applied(SECRET, &client.rotation(), &database));
    assert_eq!((code(result), database.arguments.borrow().len()), (Code::PermissionDenied, 3));
    assert_eq!((database.bao.version(), database.password.take()), (1, json!("old")));
    assert!(database.arguments.take().iter().all(|new| new.get("user").is_none()));
}

#[test]
fn unchecked_rotation_drops_the_other_keys() {
    let database = Database::new();
    database.bao.run(database.rotate(database.monthly().or_create())).unwrap();
    assert_eq!(database.bao.data(), json!({"password": database.password.take()}));
}

/// Frozen samples of a rotation that stopped after staging: the record, a stage of 0.11, and one with `partial`.
const RECORD: &str = r#"{"op":"first","base":1,"phase":"begun","until":0,"by":"b","of":0,"applied":true,"marks":[]}"#;
const STAGE_OF_0_11: &str = r#"{
    "operation_id": "first", "value": {"password": "staged"}, "of": "0", "base": "1",
    "creates": false, "generated": true, "undone": false, "until": "0", "carried": []
}"#;
const PARTIAL_STAGE: &str = r#"{
    "operation_id": "first", "value": {"password": "staged"}, "of": "0", "base": "1",
    "creates": false, "generated": true, "undone": false, "until": "0", "partial": true, "carried": []
}"#;

#[test]
fn frozen_stages_recover_as_their_rotation_would_have_ended() {
    let samples =
        [(STAGE_OF_0_11, json!({"password": "staged"})), (PARTIAL_STAGE, json!({"user": "ada", "password": "staged"}))];
    for (stage, expected) in samples {
        for password in ["old", "staged"] {
            let database = Database::new();
            let bao = &database.bao;
            database.password.replace(json!(password));
            bao.request("POST", STAGE, &format!(r#"{{"data": {stage}}}"#));
            let metadata = json!({"custom_metadata": {"baokit_rotation": RECORD}});
            bao.request("POST", "secret/metadata/app", &metadata.to_string());
            assert_eq!(bao.run(database.rotate(database.monthly())).unwrap().operation_id, "first");
            assert_eq!((&bao.data(), bao.has_stage()), (&expected, false));
            assert_eq!((database.password.take(), database.creates.get()), (json!("staged"), 0));
        }
    }
}
