//! Policy decision points: one of the test's own, which judges as it is told to, and the programs Cerbos and OPA.

use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Condvar, Mutex};

use axum::Router;
use axum::routing::post;
use serde_json::{Value, json};

use super::issuer::axum_json;
use super::{LIMIT, Web, root, wait};

type Judge = Box<dyn FnMut(&Value) -> Value + Send>;

/// A PDP that speaks AuthZEN.
pub struct Pdp {
    web: Web,
    state: Arc<State>,
}

struct State {
    judge: Mutex<Judge>,
    questions: Mutex<Vec<Value>>,
    /// Whether answers are held back.
    held: Mutex<bool>,
    let_go: Condvar,
}

impl Pdp {
    /// It answers each question as `judge` does.
    pub fn start(judge: impl FnMut(&Value) -> Value + Send + 'static) -> Self {
        let state = Arc::new(State {
            judge: Mutex::new(Box::new(judge)),
            questions: Mutex::default(),
            held: Mutex::new(false),
            let_go: Condvar::new(),
        });
        let shared = state.clone();
        let evaluate =
            move |body: String| async move { tokio::task::spawn_blocking(move || shared.answer(&body)).await };
        let app = Router::new()
            .route("/access/v1/evaluation", post(|body| async { axum_json(&evaluate(body).await.unwrap()) }));
        Self { web: Web::serve(app), state }
    }

    /// It permits what it is asked.
    pub fn permitting() -> Self {
        Self::start(|_| json!({"decision": true}))
    }

    pub fn url(&self) -> String {
        self.web.url()
    }

    pub fn questions(&self) -> Vec<Value> {
        self.state.questions.lock().unwrap().clone()
    }

    /// Holds answers back, until told otherwise.
    pub fn hold(&self, held: bool) {
        *self.state.held.lock().unwrap() = held;
        self.state.let_go.notify_all();
    }
}

impl Drop for Pdp {
    fn drop(&mut self) {
        self.hold(false);
    }
}

impl State {
    fn answer(&self, body: &str) -> Value {
        let question: Value = serde_json::from_str(body).unwrap();
        self.questions.lock().unwrap().push(question.clone());
        drop(self.let_go.wait_timeout_while(self.held.lock().unwrap(), LIMIT, |held| *held));
        (self.judge.lock().unwrap())(&question)
    }
}

/// A real PDP with the project's policy.
pub struct Program {
    child: Child,
    port: u16,
    /// What its URL has behind the port.
    path: &'static str,
}

impl Program {
    /// Cerbos, whose program the environment variable `CERBOS` names.
    pub fn cerbos() -> Self {
        let other = free();
        let arguments = |port| {
            vec![
                "server".to_owned(),
                "--config=config.yaml".to_owned(),
                "--log-level=error".to_owned(),
                format!("--set=server.httpListenAddr=127.0.0.1:{port}"),
                format!("--set=server.grpcListenAddr=127.0.0.1:{other}"),
            ]
        };
        Self::start("CERBOS", "tests/pdp/cerbos", "", arguments)
    }

    /// OPA, whose program the environment variable `OPA` names. It asks nobody whether there is a newer one.
    pub fn opa() -> Self {
        let arguments = |port| {
            let address = format!("--addr=127.0.0.1:{port}");
            let rest = ["--skip-version-check", "--log-level=error", "secret.rego"].map(str::to_owned);
            ["run".to_owned(), "--server".to_owned(), address].into_iter().chain(rest).collect()
        };
        Self::start("OPA", "tests/pdp/opa", "/v0/data", arguments)
    }

    fn start(variable: &str, folder: &str, path: &'static str, arguments: impl Fn(u16) -> Vec<String>) -> Self {
        let program = std::env::var(variable).unwrap_or_else(|_| panic!("{variable} is the path of the program"));
        let port = free();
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

fn free() -> u16 {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
