//! Calls that must not lose versions or leave a credential behind. Printed secrets are tested in `notices`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use baokit_core::http::Method;
use baokit_core::sys::AuditDevice;
use baokit_core::{Client, Code, CopyOptions};
use baokit_devserver::model::Model;
use serde_json::json;

use crate::scenario::{CANARY_TOKEN, Reply, Seen, World, json as respond, modelled, permission_denied};

const APP: &str = "openbao+kv2://secret/app";
const STAGE: &str = "openbao+kv2://secret/app.baokit-stage";
const NEW: &str = "openbao+kv2://secret/new";
const ALL: CopyOptions = CopyOptions::new().all_versions(true);

/// Returns a server whose `APP` has `versions` versions. `proxy` may respond in its place.
fn server(versions: u64, proxy: impl Fn(&Seen) -> Option<Reply> + 'static) -> (World, Client<World>) {
    let mut model = Model::new(1, CANARY_TOKEN);
    let (world, client) =
        World::new(move |seen| proxy(seen).unwrap_or_else(|| modelled(&mut model, seen))).and_client(1);
    keep_versions(&world, &client, "app");
    for version in 1..=versions {
        world.run(client.write(APP, json!({ "version": version }))).unwrap();
    }
    (world, client)
}

fn keep_versions(world: &World, client: &Client<World>, path: &str) {
    let limit = json!({"max_versions": 100}).into();
    world.run(client.request("POST", &format!("secret/metadata/{path}"), Some(&limit))).unwrap();
}

fn is_readable(world: &World, client: &Client<World>, uri: &str) -> bool {
    world.run(client.read(uri)).is_ok()
}

fn rejection() -> Reply {
    respond(400, r#"{"errors": ["rejected"]}"#)
}

#[test]
fn move_that_drops_versions_keeps_the_source() {
    let (world, client) = server(13, |_| None);
    let error = world.run(client.move_with(APP, NEW, ALL)).unwrap_err();
    assert_eq!(error.code(), Code::RequestRejected);
    let message = error.to_string();
    assert!(message.contains("the destination was written") && message.contains("only 10 of the 13"), "{message}");
    assert!((1..=13).all(|version| is_readable(&world, &client, &format!("{APP}?version={version}"))));
    assert_eq!(world.notices(), [""; 0]);

    // Follow the error's advice.
    keep_versions(&world, &client, "new");
    assert_eq!(world.run(client.move_with(APP, NEW, ALL.overwrite(true))).unwrap().new_version, 26);
    assert!(!is_readable(&world, &client, APP));
}

#[test]
fn move_of_as_many_versions_as_the_destination_keeps_succeeds() {
    let (world, client) = server(10, |_| None);
    world.run(client.write(NEW, json!({}))).unwrap();
    world.run(client.move_with(APP, NEW, ALL.overwrite(true))).unwrap();
    assert!(!is_readable(&world, &client, APP));
}

#[test]
fn move_keeps_the_source_if_the_check_fails_or_is_denied() {
    for response in [rejection, permission_denied] {
        let (world, client) = server(2, move |seen| seen.target.ends_with("data/new?version=1").then(response));
        let error = world.run(client.move_with(APP, NEW, ALL)).unwrap_err();
        assert!(error.to_string().contains("the destination was written"), "{error}");
        assert!(is_readable(&world, &client, APP));
    }
}

#[test]
fn move_of_one_version_needs_no_read_of_the_destination() {
    let is_read = |seen: &Seen| seen.method == Method::Get && seen.target.contains("data/new");
    let (world, client) = server(1, move |seen| is_read(seen).then(permission_denied));
    world.run(client.move_with(APP, NEW, ALL)).unwrap();
    assert!(!is_readable(&world, &client, APP));
}

/// Destroys `APP`, which has a stage, while `response` answers the deletion of `refused`. Returns the result, and whether
/// the secret and the stage remain.
fn destroy(refused: &'static str, response: fn() -> Reply) -> (baokit_core::Result<()>, bool, bool) {
    let (world, client) =
        server(1, move |seen| (seen.method == Method::Delete && seen.target.ends_with(refused)).then(response));
    world.run(client.write(STAGE, json!({"value": "canary"}))).unwrap();
    let result = world.run(client.kv2_destroy_secret("secret", "app"));
    assert_eq!(world.notices(), [""; 0]);
    (result, is_readable(&world, &client, APP), is_readable(&world, &client, STAGE))
}

#[test]
fn destroy_secret_deletes_the_stage_only_after_the_secret() {
    assert!(matches!(destroy("/nothing", rejection), (Ok(()), false, false)));
    assert!(matches!(destroy("/app", permission_denied), (Err(_), true, true)));
}

#[test]
fn destroy_secret_ignores_only_a_denial_for_the_stage() {
    assert!(matches!(destroy("-stage", permission_denied), (Ok(()), false, true)));
    let message = destroy("-stage", rejection).0.unwrap_err().to_string();
    assert!(message.contains("app.baokit-stage") && message.contains("the secret was destroyed"), "{message}");
}

#[test]
fn refusal_of_a_printed_secret_names_a_way_to_store_that_text() {
    let (world, client) = server(1, |_| None);
    for text in ["see [redacted]", "**********"] {
        let error = world.run(client.write(APP, json!({ "note": text }))).unwrap_err();
        assert!(error.advice().contains("`baokit write`"), "{error}");
    }
}

#[test]
fn audit_device_debug_hides_the_values_of_options() {
    let device = json!({"type": "http", "options": {"headers": "Authorization: canary"}});
    let printed = format!("{:?}", serde_json::from_value::<AuditDevice>(device).unwrap());
    assert!(printed.contains("headers") && !printed.contains("canary"), "{printed}");
}
