//! Non-KV secrets engines. For example, `openbao+database://database/app` is the role `app` on the mount `database`.
//!
//! Each operation has one constant here and one entry in the route table. Mounts are allowed per engine, with a
//! `TENANT_ALLOWED_MOUNTS` entry such as `openbao+database:database`.

mod leases;

use baokit_core::{Client, Code as CoreCode, Error as CoreError, Host, SecretValue};
use serde_json::{Map, Value, json};

use crate::error::{Code, Error, Result};
use crate::operation::Outcome;
use crate::purpose::Purpose;
use crate::resource::ForeignUri;
pub(crate) use leases::Leases;
use leases::ParentToken;

/// The engines' URI schemes. The part after `+` is OpenBao's mount type.
pub(crate) const SCHEMES: [&str; 3] = ["openbao+database", "openbao+transit", "openbao+pki"];

/// An operation on a non-KV secrets engine.
#[derive(Debug)]
pub struct EngineOperation {
    /// The name used in metrics.
    pub(crate) name: &'static str,
    pub(crate) purpose: Purpose,
    scheme: &'static str,
    /// The API path segment between mount and name, or the full `sys/leases/` path for a lease operation.
    path: &'static str,
    /// The request's string fields, passed to OpenBao unchanged. A trailing `?` marks an optional field.
    pub(crate) fields: &'static [&'static str],
    /// The fields copied from OpenBao's response. `value` is the whole `data` object.
    pub(crate) answer: &'static [&'static str],
    /// The OpenAPI schema names of the request and the response.
    pub(crate) schemas: [&'static str; 2],
}

const LEASES: &str = "sys/leases/";

/// Generates leased credentials.
pub(crate) const LEASE: EngineOperation = EngineOperation {
    name: "lease",
    purpose: Purpose::Lease,
    scheme: "openbao+database",
    path: "creds",
    fields: &[],
    answer: &["value", "lease_id", "lease_duration", "renewable"],
    schemas: ["Role", "Lease"],
};

/// Renews a lease.
pub(crate) const RENEW_LEASE: EngineOperation = EngineOperation {
    name: "renew_lease",
    purpose: Purpose::RenewLease,
    path: "sys/leases/renew",
    fields: &["lease_id", "increment?"],
    answer: &["lease_id", "lease_duration", "renewable"],
    schemas: ["Renewal", "Renewed"],
    ..LEASE
};

/// Revokes a lease and its credentials.
pub(crate) const REVOKE_LEASE: EngineOperation = EngineOperation {
    name: "revoke_lease",
    purpose: Purpose::RevokeLease,
    path: "sys/leases/revoke",
    fields: &["lease_id"],
    answer: &["changed"],
    schemas: ["LeaseId", "Done"],
    ..LEASE
};

/// Encrypts with a Transit key. Plaintexts and inputs are base64-encoded, as in OpenBao's API.
pub(crate) const ENCRYPT: EngineOperation = EngineOperation {
    name: "encrypt",
    purpose: Purpose::Encrypt,
    scheme: "openbao+transit",
    path: "encrypt",
    fields: &["plaintext", "context?", "associated_data?"],
    answer: &["ciphertext", "key_version"],
    schemas: ["Plaintext", "Ciphertext"],
};

/// Decrypts with a Transit key.
pub(crate) const DECRYPT: EngineOperation = EngineOperation {
    name: "decrypt",
    purpose: Purpose::Decrypt,
    path: "decrypt",
    fields: &["ciphertext", "context?", "associated_data?"],
    answer: &["plaintext"],
    schemas: ["Encrypted", "Decrypted"],
    ..ENCRYPT
};

/// Signs with a Transit key.
pub(crate) const SIGN: EngineOperation = EngineOperation {
    name: "sign",
    purpose: Purpose::Sign,
    path: "sign",
    fields: &["input", "context?", "hash_algorithm?", "signature_algorithm?"],
    answer: &["signature", "key_version"],
    schemas: ["Input", "Signature"],
    ..ENCRYPT
};

/// Verifies a signature.
pub(crate) const VERIFY: EngineOperation = EngineOperation {
    name: "verify",
    purpose: Purpose::Verify,
    path: "verify",
    fields: &["input", "signature", "context?", "hash_algorithm?", "signature_algorithm?"],
    answer: &["valid"],
    schemas: ["Signed", "Validity"],
    ..ENCRYPT
};

/// Issues a certificate with a new private key.
pub(crate) const ISSUE: EngineOperation = EngineOperation {
    name: "issue",
    purpose: Purpose::Issue,
    scheme: "openbao+pki",
    path: "issue",
    fields: &["common_name", "alt_names?", "ip_sans?", "uri_sans?", "ttl?"],
    answer: &["certificate", "ca_chain", "private_key", "private_key_type", "serial_number", "expiration"],
    schemas: ["CertificateRequest", "Certificate"],
};

impl EngineOperation {
    /// Returns `true` if `body` has all required fields, no unknown ones, and only string values.
    pub(crate) fn takes(&self, body: &Map<String, Value>) -> bool {
        let is_known = |name: &String| self.fields.iter().any(|field| field.trim_end_matches('?') == name);
        let is_present = |field: &&str| field.ends_with('?') || body.contains_key(*field);
        body.iter().all(|(name, value)| is_known(name) && value.is_string()) && self.fields.iter().all(is_present)
    }

    /// Builds the response for the caller by taking the `answer` fields from OpenBao's response.
    fn extract_response(&self, mut document: SecretValue) -> SecretValue {
        let document = document.expose_mut();
        let mut data = document.get_mut("data").map(Value::take).unwrap_or_default();
        let mut answer = Map::new();
        for name in self.answer {
            let there = if *name == "value" { Some(&mut data) } else { data.get_mut(*name) };
            let there = there.map(Value::take).or_else(|| document.get_mut(*name).map(Value::take));
            answer.insert((*name).to_owned(), there.unwrap_or_default());
        }
        Value::Object(answer).into()
    }
}

/// Executes a permitted operation on the role or key that `uri` names.
pub(crate) async fn carry_out<H: Host>(
    client: &Client<H>,
    leases: &Leases,
    uri: &ForeignUri,
    operation: &EngineOperation,
    body: &SecretValue,
) -> Result<Outcome> {
    let refused = |code| Err(CoreError::new(code).about(uri.as_str().to_owned()).into());
    if uri.has_fragment() {
        return refused(CoreCode::FragmentNotAllowed);
    }
    if uri.version().is_some() {
        return refused(CoreCode::VersionNotAllowed);
    }
    if uri.scheme() != operation.scheme {
        let reason = format!("this operation requires a URI that starts with {}://", operation.scheme);
        return Err(Error::new(Code::OperationNotSupported).because(reason));
    }
    let (mount, name) = uri.mount_and_name();
    if let Some(lease) = body.expose().get("lease_id").and_then(Value::as_str) {
        // Reject other roles' leases, which the permit doesn't cover. A lease ID starts with the path that issued it.
        if !lease.starts_with(&format!("{mount}/{}/{name}/", LEASE.path)) {
            let reason = "the lease belongs to another URI";
            return Err(CoreError::new(CoreCode::NotFound).about(uri.as_str().to_owned()).because(reason).into());
        }
        if operation.purpose == Purpose::RevokeLease && lease_is_gone(client, lease).await? {
            return Ok(Outcome::Unchanged);
        }
    }
    let path = match operation.path {
        path if path.starts_with(LEASES) => path.to_owned(),
        path => format!("{mount}/{path}/{name}"),
    };
    let (method, body) = if operation.fields.is_empty() { ("GET", None) } else { ("POST", Some(body)) };
    let token = match operation.purpose {
        Purpose::Lease | Purpose::RenewLease => Some(ParentToken::look_up(client).await?),
        _ => None,
    };
    // Retry once if the response is lost, unless the request creates a credential.
    let mut may_repeat = !matches!(operation.purpose, Purpose::Lease | Purpose::Issue);
    let mut document = loop {
        match client.request(method, &path, body).await {
            Err(error) if error.code() == CoreCode::Indeterminate && may_repeat => may_repeat = false,
            answer => break answer?,
        }
    };
    let now = client.host().now().monotonic;
    match token {
        Some(token) if operation.purpose == Purpose::Lease => leases.created(&mut document, token, now),
        Some(token) => leases.renewed(&mut document, token, now),
        None => {}
    }
    if *operation.answer == ["changed"] {
        return Ok(Outcome::Done);
    }
    Ok(Outcome::Answer(operation.extract_response(document)))
}

/// Returns `true` if the lease no longer exists. Returns `false` if the lookup is denied or its response is lost, so
/// that revocation is still attempted.
async fn lease_is_gone<H: Host>(client: &Client<H>, lease: &str) -> Result<bool> {
    let body = json!({"lease_id": lease}).into();
    match client.request("POST", "sys/leases/lookup", Some(&body)).await {
        Err(error) if error.code() == CoreCode::NotFound => Ok(true),
        Err(error) if !matches!(error.code(), CoreCode::PermissionDenied | CoreCode::Indeterminate) => {
            Err(error.into())
        }
        _ => Ok(false),
    }
}
