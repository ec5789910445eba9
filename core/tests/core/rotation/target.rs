//! The kinds of external system that a rotation changes.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use baokit_core::{Apply, ApplyError, Host, Secret, SecretValue};
use serde_json::Value;

use super::bao::Bao;
use crate::scenario::SECOND;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// One password, which an administrator sets.
    Admin,
    /// An account that needs its password to change it.
    SelfChanging,
    /// Two users, of which the secret names one.
    Alternating,
    /// A current and a previous password.
    Previous,
    /// A provider with two keys. A new key replaces the one that isn't published.
    KeySlots,
    /// Like `Admin`, but the first change takes effect only at [`Target::settle`].
    Late,
    /// Like `Admin`, with a `test` that always passes.
    Untested,
}

impl Kind {
    pub const ALL: [Self; 7] = [
        Self::Admin,
        Self::SelfChanging,
        Self::Alternating,
        Self::Previous,
        Self::KeySlots,
        Self::Late,
        Self::Untested,
    ];
}

/// The steps that fail, counted from 0.
#[derive(Clone, Copy, Debug, Default)]
pub struct Failure {
    pub first: usize,
    pub count: usize,
    /// Whether the first of them takes effect, and only loses its response.
    pub has_effect: bool,
}

impl Failure {
    pub const DOWN: Self = Self { first: 0, count: usize::MAX, has_effect: false };
}

pub struct Target {
    bao: Bao,
    kind: Kind,
    /// The key of the secret that holds the password.
    key: &'static str,
    /// The passwords of the users or slots `ada` and `bob`.
    slots: RefCell<BTreeMap<String, String>>,
    is_late: Cell<bool>,
    pending: RefCell<Option<String>>,
    steps: Cell<usize>,
    pub failure: Cell<Failure>,
}

impl Target {
    pub fn new(bao: &Bao, kind: Kind, key: &'static str) -> Self {
        Self {
            bao: bao.clone(),
            kind,
            key,
            slots: RefCell::new(BTreeMap::from([("ada".to_owned(), text(&bao.data(), key))])),
            is_late: Cell::new(kind == Kind::Late),
            pending: RefCell::default(),
            steps: Cell::new(0),
            failure: Cell::default(),
        }
    }

    /// Returns the passwords that work.
    pub fn passwords(&self) -> BTreeSet<String> {
        self.slots.borrow().values().filter(|password| !password.is_empty()).cloned().collect()
    }

    pub fn accepts(&self, data: &Value) -> bool {
        let password = text(data, self.key);
        self.passwords().contains(&password)
            && (self.kind != Kind::Alternating || self.get(&text(data, "user")) == password)
    }

    /// Ends any failure, and applies a late change.
    pub fn settle(&self) {
        self.failure.take();
        self.is_late.set(false);
        if let Some(password) = self.pending.take() {
            self.set("ada", password);
        }
    }

    /// Makes the password in `data` the only one, as an operator does.
    pub fn reset(&self, data: &Value) {
        self.slots.take();
        self.set(&text(data, "user"), text(data, self.key));
    }

    fn get(&self, slot: &str) -> String {
        self.slots.borrow().get(slot).cloned().unwrap_or_default()
    }

    fn set(&self, slot: &str, password: String) {
        self.slots.borrow_mut().insert(slot.to_owned(), password);
    }

    fn old_and_new(&self, old: Option<&Secret>, new: &SecretValue) -> (String, String) {
        (old.map(|old| text(old.expose(), self.key)).unwrap_or_default(), text(new.expose(), self.key))
    }

    /// Runs `effect`, which returns whether the step succeeded. A process can be killed just after it.
    async fn step(&self, effect: impl FnOnce() -> bool) -> Result<(), ApplyError> {
        let Failure { first, count, has_effect } = self.failure.get();
        let number = self.steps.replace(self.steps.get() + 1);
        let fails = number >= first && number - first < count;
        let is_done = (!fails || (has_effect && number == first)) && effect();
        self.bao.step();
        self.bao.world.sleep(SECOND / 1000).await;
        if is_done && !fails { Ok(()) } else { Err(ApplyError::new("the target is down, or rejects the password")) }
    }
}

fn text(data: &Value, key: &str) -> String {
    data[key].as_str().unwrap_or_default().to_owned()
}

impl Apply for Target {
    async fn apply(&self, old: Option<&Secret>, data: &SecretValue) -> Result<(), ApplyError> {
        let (old, new) = self.old_and_new(old, data);
        let effect = || {
            match self.kind {
                _ if self.passwords().contains(&new) => {}
                Kind::SelfChanging if self.get("ada") != old => return false,
                Kind::Late if self.is_late.get() => *self.pending.borrow_mut() = Some(new),
                Kind::Alternating => self.set(&text(data.expose(), "user"), new),
                Kind::KeySlots if self.get("ada") == old => self.set("bob", new),
                Kind::Previous => {
                    self.set("bob", self.get("ada"));
                    self.set("ada", new);
                }
                _ => self.set("ada", new),
            }
            true
        };
        self.step(effect).await
    }

    async fn test(&self, data: &SecretValue) -> Result<(), ApplyError> {
        if self.kind == Kind::Untested {
            return Ok(());
        }
        self.step(|| self.accepts(data.expose())).await
    }

    async fn undo(&self, old: Option<&Secret>, data: &SecretValue) -> Result<(), ApplyError> {
        let (old, new) = self.old_and_new(old, data);
        let effect = || {
            match self.kind {
                Kind::SelfChanging if self.get("ada") != new => return self.get("ada") == old,
                Kind::Alternating => self.set(&text(data.expose(), "user"), String::new()),
                Kind::KeySlots => self.slots.borrow_mut().retain(|_, key| *key != new),
                _ => self.set("ada", old),
            }
            true
        };
        self.step(effect).await
    }
}
