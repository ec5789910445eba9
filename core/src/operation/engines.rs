//! The database, transit and PKI engines. The client's typed methods and the Secrets API share [`Client::call_engine`].

mod database;
mod keep;
mod parent_token;
mod pki;
mod transit;

use super::kv::secrets_api::{SecretsApiBackend, unsupported_by_api_error};
use super::{Client, Operation};
use crate::call::engine::EngineAction;
use crate::call::object::Object;
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::route::{Route, Routing, ServedBy};
use crate::secret::SecretValue;
use crate::uri::{Engine, EngineUri, Provider};

pub use database::Leased;
pub use keep::Kept;
pub use pki::{Certificate, CertificateRequest};
pub use transit::{DataKey, MAX_BATCH, Plaintext, Transit};

impl<H: Host> Client<H> {
    /// Runs an action with OpenBao's request fields, and returns its [response fields](EngineAction::response_fields).
    /// It is public for the Secrets API, and isn't part of the stable API.
    #[doc(hidden)]
    pub async fn call_engine(&self, uri: &EngineUri, action: EngineAction, body: &SecretValue) -> Result<SecretValue> {
        self.span(action.operation_name(), &uri.to_string()).run(self.begin().call_engine(uri, action, body)).await
    }

    pub(super) fn parse_engine_uri(&self, engine: Engine, uri: &str) -> Result<EngineUri> {
        let advice = "use a client whose provider is openbao+kv2 for engines other than KV";
        self.check_provider(Provider::OpenBao).map_err(|error| error.with_advice(advice))?;
        self.settings.tenant().admit_engine(engine, uri)
    }

    /// Parses and checks the URI of a role that issues leases. A client that connects to a Secrets API accepts only
    /// roles of the database engine.
    pub(super) fn parse_lease_uri(&self, uri: &str) -> Result<EngineUri> {
        let is_other_engine =
            matches!(Engine::split_scheme(uri), Some((Engine::Lease, _))) && !self.settings.is_via_secrets_api();
        self.parse_engine_uri(if is_other_engine { Engine::Lease } else { Engine::Database }, uri)
    }
}

impl<H: Host> Operation<'_, H> {
    async fn call_engine(self, uri: &EngineUri, action: EngineAction, body: &SecretValue) -> Result<SecretValue> {
        self.run_action(uri, action, body).await.map_err(|error| uri.explain_api_path(error))
    }

    async fn run_action(self, uri: &EngineUri, action: EngineAction, body: &SecretValue) -> Result<SecretValue> {
        if self.client.settings.is_via_secrets_api() {
            let about = uri.to_string();
            let call = action.secrets_api_call(uri, body).ok_or_else(|| unsupported_by_api_error(&about))??;
            return SecretsApiBackend(self).send(&about, call).await;
        }
        let call = action.call(uri, body, ServerResponse::whole_body)?;
        match action.engine() {
            Engine::Database | Engine::Lease => self.call_database(uri, action, body, call).await,
            Engine::Pki => self.call_pki(call).await,
            Engine::Transit => Ok(action.flatten_response(self.send_engine_call(action, call).await?)),
        }
    }

    /// Sends the call of an engine action. Unlike with `run`, a `POST` doesn't clear the cache, because these engines
    /// change no KV secret.
    async fn send_engine_call<T>(&self, action: EngineAction, call: Call<T>) -> Result<T> {
        if call.spec.is_read() {
            return self.run(call).await;
        }
        let mut response = if action == EngineAction::Rewrap {
            // Send a rewrap to the leader. A lagging standby would use an older key version, which the caller may be
            // about to retire.
            Box::pin(self.send_read(&call.spec, Route::LeaderIfFound, None)).await?
        } else if action.uses_newest_key() {
            // Route this like a read, which by default prefers the leader. A standby keeps its cached keys after a
            // snapshot restore, so it could use a key version that no longer exists.
            Box::pin(self.send_read(&call.spec, Route::Read, None)).await?
        } else {
            self.send_request(call.spec.clone(), Routing::default()).await?
        };
        // A standby may not know a new transit key or key version yet. If it rejects the request for that reason,
        // repeat the request at the leader.
        if call.spec.replay == RetrySafety::Harmless
            && response.1.served_by < ServedBy::Leader
            && response.0.lacks_transit_key()
        {
            response = Box::pin(self.confirm_rejection(&call.spec, response)).await?;
        }
        Ok(self.annotate_result(call.parse(response.0), response.1)?.0)
    }
}

/// Converts the response fields of an action into its result.
fn parse_fields<T>(uri: &EngineUri, fields: SecretValue, parser: impl FnOnce(Object) -> Option<T>) -> Result<T> {
    Object::from_document(fields).and_then(parser).ok_or_else(|| {
        let reason = "the response lacks a field: check that the mount has this engine";
        Error::new(Code::MalformedAnswer).about(uri.to_string()).because(reason)
    })
}
