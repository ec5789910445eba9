//! Node selection, retries and deadlines of a single call, on virtual time.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use crate::scenario;

use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Code, ReadOptions, SecretValue};
use scenario::{Reply, SECOND, Seen, World, errors, json, raw, redirect, retry_after, secret, written};

const URI: &str = "openbao+kv2://secret/app/api#token";

fn data() -> SecretValue {
    SecretValue::from(serde_json::json!({"token": "new"}))
}

#[test]
fn unresponsive_server_fails_call_at_deadline() {
    for seconds in [1, 4, 12, 30] {
        let world = World::new(|_| Reply::Never).with_status(|| Reply::Never);
        let client = world.client(World::settings(1).timeout(seconds * SECOND));
        let error = world.run(client.read(URI)).unwrap_err();
        assert_eq!(error.code(), Code::DeadlineExceeded);
        assert!(world.elapsed() <= seconds * SECOND, "{:?}", world.elapsed());
        assert!(world.elapsed() + SECOND > seconds * SECOND, "gave up early: {:?}", world.elapsed());
        assert_eq!(error.node(), Some("http://127.0.0.1:1"));
        assert_eq!(error.tries() as usize, world.seen().len());
    }
}

#[test]
fn read_and_cas_write_fail_over_quickly_from_hanging_node() {
    let hangs = |seen: &Seen, response: fn() -> Reply| if seen.node_index() == 1 { Reply::Never } else { response() };
    let (world, client) = World::new(move |seen| hangs(seen, || secret(1))).and_client(2);
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.elapsed(), SECOND + Duration::from_millis(1));
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.node_indexes(), [1, 2, 2], "the node that responded is tried first");

    let world = World::new(move |seen| hangs(seen, || written(2)));
    world.run(world.client(World::settings(2)).kv2_write("secret", "app", &data(), Some(1))).unwrap();
    assert_eq!(world.elapsed(), Duration::from_millis(3001), "the write also waits for a status query");
}

#[test]
fn non_idempotent_request_waits_for_the_deadline_unless_a_read_can_check_it() {
    let world = World::new(|_| Reply::Never);
    let error = world.run(world.client(World::settings(3)).kv2_write("secret", "app", &data(), None)).unwrap_err();
    assert_eq!((error.code(), world.seen().len(), world.elapsed()), (Code::Indeterminate, 1, 30 * SECOND));

    let (world, client) = World::new(|seen| if seen.at.is_zero() { secret(1) } else { Reply::Never })
        .with_status(|| Reply::Never)
        .and_client(3);
    world.run(client.read("openbao+kv2://secret/app")).unwrap();
    let error = world.run(client.kv2_write("secret", "app", &data(), None)).unwrap_err();
    assert_eq!((error.code(), world.writes()), (Code::Indeterminate, 1));
    assert_eq!(world.seen()[2].at.as_secs(), 15, "a read then checks the outcome");
}

#[test]
fn attempt_timeout_grows_each_round_if_all_nodes_hang() {
    let world = World::new(|_| Reply::Never);
    let client = world.client(World::settings(3).timeout(20 * SECOND));
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::DeadlineExceeded);
    let at: Vec<_> = world.seen().iter().map(|seen| seen.at.as_secs_f64().round()).collect();
    assert_eq!(at[..4], [0.0, 1.0, 2.0, 3.0]);
    assert!(at[4..].windows(2).all(|pair| pair[1] - pair[0] >= 2.0), "{at:?}");
}

#[test]
fn attempt_timeout_adapts_to_slow_nodes() {
    let world = World::slow(|_| (SECOND * 3 / 2, secret(1)));
    // Disable renewal, so that there is no token lookup.
    let client = world.client(World::settings(3).renewal_threshold(Duration::ZERO));
    for _ in 0..20 {
        world.run(client.read(URI)).unwrap();
    }
    // Only the first attempt times out. Later timeouts allow for the nodes' latency.
    assert_eq!(world.seen().len(), 20 + 1);
    assert!(world.elapsed() <= SECOND * 30, "{:?}", world.elapsed());
}

#[test]
fn every_node_is_tried_before_first_backoff() {
    let world = World::new(|_| Reply::Fail(FailureKind::Connect));
    let client = world.client(World::settings(3).timeout(2 * SECOND));
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!(error.code(), Code::ServerUnreachable);
    let seen = world.seen();
    let mut first: Vec<_> = seen[..3].iter().map(|seen| seen.node.clone()).collect();
    first.sort();
    assert_eq!(first, ["http://127.0.0.1:1", "http://127.0.0.1:2", "http://127.0.0.1:3"]);
    assert!(seen[2].at <= Duration::from_millis(2));
    assert_eq!(error.tries() as usize, seen.len());
    assert!(seen.len() < 60, "too many retries: {} requests in 2 s", seen.len());
}

#[test]
fn write_without_cas_is_not_retried_after_ambiguous_failure() {
    let ambiguous: [fn() -> Reply; 8] = [
        || Reply::Fail(FailureKind::AfterSend),
        || Reply::Fail(FailureKind::Body),
        || Reply::Fail(FailureKind::TooLarge),
        || Reply::Never,
        || errors(500, "boom"),
        || raw(502, "text/html", b"<html>".to_vec()),
        || redirect("http://127.0.0.1:2/v1/secret/data/app"),
        || redirect("http://127.0.0.1:9/v1/secret/data/app"),
    ];
    for (i, reply) in ambiguous.into_iter().enumerate() {
        let (world, client) = World::new(move |_| reply()).and_client(2);
        let error = world.run(client.kv2_write("secret", "app", &data(), None)).unwrap_err();
        assert_eq!((i, error.code(), world.writes()), (i, Code::Indeterminate, 1));
    }
}

#[test]
fn write_is_not_retried_if_other_error_wraps_retryable_message() {
    let strings = [
        "1 error occurred:\n\t* failed to persist entry: Vault is sealed\n\n",
        "1 error occurred:\n\t* local node not active but active cluster node not found\n\n",
    ];
    for text in strings {
        let (world, client) = World::new(move |_| errors(500, text)).and_client(2);
        let error = world.run(client.kv2_write("secret", "app", &data(), None)).unwrap_err();
        assert_eq!((error.code(), world.writes()), (Code::Indeterminate, 1));
        let (world, client) = World::new(move |_| errors(500, text)).and_client(2);
        let error = world.run(client.request("POST", "auth/token/create", Some(&data()))).unwrap_err();
        assert_eq!((error.code(), world.seen().len()), (Code::Indeterminate, 1));
    }
}

#[test]
fn indeterminate_write_stays_indeterminate_after_later_failures() {
    let after: [fn() -> Reply; 5] = [
        || errors(403, "permission denied"),
        || errors(403, "1 error occurred:\n\t* permission denied\n\n"),
        || errors(404, "no handler for route \"secret/data/app\". route entry not found."),
        || Reply::Fail(FailureKind::Tls),
        || Reply::Fail(FailureKind::Connect),
    ];
    for reply in after {
        let mut first = true;
        let (world, client) = World::new(move |_| match std::mem::take(&mut first) {
            true => Reply::Fail(FailureKind::AfterSend),
            false => reply(),
        })
        .and_client(1);
        let error = world.run(client.kv2_write("secret", "app", &data(), Some(3))).unwrap_err();
        assert_eq!(error.code(), Code::Indeterminate, "{error}");
    }
}

#[test]
fn in_flight_write_returns_its_outcome_after_close() {
    let closing = |reply: fn() -> Reply| {
        let (world, client) = World::slow(move |_| (SECOND, reply())).and_client(1);
        let value = data();
        let mut write = Box::pin(client.kv2_write("secret", "app", &value, None));
        world.poll_once(&mut write);
        client.close();
        let result = world.run(write).map(|written| written.version()).map_err(|error| error.code());
        assert_eq!(world.seen().len(), 1);
        result
    };
    assert_eq!(closing(|| written(1)), Ok(1));
    assert_eq!(closing(|| Reply::Fail(FailureKind::AfterSend)), Err(Code::Indeterminate));
    assert_eq!(closing(|| Reply::Fail(FailureKind::Connect)), Err(Code::ClientClosed));
}

#[test]
fn proxy_html_page_is_not_treated_as_successful_delete() {
    let page = |status| World::new(move |_| raw(status, "text/html", b"<html>log in</html>".to_vec()));
    let world = page(200);
    let client = world.client(World::settings(1));
    assert_eq!(world.run(client.delete("openbao+kv2://secret/app")).unwrap_err().code(), Code::Indeterminate);
    let error = world.run(client.delete("openbao+kv2://secret/app?version=2")).unwrap_err();
    assert_eq!(error.code(), Code::Indeterminate);
    let world = World::wrapping(|seen| if seen.method == Method::Get { errors(404, "") } else { json(204, "") });
    let gone = world.run(world.client(World::settings(1)).delete("openbao+kv2://secret/app"));
    assert_eq!(
        gone.map_err(|error| error.code()),
        Err(Code::Indeterminate),
        "the verifying read got an invalid response"
    );
}

#[test]
fn responses_for_wrong_version_are_rejected() {
    let (world, client) = World::new(|seen| if seen.body.is_empty() { secret(5) } else { written(2) }).and_client(1);
    assert_eq!(world.run(client.rotate(URI, "new")).unwrap_err().code(), Code::Indeterminate);
    let error = world.run(client.read("openbao+kv2://secret/app?version=3")).unwrap_err();
    assert_eq!(error.code(), Code::MalformedAnswer);
    let error = world.run(client.kv2_read("secret", "app", Some(0), ReadOptions::new())).unwrap_err();
    assert_eq!(error.code(), Code::InvalidVersion);
    let error = world.run(client.kv2_delete_versions("secret", "app", &[1, 0])).unwrap_err();
    assert_eq!(error.code(), Code::InvalidVersion);
}

/// Returns arrays nested `levels` deep.
fn nested(levels: usize) -> serde_json::Value {
    (1..levels).fold(serde_json::json!([]), |inner, _| serde_json::json!([inner]))
}

#[test]
fn value_at_nesting_limit_can_be_read() {
    let deep =
        serde_json::json!({"data": {"data": {"token": nested(99)}, "metadata": {"version": 1, "created_time": ""}}});
    let (world, client) = World::new(move |_| json(200, deep.to_string())).and_client(1);
    assert_eq!(world.run(client.read(URI)).unwrap().expose(), &nested(99));

    let world = World::new(|_| json(200, format!("{}{}", "[".repeat(200), "]".repeat(200))));
    let error = world.run(world.client(World::settings(1)).read(URI)).unwrap_err();
    assert!(error.to_string().contains("too deeply nested"), "{error}");
}

#[test]
fn close_wakes_waiting_operations() {
    // One read waits for `Retry-After`, the other for a permit.
    let world = World::new(|_| retry_after(json(429, r#"{"errors":[]}"#), "20"));
    let client = world.client(World::settings(1).max_concurrent(1));
    let results = world.run_all((0..3).map(|i| {
        let (client, world) = (&client, &world);
        async move {
            if i < 2 {
                return client.read(URI).await.map(drop);
            }
            baokit_core::Host::sleep(world, SECOND).await;
            client.close();
            Ok(())
        }
    }));
    let codes: Vec<_> = results.into_iter().filter_map(|result| Some(result.err()?.code())).collect();
    assert_eq!((codes, world.seen().len()), (vec![Code::ClientClosed; 2], 1));
    assert!(world.elapsed() <= SECOND, "{:?}", world.elapsed());
}

#[test]
fn retry_after_is_honoured_or_fails_call_if_beyond_deadline() {
    let throttled =
        |seconds: &'static str| retry_after(json(429, r#"{"errors":["rate limit quota exceeded"]}"#), seconds);
    let mut first = true;
    let world = World::new(move |_| if std::mem::take(&mut first) { throttled("3") } else { secret(1) });
    world.run(world.client(World::settings(1)).read(URI)).unwrap();
    assert!(world.elapsed() >= 4 * SECOND && world.elapsed() < 5 * SECOND, "rounded down by the server");

    let world = World::new(move |_| throttled("60"));
    let error = world.run(world.client(World::settings(1)).read(URI)).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::RateLimited, 1));
    assert_eq!((error.retry_after(), world.elapsed() < SECOND), (Some(61 * SECOND), true));

    let world = World::new(|_| retry_after(errors(503, "Vault is sealed"), "60"));
    let error = world.run(world.client(World::settings(1)).read(URI)).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::ServerSealed, 1));
}

#[test]
fn retry_after_on_one_node_does_not_delay_failover() {
    for status in [429, 503] {
        let world = World::new(move |seen| match seen.node.ends_with(":1") {
            true => retry_after(json(status, r#"{"errors":[]}"#), "3600"),
            false => secret(1),
        });
        world.run(world.client(World::settings(2)).read(URI)).unwrap();
        assert!(world.elapsed() < SECOND);
    }
}

#[test]
fn known_cause_is_reported_if_last_attempt_hits_deadline() {
    let mut count = 0;
    let world = World::new(move |_| {
        count += 1;
        if count < 3 { errors(503, "Vault is sealed") } else { Reply::Never }
    });
    let error = world.run(world.client(World::settings(1).timeout(SECOND)).read(URI)).unwrap_err();
    assert_eq!((error.code(), error.tries()), (Code::ServerSealed, 3));
}

#[test]
fn tls_failure_on_all_nodes_fails_immediately() {
    let world = World::new(|_| Reply::Fail(FailureKind::Tls));
    let error = world.run(world.client(World::settings(3)).read(URI)).unwrap_err();
    assert_eq!((error.code(), world.seen().len()), (Code::TlsFailed, 3));
    assert!(world.elapsed() < SECOND);
}

#[test]
fn unclear_tls_failure_is_retried_until_the_deadline() {
    for (seconds, expected) in [(3, Ok(1)), (u32::MAX, Err(Code::TlsFailed))] {
        let world =
            World::new(
                move |seen| if seen.at < seconds * SECOND { Reply::Fail(FailureKind::TlsUnclear) } else { secret(1) },
            );
        let result = world.run(world.client(World::settings(1)).read(URI));
        assert_eq!(result.map(|secret| secret.version()).map_err(|error| error.code()), expected);
        assert!(world.seen().len() < 60, "{}", world.seen().len());
    }
}

#[test]
fn client_waits_for_server_to_start_and_warns_once() {
    for (kind, code) in [(FailureKind::Connect, "SERVER_UNREACHABLE: "), (FailureKind::AfterSend, "CONNECTION_LOST: ")]
    {
        let world =
            World::new(move |seen| if seen.at < 25 * SECOND { Reply::Fail(kind) } else { secret(1) }).with_health();
        let client = world.client(World::settings(3));
        let results = world.run_all((0..20).map(|_| client.read(URI)));
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        let notices = world.notices();
        assert!(notices.len() == 1 && notices[0].starts_with(code), "{notices:?}");
        assert!(notices[0].contains("(node http") && notices[0].contains("retrying for up to"), "{notices:?}");
        assert!(notices[0].ends_with(" s (NOT_REACHED)"), "{notices:?}");
    }
}

#[test]
fn unavailable_server_causes_one_early_warning_unless_a_request_has_succeeded() {
    let outages: [fn() -> Reply; 3] = [
        || errors(503, "Vault is sealed"),
        || raw(503, "text/html", b"<html>No server is available</html>".to_vec()),
        || retry_after(raw(503, "text/html", b"<html>No server is available</html>".to_vec()), "2"),
    ];
    for outage in outages {
        let (world, client) = World::new(move |_| outage()).with_status(outage).and_client(3);
        let early_notices = async {
            baokit_core::Host::sleep(&world, 5 * SECOND).await;
            world.notices()
        };
        let (result, notices) = world.run(futures_util::future::join(client.read(URI), early_notices));
        assert!(result.is_err() && world.elapsed() > 20 * SECOND, "the retries continue");
        assert!(notices.len() == 1 && notices[0].ends_with("(NOT_REACHED)"), "{notices:?} before {result:?}");
        world.run(client.read(URI)).unwrap_err();
        assert_eq!(world.notices(), notices);

        let (world, client) = World::new(move |seen| if seen.at < SECOND { secret(1) } else { outage() }).and_client(3);
        world.run(client.read(URI)).unwrap();
        world.pass(1);
        world.run(client.read(URI)).unwrap_err();
        assert_eq!(world.notices(), [""; 0]);
    }
}

#[test]
fn cors_failure_is_final_unless_server_responded_before() {
    let (world, client) = World::new(|_| Reply::Fail(FailureKind::Cors)).with_health().and_client(2);
    let error = world.run(client.read(URI)).unwrap_err();
    assert_eq!((error.code(), error.tries()), (Code::CorsRefused, 2));
    let world = World::new(|seen| match seen.at.as_secs() {
        1..10 => Reply::Fail(FailureKind::Cors),
        _ => secret(1),
    });
    let client = world.client(World::settings(1));
    world.run(client.read(URI)).unwrap();
    world.run(baokit_core::Host::sleep(&world, SECOND));
    world.run(client.read(URI)).unwrap();
}

#[test]
fn browser_sends_only_headers_allowed_by_default_cors() {
    let allowed = ["content-type", "authorization", "x-vault-token", "x-vault-wrap-ttl"];
    let world = World::new(|seen| if seen.method == Method::Get { secret(1) } else { written(2) }).from_a_page();
    let client = world.client(World::settings(1).namespace("team/a"));
    world.run(client.read(URI)).unwrap();
    world.run(client.patch("openbao+kv2://secret/app", serde_json::json!({"a": 1}))).unwrap();
    world.run(client.request("GET", "sys/health", None)).unwrap();
    let seen = world.seen();
    let targets: Vec<_> = seen.iter().map(|seen| seen.target.as_str()).collect();
    assert_eq!(targets[0], "/v1/team/a/secret/data/app/api");
    assert_eq!(targets.last(), Some(&"/v1/sys/health"));
    assert!(seen.iter().all(|seen| seen.method != Method::Patch));
    assert!(seen.iter().flat_map(|seen| &seen.headers).all(|(name, _)| allowed.contains(name)), "{seen:?}");
}

#[test]
fn non_retryable_errors_fail_immediately() {
    for (reply, code) in [
        (Reply::Fail(FailureKind::BeforeSend), Code::Internal),
        (errors(403, "something else"), Code::PermissionDenied),
        (errors(400, "something else"), Code::RequestRejected),
    ] {
        let mut reply = Some(reply);
        let world = World::new(move |_| reply.take().unwrap());
        assert_eq!(world.run(world.client(World::settings(1)).read(URI)).unwrap_err().code(), code);
    }
}

#[test]
fn invalid_responses_are_reported_as_malformed() {
    let bodies: [(&str, Vec<u8>); 9] = [
        ("application/json", br#"{"data":{"data":{"token":"canary-value""#.to_vec()),
        ("application/json", br#"{"data":{"data":{"token":"x"},"metadata":{"version":"canary-value"}}}"#.to_vec()),
        ("application/json", br#"{"data":"canary-value"}"#.to_vec()),
        ("application/json", b"[]".to_vec()),
        ("application/json", Vec::new()),
        ("application/json", vec![b'x'; 10 << 20]),
        ("text/html", br#"{"data":{"data":{"token":"x"},"metadata":{"version":1,"created_time":""}}}"#.to_vec()),
        ("text/html", b"<html>canary-value".to_vec()),
        ("application/octet-stream", vec![0xff; 10 << 20]),
    ];
    for (kind, body) in bodies {
        let response = body.clone();
        let world = World::new(move |_| raw(200, kind, response.clone()));
        let error = world.run(world.client(World::settings(1)).read(URI)).unwrap_err();
        assert_eq!((error.code(), error.subject()), (Code::MalformedAnswer, Some("secret/data/app/api")), "{error}");
        assert!(
            error.node() == Some("http://127.0.0.1:1") && !format!("{error} {error:?}").contains("canary"),
            "{error}"
        );
    }
}

#[test]
fn concurrency_is_limited_and_queueing_counts_against_deadline() {
    let world = World::slow(|_| (2 * SECOND, secret(1)));
    let settings = World::settings(1).renewal_threshold(Duration::ZERO);
    let client = world.client(settings.max_concurrent(2).timeout(5 * SECOND));
    let results = world.run_all((0..6).map(|_| client.read(URI)));
    assert_eq!(world.most_in_flight(), 2);
    let codes: Vec<_> =
        results.iter().filter_map(|result| result.as_ref().err()).map(baokit_core::Error::code).collect();
    assert_eq!(codes, [Code::DeadlineExceeded; 2], "the third pair needs 2 s but has only 1 s left");
    assert!(world.elapsed() <= 5 * SECOND);
}

#[test]
fn queued_operation_is_not_starved_by_later_ones() {
    let world = World::new(|_| secret(1));
    let client = world.client(World::settings(1).max_concurrent(1).timeout(SECOND));
    let results = world.run_all((0..2).map(|i| {
        let client = &client;
        async move {
            let rounds = if i == 0 { 5000 } else { 1 };
            for _ in 0..rounds {
                client.read(URI).await?;
            }
            Ok::<_, baokit_core::Error>(())
        }
    }));
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}
