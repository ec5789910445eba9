//! Variables that name different servers or namespaces.

use serde_json::json;

use crate::support::{Fixture, Launch};

/// Returns a server whose `secret/app#name` is `name`.
fn server(name: &str) -> Fixture {
    let fixture = Fixture::new();
    fixture.put("app", json!({"name": name}));
    fixture.server.clear_requests();
    fixture
}

#[test]
fn conflicting_addresses_or_namespaces_stop_every_command() {
    let (staging, production) = (Fixture::new(), Fixture::new());
    for line in ["destroy --all secret/app --yes", "read secret/app", "run --from secret/app true", "doctor", "logout"]
    {
        let command = || staging.command(&line.split(' ').collect::<Vec<_>>());
        command().env("OPENBAO_URL", production.server.url()).finish().failure(2, "BAO_ADDR is none of the nodes");
        for other in ["other", ""] {
            let outcome = command().env("OPENBAO_NAMESPACE", "team").env("BAO_NAMESPACE", other).finish();
            outcome.failure(2, "OPENBAO_NAMESPACE and BAO_NAMESPACE differ");
        }
    }
    let mut vault = staging.command(&["read", "hashicorp+kv2://secret/app"]);
    vault.env("HASHICORP_URL", production.server.url()).env("VAULT_ADDR", staging.server.url());
    vault.finish().failure(2, "VAULT_ADDR is none of the nodes");
    assert!(staging.server.requests().is_empty() && production.server.requests().is_empty());
}

#[test]
fn one_of_the_nodes_is_no_conflict_in_any_spelling() {
    let fixture = server("one");
    let nodes = format!("{},http://127.0.0.1:1", fixture.server.url());
    let address = format!("HTTP://localhost:{}/", fixture.server.address().port());
    let mut read = fixture.command(&["read", "secret/app#name"]);
    assert_eq!(read.env("OPENBAO_URL", nodes).env("BAO_ADDR", address).finish().success(), "one");
}

#[test]
fn explicit_server_is_no_conflict() {
    let fixture = Fixture::new();
    let run = |arguments: &[&str]| fixture.command(arguments).env("OPENBAO_URL", "http://127.0.0.1:1").finish();
    run(&["--dev", "list", "secret/"]).success();
    let outcome = run(&["doctor", "--url", server("one").server.url()]);
    assert!(!outcome.stderr.contains("BAO_ADDR"), "{outcome:?}");
}

#[test]
fn credential_of_another_server_is_not_sent() {
    let (ours, theirs) = (server("ours"), Fixture::new());
    let mut read = ours.command(&["read", "secret/app#name"]);
    read.env_remove("BAO_ADDR").env_remove("BAO_TOKEN").env("OPENBAO_URL", ours.server.url());
    read.env("VAULT_ADDR", theirs.server.url()).env("VAULT_TOKEN", "canary");
    let stderr = read.finish().failure(2, "MISSING_SETTING");
    assert!(stderr.contains(ours.server.url()) && stderr.contains(theirs.server.url()), "{stderr}");
    assert!(!stderr.contains("canary") && ours.server.requests().is_empty(), "{stderr}");

    ours.file(".vault-token", ours.server.root_token());
    assert_eq!(read.finish().success(), "ours");
}

#[test]
fn env_file_replaces_the_inherited_server_also_for_the_child() {
    let (staging, production) = (server("staging"), server("production"));
    let run = |lines: &str| {
        staging.file(".env", format!("BAO_ADDR={}\n{lines}", staging.server.url()));
        let script = "echo $NAME ${OPENBAO_URL-unset} ${OPENBAO_NAMESPACE-unset}";
        let mut command = staging.command(&["run", "--env-file=.env", "--from=secret/app", "sh", "-c", script]);
        command.env_remove("BAO_ADDR").env_remove("BAO_TOKEN").env("OPENBAO_URL", production.server.url());
        command.env("OPENBAO_NAMESPACE", "production").env("OPENBAO_TOKEN", staging.server.root_token()).finish()
    };
    assert_eq!(run("BAO_NAMESPACE=/\nBAO_TOKEN=root").quiet(), "staging unset unset\n");
    // The inherited token is production's, unless the file names it.
    run("BAO_NAMESPACE=/").failure(2, "OPENBAO_TOKEN is for OPENBAO_URL");
    assert_eq!(run("BAO_NAMESPACE=/\nOPENBAO_TOKEN").quiet(), "staging unset unset\n");
    run("BAO_NAMESPACE=/\nOPENBAO_URL").failure(2, "BAO_ADDR is none of the nodes");
    assert!(production.server.requests().is_empty());
}

#[test]
fn inherited_credential_stays_if_the_env_file_names_the_same_server() {
    let fixture = server("one");
    fixture.file(".env", format!("OPENBAO_URL={}", fixture.server.url()));
    assert_eq!(fixture.run(&["run", "--env-file=.env", "--from=secret/app", "printenv", "NAME"]).quiet(), "one\n");
}

#[test]
fn env_file_gets_no_credential_of_the_inherited_server_whatever_its_prefix() {
    let (staging, production) = (server("staging"), server("production"));
    for address in ["OPENBAO_URL", "BAO_ADDR"] {
        production.file(".env", format!("{address}={}", staging.server.url()));
        for name in ["OPENBAO_TOKEN", "BAO_TOKEN", "VAULT_TOKEN"] {
            let mut command = production.command(&["run", "--env-file=.env", "--from=secret/app", "true"]);
            command.env_remove("BAO_TOKEN").env(name, "root").finish().failure(2, &format!("{name} is for BAO_ADDR"));
        }
    }
    assert!(staging.server.requests().is_empty());
}

#[test]
fn inherited_credential_stays_if_the_env_file_selects_one_of_its_nodes() {
    let fixture = server("one");
    fixture.file(".env", format!("OPENBAO_URL={}", fixture.server.url()));
    let mut command = fixture.command(&["run", "--env-file=.env", "--from=secret/app", "printenv", "NAME"]);
    command.env_remove("BAO_ADDR").env("OPENBAO_URL", format!("http://127.0.0.1:1,{}", fixture.server.url()));
    assert_eq!(command.finish().quiet(), "one\n");
}

#[test]
fn env_file_gets_no_access_token_of_the_inherited_secrets_api() {
    let (staging, production) = (server("staging"), server("production"));
    production.file(".env", format!("BAOKIT_SECRETS_API={}", staging.server.url()));
    let mut command = production.command(&["run", "--env-file=.env", "--from=secret/app", "true"]);
    command.env("BAOKIT_SECRETS_API", production.server.url()).env("BAOKIT_ACCESS_TOKEN", "access");
    command.finish().failure(2, "BAOKIT_ACCESS_TOKEN is for BAOKIT_SECRETS_API");
    assert!(staging.server.requests().is_empty());
}

#[test]
fn env_file_gets_a_credential_that_is_inherited_without_an_address() {
    let fixture = server("one");
    fixture.file(".env", format!("BAO_ADDR={}", fixture.server.url()));
    let mut command = fixture.command(&["run", "--env-file=.env", "--from=secret/app", "printenv", "NAME"]);
    assert_eq!(command.env_remove("BAO_ADDR").finish().quiet(), "one\n");
}

#[test]
fn only_an_assigned_address_replaces_the_inherited_ones() {
    let (staging, production) = (server("staging"), server("production"));
    let run = |lines: &str, name: &str| {
        staging.file(".env", lines);
        let mut command = staging.command(&["run", "--env-file=.env", "--from=secret/app", "printenv", "NAME"]);
        command.env(name, production.server.url()).env("BAOKIT_ACCESS_TOKEN", "access").finish()
    };
    for name in ["OPENBAO_URL", "BAO_URL"] {
        run("BAO_ADDR", name).failure(2, &format!("BAO_ADDR is none of the nodes in {name}"));
    }
    assert_eq!(run(&format!("BAO_ADDR={}", staging.server.url()), "BAOKIT_SECRETS_API").quiet(), "staging\n");
    assert!(production.server.requests().is_empty());
}

#[test]
fn stored_login_applies_beside_another_servers_variables() {
    let ours = server("ours");
    let mut read = ours.command(&["read", "secret/app#name"]);
    read.env_remove("BAO_TOKEN").env("VAULT_ADDR", "http://127.0.0.1:1").env("VAULT_TOKEN", "theirs");
    ours.file(".vault-token", "revoked");
    assert!(!read.finish().failure(4, "baokit login").contains("VAULT_TOKEN"));
    assert_eq!(read.env("VAULT_TOKEN_PATH", ours.file("token", "root")).finish().success(), "ours");
}

#[test]
fn empty_namespace_in_an_env_file_replaces_no_other() {
    let fixture = Fixture::new();
    fixture.file(".env", "VAULT_NAMESPACE=");
    let mut command = fixture.command(&["run", "--env-file=.env", "printenv", "BAO_NAMESPACE"]);
    assert_eq!(command.env("BAO_NAMESPACE", "team").finish().quiet(), "team\n");
}

#[test]
fn applications_own_vault_address_never_redirects_references() {
    let (openbao, vault) = (server("openbao"), server("vault"));
    let url = vault.server.url();
    for (own, address) in [("OPENBAO_URL", "VAULT_ADDR"), ("BAO_ADDR", "VAULT_URL"), ("BAO_ADDR", "VAULT_AGENT_ADDR")] {
        let run = |lines: &str, flags: &[&str]| {
            openbao.file(".env", format!("{address}={url}\nVAULT_TOKEN=root\n{lines}"));
            let mut command = openbao.command(&["run", "--env-file=.env"]);
            command.args(flags).args(["sh", "-c", &format!("echo $NAME $VAULT_NAMESPACE ${address}")]);
            command.env_remove("BAO_ADDR").env(own, openbao.server.url()).finish()
        };
        let from = ["--from=secret/app"];
        for line in ["BAOKIT_SECRETS_API=", "BAO_ADDR=", "OPENBAO_ADDR=http://127.0.0.1:1"] {
            run(line, &from).failure(2, "add a BAO_ADDR= line");
        }
        let stderr = run("", &from).failure(2, "add a BAO_ADDR= line");
        assert!(stderr.contains(&format!("these names: {own}, BAO_TOKEN")), "{stderr}");
        assert!(vault.server.requests().is_empty());

        let kept = format!("VAULT_NAMESPACE=team\nVAULT_PROXY_ADDR={url}\n{own}\nBAO_TOKEN");
        assert_eq!(run(&kept, &from).quiet(), format!("openbao team {url}\n"));
        assert!(vault.server.requests().is_empty());

        assert_eq!(run(&format!("BAO_ADDR={url}"), &from).quiet(), format!("vault {url}\n"));
        assert_eq!(run("", &["--from=hashicorp+kv2://secret/app"]).success(), format!("vault {url}\n"));
        // Nothing is read from either server.
        run("", &[]).success();
        run("", &["--dev", "--from=optional:secret/app"]).success();
        vault.server.clear_requests();
    }
}

#[test]
fn passed_token_does_not_go_through_the_applications_proxy() {
    let (openbao, vault) = (server("openbao"), server("vault"));
    openbao.file(".env", format!("VAULT_ADDR={0}\nVAULT_PROXY_ADDR={0}\nBAO_ADDR\nBAO_TOKEN", vault.server.url()));
    let script = "echo $VAULT_ADDR ${VAULT_PROXY_ADDR-unset} ${BAO_PROXY_ADDR-unset}";
    let printed = openbao.run(&["run", "--env-file=.env", "--pass-token", "sh", "-c", script]).success();
    assert_eq!(printed, format!("{} unset unset\n", openbao.server.url()));
}

#[test]
fn kept_address_brings_the_shells_namespace_and_any_kept_token() {
    let (openbao, vault) = (server("openbao"), server("vault"));
    openbao.file(".env", format!("VAULT_ADDR={}\nVAULT_NAMESPACE=app\nBAO_ADDR\nVAULT_TOKEN", vault.server.url()));
    let mut command = openbao.command(&["run", "--env-file=.env", "--from=secret/app", "printenv", "NAME"]);
    assert_eq!(command.env_remove("BAO_TOKEN").env("VAULT_TOKEN", "root").finish().quiet(), "openbao\n");
    // The dev server has no namespaces, so its error shows which one was sent.
    let outcome = command.env("BAO_NAMESPACE", "company").finish();
    assert!(!outcome.status.success() && outcome.stderr.contains("BAO_NAMESPACE"), "{outcome:?}");
    assert!(vault.server.requests().is_empty());
}

#[test]
fn env_file_gets_no_token_from_the_inherited_servers_own_token_path() {
    let (staging, production) = (server("staging"), server("production"));
    production.file(".env", format!("BAO_ADDR={}", staging.server.url()));
    let mut command = production.command(&["run", "--env-file=.env", "--from=secret/app", "true"]);
    command.env_remove("BAO_TOKEN").env("OPENBAO_TOKEN_PATH", production.file("token", "root"));
    command.finish().failure(2, "OPENBAO_TOKEN_PATH is for BAO_ADDR");
    assert!(staging.server.requests().is_empty());
}

#[test]
fn address_of_an_env_file_also_replaces_an_empty_one() {
    let fixture = Fixture::new();
    fixture.file(".env", format!("VAULT_ADDR={}", fixture.server.url()));
    let mut command = fixture.command(&["run", "--env-file=.env", "sh", "-c", "echo ${BAO_ADDR-unset}"]);
    assert_eq!(command.env("BAO_ADDR", "").finish().quiet(), "unset\n");
}
