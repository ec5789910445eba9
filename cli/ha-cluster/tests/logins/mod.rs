//! Commands with `--url` revoke the tokens that they logged in for, and no others.

use std::fs::{self, File};
use std::process::Command;

use baokit::Client;
use baokit_openbao::{Server, Version};
use serde_json::json;

use crate::restores::post;
use crate::run_remote;
use crate::support::{RunOutput, until};

async fn count_tokens(root: &Client) -> usize {
    let accessors = root.request("LIST", "auth/token/accessors", None).await.unwrap();
    accessors.expose()["data"]["keys"].as_array().unwrap().len()
}

#[tokio::test]
async fn commands_revoke_only_their_own_tokens() {
    let server = Server::start_uninitialized(Version::V2_7_2).unwrap();
    let unsealing = server.initialize().unwrap();
    server.unseal(&unsealing).unwrap();
    let root = Client::builder().url(server.url()).token(unsealing.root_token.as_str()).build().unwrap();
    root.sys().put_policy("operator", r#"path "sys/*" { capabilities = ["read", "sudo"] }"#).await.unwrap();
    post(&root, "sys/auth/approle", json!({"type": "approle"})).await;
    post(&root, "auth/approle/role/operator", json!({"role_id": "operator", "token_policies": "operator"})).await;
    let issued = post(&root, "auth/approle/role/operator/secret-id", json!({})).await;

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.snap").display().to_string();
    // The server advertises another address, so discovery creates a second client.
    let url = server.url().replace("127.0.0.1", "localhost");
    let command = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ha-cluster"));
        // As in examples/deploy/openbao-snapshot.service, whose user has no home folder.
        command.env_remove("HOME").env_remove("XDG_STATE_HOME");
        command.args(arguments).args(["--url", &url]).env("OPENBAO_ROLE_ID", "operator");
        command.env("OPENBAO_SECRET_ID", issued["data"]["secret_id"].as_str().unwrap());
        // An application's env file often has this beside its AppRole.
        command.env("OPENBAO_KEEP_TOKEN_ALIVE", "true");
        command
    };
    let run = |arguments: &[&str]| RunOutput::new(command(arguments).output().unwrap());

    run_remote(&url, &unsealing.root_token, None, &["snapshot", &file]).ok();
    assert_eq!(count_tokens(&root).await, 1, "the supplied token still works");

    assert_eq!(run(&["snapshot", &file]).ok().err, "");
    assert_eq!(count_tokens(&root).await, 1);
    for arguments in [&["autopilot"][..], &["doctor"], &["remove", "missing"], &["restore", &file, "--dry-run"]] {
        let output = run(arguments);
        assert_eq!(count_tokens(&root).await, 1, "{arguments:?}: {output:?}");
    }

    let log = folder.path().join("out");
    let mut periodic = command(&["snapshot", &file, "--every", "1h"]);
    let warnings = folder.path().join("err");
    periodic.stdout(File::create(&log).unwrap()).stderr(File::create(&warnings).unwrap());
    let mut running = periodic.spawn().unwrap();
    until("a snapshot is saved", async || !fs::read(&log).unwrap().is_empty()).await;
    until("its token is revoked before the next one", async || count_tokens(&root).await == 1).await;
    running.kill().unwrap();
    running.wait().unwrap();
    assert!(fs::read_to_string(&warnings).unwrap().contains("each snapshot replaces this file"));

    root.sys().put_policy("operator", "# none").await.unwrap();
    run(&["snapshot", &file]).fails_with(&["no snapshot was saved", r#"path "sys/storage/raft/snapshot""#]);
    assert_eq!(count_tokens(&root).await, 1, "a denied snapshot leaves no token");

    let missing = folder.path().join("missing/a.snap").display().to_string();
    run(&["snapshot", &missing]).fails_with(&["missing doesn't exist"]);

    root.sys().put_policy("operator", r#"path "sys/*" { capabilities = ["read"] }"#).await.unwrap();
    post(&root, "auth/approle/role/operator", json!({"token_no_default_policy": true})).await;
    assert!(run(&["snapshot", &file]).ok().err.contains("the `default` policy"));
}
