//! What fails around the service: the audit's disk, the reader of its log, OpenBao, and callers who hang up.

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
use support::issuer::Issuer;
use support::pdp::Pdp;
use support::{Folder, Service, VALUE, code, json, shell, wait};

const URI: &str = "openbao+kv2://secret/app/api#token";

fn write(service: &Service) -> (u16, String) {
    let answer = service.send("POST", "/api/secrets", &[], &json!({"uri": URI, "value": "v"}).to_string());
    (answer.status, json(&answer)["code"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn a_full_disk_stops_requests_if_the_audit_is_required_and_no_event_is_lost() {
    let folder = Folder::new();
    let path = folder.path("audit.jsonl");
    symlink("/dev/full", &path).unwrap();
    let file = path.to_str().unwrap();
    let (lax, strict) = (
        Service::start(&[("AUDIT_FILE", "/dev/full")]),
        Service::start(&[("AUDIT_FILE", file), ("AUDIT_REQUIRED", "true")]),
    );
    assert_eq!((write(&lax).0, write(&strict).0), (200, 200));
    let refused = wait("a refusal", || Some(strict.value(&[])).filter(|answer| answer.status != 200));
    assert_eq!((refused.status, code(&refused).as_str()), (503, "AUDIT_FAILED"));
    assert!(refused.header("retry-after").is_some() && json(&refused)["failed"] == "service", "{refused:?}");
    assert_eq!(write(&strict), (503, "AUDIT_FAILED".to_owned()));
    assert_eq!((strict.get("/healthz", &[]).status, lax.value(&[]).status), (200, 200));
    for service in [&lax, &strict] {
        service.log_with("the audit can't be written");
        let metrics = String::from_utf8(service.get("/metrics", &[]).body).unwrap();
        let failed = metrics.lines().find_map(|line| line.strip_prefix("audit_sink_failed_total ")).unwrap();
        assert_ne!(failed, "0");
    }
    // Somebody gives it another disk.
    std::fs::remove_file(&path).unwrap();
    strict.signal(Signal::HUP);
    wait("the service", || (strict.value(&[]).status == 200).then_some(()));
    let text = wait("the first event", || std::fs::read_to_string(&path).ok().filter(|text| text.ends_with('\n')));
    assert!(text.trim_start().starts_with("{\"event\":\"SECRET_WRITTEN\""), "{text}");
}

#[test]
fn a_log_that_nobody_reads_holds_up_neither_requests_nor_the_end() {
    let mut service = Service::with_log(&[("LOG_LEVEL", "debug")], Folder::new(), Stdio::piped());
    let mut log = service.take_log();
    // Far more than a pipe holds.
    for _ in 0..400 {
        assert_eq!(service.value(&[]).status, 404);
    }
    assert_eq!(service.get("/healthz", &[]).status, 200);
    service.signal(Signal::TERM);
    assert_eq!(service.ended().code(), Some(1), "events are lost");
    let mut text = Vec::new();
    log.read_to_end(&mut text).unwrap();
    assert!(!text.is_empty());
}

#[test]
fn nobody_waits_longer_than_the_setting_says_and_a_change_is_still_completed() {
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
fn who_hangs_up_frees_its_place() {
    let pdp = Pdp::permitting();
    let url = pdp.url();
    let environment = [("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", url.as_str()), ("MAX_CONCURRENT_REQUESTS", "1")];
    let service = Service::start(&environment);
    pdp.hold(true);
    let ask = |number: usize| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        write!(socket, "GET {VALUE} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
        wait("the question", || (pdp.questions().len() == number).then_some(()));
        socket
    };
    let first = ask(1);
    assert_eq!(service.value(&[]).status, 503, "there is one place");
    drop(first);
    // Time for the service to see it.
    std::thread::sleep(Duration::from_millis(300));
    drop(ask(2));
}

#[test]
fn connections_that_one_address_keeps_busy_shut_out_nobody_else() {
    // One place for each address, and two in all.
    let service = Service::start(&[("MAX_CONNECTIONS", "2")]);
    let open = |_| {
        let mut socket = TcpStream::connect(service.address).unwrap();
        // The body never comes. Who got no place can't even send this.
        let _ = socket.write_all(b"POST /healthz HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n");
        socket
    };
    let busy: Vec<_> = (0..50).map(open).collect();
    // Time for their heads to be read.
    std::thread::sleep(Duration::from_millis(300));
    let get = |path| shell(&format!("curl --silent --interface 127.0.0.2 'http://{}{path}'", service.address));
    assert_eq!(get("/healthz"), r#"{"status":"ok"}"#);
    assert!(get(VALUE).contains("SECRET_NOT_FOUND"));
    drop(busy);
}

#[test]
fn in_an_outage_reads_are_served_from_memory_to_those_who_may_read() {
    let server = DevServer::start_blocking().unwrap();
    let base = [
        ("OPENBAO_URL", server.url()),
        ("OPENBAO_TOKEN", server.root_token()),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("OPENBAO_TIMEOUT", "3"),
    ];
    let permits = Arc::new(AtomicBool::new(true));
    let judge = permits.clone();
    let pdp = Pdp::start(move |question| {
        // It judges by the owner, whom OpenBao knows.
        let is_owner =
            question["resource"]["properties"]["owner"] == "anonymous" || question["action"]["name"] == "write";
        json!({"decision": is_owner && judge.load(Ordering::Relaxed)})
    });
    let url = pdp.url();
    let without = Service::start(&base);
    let more = [("CACHE_STALE_IF_ERROR", "600"), ("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", url.as_str())];
    let with = Service::start(&[&base[..], &more].concat());
    assert_eq!(write(&with).0, 200);
    assert_eq!((without.value(&[]).status, with.value(&[]).status), (200, 200));
    drop(server);
    // What was read a moment ago is served without a look at the server.
    std::thread::sleep(Duration::from_millis(1100));
    let answer = with.value(&[]);
    assert_eq!((answer.status, &json(&answer)["value"]), (200, &json!("v")));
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

/// What `--check` prints, and its exit status.
fn check(environment: &[(&str, &str)]) -> (String, Option<i32>) {
    let output = support::program(environment).arg("--check").output().unwrap();
    (String::from_utf8(output.stdout).unwrap(), output.status.code())
}

#[test]
fn a_check_lists_all_faults_of_the_settings_at_once() {
    let (text, status) = check(&[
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
    let faults: Vec<_> = text.lines().filter(|line| line.starts_with("fails: ")).collect();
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
        assert_eq!(faults.iter().filter(|fault| fault.contains(key)).count().min(1), 1, "{key}: {text}");
    }
    assert_eq!(status, Some(1));
}

#[test]
fn a_check_asks_every_server_and_says_which_would_fail() {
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
    assert_eq!(pdp.questions().len(), 1);
    // An address that nobody listens at any more.
    let gone = Pdp::permitting().url();
    for (key, value, fault) in [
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
        assert!(text.contains(fault) && status == Some(1), "{fault}: {text}");
        assert_eq!(text.matches("fails: ").count(), 1, "{text}");
    }
}
