//! The audit trail shows who used a secret, whether an event is missing, and whether a list of versions was cut.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit_service::audit::{Audit, Effect, Event, Kind, KvVersion, Sink, SinkFailed};
use baokit_service::purpose::Purpose;
use serde_json::{Value, json};

use crate::support::{APP, Service, TestRequest, caller, settings};

const OTHER: &str = "openbao+kv2://secret/other";

/// A sink that stores each event as a line of JSON.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Sink for Lines {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        self.0.lock().unwrap().push(serde_json::to_string(event).unwrap());
        Ok(())
    }
}

impl Lines {
    fn line(&self, index: usize) -> String {
        self.0.lock().unwrap()[index].clone()
    }

    fn event(&self, index: usize) -> Value {
        serde_json::from_str(&self.line(index)).unwrap()
    }
}

fn audit(random: u8, lines: &Lines) -> Audit {
    Audit::new(&settings(&[("AUDIT_SAMPLE_CACHE_HIT_N", "3")]), [random; 32]).with_sink(lines.clone())
}

fn permit(audit: &Audit) -> Event {
    let uri = "openbao+kv2://secret/app/api#token";
    audit.event(Kind::Permit, Effect::Permit, Purpose::Execute, &caller(), Some(uri), Duration::ZERO)
}

fn reference(service: &Service, uri: &str) -> String {
    service.api.enforcer().audit().references().of(uri)
}

#[test]
fn secret_ref_is_the_same_for_all_keys_and_versions() {
    let service = Service::new(&[]);
    service.put("app", json!({"user": "app", "token": "one"}));
    for suffix in ["", "#user", "#token", "?version=1", "#token?version=1", "#missing?version=7"] {
        let uri = format!("{APP}{suffix}");
        service.alice(&TestRequest::value(&uri));
        let event = service.event();
        assert_eq!(event["secret_ref"], reference(&service, APP), "{uri}");
        assert_eq!(event["resource_ref"], reference(&service, &uri), "{uri}");
    }
    assert_eq!(service.state.borrow().questions.last().unwrap()["resource"]["id"], APP);
}

#[test]
fn secret_ref_is_present_whenever_resource_ref_is() {
    let service = Service::new(&[]);
    let cases = [
        (TestRequest::value("openbao+kv2://other/app?version=2#token"), "openbao+kv2://other/app"),
        (TestRequest::value("file:primary:key"), "file:primary:key"),
        (TestRequest::get("/api/secrets/metadata").query("prefix", APP), "openbao+kv2://secret/app/"),
        (TestRequest::get("/api/secrets/audit"), "tenant:dev"),
        (TestRequest::value("no URI"), ""),
    ];
    for (req, secret) in cases {
        service.alice(&req);
        let event = service.event();
        let expected = (!secret.is_empty()).then(|| json!(reference(&service, secret)));
        assert_eq!(event.get("secret_ref"), expected.as_ref(), "{req:?}");
        assert_eq!(event.get("resource_ref").is_some(), expected.is_some(), "{req:?}");
    }
}

/// Moves `APP`, and returns the kind, purpose, reference and version of each of its events.
fn events_of_move(service: &Service) -> Value {
    let known = service.events().len();
    service.alice(&TestRequest::post("/api/secrets/move", json!({"fromUri": APP, "toUri": OTHER})));
    let summary = |event: &Value| json!([event["event"], event["purpose"], event["resource_ref"], event["kv_version"]]);
    service.events()[known..].iter().map(summary).collect()
}

#[test]
fn move_records_the_read_of_its_source() {
    let service = Service::new(&[]);
    (0..2).for_each(|number| service.put("app", json!({"x": number})));
    let (from, to) = (reference(&service, APP), reference(&service, OTHER));
    let expected = json!([
        ["SECRET_PERMIT", "read", from, 2],
        ["SECRET_WRITTEN", "write", to, {"old": null, "new": 1}],
        ["SECRET_VERSION_DELETED", "delete", from, 2],
    ]);
    assert_eq!(events_of_move(&service), expected);
}

#[test]
fn move_records_the_read_only_if_its_copy_succeeded() {
    let service = Service::new(&[]);
    service.put("app", json!({"x": 1}));
    service.state.borrow_mut().forbidden.push("/v1/secret/delete/");
    let (from, to) = (reference(&service, APP), reference(&service, OTHER));
    let not_deleted = json!([
        ["SECRET_PERMIT", "read", from, 1],
        ["SECRET_WRITTEN", "write", to, {"old": null, "new": 1}],
        ["SECRET_ERROR", "delete", from, 1],
    ]);
    assert_eq!(events_of_move(&service), not_deleted);
    // The destination now exists.
    let not_copied = json!([["SECRET_ERROR", "write", to, null], ["SECRET_ERROR", "delete", from, null]]);
    assert_eq!(events_of_move(&service), not_copied);
}

#[test]
fn each_source_numbers_its_events_without_gaps() {
    let lines = Lines::default();
    let (first, second) = (audit(1, &lines), audit(2, &lines));
    let mut subscription = first.subscribe(None);
    second.record(permit(&second));
    // Sampling skips two of these events, which must not look like a loss.
    for _ in 0..4 {
        first.record_hit(permit(&first));
    }
    let [other, one, two] = [0, 1, 2].map(|index| lines.event(index));
    assert_eq!(json!([other["sequence"], one["sequence"], two["sequence"]]), json!([1, 1, 2]));
    assert_eq!(one["source_id"], two["source_id"]);
    assert_ne!(one["source_id"], other["source_id"]);

    let delivery = subscription.try_next().unwrap();
    assert_eq!(delivery.id, format!("{}-1", one["source_id"].as_str().unwrap()));
    assert!(delivery.to_server_sent_event().ends_with(&format!("data: {}\n\n", lines.line(1))));
    assert_eq!(serde_json::to_string(&first.recent(None, 0, 1)).unwrap().matches("\"sequence\"").count(), 1);
}

#[test]
fn filter_ignores_the_source_id() {
    let lines = Lines::default();
    let audit = audit(1, &lines);
    audit.record(permit(&audit));
    // The ID is random, so a short filter would match all of a source's events by chance.
    assert_eq!(audit.recent(Some(lines.event(0)["source_id"].as_str().unwrap()), 0, 1).total, 0);
}

#[test]
fn cut_list_of_versions_has_its_count() {
    let service = Service::new(&[]);
    service.put("app", json!({"x": 1}));
    for (count, expected) in [(100, None), (101, Some(json!(101))), (199, Some(json!(199)))] {
        let versions: Vec<u64> = (1..=count).collect();
        let body = json!({"uri": APP, "versions": versions});
        service.alice(&TestRequest::post("/api/secrets/destroy-versions", body)).ok();
        let event = service.event();
        assert_eq!(event["kv_version"], json!(versions[..100]));
        assert_eq!(event.get("kv_version_count"), expected.as_ref());
    }
    // This validates the events against the OpenAPI description.
    service.alice(&TestRequest::get("/api/secrets/audit")).ok();
}

#[test]
fn event_starts_with_every_field_of_0_8() {
    let lines = Lines::default();
    let audit = audit(1, &lines);
    let mut event = permit(&audit);
    event.subject_unproven = true;
    event.decision_id = Some("decision-1".into());
    event.policy_version = Some("7".into());
    event.kv_version = Some(KvVersion::Several((1..200).collect()));
    event.code = Some("CAS_CONFLICT");
    event.mtls_thumbprint = Some("x5t".into());
    audit.record(event);

    // The line that 0.8 writes, without its closing brace. Log filters match its start, `{"event":`.
    let released = concat!(
        r#"{"event":"SECRET_PERMIT","ts":"1970-01-01T00:00:00.000Z","tenant_id":"dev","subject":"alice","#,
        r#""subject_unproven":true,"issuer":"https://issuer.example","client_id":"cli","purpose":"execute","#,
        r#""effect":"permit","resource_ref":"0Mdte39B7Bra3dUbTpiQYanz1Y6OJ2VkqtVsCAOhLv0","salt_id":"BMrW5RS1","#,
        r#""decision_id":"decision-1","policy_version":"7","kv_version":VERSIONS,"code":"CAS_CONFLICT","#,
        r#""system_id":"system-1","workflow_run_id":"run-1","node_id":"node-1","correlation_id":"correlation-1","#,
        r#""trace_id":"4bf92f3577b34da6a3ce929d0e0e4736","cnf_jkt":"jkt-1","mtls_thumbprint":"x5t","#,
        r#""token_jti":"jti-1","sampled":1"#,
    );
    let released = released.replace("VERSIONS", &json!((1..=100).collect::<Vec<u64>>()).to_string());
    let line = lines.line(0);
    assert!(line.strip_prefix(&released).is_some_and(|rest| rest.starts_with([',', '}'])), "{line}");
}
