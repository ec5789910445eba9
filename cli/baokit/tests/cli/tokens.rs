//! Which token a server gets, and how a supervisor keeps it valid.

use std::process::Command;

use baokit_devserver::model::Model;
use baokit_openbao::{Proxy, Settings, Version};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{Fixture, Launch, Real, api, wait_until};

const KEY: &str = "openbao+kv2://secret/app#key";
const POLICY: &str = r#"path "secret/data/*" { capabilities = ["read"] }
    path "pki/issue/web" { capabilities = ["update"] }
    path "database/creds/app" { capabilities = ["read"] }"#;

fn fixture() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture
}

fn without_token(mut command: Command) -> Command {
    command.env_remove("BAO_TOKEN");
    command
}

/// Creates an AppRole with [`POLICY`], and returns its role ID and secret ID.
pub fn approle(server: std::net::SocketAddr) -> [String; 2] {
    let post = |path, body| api(server, "POST", path, body);
    post("sys/policies/acl/app", json!({"policy": POLICY}));
    post("sys/auth/approle", json!({"type": "approle"}));
    post("auth/approle/role/app", json!({"token_policies": "app"}));
    let role = api(server, "GET", "auth/approle/role/app/role-id", Value::Null);
    let secret = post("auth/approle/role/app/secret-id", json!({}));
    [&role["data"]["role_id"], &secret["data"]["secret_id"]].map(|id| id.as_str().unwrap().to_owned())
}

#[test]
fn token_helper_gets_the_address_in_use() {
    let (production, staging) = (Fixture::new(), fixture());
    let token = staging.token(POLICY);
    let body =
        format!(r#"test "$BAO_ADDR $VAULT_ADDR" = "{0} {0}" && echo {token} || echo prod"#, staging.server.url());
    production.file(".bao", format!("token_helper = {:?}", production.script("helper", &body)));
    let mut read = without_token(production.command(&["read", KEY]));
    read.env_remove("BAO_ADDR").env("VAULT_ADDR", production.server.url()).env("OPENBAO_URL", staging.server.url());
    assert_eq!(read.finish().success(), "one");
    assert!(production.server.requests().is_empty());
}

#[test]
fn token_helper_runs_through_a_shell() {
    let fixture = fixture();
    let helper = fixture.script("it's a helper", "test $1 = get && echo root");
    // Only a shell runs a script without its `#!` line.
    fixture.program("sed").args(["-i", "1d"]).arg(&helper).finish().success();
    fixture.file(".bao", format!("token_helper = {helper:?}"));
    assert_eq!(without_token(fixture.command(&["read", KEY])).finish().success(), "one");
}

#[test]
fn stored_login_goes_only_to_an_agent_that_rejects_a_request_without_it() {
    let real = Real::new();
    real.write("secret/app", json!({"key": "one"}));
    let read = |agent: &str| without_token(real.command(&["read", KEY])).env("BAO_AGENT_ADDR", agent).finish();
    let config = json!({
        "vault": {"address": real.server.url()},
        "api_proxy": {},
        "cache": {},
        "listener": [{"tcp": {"address": "127.0.0.1:0", "tls_disable": true}}],
    });
    real.fixture.file("proxy.json", config.to_string());
    let mut bao = without_token(real.fixture.program(Version::V2_7_2.binary().unwrap()));
    let plain = bao.args(["proxy", "-config=proxy.json"]).env("BAO_ADDR", real.server.url()).start();
    plain.wait_for("Log Level");
    let banner = plain.output();
    let address = banner.split_once("Api Address 1: ").unwrap().1.lines().next().unwrap();
    read(address).failure(4, "");
    real.fixture.file(".vault-token", "root");
    assert_eq!(read(address).success(), "one");

    let helper = real.fixture.script("helper", "touch asked; echo root");
    real.fixture.file(".bao", format!("token_helper = {helper:?}"));
    let [role_id, secret_id] = approle(real.server.address());
    let with_auto_auth = Proxy::start(&real.server, &role_id, &secret_id, &Settings::new()).unwrap();
    assert_eq!(read(&with_auto_auth.url()).success(), "one");
    // The stored root token would be allowed to delete.
    let mut delete = without_token(real.command(&["delete", "openbao+kv2://secret/app"]));
    delete.env("BAO_AGENT_ADDR", with_auto_auth.url()).finish().failure(4, "PERMISSION_DENIED");
    assert!(!real.fixture.home().join("asked").exists());
}

#[test]
fn periodic_token_outlives_its_period() {
    let real = Real::new();
    real.add_pki();
    real.write("secret/app", json!({"key": "one"}));
    real.post("sys/policies/acl/app", json!({"policy": POLICY}));
    let start = |source: &str, options: &[&str]| {
        let created = real.post("auth/token/create", json!({"policies": ["app"], "period": "10s"}));
        let token = created["auth"]["client_token"].as_str().unwrap();
        let mut command = without_token(real.command(&["run"]));
        match source {
            "BAO_TOKEN" => command.env(source, token),
            "BAO_TOKEN_PATH" => command.env(source, real.fixture.file("token", token)),
            _ => command.env("HOME", real.fixture.file(source, token).parent().unwrap()),
        };
        let script = r#"echo started; cat "$FILE"; exec sleep 120"#;
        let process = command.args(options).args(["--signal=restart", "sh", "-c", script]).start();
        process.wait_for("started");
        process
    };
    // Neither needs the token again until 12 s have passed.
    let certificate = ["--file=FILE=openbao+pki://pki/web?common_name=a.test&ttl=18s#certificate"];
    let watch = ["--file=FILE=secret/app#key", "--watch", "--interval=12s"];
    let processes = [
        start("BAO_TOKEN", &certificate),
        start(".vault-token", &certificate),
        start("BAO_TOKEN", &watch),
        start("BAO_TOKEN_PATH", &watch),
    ];
    real.write("secret/app", json!({"key": "two"}));
    for mut process in processes {
        wait_until("the file is replaced", || process.output().matches("started").count() > 1);
        process.signal(Signal::TERM);
        assert_eq!(process.wait().status.code(), Some(143));
    }
}

#[test]
fn stored_login_is_read_again_after_a_rejection() {
    for has_helper in [false, true] {
        let fixture = fixture();
        let first = fixture.token(POLICY);
        fixture.file(".vault-token", &first);
        if has_helper {
            // Its child keeps the pipe open until the supervisor has reaped the helper.
            let helper = fixture.script("helper", "cat .vault-token; sleep 0.3 &");
            fixture.file(".bao", format!("token_helper = {helper:?}"));
        }
        let script = "echo $KEY; test $KEY = two || exec sleep 120";
        let mut command =
            without_token(fixture.command(&["run", "--render=KEY", "--watch", "--interval=1s", "sh", "-c", script]));
        let mut process = command.env("KEY", KEY).start();
        process.wait_for("one");
        fixture.api("POST", "auth/token/revoke", json!({"token": first}));
        process.wait_for("baokit login");
        fixture.put("app", json!({"key": "two"}));
        fixture.file(".vault-token", fixture.token(POLICY));
        assert_eq!(process.wait().success(), "one\ntwo\n");
    }
}

#[test]
fn new_login_is_renewed_soon_after_a_rejection() {
    let fixture = fixture();
    fixture.token(POLICY);
    let log_in = |ttl| {
        let created = fixture.api("POST", "auth/token/create", json!({"policies": ["test"], "ttl": ttl}));
        fixture.file(".vault-token", created["auth"]["client_token"].as_str().unwrap());
        created["auth"]["client_token"].clone()
    };
    let is_renewed =
        || fixture.server.requests().iter().any(|it| it.target.ends_with("renew-self") && it.status == 200);
    let first = log_in("9s");
    let mut command =
        without_token(fixture.command(&["run", "--render=KEY", "--watch", "--interval=1h", "sleep", "120"]));
    let mut process = command.env("KEY", KEY).start();
    wait_until("the first token is renewed", is_renewed);
    fixture.api("POST", "auth/token/revoke", json!({"token": first}));
    wait_until("it is rejected", || fixture.server.requests().iter().any(|request| request.status == 403));
    fixture.server.clear_requests();
    log_in("1h");
    wait_until("the second token is renewed", is_renewed);
    process.signal(Signal::TERM);
    assert_eq!(process.wait().status.code(), Some(143));
}

#[test]
fn exit_on_failure_stops_the_command_when_its_lease_expires() {
    let fixture = fixture();
    fixture.add_database("3s");
    let file = "--file=./user=openbao+database://database/app#username";
    let mut command = fixture.command(&["run", "--exit-on-failure", file, "sh", "-c", "echo ready; exec sleep 120"]);
    let mut process = command.start();
    process.wait_for("ready");
    fixture.server.with_model(Model::seal);
    process.wait().failure(5, "--file ./user has expired");
    assert!(!fixture.home().join("user").exists());
    fixture.run(&["run", "--exit-on-failure", "true"]).failure(2, "has no effect");
}

#[test]
fn message_for_an_expired_token_suggests_a_login() {
    let real = Real::new();
    let created = real.post("auth/token/create", json!({"policies": ["default"]}));
    let token = created["auth"]["client_token"].as_str().unwrap();
    real.post("auth/token/revoke", json!({"token": token}));
    real.fixture.file(".vault-token", token);
    for (variable, mounts) in [("", ""), ("", "secret"), (token, ""), (token, "secret")] {
        for arguments in [&["read", KEY][..], &["run", "--render=KEY", "--watch", "true"]] {
            let mut command = real.command(arguments);
            command.env("BAO_TOKEN", variable).env("TENANT_ALLOWED_MOUNTS", mounts).env("KEY", KEY);
            let message = command.finish().failure(4, "`baokit login`");
            assert!(message.lines().count() == 1 && !message.contains(token), "{message}");
        }
    }
}

#[test]
fn spent_wrapping_token_is_named_as_a_cause_and_works_as_a_wrapped_secret_id() {
    let real = Real::new();
    real.write("secret/app", json!({"key": "one"}));
    let [role_id, _] = approle(real.server.address());
    let wrap = || {
        let mut bao = real.fixture.program(Version::V2_7_2.binary().unwrap());
        bao.args(["write", "-f", "-wrap-ttl=5m", "-field=wrapping_token", "auth/approle/role/app/secret-id"]);
        bao.env("BAO_ADDR", real.server.url()).finish().success()
    };
    for arguments in [&["read", KEY][..], &["list", "secret/"], &["run", "--from=secret/app", "true"], &["whoami"]] {
        // The first request is an ordinary denial, which spends the token.
        let token = wrap();
        real.command(arguments).env("BAO_TOKEN", &token).finish().failure(4, "");
        real.command(arguments).env("BAO_TOKEN", &token).finish().failure(4, "wrapping token");
    }

    let file = real.fixture.file("wrapped", format!("\u{feff}{}\r\n", wrap()));
    for (name, value) in
        [("OPENBAO_WRAPPED_SECRET_ID", wrap()), ("OPENBAO_WRAPPED_SECRET_ID_FILE", file.display().to_string())]
    {
        let mut run = without_token(real.command(&["run", "--from=secret/app", "env"]));
        run.env("OPENBAO_ROLE_ID", &role_id).env("OPENBAO_AUTH_ROLE", "app").env(name, value);
        let environment = run.finish().quiet();
        assert!(environment.contains("KEY=one") && !environment.contains("WRAPPED"), "{environment}");
        assert!(run.finish().stderr.contains("WRAPPING_TOKEN_SPENT"));
    }
}

#[test]
fn remaining_user_is_reported_only_if_no_logout_revokes_it() {
    let fixture = fixture();
    fixture.add_database("1h");
    let mut command = fixture.command(&["run", "--from=openbao+database://database/app", "true"]);
    command.env("BAO_TOKEN", fixture.token(POLICY)).finish().warning("remains");
    fixture.file(".vault-token", fixture.token(POLICY));
    command.env_remove("BAO_TOKEN").finish().warning("remains");
    let [role_id, secret_id] = approle(fixture.server.address());
    command.env("BAO_ROLE_ID", role_id).env("BAO_SECRET_ID", secret_id).finish().quiet();
}

#[test]
fn token_messages_use_the_commands_terms() {
    let fixture = fixture();
    fixture.add_database("3s");
    let token = fixture.token(POLICY);
    let mut command = fixture.command(&["run", "--from=openbao+database://database/app", "sh", "-c"]);
    command.arg("echo ready; exec sleep 120");
    let limited = fixture.api("POST", "auth/token/create", json!({"policies": ["test"], "no_default_policy": true}));
    command.env("BAO_TOKEN", limited["auth"]["client_token"].as_str().unwrap()).finish().failure(4, "default policy");

    fixture.file(".vault-token", &token);
    let mut process = without_token(command).start();
    process.wait_for("ready");
    fixture.api("POST", "auth/token/revoke", json!({"token": token}));
    process.wait_for("has expired");
    process.signal(Signal::TERM);
    let stderr = process.wait().stderr;
    assert!(!stderr.contains("the function"), "{stderr}");
}

#[test]
fn stored_login_is_not_sent_to_a_server_that_only_an_env_file_names() {
    let (own, other) = (fixture(), fixture());
    let (stored, url) = (own.file(".vault-token", "root"), other.server.url());
    let run = |lines: String| {
        own.file(".env", format!("KEY={KEY}\n{lines}"));
        without_token(own.command(&["run", "--env-file=.env", "printenv", "KEY"]))
    };
    other.server.clear_requests();
    for name in ["BAO_ADDR", "OPENBAO_URL", "BAO_PROXY_ADDR", "BAO_AGENT_ADDR"] {
        assert_eq!(other.server.requests(), []);
        let (mut command, advice) = (run(format!("{name}={url}")), format!("export {name} "));
        command.finish().failure(2, &advice);
        command.env("BAO_TOKEN_PATH", &stored).finish().failure(2, &advice);
        command.env("HASHICORP_TOKEN_FILE", "unused").finish().failure(2, &advice);
        command.env_remove("BAO_TOKEN_PATH").env("OPENBAO_TOKEN_FILE", &stored).finish().failure(2, &advice);
    }
    assert!(other.server.requests().iter().all(|request| request.status >= 400));
    run(format!("OPENBAO_URL={},{url}", own.server.url())).finish().failure(2, url);
    run(format!("BAO_ADDR={url}")).env_remove("BAO_ADDR").finish().failure(2, "only an env file");

    run(format!("OPENBAO_URL={url}/")).env("BAO_ADDR", url).finish().quiet();
    for credential in ["BAO_TOKEN=root", "BAO_TOKEN_PATH=.vault-token", "OPENBAO_TOKEN_FILE=.vault-token"] {
        run(format!("BAO_ADDR={url}\n{credential}")).finish().quiet();
    }
}
