//! A change never reaches a secret of another mount or engine, and a copy from KVv1 is exact.

use baokit_core::{Code, MetadataChange};
use serde_json::{Value, json};

use super::{OTHER, error_code, is_change, too_deep};
use crate::scenario::{self, Reply, Seen, World, errors, nothing, permission_denied, raw, written};

const LOOKUP: &str = "/v1/sys/internal/ui/mounts/";

type Respond = fn() -> Reply;

fn mount(path: &str, version: &str) -> Reply {
    scenario::json(200, json!({"data": {"path": path, "type": "kv", "options": {"version": version}}}).to_string())
}

fn kv1_secret(data: Value) -> Reply {
    scenario::json(200, json!({"lease_duration": 2_764_800, "data": data}).to_string())
}

fn blocked() -> Reply {
    raw(404, "text/html", b"<html>Not Found</html>".to_vec())
}

/// Returns a world that acknowledges every change, and passes the other requests to `server`.
fn accepting(server: impl Fn(&Seen) -> Reply + 'static) -> World {
    World::new(move |seen| if is_change(seen) { written(1) } else { server(seen) }).with_mounts()
}

/// Writes a secret, and returns `true` if the write was sent.
fn is_written(world: &World, mount: &str, path: &str) -> bool {
    let client = world.client(World::settings(1));
    let result = world.run(client.kv2_write(mount, path, &json!({"a": "1"}).into(), None));
    assert_eq!(result.is_ok(), world.seen().iter().any(is_change), "{mount} {path}: {result:?}");
    result.is_ok()
}

#[test]
fn write_to_an_unknown_engine_is_sent_only_if_nothing_suggests_another_secret() {
    // The path, the responses to the probe for KVv2 and to a read, and whether the write is sent.
    let cases: [(&str, Respond, Respond, bool); 6] = [
        ("app", permission_denied, nothing, true),
        ("app", blocked, nothing, true),
        ("app", permission_denied, permission_denied, true),
        ("app", permission_denied, || kv1_secret(json!({"a": "theirs"})), false),
        ("app", || errors(500, "internal error"), permission_denied, false),
        // This could be the secret `app` of a mount named `secret/data`.
        ("data/app", permission_denied, nothing, false),
    ];
    for (row, (path, probe, read, expected)) in cases.into_iter().enumerate() {
        let world = accepting(move |seen| match &seen.target {
            target if target.starts_with("/v1/sys/") => blocked(),
            target if target.starts_with("/v1/secret/delete/") => probe(),
            _ => read(),
        });
        assert_eq!(is_written(&world, "secret", path), expected, "row {row}");
    }
}

#[test]
fn write_needs_a_mount_at_exactly_its_path() {
    // The namespace `team` has the mount `kv`, which OpenBao describes only to requests in that namespace.
    let server = |seen: &Seen| match (seen.header("x-vault-namespace"), seen.target.strip_prefix(LOOKUP)) {
        (None, Some("secret" | "secret/app")) => mount("secret/", "2"),
        (Some("team"), Some("kv" | "kv/app")) => mount("kv/", "2"),
        _ => permission_denied(),
    };
    for (mount, expected) in [("secret", true), ("secret/app", false), ("team/kv", true), ("team/kv/app", false)] {
        assert_eq!(is_written(&accepting(server), mount, "db"), expected, "{mount}");
    }
}

#[test]
fn token_that_cannot_read_writes_no_metadata_to_kv1() {
    let world =
        accepting(|seen| if seen.target.starts_with(LOOKUP) { mount("secret/", "1") } else { permission_denied() });
    let client = world.client(World::settings(1));
    let result = world.run(client.kv2_write_metadata("secret", "app", &MetadataChange::new().max_versions(3), None));
    assert_eq!(error_code(result), Some(Code::UnsupportedEngine));
    assert!(!world.seen().iter().any(is_change));
}

#[test]
fn copy_from_kv1_rejects_a_value_that_kv2_may_not_return_unchanged() {
    let cases = [(json!({"id": 1}), None), (json!({"id": (1_u64 << 53) + 1}), Some(Code::InvalidValue))];
    for (data, expected) in cases.into_iter().chain([(too_deep(), Some(Code::InvalidValue))]) {
        let world = accepting(move |seen| match seen.target.strip_prefix(LOOKUP) {
            Some("legacy") => mount("legacy/", "1"),
            Some(_) => mount("secret/", "2"),
            None => kv1_secret(data.clone()),
        });
        let client = world.client(World::settings(1).allowed_mounts(["secret", "openbao+kv1:legacy"]));
        assert_eq!(error_code(world.run(client.copy("openbao+kv1://legacy/app", OTHER, false))), expected);
        assert_eq!(world.seen().iter().any(is_change), expected.is_none());
    }
}
