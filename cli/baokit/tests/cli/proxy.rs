//! A proxy in front of a real server, which counts a command's requests and can interfere at one of them.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;

use baokit_openbao::wire;

use crate::support::{LIVENESS, Real};

/// What the proxy does at a request. The first has the number 1.
#[derive(Default)]
pub enum Hook {
    #[default]
    None,
    /// Forwards this request, but withholds its response. Later requests aren't forwarded.
    StallAt(usize),
    /// Runs before each request is forwarded, with its number and target. Other requests wait meanwhile.
    Before(Callback),
}

type Callback = Box<dyn FnMut(usize, &str) + Send>;

impl Hook {
    /// Runs `action` before the first request whose number and target match.
    pub fn once(
        matches: impl Fn(usize, &str) -> bool + Send + 'static,
        action: impl FnOnce() + Send + 'static,
    ) -> Self {
        let mut action = Some(action);
        Self::Before(Box::new(move |number, target| {
            if let Some(action) = action.take_if(|_| matches(number, target)) {
                action();
            }
        }))
    }
}

#[derive(Default)]
struct State {
    hook: Hook,
    count: usize,
    /// Counts the resets, so that a request that a killed command has left behind can be dropped.
    round: usize,
}

/// Forwards one request at a time, and counts them.
pub struct Proxy {
    url: String,
    state: Arc<Mutex<State>>,
}

impl Proxy {
    pub fn start(real: &Real) -> Self {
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

    pub fn reset(&self, hook: Hook) {
        let mut state = self.state.lock().unwrap();
        *state = State { hook, count: 0, round: state.round + 1 };
    }

    pub fn count(&self) -> usize {
        self.state.lock().unwrap().count
    }

    /// Sends the requests of `command` through the proxy.
    pub fn carry(&self, mut command: Command) -> Command {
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
            let number = state.count;
            if let Hook::Before(callback) = &mut state.hook {
                callback(number, &target);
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
