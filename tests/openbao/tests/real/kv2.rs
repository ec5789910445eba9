//! Tests all of KVv2 through the Rust binding, with the same expectations for the dev server and each real server
//! version.

use std::time::Duration;

use baokit::{Client, Code, CopyOptions, Kv2, MetadataChange, sys::MountConfig};
use baokit_openbao::{Server, Version};
use serde_json::{Value, json};

use crate::support::{AnyServer, CANARY, assert_error, on_each};

/// The policy from the production guide.
const GUIDE_POLICY: &str = r#"path "secret/*" { capabilities = ["create", "update", "read", "list", "delete"] }"#;

async fn write(kv2: &Kv2, path: &str, data: Value, cas: u64) {
    assert_eq!(kv2.write(path, data).cas(cas).await.unwrap().version(), cas + 1);
}

async fn versions(server: AnyServer) {
    let kv2 = server.root().kv2("secret");
    for cas in 0..4 {
        write(&kv2, "app", json!({"n": cas + 1}), cas).await;
    }
    let n = async |version| kv2.read("app").version(version).await.map(|secret| secret.expose()["n"].clone());
    assert_eq!(n(2).await.unwrap(), 2);

    kv2.delete_versions("app", &[1, 2]).await.unwrap();
    kv2.delete_newest("app").await.unwrap();
    assert_error(n(2).await, Code::VersionDeleted, &["secret/app", "version 2 was deleted at 20"]);
    assert_error(kv2.read("app").await, Code::SecretDeleted, &["secret/app", "version 4 was deleted at 20"]);
    assert_error(kv2.undelete("app", &[2, 4, 9]).await, Code::VersionNotFound, &["no version 9", "restored"]);
    assert_eq!((n(2).await.unwrap(), n(4).await.unwrap()), (json!(2), json!(4)));
    assert_error(n(1).await, Code::VersionDeleted, &["version 1"]);

    kv2.destroy("app", &[1, 4]).await.unwrap();
    assert_error(n(1).await, Code::VersionDestroyed, &["version 1 was destroyed"]);
    assert_error(kv2.read("app").await, Code::SecretDestroyed, &["version 4 was destroyed"]);
    assert_error(kv2.undelete("app", &[1]).await, Code::VersionDestroyed, &["version 1"]);
    assert_error(n(1).await, Code::VersionDestroyed, &["version 1"]);
    assert_error(n(9).await, Code::VersionNotFound, &["no version 9"]);
    assert_error(kv2.read("none").await, Code::SecretNotFound, &["secret/none"]);
    // Only a soft delete of a missing secret succeeds, as in OpenBao.
    kv2.delete_versions("none", &[1]).await.unwrap();
    assert_error(kv2.undelete("none", &[1]).await, Code::SecretNotFound, &["secret/none"]);
    assert_error(kv2.destroy("none", &[1]).await, Code::SecretNotFound, &["secret/none"]);
    assert_error(kv2.destroy("app", &[9]).await, Code::VersionNotFound, &["no version 9"]);
    for mistaken in ["secret/app", "data/app", "secret/data/app"] {
        assert_error(kv2.destroy_secret(mistaken).await, Code::SecretNotFound, &["without its prefix"]);
    }
    write(&kv2, "team/app", json!({"n": 1}), 0).await;
    assert_error(kv2.destroy_secret("team").await, Code::SecretNotFound, &["folder"]);
    kv2.destroy_secret("none").await.unwrap();

    kv2.destroy_secret("app").await.unwrap();
    assert_error(kv2.read("app").await, Code::SecretNotFound, &["secret/app"]);
    assert_error(kv2.metadata("app").await, Code::SecretNotFound, &["secret/metadata/app"]);
    write(&kv2, "app", json!({"n": "recreated"}), 0).await;
    assert_eq!(n(1).await.unwrap(), "recreated");
}

async fn patches(server: AnyServer) {
    let held = json!({"a": {"b": 1, "c": [1]}, "gone": "x", "n": null});
    let changes =
        json!({"a": {"b": 2, "new": {"d": null}}, "gone": null, "l": [null, {"e": null, "f": [{"g": null}]}]});
    let merged = json!({"a": {"b": 2, "c": [1], "new": {}}, "l": [null, {"f": [{}]}], "n": null});
    // The server merges if the token has the `patch` capability, and the client otherwise, with the same result.
    for client in [server.root(), server.limited(GUIDE_POLICY).await] {
        let kv2 = client.kv2("secret");
        write(&kv2, "app", held.clone(), 0).await;
        let change = kv2.patch("app", changes.clone()).await.unwrap();
        assert_eq!((change.old_version, change.new_version), (1, 2));
        assert_eq!(kv2.read("app").await.unwrap().expose(), &merged);
        assert_eq!(kv2.patch("app", json!({"x": CANARY})).cas(2).await.unwrap().new_version, 3);
        let names = ["secret/app", "the newest version is 3, not 1"];
        assert_error(kv2.patch("app", json!({"x": CANARY})).cas(1).await, Code::CasConflict, &names);
        assert_error(kv2.patch("app", json!([CANARY])).await, Code::InvalidValue, &["secret/app", "an array"]);
        kv2.delete_newest("app").await.unwrap();
        assert_error(kv2.patch("app", json!({"x": CANARY})).await, Code::SecretDeleted, &["secret/app", "version 3"]);
        kv2.destroy("app", &[3]).await.unwrap();
        assert_error(kv2.patch("app", json!({"x": CANARY})).await, Code::SecretDestroyed, &["secret/app"]);
        assert_error(kv2.patch("none", json!({"x": CANARY})).await, Code::SecretNotFound, &["secret/none"]);
        write(&kv2, "null", json!({}), 0).await;
        client.request("POST", "secret/data/null", Some(json!({"data": null}).into())).await.unwrap();
        assert_eq!(kv2.patch("null", json!({"x": 1})).await.unwrap().new_version, 3);
        assert_eq!(kv2.read("null").await.unwrap().expose(), &json!({"x": 1}));
        kv2.destroy_secret("app").await.unwrap();
        kv2.destroy_secret("null").await.unwrap();
    }

    // Patching also works with a token that can't read the secret.
    let root = server.root().kv2("secret");
    write(&root, "app", held, 0).await;
    let blind = server.limited(r#"path "secret/data/*" { capabilities = ["patch"] }"#).await.kv2("secret");
    assert_eq!(blind.patch("app", changes).await.unwrap().new_version, 2);
    assert_eq!(blind.patch("app", json!({"x": 1})).cas(2).await.unwrap().new_version, 3);
    assert_error(blind.patch("app", json!({"x": 1})).cas(2).await, Code::CasConflict, &["secret/data/app"]);
    assert_error(blind.patch("none", json!({"x": 1})).await, Code::NotFound, &["secret/data/none"]);
    assert_error(blind.read("app").await, Code::PermissionDenied, &["secret/data/app"]);
}

async fn expiry_reset(server: AnyServer) {
    let root = server.root().kv2("secret");
    let expiring = MetadataChange::new().custom("owner", "a").delete_version_after(Duration::from_secs(60));
    root.write_metadata("app", expiring).await.unwrap();
    let reset = MetadataChange::new().custom("team", "b").delete_version_after(Duration::ZERO);
    let patcher = server.limited(r#"path "secret/*" { capabilities = ["read", "patch"] }"#).await.kv2("secret");
    assert_error(patcher.patch_metadata("app", reset.clone()).await, Code::PermissionDenied, &["delete_version_after"]);

    root.patch_metadata("app", reset.clone()).await.unwrap();
    let held = root.metadata("app").await.unwrap();
    assert_eq!((held.delete_version_after(), held.custom_metadata().len()), (Duration::ZERO, 2));
    // With nothing to reset, a PATCH is enough.
    patcher.patch_metadata("app", reset).await.unwrap();
}

async fn metadata(server: AnyServer) {
    for (round, client) in [server.root(), server.limited(GUIDE_POLICY).await].into_iter().enumerate() {
        let (kv2, path) = (client.kv2("secret"), format!("app{round}"));
        let path = path.as_str();
        let change = MetadataChange::new()
            .custom("owner", CANARY)
            .custom("team", "x")
            .max_versions(3)
            .cas_required(true)
            .delete_version_after(Duration::from_millis(3_599_500));
        kv2.write_metadata(path, change.clone()).await.unwrap();
        let held = kv2.metadata(path).await.unwrap();
        assert_eq!((held.versions().current_version(), held.versions().metadata_version()), (0, Some(1)));
        assert_eq!((held.max_versions(), held.is_cas_required(), held.is_metadata_cas_required()), (3, true, false));
        assert_eq!(held.delete_version_after(), Duration::from_secs(3600));
        assert!(held.created_time().starts_with("20") && held.updated_time().starts_with("20"));
        assert!(!format!("{held:?} {change:?}").contains("canary"));
        assert_error(kv2.write(path, json!({})).await, Code::CasRequired, &[path]);

        // A write replaces all of custom_metadata and keeps the other fields. A patch merges both.
        let owner = MetadataChange::new().custom("owner", "y");
        kv2.patch_metadata(path, owner.clone().remove_custom("none")).await.unwrap();
        let held = kv2.metadata(path).await.unwrap();
        assert_eq!(json!(held.custom_metadata()), json!({"owner": "y", "team": "x"}));
        kv2.patch_metadata(path, MetadataChange::new().remove_custom("team")).cas(2).await.unwrap();
        kv2.write_metadata(path, MetadataChange::new().custom("only", "z").cas_required(false)).cas(3).await.unwrap();
        let held = kv2.metadata(path).await.unwrap();
        assert_eq!((json!(held.custom_metadata()), held.max_versions()), (json!({"only": "z"}), 3));
        assert!(!held.is_cas_required());
        let names = [path, "the metadata has version 4, not 3"];
        assert_error(kv2.write_metadata(path, owner.clone()).cas(3).await, Code::CasConflict, &names);
        assert_error(kv2.patch_metadata(path, owner.clone()).cas(3).await, Code::CasConflict, &names);
        kv2.write_metadata(path, MetadataChange::new().empty_custom()).await.unwrap();
        assert!(kv2.metadata(path).await.unwrap().custom_metadata().is_empty());
        assert_error(kv2.patch_metadata("none", owner.clone()).await, Code::SecretNotFound, &["secret/metadata/none"]);
        assert_error(kv2.patch_metadata("none", owner).cas(1).await, Code::CasConflict, &["secret/metadata/none"]);

        // `cas(0)` matches a secret whose metadata was never written.
        let plain = format!("plain{round}");
        write(&kv2, &plain, json!({}), 0).await;
        kv2.patch_metadata(&plain, MetadataChange::new().custom("owner", "x")).cas(0).await.unwrap();
        assert_eq!(kv2.read(&plain).await.unwrap().custom_metadata()["owner"], "x");
    }
}

/// Checks that baokit's validation of custom metadata matches the server's limits.
async fn metadata_limits(server: AnyServer) {
    let client = server.root();
    let kv2 = client.kv2("secret");
    let many = |keys: usize| (0..keys).fold(MetadataChange::new(), |change, i| change.custom(format!("k{i}"), "v"));
    let one = |key: usize, value: usize| MetadataChange::new().custom("k".repeat(key), "v".repeat(value));
    for fits in [many(64), one(128, 512)] {
        kv2.write_metadata("app", fits).await.unwrap();
    }
    for (change, name) in [
        (many(65), "64 keys"),
        (one(129, 1), "129 bytes"),
        (one(0, 1), "0 bytes"),
        (one(1, 513), "513 bytes"),
        (one(1, 0), "0 bytes"),
    ] {
        assert_error(kv2.write_metadata("app", change).await, Code::RequestRejected, &["secret/metadata/app", name]);
    }
    for (key, value) in
        [("k".repeat(129), "v".to_owned()), ("k".to_owned(), "v".repeat(513)), (String::new(), "v".into())]
    {
        let body = json!({"custom_metadata": { key: value }});
        let sent = client.request("POST", "secret/metadata/app", Some(body.into())).await;
        assert_error(sent, Code::RequestRejected, &["secret/metadata/app"]);
    }
    assert_error(kv2.write("app/", json!({})).await, Code::TrailingSlash, &[]);
    assert_error(kv2.undelete("app", &[]).await, Code::InvalidVersion, &["versions"]);
    assert_error(kv2.destroy("app", &[]).await, Code::InvalidVersion, &["versions"]);
    assert_error(kv2.destroy("app", &[0]).await, Code::InvalidVersion, &["version 0"]);
}

async fn collect(kv2: &Kv2, folder: &str, limit: usize) -> Vec<String> {
    let mut pages = kv2.list(folder).unwrap().limit(limit);
    let mut all = Vec::new();
    while let Some(page) = pages.next().await.unwrap() {
        assert!(page.len() <= limit && !page.is_empty());
        all.extend(page);
    }
    assert_eq!(pages.next().await.unwrap(), None);
    all
}

async fn lists(server: AnyServer) {
    let client = server.root();
    lists_of(&client, &server.limited(GUIDE_POLICY).await).await;
}

async fn lists_of(client: &Client, limited: &Client) {
    let kv2 = client.kv2("secret");
    let names = ["e", "e-x", "e/f", "e/g/h", "e0", "a%25b", "sub", "sub/x", "sub/y%20z", "zz"];
    for name in names {
        kv2.write(format!("t/{name}"), json!({})).await.unwrap();
    }
    let below = ["a%b", "e", "e-x", "e/", "e0", "sub", "sub/", "zz"];
    for limit in [1, 2, 3, 7, 8, 9, 1000] {
        assert_eq!(collect(&kv2, "t/", limit).await, below, "pages of {limit}");
    }
    assert_eq!(collect(&kv2, "t", 3).await, below);
    assert_eq!(kv2.list("t").unwrap().limit(3).all().await.unwrap(), below);
    assert_eq!(collect(&kv2, "", 3).await, ["t/"]);
    assert!(collect(&kv2, "none/", 3).await.is_empty(), "a missing folder lists as empty");
    assert!(collect(&kv2, "t/zz", 3).await.is_empty(), "a secret lists as empty");
    for (after, first) in [("e", "e-x"), ("e-x", "e/"), ("e/", "e0"), ("sub", "sub/"), ("sub/", "zz"), ("b", "e")] {
        let page = kv2.list("t/").unwrap().after(after).limit(1).next().await.unwrap();
        assert_eq!(page.unwrap(), [first], "after {after}");
    }
    assert_eq!(kv2.list("t/").unwrap().after("zz").next().await.unwrap(), None);

    let below = ["a%b", "e", "e-x", "e/f", "e/g/h", "e0", "sub", "sub/x", "sub/y z", "zz"];
    // The guide's policy lacks `scan`, so the client lists each folder instead.
    for client in [client, limited] {
        let scan = client.kv2("secret").scan("t/").await.unwrap();
        assert_eq!((scan.keys, scan.is_complete), (below.map(str::to_owned).to_vec(), true));
        assert_eq!(client.kv2("secret").scan("t/sub").await.unwrap().keys, ["x", "y z"]);
        assert!(client.kv2("secret").scan("none").await.unwrap().keys.is_empty());
        assert_eq!(client.kv2("secret").scan("").await.unwrap().keys[0], "t/a%b");
    }

    kv2.patch_metadata("t/sub", MetadataChange::new().custom("owner", CANARY)).await.unwrap();
    let mut pages = kv2.list_detailed("t/").unwrap().after("e0").limit(2);
    let page = pages.next().await.unwrap().unwrap();
    assert_eq!(page.iter().map(|entry| entry.name.as_str()).collect::<Vec<_>>(), ["sub", "sub/"]);
    assert_eq!(page[0].metadata.as_ref().unwrap().custom_metadata()["owner"], CANARY);
    assert_eq!(page[0].metadata.as_ref().unwrap().versions().current_version(), 1);
    assert!(page[1].metadata.is_none() && !format!("{page:?} {pages:?}").contains("canary"));
    assert_eq!(pages.next().await.unwrap().unwrap()[0].name, "zz");
    assert!(kv2.list_detailed("none").unwrap().next().await.unwrap().is_none());
}

async fn list_denied(server: AnyServer) {
    let limited = server.limited(r#"path "secret/data/*" { capabilities = ["read"] }"#).await.kv2("secret");
    assert_error(limited.list("app").unwrap().next().await, Code::PermissionDenied, &["secret/metadata/app"]);
    assert_error(
        limited.list_detailed("app").unwrap().next().await,
        Code::PermissionDenied,
        &["secret/detailed-metadata/app"],
    );
    assert_error(limited.scan("app").await, Code::PermissionDenied, &["secret/metadata/app"]);
    assert_error(limited.list("../app"), Code::IllegalSegment, &[]);
}

async fn subkeys_and_config(server: AnyServer) {
    let client = server.root();
    let kv2 = client.kv2("secret");
    write(&kv2, "app", json!({"a": {"b": {"c": CANARY}}, "d": [1], "e": {}}), 0).await;
    let all = kv2.subkeys("app").await.unwrap();
    assert_eq!((all.version(), all.expose()), (1, &json!({"a": {"b": {"c": null}}, "d": null, "e": null})));
    assert_eq!(kv2.subkeys("app").depth(1).await.unwrap().expose(), &json!({"a": null, "d": null, "e": null}));
    assert_eq!(kv2.subkeys("app").version(1).depth(2).await.unwrap().expose()["a"], json!({"b": null}));
    assert_error(kv2.subkeys("app").version(2).await, Code::VersionNotFound, &["secret/app", "no version 2"]);
    kv2.delete_newest("app").await.unwrap();
    assert_error(kv2.subkeys("app").await, Code::SecretDeleted, &["secret/app", "version 1"]);
    assert_error(kv2.subkeys("none").await, Code::SecretNotFound, &["secret/none"]);

    let mut config = kv2.config().await.unwrap();
    assert_eq!((config.max_versions, config.cas_required, config.delete_version_after), (0, false, 0));
    (config.max_versions, config.cas_required, config.delete_version_after) = (2, true, 5400);
    kv2.write_config(&config).await.unwrap();
    assert_eq!(kv2.config().await.unwrap(), config);
    assert_error(kv2.write("new", json!({})).await, Code::CasRequired, &["secret/data/new"]);
    for cas in 0..3 {
        write(&kv2, "new", json!({}), cas).await;
    }
    let metadata = kv2.metadata("new").await.unwrap();
    assert_eq!((metadata.oldest_version(), metadata.versions().versions().len()), (2, 2));
    assert!(metadata.versions().versions()[1].deletion_time().is_some(), "deletion is scheduled");
    config.delete_version_after = -1;
    kv2.write_config(&config).await.unwrap();
    assert_eq!(kv2.config().await.unwrap(), config);
    assert_error(client.kv2("nomount").config().await, Code::MountNotFound, &["nomount/config"]);
}

async fn odd_values(server: AnyServer) {
    let kv2 = server.root().kv2("secret");
    let two_53 = 1_i64 << 53;
    let value = json!({
        "": "empty", "a b": {"é": "\u{0}\u{7f}\u{1f600}", "nested": {"": {}}}, "deep": [[[[{"a": [null, true, false]}]]]],
        "numbers": [0, -1, 1.5, 1e300, 5e-324, two_53, -two_53, two_53 + 2],
    });
    write(&kv2, "odd", value.clone(), 0).await;
    assert_eq!(kv2.read("odd").await.unwrap().expose(), &value);
    // OpenBao would round 2^53 + 1, so the client rejects it.
    let lost = json!({"numbers": [0, two_53 + 1]});
    assert_error(kv2.write("odd", lost.clone()).await, Code::InvalidValue, &["'/numbers/1'", "as a string"]);
    assert_error(kv2.patch("odd", lost).await, Code::InvalidValue, &["'/numbers/1'", "as a string"]);
}

async fn uris(server: AnyServer) {
    let (app, key) = ("openbao+kv2://secret/app/api", "openbao+kv2://secret/app/api#token");
    for client in [server.root(), server.limited(GUIDE_POLICY).await] {
        assert_error(client.patch(app, json!({"a": 1})).await, Code::SecretNotFound, &[app]);
        client.write(app, json!({"token": {"a": 1}, "user": "x"})).await.unwrap();
        client.patch(key, json!({"b": [2]})).await.unwrap();
        let change = client.patch(app, json!({"user": null})).await.unwrap();
        assert_eq!((change.old_version, change.new_version), (2, 3));
        assert_eq!(client.read(app).await.unwrap().expose(), &json!({"token": {"a": 1, "b": [2]}}));
        client.patch(key, Value::Null).await.unwrap();
        assert_error(client.read(key).await, Code::FragmentNotFound, &["version 4"]);

        client.delete(app).await.unwrap();
        client.undelete(app, &[4]).await.unwrap();
        client.destroy(app, &[1, 2]).await.unwrap();
        client.set_owner(app, "payments").await.unwrap();
        let metadata = client.metadata(app).await.unwrap();
        assert_eq!(metadata.custom_metadata()["owner"], "payments");
        let destroyed: Vec<_> = metadata.versions().versions().iter().map(baokit::Version::is_destroyed).collect();
        assert_eq!(destroyed, [true, true, false, false]);

        assert_error(client.undelete(app, &[]).await, Code::InvalidVersion, &["versions"]);
        assert_error(client.undelete(key, &[1]).await, Code::FragmentNotAllowed, &[]);
        assert_error(client.destroy("openbao+kv2://secret/app?version=1", &[1]).await, Code::VersionNotAllowed, &[]);
        assert_error(client.set_owner(app, "").await, Code::RequestRejected, &["secret/metadata/app/api"]);
        assert_error(
            client.set_owner("openbao+kv2://secret/none", "x").await,
            Code::SecretNotFound,
            &["secret/metadata/none"],
        );
        assert_error(client.list("openbao+kv2://other/"), Code::TenantMountMismatch, &["other"]);
        assert_error(client.search("openbao+kv2://other/", "x").await, Code::TenantMountMismatch, &["other"]);
        client.kv2("secret").destroy_secret("app/api").await.unwrap();
    }
}

async fn searches(server: AnyServer) {
    let root = server.root();
    for (path, owner) in [("a/Db", "Payments"), ("a/x%25y", "ops"), ("b/api", ""), ("c", "payments-2")] {
        root.write(format!("openbao+kv2://secret/s/{path}"), json!({"x": CANARY})).await.unwrap();
        if !owner.is_empty() {
            root.set_owner(format!("openbao+kv2://secret/s/{path}"), owner).await.unwrap();
        }
    }
    // The guide's policy allows neither scans nor detailed lists.
    for client in [root, server.limited(GUIDE_POLICY).await] {
        let search = async |prefix: &str, text: &str| {
            let found = client.search(prefix, text).await.unwrap();
            assert!(found.is_complete);
            let paths =
                found.uris.iter().map(|uri| uri.as_str().trim_start_matches("openbao+kv2://secret/s/").to_owned());
            paths.collect::<Vec<_>>()
        };
        let all = "openbao+kv2://secret/s/";
        assert_eq!(search(all, "pay").await, ["a/Db", "c"]);
        assert_eq!(search(all, "DB").await, ["a/Db"]);
        assert_eq!(search(all, "%").await, ["a/x%25y"]);
        assert_eq!(search(all, "a").await, ["a/Db", "a/x%25y", "b/api", "c"]);
        assert_eq!(search("openbao+kv2://secret/s/a", "s").await, ["a/Db", "a/x%25y"]);
        assert_eq!(search(all, "").await.len(), 4);
        assert!(search(all, "canary").await.is_empty(), "values are not searched");
        assert!(search("openbao+kv2://secret/none/", "").await.is_empty());
        let mut pages = client.list(all).unwrap().limit(2);
        assert_eq!(pages.next().await.unwrap().unwrap(), ["a/", "b/"]);
        assert_eq!(pages.next().await.unwrap().unwrap(), ["c"]);
    }
}

async fn copies(server: AnyServer) {
    let client = server.limited(GUIDE_POLICY).await;
    let uri = |path: &str| format!("openbao+kv2://secret/{path}");
    let numbers = json!({"a": {"b": [1.5, null]}, "n": 1e300});
    client.write(uri("from"), numbers.clone()).await.unwrap();
    client.write(uri("from"), json!({"second": 2})).await.unwrap();

    let copied = client.copy(uri("from?version=1"), uri("to"), false).await.unwrap();
    assert_eq!((copied.source_version, copied.old_version, copied.new_version), (1, 0, 1));
    assert_eq!(client.read(uri("to")).await.unwrap().expose(), &numbers);
    let names = ["secret/data/to", "overwrite"];
    assert_error(client.copy(uri("from"), uri("to"), false).await, Code::CasConflict, &names);
    assert_error(client.move_to(uri("from"), uri("to"), false).await, Code::CasConflict, &names);
    assert_eq!(client.read(uri("from")).await.unwrap().version(), 2, "the source is unchanged");

    let moved = client.move_to(uri("from"), uri("to"), true).await.unwrap();
    assert_eq!((moved.source_version, moved.old_version, moved.new_version), (2, 1, 2));
    assert_eq!(client.read(uri("to")).await.unwrap().expose(), &json!({"second": 2}));
    assert_error(client.read(uri("from")).await, Code::SecretDeleted, &["version 2 was deleted"]);
    assert_error(client.move_to(uri("from"), uri("to"), true).await, Code::SecretDeleted, &["secret/from"]);
    client.undelete(uri("from"), &[2]).await.unwrap();
    assert_eq!(client.read(uri("from")).await.unwrap().version(), 2);
    // A soft-deleted destination still exists, so copying to it requires `overwrite`.
    client.delete(uri("to")).await.unwrap();
    assert_error(client.copy(uri("from"), uri("to"), false).await, Code::CasConflict, &["secret/data/to"]);
    assert_eq!(client.copy(uri("from"), uri("to"), true).await.unwrap().new_version, 3);
    assert_error(client.copy(uri("none"), uri("to"), true).await, Code::SecretNotFound, &["secret/none"]);
    assert_error(client.copy(uri("from"), uri("from"), true).await, Code::RequestRejected, &["the same secret"]);
    assert_error(client.copy(uri("from#second"), uri("to"), true).await, Code::FragmentNotAllowed, &[]);
    assert_error(client.copy(uri("from"), uri("to?version=1"), true).await, Code::VersionNotAllowed, &[]);
    assert_error(client.move_to(uri("from?version=1"), uri("to"), true).await, Code::VersionNotAllowed, &[]);
    assert_error(client.copy(uri("from"), "openbao+kv2://other/to", true).await, Code::TenantMountMismatch, &["other"]);

    // Without the delete capability, both secrets remain and the error says so.
    let policy = r#"path "secret/data/*" { capabilities = ["create", "update", "read"] }"#;
    let limited = server.limited(policy).await;
    let names = [
        "secret/from",
        "it was copied to version 1 of openbao+kv2://secret/half",
        "deleting version 2 of the source failed",
    ];
    assert_error(limited.move_to(uri("from"), uri("half"), false).await, Code::PermissionDenied, &names);
    assert_eq!(client.read(uri("from")).await.unwrap().version(), 2);
    assert_eq!(client.read(uri("half")).await.unwrap().expose(), &json!({"second": 2}));
}

async fn all_versions(server: AnyServer) {
    let client = server.root();
    let (kv2, uri) = (client.kv2("secret"), |path: &str| format!("openbao+kv2://secret/{path}"));
    kv2.write_metadata("old", MetadataChange::new().max_versions(5)).await.unwrap();
    for version in 1..=7 {
        client.write(uri("old"), json!({ "n": version })).await.unwrap();
    }
    kv2.delete_versions("old", &[4]).await.unwrap();
    kv2.destroy("old", &[5]).await.unwrap();
    // Only versions 3, 6 and 7 are readable: 1 and 2 were pruned, 4 is deleted and 5 is destroyed.
    let all = CopyOptions::new().all_versions(true);
    let held = async |path: &str, version| {
        let read = client.read(uri(&format!("{path}?version={version}#n"))).await;
        read.map(|secret| secret.expose().as_u64().unwrap()).map_err(|error| error.code())
    };
    let copied = client.copy_with(uri("old"), uri("copy"), all).await.unwrap();
    assert_eq!((copied.source_version, copied.old_version, copied.new_version), (7, 0, 3));
    assert_eq!([held("copy", 1).await, held("copy", 2).await, held("copy", 3).await], [Ok(3), Ok(6), Ok(7)]);
    // The destination's own `max_versions` applies.
    kv2.write_metadata("new", MetadataChange::new().max_versions(2)).await.unwrap();
    let moved = client.move_with(uri("old"), uri("new"), all).await;
    assert_error(moved, Code::RequestRejected, &["the destination was written", "max_versions"]);
    let kept = [held("new", 1).await, held("new", 2).await, held("new", 3).await];
    assert_eq!(kept, [Err(Code::VersionNotFound), Ok(6), Ok(7)]);
    assert_eq!([held("old", 3).await, held("old", 6).await, held("old", 7).await], [Ok(3), Ok(6), Ok(7)]);

    client.move_with(uri("old"), uri("moved"), all).await.unwrap();
    assert_eq!([held("old", 3).await, held("old", 7).await], [Err(Code::VersionDeleted); 2]);
    client.undelete(uri("old"), &[3, 6, 7]).await.unwrap();
    assert_eq!([held("old", 3).await, held("old", 6).await, held("old", 7).await], [Ok(3), Ok(6), Ok(7)]);
}

/// Repeats the list tests on Raft storage, which has its own implementation of listing.
#[tokio::test]
async fn lists_are_paginated_on_raft_storage() {
    for version in Version::ALL {
        let server = Server::start_uninitialized(version).unwrap_or_else(|e| panic!("{e}"));
        let unsealing = server.initialize().unwrap();
        server.unseal(&unsealing).unwrap();
        let client = Client::builder().url(server.url()).token(unsealing.root_token).build().unwrap();
        client.sys().enable_mount("secret", &MountConfig::kv2()).await.unwrap();
        lists_of(&client, &client).await;
    }
}

async fn dropped_versions(server: AnyServer) {
    let client = server.root();
    let kv2 = client.kv2("secret");
    let (from, to) = ("openbao+kv2://secret/from", "openbao+kv2://secret/to");
    let keep_all = async |path: &str| {
        let limit = json!({"max_versions": 100}).into();
        client.request("POST", &format!("secret/metadata/{path}"), Some(limit)).await.unwrap();
    };
    keep_all("from").await;
    for cas in 0..13 {
        write(&kv2, "from", json!({"n": cas + 1}), cas).await;
    }
    let all = CopyOptions::new().all_versions(true);
    let moved = client.move_with(from, to, all).await;
    assert_error(moved, Code::RequestRejected, &["the destination was written", "only 10 of the 13"]);
    for version in 1..=13 {
        kv2.read("from").version(version).await.unwrap();
    }

    keep_all("to").await;
    assert_eq!(client.move_with(from, to, all.overwrite(true)).await.unwrap().new_version, 26);
    assert_error(client.read(from).await, Code::SecretDeleted, &[]);
}

async fn stage(server: AnyServer) {
    let root = server.root().kv2("secret");
    let policy = r#"path "secret/metadata/app" { capabilities = ["delete"] }"#;
    for (client, keeps_stage) in [(server.root(), false), (server.limited(policy).await, true)] {
        for path in ["app", "app.baokit-stage"] {
            write(&root, path, json!({"value": CANARY}), 0).await;
        }
        client.kv2("secret").destroy_secret("app").await.unwrap();
        assert_error(root.metadata("app").await, Code::SecretNotFound, &[]);
        assert_eq!(root.metadata("app.baokit-stage").await.is_ok(), keeps_stage);
    }
}

on_each! { AnyServer::all() =>
    versions: reads_distinguish_deleted_and_destroyed_versions
    patches: patch_merges_with_or_without_patch_capability
    metadata: metadata_updates_apply_unless_cas_is_stale
    expiry_reset: patch_resets_the_expiry_or_fails
    metadata_limits: metadata_validation_matches_server
    lists: lists_are_paginated_and_scans_are_complete
    list_denied: list_without_capability_is_denied
    subkeys_and_config: subkeys_omit_values_and_mount_config_applies
    odd_values: arbitrary_json_round_trips
    uris: kv2_operations_accept_uris_and_reject_invalid_arguments
    searches: search_finds_paths_and_owners_with_or_without_scan_capability
    copies: copy_keeps_source_and_move_deletes_it
    dropped_versions: move_that_drops_versions_keeps_the_source
    stage: destroy_secret_deletes_the_stage_unless_denied
    all_versions: all_readable_versions_are_copied_and_moved
}
