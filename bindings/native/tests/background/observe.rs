//! The `tracing` adapter, with OpenTelemetry's SDK and with other subscribers.

mod scenario;

use std::io;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;

use baokit::Client;
use baokit::observe::{Observer, Outcome, Span, TraceParent, Tracing};
use baokit_devserver::DevServer;
use opentelemetry::trace::{Status, TracerProvider};
use opentelemetry_sdk::trace::{InMemorySpanExporter, Sampler, SdkTracerProvider, SpanData};
use serde_json::{Value, json};
use tracing::dispatcher::set_default;
use tracing::instrument::WithSubscriber;
use tracing::{Dispatch, Instrument, Subscriber, info_span};
use tracing_subscriber::filter::{Targets, dynamic_filter_fn};
use tracing_subscriber::fmt::format::FmtSpan;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry;

use crate::support::{Behaviour, MockServer, SECRET, URI, builder, json as json_response};

const TRACE_PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// Creates a subscriber for one test.
fn dispatch(subscriber: impl Subscriber + Send + Sync) -> Dispatch {
    // `tracing` caches per process whether a span is enabled, which races with other tests' filters. An undecided
    // subscriber makes it check each time.
    static UNDECIDED: LazyLock<Dispatch> =
        LazyLock::new(|| Dispatch::new(registry().with(dynamic_filter_fn(|_, _| true))));
    LazyLock::force(&UNDECIDED);
    Dispatch::new(subscriber)
}

/// A subscriber that exports to memory.
struct Telemetry {
    subscriber: Dispatch,
    exporter: InMemorySpanExporter,
}

impl Telemetry {
    fn new() -> Self {
        Self::with("info", Sampler::AlwaysOn)
    }

    fn with(filter: &str, sampler: Sampler) -> Self {
        let exporter = InMemorySpanExporter::default();
        let provider = SdkTracerProvider::builder().with_sampler(sampler).with_simple_exporter(exporter.clone());
        let layer = tracing_opentelemetry::layer().with_tracer(provider.build().tracer("test"));
        let layer = layer.with_location(false).with_threads(false).with_target(false).with_tracked_inactivity(false);
        Self { subscriber: dispatch(registry().with(layer).with(filter.parse::<Targets>().unwrap())), exporter }
    }

    /// Returns the finished spans, in the order of their start.
    fn spans(&self) -> Vec<SpanData> {
        let mut spans = self.exporter.get_finished_spans().unwrap();
        spans.sort_by_key(|span| span.start_time);
        spans
    }
}

fn attributes(span: &SpanData) -> Value {
    let value = |value: &opentelemetry::Value| match value {
        opentelemetry::Value::I64(number) => json!(number),
        other => json!(other.as_str()),
    };
    span.attributes.iter().map(|pair| (pair.key.as_str(), value(&pair.value))).collect()
}

fn names(spans: &[SpanData]) -> Vec<&str> {
    spans.iter().map(|span| &*span.name).collect()
}

fn observed(server: &MockServer, observer: impl Observer) -> Client {
    let client = builder(&server.url).build().unwrap();
    client.observe(observer).unwrap();
    client
}

/// Reads once in a span named `caller`, and returns the `traceparent` that the server received.
async fn read_with(subscriber: &Dispatch, observer: Tracing) -> Option<String> {
    let server = MockServer::start(json_response(200, SECRET)).await;
    let _default = set_default(subscriber);
    observed(&server, observer).read(URI).instrument(info_span!("caller")).await.unwrap();
    server.seen()[0].lines().find_map(|line| line.strip_prefix("traceparent: ")).map(str::to_owned)
}

#[tokio::test]
async fn request_carries_traceparent_of_its_attempt() {
    let telemetry = Telemetry::new();
    let sent = read_with(&telemetry.subscriber, Tracing::new()).await;
    let spans = telemetry.spans();
    assert_eq!(names(&spans), ["caller", "baokit.read", "GET"]);
    assert_eq!(sent, Some(format!("00-{}-{}-01", spans[0].span_context.trace_id(), spans[2].span_context.span_id())));
}

#[tokio::test]
async fn unsampled_request_carries_unsampled_traceparent() {
    let telemetry = Telemetry::with("info", Sampler::AlwaysOff);
    assert!(read_with(&telemetry.subscriber, Tracing::new()).await.unwrap().ends_with("-00"));
    assert!(telemetry.spans().is_empty());
}

#[tokio::test]
async fn custom_function_supplies_traceparent() {
    let observer = Tracing::new().trace_parent_from(|span| {
        TraceParent::parse(TRACE_PARENT).filter(|_| span.metadata().unwrap().name() == "attempt")
    });
    assert_eq!(read_with(&Telemetry::new().subscriber, observer).await.as_deref(), Some(TRACE_PARENT));
}

#[tokio::test]
async fn operation_span_has_the_counts_of_stale_reads() {
    /// Adds counts to each outcome, which would otherwise need a failing cluster.
    struct WithCounts(Tracing);

    impl Observer for WithCounts {
        fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
            self.0.start(span)
        }

        fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
            let mut outcome = outcome.clone();
            (outcome.stale_cache_hits, outcome.fallback_reads) = (2, 3);
            self.0.end(span, &outcome);
        }
    }

    let (telemetry, server) = (Telemetry::new(), MockServer::start(json_response(200, SECRET)).await);
    let _default = set_default(&telemetry.subscriber);
    observed(&server, WithCounts(Tracing::new())).read(URI).await.unwrap();
    let found = attributes(&telemetry.spans()[0]);
    assert_eq!([&found["baokit.cache.stale_hits"], &found["baokit.fallback.reads"]], [2, 3]);
}

#[tokio::test]
async fn include_paths_adds_uri_and_path() {
    let telemetry = Telemetry::new();
    read_with(&telemetry.subscriber, Tracing::new().include_paths()).await;
    let spans = telemetry.spans();
    assert_eq!(attributes(&spans[1])["baokit.uri"], URI);
    assert_eq!(attributes(&spans[2])["url.path"], "/v1/secret/data/app/api");
    let port = &attributes(&spans[2])["server.port"];
    assert_eq!(attributes(&spans[2])["url.full"], format!("http://127.0.0.1:{port}/v1/secret/data/app/api"));
}

#[tokio::test]
async fn disabled_spans_are_not_exported_and_send_no_traceparent() {
    let telemetry = Telemetry::with("info,baokit=warn", Sampler::AlwaysOn);
    assert_eq!(read_with(&telemetry.subscriber, Tracing::new()).await, None);
    assert_eq!(names(&telemetry.spans()), ["caller"]);
    assert_eq!(read_with(&Dispatch::none(), Tracing::new()).await, None);
}

/// The output of a formatting subscriber.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn subscriber(&self, filter: &str) -> Dispatch {
        let output = self.clone();
        let layer = tracing_subscriber::fmt::layer().with_writer(move || output.clone()).with_ansi(false);
        dispatch(registry().with(layer.with_span_events(FmtSpan::CLOSE)).with(filter.parse::<Targets>().unwrap()))
    }

    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn formatting_subscriber_prints_nested_spans_without_paths() {
    let output = Output::default();
    assert_eq!(read_with(&output.subscriber("info"), Tracing::new()).await, None);
    let text = output.text();
    let attempt = text.lines().next().unwrap();
    for part in [r#"caller:operation{otel.name="baokit.read""#, r#":attempt{otel.name="GET""#, "status_code=200"] {
        assert!(attempt.contains(part), "{text}");
    }
    assert!(text.lines().count() == 3 && !text.contains("app/api"), "{text}");
}

#[cfg(feature = "service")]
#[tokio::test]
async fn requests_to_pdp_are_logged() {
    // The mock closes each connection, so the second request must not reuse the first one's.
    let headers = "Content-Type: application/json\r\nConnection: close\r\n";
    let pdp = MockServer::start(crate::support::response(200, headers, br#"{"decision":true}"#)).await;
    let output = Output::default();
    let server = DevServer::start().await.unwrap();
    let _default = set_default(&output.subscriber("baokit=debug"));
    let lookup = |key: &str| match key {
        "ENABLE_AUTHORIZATION" => Some("true".to_owned()),
        "PDP_URL" => Some(pdp.url.clone()),
        _ => None,
    };
    let client = builder(server.url()).token(server.root_token()).build().unwrap();
    let enforcer = baokit::Enforcer::builder_from_lookup(client, lookup).unwrap().build().unwrap();
    enforcer.check().await;
    let text = output.text();
    let logged = |url: &str| {
        let node = format!("node=\"{url}\"");
        text.lines().filter(|line| line.contains("response received") && line.contains(&node)).count()
    };
    assert_eq!((logged(&pdp.url), logged(server.url())), (2, server.requests().len()), "{text}");
}

#[tokio::test]
async fn cancellation_outside_scoped_subscriber_ends_all_spans() {
    let (telemetry, server) = (Telemetry::new(), MockServer::start(Behaviour::Silence).await);
    let client = observed(&server, Tracing::new()).timeout(Duration::from_secs(60));
    let mut read = Box::pin(client.read(URI).with_subscriber(telemetry.subscriber.clone()));
    while server.seen().is_empty() {
        assert!(tokio::time::timeout(Duration::from_millis(10), &mut read).await.is_err());
    }
    drop(read);
    let spans = telemetry.spans();
    assert_eq!(names(&spans), ["baokit.read", "GET"]);
    for span in &spans {
        let found = attributes(span);
        assert_eq!((found.get("error.type"), &span.status), (None, &Status::Unset));
        assert_eq!(found["baokit.cancelled"], 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_tasks_are_parents_of_their_own_operations() {
    let (telemetry, server) = (Telemetry::new(), DevServer::start().await.unwrap());
    let client = builder(server.url()).token(server.root_token()).timeout(Duration::from_secs(60)).build().unwrap();
    let uris: Vec<_> = (0..16).map(|index| format!("openbao+kv2://secret/{index}#token")).collect();
    for uri in &uris {
        client.write(uri, "value").await.unwrap();
    }
    client.observe(Tracing::new().include_paths()).unwrap();
    let spawn = |(index, uri): (i64, &String)| {
        let (client, uri) = (client.clone(), uri.clone());
        let read = async move { client.read(uri).instrument(info_span!("task", index)).await.unwrap() };
        tokio::spawn(read.with_subscriber(telemetry.subscriber.clone()))
    };
    for task in (0..).zip(&uris).map(spawn).collect::<Vec<_>>() {
        task.await.unwrap();
    }
    let spans = telemetry.spans();
    let parent = |child: &SpanData| spans.iter().find(|it| it.span_context.span_id() == child.parent_span_id).unwrap();
    let attempts: Vec<_> = spans.iter().filter(|span| span.name == "GET").collect();
    assert!(attempts.len() >= uris.len());
    for attempt in attempts {
        let index = &attributes(parent(parent(attempt)))["index"];
        assert_eq!(attributes(parent(attempt))["baokit.uri"], format!("openbao+kv2://secret/{index}#token"));
        assert_eq!(attributes(attempt)["url.path"], format!("/v1/secret/data/{index}"));
    }
}
