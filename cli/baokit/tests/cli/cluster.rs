//! The command on a real server with Raft storage, behind HAProxy.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;
use std::time::Duration;

use baokit_openbao::{Proxy, Server, Version, free_address};
use serde_json::json;

use crate::proxy::{self, Hook};
use crate::support::{Fixture, Launch, Real, api, mock, wait_until};

/// Starts a server that accepts the token `root`, and has KVv2 at `secret/`.
pub fn raft_server() -> Real {
    let server = Server::start_uninitialized(Version::V2_7_2).unwrap();
    let unsealing = server.initialize().unwrap();
    server.unseal(&unsealing).unwrap();
    let headers = [("X-Vault-Token".to_owned(), unsealing.root_token)];
    baokit_openbao::wire::exchange(server.address(), "POST", "/v1/auth/token/create", &headers, br#"{"id":"root"}"#)
        .unwrap();
    api(server.address(), "POST", "sys/mounts/secret", json!({"type": "kv-v2"}));
    Real { server, fixture: Fixture::new() }
}

fn through_proxy(real: &Real, rules: &str, arguments: &[&str]) -> (Proxy, Command) {
    let proxy = Proxy::haproxy(free_address().unwrap(), &[&real.server], rules).unwrap();
    let mut command = real.command(arguments);
    command.env("BAO_ADDR", proxy.url());
    (proxy, command)
}

#[test]
#[ignore = "needs HAProxy"]
fn run_reads_thirty_secrets_with_few_requests_and_connections() {
    let real = raft_server();
    let rules = "log stdout format raw daemon\n option dontlognull\n log-format '%cp %HP'";
    let (proxy, mut command) = through_proxy(&real, rules, &["run", "--render-all", "--", "sh", "-c", "echo $S0 $S29"]);
    for number in 0..30 {
        real.write(&format!("secret/{number}"), json!({"key": number}));
        command.env(format!("S{number}"), format!("openbao+kv2://secret/{number}#key"));
    }
    assert_eq!(command.env("TENANT_ALLOWED_MOUNTS", "secret").finish().success(), "0 29\n");
    let ports = || -> Vec<String> {
        proxy.log().unwrap().lines().filter_map(|line| Some(line.split_once(" /v1/")?.0.to_owned())).collect()
    };
    wait_until("the reads are logged", || ports().len() >= 30);
    let (requests, connections) = (ports().len(), BTreeSet::from_iter(ports()).len());
    println!("{requests} requests on {connections} connections");
    assert!(requests <= 32 && connections <= 8);
}

#[test]
#[ignore = "needs HAProxy"]
fn doctor_reports_proxy_that_removes_a_consistency_header() {
    let real = raft_server();
    let report = |rules| {
        let (_proxy, mut command) = through_proxy(&real, rules, &["doctor"]);
        command.finish().stdout
    };
    assert!(!report("").contains("HEADER_REMOVED"));
    for (rules, expected) in [
        ("http-request del-header X-Vault-Index", "removes X-Vault-Index from requests"),
        ("http-request del-header X-Vault-Inconsistent", "removes X-Vault-Inconsistent from requests"),
        ("http-response del-header X-Vault-Index", "removes X-Vault-Index from responses"),
    ] {
        let report = report(rules);
        assert!(report.contains(expected) && report.matches(" removes ").count() == 1, "{report}");
    }
}

#[test]
fn folder_copy_waits_for_a_paused_leader() {
    let real = raft_server();
    for name in ["old", "recent"] {
        real.write(&format!("secret/app/{name}"), json!({"key": name}));
    }
    let leader = proxy::Proxy::start(&real);
    // This standby hasn't replicated the recent secret. It leaves all reads but lists to the leader.
    let standby = mock(|head| {
        if head.contains("sys/health") {
            return Some((429, json!({"initialized": true, "sealed": false, "standby": true})));
        }
        head.contains("list=true").then(|| (200, json!({"data": {"keys": ["old"]}})))
    });
    let copy = |flags: &[&str]| {
        // The pause outlasts the command's first attempt and its liveness query, so that it reaches the standby.
        leader.reset(Hook::once(|_, target| target.contains("list=true"), || thread::sleep(Duration::from_secs(6))));
        let mut command = real.command(&["copy", "-r", "secret/app/", "secret/new/"]);
        command.args(flags).env("BAO_ADDR", format!("{},{standby}", leader.url())).finish()
    };
    copy(&["--dry-run"]).warning("would copy 1 of 1");
    copy(&[]).warning("copied 2 of 2");
}

#[test]
fn delete_reports_control_group() {
    let real = Real::new();
    real.write("secret/app", json!({"key": "value"}));
    let factor = json!({"controlled_capabilities": ["delete"], "identity": {"group_names": ["ops"], "approvals": 1}});
    let rule = json!({"capabilities": ["read", "delete"], "control_group": {"ttl": "1h", "factor": {"ops": factor}}});
    real.post("sys/policies/acl/app", json!({"policy": json!({"path": {"secret/*": rule}}).to_string()}));
    real.post("sys/auth/userpass", json!({"type": "userpass"}));
    real.post("auth/userpass/users/app", json!({"password": "password", "token_policies": "app"}));
    let login = real.post("auth/userpass/login/app", json!({"password": "password"}));
    let token = login["auth"]["client_token"].as_str().unwrap();
    let outcome = real.command(&["delete", "secret/app"]).env("BAO_TOKEN", token).finish();
    assert!(!outcome.status.success() && outcome.stderr.contains("APPROVAL_REQUIRED"), "{outcome:?}");
}
