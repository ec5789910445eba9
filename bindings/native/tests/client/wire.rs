//! Tests behaviour that needs real sockets: deadlines, cancellation and TLS. The vectors cover request contents and
//! response handling.

use std::time::{Duration, Instant};

use baokit::{Builder, Code};
use serde_json::json;

use crate::support::{self, Behaviour, MockServer, SECRET, TestCa, URI, json as json_response};

fn builder(server: &MockServer) -> Builder {
    support::builder(&server.url).timeout(Duration::from_secs(1))
}

#[tokio::test]
async fn silent_server_times_out_within_100_ms_of_deadline() {
    let server = MockServer::start(Behaviour::Silence).await;
    for milliseconds in [300, 1000] {
        let deadline = Duration::from_millis(milliseconds);
        let mut late = Duration::MAX;
        // Retry, since a busy machine can delay any single attempt.
        for _ in 0..5 {
            let client = builder(&server).timeout(deadline).build().unwrap();
            let start = Instant::now();
            let error = client.read(URI).await.unwrap_err();
            late = start.elapsed().saturating_sub(deadline);
            assert_eq!(error.code(), Code::DeadlineExceeded);
            if late < Duration::from_millis(100) {
                break;
            }
        }
        assert!(late < Duration::from_millis(100), "{late:?} late");
    }
}

#[tokio::test]
async fn dropping_operation_cancels_request() {
    let server = MockServer::start(Behaviour::Silence).await;
    let client = builder(&server).timeout(Duration::from_secs(60)).build().unwrap();
    let read = tokio::spawn(async move { client.read(URI).await });
    while server.seen().is_empty() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    read.abort();
    tokio::time::timeout(Duration::from_secs(20), server.client_gone()).await.expect("the connection closes");
    assert_eq!(server.seen().len(), 1);
}

#[tokio::test]
async fn tls_alert_after_write_is_indeterminate() {
    let ca = TestCa::new();
    let server = MockServer::serve(Behaviour::Alert, Some(ca.server("127.0.0.1", None))).await;
    let other = MockServer::serve(Behaviour::Alert, Some(ca.server("127.0.0.1", None))).await;
    let client = tls(&server, &ca).urls([&server.url, &other.url]).build().unwrap();
    // Avoid kv2(), which would look up the mount's engine first.
    let body = json!({"data": {"token": "v"}}).into();
    let error = client.request("POST", "secret/data/app/api", Some(body)).await.unwrap_err();
    let seen = [server.seen(), other.seen()].concat();
    let writes = seen.iter().filter(|seen| seen.starts_with("POST /v1/secret/data/")).count();
    assert_eq!((error.code(), writes), (Code::Indeterminate, 1), "{error}");
    let error = client.read(URI).await.unwrap_err();
    assert_eq!(error.code(), Code::ConnectionLost, "{error}");
}

fn tls(server: &MockServer, ca: &TestCa) -> Builder {
    builder(server).ca_pem(ca.pem())
}

#[tokio::test]
async fn only_configured_ca_is_trusted() {
    let (ca, other) = (TestCa::new(), TestCa::new());
    let server = MockServer::serve(json_response(200, SECRET), Some(ca.server("127.0.0.1", None))).await;
    tls(&server, &ca).build().unwrap().read(URI).await.unwrap();
    let error = tls(&server, &other).timeout(Duration::from_secs(20)).build().unwrap().read(URI).await.unwrap_err();
    assert_eq!((error.code(), error.tries()), (Code::TlsFailed, 1), "{error}");

    let misnamed = MockServer::serve(json_response(200, SECRET), Some(ca.server("127.0.0.2", None))).await;
    let error = tls(&misnamed, &ca).build().unwrap().read(URI).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed, "{error}");
    assert!(misnamed.seen().is_empty() && server.seen().len() == 1);

    tls(&misnamed, &other).verify_tls(false).build().unwrap().read(URI).await.unwrap();
}

#[tokio::test]
async fn client_certificate_is_sent_when_required() {
    let ca = TestCa::new();
    let server = MockServer::serve(json_response(200, SECRET), Some(ca.server("127.0.0.1", Some(&ca)))).await;
    let (certificate, key) = ca.sign("app.internal");
    tls(&server, &ca).client_certificate_pem(certificate, key).build().unwrap().read(URI).await.unwrap();
    let error = tls(&server, &ca).build().unwrap().read(URI).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed, "{error}");
    assert!(error.to_string().contains("OPENBAO_CLIENT_CERT"), "{error}");
}

#[tokio::test]
async fn invalid_pem_is_rejected_without_quoting_content() {
    // Use TLS: with plain HTTP, invalid certificates are only a warning.
    let server = MockServer::serve(Behaviour::Close, Some(TestCa::new().server("127.0.0.1", None))).await;
    for (pem, code) in [
        ("", Code::InvalidSetting),
        ("canary", Code::InvalidSetting),
        ("-----BEGIN CERTIFICATE-----\ncanary\n-----END CERTIFICATE-----\n", Code::InvalidSetting),
    ] {
        let error = builder(&server).ca_pem(pem).build().unwrap_err();
        assert_eq!(error.code(), code, "{error}");
        assert!(!error.to_string().contains("canary"), "{error}");
    }
    let error = builder(&server).client_certificate_pem(TestCa::new().pem(), "canary").build().unwrap_err();
    assert_eq!(error.code(), Code::InvalidSetting);
    assert!(!error.to_string().contains("canary"), "{error}");
}
