//! Leases of dynamic secrets by their ids, and the answer that holds one.

use std::fmt;
use std::ops::Deref;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Sys;
use crate::call::{Answer, Call, Replay, whole_seconds};
use crate::error::Result;
use crate::host::Host;
use crate::secret::SecretValue;

impl<H: Host> Sys<'_, H> {
    /// Renews a lease for this long from now, up to the engine's limit, or for its original length if no increment is
    /// given. The time is rounded up to whole seconds. A short increment shortens the lease.
    ///
    /// End point: `POST sys/leases/renew`. It may be sent again.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"lease_id":"database/creds/app/x","lease_duration":3600,"renewable":true}"#);
    /// use std::time::Duration;
    ///
    /// let lease = client.sys().renew_lease("database/creds/app/x", Some(Duration::from_secs(3600))).await?;
    /// println!("good for {} s more", lease.lease_duration); // what the engine allowed
    /// # assert_eq!(lease.lease_duration, 3600);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::NotFound`](crate::Code::NotFound) where there is no such lease, or no more;
    /// [`Code::RequestRejected`](crate::Code::RequestRejected) where it can't be renewed, as those of tokens.
    pub async fn renew_lease(self, lease_id: &str, increment: Option<Duration>) -> Result<Lease> {
        // An increment counts from the renewal, so a second one lengthens the lease no further. 0 is as if none were given.
        let body = json!({ "lease_id": lease_id, "increment": increment.map_or(0, whole_seconds) });
        self.run(Call::post("sys/leases/renew", Replay::Repeatable, body, Answer::document)?).await
    }

    /// Revokes a lease and what belongs to it, such as a database user. The server does this after it has answered, and
    /// retries if it fails. A missing lease is no error.
    ///
    /// End point: `POST sys/leases/revoke`. It may be sent again.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"null"#);
    /// client.sys().revoke_lease("database/creds/app/x").await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn revoke_lease(self, lease_id: &str) -> Result<()> {
        let body = json!({ "lease_id": lease_id });
        self.run(Call::post("sys/leases/revoke", Replay::Repeatable, body, Answer::nothing)?).await
    }

    /// Reads what the server knows about a lease.
    ///
    /// End point: `POST sys/leases/lookup`.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"data":{"id":"database/creds/app/x","issue_time":"2026-01-01T00:00:00Z","expire_time":"2026-01-01T01:00:00Z","last_renewal":null,"renewable":true,"ttl":3600}}"#);
    /// let lease = client.sys().lookup_lease("database/creds/app/x").await?;
    /// assert!(lease.renewable && lease.ttl > 0); // seconds
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::NotFound`](crate::Code::NotFound) where there is no such lease, or no more.
    pub async fn lookup_lease(self, lease_id: &str) -> Result<LeaseInfo> {
        let body = json!({ "lease_id": lease_id });
        self.run(Call::post("sys/leases/lookup", Replay::Harmless, body, Answer::data)?).await
    }
}

/// The lease of a dynamic secret, as the answer that made or renewed it says.
/// See [`Sys::renew_lease`](crate::Sys::renew_lease).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lease {
    /// Its id, by which it is renewed and revoked. It is no secret, and tells what it was made for.
    pub lease_id: String,
    /// Seconds until it expires. It is revoked earlier if the token that created it expires.
    pub lease_duration: u64,
    /// Whether a renewal can lengthen it.
    pub renewable: bool,
}

/// What the server knows about a lease. See [`Sys::lookup_lease`](crate::Sys::lookup_lease).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeaseInfo {
    /// The id.
    pub id: String,
    /// When it was made: RFC 3339.
    pub issue_time: String,
    /// When it ends: RFC 3339; none where it does not.
    pub expire_time: Option<String>,
    /// When it was last renewed: RFC 3339; none where it never was.
    pub last_renewal: Option<String>,
    /// Whether a renewal can lengthen it.
    pub renewable: bool,
    /// Seconds that are left, 0 or less where it is over and about to be revoked.
    pub ttl: i64,
}

/// The answer to any request: the whole JSON document, and its lease if there is one.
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
    /// The id of the lease, for [`Sys::renew_lease`] and [`Sys::revoke_lease`]; none where there is no lease, as of
    /// what KV stores.
    #[must_use]
    pub fn lease_id(&self) -> Option<&str> {
        self.0.expose().get("lease_id")?.as_str().filter(|id| !id.is_empty())
    }

    /// Seconds that the answer is good for, 0 where nobody says. An engine may name a time without a lease.
    ///
    /// This is the server's figure. A lease is revoked earlier if the token that created it expires.
    #[must_use]
    pub fn lease_duration(&self) -> u64 {
        self.0.expose().get("lease_duration").and_then(serde_json::Value::as_u64).unwrap_or_default()
    }

    /// Whether the lease can be renewed.
    #[must_use]
    pub fn is_renewable(&self) -> bool {
        self.0.expose().get("renewable").and_then(serde_json::Value::as_bool).unwrap_or_default()
    }

    /// The document alone.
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
