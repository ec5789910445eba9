//! What `write_metadata` and a move keep, against the dev server's model. The shared flows check their requests.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use baokit_core::http::Method;
use baokit_core::{Client, Code, MetadataChange};
use baokit_devserver::model::Model;
use serde_json::{Value, json};

use crate::scenario::{CANARY_TOKEN, Seen, World, modelled, permission_denied};

const FROM: &str = "openbao+kv2://secret/from";
const TO: &str = "openbao+kv2://secret/to";
const STAMP: &str = "2020-01-01T00:00:00Z";

/// Returns a server where `FROM` has `custom` as its custom metadata.
fn with_custom(custom: Value, is_denied: fn(&Seen) -> bool) -> (World, Client<World>) {
    let mut model = Model::new(1, CANARY_TOKEN);
    let respond = move |seen: &Seen| if is_denied(seen) { permission_denied() } else { modelled(&mut model, seen) };
    let (world, client) = World::new(respond).and_client(1);
    world.run(client.write(FROM, json!({"password": "canary"}))).unwrap();
    let body = json!({"custom_metadata": custom}).into();
    world.run(client.request("POST", "secret/metadata/from", Some(&body))).unwrap();
    (world, client)
}

fn custom(world: &World, client: &Client<World>, uri: &str) -> Value {
    json!(world.run(client.read(uri)).unwrap().custom_metadata())
}

#[test]
fn write_of_an_outdated_own_entry_keeps_the_stored_one() {
    let (world, client) = with_custom(json!({"baokit_rotated": STAMP}), |_| false);
    let change = MetadataChange::new().custom("team", "a").custom("baokit_rotated", "2019-01-01T00:00:00Z");
    world.run(client.kv2_write_metadata("secret", "from", &change, None)).unwrap();
    assert_eq!(custom(&world, &client, FROM), json!({"team": "a", "baokit_rotated": STAMP}));
}

#[test]
fn only_a_patch_removes_an_own_entry() {
    // Without the capability `patch`, the patch is sent as a `POST`.
    let policies: [fn(&Seen) -> bool; 2] = [|_| false, |seen| seen.method == Method::Patch];
    for is_denied in policies {
        let (world, client) = with_custom(json!({"team": "a", "baokit_rotated": STAMP}), is_denied);
        world
            .run(client.kv2_write_metadata("secret", "from", &MetadataChange::new().custom("tier", "1"), None))
            .unwrap();
        assert_eq!(custom(&world, &client, FROM), json!({"tier": "1", "baokit_rotated": STAMP}));
        let removal = MetadataChange::new().remove_custom("baokit_rotated");
        world.run(client.kv2_patch_metadata("secret", "from", &removal, None)).unwrap();
        assert_eq!(custom(&world, &client, FROM), json!({"tier": "1"}));
    }
}

#[test]
fn write_fails_if_own_entries_have_no_room() {
    let (world, client) = with_custom(json!({"baokit_rotated": STAMP}), |_| false);
    let full = (0..64).fold(MetadataChange::new(), |change, key| change.custom(key.to_string(), "x"));
    let error = world.run(client.kv2_write_metadata("secret", "from", &full, None)).unwrap_err();
    assert!(error.code() == Code::RequestRejected && error.to_string().contains("baokit_ entries"), "{error}");
}

#[test]
fn move_warns_if_the_policy_denies_the_metadata() {
    let policies: [fn(&Seen) -> bool; 3] = [
        |seen| seen.method == Method::Get && seen.target == "/v1/secret/metadata/from",
        |seen| seen.method == Method::Get && seen.target == "/v1/secret/metadata/to",
        |seen| seen.method == Method::Post && seen.target == "/v1/secret/metadata/to",
    ];
    for is_denied in policies {
        let (world, client) = with_custom(json!({"team": "a"}), is_denied);
        world.run(client.move_to(FROM, TO, false)).unwrap();
        assert_eq!(custom(&world, &client, TO), json!({}));
        assert!(world.notices().concat().starts_with(&format!("METADATA_NOT_MOVED: {TO}: ")), "{:?}", world.notices());
    }
}

#[test]
fn move_warns_only_if_an_existing_destination_differs() {
    for (team, warnings) in [("a", 0), ("b", 1)] {
        let (world, client) = with_custom(json!({"team": "a"}), |_| false);
        world
            .run(client.kv2_write_metadata("secret", "to", &MetadataChange::new().custom("team", team), None))
            .unwrap();
        world.run(client.move_to(FROM, TO, false)).unwrap();
        assert_eq!((custom(&world, &client, TO), world.notices().len()), (json!({"team": team}), warnings));
    }
}

#[test]
fn move_leaves_a_destination_without_custom_metadata_alone() {
    for overwrite in [false, true] {
        let (world, client) = with_custom(json!({"owner": "ada"}), |_| false);
        world.run(client.write(TO, json!({}))).unwrap();
        assert_eq!(world.run(client.move_to(FROM, TO, overwrite)).is_ok(), overwrite);
        assert_eq!(custom(&world, &client, TO), json!({}));
    }
}

#[test]
fn stuck_rotation_is_due_after_a_move() {
    let (world, client) = with_custom(json!({"team": "a", "baokit_rotated": STAMP, "baokit_rotation": "?"}), |_| false);
    world.run(client.move_to(FROM, TO, false)).unwrap();
    assert_eq!(custom(&world, &client, TO), json!({"team": "a"}));
}
