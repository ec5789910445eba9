//! A stateful OpenBao (the dev server's model) and a mock database, on virtual time. Steps are counted so that a test
//! can kill a process after each one.

#![allow(dead_code, clippy::unwrap_used, clippy::indexing_slicing)]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use baokit_core::config::Credential;
use baokit_core::http::{FailureKind, Method};
use baokit_core::{Apply, ApplyError, Client, Code, Host, Result, Rotated, Rotation, Secret, SecretValue};
use baokit_devserver::model::{Model, Request};
use serde_json::{Value, json};

pub use crate::scenario::Seen;
use crate::scenario::{CANARY_TOKEN, MISMATCH, Reply, SECOND, World, errors, json as json_reply, modelled};

pub const SECRET: &str = "openbao+kv2://secret/app";
pub const PASSWORD: &str = "openbao+kv2://secret/app#password";

/// Just longer than a rotation's lease, which in these tests is the 30 s deadline plus 30 s.
pub const LEASE: Duration = Duration::from_secs(61);

pub fn is_intent(seen: &Seen) -> bool {
    seen.method == Method::Post && seen.target.ends_with("/metadata/app") && seen.body.contains("begun")
}

pub fn is_write(seen: &Seen) -> bool {
    seen.method == Method::Post && seen.target.ends_with("/data/app")
}

pub fn is_end(seen: &Seen) -> bool {
    seen.method == Method::Post && seen.target.ends_with("/metadata/app") && !seen.body.contains("begun")
}

pub fn is_stage(seen: &Seen) -> bool {
    seen.method == Method::Post && seen.target.ends_with("/data/app.baokit-stage")
}

pub fn code<T>(result: Result<T>) -> Code {
    result.map(drop).unwrap_err().code()
}

/// Calls `test` with increasing step counts until it returns `true`, meaning the process finished before being killed.
pub fn after_each_step(test: impl FnMut(usize) -> bool) {
    assert!((1..100).any(test), "the process never finishes");
}

/// Rotates the password, including in `database` if one is given.
pub async fn rotate(client: &Client<World>, rotation: &Rotation, database: Option<&Database>) -> Result<Rotated> {
    match database {
        Some(database) => client.rotate_applied(PASSWORD, rotation, database).await,
        None => client.rotate_with(PASSWORD, rotation).await,
    }
}

/// Sets the rotation's new value, if `value` is `Some`.
pub fn with_value(rotation: Rotation, value: Option<&'static str>) -> Rotation {
    match value {
        Some(value) => rotation.value(value),
        None => rotation,
    }
}

/// How the server handles a request.
pub enum Action {
    Respond,
    /// Executes the request and drops the response.
    LoseResponse,
    /// Rejects the request as a CAS mismatch, as a deposed leader does.
    RejectAsMismatch,
    /// Never responds. The request is executed when the test calls [`Bao::execute_hung`].
    Hang,
    /// Responds like a standby that has replicated nothing since [`Bao::freeze`].
    RespondFromStandby,
}

type Interceptor = Box<dyn FnMut(&Seen) -> Action>;

struct Inner {
    model: RefCell<Model>,
    frozen: RefCell<Model>,
    hung: RefCell<Vec<Seen>>,
    interceptor: RefCell<Interceptor>,
    steps: Cell<usize>,
    has_metadata_versions: Cell<bool>,
}

#[derive(Clone)]
pub struct Bao {
    pub world: World,
    inner: Rc<Inner>,
}

impl Bao {
    /// Creates a server with `secret/app` at version 1: `{"user": "ada", "password": "old"}`.
    pub fn new() -> Self {
        let bao = Self::empty();
        bao.write(&json!({"user": "ada", "password": "old"}));
        bao
    }

    pub fn empty() -> Self {
        let inner = Rc::new(Inner {
            model: RefCell::new(Model::new(1, CANARY_TOKEN)),
            frozen: RefCell::new(Model::new(1, CANARY_TOKEN)),
            hung: RefCell::default(),
            interceptor: RefCell::new(Box::new(|_| Action::Respond)),
            steps: Cell::new(0),
            has_metadata_versions: Cell::new(true),
        });
        let server = inner.clone();
        let world = World::new(move |seen| {
            server.steps.set(server.steps.get() + 1);
            match (server.interceptor.borrow_mut())(seen) {
                Action::Respond => server.handle(seen),
                Action::LoseResponse => {
                    server.handle(seen);
                    Reply::Fail(FailureKind::AfterSend)
                }
                Action::RejectAsMismatch if seen.target.contains("/metadata/") => {
                    errors(400, "metadata check-and-set parameter does not match the current version")
                }
                Action::RejectAsMismatch => errors(400, MISMATCH),
                Action::Hang => {
                    server.hung.borrow_mut().push(seen.clone());
                    Reply::Never
                }
                Action::RespondFromStandby => server.handle_with(&server.frozen, seen),
            }
        });
        Self { world, inner }
    }

    /// Like [`Bao::new`], but also returns a database with the same password, and a client.
    pub fn with_database() -> (Self, Database, Client<World>) {
        let bao = Self::new();
        let (database, client) = (Database::new(&bao), bao.client());
        (bao, database, client)
    }

    /// Returns a new client, which represents a separate process.
    pub fn client(&self) -> Client<World> {
        self.world.client(World::settings(1))
    }

    /// Returns a client whose token has only `policy` and the default policy.
    pub fn client_with(&self, policy: &str) -> Client<World> {
        self.request("POST", "sys/policies/acl/test", &json!({"policy": policy}).to_string());
        let response = self.request("POST", "auth/token/create", r#"{"policies":["test"]}"#);
        let token = response["auth"]["client_token"].as_str().unwrap();
        self.world.client(World::settings(1).credential(Credential::token(token)))
    }

    pub fn intercept(&self, interceptor: impl FnMut(&Seen) -> Action + 'static) {
        *self.inner.interceptor.borrow_mut() = Box::new(interceptor);
    }

    /// Disables metadata versioning, like Vault and OpenBao before 2.4.
    pub fn drop_metadata_versions(&self) {
        self.inner.has_metadata_versions.set(false);
    }

    /// Saves the current state as the stale copy that [`Action::RespondFromStandby`] serves.
    pub fn freeze(&self) {
        *self.inner.frozen.borrow_mut() = self.inner.model.borrow().clone();
    }

    /// Executes the requests held by [`Action::Hang`].
    pub fn execute_hung(&self) {
        for seen in self.inner.hung.take() {
            self.inner.handle(&seen);
        }
    }

    pub fn steps(&self) -> usize {
        self.inner.steps.get()
    }

    pub fn step(&self) {
        self.inner.steps.set(self.steps() + 1);
    }

    pub fn run<T>(&self, work: impl Future<Output = T>) -> T {
        self.world.run(work)
    }

    /// Runs `work` and drops it after `after` steps. Returns its result, or `None` if it didn't finish.
    pub fn kill_after<T>(&self, after: usize, work: impl Future<Output = T>) -> Option<T> {
        let mut work = Box::pin(work);
        let last = self.steps() + after;
        self.world.run(poll_fn(move |context| match work.as_mut().poll(context) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending if self.steps() >= last => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        }))
    }

    /// Runs `work` until it sends a request that matches `is_last`, then drops `work` and leaves the request hanging.
    /// Replaces any interceptor.
    pub fn kill_at<T>(&self, is_last: fn(&Seen) -> bool, work: impl Future<Output = T>) {
        self.intercept(move |seen| if is_last(seen) { Action::Hang } else { Action::Respond });
        let mut work = Box::pin(work);
        self.world.run(poll_fn(|context| {
            assert!(work.as_mut().poll(context).is_pending(), "the request was never sent");
            if self.inner.hung.borrow().is_empty() { Poll::Pending } else { Poll::Ready(()) }
        }));
        self.intercept(|_| Action::Respond);
    }

    /// Runs `work` until `is_reached` returns `true`. The test can continue it later, like a suspended process.
    pub fn suspend_when<T>(&self, work: &mut Pin<Box<impl Future<Output = T>>>, is_reached: impl Fn() -> bool) {
        self.world.run(poll_fn(|context| {
            assert!(work.as_mut().poll(context).is_pending(), "the process finished first");
            if is_reached() { Poll::Ready(()) } else { Poll::Pending }
        }));
    }

    /// Runs `work` on a server that stops responding at its request number `first`, counted from 1. Returns the result,
    /// and whether the outage began. Replaces any interceptor.
    pub fn run_with_outage<T>(&self, first: usize, work: impl Future<Output = T>) -> (T, bool) {
        let last_served = self.world.seen().len() + first - 1;
        let world = self.world.clone();
        self.intercept(move |_| if world.seen().len() > last_served { Action::Hang } else { Action::Respond });
        let result = self.run(work);
        self.intercept(|_| Action::Respond);
        (result, self.world.seen().len() > last_served)
    }

    pub fn wait(&self, duration: Duration) {
        self.world.run(self.world.sleep(duration));
    }

    /// Sends a request directly to the model, as another application would. Takes no time.
    pub fn request(&self, method: &str, target: &str, body: &str) -> Value {
        let request = Request::new(method, format!("/v1/{target}")).token(CANARY_TOKEN).body(body);
        let response = self.inner.model.borrow_mut().handle(self.world.now().wall, &request);
        serde_json::from_str(&response.text()).unwrap_or_default()
    }

    pub fn write(&self, data: &Value) {
        self.request("POST", "secret/data/app", &json!({"data": data}).to_string());
    }

    pub fn data(&self) -> Value {
        self.request("GET", "secret/data/app", "")["data"]["data"].clone()
    }

    pub fn password(&self) -> String {
        self.data()["password"].as_str().unwrap_or_default().to_owned()
    }

    pub fn version(&self) -> u64 {
        self.request("GET", "secret/metadata/app", "")["data"]["current_version"].as_u64().unwrap_or_default()
    }

    pub fn custom(&self) -> BTreeMap<String, String> {
        let metadata = self.request("GET", "secret/metadata/app", "");
        serde_json::from_value(metadata["data"]["custom_metadata"].clone()).unwrap_or_default()
    }

    /// Returns the phase of the rotation record, if there is one.
    pub fn phase(&self) -> Option<String> {
        let record: Value = serde_json::from_str(self.custom().get("baokit_rotation")?).ok()?;
        Some(record["phase"].as_str()?.to_owned())
    }

    /// Replaces the custom metadata, as `bao kv metadata put` does.
    pub fn erase_record(&self) {
        self.request("POST", "secret/metadata/app", r#"{"custom_metadata":{"team":"payments"}}"#);
    }

    pub fn has_stage(&self) -> bool {
        !self.request("GET", "secret/metadata/app.baokit-stage", "")["data"].is_null()
    }
}

impl Inner {
    fn handle(&self, seen: &Seen) -> Reply {
        self.handle_with(&self.model, seen)
    }

    fn handle_with(&self, model: &RefCell<Model>, seen: &Seen) -> Reply {
        if self.has_metadata_versions.get() {
            return modelled(&mut model.borrow_mut(), seen);
        }
        let without = |field: &str, text: &[u8]| {
            let mut document: Value = serde_json::from_slice(text).unwrap_or_default();
            document.as_object_mut().map(|fields| fields.remove(field));
            document.get_mut("data").and_then(Value::as_object_mut).map(|data| data.remove(field));
            if document.is_null() { String::new() } else { document.to_string() }
        };
        let seen = Seen { body: without("metadata_cas", seen.body.as_bytes()), ..seen.clone() };
        match modelled(&mut model.borrow_mut(), &seen) {
            Reply::Response(response) => {
                json_reply(response.status(), without("current_metadata_version", response.body()))
            }
            reply => reply,
        }
    }
}

/// The external system that changes along with the secret: a database with one password.
#[derive(Clone)]
pub struct Database {
    bao: Bao,
    inner: Rc<State>,
}

struct State {
    password: RefCell<String>,
    /// The steps that fail: any of `apply`, `test` and `undo`.
    fails: RefCell<Vec<&'static str>>,
    log: RefCell<Vec<&'static str>>,
    /// The delay before a change is acknowledged.
    slow: Cell<Duration>,
}

impl Database {
    pub fn new(bao: &Bao) -> Self {
        let inner = Rc::new(State {
            password: RefCell::new(bao.password()),
            fails: RefCell::default(),
            log: RefCell::default(),
            slow: Cell::new(Duration::from_millis(1)),
        });
        Self { bao: bao.clone(), inner }
    }

    pub fn password(&self) -> String {
        self.inner.password.borrow().clone()
    }

    pub fn fails(&self, steps: &[&'static str]) {
        *self.inner.fails.borrow_mut() = steps.to_vec();
    }

    pub fn takes(&self, duration: Duration) {
        self.inner.slow.set(duration);
    }

    pub fn log(&self) -> Vec<&'static str> {
        self.inner.log.borrow().clone()
    }

    async fn step(&self, name: &'static str) -> Result<(), ApplyError> {
        self.inner.log.borrow_mut().push(name);
        self.bao.step();
        self.bao.world.sleep(SECOND / 1000).await;
        if self.inner.fails.borrow().contains(&name) {
            return Err(ApplyError::new(format!("the database refuses to {name}")));
        }
        Ok(())
    }
}

fn password(value: &Value) -> String {
    value["password"].as_str().unwrap_or_default().to_owned()
}

impl Apply for Database {
    async fn apply(&self, _: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.step("apply").await?;
        *self.inner.password.borrow_mut() = password(new.expose());
        self.bao.step();
        self.bao.world.sleep(self.inner.slow.get()).await;
        Ok(())
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.step("test").await?;
        if self.password() == password(new.expose()) { Ok(()) } else { Err(ApplyError::new("login failed")) }
    }

    async fn undo(&self, old: Option<&Secret>, _: &SecretValue) -> Result<(), ApplyError> {
        self.step("undo").await?;
        *self.inner.password.borrow_mut() = old.map(|old| password(old.expose())).unwrap_or_default();
        Ok(())
    }
}
