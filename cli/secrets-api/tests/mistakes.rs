//! Non-fatal configuration mistakes: rules that grant nothing, and misspelled variables.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use baokit_devserver::DevServer;
use serde_json::json;
use support::issuer::Issuer;
use support::{Service, TempDir, check};

/// Faulty rules meant to let `billing` read `secret/app/api`, each paired with the name of the field that is wrong.
const USELESS: [(&str, &str); 13] = [
    ("client", "client: '*', prefix: openbao+kv2://secret/app/, purposes: [execute]"),
    ("client", "client: 'billing, web', prefix: openbao+kv2://secret/app/, purposes: [execute]"),
    ("subject", "subject: svc-*, prefix: openbao+kv2://secret/app/, purposes: [execute]"),
    ("client", "client: 'billing ', prefix: openbao+kv2://secret/app/, purposes: [execute]"),
    ("role", "role: '${ROLE}', prefix: openbao+kv2://secret/app/, purposes: [execute]"),
    ("issuer", "issuer: 'https://other.example', prefix: openbao+kv2://secret/app/, purposes: [execute]"),
    ("prefix", "client: billing, prefix: openbao+kv2://secret/app, purposes: [execute, write]"),
    ("prefix", "client: billing, prefix: openbao+kv2://secret/absent, purposes: [execute]"),
    ("prefix", "client: billing, prefix: openbao+kv2://secret/data/app/, purposes: [execute]"),
    ("prefix", "client: billing, prefix: openbao+kv2://secret/+/api, purposes: [execute]"),
    ("prefix", "client: billing, prefix: hashicorp+kv2://secret/app/, purposes: [execute]"),
    ("purposes", "client: billing, prefix: openbao+kv2://secret/app/, purposes: [decrypt]"),
    ("purposes", "client: billing, prefix: 'tenant:dev', purposes: [execute]"),
];

/// Correct rules that resemble those in `USELESS` and must not be reported.
const USEFUL: [&str; 5] = [
    "client: billing, prefix: openbao+kv2://secret/app/api, purposes: [execute]",
    "client: billing, prefix: openbao+kv2://secret/created-later, purposes: [execute, write]",
    "client: billing, prefix: openbao+kv2://secret/empty/, purposes: [execute, decrypt]",
    "client: billing, prefix: openbao+kv2://secret/data/lake/, purposes: [execute]",
    "subject: 'CN=billing, O=Example', prefix: 'tenant:dev', purposes: [read_metadata]",
];

#[test]
fn ineffective_rules_are_reported_at_startup_and_by_check_flag() {
    let (server, issuer, folder) = (DevServer::start_blocking().unwrap(), Issuer::start(), TempDir::new());
    let bao =
        [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token()), ("TENANT_ALLOWED_MOUNTS", "secret")];
    let open = Service::start(&bao);
    for path in ["app/api", "data/lake/key"] {
        let body = json!({"uri": format!("openbao+kv2://secret/{path}#token"), "value": "v"});
        assert_eq!(open.send("POST", "/api/secrets", &[], &body.to_string()).status, 200);
    }
    let write = |rules: &[&str]| {
        folder.write("policy.yaml", &rules.iter().map(|rule| format!("- {{{rule}}}\n")).collect::<String>())
    };
    let (policy, url) = (write(&USEFUL), issuer.url());
    let more = [("SECRETS_POLICY", policy.as_str()), ("OIDC_ISSUER", &url), ("SECRETS_API_REQUIRE_AUTH", "true")];
    let environment = [bao, more].concat();
    let (text, status) = check(&environment);
    assert_eq!(status, Some(0), "{text}");

    write(&USELESS.map(|(_, rule)| rule));
    let (text, status) = check(&environment);
    assert_eq!((status, text.matches("fails: ").count()), (Some(1), USELESS.len()), "{text}");
    let service = Service::start(&environment);
    for ((field, _), number) in USELESS.iter().zip(1..) {
        let named = format!("rule {number}: {field} ");
        assert!(text.contains(&named), "{named}: {text}");
        assert_eq!(service.log_with(&named).matches(&named).count(), 1, "{named}");
    }
    let bearer = issuer.bearer(json!({"client_id": "billing"}));
    assert_eq!(service.value(&[("Authorization", &bearer)]).status, 403);
}

#[test]
fn misspelled_variable_is_reported_without_its_value() {
    let environment = [("SECRET_POLICY", support::CANARY), ("IDLE_TIMOUT", "5"), ("BAO_FORMAT", "json"), ("KIND", "x")];
    let (text, status) = check(&environment);
    assert_eq!(status, Some(0), "{text}");
    let log = Service::start(&environment).log_with("SECRETS_API_REQUIRE_AUTH is false");
    for output in [text, log] {
        assert!(
            output.contains("SECRET_POLICY is not a setting and is ignored: did you mean SECRETS_POLICY?"),
            "{output}"
        );
        assert!(output.contains("did you mean IDLE_TIMEOUT?") && !output.contains(support::CANARY), "{output}");
        assert_eq!(output.matches("did you mean").count(), 2, "{output}");
    }
}

#[test]
fn tls_files_may_start_with_byte_order_mark() {
    let folder = TempDir::new();
    let (certificate, key) = folder.certificate("localhost");
    for path in [&certificate, &key] {
        let text = std::fs::read_to_string(path).unwrap();
        std::fs::write(path, format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
    }
    let (text, status) = check(&[("TLS_CERT", &certificate), ("TLS_KEY", &key), ("TLS_CLIENT_CA", &certificate)]);
    assert_eq!(status, Some(0), "{text}");
}

#[test]
fn mistyped_issuer_is_logged_once_and_explained_by_check_flag() {
    let issuer = Issuer::start();
    let mistyped = format!("{}/", issuer.url());
    let environment = [("OIDC_ISSUER", mistyped.as_str()), ("SECRETS_API_REQUIRE_AUTH", "true")];
    let (text, status) = check(&environment);
    assert_eq!(status, Some(1), "{text}");
    assert!(text.contains("trailing slash") && !text.contains("try again"), "{text}");

    let service = Service::start(&environment);
    for _ in 0..3 {
        assert_eq!(service.value(&[("Authorization", &issuer.bearer(json!({})))]).status, 401);
    }
    let reason = "is not exactly OIDC_ISSUER";
    assert_eq!(service.log_with(reason).matches(reason).count(), 1);
}

#[test]
fn check_flag_gives_advice_for_an_unusable_store() {
    let server = DevServer::start_blocking().unwrap();
    let (text, status) = check(&[
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", "denied"),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("TENANT_SALT", "0123456789abcdef0123456789abcdef"),
        ("SECRETS_STORE", "openbao+kv2://pep/state"),
    ]);
    assert_eq!(status, Some(1), "{text}");
    assert!(text.contains("KVv2 path in SECRETS_STORE") && !text.contains("try again later"), "{text}");
}
