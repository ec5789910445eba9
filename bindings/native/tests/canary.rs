//! Checks that no token or secret appears in any log, error or `Debug` output, with every crate at its most verbose.
//!
//! This is the only test in its binary, since the `log` crate's logger is global.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, clippy::string_slice)]

mod support;

use std::time::Duration;

use baokit::{Client, Code, SecretValue};
use futures_util::{StreamExt, stream};
use serde_json::json;
use support::{Behaviour, CAPTURE, MockServer, TestCa, URI, json as json_response, response};

const CANARY: &str = "canary7f3a";

/// Returns `true` if `text` contains the canary as plain text, base64, hex or a byte list.
fn contains_canary(text: &str) -> bool {
    let bytes = format!("{:?}", CANARY.as_bytes());
    let list = bytes.trim_matches(['[', ']']);
    ["canary7f3a", "Y2FuYXJ5N2YzY", "NhbmFyeTdmM2", "jYW5hcnk3ZjNh", "63616e61727937663361"]
        .iter()
        .any(|form| text.contains(form))
        || text.contains(list)
}

#[tokio::test]
async fn secrets_never_appear_in_logs_errors_or_debug_output() {
    CAPTURE.start();
    let mut outputs = Vec::new();
    let ca = TestCa::new();

    let secret = format!(
        r#"{{"data":{{"data":{{"token":"{CANARY}","other":"{CANARY}"}},"metadata":{{"version":1,"created_time":"2026-01-01T00:00:00Z"}}}}}}"#
    );
    let login = format!(r#"{{"auth":{{"client_token":"{CANARY}","lease_duration":60,"renewable":true}}}}"#);
    let deleted = format!(
        r#"{{"data":{{"data":null,"metadata":{{"version":1,"created_time":"{CANARY}","deletion_time":"{CANARY}"}}}}}}"#
    );
    let versions = format!(
        r#"{{"data":{{"current_version":1,"custom_metadata":{{"{CANARY}":"{CANARY}"}},"versions":{{"1":{{"created_time":"{CANARY}"}}}}}}}}"#
    );
    let token = format!(r#"{{"data":{{"accessor":"{CANARY}","policies":["{CANARY}"],"ttl":1}}}}"#);
    let renewal = format!(r#"{{"auth":{{"client_token":"{CANARY}","lease_duration":60,"renewable":true}}}}"#);
    let echo = format!(r#"{{"errors":["{CANARY} check-and-set parameter required for this call {CANARY}"]}}"#);
    let behaviours = [
        json_response(200, &secret),
        json_response(200, &login),
        json_response(200, &secret[..secret.len() - 9]),
        json_response(200, &secret.replace("\"version\":1", &format!("\"version\":\"{CANARY}\""))),
        json_response(400, &echo),
        json_response(403, &echo),
        json_response(404, &echo),
        json_response(500, &echo),
        json_response(429, &echo),
        response(200, "Content-Type: text/html\r\n", CANARY.as_bytes()),
        response(502, &format!("X-Echo: {CANARY}\r\nContent-Type: text/{CANARY}\r\n"), CANARY.as_bytes()),
        response(307, &format!("Location: http://127.0.0.1/{CANARY}\r\n"), b""),
        response(307, &format!("Location: http://{CANARY}:{CANARY}@127.0.0.1/v1/\r\n"), b""),
        response(307, &format!("Location: /{CANARY}\r\n"), b""),
        Behaviour::Bytes(
            format!("HTTP/1.1 200 OK\r\nContent-Length: 9999\r\nContent-Type: application/json\r\n\r\n{CANARY}")
                .into_bytes(),
        ),
        Behaviour::Bytes(format!("HTTP/1.1 {CANARY}\r\n\r\n").into_bytes()),
        Behaviour::Bytes(format!("HTTP/1.1 200 OK\r\n{CANARY} bad header: {CANARY}\r\n\r\n").into_bytes()),
        response(307, &format!("Location: http://{CANARY}.example/v1/secret/data/app/api\r\n"), b""),
        json_response(400, r#"{"errors":["invalid role or secret ID"]}"#),
        json_response(403, r#"{"errors":["permission denied"]}"#),
        json_response(403, r#"{"errors":["1 error occurred:\n\t* permission denied\n\n"]}"#),
        json_response(404, &deleted),
        json_response(200, &versions),
        json_response(200, &token),
        json_response(200, &renewal),
        Behaviour::Close,
        Behaviour::Alert,
        Behaviour::Silence,
    ];
    // Run each case once with a deadline that is long enough for a busy machine.
    let patient = stream::iter(behaviours.clone()).map(|behaviour| async {
        let server = MockServer::start(behaviour).await;
        let client = Client::builder().url(&server.url).token(CANARY).allowed_mounts(["secret"]);
        let client = client.timeout(Duration::from_secs(3)).build().unwrap();
        vec![report(client.read(URI).await), report(client.kv2("secret").write("app", json!({"a": CANARY})).await)]
    });
    outputs.extend(patient.buffer_unordered(16).concat().await);
    // These cases mostly wait for their deadlines, so run several concurrently.
    let met =
        stream::iter(behaviours.into_iter().flat_map(|behaviour| [(behaviour.clone(), false), (behaviour, true)]))
            .map(|(behaviour, tls)| collect_outputs(behaviour, tls, &ca))
            .buffer_unordered(4);
    outputs.extend(met.concat().await);
    // Use the default deadline, so that successful responses are covered even on a busy machine.
    let (secret, token) =
        (MockServer::start(json_response(200, &secret)).await, MockServer::start(json_response(200, &token)).await);
    let client =
        |server: &MockServer| Client::builder().url(&server.url).token(CANARY).allowed_mounts(["secret"]).build();
    outputs.push(report(client(&secret).unwrap().read(URI).await));
    outputs.push(report(client(&token).unwrap().lookup_self().await));
    let unexposable = SecretValue::from(json!([CANARY]));
    outputs.push(report(unexposable.expose_str().map(drop)));

    // Make sure that each outcome occurred, or the test would pass vacuously.
    for code in [
        "AUTHENTICATION_FAILED",
        "PERMISSION_DENIED",
        "REDIRECT_REFUSED",
        "PATH_REWRITTEN",
        "MALFORMED_ANSWER",
        "CONNECTION_LOST",
        "INDETERMINATE",
        "DEADLINE_EXCEEDED",
        "RATE_LIMITED",
        "TokenInfo {",
        "Secret {",
    ] {
        assert!(outputs.iter().any(|text| text.contains(code)), "{code} never occurred");
    }

    let logs = CAPTURE.lines();
    for source in ["baokit", "reqwest", "hyper_util", "rustls"] {
        assert!(
            logs.iter().any(|line| line.split(' ').nth(1).unwrap().starts_with(source)),
            "{source} logged nothing, so the test doesn't cover it"
        );
    }
    assert!(logs.iter().any(|line| line.starts_with("TRACE")));
    assert!(
        contains_canary(&format!("{:?}", CANARY.as_bytes())) && contains_canary(&format!("x{CANARY}y")),
        "the search must detect the canary"
    );
    let output: Vec<_> = outputs.iter().chain(logs.iter()).filter(|text| contains_canary(text)).collect();
    assert!(output.is_empty(), "{output:#?}");
    println!("{} log lines and {} outputs without the canary", logs.len(), outputs.len());
}

/// Runs the common operations against a server with `behaviour`, and returns the formatted results.
async fn collect_outputs(behaviour: Behaviour, tls: bool, ca: &TestCa) -> Vec<String> {
    let mut outputs = Vec::new();
    let server = MockServer::serve(behaviour, tls.then(|| ca.server("127.0.0.1", None))).await;
    let base = Client::builder()
        .url(&server.url)
        .ca_pem(ca.pem())
        .allowed_mounts(["secret"])
        .timeout(Duration::from_millis(60));
    for builder in [base.clone().token(CANARY), base.app_role(CANARY, CANARY)] {
        outputs.push(format!("{builder:?}"));
        let client = builder.build().unwrap();
        outputs.push(format!("{client:?} {:?}", client.settings()));
        let value = SecretValue::from(json!({"token": CANARY, "deep": [{"er": CANARY}]}));
        let write = client.kv2("secret").write("app", value.clone());
        outputs.push(format!("{value:?} {write:?}"));
        outputs.push(report(client.read(URI).await));
        outputs.push(report(client.write(URI, CANARY).await));
        outputs.push(report(client.rotate(URI, json!([CANARY])).await));
        outputs.push(report(client.rotate_or_create(URI, json!([CANARY])).await));
        outputs.push(report(client.write("openbao+kv2://secret/app", CANARY).await));
        outputs.push(report(write.await));
        outputs.push(report(client.request("POST", "sys/thing", Some(value)).await));
        outputs.push(report(client.lookup_self().await));
        outputs.push(report(client.renew_self(None).await));
        outputs.push(report(client.versions("openbao+kv2://secret/app").await));
        outputs.push(report(client.delete("openbao+kv2://secret/app").await));
    }
    outputs
}

fn report<T: std::fmt::Debug>(result: baokit::Result<T>) -> String {
    match result {
        Ok(value) => format!("{value:?}"),
        Err(error) => {
            assert_ne!(error.code(), Code::Internal, "{error}");
            format!("{error} {error:?} {error:#?}")
        }
    }
}
