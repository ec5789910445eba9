//! Callers authenticated by the host, which vouches only for their identity, and requests that outlast their tokens.

use crate::support;

use baokit_core::uri::tenant::TenantGuard;
use baokit_core::uri::{ParseOptions, SecretPointer, SecretUri};
use baokit_service::bearer::Presented;
use baokit_service::caller::{Context, SenderKey};
use baokit_service::operation::Window;
use baokit_service::resource::Resource;
use baokit_service::{Caller, Code, Operation, Result, Who};
use serde_json::{Value, json};
use support::{APP, ISSUER, Service, TestRequest, Upstream};

/// Returns a service with scopes and the PDP disabled, so that only the check under test can reject a request.
fn service(more: &[(&str, &str)]) -> Service {
    let open = [("SECRETS_ENFORCE_SCOPES", "0"), ("ENABLE_AUTHORIZATION", "0")];
    let service = Service::new(&[&open, more].concat());
    service.put("app", json!({"a": 1}));
    service
}

fn alice() -> Caller {
    let mut caller = Caller::anonymous();
    (caller.subject, caller.issuer) = (Some("alice".into()), Some(ISSUER.into()));
    caller
}

fn read(service: &Service, caller: &Caller) -> Result<(), Code> {
    let read = service.world.run(service.api.enforcer().get_credentials(APP, caller));
    read.map(drop).map_err(|error| error.code())
}

#[test]
fn caller_without_subject_is_unauthenticated() {
    let required = service(&[]);
    let mut empty = Caller::anonymous();
    empty.subject = Some(String::new());
    assert_eq!(read(&required, &empty), Err(Code::TokenMissing));
    assert_eq!(read(&required, &Caller::anonymous()), Err(Code::TokenMissing));
    assert_eq!(required.requests_to(Upstream::Bao).len(), 0);
    assert_eq!(required.event()["code"], "TOKEN_MISSING");
    assert_eq!(read(&required, &alice()), Ok(()));
    assert_eq!(read(&service(&[("SECRETS_API_REQUIRE_AUTH", "0")]), &Caller::anonymous()), Ok(()));
}

#[test]
fn scope_audience_and_pdp_checks_apply_to_host_authenticated_callers() {
    let service = Service::new(&[]);
    service.put("app", json!({"a": 1}));
    let mut caller = alice();
    assert_eq!(read(&service, &caller), Err(Code::ScopeMissing));
    caller.scopes.insert("secrets.read".to_owned());
    assert_eq!(read(&service, &caller), Ok(()));
    service.decide(|_| json!({"decision": false}));
    assert_eq!(read(&service, &caller), Err(Code::PolicyDenied));
    caller.audience = vec!["billing".to_owned()];
    assert_eq!(read(&service, &caller), Err(Code::AudienceMismatch));
    assert_eq!(service.requests_to(Upstream::Issuer).len(), 0);
}

#[test]
fn host_authenticated_caller_is_rejected_after_token_expiry() {
    let service = service(&[]);
    let mut caller = alice();
    caller.expires = Some(service.wall() + 10);
    assert_eq!(read(&service, &caller), Ok(()));
    service.pass(69);
    assert_eq!(read(&service, &caller), Ok(()), "one minute of clock skew is allowed");
    service.pass(1);
    assert_eq!(read(&service, &caller), Err(Code::TokenExpired));
    // Expiry applies to anonymous callers too.
    let open = self::service(&[("SECRETS_API_REQUIRE_AUTH", "0")]);
    let mut nameless = Caller::anonymous();
    nameless.expires = Some(open.wall() - 60);
    assert_eq!(read(&open, &nameless), Err(Code::TokenExpired));
}

#[test]
fn rejected_host_authenticated_caller_is_audited_by_name() {
    let service = service(&[]);
    let operations = [json!({"op": "delete", "uri": "no URI"}), json!({"op": "delete", "uri": APP})];
    let req = TestRequest::post("/api/secrets/bulk", json!({"operations": operations, "continueOnError": true}));
    let (mut request, mut caller) = (req.request(), alice());
    caller.expires = Some(1);
    request.caller = Some(caller);
    assert_eq!(service.world.run(service.api.handle(request)).status, 401);
    let event = service.event();
    assert_eq!((&event["code"], &event["subject"]), (&json!("TOKEN_EXPIRED"), &json!("alice")));
}

#[test]
fn auth_mode_applies_to_host_authenticated_callers() {
    let (jkt, certificate) = (SenderKey::Jkt("k".into()), SenderKey::CertificateThumbprint("c".into()));
    let keys = [None, Some(jkt), Some(certificate)];
    for (mode, passes) in
        [("dpop", [false, true, false]), ("mtls", [false, false, true]), ("bound", [false, true, true])]
    {
        let header = [("FORWARDED_CLIENT_CERT_HEADER", "x-cert"), ("TRUSTED_PROXY_CIDRS", "10.0.0.0/8")];
        let service = service(&[("INBOUND_AUTH_MODE", mode), header[0], header[1]]);
        for (key, passes) in keys.iter().zip(passes) {
            let mut caller = alice();
            caller.sender_key.clone_from(key);
            let expected = if passes { Ok(()) } else { Err(Code::TokenInvalid) };
            assert_eq!(read(&service, &caller), expected, "{mode} {key:?}");
        }
    }
}

#[test]
fn replay_protection_applies_to_host_authenticated_callers() {
    let service = service(&[("ANTI_REPLAY_TTL_S", "60")]);
    let (mut named, mut hashed) = (alice(), alice());
    named.token_jti = Some("one".into());
    hashed.token_hash = Some([7; 32]);
    for caller in [named, hashed] {
        assert_eq!(read(&service, &caller), Ok(()));
        assert_eq!(read(&service, &caller), Err(Code::TokenReplayed));
    }
    // Without a `jti` or token hash, replays can't be detected.
    assert_eq!((read(&service, &alice()), read(&service, &alice())), (Ok(()), Ok(())));
}

#[test]
fn token_replay_is_rejected_during_clock_skew_leeway() {
    let service = service(&[("ANTI_REPLAY_TTL_S", "3600")]);
    let mut caller = alice();
    (caller.token_jti, caller.expires) = (Some("one".into()), Some(service.wall() + 10));
    assert_eq!(read(&service, &caller), Ok(()));
    service.pass(30);
    assert_eq!(read(&service, &caller), Err(Code::TokenReplayed), "including the minute of allowed clock skew");
}

#[test]
fn disallowed_resource_is_rejected_even_if_admitted_by_another_guard() {
    let service = service(&[("SECRETS_API_REQUIRE_AUTH", "0")]);
    assert_eq!(service.bao("POST", "other/data/app", &json!({"data": {"a": 1}})).0, 200);
    let guard = TenantGuard::new("x", ["other"]).unwrap();
    let uri = guard.admit(SecretUri::parse("openbao+kv2://other/app").unwrap()).unwrap();
    let prefix = guard.admit_prefix(ParseOptions::new().parse_prefix("openbao+kv2://other/").unwrap()).unwrap();
    let file = SecretPointer::parse("file:primary:key").unwrap();
    let mismatch = Code::Core(baokit_core::Code::TenantMountMismatch);
    let enforcer = service.api.enforcer();
    service.forget();
    for (resource, operation, code) in [
        (Resource::Secret(uri), Operation::DestroyAll, mismatch),
        (Resource::Prefix(prefix), Operation::List(Window { offset: 0, limit: 10 }), mismatch),
        (Resource::Tenant("azure://other/app".into()), Operation::Read, mismatch),
        (Resource::Pointer(file), Operation::Read, Code::PolicyDenied),
    ] {
        let mut who = Who::known(alice());
        let refused = service.world.run(enforcer.run(&mut who, resource, operation)).unwrap_err();
        assert_eq!(refused.code(), code);
        assert_eq!(service.event()["code"], code.as_str());
    }
    assert_eq!(service.requests_to(Upstream::Bao).len(), 0);
    assert_eq!(service.bao("GET", "other/data/app", &json!(null)).0, 200);
}

/// Returns the results of three reads in one request, spaced by `apart` seconds. Calls `between` after the first read.
fn three_reads(service: &Service, apart: u64, claims: Value, between: impl Fn()) -> [Result<(), Code>; 3] {
    let header = format!("Bearer {}", service.token(claims));
    let headers = [header.as_str()];
    let mut presented = Presented::new("POST", "/api/secrets/bulk");
    presented.authorization = &headers;
    let mut who = Who::presented(presented, Context::default());
    let enforcer = service.api.enforcer();
    [0, 1, 2].map(|number| {
        let resource = enforcer.admit(&who, APP, &Operation::Read).unwrap();
        let read = service.world.run(enforcer.run(&mut who, resource, Operation::Read));
        if number == 0 {
            between();
        }
        service.pass(apart);
        read.map(drop).map_err(|error| error.code())
    })
}

#[test]
fn long_request_fails_once_token_expires_or_key_is_withdrawn() {
    let service = service(&[]);
    let far = || json!({"exp": service.wall() + 10_000});
    assert_eq!(three_reads(&service, 600, far(), || ()), [Ok(()), Ok(()), Ok(())]);
    let (expired, invalid) = (Err(Code::TokenExpired), Err(Code::TokenInvalid));
    assert_eq!(three_reads(&service, 600, json!({"exp": service.wall() + 30}), || ()), [Ok(()), expired, expired]);
    // The cached keys are 29 s old when the request starts, so a withdrawal takes effect 31 s later.
    assert_eq!(read_with_token(&service, far()), Ok(()));
    service.pass(29);
    let withdraw = || service.state.borrow_mut().keys.clear();
    assert_eq!(three_reads(&service, 16, far(), withdraw), [Ok(()), Ok(()), invalid]);
}

fn read_with_token(service: &Service, claims: Value) -> Result<(), Code> {
    three_reads(service, 0, claims, || ())[0]
}
