//! Runtime behaviour and shutdown: exit statuses, overload, slow clients, event streams and the audit log.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[cfg(target_os = "linux")]
#[path = "running/limits.rs"]
mod limits;
mod support;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use baokit_devserver::DevServer;
use rustix::process::Signal;
use serde_json::{Value, json};
use support::issuer::Issuer;
use support::pdp::Pdp;
use support::{CANARY, HttpServer, SALT, Service, TIMEOUT, TempDir, code, json, run, shell, wait, with_defaults};

/// Starts the service with authorization by `pdp`.
fn start_with_pdp(pdp: &Pdp, more: &[(&str, &str)]) -> Service {
    let url = pdp.url();
    Service::start(&[&[("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", url.as_str())], more].concat())
}

fn write(service: &Service, value: &str) -> u16 {
    let body = json!({"uri": "openbao+kv2://secret/app/api#token", "value": value}).to_string();
    service.send("POST", "/api/secrets", &[], &body).status
}

#[test]
fn help_and_startup_errors_use_documented_exit_statuses() {
    for word in ["-h", "--help"] {
        let output = run(&[], &[word]);
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && output.stderr.is_empty());
        assert!(["BIND", "MAX_CONNECTIONS", "SHUTDOWN_TIMEOUT", "exit status"].iter().all(|word| text.contains(word)));
    }
    assert_eq!(run(&[], &["serve"]).status.code(), Some(2));
    let folder = TempDir::new();
    let server = DevServer::start_blocking().unwrap();
    let none = folder.write("none.pem", "no certificate\n");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    for (environment, word) in [
        (vec![("BIND", "8000")], "BIND"),
        (vec![("BIND", taken.as_str())], "BIND"),
        (vec![("MAX_CONCURRENT_REQUESTS", "0")], "MAX_CONCURRENT_REQUESTS"),
        (vec![("MAX_CONNECTIONS", "many")], "MAX_CONNECTIONS"),
        (vec![("TLS_CERT", &none), ("TLS_KEY", &none)], "TLS_KEY"),
        (vec![("TLS_CERT", &none)], "TLS_KEY"),
        (vec![("AUDIT_FILE", "/nowhere/audit.jsonl")], "AUDIT_FILE"),
        (vec![("SECRETS_API_REQUIRE_AUTH", "true")], "OIDC_ISSUER"),
        (vec![("ENABLE_AUTHORIZATION", "true")], "PDP_URL"),
        (vec![("ENVIRONMENT", "production"), ("SECRETS_ENFORCE_SCOPES", "true")], "TENANT_SALT"),
        (vec![("ENVIRONMENT", "production"), ("SECRETS_ENFORCE_SCOPES", "true"), SALT], "SECRETS_API_REQUIRE_AUTH"),
        (vec![("LOG_LEVEL", "loud")], "LOG_LEVEL"),
        (vec![("SECRETS_STORE", "openbao+kv2://secret/state")], "SECRETS_STORE"),
        (vec![("SECRETS_STORE", "hashicorp+kv2://pep/state")], "SECRETS_STORE"),
        (vec![("SECRETS_STORE", "openbao+kv2://pep/state#x")], "SECRETS_STORE"),
        (vec![("SECRETS_STORE", "pep")], "SECRETS_STORE"),
    ] {
        let output = run(&with_defaults(&server, &environment), &[]);
        let text = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(1), "{environment:?}: {text}");
        assert!(text.lines().last().unwrap().contains(word), "{environment:?}: {text}");
    }
    // A service that is explicitly open may listen on all interfaces, as in a container.
    let service = Service::start(&[("BIND", "0.0.0.0:0"), ("ENVIRONMENT", "dev")]);
    let log = service.log_with("SECRETS_API_REQUIRE_AUTH is false");
    assert!(!log.contains('\u{1b}'), "a log file must not contain colour codes");
}

#[test]
fn shutdown_completes_in_flight_request_and_exits_with_0() {
    let pdp = Pdp::permitting();
    let mut service = start_with_pdp(&pdp, &[]);
    assert_eq!(write(&service, "v"), 200);
    pdp.hold(true);
    let evaluations = pdp.questions().len();
    let status = std::thread::scope(|scope| {
        let in_flight = scope.spawn(|| service.value(&[]).status);
        wait("the PDP request", || (pdp.questions().len() > evaluations).then_some(()));
        service.signal(Signal::TERM);
        wait("shutdown to start", || TcpStream::connect(service.address).err());
        pdp.hold(false);
        in_flight.join().unwrap()
    });
    assert_eq!(status, 200);
    assert_eq!(service.wait_for_exit().code(), Some(0));
}

#[test]
fn event_stream_and_idle_connection_do_not_delay_shutdown() {
    let mut service = Service::start(&[]);
    let mut stream = events(&service);
    let _idle = TcpStream::connect(service.address).unwrap();
    let started = Instant::now();
    service.signal(Signal::INT);
    assert_eq!(service.wait_for_exit().code(), Some(0));
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
    let mut rest = String::new();
    stream.read_to_string(&mut rest).unwrap();
    assert!(rest.ends_with("0\r\n\r\n"), "the stream must close with a final chunk: {rest:?}");
}

#[test]
fn shutdown_timeout_cancels_requests_and_exits_with_1() {
    let pdp = Pdp::permitting();
    let mut service = start_with_pdp(&pdp, &[("SHUTDOWN_TIMEOUT", "1")]);
    pdp.hold(true);
    let mut socket = TcpStream::connect(service.address).unwrap();
    write!(socket, "GET {} HTTP/1.1\r\nHost: localhost\r\n\r\n", support::VALUE).unwrap();
    wait("the PDP request", || pdp.questions().first().cloned());
    service.signal(Signal::TERM);
    assert_eq!(service.wait_for_exit().code(), Some(1));
    service.log_with("requests were cancelled");
    // The cancelled request is audited.
    service.log_with("CANCELLED");
}

#[test]
fn excess_requests_get_503_while_health_checks_succeed() {
    let pdp = Pdp::permitting();
    let service = start_with_pdp(&pdp, &[("MAX_CONCURRENT_REQUESTS", "1")]);
    assert_eq!(write(&service, "v"), 200);
    pdp.hold(true);
    let evaluations = pdp.questions().len();
    std::thread::scope(|scope| {
        let first = scope.spawn(|| service.value(&[]).status);
        wait("the PDP request", || (pdp.questions().len() > evaluations).then_some(()));
        let second = service.value(&[("X-Request-ID", "mine")]);
        assert_eq!((second.status, code(&second).as_str()), (503, "OVERLOADED"));
        assert_eq!(second.header("retry-after"), Some("1"));
        assert_eq!(second.header("x-request-id"), Some("mine"));
        for path in ["/healthz", "/readyz", "/metrics"] {
            assert_eq!(service.get(path, &[]).status, 200, "{path}");
        }
        pdp.hold(false);
        assert_eq!(first.join().unwrap(), 200);
    });
    assert_eq!(service.value(&[]).status, 200, "the slot is free again");
}

/// Pauses the PDP, sends a write, and disconnects while the write awaits its decision.
fn write_and_disconnect(service: &Service, pdp: &Pdp) {
    pdp.hold(true);
    let body = r#"{"uri":"openbao+kv2://secret/app/api","value":{"token":"late"}}"#;
    let mut socket = TcpStream::connect(service.address).unwrap();
    let head = "POST /api/secrets HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json";
    write!(socket, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    wait("the PDP request", || pdp.questions().first().cloned());
    drop(socket);
    // Give the service time to notice the disconnect.
    std::thread::sleep(Duration::from_millis(300));
}

#[test]
fn write_completes_after_client_disconnects() {
    let pdp = Pdp::permitting();
    let service = start_with_pdp(&pdp, &[]);
    write_and_disconnect(&service, &pdp);
    pdp.hold(false);
    wait("the value", || (service.value(&[]).status == 200).then_some(()));
}

#[test]
fn shutdown_waits_for_write_of_disconnected_client() {
    let pdp = Pdp::permitting();
    let mut service = start_with_pdp(&pdp, &[]);
    write_and_disconnect(&service, &pdp);
    service.signal(Signal::TERM);
    wait("shutdown to start", || TcpStream::connect(service.address).err());
    pdp.hold(false);
    assert_eq!(service.wait_for_exit().code(), Some(0));
    let log = service.log_with("SECRET_WRITTEN");
    assert!(!log.contains("INDETERMINATE"), "{log}");
}

#[test]
fn service_is_not_ready_but_still_serves_during_shutdown_delay() {
    let mut service = Service::start(&[("SHUTDOWN_DELAY", "1h")]);
    assert_eq!(service.get("/readyz", &[]).status, 200);
    service.signal(Signal::TERM);
    let response =
        wait("/readyz to fail", || Some(service.get("/readyz", &[])).filter(|response| response.status != 200));
    assert_eq!((response.status, code(&response).as_str()), (503, "ENDING"));
    assert_eq!((service.get("/healthz", &[]).status, write(&service, "v")), (200, 200));
    service.signal(Signal::TERM);
    assert_eq!(service.wait_for_exit().code(), Some(130), "a second signal exits immediately");
}

#[test]
fn sighup_reloads_certificate_and_reopens_audit_file() {
    let folder = TempDir::new();
    let audit = folder.write("audit.jsonl", "");
    let (certificate, key) = folder.certificate("localhost");
    let service = Service::start(&[("TLS_CERT", &certificate), ("TLS_KEY", &key), ("AUDIT_FILE", &audit)]);
    let url = format!("https://localhost:{}{}", service.address.port(), support::VALUE);
    // Any JSON error proves that the handshake succeeded. Reading the missing secret also records one audit event.
    let is_trusted = || shell(&format!("curl --silent --cacert {certificate} '{url}' || true")).contains("error");
    assert!(is_trusted());
    folder.certificate("localhost");
    assert!(!is_trusted(), "the old certificate is still in use");
    std::fs::rename(&audit, folder.path("audit.1")).unwrap();
    service.signal(Signal::HUP);
    wait("the new certificate", || is_trusted().then_some(()));
    for name in ["audit.1", "audit.jsonl"] {
        assert_eq!(lines(folder.path(name), 1).lines().count(), 1, "{name}");
    }
    std::fs::write(&key, "none").unwrap();
    service.signal(Signal::HUP);
    service.log_with("TLS_KEY");
    assert!(is_trusted(), "a failed reload keeps the current certificate");
}

#[test]
fn sighup_reloads_rules_without_stopping_service() {
    let plain = Service::start(&[]);
    plain.signal(Signal::HUP);
    plain.log_with("all files were reloaded");
    assert_eq!(write(&plain, "v"), 200);

    let (folder, issuer) = (TempDir::new(), Issuer::start());
    let rule =
        |purpose| format!("- {{subject: svc-billing, prefix: openbao+kv2://secret/app/, purposes: [{purpose}]}}\n");
    let policy = folder.write("policy.yaml", &rule("write"));
    let url = issuer.url();
    let service = Service::start(&[
        ("SECRETS_POLICY", policy.as_str()),
        ("OIDC_ISSUER", &url),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
    ]);
    let bearer = issuer.bearer(json!({}));
    let read = || service.value(&[("Authorization", &bearer)]).status;
    assert_eq!(read(), 403);
    folder.write("policy.yaml", &rule("execute"));
    assert_eq!(read(), 403, "rules are only reloaded on SIGHUP");
    service.signal(Signal::HUP);
    // 404 means that the read is permitted: the secret doesn't exist.
    wait("the new rules", || (read() == 404).then_some(()));
    folder.write("policy.yaml", "- nonsense");
    service.signal(Signal::HUP);
    service.log_with("the old file stays in use");
    assert_eq!(read(), 404);
}

#[test]
fn failure_log_identifies_request() {
    let pdp = Pdp::start(|_| json!("no decision"));
    let service = start_with_pdp(&pdp, &[]);
    assert_eq!(service.value(&[("X-Request-Id", "order-7")]).status, 503);
    let log = service.log_with("request failed");
    let line = log.lines().find(|line| line.contains("request failed")).unwrap();
    for part in ["order-7", "GET", "/api/secrets/value", "127.0.0.1", "PDP_UNREACHABLE"] {
        assert!(line.contains(part), "{part}: {line}");
    }
    assert!(!line.contains("secret/app"), "the requested URI may be sensitive: {line}");
}

#[test]
fn slow_bodies_do_not_block_other_requests() {
    let service = Service::start(&[("MAX_CONCURRENT_REQUESTS", "1")]);
    let head =
        "POST /api/secrets HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{";
    let open = |_| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        socket.write_all(head.as_bytes()).unwrap();
        socket
    };
    let slow: Vec<_> = (0..8).map(open).collect();
    // Give the service time to read the request heads.
    std::thread::sleep(Duration::from_millis(300));
    for value in ["a", "b", "c"] {
        assert_eq!(write(&service, value), 200);
        assert_eq!(service.value(&[]).status, 200);
    }
    drop(slow);
}

#[test]
fn oldest_idle_connection_is_closed_at_per_address_limit() {
    let service = Service::start(&[("MAX_CONNECTIONS", "8")]);
    let open = |_| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        write!(socket, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        read_until(&mut socket, "\"ok\"}");
        socket
    };
    // One address may hold four connections, so all twelve get a response but only the last four stay open.
    let mut sockets: Vec<_> = (0..12).map(open).collect();
    let kept = sockets.split_off(8);
    for mut socket in sockets {
        assert_eq!(socket.read(&mut [0]).unwrap(), 0, "older connections are closed");
    }
    for mut socket in kept {
        write!(socket, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        read_until(&mut socket, "\"ok\"}");
    }
}

#[test]
fn only_health_checks_succeed_at_per_address_connection_limit() {
    let pdp = Pdp::permitting();
    // One slot per address, two in total.
    let service = start_with_pdp(&pdp, &[("MAX_CONNECTIONS", "2")]);
    pdp.hold(true);
    std::thread::scope(|scope| {
        let first = scope.spawn(|| service.value(&[]).status);
        wait("the PDP request", || pdp.questions().first().cloned());
        for _ in 0..100 {
            assert_eq!(service.get("/healthz", &[]).status, 200);
        }
        let response = service.value(&[]);
        assert_eq!((response.status, code(&response).as_str()), (503, "OVERLOADED"));
        assert_eq!((response.header("retry-after"), response.header("connection")), (Some("1"), Some("close")));
        let elsewhere = format!("curl --silent --interface 127.0.0.2 http://{}/readyz", service.address);
        assert_eq!(shell(&elsewhere), r#"{"status":"ready"}"#);
        pdp.hold(false);
        assert_eq!(first.join().unwrap(), 404);
    });
}

#[test]
fn banner_shows_development_mode_and_exposed_audit_endpoint() {
    let unset = Service::start(&[]).banner.clone();
    let line = unset.lines().nth(1).unwrap();
    assert!(line.contains("ENVIRONMENT is not set") && !line.contains("/api/secrets/audit"), "{unset}");
    let set = Service::start(&[("ENVIRONMENT", "test")]).banner.clone();
    assert!(set.contains("development mode, since ENVIRONMENT is test"), "{set}");
    assert!(set.contains("/api/secrets/audit"), "{set}");
}

#[test]
fn production_banner_has_no_example_calls() {
    let mut service = Service::start(&[
        ("ENVIRONMENT", "production"),
        ("OPENBAO_URL", "http://127.0.0.1:1"),
        ("OPENBAO_TOKEN", "unused"),
        ("TENANT_ID", "acme"),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("TENANT_SALT", "0123456789abcdef0123456789abcdef"),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("SECRETS_ENFORCE_SCOPES", "true"),
        ("OIDC_ISSUER", "https://127.0.0.1:1"),
    ]);
    service.signal(Signal::TERM);
    service.wait_for_exit();
    assert_eq!(service.later_output(), ["secrets-api: stopped"]);
}

#[test]
fn oversized_requests_are_rejected_and_unknown_path_returns_json() {
    let service = Service::start(&[]);
    let response = service.get("/healthz", &[("X-Long", &"x".repeat(200 * 1024))]);
    assert_eq!(response.status, 431);
    let response = service.get("/api/nothing", &[]);
    assert_eq!((response.status, code(&response).as_str()), (404, "ROUTE_NOT_FOUND"));
    assert_eq!(response.header("x-request-id").unwrap().len(), 32);
    let long = json!({"uri": "openbao+kv2://secret/app/api#token", "value": "x".repeat(3_000_000)}).to_string();
    assert_eq!(service.send("POST", "/api/secrets", &[], &long).status, 413);
}

#[test]
fn service_without_authentication_rejects_non_local_host_header() {
    let status_line = |service: &Service, host: &str| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let head = format!("GET {} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n", support::VALUE);
        socket.write_all(head.as_bytes()).unwrap();
        read_until(&mut socket, "\r\n").trim_end().to_owned()
    };
    let open = Service::start(&[]);
    for host in ["evil.example:8000", "", "xlocalhost", "localhost.evil.example", "127.0.0.1.evil.example", "10.0.0.1"]
    {
        assert!(status_line(&open, host).starts_with("HTTP/1.1 421"), "{host}");
    }
    for host in ["localhost:8000", "127.0.0.1", "[::1]:8000", "LOCALHOST", "secrets.localhost."] {
        assert!(status_line(&open, host).starts_with("HTTP/1.1 404"), "{host}: the lookup must run and find nothing");
    }
    // With authentication required, any host name is accepted.
    let issuer = Issuer::start();
    let guarded = Service::start(&[("SECRETS_API_REQUIRE_AUTH", "true"), ("OIDC_ISSUER", &issuer.url())]);
    assert!(status_line(&guarded, "secrets.example").starts_with("HTTP/1.1 401"));
}

/// Waits until the audit file has `count` lines, and returns its contents.
fn lines(path: impl AsRef<std::path::Path>, count: usize) -> String {
    let read = || std::fs::read_to_string(&path).unwrap();
    wait("the events", || Some(read()).filter(|text| text.ends_with('\n') && text.lines().count() >= count))
}

/// Subscribes to the event stream and reads the response head.
fn events(service: &Service) -> TcpStream {
    let mut socket = TcpStream::connect(service.address).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(socket, "GET /api/secrets/events HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let head = read_until(&mut socket, "\r\n\r\n");
    assert!(head.starts_with("HTTP/1.1 200") && head.contains("text/event-stream"), "{head}");
    socket
}

/// Reads from `socket` up to and including `end`.
fn read_until(socket: &mut TcpStream, end: &str) -> String {
    let (mut text, mut byte) = (Vec::new(), [0]);
    while !text.ends_with(end.as_bytes()) {
        assert_eq!(socket.read(&mut byte).unwrap(), 1, "{}", String::from_utf8_lossy(&text));
        text.push(byte[0]);
    }
    String::from_utf8(text).unwrap()
}

#[test]
fn events_are_streamed_live() {
    let service = Service::start(&[]);
    let mut socket = events(&service);
    assert_eq!(write(&service, CANARY), 200);
    let text = read_until(&mut socket, "event: SECRET_WRITTEN\n") + &read_until(&mut socket, "\n\n");
    let data = text.lines().find_map(|line| line.strip_prefix("data: ")).unwrap_or_default();
    assert!(text.contains("\"purpose\":\"write\"") && !text.contains(CANARY), "{data} {text}");
}

#[test]
fn audit_log_is_json_lines_without_values_or_tokens() {
    let (folder, issuer, pdp) = (TempDir::new(), Issuer::start(), Pdp::permitting());
    let path = folder.write("audit.jsonl", "");
    let issuer_url = issuer.url();
    let environment = [
        ("AUDIT_FILE", path.as_str()),
        ("TENANT_SALT", "canary-4a7e1d-salt-of-the-tenant"),
        ("OIDC_ISSUER", &issuer_url),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
    ];
    let service = start_with_pdp(&pdp, &environment);
    let token = issuer.token(json!({"scope": "secrets.read secrets.write"}));
    let bearer = format!("Bearer {token}");
    let headers = [("Authorization", bearer.as_str()), ("X-Correlation-ID", "order-1")];
    let body = json!({"uri": format!("openbao+kv2://secret/{CANARY}/api#token"), "value": CANARY}).to_string();
    assert_eq!(service.send("POST", "/api/secrets", &headers, &body).status, 200);
    let target = format!("/api/secrets/value?uri=openbao%2Bkv2://secret/{CANARY}/api%23token");
    assert_eq!(service.get(&target, &headers).status, 200);
    assert_eq!(service.get(&target, &[("Authorization", &format!("Bearer {CANARY}"))]).status, 401);
    assert_eq!(service.get(&format!("/api/secrets/value?uri=openbao%2Bkv2://sys/{CANARY}"), &headers).status, 400);
    let audit = lines(&path, 4);
    let events: Vec<Value> = audit.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let kinds: Vec<_> = events.iter().map(|event| event["event"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["SECRET_WRITTEN", "SECRET_PERMIT", "SECRET_DENY", "SECRET_DENY"]);
    assert_eq!((&events[0]["subject"], &events[0]["correlation_id"]), (&json!("svc-billing"), &json!("order-1")));
    assert_eq!(events[0]["resource_ref"], events[1]["resource_ref"]);
    let signature = token.rsplit('.').next().unwrap();
    let metrics = String::from_utf8(service.get("/metrics", &[]).body).unwrap();
    assert!(metrics.contains("secrets_decisions_total{effect=\"permit\"} 2"), "{metrics}");
    for (name, text) in [("audit", &audit), ("log", &service.log()), ("metrics", &metrics)] {
        assert!(!text.contains(CANARY) && !text.contains(signature), "{name}: {text}");
    }
}

#[test]
fn log_shows_expected_and_actual_audience_and_scope() {
    let issuer = Issuer::start();
    let issuer_url = issuer.url();
    let required = [("SECRETS_API_REQUIRE_AUTH", "true"), ("SECRETS_ENFORCE_SCOPES", "true")];
    let service = Service::start(&[&required[..], &[("OIDC_ISSUER", issuer_url.as_str())]].concat());
    for (claims, expected) in [
        (json!({"aud": "account"}), "the token's aud is account, but SECRETS_AUDIENCE is crud.secrets"),
        (
            json!({"scope": "openid"}),
            "lacks the scope secrets.read; in SECRETS_SCOPE_CLAIMS (scope, scp) it has openid",
        ),
    ] {
        let response = service.value(&[("Authorization", &issuer.bearer(claims))]);
        assert_eq!((response.status, code(&response).as_str()), (403, "SECRET_AUTHZ_FAILED"));
        assert!(json(&response)["message"].as_str().unwrap().contains(expected), "{response:?}");
        service.log_with(expected);
    }
}

#[test]
fn service_is_live_but_not_ready_when_openbao_is_down() {
    // An address that no longer has a listener.
    let url = HttpServer::serve(axum::Router::new()).url();
    // The second configuration needs no token, because an agent adds its own.
    for environment in [&[("OPENBAO_URL", url.as_str()), ("OPENBAO_TOKEN", CANARY)][..], &[("VAULT_AGENT_ADDR", &url)]]
    {
        let service = Service::start(environment);
        assert_eq!(service.get("/healthz", &[]).status, 200);
        let response = service.get("/readyz", &[]);
        assert_eq!((response.status, json(&response)["code"].as_str().unwrap()), (503, "SERVER_UNREACHABLE"));
    }
}

#[test]
fn settings_may_have_quotes_or_trailing_line_break() {
    let folder = TempDir::new();
    let audit = folder.write("audit.jsonl", "");
    let service = Service::start(&[
        ("BIND", "\"127.0.0.1:0\""),
        ("SHUTDOWN_DELAY", "0\r"),
        ("LOG_LEVEL", "'debug'"),
        ("AUDIT_FILE", &format!("\"{audit}\"")),
    ]);
    assert_eq!(service.value(&[]).status, 404);
    assert!(lines(audit, 1).contains("SECRET_NOT_FOUND"));
    let output = run(&[("SHUTDOWN_DELAY", "\"0")], &[]);
    assert!(String::from_utf8(output.stderr).unwrap().contains("SHUTDOWN_DELAY: it has a quote on one side only"));
}
