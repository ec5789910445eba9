//! The PDP client on virtual time against a scripted PDP: requests, responses, discovery, credentials, and failures
//! that must never result in a permit.

use crate::support::{APP, Service, TestRequest, caller, lookup, scenario};

use std::time::Duration;

use baokit_core::Host;
use baokit_core::http::{FailureKind, Method};
use baokit_service::caller::{Caller, SenderKey};
use baokit_service::policy::{Decision, Pdp, Question, ResourceAttributes};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use baokit_service::{Code, Result};
use proptest::prelude::*;
use scenario::{Reply, Seen, World, json, raw, redirect, retry_after};
use serde_json::{Value, json as value};

const URI: &str = "openbao+kv2://secret/app/api#token";
const PDP: &str = "https://pdp.example:443";

/// Returns a client for the PDP at `https://pdp.example`, with `more` as overrides.
fn pdp_with(more: &[(&str, &str)]) -> Pdp {
    let usual = [("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", "https://pdp.example")];
    Pdp::new(&Settings::from_lookup(lookup(&[more, &usual].concat())).unwrap().pdp.unwrap())
}

fn pdp() -> Pdp {
    pdp_with(&[])
}

/// Simulates a PDP without discovery metadata that responds to evaluations with `response`.
fn world(mut response: impl FnMut(&Seen) -> Reply + 'static) -> World {
    World::new(move |seen| match seen.target.starts_with("/.well-known/") {
        true => raw(404, "text/plain", b"404 page not found".to_vec()),
        false => response(seen),
    })
}

fn question(caller: &Caller) -> Question<'_> {
    Question {
        tenant_id: "dev",
        caller,
        purpose: Purpose::Execute,
        resource: URI,
        attributes: ResourceAttributes::default(),
    }
}

fn evaluate(world: &World, pdp: &Pdp) -> Result<Decision> {
    let caller = Caller::anonymous();
    world.run(pdp.evaluate(world, &question(&caller)))
}

/// Runs an evaluation against a PDP that responds with `body`.
fn evaluate_body(body: &str) -> Result<Decision> {
    let body = body.to_owned();
    evaluate(&world(move |_| json(200, body.clone())), &pdp())
}

fn reason(result: Result<Decision>) -> String {
    let error = result.unwrap_err();
    assert_eq!(error.code(), Code::PdpUnreachable);
    error.to_string()
}

#[test]
fn evaluation_request_contains_subject_action_resource_and_context() {
    let caller = caller();
    let world = world(|_| json(200, r#"{"decision":true}"#));
    let owner = ResourceAttributes { owner: Some("team-a".to_owned()), ..ResourceAttributes::default() };
    let request = Question { attributes: owner, ..question(&caller) };
    assert!(world.run(pdp().evaluate(&world, &request)).unwrap().permit);
    let seen = world.seen().pop().unwrap();
    assert_eq!((seen.method, seen.node.as_str(), seen.target.as_str()), (Method::Post, PDP, "/access/v1/evaluation"));
    assert_eq!(seen.header("content-type"), Some("application/json"));
    assert_eq!(seen.header("x-request-id"), Some("correlation-1"));
    assert_eq!(seen.header("authorization"), None);
    assert_eq!(
        serde_json::from_str::<Value>(&seen.body).unwrap(),
        value!({
            "subject": {"type": "user", "id": "alice"},
            "action": {"name": "execute"},
            "resource": {
                "type": "secret", "id": "openbao+kv2://secret/app/api", "properties": {"key": "token", "owner": "team-a"},
            },
            "context": {
                "tenant_id": "dev",
                "cnf_binding": {"jkt": "jkt-1"},
                "issuer": "https://issuer.example",
                "client_id": "cli",
                "aud": ["crud.secrets"],
                "token_jti": "jti-1",
                "correlation_id": "correlation-1",
                "workflow_run_id": "run-1",
                "node_id": "node-1",
                "system_id": "system-1",
                "resource_attributes": {"owner": "team-a"},
            },
        })
    );
}

#[test]
fn evaluation_request_omits_unset_fields_and_has_generated_id() {
    let world = world(|_| json(200, r#"{"decision":false}"#));
    assert!(!evaluate(&world, &pdp()).unwrap().permit);
    let seen = world.seen().pop().unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(&seen.body).unwrap(),
        value!({
            "subject": {"type": "user", "id": "anonymous"},
            "action": {"name": "execute"},
            "resource": {"type": "secret", "id": "openbao+kv2://secret/app/api", "properties": {"key": "token"}},
            "context": {"tenant_id": "dev"},
        })
    );
    assert_eq!(seen.header("x-request-id").unwrap().len(), 32);
    let mut caller = Caller::anonymous();
    caller.context.correlation_id = Some("two\r\nlines".to_owned());
    caller.sender_key = Some(SenderKey::CertificateThumbprint("thumb".to_owned()));
    world.run(pdp().evaluate(&world, &question(&caller))).unwrap();
    let seen = world.seen().pop().unwrap();
    assert_eq!(seen.header("x-request-id").unwrap().len(), 32, "the correlation ID isn't a valid header value");
    assert!(seen.body.contains(r#""cnf_binding":{"x5t#S256":"thumb"}"#));
}

/// Returns the `resource` object that the PDP receives for `uri`.
fn described(uri: &str, more: &[(&str, &str)]) -> Value {
    let world = world(|_| json(200, r#"{"decision":true}"#));
    let caller = Caller::anonymous();
    world.run(pdp_with(more).evaluate(&world, &Question { resource: uri, ..question(&caller) })).unwrap();
    serde_json::from_str::<Value>(&world.seen().pop().unwrap().body).unwrap()["resource"].clone()
}

#[test]
fn key_and_version_are_sent_as_properties_not_in_resource_id() {
    let of = |id: &str, properties: Value| value!({"type": "secret", "id": id, "properties": properties});
    let api = "openbao+kv2://secret/app/api";
    for (uri, properties) in [
        (format!("{api}#a%20b%23?version=3"), value!({"key": "a b#", "version": 3})),
        (format!("{api}?version=3"), value!({"version": 3})),
        (format!("{api}#token"), value!({"key": "token"})),
    ] {
        assert_eq!(described(&uri, &[]), of(api, properties), "{uri}");
    }
    assert_eq!(
        described("azure://vault/a#k?version=012", &[]),
        of("azure://vault/a", value!({"key": "k", "version": "012"}))
    );
    for whole in [api, "openbao+kv2://secret/app/", "tenant:dev", "file:primary:a"] {
        assert_eq!(described(whole, &[]), value!({"type": "secret", "id": whole}));
    }
    // printf %s openbao+kv2://secret/app/api | sha256sum
    let hash = "ada9f089223e8db746db1e8a6b5545936dd7973001a546881ec8ec46818916ab";
    let opaque = described(URI, &[("PDP_RESOURCE_ID", "sha256")]);
    assert_eq!(opaque, of(hash, value!({"uri": api, "key": "token"})));
}

#[test]
fn pdp_receives_only_configured_claims() {
    let service = Service::new(&[("PDP_SUBJECT_CLAIMS", "groups, realm_access.roles, absent")]);
    let claims = value!({"groups": ["a"], "realm_access": {"roles": ["admin"]}, "email": "alice@example.com"});
    service.send(&TestRequest::value(APP).bearer(&service.token(claims)));
    let subject = service.state.borrow().questions[0]["subject"].clone();
    let properties = value!({"groups": ["a"], "realm_access.roles": ["admin"]});
    assert_eq!(subject, value!({"type": "user", "id": "alice", "properties": properties}));
}

#[test]
fn obligations_are_parsed_in_each_format_and_lowest_limit_applies() {
    let all = [
        r#"{"ttl_seconds":60,"max_uses":3}"#,
        r#"{"ttl_seconds":60.0,"max_uses":3.0,"obligations":null,"constraints":[],"reason_user":{"en":"step-up"}}"#,
        r#"{"obligations":{"ttl_seconds":60,"max_uses":3}}"#,
        r#"{"constraints":{"ttl_seconds":60,"max_uses":3},"obligations":{}}"#,
        r#"{"obligations":[{"id":"ttl_seconds","value":60},{"type":"max_uses","value":3}]}"#,
        r#"{"obligations":[{"type":"grant","ttl_seconds":60,"max_uses":3}]}"#,
        r#"{"obligations":[{"id":"obl-1","type":"custom","properties":{"ttl_seconds":60,"max_uses":3}}]}"#,
        r#"{"obligations":[{"id":"obl-1","type":"ttl_seconds","properties":{"value":60}},{"max_uses":3}]}"#,
        r#"{"ttl_seconds":600,"max_uses":3,"obligations":[{"name":"ttl_seconds","value":60},{"max_uses":30}]}"#,
    ];
    for context in all {
        let decision = evaluate_body(&format!(r#"{{"decision":true,"unknown":1,"context":{context}}}"#)).unwrap();
        let expected = (Some(Duration::from_secs(60)), Some(3));
        assert_eq!((decision.ttl, decision.max_uses), expected, "{context}");
    }
    let decision = evaluate_body(
        r#"{"decision":true,"context":{"id":"d-1","policy_version":7,"ttl_seconds":1e300,"max_uses":1e15}}"#,
    );
    let decision = decision.unwrap();
    assert_eq!(decision.decision_id.as_deref(), Some("d-1"));
    assert_eq!(decision.policy_version.as_deref(), Some("7"));
    assert_eq!((decision.ttl, decision.max_uses), (Some(Duration::from_secs(86_400)), Some(1_000_000)));
    let decision =
        evaluate_body(r#"{"decision":true,"context":{"id":"0","decision_id":"d-2","ttl_seconds":null}}"#).unwrap();
    assert_eq!((decision.decision_id.as_deref(), decision.ttl), (Some("d-2"), None));
}

#[test]
fn permit_with_unsupported_obligation_is_rejected() {
    let step_up = r#"{"id":"obl-1","type":"step-up","properties":{"acr_value":"urn:loa:3","ttl_seconds":60}}"#;
    let all = [
        (format!(r#""context":{{"obligations":[{step_up}]}}"#), "step-up"),
        (format!(r#""context":{{"obligations":[{{"max_uses":3}},{step_up}],"ttl_seconds":60}}"#), "step-up"),
        (format!(r#""context":{{"constraints":[{step_up}]}}"#), "step-up"),
        (format!(r#""obligations":[{step_up}]"#), "step-up"),
        (r#""context":{"obligations":{"approval":"human"}}"#.to_owned(), "approval"),
        (r#""context":{"obligations":["log"]}"#.to_owned(), "log"),
        (r#""context":{"obligations":[{"id":"step-up","ttl_seconds":60}]}"#.to_owned(), "step-up"),
        (r#""context":{"obligations":[{"type":"custom","name":"step-up","ttl_seconds":60}]}"#.to_owned(), "step-up"),
        (r#""context":{"obligations":[{"type":"custom","properties":{"vendor":"x"}}]}"#.to_owned(), "vendor"),
        (r#""context":{"obligations":[{"type":"grant","ttl_seconds":60,"mask":true}]}"#.to_owned(), "mask"),
        (
            r#""context":{"obligations":[{"type":"custom","properties":{"type":"step-up","ttl_seconds":60}}]}"#
                .to_owned(),
            "type",
        ),
        (
            r#""context":{"obligations":[{"type":"grant","ttl_seconds":60,"properties":["step-up"]}]}"#.to_owned(),
            "properties",
        ),
        (r#""context":{"Obligations":[{"Id":"step-up","AttributeAssignment":[]}]}"#.to_owned(), "AttributeAssignment"),
        (r#""context":{"obligations":[{"type":7,"ttl_seconds":60}]}"#.to_owned(), "unknown"),
        (r#""context":{"obligations":[{"type":"canary secret"}]}"#.to_owned(), "unknown"),
        (r#""context":{"obligations":[{}]}"#.to_owned(), "unknown"),
        (r#""context":{"obligations":[null]}"#.to_owned(), "unknown"),
    ];
    for (response, name) in all {
        let error = evaluate_body(&format!(r#"{{"decision":true,{response}}}"#)).unwrap_err();
        assert_eq!((error.code(), error.code().status()), (Code::ObligationNotSupported, 403), "{response}");
        assert!(error.to_string().contains(&format!("\"{name}\"")), "{error}: {response}");
        let denied = evaluate_body(&format!(r#"{{"decision":false,{response}}}"#)).unwrap();
        assert!(!denied.permit, "a denial has no obligations");
    }
}

#[test]
fn malformed_decision_is_error() {
    let bad = [
        "",
        "null",
        "true",
        "[]",
        "[true]",
        r#"[true,{}]"#,
        "{}",
        r#"{"decision":null}"#,
        r#"{"decision":"true"}"#,
        r#"{"decision":1}"#,
        r#"{"decision":false,"decision":true}"#,
        r#"{"decision":true"#,
        r#"{"decision":true} {"decision":true}"#,
        r#"{"Decision":true}"#,
        r#"{"decision":true,"context":{"ttl_seconds":-1}}"#,
        r#"{"decision":true,"context":{"ttl_seconds":"60"}}"#,
        r#"{"decision":true,"context":{"ttl_seconds":NaN}}"#,
        r#"{"decision":true,"context":{"ttl_seconds":1e999}}"#,
        r#"{"decision":true,"context":{"max_uses":0}}"#,
        r#"{"decision":true,"context":{"max_uses":-1}}"#,
        r#"{"decision":true,"context":{"max_uses":1.5}}"#,
        r#"{"decision":true,"context":{"obligations":[{"id":"max_uses","value":0}]}}"#,
        r#"{"decision":true,"context":{"obligations":"none"}}"#,
        r#"{"decision":true,"context":[{"id":"step-up"}]}"#,
        r#"{"decision":true,"context":"step-up"}"#,
    ];
    for body in bad {
        assert_eq!(evaluate_body(body).unwrap_err().code(), Code::PdpUnreachable, "{body}");
    }
    assert!(
        !evaluate_body(r#"{"decision":false,"context":{"max_uses":0}}"#).unwrap().permit,
        "a denial has no obligations"
    );
    let text = reason(evaluate_body(r#"{"decision":"canary"}"#));
    assert!(!text.contains("canary"), "{text}");
}

#[test]
fn unexpected_response_is_error_and_redirect_is_not_followed() {
    let permit = || r#"{"decision":true}"#;
    type Case = (fn() -> Reply, &'static str);
    let cases: Vec<Case> = vec![
        (|| json(201, r#"{"decision":true}"#), "status 201"),
        (|| json(204, ""), "status 204"),
        (|| redirect("https://elsewhere.example/"), "redirects"),
        (|| json(400, "{}"), "malformed"),
        (|| json(401, "{}"), "PDP_TOKEN"),
        (|| json(403, "{}"), "PDP_TOKEN"),
        (|| json(500, r#"{"decision":true}"#), "status 500"),
        (|| raw(200, "text/html", br#"{"decision":true}"#.to_vec()), "login page"),
        (|| raw(200, "application/jsonp", br#"{"decision":true}"#.to_vec()), "login page"),
        (|| json(200, format!(r#"{{"decision":true,"x":"{}"}}"#, "x".repeat(256 * 1024))), "more than"),
        (|| Reply::Fail(FailureKind::AfterSend), "closed"),
        (|| Reply::Fail(FailureKind::Tls), "TLS"),
    ];
    for (reply, part) in cases {
        let world = world(move |_| reply());
        let text = reason(evaluate(&world, &pdp()));
        assert!(text.contains(part), "{text}: {part}");
        assert_eq!(world.seen().len(), 2, "{part}");
    }
    let slow = world(|_| retry_after(json(503, ""), "7"));
    assert_eq!(evaluate(&slow, &pdp()).unwrap_err().retry_after(), Some(Duration::from_secs(7)));
    let fine = world(move |_| raw(200, "Application/JSON; charset=utf-8", permit().as_bytes().to_vec()));
    assert!(evaluate(&fine, &pdp()).unwrap().permit);
}

#[test]
fn hung_pdp_times_out_and_connection_failure_is_retried_once() {
    let hanging = world(|_| Reply::Never);
    assert!(reason(evaluate(&hanging, &pdp())).contains("5 s"));
    assert_eq!(hanging.elapsed(), Duration::from_secs(5));
    let mut attempts = 0;
    let restarted = world(move |_| {
        attempts += 1;
        if attempts == 1 { Reply::Fail(FailureKind::Connect) } else { json(200, r#"{"decision":true}"#) }
    });
    assert!(evaluate(&restarted, &pdp()).unwrap().permit);
    assert_eq!(restarted.seen().len(), 3, "discovery and two attempts");
    let gone = world(|_| Reply::Fail(FailureKind::Connect));
    assert!(reason(evaluate(&gone, &pdp())).contains("can't be reached"));
    assert_eq!(gone.seen().len(), 3, "discovery and two attempts");
}

fn metadata(point: &str, one: &str, many: Option<&str>) -> Value {
    let mut all = value!({"policy_decision_point": point, "access_evaluation_endpoint": one, "unknown": true});
    if let Some(many) = many {
        all["access_evaluations_endpoint"] = many.into();
    }
    all
}

/// Runs two evaluations against a PDP at `url` that publishes `metadata`. Returns the world, and the first error or
/// the second decision.
fn discovered(url: &str, metadata: Value) -> (World, Result<Decision>) {
    let text = metadata.to_string();
    let world = World::new(move |seen| match seen.method {
        Method::Get => json(200, text.clone()),
        _ => json(200, r#"{"decision":true}"#),
    });
    let pdp = pdp_with(&[("PDP_URL", url)]);
    let first = evaluate(&world, &pdp);
    (world.clone(), first.and_then(|_| evaluate(&world, &pdp)))
}

#[test]
fn discovery_runs_once_and_accepts_only_same_origin_endpoints() {
    let home = metadata("https://pdp.example", "https://pdp.example/authz/one", None);
    let (world, result) = discovered("https://pdp.example", home);
    assert!(result.unwrap().permit);
    assert_eq!(world.targets(), ["/.well-known/authzen-configuration", "/authz/one", "/authz/one"]);
    let tenant = metadata("https://pdp.example/t1", "https://pdp.example/t1/one", None);
    let (world, result) = discovered("https://pdp.example/t1/", tenant);
    assert!(result.unwrap().permit);
    assert_eq!(world.targets()[..2], ["/.well-known/authzen-configuration/t1", "/t1/one"]);
    let root = metadata("https://pdp.example", "https://pdp.example", Some("https://pdp.example/many/"));
    let (world, result) = discovered("https://pdp.example", root);
    assert!(result.unwrap().permit);
    assert_eq!(world.targets()[1..], ["/", "/"], "a target is never empty");
    // Metadata for a different PDP is ignored. Cerbos advertises http:// even when it serves TLS.
    for point in ["https://other.example", "https://pdp.example/t1", "http://pdp.example", "nonsense"] {
        let (world, result) = discovered("https://pdp.example", metadata(point, "https://other.example/one", None));
        assert!(result.unwrap().permit);
        assert_eq!(world.targets()[1..], ["/access/v1/evaluation", "/access/v1/evaluation"], "{point}");
        assert!(world.seen().iter().all(|seen| seen.node == PDP), "{point}");
    }
    for malformed in [value!({"policy_decision_point": "https://pdp.example"}), value!([])] {
        let (world, result) = discovered("https://pdp.example", malformed);
        assert!(result.unwrap().permit);
        assert_eq!(world.targets()[1..], ["/access/v1/evaluation", "/access/v1/evaluation"]);
    }
    let refused = [
        metadata("https://pdp.example", "https://other.example/one", None),
        metadata("https://pdp.example", "https://pdp.example:8443/one", None),
        metadata("https://pdp.example", "/one", None),
        metadata("https://pdp.example", "https://pdp.example/one", Some("https://other.example/many")),
    ];
    for metadata in refused {
        let (world, result) = discovered("https://pdp.example", metadata.clone());
        reason(result);
        assert_eq!(world.seen().len(), 1, "{metadata}: only the discovery request is sent");
    }
}

#[test]
fn standard_paths_are_used_without_metadata() {
    let bare = || {
        World::new(|seen| match seen.method {
            Method::Get => raw(404, "text/plain", b"404 page not found".to_vec()),
            _ => json(200, r#"{"decision":true}"#),
        })
    };
    let world = bare();
    let base = pdp_with(&[("PDP_URL", "https://pdp.example/base")]);
    assert!(evaluate(&world, &base).unwrap().permit);
    assert!(evaluate(&world, &base).unwrap().permit);
    let one = "/base/access/v1/evaluation";
    let looked = ["/.well-known/authzen-configuration/base", "/base/.well-known/authzen-configuration"];
    assert_eq!(world.targets(), [looked[0], looked[1], one, one]);
    for status in [301, 400, 401, 403, 405, 500, 503] {
        let world = World::new(move |seen| match seen.method {
            Method::Get => json(status, "{}"),
            _ => json(200, r#"{"decision":true}"#),
        });
        assert!(evaluate(&world, &pdp()).unwrap().permit, "a gateway may forward only evaluations: {status}");
    }
    let login = World::new(|seen| match seen.method {
        Method::Get => raw(200, "text/html", b"<html>log in</html>".to_vec()),
        _ => json(200, r#"{"decision":true}"#),
    });
    assert!(evaluate(&login, &pdp()).unwrap().permit);
}

#[test]
fn missing_endpoint_triggers_rediscovery() {
    let mut request = 0;
    let world = world(move |_| {
        request += 1;
        if request == 1 { json(404, "{}") } else { json(200, r#"{"decision":true}"#) }
    });
    let pdp = pdp();
    reason(evaluate(&world, &pdp));
    assert!(evaluate(&world, &pdp).unwrap().permit);
    assert_eq!(world.targets().iter().filter(|target| target.starts_with("/.well-known")).count(), 2);
}

#[test]
fn batch_preserves_order_and_missing_entry_is_denial() {
    let world = world(|seen| {
        let body: Value = serde_json::from_str(&seen.body).unwrap();
        let count = body["evaluations"].as_array().unwrap().len();
        let mut all: Vec<_> = (0..count).map(|i| value!({"decision": i % 2 == 0})).collect();
        if count > 1 {
            all.pop();
        }
        json(200, value!({"evaluations": all, "decision": true}).to_string())
    });
    let caller = Caller::anonymous();
    let questions: Vec<_> = (0..53).map(|_| question(&caller)).collect();
    let decisions = world.run(pdp().evaluate_all(&world, &questions)).unwrap();
    let permits: Vec<_> = decisions.iter().map(|decision| decision.permit).collect();
    let expected: Vec<_> = (0..53).map(|i| (i < 49 && i % 2 == 0) || i == 50).collect();
    assert_eq!(permits, expected);
    assert_eq!(world.targets()[1..], ["/access/v1/evaluations", "/access/v1/evaluations"], "50 at a time");
    assert!(world.run(pdp().evaluate_all(&world, &[])).unwrap().is_empty());
}

#[test]
fn same_resource_with_different_attributes_is_not_batched() {
    let world = world(|seen| json(200, value!({"decision": !seen.body.contains("team-b")}).to_string()));
    let caller = Caller::anonymous();
    let of = |owner: &str| {
        let attributes = ResourceAttributes { owner: Some(owner.to_owned()), ..ResourceAttributes::default() };
        Question { attributes, ..question(&caller) }
    };
    let decisions = world.run(pdp().evaluate_all(&world, &[of("team-a"), of("team-b")])).unwrap();
    assert_eq!(decisions.iter().map(|decision| decision.permit).collect::<Vec<_>>(), [true, false]);
    assert_eq!(world.targets()[1..], ["/access/v1/evaluation", "/access/v1/evaluation"]);
    // Two keys of one secret aren't batched either, since they share a resource ID but differ in their properties.
    world.forget();
    let key = Question { resource: "openbao+kv2://secret/app/api#other", ..question(&caller) };
    let decisions = world.run(pdp().evaluate_all(&world, &[question(&caller), key])).unwrap();
    assert!(decisions.iter().all(|decision| decision.permit));
    assert_eq!(world.targets()[1..], ["/access/v1/evaluation", "/access/v1/evaluation"]);
}

#[test]
fn batch_is_sent_singly_if_its_endpoint_is_missing() {
    let caller = Caller::anonymous();
    let questions = [question(&caller), question(&caller)];
    let not_found = || raw(404, "text/plain", b"404 page not found".to_vec());
    for status in [404, 405, 501] {
        let only_single = world(move |seen| {
            if seen.target.ends_with("/evaluations") { json(status, "{}") } else { json(200, r#"{"decision":true}"#) }
        });
        let decisions = only_single.run(pdp().evaluate_all(&only_single, &questions)).unwrap();
        assert_eq!(decisions.iter().map(|decision| decision.permit).collect::<Vec<_>>(), [true, true]);
    }

    let neither = world(move |_| not_found());
    let error = neither.run(pdp().evaluate_all(&neither, &questions)).unwrap_err();
    assert!(error.to_string().contains("no AuthZEN endpoint"), "{error}");
}

#[test]
fn batch_turns_unsupported_obligation_into_denial() {
    let step_up = r#"{"decision":true,"context":{"obligations":[{"id":"1","type":"step-up","properties":{}}]}}"#;
    let world = world(move |_| json(200, format!(r#"{{"evaluations":[{step_up},{{"decision":true}}]}}"#)));
    let caller = Caller::anonymous();
    let decisions = world.run(pdp().evaluate_all(&world, &[question(&caller), question(&caller)])).unwrap();
    assert_eq!(decisions.iter().map(|decision| decision.permit).collect::<Vec<_>>(), [false, true]);
}

#[test]
fn overlong_or_malformed_batch_response_is_error() {
    for body in [
        r#"{"evaluations":[{"decision":true},{"decision":true},{"decision":true}]}"#,
        r#"{"evaluations":[{"decision":true},{}]}"#,
        r#"{"evaluations":[{"decision":true},null]}"#,
        r#"{"evaluations":[[true],[true]]}"#,
        r#"[[{"decision":true}]]"#,
        r#"{"evaluations":[],"evaluations":[{"decision":true}]}"#,
        r#"{"evaluations":{}}"#,
        r#"{"decision":true}"#,
    ] {
        let world = world(move |_| json(200, body));
        let caller = Caller::anonymous();
        let result = world.run(pdp().evaluate_all(&world, &[question(&caller), question(&caller)]));
        assert_eq!(result.unwrap_err().code(), Code::PdpUnreachable, "{body}");
    }
    let single = metadata("https://pdp.example", "https://pdp.example/one", None).to_string();
    let world = World::new(move |seen| match seen.method {
        Method::Get => json(200, single.clone()),
        _ => json(200, r#"{"decision":true}"#),
    });
    let caller = Caller::anonymous();
    let decisions = world.run(pdp().evaluate_all(&world, &[question(&caller), question(&caller)])).unwrap();
    assert!(decisions.iter().all(|decision| decision.permit));
    assert_eq!(world.targets()[1..], ["/one", "/one"], "this PDP has no batch endpoint");
}

#[test]
fn pdp_token_is_sent_with_evaluations_but_not_discovery() {
    let world = world(|seen| match seen.header("authorization") {
        Some("Bearer canary-pdp") => json(200, r#"{"decision":true}"#),
        _ => json(401, "{}"),
    });
    let good = pdp_with(&[("PDP_TOKEN", "canary-pdp")]);
    assert!(evaluate(&world, &good).unwrap().permit);
    assert_eq!(world.seen()[0].header("authorization"), None, "discovery needs none");
    assert!(!format!("{good:?}").contains("canary"));
    let whole = pdp_with(&[("PDP_TOKEN", "Bearer canary-pdp")]);
    assert!(evaluate(&world, &whole).unwrap().permit, "PDP_TOKEN may be a full header value");
    let text = reason(evaluate(&world, &pdp_with(&[("PDP_TOKEN", "canary-bad")])));
    assert!(text.contains("PDP_TOKEN") && !text.contains("canary"), "{text}");
}

fn client() -> Pdp {
    pdp_with(&[
        ("PDP_CLIENT_ID", "pep 1"),
        ("PDP_CLIENT_SECRET", "canary:s/cret"),
        ("PDP_TOKEN_URL", "https://issuer.example/token"),
    ])
}

/// Returns a token endpoint response with the access token `t{number}`, valid for 300 s.
fn token(number: u32) -> Reply {
    let token = format!("t{number}");
    json(200, value!({"access_token": token, "token_type": "Bearer", "expires_in": 300}).to_string())
}

/// Returns the number of token requests.
fn fetches(world: &World) -> usize {
    world.targets().iter().filter(|target| *target == "/token").count()
}

#[test]
fn client_credentials_token_is_cached_until_shortly_before_expiry() {
    let mut given = 0;
    let world = world(move |seen| {
        if seen.target == "/token" {
            // Base64 of `pep+1:canary%3As%2Fcret`.
            assert_eq!(seen.header("authorization"), Some("Basic cGVwKzE6Y2FuYXJ5JTNBcyUyRmNyZXQ="));
            assert_eq!(seen.header("content-type"), Some("application/x-www-form-urlencoded"));
            assert_eq!(
                (seen.node.as_str(), seen.body.as_str()),
                ("https://issuer.example:443", "grant_type=client_credentials")
            );
            given += 1;
            return token(given);
        }
        // The second token is revoked early.
        match seen.header("authorization") {
            Some("Bearer t2") if seen.at > Duration::from_secs(280) => json(401, "{}"),
            Some(_) => json(200, r#"{"decision":true}"#),
            None => json(401, "{}"),
        }
    });
    let pdp = client();
    let check = |wait: u64, tokens: usize| {
        world.run(world.sleep(Duration::from_secs(wait)));
        assert!(evaluate(&world, &pdp).unwrap().permit);
        assert_eq!(fetches(&world), tokens);
    };
    check(0, 1);
    check(260, 1);
    check(15, 2);
    check(20, 3);
}

#[test]
fn concurrent_401_responses_cause_one_token_refresh() {
    let (mut given, mut refusals) = (0, 0);
    let world = World::slow(move |seen| {
        let usual = Duration::from_millis(10);
        if seen.target.starts_with("/.well-known/") {
            return (usual, json(404, "{}"));
        }
        if seen.target == "/token" {
            given += 1;
            return (usual, token(given));
        }
        let is_revoked = seen.at > Duration::from_secs(10) && seen.header("authorization") == Some("Bearer t1");
        if !is_revoked {
            return (usual, json(200, r#"{"decision":true}"#));
        }
        refusals += 1;
        (usual * if refusals == 1 { 1 } else { 50 }, json(401, "{}"))
    });
    let (pdp, caller) = (client(), Caller::anonymous());
    let all = || {
        let request = question(&caller);
        let decisions = world.run_all((0..50).map(|_| pdp.evaluate(&world, &request)));
        assert!(decisions.into_iter().all(|decision| decision.unwrap().permit));
    };
    all();
    assert_eq!(fetches(&world), 1);
    world.run(world.sleep(Duration::from_secs(20)));
    all();
    assert_eq!(fetches(&world), 2);
}

#[test]
fn token_endpoint_failure_is_shared_and_retried_later() {
    let world = World::slow(move |seen| {
        let status = if seen.target == "/token" { 503 } else { 404 };
        (Duration::from_millis(100), json(status, "{}"))
    });
    let (pdp, caller) = (client(), Caller::anonymous());
    let request = question(&caller);
    for turn in 1..=2 {
        let started = world.elapsed();
        let decisions = world.run_all((0..300).map(|_| pdp.evaluate(&world, &request)));
        assert!(decisions.into_iter().all(|decision| reason(decision).contains("503")));
        assert!(world.elapsed() - started < Duration::from_secs(1));
        assert_eq!(fetches(&world), turn);
        world.run(world.sleep(Duration::from_secs(2)));
    }
}

#[test]
fn hung_token_endpoint_does_not_delay_next_request() {
    let world = world(|seen| if seen.target == "/token" { Reply::Never } else { json(200, r#"{"decision":true}"#) });
    let pdp = client();
    assert!(reason(evaluate(&world, &pdp)).contains("3 s"));
    let started = world.elapsed();
    assert!(reason(evaluate(&world, &pdp)).contains("3 s"));
    assert!(world.elapsed() - started < Duration::from_millis(100));
}

#[test]
fn token_endpoint_errors_name_cause_without_leaking_credentials() {
    let cases: [(u16, &str, &str); 6] = [
        (401, "{}", "PDP_CLIENT_ID"),
        (400, r#"{"error":"invalid_client"}"#, "PDP_CLIENT_ID"),
        (500, "{}", "500"),
        (200, "{}", "without a token"),
        (200, r#"{"access_token":"canary-t","token_type":"mac"}"#, "bearer"),
        (200, "{\"access_token\":\"canary\\nt\",\"token_type\":\"bearer\"}", "header"),
    ];
    for (status, body, part) in cases {
        let world = world(move |seen| match seen.target.as_str() {
            "/token" => json(status, body),
            _ => json(200, r#"{"decision":true}"#),
        });
        let text = reason(evaluate(&world, &client()));
        assert!(text.contains(part) && !text.contains("canary"), "{text}");
        assert!(!world.targets().contains(&"/access/v1/evaluation".to_owned()));
    }
    let refusing = world(|seen| match seen.target.as_str() {
        "/token" => json(200, r#"{"access_token":"t","token_type":"bearer"}"#),
        _ => json(401, "{}"),
    });
    assert!(reason(evaluate(&refusing, &client())).contains("PDP_CLIENT_ID"));
    assert_eq!(refusing.seen().len(), 3, "a rejected fresh token is not fetched again");
}

proptest! {
    #[test]
    fn only_true_decision_is_permit(body in r#"\{?("decision"|"context"|"evaluations"|[:,{}\[\]]|true|false|null|1| ){0,9}\}?"#) {
        let parsed = serde_json::from_str::<Value>(&body).ok();
        let is_permit = evaluate_body(&body).is_ok_and(|decision| decision.permit);
        prop_assert!(!is_permit || parsed.is_some_and(|parsed| parsed["decision"] == true));
    }
}
