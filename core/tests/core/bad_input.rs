//! Bad input, on virtual time: the error code, and that the message names the cause, says what to do and contains no
//! secret value. See tests/openbao/tests/real/bad_input.rs for real servers.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::kv2::served;
use crate::scenario;

use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::sys::Role;
use baokit_core::{Code, CopyOptions, Error, Kv2Config, MetadataChange, ReadOptions, SecretValue};
use scenario::{CANARY_VALUE, EPOCH, Reply, errors, json, nothing, permission_denied, secret, written};
use serde_json::json as value;

const URI: &str = "openbao+kv2://secret/app";
const KEY: &str = "openbao+kv2://secret/app#token";

fn data() -> SecretValue {
    SecretValue::from(value!({"token": CANARY_VALUE}))
}

/// Asserts that the error has `code`, mentions all `names`, ends with advice and contains no secret value.
#[track_caller]
fn assert_error<T: std::fmt::Debug>(result: Result<T, Error>, code: Code, names: &[&str]) {
    let error = result.unwrap_err();
    let text = error.to_string();
    assert_eq!(error.code(), code, "{text}");
    assert!(names.iter().all(|name| text.contains(name)), "{names:?} in: {text}");
    assert!(text.ends_with(error.advice()), "{text}");
    assert!(!format!("{text} {error:?}").contains("canary"), "{text}");
}

#[test]
fn no_change_ignores_a_key_a_version_or_a_provider() {
    const OTHER: &str = "openbao+kv2://secret/other";
    let (world, client) = served(1, |_| written(1));
    let of_whole_secret = async |uri| {
        vec![
            client.undelete(uri, &[1]).await,
            client.destroy(uri, &[1]).await,
            client.set_owner(uri, "ada").await,
            client.move_to(uri, OTHER, true).await.map(drop),
            client.move_to(OTHER, uri, true).await.map(drop),
            client.copy(OTHER, uri, true).await.map(drop),
            client.copy_with(uri, OTHER, CopyOptions::new().all_versions(true)).await.map(drop),
        ]
    };
    let of_any_version = async |uri| vec![client.delete(uri).await, client.copy(uri, OTHER, true).await.map(drop)];
    let of_any_key = async |uri| {
        vec![
            client.write(uri, data()).await.map(drop),
            client.patch(uri, data()).await.map(drop),
            client.rotate(uri, data()).await.map(drop),
            client.rotate_existing(uri, data()).await.map(drop),
            client.rotate_with(uri, &client.rotation().value(data())).await.map(drop),
        ]
    };
    let version = "openbao+kv2://secret/app?version=1";
    let provider = "hashicorp+kv2://secret/app";
    let cases = [
        (Code::FragmentNotAllowed, world.run(of_whole_secret(KEY))),
        (Code::FragmentNotAllowed, world.run(of_any_version(KEY))),
        (Code::VersionNotAllowed, world.run(of_whole_secret(version))),
        (Code::VersionNotAllowed, world.run(of_any_key(version))),
        (Code::UnsupportedEngine, world.run(of_whole_secret(provider))),
        (Code::UnsupportedEngine, world.run(of_any_version(provider))),
        (Code::UnsupportedEngine, world.run(of_any_key(provider))),
    ];
    for (code, results) in cases {
        results.into_iter().for_each(|result| assert_error(result, code, &[]));
    }
    assert!(world.seen().is_empty());
}

#[test]
fn oversized_value_reports_limits_and_is_not_retried() {
    let (world, client) = served(1, |_| written(1));
    let large = SecretValue::from(value!({"token": CANARY_VALUE.repeat(3 << 20)}));
    let names = ["secret/data/app", "33554432"];
    assert_error(world.run(client.kv2_write("secret", "app", &large, Some(0))), Code::ValueTooLarge, &names);
    assert!(world.seen().is_empty(), "no server accepts more than 32 MiB");

    let responses: [fn() -> Reply; 3] = [
        || errors(500, "1 error occurred:\n\t* put failed due to value being too large; got 2097177, max: 1048576\n\n"),
        || errors(400, "refused JSON input due to high complexity: exceeded maximum number of strings"),
        || errors(413, "http: request body too large"),
    ];
    for response in responses {
        let (world, client) = served(2, move |_| response());
        let names = ["secret/data/app", "1 MiB", "1000"];
        assert_error(world.run(client.kv2_write("secret", "app", &data(), Some(0))), Code::ValueTooLarge, &names);
        assert_eq!(world.writes(), 1);
    }
}

#[test]
fn missing_version_and_missing_secret_have_different_error_codes() {
    let (world, client) = served(1, |_| nothing());
    let pinned = "openbao+kv2://secret/app?version=9";
    assert_error(world.run(client.read(pinned)), Code::VersionNotFound, &[pinned, "no version 9"]);
    let read = client.kv2_read("secret", "app", Some(9), ReadOptions::new());
    assert_error(world.run(read), Code::VersionNotFound, &["secret/app", "no version 9"]);
    assert_error(world.run(client.read(URI)), Code::SecretNotFound, &[URI]);
    // OpenBao would treat version 0 as the latest.
    let none = "openbao+kv2://secret/app?version=0";
    assert_error(world.run(client.read(none)), Code::InvalidVersion, &["version"]);
    let read = client.kv2_read("secret", "app", Some(0), ReadOptions::new());
    assert_error(world.run(read), Code::InvalidVersion, &["version 0"]);
    assert_error(world.run(client.kv2_delete_versions("secret", "app", &[1, 0])), Code::InvalidVersion, &["version 0"]);
    assert_eq!(world.seen().len(), 3);
}

#[test]
fn rotation_writes_nothing_if_permission_is_lost_while_recording() {
    for (is_lost, code) in [(true, Code::Indeterminate), (false, Code::PermissionDenied)] {
        let mut attempts = 0;
        let (world, client) = served(1, move |seen| match (seen.target.as_str(), seen.method) {
            ("/v1/secret/metadata/app", Method::Get) if attempts > 0 => permission_denied(),
            ("/v1/secret/metadata/app", Method::Get) => json(
                200,
                r#"{"data":{"current_version":1,"current_metadata_version":0,"custom_metadata":null,"versions":{"1":{"created_time":"2026-01-01T00:00:00Z","deletion_time":"","destroyed":false}}}}"#,
            ),
            ("/v1/secret/metadata/app", _) => {
                attempts += 1;
                match attempts {
                    1 if is_lost => Reply::Fail(FailureKind::AfterSend),
                    _ => errors(400, "metadata check-and-set parameter does not match the current version"),
                }
            }
            (_, Method::Get) => secret(1),
            _ => written(2),
        });
        let error = world.run(client.rotate_with(KEY, &client.rotation())).unwrap_err();
        assert_eq!((error.code(), world.writes()), (code, 0), "{error}");
    }
}

#[test]
fn number_above_2_53_is_rejected_locally_with_its_json_pointer() {
    let (world, client) = served(1, |seen| match seen.target.contains("/metadata/") {
        true => nothing(),
        false => secret(3),
    });
    // OpenBao rounds the first number, and returns the second with different digits: 1152921504606847000.
    for number in [9_007_199_254_740_993_u64, 1 << 60] {
        let (scalar, whole) = (value!(number), SecretValue::from(value!({"a": [1, {"token": number}]})));
        let location = "'/a/1/token'";
        assert_error(world.run(client.write(URI, whole.clone())), Code::InvalidValue, &[URI, location, "as a string"]);
        assert_error(world.run(client.write(KEY, whole.clone())), Code::InvalidValue, &[KEY, location, "as a string"]);
        assert_error(world.run(client.write(KEY, scalar.clone())), Code::InvalidValue, &[KEY, "''", "as a string"]);
        assert_error(world.run(client.rotate(KEY, scalar)), Code::InvalidValue, &[KEY, "as a string"]);
        for cas in [None, Some(3)] {
            let write = client.kv2_write("secret", "app", &whole, cas);
            assert_error(world.run(write), Code::InvalidValue, &["secret/app", location, "as a string"]);
        }
        let given = client.rotation().value(whole.clone());
        assert_error(world.run(client.rotate_with(URI, &given)), Code::InvalidValue, &[URI, location, "as a string"]);
    }
    assert!(world.seen().is_empty());

    // A value derived from the current secret is validated as soon as it is built.
    let rotation = client.rotation().make(|_, _| value!({"n": u64::MAX}));
    assert_error(world.run(client.rotate_with(URI, &rotation)), Code::InvalidValue, &[URI, "'/n'", "as a string"]);
    assert_eq!(world.writes(), 0);

    // Large numbers that another client stored are accepted and written back unchanged.
    let mut version = 3;
    let (world, client) = served(1, move |seen| match seen.method {
        Method::Get => {
            let data = r#"{"n":1152921504606847000}"#;
            let metadata = format!(r#"{{"created_time":"{EPOCH}","deletion_time":"","version":{version}}}"#);
            json(200, format!(r#"{{"data":{{"data":{data},"metadata":{metadata}}}}}"#))
        }
        _ => {
            version += 1;
            written(version)
        }
    });
    world.run(client.write(KEY, "x")).unwrap();
    assert_eq!(world.seen()[1].body, r#"{"data":{"n":1152921504606847000,"token":"x"},"options":{"cas":3}}"#);
    let read = world.run(client.read(URI)).unwrap();
    world.run(client.write(URI, read.expose().clone())).unwrap();
}

#[test]
fn invalid_paths_and_version_lists_are_rejected_locally() {
    let (world, client) = served(1, |_| nothing());
    let folder = "openbao+kv2://secret/app/";
    assert_error(world.run(client.read(folder)), Code::TrailingSlash, &[]);
    assert_error(world.run(client.write(folder, data())), Code::TrailingSlash, &[]);
    assert_error(world.run(client.delete(folder)), Code::TrailingSlash, &[]);
    let read = client.kv2_read("secret", "app/", None, ReadOptions::new());
    assert_error(world.run(read), Code::TrailingSlash, &[]);
    assert_error(world.run(client.kv2_write("secret", "app/", &data(), None)), Code::TrailingSlash, &[]);
    assert_error(world.run(client.kv2_patch("secret", "app/", &data(), None)), Code::TrailingSlash, &[]);
    assert_error(world.run(client.kv2_delete_newest("secret", "app/")), Code::TrailingSlash, &[]);
    assert_error(world.run(client.kv2_destroy_secret("secret", "app/")), Code::TrailingSlash, &[]);
    assert_error(world.run(client.kv2_versions("secret", "app/")), Code::TrailingSlash, &[]);
    assert_error(client.kv2_list("secret", "a//b"), Code::IllegalSegment, &[]);

    for none in [&[][..], &[0], &[1, 0]] {
        assert_error(world.run(client.kv2_undelete("secret", "app", none)), Code::InvalidVersion, &["version"]);
        assert_error(world.run(client.kv2_destroy("secret", "app", none)), Code::InvalidVersion, &["version"]);
        assert_error(world.run(client.undelete(URI, none)), Code::InvalidVersion, &["version"]);
        assert_error(world.run(client.destroy(URI, none)), Code::InvalidVersion, &["version"]);
    }
    assert!(world.seen().is_empty());
}

#[test]
fn subsecond_ttl_is_rounded_up_and_zero_wrap_ttl_is_rejected() {
    let (world, client) = served(1, |seen| {
        assert!(seen.body.contains("\"secret_id_ttl\":1,"), "{}", seen.body);
        json(204, "")
    });
    let roles = client.sys().app_role("approle").unwrap();
    let role = Role::new(["default"]).secret_id_ttl(Duration::from_millis(500));
    world.run(roles.put_role("app", &role)).unwrap();
    // With a TTL of zero, the response would not be wrapped.
    assert_error(
        world.run(roles.wrapped_secret_id("app", Duration::ZERO)),
        Code::RequestRejected,
        &["ttl", "one second"],
    );
    assert_eq!(world.seen().len(), 1);
}

#[test]
fn oversized_metadata_is_rejected_locally_with_position_and_limit() {
    let (world, client) = served(1, |seen| if seen.method == Method::Get { nothing() } else { json(204, "") });
    let new = MetadataChange::new;
    let many = |keys: usize| (0..keys).fold(new(), |change, i| change.custom(format!("key{i}"), "canary"));
    let key = |bytes: usize| new().custom("canary".repeat(30).split_at(bytes).0, "x");
    let value = |bytes: usize| new().custom("key", "canary".repeat(100).split_at(bytes).0);
    for (change, names) in [
        (many(65), &["more than 64 keys"][..]),
        (key(129), &["key 1 of custom_metadata has 129 bytes", "1 to 128"]),
        (key(0), &["key 1 of custom_metadata has 0 bytes"]),
        (value(513), &["value 1 of custom_metadata has 513 bytes", "1 to 512"]),
        (value(0), &["value 1 of custom_metadata has 0 bytes"]),
        (new().delete_version_after(Duration::MAX), &["292 years"]),
        // Rounded up to whole seconds, this exceeds OpenBao's maximum duration.
        (new().delete_version_after(Duration::from_nanos(i64::MAX as u64)), &["292 years"]),
    ] {
        let names: Vec<_> = names.iter().copied().chain(["secret/metadata/app"]).collect();
        let written = client.kv2_write_metadata("secret", "app", &change, None);
        assert_error(world.run(written), Code::RequestRejected, &names);
        assert_error(
            world.run(client.kv2_patch_metadata("secret", "app", &change, None)),
            Code::RequestRejected,
            &names,
        );
    }
    let removed = new().remove_custom("canary");
    let written = client.kv2_write_metadata("secret", "app", &removed, None);
    assert_error(world.run(written), Code::RequestRejected, &["only a patch"]);
    let owner = "canary".repeat(100);
    assert_error(world.run(client.set_owner(URI, &owner)), Code::RequestRejected, &["secret/metadata/app", "1 to 512"]);
    assert!(world.seen().is_empty());
    // Metadata exactly at the limits is sent.
    for change in [many(64), key(128), value(512)] {
        world.run(client.kv2_write_metadata("secret", "app", &change, None)).unwrap();
    }
}

#[test]
fn out_of_range_durations_are_rejected_locally() {
    let (world, client) = served(1, |_| json(204, ""));
    let roles = client.sys().app_role("approle").unwrap();
    let role = || Role::new(["app"]);
    for (role, name) in [
        (role().token_ttl(Duration::MAX), "token_ttl"),
        (role().token_max_ttl(Duration::MAX), "token_max_ttl"),
        (role().secret_id_ttl(Duration::MAX), "secret_id_ttl"),
    ] {
        assert_error(
            world.run(roles.put_role("app", &role)),
            Code::RequestRejected,
            &["auth/approle/role/app", name, "292 years"],
        );
    }
    for seconds in [i64::MAX, i64::MIN, 9_223_372_037] {
        let mut config = Kv2Config::default();
        config.delete_version_after = seconds;
        let written = client.kv2_write_config("secret", &config);
        assert_error(world.run(written), Code::RequestRejected, &["secret/config", "292 years"]);
    }
    assert!(world.seen().is_empty());
    world.run(roles.put_role("app", &role().token_ttl(Duration::from_secs(9_223_372_036)))).unwrap();
}

#[test]
fn patch_rejects_non_object_and_names_missing_permission() {
    let (world, client) = served(1, |seen| if seen.method == Method::Get { secret(3) } else { permission_denied() });
    let scalar = SecretValue::from(CANARY_VALUE);
    let names = ["secret/app", "an object"];
    assert_error(world.run(client.kv2_patch("secret", "app", &scalar, None)), Code::InvalidValue, &names);
    assert!(world.seen().is_empty());
    // The token has neither `patch` nor `update`, so the fallback write fails too.
    let names = ["secret/data/app", "don't allow create or update"];
    assert_error(world.run(client.kv2_patch("secret", "app", &data(), None)), Code::PermissionDenied, &names);
    let methods: Vec<_> = world.seen().iter().map(|seen| seen.method).collect();
    assert_eq!(methods, [Method::Get, Method::Patch, Method::Post]);
}

#[test]
fn uri_of_other_provider_is_rejected_without_echoing_it() {
    let (world, client) = served(1, |_| panic!("no request is expected"));
    for uri in
        ["hashicorp+kv2://user:CAN/ARY@secret/app", "hashicorp+kv2://CANARY@secret/app", "yaml://user:CANARY@a/b"]
    {
        for error in [world.run(client.read(uri)).unwrap_err(), world.run(client.write(uri, "x")).unwrap_err()] {
            let text = format!("{error} {error:?}");
            assert!(
                matches!(error.code(), Code::UnsupportedEngine | Code::InvalidUri) && !text.contains("ARY"),
                "{text}"
            );
        }
    }
}

#[test]
fn value_too_large_to_read_back_is_not_sent() {
    // OpenBao escapes `<` as six bytes.
    let escaped = |megabytes: usize| SecretValue::from(value!({"more": "<".repeat(megabytes << 20)}));
    let held = "<".repeat(3 << 20);
    let (world, client) = served(1, move |seen| match seen.method {
        Method::Get => scenario::holding(1, &held, EPOCH),
        _ => written(2),
    });
    let names = ["secret/data/app", "read back"];
    assert_error(world.run(client.kv2_write("secret", "app", &escaped(6), None)), Code::ValueTooLarge, &names);
    assert_error(world.run(client.patch(URI, escaped(3))), Code::ValueTooLarge, &names);
    let body = value!({"data": escaped(6).expose()}).into();
    assert_error(world.run(client.request("POST", "secret/data/app", Some(&body))), Code::ValueTooLarge, &names);
    assert_error(world.run(client.request("POST", "cubbyhole/app", Some(&body))), Code::ValueTooLarge, &["read back"]);
    assert_error(world.run(client.sys().wrap(escaped(6), Duration::from_secs(1))), Code::ValueTooLarge, &["read back"]);
    assert!(world.seen().iter().all(|seen| seen.method == Method::Get));
    world.run(client.kv2_write("secret", "app", &escaped(5), None)).unwrap();
}
