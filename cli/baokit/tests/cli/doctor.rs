//! Compares doctor's findings about `patch` with how a real server merges policies.

use serde_json::{Value, json};

use crate::cluster::raft_server;
use crate::support::Launch;

const UPDATE: &[&str] = &["read", "update"];
const PATCH: &[&str] = &["read", "update", "patch"];

fn rule(capabilities: &[&str], controlled: &[&str]) -> Value {
    let mut rule = json!({"capabilities": capabilities});
    if !controlled.is_empty() {
        let factor =
            json!({"controlled_capabilities": controlled, "identity": {"group_names": ["ops"], "approvals": 1}});
        rule["control_group"] = json!({"ttl": "1h", "factor": {"ops": factor}});
    }
    rule
}

#[test]
fn patch_findings_consider_every_policy_for_a_path() {
    // A key write uses `PATCH` if there are other keys to keep, and the server can have standbys.
    let real = raft_server();
    real.write("secret/app", json!({"key": "one", "other": "kept"}));
    real.post("sys/auth/userpass", json!({"type": "userpass"}));
    // The order of the names counts, and not that of this list.
    real.post("auth/userpass/users/app", json!({"password": "password", "token_policies": ["b", "a"]}));
    let login = real.post("auth/userpass/login/app", json!({"password": "password"}));
    let token = login["auth"]["client_token"].as_str().unwrap();
    for (a, b, skips_approval) in [
        (rule(UPDATE, &["update"]), rule(UPDATE, &[]), false),
        (rule(UPDATE, &["update"]), rule(PATCH, &[]), true),
        (rule(UPDATE, &["update"]), rule(PATCH, &["update", "patch"]), true),
        (rule(UPDATE, &["update", "patch"]), rule(PATCH, &[]), false),
        (rule(PATCH, &[]), rule(UPDATE, &["update", "patch"]), true),
        (rule(PATCH, &["update", "patch"]), rule(UPDATE, &["update"]), false),
    ] {
        for (name, rule) in [("a", &a), ("b", &b)] {
            let policy = json!({"path": {"secret/data/app": rule}}).to_string();
            real.post(&format!("sys/policies/acl/{name}"), json!({"policy": policy}));
        }
        let write = real.command(&["write", "secret/app#key"]).env("BAO_TOKEN", token).feed(format!("{a} {b}"));
        assert_eq!(write.status.success(), skips_approval, "{a} {b}: {write:?}");
        assert_eq!(write.stderr.contains("APPROVAL_REQUIRED"), !skips_approval, "{a} {b}: {write:?}");
        let report = real.run(&["doctor", "--json"]).stdout;
        assert_eq!(report.contains("POLICY_PATCH_UNAPPROVED"), skips_approval, "{a} {b}: {report}");
        assert!(!report.contains("POLICY_NO_PATCH"), "{a} {b}: {report}");
    }
}
