//! A connection pool that follows core's rules, on a simulated PostgreSQL replica. Logins and queries take no time.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::pool::{Checkout, ConnectError, Login, PoolCredential};
use baokit_core::{ChangeReason, Code, Host, Kept};

use super::application::Application;
use super::checks::{self, User};
use super::process::Process;
use crate::cluster::effect::Effect;
use crate::history::{ClientId, Invariant};
use crate::tally::Event;

const SIZE: usize = 4;
const SECOND: Duration = Duration::from_secs(1);

/// The database rejected a login.
#[derive(Debug)]
struct Rejected;

pub(super) struct Pool<'a> {
    app: &'a Application,
    kept: Arc<Kept<Process>>,
    credential: PoolCredential<Process>,
    /// The role's TTL.
    ttl: Duration,
    lag: Duration,
    idle: Vec<Login>,
    /// The last user that served a query.
    last_user: Option<String>,
    /// The users that have failed a query, each with the number of restores until then.
    denied: BTreeSet<(String, usize)>,
    /// The users whose login was rejected during the current checkout.
    rejected: RefCell<Vec<String>>,
    /// Whether a user that no longer existed has tried to log in since the last new connection. Core then replaces
    /// that user's successor too, possibly in a later checkout.
    has_lost_user: Cell<bool>,
}

impl<'a> Pool<'a> {
    pub(super) fn new(app: &'a Application, kept: Arc<Kept<Process>>, role: usize, lag: Duration) -> Self {
        let ttl = Duration::from_secs(app.scenario.roles.get(role).map_or(0, |role| role.ttl));
        let credential = PoolCredential::new(kept.clone());
        let (idle, last_user, denied, rejected, has_lost_user) = Default::default();
        Self { app, kept, credential, ttl, lag, idle, last_user, denied, rejected, has_lost_user }
    }

    /// Runs batches of queries until `until`.
    pub(super) async fn serve(mut self, until: Duration) {
        let app = self.app;
        while app.world.now() < until {
            let mut borrowed = Vec::new();
            // Fill the pool without a query: one that is in flight beside another may fail for the same revocation.
            for _ in 0..app.world.draw(|random| random.between(1, SIZE as u64)) {
                borrowed.extend(self.check_out().await);
            }
            self.idle.append(&mut borrowed);
            if let Some(login) = self.check_out().await {
                self.query(login);
            }
            // A pool may be frozen, or maintain nothing.
            if let (true, Ok(oldest)) = (app.chance(0.3), self.credential.oldest_generation()) {
                self.idle.retain(|login| login.generation() >= oldest);
            }
            app.process.sleep(app.up_to(if app.chance(0.05) { 2 * self.ttl } else { SECOND })).await;
        }
    }

    async fn check_out(&mut self) -> Option<Login> {
        while let Some(login) = self.idle.pop() {
            if let Some(probe) = self.credential.probe().ok()? {
                match self.log_in(&probe) {
                    Ok(()) => self.credential.accept(&probe),
                    Err(Rejected) => self.credential.probe_failed(),
                }
            }
            match self.credential.check_out(&login).ok()? {
                Checkout::Use => return Some(login),
                Checkout::Check if self.check(&login) => return Some(login),
                Checkout::Check | Checkout::Close => {}
            }
        }
        self.connect().await
    }

    async fn connect(&self) -> Option<Login> {
        let (world, scenario) = (&self.app.world, &self.app.scenario);
        let (started, has_valid_user) = (world.now(), self.has_valid_user());
        self.rejected.take();
        let result = self.credential.connect(|login| ready(self.log_in(login)), |Rejected| true).await;
        if has_valid_user && (result.is_err() || world.now() > started) {
            world.violate(Invariant::NeedlessWait, format!("at {started:?}, although {:?} works", self.last_user));
        }
        self.check_replacement();
        match result {
            Ok(((), login)) => {
                self.has_lost_user.set(false);
                Some(login)
            }
            Err(error) => {
                world.note(Event::CredentialMissing);
                world.trace(|| format!("no connection: {error:?}"));
                let is_limited =
                    matches!(&error, ConnectError::Rejected { cause, .. } if cause.code() == Code::RateLimited);
                // A user that expires before it is replicated never works.
                let can_work = scenario.logs_in && self.lag.is_zero();
                if can_work && started >= scenario.recovered_at() && !is_limited {
                    world.violate(Invariant::NoCredential, format!("at {started:?}: {error:?}"));
                }
                None
            }
        }
    }

    /// Returns `true` if the client knows that the last user is valid for longer than its margin.
    fn has_valid_user(&self) -> bool {
        let Some(name) = &self.last_user else { return false };
        let cluster = self.app.world.cluster.borrow();
        let now = self.app.world.now();
        // The client may have missed a renewal, so only count on the first TTL. Its token may end sooner.
        let ttl = self.ttl.min(Duration::from_secs(self.app.scenario.token.ttl) / 3);
        let margin = ttl / 10 + 2 * SECOND;
        // A wall clock that is set forward expires the user, because the client can't tell that from a paused machine.
        let advanced_at = self.app.world.state_of(ClientId(0), |state| state.clock_advanced_at).flatten();
        let requested_at = self.app.process.requested_at(name).filter(|at| Some(*at) > advanced_at);
        let known_until = requested_at.map(|at| at + ttl.saturating_sub(margin));
        // If the request for the user was delayed, its token may have had less than a third of its TTL left.
        let outlasts_margin = checks::user(&cluster, name, now + margin) == User::Valid;
        // Without a login, nothing replaces the token, so even a new user may be about to expire with it.
        let token_end = Duration::from_secs(self.app.scenario.token.max_ttl);
        let has_token = self.app.scenario.logs_in || now + self.ttl / 10 + 2 * SECOND < token_end;
        // A restore may have dropped the user, which the client then gave up, and another brought it back.
        let is_intact = checks::user(&cluster, name, now) == User::Valid && !checks::is_rolled_back(&cluster, name);
        // A deposed leader lacks the newer leases, and its "lease not found" looks like a revocation.
        let is_misled = self.app.world.tally.borrow().of(Event::FalseRejection) > 0
            && self.kept.current().is_ok_and(|current| current.reason == ChangeReason::Revoked);
        known_until.is_some_and(|until| now < until) && outlasts_margin && has_token && is_intact && !is_misled
    }

    /// Checks that the pool didn't have a credential replaced whose only fault was the replica's lag.
    fn check_replacement(&self) {
        let Ok(current) = self.kept.current() else { return };
        let rejected = self.rejected.borrow();
        let is_new = current.reason == ChangeReason::Rejected
            && rejected.iter().any(|name| current.expose_field("username").is_ok_and(|current| current != name));
        if is_new && !self.has_lost_user.get() && rejected.iter().all(|name| self.user(name) == User::Valid) {
            self.app.world.violate(Invariant::NeedlessReplacement, format!("of {rejected:?}"));
        }
    }

    fn log_in(&self, login: &Login) -> Result<(), Rejected> {
        let (world, name) = (&self.app.world, login.username());
        let is_creation = |effect: &Effect| matches!(effect, Effect::Leased { user, .. } if user == name);
        let created = world.cluster.borrow().log.iter().find(|entry| is_creation(&entry.effect)).map(|entry| entry.at);
        let is_replicated = created.is_some_and(|at| world.now() >= at + self.lag);
        if !is_replicated {
            world.note(Event::LoginBeforeReplication);
        }
        if self.user(name) != User::Valid {
            self.has_lost_user.set(true);
        } else if is_replicated {
            return Ok(());
        }
        world.trace(|| format!("the database rejects {name}"));
        self.rejected.borrow_mut().push(name.to_owned());
        Err(Rejected)
    }

    fn check(&self, login: &Login) -> bool {
        let works = self.user(login.username()) == User::Valid;
        if !works {
            self.app.world.note(Event::CheckFailed);
            self.credential.check_failed();
        }
        works
    }

    /// Runs a query, and returns or closes the connection. A user may fail one query, if an operator destroyed it.
    /// Each restore can bring a user back and destroy it again.
    fn query(&mut self, login: Login) {
        let (world, name) = (&self.app.world, login.username().to_owned());
        let user = self.user(&name);
        let restores = checks::restores(&world.cluster.borrow());
        world.trace(|| format!("a query as {name}: {user:?}"));
        if user == User::Valid {
            world.note(Event::QuerySucceeded);
            self.last_user = Some(name);
        } else if user == User::Destroyed && self.denied.insert((name.clone(), restores)) {
            world.note(Event::QueryDenied);
        } else {
            world.violate(Invariant::DeadConnection, format!("{name} is {user:?} at {:?}", world.now()));
        }
        // A valid user may lack a grant.
        if user != User::Valid || self.app.chance(0.05) {
            login.query_failed("42501");
        }
        let is_usable = !self.credential.check_in(&login) || self.check(&login);
        if is_usable && self.app.chance(0.8) {
            self.idle.insert(0, login);
        }
    }

    fn user(&self, name: &str) -> User {
        checks::user(&self.app.world.cluster.borrow(), name, self.app.world.now())
    }
}
