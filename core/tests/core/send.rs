//! Raw requests: what `send` transmits and returns, and how `request` decodes the response.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::time::Duration;

use baokit_core::config::SettingsBuilder;
use baokit_core::http::{ApiRequest, FailureKind, Method};
use baokit_core::{Client, Code};
use scenario::{
    CANARY_TOKEN, CANARY_VALUE, Reply, SECOND, SNAPSHOT, World, errors, gone, json, nothing, permission_denied, raw,
};
use serde_json::json as value;

const PEM: &str = "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----";

fn client_with_reply(reply: fn() -> Reply) -> (World, Client<World>) {
    let world = World::new(move |_| reply());
    let client = world.client(World::settings(1).timeout(5 * SECOND));
    (world, client)
}

#[test]
fn send_transmits_method_path_query_headers_and_body() {
    let (world, client) = client_with_reply(|| json(200, "{}"));
    let request = ApiRequest::new("put", "/v1/transit/keys/ä")
        .query("after", "a/b&c")
        .query("limit", "2")
        .header("X-Request-Id", "canary")
        .json(&value!({"type": "aes256"}).into())
        .token("hvs.other")
        .namespace("team");
    world.run(client.send(&request)).unwrap();
    let seen = &world.seen()[0];
    assert_eq!((seen.method, seen.target.as_str()), (Method::Put, "/v1/transit/keys/%C3%A4?after=a%2Fb%26c&limit=2"));
    assert_eq!((seen.token.as_deref(), seen.header("x-vault-namespace")), (Some("hvs.other"), Some("team")));
    assert_eq!((seen.header("x-request-id"), seen.body.as_str()), (Some("canary"), r#"{"type":"aes256"}"#));
    assert!(!format!("{request:?}").contains("canary"));
}

#[test]
fn list_scan_and_head_are_supported_and_lists_allow_trailing_slash() {
    let (world, client) = client_with_reply(|| json(200, "{}"));
    let send = |method: &str, path: &str| world.run(client.send(&ApiRequest::new(method, path).query("limit", "9")));
    send("LIST", "secret/metadata/app/").unwrap();
    send("scan", "secret/metadata").unwrap();
    send("HEAD", "pki/acme/new-nonce").unwrap();
    assert_eq!(send("GET", "secret/app/").unwrap_err().code(), Code::TrailingSlash);
    assert_eq!(send("TRACE", "secret/app").unwrap_err().code(), Code::NotSupported);
    let seen: Vec<_> = world.seen().into_iter().map(|seen| (seen.method, seen.target)).collect();
    let wanted = [
        (Method::Get, "/v1/secret/metadata/app?list=true&limit=9"),
        (Method::Get, "/v1/secret/metadata?scan=true&limit=9"),
        (Method::Head, "/v1/pki/acme/new-nonce?limit=9"),
    ];
    assert_eq!(seen, wanted.map(|(method, target)| (method, target.to_owned())));
}

#[test]
fn custom_headers_override_defaults_but_framing_headers_are_rejected() {
    let world = World::new(|_| json(200, "{}"));
    let client = world.client(World::settings(1).namespace("client"));
    let send = |request: ApiRequest| world.run(client.send(&request));
    let body = || ApiRequest::new("POST", "pki/ocsp").body(b"ocsp".to_vec().into());
    send(body().header("Content-Type", "application/ocsp-request").header("X-Vault-Token", "hvs.mine")).unwrap();
    send(body().without_token().namespace("")).unwrap();
    let seen = world.seen();
    let types = |header: &&(&str, String)| header.0 == "content-type";
    assert_eq!(seen[0].headers.iter().filter(types).count(), 1);
    assert_eq!(seen[0].header("content-type"), Some("application/ocsp-request"));
    assert_eq!((seen[0].token.as_deref(), seen[0].header("x-vault-namespace")), (Some("hvs.mine"), Some("client")));
    assert_eq!((seen[1].token.as_deref(), seen[1].header("x-vault-namespace")), (None, None));
    for (name, text) in [("Host", "x"), ("Content-Length", "0"), ("a b", "x"), ("x-y", "a\r\nb: c"), ("", "x")] {
        let error = send(body().header(name, text)).unwrap_err();
        assert_eq!(error.code(), Code::InvalidValue, "{name}: {error}");
    }
    assert_eq!(world.seen().len(), 2);
}

#[test]
fn wrapped_response_is_returned_unchanged() {
    let (world, client) = client_with_reply(|| json(200, scenario::wrap_info("hvs.wrap")));
    let request = ApiRequest::new("GET", "secret/data/app").header("X-Vault-Wrap-TTL", "5m");
    let response = world.run(client.send(&request)).unwrap();
    assert_eq!(response.value().unwrap().expose()["wrap_info"]["token"], "hvs.wrap");
    assert_eq!(world.seen()[0].header("x-vault-wrap-ttl"), Some("5m"));
}

#[test]
fn non_json_body_is_returned_but_html_is_rejected() {
    let (world, client) = client_with_reply(|| raw(200, "application/pem-certificate-chain", PEM.into()));
    assert_eq!(world.run(client.request("GET", "pki/ca/pem", None)).unwrap().expose(), PEM);
    assert_eq!(world.run(client.send(&ApiRequest::new("GET", "pki/ca/pem"))).unwrap().body(), PEM.as_bytes());

    let (world, client) = client_with_reply(|| raw(200, "application/pkix-crl", vec![0x30, 0x82, 0xff]));
    assert_eq!(world.run(client.send(&ApiRequest::new("GET", "pki/crl"))).unwrap().body(), [0x30, 0x82, 0xff]);
    assert_eq!(world.run(client.request("GET", "pki/crl", None)).unwrap_err().code(), Code::WrongType);

    let (world, client) = client_with_reply(|| raw(200, "text/plain; version=0.0.4", b"vault_core_active 1".into()));
    let metrics = ApiRequest::new("GET", "sys/metrics").query("format", "prometheus");
    assert_eq!(world.run(client.send(&metrics)).unwrap().body(), b"vault_core_active 1");

    for page in [|| raw(200, "text/html; charset=utf-8", b"<html>".into()), || json(200, "")] {
        let (world, client) = client_with_reply(page);
        let request = ApiRequest::new("GET", "sys/mounts");
        assert_eq!(world.run(client.send(&request)).unwrap_err().code(), Code::MalformedAnswer);
        assert_eq!(world.run(client.request("GET", "sys/mounts", None)).unwrap_err().code(), Code::MalformedAnswer);
        assert_eq!(world.run(client.send(&request.as_received())).unwrap().status(), 200);
    }
}

#[test]
fn as_received_returns_any_status_after_usual_retries() {
    type Refusal = fn() -> Reply;
    let refusals: [(Refusal, u16, usize); 5] = [
        (nothing, 404, 1),
        (permission_denied, 403, 1),
        (|| errors(400, CANARY_VALUE), 400, 1),
        // Retried until the deadline, like any other request.
        (|| errors(503, "Vault is sealed"), 503, 3),
        (|| errors(472, "a standby for disasters"), 472, 3),
    ];
    for (reply, status, attempts) in refusals {
        let (world, client) = client_with_reply(reply);
        let request = ApiRequest::new("GET", "secret/data/app");
        assert_eq!(world.run(client.send(&request.clone().as_received())).unwrap().status(), status);
        assert!(world.seen().len() >= attempts && world.elapsed() <= 5 * SECOND);
        world.run(client.send(&request)).unwrap_err();
    }
    // A deleted version is not an error.
    let (world, client) = client_with_reply(|| gone(3));
    assert_eq!(world.run(client.send(&ApiRequest::new("GET", "secret/data/app"))).unwrap().status(), 404);
    // Without a response, even `as_received` fails.
    let (world, client) = client_with_reply(|| Reply::Never);
    let request = ApiRequest::new("POST", "secret/data/app").as_received();
    assert_eq!(world.run(client.send(&request)).unwrap_err().code(), Code::Indeterminate);
    assert_eq!(world.seen().len(), 1);
}

#[test]
fn slow_credential_and_certificate_requests_are_sent_once() {
    for (method, path) in [("GET", "database/creds/app"), ("POST", "team/pki/issue/web")] {
        let world = World::slow(|_| (8 * SECOND, json(200, "{}")));
        let client = world.client(World::settings(3).timeout(20 * SECOND));
        world.run(client.request(method, path, None)).unwrap();
        assert_eq!(world.seen().len(), 1, "{path}");
    }
}

#[test]
fn as_received_does_not_return_earlier_error_if_retry_times_out() {
    let mut attempts = 0;
    let world = World::new(move |_| {
        attempts += 1;
        if attempts == 1 { errors(503, "Vault is sealed") } else { Reply::Never }
    });
    let client = world.client(World::settings(1).timeout(2 * SECOND));
    let request = ApiRequest::new("POST", "secret/data/app").as_received();
    assert_eq!(world.run(client.send(&request)).unwrap_err().code(), Code::Indeterminate);
}

#[test]
fn as_received_does_not_return_failed_login_response() {
    let world = World::new(|_| errors(400, "invalid role or secret ID"));
    let client = world.client(World::app_role(1));
    let error = world.run(client.send(&ApiRequest::new("POST", "sys/mounts/x").as_received())).unwrap_err();
    assert_eq!((error.code(), error.subject()), (Code::AuthenticationFailed, Some("auth/approle/login")));
    // An explicit login request does return that response.
    let login = ApiRequest::new("POST", "auth/approle/login").without_token().as_received();
    assert_eq!(world.run(client.send(&login)).unwrap().status(), 400);
}

#[test]
fn health_request_to_sealed_node_returns_without_retry_or_login() {
    let sealed = || json(503, r#"{"initialized":true,"sealed":true,"standby":true,"version":"2.7.2"}"#);
    let (world, client) = client_with_reply(sealed);
    assert_eq!(world.run(client.request("GET", "sys/health", None)).unwrap().expose()["sealed"], true);
    assert_eq!(world.run(client.send(&ApiRequest::new("HEAD", "sys/health").as_received())).unwrap().status(), 503);
    assert_eq!(world.run(client.send(&ApiRequest::new("HEAD", "sys/health"))).unwrap().status(), 503);
    assert!(world.seen().len() == 3 && world.elapsed() < SECOND);
    assert!(world.seen().iter().all(|seen| seen.header("x-vault-index").is_none()));
    // No login is attempted, since a sealed node would reject it.
    let world = World::new(move |_| sealed());
    let client = world.client(World::app_role(1));
    assert_eq!(world.run(client.request("GET", "sys/health", None)).unwrap().expose()["sealed"], true);
    assert_eq!((world.targets(), world.elapsed() < SECOND), (vec!["/v1/sys/health".to_owned()], true));
}

#[test]
fn server_messages_are_available_only_through_accessor() {
    let (world, client) = client_with_reply(|| errors(400, "'token_ttl' cannot be greater than canary"));
    let error = world.run(client.request("POST", "auth/approle/role/app", None)).unwrap_err();
    assert_eq!(error.server_messages().expose(), &value!(["'token_ttl' cannot be greater than canary"]));
    assert!(!format!("{error} {error:?} {:?}", error.server_messages()).contains("canary"));
    // Server messages are also available for a typed operation that has exhausted its retries.
    let (world, client) = client_with_reply(|| errors(500, "canary"));
    let read = world.run(client.read("openbao+kv2://secret/app")).unwrap_err();
    assert_eq!(read.server_messages().expose(), &value!(["canary"]));
    assert!(!format!("{read} {read:?}").contains("canary"));
    // No response was received.
    let (world, client) = client_with_reply(|| Reply::Never);
    let error = world.run(client.request("GET", "sys/mounts", None)).unwrap_err();
    assert_eq!(error.server_messages().expose(), &value!([]));
    assert!(!error.to_string().contains(CANARY_TOKEN));
}

fn snapshot(bytes: &[u8]) -> Reply {
    raw(200, "application/gzip", bytes.to_vec())
}

#[test]
fn truncated_snapshot_is_rejected() {
    let (world, client) = client_with_reply(|| snapshot(&SNAPSHOT[..SNAPSHOT.len() / 2]));
    let request = ApiRequest::new("GET", "sys/storage/raft/snapshot").as_received();
    assert_eq!(world.run(client.send(&request)).unwrap_err().code(), Code::MalformedAnswer);
}

/// Returns a three-node cluster whose leader is node 3, and a client that has failed over from node 1 to node 2.
fn after_failover(settings: fn(usize) -> SettingsBuilder) -> (World, Client<World>) {
    let world = World::slow(|seen| match (seen.target.as_str(), seen.node_index()) {
        ("/v1/sys/mounts", 1) => (Duration::ZERO, errors(503, "Vault is sealed")),
        ("/v1/sys/leader", node) => {
            let leader = value!({"ha_enabled": true, "is_self": node == 3, "leader_address": ""});
            (Duration::ZERO, json(200, leader.to_string()))
        }
        // Respond more slowly than the usual attempt timeout allows.
        ("/v1/sys/init", _) if seen.method == Method::Put => (8 * SECOND, json(200, "{}")),
        ("/v1/sys/storage/raft/snapshot", _) => (8 * SECOND, snapshot(SNAPSHOT)),
        _ => (Duration::ZERO, json(200, "{}")),
    });
    let client = world.client(settings(3).timeout(20 * SECOND));
    world.run(client.send(&ApiRequest::new("GET", "sys/mounts").without_token())).unwrap();
    assert_eq!(world.node_indexes(), [1, 2]);
    world.forget();
    (world, client)
}

#[test]
fn node_specific_requests_go_to_first_node() {
    let reads = ["health", "init", "leader", "seal-status", "host-info", "pprof/heap"].map(|path| ("GET", path));
    let writes = ["init", "unseal", "seal", "storage/raft/join", "loggers/core"].map(|path| ("PUT", path));
    for (method, path) in reads.into_iter().chain(writes) {
        let (world, client) = after_failover(World::settings);
        let path = format!("sys/{path}");
        world.run(client.request(method, &path, None)).unwrap();
        world.run(client.send(&ApiRequest::new(method, format!("/v1/{path}")))).unwrap();
        // Other requests stay on the working node, even if their path shares a prefix with a node-specific one.
        world.run(client.request("GET", "sys/sealwrap/rewrap", None)).unwrap();
        assert_eq!(world.node_indexes(), [1, 1, 2], "{method} {path}");
    }
}

#[test]
fn node_specific_requests_do_not_fail_over() {
    for (method, path) in [("GET", "sys/seal-status"), ("PUT", "sys/unseal")] {
        let world =
            World::new(|seen| if seen.node_index() == 1 { Reply::Fail(FailureKind::Connect) } else { json(200, "{}") });
        let client = world.client(World::settings(3).timeout(2 * SECOND));
        assert_eq!(world.run(client.request(method, path, None)).unwrap_err().code(), Code::ServerUnreachable);
        assert!(world.node_indexes().iter().all(|node| *node == 1), "{path}");
    }
}

#[test]
fn health_init_unseal_and_join_are_sent_without_login() {
    for (method, path) in [("GET", "health"), ("PUT", "init"), ("PUT", "unseal"), ("POST", "storage/raft/join")] {
        let (world, client) = after_failover(World::app_role);
        world.run(client.send(&ApiRequest::new(method, format!("sys/{path}")))).unwrap();
        assert_eq!(world.targets(), [format!("/v1/sys/{path}")]);
    }
}

#[test]
fn snapshots_and_restores_go_to_leader() {
    for (method, path) in [("GET", "snapshot"), ("POST", "snapshot"), ("POST", "snapshot-force")] {
        let (world, client) = after_failover(World::settings);
        world.run(client.send(&ApiRequest::new(method, format!("sys/storage/raft/{path}")))).unwrap();
        let sent = world.seen().into_iter().filter(|seen| seen.target.ends_with(path));
        assert_eq!(sent.map(|seen| seen.node_index()).collect::<Vec<_>>(), [3], "{method} {path}");
    }
}

#[test]
fn without_leader_snapshot_succeeds_but_restore_fails() {
    let world = World::new(|seen| match seen.target.as_str() {
        "/v1/sys/leader" => json(200, r#"{"ha_enabled":true,"is_self":false,"leader_address":""}"#),
        _ => snapshot(SNAPSHOT),
    });
    let client = world.client(World::settings(3));
    let send = |method| world.run(client.send(&ApiRequest::new(method, "sys/storage/raft/snapshot").as_received()));
    assert_eq!(send("POST").unwrap_err().code(), Code::NoLeader);
    assert!(world.targets().iter().all(|target| target == "/v1/sys/leader"));
    assert_eq!(send("GET").unwrap().status(), 200);
}

#[test]
fn raw_path_may_start_with_one_slash() {
    let (world, client) = World::new(|_| crate::scenario::secret(1)).and_client(1);
    for path in ["kv/app", "/kv/app", "/v1/kv/app"] {
        world.run(client.request("GET", path, None)).unwrap();
    }
    for path in ["/", "//kv/app", "/v1//kv/app"] {
        assert_eq!(world.run(client.request("GET", path, None)).unwrap_err().code(), Code::IllegalSegment);
    }
    assert_eq!(world.targets(), ["/v1/kv/app"; 3]);
}
