//! `GET` requests that create a credential are sent once. Other reads are retried.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use baokit_core::Code;
use baokit_core::http::{ApiRequest, FailureKind};

use crate::scenario::{Reply, SECOND, World, at_index, errors, json, redirect, written};

const CREDS: &str = "database/creds/app";

fn user() -> Reply {
    json(200, r#"{"lease_id":"database/creds/app/x","data":{"username":"v-app"}}"#)
}

/// Returns the error code and the number of requests sent, if every response is lost.
fn with_lost_responses(method: &str, path: &str) -> (Code, usize) {
    let (world, client) = World::new(|_| Reply::Fail(FailureKind::AfterSend)).and_client(3);
    let error = world.run(client.request(method, path, None)).unwrap_err();
    (error.code(), world.seen().len())
}

#[test]
fn credential_request_is_not_retried_after_lost_response() {
    for path in [
        CREDS,
        "/v1/team/postgres/creds/app",
        "database/%63reds/app",
        "database/creds/data",
        "data/creds/app",
        "ldap/creds/org/app",
        "aws/sts/deploy",
        "gcp/key/app",
        "gcp/token/app",
        "cloud/roleset/app/key",
        "cloud/roleset/app/token",
        "cloud/static-account/app/key",
        "cloud/static-account/app/token",
        "cloud/impersonated-account/app/token",
        "identity/oidc/token/app",
    ] {
        assert_eq!(with_lost_responses("GET", path), (Code::Indeterminate, 1), "{path}");
    }
}

#[test]
fn reads_that_resemble_credential_paths_are_retried() {
    for (method, path) in [
        ("GET", "secret/data/creds/app"),
        ("GET", "secret/metadata/team/creds/app"),
        ("GET", "team/creds/data/app"),
        ("GET", "creds/app"),
        ("GET", "database/static-creds/app"),
        ("GET", "pki/key/default"),
        ("GET", "sys/mounts/team/creds/tune"),
        ("GET", "auth/aws/config/sts/1234"),
        ("LIST", "kv1/creds/team"),
    ] {
        let (code, sent) = with_lost_responses(method, path);
        assert!(code == Code::ConnectionLost && sent > 3, "{path}: {code}, {sent} requests");
    }
    let (world, client) = World::new(|_| Reply::Fail(FailureKind::AfterSend)).and_client(3);
    let error = world.run(client.read("openbao+kv2://secret/creds/app")).unwrap_err();
    assert!(error.code() == Code::ConnectionLost && world.seen().len() > 3, "{error}");
}

#[test]
fn ambiguous_credential_request_failures_are_indeterminate() {
    let failures: [fn() -> Reply; 4] = [
        || Reply::Never,
        || errors(500, "internal error"),
        || errors(504, "gateway timeout"),
        || redirect("http://127.0.0.1:2/v1/database/creds/app"),
    ];
    for failure in failures {
        let (world, client) = World::new(move |_| failure()).and_client(3);
        let error = world.run(client.send(&ApiRequest::new("GET", CREDS))).unwrap_err();
        let sent = world.targets().iter().filter(|target| target.ends_with(CREDS)).count();
        assert_eq!((error.code(), sent), (Code::Indeterminate, 1), "{error}");
    }
}

#[test]
fn credential_request_fails_over_if_it_was_not_executed() {
    let world = World::new(|seen| match seen.node_index() {
        1 => Reply::Fail(FailureKind::Connect),
        2 => errors(503, "Vault is sealed"),
        _ => user(),
    });
    let (world, client) = world.and_client(3);
    assert_eq!(world.run(client.request("GET", CREDS, None)).unwrap().expose()["data"]["username"], "v-app");
    assert_eq!(world.node_indexes(), [1, 2, 3]);
}

#[test]
fn credential_with_old_index_is_not_requested_again() {
    let world = World::new(|seen| match seen.target.ends_with(CREDS) {
        true => at_index(user(), "cluster", 5),
        false => at_index(written(1), "cluster", 9),
    });
    let client = world.client(World::settings(3).timeout(5 * SECOND));
    world.run(client.request("POST", "secret/data/app", None)).unwrap();
    world.forget();
    world.run(client.request("GET", CREDS, None)).unwrap();
    assert_eq!(world.seen().len(), 1);
}
