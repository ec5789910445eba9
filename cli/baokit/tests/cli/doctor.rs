//! Compares doctor's findings about policies with how a real server applies them.

use std::collections::BTreeSet;

use baokit_openbao::wire::exchange;
use serde_json::{Value, json};

use crate::cluster::raft_server;
use crate::support::{Launch, Real};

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

/// Returns the rules that doctor suggests for each of its findings about the policy `shop`, with their codes.
fn suggestions(real: &Real) -> Vec<(String, String)> {
    let report: Value = serde_json::from_str(&real.run(&["doctor", "--json"]).stdout).unwrap();
    let findings = report["findings"].as_array().unwrap().iter();
    let about_shop = findings.filter(|finding| finding["what"].as_str().unwrap().starts_with("the policy shop "));
    let suggestion = |finding: &Value| {
        let rules = finding["fix"].as_str().unwrap().lines().filter(|line| line.starts_with("path "));
        (finding["code"].as_str().unwrap().to_owned(), rules.collect::<Vec<_>>().join("\n"))
    };
    about_shop.map(suggestion).collect()
}

#[test]
fn following_doctor_repairs_rules_that_match_no_secret() {
    let real = raft_server();
    for name in ["app", "admin"] {
        real.write(&format!("secret/shop/{name}"), json!({"key": "value"}));
    }
    let set_policy = |text: &str| real.post("sys/policies/acl/shop", json!({"policy": text}));
    let token = real.post("auth/token/create", json!({"policies": ["shop"]}))["auth"]["client_token"].clone();
    let may_read = |path: &str| {
        let headers = [("X-Vault-Token".to_owned(), token.as_str().unwrap().to_owned())];
        exchange(real.server.address(), "GET", &format!("/v1/secret/{path}"), &headers, b"").unwrap().status == 200
    };
    let grant = |path: &str| format!("path \"{path}\" {{ capabilities = [\"read\"] }}\n");
    let deny = |path: &str| format!("path \"{path}\" {{ capabilities = [\"deny\"] }}\n");
    for (granted, denied, codes) in [
        ("secret/shop/*", "secret/shop/admin", ["POLICY_GRANTS_NOTHING", "POLICY_DENIES_NOTHING"]),
        ("secret/data/shop/* ", "secret/shop/adm* ", ["POLICY_PATH_LITERAL"; 2]),
    ] {
        set_policy(&(grant("secret/data/shop/*") + &deny(denied)));
        assert!(may_read("data/shop/admin"), "{denied} denies nothing");
        set_policy(&(grant(granted) + &deny(denied)));
        assert!(!may_read("data/shop/app"), "{granted} grants nothing");

        let (found, rules): (Vec<_>, Vec<_>) = suggestions(&real).into_iter().unzip();
        assert_eq!(BTreeSet::from_iter(found), BTreeSet::from(codes.map(str::to_owned)), "{granted} {denied}");
        set_policy(&rules.join("\n"));
        assert!(
            may_read("data/shop/app") && !may_read("data/shop/admin") && !may_read("metadata/shop/admin"),
            "{rules:?}"
        );
        assert_eq!(suggestions(&real), [], "{rules:?}");
    }

    let overridden = grant("secret/data/shop/*") + &deny("secret/data/+/admin");
    set_policy(&overridden);
    set_policy(&(overridden + &suggestions(&real)[0].1));
    assert!(!may_read("data/shop/admin") && suggestions(&real).is_empty());

    for (twin, codes) in [
        ("secret/data/shop/admin", &[][..]),
        ("secret/data/shop/adm*", &[]),
        // The grant takes precedence over these.
        ("secret/+/shop/admin", &["POLICY_DENIES_NOTHING"; 2]),
        ("secret/data/+/admin", &["POLICY_DENIES_NOTHING"; 2]),
        ("secret/data/*", &["POLICY_DENIES_NOTHING"]),
        ("secret/data/*/admin", &["POLICY_DENIES_NOTHING", "POLICY_PATH_LITERAL"]),
    ] {
        set_policy(&(grant("secret/data/shop/*") + &deny("secret/shop/admin") + &deny(twin)));
        assert_eq!(may_read("data/shop/admin"), !codes.is_empty(), "{twin}");
        assert_eq!(Vec::from_iter(suggestions(&real).into_iter().map(|(code, _)| code)), codes, "{twin}");

        // The twin must also work after a grant has been corrected.
        set_policy(&(grant("secret/shop/*") + &deny("secret/shop/admin") + &deny(twin)));
        let is_reported = suggestions(&real).iter().any(|(code, _)| code == "POLICY_DENIES_NOTHING");
        assert_eq!(is_reported, !codes.is_empty(), "{twin}");
    }
}
