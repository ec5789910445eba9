//! Recognises a connection by its session's user, since neither pool can store anything with a connection.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use baokit::pool::Login;
use baokit::{Code, Error, Kept, PoolCredential};

/// How many users are remembered. An older one is used until it is dropped and fails the check.
const MAX_USERS: usize = 16;

pub(crate) struct Sessions {
    pub(crate) credential: PoolCredential,
    /// The name and generation of each login, newest first.
    users: Mutex<VecDeque<(String, u64)>>,
}

impl Sessions {
    pub(crate) fn new(kept: &Kept) -> Self {
        Self { credential: kept.for_pool(), users: Mutex::default() }
    }

    /// Records a successful login. Returns `false` if a later user has logged in already.
    pub(crate) fn record(&self, login: &Login) -> bool {
        let mut users = self.users();
        let newest = users.front().map_or(0, |(_, generation)| *generation);
        if login.generation() > newest {
            users.push_front((login.username().to_owned(), login.generation()));
            users.truncate(MAX_USERS);
        }
        login.generation() >= newest
    }

    /// Records the result of core's ownership query, whose count is an `int`.
    pub(crate) fn record_ownership(&self, login: &Login, user: &str, objects: i32) {
        self.credential.record_ownership(login, user, objects.unsigned_abs().into());
    }

    /// Returns `true` if a connection of `user` may be used. A name is unknown if a proxy maps users.
    pub(crate) fn serves(&self, user: &str) -> bool {
        let generation = self.users().iter().find(|(name, _)| name == user).map(|(_, generation)| *generation);
        self.credential.oldest_generation().is_ok_and(|oldest| generation.is_none_or(|it| it >= oldest))
    }

    fn users(&self) -> MutexGuard<'_, VecDeque<(String, u64)>> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the error for connection settings that name a user or password.
pub(crate) fn conflict() -> Error {
    Error::new(Code::InvalidSetting)
        .about("the pool's settings")
        .because("they have a user or password, which the kept credential would replace; remove them")
}
