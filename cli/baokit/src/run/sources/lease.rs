//! A database credential or a certificate, and the references to its fields.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baokit::uri::{Engine, unescape};
use baokit::{CertificateRequest, Client, Kept, SecretValue};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::Values;
use crate::error::{self, Error, Result};
use crate::run::reference::Reference;
use crate::uri;

const EXPIRY_CHECK: Duration = Duration::from_millis(500);
/// How long a replacement may take before the credential counts as expired. A static role is read only after its
/// rotation, and a revoked lease is replaced only after it was noticed.
const GRACE: Duration = Duration::from_secs(2);
/// The same after the wall clock has jumped. Only the server knows whether that clock is right, and after a pause of
/// the machine, the network may need a moment.
const GRACE_AFTER_JUMP: Duration = Duration::from_secs(30);

pub struct Lease<'a> {
    kept: Kept,
    /// The references, with their names in messages. All get their values from one generation.
    fields: Vec<(&'a Reference, &'a str)>,
    /// The last generation that was returned.
    generation: u64,
    /// When that generation expires, in seconds since the Unix epoch.
    expires_at: Option<u64>,
    /// When an earlier generation expires, if the command still has it.
    previous_expires_at: Option<u64>,
    /// When the credential was last seen valid, on both clocks.
    valid_at: (Instant, SystemTime),
    invalid_since: Option<Instant>,
    has_expired: bool,
}

impl<'a> Lease<'a> {
    /// `uri` has no `#key`.
    pub async fn open(client: &Client, uri: &str, fields: Vec<(&'a Reference, &'a str)>) -> Result<Self> {
        let kept = keep(client, uri).await.map_err(|error| error.context(name(&fields)))?;
        Ok(Self {
            kept,
            fields,
            generation: 0,
            expires_at: None,
            previous_expires_at: None,
            valid_at: (Instant::now(), SystemTime::now()),
            invalid_since: None,
            has_expired: false,
        })
    }

    pub fn is_replaced(&self) -> bool {
        self.kept.current().is_ok_and(|credential| credential.generation > self.generation)
    }

    /// Returns the certificate's serial number if a reference selects `key` of it.
    pub fn serial_number_with(&self, key: &str) -> Option<String> {
        self.fields.iter().find(|(reference, _)| reference.uri.split_once('#').is_some_and(|(_, it)| it == key))?;
        Some(self.kept.current().ok()?.value.expose().get("serial_number")?.to_string())
    }

    /// Adds the current credential's fields to `values`.
    pub fn take(&mut self, values: &mut Values) -> Result<()> {
        let credential = self.kept.current()?;
        self.previous_expires_at = self.previous_expires_at.or(self.expires_at);
        (self.generation, self.expires_at) = (credential.generation, credential.expires_at);
        for (reference, name) in &self.fields {
            values.insert((*reference).clone(), select(&credential.value, reference).map_err(|it| it.context(name))?);
        }
        Ok(())
    }

    pub fn mark_delivered(&mut self) {
        self.previous_expires_at = None;
    }

    /// Fails if the command still has an earlier generation, and that has expired.
    pub fn check_delivered(&self) -> Result<()> {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        if self.previous_expires_at.is_some_and(|expiry| expiry <= now) {
            let message = format!("{} has expired, and its replacement can't be written", name(&self.fields));
            return Err(Error::new(error::UNAVAILABLE, message));
        }
        Ok(())
    }

    /// Waits for a new credential. Fails once if the old one expires first. It is safe to drop the future.
    pub async fn change(&mut self) -> Result<()> {
        loop {
            match self.kept.current() {
                Ok(credential) if credential.generation > self.generation => return Ok(()),
                Ok(credential) => {
                    (self.expires_at, self.invalid_since, self.has_expired) = (credential.expires_at, None, false);
                    self.valid_at = (Instant::now(), SystemTime::now());
                }
                Err(error) => {
                    let is_overdue = self.invalid_since.get_or_insert_with(Instant::now).elapsed() >= self.grace();
                    if is_overdue && !std::mem::replace(&mut self.has_expired, true) {
                        let message = format!("{} has expired: {}", name(&self.fields), Error::from(error));
                        return Err(Error::new(error::UNAVAILABLE, message));
                    }
                    tokio::time::sleep(EXPIRY_CHECK).await;
                    continue;
                }
            }
            // The loop checks the outcome.
            let _ = timeout(EXPIRY_CHECK, self.kept.next_change(self.generation)).await;
        }
    }

    fn grace(&self) -> Duration {
        let (monotonic, wall) = self.valid_at;
        let jump = wall.elapsed().unwrap_or_default().saturating_sub(monotonic.elapsed());
        if jump > GRACE { GRACE_AFTER_JUMP } else { GRACE }
    }

    /// Waits briefly for the replacement of a credential that has just expired.
    pub async fn settle(&self) {
        if !self.has_expired {
            // `change` reports a credential that stays invalid.
            let _ = timeout(GRACE, self.kept.next_change(0)).await;
        }
    }

    pub async fn close(&self, limit: Duration) {
        self.kept.close_within(limit).await;
    }

    pub fn abandon(self) {
        let expiry = self.kept.current().ok().and_then(|credential| credential.expires_at);
        if let (Some(seconds), Some((reference, _))) = (expiry, self.fields.first()) {
            let (role, time) =
                (uri::names(&reference.uri), humantime::format_rfc3339(UNIX_EPOCH + Duration::from_secs(seconds)));
            log::warn!("the credential of {role} expires at {time}; `baokit run --template` keeps it valid");
        }
        // Dropping the handle would revoke the lease.
        std::mem::forget(self.kept);
    }
}

fn name<'a>(fields: &[(&Reference, &'a str)]) -> &'a str {
    fields.first().map_or("", |(_, name)| name)
}

async fn keep(client: &Client, uri: &str) -> Result<Kept> {
    if uri::issuer(uri) != Some(Engine::Pki) {
        return Ok(client.keep(uri).await?);
    }
    let (role, query) = uri.split_once('?').unwrap_or((uri, ""));
    Ok(client.keep_certificate(role, &certificate_request(query)?).await?)
}

fn certificate_request(query: &str) -> Result<CertificateRequest> {
    let usage = || {
        Error::usage(
            "a certificate's URI is openbao+pki://MOUNT/ROLE?common_name=NAME#KEY; before the #, it may have \
             &alt_names=A,B, &ip_sans=A,B, &uri_sans=A,B and &ttl=24h, each once",
        )
    };
    let mut parameters = std::collections::BTreeMap::new();
    for parameter in query.split('&') {
        let (name, value) = parameter.split_once('=').ok_or_else(usage)?;
        if parameters.insert(name, unescape(value)).is_some() {
            return Err(usage());
        }
    }
    let request = CertificateRequest::new(parameters.remove("common_name").ok_or_else(usage)?);
    parameters.iter().try_fold(request, |request, (name, value)| match *name {
        "alt_names" => Ok(request.alt_names(value.split(','))),
        "ip_sans" => Ok(request.ip_sans(value.split(','))),
        "uri_sans" => Ok(request.uri_sans(value.split(','))),
        "ttl" => Ok(request.ttl(crate::run::parse_duration(value).ok_or_else(usage)?)),
        _ => Err(usage()),
    })
}

/// Returns the keys of a value. A certificate gets `issuing_ca`, and its chain as one PEM text.
fn fields(value: &SecretValue, reference: &Reference) -> SecretValue {
    let mut fields = value.clone();
    if let Some(keys) = fields.expose_mut().as_object_mut().filter(|_| reference.issuer() == Some(Engine::Pki))
        && let Some(Value::Array(chain)) = keys.get("ca_chain").cloned()
    {
        keys.extend(chain.first().map(|issuer| ("issuing_ca".to_owned(), issuer.clone())));
        let chain: Vec<_> = chain.iter().filter_map(Value::as_str).collect();
        keys.insert("ca_chain".to_owned(), chain.join("\n").into());
    }
    fields
}

/// Returns the key of a credential that the reference names, or all of it.
fn select(credential: &SecretValue, reference: &Reference) -> Result<Option<SecretValue>> {
    let Some((_, key)) = reference.uri.split_once('#') else { return Ok(Some(credential.clone())) };
    let fields = fields(credential, reference);
    let fields = fields.expose();
    match fields.get(&*unescape(key)).filter(|value| !value.is_null()) {
        Some(value) => Ok(Some(value.into())),
        None if reference.is_optional => Ok(None),
        None => {
            let keys: Vec<_> = fields.as_object().into_iter().flatten().map(|(key, _)| key.as_str()).collect();
            Err(Error::new(error::NOT_FOUND, format!("the credential has no key {key:?}: use {}", keys.join(" or "))))
        }
    }
}
