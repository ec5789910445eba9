//! The audit log: event fields, resource references, size limits, failing sinks, sampling and subscribers.

use crate::support::{caller, lookup};

use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit_service::audit::{
    Audit, Effect, Event, Kind, KvVersion, MAX_TEXT, MAX_VERSIONS, RECENT_EVENTS, References, Sink, SinkFailed, rfc3339,
};
use baokit_service::caller::{Caller, SenderKey};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use futures_util::FutureExt;

const URI: &str = "openbao+kv2://secret/app/api#token";
const SALT: &str = "0123456789abcdef";
const NOW: Duration = Duration::from_millis(1_767_225_600_042);

fn settings(pairs: &[(&str, &str)]) -> Settings {
    Settings::from_lookup(lookup(pairs)).unwrap()
}

fn audit() -> Audit {
    Audit::new(&settings(&[("TENANT_ID", "acme"), ("TENANT_SALT", SALT)]), [0; 32])
}

fn permit(audit: &Audit) -> Event {
    audit.event(Kind::Permit, Effect::Permit, Purpose::Execute, &caller(), Some(URI), NOW)
}

/// A sink that stores each event as JSON.
#[derive(Clone, Default)]
struct RecordingSink(Arc<Mutex<Vec<String>>>);

impl Sink for RecordingSink {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        self.0.lock().unwrap().push(serde_json::to_string(event).unwrap());
        Ok(())
    }
}

#[test]
fn event_has_documented_fields() {
    let sink = RecordingSink::default();
    let audit = audit().with_sink(sink.clone());
    let mut event = audit.event(Kind::Rotated, Effect::Permit, Purpose::Rotate, &caller(), Some(URI), NOW);
    event.decision_id = Some("decision-1".into());
    event.policy_version = Some("7".into());
    event.kv_version = Some(KvVersion::Replaced { old: Some(3), new: 4 });
    event.code = Some("CAS_CONFLICT");
    audit.record(event);

    let json: serde_json::Value = serde_json::from_str(&sink.0.lock().unwrap()[0]).unwrap();
    let expected = serde_json::json!({
        "event": "SECRET_ROTATED",
        "ts": "2026-01-01T00:00:00.042Z",
        "tenant_id": "acme",
        "subject": "alice",
        "issuer": "https://issuer.example",
        "client_id": "cli",
        "purpose": "rotate",
        "effect": "permit",
        "resource_ref": "0Mdte39B7Bra3dUbTpiQYanz1Y6OJ2VkqtVsCAOhLv0",
        "salt_id": "BMrW5RS1",
        "decision_id": "decision-1",
        "policy_version": "7",
        "kv_version": {"old": 3, "new": 4},
        "code": "CAS_CONFLICT",
        "system_id": "system-1",
        "workflow_run_id": "run-1",
        "node_id": "node-1",
        "correlation_id": "correlation-1",
        "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736",
        "cnf_jkt": "jkt-1",
        "token_jti": "jti-1",
        "sampled": 1,
        "secret_ref": "P2XV2XmUdKSzZRRenC2ylnGs9kTrW39wfbKqmL97W_4",
        "source_id": "RGDDQBpv",
        "sequence": 1,
    });
    assert_eq!(json, expected);
}

#[test]
fn event_omits_unset_fields_and_includes_certificate_thumbprint() {
    let audit = audit();
    let mut caller = Caller::anonymous();
    caller.sender_key = Some(SenderKey::CertificateThumbprint("x5t".into()));
    let event = audit.event(Kind::Deny, Effect::Deny, Purpose::Write, &caller, None, NOW);
    let json = serde_json::to_value(&event).unwrap();
    let names: Vec<_> = json.as_object().unwrap().keys().map(String::as_str).collect();
    let mut expected =
        vec!["event", "ts", "tenant_id", "subject", "purpose", "effect", "salt_id", "mtls_thumbprint", "sampled"];
    expected.extend(["source_id", "sequence"]);
    expected.sort_unstable();
    assert_eq!(names, expected);
    assert_eq!((&json["subject"], &json["mtls_thumbprint"]), (&"anonymous".into(), &"x5t".into()));
}

#[test]
fn resource_references_match_independently_computed_hmacs() {
    // Expected values computed with Python's `hmac` and `base64`.
    let references = |salt: &str| References::new(Some(&salt.into()), [9; 32]);
    let short = references(SALT);
    assert_eq!(short.of(URI), "0Mdte39B7Bra3dUbTpiQYanz1Y6OJ2VkqtVsCAOhLv0");
    assert_eq!(short.of("openbao+kv2://secret/bücher"), "2JdgKvqlh2dLvAHHWph75poA6YlM27unNVcvpbfbbH0");
    assert_eq!(short.salt_id(), "BMrW5RS1");
    let long = references(&"tenant-salt-of-more-than-sixty-four-bytes-".repeat(3));
    assert_eq!(long.of(URI), "5Yd5esZjKu6iDYglLBEPI-8Gj8goFPzCXv8ahOgWHO8");
    assert_eq!(long.salt_id(), "-dz8DGvE");
    let drawn = References::new(None, [7; 32]);
    assert_eq!((drawn.of(URI).as_str(), drawn.salt_id()), ("H5KaMCyRaQPeGGpWEQD4lVguhEPeDfTEl0otMwEsScA", "eivGzX1v"));
}

#[test]
fn timestamps_are_correct_at_leap_day_and_year_boundaries() {
    // Expected values computed with GNU `date`.
    for (seconds, text) in [
        (0, "1970-01-01T00:00:00.000Z"),
        (68_169_599, "1972-02-28T23:59:59.000Z"),
        (68_169_600, "1972-02-29T00:00:00.000Z"),
        (951_782_400, "2000-02-29T00:00:00.000Z"),
        (951_868_800, "2000-03-01T00:00:00.000Z"),
        (1_798_761_599, "2026-12-31T23:59:59.000Z"),
        (4_107_542_400, "2100-03-01T00:00:00.000Z"),
        (253_402_300_799, "9999-12-31T23:59:59.000Z"),
        (u64::MAX, "9999-12-31T23:59:59.000Z"),
    ] {
        assert_eq!(rfc3339(Duration::from_secs(seconds)), text);
    }
}

#[test]
fn caller_input_is_truncated_and_cannot_forge_lines() {
    let sink = RecordingSink::default();
    let audit = audit().with_sink(sink.clone());
    let mut caller = caller();
    caller.subject = Some("ä".repeat(10_000));
    caller.token_jti = Some("a\n{\"event\":\"SECRET_PERMIT\"}\r\u{1b}[2J\u{85}\u{2028}\u{202e}z".into());
    let mut event = audit.event(Kind::VersionsDestroyed, Effect::Permit, Purpose::DestroyVersions, &caller, None, NOW);
    event.kv_version = Some(KvVersion::Several((1..10_000).collect()));
    audit.record(event);

    let line = sink.0.lock().unwrap()[0].clone();
    assert!(!line.chars().any(|c| c.is_control() || matches!(c, '\u{2028}' | '\u{202e}')), "{line}");
    assert!(line.len() < 2000, "{}", line.len());
    let json: serde_json::Value = serde_json::from_str(&line).unwrap();
    let subject = json["subject"].as_str().unwrap();
    assert!(subject.len() <= MAX_TEXT && subject.starts_with("ää") && subject.ends_with("ä…"), "{subject}");
    assert!(json["token_jti"].as_str().unwrap().starts_with("a\u{fffd}{\"event\""));
    assert_eq!(json["kv_version"].as_array().unwrap().len(), MAX_VERSIONS);
}

struct Broken;

impl Sink for Broken {
    fn record(&self, _: &Event) -> Result<(), SinkFailed> {
        Err(SinkFailed)
    }
}

struct Panics;

impl Sink for Panics {
    fn record(&self, _: &Event) -> Result<(), SinkFailed> {
        panic!("a bug in the host's sink")
    }
}

#[test]
fn failing_sink_is_counted_and_does_not_affect_others() {
    let sink = RecordingSink::default();
    let audit = audit().with_sink(Broken).with_sink(Panics).with_sink(sink.clone());
    audit.record(permit(&audit));
    assert_eq!(sink.0.lock().unwrap().len(), 1);
    assert!(audit.metrics().render().contains("\naudit_sink_failed_total 2\n"));
}

#[test]
fn cached_permits_are_sampled() {
    let sink = RecordingSink::default();
    let settings = settings(&[("AUDIT_SAMPLE_CACHE_HIT_N", "3")]);
    let audit = Audit::new(&settings, [1; 32]).with_sink(sink.clone());
    let recorded: Vec<_> = (0..7).map(|_| audit.record_hit(permit(&audit))).collect();
    assert_eq!(recorded, [true, false, false, true, false, false, true]);
    assert!(sink.0.lock().unwrap().iter().all(|line| line.contains("\"sampled\":3")));

    // Changes and failures are never sampled out.
    for kind in Kind::ALL.into_iter().filter(|kind| *kind != Kind::Permit) {
        let event = audit.event(kind, Effect::Permit, Purpose::Write, &caller(), None, NOW);
        assert!(audit.record_hit(event));
        assert!(sink.0.lock().unwrap().last().unwrap().contains("\"sampled\":1"));
    }
}

#[test]
fn recent_events_are_retained_and_paginated() {
    let audit = audit();
    for number in 0..RECENT_EVENTS + 5 {
        let mut event = permit(&audit);
        event.decision_id = Some(format!("decision-{number}"));
        audit.record(event);
    }
    let page = audit.recent(None, 0, 2);
    assert_eq!((page.total, page.items.len()), (RECENT_EVENTS, 2));
    assert_eq!((page.items[0].sequence, page.items[1].sequence), (1005, 1004));
    let page = audit.recent(None, RECENT_EVENTS - 1, 10);
    assert_eq!((page.items.len(), page.items[0].sequence), (1, 6));
    assert!(audit.recent(None, usize::MAX, usize::MAX).items.is_empty());

    let page = audit.recent(Some("decision-1004"), 0, 10);
    assert_eq!((page.total, page.items[0].sequence), (1, 1005));
    assert_eq!(audit.recent(Some(&audit.references().of(URI)), 0, 1).total, RECENT_EVENTS);
    assert_eq!(audit.recent(Some("SECRET_DENY"), 0, 1).total, 0);
    let json = serde_json::to_value(&page).unwrap();
    assert_eq!((&json["total"], &json["items"][0]["sequence"]), (&1.into(), &1005.into()));
    assert_eq!(json["items"][0]["event"], "SECRET_PERMIT");
}

#[test]
fn subscribers_receive_events_in_order_and_next_is_cancel_safe() {
    let audit = audit();
    audit.record(permit(&audit));
    let (mut first, mut second) = (audit.subscribe(None), audit.subscribe(Some("elsewhere-0")));
    // Only the resuming subscriber receives the earlier event.
    assert_eq!(second.try_next().unwrap().event.sequence, 1);
    assert!(first.next().now_or_never().is_none() && second.next().now_or_never().is_none());
    audit.record(permit(&audit));
    for subscription in [&mut first, &mut second] {
        let delivery = subscription.next().now_or_never().unwrap();
        assert_eq!((delivery.event.sequence, delivery.missed), (2, 0));
    }
}

#[test]
fn slow_subscriber_loses_oldest_events_and_gets_missed_count() {
    let audit = audit();
    let mut slow = audit.subscribe(None);
    for _ in 0..RECENT_EVENTS + 12 {
        audit.record(permit(&audit));
    }
    let delivery = slow.try_next().unwrap();
    assert_eq!((delivery.missed, delivery.event.sequence), (12, 13));
    let text = delivery.to_server_sent_event();
    let start =
        format!("event: EVENTS_MISSED\ndata: {{\"missed\":12}}\n\nid: {}\nevent: SECRET_PERMIT\ndata: {{", delivery.id);
    assert!(text.starts_with(&start), "{text}");
    let delivery = slow.try_next().unwrap();
    assert_eq!((delivery.missed, delivery.event.sequence), (0, 14));
    let text = delivery.to_server_sent_event();
    assert!(text.starts_with("id: ") && text.ends_with("}\n\n") && text.lines().count() == 4, "{text}");
}

#[test]
fn subscriber_resumes_from_last_event_id() {
    let audit = audit();
    for _ in 0..5 {
        audit.record(permit(&audit));
    }
    let mut first = audit.subscribe(Some("elsewhere-3"));
    // An ID from another process replays all of this process's events.
    let deliveries: Vec<_> = std::iter::from_fn(|| first.try_next()).collect();
    assert_eq!(
        deliveries.iter().map(|one| (one.event.sequence, one.missed)).collect::<Vec<_>>(),
        [(1, 0), (2, 0), (3, 0), (4, 0), (5, 0)]
    );
    assert_eq!(audit.subscribe(Some(&deliveries[2].id)).try_next().unwrap().event.sequence, 4);
    assert!(audit.subscribe(Some(&deliveries[4].id)).try_next().is_none());
    // The stream sends its current ID first, so that a client that reconnects before the first event misses nothing.
    let text = audit.subscribe(None).to_server_sent_event();
    let id = text.strip_prefix("id: ").and_then(|text| text.strip_suffix("\n\n")).unwrap();
    audit.record(permit(&audit));
    assert_eq!(audit.subscribe(Some(id)).try_next().unwrap().event.sequence, 6);
}

#[test]
fn concurrent_events_get_consecutive_sequence_numbers() {
    let audit = Arc::new(audit());
    let mut subscription = audit.subscribe(None);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..100).for_each(|_| audit.record(permit(&audit))));
        }
    });
    let sequences: Vec<_> = std::iter::from_fn(|| subscription.try_next()).map(|one| one.event.sequence).collect();
    assert_eq!(sequences, (1..=400).collect::<Vec<u64>>());
}

#[test]
fn salt_and_uri_never_appear_in_output() {
    let sink = RecordingSink::default();
    let canary = settings(&[("TENANT_SALT", "canary-canary-canary")]);
    let audit = Audit::new(&canary, [0; 32]).with_sink(sink.clone());
    let uri = "openbao+kv2://secret/canary#canary";
    let event = audit.event(Kind::Permit, Effect::Permit, Purpose::Execute, &caller(), Some(uri), NOW);
    let mut output = format!("{event:?} {audit:?} {:?} {canary:?}", audit.metrics());
    audit.record(event);
    output += &format!("{:?}", audit.recent(None, 0, 10));
    output += &audit.metrics().render();
    output += &sink.0.lock().unwrap().concat();
    output += &format!("{SinkFailed} {SinkFailed:?}");
    assert!(!output.contains("canary"), "{output}");
}
