//! Policy decision points: a scriptable mock, and real Cerbos and OPA processes.

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex};

use axum::Router;
use axum::http::HeaderMap;
use axum::routing::post;
use serde_json::{Value, json};

use super::issuer::axum_json;
use super::{HttpServer, TIMEOUT, root, wait};

type Decide = Box<dyn FnMut(&Value) -> Value + Send>;

/// A mock AuthZEN PDP.
pub struct Pdp {
    web: HttpServer,
    state: Arc<State>,
}

struct State {
    decide: Mutex<Decide>,
    questions: Mutex<Vec<Value>>,
    /// The `traceparent` header of each request.
    trace_parents: Mutex<Vec<Option<String>>>,
    /// Whether responses are held back.
    held: Mutex<bool>,
    released: Condvar,
}

impl Pdp {
    /// Starts a PDP that calls `decide` for each request.
    pub fn start(decide: impl FnMut(&Value) -> Value + Send + 'static) -> Self {
        let state = Arc::new(State {
            decide: Mutex::new(Box::new(decide)),
            questions: Mutex::default(),
            trace_parents: Mutex::default(),
            held: Mutex::new(false),
            released: Condvar::new(),
        });
        let shared = state.clone();
        let evaluate = move |headers: HeaderMap, body: String| async move {
            let parent = headers.get("traceparent").map(|value| value.to_str().unwrap().to_owned());
            shared.trace_parents.lock().unwrap().push(parent);
            axum_json(&tokio::task::spawn_blocking(move || shared.respond(&body)).await.unwrap())
        };
        let app = Router::new().route("/access/v1/evaluation", post(evaluate));
        Self { web: HttpServer::serve(app), state }
    }

    /// Starts a PDP that permits everything.
    pub fn permitting() -> Self {
        Self::start(|_| json!({"decision": true}))
    }

    pub fn url(&self) -> String {
        self.web.url()
    }

    pub fn questions(&self) -> Vec<Value> {
        self.state.questions.lock().unwrap().clone()
    }

    pub fn trace_parents(&self) -> Vec<Option<String>> {
        self.state.trace_parents.lock().unwrap().clone()
    }

    /// Holds back responses while `held` is `true`.
    pub fn hold(&self, held: bool) {
        *self.state.held.lock().unwrap() = held;
        self.state.released.notify_all();
    }
}

impl Drop for Pdp {
    fn drop(&mut self) {
        self.hold(false);
    }
}

impl State {
    fn respond(&self, body: &str) -> Value {
        let question: Value = serde_json::from_str(body).unwrap();
        self.questions.lock().unwrap().push(question.clone());
        drop(self.released.wait_timeout_while(self.held.lock().unwrap(), TIMEOUT, |held| *held));
        (self.decide.lock().unwrap())(&question)
    }
}

/// A real PDP process that runs the policy in `tests/service/pdp`. It is killed on drop.
pub struct ExternalPdp {
    child: Child,
    port: u16,
    /// The base path to append to the PDP's address.
    path: &'static str,
}

impl ExternalPdp {
    /// Starts the Cerbos binary in `$CERBOS`.
    pub fn cerbos() -> Self {
        let other = free_port();
        let arguments = |port| {
            vec![
                "server".to_owned(),
                "--config=config.yaml".to_owned(),
                "--log-level=error".to_owned(),
                format!("--set=server.httpListenAddr=127.0.0.1:{port}"),
                format!("--set=server.grpcListenAddr=127.0.0.1:{other}"),
            ]
        };
        Self::start("CERBOS", "tests/service/pdp/cerbos", "", arguments)
    }

    /// Starts the OPA binary in `$OPA`, with its update check disabled.
    pub fn opa() -> Self {
        let arguments = |port| {
            let address = format!("--addr=127.0.0.1:{port}");
            let rest = ["--skip-version-check", "--log-level=error", "secret.rego"].map(str::to_owned);
            ["run".to_owned(), "--server".to_owned(), address].into_iter().chain(rest).collect()
        };
        Self::start("OPA", "tests/service/pdp/opa", "/v0/data", arguments)
    }

    fn start(variable: &str, folder: &str, path: &'static str, arguments: impl Fn(u16) -> Vec<String>) -> Self {
        let program = std::env::var(variable).unwrap_or_else(|_| panic!("set {variable} to the path of the binary"));
        let port = free_port();
        let child = Command::new(program)
            .current_dir(root().join(folder))
            .args(arguments(port))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let started = Self { child, port, path };
        wait(variable, || TcpStream::connect(("127.0.0.1", port)).ok());
        started
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}{}", self.port, self.path)
    }
}

fn free_port() -> u16 {
    baokit_openbao::free_address().unwrap().port()
}

impl Drop for ExternalPdp {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
