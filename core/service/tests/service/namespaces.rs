//! A named tenant isn't served from a server that ignores its namespace.

use baokit_core::Code as CoreCode;
use baokit_core::config::SettingsBuilder;
use baokit_core::http::FailureKind;
use baokit_service::purpose::Purpose;
use baokit_service::{Caller, Who};
use serde_json::json;

use crate::support::scenario::{self, Reply};
use crate::support::{self, APP, OPEN, Service, TestRequest, Upstream};

/// Vault Community's response, without its other fields.
fn community() -> Reply {
    scenario::json(200, r#"{"data":{"auth":{},"secret":{}}}"#)
}

fn openbao() -> Reply {
    scenario::errors(404, "namespace not found")
}

fn bad_gateway() -> Reply {
    scenario::raw(502, "text/html", b"<html>Bad Gateway</html>".to_vec())
}

fn acme() -> SettingsBuilder {
    support::client().tenant_id("acme").namespace("acme")
}

fn service(client: SettingsBuilder, probe: impl FnMut() -> Reply + 'static) -> Service {
    let service = Service::with(OPEN, |_, world| support::enforcer(&world.clone().with_health(), client, OPEN));
    service.put("app", json!({"a": 1}));
    service.state.borrow_mut().namespace_probe = Some(Box::new(probe));
    service
}

fn read(service: &Service) -> u16 {
    service.send(&TestRequest::value(APP)).status
}

fn probes(service: &Service) -> usize {
    let requests = service.requests_to(Upstream::Bao);
    requests.iter().filter(|seen| seen.token.is_none() && seen.header("x-vault-namespace").is_some()).count()
}

#[test]
fn server_that_ignores_namespaces_serves_nothing() {
    let service = service(acme(), community);
    for request in [TestRequest::value(APP), TestRequest::write(APP, json!({"a": 2}))] {
        assert_eq!(service.send(&request).error(), (500, "INVALID_SETTING"));
    }
    assert!(service.requests_to(Upstream::Bao).iter().all(|seen| seen.target.starts_with("/v1/sys/")));
    let checks = service.world.run(service.api.enforcer().check());
    let (_, result) = checks.into_iter().find(|(name, _)| name.ends_with("namespaces")).unwrap();
    let error = result.unwrap_err();
    assert_eq!(error.core().map(baokit_core::Error::code), Some(CoreCode::InvalidSetting));
    assert!(error.advice().contains("separate mounts") && error.advice().contains("gateway"), "{error}");
    // The application would read the secret itself, with a plain client.
    let mut who = Who::known(Caller::anonymous());
    let decisions = service.world.run(service.api.enforcer().authorize(&mut who, Purpose::Execute, &[APP]));
    assert_eq!(decisions.unwrap_err().code().as_str(), "INVALID_SETTING");
    assert_eq!(probes(&service), 1);
}

#[test]
fn only_a_list_of_mounts_is_evidence() {
    let others: [fn() -> Reply; 6] = [
        openbao,
        || scenario::errors(403, "permission denied"),
        || scenario::raw(200, "text/html", b"<html>Sign in</html>".to_vec()),
        || scenario::json(200, r#"{"status":"ok"}"#),
        || scenario::raw(302, "text/html", Vec::new()),
        bad_gateway,
    ];
    for (number, probe) in others.into_iter().enumerate() {
        let service = service(acme(), probe);
        assert_eq!((read(&service), probes(&service) > 0), (200, true), "{number}");
        service.forget();
        assert_eq!((read(&service), probes(&service)), (200, 0), "{number}");
    }
}

#[test]
fn failed_probe_does_not_skip_the_check() {
    let mut replies = vec![bad_gateway(), Reply::Fail(FailureKind::Connect)];
    let service = service(acme(), move || replies.pop().unwrap_or_else(community));
    assert_eq!(service.send(&TestRequest::value(APP)).error().1, "SERVER_UNREACHABLE");
    assert_eq!(service.send(&TestRequest::value(APP)).error().1, "INVALID_SETTING");
}

#[test]
fn only_a_named_tenant_with_a_namespace_is_probed() {
    let named = || support::client().tenant_id("acme");
    for client in [support::client().namespace("acme"), named(), named().namespace("root")] {
        let service = service(client, community);
        assert_eq!((read(&service), probes(&service)), (200, 0));
    }
    let service = service(acme(), community);
    service.world.run(service.world.client(acme()).read(APP)).unwrap();
    assert_eq!(probes(&service), 0, "a plain client isn't probed");
}
