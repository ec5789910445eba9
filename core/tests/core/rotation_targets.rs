//! A key that was rotated with steps gets no generated value without them, whatever is rotated afterwards.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use baokit_core::{Code, Rotation};
use serde_json::{Value, json};

use crate::rotation::bao::{Bao, LEASE, PASSWORD, after_each_step, code};

const USER: &str = "openbao+kv2://secret/app#user";

/// A frozen sample: the entry of the key `password`.
const ENTRY: &str = "baokit_target:5411718394350379800";

/// Returns a secret whose password was rotated with steps.
fn with_target() -> Bao {
    let (bao, database, client) = Bao::with_database();
    bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap();
    bao
}

fn generate(bao: &Bao, uri: &str) -> baokit_core::Result<baokit_core::Rotated> {
    let client = bao.client();
    bao.run(client.rotate_with(uri, &client.rotation()))
}

fn set_custom(bao: &Bao, custom: &Value) {
    bao.request("POST", "secret/metadata/app", &json!({"custom_metadata": custom}).to_string());
}

#[test]
fn key_stays_guarded_at_every_step_of_another_keys_rotation() {
    after_each_step(|steps| {
        let bao = with_target();
        let client = bao.client();
        let is_done = bao.kill_after(steps, client.rotate_with(USER, &client.rotation())).is_some();
        bao.wait(LEASE);
        assert_eq!(code(generate(&bao, PASSWORD)), Code::InvalidValue);
        is_done
    });
}

#[test]
fn key_stays_guarded_after_a_supplied_value() {
    let bao = with_target();
    let client = bao.client();
    bao.run(client.rotate_with(PASSWORD, &client.rotation().value("supplied"))).unwrap();
    assert_eq!(code(generate(&bao, PASSWORD)), Code::InvalidValue);
}

#[test]
fn frozen_entry_guards_only_its_key() {
    let bao = Bao::new();
    set_custom(&bao, &json!({ENTRY: "true"}));
    assert_eq!(code(generate(&bao, PASSWORD)), Code::InvalidValue);
    generate(&bao, USER).unwrap();
    set_custom(&bao, &json!({"baokit_target:0": "true"}));
    assert_eq!(code(generate(&bao, USER)), Code::InvalidValue);
}

#[test]
fn removing_the_named_entries_retires_the_target() {
    let (bao, database, client) = Bao::with_database();
    let with_steps = || bao.run(client.rotate_applied(PASSWORD, &client.rotation(), &database)).unwrap();
    with_steps();
    generate(&bao, USER).unwrap();
    assert_eq!(bao.custom()[ENTRY], "true");
    let message = generate(&bao, PASSWORD).unwrap_err().to_string();
    assert!(message.contains(ENTRY) && !message.contains("baokit_rotation"), "{message}");

    with_steps();
    let message = generate(&bao, PASSWORD).unwrap_err().to_string();
    let mut custom = bao.custom();
    custom.retain(|name, _| !message.contains(name));
    set_custom(&bao, &json!(custom));
    generate(&bao, PASSWORD).unwrap();
}

#[test]
fn full_metadata_refuses_the_rotation_or_omits_its_stamp_but_keeps_the_guard() {
    for (count, expected) in [(63, None), (64, Some(Code::RequestRejected))] {
        let bao = with_target();
        let mut custom = bao.custom();
        custom.extend((custom.len()..count).map(|number| (format!("tag{number}"), "x".to_owned())));
        set_custom(&bao, &json!(custom));
        assert_eq!(generate(&bao, USER).err().map(|error| error.code()), expected);
        assert_eq!((bao.custom().len(), bao.phase().as_deref()), (64, Some("finished")));
        assert!(Rotation::has_target(&bao.custom(), Some("password")));
    }
}
