//! Tests the audit sinks: JSON lines under write failures, `tracing` attributes, and the queue.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use baokit::service::{AuditQueue, JsonLines, TracingSink};
use baokit_service::audit::{Audit, Effect, Event, Kind, KvVersion, Sink, SinkFailed};
use baokit_service::caller::{Caller, SenderKey};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use tracing::field::{Field, Visit};
use tracing::span;

const URI: &str = "openbao+kv2://secret/canary#canary";
const NOW: Duration = Duration::from_millis(1_767_225_600_042);

fn audit() -> Audit {
    let lookup = |key: &str| (key == "TENANT_SALT").then(|| "0123456789abcdef".to_owned());
    Audit::new(&Settings::from_lookup(lookup).unwrap(), [0; 32])
}

fn caller() -> Caller {
    let mut caller = Caller::anonymous();
    caller.subject = Some("alice\n{\"event\":\"SECRET_PERMIT\"}".into());
    caller.issuer = Some("https://issuer.example".into());
    caller.client_id = Some("cli".into());
    caller.token_jti = Some("jti-1".into());
    caller.sender_key = Some(SenderKey::Jkt("jkt-1".into()));
    caller.context.correlation_id = Some("correlation-1".into());
    caller.context.trace_id = Some("4bf92f3577b34da6a3ce929d0e0e4736".into());
    caller
}

fn rotated(audit: &Audit) -> Event {
    let mut event = audit.event(Kind::Rotated, Effect::Permit, Purpose::Rotate, &caller(), Some(URI), NOW);
    event.kv_version = Some(KvVersion::Replaced { old: Some(3), new: 4 });
    event
}

/// A writer that records each write. While its flag is set, it simulates a full disk by failing after five bytes.
#[derive(Clone, Default)]
struct Writer(Arc<Mutex<(Vec<Vec<u8>>, bool)>>);

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.0.lock().unwrap();
        let was_cut = state.0.last().is_some_and(|last| last.len() == 5);
        if state.1 && was_cut {
            return Err(io::Error::other("the disk is full"));
        }
        let taken = if state.1 { 5 } else { bytes.len() };
        state.0.push(bytes[..taken].to_vec());
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn event_is_written_as_one_line_in_one_write() {
    let writer = Writer::default();
    let audit = audit().with_sink(JsonLines::new(writer.clone()));
    audit.record(rotated(&audit));
    audit.record(rotated(&audit));
    let writes = writer.0.lock().unwrap().0.clone();
    assert_eq!(writes.len(), 2);
    for write in writes {
        let line = String::from_utf8(write).unwrap();
        assert!(line.ends_with("}\n") && line.lines().count() == 1, "{line}");
        let json: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!((&json["event"], &json["kv_version"]["new"]), (&"SECRET_ROTATED".into(), &4.into()));
        assert!(!line.contains("canary"));
    }
}

#[test]
fn partial_write_is_counted_and_does_not_corrupt_next_line() {
    let writer = Writer::default();
    let audit = audit().with_sink(JsonLines::new(writer.clone()));
    writer.0.lock().unwrap().1 = true;
    audit.record(rotated(&audit));
    assert!(audit.metrics().render().contains("\naudit_sink_failed_total 1\n"));
    writer.0.lock().unwrap().1 = false;
    audit.record(rotated(&audit));
    audit.record(rotated(&audit));
    let text = String::from_utf8(writer.0.lock().unwrap().0.concat()).unwrap();
    let lines: Vec<_> = text.lines().map(serde_json::from_str::<serde_json::Value>).collect();
    assert_eq!(lines.iter().map(Result::is_ok).collect::<Vec<_>>(), [false, true, true], "{text}");
}

#[test]
fn file_sink_appends_and_sets_mode_0600() {
    let path = std::env::temp_dir().join(format!("baokit-audit-{}.jsonl", std::process::id()));
    for _ in 0..2 {
        let audit = audit().with_sink(JsonLines::append(&path).unwrap());
        audit.record(rotated(&audit));
    }
    let text = std::fs::read_to_string(&path).unwrap();
    assert_eq!(text.lines().count(), 2);
    #[cfg(unix)]
    {
        let mode = std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(&path).unwrap());
        assert_eq!(mode & 0o777, 0o600);
    }
    std::fs::remove_file(&path).unwrap();
}

#[test]
fn file_sink_starts_on_a_new_line() {
    const TORN: &str = "{\"event\":\"SECRET_WRI";
    let path = std::env::temp_dir().join(format!("baokit-audit-torn-{}.jsonl", std::process::id()));
    for (before, expected) in [("", vec![]), ("{}\n", vec!["{}"]), (TORN, vec![TORN])] {
        for is_reopened in [false, true] {
            std::fs::write(&path, if is_reopened { "" } else { before }).unwrap();
            let sink = JsonLines::append(&path).unwrap();
            if is_reopened {
                std::fs::write(&path, before).unwrap();
                sink.reopen(&path).unwrap();
            }
            let audit = audit().with_sink(sink);
            audit.record(rotated(&audit));
            let text = std::fs::read_to_string(&path).unwrap();
            let mut lines: Vec<_> = text.lines().collect();
            assert!(serde_json::from_str::<serde_json::Value>(lines.pop().unwrap()).is_ok(), "{text}");
            assert_eq!(lines, expected);
        }
    }
    std::fs::remove_file(&path).unwrap();
}

#[test]
fn concurrent_writers_do_not_interleave_lines() {
    let path = std::env::temp_dir().join(format!("baokit-audit-threads-{}.jsonl", std::process::id()));
    // A sink that opens the file in the middle of another's write may add an empty line.
    let audits = [(); 4].map(|()| audit().with_sink(JsonLines::append(&path).unwrap()));
    std::thread::scope(|scope| {
        for audit in &audits {
            scope.spawn(move || (0..200).for_each(|_| audit.record(rotated(audit))));
        }
    });
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    assert_eq!(text.lines().count(), 800);
    assert!(text.lines().all(|line| serde_json::from_str::<serde_json::Value>(line).is_ok()));
}

type Fields = BTreeMap<String, String>;

/// Records the target, level and fields of each event.
#[derive(Clone, Default)]
struct Subscriber(Arc<Mutex<Vec<(String, tracing::Level, Fields)>>>);

struct Visitor(Fields);

impl Visit for Visitor {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        self.0.insert(field.name().to_owned(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name().to_owned(), value.to_owned());
    }
}

impl tracing::Subscriber for Subscriber {
    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        let mut visitor = Visitor(Fields::new());
        event.record(&mut visitor);
        let metadata = event.metadata();
        self.0.lock().unwrap().push((metadata.target().to_owned(), *metadata.level(), visitor.0));
    }

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

#[test]
fn tracing_sink_uses_documented_field_names() {
    let subscriber = Subscriber::default();
    tracing::subscriber::with_default(subscriber.clone(), || {
        let audit = audit().with_sink(TracingSink);
        audit.record(rotated(&audit));
        let mut denied = audit.event(Kind::Deny, Effect::Deny, Purpose::Execute, &Caller::anonymous(), None, NOW);
        denied.code = Some("SECRET_AUTHZ_FAILED");
        audit.record(denied);
        let mut failed = audit.event(Kind::Error, Effect::Permit, Purpose::Undelete, &Caller::anonymous(), None, NOW);
        failed.kv_version = Some(KvVersion::Several((1..200).collect()));
        audit.record(failed);
    });
    let events = subscriber.0.lock().unwrap().clone();
    let levels: Vec<_> = events.iter().map(|(target, level, _)| (target.as_str(), *level)).collect();
    let target = "baokit::audit";
    assert_eq!(
        levels,
        [(target, tracing::Level::INFO), (target, tracing::Level::WARN), (target, tracing::Level::WARN)]
    );

    let fields: Vec<_> = events[0].2.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let expected = [
        ("correlation.id", "correlation-1"),
        ("enduser.id", "alice\u{fffd}{\"event\":\"SECRET_PERMIT\"}"),
        ("event.name", "SECRET_ROTATED"),
        ("event.time", "2026-01-01T00:00:00.042Z"),
        ("secret.effect", "permit"),
        ("secret.purpose", "rotate"),
        ("secret.ref", &audit().references().of(URI)),
        ("secret.salt_id", "BMrW5RS1"),
        ("secret.sampled", "1"),
        ("secret.secret_ref", &audit().references().of("openbao+kv2://secret/canary")),
        ("secret.sequence", "1"),
        ("secret.source_id", "RGDDQBpv"),
        ("secret.version", "3->4"),
        ("tenant.id", "dev"),
        ("token.client_id", "cli"),
        ("token.cnf.jkt", "jkt-1"),
        ("token.issuer", "https://issuer.example"),
        ("token.jti", "jti-1"),
        ("trace_id", "4bf92f3577b34da6a3ce929d0e0e4736"),
    ];
    assert_eq!(fields, expected);
    assert_eq!(events[1].2["error.type"], "SECRET_AUTHZ_FAILED");
    assert!(!events[1].2.contains_key("secret.ref") && !events[1].2.contains_key("secret.secret_ref"));
    assert_eq!((events[2].2["secret.version_count"].as_str(), events[2].2["secret.sequence"].as_str()), ("199", "3"));
    assert!(!format!("{events:?}").contains("canary"));
}

/// A sink that records events, or fails while its flag is set.
#[derive(Clone, Default)]
struct Disk(Arc<Mutex<(Vec<Event>, bool)>>);

impl Sink for Disk {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        let mut state = self.0.lock().unwrap();
        if state.1 {
            return Err(SinkFailed);
        }
        state.0.push(event.clone());
        Ok(())
    }
}

#[test]
fn queue_reports_sink_outage_and_loses_no_events() {
    let disk = Disk::default();
    let queue = AuditQueue::new(disk.clone()).unwrap();
    let audit = audit().with_sink(queue.clone());
    disk.0.lock().unwrap().1 = true;
    audit.record(rotated(&audit));
    assert_eq!(queue.finish(Duration::from_millis(1100)), 1);
    audit.record(rotated(&audit));
    assert!(audit.is_failing() && audit.metrics().render().contains("\naudit_sink_failed_total 1\n"));
    disk.0.lock().unwrap().1 = false;
    assert_eq!(queue.finish(Duration::from_secs(30)), 0);
    audit.record(rotated(&audit));
    assert!(!audit.is_failing());
    assert_eq!(queue.finish(Duration::from_secs(30)), 0);
    assert_eq!(disk.0.lock().unwrap().0.len(), 3);
}

/// A sink that announces each attempt, and waits to be told its result.
struct Scripted {
    attempts: Sender<()>,
    results: Mutex<Receiver<Result<(), SinkFailed>>>,
}

impl Sink for Scripted {
    fn record(&self, _: &Event) -> Result<(), SinkFailed> {
        self.attempts.send(()).unwrap();
        self.results.lock().unwrap().recv_timeout(Duration::from_secs(30)).unwrap()
    }
}

#[test]
fn queue_is_failing_from_first_error_until_next_success() {
    let ((attempts, attempted), (respond, results)) = (channel(), channel());
    let queue = AuditQueue::new(Scripted { attempts, results: Mutex::new(results) }).unwrap();
    let audit = audit().with_sink(queue.clone());
    let await_attempt = || attempted.recv_timeout(Duration::from_secs(30)).unwrap();
    // On a busy machine, the queue may rightly report a stall before an assertion is reached.
    let started = Instant::now();
    let may_be_stalled = || started.elapsed() >= Duration::from_secs(1);

    audit.record(rotated(&audit));
    await_attempt();
    assert!(!audit.is_failing() || may_be_stalled(), "a slow sink has a grace period of one second");
    respond.send(Err(SinkFailed)).unwrap();
    await_attempt();
    assert!(audit.is_failing());
    audit.record(rotated(&audit));
    let is_counted = !audit.metrics().render().contains("\naudit_sink_failed_total 0\n");
    assert!(!is_counted || may_be_stalled(), "a brief error must not fire the alert");

    respond.send(Ok(())).unwrap();
    await_attempt();
    assert!(!audit.is_failing() || may_be_stalled(), "one success is enough, even if events are waiting");
    respond.send(Ok(())).unwrap();
    assert_eq!(queue.finish(Duration::from_secs(30)), 0);
    assert!(!audit.is_failing());
}

#[test]
fn full_queue_counts_dropped_events() {
    let disk = Disk::default();
    disk.0.lock().unwrap().1 = true;
    let queue = AuditQueue::new(disk.clone()).unwrap();
    let audit = audit().with_sink(queue.clone());
    for _ in 0..8200 {
        audit.record(rotated(&audit));
    }
    disk.0.lock().unwrap().1 = false;
    let lost = queue.finish(Duration::from_secs(30));
    assert!((1..=8).contains(&lost), "{lost}");
    assert_eq!(disk.0.lock().unwrap().0.len() + lost, 8200);
}
