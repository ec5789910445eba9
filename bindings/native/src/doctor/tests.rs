//! Tests each check by changing one value at a time in a healthy cluster's facts or in valid settings.

#![allow(clippy::string_slice, reason = "tests fail by panicking")]

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{CHECKS, Facts, Finding, Severity, policy, settings};

const NOW: i64 = 1_800_000_000;
const DAY: i64 = 24 * 60 * 60;

const CONTROLLED_HCL: &str = r#"path "secret/data/app" {
    capabilities = ["update", "patch"]
    control_group = { factor "ops" { controlled_capabilities = ["update"] } }
}"#;
const CONTROLLED_JSON: &str = r#"{"path": {"secret/data/app": {
    "capabilities": ["update", "patch"],
    "control_group": {"factor": {"ops": {"controlled_capabilities": ["update"]}}}
}}}"#;

/// Returns the facts of a healthy three-node cluster.
fn healthy() -> Value {
    let nodes = (1..=3).map(|id| {
        let leader = (id == 1).then_some("https://bao-1.internal:8200");
        json!({"url": format!("https://bao-{id}.internal:8200"), "health": health(id != 1), "leader": leader})
    });
    let server = |id: u8| json!({"node_id": format!("bao-{id}"), "address": format!("bao-{id}.internal:8201"), "leader": id == 1, "voter": true});
    let watched = |id: u8| {
        let state = json!({"id": format!("bao-{id}"), "address": "", "node_status": "alive", "status": "voter",
            "healthy": true, "last_contact": "0s", "last_index": 9});
        (format!("bao-{id}"), state)
    };
    let ha = |id: u8| {
        json!({"hostname": "", "api_address": format!("https://bao-{id}.internal:8200"), "active_node": id == 1,
            "cluster_address": format!("https://bao-{id}.internal:8201"), "version": "2.7.2"})
    };
    let watched: Value = [watched(1), watched(2), watched(3)].into_iter().collect();
    json!({
        "now": NOW,
        "nodes": nodes.collect::<Vec<_>>(),
        "certificates": [{"of": "https://bao-1.internal:8200", "begin": NOW - 100 * DAY, "end": NOW + 265 * DAY}],
        "seal": {"type": "shamir", "initialized": true, "sealed": false, "t": 3, "n": 5, "progress": 0,
            "version": "2.7.2", "storage_type": "raft"},
        "members": {"servers": [server(1), server(2), server(3)]},
        "autopilot": {"healthy": true, "failure_tolerance": 1, "leader": "bao-1",
            "servers": watched},
        "ha_nodes": [ha(1), ha(2), ha(3)],
        "configuration": {"api_addr": "https://bao-1.internal:8200", "raw_storage_endpoint": false,
            "listeners": [{"type": "tcp", "config": {"tls_min_version": "tls12"}}]},
        "audit": {"file/": {"type": "file", "options": {"file_path": "/var/log/openbao/audit.log"}},
            "syslog/": {"type": "syslog", "options": null}},
        "mounts": {"secret/": {"type": "kv", "accessor": "", "options": {"version": "2"}},
            "sys/": {"type": "system", "accessor": ""}},
        "auths": {"userpass/": {"type": "userpass", "accessor": "marker-mount", "config": {}}},
        "policies": [["doctor", include_str!("policy.hcl")],
            ["app", "path \"secret/data/app/*\" { capabilities = [\"read\"] }"]],
        "policy_names": ["app", "default", "root"],
        "tokens": [token("app", 1200, 0)],
        "roles": [role()],
        "secret_ids": [["auth/approle/role/app", {"secret_id_accessor": "", "creation_time": "2027-01-01T00:00:00Z",
            "expiration_time": "2027-01-31T00:00:00Z", "secret_id_ttl": 2_592_000, "secret_id_num_uses": 9}]],
        "snapshots": {"folder": "/backup", "newest": {"name": "/backup/1.snap", "time": NOW - 3600, "is_whole": true}},
    })
}

fn health(standby: bool) -> Value {
    json!({"initialized": true, "sealed": false, "standby": standby, "version": "2.7.2", "cluster_name": "c",
        "cluster_id": "one", "server_time_utc": NOW})
}

fn role() -> Value {
    json!({"path": "auth/approle/role/app", "bind_secret_id": true, "secret_id_ttl": 2_592_000, "secret_id_num_uses": 9,
        "token_ttl": 1200, "token_max_ttl": 14400, "token_policies": ["app"]})
}

fn token(policy: &str, ttl: i64, period: i64) -> Value {
    json!({"accessor": "marker-accessor", "display_name": "t", "path": "", "policies": [policy], "creation_time": NOW - 60,
        "expire_time": null, "ttl": ttl, "period": period, "explicit_max_ttl": 0, "num_uses": 0, "orphan": true})
}

/// Settings that produce no findings.
const GOOD: &str = "\
OPENBAO_URL=https://openbao.internal:8200
OPENBAO_ROLE_ID=6d1f
OPENBAO_SECRET_ID=marker-secret-id
TENANT_ALLOWED_MOUNTS=secret
TENANT_SALT=marker-salt-0123456789abcdef
ENVIRONMENT=production
SECRETS_API_REQUIRE_AUTH=true
SECRETS_ENFORCE_SCOPES=true
SECRETS_AUDIENCE=crud.secrets
OIDC_ISSUER=https://issuer.internal
ENABLE_AUTHORIZATION=true
PDP_URL=https://pdp.internal
";

/// Each case is the expected code, a JSON pointer into the facts, and the value to put there.
fn problems() -> Vec<(&'static str, &'static str, Value)> {
    let policy = |path: &str, capabilities: &[&str]| {
        json!(["bad", format!("path \"{path}\" {{ capabilities = {capabilities:?} }}")])
    };
    vec![
        ("NODE_UNREACHABLE", "/nodes/1", json!({"url": "https://bao-2.internal:8200", "error": "no answer"})),
        ("TLS_REFUSED", "/nodes/1", json!({"url": "https://b:1", "error": "expired", "is_tls_refused": true})),
        ("NODE_SEALED", "/nodes/1/health/sealed", json!(true)),
        ("NOT_INITIALIZED", "/nodes/1/health/initialized", json!(false)),
        ("DIFFERENT_CLUSTERS", "/nodes/1/health/cluster_id", json!("two")),
        ("TWO_LEADERS", "/nodes/1/leader", json!("https://bao-2.internal:8200")),
        ("NO_LEADER", "/has_no_leader", json!(true)),
        ("PLAIN_HTTP", "/nodes/1/url", json!("http://bao-2.internal:8200")),
        ("CERTIFICATE_ENDS", "/certificates/0/end", json!(NOW + 20 * DAY)),
        ("CLOCK_SKEW", "/nodes/1/clock_ahead", json!(-60)),
        ("VERSION_OLD", "/ha_nodes/1/version", json!("2.5.1")),
        ("STALE_READS", "/ha_nodes/1/version", json!("2.6.2")),
        ("HEADER_REMOVED", "/removed_headers", json!(["X-Vault-Index from requests"])),
        ("VERSIONS_DIFFER", "/nodes/1/health/version", json!("2.6.2")),
        ("DEAD_PEER", "/autopilot/servers/bao-2/healthy", json!(false)),
        (
            "REMOVED_NODE",
            "/members/servers",
            json!([healthy()["members"]["servers"][0], healthy()["members"]["servers"][1]]),
        ),
        ("NON_VOTER", "/members/servers/2/voter", json!(false)),
        ("QUORUM_AT_RISK", "/members/servers/2/voter", json!(false)),
        ("EVEN_VOTERS", "/members/servers", {
            let mut servers = healthy()["members"]["servers"].as_array().unwrap().clone();
            servers.push(servers[0].clone());
            json!(servers)
        }),
        ("STORAGE_NOT_HA", "/seal/storage_type", json!("inmem")),
        ("STORAGE_NOT_HA", "/seal/storage_type", json!("pebbledb")),
        (
            "UNSAFE_CONFIGURATION",
            "/configuration/listeners/0/config/disable_unauthed_generate_root_endpoints",
            json!(false),
        ),
        ("UNSAFE_CONFIGURATION", "/configuration/listeners/0/config/disable_unauthed_rekey_endpoints", json!("0")),
        ("ONE_KEY_HOLDER", "/seal/t", json!(1)),
        ("UNSAFE_CONFIGURATION", "/configuration/raw_storage_endpoint", json!(true)),
        ("UNSAFE_CONFIGURATION", "/configuration/listeners/0/config/tls_min_version", json!("tls10")),
        ("REQUESTS_FAIL", "/internal_errors", json!(["SERVER_ERROR: sys/ha-status: the server returned 500"])),
        ("AUDIT_OFF", "/audit", json!({})),
        ("AUDIT_OFF", "/audit", json!({"file/": {"type": "file", "options": {"file_path": "discard"}}})),
        ("AUDIT_OFF", "/audit", json!({"file/": {"type": "file", "options": {"file_path": "/dev/null"}}})),
        ("AUDIT_ONE_DEVICE", "/audit", json!({"file/": {"type": "file"}})),
        ("AUDIT_FILES_ONLY", "/audit", json!({"a/": {"type": "file"}, "b/": {"type": "file"}})),
        ("AUDIT_RAW", "/audit/file~1/options/log_raw", json!("true")),
        ("LEASES_PILE_UP", "/leases", json!(200_000)),
        ("LEASES_STUCK", "/stuck_leases", json!(3)),
        ("KV_VERSION_1", "/mounts/secret~1/options/version", json!("1")),
        ("SNAPSHOT_NONE", "/snapshots/newest", Value::Null),
        ("SNAPSHOT_OLD", "/snapshots/newest/time", json!(NOW - 2 * DAY)),
        ("SNAPSHOT_BROKEN", "/snapshots/newest/is_whole", json!(false)),
        ("POLICY_GRANTS_NOTHING", "/policies/1", policy("secret/app/*", &["read"])),
        ("POLICY_PATH_LITERAL", "/policies/1", policy("secret/data/app/admin ", &["deny"])),
        ("POLICY_DENIES_NOTHING", "/policies/1", policy("secret/config/*", &["deny"])),
        ("POLICY_DENIES_NOTHING", "/policies/1", policy("secret/app/admin", &["deny"])),
        ("POLICY_PATH_LITERAL", "/policies/1", policy("secret/data/*/db", &["read"])),
        ("POLICY_PATH_LITERAL", "/policies/1", policy("secret/data/app-*/db", &["deny"])),
        ("POLICY_PATH_LITERAL", "/policies/1", policy("secret/data/app/* ", &["read"])),
        ("POLICY_NO_MOUNT", "/policies/1", policy("secrets/data/app/admin", &["deny"])),
        ("POLICY_NO_MOUNT", "/policies/1", policy("secrets/data/app/*", &["read"])),
        ("POLICY_NO_PATCH", "/policies/1", policy("secret/data/app/*", &["read", "update"])),
        ("POLICY_PATCH_UNAPPROVED", "/policies/1", json!(["bad", CONTROLLED_HCL])),
        ("POLICY_PATCH_UNAPPROVED", "/policies/1", json!(["bad", CONTROLLED_JSON])),
        ("POLICY_ALLOWS_ALL", "/policies/1", policy("*", &["read"])),
        ("POLICY_SYSTEM", "/policies/1", policy("sys/*", &["update"])),
        ("POLICY_SYSTEM", "/policies/1", policy("auth/*", &["create"])),
        ("POLICY_SUDO", "/policies/1", policy("auth/token/create/*", &["update", "sudo"])),
        ("POLICY_WHOLE_MOUNT", "/policies/1", policy("secret/*", &["read", "list"])),
        ("TOKEN_ROOT", "/tokens/0", token("root", 0, 0)),
        ("TOKENS_ROOT", "/tokens", json!([token("root", 0, 0), token("root", 0, 0)])),
        ("TOKEN_ENDLESS", "/tokens/0", token("app", 3600, 3600)),
        ("TOKEN_LONG_LIVED", "/tokens/0", token("app", 32 * DAY, 0)),
        ("ROLE_OPEN", "/roles/0/bind_secret_id", json!(false)),
        ("ROLE_POLICY_MISSING", "/roles/0/token_policies", json!(["ap"])),
        ("ROLE_TOKENS_ENDLESS", "/roles/0/token_period", json!(3600)),
        ("ROLE_TOKENS_LONG", "/roles/0/token_max_ttl", json!(30 * DAY)),
        ("SECRET_ID_ENDLESS", "/roles/0/secret_id_ttl", json!(0)),
        ("SECRET_ID_ENDLESS", "/secret_ids/0/1/expiration_time", json!("0001-01-01T00:00:00Z")),
        ("SECRET_ID_UNLIMITED", "/roles/0/secret_id_num_uses", json!(0)),
        ("LOCKOUT_OFF", "/auths/userpass~1/config", json!({"user_lockout_config": {"user_lockout_disable": true}})),
        ("LOCKOUT_ACTIVE", "/locked", json!({"marker-mount": 1})),
        ("LOCKOUT_SHARED", "/auths/approle~1", json!({"type": "approle"})),
    ]
}

/// Each case is the expected code, a fragment of [`GOOD`], and its replacement.
const SETTINGS: [(&str, &str, &str); 25] = [
    ("SETTINGS_LINE", "OPENBAO_ROLE_ID=6d1f", "OPENBAO_ROLE_ID: 6d1f"),
    ("SETTINGS_REFUSED", "SECRETS_ENFORCE_SCOPES=true", "SECRETS_ENFORCE_SCOPES=ja"),
    ("SETTINGS_REFUSED", "OPENBAO_URL=https:", "OPENBAO_URL=htps:"),
    ("SETTINGS_REFUSED", "OPENBAO_URL=https://", "OPENBAO_URL=https://app:marker-password@"),
    ("SETTINGS_REFUSED", "PDP_URL=https://", "PDP_URL=https://app:marker-password@"),
    ("SETTINGS_REFUSED", "OIDC_ISSUER=https://", "OIDC_ISSUER=https://app:marker-password@"),
    ("SETTINGS_REFUSED", "OPENBAO_SECRET_ID=marker-secret-id", ""),
    ("SETTINGS_REFUSED", "OIDC_ISSUER=https://issuer.internal", ""),
    ("SETTINGS_TWICE", "ENVIRONMENT=production", "ENVIRONMENT=test\nENVIRONMENT=production"),
    ("SETTINGS_COMMENT", "ENVIRONMENT=production", "ENVIRONMENT=production # not test"),
    ("SETTINGS_UNUSUAL", "OPENBAO_ROLE_ID", "OPENBAO_TOKEN=marker-token\nOPENBAO_ROLE_ID"),
    ("TLS_NOT_VERIFIED", "ENVIRONMENT", "VAULT_VERIFY_SSL=False\nENVIRONMENT"),
    ("PLAIN_HTTP", "OPENBAO_URL=https:", "OPENBAO_URL=http:"),
    ("TOKEN_IN_SETTINGS", "OPENBAO_ROLE_ID=6d1f\nOPENBAO_SECRET_ID=", "OPENBAO_TOKEN="),
    ("MOUNTS_NONE", "TENANT_ALLOWED_MOUNTS=secret", "TENANT_ALLOWED_MOUNTS="),
    ("MOUNTS_MANY", "TENANT_ALLOWED_MOUNTS=secret", "TENANT_ALLOWED_MOUNTS=secret,a,b,c"),
    ("MOUNT_UNKNOWN", "TENANT_ALLOWED_MOUNTS=secret", "TENANT_ALLOWED_MOUNTS=secrets"),
    ("DEVELOPMENT_MODE", "ENVIRONMENT=production", ""),
    ("AUTH_OFF", "SECRETS_API_REQUIRE_AUTH=true", "SECRETS_API_REQUIRE_AUTH=false"),
    ("SCOPES_OFF", "SECRETS_ENFORCE_SCOPES=true", "SECRETS_ENFORCE_SCOPES=false"),
    ("AUDIENCE_MISSING", "SECRETS_AUDIENCE=crud.secrets", ""),
    ("AUTHORIZATION_OFF", "ENABLE_AUTHORIZATION=true", "ENABLE_AUTHORIZATION=false"),
    ("SALT_MISSING", "TENANT_SALT=marker-salt-0123456789abcdef\nENVIRONMENT=production", "ENVIRONMENT=dev"),
    ("SETTINGS_REFUSED", "TENANT_SALT=marker-salt-0123456789abcdef", ""),
    ("SETTINGS_REFUSED", "TENANT_SALT=marker-salt-0123456789abcdef", "TENANT_SALT=short"),
];

fn facts(value: Value) -> Facts {
    serde_json::from_value(value).unwrap()
}

fn with_settings(text: &str) -> Vec<Finding> {
    let mut facts = facts(healthy());
    facts.settings = Some(settings::examine("app.env", text));
    facts.report().findings
}

#[test]
fn checks_report_broken_setups_and_pass_healthy_one() {
    assert_eq!(facts(healthy()).report().findings, []);
    assert_eq!(with_settings(GOOD), []);
    assert_eq!(
        with_settings(
            &GOOD
                .replace('\n', "\r\n")
                .replace("=https", "=\"https")
                .replace("internal\r", "internal\"\r")
                .replace("8200\r", "8200\"\r")
        ),
        []
    );
    // This check needs a real file, so ha-cluster's tests cover it.
    let mut covered = BTreeSet::from(["SETTINGS_FILE_OPEN"]);
    for (code, pointer, value) in problems() {
        let mut changed = healthy();
        let (parent, key) = pointer.rsplit_once('/').unwrap();
        let parent = changed.pointer_mut(parent).unwrap();
        match key.parse::<usize>() {
            Ok(index) if parent.is_array() => parent[index] = value,
            _ => parent[key.replace("~1", "/")] = value,
        }
        let report = facts(changed).report();
        let found = report.findings.iter().find(|finding| finding.code == code);
        let found = found.unwrap_or_else(|| panic!("{code} at {pointer} is not found: {report}"));
        assert!(!found.fix.is_empty() && !found.what.is_empty());
        assert!(!report.to_json().contains("marker"));
        covered.insert(code);
    }
    for (code, line, changed) in SETTINGS {
        assert!(GOOD.contains(line), "{line}");
        let found = with_settings(&GOOD.replace(line, changed));
        assert!(found.iter().any(|finding| finding.code == code), "{code} is not found: {found:#?}");
        assert!(!format!("{found:?}").contains("marker"), "{found:#?}");
        covered.insert(code);
    }
    assert_eq!(covered, CHECKS.iter().map(|check| check.code).collect());
}

#[test]
fn secret_id_may_be_endless_if_its_role_only_reads_snapshots() {
    const SNAPSHOT: &str = r#"path "sys/storage/raft/snapshot" { capabilities = ["read"] }"#;
    let is_reported = |names: &[&str], policy: &str| {
        let mut changed = healthy();
        changed["policies"][0] = json!(["snapshot", policy]);
        changed["roles"][0]["token_policies"] = json!(names);
        changed["roles"][0]["secret_id_ttl"] = json!(0);
        changed["secret_ids"][0][1]["expiration_time"] = json!("0001-01-01T00:00:00Z");
        facts(changed).report().findings.iter().any(|finding| finding.code == "SECRET_ID_ENDLESS")
    };
    assert!(!is_reported(&["snapshot"], SNAPSHOT));
    assert!(!is_reported(&["default", "Snapshot"], SNAPSHOT));

    for names in [&["snapshot", "app"][..], &["snapshot", "unread"], &["default"], &[]] {
        assert!(is_reported(names, SNAPSHOT), "{names:?}");
    }
    // `update` restores a snapshot.
    let restores = SNAPSHOT.replace(r#""read""#, r#""read", "update""#);
    let glob = SNAPSHOT.replace("snapshot", "*");
    let reads_secrets = format!("{SNAPSHOT}\npath \"secret/data/app\" {{ capabilities = [\"read\"] }}");
    for policy in [&restores, &glob, &reads_secrets, "path {", ""] {
        assert!(is_reported(&["snapshot"], policy), "{policy}");
    }
}

#[test]
fn report_sorts_by_severity_and_truncates_repeats() {
    let mut changed = healthy();
    let text = "path \"secret/app/*\" { capabilities = [\"read\"] }";
    changed["policies"] = (0..50).map(|id| json!([format!("p{id}"), text])).collect();
    changed["nodes"][1]["health"]["sealed"] = json!(true);
    let report = facts(changed).report();
    assert_eq!((report.findings.len(), report.findings[0].severity, report.exit_status()), (51, Severity::Error, 1));
    let text = report.to_string();
    assert!(text.contains("and 42 more") && text.contains("errors: 1, warnings: 50"), "{text}");
    assert_eq!(serde_json::from_str::<Value>(&report.to_json()).unwrap()["findings"][0]["code"], "NODE_SEALED");
}

#[test]
fn unparsable_policy_is_listed_as_unchecked() {
    let mut changed = healthy();
    changed["policies"] = json!([["o\u{1b}[2Jdd", "path \"a\" {"]]);
    let report = facts(changed).report();
    assert_eq!((report.unchecked[0].what.as_str(), report.exit_status()), ("the policy 'o\u{fffd}[2Jdd'", 2));
}

#[test]
fn untrusted_names_are_escaped_for_terminal_and_shell() {
    let mut changed = healthy();
    let text = "path \"secret/app/*\" { capabilities = [\"read\"] }";
    changed["policies"] = json!([["a;reboot\u{1b}[2J", text]]);
    let report = facts(changed).report().to_string();
    assert!(report.contains("'a;reboot") && !report.contains('\u{1b}'), "{report}");
}

/// Checks the findings and the policy in `docs/doctor.md`. `tests/generate` sets `WRITE_TABLES` to update them.
#[test]
fn docs_list_all_checks() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/doctor.md");
    let page = std::fs::read_to_string(path).unwrap();
    let entry =
        |it: &super::Check| format!("\n### `{}`\n\n{}\n\n- **Severity:** {}\n", it.code, it.reason, it.severity);
    let entries = CHECKS.iter().map(entry).collect::<String>() + "\n";
    let policy = include_str!("policy.hcl");
    assert!(policy::parse(policy).is_some());
    let mut fresh = page.clone();
    for (begin, text, end) in [("<!-- table: findings -->\n", &*entries, "<!-- end"), ("```hcl\n", policy, "```\n")] {
        let start = fresh.find(begin).unwrap() + begin.len();
        let length = fresh[start..].find(end).unwrap();
        fresh.replace_range(start..start + length, text);
    }
    if std::env::var_os("WRITE_TABLES").is_some() {
        std::fs::write(path, &fresh).unwrap();
    } else {
        assert!(page == fresh, "docs/doctor.md is stale: run tests/generate");
    }
}

#[test]
fn port_forward_is_not_taken_for_a_trial_cluster() {
    let severity = |advertised: &str| {
        let mut facts = healthy();
        facts["nodes"] = json!([{"url": "https://127.0.0.1:8200", "health": health(false), "leader": advertised}]);
        facts["ha_nodes"] = json!([]);
        facts["audit"] = json!({"file/": {"type": "file"}});
        let report = serde_json::from_value::<Facts>(facts).unwrap().report();
        report.findings.iter().find(|finding| finding.code == "AUDIT_ONE_DEVICE").unwrap().severity
    };
    assert_eq!(severity("https://127.0.0.1:8200"), Severity::Note);
    assert_eq!(severity("https://openbao-0.openbao-internal:8200"), Severity::Warning);
}
