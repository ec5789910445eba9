//! Limits the reported duration of a lease to the lifetime of its parent token.
//!
//! OpenBao revokes a lease when the token that created it expires, but `lease_duration` doesn't show that. Renewing the
//! lease with a newer token doesn't change its parent, and no endpoint returns the parent, so it is remembered here.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use baokit_core::{Client, Code as CoreCode, Host, SecretValue};
use serde_json::Value;

use crate::error::{Code, Error, Result};

/// The maximum number of tracked leases. Any more are treated like leases from another process.
const MAX_LEASES: usize = 20_000;

/// A snapshot of the service's own token, which is the parent of the leases that it creates.
#[derive(Clone, Debug)]
pub(crate) struct ParentToken {
    accessor: String,
    /// The token's monotonic expiry time, or `None` if OpenBao's `lease_duration` needs no correction.
    expires_at: Option<Duration>,
}

impl ParentToken {
    /// Looks up the client's token. Fails if its lifetime can't be predicted.
    pub async fn look_up<H: Host>(client: &Client<H>) -> Result<Self> {
        let sent = client.host().now().monotonic;
        let token = client.lookup_self().await.map_err(|error| match error.code() {
            CoreCode::PermissionDenied => {
                error.because("leases expire with the service's token, so it must be able to look it up")
            }
            _ => error,
        })?;
        if token.num_uses() > 0 {
            let reason = "the service's token has limited uses, and OpenBao would revoke the lease after the last one; \
                          leases need token_num_uses=0";
            return Err(Error::new(Code::OperationNotSupported).because(reason));
        }
        // Batch tokens, which have no accessor, need no correction: OpenBao already caps their leases.
        let needs_limit = token.ttl() > 0 && !token.accessor().is_empty();
        // Subtract half a second, since OpenBao rounds the TTL to the nearest second.
        let ttl = Duration::from_secs(token.ttl()).saturating_sub(Duration::from_millis(500));
        Ok(Self { accessor: token.accessor().to_owned(), expires_at: needs_limit.then(|| sent.saturating_add(ttl)) })
    }
}

#[derive(Debug)]
struct Lease {
    parent: ParentToken,
    expires_at: Duration,
}

/// The parent tokens of the leases that this process created, by lease ID.
#[derive(Debug, Default)]
pub(crate) struct Leases(Mutex<BTreeMap<String, Lease>>);

impl Leases {
    /// Records the lease that `token` created, and corrects its duration in `response`.
    pub fn created(&self, response: &mut SecretValue, token: ParentToken, now: Duration) {
        self.limit(response, now, |_| Some(token));
    }

    /// Corrects the lease duration in a renewal `response`. `token` is the token that sent the renewal.
    pub fn renewed(&self, response: &mut SecretValue, token: ParentToken, now: Duration) {
        self.limit(response, now, |parent| match parent {
            Some(parent) if parent.accessor != token.accessor => Some(parent),
            Some(_) => Some(token),
            // Another process created the lease, presumably with the same kind of token as ours. If such tokens expire,
            // the parent could expire at any moment, so report its lifetime as unknown.
            None => token.expires_at.is_none().then_some(token),
        });
    }

    /// Caps `lease_duration` in `response` at the parent's remaining lifetime, and records the lease. `find_parent`
    /// maps the recorded parent to the current one. If it returns `None`, the lease is reported as non-renewable, with
    /// a duration of 0.
    fn limit(
        &self,
        response: &mut SecretValue,
        now: Duration,
        find_parent: impl FnOnce(Option<ParentToken>) -> Option<ParentToken>,
    ) {
        let Some(response) = response.expose_mut().as_object_mut() else { return };
        let id = response.get("lease_id").and_then(Value::as_str).unwrap_or_default().to_owned();
        let granted = response.get("lease_duration").and_then(Value::as_u64).unwrap_or_default();

        let mut leases = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let parent = find_parent(leases.remove(&id).map(|lease| lease.parent));
        let duration = match parent.as_ref().map(|parent| parent.expires_at) {
            Some(Some(expires_at)) => granted.min(expires_at.saturating_sub(now).as_secs()),
            Some(None) => granted,
            None => 0,
        };
        response.insert("lease_duration".to_owned(), duration.into());
        if duration == 0 {
            response.insert("renewable".to_owned(), false.into());
        }

        if leases.len() >= MAX_LEASES {
            leases.retain(|_, lease| lease.expires_at > now);
        }
        if let Some(parent) = parent.filter(|parent| parent.expires_at.is_some() && leases.len() < MAX_LEASES) {
            leases.insert(id, Lease { parent, expires_at: now.saturating_add(Duration::from_secs(granted)) });
        }
    }
}
