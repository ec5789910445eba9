//! Changes are neither lost nor doubled, and a deletion removes only what was named.

mod mounts;
mod stale_nodes;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::http::{FailureKind, Method};
use baokit_core::{Client, Code, CopyOptions, MAX_DEPTH, MetadataChange, Result};
use baokit_devserver::model::{Model, Request};
use serde_json::{Value, json};

use crate::scenario::{self, CANARY_TOKEN, Reply, START, Seen, World, errors, modelled, permission_denied};

const URI: &str = "openbao+kv2://secret/app";
const OTHER: &str = "openbao+kv2://secret/other";
const LOST: Reply = Reply::Fail(FailureKind::AfterSend);

/// Returns its own reply to a request, or `None` to pass the request to the server.
type Proxy = Box<dyn FnMut(&mut Model, &Seen) -> Option<Reply>>;

/// A single server behind a proxy.
struct Server {
    world: World,
    model: Rc<RefCell<Model>>,
    proxy: Rc<RefCell<Proxy>>,
}

impl Server {
    /// Creates a server on which version 1 of `secret/app` holds `data`.
    fn with_secret(data: Value) -> Self {
        let model = Rc::new(RefCell::new(Model::new(1, CANARY_TOKEN)));
        let proxy: Rc<RefCell<Proxy>> = Rc::new(RefCell::new(Box::new(|_, _| None)));
        let world = World::new({
            let (model, proxy) = (model.clone(), proxy.clone());
            move |seen| {
                let model = &mut *model.borrow_mut();
                (proxy.borrow_mut())(model, seen).unwrap_or_else(|| modelled(model, seen))
            }
        });
        let server = Self { world, model, proxy };
        server.send("POST", "data/app", json!({"data": data}));
        server
    }

    fn client(&self) -> Client<World> {
        self.world.client(World::settings(1))
    }

    /// Returns a client in a web page, whose browser may resend a request without reporting it.
    fn page_client(&self) -> Client<World> {
        Client::new(self.world.clone().from_a_page(), World::settings(1).build().unwrap().for_page().unwrap())
    }

    fn proxy(&self, proxy: impl FnMut(&mut Model, &Seen) -> Option<Reply> + 'static) {
        *self.proxy.borrow_mut() = Box::new(proxy);
    }

    fn send(&self, method: &str, path: &str, body: Value) -> Value {
        send(&mut self.model.borrow_mut(), self.world.elapsed(), method, path, body)
    }

    fn get(&self, path: &str) -> Value {
        self.send("GET", path, Value::Null)
    }

    fn run<T>(&self, work: impl Future<Output = Result<T>>) -> Option<Code> {
        error_code(self.world.run(work))
    }
}

/// Sends another client's request to the mount `secret`, and returns the response's `data`.
fn send(model: &mut Model, at: Duration, method: &str, path: &str, body: Value) -> Value {
    let request = Request::new(method, format!("/v1/secret/{path}")).token(CANARY_TOKEN).body(body.to_string());
    let response = model.handle(START + at, &request);
    serde_json::from_slice::<Value>(&response.body).unwrap_or_default()["data"].clone()
}

fn error_code<T>(result: Result<T>) -> Option<Code> {
    result.err().map(|error| error.code())
}

fn is_change(seen: &Seen) -> bool {
    seen.method != Method::Get && !seen.target.starts_with("/v1/sys/")
}

/// Returns an object that is nested one level deeper than the client writes.
fn too_deep() -> Value {
    (0..=MAX_DEPTH).fold(json!(1), |inner, _| json!({"a": inner}))
}

#[test]
fn lost_write_is_not_confirmed_by_a_longer_or_shorter_array() {
    for theirs in [json!([1]), json!([1, 2, 3])] {
        let server = Server::with_secret(json!({"hosts": []}));
        let mut rival = Some(json!({"data": {"hosts": theirs}}));
        server.proxy(move |model, seen| {
            send(model, seen.at, "POST", "data/app", rival.take_if(|_| is_change(seen))?);
            Some(LOST)
        });
        assert_eq!(server.run(server.client().rotate(URI, json!({"hosts": [1, 2]}))), Some(Code::CasConflict));
    }
}

#[test]
fn resent_write_that_cannot_be_verified_is_indeterminate() {
    let server = Server::with_secret(json!({"a": "1"}));
    let mut is_written = false;
    server.proxy(move |model, seen| {
        if is_change(seen) {
            // The browser's first attempt succeeds, and the client sees only the mismatch of the second.
            modelled(model, seen);
            is_written = true;
            return None;
        }
        is_written.then(|| errors(503, "Vault is sealed"))
    });
    assert_eq!(server.run(server.page_client().rotate(URI, json!({"a": "2"}))), Some(Code::Indeterminate));
    assert_eq!(server.get("data/app")["data"], json!({"a": "2"}));
}

#[test]
fn lost_patch_stays_indeterminate_if_the_secret_is_too_deep_to_post() {
    let server = Server::with_secret(too_deep());
    server.proxy(|_, seen| (seen.method == Method::Patch).then_some(LOST));
    assert_eq!(server.run(server.client().patch(URI, json!({"b": "1"}))), Some(Code::Indeterminate));
}

#[test]
fn patch_is_not_repeated_after_a_post_with_an_unknown_outcome() {
    for knows_of_denial in [false, true] {
        let server = Server::with_secret(json!({"a": "1"}));
        let client = server.client();
        if knows_of_denial {
            server.proxy(|_, seen| (seen.method == Method::Patch).then(permission_denied));
            server.world.run(client.patch(URI, json!({"a": "2"}))).unwrap();
        }
        let mut is_first = true;
        server.proxy(move |model, seen| {
            if seen.method == Method::Patch {
                return Some(permission_denied());
            }
            if !is_change(seen) || !std::mem::take(&mut is_first) {
                return None;
            }
            // The POST is applied. Another client deletes its version, and writes a newer one.
            modelled(model, seen);
            send(model, seen.at, "DELETE", "data/app", Value::Null);
            send(model, seen.at, "POST", "data/app", json!({"data": {"a": "theirs"}}));
            Some(LOST)
        });
        assert_eq!(server.run(client.patch(URI, json!({"a": "ours"}))), Some(Code::Indeterminate));
        assert_eq!(server.get("data/app")["data"], json!({"a": "theirs"}));
    }
}

#[test]
fn patch_that_awaits_approval_is_not_sent_as_a_post() {
    let server = Server::with_secret(json!({"a": "1"}));
    server.proxy(|_, seen| {
        let deferred = scenario::wrap_info("deferred").replacen('{', r#"{"request_id":"","#, 1);
        (seen.method == Method::Patch).then(|| scenario::json(200, deferred))
    });
    assert_eq!(server.run(server.client().patch(URI, json!({"a": "2"}))), Some(Code::ApprovalRequired));
    assert_eq!(server.get("data/app")["data"], json!({"a": "1"}));
}

#[test]
fn denied_change_fails_although_the_server_is_already_in_that_state() {
    let server = Server::with_secret(json!({"a": "1"}));
    let client = server.client();
    let config = server.world.run(client.kv2_config("secret")).unwrap();
    server.world.run(client.read(URI)).unwrap();
    server.world.run(client.delete(format!("{URI}?version=1"))).unwrap();
    server.send("POST", "undelete/app", json!({"versions": [1]}));

    server.proxy(|_, seen| is_change(seen).then(permission_denied));
    assert_eq!(server.run(client.undelete(URI, &[1])), Some(Code::PermissionDenied));
    assert_eq!(server.run(client.kv2_write_config("secret", &config)), Some(Code::PermissionDenied));
}

#[test]
fn metadata_is_changed_without_a_read_only_if_the_read_is_denied() {
    for is_denied in [true, false] {
        let server = Server::with_secret(json!({"a": "1"}));
        server.proxy(move |_, seen| {
            let failure = if is_denied { permission_denied() } else { errors(500, "internal error") };
            (seen.method == Method::Get && seen.target.contains("/metadata/")).then_some(failure)
        });
        let change = MetadataChange::new().max_versions(3);
        let error = server.run(server.client().kv2_patch_metadata("secret", "app", &change, None));
        assert_eq!((error.is_none(), server.get("metadata/app")["max_versions"] == 3), (is_denied, is_denied));
    }
}

/// OpenBao acknowledges a `PATCH` that resets `delete_version_after`, but ignores it.
#[test]
fn reset_of_the_expiry_succeeds_only_if_it_is_applied() {
    type Refusal = fn(&Seen) -> Option<Reply>;
    let cases: [(Refusal, bool); 4] = [
        (|_| None, true),
        (|seen| (seen.method == Method::Get).then(permission_denied), false),
        (|seen| (seen.method == Method::Post).then(permission_denied), false),
        (|seen| (seen.method == Method::Post).then(|| errors(400, "blocked by the gateway")), false),
    ];
    for (row, (refusal, is_reset)) in cases.into_iter().enumerate() {
        let server = Server::with_secret(json!({"a": "1"}));
        server.send("POST", "metadata/app", json!({"delete_version_after": "1h"}));
        server.proxy(move |_, seen| refusal(seen).filter(|_| seen.target.contains("/metadata/")));
        let reset = MetadataChange::new().delete_version_after(Duration::ZERO);
        let error = server.run(server.client().kv2_patch_metadata("secret", "app", &reset, None));
        let expiry = &server.get("metadata/app")["delete_version_after"];
        assert_eq!((error.is_none(), expiry == "0s"), (is_reset, is_reset), "row {row}");
    }
}

#[test]
fn move_deletes_the_older_versions_although_the_newest_is_already_deleted() {
    let server = Server::with_secret(json!({"a": "1"}));
    server.send("POST", "data/app", json!({"data": {"a": "2"}}));
    let client = server.client();
    let copied = server.world.run(client.copy_with(URI, OTHER, CopyOptions::new().all_versions(true))).unwrap();
    server.send("DELETE", "data/app", Value::Null);
    server.world.run(client.delete_copied(URI, &copied)).unwrap();
    assert_eq!(server.get("data/app?version=1")["data"], Value::Null);
}

#[test]
fn move_from_a_page_keeps_the_source_if_the_destination_once_had_its_value() {
    let server = Server::with_secret(json!({"a": "1"}));
    for value in ["1", "2"] {
        server.send("POST", "data/other", json!({"data": {"a": value}}));
    }
    assert_eq!(server.run(server.page_client().move_to(URI, OTHER, false)), Some(Code::CasConflict));
    assert_eq!(server.get("data/app")["data"], json!({"a": "1"}));
}

#[test]
fn check_of_a_copy_rejects_the_source_as_its_destination() {
    let server = Server::with_secret(json!({"a": "1"}));
    let uri = URI.parse().unwrap();
    assert_eq!(server.run(server.client().check_copy(&uri, &uri, CopyOptions::new())), Some(Code::RequestRejected));
}
