//! One trace through the caller, the service, the PDP, the shared store and a real OpenBao's audit log.

use std::io::Write;
use std::net::TcpStream;
use std::sync::PoisonError;
use std::time::Duration;

use baokit::observe::Tracing;
use baokit::{Builder, Client};
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use serde_json::{Value, json};
use tracing::Instrument;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;

use crate::support::issuer::Issuer;
use crate::support::pdp::Pdp;
use crate::support::{CANARY, Service, TIMEOUT, TempDir, send, wait};
use crate::{SERIAL, server_with};

/// Reads the secret with an observed client, and returns the caller's span and the last attempt's.
fn traced_read(builder: Builder) -> (SpanData, SpanData) {
    let exporter = InMemorySpanExporter::default();
    let tracer = SdkTracerProvider::builder().with_simple_exporter(exporter.clone()).build().tracer("test");
    let layer = tracing_opentelemetry::layer().with_tracer(tracer);
    let _default = tracing::subscriber::set_default(tracing_subscriber::registry().with(layer).with(LevelFilter::INFO));
    let client = builder.allowed_mounts(["secret"]).timeout(TIMEOUT).build().unwrap();
    client.observe(Tracing::new()).unwrap();
    let read = client.read("openbao+kv2://secret/app/api#token").instrument(tracing::info_span!("caller"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    assert_eq!(runtime.block_on(read).unwrap().expose_str().unwrap(), CANARY);
    let spans = exporter.get_finished_spans().unwrap();
    let last = |name| spans.iter().rfind(|span| span.name == name).unwrap().clone();
    (last("caller"), last("GET"))
}

/// Returns the complete lines of an audit log.
fn entries(path: &str) -> Vec<Value> {
    std::fs::read_to_string(path).unwrap().lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

/// Returns the requests with this `traceparent` in OpenBao's audit log.
fn requests(path: &str, parent: &str) -> Vec<Value> {
    let requests = entries(path).into_iter().map(|entry| entry["request"].clone());
    requests.filter(|request| request["headers"]["traceparent"] == json!([parent])).collect()
}

fn trace_parent(span: &SpanData) -> String {
    format!("00-{}-{}-01", span.span_context.trace_id(), span.span_context.span_id())
}

#[test]
#[ignore = "needs the real server: tests/run service"]
fn one_trace_id_links_caller_service_pdp_and_openbao() {
    let _alone = SERIAL.lock().unwrap_or_else(PoisonError::into_inner);
    let folder = TempDir::new();
    let (service_log, openbao_log) = (folder.write("service.jsonl", ""), folder.write("openbao.jsonl", ""));
    let (server, token) = server_with(&json!({"unsafe_allow_api_audit_creation": true}));
    for (path, body) in [
        ("/v1/sys/audit/file", json!({"type": "file", "options": {"file_path": openbao_log}})),
        ("/v1/sys/config/auditing/request-headers/traceparent", json!({"hmac": false})),
    ] {
        let response = send(server.address(), "POST", path, &[("X-Vault-Token", &token)], &body.to_string());
        assert_eq!(response.status, 204, "{response:?}");
    }
    let (issuer, pdp) = (Issuer::start(), Pdp::permitting());
    let service = Service::start(&[
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", &token),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("SECRETS_STORE", "openbao+kv2://pep/state"),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("OIDC_ISSUER", &issuer.url()),
        ("ENABLE_AUTHORIZATION", "true"),
        ("PDP_URL", &pdp.url()),
        ("AUDIT_FILE", &service_log),
    ]);
    let traced = || pdp.trace_parents().into_iter().flatten().collect::<Vec<_>>();

    let url = format!("http://{}", service.address);
    let (caller, attempt) = traced_read(Client::builder().secrets_api(url).token(issuer.token(json!({}))));
    let (trace_id, parent) = (caller.span_context.trace_id().to_string(), trace_parent(&attempt));
    assert!(parent.contains(&trace_id));
    let is_permit = |event: &Value| event["event"] == "SECRET_PERMIT";
    let event = wait("the audit event", || entries(&service_log).into_iter().find(is_permit));
    assert_eq!(event["trace_id"], trace_id);
    assert_eq!(traced(), [parent.as_str()]);
    let audited = requests(&openbao_log, &parent);
    for path in ["secret/metadata/app/api", "secret/data/app/api", "pep/data/state/grants/"] {
        assert!(audited.iter().any(|it| it["path"].as_str().unwrap().starts_with(path)), "{path}: {audited:?}");
    }

    // A direct client's attempt names its entry in OpenBao's audit log.
    let (_, attempt) = traced_read(Client::builder().url(server.url()).token(token));
    let id = attempt.attributes.iter().find(|pair| pair.key.as_str() == "openbao.request_id").unwrap().value.as_str();
    let audited = requests(&openbao_log, &trace_parent(&attempt));
    assert!(audited.iter().any(|it| it["id"] == *id && it["path"] == "secret/data/app/api"), "{id}: {audited:?}");

    // A write keeps its trace after the caller has disconnected.
    let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    pdp.hold(true);
    let bearer = issuer.bearer(json!({"scope": "secrets.write"}));
    let body = r#"{"uri":"openbao+kv2://secret/late","value":{"token":"v"}}"#;
    let mut socket = TcpStream::connect(service.address).unwrap();
    let head = "POST /api/secrets HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json";
    let headers = format!("Authorization: {bearer}\r\ntraceparent: {parent}\r\nContent-Length: {}", body.len());
    write!(socket, "{head}\r\n{headers}\r\n\r\n{body}").unwrap();
    wait("the PDP request", || traced().into_iter().find(|found| found == parent));
    drop(socket);
    // Give the service time to notice the disconnect.
    std::thread::sleep(Duration::from_millis(200));
    pdp.hold(false);
    let is_write = |request: &Value| request["path"] == "secret/data/late" && request["operation"] != "read";
    wait("the write", || requests(&openbao_log, parent).into_iter().find(is_write));
}
