//! The service is closed by default: its startup errors and their advice, and requests that must not do harm.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::path::Path;
use std::process::Command;

use baokit_devserver::DevServer;
use baokit_openbao::{Server, Version};
use serde_json::json;
use support::issuer::Issuer;
use support::pdp::Pdp;
use support::{OPEN, SALT, Service, check_exactly, connect_to, curl, json, run};

const SECRET: &str = "openbao+kv2://secret/app/api";

/// Asserts that the service doesn't start, and that `--check` reports the same error. Returns the log.
fn refusal(environment: &[(&str, &str)], parts: &[&str]) -> String {
    let output = run(environment, &[]);
    let log = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{environment:?}: {log}");
    let error = log.lines().last().unwrap().strip_prefix("secrets-api: ").unwrap();
    assert!(parts.iter().all(|part| error.contains(part)), "{parts:?}: {error}");
    let (text, status) = check_exactly(environment);
    assert!(status == Some(1) && text.contains(&format!("fails: {error}\n")), "{error}: {text}");
    log
}

/// Asserts that `--check` passes, and that the service looks up a secret with these headers.
fn assert_serves(environment: &[(&str, &str)], headers: &[(&str, &str)]) {
    let (text, status) = check_exactly(environment);
    assert_eq!(status, Some(0), "{text}");
    assert_eq!(support::code(&Service::start_exactly(environment).value(headers)), "SECRET_NOT_FOUND");
}

#[test]
fn empty_or_misnamed_url_is_a_startup_error() {
    let server = DevServer::start_blocking().unwrap();
    let [url, token, mounts] = connect_to(&server);
    let parts = ["MISSING_SETTING", "OPENBAO_URL", "`baokit dev-server`"];
    for more in [&[][..], &[("OPENBAO_URL", "")], &[("ENVIRONMENT", "dev")]] {
        refusal(&[&[OPEN, token, mounts], more].concat(), &parts);
    }
    let log = refusal(&[OPEN, token, mounts, ("OPENBAO_ULR", url.1)], &parts);
    assert!(log.contains("did you mean OPENBAO_URL?"), "{log}");
    assert_serves(&[OPEN, token, mounts, url], &[]);
}

#[test]
#[ignore = "needs the baokit command: tests/run service"]
fn dev_server_command_supplies_the_missing_url() {
    let service = Path::new(env!("CARGO_BIN_EXE_secrets-api"));
    let mut command = Command::new(service.with_file_name("baokit"));
    command.env_clear().envs([OPEN, ("BIND", "127.0.0.1:0")]).arg("dev-server").arg(service).arg("--check");
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("works: openbao+kv2, mount secret"), "{output:?}");
}

#[test]
fn service_without_authentication_does_not_start_and_both_fixes_work() {
    let (server, issuer, pdp) = (DevServer::start_blocking().unwrap(), Issuer::start(), Pdp::permitting());
    let (bao, issuer_url, pdp_url) = (connect_to(&server), issuer.url(), pdp.url());
    let rules = json!([{"client": "billing", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}]).to_string();
    for more in [
        ("BIND", "127.0.0.1:0"),
        ("ENVIRONMENT", "dev"),
        ("OIDC_ISSUER", ""),
        ("SECRETS_ENFORCE_SCOPES", "true"),
        ("SECRETS_POLICY", &rules),
        ("PDP_URL", &pdp_url),
    ] {
        refusal(
            &[&bao[..], &[more]].concat(),
            &["MISSING_SETTING", "set OIDC_ISSUER", "SECRETS_API_REQUIRE_AUTH=false"],
        );
    }
    assert_serves(&[&bao[..], &[OPEN]].concat(), &[]);

    let mut environment = [&bao[..], &[("OIDC_ISSUER", &issuer_url)]].concat();
    refusal(&environment, &["MISSING_SETTING", "TENANT_SALT", "`openssl rand -hex 32`"]);
    environment.push(SALT);
    assert_serves(&environment, &[("Authorization", &issuer.bearer(json!({})))]);
    assert_eq!(Service::start_exactly(&environment).value(&[]).status, 401);
}

#[test]
fn open_service_does_not_start_in_production_and_both_fixes_work() {
    let (server, issuer, pdp) = (DevServer::start_blocking().unwrap(), Issuer::start(), Pdp::permitting());
    let (issuer_url, pdp_url) = (issuer.url(), pdp.url());
    let base = [&connect_to(&server)[..], &[SALT, ("PDP_URL", &pdp_url)]].concat();
    let with = |more| [&base[..], more].concat();
    let production = ("ENVIRONMENT", "production");
    let (open, fixed) = ([production, OPEN], [production, ("OIDC_ISSUER", &issuer_url)]);
    refusal(&with(&open), &["INVALID_SETTING", "remove it and set OIDC_ISSUER", "ENVIRONMENT=dev"]);
    assert_serves(&with(&fixed), &[("Authorization", &issuer.bearer(json!({})))]);
    assert_serves(&with(&[("ENVIRONMENT", "dev"), OPEN]), &[]);
}

#[test]
fn key_url_needs_an_issuer_and_single_use_tokens_need_a_store() {
    let (server, issuer) = (DevServer::start_blocking().unwrap(), Issuer::start());
    let (url, keys) = (issuer.url(), format!("{}/jwks", issuer.url()));
    let mut environment = [&connect_to(&server)[..], &[SALT, ("AUTH_JWKS_URL", &keys)]].concat();
    refusal(&environment, &["MISSING_SETTING", "OIDC_ISSUER", "the tokens' iss"]);
    environment.push(("OIDC_ISSUER", &url));
    assert_serves(&environment, &[("Authorization", &issuer.bearer(json!({})))]);
    environment.push(("ANTI_REPLAY_TTL_S", "60"));
    refusal(&environment, &["MISSING_SETTING", "SECRETS_STORE"]);
}

#[test]
fn destroy_that_curl_cut_at_the_key_is_rejected() {
    let service = Service::start(&[]);
    let body = json!({"uri": SECRET, "value": {"user": "app", "token": "v"}}).to_string();
    assert_eq!(service.send("POST", "/api/secrets", &[], &body).status, 200);
    let api = format!("http://{}/api/secrets", service.address);
    let (status, error) = curl(&["-X", "DELETE", &format!("{api}?destroy=true&uri={SECRET}#token")]);
    assert!(status == 400 && error["message"].as_str().unwrap().contains("encode it"), "{error}");
    let (_, kept) = curl(&[&format!("{api}/value?uri={SECRET}")]);
    assert_eq!(kept["value"], json!({"user": "app", "token": "v"}));

    let encoded = ["-G", "-X", "DELETE", &api, "-d", "destroy=true", "--data-urlencode", &format!("uri={SECRET}")];
    assert_eq!((curl(&encoded).0, service.value(&[]).status), (200, 404));
    // If another parameter follows the URI, nothing was cut.
    assert_eq!(service.send("POST", "/api/secrets", &[], &body).status, 200);
    let followed = ["-X", "DELETE", &format!("{api}?uri={SECRET}&destroy=true")];
    assert_eq!((curl(&followed).0, service.value(&[]).status), (200, 404));
}

#[test]
#[ignore = "needs the real server: tests/run service"]
fn owner_is_stored_exactly_or_the_write_fails() {
    let (server, issuer) = (Server::start(Version::V2_7_2).unwrap(), Issuer::start());
    let pdp = Pdp::start(|question| {
        let is_owner = question["resource"]["properties"]["owner"] == question["subject"]["id"];
        json!({"decision": is_owner || question["action"]["name"] == "write"})
    });
    let service = Service::start(&[
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", server.root_token()),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("OIDC_ISSUER", &issuer.url()),
        ("PDP_URL", &pdp.url()),
    ]);
    let send = |subject: &str, method: &str, target: &str, body: &str| {
        let bearer = issuer.bearer(json!({"sub": subject, "scope": "secrets.read secrets.write"}));
        service.send(method, target, &[("Authorization", &bearer)], body).status
    };
    let write = |subject: &str, path: &str| {
        let body = json!({"uri": format!("openbao+kv2://secret/{path}#token"), "value": "v"});
        send(subject, "POST", "/api/secrets", &body.to_string())
    };
    let stored = |path: &str| {
        let token = [("X-Vault-Token", server.root_token())];
        support::send(server.address(), "GET", &format!("/v1/secret/metadata/{path}"), &token, "")
    };
    for (path, subject, similar) in [("euro", "a€b", "a_b"), ("apostrophe", "o’brien", "o_brien")] {
        assert_eq!(write(subject, path), 200, "{subject}");
        assert_eq!(json(&stored(path))["data"]["custom_metadata"]["owner"], subject);
        let target = format!("/api/secrets/value?uri=openbao%2Bkv2://secret/{path}");
        assert_eq!((send(subject, "GET", &target, ""), send(similar, "GET", &target, "")), (200, 403), "{subject}");
    }
    // OpenBao refuses an unprintable character, such as a zero-width space.
    assert_ne!(write("a\u{200b}b", "refused"), 200);
    assert_eq!(stored("refused").status, 404);
}
