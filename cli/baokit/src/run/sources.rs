//! Obtains the values of references, and waits for new ones.

mod lease;
mod read;

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::Duration;

use baokit::{Client, SecretValue};
use futures_util::future::{join_all, select_all};
use tokio::time::{Instant, sleep_until, timeout};

use super::failures::Failures;
use super::reference::Reference;
use super::waiting::Waiting;
use crate::connection::token;
use crate::error::{Error, Result};
use crate::warnings;
use lease::Lease;

/// How long an exit waits for the revocation of leases.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The value of each reference. A missing optional secret is `None`.
pub type Values = BTreeMap<Reference, Option<SecretValue>>;

/// Each reference, with the variable or file that names it in messages.
pub type References = BTreeMap<Reference, String>;

pub enum Update {
    /// The values may be unchanged, and omit the secrets that couldn't be read.
    Values(Result<Values>),
    /// A credential has expired, and has no replacement yet.
    Expired(Error),
}

pub struct Sources<'a> {
    client: Client,
    wanted: &'a References,
    leases: Vec<Lease<'a>>,
    /// The interval of `--watch`.
    interval: Option<Duration>,
    last_read: Instant,
    failures: Failures,
    /// Cancelled when [`Self::open`] ends.
    waiting: Option<Waiting>,
}

impl<'a> Sources<'a> {
    pub fn new(client: Client, wanted: &'a References, interval: Option<Duration>, waiting: Option<Waiting>) -> Self {
        Self {
            client,
            wanted,
            leases: Vec::new(),
            interval,
            last_read: Instant::now(),
            failures: Failures::default(),
            waiting,
        }
    }

    /// Obtains all values. Call [`Self::close`] even if this fails.
    pub async fn open(&mut self) -> Result<Values> {
        let _waiting = self.waiting.take();
        // Read first, so that a missing secret doesn't cost a database user.
        let mut values = read::all(&self.client, self.wanted).await?;
        let mut roles = BTreeMap::<_, Vec<_>>::new();
        for (reference, name) in self.wanted.iter().filter(|(reference, _)| reference.issuer().is_some()) {
            roles.entry(reference.uri.split('#').next().unwrap_or_default()).or_default().push((reference, &**name));
        }
        for (uri, fields) in roles {
            self.leases.push(Lease::open(&self.client, uri, fields).await?);
        }
        for lease in &mut self.leases {
            lease.take(&mut values)?;
        }
        self.warn_if_keys_mismatch();
        Ok(values)
    }

    fn warn_if_keys_mismatch(&self) {
        let with = |key| self.leases.iter().filter_map(|lease| lease.serial_number_with(key)).collect::<BTreeSet<_>>();
        let (certificates, keys) = (with("certificate"), with("private_key"));
        if !certificates.is_subset(&keys) && !keys.is_subset(&certificates) {
            log::warn!("a #private_key doesn't belong to any #certificate: give both URIs the same parameters");
        }
    }

    /// Returns the task that keeps the token valid, if it is needed later or `is_passed` to the command.
    pub fn token_upkeep(&self, is_passed: bool) -> Option<impl Future<Output = ()> + use<>> {
        let is_needed = is_passed || self.interval.is_some() || !self.leases.is_empty();
        is_needed.then(|| token::keep_alive(self.client.clone()))
    }

    /// Waits until a credential is replaced or expires, or until the next read of `--watch`.
    pub async fn next(&mut self) -> Update {
        let poll = async {
            match self.interval {
                Some(interval) => sleep_until(self.last_read + interval).await,
                None => pending().await,
            }
            // Watching the metadata instead would need another permission.
            read::available(&self.client, self.wanted).await
        };
        let change = async {
            match &mut *self.leases {
                [] => pending().await,
                leases => select_all(leases.iter_mut().map(|lease| Box::pin(lease.change()))).await.0,
            }
        };
        let (values, errors) = tokio::select! {
            change = change => return self.on_change(change).await,
            read = poll => read,
        };
        self.last_read = Instant::now();
        self.failures.report(&errors);
        Update::Values(Ok(values))
    }

    async fn on_change(&mut self, change: Result<()>) -> Update {
        if let Err(error) = change {
            return Update::Expired(error);
        }
        // After a pause, all credentials expire together. Don't restart the command with only one of them replaced.
        join_all(self.leases.iter().map(Lease::settle)).await;
        Update::Values(self.replaced())
    }

    /// Returns the credentials that were replaced since the last call.
    pub fn replaced(&mut self) -> Result<Values> {
        let mut values = Values::new();
        self.leases.iter_mut().filter(|lease| lease.is_replaced()).try_for_each(|lease| lease.take(&mut values))?;
        Ok(values)
    }

    /// Records that the command has the newest credentials.
    pub fn mark_delivered(&mut self) {
        self.leases.iter_mut().for_each(Lease::mark_delivered);
    }

    /// Fails if a credential has expired while its replacement wasn't delivered.
    pub fn check_delivered(&self) -> Result<()> {
        self.leases.iter().try_for_each(Lease::check_delivered)
    }

    /// Leaves the credentials valid until they expire, and says when that is.
    pub fn abandon(self) {
        self.leases.into_iter().for_each(Lease::abandon);
    }

    /// Revokes the leases, and the token if it came from a login.
    pub async fn close(&self) {
        let mut held = warnings::hold();
        let revoke = async {
            join_all(self.leases.iter().map(|lease| lease.close(REVOKE_TIMEOUT))).await;
            // A policy may deny revoking a lease. Then the logout does it, unless the token is a batch token.
            let logs_in = token::Source::of(&self.client) == token::Source::Login;
            let revokes_leases = logs_in
                && !held.is_empty()
                && self.client.lookup_self().await.is_ok_and(|token| !token.accessor().is_empty());
            self.client.log_out().await.map(|()| revokes_leases)
        };
        match timeout(REVOKE_TIMEOUT, revoke).await {
            Ok(Ok(true)) => held.discard(),
            Ok(Ok(false)) => {}
            Ok(Err(error)) => log::warn!("baokit's leases and token are left to expire: {}", Error::from(error)),
            Err(_) => log::warn!("the revocation timed out, so baokit's leases and token are left to expire"),
        }
    }
}
