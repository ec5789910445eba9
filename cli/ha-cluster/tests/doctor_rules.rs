//! Checks that doctor reads lifetimes, booleans and policy paths the way a real server applies them.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "tests fail by panicking")]

use std::collections::BTreeSet;

use baokit::Client;
use baokit::doctor::{Facts, Report};
use baokit_openbao::{Server, Version};
use serde_json::{Value, json};

/// Starts a single Raft node with extra settings, and returns it with a root client.
fn start(settings: &Value) -> (Server, Client) {
    let server = Server::start_uninitialized_with(Version::V2_7_2, settings.as_object().unwrap()).unwrap();
    let keys = server.initialize().unwrap();
    server.unseal(&keys).unwrap();
    let client = connect(&server, &keys.root_token);
    (server, client)
}

fn connect(server: &Server, token: &str) -> Client {
    Client::builder().urls([server.url()]).token(token).build().unwrap()
}

async fn post(client: &Client, path: &str, body: Value) -> Value {
    let response = client.request("POST", path, Some(body.into())).await;
    response.unwrap_or_else(|error| panic!("{path}: {error}")).expose().clone()
}

/// Runs doctor with no more than its documented policy.
async fn examine(server: &Server, root: &Client) -> Report {
    let policy = include_str!("../../../bindings/native/src/doctor/policy.hcl");
    root.sys().put_policy("doctor", policy).await.unwrap();
    let token = post(root, "auth/token/create", json!({"policies": ["doctor"], "ttl": "1h"})).await;
    let mut facts = Facts::new();
    facts.ask(&connect(server, token["auth"]["client_token"].as_str().unwrap())).await;
    let report = facts.report();
    assert_eq!(report.unchecked, []);
    report
}

/// Returns the codes with this prefix whose description contains `subject`, separated by spaces.
fn codes(report: &Report, prefix: &str, subject: &str) -> String {
    let findings = report.findings.iter().filter(|it| it.code.starts_with(prefix) && it.what.contains(subject));
    Vec::from_iter(findings.map(|it| it.code).collect::<BTreeSet<_>>()).join(" ")
}

#[tokio::test]
async fn token_lifetime_findings_account_for_mount_and_role_limits() {
    let (server, root) = start(&json!({"default_lease_ttl": "480h", "max_lease_ttl": "480h"}));
    for (mount, config) in [
        ("plain", json!({})),
        ("capped", json!({"max_lease_ttl": "4h"})),
        ("batch", json!({"token_type": "default-batch", "default_lease_ttl": "1h"})),
    ] {
        post(&root, &format!("sys/auth/{mount}"), json!({"type": "approle", "config": config})).await;
    }
    let roles = [
        ("plain/role/no-max", json!({"token_ttl": "20m"}), "ROLE_TOKENS_LONG"),
        ("plain/role/max", json!({"token_max_ttl": "4h"}), ""),
        ("plain/role/explicit", json!({"token_explicit_max_ttl": "4h"}), ""),
        ("plain/role/batch", json!({"token_ttl": "20m", "token_type": "batch"}), ""),
        ("plain/role/periodic-short", json!({"token_period": "1h", "token_explicit_max_ttl": "4h"}), ""),
        ("capped/role/periodic", json!({"token_period": "1h", "token_explicit_max_ttl": "240h"}), "ROLE_TOKENS_LONG"),
        ("capped/role/no-max", json!({}), ""),
        ("capped/role/max", json!({"token_max_ttl": "240h"}), ""),
        ("batch/role/default", json!({}), ""),
        ("batch/role/service", json!({"token_type": "service"}), "ROLE_TOKENS_LONG"),
    ];
    for (path, role, _) in &roles {
        post(&root, &format!("auth/{path}"), role.clone()).await;
    }
    // On renewal, the role's period and limit replace the token's own.
    let tokens = [
        ("a", json!({"token_period": "1h"}), json!({}), "TOKEN_ENDLESS"),
        ("b", json!({"period": "1h", "path_suffix": "blue"}), json!({"explicit_max_ttl": "2h"}), "TOKEN_ENDLESS"),
        ("c", json!({"token_period": "1h", "token_explicit_max_ttl": "4h"}), json!({}), ""),
        ("d", json!({"token_period": "1h", "token_explicit_max_ttl": "240h"}), json!({}), "TOKEN_LONG_LIVED"),
        ("e", json!({"token_explicit_max_ttl": "4h"}), json!({"period": "1h"}), ""),
    ];
    for (name, role, token, _) in &tokens {
        post(&root, &format!("auth/token/roles/{name}"), role.clone()).await;
        let mut token = token.clone();
        token["policies"] = json!([format!("of-role-{name}")]);
        post(&root, &format!("auth/token/create/{name}"), token).await;
    }
    post(&root, "auth/token/create", json!({"policies": ["root"], "period": "1h", "display_name": "periodic"})).await;

    let report = examine(&server, &root).await;
    let mut cases = vec![("TOKEN", "token-periodic".to_owned(), "TOKEN_ENDLESS")];
    cases.extend(roles.iter().map(|(path, _, code)| ("ROLE_TOKENS", format!("auth/{path}:"), *code)));
    cases.extend(tokens.iter().map(|(name, .., code)| ("TOKEN", format!("of-role-{name}"), *code)));
    cases.retain(|(prefix, subject, expected)| codes(&report, prefix, subject) != *expected);
    assert_eq!(cases, [], "{report}");
    assert_eq!(codes(&report, "ROLE", "no-max: its tokens live up to 20 days"), "ROLE_TOKENS_LONG");
}

#[tokio::test]
async fn log_raw_is_parsed_as_a_go_boolean() {
    let spellings = [("0", false), ("f", false), ("False", false), ("FALSE", false), ("1", true), ("T", true)];
    let folder = tempfile::tempdir().unwrap();
    let log = |index: usize| folder.path().join(index.to_string());
    let devices = spellings.iter().enumerate().map(|(index, (spelling, _))| {
        json!({"file": {format!("device-{index}"): {"description": "test", "options": {"file_path": log(index), "log_raw": spelling}}}})
    });
    let (server, root) = start(&json!({"audit": devices.collect::<Vec<_>>()}));
    post(&root, "cubbyhole/probe", json!({"value": "plain-marker"})).await;
    let report = examine(&server, &root).await;
    for (index, (spelling, is_raw)) in spellings.into_iter().enumerate() {
        assert_eq!(std::fs::read_to_string(log(index)).unwrap().contains("plain-marker"), is_raw, "{spelling}");
        assert_eq!(codes(&report, "AUDIT", &format!("device-{index}")) == "AUDIT_RAW", is_raw, "{spelling}");
    }
}

#[tokio::test]
async fn policy_wildcards_match_mounts_with_several_segments() {
    let (server, root) = start(&json!({}));
    post(&root, "sys/mounts/team/kv", json!({"type": "kv-v2"})).await;
    post(&root, "sys/mounts/team/encryption", json!({"type": "transit"})).await;
    post(&root, "sys/mounts/only/kv", json!({"type": "kv-v2"})).await;
    let rules = [
        ("team/+/data/*", ""),
        ("team/+/encrypt/app", ""),
        ("only/+/data/*", ""),
        ("only/{{identity.entity.name}}/data/*", ""),
        ("only/kv/{{identity.entity.name}}/*", "POLICY_GRANTS_NOTHING"),
        ("only/+/app/*", "POLICY_GRANTS_NOTHING"),
        ("only/+/*", "POLICY_WHOLE_MOUNT"),
        ("+/kv/*", "POLICY_WHOLE_MOUNT"),
        ("team/*", "POLICY_WHOLE_MOUNT"),
        ("teams/+/data/*", "POLICY_NO_MOUNT"),
    ];
    for (index, (path, _)) in rules.iter().enumerate() {
        let policy = format!("path \"{path}\" {{ capabilities = [\"read\"] }}");
        root.sys().put_policy(&format!("rule-{index}"), &policy).await.unwrap();
    }
    let token = post(&root, "auth/token/create", json!({"policies": ["rule-0"], "ttl": "1h"})).await;
    let query = json!({"token": token["auth"]["client_token"], "paths": ["team/kv/data/app"]});
    assert_eq!(post(&root, "sys/capabilities", query).await["data"]["capabilities"], json!(["read"]));

    let report = examine(&server, &root).await;
    assert_eq!(
        rules.map(|(path, _)| (path, codes(&report, "POLICY", &format!("{path:?}")))),
        rules.map(|(path, code)| (path, code.to_owned()))
    );
    let finding = report.findings.iter().find(|it| it.what.contains("only/+/app/*")).unwrap();
    assert!(finding.fix.starts_with("path \"only/kv/data/app/*\""), "{}", finding.fix);
}
