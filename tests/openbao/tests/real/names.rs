//! Tests names, mounts and lists on real servers: every name that OpenBao can store is usable, and a list is either
//! complete or flagged as possibly incomplete.

use baokit::{Client, Code, Error, sys::MountConfig};
use baokit_core::uri::escape;
use serde_json::json;

use crate::support::{AnyServer, on_each};

/// Names that are special to URIs, shells, proxies or Go, or that could confuse a reader.
const NAMES: [&str; 30] = [
    "*",
    "a*b",
    "\\",
    "CORP\\svc",
    "%",
    "100%",
    "%41",
    "%2e%2e",
    "%zz",
    "a b",
    " a ",
    "a?b",
    "a#b",
    "a&b=c;d",
    "+",
    "~",
    "\"",
    "'",
    "(a)",
    "{a}",
    "<|>^`",
    "x..y",
    "a..",
    "..a",
    "...",
    "…",
    "．．",
    "設定／本番",
    "❤\u{fe0f}",
    "e\u{301}",
];

async fn every_name(server: AnyServer) {
    let client = server.root();
    let kv2 = client.kv2("secret");
    for name in NAMES {
        // Use each name both as a secret and as a folder.
        for path in [format!("keys/{name}"), format!("folders/{name}/x")] {
            kv2.write(escape(&path), json!({ "is": path })).cas(0).await.unwrap_or_else(|e| panic!("{path}: {e}"));
        }
    }
    let keys = kv2.list("keys/").unwrap().next().await.unwrap().unwrap();
    let folders = kv2.list("folders/").unwrap().next().await.unwrap().unwrap();
    assert_eq!((keys.len(), folders.len()), (NAMES.len(), NAMES.len()));
    let mut found: Vec<String> = Vec::new();
    for name in keys {
        let path = format!("keys/{name}");
        let secret = kv2.read(&path).await.unwrap_or_else(|e| panic!("{path}: {e}"));
        found.push(secret.expose()["is"].as_str().unwrap().to_owned());
        // Deleting requires a strong read if the server doesn't report its index.
        kv2.delete_newest(&path).await.unwrap_or_else(|e| panic!("{path}: {e}"));
        assert_eq!(kv2.read(&path).await.unwrap_err().code(), Code::SecretDeleted, "{path}");
        kv2.undelete(&path, &[1]).await.unwrap_or_else(|e| panic!("{path}: {e}"));
        kv2.destroy_secret(&path).await.unwrap();
    }
    for name in folders {
        let path = format!("folders/{name}x");
        assert_eq!(kv2.list(&format!("folders/{name}")).unwrap().next().await.unwrap().unwrap(), ["x"], "{path}");
        found.push(kv2.read(&path).await.unwrap().expose()["is"].as_str().unwrap().to_owned());
    }
    let mut all: Vec<_> = NAMES.iter().flat_map(|name| [format!("keys/{name}"), format!("folders/{name}/x")]).collect();
    found.sort_unstable();
    all.sort_unstable();
    assert_eq!(found, all);
    assert_eq!(kv2.list("keys/").unwrap().next().await.unwrap(), None);

    // Repeat with the URIs that a search returns.
    let uris = client.search("openbao+kv2://secret/folders/", "").await.unwrap().uris;
    assert_eq!(uris.len(), NAMES.len());
    for uri in uris {
        let is = client.read(uri.as_str()).await.unwrap().expose()["is"].clone();
        assert_eq!(escape(is.as_str().unwrap()), uri.path());
        assert_eq!(client.kv2(uri.mount()).read(uri.path()).await.unwrap().expose()["is"], is);
    }
}

/// Lists all pages of `big/`. Returns the names and whether the list is known to be complete.
async fn listed(client: &Client, limit: Option<usize>) -> Result<(Vec<String>, bool), Error> {
    let mut pages = client.kv2("secret").list("big/")?;
    if let Some(limit) = limit {
        pages = pages.limit(limit);
    }
    let all = pages.all().await?;
    Ok((all, pages.is_complete()))
}

async fn policies(server: AnyServer) {
    const KEYS: usize = 250;
    let root = server.root();
    for i in 0..KEYS {
        root.kv2("secret").write(format!("big/k{i:04}"), json!({})).cas(0).await.unwrap();
    }
    let filter = r#"list_scan_response_keys_filter_path = "{{ .path }}{{ .key }}""#;
    let seen = r#"path "secret/metadata/big/k0003" { capabilities = ["read"] }
        path "secret/metadata/big/k0242" { capabilities = ["read"] }"#;
    let list = |more: &str| format!(r#"path "secret/metadata/*" {{ capabilities = ["list"] {more} }}"#);
    let capped = list("\n pagination_limit = 100 \n");
    let hidden = list(&format!("\n {filter} \n")) + seen;
    let both = list(&format!("\n pagination_limit = 100 \n {filter} \n")) + seen;
    let two = ["k0003", "k0242"].map(str::to_owned).to_vec();

    for limit in [None, Some(60), Some(100), Some(1000)] {
        let (all, is_complete) = listed(&root, limit).await.unwrap();
        assert_eq!((all.len(), is_complete), (KEYS, true));

        let client = server.limited(&capped).await;
        let (all, is_complete) = listed(&client, limit).await.unwrap();
        assert_eq!((all.len(), is_complete), (KEYS, true), "capped, {limit:?}");
        let scan = client.kv2("secret").scan("big/").await.unwrap();
        assert_eq!((scan.keys.len(), scan.is_complete), (KEYS, true), "capped, without the capability scan");

        let client = server.limited(&hidden).await;
        assert_eq!(listed(&client, limit).await.unwrap(), (two.clone(), true), "hidden, {limit:?}");

        let client = server.limited(&both).await;
        let (all, is_complete) = listed(&client, limit).await.unwrap();
        assert!(!is_complete || all == two, "hidden and capped, {limit:?}: {all:?}");
        assert!(!client.search("openbao+kv2://secret/big/", "").await.unwrap().is_complete);
    }
}

async fn mounts(server: AnyServer) {
    let root = server.builder("root").allowed_mounts(["team/kv", "a/b/c/"]).build().unwrap();
    for mount in ["team/kv", "a/b/c"] {
        root.sys().enable_mount(mount, &MountConfig::kv2()).await.unwrap();
        let uri = format!("openbao+kv2://{mount}/app/api");
        root.write(uri.as_str(), json!({ "is": mount })).await.unwrap();
        assert_eq!(root.read(uri.as_str()).await.unwrap().expose()["is"], mount);
        assert_eq!(root.kv2(mount).read("app/api").await.unwrap().expose()["is"], mount);
        let found = root.search(&format!("openbao+kv2://{mount}/"), "API").await.unwrap();
        assert_eq!((found.uris[0].as_str(), found.uris[0].mount().as_ref()), (uri.as_str(), mount));
        root.delete(uri.as_str()).await.unwrap();
        assert_eq!(root.read(uri.as_str()).await.unwrap_err().code(), Code::SecretDeleted);
    }
}

/// Allowing `team` and `squad` must not give access to the mount `team/data`, or to `data` in the namespace `squad`.
async fn overlapping_mounts(server: AnyServer) {
    let root = server.root();
    root.sys().enable_mount("team/data", &MountConfig::kv2()).await.unwrap();
    root.request("POST", "sys/namespaces/squad", None).await.unwrap();
    let kv2 = json!({"type": "kv", "options": {"version": "2"}});
    root.request("POST", "squad/sys/mounts/data", Some(kv2.into())).await.unwrap();
    for mount in ["team/data", "squad/data"] {
        let body = json!({"data": {"is": "another's"}});
        root.request("POST", &format!("{mount}/data/x"), Some(body.into())).await.unwrap();
    }

    let guarded = server.builder("root").allowed_mounts(["team", "squad"]).build().unwrap();
    for mount in ["team", "squad"] {
        // For `data/x`, the URL `team/data/data/x` addresses the secret `x` in the mount `team/data`. The
        // `team/metadata/…` and `team/delete/…` endpoints don't overlap with that mount.
        for path in ["data/x", "x"] {
            let uri = format!("openbao+kv2://{mount}/{path}");
            let uri = uri.as_str();
            let value = json!({"is": "changed"});
            let results = [
                guarded.read(uri).await.map(drop),
                guarded.write(uri, value.clone()).await.map(drop),
                guarded.rotate(uri, value.clone()).await.map(drop),
                guarded.rotate_or_create(uri, value.clone()).await.map(drop),
                guarded.versions(uri).await.map(drop),
                guarded.metadata(uri).await.map(drop),
                guarded.delete(uri).await,
                guarded.destroy(uri, &[1]).await,
                guarded.set_owner(uri, "me").await,
                guarded.copy(uri, &format!("{uri}2"), false).await.map(drop),
                guarded.kv2(mount).destroy_secret(path).await,
                guarded.kv2(mount).write(path, value).cas(1).await.map(drop),
            ];
            for (i, result) in results.into_iter().enumerate() {
                let error = result.expect_err(uri);
                // `x` doesn't map to a valid path in the other mount, so any error will do.
                assert!(path == "x" || error.code() == Code::MountNotFound, "{uri}, {i}: {error}");
            }
        }
        let list = guarded.list(format!("openbao+kv2://{mount}/metadata")).unwrap().next().await;
        assert_eq!(list.unwrap_err().code(), Code::MountNotFound);
        let stored = root.request("GET", &format!("{mount}/data/data/x"), None).await.unwrap();
        assert_eq!(stored.expose()["data"]["data"]["is"], "another's");
        assert_eq!(stored.expose()["data"]["metadata"]["version"], 1);
    }
}

on_each! { AnyServer::real() =>
    every_name: names_with_special_characters_round_trip
    policies: list_is_complete_or_flagged_incomplete
    mounts: uris_resolve_to_multi_segment_mounts
    overlapping_mounts: mount_guard_blocks_other_mounts_and_namespaces
}
