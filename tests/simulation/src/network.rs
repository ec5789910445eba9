//! The simulated network: the host that core runs on, and the faults that affect requests and responses
//! in transit.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use baokit_core::http::{Failure, FailureKind, Method, Request, Response};
use baokit_core::{Host, Now};
use baokit_devserver::model;
use zeroize::Zeroizing;

use crate::balancer::{self, BALANCER};
use crate::cluster::effect::Record;
use crate::cluster::node::{ProcessState, address};
use crate::cluster::responses;
use crate::cluster::serve::{Inbound, Reply, serve};
use crate::exhaustive::schedule;
use crate::history::{ClientId, Ending, Invariant, OpId, SendId, Sent};
use crate::random::Random;
use crate::tally::{Event, Fault};
use crate::world::World;

/// The tolerance for deadline checks. Computation takes no virtual time, but polling intervals are rounded.
pub(crate) const SLACK: Duration = Duration::from_millis(50);

/// A [`Host`] with virtual clocks, seeded randomness and the simulated network.
#[derive(Clone)]
pub(crate) struct SimulatedHost {
    world: Rc<World>,
    client: ClientId,
    random: Rc<RefCell<Random>>,
    wakes: bool,
}

impl SimulatedHost {
    pub(crate) fn new(world: Rc<World>, client: ClientId, random: Random, wakes: bool) -> Self {
        Self { world, client, random: Rc::new(RefCell::new(random)), wakes }
    }
}

impl Host for SimulatedHost {
    fn now(&self) -> Now {
        let monotonic = self.world.now();
        let off = self.world.state_of(self.client, |state| state.clock).unwrap_or_default();
        let base = Duration::from_secs(1_800_000_000_u64.saturating_add_signed(off));
        Now { monotonic, wall: base.saturating_add(monotonic) }
    }

    fn random(&self, buffer: &mut [u8]) {
        for byte in buffer {
            *byte = self.random.borrow_mut().next().to_le_bytes()[0];
        }
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        send(&self.world, self.client, request).await
    }

    async fn sleep(&self, duration: Duration) {
        let world = &self.world;
        if let Some(op) = world.current.get() {
            let end = world.history.borrow().get(op).map(|op| op.start.saturating_add(op.limit).saturating_add(SLACK));
            if end.is_some_and(|end| world.now().saturating_add(duration) > end) {
                let text = format!("op {} waits for {} ms, beyond its deadline", op.0, duration.as_millis());
                world.violate(Invariant::WaitPastDeadline, text);
            }
        }
        world.clock.sleep(duration).await;
    }

    fn wakes_across_tasks(&self) -> bool {
        self.wakes
    }

    fn closes_connections(&self) -> bool {
        true
    }
}

/// The start of the response body for an unknown, expired or revoked token.
const INVALID_TOKEN: &[u8] = br#"{"errors":["permission denied"]}"#;

/// How the network delivers a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Arrives,
    LostRequest,
    LostResponse,
    Late,
    Twice,
    /// Delivered twice with only the second response returned, as when a proxy retries.
    TwiceWithSecondResponse,
    Truncated,
}

impl Delivery {
    fn draw(world: &World) -> Self {
        if let Some((op, left, delivery)) = world.planned.get().filter(|plan| Some(plan.0) == world.current.get()) {
            world.planned.set(left.checked_sub(1).map(|left| (op, left, delivery)));
            if left == 0 {
                return delivery;
            }
        }
        if world.healed.get() {
            return Self::Arrives;
        }
        let all = [
            (Fault::LostRequest, Self::LostRequest),
            (Fault::LostResponse, Self::LostResponse),
            (Fault::LateExecution, Self::Late),
            (Fault::Duplicate, Self::Twice),
            (Fault::DuplicateResponse, Self::TwiceWithSecondResponse),
            (Fault::TruncatedBody, Self::Truncated),
        ];
        for (fault, delivery) in all {
            let share = world.profile.share(fault);
            if share > 0.0 && world.draw(|random| random.chance(share)) {
                world.fault(fault);
                return delivery;
            }
        }
        Self::Arrives
    }
}

/// A guard that counts a login as in flight until it is dropped.
pub(crate) struct LoggingIn<'a>(&'a World, ClientId, Option<OpId>);

impl<'a> LoggingIn<'a> {
    pub(crate) fn begin(world: &'a World, client: ClientId) -> Self {
        world.note(Event::LoggedIn);
        let call = world.current.get();
        let is_allowed = world.state_of(client, |state| {
            // A call's overdue attempt stays open beside its retry.
            let is_allowed = state.logging_in.is_empty() || state.logging_in == [call];
            state.logging_in.push(call);
            is_allowed
        });
        let now = world.now();
        let good = world.state_of(client, |state| state.token.as_ref().is_some_and(|(_, until)| now < *until));
        if good == Some(true) {
            world.violate(Invariant::NeedlessLogin, format!("client {} logs in although its token is valid", client.0));
        }
        if is_allowed == Some(false) {
            world.violate(Invariant::ConcurrentLogins, format!("client {} starts a second concurrent login", client.0));
        }
        Self(world, client, call)
    }
}

impl Drop for LoggingIn<'_> {
    fn drop(&mut self) {
        self.0.state_of(self.1, |state| {
            let position = state.logging_in.iter().position(|call| *call == self.2);
            position.map(|position| state.logging_in.remove(position))
        });
    }
}

/// A guard that records the end of a request, even if the client stops waiting for it.
struct InFlight<'a> {
    world: &'a World,
    client: ClientId,
    send: SendId,
    /// Whether the connection stays open. Abandoning a request closes it.
    keeps_connection: bool,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.world.record(Some(self.send), |sent| sent.ended = Some(self.world.now()));
        if !self.keeps_connection {
            self.world.state_of(self.client, |state| state.connection = None);
        }
    }
}

async fn send(world: &Rc<World>, client: ClientId, request: Request) -> Result<Response, Failure> {
    let interruption = schedule::before_request(world, client);
    let (named, sent) = (request.node().as_str(), world.now());
    let is_balanced = named == BALANCER;
    let refusal = world.balancer.borrow().refusal(sent).filter(|_| is_balanced);
    let node_id = match refusal {
        Some(_) => None,
        None if is_balanced => balancer::choose(world, client),
        None => (0..world.profile.nodes).find(|node_id| address(*node_id) == named),
    };
    let target = request.target().to_owned();
    let copy = translate(&request);
    let token = copy.headers.iter().find(|(name, _)| name == "x-vault-token").map(|(_, token)| token.clone());
    let body = request.body().and_then(|body| serde_json::from_slice::<serde_json::Value>(body.as_ref()).ok());
    let cas = body.as_ref().and_then(|body| body.pointer("/options/cas")?.as_u64());
    let op = world.current.get();
    let mut inbound = Inbound::new(copy, None);
    let send = world.history.borrow_mut().send(Sent {
        op,
        cas,
        of_token: target.starts_with("/v1/auth/"),
        node: node_id.filter(|_| !is_balanced),
        record: body.as_ref().and_then(Record::in_body),
        is_forwarded: inbound.must_be_forwarded(),
        is_wrapped: inbound.wrapped,
        request_line: format!("{} {target}", request.method().as_str()),
        at: sent,
        length: world.log_length(),
        ..Sent::default()
    });
    inbound.send = Some(send);
    let mut in_flight = InFlight { world, client, send, keeps_connection: false };
    let logging_in = target.ends_with("/login").then(|| LoggingIn::begin(world, client));
    world.note(Event::Sent);
    world.trace(|| {
        let to = node_id.map_or_else(|| "no node".to_owned(), |node_id| format!("node {}", node_id + 1));
        let cas = cas.map_or_else(String::new, |cas| format!(" cas={cas}"));
        let op = op.map_or_else(|| "?".to_owned(), |op| op.0.to_string());
        let way = if inbound.wrapped {
            " (wrapped)"
        } else if inbound.must_be_forwarded() {
            " (forwarded)"
        } else {
            ""
        };
        format!("  send {} of op {op} to {to}: {} {target}{cas}{way}", send.0, request.method().as_str())
    });
    let connect_timeout = request.connect_timeout();
    let outcome = match node_id {
        Some(node_id) if is_balanced => {
            let relayed = balancer::relay(world, travel(world, node_id, Rc::new(inbound), connect_timeout)).await;
            match relayed {
                Some(Err(_)) if world.balancer.borrow().keeps_dead_nodes => Ok(responses::bad_gateway()),
                Some(outcome) => outcome,
                None => failed(FailureKind::AfterSend),
            }
        }
        Some(node_id) => travel(world, node_id, Rc::new(inbound), connect_timeout).await,
        None => {
            world.pause(0, 1).await;
            refusal.map_or_else(|| Ok(responses::unavailable(None)), failed)
        }
    };
    if interruption == Some(schedule::Event::Kill) {
        schedule::kill_leader(world);
    }
    let outcome = if interruption.is_some() { failed(FailureKind::AfterSend) } else { outcome };
    let only_reads = op.is_some_and(|op| world.history.borrow().get(op).is_some_and(|op| op.kind.only_reads()));
    if only_reads && node_id.is_some() && target.starts_with("/v1/secret/") {
        world.clock.sleep(world.state_of(client, |state| state.latency).unwrap_or_default()).await;
    }
    // A truncated body is already recorded.
    world.record(Some(send), |sent| {
        if sent.ending == Ending::Silent {
            sent.ending = ending(&target, &outcome);
        }
    });
    in_flight.keeps_connection = outcome.is_ok() && !request.closes_connection();
    match &outcome {
        Ok(response) if response.status == 403 && response.body.starts_with(INVALID_TOKEN) => {
            world.note(Event::TokenDead);
            let token = token.as_deref().unwrap_or_default();
            world.state_of(client, |state| state.token.take_if(|(held, _)| held == token));
        }
        Ok(response) if response.status == 403 => {
            world.record(Some(send), |sent| sent.refused = true);
        }
        Ok(response) if logging_in.is_some() => {
            if let Some(lease) = lease(sent, response) {
                world.state_of(client, |state| state.token = Some(lease));
            }
        }
        _ => {}
    }
    world.trace(|| match &outcome {
        Ok(response) => format!("  send {} returned {}", send.0, summarize(response)),
        Err(failure) => format!("  send {} failed: {:?}", send.0, failure.kind()),
    });
    outcome.map(convert)
}

fn failed<T>(kind: FailureKind) -> Result<T, Failure> {
    Err(Failure::new(kind, "simulated network failure"))
}

/// Classifies the outcome of a request for `target`.
fn ending(target: &str, outcome: &Result<model::Response, Failure>) -> Ending {
    let response = match outcome {
        Ok(response) => response,
        Err(failure) if matches!(failure.kind(), FailureKind::Connect | FailureKind::Tls) => {
            return Ending::Unreachable;
        }
        Err(_) => return Ending::Failed,
    };
    let contains = |text: &str| std::str::from_utf8(&response.body).is_ok_and(|body| body.contains(text));
    match response.status {
        _ if target.starts_with("/v1/sys/health") && contains(r#""sealed":false"#) => {
            if contains(r#""standby":false"#) { Ending::Leads } else { Ending::Follows }
        }
        _ if target.starts_with("/v1/sys/health") => Ending::Failed,
        200 if target == "/v1/sys/wrapping/wrap" => Ending::Leads,
        // Another node may overrule it, because a deposed leader doesn't know new tokens.
        403 if response.body.starts_with(INVALID_TOKEN) => Ending::Failed,
        200 | 204 | 400 | 403 | 404 => Ending::Served,
        429 => Ending::Throttled,
        503 if response.headers.iter().any(|(name, _)| name == "Retry-After") => Ending::Throttled,
        307 => Ending::NoLeader,
        500 if !contains("internal error") => Ending::NoLeader,
        _ => Ending::Failed,
    }
}

/// Returns the token from a login response and the time until which the client must not log in again. This is well
/// before expiry, because the lease may have started when the login was sent, and a client may replace the token during
/// the last third of the lease. Jitter makes that up to a tenth of the lease earlier.
fn lease(sent: Duration, response: &model::Response) -> Option<(String, Duration)> {
    let body: serde_json::Value = serde_json::from_slice(&response.body).ok()?;
    let (auth, lease) = (body.get("auth")?, body.pointer("/auth/lease_duration")?.as_u64()?);
    let good = Duration::from_secs(lease).mul_f64(1.0 - 1.0 / 3.0 - 0.1).saturating_sub(Duration::from_secs(1));
    Some((auth.get("client_token")?.as_str()?.to_owned(), sent.saturating_add(good)))
}

async fn travel(
    world: &Rc<World>,
    node_id: usize,
    inbound: Rc<Inbound>,
    connect_timeout: Duration,
) -> Result<model::Response, Failure> {
    let node = world.cluster.borrow().node(node_id).map(|node| (node.process, node.unreachable));
    match node {
        None | Some((ProcessState::Down, _)) => {
            world.pause(0, 1).await;
            return failed(FailureKind::Connect);
        }
        // Either connecting fails, or an open connection swallows the request and may deliver it later.
        Some((_, true)) if world.draw(|random| random.chance(0.5)) => {
            world.clock.sleep(connect_timeout).await;
            return failed(FailureKind::Connect);
        }
        Some((_, true)) => {
            if world.draw(|random| random.chance(0.3)) {
                let delay = world.draw(|random| random.millis(3000, 15_000));
                let late = deliver(world.clone(), node_id, inbound, delay, Delivery::LostResponse, Mailbox::new());
                world.executor.spawn(async move {
                    late.await;
                });
            }
            return std::future::pending().await;
        }
        Some((_, false)) => {}
    }
    let delivery = Delivery::draw(world);
    if delivery == Delivery::LostRequest {
        world.pause(0, 3).await;
        return match world.draw(|random| random.chance(0.5)) {
            true => failed(FailureKind::AfterSend),
            false => std::future::pending().await,
        };
    }
    let way = world.draw(|random| random.millis(0, 2));
    let delay = if delivery == Delivery::Late { world.draw(|random| random.millis(500, 20_000)) } else { way };
    let mailbox = Mailbox::new();
    let most = world.draw(|random| random.pick(&[5, 5000]).copied().unwrap_or(5));
    let more = world.draw(|random| random.millis(0, most));
    let (first, second) = match delivery {
        Delivery::TwiceWithSecondResponse => (Mailbox::new(), mailbox.clone()),
        _ => (mailbox.clone(), Mailbox::new()),
    };
    let later = world.clone();
    world.executor.spawn(async move {
        let served = deliver(later.clone(), node_id, inbound.clone(), delay, delivery, first).await;
        // Don't duplicate a request that was rejected or was a no-op.
        let changed = later.cluster.borrow().log.iter().any(|entry| entry.by.is_some() && entry.by == inbound.send);
        let executed = served && (inbound.reads || changed);
        if executed && matches!(delivery, Delivery::Twice | Delivery::TwiceWithSecondResponse) {
            deliver(later, node_id, inbound, more, delivery, second).await;
        }
    });
    if delivery == Delivery::Late && world.draw(|random| random.chance(0.5)) {
        // The connection breaks, but the request is still delivered.
        world.pause(1, 1500).await;
        return failed(FailureKind::AfterSend);
    }
    mailbox.take().await
}

/// Delivers a request to a node and the reply to `mailbox`. Returns `true` if the node may have executed it.
async fn deliver(
    world: Rc<World>,
    node_id: usize,
    inbound: Rc<Inbound>,
    delay: Duration,
    delivery: Delivery,
    mailbox: Mailbox<Result<model::Response, Failure>>,
) -> bool {
    world.clock.sleep(delay).await;
    let send = inbound.send;
    let reply = serve(world.clone(), node_id, inbound, 0).await;
    let executed = match &reply {
        Reply::Response(response) => matches!(response.status, 200 | 204 | 400 | 404),
        Reply::Closed => true,
    };
    world.pause(0, 1).await;
    if world.cluster.borrow().node(node_id).is_some_and(|node| node.unreachable) {
        return executed;
    }
    let outcome = match (reply, delivery) {
        (Reply::Closed, _) => failed(FailureKind::AfterSend),
        (Reply::Response(_), Delivery::LostResponse) => match world.draw(|random| random.below(3)) {
            0 => return executed,
            1 => failed(FailureKind::Body),
            _ => failed(FailureKind::AfterSend),
        },
        (Reply::Response(mut response), Delivery::Truncated) if response.status == 200 => {
            if world.draw(|random| random.chance(0.5)) {
                failed(FailureKind::Body)
            } else {
                // Simulate a proxy that truncates the body and sets a matching `Content-Length`.
                let length = world.draw(|random| random.index(response.body.len().saturating_sub(2)));
                response.body.truncate(length);
                world.trace(|| format!("FAULT a response is truncated to {length} bytes"));
                world.record(send, |sent| {
                    // A client that has stopped waiting saw only silence.
                    if sent.ended.is_none() {
                        sent.ending = Ending::Failed;
                    }
                });
                Ok(response)
            }
        }
        (Reply::Response(response), _) => Ok(response),
    };
    mailbox.put(outcome);
    executed
}

fn translate(request: &Request) -> model::Request {
    let mut copy = model::Request::new(request.method().as_str(), request.target());
    for header in request.headers() {
        // The model doesn't use `X-Vault-Request`.
        if header.name() != "x-vault-request" {
            copy = copy.header(header.name(), header.expose());
        }
    }
    match request.body() {
        Some(body) if request.method() != Method::Get => copy.body(body.as_ref().to_vec()),
        _ => copy,
    }
}

fn convert(response: model::Response) -> Response {
    let start = Response::new(response.status, Zeroizing::new(response.body));
    response.headers.iter().fold(start, |response, (name, value)| response.header(name, value.as_bytes()))
}

/// Summarises a response for the trace: its status, index, and data or errors.
fn summarize(response: &model::Response) -> String {
    let index = response.headers.iter().find(|(name, _)| name == "X-Vault-Index").and_then(|(_, text)| {
        use base64ct::{Base64, Encoding};
        let value: serde_json::Value = serde_json::from_slice(&Base64::decode_vec(text).ok()?).ok()?;
        Some(format!(" (index {})", value.get("value")?.as_str()?))
    });
    let body = serde_json::from_slice::<serde_json::Value>(&response.body).unwrap_or_default();
    let data = body.get("data").filter(|data| !data.is_null()).or(body.get("errors")).map(ToString::to_string);
    let data: String = data.unwrap_or_default().chars().take(160).collect();
    format!("{}{} {data}", response.status, index.unwrap_or_default())
}

/// A one-shot channel between two tasks.
pub(crate) struct Mailbox<T>(Rc<RefCell<(Option<T>, Option<Waker>)>>);

impl<T> Mailbox<T> {
    pub(crate) fn new() -> Self {
        Self(Rc::new(RefCell::new((None, None))))
    }

    /// Stores `value`, unless a value is already waiting.
    pub(crate) fn put(&self, value: T) {
        let waker = {
            let mut inner = self.0.borrow_mut();
            inner.0.get_or_insert(value);
            inner.1.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    pub(crate) async fn take(&self) -> T {
        poll_fn(|context| {
            let mut inner = self.0.borrow_mut();
            match inner.0.take() {
                Some(value) => Poll::Ready(value),
                None => {
                    inner.1 = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }
}

impl<T> Clone for Mailbox<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}
