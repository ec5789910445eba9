//! Tests the model's rules for policies, tokens and TTLs. The expected results are those of OpenBao 2.7.2.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

use baokit_devserver::model::{Model, Request};
use std::time::Duration;

const HOUR: u64 = 3600;

/// A model and its clock.
struct Server {
    model: Model,
    now: Duration,
}

impl Server {
    fn new() -> Server {
        Server { model: Model::new(7, "root"), now: Duration::from_secs(1_800_000_000) }
    }

    fn advance(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
    }

    fn send(&mut self, token: &str, method: &str, path: &str, body: &str) -> (u16, String) {
        let response =
            self.model.handle(self.now, &Request::new(method, format!("/v1/{path}")).token(token).body(body));
        (response.status, response.text())
    }

    /// Sends a request with the root token, and returns the body of its successful response.
    #[track_caller]
    fn ok(&mut self, method: &str, path: &str, body: &str) -> String {
        let (status, text) = self.send("root", method, path, body);
        assert!(status < 300, "{method} {path} {body}: {status} {text}");
        text
    }

    fn put_policy(&mut self, source: &str) -> (u16, String) {
        self.send("root", "PUT", "sys/policies/acl/app", &format!(r#"{{"policy":{source:?}}}"#))
    }

    #[track_caller]
    fn token(&mut self, parameters: &str) -> String {
        field(&self.ok("POST", "auth/token/create", parameters), "client_token")
    }

    #[track_caller]
    fn token_with_policy(&mut self, source: &str) -> String {
        assert_eq!(self.put_policy(source), (204, String::new()), "{source}");
        self.token(r#"{"policies":["app"]}"#)
    }

    fn create_child(&mut self, parent: &str, parameters: &str) -> (u16, String) {
        self.send(parent, "POST", "auth/token/create", parameters)
    }

    /// Mounts AppRole with `config`, creates the role `app`, and returns the response to a login.
    fn log_in(&mut self, config: &str, role: &str) -> String {
        self.ok("POST", "sys/auth/approle", &format!(r#"{{"type":"approle","config":{config}}}"#));
        self.ok("POST", "auth/approle/role/app", role);
        self.ok("POST", "auth/approle/role/app/role-id", r#"{"role_id":"r"}"#);
        self.ok("POST", "auth/approle/role/app/custom-secret-id", r#"{"secret_id":"s"}"#);
        self.ok("POST", "auth/approle/login", r#"{"role_id":"r","secret_id":"s"}"#)
    }

    fn renew(&mut self, token: &str, parameters: &str) -> u64 {
        ttl(&self.send(token, "POST", "auth/token/renew-self", parameters).1)
    }

    fn is_valid(&mut self, token: &str) -> bool {
        self.send(token, "GET", "auth/token/lookup-self", "").0 == 200
    }
}

/// Returns the last string or number called `name`. In a login response, that is the one in `auth`.
#[track_caller]
fn field(json: &str, name: &str) -> String {
    assert!(json.contains(name), "no {name} in {json}");
    let (_, rest) = json.rsplit_once(&format!("\"{name}\":")).unwrap();
    rest.split([',', '}']).next().unwrap().trim_matches('"').to_owned()
}

#[track_caller]
fn ttl(json: &str) -> u64 {
    field(json, "lease_duration").parse().unwrap()
}

#[track_caller]
fn assert_refused((status, text): (u16, String), reason: &str) {
    assert!(status == 400 && text.contains(reason), "expected {reason:?}, got {status} {text}");
}

#[test]
fn hcl_list_without_comma_is_refused() {
    assert_refused(Server::new().put_policy(r#"path "a" { capabilities = ["read" "list"] }"#), "expected comma");
}

#[test]
fn unbalanced_template_is_refused() {
    for pattern in ["a/{{identity.entity.id", "a/identity.entity.id}}", "{{a}}/{{b", "{{a}}}}", "{{a{{b}}}}"] {
        assert_refused(Server::new().put_policy(&format!("path {pattern:?} {{}}")), "unbalanced");
        assert_refused(Server::new().put_policy(&format!(r#"{{"path":{{{pattern:?}:{{}}}}}}"#)), "unbalanced");
    }
}

#[test]
fn json_policy_with_unknown_key_is_refused() {
    assert_refused(Server::new().put_policy(r#"{"paths":{"a":{"capabilities":["read"]}}}"#), "invalid key");
    // OpenBao allows a list of blocks under `path`, but not under a pattern.
    assert_refused(Server::new().put_policy(r#"{"path":{"a":[{"capabilities":["read"]}]}}"#), "invalid key");
}

#[test]
fn json_capabilities_must_be_a_list() {
    assert_refused(Server::new().put_policy(r#"{"path":{"a":{"capabilities":"read"}}}"#), "unknown slice type");
}

#[test]
fn every_valid_form_of_a_policy_grants_its_capabilities() {
    let sources = [
        "# a\n// b\n/* c\n*/ path \"a\" { /* d */ capabilities = [ # e\n \"read\", // f\n \"list\",\n ] }",
        r#"name = "x", "path" a { "capabilities" = [,"read",,"list"], comment = 1, },"#,
        r#"path "a" { capabilities = ["read"] capabilities = ["list"] } path "{{identity.entity.id}}" {}"#,
        r#"path "/a" { policy = "read" }"#,
        "path \"a\" {\n comment = <<EOT\n\"b\" {\nEOT\n policy = \"read\"\n}",
        "path \"a\" {\r\n comment = <<-EOT\r\n  b\r\n  EOT\r\n policy = \"read\"\r\n}",
        r#"path "\x61" { policy = "\162ead" comment = "\u00e9 ${f("b")}" }"#,
        r#"{"name":"x","path":{"a":{"capabilities":["read","list"],"comment":{"b":[1]},"policy":null},"b":{}}}"#,
        r#"{"path":{"\u0061":{"policy":"read","comment":"\ud83d\ude00"}}}"#,
        r#"{"path":{"a":{"policy":"read","comment":"${"}}}"#,
        r#"{"path":[{"a":{"capabilities":["read"]}},{"a":{"capabilities":["list"]}}]}"#,
        r#"{"path":{"a":{"capabilities":["read",],},},"path":{"a":{"capabilities":["list"]}}}"#,
    ];
    for source in sources {
        let mut server = Server::new();
        let token = server.token_with_policy(source);
        let (_, text) = server.send(&token, "POST", "sys/capabilities-self", r#"{"paths":["a"]}"#);
        assert!(text.contains(r#""a":["list","read"]"#), "{source}: {text}");
    }
}

#[test]
fn deeply_nested_policy_is_refused() {
    for source in [format!("name = {}", "[".repeat(100_000)), format!(r#"{{"a":{}"#, r#"[{"a":"#.repeat(100_000))] {
        assert_eq!(Server::new().put_policy(&source).0, 400);
    }
}

#[test]
fn list_falls_back_to_wildcard_rule_without_final_slash() {
    for pattern in ["secret/metadata/+", "secret/+/app"] {
        let mut server = Server::new();
        server.ok("POST", "secret/data/app/api", r#"{"data":{}}"#);
        let token = server.token_with_policy(&format!(r#"path {pattern:?} {{ capabilities = ["list", "scan"] }}"#));
        assert_eq!(server.send(&token, "LIST", "secret/metadata/app/", "").0, 200, "{pattern}");
        assert_eq!(server.send(&token, "SCAN", "secret/metadata/app/", "").0, 200, "{pattern}");
        assert_eq!(server.send(&token, "LIST", "secret/metadata/app/api/", "").0, 403, "{pattern}");
    }
}

#[test]
fn rule_that_matches_with_final_slash_prevents_the_fallback() {
    let mut server = Server::new();
    let source = r#"path "secret/metadata/+" { capabilities = ["list"] } path "secret/*" { capabilities = ["read"] }"#;
    let token = server.token_with_policy(source);
    assert_eq!(server.send(&token, "LIST", "secret/metadata/app/", "").0, 403);
}

#[test]
fn auth_mount_ttls_apply_to_login_and_renewal() {
    let mut server = Server::new();
    let login = server.log_in(r#"{"default_lease_ttl":"1h","max_lease_ttl":"2h"}"#, "{}");
    let token = field(&login, "client_token");
    assert_eq!(ttl(&login), HOUR);
    server.advance(HOUR / 2);
    assert_eq!(server.renew(&token, "{}"), HOUR);
    assert_eq!(server.renew(&token, r#"{"increment":"5h"}"#), HOUR * 3 / 2);
    server.advance(HOUR * 3 / 2);
    assert!(!server.is_valid(&token));
}

#[test]
fn auth_mount_max_ttl_caps_a_period_but_not_the_age() {
    let mut server = Server::new();
    let login = server.log_in(r#"{"max_lease_ttl":"2h"}"#, r#"{"token_period":"3h"}"#);
    assert_eq!(ttl(&login), 2 * HOUR);
    for _ in 0..3 {
        server.advance(HOUR);
        assert_eq!(server.renew(&field(&login, "client_token"), "{}"), 2 * HOUR);
    }
}

#[test]
fn role_max_ttl_caps_a_period() {
    let mut server = Server::new();
    let login = server.log_in("{}", r#"{"token_period":"3h","token_max_ttl":"2h"}"#);
    assert_eq!(ttl(&login), 2 * HOUR);
    assert_eq!(server.renew(&field(&login, "client_token"), "{}"), 2 * HOUR);
}

#[test]
fn auth_mount_max_ttl_may_exceed_32_days() {
    let login = Server::new().log_in(r#"{"max_lease_ttl":"2000h"}"#, r#"{"token_ttl":"1000h"}"#);
    assert_eq!(ttl(&login), 1000 * HOUR);
}

#[test]
fn auth_mount_max_ttl_expires_a_secret_id() {
    let mut server = Server::new();
    server.log_in(r#"{"max_lease_ttl":"2h"}"#, r#"{"secret_id_ttl":"3h"}"#);
    server.advance(2 * HOUR);
    let login = server.send("", "POST", "auth/approle/login", r#"{"role_id":"r","secret_id":"s"}"#);
    assert_refused(login, "invalid role or secret ID");
}

#[test]
fn tuning_an_auth_mount_is_unsupported() {
    let mut server = Server::new();
    assert_eq!(server.send("root", "POST", "sys/auth/token/tune", r#"{"max_lease_ttl":"1h"}"#).0, 405);
}

#[test]
fn database_mount_ttls_apply_to_lease_and_renewal() {
    let mut server = Server::new();
    server.ok("POST", "sys/mounts/db", r#"{"type":"database","config":{"default_lease_ttl":"1h"}}"#);
    server.ok("POST", "db/roles/app", "{}");
    server.ok("POST", "db/roles/long", r#"{"default_ttl":"5h","max_ttl":"9h"}"#);
    let lease = server.ok("GET", "db/creds/app", "");
    assert_eq!(ttl(&lease), HOUR);

    // Tuning also affects the roles and leases that exist.
    server.ok("POST", "sys/mounts/db/tune", r#"{"default_lease_ttl":"","max_lease_ttl":"2h"}"#);
    assert_eq!(ttl(&server.ok("GET", "db/creds/long", "")), 2 * HOUR);
    server.advance(HOUR / 2);
    let renew = format!("sys/leases/renew/{}", field(&lease, "lease_id"));
    assert_eq!(ttl(&server.ok("PUT", &renew, "{}")), HOUR);
    assert_eq!(ttl(&server.ok("PUT", &renew, r#"{"increment":"5h"}"#)), HOUR * 3 / 2);
    server.advance(HOUR * 3 / 2);
    assert_eq!(server.model.database_users(server.now), Vec::<String>::new());
}

#[test]
fn kv1_read_reports_the_default_ttl_of_its_mount() {
    let mut server = Server::new();
    server.ok("POST", "sys/mounts/old", r#"{"type":"kv","config":{"default_lease_ttl":"1h"}}"#);
    server.ok("POST", "old/app", r#"{"a":1}"#);
    assert_eq!(ttl(&server.ok("GET", "old/app", "")), HOUR);
}

#[test]
fn periodic_token_needs_sudo() {
    let mut server = Server::new();
    let parent = server.token_with_policy(r#"path "auth/token/create" { capabilities = ["update"] }"#);
    assert_refused(server.create_child(&parent, r#"{"period":"1h"}"#), "required to create periodic token");
    assert_eq!(server.create_child(&parent, r#"{"period":"0"}"#).0, 200);
    server.put_policy(r#"path "auth/token/create" { capabilities = ["update", "sudo"] }"#);
    assert_eq!(server.create_child(&parent, r#"{"period":"1h"}"#).0, 200);
}

#[test]
fn limited_use_token_creates_no_token() {
    let mut server = Server::new();
    let parent = server.token(r#"{"num_uses":3}"#);
    assert_refused(server.create_child(&parent, "{}"), "restricted use token");
    assert_refused(server.send(&parent, "POST", "auth/token/create-orphan", "{}"), "restricted use token");
    assert_refused(server.send(&parent, "POST", "auth/token/create-orphan", "{}"), "no parent found");
}

#[test]
fn root_token_needs_a_root_parent() {
    let mut server = Server::new();
    let parent = server.token_with_policy(r#"path "auth/token/create" { capabilities = ["update", "sudo"] }"#);
    assert_refused(server.create_child(&parent, r#"{"policies":["Root"],"ttl":"1h"}"#), "parent token being root");
}

#[test]
fn expiring_root_token_creates_only_expiring_ones() {
    let mut server = Server::new();
    let parent = server.token(r#"{"ttl":"1h"}"#);
    assert_refused(server.create_child(&parent, "{}"), "cannot create non-expiring root tokens");
    for parameters in [r#"{"ttl":"2h"}"#, r#"{"explicit_max_ttl":"2h"}"#, r#"{"period":"2h"}"#] {
        assert_eq!(ttl(&server.create_child(&parent, parameters).1), 2 * HOUR, "{parameters}");
    }
    assert_eq!(ttl(&server.create_child("root", "{}").1), 0);
}

#[test]
fn mounts_accept_the_empty_options_that_bao_sends() {
    let mut server = Server::new();
    let config = r#"{"options":null,"default_lease_ttl":"0s","max_lease_ttl":"1h0m0s","force_no_cache":false}"#;
    server.ok("POST", "sys/auth/approle", &format!(r#"{{"type":"approle","config":{config},"options":null}}"#));
    server.ok("POST", "sys/mounts/secret/tune", config);
    assert!(server.ok("GET", "sys/mounts/secret/tune", "").contains(r#""max_lease_ttl":3600"#));
    let uncached = r#"{"type":"kv-v2","config":{"force_no_cache":true}}"#;
    assert_eq!(server.send("root", "POST", "sys/mounts/uncached", uncached).0, 400);
}
