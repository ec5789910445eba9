//! A command revokes the token of its own login.

use std::time::Duration;

use baokit_openbao::{Proxy, Settings};
use rustix::process::Signal;
use serde_json::json;

use crate::support::{Fixture, LIVENESS, Launch, Real, mock};
use crate::tokens::approle;

/// Returns the number of revoked tokens since the last call.
fn revocations(fixture: &Fixture) -> usize {
    let requests = fixture.server.requests();
    fixture.server.clear_requests();
    requests.iter().filter(|it| it.target.ends_with("/revoke-self") && it.status < 300).count()
}

#[test]
fn own_login_is_revoked_unless_a_lease_outlives_the_command() {
    let fixture = Fixture::new();
    fixture.put("app", json!({"key": "one"}));
    fixture.add_database("1h");
    fixture.file("kv", "{{ openbao+kv2://secret/app#key }}");
    fixture.file("lease", "{{ openbao+database://database/app#username }}");
    let [role_id, secret_id] = approle(fixture.server.address());
    let policy = r#"path "secret/*" { capabilities = ["read"] }
        path "database/*" { capabilities = ["read"] }"#;
    fixture.api("POST", "sys/policies/acl/app", json!({"policy": policy}));
    let command = |line: &str| {
        let mut command = fixture.command(&line.split(' ').collect::<Vec<_>>());
        command.env_remove("BAO_TOKEN").env("BAO_ROLE_ID", &role_id).env("BAO_SECRET_ID", &secret_id);
        command
    };
    for (line, code, revoked) in [
        ("read secret/app", 0, 1),
        ("read secret/missing", 3, 1),
        ("read database/creds/app", 2, 1),
        ("export secret/app", 0, 1),
        ("whoami", 0, 1),
        ("doctor", 1, 1),
        ("run --from=secret/app true", 0, 1),
        ("run --from=secret/missing true", 3, 1),
        ("run --file=KEY=secret/app#key true", 0, 1),
        ("inject kv", 0, 1),
        ("inject lease", 0, 0),
    ] {
        let outcome = command(line).finish();
        assert_eq!((outcome.status.code(), revocations(&fixture)), (Some(code), revoked), "{line}: {outcome:?}");
    }
    let mut watch = command("watch secret/app").start();
    watch.wait_for("version 1");
    watch.signal(Signal::TERM);
    assert_eq!((watch.wait().status.code(), revocations(&fixture)), (Some(143), 1));

    fixture.file(".vault-token", "root");
    for token in ["root", ""] {
        fixture.command(&["read", "secret/app"]).env("BAO_TOKEN", token).finish().quiet();
        assert_eq!(revocations(&fixture), 0);
    }
}

#[test]
fn token_that_an_agent_forces_is_never_revoked() {
    let real = Real::new();
    real.write("secret/app", json!({"key": "one"}));
    let [role_id, secret_id] = approle(real.server.address());
    let forced = Settings::from_iter([("api_proxy".to_owned(), json!({"use_auto_auth_token": "force"}))]);
    let agent = Proxy::agent(&real.server, &role_id, &secret_id, &forced).unwrap();
    let through_agent = |line: &str| {
        let mut command = real.command(&line.split(' ').collect::<Vec<_>>());
        command.env_remove("BAO_TOKEN").env("BAO_ADDR", agent.url());
        command
    };
    for line in ["read secret/app#key", "run --from=secret/app printenv KEY"] {
        let outcome = through_agent(line).env("BAO_ROLE_ID", &role_id).env("BAO_SECRET_ID", &secret_id).finish();
        assert_eq!(outcome.warning("replaces the client's token").trim_end(), "one");
    }
    let stored = real.fixture.file(".vault-token", "root");
    through_agent("logout").finish().failure(1, "replaces the token");
    assert!(stored.exists());
    assert_eq!(through_agent("read secret/app#key").finish().quiet(), "one");
}

#[test]
fn logout_leaves_the_token_of_any_other_proxy_alone() {
    let url = mock(|request| {
        assert!(request.contains("/lookup-self") || request.contains(LIVENESS), "{request}");
        Some((200, json!({"data": {"id": "the-proxys", "accessor": "other", "policies": [], "ttl": 600}})))
    });
    let fixture = Fixture::new();
    fixture.file(".vault-token", "own");
    fixture.command(&["logout"]).env("BAO_ADDR", url).finish().failure(1, "replaces the token");
}

#[test]
fn logins_through_a_caching_agent_get_their_own_tokens() {
    let real = Real::new();
    let [role_id, secret_id] = approle(real.server.address());
    real.post("sys/auth/userpass", json!({"type": "userpass"}));
    real.post("auth/userpass/users/ann", json!({"password": "password"}));
    let cache = Settings::from_iter([("cache".to_owned(), json!({}))]);
    let agent = Proxy::agent(&real.server, &role_id, &secret_id, &cache).unwrap();
    let tokens = [(); 2].map(|()| {
        real.command(&["login", "--username=ann"]).env("BAO_ADDR", agent.url()).feed("password\n").success();
        std::fs::read_to_string(real.fixture.home().join(".vault-token")).unwrap()
    });
    assert_ne!(tokens[0], tokens[1]);
}

#[test]
fn revocation_without_response_only_causes_a_warning() {
    let url = mock(|request| {
        if request.contains("/revoke-self") {
            std::thread::sleep(Duration::from_secs(100));
        }
        if request.contains("/lookup-self") {
            return Some((200, json!({"data": {"accessor": "a", "policies": [], "ttl": 600}})));
        }
        let data = json!({"data": {"key": "one"}, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z"}});
        Some((200, json!({"auth": {"client_token": "t", "lease_duration": 600, "renewable": true}, "data": data})))
    });
    let fixture = Fixture::new();
    let mut run = fixture.command(&["run", "--from=secret/app", "printenv", "KEY"]);
    run.env_remove("BAO_TOKEN").env("BAO_ADDR", url).env("BAO_ROLE_ID", "role").env("BAO_SECRET_ID", "secret");
    run.env("TENANT_ALLOWED_MOUNTS", "secret").env("BAO_TIMEOUT", "100");
    assert_eq!(run.finish().warning("stays valid until it expires"), "one\n");
}

#[test]
fn token_in_place_of_its_path_is_not_quoted() {
    let fixture = Fixture::new();
    let outcome = fixture.command(&["logout"]).env_remove("BAO_TOKEN").env("BAO_TOKEN_PATH", "hvs.hunter2").finish();
    assert!(outcome.stdout.contains("the token's file") && !format!("{outcome:?}").contains("hunter2"), "{outcome:?}");
}
