//! Failures around the service: a full audit disk, a blocked log, OpenBao outages and disconnecting clients.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use baokit_devserver::DevServer;
use rustix::process::Signal;
use serde_json::json;
use support::issuer::{Issuer, axum_json};
use support::pdp::Pdp;
use support::{HttpServer, Service, TempDir, VALUE, check, check_exactly, code, json, shell, wait};

const URI: &str = "openbao+kv2://secret/app/api#token";

fn write(service: &Service) -> (u16, String) {
    let response = service.send("POST", "/api/secrets", &[], &json!({"uri": URI, "value": "v"}).to_string());
    (response.status, json(&response)["code"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn audit_file_by_default_rejects_requests_and_keeps_events_while_disk_is_full() {
    let folder = TempDir::new();
    let path = folder.path("audit.jsonl");
    symlink("/dev/full", &path).unwrap();
    let file = path.to_str().unwrap();
    let (lax, strict) = (
        Service::start(&[("AUDIT_FILE", "/dev/full"), ("AUDIT_REQUIRED", "false")]),
        Service::start(&[("AUDIT_FILE", file)]),
    );
    assert_eq!((write(&lax).0, write(&strict).0), (200, 200));
    let refused = wait("a rejection", || Some(strict.value(&[])).filter(|response| response.status != 200));
    assert_eq!((refused.status, code(&refused).as_str()), (503, "AUDIT_FAILED"));
    assert!(refused.header("retry-after").is_some() && json(&refused)["failed"] == "service", "{refused:?}");
    assert_eq!(write(&strict), (503, "AUDIT_FAILED".to_owned()));
    assert_eq!((strict.get("/healthz", &[]).status, lax.value(&[]).status), (200, 200));
    for service in [&lax, &strict] {
        // Only an event that arrives after a second of errors is counted.
        wait("a counted failure", || {
            service.value(&[]);
            let metrics = String::from_utf8(service.get("/metrics", &[]).body).unwrap();
            let failed = metrics.lines().find_map(|line| line.strip_prefix("audit_sink_failed_total ")).unwrap();
            (failed != "0").then_some(())
        });
        service.log_with("the audit log can't be written");
    }
    assert_eq!(lax.value(&[]).status, 200);
    // Remove the symlink to /dev/full, so that reopening the log creates a regular file.
    std::fs::remove_file(&path).unwrap();
    strict.signal(Signal::HUP);
    wait("the service", || (strict.value(&[]).status == 200).then_some(()));
    let text = wait("the first event", || std::fs::read_to_string(&path).ok().filter(|text| text.ends_with('\n')));
    assert!(text.trim_start().starts_with("{\"event\":\"SECRET_WRITTEN\""), "{text}");
}

#[test]
fn standard_error_is_required_for_audit_only_explicitly() {
    assert_full_standard_error_is_required_only_explicitly(&[]);
}

#[test]
fn audit_file_that_names_a_standard_stream_is_required_only_explicitly() {
    for path in ["/dev/stderr", "/dev/fd/2"] {
        assert_full_standard_error_is_required_only_explicitly(&[("AUDIT_FILE", path)]);
    }
}

fn assert_full_standard_error_is_required_only_explicitly(environment: &[(&str, &str)]) {
    let start = |more: &[(&str, &str)]| {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        Service::with_log(&[environment, more].concat(), TempDir::new(), full.into())
    };
    let (lax, strict) = (start(&[]), start(&[("AUDIT_REQUIRED", "true")]));
    assert_eq!((write(&lax).0, write(&strict).0), (200, 200));
    wait_for_readiness(&strict, 503);
    assert_eq!(write(&strict), (503, "AUDIT_FAILED".to_owned()));
    wait("a counted failure", || {
        assert_eq!(lax.value(&[]).status, 200);
        let metrics = String::from_utf8(lax.get("/metrics", &[]).body).unwrap();
        (!metrics.contains("audit_sink_failed_total 0\n")).then_some(())
    });
    assert_eq!((lax.value(&[]).status, lax.get("/readyz", &[]).status), (200, 200));
}

fn wait_for_readiness(service: &Service, status: u16) {
    wait(&format!("/readyz to return {status}"), || (service.get("/readyz", &[]).status == status).then_some(()));
}

#[test]
fn required_audit_failure_and_recovery_are_noticed_without_requests() {
    let folder = TempDir::new();
    let path = folder.path("audit.jsonl");
    symlink("/dev/full", &path).unwrap();
    let service = Service::start(&[("AUDIT_FILE", path.to_str().unwrap()), ("AUDIT_REQUIRED", "true")]);
    assert_eq!(write(&service).0, 200);
    wait_for_readiness(&service, 503);
    assert_eq!(code(&service.get("/readyz", &[])), "AUDIT_FAILED");
    assert_eq!(write(&service), (503, "AUDIT_FAILED".to_owned()), "the very next request is rejected");
    std::fs::remove_file(&path).unwrap();
    service.signal(Signal::HUP);
    wait_for_readiness(&service, 200);
    assert_eq!(write(&service).0, 200, "the very next request is served");
}

#[test]
fn restart_continues_after_a_torn_line() {
    const TORN: &str = "{\"event\":\"SECRET_PER";
    let folder = TempDir::new();
    let path = folder.path("audit.jsonl");
    std::fs::write(&path, TORN).unwrap();
    let service = Service::start(&[("AUDIT_FILE", path.to_str().unwrap())]);
    assert_eq!(write(&service).0, 200);
    let text = wait("the event", || std::fs::read_to_string(&path).ok().filter(|text| text.ends_with('\n')));
    assert!(text.starts_with(&format!("{TORN}\n{{\"event\":\"SECRET_WRITTEN\"")), "{text}");
}

#[test]
fn deleted_audit_file_is_recreated() {
    let folder = TempDir::new();
    let (logs, path) = (folder.path("logs"), folder.path("logs/audit.jsonl"));
    std::fs::create_dir(&logs).unwrap();
    let service = Service::start(&[("AUDIT_FILE", path.to_str().unwrap()), ("AUDIT_REQUIRED", "true")]);
    let expect_only = |event: &str| {
        let text = wait(event, || std::fs::read_to_string(&path).ok().filter(|text| text.ends_with('\n')));
        assert!(text.contains(event) && text.lines().count() == 1, "{text}");
    };
    std::fs::remove_file(&path).unwrap();
    assert_eq!(write(&service).0, 200);
    expect_only("SECRET_WRITTEN");
    service.log_with("the audit file was deleted");
    // Without its folder, the file can't be recreated.
    std::fs::remove_dir_all(&logs).unwrap();
    wait_for_readiness(&service, 200);
    assert_eq!(service.value(&[]).status, 200);
    wait_for_readiness(&service, 503);
    std::fs::create_dir(&logs).unwrap();
    wait_for_readiness(&service, 200);
    expect_only("SECRET_PERMIT");
}

#[test]
fn blocked_log_delays_neither_requests_nor_shutdown() {
    let mut service = Service::with_log(&[("LOG_LEVEL", "debug")], TempDir::new(), Stdio::piped());
    let mut log = service.take_log();
    // Log far more than the pipe's buffer holds.
    for _ in 0..400 {
        assert_eq!(service.value(&[]).status, 404);
    }
    assert_eq!(service.get("/healthz", &[]).status, 200);
    service.signal(Signal::TERM);
    assert_eq!(service.wait_for_exit().code(), Some(1), "events are lost");
    let mut text = Vec::new();
    log.read_to_end(&mut text).unwrap();
    assert!(!text.is_empty());
}

#[test]
fn slow_request_times_out_but_write_still_completes() {
    let pdp = Pdp::permitting();
    let url = pdp.url();
    let service =
        Service::start(&[("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", url.as_str()), ("REQUEST_TIMEOUT", "1")]);
    pdp.hold(true);
    let read = service.value(&[]);
    assert_eq!((read.status, code(&read).as_str()), (504, "DEADLINE_EXCEEDED"));
    assert!(read.header("retry-after").is_some() && json(&read)["failed"] == "backend", "{read:?}");
    assert_eq!(write(&service), (502, "INDETERMINATE".to_owned()));
    pdp.hold(false);
    wait("the value", || (service.value(&[]).status == 200).then_some(()));
}

#[test]
fn client_disconnect_frees_request_slot() {
    let pdp = Pdp::permitting();
    let url = pdp.url();
    let environment = [("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", url.as_str()), ("MAX_CONCURRENT_REQUESTS", "1")];
    let service = Service::start(&environment);
    pdp.hold(true);
    let send_request = |number: usize| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        write!(socket, "GET {VALUE} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        wait("the PDP request", || (pdp.questions().len() == number).then_some(()));
        socket
    };
    let first = send_request(1);
    assert_eq!(service.value(&[]).status, 503, "the only slot is taken");
    drop(first);
    // Give the service time to notice the disconnect.
    std::thread::sleep(Duration::from_millis(300));
    drop(send_request(2));
}

#[test]
fn busy_connections_from_one_address_do_not_block_others() {
    // One slot per address, two in total.
    let service = Service::start(&[("MAX_CONNECTIONS", "2")]);
    let open = |_| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        // The body is never sent. The write may fail if the connection got no slot.
        let _ = socket.write_all(b"POST /healthz HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n");
        socket
    };
    let busy: Vec<_> = (0..50).map(open).collect();
    // Give the service time to read the request heads.
    std::thread::sleep(Duration::from_millis(300));
    let get = |path| shell(&format!("curl --silent --interface 127.0.0.2 'http://{}{path}'", service.address));
    assert_eq!(get("/healthz"), r#"{"status":"ok"}"#);
    assert!(get(VALUE).contains("SECRET_NOT_FOUND"));
    drop(busy);
}

#[test]
fn authorized_callers_get_cached_secrets_during_openbao_outage() {
    let server = DevServer::start_blocking().unwrap();
    let base = [
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", server.root_token()),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("OPENBAO_TIMEOUT", "3"),
    ];
    let permits = Arc::new(AtomicBool::new(true));
    let enabled = permits.clone();
    let pdp = Pdp::start(move |question| {
        // The decision depends on the owner, which is stored in OpenBao.
        let is_owner =
            question["resource"]["properties"]["owner"] == "anonymous" || question["action"]["name"] == "write";
        json!({"decision": is_owner && enabled.load(Ordering::Relaxed)})
    });
    let url = pdp.url();
    let without = Service::start(&base);
    let more = [("CACHE_STALE_IF_ERROR", "600"), ("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", url.as_str())];
    let with = Service::start(&[&base[..], &more].concat());
    assert_eq!(write(&with).0, 200);
    assert_eq!((without.value(&[]).status, with.value(&[]).status), (200, 200));
    drop(server);
    // Wait until the entry is stale, since a fresh one is served without contacting the server.
    std::thread::sleep(Duration::from_millis(1100));
    assert_eq!((with.get("/readyz", &[]).status, without.get("/readyz", &[]).status), (200, 503));
    let response = with.value(&[]);
    assert_eq!((response.status, &json(&response)["value"]), (200, &json!("v")));
    permits.store(false, Ordering::Relaxed);
    assert_eq!(with.value(&[]).status, 403, "each read needs a permit");
    let other = with.get("/api/secrets/value?uri=openbao%2Bkv2://secret/other", &[]);
    assert_eq!((other.status, json(&other)["failed"].as_str()), (502, Some("backend")), "{other:?}");
    assert!(other.header("retry-after").is_some());
    assert_eq!(without.value(&[]).status, 502);
    let log = without.log_with("request failed");
    let line = log.lines().find(|line| line.contains("request failed")).unwrap();
    assert!(line.contains("SERVER_UNREACHABLE") && !line.contains("secret/app"), "{line}");
}

#[test]
fn service_becomes_ready_although_openbao_is_slow() {
    let server = HttpServer::serve(axum::Router::new().fallback(|| async {
        tokio::time::sleep(Duration::from_millis(1300)).await;
        axum_json(&json!({
            "initialized": true, "sealed": false, "standby": false, "version": "2.7.2", "server_time_utc": 1,
        }))
    }));
    let url = server.url();
    let service =
        Service::start(&[("OPENBAO_URL", &url), ("OPENBAO_TOKEN", "token"), ("TENANT_ALLOWED_MOUNTS", "secret")]);
    wait_for_readiness(&service, 200);
    drop(server);
    wait_for_readiness(&service, 503);
}

#[test]
fn stale_reads_that_need_the_shared_store_cause_a_warning() {
    const WARNING: &str = "CACHE_STALE_IF_ERROR can't cover an outage";
    let pdp = Pdp::permitting();
    let url = pdp.url();
    let environment =
        [("PDP_URL", url.as_str()), ("SECRETS_STORE", "openbao+kv2://pep/state"), ("CACHE_STALE_IF_ERROR", "600")];
    Service::start(&environment).log_with(WARNING);
    assert!(check(&environment).0.contains(WARNING));
    for unset in ["PDP_URL", "SECRETS_STORE", "CACHE_STALE_IF_ERROR"] {
        let rest: Vec<_> = environment.into_iter().filter(|(name, _)| *name != unset).collect();
        let mut service = Service::start(&rest);
        // The log is complete only after the exit.
        service.signal(Signal::TERM);
        service.wait_for_exit();
        let log = service.log_with("SECRETS_API_REQUIRE_AUTH is false");
        assert!(!log.contains(WARNING), "{unset}: {log}");
    }
}

#[test]
fn check_flag_reports_all_invalid_settings() {
    let (text, status) = check_exactly(&[
        ("ENVIRONMENT", "production"),
        ("SECRETS_API_REQUIRE_AUTH", "yes"),
        ("SECRETS_ENFORCE_SCOPES", "maybe"),
        ("ENABLE_AUTHORIZATION", "true"),
        ("OPENBAO_URL", "vault.example"),
        ("VAULT_POOL_SIZE", "ten"),
        ("MAX_CONNECTIONS", "many"),
        ("LOG_LEVEL", "loud"),
    ]);
    assert!(text.starts_with("production mode, since ENVIRONMENT is production\n"), "{text}");
    let failures: Vec<_> = text.lines().filter(|line| line.starts_with("fails: ")).collect();
    for key in [
        "OIDC_ISSUER",
        "SECRETS_ENFORCE_SCOPES",
        "PDP_URL",
        "TENANT_SALT",
        "OPENBAO_URL",
        "VAULT_POOL_SIZE",
        "MAX_CONNECTIONS",
        "LOG_LEVEL",
    ] {
        assert_eq!(failures.iter().filter(|failure| failure.contains(key)).count().min(1), 1, "{key}: {text}");
    }
    assert_eq!(status, Some(1));
}

#[test]
fn check_flag_reports_each_failing_dependency() {
    let (server, issuer, pdp) =
        (DevServer::start_blocking().unwrap(), Issuer::start(), Pdp::start(|_| json!({"decision": false})));
    let (issuer_url, pdp_url) = (issuer.url(), pdp.url());
    let good = [
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", server.root_token()),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("OPENBAO_TIMEOUT", "2"),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("OIDC_ISSUER", &issuer_url),
        ("ENABLE_AUTHORIZATION", "true"),
        ("PDP_URL", &pdp_url),
        ("TENANT_SALT", "0123456789abcdef"),
        ("ENVIRONMENT", "test"),
    ];
    let (text, status) = check(&good);
    assert_eq!(status, Some(0), "{text}");
    assert!(text.starts_with("development mode, since ENVIRONMENT is test"), "{text}");
    for name in ["openbao+kv2, mount secret", &format!("issuer {issuer_url}"), "PDP"] {
        assert!(text.contains(&format!("works: {name}\n")), "{name}: {text}");
    }
    assert!(text.contains("not tested: whether OpenBao's policy"), "{text}");
    assert_eq!(pdp.questions().len(), 1);
    // An address that no longer has a listener.
    let gone = Pdp::permitting().url();
    for (key, value, failure) in [
        ("OPENBAO_URL", gone.as_str(), "fails: openbao+kv2, mount secret: SERVER_UNREACHABLE"),
        ("OPENBAO_TOKEN", "other", "fails: openbao+kv2, mount secret: AUTHENTICATION_FAILED"),
        ("TENANT_ALLOWED_MOUNTS", "absent", "fails: openbao+kv2, mount absent: "),
        ("OIDC_ISSUER", &gone, &format!("fails: issuer {gone}: KEYS_UNREACHABLE")),
        ("PDP_URL", &gone, "fails: PDP: PDP_UNREACHABLE"),
        ("AUDIT_FILE", "/nowhere/audit.jsonl", "fails: INVALID_SETTING: AUDIT_FILE"),
        ("BIND", "192.0.2.1:1", "fails: BIND"),
    ] {
        let mut environment = good.to_vec();
        environment.retain(|(name, _)| *name != key);
        environment.push((key, value));
        let (text, status) = check(&environment);
        assert!(text.contains(failure) && status == Some(1), "{failure}: {text}");
        assert_eq!(text.matches("fails: ").count(), 1, "{text}");
    }
}
