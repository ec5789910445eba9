//! The simulated clients: their settings, the operations they run, and injected cancellations and
//! crashes.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use baokit_core::config::{CacheConfig, Consistency, Credential};
use baokit_core::uri::Provider;
use baokit_core::{Client, Settings};

use crate::balancer::BALANCER;
use crate::cluster::node::address;
use crate::cluster::{Era, FIXED, ROLE_ID, SECRET_ID};
use crate::history::{ClientId, Kind, OpId, Operation, Outcome, Transfer};
use crate::network::SimulatedHost;
use crate::operations::{self, Task};
use crate::profile::{ClientProfile, SPARES};
use crate::random::Random;
use crate::rotations::{self, Database, Recorded};
use crate::run::Plan;
use crate::tally::{Event, Fault};
use crate::watches::Watcher;
use crate::world::{ClientState, World};

/// A duration longer than any run, used as the time limit of a full-run watch.
const FOREVER: Duration = Duration::from_secs(1000);

/// Parses a failed move's error message for the version it created. Returns `None` if it reports no copy.
pub(crate) fn copied(text: &str) -> Option<u64> {
    number_after(text, "it was copied to version ")
}

/// Parses the number that follows `words` in `text`.
pub(crate) fn number_after(text: &str, words: &str) -> Option<u64> {
    let digits = text.split_once(words)?.1;
    digits.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Returns a key's path within the mount.
pub(crate) fn name_of(key: usize) -> String {
    format!("key-{key}")
}

/// The remaining work for one client profile. After a crash, the replacement client continues it.
pub(crate) struct Script {
    pub(crate) profile: ClientProfile,
    pub(crate) left: Cell<usize>,
}

/// A client and the state of the application that uses it.
pub(crate) struct User {
    pub(crate) world: Rc<World>,
    pub(crate) id: ClientId,
    pub(crate) client: Client<SimulatedHost>,
    deadline: Duration,
    /// Whether the client has a cache.
    is_cached: bool,
    unchecked_destroy: bool,
    random: RefCell<Random>,
    /// The last seen version of each key.
    known: RefCell<Vec<u64>>,
}

impl User {
    /// Creates a client. Returns `None` if its settings are invalid, which the tests would catch.
    pub(crate) fn new(world: &Rc<World>, profile: &ClientProfile, plan: &Plan, mut random: Random) -> Option<Rc<Self>> {
        let id = ClientId(world.client_states.borrow().len());
        let urls = if profile.knows_nodes {
            (0..world.profile.nodes).map(address).collect()
        } else {
            vec![BALANCER.to_owned()]
        };
        let credential = match profile.logs_in {
            true => Credential::app_role(ROLE_ID, SECRET_ID).ok()?,
            false => Credential::token(FIXED),
        };
        let mut settings = Settings::builder(Provider::OpenBao)
            .urls(urls)
            .credential(credential)
            .timeout(profile.deadline)
            .max_concurrent(profile.max_concurrent)
            .consistency(profile.consistency)
            .allowed_mounts(["secret"]);
        let cache = world.profile.cache.filter(|_| id.0.is_multiple_of(2));
        if let Some((ttl, stale)) = cache {
            let cache = CacheConfig::new(Duration::from_secs(ttl)).stale_if_error(Duration::from_secs(stale));
            settings = settings.cache(cache);
        }
        let settings = settings.build().ok()?;
        world.client_states.borrow_mut().push(ClientState { latency: profile.latency, ..ClientState::default() });
        if profile.consistency == Consistency::Leader && (profile.knows_nodes || world.profile.era == Era::Indexed) {
            world.history.borrow_mut().leader_readers.insert(id, profile.deadline);
        }
        let host = SimulatedHost::new(world.clone(), id, random.fork(), profile.wakes_across_tasks);
        world.trace(|| {
            format!(
                "client {} begins: {}, {}, deadline {} ms",
                id.0,
                if profile.knows_nodes { "list of nodes" } else { "load balancer" },
                if profile.logs_in { "logs in" } else { "fixed token" },
                profile.deadline.as_millis()
            )
        });
        Some(Rc::new(Self {
            world: world.clone(),
            id,
            client: plan.apply_to(Client::new(host, settings)),
            deadline: profile.deadline,
            is_cached: cache.is_some(),
            unchecked_destroy: plan.unchecked_destroy,
            random: RefCell::new(random),
            known: RefCell::new(vec![0; world.profile.keys_and_spares()]),
        }))
    }

    fn draw<T>(&self, draw: impl FnOnce(&mut Random) -> T) -> T {
        draw(&mut self.random.borrow_mut())
    }

    /// Picks an operation and its target, which is `key` except for some copies and moves.
    fn choose(&self, key: usize) -> (Kind, usize) {
        let is_transfer = key < self.world.profile.keys && self.draw(|random| random.chance(0.09));
        if is_transfer { self.transfer(key) } else { (self.choose_for(key), key) }
    }

    /// Picks a copy or move between `key` and another key, in either direction.
    fn transfer(&self, key: usize) -> (Kind, usize) {
        let profile = &self.world.profile;
        let random = &mut self.random.borrow_mut();
        let others: Vec<_> = (0..profile.keys).filter(|other| *other != key).collect();
        let spare = profile.all_keys() + random.index(SPARES);
        let other = random.pick(&others).copied().filter(|_| random.chance(0.4)).unwrap_or(spare);
        let (from, to) = if random.chance(0.25) { (other, key) } else { (key, other) };
        let (overwrite, moves) = (random.chance(0.6), random.chance(0.5));
        let known = self.known.borrow().get(from).copied().unwrap_or_default();
        let some = random.between(1, known.max(1));
        let pin = (!moves && random.chance(0.2)).then_some(some);
        (Kind::Transfer(Transfer { from: name_of(from), pin, overwrite, moves }), to)
    }

    fn choose_for(&self, key: usize) -> Kind {
        let (rotates, is_external) = (self.world.profile.rotates, key == self.world.profile.keys);
        let share = if is_external || rotates { 0.6 } else { 0.08 };
        if self.draw(|random| random.chance(share)) {
            return Kind::Recorded(self.rotation(key, is_external));
        }
        if is_external {
            return if self.draw(|random| random.chance(0.7)) { Kind::Read } else { Kind::Versions };
        }
        let known = self.known.borrow().get(key).copied().unwrap_or_default();
        let some = self.draw(|random| random.between(1, known.max(1)));
        match self.draw(|random| random.below(112)) {
            0..=27 => Kind::Read,
            28..=33 => Kind::ReadPinned(some),
            34..=43 => Kind::Write,
            44..=51 => Kind::WriteFragment,
            104..=107 => Kind::RotateFragment,
            108..=111 => Kind::Patch,
            52..=66 => Kind::Put { cas: Some(known) },
            67..=74 => Kind::Put { cas: None },
            75..=82 => Kind::Rotate,
            83..=88 => Kind::Delete,
            89..=91 => Kind::DeleteVersions(vec![some]),
            92 => Kind::Destroy(some),
            93 => Kind::Destroy(known.max(1)),
            94..=97 => Kind::Versions,
            98..=101 => {
                let (every, duration) = self.draw(|random| (random.between(1, 4), random.millis(100, 4000)));
                Kind::Watch { every: Duration::from_secs(every), duration: Some(duration) }
            }
            _ => Kind::LookupSelf,
        }
    }

    /// Returns the arguments for either a new recorded rotation or the resumption of an earlier one.
    fn rotation(&self, key: usize, applied: bool) -> Recorded {
        let random = &mut self.random.borrow_mut();
        let history = self.world.history.borrow();
        // With `lingers`, favour new rotations of one kind, so that they take over abandoned ones whose lease expired.
        let (resumes, given, whole) = if self.world.profile.lingers { (0.3, 0.15, 0.15) } else { (0.7, 0.4, 0.5) };
        let resumed = random.chance(resumes).then(|| rotations::to_resume(&history, &name_of(key), random)).flatten();
        match resumed {
            Some(left) => left.resumed(&self.client),
            None => Recorded::begin(&self.client, random.chance(given), random.chance(whole), applied),
        }
    }

    /// Resumes an unfinished rotation after healing.
    pub(crate) async fn finish(&self, left: &Recorded, key: usize) {
        self.perform(Kind::Recorded(left.resumed(&self.client)), key, Some(0)).await;
    }

    /// Runs and records one operation. Operations after healing (`fresh`) are never interrupted.
    pub(crate) async fn perform(&self, kind: Kind, key: usize, fresh: Option<usize>) {
        // Interrupt at a poll that the operation is likely to reach. Rotations, transfers and watches take more polls.
        let (is_rotation, profile) = (matches!(kind, Kind::Recorded(_)), &self.world.profile);
        let last = match kind {
            Kind::Recorded(_) => 30,
            Kind::Transfer(_) | Kind::Watch { .. } => 20,
            _ => 7,
        };
        let at_poll = |fault| {
            let share = match fault {
                _ if fresh.is_some() => 0.0,
                Fault::Cancelled if is_rotation && profile.lingers => 0.3,
                fault => profile.share(fault) * 2.0,
            };
            self.draw(|random| if random.chance(share) { Some(random.between(2, last)) } else { None })
        };
        let (dropped_at, crashed_at) = (at_poll(Fault::Cancelled), at_poll(Fault::ClientCrash));
        self.perform_with_faults(kind, key, fresh, dropped_at, crashed_at).await;
    }

    /// Like `perform`, but drops the future at poll `dropped_at` or crashes the client at poll `crashed_at`.
    pub(crate) async fn perform_with_faults(
        &self,
        kind: Kind,
        key: usize,
        fresh: Option<usize>,
        dropped_at: Option<u64>,
        crashed_at: Option<u64>,
    ) {
        let world = &self.world;
        let (start, length) = (world.now(), world.log_length());
        let name = name_of(key);
        let mark = format!("op-{}", world.history.borrow().operations.len());
        let operation = Operation {
            client: self.id,
            kind: kind.clone(),
            key: name.clone(),
            mark: mark.clone(),
            start,
            end: None,
            start_length: length,
            end_length: length,
            limit: self.deadline.saturating_add(match &kind {
                Kind::Recorded(recorded) if recorded.applied => rotations::EXTERNAL_GRACE,
                Kind::Watch { every, duration } => every.saturating_mul(2).saturating_add(duration.unwrap_or(FOREVER)),
                _ => Duration::ZERO,
            }),
            fresh,
            outcome: Outcome::Running,
        };
        let op = world.history.borrow_mut().begin(operation);
        world.trace(|| format!("op {} of client {}: {kind:?} {name}", op.0, self.id.0));
        let is_read = matches!(kind, Kind::Read | Kind::ReadPinned(_));
        let partition = (self.is_cached && is_read).then(|| self.draw(|random| random.below(2)));
        if let Some(partition) = partition {
            world.history.borrow_mut().partitions.insert(op.0, partition);
        }
        let (external, watcher) = (Database::new(world, &name), Watcher::new(world, op));
        let task =
            Task { key: &name, mark: &mark, partition, external, watcher, unchecked_destroy: self.unchecked_destroy };
        let work = Box::pin(operations::execute(&self.client, &kind, &task));
        let outcome = TrackedOp { user: self, op, polls: 0, dropped_at, crashed_at, work }.await;
        match (&outcome, self.known.borrow_mut().get_mut(key)) {
            (Outcome::Read { version, .. }, Some(known)) if kind == Kind::Read => *known = *version,
            (
                Outcome::Written { version }
                | Outcome::Versions { current: version }
                | Outcome::Rotated { new: version, .. }
                | Outcome::Copied { new: version, .. },
                Some(known),
            ) => *known = *version,
            (Outcome::Failed("SECRET_NOT_FOUND", _), Some(known)) if !matches!(kind, Kind::Transfer(_)) => *known = 0,
            _ => {}
        }
        match (&kind, &outcome) {
            (Kind::Transfer(transfer), Outcome::Copied { .. }) if transfer.moves => world.note(Event::MoveCompleted),
            (Kind::Transfer(_), Outcome::Copied { .. }) => world.note(Event::CopyCompleted),
            (Kind::Transfer(_), Outcome::Failed(_, text)) if copied(text).is_some() => world.note(Event::PartialMove),
            _ => {}
        }
        if let (Kind::Recorded(recorded), Outcome::Rotated { .. }) = (&kind, &outcome) {
            world.note(Event::RotationCompleted);
            if recorded.resumes {
                world.note(Event::RotationResumed);
            }
            let history = world.history.borrow();
            let mut records =
                history.sent.iter().filter(|sent| sent.op == Some(op)).filter_map(|sent| sent.record.as_ref());
            if records.any(|record| record.id != recorded.id()) {
                world.note(Event::RotationTakenUp);
            }
        }
        world.end(op, outcome);
    }

    async fn work(self: Rc<Self>, script: Rc<Script>) {
        let world = &self.world;
        while let Some(left) = script.left.get().checked_sub(1) {
            script.left.set(left);
            let pause = self.draw(|random| random.millis(0, world.profile.pause));
            world.clock.sleep(pause).await;
            if world.profile.lingers && self.draw(|random| random.chance(0.3)) {
                let rest = self.draw(|random| random.millis(30_000, 62_000));
                world.clock.sleep(rest).await;
                if world.healed.get() {
                    break;
                }
            }
            let key = self.draw(|random| random.index(world.profile.all_keys()));
            let (kind, key) = self.choose(key);
            let reads_back = kind != Kind::Read && self.draw(|random| random.chance(0.3));
            self.perform(kind, key, None).await;
            // Applications often read a key right after changing it.
            if reads_back {
                self.perform(Kind::Read, key, None).await;
            }
        }
        world.state_of(self.id, |state| state.running -= 1);
    }

    /// Watches a key until the end of the run.
    async fn watch(self: Rc<Self>, every: Duration, key: usize) {
        self.perform(Kind::Watch { every, duration: None }, key, None).await;
    }

    /// Spawns the client's tasks, which share the rest of the script.
    pub(crate) fn start(self: Rc<Self>, script: &Rc<Script>) {
        // Some applications watch for changes, possibly with several watchers on one key.
        let count = self.draw(|random| random.pick(&[0, 0, 1, 2]).copied().unwrap_or_default());
        for _ in 0..count {
            let key = self.draw(|random| random.index(self.world.profile.keys_and_spares()));
            let every = self.draw(|random| random.pick(&[1, 3, 10]).copied().unwrap_or(3));
            let watch = self.clone().watch(Duration::from_secs(every), key);
            let task = self.world.executor.spawn(watch);
            self.world.state_of(self.id, |state| state.tasks.push(task));
        }
        for _ in 0..script.profile.tasks {
            let task = self.world.executor.spawn(self.clone().work(script.clone()));
            self.world.state_of(self.id, |state| {
                state.tasks.push(task);
                state.running += 1;
            });
        }
    }
}

/// A future that wraps an in-flight operation. It attributes requests to the operation, and injects a cancellation or
/// crash between two polls, which covers every point at which a future can be dropped.
struct TrackedOp<'a> {
    user: &'a User,
    op: OpId,
    polls: u64,
    dropped_at: Option<u64>,
    crashed_at: Option<u64>,
    work: Pin<Box<dyn Future<Output = Outcome> + 'a>>,
}

impl Future for TrackedOp<'_> {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Outcome> {
        let world = self.user.world.clone();
        let is_dead = |world: &World, id| world.state_of(id, |state| state.dead).unwrap_or_default();
        self.polls += 1;
        // A long-running watch can reach its chosen poll after healing, when faults must no longer be injected.
        let is_healed = world.healed.get();
        if self.crashed_at == Some(self.polls) && !is_healed {
            world.fault(Fault::ClientCrash);
            world.state_of(self.user.id, |state| state.dead = true);
        }
        if is_dead(&world, self.user.id) {
            // `replace_dead_clients` kills this task.
            return Poll::Pending;
        }
        if self.dropped_at == Some(self.polls) && !is_healed {
            world.fault(Fault::Cancelled);
            return Poll::Ready(Outcome::Cancelled);
        }
        world.current.set(Some(self.op));
        let result = self.work.as_mut().poll(context);
        world.current.set(None);
        result
    }
}
