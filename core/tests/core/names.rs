//! Names round-trip: any name that baokit returns addresses the same secret. Runs against the dev server's model.

#![allow(clippy::unwrap_used)]

use baokit_core::sys::MountConfig;
use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::uri::{Provider, SecretUri, escape, join};
use baokit_core::{Client, Code, Error, ReadOptions, SecretValue};
use baokit_core_testing::{World, run, server};
use proptest::prelude::*;
use serde_json::json;

async fn write(client: &Client<World>, mount: &str, path: &str) -> Result<(), Error> {
    // Store the unescaped name as the value, to identify the secret when it is read.
    client.kv2_write(mount, &escape(path), &json!({"name": path}).into(), None).await.map(drop)
}

async fn read(client: &Client<World>, mount: &str, path: &str) -> Result<String, Error> {
    let secret = client.kv2_read(mount, path, None, ReadOptions::new()).await?;
    Ok(secret.expose()["name"].as_str().unwrap().to_owned())
}

#[test]
fn mount_may_have_multiple_segments() {
    run(async {
        let client = server();
        client.sys().enable_mount("team/kv", &MountConfig::kv2()).await?;
        for mount in ["team/kv", "team/kv/"] {
            write(&client, mount, "app/api").await?;
            assert_eq!(client.kv2_list(mount, "")?.next(&client).await?.unwrap(), ["app/"]);
            assert_eq!(client.kv2_scan(mount, "app/").await?.keys, ["api"]);
            assert_eq!(read(&client, mount, "app/api").await?, "app/api");
        }
        // Mount names returned by OpenBao are accepted as they are.
        for mount in client.sys().mounts().await?.into_iter().filter(|(_, mount)| mount.is_kv2()) {
            client.kv2_config(&mount.0).await?;
        }
        Ok(())
    });
}

#[test]
fn ambiguous_list_path_fails_if_mount_is_missing() {
    run(async {
        let client = server();
        client.sys().enable_mount("team/metadata", &MountConfig::kv2()).await?;
        client.sys().enable_mount("squad", &MountConfig::kv2()).await?;
        write(&client, "team/metadata", "a").await?;
        // `team/metadata/metadata` is the root of the mount `team/metadata` as well.
        for folder in ["metadata", "metadata/metadata/"] {
            let error = client.kv2_list("team", folder)?.next(&client).await.unwrap_err();
            assert_eq!(error.code(), Code::MountNotFound, "{error}");
            assert_eq!(client.kv2_scan("team", folder).await.unwrap_err().code(), Code::MountNotFound);
            assert_eq!(client.kv2_list("squad", folder)?.next(&client).await?, None);
        }
        Ok(())
    });
}

/// Names with any character that OpenBao accepts, weighted towards those with a special meaning.
fn name() -> impl Strategy<Value = String> {
    let printed = any::<char>().prop_filter("refused", |c| SecretPath::parse(&format!("a{c}a")).is_ok() && *c != '/');
    let special = proptest::sample::select("%*\\?#. +&=;:@\"'()<>|^`{}[]~4aF…／％".chars().collect::<Vec<_>>());
    let name = proptest::collection::vec(prop_oneof![3 => special, 1 => printed], 1..7).prop_map(String::from_iter);
    name.prop_filter("dot segments", |name| !name.split('\\').any(|name| name == "." || name == ".."))
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        cases: ProptestConfig::default().cases / 8,
        ..ProptestConfig::default()
    })]

    #[test]
    fn joined_uri_addresses_listed_name_and_literal_key(path in name(), key in name()) {
        run(async {
            let client = server();
            client.kv2_write("secret", &escape(&path), &json!({key.as_str(): "found"}).into(), None).await?;
            let folder = "openbao+kv2://secret/";
            let names = client.list(folder)?.next(&client).await?.unwrap();
            let uri = join(folder, &names[0], Some(&key))?;
            assert_eq!(SecretUri::parse(&uri)?.as_str(), uri);
            assert_eq!(client.read(&uri).await?.expose_str()?, "found");
            Ok(())
        });
    }

    #[test]
    fn returned_names_round_trip(
        paths in proptest::collection::btree_set(proptest::collection::vec(name(), 1..3), 1..6),
    ) {
        let paths: Vec<_> = paths.iter().map(|names| names.join("/")).collect();
        run(async {
            let client = server();
            for path in &paths {
                write(&client, "secret", path).await?;
            }
            // List the folders recursively, and read each secret by the name that the list returned.
            let mut found = Vec::new();
            let mut folders = vec![String::new()];
            while let Some(folder) = folders.pop() {
                let mut pages = client.kv2_list("secret", &folder)?.limit(2);
                while let Some(names) = pages.next(&client).await? {
                    for name in names {
                        let path = format!("{folder}{name}");
                        if name.ends_with('/') { folders.push(path) } else { found.push(read(&client, "secret", &path).await?) }
                    }
                }
                assert!(pages.is_complete());
            }
            found.sort_unstable();
            let mut all = paths.clone();
            all.sort_unstable();
            assert_eq!(found, all);

            // A listed name works as a page cursor.
            let names = client.kv2_list("secret", "")?.next(&client).await?.unwrap();
            let rest = client.kv2_list("secret", "")?.after(&*names[0]).next(&client).await?.unwrap_or_default();
            assert_eq!(rest, names[1..]);

            // Names returned by scans and searches round-trip too, as do URIs built from them.
            let scan = client.kv2_scan("secret", "").await?;
            assert_eq!(scan.keys.len(), all.len());
            for (key, plain) in scan.keys.iter().zip(&all) {
                assert_eq!(&read(&client, "secret", key).await?, plain);
                let uri = SecretUri::new(Provider::OpenBao, &Mount::parse("secret")?, &SecretPath::parse(key)?)?;
                assert_eq!(&read(&client, &uri.mount(), &uri.path()).await?, plain);
                assert_eq!(client.read(uri.as_str()).await?.expose()["name"], *plain);
            }
            let uris = client.search("openbao+kv2://secret/", "").await?.uris;
            assert_eq!(uris.len(), all.len());
            for uri in uris {
                let value = SecretValue::from(json!({"name": read(&client, &uri.mount(), &uri.path()).await?}));
                assert_eq!(client.read(uri.as_str()).await?.expose(), value.expose());
            }
            Ok(())
        });
    }
}
