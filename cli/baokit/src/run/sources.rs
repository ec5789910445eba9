//! Obtains the values of references, and waits for new ones.

use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use baokit::uri::{Engine, unescape};
use baokit::{CertificateRequest, Client, Kept, KeptValue, SecretValue};
use futures_util::future::{join_all, select_all};
use serde_json::Value;
use tokio::time::{Instant, sleep_until, timeout};

use super::references::Reference;
use super::waiting::Waiting;
use crate::error::{self, Error, Result};

/// How long an exit waits for the revocation of leases.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(5);
const EXPIRY_CHECK: Duration = Duration::from_secs(1);

/// The value of each reference, by its index. A missing optional secret is `None`.
pub type Values = BTreeMap<usize, Option<SecretValue>>;

pub struct Sources<'a> {
    client: Client,
    references: &'a [Reference],
    leases: Vec<Lease<'a>>,
    /// The interval of `--watch`.
    interval: Option<Duration>,
    last_read: Instant,
    /// Cancelled when [`Self::open`] ends.
    waiting: Option<Waiting>,
}

/// The handle of one reference. The client shares a credential between the handles for one URI.
struct Lease<'a> {
    index: usize,
    reference: &'a Reference,
    kept: Kept,
    /// The last generation that was returned.
    generation: u64,
    has_expired: bool,
}

impl<'a> Sources<'a> {
    pub fn new(
        client: Client,
        references: &'a [Reference],
        interval: Option<Duration>,
        waiting: Option<Waiting>,
    ) -> Self {
        Self { client, references, leases: Vec::new(), interval, last_read: Instant::now(), waiting }
    }

    /// Obtains all values. Call [`Self::close`] even if this fails.
    pub async fn open(&mut self) -> Result<Values> {
        let _waiting = self.waiting.take();
        // Read first, so that a missing secret doesn't cost a database user.
        let mut values = read(&self.client, self.references).await?;
        for (index, reference) in self.references.iter().enumerate().filter(|(_, it)| it.engine().is_some()) {
            let kept = keep(&self.client, reference).await.map_err(|error| error.context(reference))?;
            self.leases.push(Lease { index, reference, kept, generation: 0, has_expired: false });
        }
        for lease in &mut self.leases {
            values.insert(lease.index, lease.take(&*lease.kept.current()?)?);
        }
        Ok(values)
    }

    /// Waits until a credential is replaced, or until the next read of `--watch`. The values may be unchanged.
    pub async fn next(&mut self) -> Result<Values> {
        let poll = async {
            match self.interval {
                Some(interval) => sleep_until(self.last_read + interval).await,
                None => pending().await,
            }
            // Watching the metadata instead would need another permission.
            read(&self.client, self.references).await
        };
        let values = tokio::select! {
            () = replacement(&mut self.leases) => return self.replaced(),
            values = poll => values,
        };
        self.last_read = Instant::now();
        values
    }

    /// Returns the credentials that were replaced since the last call.
    pub fn replaced(&mut self) -> Result<Values> {
        let mut values = Values::new();
        for lease in &mut self.leases {
            if let Some(credential) = lease.kept.current().ok().filter(|it| it.generation > lease.generation) {
                values.insert(lease.index, lease.take(&credential)?);
            }
        }
        Ok(values)
    }

    /// Revokes the leases, and the token if it came from a login.
    pub async fn close(&self) {
        let revoke = async {
            join_all(self.leases.iter().map(|lease| lease.kept.close_within(REVOKE_TIMEOUT))).await;
            self.client.log_out().await
        };
        if !matches!(timeout(REVOKE_TIMEOUT, revoke).await, Ok(Ok(_))) {
            log::warn!("the revocation failed or timed out, so baokit's leases and token are left to expire");
        }
    }
}

impl Lease<'_> {
    fn take(&mut self, credential: &KeptValue) -> Result<Option<SecretValue>> {
        (self.generation, self.has_expired) = (credential.generation, false);
        select(credential, self.reference).map_err(|error| error.context(self.reference))
    }

    /// Waits for a new credential. If the old one expires first, the command keeps running, since it couldn't be
    /// restarted and may work without it.
    async fn replacement(&mut self) {
        while timeout(EXPIRY_CHECK, self.kept.next_change(self.generation)).await.is_err() {
            if self.kept.current().is_err() && !std::mem::replace(&mut self.has_expired, true) {
                log::warn!("{} has expired; the command keeps running until there is a replacement", self.reference);
            }
        }
    }
}

async fn replacement(leases: &mut [Lease<'_>]) {
    match leases {
        [] => pending().await,
        _ => select_all(leases.iter_mut().map(|lease| Box::pin(lease.replacement()))).await.0,
    }
}

/// Reads the KV secrets. The error names every reference that failed.
async fn read(client: &Client, references: &[Reference]) -> Result<Values> {
    let references = || references.iter().enumerate().filter(|(_, reference)| reference.engine().is_none());
    let uris: Vec<_> = references().map(|(_, reference)| &reference.uri).collect();
    let (mut values, mut errors) = (Values::new(), Vec::new());
    for ((index, reference), result) in references().zip(client.read_many(&uris).await?) {
        match result {
            Ok(secret) => drop(values.insert(index, Some(secret.into_value()))),
            Err(error) if reference.is_optional && error::is_missing(&error) => drop(values.insert(index, None)),
            // An outage would repeat the message for every reference.
            Err(error) if error.is_retryable() && !errors.is_empty() => {}
            Err(error) => errors.push(Error::from(error).context(reference)),
        }
    }
    errors.into_iter().reduce(Error::and).map_or(Ok(values), Err)
}

async fn keep(client: &Client, reference: &Reference) -> Result<Kept> {
    let uri = reference.uri.split('#').next().unwrap_or_default();
    if reference.engine() != Some(Engine::Pki) {
        return Ok(client.keep(uri).await?);
    }
    let usage = || Error::usage("a certificate's URI is openbao+pki://MOUNT/ROLE?common_name=NAME#KEY");
    let (role, name) = uri.split_once("?common_name=").filter(|(_, name)| !name.contains('&')).ok_or_else(usage)?;
    Ok(client.keep_certificate(role, &CertificateRequest::new(unescape(name))).await?)
}

/// Returns the key of a credential that the reference names, or all of it.
fn select(credential: &KeptValue, reference: &Reference) -> Result<Option<SecretValue>> {
    let Some((_, key)) = reference.uri.split_once('#') else { return Ok(Some(credential.value.clone())) };
    let fields = credential.value.expose();
    match fields.get(&*unescape(key)) {
        Some(Value::Array(chain)) if reference.engine() == Some(Engine::Pki) => {
            Ok(Some(chain.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("\n").into()))
        }
        Some(value) => Ok(Some(value.into())),
        None if reference.is_optional => Ok(None),
        None => {
            let keys: Vec<_> = fields.as_object().into_iter().flatten().map(|(key, _)| key.as_str()).collect();
            Err(Error::new(error::NOT_FOUND, format!("the credential has no key {key:?}: use {}", keys.join(" or "))))
        }
    }
}
