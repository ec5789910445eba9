//! Warnings about version numbers, against the dev server's model.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use baokit_core::{Client, CopyOptions};
use baokit_devserver::model::Model;
use serde_json::json;

use crate::scenario::{CANARY_TOKEN, World, modelled};

const FROM: &str = "openbao+kv2://secret/from";
const TO: &str = "openbao+kv2://secret/to";

/// Returns a world and a client. `FROM` has `versions` versions, and retains up to 100.
fn with_versions(versions: u64) -> (World, Client<World>) {
    let mut model = Model::new(1, CANARY_TOKEN);
    let (world, client) = World::new(move |seen| modelled(&mut model, seen)).and_client(1);
    world.run(client.request("POST", "secret/metadata/from", Some(&json!({"max_versions": 100}).into()))).unwrap();
    for version in 1..=versions {
        world.run(client.write(FROM, json!({ "version": version }))).unwrap();
    }
    (world, client)
}

#[test]
fn own_delete_key_does_not_warn_of_version_regression() {
    let (world, client) = with_versions(3);
    world.run(client.kv2_delete_key("secret", "from")).unwrap();
    world.run(client.read(FROM)).unwrap_err();
    for _ in 0..3 {
        world.run(client.write(FROM, json!({}))).unwrap();
    }
    assert_eq!(world.notices(), [""; 0]);

    let other = world.client(World::settings(1));
    world.run(other.kv2_delete_key("secret", "from")).unwrap();
    world.run(client.read(FROM)).unwrap_err();
    assert!(world.notices().concat().starts_with("VERSION_REGRESSED"), "another client's deletion is reported");
}

#[test]
fn copy_that_keeps_version_numbers_does_not_warn() {
    let (world, client) = with_versions(10);
    world.run(client.copy_with(FROM, TO, CopyOptions::new().all_versions(true))).unwrap();
    world.run(client.copy(FROM, "openbao+kv2://secret/newest", false)).unwrap();
    assert_eq!(world.notices(), [""; 0]);
}

#[test]
fn move_reports_versions_dropped_by_destination() {
    let (world, client) = with_versions(13);
    world.run(client.move_with(FROM, TO, CopyOptions::new().all_versions(true))).unwrap();
    let notices = world.notices();
    assert_eq!(notices.len(), 1, "{notices:?}");
    assert!(notices[0].starts_with(&format!("VERSIONS_DROPPED: {TO}: only the newest 10 of the 13 ")), "{notices:?}");
}

#[test]
fn copy_reports_renumbered_versions() {
    let (world, client) = with_versions(4);
    world.run(client.destroy(FROM, &[2])).unwrap();
    world.run(client.copy_with(FROM, TO, CopyOptions::new().all_versions(true))).unwrap();
    let notices = world.notices();
    assert_eq!(notices.len(), 1, "{notices:?}");
    assert!(notices[0].starts_with(&format!("VERSIONS_RENUMBERED: {TO}: ")), "{notices:?}");
    assert!(notices[0].contains("version 3 of the source is now version 2"), "{notices:?}");
}

fn with_code(world: &World, code: &str) -> Vec<String> {
    world.notices().into_iter().filter(|notice| notice.starts_with(code)).collect()
}

#[test]
fn key_change_over_a_deleted_version_warns_once_and_names_it() {
    let key = &format!("{FROM}#key");
    for change in 0..3 {
        let (world, client) = with_versions(2);
        for _ in 0..2 {
            world.run(client.delete(FROM)).unwrap();
            match change {
                0 => drop(world.run(client.write(key, "canary")).unwrap()),
                1 => drop(world.run(client.rotate(key, "canary")).unwrap()),
                _ => drop(world.run(client.rotate_with(key, &client.rotation().value("canary"))).unwrap()),
            }
        }
        let [notice] = &world.notices()[..] else { panic!("{:?}", world.notices()) };
        assert!(
            notice.contains(&format!("KEYS_DROPPED: {FROM}: version 2 is deleted")) && !notice.contains("canary"),
            "{notice}"
        );
    }
}

#[test]
fn write_that_drops_no_recoverable_keys_does_not_warn() {
    let (world, client) = with_versions(1);
    world.run(client.delete(FROM)).unwrap();
    world.run(client.write(FROM, json!({"a": "1"}))).unwrap();
    world.run(client.destroy(FROM, &[2])).unwrap();
    world.run(client.write(format!("{FROM}#a"), "1")).unwrap();
    world.run(client.write(format!("{TO}#a"), json!(null))).unwrap();
    assert_eq!(world.notices(), [""; 0]);
}

#[test]
fn rotation_to_null_warns_once() {
    let key = &format!("{FROM}#version");
    for is_recorded in [false, true] {
        let (world, client) = with_versions(1);
        for _ in 0..2 {
            match is_recorded {
                true => drop(world.run(client.rotate_with(key, &client.rotation().value(json!(null)))).unwrap()),
                false => drop(world.run(client.rotate(key, json!(null))).unwrap()),
            }
        }
        assert_eq!((with_code(&world, &format!("ROTATED_TO_NULL: {key}")).len(), world.notices().len()), (1, 1));
    }
}
