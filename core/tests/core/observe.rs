//! The observer's events, `traceparent` and the counters, on virtual time.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit_core::config::{CacheConfig, Consistency, Credential};
use baokit_core::http::{ApiRequest, FailureKind};
use baokit_core::observe::{AttributeValue, Observer, Outcome, Span, TraceParent};
use baokit_core::{Client, Code, Host};
use baokit_devserver::model::{Model, Request};
use futures_util::future::{join, join_all};
use serde_json::{Value, json};

use crate::scenario::{self, Reply, SECOND, START, World, modelled};

const URI: &str = "openbao+kv2://secret/private/api#token";
const ROLE: &str = "openbao+database://database/app";
const HEADER: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

#[derive(Clone, Debug)]
struct Recorded {
    id: u64,
    parent: Option<u64>,
    is_background: bool,
    name: String,
    attributes: Vec<String>,
    has_ended: bool,
}

/// Records spans, and uses each span's ID as the parent ID of its `traceparent`.
#[derive(Clone, Default)]
struct Spans {
    list: Arc<Mutex<Vec<Recorded>>>,
    includes_paths: bool,
}

fn pairs(attributes: Vec<(&str, AttributeValue<'_>)>) -> impl Iterator<Item = String> {
    attributes.into_iter().map(|(name, value)| match value {
        AttributeValue::Text(text) => format!("{name}={text}"),
        AttributeValue::Number(number) => format!("{name}={number}"),
    })
}

fn header_of(span: u64) -> String {
    format!("00-0af7651916cd43dd8448eb211c80319c-{span:016x}-01")
}

impl Observer for Spans {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        assert!(!format!("{span:?}").contains("private"));
        let Span { id, parent, is_background, .. } = *span;
        let attributes = pairs(span.attributes(self.includes_paths)).collect();
        let recorded = Recorded { id, parent, is_background, name: span.name(), attributes, has_ended: false };
        self.list.lock().unwrap().push(recorded);
        TraceParent::parse(&header_of(id))
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        let mut list = self.list.lock().unwrap();
        let is_in_order = list.iter().all(|it| it.parent != Some(span.id) || it.has_ended);
        let recorded = list.iter_mut().find(|it| it.id == span.id).unwrap();
        recorded.attributes.extend(pairs(outcome.attributes()));
        recorded.has_ended = is_in_order && !recorded.has_ended;
    }
}

impl Spans {
    fn of(client: &Client<World>) -> Self {
        let spans = Self::default();
        client.observe(spans.clone()).unwrap();
        spans
    }

    fn all(&self) -> Vec<Recorded> {
        let list = self.list.lock().unwrap().clone();
        assert!(list.iter().all(|span| span.has_ended), "each span ends once, after its children: {list:#?}");
        list
    }

    /// Describes the spans below `parent` as `name!error(children)`. A background span starts with `&`.
    fn tree(&self, parent: Option<u64>) -> String {
        let describe = |span: Recorded| {
            let error = span.attributes.iter().find_map(|it| it.strip_prefix("error.type="));
            let children = Some(self.tree(Some(span.id))).filter(|tree| !tree.is_empty());
            format!(
                "{}{}{}{}",
                if span.is_background { "&" } else { "" },
                span.name.trim_start_matches("baokit."),
                error.map(|error| format!("!{error}")).unwrap_or_default(),
                children.map(|tree| format!("({tree})")).unwrap_or_default(),
            )
        };
        self.all().into_iter().filter(|span| span.parent == parent).map(describe).collect::<Vec<_>>().join(" ")
    }
}

/// The setup of tests/telemetry, with a switch that takes the server down.
fn scenario() -> (World, Client<World>, Rc<Cell<bool>>) {
    scenario_with(&[])
}

/// Like [`scenario`], after more writes by the administrator.
fn scenario_with(writes: &[(&str, Value)]) -> (World, Client<World>, Rc<Cell<bool>>) {
    let expected: Value = serde_json::from_str(include_str!("../../../tests/telemetry/expected.json")).unwrap();
    let mut model = Model::new(1, "root");
    let mut admin = |method, path: &str, body: &Value| -> Value {
        let request = Request::new(method, format!("/v1/{path}")).token("root").body(body.to_string());
        serde_json::from_slice(&model.handle(START, &request).body).unwrap_or_default()
    };
    for step in expected["setup"].as_array().unwrap() {
        admin("POST", step["path"].as_str().unwrap(), &step["body"]);
    }
    for (path, body) in writes {
        admin("POST", path, body);
    }
    let role_id = admin("GET", "auth/approle/role/app/role-id", &Value::Null)["data"]["role_id"].take();
    let secret_id = admin("POST", "auth/approle/role/app/secret-id", &json!({}))["data"]["secret_id"].take();
    let (model, is_down) = (RefCell::new(model), Rc::new(Cell::new(false)));
    let outage = is_down.clone();
    let world = World::new(move |seen| match seen.node_index() == 1 || outage.get() {
        true => Reply::Fail(FailureKind::Connect),
        false => modelled(&mut model.borrow_mut(), seen),
    });
    let settings = World::app_role(2)
        .credential(Credential::app_role(role_id.as_str().unwrap(), secret_id.as_str().unwrap()).unwrap())
        .allowed_mounts(["secret", "openbao+database:database"])
        .consistency(Consistency::Session)
        .cache(CacheConfig::new(60 * SECOND));
    let client = world.client(settings);
    (world, client, is_down)
}

fn calls(client: &Client<World>) -> Vec<String> {
    let operations = client.stats().operations.into_iter();
    operations.map(|it| format!("{} {} {}", it.calls, it.operation, it.code.as_deref().unwrap_or("ok"))).collect()
}

#[test]
fn scenario_gives_a_span_for_each_operation_and_attempt() {
    let (world, client, _) = scenario();
    let spans = Spans::of(&client);
    world.run(async {
        client.read(URI).await.unwrap();
        client.read(URI).await.unwrap();
        client.read("openbao+kv2://secret/private/missing").await.unwrap_err();
        let kept = client.keep(ROLE).await.unwrap();
        join(kept.upkeep(), async {
            world.sleep(11 * SECOND).await;
            let stats = client.stats();
            assert_eq!((stats.attempts, stats.failovers, stats.cache_hits), (8, 1, 1));
            assert!((3500..3600).contains(&stats.token_ttl.unwrap()), "{stats:?}");
            assert!((10..15).contains(&stats.credential_ttls["database"]), "{stats:?}");
            kept.close().await;
        })
        .await;
    });
    let expected = "read(login(GET POST!connect POST) GET) read read!SECRET_NOT_FOUND(GET) keep(keep.fetch(GET GET)) \
                    &keep.renew(POST) &keep.revoke(POST!403 POST!connect POST)";
    assert_eq!(spans.tree(None), expected);
    assert_eq!(calls(&client)[..3], ["1 login ok", "2 read ok", "1 read SECRET_NOT_FOUND"]);
    let retry = &spans.all()[4].attributes;
    let expected = "http.request.method=POST server.address=127.0.0.1 server.port=2 http.request.resend_count=1 \
                    baokit.failovers=1 http.response.status_code=200 openbao.request_id=";
    assert!(retry.join(" ").starts_with(expected), "{retry:?}");
    let text = format!("{:?} {:?}", spans.all(), client.stats());
    assert!(!["private", "creds", "canary"].iter().any(|word| text.contains(word)), "{text}");
    // The host itself responds to the first request, which is for the index.
    let attempts = spans.all().into_iter().filter(|span| !span.name.starts_with("baokit.")).skip(1);
    let sent = world.seen().into_iter().map(|seen| seen.header("traceparent").unwrap().to_owned());
    assert!(attempts.map(|span| header_of(span.id)).eq(sent));
}

#[test]
fn ttls_fall_to_zero_during_an_outage_and_vanish_on_close() {
    let (world, client, is_down) = scenario();
    assert_eq!(client.stats().token_ttl, None);
    let kept = world.run(client.keep(ROLE)).unwrap();
    is_down.set(true);
    world.pass(4000);
    world.run(kept.catch_up()).unwrap_err();
    assert_eq!((client.stats().token_ttl, client.stats().credential_ttls["database"]), (Some(0), 0));
    assert_eq!(client.stats().failovers, 1, "an outage is not a failover");
    client.close();
    assert_eq!((client.stats().token_ttl, client.stats().credential_ttls.len()), (None, 0));
}

/// The alert `CredentialAboutToExpire` of docs/guide/telemetry.md relies on this.
#[test]
fn healthy_credential_ttl_stays_above_an_eighth_of_its_maximum() {
    for token_ttl in ["20m", "1h", "4h"] {
        let (world, client, _) = scenario_with(&[
            ("database/roles/app", json!({"default_ttl": "1h", "max_ttl": "24h"})),
            ("auth/approle/role/app", json!({"token_ttl": token_ttl, "token_max_ttl": "4h"})),
        ]);
        let kept = world.run(client.keep(ROLE)).unwrap();
        let (mut lowest, mut highest) = (u64::MAX, 0);
        // Nine hours, in which the token and the user are replaced twice.
        for _ in 0..9 * 240 {
            world.pass(15);
            let ttl = client.stats().credential_ttls["database"];
            (lowest, highest) = (lowest.min(ttl), highest.max(ttl));
            world.run(kept.catch_up()).unwrap();
        }
        assert!(kept.current().unwrap().generation > 2);
        assert!(lowest > highest / 8, "from {lowest} to {highest} s with a token TTL of {token_ttl}");
    }
}

#[test]
fn only_hits_on_an_expired_entry_are_stale() {
    let world = World::new(|seen| match seen.at < SECOND {
        true => scenario::secret(1),
        false => Reply::Fail(FailureKind::Connect),
    });
    let client = world.client(World::settings(1).cache(CacheConfig::new(60 * SECOND).stale_if_error(600 * SECOND)));
    let spans = Spans::of(&client);
    let read = || {
        world.run(client.read(URI)).unwrap();
        (client.stats().cache_hits, client.stats().stale_cache_hits)
    };
    assert_eq!([read(), read()], [(0, 0), (1, 0)]);
    // The refresh fails before the entry expires.
    world.pass(57);
    assert_eq!(read(), (2, 0));
    // The first read fails to replace the entry, and the second sends no request.
    world.pass(60);
    assert_eq!([read(), read()], [(3, 1), (4, 2)]);
    let last = spans.all().pop().unwrap().attributes.join(" ");
    assert_eq!(last, "baokit.operation=read baokit.cache.hits=1 baokit.cache.stale_hits=1");
}

#[test]
fn token_renewal_has_its_own_span() {
    let (world, client, _) = scenario();
    world.run(client.lookup_self()).unwrap();
    let spans = Spans::of(&client);
    world.pass(3500);
    world.run(client.lookup_self()).unwrap();
    // The read tries its first node again, which is still down.
    assert_eq!(spans.tree(None), "lookup_self(token.renew(POST) GET!connect GET)");
}

#[test]
fn failed_login_fails_its_span() {
    let world = World::new(|_| scenario::errors(400, "invalid role or secret ID"));
    let client = world.client(World::app_role(1));
    let spans = Spans::of(&client);
    world.run(client.read(URI)).unwrap_err();
    assert_eq!(spans.tree(None), "read!AUTHENTICATION_FAILED(login!AUTHENTICATION_FAILED(GET POST!400))");
}

#[test]
fn failures_inside_a_result_are_counted_unless_a_secret_is_missing() {
    for (status, code) in [(403, "PERMISSION_DENIED"), (503, "SERVER_SEALED"), (404, "ok")] {
        let reply = move || match status {
            403 => scenario::permission_denied(),
            404 => scenario::nothing(),
            _ => scenario::errors(status, "Vault is sealed"),
        };
        let (world, client) = World::new(move |_| reply()).and_client(1);
        let request = ApiRequest::new("GET", "secret/data/app").as_received();
        assert_eq!(world.run(client.send(&request)).unwrap().status(), status);
        world.run(client.read_many(&[URI])).unwrap()[0].as_ref().unwrap_err();
        assert_eq!(calls(&client), [format!("1 send {code}"), format!("1 read_many {code}")]);
    }
}

#[test]
fn election_behind_one_address_is_one_failover() {
    let world = World::new(|seen| match seen.target.as_str() {
        _ if seen.at > 3 * SECOND => scenario::secret(1),
        target if seen.closes => scenario::redirect(&format!("http://127.0.0.1:1{target}")),
        _ => scenario::errors(503, "no leader"),
    });
    let (world, client) = world.and_client(1);
    world.run(client.read(URI)).unwrap();
    assert_eq!((client.stats().attempts > 3, client.stats().failovers), (true, 1));
}

#[test]
fn supplied_token_has_a_ttl_once_it_is_kept_alive() {
    let token = r#"{"data":{"accessor":"a","policies":["app"],"ttl":3600,"renewable":true,"num_uses":0}}"#;
    let (world, client) = World::new(move |_| scenario::json(200, token)).and_client(1);
    world.run(join(client.keep_token_alive(), async {
        world.sleep(SECOND).await;
        assert!((3500..3600).contains(&client.stats().token_ttl.unwrap()));
        client.close();
    }));
}

#[test]
fn concurrent_operations_keep_their_own_attempts() {
    let (world, client) = World::slow(|_| (SECOND / 10, scenario::secret(1))).and_client(1);
    let spans = Spans::of(&client);
    let uris = ["openbao+kv2://secret/a", "openbao+kv2://secret/b"];
    let reads = join_all([client.read("openbao+kv2://secret/c"), client.read("openbao+kv2://other/d")]);
    let _ = world.run(join(client.read_many(&uris), reads));
    assert_eq!(spans.tree(None), "read_many(GET GET) read(GET) read!TENANT_MOUNT_MISMATCH");
    assert_eq!(
        client.stats().operations.iter().map(|it| it.microseconds).sum::<u64>(),
        300_000,
        "read_many takes 0.2 s"
    );
}

#[test]
fn cancellation_ends_every_open_span_without_an_error() {
    let world = World::new(|_| Reply::Never).with_health();
    let client = world.client(World::app_role(1));
    let spans = Spans::of(&client);
    let mut read = Box::pin(client.read(URI));
    world.poll_once(&mut read);
    drop(read);
    assert_eq!(spans.tree(None), "read(login(GET))");
    assert!(spans.all().iter().all(|span| span.attributes.last().unwrap() == "baokit.cancelled=1"));
    assert_eq!(calls(&client), ["1 login CANCELLED", "1 read CANCELLED"]);
}

#[test]
fn operation_in_flight_is_not_reported_to_a_new_observer() {
    let (world, client) = World::slow(|_| (SECOND / 10, scenario::secret(1))).and_client(1);
    let mut read = Box::pin(client.read(URI));
    world.poll_once(&mut read);
    let spans = Spans::of(&client);
    world.run(read).unwrap();
    assert_eq!((spans.tree(None), calls(&client)), (String::new(), vec!["1 read ok".to_owned()]));
}

#[test]
fn panicking_observer_breaks_no_call_and_cannot_be_replaced() {
    struct Panics;
    impl Observer for Panics {
        fn start(&self, _: &Span<'_>) -> Option<TraceParent> {
            panic!("start")
        }
        fn end(&self, _: &Span<'_>, _: &Outcome<'_>) {
            panic!("end")
        }
    }
    let (world, client) = World::new(|_| scenario::secret(1)).and_client(1);
    client.observe(Panics).unwrap();
    world.run(client.read(URI)).unwrap();
    assert_eq!(client.timeout(Duration::MAX).observe(Panics).unwrap_err().code(), Code::InvalidValue);
}

#[test]
fn paths_appear_only_on_request_and_without_values() {
    let (world, client) = World::new(|_| scenario::secret(1)).and_client(1);
    let spans = Spans { includes_paths: true, ..Spans::default() };
    client.observe(spans.clone()).unwrap();
    world.run(client.read(URI)).unwrap();
    for mistake in ["canary-in-the-wrong-place", "openbao+kv2://user:canary@secret/app"] {
        world.run(client.write(mistake, URI)).unwrap_err();
    }
    world.run(client.send(&ApiRequest::new("GET", "plugin/check").query("code", "canary"))).unwrap();
    world.run(client.request("GET", "auth/token/lookup/canary", None)).unwrap();
    let attributes = spans.all().into_iter().flat_map(|span| span.attributes);
    let paths: Vec<_> = attributes.filter(|it| it.contains('/') || it.contains("canary")).collect();
    assert_eq!(
        paths,
        [
            &format!("baokit.uri={URI}"),
            "url.path=/v1/secret/data/private/api",
            "url.full=http://127.0.0.1:1/v1/secret/data/private/api",
            "url.path=/v1/plugin/check",
            "url.full=http://127.0.0.1:1/v1/plugin/check?code=REDACTED",
            "url.path=/v1/auth/token/lookup/REDACTED",
            "url.full=http://127.0.0.1:1/v1/auth/token/lookup/REDACTED",
        ]
    );
}

#[test]
fn full_url_is_the_one_requested_without_its_credentials() {
    let list = ApiRequest::new("LIST", "secret/metadata/app").query("after", "canary&canary=canary");
    let revoke = ApiRequest::new("POST", "team/auth/token/revoke-orphan/canary");
    let role = ApiRequest::new("POST", "auth/token/create/role");
    for (node, request, expected) in [
        ("http://[::1]:1/bao", list, "http://[::1]:1/bao/v1/secret/metadata/app?list=REDACTED&after=REDACTED"),
        ("https://localhost", revoke, "https://localhost:443/v1/team/auth/token/revoke-orphan/REDACTED"),
        ("unix:///run/agent.sock", role, "http://localhost/v1/auth/token/create/role"),
    ] {
        let world = World::new(|_| scenario::secret(1));
        let client = world.client(World::settings(1).urls([node]));
        let spans = Spans { includes_paths: true, ..Spans::default() };
        client.observe(spans.clone()).unwrap();
        world.run(client.send(&request)).unwrap();
        let attributes = spans.all().pop().unwrap().attributes;
        assert!(attributes.contains(&format!("url.full={expected}")), "{attributes:?}");
    }
}

#[test]
fn ipv6_address_has_no_brackets() {
    let world = World::new(|_| scenario::secret(1));
    let client = world.client(World::settings(1).urls(["http://[::1]:1"]));
    let spans = Spans::of(&client);
    world.run(client.read(URI)).unwrap();
    assert_eq!(spans.all()[1].attributes[1], "server.address=::1");
}

#[test]
fn request_id_comes_only_from_the_start_of_a_response() {
    let id = "0e7a3f6c-1b2d-4c5e-8f90-a1b2c3d4e5f6";
    for (body, is_found) in [
        (format!(r#"{{"request_id":"{id}","data":{{}}}}"#), true),
        (format!(r#"{{"data":{{"request_id":"{id}"}}}}"#), false),
        (format!(r#"{{"request_id":"{id}0"}}"#), false),
        (format!(r#"{{"request_id":"","data":"{id}"}}"#), false),
    ] {
        let (world, client) = World::new(move |_| scenario::json(200, body.clone())).and_client(1);
        let spans = Spans::of(&client);
        world.run(client.request("GET", "plugin/check", None)).unwrap();
        assert_eq!(spans.all()[1].attributes.iter().any(|it| it.contains("request_id")), is_found);
    }
}

#[test]
fn propagated_header_reaches_only_its_own_requests() {
    let (world, client) = World::slow(|_| (SECOND / 10, scenario::secret(1))).and_client(1);
    let own = ApiRequest::new("GET", "plugin/check").header("TraceParent", "own");
    let traced = TraceParent::propagate(TraceParent::parse(HEADER), join(client.read(URI), client.send(&own)));
    let _ = world.run(join(traced, client.read("openbao+kv2://secret/other")));
    let headers = |seen: scenario::Seen| seen.headers.into_iter().filter(|it| it.0 == "traceparent").map(|it| it.1);
    let sent: Vec<String> = world.seen().into_iter().map(|seen| headers(seen).collect()).collect();
    assert_eq!(sent, [HEADER, "own", ""]);
}

#[test]
fn page_sends_no_traceparent_to_openbao() {
    let (world, client) = World::new(|_| scenario::secret(1)).from_a_page().and_client(1);
    Spans::of(&client);
    world.run(client.read(URI)).unwrap();
    assert_eq!(world.seen()[0].header("traceparent"), None);
}

#[test]
fn traceparent_follows_the_w3c_grammar() {
    let parse = |text: &str| TraceParent::parse(text).map(|header| header.as_str().to_owned());
    let later = HEADER.replacen("00", "01", 1);
    for valid in [HEADER, &later, &format!("{later}-more")] {
        assert_eq!(parse(valid).as_deref(), Some(HEADER), "{valid}");
    }
    for invalid in [
        String::new(),
        HEADER.replace("-01", "-1"),
        HEADER.to_uppercase(),
        format!("{HEADER}-more"),
        format!("{HEADER}, {HEADER}"),
        format!("{later}x"),
        HEADER.replacen("00", "ff", 1),
        HEADER.replacen("0a", "é", 1),
        HEADER.replacen("0a", "\r\n", 1),
        header_of(0),
        HEADER.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
    ] {
        assert_eq!(parse(&invalid), None, "{invalid}");
    }
}
