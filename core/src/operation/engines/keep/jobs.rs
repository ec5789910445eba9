//! Sends the requests that fetch, renew and revoke a kept credential.

use std::time::Duration;

use super::Task;
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::observe::Initiator;
use crate::operation::{Certificate, Leased, ReadOptions};
use crate::secret::{SecretValue, json_object};
use crate::session::kept::Source;
use crate::session::kept::upkeep::{Job, JobResult, Lease};
use crate::uri::EngineUri;

/// How often a KVv2 secret is read again.
const SECRET_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// The longest time between two reads of a static role. Waiting for the TTL isn't enough, because an operator can
/// rotate the password early.
const STATIC_ROLE_POLL_INTERVAL: Duration = Duration::from_secs(300);

/// How long after its TTL a static role's password may still be valid: OpenBao checks for due rotations every 5 s.
const ROTATION_DELAY: Duration = Duration::from_secs(5);

impl<H: Host + Clone> Task<H> {
    /// Runs a job, and reports its result to the upkeep state machine. `number` is the ID that the state machine gave
    /// to the job.
    pub(super) async fn run_job(&self, job: Job, number: u64, deadline: Duration, caller: Initiator) {
        let uri = self.entry.source.uri();
        let name = match job {
            Job::Fetch => "keep.fetch",
            Job::Renew(_) => "keep.renew",
            Job::Revoke(_) => "keep.revoke",
        };
        let result = self.client.span_for(caller, name, &uri).run(self.execute(job, deadline)).await;
        let now = self.client.host.now();
        let mut jitter = [0];
        self.client.host.random(&mut jitter);
        let warning = self.entry.with(|state| state.upkeep.finish(number, result, now, u8::from_ne_bytes(jitter)));
        if let Some(mut error) = warning {
            if error.code() == Code::RequestRejected {
                // Replace the default advice, which points to the server's message: a warning must not contain that
                // message.
                error =
                    error.with_advice("check the role; if you call lease or issue, the error has OpenBao's message");
            }
            let error = error.to_warning();
            self.client.host.notice(&Notice::UpkeepFailed { name: self.client.shared.name(&uri), error: &error });
        }
    }

    async fn execute(&self, job: Job, deadline: Duration) -> Result<JobResult> {
        match (job, &self.entry.source) {
            (Job::Fetch, _) => self.fetch(deadline).await,
            (Job::Renew(id), Source::Database(uri)) => {
                let lease = self.client.begin_with_deadline(deadline).renew_lease(uri, &id, None).await;
                lease.map(|lease| JobResult::Renewed {
                    ttl: Duration::from_secs(lease.lease_duration),
                    is_renewable: lease.renewable,
                })
            }
            (Job::Revoke(ids), Source::Database(uri)) => Ok(self.revoke(uri, ids, deadline).await),
            _ => Err(Error::new(Code::Internal).because("only a database credential has a lease")),
        }
    }

    async fn fetch(&self, deadline: Duration) -> Result<JobResult> {
        let client = &self.client;
        match &self.entry.source {
            Source::Secret(uri) => {
                let client = client.timeout(deadline.saturating_sub(self.now().monotonic));
                // Bypass the cache with a `max_age` of zero. A cached value would hide a change until it expires.
                let value = client.read_untraced(uri, ReadOptions::new().max_age(Duration::ZERO)).await?.into_value();
                Ok(JobResult::Read { value, ttl: Duration::MAX, interval: SECRET_POLL_INTERVAL })
            }
            Source::Database(uri) => {
                let leased = client.begin_with_deadline(deadline).create_lease(uri).await?;
                Ok(if uri.is_static_role() { static_role_result(leased) } else { dynamic_role_result(leased) })
            }
            Source::Certificate(uri, request) => {
                let started = client.host.now().wall;
                let (certificate, lease) = client.begin_with_deadline(deadline).issue_certificate(uri, request).await?;
                let ttl = Duration::from_secs(certificate.expiration).saturating_sub(started);
                // With `generate_lease`, OpenBao revokes the certificate when its lease expires, which may come first.
                let ttl = lease.map_or(ttl, |lease| lease.min(ttl));
                // Don't track the lease. It can't be renewed, and closing the handle must not revoke it, because the
                // certificate may still be in use from a PEM file.
                Ok(JobResult::Created { value: certificate_value(certificate), ttl, lease: None })
            }
        }
    }

    async fn revoke(&self, uri: &EngineUri, ids: Vec<String>, deadline: Duration) -> JobResult {
        for id in ids {
            // Stop at the first failure: a denial or an outage would affect the remaining leases too.
            if let Err(error) = self.client.begin_with_deadline(deadline).revoke_lease(uri, &id).await {
                self.warn_not_revoked(&error.to_warning());
                break;
            }
        }
        JobResult::Revoked
    }

    /// Warns that a lease wasn't revoked when its handle was closed. Warns only once per credential.
    pub(super) fn warn_not_revoked(&self, error: &str) {
        let has_warned = self.entry.with(|state| std::mem::replace(&mut state.has_warned, true));
        if !has_warned {
            let uri = self.entry.source.uri();
            self.client.host.notice(&Notice::LeaseNotRevoked { uri: self.client.shared.name(&uri), error });
        }
    }
}

fn dynamic_role_result(Leased { value, lease_id, lease_duration, renewable }: Leased) -> JobResult {
    // Don't renew a credential that is a client certificate. The certificate expires after the lease's initial TTL,
    // even if the lease is extended.
    let is_renewable = renewable && value.expose().get("client_certificate").is_none();
    let lease = Some(Lease { id: lease_id, is_renewable });
    JobResult::Created { value, ttl: Duration::from_secs(lease_duration), lease }
}

fn static_role_result(Leased { mut value, lease_duration, .. }: Leased) -> JobResult {
    // Remove the `ttl` field: it counts down, so each response would look like a new value.
    if let Some(fields) = value.expose_mut().as_object_mut() {
        fields.remove("ttl");
    }
    let ttl = Duration::from_secs(lease_duration);
    JobResult::Read { value, ttl: ttl.saturating_add(ROTATION_DELAY), interval: ttl.min(STATIC_ROLE_POLL_INTERVAL) }
}

fn certificate_value(mut certificate: Certificate) -> SecretValue {
    let fields = [
        ("certificate", certificate.certificate.into()),
        ("ca_chain", certificate.ca_chain.into()),
        ("private_key", certificate.private_key.take()),
        ("private_key_type", certificate.private_key_type.into()),
        ("serial_number", certificate.serial_number.into()),
        ("expiration", certificate.expiration.into()),
    ];
    json_object(fields).into()
}
