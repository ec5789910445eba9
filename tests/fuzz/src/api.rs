//! Fuzzes requests to the Secrets API, backed by the dev server's model.

// The mock host is single-threaded, so these `Arc`s never cross threads.
#![allow(clippy::arc_with_non_send_sync)]

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use baokit_core::http::Response as HttpResponse;
use baokit_core::uri::Provider;
use baokit_core::{Client, Settings};
use baokit_devserver::model::{Model, Request as ModelRequest};
use baokit_service::api::{Body, Request, Response, SecretsApi};
use baokit_service::enforcer::Enforcer;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::Verdict;
use crate::world::{START, World, poll_once, settings};

/// A marker contained in the seeds' secret values.
const CANARY: &str = "c4n4ry-4f1d-9e";

struct Fixture {
    world: World,
    api: SecretsApi<World>,
    model: Rc<RefCell<Model>>,
    /// The state that the server is reset to before each request.
    fresh: Model,
}

thread_local!(static FIXTURE: OnceCell<Fixture> = const { OnceCell::new() });

fn fixture() -> Fixture {
    let now = std::time::Duration::from_secs(START);
    let mut fresh = Model::new(7, "root");
    for version in 1..=2 {
        let body = format!(r#"{{"data":{{"token":"{CANARY}-{version}","user":"app"}}}}"#);
        let reply = fresh.handle(now, &ModelRequest::new("POST", "/v1/secret/data/app/api").token("root").body(body));
        assert_eq!(reply.status, 200);
    }
    let model = Rc::new(RefCell::new(fresh.clone()));
    let server = model.clone();
    let world = World::new(move |request, now| {
        let mut model_request = ModelRequest::new(request.method().as_str(), request.target());
        for header in request.headers() {
            model_request = model_request.header(header.name(), header.expose());
        }
        if let Some(body) = request.body() {
            model_request = model_request.body(body.as_ref().to_vec());
        }
        let reply = server.borrow_mut().handle(now, &model_request);
        let response = HttpResponse::new(reply.status, Zeroizing::new(reply.body));
        reply.headers.iter().fold(response, |response, (name, value)| response.header(name, value.as_bytes()))
    });
    let lookup = |key: &str| match key {
        "OPENBAO_URL" => Some("https://bao.example:8200".to_owned()),
        "OPENBAO_TOKEN" => Some("root".to_owned()),
        "TENANT_ALLOWED_MOUNTS" => Some("secret".to_owned()),
        _ => None,
    };
    let client_settings = Settings::from_lookup(Provider::OpenBao, lookup).expect("valid settings");
    let client = Arc::new(Client::new(world.clone(), client_settings));
    let open = settings(&[("SECRETS_API_REQUIRE_AUTH", "false"), ("ENVIRONMENT", "test")]);
    let api = SecretsApi::new(Arc::new(Enforcer::new(client, world.clone(), open)));
    let fixture = Fixture { world, api, model, fresh };
    let (status, text) = fixture.send(Request::new("GET", "/api/secrets/value", "uri=openbao%2Bkv2://secret/app/api"));
    assert!(status == 200 && text.contains(CANARY), "the setup read failed: {text}");
    fixture
}

impl Fixture {
    fn send(&self, request: Request<'_>) -> (u16, String) {
        self.world.reset();
        self.model.borrow_mut().clone_from(&self.fresh);
        let Response { status, headers, body, .. } = poll_once(self.api.handle(request));
        assert!(status != 500 && status != 502, "{status}");
        assert!((200..=599).contains(&status), "{status}");
        let header =
            |name: &str| headers.iter().find(|(candidate, _)| *candidate == name).map(|(_, value)| value.as_str());
        assert_eq!(header("cache-control"), Some("no-store"));
        for (_, value) in &headers {
            assert!(value.bytes().all(|byte| (32..127).contains(&byte)), "invalid header value");
        }
        let Body::Bytes(bytes) = body else { return (status, String::new()) };
        let text = String::from_utf8(bytes.to_vec()).expect("the response is UTF-8");
        if header("content-type") == Some("application/json") {
            let problem: Value = serde_json::from_str(&text).expect("the response is JSON");
            assert!(
                status < 400
                    || ["error", "code", "message"].iter().all(|name| problem[name].is_string() || status == 503)
            );
        }
        (status, text)
    }
}

/// Runs one input: a request line (`GET /api/secrets/value?uri=…`) followed by header lines (`name: value`).
pub fn query(data: &[u8]) -> Verdict {
    let Ok(text) = std::str::from_utf8(data) else { return Verdict::Reject };
    let mut lines = text.split('\n');
    let Some((method, target)) = lines.next().and_then(|line| line.split_once(' ')) else { return Verdict::Reject };
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut request = Request::new(method, path, query);
    request.headers = lines.filter_map(|line| line.split_once(": ")).collect();
    FIXTURE.with(|cell| cell.get_or_init(fixture).send(request));
    Verdict::Keep
}

/// Runs one input: a line with a path under `/api/secrets`, followed by the body of a POST.
pub fn body(data: &[u8]) -> Verdict {
    let Some(end) = data.iter().position(|byte| *byte == b'\n') else { return Verdict::Reject };
    let (path, body) = (&data[..end], &data[end + 1..]);
    let Ok(path) = std::str::from_utf8(path) else { return Verdict::Reject };
    let path = format!("/api/secrets{path}");
    let mut request = Request::new("POST", &path, "");
    request.headers = vec![("content-type", "application/json")];
    request.body = Zeroizing::new(body.to_vec());
    let (status, response) = FIXTURE.with(|cell| cell.get_or_init(fixture).send(request));
    // A response may echo a secret's name, but never its value.
    let named = serde_json::from_slice::<Value>(body).is_ok_and(|body| names_canary(&body));
    assert!(named || !response.contains(CANARY), "{status}: the response echoes a secret value");
    Verdict::Keep
}

/// Returns `true` if the canary occurs outside a `value` field.
fn names_canary(body: &Value) -> bool {
    match body {
        Value::String(text) => text.contains(CANARY),
        Value::Array(list) => list.iter().any(names_canary),
        Value::Object(members) => {
            members.iter().any(|(name, member)| name.contains(CANARY) || (name != "value" && names_canary(member)))
        }
        _ => false,
    }
}
