//! `move -r` on a real server, with a kill or a concurrent write at each of its requests, and its cost.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Instant;

use baokit_openbao::wire;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::{LIVENESS, Launch, Real, api, wait_until};

/// More requests than the move of a small folder takes.
const MAX_REQUESTS: usize = 100;

#[test]
fn move_that_is_killed_at_any_request_finishes_when_repeated() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    for limit in 1..MAX_REQUESTS {
        let root = format!("kill-{limit}");
        real.put(&format!("{root}/old/db"), json!({"password": "outdated"}));
        real.put(&format!("{root}/old/db"), json!({"password": "current"}));
        real.post(&format!("secret/metadata/{root}/old/db"), json!({"custom_metadata": {"owner": "payments"}}));
        real.put(&format!("{root}/old/sub/api"), json!({"token": "current"}));

        proxy.reset(Hook::StallAt(limit));
        let mut process = proxy.move_folder(&real, &root).start();
        wait_until("the move stalls or ends", || proxy.count() >= limit || process.output().contains("baokit: moved"));
        if proxy.count() < limit {
            process.wait().success();
            assert!(limit > 20);
            return println!("killed at each of {} requests", limit - 1);
        }
        process.signal(Signal::KILL);
        process.wait();
        for name in ["db", "sub/api"] {
            let values = ["old", "new"].map(|folder| real.get(&format!("{root}/{folder}/{name}")));
            assert!(values.iter().any(Value::is_object), "{name} is unreadable after request {limit}");
        }

        move_folder(&real, &root).finish().success();
        assert_eq!(real.get(&format!("{root}/new/db")), json!({"password": "current"}), "request {limit}");
        assert_eq!(real.get(&format!("{root}/new/sub/api")), json!({"token": "current"}), "request {limit}");
        let metadata = real.metadata(&format!("{root}/new/db"));
        assert_eq!(metadata["current_version"], 1, "request {limit}");
        assert_eq!(metadata["custom_metadata"], json!({"owner": "payments"}), "request {limit}");
        for name in ["db", "sub/api"] {
            assert_eq!(real.get(&format!("{root}/old/{name}")), Value::Null, "request {limit}");
        }
        move_folder(&real, &root).finish().warning("nothing to move");
    }
    panic!("the move never finished");
}

#[test]
fn concurrent_write_stays_live_or_is_moved() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    let written = json!({"password": "concurrent"});
    for (case, target) in ["old/db", "old/added", "new/db"].into_iter().enumerate() {
        let mut failures = 0;
        let mut unnoticed = 0;
        for number in 1..MAX_REQUESTS {
            let root = format!("race-{case}-{number}");
            let path = format!("{root}/{target}");
            real.put(&format!("{root}/old/db"), json!({"password": "original"}));
            proxy.reset(Hook::WriteBefore(number, path.clone(), written.clone()));
            let outcome = proxy.move_folder(&real, &root).finish();
            if proxy.count() < number {
                outcome.success();
                println!("a write to {target} before each of {} requests: {failures} moves failed", number - 1);
                break;
            }
            let is_live = real.get(&path) == written;
            if outcome.status.success() {
                assert!(is_live || real.get(&path.replace("/old/", "/new/")) == written, "{path}: {outcome:?}");
                unnoticed += usize::from(is_live && target.starts_with("old/"));
            } else {
                assert!(is_live, "{path}: {outcome:?}");
                outcome.failure(1, &path);
                failures += 1;
            }
        }
        // The move can miss a write only after its last listing, which one request follows.
        assert!(failures > 0 && unnoticed <= 1, "{target}: {failures} failures, {unnoticed} unnoticed");
    }
}

/// `BAOKIT_TEST_SECRETS` sets the size of the folder. Every secret has an owner, which is the costlier case.
#[test]
fn move_takes_at_most_15_requests_per_secret() {
    let count = std::env::var("BAOKIT_TEST_SECRETS").map_or(200, |count| count.parse().unwrap());
    let real = Real::new();
    let name = |index: usize| format!("{}/{index}", index / 10);
    for index in 0..count {
        real.put(&format!("cost/old/{}", name(index)), json!({"index": index}));
        real.post(&format!("secret/metadata/cost/old/{}", name(index)), json!({"custom_metadata": {"owner": "a"}}));
    }
    let proxy = Proxy::start(&real);
    let start = Instant::now();
    let mut process = proxy.move_folder(&real, "cost").start();
    // One wait for the whole move would time out for a large folder on a slow machine.
    for step in (0..count * 13).step_by(1000) {
        wait_until("the move continues", || proxy.count() > step || process.output().contains("baokit:"));
    }
    process.wait().warning(&format!("moved {count} secrets"));
    let requests = proxy.count();
    let each = requests as f64 / count as f64;
    println!("{count} secrets: {requests} requests, {each:.2} each, in {:.1?}", start.elapsed());
    assert!(requests <= 15 * count);
    for index in 0..count {
        assert_eq!(real.get(&format!("cost/new/{}", name(index))), json!({"index": index}));
    }
}

fn move_folder(real: &Real, root: &str) -> Command {
    real.command(&["move", "-r", "--yes", &format!("secret/{root}/old/"), &format!("secret/{root}/new/")])
}

/// What the proxy does at a request. The first has the number 1.
#[derive(Default)]
enum Hook {
    #[default]
    None,
    /// Forwards this request, but withholds its response. Later requests aren't forwarded.
    StallAt(usize),
    /// Writes a secret before it forwards this request.
    WriteBefore(usize, String, Value),
}

#[derive(Default)]
struct State {
    hook: Hook,
    count: usize,
    /// Counts the resets, so that a request that a killed command has left behind can be dropped.
    round: usize,
}

/// Forwards one request at a time, and counts them.
struct Proxy {
    url: String,
    state: Arc<Mutex<State>>,
}

impl Proxy {
    fn start(real: &Real) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self { url: format!("http://{}", listener.local_addr().unwrap()), state: Arc::default() };
        let server = real.server.address();
        let state = Arc::clone(&proxy.state);
        thread::spawn(move || {
            for socket in listener.incoming().take(10_000).flatten() {
                let state = Arc::clone(&state);
                thread::spawn(move || serve(&socket, server, &state));
            }
        });
        proxy
    }

    fn reset(&self, hook: Hook) {
        let mut state = self.state.lock().unwrap();
        *state = State { hook, count: 0, round: state.round + 1 };
    }

    fn count(&self) -> usize {
        self.state.lock().unwrap().count
    }

    fn move_folder(&self, real: &Real, root: &str) -> Command {
        let mut command = move_folder(real, root);
        command.env("BAO_ADDR", &self.url);
        command
    }
}

/// Serves one connection, until the command closes it.
fn serve(mut socket: &TcpStream, server: SocketAddr, state: &Mutex<State>) {
    let round = state.lock().unwrap().round;
    let mut reader = BufReader::new(socket);
    while let Some(Request { method, target, headers, body }) = Request::read(&mut reader) {
        let mut state = state.lock().unwrap();
        let is_stalled = |state: &State| matches!(state.hook, Hook::StallAt(limit) if state.count >= limit);
        if state.round != round || is_stalled(&state) {
            continue;
        }
        if target != LIVENESS {
            state.count += 1;
            if let Hook::WriteBefore(number, path, data) = &state.hook
                && *number == state.count
            {
                api(server, "POST", &format!("secret/data/{path}"), json!({"data": data}));
            }
        }
        let Ok(reply) = wire::exchange(server, &method, &target, &headers, &body) else { return };
        if is_stalled(&state) {
            continue;
        }
        drop(state);
        let mut head = format!("HTTP/1.1 {} Proxied\r\ncontent-length: {}\r\n", reply.status, reply.body.len());
        for (name, value) in reply.headers.iter().filter(|(name, _)| is_end_to_end(name)) {
            head += &format!("{name}: {value}\r\n");
        }
        if socket.write_all(&[head.as_bytes(), b"\r\n", &reply.body].concat()).is_err() {
            return;
        }
    }
}

fn is_end_to_end(header: &str) -> bool {
    !["connection", "content-length", "host", "transfer-encoding"].contains(&header)
}

struct Request {
    method: String,
    target: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Request {
    fn read(reader: &mut BufReader<&TcpStream>) -> Option<Self> {
        let head: Vec<_> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let (first, headers) = head.split_first()?;
        let (method, rest) = first.split_once(' ')?;
        let headers = headers.iter().filter_map(|line| line.split_once(": "));
        let mut headers: Vec<_> = headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
        let length = headers.iter().find(|(name, _)| name == "content-length");
        let mut body = vec![0; length.map_or(0, |(_, length)| length.parse().unwrap())];
        reader.read_exact(&mut body).ok()?;
        headers.retain(|(name, _)| is_end_to_end(name));
        Some(Self { method: method.to_owned(), target: rest.split_once(' ')?.0.to_owned(), headers, body })
    }
}
