//! How the command finds its server, credential and mounts, and its exit codes.

use std::net::TcpListener;
use std::process::Command;

use axum::extract::Request;
use baokit::{Caller, Client, Enforcer, SecretsApi};
use baokit_openbao::{Server, Version};
use serde_json::{Value, json};

use crate::support::{Fixture, Launch, api, mock};

const KEY: &str = "openbao+kv2://secret/app#key";
const NESTED: &str = "openbao+kv2://team/kv/app#key";

fn with_secrets() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "value"}));
    fixture.api("POST", "sys/mounts/team/kv", json!({"type": "kv", "options": {"version": "2"}}));
    fixture.api("POST", "team/kv/data/app", json!({"data": {"key": "nested"}}));
    fixture
}

fn read_without_token(fixture: &Fixture) -> Command {
    let mut command = fixture.command(&["read", KEY]);
    command.env_remove("BAO_TOKEN");
    command
}

#[test]
fn token_file_is_the_last_resort() {
    let fixture = with_secrets();
    read_without_token(&fixture).finish().failure(2, "baokit login");
    for content in ["root", "root\n", "\u{feff}root\r\n"] {
        fixture.file(".vault-token", content);
        assert_eq!(read_without_token(&fixture).finish().success(), "value");
    }
    fixture.file(".vault-token", "expired-token");
    assert!(!read_without_token(&fixture).finish().failure(4, "").contains("expired-token"));
    assert_eq!(fixture.run(&["read", KEY]).success(), "value");
}

#[test]
fn token_path_replaces_the_default_file() {
    let fixture = with_secrets();
    fixture.file(".vault-token", "expired-token");
    let path = fixture.file("token", "root\n");
    assert_eq!(read_without_token(&fixture).env("BAO_TOKEN_PATH", path).finish().success(), "value");

    fixture.file(".vault-token", "root");
    let outcome = read_without_token(&fixture).env("BAO_TOKEN_PATH", "./missing").finish();
    assert!(!outcome.status.success() && outcome.stderr.contains("BAO_TOKEN_PATH ./missing"), "{outcome:?}");
}

#[test]
fn token_helper_replaces_both_files() {
    let fixture = with_secrets();
    let expired = fixture.file(".vault-token", "expired-token");
    let helper = fixture.script("helper", r#"test "$1" = get && echo root"#);
    let configs = [
        format!("token_helper = {helper:?}"),
        format!("\u{feff}# token_helper = \"/old\"\r\n  token_helper={helper:?} # comment\r\n"),
        json!({"token_helper": helper}).to_string(),
    ];
    for config in configs {
        fixture.file(".bao", config);
        assert_eq!(read_without_token(&fixture).env("BAO_TOKEN_PATH", &expired).finish().success(), "value");
    }
    let config = fixture.file("other.hcl", "token_helper = \"relative\"");
    read_without_token(&fixture).env("BAO_CONFIG_PATH", &config).finish().failure(2, "absolute path");
    // The configuration is irrelevant if the environment has a credential.
    fixture.command(&["read", KEY]).env("BAO_CONFIG_PATH", &config).finish().success();
}

#[test]
fn token_helper_failures_are_named() {
    let fixture = with_secrets();
    for (number, (body, code, message)) in [
        ("exit 7", 1, "exit status: 7"),
        ("true", 2, "baokit login"),
        ("exec head -c 1000000 /dev/zero", 1, "longer than"),
    ]
    .iter()
    .enumerate()
    {
        fixture.file(".bao", format!("token_helper = {:?}", fixture.script(&format!("helper{number}"), body)));
        read_without_token(&fixture).finish().failure(*code, message);
    }
}

#[test]
fn works_after_a_real_bao_login() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let call = |path, body| api(server.address(), "POST", path, body);
    call("sys/mounts/team/kv", json!({"type": "kv", "options": {"version": "2"}}));
    call("sys/policies/acl/team", json!({"policy": r#"path "team/kv/data/*" { capabilities = ["create", "read"] }"#}));
    let token = call("auth/token/create", json!({"policies": ["team"]}))["auth"]["client_token"].clone();

    for storage in ["default", "path", "helper"] {
        let fixture = Fixture::new();
        let configure = |mut command: Command| {
            command.env("BAO_ADDR", server.url()).env_remove("BAO_TOKEN");
            command.envs((storage == "path").then(|| ("BAO_TOKEN_PATH", fixture.home().join("token"))));
            command
        };
        if storage == "helper" {
            let helper =
                fixture.script("helper", "case $1 in get) cat kept 2>/dev/null || true;; store) cat >kept;; esac");
            fixture.file(".bao", format!("token_helper = {helper:?}"));
        }
        let mut bao = configure(fixture.program(Version::V2_7_2.binary().unwrap()));
        bao.args(["login", "-no-print", "-"]).feed(token.as_str().unwrap()).success();
        assert_eq!(fixture.home().join(".vault-token").exists(), storage == "default");

        let uri = format!("openbao+kv2://team/kv/{storage}#key");
        configure(fixture.command(&["write", &uri])).feed("value").success();
        assert_eq!(configure(fixture.command(&["read", &uri])).finish().success(), "value");
        configure(fixture.command(&["read", KEY])).finish().failure(4, "PERMISSION_DENIED");
    }
}

#[test]
fn nested_mounts_are_found_with_one_login() {
    let fixture = with_secrets();
    fixture.token(r#"path "*" { capabilities = ["create", "read", "list"] }"#);
    fixture.api("POST", "sys/auth/approle", json!({"type": "approle"}));
    fixture.api("POST", "auth/approle/role/app", json!({"token_policies": ["test"]}));
    let role = fixture.api("GET", "auth/approle/role/app/role-id", Value::Null);
    let secret = fixture.api("POST", "auth/approle/role/app/secret-id", json!({}));
    fixture.file(".vault-token", "expired-token");

    let mut copy = fixture.command(&["copy", "openbao+kv2://team/kv/app", "openbao+kv2://secret/copy"]);
    copy.env_remove("BAO_TOKEN").env("OPENBAO_ROLE_ID", role["data"]["role_id"].as_str().unwrap());
    copy.env("OPENBAO_SECRET_ID", secret["data"]["secret_id"].as_str().unwrap()).finish().success();
    assert_eq!(fixture.get("copy"), json!({"key": "nested"}));
    assert_eq!(fixture.server.requests().iter().filter(|request| request.target.ends_with("/login")).count(), 1);
    assert_eq!(fixture.run(&["list", "openbao+kv2://team/kv/"]).success(), "app\n");
}

#[test]
fn allowed_mounts_apply_if_set() {
    let fixture = with_secrets();
    let run = |arguments| fixture.command(arguments).env("TENANT_ALLOWED_MOUNTS", "team/kv").finish();
    fixture.server.clear_requests();
    run(&["read", KEY]).failure(4, "TENANT_MOUNT_MISMATCH");
    run(&["read", KEY, "--dev"]).failure(4, "TENANT_MOUNT_MISMATCH");
    assert_eq!(run(&["read", NESTED]).success(), "nested");
    assert_eq!(fixture.server.requests().len(), 1);
}

#[test]
fn dev_ignores_the_configured_server() {
    let fixture = with_secrets();
    fixture.server.clear_requests();
    fixture.run(&["--dev", "read", KEY]).failure(3, "SECRET_NOT_FOUND");
    assert_eq!(fixture.command(&["write", KEY, "--dev"]).feed("new").success(), "Wrote version 1.\n");
    fixture.run(&["read", KEY, "--seed", "seed.json"]).failure(2, "--dev");
    assert_eq!(fixture.server.requests(), []);
}

/// Serves the Secrets API in front of the fixture's server, for the access token `access`.
pub fn secrets_api(fixture: &Fixture) -> String {
    let client = Client::builder().url(fixture.server.url()).token("root").allowed_mounts(["secret", "team/kv"]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    listener.set_nonblocking(true).unwrap();
    let authenticate = async |mut request: Request| {
        if request.headers().get("authorization").is_some_and(|value| value == "Bearer access") {
            let mut caller = Caller::anonymous();
            caller.subject = Some("tester".to_owned());
            request.extensions_mut().insert(caller);
        }
        request
    };
    // The issuer is required, but no test sends a JWT.
    let issuer = fixture.server.url().to_owned();
    let settings = move |name: &str| match name {
        "SECRETS_API_REQUIRE_AUTH" => Some("true".to_owned()),
        "OIDC_ISSUER" => Some(issuer.clone()),
        // The caller has no scopes.
        "SECRETS_ENFORCE_SCOPES" => Some("false".to_owned()),
        "TENANT_SALT" => Some("the salt of these tests".to_owned()),
        _ => None,
    };
    std::thread::spawn(move || {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let enforcer = Enforcer::builder_from_lookup(client.build().unwrap(), settings).unwrap().build().unwrap();
            let app =
                baokit::axum::router(SecretsApi::new(enforcer)).layer(axum::middleware::map_request(authenticate));
            axum::serve(tokio::net::TcpListener::from_std(listener).unwrap(), app).await
        })
    });
    url
}

#[test]
fn secrets_api_gets_the_access_token() {
    let fixture = with_secrets();
    let url = secrets_api(&fixture);
    // If it reached OpenBao or the API, this token would be rejected.
    let command = |arguments: &[&str]| {
        let mut command = fixture.command(arguments);
        command.env("BAO_TOKEN", "unused").env("BAOKIT_ACCESS_TOKEN", "access").env("BAOKIT_SECRETS_API", &url);
        command
    };
    let mut with_flag = command(&["read", NESTED, "--secrets-api", &url]);
    assert_eq!(with_flag.env_remove("BAOKIT_SECRETS_API").finish().success(), "nested");
    with_flag.env("BAOKIT_ACCESS_TOKEN", "wrong").finish().failure(4, "");
    with_flag.env_remove("BAOKIT_ACCESS_TOKEN").finish().failure(2, "BAOKIT_ACCESS_TOKEN");

    let mut with_role = command(&["read", KEY]);
    with_role.env_remove("BAO_TOKEN").env("OPENBAO_ROLE_ID", "role").env("OPENBAO_SECRET_ID", "secret");
    assert_eq!(with_role.finish().success(), "value");
    command(&["read", KEY]).env("TENANT_ALLOWED_MOUNTS", "team/kv").finish().failure(4, "TENANT_MOUNT_MISMATCH");
    command(&["read", "openbao+kv2://secret/missing"]).finish().failure(3, "SECRET_NOT_FOUND");

    let (secret, folder) = ("openbao+kv2://secret/app", "openbao+kv2://secret/");
    let operations: [&[&str]; 10] = [
        &["write", KEY],
        &["patch", KEY],
        &["rotate", KEY, "--create"],
        &["versions", secret],
        &["list", folder],
        &["search", folder, "app"],
        &["delete", secret],
        &["undelete", secret, "4"],
        &["destroy", secret, "1"],
        &["move", secret, "openbao+kv2://secret/moved"],
    ];
    for arguments in operations {
        command(arguments).feed("new").success();
    }
    assert_eq!(fixture.get("moved"), json!({"key": "new"}));
    command(&["rotate", NESTED]).feed("new").success();
    command(&["rotate", "openbao+kv2://secret/moved#kye"]).feed("new").failure(3, "FRAGMENT_NOT_FOUND");
    command(&["destroy", "openbao+kv2://secret/moved", "9"]).finish().failure(3, "there is no version 9");
    command(&["rotate", NESTED, "--generate", "--create"]).finish().failure(2, "supply it");
}

#[test]
fn exit_codes_distinguish_failures() {
    let fixture = with_secrets();
    fixture.run(&["reed", KEY]).failure(2, "read");
    fixture.run(&["read", "vault://secret/app"]).failure(2, "openbao+kv2://");
    fixture.command(&["read", KEY]).env("BAO_TIMEOUT", "soon").finish().failure(2, "BAO_TIMEOUT");
    fixture.run(&["read", "openbao+kv2://secret/missing"]).failure(3, "SECRET_NOT_FOUND");
    fixture.run(&["read", "openbao+kv2://secret/app#missing"]).failure(3, "FRAGMENT_NOT_FOUND");
    fixture.run(&["read", "openbao+kv2://missing/app"]).failure(3, "MOUNT_NOT_FOUND");
    let token = fixture.token(r#"path "team/*" { capabilities = ["read"] }"#);
    fixture.command(&["read", KEY]).env("BAO_TOKEN", token).finish().failure(4, "PERMISSION_DENIED");
    fixture.server.with_model(|model| model.seal());
    fixture.command(&["read", KEY]).env("BAO_TIMEOUT", "1").finish().failure(5, "");
}

#[test]
fn lost_response_to_a_change_is_indeterminate() {
    let url = mock(|request| match request.split(' ').take(2).collect::<Vec<_>>()[..] {
        ["DELETE", _] => None,
        [_, "/v1/secret/metadata/app"] => Some((403, json!({"errors": ["permission denied"]}))),
        _ => Some((200, json!({"data": {"path": "secret/", "type": "kv", "options": {"version": "2"}}}))),
    });
    let fixture = Fixture::new();
    let mut delete = fixture.command(&["delete", "openbao+kv2://secret/app"]);
    delete.env("BAO_ADDR", url).env("TENANT_ALLOWED_MOUNTS", "secret").finish().failure(6, "INDETERMINATE");
}

#[test]
fn built_in_mount_is_a_usage_error() {
    let error = Fixture::new().run(&["read", "openbao+kv2://sys/health"]).failure(2, "must name a KV mount");
    assert!(!error.contains("TENANT_ALLOWED_MOUNTS"), "{error}");
}
