//! Database credentials and their leases.

use std::time::Duration;

use serde_json::{Value, json};

use super::parse_fields;
use crate::call::engine::EngineAction;
use crate::call::{Call, RetrySafety, ServerResponse, ceil_seconds};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::operation::sys::Lease;
use crate::operation::{Client, Operation};
use crate::rules::Rule;
use crate::secret::SecretValue;
use crate::uri::{EngineUri, escape, unescape};

/// A database credential and its lease.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Leased {
    /// The credential, usually `username` and `password`.
    pub value: SecretValue,
    /// The ID for renewing or revoking the lease. It is empty for a static role.
    pub lease_id: String,
    /// The seconds until the lease or the token that created it expires, or until a static role is rotated.
    pub lease_duration: u64,
    /// Whether the lease can be renewed.
    pub renewable: bool,
}

impl<H: Host> Client<H> {
    /// Creates a database user (`openbao+database://database/app`), or reads a static role
    /// (`openbao+database://database/static-creds/app`). [`Client::keep`] also renews and replaces it.
    ///
    /// OpenBao revokes the lease when the client's token expires, so the client first renews or replaces a token that
    /// has less than two thirds of its TTL left.
    ///
    /// Endpoint: `GET mount/creds/role`, or `GET mount/static-creds/role`.
    ///
    /// # Errors
    /// [`NotFound`](Code::NotFound) for an unknown role; [`NotSupported`](Code::NotSupported) with an inline login or a
    /// limited-use token; [`Indeterminate`](Code::Indeterminate) if the response was lost, in which case a user may
    /// exist until its lease expires.
    pub async fn lease(&self, uri: impl AsRef<str>) -> Result<Leased> {
        let uri = uri.as_ref();
        self.span("lease", uri).run(async { self.begin().create_lease(&self.parse_lease_uri(uri)?).await }).await
    }

    /// Renews a lease of the role `uri` for `increment` from now, by default the role's TTL.
    ///
    /// A lease expires with the token that created it, and only the client that holds that token knows when that is. So
    /// for another client's lease, the reported duration is 0. The exception is a client whose own token is a batch
    /// token or never expires.
    ///
    /// Endpoint: `POST sys/leases/renew`.
    ///
    /// # Errors
    /// [`NotFound`](Code::NotFound) if the lease was revoked or belongs to another role;
    /// [`RequestRejected`](Code::RequestRejected) if it can't be renewed; [`ServerError`](Code::ServerError) if
    /// PostgreSQL is down.
    pub async fn renew_lease(
        &self,
        uri: impl AsRef<str>,
        lease_id: &str,
        increment: Option<Duration>,
    ) -> Result<Lease> {
        let uri = uri.as_ref();
        self.span("renew_lease", uri)
            .run(async { self.begin().renew_lease(&self.parse_lease_uri(uri)?, lease_id, increment).await })
            .await
    }

    /// Revokes a lease of the role `uri`, which drops its database user.
    ///
    /// Endpoint: `POST sys/leases/revoke`, or `POST sys/leases/revoke/mount/creds/role/id` if that is denied.
    ///
    /// # Errors
    /// [`NotFound`](Code::NotFound) if the lease belongs to another role; [`PermissionDenied`](Code::PermissionDenied),
    /// since the `default` policy allows neither endpoint.
    pub async fn revoke_lease(&self, uri: impl AsRef<str>, lease_id: &str) -> Result<()> {
        let uri = uri.as_ref();
        self.span("revoke_lease", uri)
            .run(async { self.begin().revoke_lease(&self.parse_lease_uri(uri)?, lease_id).await })
            .await
    }
}

impl<H: Host> Operation<'_, H> {
    pub(in crate::operation) async fn create_lease(self, uri: &EngineUri) -> Result<Leased> {
        parse_fields(uri, self.call_engine(uri, EngineAction::Lease, &SecretValue::default()).await?, |mut fields| {
            let value = Some(fields.take("value")).filter(|value| value.expose().is_object())?;
            let Lease { lease_id, lease_duration, renewable } = fields.parse()?;
            let lease_duration =
                if uri.is_static_role() { value.expose().get("ttl")?.as_u64()? } else { lease_duration };
            (lease_id.is_empty() == uri.is_static_role()).then_some(Leased {
                value,
                lease_id,
                lease_duration,
                renewable,
            })
        })
    }

    pub(in crate::operation) async fn renew_lease(
        self,
        uri: &EngineUri,
        lease_id: &str,
        increment: Option<Duration>,
    ) -> Result<Lease> {
        let body = match increment {
            Some(Duration::ZERO) => {
                let reason = "it must be positive: omit it for the role's TTL";
                return Err(Error::new(Code::InvalidValue).about("increment").because(reason));
            }
            Some(time) => json!({"lease_id": lease_id, "increment": format!("{}s", ceil_seconds(time))}),
            None => json!({"lease_id": lease_id}),
        };
        parse_fields(uri, self.call_engine(uri, EngineAction::RenewLease, &body.into()).await?, |fields| fields.parse())
    }

    pub(in crate::operation) async fn revoke_lease(self, uri: &EngineUri, lease_id: &str) -> Result<()> {
        self.call_engine(uri, EngineAction::RevokeLease, &json!({"lease_id": lease_id}).into()).await.map(drop)
    }

    /// Sends `call` to OpenBao. Caps the returned lease duration at the lifetime of the token that created the lease,
    /// because the lease expires with that token.
    pub(super) async fn call_database(
        &self,
        uri: &EngineUri,
        action: EngineAction,
        body: &SecretValue,
        call: Call<SecretValue>,
    ) -> Result<SecretValue> {
        let lease_id = body.expose().get("lease_id").and_then(Value::as_str);
        if let Some(lease_id) = lease_id {
            uri.check_lease(lease_id)?;
            if action == EngineAction::RevokeLease {
                return self
                    .send_revocation(lease_id, call)
                    .await
                    .map(|()| action.flatten_response(SecretValue::default()));
            }
        }
        if uri.is_static_role() {
            return Ok(action.flatten_response(self.send_engine_call(action, call).await?));
        }
        let now = self.client.host.now();
        let renewed_id = lease_id.filter(|_| action == EngineAction::RenewLease);
        let token = match self.with_session(|session| session.leases.fresh_parent(renewed_id?, now)) {
            Some(parent) => parent,
            None => self.ensure_fresh_token().await?,
        };
        let mut fields = action.flatten_response(self.send_engine_call(action, call).await?);
        let now = self.client.host.now();
        self.with_session(|session| match action {
            _ if !session.rules.is_active(Rule::LeaseExpiresWithToken) => {}
            EngineAction::Lease => session.leases.record_created_lease(&mut fields, token, now),
            _ => session.leases.record_renewed_lease(&mut fields, token, now),
        });
        Ok(fields)
    }

    async fn send_revocation(&self, lease_id: &str, call: Call<SecretValue>) -> Result<()> {
        match self.send_engine_call(EngineAction::RevokeLease, call).await {
            // Retry with the ID in the path: a policy that limits revocation to one role allows only that form.
            Err(denial) if denial.code() == Code::PermissionDenied => {
                let path =
                    lease_id.split('/').map(escape).fold("sys/leases/revoke".to_owned(), |path, it| path + "/" + &it);
                let call = Call::post(&path, RetrySafety::Repeatable, Value::Null, ServerResponse::discard_body)?;
                self.send_engine_call(EngineAction::RevokeLease, call).await
            }
            result => result.map(drop),
        }
    }
}

impl EngineUri {
    /// Checks that `lease_id` belongs to this URI's role. The tenant guard and the Secrets API's permit only cover the
    /// URI, so they would let another role's lease through. It is public for the Secrets API, and isn't part of the
    /// stable API.
    ///
    /// Returns the start of the mount path that the ID lacks, such as `team/`, or an empty string. That prefix must be
    /// the lease's namespace. The caller can only verify this by looking up the lease.
    #[doc(hidden)]
    pub fn check_lease(&self, lease_id: &str) -> Result<String> {
        // A lease ID has the form `database/creds/app/ID`. In a namespace, the path is relative to the namespace, and
        // the last segment is `ID.NAMESPACE_ID`.
        let (path, id) = lease_id.rsplit_once('/').unwrap_or_default();
        let is_namespace = |start: &&str| start.ends_with('/') && id.contains('.') && path.contains("/creds/");
        let creds = self.api_path("creds");
        match unescape(&creds).strip_suffix(path).filter(|start| start.is_empty() || is_namespace(start)) {
            Some(start) if !matches!(id, "" | "." | "..") && !self.is_static_role() => Ok(start.to_owned()),
            _ => Err(Error::new(Code::NotFound)
                .about(self.to_string())
                .because("the lease belongs to another URI")
                .with_advice("pass the URI of the role that issued it")),
        }
    }
}
