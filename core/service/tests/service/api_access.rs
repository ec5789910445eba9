//! Access checks on the secret and audit endpoints: a rejected request returns the documented error and doesn't read or
//! change a secret value. The other engines are tested in `api_engines`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::support;

use baokit_service::audit::{Event, Sink, SinkFailed};
use serde_json::{Value, json};
use support::keys::{Key, hash};
use support::provider::{FakeProvider, providers};
use support::{APP, OPEN, PUBLIC, SCOPES, Service, TestRequest, TestResponse, Upstream, is_metadata_read};

/// Prefixes `rest` with a URI scheme that the endpoint supports.
fn uri(path: &str, method: &str, rest: &str) -> String {
    let scheme = if (method, path) == ("GET", "/api/secrets") { "yaml" } else { "openbao+kv2" };
    format!("{scheme}://{rest}")
}

/// Builds a sample request for `uri`, or returns `None` if the endpoint is public or needs another engine. Panics on an
/// unknown endpoint, so that new ones must be added here.
fn sample_request(method: &str, path: &str, uri: &str) -> Option<TestRequest> {
    let versions = json!({"uri": uri, "versions": [1]});
    let transfer = json!({"fromUri": uri, "toUri": format!("{uri}-copy"), "overwrite": true});
    let operations = json!({"operations": [{"op": "set", "uri": uri, "value": {"token": "canary-value"}}]});
    Some(match (method, path) {
        ("GET", "/api/secrets" | "/api/secrets/value" | "/api/secrets/metadata/detail") => {
            TestRequest::get(path).query("uri", uri)
        }
        ("GET", "/api/secrets/versions" | "/api/secrets/keys") => TestRequest::get(path).query("uri", uri),
        ("GET", "/api/secrets/metadata") => TestRequest::get(path).query("prefix", uri),
        ("GET", "/api/secrets/search") => TestRequest::get(path).query("prefix", uri).query("q", "a"),
        ("GET", "/api/secrets/events" | "/api/secrets/audit") => TestRequest::get(path),
        ("DELETE", "/api/secrets") => TestRequest::delete(path).query("uri", uri),
        ("POST", "/api/secrets" | "/api/secrets/rotate" | "/api/secrets/patch") => {
            TestRequest::post(path, json!({"uri": uri, "value": {"token": "canary-value"}}))
        }
        ("POST", "/api/secrets/undelete" | "/api/secrets/destroy-versions") => TestRequest::post(path, versions),
        ("POST", "/api/secrets/metadata/owner") => TestRequest::post(path, json!({"uri": uri, "owner": "team"})),
        ("POST", "/api/secrets/copy" | "/api/secrets/move") => TestRequest::post(path, transfer),
        ("POST", "/api/secrets/bulk") => TestRequest::post(path, operations),
        ("GET", "/healthz" | "/readyz" | "/metrics" | "/openapi.json") => return None,
        // These need other engines. Their access checks are tested in `api_engines`.
        ("POST", "/api/secrets/lease" | "/api/secrets/lease/renew" | "/api/secrets/lease/revoke") => return None,
        (
            "POST",
            "/api/secrets/encrypt"
            | "/api/secrets/decrypt"
            | "/api/secrets/sign"
            | "/api/secrets/verify"
            | "/api/secrets/issue",
        ) => return None,
        other => panic!("add {other:?} to this table"),
    })
}

pub struct Endpoint {
    pub method: String,
    pub path: String,
    /// The required scopes, from the OpenAPI description. For bulk requests, the scope of the sample operation.
    scopes: Vec<String>,
}

/// Returns all endpoints that have a sample request.
pub fn endpoints() -> Vec<Endpoint> {
    let service = Service::open();
    let paths = service.document()["paths"].as_object().unwrap();
    assert_eq!(paths.len(), baokit_service::api::paths().collect::<std::collections::BTreeSet<_>>().len());
    let mut all = Vec::new();
    for (path, methods) in paths {
        for (method, operation) in methods.as_object().unwrap() {
            let method = method.to_uppercase();
            if sample_request(&method, path, APP).is_none() {
                continue;
            }
            let scopes = &operation["security"][0]["bearer"];
            let mut scopes: Vec<_> =
                scopes.as_array().into_iter().flatten().map(|scope| scope.as_str().unwrap().to_owned()).collect();
            if path.ends_with("/bulk") {
                assert!(scopes.is_empty() && !operation["security"].is_null(), "bulk requests require authentication");
                scopes = vec!["secrets.write".into()];
            }
            assert!(!scopes.is_empty(), "{method} {path}");
            all.push(Endpoint { method, path: path.clone(), scopes });
        }
    }
    assert_eq!(all.len(), 19);
    all
}

impl Endpoint {
    pub fn about(&self, rest: &str) -> TestRequest {
        self.about_uri(&uri(&self.path, &self.method, rest))
    }

    pub fn about_uri(&self, uri: &str) -> TestRequest {
        sample_request(&self.method, &self.path, uri).unwrap()
    }

    pub fn request(&self) -> TestRequest {
        self.about("secret/app")
    }

    pub fn has_uri(&self) -> bool {
        !matches!(self.path.as_str(), "/api/secrets/events" | "/api/secrets/audit")
    }

    pub fn has_secret(&self) -> bool {
        self.has_uri() && !matches!(self.path.as_str(), "/api/secrets/metadata" | "/api/secrets/search")
    }

    pub fn is_transfer(&self) -> bool {
        self.path.ends_with("/copy") || self.path.ends_with("/move")
    }

    pub fn is_of_fake_provider(&self) -> bool {
        (self.method.as_str(), self.path.as_str()) == ("GET", "/api/secrets")
    }

    /// Asserts that `response` is the given error. For a bulk request, checks the result of its only operation.
    #[track_caller]
    pub fn expect(&self, response: &TestResponse, status: u16, code: &str, error: &str) {
        let about = format!("{} {}: {}", self.method, self.path, response.body);
        if self.path.ends_with("/bulk") && status != 401 {
            let result = &response.body["results"][0];
            assert_eq!(response.status, 424, "{about}");
            assert_eq!(
                (result["status"].as_u64(), result["code"].as_str()),
                (Some(status.into()), Some(code)),
                "{about}"
            );
            return;
        }
        assert_eq!((response.error(), response.body["error"].as_str()), ((status, code), Some(error)), "{about}");
        assert_eq!(
            response.header("www-authenticate").is_some(),
            status == 401 || error == "insufficient_scope",
            "{about}"
        );
    }
}

/// A service with the secret `app` and a fake `yaml` provider.
pub struct Fixture {
    pub service: Service,
    provider: FakeProvider,
}

impl Fixture {
    pub fn new(more: &[(&str, &str)]) -> Self {
        let fake = FakeProvider::default();
        let service = Service::with(more, |enforcer, _| enforcer.providers(providers(&["yaml"], &fake)));
        service.put("app", json!({"token": "canary-value"}));
        service.forget();
        Self { service, provider: fake }
    }

    /// Asserts that neither OpenBao nor the fake provider was called, except for up to `metadata_reads` metadata reads
    /// on behalf of the PDP.
    #[track_caller]
    pub fn assert_untouched(&self, metadata_reads: usize, endpoint: &Endpoint) {
        let mut requests = self.service.requests_to(Upstream::Bao);
        if metadata_reads > 0 {
            // Ignore the mount type check, which precedes the first metadata read.
            requests.retain(|seen| seen.target != "/v1/sys/internal/ui/mounts/secret");
        }
        let is_look = requests.iter().all(|seen| is_metadata_read(seen, "app"));
        assert!(requests.len() <= metadata_reads && is_look, "{} {}: {requests:?}", endpoint.method, endpoint.path);
        assert_eq!(self.provider.reads(), 0, "{} {}", endpoint.method, endpoint.path);
    }
}

#[test]
fn endpoints_accept_valid_request() {
    for endpoint in endpoints() {
        let fixture = Fixture::new(&[]);
        let response = fixture.service.alice(&endpoint.request());
        assert_eq!(response.status, 200, "{} {}: {}", endpoint.method, endpoint.path, response.body);
        let touched = fixture.service.requests_to(Upstream::Bao).len() + fixture.provider.reads();
        assert_eq!(touched > 0, endpoint.has_uri(), "{} {}", endpoint.method, endpoint.path);
    }
}

#[test]
fn invalid_uri_or_disallowed_mount_is_rejected_before_authentication() {
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.has_uri()) {
        let fixture = Fixture::new(&[]);
        for token in [None, Some(fixture.service.token(json!({})))] {
            let sent = |req: TestRequest| fixture.service.send(&token.iter().fold(req, |req, token| req.bearer(token)));
            endpoint.expect(&sent(endpoint.about("secret/../app")), 400, "ILLEGAL_SEGMENT", "caller");
            endpoint.expect(&sent(endpoint.about("secret/%2e%2e/app")), 400, "ILLEGAL_SEGMENT", "caller");
            // Only a tenant mismatch with a token needs the issuer's keys, for the audit.
            assert_eq!(fixture.service.requests_to(Upstream::Issuer).len(), 0);
            endpoint.expect(&sent(endpoint.about("other/app")), 400, "TENANT_MOUNT_MISMATCH", "policy");
            endpoint.expect(&sent(endpoint.about("sys/app")), 400, "TENANT_MOUNT_MISMATCH", "policy");
        }
        fixture.assert_untouched(0, endpoint);
        assert_eq!(fixture.service.requests_to(Upstream::Pdp).len(), 0);
        assert_eq!(fixture.service.metric("tenant_mount_violation_total"), 4.0);
    }
}

#[test]
fn endpoints_reject_missing_or_invalid_token() {
    for endpoint in endpoints() {
        let fixture = Fixture::new(&[]);
        let service = &fixture.service;
        endpoint.expect(&service.send(&endpoint.request()), 401, "TOKEN_MISSING", "unauthorized");
        let expired = service.token(json!({"exp": service.wall() - 60}));
        endpoint.expect(&service.send(&endpoint.request().bearer(&expired)), 401, "TOKEN_EXPIRED", "invalid_token");
        for alg in ["none", "HS256", "ES256"] {
            let header = json!({"alg": alg, "typ": "at+jwt", "kid": "k1"});
            let token = support::issuer_key().sign(&header, &service.claims());
            service.forbid_in_output(&token);
            endpoint.expect(&service.send(&endpoint.request().bearer(&token)), 401, "TOKEN_INVALID", "invalid_token");
        }
        // An `at+jwt` token must have an audience.
        for audience in [json!([]), json!(null)] {
            let token = service.token(json!({"aud": audience}));
            endpoint.expect(&service.send(&endpoint.request().bearer(&token)), 401, "TOKEN_INVALID", "invalid_token");
        }
        let elsewhere = Key::ed(9).token("k1", &service.claims());
        endpoint.expect(&service.send(&endpoint.request().bearer(&elsewhere)), 401, "TOKEN_INVALID", "invalid_token");
        fixture.assert_untouched(0, &endpoint);
    }
}

#[test]
fn wrong_audience_or_missing_scope_is_rejected() {
    for endpoint in endpoints() {
        let fixture = Fixture::new(&[]);
        let service = &fixture.service;
        let elsewhere = service.token(json!({"aud": ["billing"]}));
        endpoint.expect(
            &service.send(&endpoint.request().bearer(&elsewhere)),
            403,
            "SECRET_AUTHZ_FAILED",
            "invalid_audience",
        );
        for missing in &endpoint.scopes {
            let scope = SCOPES.split(' ').filter(|scope| scope != missing).collect::<Vec<_>>().join(" ");
            let token = service.token(json!({"scope": scope}));
            let response = service.send(&endpoint.request().bearer(&token));
            endpoint.expect(&response, 403, "SECRET_AUTHZ_FAILED", "insufficient_scope");
            assert!(response.body.to_string().contains(missing), "{}", response.body);
        }
        // A move may read the metadata for the PDP before its second scope is checked.
        fixture.assert_untouched(if endpoint.scopes.len() > 1 { 1 } else { 0 }, &endpoint);
    }
}

#[test]
fn replayed_or_mismatched_proof_is_rejected() {
    for endpoint in endpoints() {
        let fixture = Fixture::new(&[]);
        let service = &fixture.service;
        let key = Key::ed(7);
        let token = service.token(json!({"cnf": {"jkt": key.thumbprint()}}));
        let req = endpoint.request();
        let moved = service.proof(&Key::ed(8), &req, &token, "p0");
        endpoint.expect(&service.send(&req.clone().dpop(&token, &moved)), 401, "SENDER_KEY_MISMATCH", "invalid_token");
        endpoint.expect(&service.send(&req.clone().bearer(&token)), 401, "DPOP_PROOF_INVALID", "invalid_dpop_proof");
        // A proof issued before startup is rejected, since the previous process may have accepted it.
        let claims = json!({
            "jti": "old", "htm": req.method, "htu": format!("{PUBLIC}{}", req.path), "iat": service.wall() - 1,
            "ath": hash(token.as_bytes()),
        });
        let old = key.sign(&json!({"typ": "dpop+jwt", "alg": key.alg(), "jwk": key.jwk()}), &claims);
        endpoint.expect(
            &service.send(&req.clone().dpop(&token, &old)),
            401,
            "DPOP_PROOF_REPLAYED",
            "invalid_dpop_proof",
        );
        fixture.assert_untouched(0, &endpoint);
        let proof = service.proof(&key, &req, &token, "p1");
        assert_eq!(
            service.send(&req.clone().dpop(&token, &proof)).status,
            200,
            "{} {}",
            endpoint.method,
            endpoint.path
        );
        let reads = fixture.provider.reads();
        service.forget();
        endpoint.expect(&service.send(&req.dpop(&token, &proof)), 401, "DPOP_PROOF_REPLAYED", "invalid_dpop_proof");
        let event = service.event();
        assert_eq!((&event["code"], &event["subject"]), (&json!("DPOP_PROOF_REPLAYED"), &json!("alice")));
        assert_eq!((service.requests_to(Upstream::Bao).len(), fixture.provider.reads()), (0, reads));
        assert_eq!(service.metric("anti_replay_total"), 2.0);
    }
}

#[test]
fn pdp_denial_or_outage_rejects_request_before_secret_is_accessed() {
    for endpoint in endpoints() {
        let metadata_reads = usize::from(endpoint.has_secret());
        let fixture = Fixture::new(&[]);
        fixture.service.decide(|_| json!({"decision": false}));
        endpoint.expect(&fixture.service.alice(&endpoint.request()), 403, "SECRET_AUTHZ_FAILED", "access_denied");
        fixture.assert_untouched(metadata_reads, &endpoint);
        assert_eq!(fixture.service.requests_to(Upstream::Pdp).len(), 2, "discovery and one evaluation");

        let fixture = Fixture::new(&[]);
        fixture.service.down(Upstream::Pdp);
        endpoint.expect(&fixture.service.alice(&endpoint.request()), 503, "PDP_UNREACHABLE", "temporarily_unavailable");
        fixture.assert_untouched(metadata_reads, &endpoint);
        assert_eq!(fixture.service.metric("pdp_error_total"), 1.0);
    }
}

#[test]
fn provider_outage_returns_502() {
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.has_uri() && !endpoint.is_of_fake_provider()) {
        for more in [&[][..], OPEN] {
            let fixture = Fixture::new(more);
            fixture.service.down(Upstream::Bao);
            endpoint.expect(&fixture.service.alice(&endpoint.request()), 502, "SERVER_UNREACHABLE", "transport");
        }
    }
}

/// An audit sink that simulates a full disk while its flag is set.
#[derive(Clone, Default)]
struct Disk(Arc<AtomicBool>);

impl Sink for Disk {
    fn record(&self, _: &Event) -> Result<(), SinkFailed> {
        if self.0.load(Ordering::Relaxed) { Err(SinkFailed) } else { Ok(()) }
    }
}

#[test]
fn endpoints_return_503_while_required_audit_sink_fails() {
    for endpoint in endpoints() {
        let (disk, provider) = (Disk::default(), FakeProvider::default());
        let service = Service::with(&[("AUDIT_REQUIRED", "true")], |enforcer, _| {
            enforcer.providers(providers(&["yaml"], &provider)).sink(disk.clone())
        });
        service.put("app", json!({"token": "canary-value"}));
        service.forget();
        let fixture = Fixture { service, provider };
        disk.0.store(true, Ordering::Relaxed);
        endpoint.expect(&fixture.service.send(&endpoint.request()), 401, "TOKEN_MISSING", "unauthorized");
        endpoint.expect(&fixture.service.alice(&endpoint.request()), 503, "AUDIT_FAILED", "temporarily_unavailable");
        fixture.assert_untouched(0, &endpoint);
        // The next request is still rejected, but writing its event shows that the sink has recovered.
        disk.0.store(false, Ordering::Relaxed);
        endpoint.expect(&fixture.service.alice(&endpoint.request()), 503, "AUDIT_FAILED", "temporarily_unavailable");
        assert_eq!(fixture.service.alice(&endpoint.request()).status, 200, "{} {}", endpoint.method, endpoint.path);
    }
}

#[test]
fn issuer_outage_without_cached_keys_returns_503() {
    for endpoint in endpoints() {
        let fixture = Fixture::new(&[]);
        fixture.service.down(Upstream::Issuer);
        let response = fixture.service.alice(&endpoint.request());
        assert_eq!(response.error(), (503, "KEYS_UNREACHABLE"), "{} {}", endpoint.method, endpoint.path);
        assert!(response.header("retry-after").is_some_and(|time| time.parse::<u64>().unwrap() > 0));
        fixture.assert_untouched(0, &endpoint);
    }
}

#[test]
fn valid_tokens_are_accepted_during_45_minute_issuer_outage() {
    let fixture = Fixture::new(&[]);
    let service = &fixture.service;
    let token = service.token(json!({}));
    service.send(&TestRequest::value(APP).bearer(&token)).ok();
    service.down(Upstream::Issuer);
    for _ in 0..45 {
        service.pass(60);
        service.send(&TestRequest::value(APP).bearer(&token)).ok();
        // Tokens that the service hasn't seen before are accepted too.
        service.alice(&TestRequest::value(APP)).ok();
    }
    let response = service.send(&TestRequest::get("/api/secrets/events").bearer(&token));
    assert!(response.events.unwrap().lasts() >= Some(std::time::Duration::from_secs(30)), "streams keep working too");
}

#[test]
fn health_metrics_and_openapi_endpoints_require_no_token() {
    let service = Service::new(&[]);
    assert_eq!(service.send(&TestRequest::get("/healthz")).ok(), json!({"status": "ok"}));
    assert_eq!(service.send(&TestRequest::get("/readyz")).ok(), json!({"status": "ready"}));
    let metrics = service.send(&TestRequest::get("/metrics"));
    assert_eq!(metrics.header("content-type"), Some("text/plain; version=0.0.4; charset=utf-8"));
    assert!(metrics.ok().as_str().unwrap().contains("secrets_decisions_total{effect=\"deny\"} 0\n"));
    assert_eq!(service.send(&TestRequest::get("/openapi.json")).ok()["openapi"], "3.1.0");
    service.state.borrow_mut().bao.seal();
    assert_eq!(service.send(&TestRequest::get("/healthz")).status, 200, "the service itself is alive");
    service.forget();
    assert_eq!(service.send(&TestRequest::get("/readyz")).status, 200, "the recent result is cached");
    assert_eq!(service.requests_to(Upstream::Bao).len(), 0, "probes must not be able to flood OpenBao");
    service.pass(1);
    assert_eq!(service.send(&TestRequest::get("/readyz")).error(), (503, "SERVER_SEALED"));
    service.down(Upstream::Bao);
    service.pass(1);
    assert_eq!(service.send(&TestRequest::get("/readyz")).error(), (503, "SERVER_UNREACHABLE"));
}

/// Starts with a request that fails every check and fixes one problem at a time. Each fix must reveal the next error.
#[test]
fn first_failing_check_determines_error() {
    let fixture = Fixture::new(&[]);
    let service = &fixture.service;
    let (key, other) = (Key::ed(7), Key::ed(8));
    let claims = json!({"cnf": {"jkt": key.thumbprint()}});
    let token = |more: Value| service.token(support::keys::with(claims.clone(), more));
    let good = TestRequest::value(APP);
    let used = |token: &str| {
        let proof = service.proof(&key, &good, token, "used");
        service.decide(|_| json!({"decision": true}));
        service.send(&good.clone().dpop(token, &proof));
        service.decide(|_| json!({"decision": false}));
        proof
    };
    let invalid_claims = json!({"exp": service.wall() - 60, "aud": "billing", "scope": "secrets.write"});
    let expect = |uri: &str, token: &str, proof: &str, rejection: (u16, &str, &str)| {
        let response = service.send(&TestRequest::value(uri).dpop(token, proof));
        let text = |name: &str| response.body[name].as_str().unwrap();
        assert_eq!((response.status, text("code"), text("error")), rejection);
    };
    let expired = token(invalid_claims);
    let moved = service.proof(&other, &good, &expired, "p");
    expect("openbao+kv2://other/../app", &expired, &moved, (400, "ILLEGAL_SEGMENT", "caller"));
    expect("openbao+kv2://other/app", &expired, &moved, (400, "TENANT_MOUNT_MISMATCH", "policy"));
    expect(APP, &expired, &moved, (401, "TOKEN_EXPIRED", "invalid_token"));
    let elsewhere = token(json!({"aud": "billing", "scope": "secrets.write"}));
    let moved = service.proof(&other, &good, &elsewhere, "p");
    expect(APP, &elsewhere, &moved, (401, "SENDER_KEY_MISMATCH", "invalid_token"));
    let proof = service.proof(&key, &good, &elsewhere, "fresh");
    expect(APP, &elsewhere, &proof, (403, "SECRET_AUTHZ_FAILED", "invalid_audience"));
    let weak = token(json!({"scope": "secrets.write"}));
    let good_token = token(json!({}));
    // Replay detection is per key, not per token: a `jti` used with one token is spent for all others too.
    used(&good_token);
    let proof = service.proof(&key, &good, &weak, "used");
    expect(APP, &weak, &proof, (403, "SECRET_AUTHZ_FAILED", "insufficient_scope"));
    let proof = service.proof(&key, &good, &good_token, "used");
    expect(APP, &good_token, &proof, (401, "DPOP_PROOF_REPLAYED", "invalid_dpop_proof"));
    let proof = service.proof(&key, &good, &good_token, "new");
    expect(APP, &good_token, &proof, (403, "SECRET_AUTHZ_FAILED", "access_denied"));
    service.decide(|_| json!({"decision": true}));
    let proof = service.proof(&key, &TestRequest::value("openbao+kv2://secret/absent"), &good_token, "last");
    expect("openbao+kv2://secret/absent", &good_token, &proof, (404, "SECRET_NOT_FOUND", "caller"));
}

#[test]
fn each_rejection_is_audited_once() {
    for endpoint in endpoints().iter().filter(|endpoint| endpoint.has_uri()) {
        let fixture = Fixture::new(&[]);
        let service = &fixture.service;
        let summary = |event: &Value| json!([event["event"], event["effect"], event["code"], event["subject"]]);
        service.send(&endpoint.about("other/app"));
        service.send(&endpoint.request());
        service.send(&endpoint.request().bearer(&service.token(json!({"aud": "billing"}))));
        service.decide(|_| json!({"decision": false}));
        service.alice(&endpoint.request());
        service.down(Upstream::Pdp);
        service.alice(&endpoint.request());
        let events: Vec<_> = service.events().iter().map(summary).collect();
        let deny = |code, subject| json!(["SECRET_DENY", "deny", code, subject]);
        assert_eq!(
            events,
            [
                deny("TENANT_MOUNT_MISMATCH", "anonymous"),
                deny("TOKEN_MISSING", "anonymous"),
                deny("SECRET_AUTHZ_FAILED", "alice"),
                deny("SECRET_AUTHZ_FAILED", "alice"),
                json!(["SECRET_ERROR", "error", "PDP_UNREACHABLE", "alice"]),
            ],
            "{} {}",
            endpoint.method,
            endpoint.path
        );
    }
}
