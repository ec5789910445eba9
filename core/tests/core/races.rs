//! Races on state that a client's operations share: the login, token generations and concurrency permits. Cache races
//! are in races_cache.rs.
//!
//! Shuttle runs one task at a time and schedules them from a seed, so runs are deterministic. A task yields whenever
//! the core calls its host: before each state machine step, around each request, and when it starts waiting. The tests
//! therefore explore the order of whole steps. Shuttle doesn't instrument the core's `std::sync::Mutex` and
//! event_listener, so it can't find a wakeup lost within a step or a wrong memory ordering. For those, one test
//! starts a thousand OS threads, which can only hit them by chance.
//!
//! Time is frozen, so no lease or deadline can hide a deadlock from shuttle.

#![allow(clippy::unwrap_used, clippy::panic)]

pub mod orders;

use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Barrier, Mutex, mpsc};
use std::task::{Context, Poll, Wake};
use std::time::Duration;

use baokit_core::config::{Credential, Settings};
use baokit_core::http::{Request, Response};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code};
use event_listener::Event;
use orders::{RacingHost, SCHEDULES, TASKS, cancel_after_polls, code, explore, json, pause};
use shuttle::rand::Rng;

const URI: &str = "openbao+kv2://secret/app/api#token";

/// How long all OS threads may wait before they are considered hung.
const HANG_TIMEOUT: Duration = Duration::from_secs(15);

/// A server that issues a new token for each login and can revoke all of them.
#[derive(Default)]
struct Server {
    tally: Mutex<Tally>,
    /// While set, logins get no response.
    is_held: AtomicBool,
    released: Event,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Tally {
    /// The number of logins started. The next three fields also count logins.
    sent: usize,
    in_flight: usize,
    max_in_flight: usize,
    completed: usize,
    /// Tokens with a lower number are revoked.
    first_valid: usize,
}

impl Server {
    fn tally(&self) -> Tally {
        *self.tally.lock().unwrap()
    }

    fn revoke_all(&self) {
        let mut tally = self.tally.lock().unwrap();
        tally.first_valid = tally.completed + 1;
    }

    fn release(&self) {
        self.is_held.store(false, Ordering::SeqCst);
        self.released.notify(usize::MAX);
    }

    async fn until_released(&self) {
        loop {
            let released = self.released.listen();
            if !self.is_held.load(Ordering::SeqCst) {
                return;
            }
            released.await;
        }
    }
}

/// An in-flight login. Dropping it cancels the login.
struct Login<'a>(&'a Server);

impl<'a> Login<'a> {
    fn begin(server: &'a Server) -> Self {
        let mut tally = server.tally.lock().unwrap();
        tally.sent += 1;
        tally.in_flight += 1;
        tally.max_in_flight = tally.max_in_flight.max(tally.in_flight);
        Self(server)
    }

    fn complete(self) -> Response {
        let mut tally = self.0.tally.lock().unwrap();
        tally.completed += 1;
        let number = tally.completed;
        json(200, format!(r#"{{"auth":{{"client_token":"t{number}","lease_duration":3600,"renewable":true}}}}"#))
    }
}

impl Drop for Login<'_> {
    fn drop(&mut self) {
        self.0.tally.lock().unwrap().in_flight -= 1;
    }
}

async fn serve(server: Arc<Server>, request: Request, yield_fn: fn()) -> Response {
    if request.target() == "/v1/sys/internal/ui/mounts" {
        return json(200, r#"{"data":{}}"#.to_owned());
    }
    let is_login = request.target() == "/v1/auth/approle/login";
    let login = is_login.then(|| Login::begin(&server));
    yield_fn();
    pause().await;
    if let Some(login) = login {
        server.until_released().await;
        pause().await;
        return login.complete();
    }
    let token = request.headers().iter().find(|header| header.name() == "x-vault-token").unwrap();
    let tally = server.tally();
    let is_good = (tally.first_valid.max(1)..=tally.completed).any(|number| token.expose() == format!("t{number}"));
    // The response is now in transit.
    pause().await;
    yield_fn();
    match is_good {
        true => json(
            200,
            r#"{"data":{"data":{"token":"x"},"metadata":{"created_time":"","deletion_time":"","destroyed":false,"version":1}}}"#,
        ),
        false => json(403, r#"{"errors":["permission denied"]}"#),
    }
}

/// Optionally disables one of the client's rules.
type Configure = fn(Client<RacingHost>) -> Client<RacingHost>;

fn with_all_rules(client: Client<RacingHost>) -> Client<RacingHost> {
    client
}

fn client(yield_fn: fn(), permits: usize) -> (Arc<Server>, Client<RacingHost>) {
    let server = Arc::new(Server::default());
    let settings = Settings::builder(Provider::OpenBao)
        .urls(["http://127.0.0.1:1"])
        .credential(Credential::app_role("role", "secret-id").unwrap())
        .allowed_mounts(["secret"])
        .max_concurrent(permits)
        .build()
        .unwrap();
    let served = server.clone();
    let host = RacingHost::new(yield_fn, move |request| serve(served.clone(), request, yield_fn));
    (server, Client::new(host, settings))
}

/// Runs `count` concurrent reads, each in a shuttle task. Returns their error codes.
fn reads(client: &Arc<Client<RacingHost>>, count: usize) -> Vec<Option<Code>> {
    let tasks: Vec<_> = (0..count)
        .map(|_| {
            let client = client.clone();
            shuttle::thread::spawn(move || code(shuttle::future::block_on(client.read(URI))))
        })
        .collect();
    tasks.into_iter().map(|task| task.join().unwrap()).collect()
}

/// Runs `tasks` concurrent reads on a new client, and returns the highest login count of any schedule.
fn first_operations(tasks: usize, schedules: usize, configure: Configure) -> usize {
    let sent = explore(schedules, move || {
        let (server, client) = client(shuttle::thread::yield_now, tasks);
        assert!(reads(&Arc::new(configure(client)), tasks).iter().all(Option::is_none));
        server.tally().sent
    });
    assert_eq!(sent.len(), schedules);
    sent.into_iter().max().unwrap()
}

/// Runs `tasks` concurrent reads with a revoked token, and returns the most logins after the revocation in any
/// schedule.
fn dead_token(tasks: usize, schedules: usize, configure: Configure) -> usize {
    let sent = explore(schedules, move || {
        let (server, client) = client(shuttle::thread::yield_now, tasks);
        let client = Arc::new(configure(client));
        shuttle::future::block_on(client.read(URI)).unwrap();
        server.revoke_all();
        assert!(reads(&client, tasks).iter().all(Option::is_none));
        server.tally().sent - 1
    });
    sent.into_iter().max().unwrap()
}

#[test]
fn concurrent_first_operations_log_in_once_in_any_schedule() {
    assert_eq!(first_operations(TASKS, SCHEDULES, with_all_rules), 1);
}

#[test]
fn thousand_concurrent_first_operations_log_in_once() {
    assert_eq!(first_operations(1000, 2, with_all_rules), 1);
}

#[test]
fn revoked_token_is_replaced_once_under_concurrent_use() {
    assert_eq!(dead_token(TASKS, SCHEDULES, with_all_rules), 1);
}

#[test]
fn cancelled_login_is_taken_over_by_waiter() {
    let tallies = explore(SCHEDULES, || {
        let (server, client) = client(shuttle::thread::yield_now, TASKS);
        let client = Arc::new(client);
        // Half of the tasks are cancelled at a random point, unless they finish first.
        let tasks: Vec<_> = (0..TASKS)
            .map(|i| {
                let client = client.clone();
                let polls = if i % 2 == 0 { usize::MAX } else { shuttle::rand::thread_rng().gen_range(0..4) };
                shuttle::thread::spawn(move || shuttle::future::block_on(cancel_after_polls(client.read(URI), polls)))
            })
            .collect();
        for (i, task) in tasks.into_iter().enumerate() {
            match task.join().unwrap() {
                Some(result) => drop(result.unwrap()),
                None => assert_eq!(i % 2, 1),
            }
        }
        server.tally()
    });
    assert!(tallies.iter().all(|tally| (tally.max_in_flight, tally.completed) == (1, 1)), "{tallies:?}");
    let passed_on = tallies.iter().filter(|tally| tally.sent > 1).count();
    assert!(passed_on > SCHEDULES / 10, "the leader was dropped in {passed_on} of {SCHEDULES} runs");
}

#[test]
fn close_wakes_tasks_waiting_for_login_or_permit() {
    let waiting = explore(SCHEDULES, || {
        let permits = shuttle::rand::thread_rng().gen_range(1..=TASKS);
        let (server, client) = client(shuttle::thread::yield_now, permits);
        server.is_held.store(true, Ordering::SeqCst);
        let client = Arc::new(client);
        let (ended, ends) = shuttle::sync::mpsc::channel();
        let tasks: Vec<_> = (0..TASKS)
            .map(|_| {
                let (client, ended) = (client.clone(), ended.clone());
                shuttle::thread::spawn(move || {
                    ended.send(code(shuttle::future::block_on(client.read(URI)))).unwrap();
                })
            })
            .collect();
        for _ in 0..shuttle::rand::thread_rng().gen_range(0..40) {
            shuttle::thread::yield_now();
        }
        let is_waited_for = server.tally().in_flight == 1;
        client.close();
        // All tasks but the one that is logging in finish before the login completes.
        for _ in 1..TASKS {
            assert_eq!(ends.recv().unwrap(), Some(Code::ClientClosed));
        }
        server.release();
        assert_eq!(ends.recv().unwrap(), Some(Code::ClientClosed));
        tasks.into_iter().for_each(|task| task.join().unwrap());
        assert!(server.tally().sent <= 1, "nothing is sent after close");
        is_waited_for
    });
    let during = waiting.into_iter().filter(|is_waited_for| *is_waited_for).count();
    assert!(during > SCHEDULES / 10, "closed during the login in only {during} of {SCHEDULES} runs");
}

/// Runs a future on the current OS thread, calling `on_pending` before each wait. Panics if all such threads hang.
///
/// A busy machine can delay one thread for long, so the time limit restarts whenever any of them is polled.
fn block_on<T>(work: impl Future<Output = T>, on_pending: impl Fn()) -> T {
    static POLLS: AtomicUsize = AtomicUsize::new(0);
    struct Wakeups(mpsc::Sender<()>);
    impl Wake for Wakeups {
        fn wake(self: Arc<Self>) {
            // This fails if the future has already finished.
            let _ = self.0.send(());
        }
    }
    let (sender, wakeups) = mpsc::channel();
    let waker = Arc::new(Wakeups(sender)).into();
    let mut work = pin!(work);
    loop {
        let mut polls = POLLS.fetch_add(1, Ordering::SeqCst) + 1;
        if let Poll::Ready(result) = work.as_mut().poll(&mut Context::from_waker(&waker)) {
            return result;
        }
        on_pending();
        while wakeups.recv_timeout(HANG_TIMEOUT).is_err() {
            let before = std::mem::replace(&mut polls, POLLS.load(Ordering::SeqCst));
            assert!(polls > before, "a wake-up was lost");
        }
    }
}

#[test]
fn thousand_os_threads_log_in_once_per_token() {
    let (server, client) = client(std::thread::yield_now, 1000);
    for round in 1..=2 {
        server.is_held.store(true, Ordering::SeqCst);
        let (waited, start, (results, all)) = (AtomicUsize::new(0), Barrier::new(1000), mpsc::channel());
        std::thread::scope(|scope| {
            for _ in 0..1000 {
                let (client, server, waited, start, results) = (&client, &server, &waited, &start, results.clone());
                let work = move || {
                    start.wait();
                    // Complete the login when half of the threads are waiting for it and the rest are about to.
                    let release = || {
                        // Threads may start to wait before the login is sent.
                        let waiting = waited.fetch_add(1, Ordering::SeqCst) + 1;
                        if waiting >= 500 && server.tally().in_flight == 1 {
                            server.release();
                        }
                    };
                    results.send(code(block_on(client.read(URI), release))).unwrap();
                };
                std::thread::Builder::new().stack_size(1 << 18).spawn_scoped(scope, work).unwrap();
            }
        });
        assert_eq!(all.try_iter().collect::<Vec<_>>(), [None; 1000]);
        assert_eq!((server.tally().sent, server.tally().max_in_flight), (round, 1));
        server.revoke_all();
    }
}

#[cfg(feature = "broken-rules")]
mod broken {
    use super::*;
    use baokit_core::Rule;

    #[test]
    fn client_logs_in_repeatedly_without_login_rules() {
        assert!(first_operations(TASKS, 10, |client| client.without(Rule::LoginIsShared)) > 1);
        assert_eq!(first_operations(TASKS, 10, |client| client.without(Rule::OnlyRejectedTokenIsEvicted)), 1);
        assert!(dead_token(TASKS, SCHEDULES, |client| client.without(Rule::OnlyRejectedTokenIsEvicted)) > 1);
        assert!(dead_token(TASKS, 10, |client| client.without(Rule::LoginIsShared)) > 1);
    }
}
