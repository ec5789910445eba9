//! The application: it opens, uses and closes handles as request handlers do, and checks each credential it gets.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::{ChangeReason, Client, Code, Host, Kept, KeptValue, Result, within};

use super::checks::{self, MAX_ORPHANS, User};
use super::pool::Pool;
use super::process::Process;
use super::scenario::Scenario;
use crate::foreign;
use crate::history::{ClientId, Invariant};
use crate::network::Mailbox;
use crate::tally::{Event, Fault};
use crate::world::World;

pub(super) struct Application {
    pub(super) world: Rc<World>,
    pub(super) process: Process,
    pub(super) client: Client<Process>,
    pub(super) scenario: Scenario,
}

pub(super) fn uri(role: usize) -> String {
    format!("openbao+database://database/{role}")
}

impl Application {
    /// Spawns a task for each role, and the tasks that disturb them.
    pub(super) fn start(self: &Rc<Self>) {
        for role in 0..self.scenario.roles.len() {
            self.world.state_of(ClientId(0), |state| state.running += 1);
            self.spawn(async move |app| {
                while !app.use_handle(role).await {}
                if app.scenario.is_function {
                    app.run_as_function().await;
                }
                app.world.state_of(ClientId(0), |state| state.running -= 1);
            });
        }
        if self.scenario.keeps_token_alive {
            self.spawn(async |app| app.client.keep_token_alive().await);
        }
        self.spawn(async |app| app.disturb().await);
    }

    /// Spawns a task, and returns a mailbox that is filled when it ends.
    fn spawn(self: &Rc<Self>, task: impl AsyncFnOnce(Rc<Self>) + 'static) -> Mailbox<()> {
        let (app, ended) = (self.clone(), Mailbox::new());
        let sender = ended.clone();
        self.world.executor.spawn(async move {
            task(app).await;
            sender.put(());
        });
        ended
    }

    pub(super) fn chance(&self, share: f64) -> bool {
        self.world.draw(|random| random.chance(share))
    }

    pub(super) fn up_to(&self, longest: Duration) -> Duration {
        Duration::from_millis(self.world.draw(|random| random.between(1, longest.as_secs() * 1000)))
    }

    /// Suspends the application and revokes its leases, until the faults end.
    async fn disturb(&self) {
        let Scenario { fault_phase, suspends, has_operator, .. } = self.scenario;
        loop {
            self.process.sleep(self.up_to(fault_phase)).await;
            let Some(left) = fault_phase.checked_sub(self.world.now()) else { return };
            if has_operator {
                foreign::revoke_lease(&self.world);
            }
            if suspends {
                self.process.suspend(self.up_to(fault_phase).min(left)).await;
            }
        }
    }

    /// Opens a handle, uses it for a while, and closes it. Returns `true` if the application is done.
    async fn use_handle(self: &Rc<Self>, role: usize) -> bool {
        let Scenario { fault_phase, has_background, logs_in, .. } = self.scenario;
        let opened = self.world.now();
        let kept = match self.client.keep(uri(role)).await {
            #[allow(clippy::arc_with_non_send_sync, reason = "`PoolCredential` takes an `Arc`")]
            Ok(kept) => Arc::new(kept),
            Err(error) => {
                self.check(opened, Err(error));
                self.process.sleep(self.up_to(Duration::from_secs(2))).await;
                return opened >= if logs_in { self.scenario.recovered_at() } else { fault_phase };
            }
        };
        let upkeep = has_background.then(|| kept.upkeep()).map(|upkeep| self.spawn(async move |_| upkeep.await));
        // Most runs end with the first valid credential after the faults. Some go on to check that it stays valid.
        let until = match self.world.draw(|random| random.below(10)) {
            0..=2 => opened + self.up_to(fault_phase),
            3 if logs_in => self.scenario.recovered_at() + self.up_to(Duration::from_secs(20)),
            _ => fault_phase,
        };
        if let Some(lag) = self.scenario.replica_lag {
            Pool::new(self, kept.clone(), role, lag).serve(until).await;
        } else {
            for visitor in self.serve(&kept, role, until).await {
                visitor.take().await;
            }
        }
        let closed = self.world.now();
        self.world.trace(|| format!("the last handle of role {role} is closed"));
        if !has_background || self.chance(0.7) {
            kept.close().await;
        }
        drop(kept);
        if let Some(upkeep) = upkeep {
            upkeep.take().await;
        }
        self.check_closed(role, opened, closed);
        closed >= fault_phase
    }

    /// Uses the credential until `until`, and after the faults until there is one. Returns the visitors' mailboxes.
    async fn serve(self: &Rc<Self>, kept: &Kept<Process>, role: usize, until: Duration) -> Vec<Mailbox<()>> {
        let Scenario { has_background, logs_in, .. } = self.scenario;
        let pause = Duration::from_secs(if has_background { 1 } else { 3 });
        let mut visitors = Vec::new();
        loop {
            let requested_at = self.world.now();
            let mut user =
                self.check(requested_at, if has_background { kept.current() } else { kept.catch_up().await });
            // The database rejects a destroyed user. A faulty application also reports valid ones.
            if user == Some(User::Destroyed) || self.chance(0.01) {
                user = self.check(requested_at, kept.refresh().await).or(user);
            }
            let awaits_recovery = user.is_none() && logs_in && self.world.healed.get();
            if requested_at >= if awaits_recovery { until.max(self.scenario.recovered_at()) } else { until } {
                return visitors;
            }
            if self.chance(if user.is_some() { 0.03 } else { 0.2 }) {
                visitors.push(self.spawn(async move |app| app.visit(role).await));
            }
            self.process.sleep(self.up_to(pause)).await;
        }
    }

    /// Uses another handle briefly, like a request handler that may be cancelled at any point.
    async fn visit(&self, role: usize) {
        let visit = async {
            let Ok(kept) = self.client.keep(uri(role)).await else { return };
            if self.scenario.has_background {
                self.world.executor.spawn(kept.upkeep());
            }
            let seen = kept.current().map_or(0, |value| value.generation);
            let seen = if self.chance(0.5) { seen } else { 0 };
            self.check(self.world.now(), kept.next_change(seen).await);
            kept.close().await;
        };
        let patience = self.up_to(Duration::from_secs(2)) / if self.chance(0.5) { 100 } else { 1 };
        if within(&self.process, patience, visit).await.is_none() {
            self.world.fault(Fault::Cancelled);
        }
    }

    /// Checks the result of a call that began at `requested_at`. Returns the state of its user, if it has one.
    pub(super) fn check(&self, requested_at: Duration, result: Result<Arc<KeptValue>>) -> Option<User> {
        let world = &self.world;
        let value = match result {
            Ok(value) => value,
            Err(error) => {
                world.note(Event::CredentialMissing);
                world.trace(|| format!("no credential: {error}"));
                let is_due = self.scenario.logs_in && requested_at >= self.scenario.recovered_at();
                if is_due && error.code() != Code::RateLimited {
                    world.violate(Invariant::NoCredential, format!("at {requested_at:?}: {error}"));
                }
                return None;
            }
        };
        let name = value.expose_field("username").unwrap_or_default();
        let user = checks::user(&world.cluster.borrow(), name, world.now());
        match user {
            User::Valid if value.reason == ChangeReason::Initial => world.note(Event::CredentialValid),
            User::Valid => world.note(Event::ReplacementValid),
            User::Destroyed => world.note(Event::CredentialDestroyed),
            User::Expired => world.violate(Invariant::ExpiredCredential, format!("{name} at {:?}", world.now())),
        }
        Some(user)
    }

    /// Checks that closing revoked each lease that the client has received since `opened`, or else warned. It must not
    /// fail on a healthy cluster that permits it.
    fn check_closed(&self, role: usize, opened: Duration, closed: Duration) {
        let (world, scenario) = (&self.world, &self.scenario);
        let must_succeed = scenario.may_revoke && scenario.logs_in && closed >= scenario.recovered_at();
        if self.process.take_warning(&uri(role)) && !must_succeed {
            return world.note(Event::CloseWarned);
        }
        world.note(Event::CloseRevoked);
        let cluster = world.cluster.borrow();
        let users = cluster.database_users(cluster.log.len(), world.now());
        for name in self.process.known_users(role, opened) {
            if users.contains(&name) && !checks::is_rolled_back(&cluster, &name) {
                world.violate(Invariant::LeaseLeft, format!("{name} exists after the close at {closed:?}"));
            }
        }
    }

    /// Checks the rate of requests that created a user whom the client never learned of. A request counts once, at the
    /// time it was sent: the client has no control over a network that delays or duplicates it.
    pub(super) fn check_orphans(&self) {
        let cluster = self.world.cluster.borrow();
        let mut orphans = self.process.without_user();
        orphans.retain(|fetch| cluster.log.iter().any(|entry| entry.by == Some(fetch.send)));
        orphans.iter().for_each(|_| self.world.note(Event::Orphaned));
        for role in 0..self.scenario.roles.len() {
            let times: Vec<_> = orphans.iter().filter(|fetch| fetch.role == role).map(|fetch| fetch.at).collect();
            if let Some(start) = checks::crowded_minute(&times) {
                let text = format!("role {role} has more than {MAX_ORPHANS} orphans in the minute from {start:?}");
                self.world.violate(Invariant::TooManyOrphans, text);
            }
        }
    }
}
