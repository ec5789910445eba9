//! Tests that `doctor --env-file` reports likely mistakes and settings that would prevent startup.

use std::fs;
use std::path::PathBuf;

use baokit::doctor::{Facts, Report, Severity};

const GOOD: &str = "\
OPENBAO_URL=https://openbao.internal:8200
OPENBAO_AUTH_METHOD=kubernetes
OPENBAO_AUTH_ROLE=app
TENANT_ALLOWED_MOUNTS=secret
ENVIRONMENT=production
SECRETS_API_REQUIRE_AUTH=true
SECRETS_ENFORCE_SCOPES=true
OIDC_ISSUER=https://issuer.internal
TENANT_SALT=0123456789abcdef
";
const RULE: &str = "- {client: billing, prefix: openbao+kv2://secret/billing/, purposes: [execute]}\n";

struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("baokit-doctor-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        fs::write(path.join("good.yaml"), RULE).unwrap();
        fs::write(path.join("wildcard.yaml"), RULE.replace("client: billing", "client: '*'")).unwrap();
        fs::write(path.join("other.yaml"), RULE.replace("//secret/", "//other/")).unwrap();
        Self(path)
    }

    /// Checks [`GOOD`] with the variables in `lines` added or overridden. `DIR` expands to this folder.
    fn examine(&self, lines: &str) -> Report {
        let kept = GOOD.lines().filter(|line| !lines.contains(line.split_inclusive('=').next().unwrap()));
        self.examine_only(&kept.chain(lines.lines()).collect::<Vec<_>>().join("\n"))
    }

    fn examine_only(&self, text: &str) -> Report {
        let path = self.0.join("app.env");
        fs::write(&path, text.replace("DIR", self.0.to_str().unwrap())).unwrap();
        #[cfg(unix)]
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        let mut facts = Facts::new();
        facts.add_env_file(path).unwrap();
        facts.report()
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Returns the errors and warnings of a report.
fn problems(report: &Report) -> Vec<String> {
    let findings = report.findings.iter().filter(|finding| finding.severity < Severity::Note);
    findings.map(|finding| format!("{} {}", finding.code, finding.what)).collect()
}

#[test]
fn valid_settings_pass_and_no_file_is_created() {
    let folder = Folder::new("valid");
    let report =
        folder.examine("BIND=\"0.0.0.0:8000\"\nSECRETS_POLICY=DIR/good.yaml\nAUDIT_FILE=DIR/audit.jsonl\nTZ=UTC");
    assert_eq!(report.exit_status(), 0, "{report}");
    assert!(!folder.0.join("audit.jsonl").exists());
}

#[test]
fn settings_that_prevent_startup_are_errors() {
    let folder = Folder::new("refused");
    for (lines, key) in [
        ("BIND=8000", "BIND"),
        ("REQUEST_TIMEOUT=canary", "REQUEST_TIMEOUT"),
        ("LOG_LEVEL=canary", "LOG_LEVEL"),
        ("SECRETS_POLICY=DIR/canary.yaml", "SECRETS_POLICY"),
        ("SECRETS_POLICY=DIR/other.yaml", "SECRETS_POLICY"),
        ("SECRETS_STORE=openbao+kv2://secret/state", "SECRETS_STORE"),
        ("ANTI_REPLAY_TTL_S=60", "SECRETS_STORE"),
        ("TLS_CERT=DIR/good.yaml", "TLS_KEY"),
        ("TLS_CERT=DIR/good.yaml\nTLS_KEY=DIR/canary.key", "TLS_KEY"),
        ("OPENBAO_CACERT=DIR/canary.crt", "OPENBAO_CACERT"),
        ("AUDIT_FILE=DIR/canary/audit.jsonl", "AUDIT_FILE"),
        ("AUDIT_FILE=DIR", "AUDIT_FILE"),
    ] {
        let report = folder.examine(lines);
        let found = problems(&report);
        let is_named = matches!(&found[..], [one] if one.starts_with(&format!("SETTINGS_REFUSED {key} in ")));
        assert!(is_named && report.exit_status() == 1, "{lines}: {report}");
        assert!(!report.to_json().contains("canary"), "{report}");
    }
}

#[test]
fn findings_follow_the_derived_checks() {
    let folder = Folder::new("derived");
    let examine = |lines: &str| {
        let client = GOOD.split("ENVIRONMENT").next().unwrap();
        folder.examine_only(&format!("{client}SECRETS_AUDIENCE=billing\nTENANT_SALT=0123456789abcdef\n{lines}"))
    };
    let servers = "ENVIRONMENT=production\nOIDC_ISSUER=https://issuer.internal\nPDP_URL=https://pdp.internal\n";
    for (lines, codes) in [
        (servers, &[][..]),
        (&format!("{servers}SECRETS_ENFORCE_SCOPES=false"), &["SCOPES_OFF"]),
        (&format!("{servers}ENABLE_AUTHORIZATION=false"), &["AUTHORIZATION_OFF"]),
        (&format!("{servers}SECRETS_API_REQUIRE_AUTH=false"), &["AUTH_OFF", "SCOPES_OFF", "SETTINGS_REFUSED"]),
        ("", &["AUTHORIZATION_OFF", "DEVELOPMENT_MODE", "SETTINGS_REFUSED"]),
        ("SECRETS_API_REQUIRE_AUTH=false", &["AUTHORIZATION_OFF", "AUTH_OFF", "DEVELOPMENT_MODE", "SCOPES_OFF"]),
    ] {
        let report = examine(lines);
        let mut found: Vec<_> = report.findings.iter().map(|finding| finding.code).collect();
        found.sort_unstable();
        assert_eq!(found, codes, "{lines}: {report}");
    }
    let text = examine("").to_string();
    assert!(text.contains("OIDC_ISSUER") && text.contains("SECRETS_API_REQUIRE_AUTH=false"), "{text}");

    // The fixes for an open service leave no finding.
    let open = examine("SECRETS_API_REQUIRE_AUTH=false");
    let fixes: Vec<_> = open.findings.iter().map(|finding| finding.fix.as_str()).collect();
    assert_eq!(examine(&fixes.join("\n")).findings, []);
}

#[test]
fn multiple_invalid_settings_are_all_reported() {
    let lines =
        "BIND=8000\nVAULT_POOL_SIZE=ten\nOPENBAO_CACERT=DIR/no.crt\nSECRETS_STORE=x\nSECRETS_POLICY=DIR/no.yaml";
    let report = Folder::new("all").examine(lines);
    assert_eq!(problems(&report).len(), 5, "{report}");
}

#[test]
fn empty_policy_is_reported_once() {
    let report = Folder::new("empty-policy").examine("SECRETS_POLICY=");
    assert_eq!(problems(&report).len(), 1, "{report}");
}

#[test]
fn unexpanded_variable_references_are_skipped() {
    let folder = Folder::new("elsewhere");
    for lines in [
        "BIND=${BIND}\nSECRETS_POLICY=${POLICY}\nOPENBAO_CACERT=${CA}",
        "TENANT_ALLOWED_MOUNTS=${MOUNTS}\nSECRETS_POLICY=DIR/good.yaml",
    ] {
        let report = folder.examine(lines);
        assert!(report.exit_status() == 0 && !report.left_out.is_empty(), "{report}");
    }
}

#[test]
fn misspelled_variable_and_ineffective_rule_are_warnings() {
    let folder = Folder::new("warnings");
    for (lines, part) in [
        ("SECRET_POLICY=DIR/good.yaml", "did you mean SECRETS_POLICY?"),
        ("REQUEST_TIMOUT=5", "did you mean REQUEST_TIMEOUT?"),
        ("SECRETS_POLICY=DIR/wildcard.yaml", "rule 1: client"),
    ] {
        let report = folder.examine(lines);
        let is_named =
            matches!(&problems(&report)[..], [one] if one.starts_with("SETTINGS_UNUSUAL") && one.contains(part));
        assert!(is_named && report.exit_status() == 1, "{lines}: {report}");
    }
}
