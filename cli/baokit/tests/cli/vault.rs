//! Vault's configuration, URIs and versions. The suite `vault` uses a real one.

use serde_json::json;

use crate::support::{Fixture, Launch, mock};

#[test]
fn vaults_token_helper_applies_if_bao_has_no_configuration() {
    let fixture = Fixture::new();
    let run = |arguments: &[&str]| fixture.command(arguments).env_remove("BAO_TOKEN").finish();
    fixture.file(".vault-token", "expired-token");
    fixture.file(".vault", format!("token_helper = {:?}", fixture.script("helper", "touch $1; echo root")));
    run(&["whoami"]).success();
    run(&["logout", "--no-revoke"]).success();
    assert!(fixture.home().join("erase").exists());
    fixture.file(".bao", "");
    run(&["whoami"]).failure(4, "rejected the token");
}

#[test]
fn short_paths_follow_the_provider() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture.run(&["copy", "hashicorp+kv2://secret/app", "secret/a"]).success();
    fixture.run(&["move", "secret/a", "hashicorp+kv2://secret/b"]).success();
    let mut run = fixture.command(&["run", "--from=secret/b", "printenv", "KEY", "A"]);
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
