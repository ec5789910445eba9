//! Detects that a temporary user owns database objects, and decides when to look for them.
//!
//! PostgreSQL can't drop such a user, and denies the next user access to its objects. Without a warning, the problem
//! would appear only when the credential is replaced, perhaps a day later.

use std::time::Duration;

/// Returns a row if the session runs as another role than its user, as after `ALTER ROLE … SET ROLE`. That role then
/// owns what the session creates. The query works only on PostgreSQL.
pub const SWITCHED_ROLE_QUERY: &str = "SELECT 1 WHERE current_user <> session_user";

/// Returns the session's user, and how many objects that user owns in the session's database, including large objects.
/// Temporary objects don't count, because they are dropped with their session. Default privileges and user mappings
/// don't count either: the role's creation statements create them, and the next user doesn't need them. The query works
/// only on PostgreSQL.
pub const OWNERSHIP_QUERY: &str = "\
SELECT session_user::text, count(*)::int FROM pg_shdepend
WHERE refclassid = 'pg_authid'::regclass AND deptype = 'o'
AND refobjid = (SELECT oid FROM pg_roles WHERE rolname = session_user)
AND CASE
WHEN dbid = 0 THEN true
WHEN dbid <> (SELECT oid FROM pg_database WHERE datname = current_database()) THEN false
WHEN classid IN ('pg_default_acl'::regclass, 'pg_user_mapping'::regclass) THEN false
WHEN classid = 'pg_largeobject'::regclass THEN true
ELSE (SELECT identity IS NOT NULL AND coalesce(schema, '') !~ '^pg_temp' FROM pg_identify_object(classid, objid, 0))
END";

/// The time between a user's first login and its first check.
const INITIAL_CHECK_DELAY: Duration = Duration::from_secs(1);

/// The longest time between two checks.
const MAX_CHECK_DELAY: Duration = Duration::from_secs(15 * 60);

/// The schedule of a pool's ownership checks. Most objects are created at startup, so checks start early, and each
/// pause is three times as long as the previous one.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The generation of the user that `due` applies to.
    generation: u64,
    due: Duration,
    pause: Duration,
    has_warned: bool,
}

impl Schedule {
    /// Returns `true` if a check of the user `generation` is due, and schedules the next one.
    pub fn claim_check(&mut self, generation: u64, now: Duration) -> bool {
        if generation != self.generation {
            self.generation = generation;
            self.schedule_after(INITIAL_CHECK_DELAY, now);
        }
        let is_due = now >= self.due && !self.has_warned;
        if is_due {
            self.schedule_after(self.pause.saturating_mul(3).min(MAX_CHECK_DELAY), now);
        }
        is_due
    }

    /// Stops further checks. Returns `true` only on the first call, so that the caller warns once.
    pub fn take_warning(&mut self) -> bool {
        !std::mem::replace(&mut self.has_warned, true)
    }

    fn schedule_after(&mut self, pause: Duration, now: Duration) {
        self.pause = pause;
        self.due = now.saturating_add(pause);
    }
}
