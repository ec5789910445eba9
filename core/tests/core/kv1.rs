//! The guards of `openbao+kv1` and `openbao+lease`, whose paths could address another engine.

#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use baokit_core::config::{Settings, SettingsBuilder};
use baokit_core::http::FailureKind;
use baokit_core::uri::{Provider, SecretUri};
use baokit_core::{Client, Code, ReadOptions, Result};
use serde_json::{Value, json};

use crate::scenario::{self, Reply, SECOND, World, errors, nothing, permission_denied, raw};

const LOOKUP: &str = "/v1/sys/internal/ui/mounts/";
const APP: &str = "openbao+kv1://legacy/app";
const KV2: &str = "openbao+kv2://secret/copy";

fn data(data: Value) -> Reply {
    scenario::json(
        200,
        json!({"lease_id": "", "lease_duration": 2_764_800, "renewable": false, "data": data}).to_string(),
    )
}

/// A server with KVv1 at `legacy`, KVv2 at `secret`, and the database engine.
fn server() -> World {
    let world = World::new(|seen| match seen.target.strip_prefix(LOOKUP).and_then(|path| path.split('/').next()) {
        Some("legacy") => data(json!({"path": "legacy/", "type": "kv", "options": null})),
        Some("secret") => data(json!({"path": "secret/", "type": "kv", "options": {"version": "2"}})),
        Some("database") => data(json!({"path": "database/", "type": "database"})),
        Some(_) => permission_denied(),
        None if seen.target.contains("missing") => nothing(),
        None if seen.target.contains("denied") => permission_denied(),
        None if seen.target.contains("?list=true") => data(json!({"keys": ["app", "team/"]})),
        None => data(json!({"user": "ann", "password": "canary"})),
    });
    world.with_mounts()
}

fn settings(mounts: &[&str]) -> SettingsBuilder {
    World::settings(1).allowed_mounts(mounts.iter().copied().chain(["secret"])).timeout(2 * SECOND)
}

fn code<T>(result: Result<T>) -> Option<Code> {
    let error = result.err()?;
    assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
    Some(error.code())
}

/// Asserts that each operation that accepts KVv1 fails with `expected`, twice, and sends only mount lookups.
fn assert_refused(world: &World, client: &Client<World>, uri: &str, expected: Option<Code>) {
    let folder = format!("{}/", uri.rsplit_once('/').unwrap().0);
    for _ in 0..2 {
        let codes = world.run(async {
            [
                code(client.read(uri).await),
                code(client.read_many(&[uri]).await.unwrap().remove(0)),
                code(client.copy(uri, KV2, true).await),
                code(async { client.list(&folder)?.next(client).await }.await),
            ]
        });
        assert!(
            codes.iter().all(|code| code.is_some() && expected.is_none_or(|_| *code == expected)),
            "{uri}: {codes:?}"
        );
    }
    assert!(world.targets().iter().all(|target| target.starts_with(LOOKUP)), "{:?}", world.targets());
}

#[test]
fn mount_is_verified_once_before_the_first_read() {
    let world = server();
    let client = world.client(settings(&["openbao+kv1:legacy"]));
    let secret = world.run(client.read(APP)).unwrap();
    assert_eq!((secret.version(), secret.expose()), (0, &json!({"user": "ann", "password": "canary"})));
    assert_eq!(world.run(client.read("openbao+kv1://legacy/a%20b/data/c#user")).unwrap().expose(), "ann");
    assert_eq!(
        world.run(client.list("openbao+kv1://legacy/").unwrap().next(&client)).unwrap().unwrap(),
        ["app", "team/"]
    );
    assert_eq!(world.targets()[..3], [&format!("{LOOKUP}legacy"), "/v1/legacy/app", "/v1/legacy/a%20b/data/c"]);
    assert!(world.targets()[3].starts_with("/v1/legacy/?list=true"));

    assert_eq!(code(world.run(client.read("openbao+kv1://legacy/denied"))), Some(Code::PermissionDenied));

    // The confirmation says nothing about KVv2 at that mount.
    let client = client.with_tenant(baokit_core::uri::tenant::TenantGuard::new("dev", ["legacy"]).unwrap());
    assert_eq!(code(world.run(client.delete("openbao+kv2://legacy/app"))), Some(Code::UnsupportedEngine));
}

#[test]
fn read_many_reads_each_secret_once_and_keeps_the_order() {
    let world = server();
    let client = world.client(settings(&["openbao+kv1:legacy"]));
    let uris = ["app#user", "missing", "app#other", "app?version=1", "app#password"];
    let uris = uris.map(|rest| format!("openbao+kv1://legacy/{rest}"));
    let results = world.run(client.read_many(&uris)).unwrap();
    let codes = [None, Some(Code::SecretNotFound), Some(Code::FragmentNotFound), Some(Code::VersionNotAllowed), None];
    assert_eq!(results[0].as_ref().unwrap().expose(), "ann");
    assert_eq!(results.into_iter().map(code).collect::<Vec<_>>(), codes);
    assert_eq!(world.targets().iter().filter(|target| *target == "/v1/legacy/app").count(), 1);
}

#[test]
fn other_engines_are_never_read() {
    for (mount, uri, expected) in [
        ("secret", "openbao+kv1://secret/data/x", Code::UnsupportedEngine),
        ("database", "openbao+kv1://database/creds/app", Code::UnsupportedEngine),
        ("secret/data", "openbao+kv1://secret/data/x", Code::MountNotFound),
        ("database/creds", "openbao+kv1://database/creds/app", Code::MountNotFound),
        ("legacy/team", "openbao+kv1://legacy/team/app", Code::MountNotFound),
        ("hidden", "openbao+kv1://hidden/app", Code::MountNotFound),
    ] {
        let world = server();
        assert_refused(&world, &world.client(settings(&[&format!("openbao+kv1:{mount}")])), uri, Some(expected));
    }
}

#[test]
fn mount_known_as_kv2_is_not_taken_for_kv1() {
    let world = server();
    let client = world.client(settings(&["openbao+kv1:secret"]));
    world.run(client.list("openbao+kv2://secret/").unwrap().next(&client)).unwrap();
    world.forget();
    assert_refused(&world, &client, "openbao+kv1://secret/data/x", Some(Code::UnsupportedEngine));
}

#[test]
fn inconclusive_lookup_fails_closed() {
    let lookups: [fn() -> Reply; 9] = [
        nothing,
        permission_denied,
        || errors(405, "unsupported operation"),
        || errors(500, "internal error"),
        || raw(200, "text/html", b"<p>a proxy</p>".into()),
        || Reply::Fail(FailureKind::AfterSend),
        || data(json!({"path": "legacy/"})),
        || data(json!({"path": "legacy/", "type": "kv", "options": {"version": "3"}})),
        || data(json!({"path": "legacy/", "type": "kv", "options": {"version": 2}})),
    ];
    for lookup in lookups {
        let world = World::new(move |seen| if seen.target.starts_with(LOOKUP) { lookup() } else { data(json!({})) });
        let world = world.with_mounts();
        assert_refused(&world, &world.client(settings(&["openbao+kv1:legacy"])), APP, None);
    }
}

#[test]
fn mount_must_be_allowed_with_its_scheme() {
    for mount in ["legacy", "hashicorp+kv1:legacy", "openbao+lease:legacy", "openbao+kv1:leg", "openbao+kv1:legacy2"] {
        let world = server();
        assert_refused(&world, &world.client(settings(&[mount])), APP, Some(Code::TenantMountMismatch));
        assert_eq!(world.seen(), []);
    }
}

#[test]
fn scheme_must_match_the_provider() {
    let (world, uri) = (server(), "hashicorp+kv1://legacy/app");
    assert_refused(&world, &world.client(settings(&["hashicorp+kv1:legacy"])), uri, Some(Code::UnsupportedEngine));
    let vault = Settings::builder(Provider::HashiCorp).url("http://127.0.0.1:1").token("t");
    let client =
        world.client(vault.renewal_threshold(std::time::Duration::ZERO).allowed_mounts(["hashicorp+kv1:legacy"]));
    assert_eq!(code(world.run(client.read(uri))), None);
}

#[test]
fn invalid_uri_or_option_sends_nothing() {
    let world = server();
    let client = world.client(settings(&["openbao+kv1:legacy"]));
    for rest in
        ["legacy", "legacy/", "legacy/../secret/data/x", "legacy/%2E%2E/x", "legacy/x?list=true", "a:canary@legacy/x"]
    {
        assert!(code(world.run(client.read(format!("openbao+kv1://{rest}")))).is_some(), "{rest}");
    }
    for options in [ReadOptions::new().strong(), ReadOptions::new().min_version(1)] {
        assert_eq!(code(world.run(client.read_with(APP, options))), Some(Code::NotSupported));
    }
    assert_eq!(code(world.run(client.copy(format!("{APP}#user"), KV2, false))), Some(Code::FragmentNotAllowed));
    assert_eq!(world.seen(), []);
}

#[test]
fn changes_and_versions_need_kv2() {
    let world = server();
    let client = world.client(settings(&["openbao+kv1:legacy", "openbao+lease:legacy"]));
    for uri in [APP, "openbao+lease://legacy/app"] {
        let codes = world.run(async {
            [
                code(SecretUri::parse(uri)),
                code(client.write(uri, json!({"a": 1})).await),
                code(client.patch(uri, json!({"a": 1})).await),
                code(client.rotate(uri, json!({"a": 1})).await),
                code(client.delete(uri).await),
                code(client.undelete(uri, &[1]).await),
                code(client.destroy(uri, &[1]).await),
                code(client.set_owner(uri, "ann").await),
                code(client.copy(KV2, uri, true).await),
                code(client.copy(APP, uri, true).await),
                code(client.move_to(uri, KV2, true).await),
                code(client.versions(uri).await),
                code(client.metadata(uri).await),
                code(client.watch(uri)),
            ]
        });
        assert_eq!(codes, [Some(Code::UnsupportedEngine); 14], "{uri}");
    }
    assert_eq!(code(world.run(client.keep(APP))), Some(Code::UnsupportedEngine));
    assert_eq!(world.seen(), []);
}

#[test]
fn secrets_api_client_rejects_both_schemes() {
    let (world, role) = (server(), "openbao+lease://rabbitmq/app");
    for mounts in [&[][..], &["secret"], &["openbao+kv1:legacy", "openbao+lease:rabbitmq"]] {
        let settings = Settings::builder(Provider::OpenBao).secrets_api("https://secrets.example").token("t");
        let client = world.client(settings.allowed_mounts(mounts.iter().copied()));
        assert_refused(&world, &client, APP, Some(Code::UnsupportedEngine));
        let codes = world.run(async {
            [
                code(client.lease(role).await),
                code(client.keep(role).await),
                code(client.renew_lease(role, "rabbitmq/creds/app/a", None).await),
                code(client.revoke_lease(role, "rabbitmq/creds/app/a").await),
            ]
        });
        assert_eq!(codes, [Some(Code::UnsupportedEngine); 4]);
    }
}

#[test]
fn lease_needs_its_own_entry_and_exact_mount() {
    let (world, role) = (server(), "openbao+lease://legacy/app");
    let client = world.client(settings(&["legacy", "openbao+kv1:legacy", "openbao+database:legacy"]));
    assert_eq!(code(world.run(client.lease(role))), Some(Code::TenantMountMismatch));
    let client = world.client(settings(&["openbao+lease:legacy"]));
    for alias in ["openbao+lease://legacy/team/app", "openbao+lease://legacy/static-creds/app"] {
        assert_eq!(code(world.run(client.lease(alias))), Some(Code::TenantMountMismatch));
    }
    assert_eq!(code(world.run(client.revoke_lease(role, "database/creds/app/a"))), Some(Code::NotFound));
    assert_eq!(world.seen(), []);
}

#[test]
fn mount_is_verified_again_after_a_few_seconds() {
    let world = server();
    let client = world.client(settings(&["openbao+kv1:legacy"]));
    world.run(async {
        client.read(APP).await.unwrap();
        baokit_core::Host::sleep(client.host(), 6 * SECOND).await;
        client.read(APP).await.unwrap();
    });
    assert_eq!(world.targets().iter().filter(|target| target.starts_with(LOOKUP)).count(), 2);
}
