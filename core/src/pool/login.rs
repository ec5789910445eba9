//! The user of one connection, and what the database's errors say about it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::error::{Code, Error, Result};
use crate::session::kept::KeptValue;

/// The SQLSTATEs of a rejected login.
const REJECTED_LOGIN_SQLSTATES: [&str; 2] = ["28000", "28P01"];

/// The SQLSTATE of most of PgBouncer's errors.
const PROTOCOL_VIOLATION: &str = "08P01";

/// The SQLSTATEs of a missing grant and of an unknown role, which an open connection gets after its user was dropped.
const DENIED_QUERY_SQLSTATES: [&str; 2] = ["42501", "42704"];

/// The value of `checked_epoch` after a denied query. A pool's epoch starts at 1, so it never equals this value, and
/// the connection is always due for a check.
const DENIED_EPOCH: usize = 0;

/// The user and password of one connection. The pool stores it for as long as that connection is open.
#[derive(Debug)]
pub struct Login {
    value: Arc<KeptValue>,
    /// The value of `PoolCredential::epoch` when the connection was last known to work. If the two differ, the
    /// connection must be checked.
    checked_epoch: AtomicUsize,
}

impl Login {
    pub(super) fn new(value: Arc<KeptValue>, epoch: usize) -> Result<Self> {
        if value.expose_field("username").and(value.expose_field("password")).is_err() {
            let error = Error::new(Code::WrongType).because("the kept value needs the strings username and password");
            return Err(error.with_advice("keep a database role, or a secret with both keys"));
        }
        Ok(Self { value, checked_epoch: AtomicUsize::new(epoch) })
    }

    /// Returns the user's name.
    #[must_use]
    pub fn username(&self) -> &str {
        self.value.expose_field("username").unwrap_or_default()
    }

    /// Returns the user's password.
    #[must_use]
    pub fn expose_password(&self) -> &str {
        self.value.expose_field("password").unwrap_or_default()
    }

    /// Returns the credential's [generation](KeptValue::generation).
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.value.generation
    }

    /// Records a failed query. Returns `true` if the database denied the query. That means that either the query is
    /// wrong or the user was revoked, and the connection's next check tells which.
    pub fn query_failed(&self, sqlstate: &str) -> bool {
        let is_denial = DENIED_QUERY_SQLSTATES.contains(&sqlstate);
        if is_denial {
            self.checked_epoch.store(DENIED_EPOCH, Ordering::Release);
        }
        is_denial
    }

    pub(super) fn is_denied(&self) -> bool {
        self.checked_epoch.load(Ordering::Acquire) == DENIED_EPOCH
    }

    /// Marks the connection as checked in `epoch`. Returns `true` if it wasn't marked yet, so that the caller must run
    /// the check.
    pub(super) fn begin_check(&self, epoch: usize) -> bool {
        self.checked_epoch.swap(epoch, Ordering::AcqRel) != epoch
    }
}

/// Returns `true` if a failure to connect means that PostgreSQL, MySQL or MariaDB rejected the user or password. The
/// `message` is used only if there is no `sqlstate`, as with libpq, or if `sqlstate` is PgBouncer's catch-all code.
#[must_use]
pub fn is_rejected_login(sqlstate: Option<&str>, message: &str) -> bool {
    let is_about_role = |line: &str| {
        let after_name = line.split_once("role \"").map(|(_, rest)| rest).unwrap_or_default();
        after_name.contains("\" does not exist") || after_name.contains("\" is not permitted to log in")
    };
    // In `Access denied for user 'u'@'%' to database 'app'`, the password was accepted and only a grant is missing.
    let is_denied_by_mysql = message.contains("Access denied for user") && !message.contains(" to database ");
    match sqlstate {
        // PgBouncer uses this code for unrelated errors too, so only the message identifies a rejected login.
        Some(PROTOCOL_VIOLATION) => message.contains("authentication failed"),
        Some(sqlstate) => REJECTED_LOGIN_SQLSTATES.contains(&sqlstate),
        None => {
            message.contains("password authentication failed")
                || message.lines().any(is_about_role)
                || is_denied_by_mysql
        }
    }
}
