//! Warnings about failures that the operator wouldn't otherwise see.

use crate::support;

use baokit_service::api::{LogHint, Request};
use serde_json::json;
use support::{APP, Service, TestRequest, Upstream};

fn warnings(service: &Service, code: &str) -> Vec<String> {
    service.world.notices().into_iter().filter(|notice| notice.starts_with(code)).collect()
}

#[test]
fn openbao_denials_are_logged_once_a_minute_without_the_path() {
    // With a PDP, the denied request is the one for the secret's owner.
    for service in [Service::open(), Service::new(&[])] {
        service.state.borrow_mut().forbidden.push("/v1/secret/");
        for (seconds, count) in [(0, 1), (0, 1), (50, 1), (10, 2)] {
            service.pass(seconds);
            assert_eq!(service.alice(&TestRequest::value(APP)).error(), (403, "PERMISSION_DENIED"));
            assert_eq!(warnings(&service, "SERVICE_DENIED").len(), count);
        }
        let warning = &warnings(&service, "SERVICE_DENIED")[0];
        assert!(warning.contains("baokit doctor") && !warning.contains("/app"), "{warning}");
        assert!(warning.contains("audit event"), "{warning}");
    }
}

#[test]
fn pdp_denial_is_not_logged_as_an_openbao_denial() {
    let service = Service::new(&[]);
    service.decide(|_| json!({"decision": false}));
    assert_eq!(service.alice(&TestRequest::value(APP)).error(), (403, "SECRET_AUTHZ_FAILED"));
    assert!(warnings(&service, "SERVICE_DENIED").is_empty());
}

#[test]
fn each_issuer_outage_is_logged_once() {
    let service = Service::new(&[]);
    service.put("app", json!({"token": "v"}));
    let read_later = || {
        service.pass(40);
        service.alice(&TestRequest::value(APP)).ok();
    };
    for outage in 1..=2 {
        service.state.borrow_mut().down.clear();
        read_later();
        service.down(Upstream::Issuer);
        for _ in 0..3 {
            read_later();
            assert_eq!(warnings(&service, "KEYS_NOT_REFRESHED").len(), outage);
        }
    }
    let warning = &warnings(&service, "KEYS_NOT_REFRESHED")[0];
    assert!(warning.contains("expire in 3559 s") && warning.contains("issuer.example"), "{warning}");
}

#[test]
fn readiness_logs_changes_and_one_reminder_a_minute() {
    let service = Service::open();
    let poll_after = |seconds| {
        service.pass(seconds);
        let response = service.world.run(service.api.handle(Request::new("GET", "/readyz", "")));
        (response.status, response.log_hint)
    };
    assert_eq!(poll_after(0), (200, None));
    service.down(Upstream::Bao);
    assert_eq!(poll_after(2), (503, None));
    assert_eq!(poll_after(2), (503, Some(LogHint::StillUnready)));
    assert_eq!(poll_after(60), (503, None));
    service.state.borrow_mut().down.clear();
    assert_eq!(poll_after(2), (200, Some(LogHint::ReadyAgain)));
    service.down(Upstream::Bao);
    assert_eq!(poll_after(2), (503, None));
}

#[test]
fn readiness_timeout_names_the_health_check() {
    let service = Service::open();
    service.state.borrow_mut().hung.push(Upstream::Bao);
    let body = service
        .alice(&TestRequest { method: "GET", path: "/readyz".into(), ..TestRequest::default() })
        .body
        .to_string();
    assert!(body.contains("health check within 900 ms") && !body.contains("OPENBAO_TIMEOUT"), "{body}");
}
