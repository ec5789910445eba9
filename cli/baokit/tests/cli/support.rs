//! A server, a home directory, and ways to run the binary: with pipes, in the background, or on a terminal.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, Once};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use baokit_devserver::DevServer;
use baokit_openbao::{Server, Version};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal};
use rustix::pty;
use rustix::termios::{self, LocalModes};
use serde_json::{Value, json};
use tempfile::TempDir;

pub const BINARY: &str = env!("CARGO_BIN_EXE_baokit");

/// What the client queries when a response is slow. On a busy machine, any test may see it.
pub const LIVENESS: &str = "/v1/sys/leader";

/// The limit of every wait.
const PATIENCE: Duration = Duration::from_secs(60);

/// A dev server with KVv2 at `secret/`, and a temporary home directory.
pub struct Fixture {
    pub server: DevServer,
    home: TempDir,
}

impl Fixture {
    pub fn new() -> Self {
        Self { server: DevServer::start_blocking().unwrap(), home: TempDir::new().unwrap() }
    }

    /// Returns the home directory, which is also the working directory of commands.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Creates a file in the home directory.
    pub fn file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.home().join(name);
        fs::write(&path, content).unwrap();
        path
    }

    /// Creates an executable shell script in the home directory.
    pub fn script(&self, name: &str, body: &str) -> PathBuf {
        // A file that this process has open for writing can leak into another test's fork, and fail with ETXTBSY.
        let path = self.home().join(name);
        self.program("tee").arg(&path).feed(format!("#!/bin/sh\n{body}\n")).success();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    /// Returns a command for any program, with only `PATH`, `HOME`, `BAO_ADDR` and the root token in `BAO_TOKEN`.
    pub fn program(&self, program: impl AsRef<Path>) -> Command {
        static SIGNALS: Once = Once::new();
        SIGNALS.call_once(catch_ignored_signals);
        let mut command = Command::new(program.as_ref());
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", self.home());
        command.env("BAO_ADDR", self.server.url()).env("BAO_TOKEN", self.server.root_token()).current_dir(self.home());
        command
    }

    /// Returns a `baokit` command, with the environment of [`Self::program`].
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.program(BINARY);
        command.args(arguments);
        command
    }

    /// Runs `baokit` with empty input.
    pub fn run(&self, arguments: &[&str]) -> Outcome {
        self.command(arguments).finish()
    }

    /// Sends a request with the root token. See [`api`].
    pub fn api(&self, method: &str, path: &str, body: Value) -> Value {
        api(self.server.address(), method, path, body)
    }

    /// Stores `policy` under the name `test`, and returns a token that has it.
    pub fn token(&self, policy: &str) -> String {
        self.api("POST", "sys/policies/acl/test", json!({"policy": policy}));
        let created = self.api("POST", "auth/token/create", json!({"policies": ["test"]}));
        created["auth"]["client_token"].as_str().unwrap().to_owned()
    }

    /// Mounts `database/` with the role `app`, whose leases can't be extended beyond `ttl`.
    pub fn add_database(&self, ttl: &str) {
        self.api("POST", "sys/mounts/database", json!({"type": "database"}));
        self.api("POST", "database/roles/app", json!({"default_ttl": ttl, "max_ttl": ttl}));
    }

    /// Counts the leases that were issued, and those that were revoked.
    pub fn leases(&self) -> [usize; 2] {
        let requests = self.server.requests();
        let count =
            |path| requests.iter().filter(|request| request.target.starts_with(path) && request.status < 300).count();
        ["/v1/database/creds/", "/v1/sys/leases/revoke"].map(count)
    }

    /// Writes the secret `secret/{path}`.
    pub fn put(&self, path: &str, data: Value) {
        self.api("POST", &format!("secret/data/{path}"), json!({"data": data}));
    }

    /// Returns the data of `secret/{path}`, or null if it is missing or deleted.
    pub fn get(&self, path: &str) -> Value {
        self.api("GET", &format!("secret/data/{path}"), Value::Null)["data"]["data"].clone()
    }
}

/// A real OpenBao in dev mode, and a [`Fixture`] for its home directory.
pub struct Real {
    pub server: Server,
    pub fixture: Fixture,
}

impl Real {
    pub fn new() -> Self {
        Self { server: Server::start(Version::V2_7_2).unwrap(), fixture: Fixture::new() }
    }

    /// Like [`Fixture::command`], for the real server.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.fixture.command(arguments);
        command.env("BAO_ADDR", self.server.url());
        command
    }

    pub fn run(&self, arguments: &[&str]) -> Outcome {
        self.command(arguments).finish()
    }

    /// Runs OpenBao's own command, with the root token.
    pub fn bao(&self, arguments: &[&str]) -> Outcome {
        let mut command = self.fixture.program(self.server.version().binary().unwrap());
        command.env("BAO_ADDR", self.server.url()).env("BAO_TOKEN", self.server.root_token()).args(arguments).finish()
    }

    pub fn post(&self, path: &str, body: Value) -> Value {
        api(self.server.address(), "POST", path, body)
    }

    /// Stores `policy` under the name `app`, and returns a token that has it.
    pub fn token(&self, policy: &str) -> String {
        self.post("sys/policies/acl/app", json!({"policy": policy}));
        let created = self.post("auth/token/create", json!({"policies": ["app"]}));
        created["auth"]["client_token"].as_str().unwrap().to_owned()
    }

    /// Writes the secret `secret/{path}`.
    pub fn put(&self, path: &str, data: Value) {
        self.post(&format!("secret/data/{path}"), json!({"data": data}));
    }

    /// Returns the data of `secret/{path}`, or null if it is missing or deleted.
    pub fn get(&self, path: &str) -> Value {
        api(self.server.address(), "GET", &format!("secret/data/{path}"), Value::Null)["data"]["data"].clone()
    }

    /// Returns the metadata of `secret/{path}`, or null if there is none.
    pub fn metadata(&self, path: &str) -> Value {
        api(self.server.address(), "GET", &format!("secret/metadata/{path}"), Value::Null)["data"].clone()
    }

    /// Writes a KVv2 secret with `baokit write`, and waits for a new mount's upgrade.
    pub fn write(&self, path: &str, data: Value) {
        let uri = format!("openbao+kv2://{path}");
        wait_until("the secret is written", || self.command(&["write", &uri]).feed(data.to_string()).status.success());
    }

    /// Mounts `pki/` with the role `web`, and returns the CA's certificate.
    pub fn add_pki(&self) -> String {
        self.post("sys/mounts/pki", json!({"type": "pki"}));
        let root =
            self.post("pki/root/generate/internal", json!({"common_name": "CA", "key_type": "ec", "ttl": "48h"}));
        self.post("pki/roles/web", json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h", "max_ttl": "24h"}));
        root["data"]["certificate"].as_str().unwrap().to_owned()
    }
}

/// Sends a request for `/v1/{path}` with the token `root`. Panics on any failure but a `GET`'s 404.
pub fn api(server: SocketAddr, method: &str, path: &str, body: Value) -> Value {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let headers = [("X-Vault-Token".to_owned(), "root".to_owned())];
    let reply = baokit_openbao::wire::exchange(server, method, &format!("/v1/{path}"), &headers, body.as_bytes());
    let reply = reply.unwrap();
    let text = String::from_utf8_lossy(&reply.body);
    assert!(reply.status < 300 || (method, reply.status) == ("GET", 404), "{method} {path}: {} {text}", reply.status);
    serde_json::from_str(&text).unwrap_or_default()
}

/// Starts a server that maps a request's head to a status and a body, or hangs up for `None`. Returns its URL.
pub fn mock(respond: impl Fn(&str) -> Option<(u16, Value)> + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut socket in listener.incoming().take(100).flatten() {
            let head = BufReader::new(&socket).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            if let Some((status, body)) = respond(&head.collect::<Vec<_>>().join("\n")) {
                let headers = "Connection: close\r\nContent-Type: application/json";
                let _ = write!(socket, "HTTP/1.1 {status} Mock\r\n{headers}\r\n\r\n{body}");
            }
        }
    });
    url
}

/// Polls until `condition` holds.
#[track_caller]
pub fn wait_until(what: &str, condition: impl FnMut() -> bool) {
    assert!(eventually(condition), "timed out waiting until {what}");
}

fn eventually(mut condition: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        if condition() {
            return true;
        }
        thread::sleep(Duration::from_millis(5));
    }
    false
}

/// Ways to run a command.
pub trait Launch {
    /// Runs it to the end, with empty input.
    fn finish(&mut self) -> Outcome {
        self.start().wait()
    }

    /// Runs it to the end, with `input` in a pipe.
    fn feed(&mut self, input: impl AsRef<[u8]>) -> Outcome;

    /// Starts it in the background, with empty input.
    fn start(&mut self) -> Process;

    /// Starts it in a new session, on a pseudo-terminal that receives both output streams. Needs util-linux's `setsid`.
    fn on_terminal(&mut self) -> Process;
}

impl Launch for Command {
    fn feed(&mut self, input: impl AsRef<[u8]>) -> Outcome {
        let mut process = Process::piped(self.stdin(Stdio::piped()));
        let (mut stdin, input) = (process.child.stdin.take().unwrap(), input.as_ref().to_vec());
        // The command may exit without reading everything.
        thread::spawn(move || stdin.write_all(&input));
        process.wait()
    }

    fn start(&mut self) -> Process {
        Process::piped(self.stdin(Stdio::null()))
    }

    fn on_terminal(&mut self) -> Process {
        let open = |path: &std::ffi::CStr| {
            let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
            File::from(rustix::fs::open(path, flags, Mode::empty()).unwrap())
        };
        // On macOS, `openpt` has no flag for `CLOEXEC`.
        let master = open(c"/dev/ptmx");
        pty::grantpt(&master).unwrap();
        pty::unlockpt(&master).unwrap();
        let slave = open(&pty::ptsname(&master, Vec::new()).unwrap());

        // `setsid` execs the command, so the process ID is the command's.
        let mut session = Command::new("setsid");
        session.arg("--ctty").arg(self.get_program()).args(self.get_args()).env_clear();
        session.envs(self.get_envs().filter_map(|(name, value)| Some((name, value?))));
        session.current_dir(self.get_current_dir().unwrap());
        session.stdin(slave.try_clone().unwrap()).stdout(slave.try_clone().unwrap()).stderr(slave);
        let (stdout, stderr) = (Capture::of(master.try_clone().unwrap()), Capture::of(std::io::empty()));
        Process { child: session.spawn().unwrap(), stdout, stderr, terminal: Some(master) }
    }
}

/// Gives each ignored signal, as under `nohup`, a handler that does nothing. Children would ignore the signal too, but
/// don't inherit a handler.
fn catch_ignored_signals() {
    for signal in [Signal::HUP, Signal::INT, Signal::QUIT].map(Signal::as_raw) {
        let script = format!("ulimit -c 0; kill -{signal} $$");
        let survives = Command::new("sh").args(["-c", &script]).status().unwrap().success();
        if survives {
            signal_hook::flag::register(signal, Arc::default()).unwrap();
        }
    }
}

/// A running command. It is killed when dropped.
pub struct Process {
    child: Child,
    stdout: Capture,
    stderr: Capture,
    terminal: Option<File>,
}

impl Process {
    fn piped(command: &mut Command) -> Self {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (stdout, stderr) = (Capture::of(child.stdout.take().unwrap()), Capture::of(child.stderr.take().unwrap()));
        Self { child, stdout, stderr, terminal: None }
    }

    pub fn signal(&self, signal: Signal) {
        rustix::process::kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Returns standard output so far, followed by standard error.
    pub fn output(&self) -> String {
        self.stdout.text() + &self.stderr.text()
    }

    /// Waits until either output stream contains `text`.
    #[track_caller]
    pub fn wait_for(&self, text: &str) {
        assert!(eventually(|| self.output().contains(text)), "no {text:?} in {:?}", self.output());
    }

    /// Types on the terminal. Ctrl-C is `\x03`, and Ctrl-D is `\x04`.
    pub fn type_keys(&self, keys: &str) {
        self.terminal.as_ref().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    /// Returns the terminal's modes, such as `ECHO`. It also works after the command has exited.
    pub fn terminal_modes(&self) -> LocalModes {
        termios::tcgetattr(self.terminal.as_ref().unwrap()).unwrap().local_modes
    }

    /// Waits until the command has exited, and every process has closed its output.
    #[track_caller]
    pub fn wait(&mut self) -> Outcome {
        let has_ended = eventually(|| {
            self.child.try_wait().unwrap().is_some()
                && self.stdout.reader.is_finished()
                && self.stderr.reader.is_finished()
        });
        assert!(has_ended, "the command or a descendant is still running: {:?}", self.output());
        Outcome { status: self.child.wait().unwrap(), stdout: self.stdout.text(), stderr: self.stderr.text() }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Collects a stream in the background.
struct Capture {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: JoinHandle<()>,
}

impl Capture {
    fn of(mut stream: impl Read + Send + 'static) -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&bytes);
        let reader = thread::spawn(move || {
            let mut buffer = [0; 8192];
            // A terminal ends with EIO.
            while let Ok(count @ 1..) = stream.read(&mut buffer) {
                shared.lock().unwrap().extend_from_slice(&buffer[..count]);
            }
        });
        Self { bytes, reader }
    }

    fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes.lock().unwrap()).into_owned()
    }
}

/// A finished command. On a terminal, all output is in `stdout`, and lines end in CRLF.
#[derive(Debug)]
pub struct Outcome {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Outcome {
    /// Asserts success, and returns standard output.
    #[track_caller]
    pub fn success(self) -> String {
        assert!(self.status.success(), "{self:?}");
        self.stdout
    }

    /// Asserts success without a warning, and returns standard output.
    #[track_caller]
    pub fn quiet(self) -> String {
        assert_eq!(self.stderr, "");
        self.success()
    }

    /// Asserts success with a warning that contains `message`, and returns standard output.
    #[track_caller]
    pub fn warning(self, message: &str) -> String {
        assert!(self.stderr.contains(message), "no {message:?}: {self:?}");
        self.success()
    }

    /// Asserts success, and parses standard output.
    #[track_caller]
    pub fn json(self) -> Value {
        serde_json::from_str(&self.success()).unwrap()
    }

    /// Asserts the exit code and a part of the message, and returns standard error.
    #[track_caller]
    pub fn failure(self, code: i32, message: &str) -> String {
        assert!(self.status.code() == Some(code) && self.stderr.contains(message), "not {code}, {message:?}: {self:?}");
        self.stderr
    }
}
