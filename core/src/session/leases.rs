//! Limits the reported duration of a lease to the lifetime of its parent token.
//!
//! OpenBao revokes a lease when the token that created it expires, but `lease_duration` doesn't show that. Renewing the
//! lease with a newer token doesn't change its parent, and no endpoint returns the parent, so it is remembered here.

use std::time::Duration;

use serde_json::Value;

use crate::call::auth::TokenInfo;
use crate::expiry::Expiry;
use crate::hash::{HashMap, HashSet};
use crate::host::Now;
use crate::secret::SecretValue;

/// The maximum number of tracked leases. Further leases aren't recorded, and so are treated as if another process had
/// created them.
const MAX_LEASES: usize = 20_000;

/// A snapshot of the client's token, which is the parent of the leases that it creates.
#[derive(Clone, Debug)]
pub(crate) struct ParentToken {
    /// The token's accessor. It is empty behind a proxy with auto-auth, which removes it from the lookup response.
    accessor: String,
    /// Tells tokens apart if they have no accessor.
    creation_time: u64,
    is_batch: bool,
    /// `None` if the token never expires.
    pub expires_at: Option<Expiry>,
    /// The TTL that the token was created with.
    full_ttl: Duration,
}

impl ParentToken {
    /// Creates a snapshot from the result of a token lookup that was sent at `sent`.
    pub fn new(token: &TokenInfo, sent: Now) -> Self {
        // Subtract half a second, since OpenBao rounds the TTL to the nearest second.
        let ttl = Duration::from_secs(token.ttl()).saturating_sub(Duration::from_millis(500));
        Self {
            accessor: token.accessor().to_owned(),
            creation_time: token.creation_time,
            is_batch: token.is_batch,
            expires_at: (token.ttl() > 0).then(|| Expiry::after(sent, ttl)),
            full_ttl: Duration::from_secs(token.full_ttl),
        }
    }

    /// Postpones the expiry time to `time`, if it is earlier than that.
    pub fn extend_to(&mut self, time: Expiry) {
        if self.expires_at.is_some_and(|expires_at| expires_at.monotonic < time.monotonic) {
            self.expires_at = Some(time);
        }
    }

    /// Returns the remaining lifetime, or `None` if the token never expires.
    pub fn remaining(&self, now: Now) -> Option<Duration> {
        self.expires_at.map(|expires_at| expires_at.remaining(now))
    }

    /// Returns how long before its expiry the token is refreshed for the sake of its leases.
    fn refresh_window(&self) -> Duration {
        self.full_ttl / 3 * 2
    }

    fn is_same_token(&self, other: &Self) -> bool {
        self.accessor == other.accessor && self.creation_time == other.creation_time
    }

    /// Returns the time at which this token's leases expire with it. `None` if the token never expires, or if it is a
    /// batch token, whose leases OpenBao already caps.
    fn lease_deadline(&self) -> Option<Expiry> {
        self.expires_at.filter(|_| !self.is_batch)
    }
}

#[derive(Debug)]
struct Lease {
    parent: ParentToken,
    expires_at: Duration,
}

/// The parent tokens of the leases that this client created.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    by_id: HashMap<String, Lease>,
    /// The PKI roles whose certificates have turned out to have a lease.
    leasing_roles: HashSet<String>,
    /// The earliest time to renew or replace the token again, after an attempt failed to extend its lifetime.
    refresh_from: Expiry,
}

impl Leases {
    /// Returns `true` if `token` should be renewed or replaced before it creates or renews a lease.
    pub fn needs_refresh(&self, token: &ParentToken, now: Now) -> bool {
        // A lease expires with its token, so refresh a token that has less than two thirds of its TTL left.
        // The server has just reported the expiry, so a step of the wall clock is no reason for a login.
        let remaining = token.expires_at.map(|expires_at| expires_at.monotonic.saturating_sub(now.monotonic));
        let is_aging = remaining.is_some_and(|remaining| remaining < token.refresh_window());
        is_aging && self.refresh_from.has_passed(now)
    }

    /// Returns the recorded parent of a lease if two thirds of its TTL remain, by both clocks. A renewal then needs no
    /// lookup of the token, which would double the requests and the time at a slow server.
    pub fn fresh_parent(&self, lease_id: &str, now: Now) -> Option<ParentToken> {
        let parent = &self.by_id.get(lease_id)?.parent;
        (parent.remaining(now)? > parent.refresh_window()).then(|| parent.clone())
    }

    /// Call this after trying to refresh `token`. If it still needs a refresh, further attempts are paused for a third
    /// of its remaining lifetime.
    pub fn postpone_refresh(&mut self, token: &ParentToken, now: Now) {
        if self.needs_refresh(token, now) {
            self.refresh_from = Expiry::after(now, token.remaining(now).unwrap_or_default() / 3);
        }
    }

    /// Returns `true` if the PKI role at `path` is known to generate leases.
    pub fn role_generates_leases(&self, path: &str) -> bool {
        self.leasing_roles.contains(path)
    }

    /// Records that the PKI role at `path` generates leases.
    pub fn record_role_generates_leases(&mut self, path: &str) {
        if self.leasing_roles.len() < MAX_LEASES {
            self.leasing_roles.insert(path.to_owned());
        }
    }

    /// Records the lease that `token` created, and corrects its duration in `response`.
    pub fn record_created_lease(&mut self, response: &mut SecretValue, token: ParentToken, now: Now) {
        self.cap_duration(response, now, |_| Some(token));
    }

    /// Corrects the lease duration in a renewal `response`. `token` is the token that sent the renewal.
    pub fn record_renewed_lease(&mut self, response: &mut SecretValue, token: ParentToken, now: Now) {
        self.cap_duration(response, now, |parent| match parent {
            // Renewing a lease with a newer token doesn't move it to that token: it still expires with the old one.
            Some(parent) if !parent.is_same_token(&token) => Some(parent),
            // The parent is our current token, which may have been renewed since it was recorded.
            Some(_) => Some(token),
            // Another process created the lease, presumably with the same kind of token as ours. If that kind of token
            // caps its leases, the unknown parent could expire at any moment. Return `None` in that case, which reports
            // a duration of 0.
            None => token.lease_deadline().is_none().then_some(token),
        });
    }

    /// Caps `lease_duration` in `response` at the parent token's remaining lifetime, and records the lease.
    ///
    /// `find_parent` receives the parent that was recorded for the lease, if any, and returns the parent to use. If it
    /// returns `None`, the lease is reported as non-renewable, with a duration of 0.
    fn cap_duration(
        &mut self,
        response: &mut SecretValue,
        now: Now,
        find_parent: impl FnOnce(Option<ParentToken>) -> Option<ParentToken>,
    ) {
        let Some(response) = response.expose_mut().as_object_mut() else { return };
        let id = response.get("lease_id").and_then(Value::as_str).unwrap_or_default().to_owned();
        let granted = response.get("lease_duration").and_then(Value::as_u64).unwrap_or_default();

        let leases = &mut self.by_id;
        let recorded_parent = leases.remove(&id).map(|lease| lease.parent);
        let parent = find_parent(recorded_parent);
        let duration = match parent.as_ref().map(ParentToken::lease_deadline) {
            Some(Some(expires_at)) => granted.min(expires_at.remaining(now).as_secs()),
            Some(None) => granted,
            None => 0,
        };
        response.insert("lease_duration".to_owned(), duration.into());
        if duration == 0 {
            response.insert("renewable".to_owned(), false.into());
        }

        if leases.len() >= MAX_LEASES {
            leases.retain(|_, lease| lease.expires_at > now.monotonic);
        }
        let has_room = leases.len() < MAX_LEASES;
        // Record the lease only if its parent token limits its lifetime. Other leases need no correction.
        if let Some(parent) = parent
            && parent.lease_deadline().is_some()
            && has_room
        {
            leases.insert(id, Lease { parent, expires_at: now.monotonic.saturating_add(Duration::from_secs(granted)) });
        }
    }
}
