//! A proxy in front of a real server, which counts a command's requests and round trips, and can interfere.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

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

/// Counts requests. Without a delay, it forwards one at a time.
pub struct Proxy {
    url: String,
    state: Arc<Mutex<State>>,
    link: Option<Arc<Link>>,
}

impl Proxy {
    pub fn start(real: &Real) -> Self {
        Self::start_on(real, None)
    }

    /// Starts a proxy that holds each response for at least `delay`, and counts [round trips](Self::trips). It runs no
    /// [`Hook`].
    pub fn with_delay(real: &Real, delay: Duration) -> Self {
        Self::start_on(real, Some(Arc::new(Link { delay, traffic: Mutex::default(), delivery: Condvar::new() })))
    }

    fn start_on(real: &Real, link: Option<Arc<Link>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let proxy = Self { url, state: Arc::clone(&state), link: link.clone() };
        let server = real.server.address();
        thread::spawn(move || {
            for socket in listener.incoming().take(10_000).flatten() {
                let state = Arc::clone(&state);
                let link = link.clone();
                thread::spawn(move || serve(&socket, server, &state, link.as_deref()));
            }
        });
        proxy
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn reset(&self, hook: Hook) {
        let mut state = self.state.lock().unwrap();
        *state = State { hook, count: 0, round: state.round + 1 };
    }

    pub fn count(&self) -> usize {
        self.state.lock().unwrap().count
    }

    /// Returns the number of sequential round trips so far. It needs [`Self::with_delay`].
    pub fn trips(&self) -> usize {
        self.link.as_ref().unwrap().traffic.lock().unwrap().delivered
    }

    /// Returns the longest time between the ends of two trips. It needs [`Self::with_delay`].
    pub fn slowest_trip(&self) -> Duration {
        self.link.as_ref().unwrap().traffic.lock().unwrap().slowest_trip
    }

    /// Sends the requests of `command` through the proxy.
    pub fn carry(&self, mut command: Command) -> Command {
        command.env("BAO_ADDR", &self.url);
        command
    }
}

/// A slow link. A request's trip is one more than the highest trip whose response was delivered before it arrived.
///
/// The responses of a trip are delivered together, so the count doesn't depend on how long the server takes for each.
struct Link {
    delay: Duration,
    traffic: Mutex<Traffic>,
    /// Signals the end of a trip.
    delivery: Condvar,
}

#[derive(Default)]
struct Traffic {
    /// The highest trip whose responses were delivered.
    delivered: usize,
    /// The number of requests that are still waiting for the server.
    unanswered: usize,
    last_arrival: Option<Instant>,
    /// When the last trip ended, or the first one began.
    trip_start: Option<Instant>,
    slowest_trip: Duration,
}

impl Link {
    /// Runs `exchange` for a request that has just arrived, and returns its result when the trip ends.
    fn carry<T>(&self, exchange: impl FnOnce() -> T) -> T {
        let trip = self.arrive();
        let result = exchange();
        self.deliver(trip);
        result
    }

    /// Records a request, and returns its trip.
    fn arrive(&self) -> usize {
        let mut traffic = self.traffic.lock().unwrap();
        traffic.unanswered += 1;
        traffic.last_arrival = Some(Instant::now());
        traffic.trip_start.get_or_insert_with(Instant::now);
        traffic.delivered + 1
    }

    /// Records a response, and waits until `trip` ends: its requests are answered, and none arrived during the delay.
    fn deliver(&self, trip: usize) {
        let mut traffic = self.traffic.lock().unwrap();
        traffic.unanswered -= 1;
        while traffic.delivered < trip {
            let remaining = self.delay.saturating_sub(traffic.last_arrival.unwrap().elapsed());
            if traffic.unanswered > 0 {
                // The thread with the last response ends the trip.
                traffic = self.delivery.wait(traffic).unwrap();
            } else if !remaining.is_zero() {
                traffic = self.delivery.wait_timeout(traffic, remaining).unwrap().0;
            } else {
                let duration = traffic.trip_start.replace(Instant::now()).unwrap().elapsed();
                traffic.slowest_trip = traffic.slowest_trip.max(duration);
                traffic.delivered = trip;
                self.delivery.notify_all();
            }
        }
    }
}

/// Serves one connection, until the command closes it.
fn serve(mut socket: &TcpStream, server: SocketAddr, state: &Mutex<State>, link: Option<&Link>) {
    let round = state.lock().unwrap().round;
    let mut reader = BufReader::new(socket);
    while let Some(request) = Request::read(&mut reader) {
        let result = match link {
            None => forward(&request, server, state, round),
            Some(_) if request.target == LIVENESS => request.send(server).map(Some),
            Some(link) => {
                state.lock().unwrap().count += 1;
                link.carry(|| request.send(server)).map(Some)
            }
        };
        let reply = match result {
            Ok(Some(reply)) => reply,
            Ok(None) => continue,
            Err(_) => return,
        };
        let mut head = format!("HTTP/1.1 {} Proxied\r\ncontent-length: {}\r\n", reply.status, reply.body.len());
        for (name, value) in reply.headers.iter().filter(|(name, _)| is_end_to_end(name)) {
            head += &format!("{name}: {value}\r\n");
        }
        if socket.write_all(&[head.as_bytes(), b"\r\n", &reply.body].concat()).is_err() {
            return;
        }
    }
}

/// Sends a request of `round` to the server. Returns `None` if the request or its response is withheld.
fn forward(
    request: &Request,
    server: SocketAddr,
    state: &Mutex<State>,
    round: usize,
) -> io::Result<Option<wire::Reply>> {
    let target = &request.target;
    let mut state = state.lock().unwrap();
    let is_stalled = |state: &State| matches!(state.hook, Hook::StallAt(limit) if state.count >= limit);
    if state.round != round || is_stalled(&state) {
        return Ok(None);
    }
    if target != LIVENESS {
        state.count += 1;
        let number = state.count;
        if let Hook::Before(callback) = &mut state.hook {
            callback(number, target);
        }
    }
    let reply = request.send(server)?;
    Ok((!is_stalled(&state)).then_some(reply))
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

    fn send(&self, server: SocketAddr) -> io::Result<wire::Reply> {
        wire::exchange(server, &self.method, &self.target, &self.headers, &self.body)
    }
}
