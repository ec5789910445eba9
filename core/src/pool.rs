//! Decides which user a connection pool logs in with, and which of its connections may be used.
//!
//! baokit has adapters for sqlx and deadpool-postgres (the crate `baokit-postgres`), SQLAlchemy, Django, node-postgres
//! and HikariCP. To adapt another pool, call [`PoolCredential`] from its hooks:
//!
//! | hook | call |
//! |---|---|
//! | open a connection | [`connect`](PoolCredential::connect), and store the [`Login`] with the connection |
//! | before a checkout | [`probe`](PoolCredential::probe), then [`check_out`](PoolCredential::check_out) |
//! | a query fails | [`Login::query_failed`]. Without such a hook, run [`CHECK_QUERY`] at every checkout |
//! | a connection is returned | [`check_in`](PoolCredential::check_in) |
//! | every [`MAINTENANCE_INTERVAL`] | close the idle connections before [`oldest_generation`](PoolCredential::oldest_generation), and run any [`ownership_check`](PoolCredential::ownership_check) |
//!
//! The queries are PostgreSQL's. On MySQL and MariaDB, use the driver's ping as the check, and skip the ownership
//! check.
//!
//! ```text
//! one user serves ──it is replaced──► the old user serves, and checkouts probe the new one
//!   ▲  │    ▲                           │ the new user logs in, or the old one expires
//!   │  │    └───────────────────────────┘ the old user's connections are closed
//!   │  └─its login is rejected──► retry until it is 5 s old, if it has never logged in
//!   └───────────refresh, once per connection◄───────────┘
//! ```

mod login;
mod ownership;
mod users;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice, Now};
use crate::operation::Kept;
use crate::rules::{Rule, Rules};
pub use login::{Login, is_rejected_login};
use ownership::Schedule;
pub use ownership::{OWNERSHIP_QUERY, SWITCHED_ROLE_QUERY};
use users::{Recovery, UserRollover};

/// Returns the session's user in its first column. It fails if that user was dropped or disabled.
pub const CHECK_QUERY: &str =
    "SELECT session_user::text, 1 / count(*) FROM pg_roles WHERE rolname = session_user AND rolcanlogin";

/// How often a pool looks for idle connections of retired users.
pub const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);

/// The longest that a checkout should wait for a [probe](PoolCredential::probe), which is a test login with a new user.
/// The checkout already has a working connection, so a longer wait gains nothing. While a probe is running, no other
/// probe starts within this time.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of login attempts for one connection.
pub const MAX_LOGINS: u32 = 30;

/// The delay between login attempts while a new user may not have been replicated yet.
const REPLICATION_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Tracks which user of a [`Kept`] credential one connection pool logs in with. Threads may share it, but each pool
/// needs its own: a user that one database accepts may not have been replicated to another.
///
/// While the credential is expired, as in a long outage, its last value stays in use, since it may still work. Any
/// other error of [`Kept::current`] is returned.
pub struct PoolCredential<H> {
    kept: Arc<Kept<H>>,
    rules: Rules,
    users: Mutex<UserRollover>,
    ownership: Mutex<Schedule>,
    /// A counter that is incremented whenever `CHECK_QUERY` fails. Each connection stores the value from its last
    /// check, so an increment makes every connection due for another check.
    epoch: AtomicUsize,
}

/// What to do with an open connection before the application gets it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkout {
    /// Hand it out.
    Use,
    /// Run [`CHECK_QUERY`] first. If that fails, call [`PoolCredential::check_failed`] and close the connection.
    Check,
    /// Close it, because its user was replaced.
    Close,
}

impl Checkout {
    /// Returns the name in lower case, such as `check`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Use => "use",
            Self::Check => "check",
            Self::Close => "close",
        }
    }
}

/// The failed logins of one connection. See [`PoolCredential::recover`].
#[derive(Debug, Default)]
pub struct Attempts {
    count: AtomicU32,
    has_refreshed: AtomicBool,
}

/// Why [`PoolCredential::connect`] failed. `E` is the driver's error.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError<E> {
    /// The driver failed for another reason than the credential.
    #[error("{0}")]
    Driver(E),
    /// The database rejected the login, and no other credential worked.
    #[error("{error}; {cause}")]
    Rejected {
        /// The driver's last error.
        error: E,
        /// The error of [`PoolCredential::recover`].
        cause: Error,
    },
    /// There is no credential to log in with.
    #[error(transparent)]
    Credential(#[from] Error),
}

impl<H: Host + Clone> PoolCredential<H> {
    /// Creates the state for one pool. `kept` must keep a database role, or a secret with the keys `username` and
    /// `password`.
    pub fn new(kept: Arc<Kept<H>>) -> Self {
        let rules = kept.rules();
        let users = Mutex::new(UserRollover::new(rules));
        let pool = Self { kept, rules, users, ownership: Mutex::default(), epoch: AtomicUsize::new(1) };
        // Load the current user now, in case the credential expires before the first connection is opened. An error can
        // be ignored here, because the pool's first call returns it.
        drop(pool.lock_and_update_users());
        pool
    }

    /// Opens a connection with `log_in`, which it may call several times. `is_rejection` returns whether an error means
    /// that the database rejected the login; see [`is_rejected_login`]. Limit the call with the pool's timeout.
    ///
    /// # Errors
    /// The driver's, or those of [`PoolCredential::login`] and [`PoolCredential::recover`].
    pub async fn connect<C, E, F: Future<Output = std::result::Result<C, E>>>(
        &self,
        mut log_in: impl FnMut(&Login) -> F,
        is_rejection: impl Fn(&E) -> bool,
    ) -> std::result::Result<(C, Login), ConnectError<E>> {
        let attempts = Attempts::default();
        loop {
            let Some(login) = self.login()? else {
                self.recover(&attempts, None).await?;
                continue;
            };
            let error = match log_in(&login).await {
                Ok(connection) => {
                    self.accept(&login);
                    return Ok((connection, login));
                }
                Err(error) if is_rejection(&error) => error,
                Err(error) => return Err(ConnectError::Driver(error)),
            };
            if let Err(cause) = self.recover(&attempts, Some(&login)).await {
                return Err(ConnectError::Rejected { error, cause });
            }
        }
    }

    /// Returns the user for a new connection. If there is none, or the database rejects it, call
    /// [`PoolCredential::recover`]. After a successful login, call [`PoolCredential::accept`].
    ///
    /// # Errors
    /// Those of [`Kept::current`]; [`Code::WrongType`] if the value has no `username` and `password`.
    pub fn login(&self) -> Result<Option<Login>> {
        match self.probe() {
            Ok(Some(login)) => return Ok(Some(login)),
            Ok(None) => {}
            // Without a background task, only `recover` repeats a failed attempt to get a credential. If the old error
            // were returned instead, the pool would never work again.
            Err(_) if self.kept.has_unattended_work() => return Ok(None),
            Err(error) => return Err(error),
        }
        let (users, now) = self.lock_and_update_users()?;
        users.serving_value(now).map(|value| Login::new(value, self.epoch())).transpose()
    }

    /// Returns a new user to test, if the pool still uses the previous one. Only one caller at a time gets the new
    /// user, and at most once a second. Try to log in with it within [`PROBE_TIMEOUT`], and then call
    /// [`PoolCredential::accept`] or [`PoolCredential::probe_failed`].
    ///
    /// # Errors
    /// Those of [`Kept::current`].
    pub fn probe(&self) -> Result<Option<Login>> {
        let (mut users, now) = self.lock_and_update_users()?;
        Ok(users.probe(now).and_then(|value| Login::new(value, self.epoch()).ok()))
    }

    /// Records that a [probe](PoolCredential::probe) has failed or timed out. The pool keeps using the previous user.
    pub fn probe_failed(&self) {
        let now = self.kept.host().now();
        self.lock_users().end_probe(now);
    }

    /// Records a successful login, which retires all earlier users.
    pub fn accept(&self, login: &Login) {
        self.lock_users().accept(login.generation());
    }

    /// Waits until another login may succeed: either for a replica to catch up, or for [`Kept::refresh`]. `rejected` is
    /// the login that the database rejected, or `None` if there was no user to log in with. It is safe to drop the
    /// future.
    ///
    /// # Errors
    /// Those of [`Kept::refresh`]; [`Code::CredentialExpired`] if a new credential didn't help either.
    pub async fn recover(&self, attempts: &Attempts, rejected: Option<&Login>) -> Result<()> {
        let recovery = match rejected {
            Some(login) => {
                let (mut users, now) = self.lock_and_update_users()?;
                users.reject(login.generation(), now)
            }
            None => Recovery::Refresh,
        };
        let count = attempts.count.fetch_add(1, Ordering::Relaxed) + 1;
        // Each connection may replace the credential once. Further replacements would only pile up database users.
        let is_second_refresh = match recovery {
            Recovery::Refresh => attempts.has_refreshed.swap(true, Ordering::Relaxed),
            Recovery::Retry | Recovery::Wait => false,
        };
        if count >= MAX_LOGINS || is_second_refresh {
            let error = Error::new(Code::CredentialExpired).about(self.kept.uri());
            let advice = "check the role's creation statements, pg_hba.conf and the database's replication";
            return Err(error.because("no login succeeded, even with a new credential").with_advice(advice));
        }
        match recovery {
            Recovery::Retry => {}
            Recovery::Wait => self.kept.host().sleep(REPLICATION_RETRY_DELAY).await,
            Recovery::Refresh => drop(self.kept.refresh().await?),
        }
        Ok(())
    }

    /// Decides whether the application may get the connection that `login` opened.
    ///
    /// # Errors
    /// Those of [`Kept::current`].
    pub fn check_out(&self, login: &Login) -> Result<Checkout> {
        let (users, now) = self.lock_and_update_users()?;
        let is_retired = login.generation() < users.oldest_generation(now);
        if is_retired && self.rules.is_active(Rule::RetiredUsersAreClosed) {
            return Ok(Checkout::Close);
        }
        let is_due = login.begin_check(self.epoch());
        // OpenBao may drop an expired user at any time, so check its connection before every use.
        let is_expired = users.is_expired(now) && self.rules.is_active(Rule::ExpiredUsersAreChecked);
        Ok(if is_due || is_expired { Checkout::Check } else { Checkout::Use })
    }

    /// Returns `true` if a returned connection needs the [check](Checkout::Check) now, because one of its queries was
    /// denied. The denial may mean that the user was dropped. If the check waited for this connection's next checkout,
    /// the user's other connections could each fail a query in the meantime.
    pub fn check_in(&self, login: &Login) -> bool {
        if !login.is_denied() || !self.rules.is_active(Rule::DenialsAreChecked) {
            return false;
        }
        login.begin_check(self.epoch())
    }

    /// Records that [`CHECK_QUERY`] failed on a connection. The others probably have the same user, so each is checked
    /// at its next checkout.
    pub fn check_failed(&self) {
        if self.rules.is_active(Rule::FailedChecksSpread) {
            self.epoch.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Returns the oldest [generation](Login::generation) whose connections may stay open.
    ///
    /// # Errors
    /// Those of [`Kept::current`].
    pub fn oldest_generation(&self) -> Result<u64> {
        self.lock_and_update_users().map(|(users, now)| users.oldest_generation(now))
    }

    /// Returns the current database user's login if an ownership check is due. Only leased users are checked.
    ///
    /// Log in with it outside the pool, in the background, and pass the result of [`OWNERSHIP_QUERY`] to
    /// [`PoolCredential::record_ownership`]. Ignore a failure.
    pub fn ownership_check(&self) -> Option<Login> {
        if !self.kept.is_leased() {
            return None;
        }
        let (users, now) = self.lock_and_update_users().ok()?;
        let value = users.accepted_value(now)?;
        let is_due = self.lock_schedule().claim_check(value.generation, now.monotonic);
        Login::new(value, self.epoch()).ok().filter(|_| is_due)
    }

    /// Records the result of an [ownership check](PoolCredential::ownership_check), and
    /// [warns](Notice::UserOwnsObjects) once if the user owns any objects.
    pub fn record_ownership(&self, login: &Login, session_user: &str, objects: u64) {
        // Don't warn if the session runs as a different user. A database proxy may map every login to one permanent
        // user, which is allowed to own the tables.
        let is_other_user = session_user != login.username();
        if objects == 0 || is_other_user {
            return;
        }
        let is_first = self.lock_schedule().take_warning();
        if is_first {
            self.kept.host().notice(&Notice::UserOwnsObjects { user: session_user, objects });
        }
    }

    fn lock_schedule(&self) -> MutexGuard<'_, Schedule> {
        self.ownership.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the users and updates them from the kept credential. Also returns the current time.
    fn lock_and_update_users(&self) -> Result<(MutexGuard<'_, UserRollover>, Now)> {
        let now = self.kept.host().now();
        // Read the credential before locking. Reading it may log a warning, and a log handler that uses the pool would
        // deadlock.
        let current = self.kept.current_with_expiry(now);
        let mut users = self.lock_users();
        match current {
            Ok((value, use_until)) => users.update(value, use_until, now),
            // During a long outage, the last user may still work, so keep it instead of failing every connection.
            Err(error) if error.code() == Code::CredentialExpired => users.expire(),
            Err(error) => {
                users.withdraw();
                return Err(error);
            }
        }
        Ok((users, now))
    }

    fn lock_users(&self) -> MutexGuard<'_, UserRollover> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn epoch(&self) -> usize {
        self.epoch.load(Ordering::Acquire)
    }
}

impl<H> fmt::Debug for PoolCredential<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PoolCredential").field(&self.kept).finish()
    }
}
