//! Calls to the database, transit and PKI engines, directly or through a Secrets API.
//!
//! Either way, the result is a flat JSON object with the fields that [`EngineAction::response_fields`] lists.

use serde_json::Value;

use super::{Call, Parser, RetrySafety, ServerResponse, secrets_api};
use crate::error::Result;
use crate::http::Method;
use crate::secret::{SecretValue, json_object};
use crate::uri::{Engine, EngineUri};

/// An action on a database role, a transit key or a PKI role. The type is public only because the Secrets API needs it,
/// and isn't part of the stable API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is a method of the client")]
pub enum EngineAction {
    Lease,
    RenewLease,
    RevokeLease,
    Encrypt,
    Decrypt,
    Rewrap,
    Sign,
    Verify,
    Issue,
    Hmac,
    VerifyHmac,
    DataKey,
    WrappedDataKey,
}

impl EngineAction {
    /// The engine that offers the action.
    #[must_use]
    pub const fn engine(self) -> Engine {
        match self {
            Self::Lease | Self::RenewLease | Self::RevokeLease => Engine::Database,
            Self::Issue => Engine::Pki,
            _ => Engine::Transit,
        }
    }

    /// The fields to take from OpenBao's response. The name `value` stands for the response's whole `data` object.
    #[must_use]
    pub const fn response_fields(self) -> &'static [&'static str] {
        match self {
            Self::Lease => &["value", "lease_id", "lease_duration", "renewable"],
            Self::RenewLease => &["lease_id", "lease_duration", "renewable"],
            Self::RevokeLease => &[],
            Self::Encrypt | Self::Rewrap => &["ciphertext", "key_version"],
            Self::Decrypt => &["plaintext"],
            Self::Sign => &["signature", "key_version"],
            Self::Verify | Self::VerifyHmac => &["valid"],
            Self::Hmac => &["hmac"],
            Self::DataKey => &["plaintext", "ciphertext"],
            Self::WrappedDataKey => &["ciphertext"],
            Self::Issue => &[
                "certificate",
                "ca_chain",
                "private_key",
                "private_key_type",
                "serial_number",
                "expiration",
                "lease_duration",
            ],
        }
    }

    /// The action's route in the Secrets API. For transit and PKI, it is also the endpoint in OpenBao's path, as in
    /// `mount/encrypt/key`.
    pub(crate) const fn route(self) -> &'static str {
        match self {
            Self::Lease => "lease",
            Self::RenewLease => "lease/renew",
            Self::RevokeLease => "lease/revoke",
            Self::Encrypt => "encrypt",
            Self::Decrypt => "decrypt",
            Self::Rewrap => "rewrap",
            Self::Sign => "sign",
            Self::Verify | Self::VerifyHmac => "verify",
            Self::Hmac => "hmac",
            Self::DataKey => "datakey/plaintext",
            Self::WrappedDataKey => "datakey/wrapped",
            Self::Issue => "issue",
        }
    }

    /// The operation's name in spans and counters.
    pub(crate) const fn operation_name(self) -> &'static str {
        match self {
            Self::Lease => "lease",
            Self::RenewLease => "renew_lease",
            Self::RevokeLease => "revoke_lease",
            Self::Encrypt => "transit.encrypt",
            Self::Decrypt => "transit.decrypt",
            Self::Rewrap => "transit.rewrap",
            Self::Sign => "transit.sign",
            Self::Verify => "transit.verify",
            Self::Hmac => "transit.hmac",
            Self::VerifyHmac => "transit.verify_hmac",
            Self::DataKey => "transit.data_key",
            Self::WrappedDataKey => "transit.wrapped_data_key",
            Self::Issue => "issue",
        }
    }

    /// Returns `true` if the result depends on which version of a transit key is the newest.
    pub(crate) const fn uses_newest_key(self) -> bool {
        matches!(self, Self::Encrypt | Self::Rewrap | Self::Sign | Self::Hmac | Self::DataKey | Self::WrappedDataKey)
    }

    fn replay(self) -> RetrySafety {
        match self {
            // A retry would create a second credential.
            Self::Lease | Self::Issue => RetrySafety::Unsafe,
            Self::RenewLease | Self::RevokeLease => RetrySafety::Repeatable,
            _ => RetrySafety::Harmless,
        }
    }

    /// Builds the request for OpenBao.
    pub(crate) fn call<T>(self, uri: &EngineUri, body: &SecretValue, parser: Parser<T>) -> Result<Call<T>> {
        let path = match self {
            Self::Lease if uri.is_static_role() => return Call::get(&uri.api_path("static-creds"), parser),
            Self::Lease => {
                let call = Call::get(&uri.api_path("creds"), parser)?;
                return Ok(call.with(|spec| spec.replay = RetrySafety::Unsafe).expensive().bypassing_cache());
            }
            Self::RenewLease => "sys/leases/renew".to_owned(),
            Self::RevokeLease => "sys/leases/revoke".to_owned(),
            _ => uri.api_path(self.route()),
        };
        let call = Call::with_body(Method::Post, super::target(&path)?, self.replay(), body.expose(), parser)?;
        Ok(match self {
            Self::Issue => call.expensive(),
            Self::RenewLease => call.bypassing_cache(),
            _ => call,
        })
    }

    /// Builds the request for a Secrets API, or returns `None` if it has no such route.
    pub(crate) fn secrets_api_call(self, uri: &EngineUri, body: &SecretValue) -> Option<Result<Call<SecretValue>>> {
        let is_direct =
            matches!(self, Self::Rewrap | Self::Hmac | Self::VerifyHmac | Self::DataKey | Self::WrappedDataKey);
        if is_direct || uri.is_static_role() {
            return None;
        }
        let given = body.expose().as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value.clone()));
        let fields = given.chain([("uri", uri.to_string().into())]).collect();
        Some(secrets_api::post_call(&format!("/{}", self.route()), self.replay(), fields, ServerResponse::whole_body))
    }

    /// Moves the fields that [`Self::response_fields`] lists from OpenBao's response into a flat object, and wipes the
    /// rest.
    pub(crate) fn flatten_response(self, mut document: SecretValue) -> SecretValue {
        let document = document.expose_mut();
        let mut take = |name: &str| {
            let field = if name == "value" { "/data".to_owned() } else { format!("/data/{name}") };
            let nested = document.pointer_mut(&field).map(Value::take);
            nested.or_else(|| document.get_mut(name).map(Value::take)).unwrap_or_default()
        };
        json_object(self.response_fields().iter().map(|name| (*name, take(name)))).into()
    }
}
