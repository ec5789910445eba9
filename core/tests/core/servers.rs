//! Responses from other kinds and versions of servers, on virtual time: sealed namespaces, quotas, and ports with the
//! wrong protocol. Tests with real servers behind an emulating proxy are in tests/openbao/tests/real/compatibility.rs.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use baokit_core::config::Credential;
use baokit_core::http::{ApiRequest, FailureKind, Response};
use baokit_core::{Code, SecretValue};
use scenario::{Reply, SECOND, World, errors, json, raw, retry_after, secret};
use serde_json::json as value;

const URI: &str = "openbao+kv2://secret/app";

fn data() -> SecretValue {
    SecretValue::from(value!({"token": "new"}))
}

fn with_header(reply: Reply, name: &str, text: &str) -> Reply {
    let Reply::Response(response) = reply else { panic!("expected a response") };
    Reply::Response(response.header(name, text.as_bytes()))
}

#[test]
fn retry_after_is_extended_by_one_second() {
    let mut first = true;
    let throttled = || retry_after(errors(429, "rate limit quota exceeded"), "1");
    let world = World::new(move |_| if std::mem::take(&mut first) { throttled() } else { secret(1) });
    world.run(world.client(World::settings(1)).read(URI)).unwrap();
    assert!(world.elapsed() >= 2 * SECOND && world.elapsed() < 3 * SECOND + SECOND / 10, "{:?}", world.elapsed());
}

#[test]
fn non_retryable_errors_fail_immediately_with_advice() {
    let by_nginx = || {
        let page =
            b"<html>\r\n<head><title>400 The plain HTTP request was sent to HTTPS port</title></head>\r\n</html>";
        raw(400, "text/html", page.to_vec())
    };
    type Responder = fn() -> Reply;
    let locked = || {
        errors(503, r#"API access to this namespace has been locked by an administrator - "canary/" must be unlocked"#)
    };
    let cases: [(Responder, Code, &str); 6] = [
        (|| errors(503, "namespace is sealed"), Code::NamespaceSealed, "nothing was changed"),
        (locked, Code::NamespaceSealed, "nothing was changed"),
        (
            || raw(400, "text/plain", b"Client sent an HTTP request to an HTTPS server.\n".into()),
            Code::TlsFailed,
            "use https://",
        ),
        (by_nginx, Code::TlsFailed, "use https://"),
        (|| Reply::Fail(FailureKind::NotTls), Code::TlsFailed, "use http://"),
        (|| Reply::Fail(FailureKind::NoRuntime), Code::NoRuntime, "tokio"),
    ];
    for (reply, code, text) in cases {
        let world = World::new(move |_| reply());
        let client = world.client(World::settings(1).namespace("team"));
        for error in [
            world.run(client.read(URI)).unwrap_err(),
            world.run(client.kv2_write("secret", "app", &data(), None)).unwrap_err(),
        ] {
            let output = error.to_string();
            assert!(error.code() == code && output.contains(text) && !output.contains("canary"), "{output}");
        }
        assert_eq!((world.seen().len(), world.elapsed() < SECOND), (2, true));
    }
    // A non-HTTP response is retried, since the failure may be transient.
    let world = World::new(|_| Reply::Fail(FailureKind::NotHttp));
    let error = world.run(world.client(World::settings(1).timeout(SECOND)).read(URI)).unwrap_err();
    assert!(error.code() == Code::ConnectionLost && error.to_string().contains("use https://"), "{error}");
}

#[test]
fn rejected_token_error_lists_possible_causes() {
    let world = World::new(|_| errors(403, "permission denied"));
    let error = world.run(world.client(World::settings(1)).read(URI)).unwrap_err();
    let output = error.to_string();
    assert_eq!(error.code(), Code::AuthenticationFailed);
    assert!(["expired", "revoked", "wrapping token"].iter().all(|cause| output.contains(cause)), "{output}");
}

#[test]
fn inline_auth_failure_is_detected_by_header_or_mfa_message() {
    let refused = || with_header(errors(400, "canary: no such role"), "X-Vault-Inline-Auth-Failed", "true");
    let mfa = "failed to perform inline authentication: unable to perform inline authentication with login MFA; use";
    for named in ["inline", "MFA"] {
        let world = World::new(move |_| if named == "MFA" { errors(500, mfa) } else { refused() });
        let inline = Credential::user_pass("ann", "canary").unwrap().inline();
        let client = world.client(World::settings(1).credential(inline));
        let error = world.run(client.read(URI)).unwrap_err();
        let output = error.to_string();
        assert_eq!((error.code(), world.seen().len()), (Code::AuthenticationFailed, 1), "{output}");
        assert!(output.contains(named) && !output.contains("canary"), "{output}");
    }
    // Without the header, the same message is reported as a rejected request, not a failed login.
    let world = World::new(|_| errors(400, "canary: no such role"));
    let inline = Credential::user_pass("ann", "canary").unwrap().inline();
    let client = world.client(World::settings(1).credential(inline));
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::RequestRejected);
}

#[test]
fn response_keeps_text_headers_and_drops_binary_ones() {
    let response = Response::new(200, Vec::new().into()).header("Set-Cookie", b"a=b").header("X-Binary", &[0xff]);
    assert_eq!(response.headers().collect::<Vec<_>>(), [("set-cookie", "a=b")]);
    let world = World::new(|_| with_header(json(200, "{}"), "X-Vault-Namespace", "team/"));
    let request = ApiRequest::new("GET", "sys/mounts");
    let reply = world.run(world.client(World::settings(1)).send(&request)).unwrap();
    assert_eq!(reply.header_value("X-Vault-Namespace"), Some("team/"));
}
