//! A monthly rotation job and its target, with steps that take time.

use std::cell::Cell;
use std::time::Duration;

use baokit_core::{Apply, ApplyError, Host, Result, Rotation, Secret, SecretValue};
use serde_json::json;

use super::bao::{Bao, PASSWORD, SECRET};
use super::target::{Kind, Target};
use crate::scenario::SECOND;

pub const HOUR: Duration = Duration::from_secs(3600);
pub const MONTH: Duration = HOUR.saturating_mul(720);

/// How many seconds each step takes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pace {
    pub apply: u32,
    pub test: u32,
    pub undo: u32,
    /// Whether steps are stopped shortly after the deadline, as by the command.
    pub kills: bool,
}

pub struct Job {
    pub bao: Bao,
    kind: Kind,
    pub target: Target,
    /// How often the step `test` has run.
    pub logins: Cell<usize>,
}

impl Job {
    pub fn new(kind: Kind) -> Self {
        let bao = Bao::new();
        let target = Target::new(&bao, kind, "password");
        target.settle();
        Self { bao, kind, target, logins: Cell::new(0) }
    }

    /// Runs `rotation` in a new process, and returns whether it rotated.
    pub async fn call(&self, rotation: Rotation, pace: Pace) -> Result<bool> {
        let steps = Steps { job: self, pace, deadline: self.bao.world.now().monotonic + 30 * SECOND };
        let alternate = |old: Option<&Secret>, new: &SecretValue| {
            let is_ada = old.is_some_and(|old| old.expose()["user"] == "ada");
            json!({"user": if is_ada { "bob" } else { "ada" }, "password": new.expose()})
        };
        let (uri, rotation) =
            if self.kind == Kind::Alternating { (SECRET, rotation.make(alternate)) } else { (PASSWORD, rotation) };
        let done = self.bao.client().rotate_applied(uri, &rotation.must_exist(), &steps).await?;
        Ok(done.old_version != done.new_version)
    }

    pub async fn scheduled(&self, pace: Pace) -> Result<bool> {
        self.call(self.bao.client().rotation().if_older_than(MONTH), pace).await
    }

    /// Runs the job with quick steps.
    pub fn run(&self) -> Result<bool> {
        self.bao.run(self.scheduled(Pace::default()))
    }

    pub fn stored_value_works(&self) -> bool {
        self.target.accepts(&self.bao.data())
    }

    pub fn edit(&self, key: &str, value: &str) {
        let mut data = self.bao.data();
        data[key] = json!(value);
        self.bao.write(&data);
    }

    /// Sets a new password in the secret and in the target.
    pub fn repair(&self) {
        self.edit("password", "repaired");
        self.target.reset(&self.bao.data());
    }

    pub fn state(&self) -> String {
        self.bao.run(self.bao.client().rotation_status("openbao+kv2://secret/")).unwrap().remove(0).state
    }
}

struct Steps<'a> {
    job: &'a Job,
    pace: Pace,
    deadline: Duration,
}

const STEP_MARGIN: Duration = Duration::from_millis(250);
const MIN_TEST_TIME: Duration = Duration::from_secs(2);
const UNDO_MARGIN: Duration = Duration::from_secs(20);

impl Steps<'_> {
    /// Sleeps for `seconds`, unless the step is stopped first, `margin` after the deadline.
    async fn spend(&self, seconds: u32, margin: Duration) -> Result<(), ApplyError> {
        let world = &self.job.bao.world;
        let left = (self.deadline + margin).saturating_sub(world.now().monotonic);
        if self.pace.kills && seconds * SECOND >= left {
            world.sleep(left).await;
            return Err(ApplyError::new("it was stopped at the deadline"));
        }
        world.sleep(seconds * SECOND).await;
        Ok(())
    }
}

impl Apply for Steps<'_> {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.spend(0, STEP_MARGIN).await?;
        self.job.target.apply(old, new).await?;
        self.spend(self.pace.apply, STEP_MARGIN).await
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        let earliest_stop = self.job.bao.world.now().monotonic + MIN_TEST_TIME;
        self.spend(self.pace.test, STEP_MARGIN.max(earliest_stop.saturating_sub(self.deadline))).await?;
        self.job.logins.set(self.job.logins.get() + 1);
        self.job.target.test(new).await
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.spend(self.pace.undo, UNDO_MARGIN).await?;
        self.job.target.undo(old, new).await
    }
}
