//! Audit events name the caller, the secret and the version, also if the tenant guard denies the request.

use baokit_service::Operation;
use serde_json::{Value, json};

use crate::api_access::{Fixture, endpoints};
use crate::support::keys::Key;
use crate::support::{APP, ISSUER, Service, TestRequest, Upstream};

const FOREIGN: &str = "openbao+kv2://other/app";
const MISMATCH: (u16, &str) = (400, "TENANT_MOUNT_MISMATCH");

fn identity(service: &Service) -> Value {
    let event = service.event();
    json!([event["subject"], event["issuer"], event["client_id"], event["subject_unproven"]])
}

fn proven() -> Value {
    json!(["alice", ISSUER, "cli", null])
}

fn unproven() -> Value {
    json!(["alice", ISSUER, "cli", true])
}

#[test]
fn tenant_mismatch_names_caller_on_every_endpoint() {
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.has_uri()) {
        let fixture = Fixture::new(&[]);
        let service = &fixture.service;
        endpoint.expect(&service.alice(&endpoint.about("other/app")), 400, "TENANT_MOUNT_MISMATCH", "policy");
        assert_eq!(identity(service), proven(), "{}", endpoint.path);
        assert!(service.event()["resource_ref"].is_string());
        assert_eq!(service.events().len(), 1);
    }
}

#[test]
fn tenant_mismatch_names_caller_on_custom_endpoint() {
    let service = Service::new(&[]);
    let req = TestRequest::get("/custom").bearer(&service.token(json!({}))).header("x-request-id", "r-1");
    service.world.run(service.api.run(req.request(), FOREIGN, Operation::Read)).unwrap_err();
    assert_eq!(identity(&service), proven());
    assert_eq!(service.event()["correlation_id"], "r-1");
}

#[test]
fn guard_denial_names_canonical_resource() {
    let service = Service::new(&[]);
    let list = TestRequest::get("/api/secrets/metadata");
    let role = "openbao+database://other/role";
    let cases = [
        (TestRequest::value("openbao+kv2://other/%61pp").query("version", "2"), "openbao+kv2://other/app?version=2"),
        (list.clone().query("prefix", FOREIGN), "openbao+kv2://other/app/"),
        (list.query("mount", "other").query("prefix", "app"), "openbao+kv2://other/app/"),
        (TestRequest::post("/api/secrets/copy", json!({"fromUri": APP, "toUri": FOREIGN})), FOREIGN),
        (TestRequest::post("/api/secrets/lease", json!({"uri": role})), role),
        (TestRequest::value("file:primary:key"), "file:primary:key"),
    ];
    for (req, canonical) in cases {
        service.alice(&req);
        assert_eq!(identity(&service), proven(), "{canonical}");
        assert_eq!(service.event()["resource_ref"], service.api.enforcer().audit().references().of(canonical));
    }
}

#[test]
fn tenant_mismatch_marks_signed_token_that_would_be_rejected() {
    let service = Service::new(&[]);
    let thumbprint = Key::ed(7).thumbprint();
    let flaws = [
        json!({"exp": service.wall() - 60}),
        json!({"aud": "billing"}),
        json!({"cnf": {"jkt": thumbprint}}),
        json!({"cnf": {"x5t#S256": thumbprint}}),
    ];
    for claims in flaws {
        assert_eq!(service.send(&TestRequest::value(FOREIGN).bearer(&service.token(claims))).error(), MISMATCH);
        assert_eq!(identity(&service), unproven());
    }
    // This validates the marked events against the OpenAPI description.
    service.alice(&TestRequest::get("/api/secrets/audit")).ok();
}

#[test]
fn tenant_mismatch_consumes_neither_proof_nor_token() {
    let service = Service::new(&[("ANTI_REPLAY_TTL_S", "3600")]);
    service.put("app", json!({"x": 1}));
    let key = Key::ed(7);
    let bound = service.token(json!({"cnf": {"jkt": key.thumbprint()}}));
    let req = TestRequest::get("/api/secrets/value");
    let proof = service.proof(&key, &req, &bound, "p");
    for req in [req.clone().dpop(&bound, &proof), req.bearer(&service.token(json!({})))] {
        assert_eq!(service.send(&req.clone().query("uri", FOREIGN)).error(), MISMATCH);
        assert_eq!(identity(&service), unproven(), "it may be a replay");
        service.send(&req.query("uri", APP)).ok();
        assert_eq!(identity(&service), proven());
    }
}

#[test]
fn tenant_mismatch_is_anonymous_without_verified_signature() {
    for is_issuer_down in [false, true] {
        let service = Service::new(&[]);
        if is_issuer_down {
            service.down(Upstream::Issuer);
        }
        let forged = Key::ed(9).token("k1", &service.claims());
        assert_eq!(service.send(&TestRequest::value(FOREIGN).bearer(&forged)).error(), MISMATCH);
        assert_eq!(identity(&service), json!(["anonymous", null, null, null]));
    }
}

#[test]
fn tenant_mismatch_is_audited_if_caller_disconnects() {
    let service = Service::new(&[]);
    service.state.borrow_mut().hung.push(Upstream::Issuer);
    let req = TestRequest::value(FOREIGN).bearer(&service.token(json!({})));
    service.world.poll_once(&mut Box::pin(service.api.handle(req.request())));
    assert_eq!(service.event()["code"], "TENANT_MOUNT_MISMATCH");
}

#[test]
fn deletion_names_its_version() {
    let service = Service::new(&[]);
    (0..3).for_each(|number| service.put("app", json!({"x": number})));
    let first = format!("{APP}?version=1");
    let deleted = "SECRET_VERSION_DELETED";
    for (uri, kind, version) in [(APP, deleted, 3), (&first, deleted, 1), (&first, "SECRET_UNCHANGED", 1)] {
        service.alice(&TestRequest::delete("/api/secrets").query("uri", uri)).ok();
        let event = service.event();
        assert_eq!(json!([event["event"], event["kv_version"]]), json!([kind, version]));
    }
}
