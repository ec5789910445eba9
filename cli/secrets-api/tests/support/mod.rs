//! Test helpers: the service as a child process, curl, a mock issuer and PDPs.

#![allow(dead_code, clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

pub mod issuer;
#[path = "../../../../core/service/tests/service/bearer/keys.rs"]
pub mod keys;
pub mod pdp;

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use axum::Router;
use baokit_devserver::DevServer;
use baokit_openbao::wire::{self, Reply};
use rcgen::{CertificateParams, KeyPair};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::sync::oneshot;

/// The timeout for waits in tests. It is long enough that only a failing test reaches it.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// A marker that must never appear in logs, audit events or errors.
pub const CANARY: &str = "canary-4a7e1d";
/// The setting that lets the service run without authentication.
pub const OPEN: (&str, &str) = ("SECRETS_API_REQUIRE_AUTH", "false");
pub const SALT: (&str, &str) = ("TENANT_SALT", "0123456789abcdef0123456789abcdef");

/// A temporary directory, removed on drop.
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("secrets-api-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Writes a file and returns its path.
    pub fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.path(name), text).unwrap();
        self.path(name).to_str().unwrap().to_owned()
    }

    /// Writes a new self-signed certificate for `name` and its key. Returns both paths.
    pub fn certificate(&self, name: &str) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec![name.to_owned()]).unwrap().self_signed(&key).unwrap();
        (self.write("tls.pem", &certificate.pem()), self.write("tls.key", &key.serialize_pem()))
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Calls `poll` until it returns a value. Panics after `TIMEOUT`.
pub fn wait<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + TIMEOUT;
    while Instant::now() < end {
        if let Some(found) = poll() {
            return found;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("timed out waiting for {what}");
}

/// Waits for a process to exit.
pub fn wait_for_exit(child: &mut Child) -> ExitStatus {
    wait("the process to exit", || child.try_wait().unwrap())
}

/// Returns a command for the service with only the given environment. If `SECRETS_API` is set, that command line is run
/// instead, and must serve the same API at `BIND`.
pub fn program(environment: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_secrets-api"));
    if let Ok(line) = std::env::var("SECRETS_API") {
        command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {line}")]);
    }
    command.env_clear().env("BIND", "127.0.0.1:0");
    command.envs(environment.iter().copied()).stdin(Stdio::null());
    command
}

/// Returns the settings of a client of the dev server.
pub fn connect_to(server: &DevServer) -> [(&str, &str); 3] {
    [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token()), ("TENANT_ALLOWED_MOUNTS", "secret")]
}

/// Adds the settings that the service needs to start, unless `environment` has its own: the dev server, and either no
/// authentication or the salt that authentication needs.
pub fn with_defaults<'a>(server: &'a DevServer, environment: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let has = |key: &str| environment.iter().any(|(name, _)| *name == key);
    let mut all = Vec::new();
    if !has("OPENBAO_URL") && !has("VAULT_AGENT_ADDR") {
        all.extend(connect_to(server));
    }
    let access = if has("OIDC_ISSUER") { SALT } else { OPEN };
    if !has(access.0) {
        all.push(access);
    }
    all.extend(environment);
    all
}

/// Returns the output and exit status of `--check`, [with the defaults](with_defaults).
pub fn check(environment: &[(&str, &str)]) -> (String, Option<i32>) {
    check_exactly(&with_defaults(&DevServer::start_blocking().unwrap(), environment))
}

/// Returns the output and exit status of `--check`, with only the given environment.
pub fn check_exactly(environment: &[(&str, &str)]) -> (String, Option<i32>) {
    let output = program(environment).arg("--check").output().unwrap();
    (String::from_utf8(output.stdout).unwrap(), output.status.code())
}

/// Runs the binary with only the given environment until it exits, and returns its output.
pub fn run(environment: &[(&str, &str)], arguments: &[&str]) -> Output {
    let mut child = program(environment).args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A service that starts by mistake must not outlive the test.
    let end = Instant::now() + TIMEOUT;
    while child.try_wait().unwrap().is_none() && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(10));
    }
    let _ = child.kill();
    child.wait_with_output().unwrap()
}

/// A running service, killed on drop.
pub struct Service {
    child: Child,
    pub address: SocketAddr,
    /// The startup banner.
    pub banner: String,
    /// The example commands in the banner. A service with authentication prints none.
    pub calls: Vec<String>,
    output: std::sync::Mutex<mpsc::Receiver<String>>,
    folder: TempDir,
    server: Option<DevServer>,
}

impl Service {
    /// Starts the service [with the defaults](with_defaults).
    pub fn start(environment: &[(&str, &str)]) -> Self {
        let folder = TempDir::new();
        let log = fs::File::create(folder.path("log")).unwrap();
        Self::with_log(environment, folder, log.into())
    }

    /// Starts the service with only the given environment.
    pub fn start_exactly(environment: &[(&str, &str)]) -> Self {
        let folder = TempDir::new();
        let log = fs::File::create(folder.path("log")).unwrap();
        Self::spawn(environment, folder, log.into())
    }

    /// Like `start`, with standard error redirected to `log`.
    pub fn with_log(environment: &[(&str, &str)], folder: TempDir, log: Stdio) -> Self {
        let server = DevServer::start_blocking().unwrap();
        let mut service = Self::spawn(&with_defaults(&server, environment), folder, log);
        service.server = Some(server);
        service
    }

    fn spawn(environment: &[(&str, &str)], folder: TempDir, log: Stdio) -> Self {
        let mut child = program(environment).stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = mpsc::channel();
        // Drains standard output until the process exits.
        std::thread::spawn(move || output.lines().map_while(Result::ok).for_each(|line| drop(send.send(line))));
        let mut text = String::new();
        // The banner has the address, then the binary's mode, then the example calls if they need no token.
        let last_line = match (environment.contains(&OPEN), std::env::var_os("SECRETS_API")) {
            (true, _) => "--data-urlencode",
            (false, None) => "ENVIRONMENT",
            (false, Some(_)) => "listening on",
        };
        while !text.contains(last_line) {
            match lines.recv_timeout(TIMEOUT) {
                Ok(line) => text = text + &line + "\n",
                Err(_) => panic!("the service did not start: {}", fs::read_to_string(folder.path("log")).unwrap()),
            }
        }
        let first = text.lines().next().unwrap();
        let address = first.rsplit('/').next().unwrap().parse().unwrap();
        wait("a connection", || TcpStream::connect::<SocketAddr>(address).ok());
        let joined = text.replace("\\\n", "");
        let calls = joined.lines().map(str::trim).filter(|line| line.starts_with("curl ")).map(str::to_owned);
        Self { address, calls: calls.collect(), banner: text, output: lines.into(), folder, child, server: None }
    }

    /// Returns the lines of standard output after the banner. The process must have exited.
    pub fn later_output(&self) -> Vec<String> {
        self.output.lock().unwrap().iter().collect()
    }

    /// Returns the standard error output: the log, plus the audit events unless `AUDIT_FILE` is set.
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.path("log")).unwrap()
    }

    /// Waits until the log, which a background thread writes, contains `text`. Returns the whole log.
    pub fn log_with(&self, text: &str) -> String {
        wait(text, || Some(self.log()).filter(|log| log.contains(text)))
    }

    /// Takes the standard error pipe.
    pub fn take_log(&mut self) -> ChildStderr {
        self.child.stderr.take().unwrap()
    }

    /// Returns the process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    pub fn wait_for_exit(&mut self) -> ExitStatus {
        wait_for_exit(&mut self.child)
    }

    pub fn send(&self, method: &str, target: &str, headers: &[(&str, &str)], body: &str) -> Reply {
        send(self.address, method, target, headers, body)
    }

    pub fn get(&self, target: &str, headers: &[(&str, &str)]) -> Reply {
        self.send("GET", target, headers, "")
    }

    /// Reads the default test secret.
    pub fn value(&self, headers: &[(&str, &str)]) -> Reply {
        self.get(VALUE, headers)
    }
}

pub const VALUE: &str = "/api/secrets/value?uri=openbao%2Bkv2://secret/app/api%23token";

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub fn send(to: SocketAddr, method: &str, target: &str, headers: &[(&str, &str)], body: &str) -> Reply {
    let mut headers: Vec<_> = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    if !body.is_empty() {
        headers.push(("Content-Type".to_owned(), "application/json".to_owned()));
    }
    wire::exchange(to, method, target, &headers, body.as_bytes()).unwrap()
}

pub fn json(reply: &Reply) -> Value {
    serde_json::from_slice(&reply.body).unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&reply.body)))
}

/// Returns the code of an error response.
pub fn code(reply: &Reply) -> String {
    json(reply)["code"].as_str().unwrap().to_owned()
}

/// Runs a shell command and returns its standard output.
pub fn shell(line: &str) -> String {
    let mut child = Command::new("sh").args(["-c", line]).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = child.stdout.take().unwrap();
    let text = std::thread::spawn(move || {
        let mut text = String::new();
        output.read_to_string(&mut text).map(|_| text).unwrap()
    });
    let status = wait_for_exit(&mut child);
    let text = text.join().unwrap();
    assert!(status.success(), "{line}: {status}: {text}");
    text
}

/// Runs curl and returns the status and the JSON body.
pub fn curl(arguments: &[&str]) -> (u16, Value) {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--max-time", "20", "--write-out", "\n%{http_code}"]).args(arguments);
    let output = command.env_remove("http_proxy").env_remove("https_proxy").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let (body, status) = text.rsplit_once('\n').unwrap();
    let status = status.parse().unwrap();
    assert!(status != 0, "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    (status, serde_json::from_str(body).unwrap_or_default())
}

/// An in-process HTTP server that runs on its own thread until dropped.
pub struct HttpServer {
    pub address: SocketAddr,
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl HttpServer {
    pub fn serve(app: Router) -> Self {
        let (end, ends) = oneshot::channel::<()>();
        let (send, address) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
                send.send(listener.local_addr().unwrap()).unwrap();
                tokio::select! {
                    served = async { axum::serve(listener, app).await } => served.unwrap(),
                    _ = ends => {}
                }
            });
        });
        let address = address.recv_timeout(TIMEOUT).unwrap();
        Self { address, end: Some(end), thread: Some(thread) }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        drop(self.end.take());
        let _ = self.thread.take().unwrap().join();
    }
}

/// Returns the repository root.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}
