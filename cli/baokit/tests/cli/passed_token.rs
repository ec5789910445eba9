//! `run --pass-token`.

use std::net::SocketAddr;
use std::process::Command;

use baokit_openbao::{Server, Version};
use serde_json::{Value, json};

use crate::support::{BINARY, Fixture, Launch, Real, api, mock};
use crate::tokens::approle;

fn log_in(command: &mut Command, server: SocketAddr) -> &mut Command {
    let [role_id, secret_id] = approle(server);
    command.env_remove("BAO_TOKEN").env("BAO_ROLE_ID", role_id).env("BAO_SECRET_ID", secret_id)
}

#[test]
fn login_is_renewed_for_the_command_and_then_revoked() {
    let real = Real::new();
    real.write("secret/app", json!({"key": "one"}));
    let script = r#"sleep 11; "$0" read -field=data -format=json secret/data/app >&2 && printf %s "$VAULT_TOKEN""#;
    let mut command = real.command(&["run", "--pass-token", "sh", "-c", script]);
    command.arg(Version::V2_7_2.binary().unwrap()).env_remove("BAO_ADDR").env("OPENBAO_URL", real.server.url());
    log_in(&mut command, real.server.address());
    real.post("auth/approle/role/app", json!({"token_period": "10s"}));
    let token = command.finish().warning("one");
    real.command(&["read", "secret/app"]).env("BAO_TOKEN", token).finish().failure(4, "rejected the token");
}

#[test]
fn login_in_a_parent_namespace_is_passed_with_the_clients_namespace() {
    let real = Real::new();
    real.post("sys/namespaces/team", json!({}));
    let mut command = real.command(&["run", "--pass-token", "printenv", "VAULT_NAMESPACE", "BAO_NAMESPACE"]);
    command.env("OPENBAO_NAMESPACE", "team").env("OPENBAO_AUTH_NAMESPACE", "/");
    assert_eq!(log_in(&mut command, real.server.address()).finish().quiet(), "team\nteam\n");
}

#[test]
fn stored_login_is_passed_with_its_server_and_stays_valid() {
    let fixture = Fixture::new();
    let (token, url) = (fixture.token(r#"path "secret/*" { capabilities = ["read"] }"#), fixture.server.url());
    fixture.file(".vault-token", &token);
    let mut command = fixture.command(&["run", "--pass-token", "env"]);
    command.env_remove("BAO_TOKEN").env("OPENBAO_URL", url).env("OPENBAO_TLS_SERVER_NAME", "bao.test");
    command.env("VAULT_ADDR", "http://127.0.0.1:1").env("VAULT_AGENT_ADDR", "http://127.0.0.1:1");
    command.env("OPENBAO_VERIFY_SSL", "true").env("VAULT_SKIP_VERIFY", "true");
    let output = command.finish().success();
    for prefix in ["BAO", "VAULT"] {
        for line in [format!("TOKEN={token}"), format!("ADDR={url}"), "TLS_SERVER_NAME=bao.test".to_owned()] {
            assert!(output.lines().any(|it| it == format!("{prefix}_{line}")), "{prefix}_{line}: {output}");
        }
    }
    assert!(!output.contains("127.0.0.1:1\n") && !output.contains("SKIP_VERIFY"), "{output}");
    fixture.command(&["whoami"]).env("BAO_TOKEN", token).finish().success();
}

#[test]
fn command_gets_the_token_instead_of_the_login_settings() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    let script = r#"test -z "$BAO_SECRET_ID" && "$0" read 'secret/app#key'"#;
    let mut command = fixture.command(&["run", "--pass-token", "sh", "-c", script, BINARY]);
    log_in(&mut command, fixture.server.address()).env("OPENBAO_AUTH_METHOD", "approle");
    assert_eq!(command.finish().quiet(), "one");
    let mut dev = fixture.command(&["run", "--dev", "--pass-token", BINARY, "list"]);
    assert!(dev.finish().quiet().contains("secret/"));
}

#[test]
fn restarted_command_gets_the_current_token() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    let script = r#"echo "$BAO_TOKEN $KEY"; test $KEY = one && exec sleep 120; "$0" whoami"#;
    let mut command = fixture.command(&["run", "--pass-token", "--watch", "--interval=1s", "--from=secret/app"]);
    let mut process = log_in(&mut command, fixture.server.address()).args(["sh", "-c", script, BINARY]).start();
    process.wait_for(" one");
    let first = process.output().split(' ').next().unwrap().to_owned();
    api(fixture.server.address(), "POST", "auth/token/revoke", json!({"token": first}));
    fixture.put("app", json!({"key": "two"}));
    assert_eq!(process.wait().success().matches(&first).count(), 1);
}

#[test]
fn missing_token_is_an_error() {
    let fixture = Fixture::new();
    let run = || fixture.command(&["run", "--pass-token", "touch", "started"]);
    run().env_remove("BAO_TOKEN").env("BAO_AGENT_ADDR", fixture.server.url()).finish().failure(2, "agent");
    let mut through_api = run();
    through_api.env("BAOKIT_SECRETS_API", fixture.server.url()).env("BAOKIT_ACCESS_TOKEN", "access");
    through_api.finish().failure(2, "Secrets API");

    // An agent that replaces every token removes these fields from the response.
    let mut lookup = fixture.api("GET", "auth/token/lookup-self", Value::Null);
    lookup["data"].as_object_mut().unwrap().retain(|name, _| name != "id" && name != "accessor");
    run().env("BAO_ADDR", mock(move |_| Some((200, lookup.clone())))).finish().failure(2, "agent");
    assert!(!fixture.home().join("started").exists());
}

#[test]
fn spent_token_is_not_passed() {
    let real = Real::new();
    let created = real.post("auth/token/create", json!({"policies": ["default"], "num_uses": 1}));
    let mut command = real.command(&["run", "--pass-token", "true"]);
    command.env("BAO_TOKEN", created["auth"]["client_token"].as_str().unwrap()).finish().failure(2, "no uses left");
}

#[test]
fn secret_may_not_replace_the_token_or_its_address() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    for name in ["VAULT_TOKEN", "VAULT_ADDR"] {
        let mut command = fixture.command(&["run", "--pass-token", "--render", name, "true"]);
        command.env(name, "openbao+kv2://secret/app#key").finish().failure(2, &format!("would both set {name}"));
    }
}

#[test]
fn command_gets_a_node_that_responded() {
    let fixture = Fixture::new();
    let url = fixture.server.url();
    let dead = mock(|_| None);
    let sealed = mock(|_| Some((503, json!({"errors": ["Vault is sealed"]}))));
    for first in [dead, sealed] {
        let mut command = fixture.command(&["run", "--pass-token", "printenv", "BAO_ADDR", "VAULT_ADDR"]);
        assert_eq!(command.env("OPENBAO_URL", format!("{first},{url}")).finish().success(), format!("{url}\n{url}\n"));
    }
}

#[test]
fn command_gets_the_ca_in_use() {
    let real = Real::new();
    let ca = real.add_pki();
    let issued = real.post("pki/issue/web", json!({"common_name": "bao", "ip_sans": "127.0.0.1"}));
    let [certificate, key] = ["certificate", "private_key"].map(|name| issued["data"][name].as_str().unwrap());
    let server = Server::start_with_tls(Version::V2_7_2, certificate, key).unwrap();
    std::fs::create_dir(real.fixture.home().join("cas")).unwrap();
    real.fixture.file("cas/ca.pem", &ca);
    let bao = Version::V2_7_2.binary().unwrap();
    let run = || real.command(&["run", "--pass-token", bao.to_str().unwrap(), "token", "lookup"]);
    for (name, value) in
        [("REQUESTS_CA_BUNDLE", "cas/ca.pem"), ("OPENBAO_CACERT", "cas"), ("OPENBAO_CACERT_BYTES", &ca)]
    {
        run().env("BAO_ADDR", server.tls_url().unwrap()).env(name, value).finish().success();
    }
    // Without TLS, a missing bundle must not stop the tool.
    run().env("REQUESTS_CA_BUNDLE", "missing.pem").finish().success();
}
