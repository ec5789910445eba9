//! Certificates from the PKI engine.

use std::time::Duration;

use serde_json::Value;

use super::parse_fields;
use crate::call::engine::EngineAction;
use crate::call::{Call, ceil_seconds};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::operation::{Client, Operation};
use crate::route::Route;
use crate::secret::{SecretValue, json_object};
use crate::uri::{Engine, EngineUri};

/// The names and lifetime of a certificate to issue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct CertificateRequest {
    common_name: String,
    alt_names: Vec<String>,
    ip_sans: Vec<String>,
    uri_sans: Vec<String>,
    ttl: Option<Duration>,
}

impl CertificateRequest {
    /// Requests a certificate for `common_name`, with the role's TTL.
    pub fn new(common_name: impl Into<String>) -> Self {
        Self { common_name: common_name.into(), ..Self::default() }
    }

    /// Adds DNS names or email addresses as subject alternative names.
    pub fn alt_names(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.alt_names.extend(names.into_iter().map(Into::into));
        self
    }

    /// Adds IP addresses as subject alternative names.
    pub fn ip_sans(mut self, addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.ip_sans.extend(addresses.into_iter().map(Into::into));
        self
    }

    /// Adds URIs, such as SPIFFE IDs, as subject alternative names.
    pub fn uri_sans(mut self, uris: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.uri_sans.extend(uris.into_iter().map(Into::into));
        self
    }

    /// Sets the lifetime. OpenBao shortens it to the role's limit.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// Returns the request's fields. OpenBao takes each list as one comma-separated string.
    pub(in crate::operation) fn body(&self) -> Result<SecretValue> {
        let invalid = |name, reason| Err(Error::new(Code::InvalidValue).about(name).because(reason));
        let mut body = json_object([("common_name", self.common_name.as_str())]);
        for (name, list) in [("alt_names", &self.alt_names), ("ip_sans", &self.ip_sans), ("uri_sans", &self.uri_sans)] {
            if list.iter().any(|entry| entry.is_empty() || entry.contains(',')) {
                return invalid(name, "an entry is empty or contains a comma: pass each name separately");
            }
            if !list.is_empty() {
                body.insert(name.to_owned(), list.join(",").into());
            }
        }
        match self.ttl.map(ceil_seconds) {
            Some(0) => return invalid("ttl", "it must be positive: omit it for the role's TTL"),
            Some(seconds) => drop(body.insert("ttl".to_owned(), format!("{seconds}s").into())),
            None => {}
        }
        Ok(Value::Object(body).into())
    }
}

/// A certificate with its private key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Certificate {
    /// The certificate, as PEM.
    pub certificate: String,
    /// The issuing CA and its parents, each as PEM.
    pub ca_chain: Vec<String>,
    /// The private key, as PEM.
    pub private_key: SecretValue,
    /// `rsa`, `ec` or `ed25519`.
    pub private_key_type: String,
    /// The serial number, as colon-separated hexadecimal bytes.
    pub serial_number: String,
    /// When the certificate expires, in seconds since the Unix epoch.
    pub expiration: u64,
}

impl<H: Host> Client<H> {
    /// Issues a certificate with a new private key from a PKI role, such as `openbao+pki://pki/web`.
    /// [`Client::keep_certificate`] also replaces it before it expires.
    ///
    /// Endpoint: `POST mount/issue/role`.
    ///
    /// # Errors
    /// [`NotFound`](Code::NotFound) for an unknown role; [`RequestRejected`](Code::RequestRejected) if the role doesn't
    /// allow a name; [`Indeterminate`](Code::Indeterminate) if the response was lost.
    pub async fn issue(&self, uri: impl AsRef<str>, request: &CertificateRequest) -> Result<Certificate> {
        let uri = uri.as_ref();
        let work = async {
            self.begin()
                .issue_certificate(&self.parse_engine_uri(Engine::Pki, uri)?, &request.body()?)
                .await
                .map(|(certificate, _)| certificate)
        };
        self.span("issue", uri).run(work).await
    }
}

impl<H: Host> Operation<'_, H> {
    /// Returns the certificate and, if it has a lease, the time until OpenBao revokes it.
    pub(in crate::operation) async fn issue_certificate(
        self,
        uri: &EngineUri,
        body: &SecretValue,
    ) -> Result<(Certificate, Option<Duration>)> {
        parse_fields(uri, self.call_engine(uri, EngineAction::Issue, body).await?, |mut fields| {
            let certificate = Certificate {
                certificate: fields.get("certificate")?,
                ca_chain: if fields.is_null("ca_chain") { Vec::new() } else { fields.get("ca_chain")? },
                private_key: Some(fields.take("private_key")).filter(|key| key.expose().is_string())?,
                private_key_type: fields.get("private_key_type")?,
                serial_number: fields.get("serial_number")?,
                expiration: fields.get("expiration")?,
            };
            Some((certificate, fields.get("lease_duration").filter(|seconds| *seconds > 0).map(Duration::from_secs)))
        })
    }

    /// Sends `call` to OpenBao. If the role has `generate_lease`, the certificate is revoked when the token expires, so
    /// `lease_duration` is capped at the token's lifetime.
    ///
    /// Finding the token's lifetime takes a token lookup, which the policy may deny. So the client does that only for a
    /// role with `generate_lease`, which it recognizes by the role's first response.
    pub(super) async fn call_pki(&self, call: Call<SecretValue>) -> Result<SecretValue> {
        let generates_leases = self.with_session(|session| session.leases.role_generates_leases(call.spec.path()));
        let parent = if generates_leases { self.ensure_fresh_token().await.ok() } else { None };
        let (document, summary) = self.send(&call, Route::Any).await?;
        let mut fields = EngineAction::Issue.flatten_response(document);
        let granted = fields.expose().get("lease_duration").and_then(Value::as_u64).unwrap_or_default();
        let mut duration = granted;
        if granted > 0 {
            self.with_session(|session| session.leases.record_role_generates_leases(call.spec.path()));
            let remaining = match parent {
                Some(parent) => parent.remaining(self.client.host.now()),
                None => self.token_lifetime(summary.generation).await,
            };
            duration = remaining.map_or(granted, |remaining| remaining.as_secs().clamp(1, granted));
        }
        fields.expose_mut().as_object_mut().map(|fields| fields.insert("lease_duration".to_owned(), duration.into()));
        Ok(fields)
    }
}
