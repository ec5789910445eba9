//! The application's process: a host that can be suspended or frozen, and that records which leases reach the client.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::{Host, Notice, Now};

use super::scenario::Scenario;
use crate::cluster::effect::CREDENTIALS;
use crate::history::SendId;
use crate::network::SimulatedHost;
use crate::tally::Event;
use crate::world::World;

const LATENCY_STEP: Duration = Duration::from_millis(10);

/// A request for a credential.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fetch {
    pub(super) send: SendId,
    pub(super) role: usize,
    pub(super) at: Duration,
}

#[derive(Clone)]
pub(super) struct Process(Rc<State>);

struct State {
    world: Rc<World>,
    host: SimulatedHost,
    lost_credentials: f64,
    pauses_clock: bool,
    /// The furthest that the wall clock has been ahead of the simulation's time.
    wall_lead: Cell<Duration>,
    /// The delay of each response, in addition to the network's.
    latency: Cell<Duration>,
    resumes_at: Cell<Duration>,
    /// The total length of all suspensions, including the current one.
    suspended_for: Cell<Duration>,
    /// Each request for a credential, with the user in its response if that reached the client.
    fetches: RefCell<Vec<(Fetch, Option<String>)>>,
    /// The URIs for which the client has warned that a lease wasn't revoked.
    warnings: RefCell<Vec<String>>,
}

impl Process {
    pub(super) fn new(world: Rc<World>, host: SimulatedHost, scenario: &Scenario) -> Self {
        Self(Rc::new(State {
            world,
            host,
            lost_credentials: scenario.lost_credentials,
            pauses_clock: scenario.pauses_clock,
            wall_lead: Cell::default(),
            latency: Cell::default(),
            resumes_at: Cell::default(),
            suspended_for: Cell::default(),
            fetches: RefCell::default(),
            warnings: RefCell::default(),
        }))
    }

    pub(super) fn set_latency(&self, latency: Duration) {
        self.0.latency.set(latency);
    }

    /// Stops all tasks for `length`, like `SIGSTOP`. Clocks and timers keep running.
    pub(super) async fn freeze(&self, length: Duration) {
        let State { world, resumes_at, .. } = &*self.0;
        world.trace(|| format!("FAULT the application is frozen for {} ms", length.as_millis()));
        resumes_at.set(world.now() + length);
        world.clock.sleep(length).await;
    }

    /// Stops all tasks and their timers for `length`, as on a laptop that sleeps. The wall clock keeps running.
    pub(super) async fn suspend(&self, length: Duration) {
        let State { world, resumes_at, suspended_for, pauses_clock, .. } = &*self.0;
        world.note(if *pauses_clock { Event::Paused } else { Event::Suspended });
        world.trace(|| format!("FAULT the application is suspended for {} ms", length.as_millis()));
        resumes_at.set(world.now() + length);
        suspended_for.set(suspended_for.get() + length);
        world.clock.sleep(length).await;
    }

    /// Returns the users of `role` that the client has received in response to requests sent from `since` on.
    pub(super) fn known_users(&self, role: usize, since: Duration) -> Vec<String> {
        let fetches = self.0.fetches.borrow();
        let of_role = fetches.iter().filter(|(fetch, _)| fetch.role == role && fetch.at >= since);
        of_role.filter_map(|(_, user)| user.clone()).collect()
    }

    /// Returns when the client sent the request that created the user `name`.
    pub(super) fn requested_at(&self, name: &str) -> Option<Duration> {
        self.0.fetches.borrow().iter().find(|(_, user)| user.as_deref() == Some(name)).map(|(fetch, _)| fetch.at)
    }

    /// Returns the requests for a credential that the client received no user for.
    pub(super) fn without_user(&self) -> Vec<Fetch> {
        self.0.fetches.borrow().iter().filter(|(_, user)| user.is_none()).map(|(fetch, _)| *fetch).collect()
    }

    /// Returns `true` if the client has warned about a lease of `uri` since the last call.
    pub(super) fn take_warning(&self, uri: &str) -> bool {
        self.0.warnings.borrow_mut().extract_if(.., |warned| warned == uri).count() > 0
    }

    /// Sends a request, and holds back its outcome while the process is suspended.
    async fn exchange(&self, request: Request) -> Result<Response, Failure> {
        let outcome = self.0.host.send(request).await;
        // The latency counts only while the process runs, as with a TLS handshake. So the timers that expired during a
        // freeze fire before the response arrives.
        for _ in 0..self.0.latency.get().as_millis() / LATENCY_STEP.as_millis() {
            self.sleep(LATENCY_STEP).await;
        }
        self.wait_until_resumed().await;
        outcome
    }

    async fn wait_until_resumed(&self) {
        let State { world, resumes_at, .. } = &*self.0;
        while world.now() < resumes_at.get() {
            world.clock.sleep(resumes_at.get() - world.now()).await;
        }
    }
}

impl Host for Process {
    fn now(&self) -> Now {
        let State { host, pauses_clock, wall_lead, resumes_at, suspended_for, .. } = &*self.0;
        let mut now = host.now();
        if *pauses_clock {
            // Keep only the wall clock's forward steps. If it were also set back, neither clock would show the pause.
            wall_lead.set(wall_lead.get().max(now.wall - now.monotonic));
            now.wall = now.monotonic + wall_lead.get();
            now.monotonic = now.monotonic.max(resumes_at.get()) - suspended_for.get();
        }
        now
    }

    fn random(&self, buffer: &mut [u8]) {
        self.0.host.random(buffer);
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let State { world, lost_credentials, fetches, .. } = &*self.0;
        let Some(role) = request.target().strip_prefix(CREDENTIALS).and_then(|role| role.parse().ok()) else {
            return self.exchange(request).await;
        };
        let index = fetches.borrow().len();
        let send = SendId(world.history.borrow().sent.len());
        fetches.borrow_mut().push((Fetch { send, role, at: world.now() }, None));
        let response = self.exchange(request).await?;
        if !world.healed.get() && world.draw(|random| random.chance(*lost_credentials)) {
            world.trace(|| format!("FAULT the response to send {} is lost", send.0));
            return Err(Failure::new(FailureKind::AfterSend, "simulated network failure"));
        }
        let body: serde_json::Value = serde_json::from_slice(response.body()).unwrap_or_default();
        if let Some((_, user)) = fetches.borrow_mut().get_mut(index) {
            *user = body.pointer("/data/username").and_then(|user| user.as_str()).map(str::to_owned);
        }
        Ok(response)
    }

    async fn sleep(&self, mut duration: Duration) {
        let State { world, suspended_for, .. } = &*self.0;
        while !duration.is_zero() {
            let before = suspended_for.get();
            world.clock.sleep(duration).await;
            duration = suspended_for.get() - before;
        }
        self.wait_until_resumed().await;
    }

    fn notice(&self, notice: &Notice<'_>) {
        self.0.world.trace(|| format!("notice: {notice}"));
        if let Notice::LeaseNotRevoked { uri, .. } = notice {
            self.0.warnings.borrow_mut().push((*uri).to_owned());
        }
    }

    fn wakes_across_tasks(&self) -> bool {
        self.0.host.wakes_across_tasks()
    }

    fn closes_connections(&self) -> bool {
        self.0.host.closes_connections()
    }
}
