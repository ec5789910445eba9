//! Leases of dynamic secrets, and the responses that carry them.

use std::fmt;
use std::ops::Deref;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Sys;
use crate::call::{Call, RetrySafety, ServerResponse, ceil_seconds};
use crate::error::Result;
use crate::host::Host;
use crate::secret::SecretValue;

impl<H: Host> Sys<'_, H> {
    /// Renews a lease. It then expires `increment` from now, up to the engine's limit, so a short increment shortens
    /// it. `increment` is rounded up to whole seconds, and defaults to the lease's original duration.
    ///
    /// Endpoint: `POST sys/leases/renew`. It is safe to retry.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"lease_id":"database/creds/app/x","lease_duration":3600,"renewable":true}"#);
    /// use std::time::Duration;
    ///
    /// let lease = client.sys().renew_lease("database/creds/app/x", Some(Duration::from_secs(3600))).await?;
    /// println!("valid for another {} s", lease.lease_duration); // what the engine allowed
    /// # assert_eq!(lease.lease_duration, 3600);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::NotFound`](crate::Code::NotFound) if the lease doesn't exist or has expired;
    /// [`Code::RequestRejected`](crate::Code::RequestRejected) if it isn't renewable, such as a token's lease.
    pub async fn renew_lease(self, lease_id: &str, increment: Option<Duration>) -> Result<Lease> {
        // Safe to retry: the increment is measured from the time of renewal. 0 requests the default duration.
        let body = json!({ "lease_id": lease_id, "increment": increment.map_or(0, ceil_seconds) });
        let call =
            Call::post("sys/leases/renew", RetrySafety::Repeatable, body, ServerResponse::document)?.bypassing_cache();
        self.run_traced("sys.renew_lease", call).await
    }

    /// Revokes a lease and its resource, such as a database user. The server responds once it has done so.
    /// Succeeds if there is no such lease.
    ///
    /// Endpoint: `POST sys/leases/revoke`. It is safe to retry.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"null"#);
    /// client.sys().revoke_lease("database/creds/app/x").await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn revoke_lease(self, lease_id: &str) -> Result<()> {
        let body = json!({ "lease_id": lease_id });
        let call = Call::post("sys/leases/revoke", RetrySafety::Repeatable, body, ServerResponse::discard_body)?;
        self.run_traced("sys.revoke_lease", call).await
    }

    /// Looks up a lease.
    ///
    /// Endpoint: `POST sys/leases/lookup`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"id":"database/creds/app/x","issue_time":"2026-01-01T00:00:00Z","expire_time":"2026-01-01T01:00:00Z","last_renewal":null,"renewable":true,"ttl":3600}}"#);
    /// let lease = client.sys().lookup_lease("database/creds/app/x").await?;
    /// assert!(lease.renewable && lease.ttl > 0); // seconds
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::NotFound`](crate::Code::NotFound) if the lease doesn't exist or has expired.
    pub async fn lookup_lease(self, lease_id: &str) -> Result<LeaseInfo> {
        let body = json!({ "lease_id": lease_id });
        let call = Call::post("sys/leases/lookup", RetrySafety::Harmless, body, ServerResponse::data)?;
        self.run_traced("sys.lookup_lease", call).await
    }
}

/// The lease of a dynamic secret, as returned when it was issued or renewed.
/// See [`Sys::renew_lease`](crate::Sys::renew_lease).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lease {
    /// The ID used to renew or revoke the lease. It isn't secret, and shows what the lease was issued for.
    pub lease_id: String,
    /// The lease's TTL in seconds. The lease is revoked earlier if the token that created it expires.
    pub lease_duration: u64,
    /// Whether the lease can be renewed.
    pub renewable: bool,
}

/// The properties of a lease. See [`Sys::lookup_lease`](crate::Sys::lookup_lease).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeaseInfo {
    /// The lease ID.
    pub id: String,
    /// When the lease was issued (RFC 3339).
    pub issue_time: String,
    /// The lease's expiry time (RFC 3339), if it expires.
    pub expire_time: Option<String>,
    /// When the lease was last renewed (RFC 3339), if it has been renewed.
    pub last_renewal: Option<String>,
    /// Whether the lease can be renewed.
    pub renewable: bool,
    /// The remaining TTL in seconds. 0 or less if the lease has expired and is about to be revoked.
    pub ttl: i64,
}

/// The response to a generic request: the whole JSON document, and its lease if there is one.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Reply, SecretValue};
///
/// let document = r#"{"lease_id":"database/creds/app/x","lease_duration":3600,"renewable":true,"data":{"username":"v-1"}}"#;
/// let reply = Reply::from(serde_json::from_str::<SecretValue>(document).unwrap());
/// assert_eq!(reply.lease_id(), Some("database/creds/app/x"));
/// assert_eq!((reply.lease_duration(), reply.is_renewable()), (3600, true));
/// assert_eq!(reply.expose()["data"]["username"], "v-1");
/// ```
#[derive(Clone, Default)]
pub struct Reply(SecretValue);

impl Reply {
    /// Returns the lease ID for [`Sys::renew_lease`] and [`Sys::revoke_lease`], or `None` if there is no lease, as with
    /// KV secrets.
    #[must_use]
    pub fn lease_id(&self) -> Option<&str> {
        self.0.expose().get("lease_id")?.as_str().filter(|id| !id.is_empty())
    }

    /// Returns how many seconds the response is valid, or 0 if unspecified. An engine may set this without a lease.
    ///
    /// This is the duration that the server reported. A lease is revoked earlier if the token that created it expires.
    #[must_use]
    pub fn lease_duration(&self) -> u64 {
        self.0.expose().get("lease_duration").and_then(serde_json::Value::as_u64).unwrap_or_default()
    }

    /// Returns `true` if the lease can be renewed.
    #[must_use]
    pub fn is_renewable(&self) -> bool {
        self.0.expose().get("renewable").and_then(serde_json::Value::as_bool).unwrap_or_default()
    }

    /// Returns the JSON document.
    #[must_use]
    pub fn into_document(self) -> SecretValue {
        self.0
    }
}

impl From<SecretValue> for Reply {
    fn from(document: SecretValue) -> Self {
        Self(document)
    }
}

impl Deref for Reply {
    type Target = SecretValue;

    fn deref(&self) -> &SecretValue {
        &self.0
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Reply([redacted])")
    }
}
