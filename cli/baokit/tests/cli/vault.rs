//! Vault's configuration, URIs and versions. The suite `vault` uses a real one.

use serde_json::json;

use crate::support::{Fixture, Launch, Outcome, mock};

/// Gives `vault` a token helper that has the root token, and records each operation in a file of that name.
fn with_vaults_helper() -> Fixture {
    let fixture = Fixture::new();
    fixture.file(".vault", format!("token_helper = {:?}", fixture.script("helper", "touch $1; echo root")));
    fixture
}

/// Runs the command with the server's address in each of `variables`, and without a token.
fn run_at(fixture: &Fixture, variables: &[&str], arguments: &[&str]) -> Outcome {
    let mut command = fixture.command(arguments);
    command.env_remove("BAO_TOKEN").env_remove("BAO_ADDR");
    command.envs(variables.iter().map(|name| (name, fixture.server.url()))).finish()
}

#[test]
fn vaults_token_helper_applies_if_bao_has_no_configuration() {
    let fixture = with_vaults_helper();
    let run = |arguments: &[&str]| run_at(&fixture, &["VAULT_ADDR"], arguments);
    run(&["whoami"]).success();
    fixture.file(".vault-token", "root\n");
    run(&["logout", "--no-revoke"]).success();
    assert!(fixture.home().join("erase").exists());
    fixture.file(".bao", "");
    fixture.file(".vault-token", "expired-token");
    run(&["whoami"]).failure(4, "rejected the token");
}

#[test]
fn vaults_token_helper_is_ignored_for_openbaos_address() {
    let fixture = with_vaults_helper();
    for variables in [&["BAO_ADDR"][..], &["OPENBAO_URL"], &["BAO_ADDR", "VAULT_ADDR"]] {
        run_at(&fixture, variables, &["whoami"]).failure(2, "there is no credential");
        let stored = fixture.file(".vault-token", "root");
        assert!(run_at(&fixture, variables, &["whoami"]).success().contains(".vault-token"));
        run_at(&fixture, variables, &["logout", "--no-revoke"]).success();
        assert!(!stored.exists());
    }
    run_at(&fixture, &[], &["logout", "--no-revoke"]).success();
    assert!(!fixture.home().join("get").exists() && !fixture.home().join("erase").exists());
}

#[test]
fn two_logins_for_vault_addr_are_neither_sent_nor_erased() {
    let fixture = with_vaults_helper();
    let stored = fixture.file(".vault-token", "canary");
    for arguments in [&["read", "secret/app"][..], &["logout"], &["logout", "--no-revoke"], &["login"]] {
        let message = run_at(&fixture, &["VAULT_ADDR"], arguments).failure(2, "which login");
        assert!(message.contains("/helper") && message.contains(".vault-token") && !message.contains("canary"));
    }
    assert!(stored.exists() && !fixture.home().join("erase").exists());
    assert_eq!(fixture.server.requests(), []);

    let mut chosen = fixture.command(&["whoami"]);
    chosen.env_remove("BAO_TOKEN").env_remove("BAO_ADDR").env("VAULT_ADDR", fixture.server.url());
    chosen.env("VAULT_CONFIG_PATH", fixture.home().join(".vault")).finish().success();
}

#[test]
fn short_paths_follow_the_provider() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture.run(&["copy", "hashicorp+kv2://secret/app", "secret/a"]).success();
    fixture.run(&["move", "secret/a", "hashicorp+kv2://secret/b"]).success();
    let mut run = fixture.command(&["run", "--render-all", "--from=secret/b", "printenv", "KEY", "A"]);
    assert_eq!(run.env("A", "hashicorp+kv2://secret/app#key").finish().success(), "one\none\n");
    run.env("B", "openbao+kv2://secret/app#key").finish().failure(2, "one server");
}

#[test]
fn missing_credential_names_vaults_variables() {
    let fixture = Fixture::new();
    let mut read = fixture.command(&["read", "hashicorp+kv2://secret/app"]);
    read.env_remove("BAO_TOKEN").env("OPENBAO_TOKEN", "root").finish().failure(2, "set VAULT_TOKEN");
}

#[test]
fn doctor_does_not_compare_vault_with_openbaos_versions() {
    for (product, version, field) in
        [("Vault", "2.0.1", "enterprise"), ("Vault", "1.12.0", "x"), ("OpenBao", "2.0.1", "x")]
    {
        let health = json!({"initialized": true, "sealed": false, "standby": false, "server_time_utc": 0,
            "version": version, field: false});
        let url = mock(move |request| match request.contains("/sys/health") {
            true => Some((200, health.clone())),
            false => Some((403, json!({"errors": ["permission denied"]}))),
        });
        let report = Fixture::new().run(&["doctor", "--url", &url]).stdout;
        assert!(report.contains(&format!("respond, {product} {version}")), "{report}");
        assert_eq!(report.contains("VERSION_OLD"), product == "OpenBao", "{report}");
    }
}
