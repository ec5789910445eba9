//! Other secrets engines of OpenBao: `openbao+database://database/app` is the role `app` of the mount `database`.
//!
//! Each operation is one row here, and one in the table of end points. A mount is allowed for one engine:
//! `TENANT_ALLOWED_MOUNTS` has `openbao+database:database`.

mod leases;

use baokit_core::{Client, Code as CoreCode, Error as CoreError, Host, SecretValue};
use serde_json::{Map, Value, json};

use crate::error::{Code, Error, Result};
use crate::operation::Outcome;
use crate::purpose::Purpose;
use crate::resource::ForeignUri;
pub(crate) use leases::Leases;
use leases::ParentToken;

/// The schemes of their URIs. What follows the plus sign is the type of the mount, as OpenBao calls it.
pub(crate) const SCHEMES: [&str; 3] = ["openbao+database", "openbao+transit", "openbao+pki"];

/// An operation of another engine than KVv2.
#[derive(Debug)]
pub struct EngineOperation {
    /// Its name in metrics.
    pub(crate) name: &'static str,
    pub(crate) purpose: Purpose,
    scheme: &'static str,
    /// Where OpenBao has it: between the mount and the name, or in `sys`, for a lease of that name.
    path: &'static str,
    /// The texts in its body; `?` marks what is optional. They go to OpenBao as they are.
    pub(crate) fields: &'static [&'static str],
    /// What the answer has of OpenBao's. `value` is all of its `data`.
    pub(crate) answer: &'static [&'static str],
    /// What the API's description calls body and answer.
    pub(crate) schemas: [&'static str; 2],
}

const LEASES: &str = "sys/leases/";

/// Makes credentials that end with their lease.
pub(crate) const LEASE: EngineOperation = EngineOperation {
    name: "lease",
    purpose: Purpose::Lease,
    scheme: "openbao+database",
    path: "creds",
    fields: &[],
    answer: &["value", "lease_id", "lease_duration", "renewable"],
    schemas: ["Role", "Lease"],
};

/// Lengthens a lease.
pub(crate) const RENEW_LEASE: EngineOperation = EngineOperation {
    name: "renew_lease",
    purpose: Purpose::RenewLease,
    path: "sys/leases/renew",
    fields: &["lease_id", "increment?"],
    answer: &["lease_id", "lease_duration", "renewable"],
    schemas: ["Renewal", "Renewed"],
    ..LEASE
};

/// Ends a lease, and the credentials with it.
pub(crate) const REVOKE_LEASE: EngineOperation = EngineOperation {
    name: "revoke_lease",
    purpose: Purpose::RevokeLease,
    path: "sys/leases/revoke",
    fields: &["lease_id"],
    answer: &["changed"],
    schemas: ["LeaseId", "Done"],
    ..LEASE
};

/// Encrypts with a key that never leaves OpenBao. Plaintexts and inputs are in base64, as OpenBao has them.
pub(crate) const ENCRYPT: EngineOperation = EngineOperation {
    name: "encrypt",
    purpose: Purpose::Encrypt,
    scheme: "openbao+transit",
    path: "encrypt",
    fields: &["plaintext", "context?", "associated_data?"],
    answer: &["ciphertext", "key_version"],
    schemas: ["Plaintext", "Ciphertext"],
};

/// Decrypts what was encrypted with a key.
pub(crate) const DECRYPT: EngineOperation = EngineOperation {
    name: "decrypt",
    purpose: Purpose::Decrypt,
    path: "decrypt",
    fields: &["ciphertext", "context?", "associated_data?"],
    answer: &["plaintext"],
    schemas: ["Encrypted", "Decrypted"],
    ..ENCRYPT
};

/// Signs with a key.
pub(crate) const SIGN: EngineOperation = EngineOperation {
    name: "sign",
    purpose: Purpose::Sign,
    path: "sign",
    fields: &["input", "context?", "hash_algorithm?", "signature_algorithm?"],
    answer: &["signature", "key_version"],
    schemas: ["Input", "Signature"],
    ..ENCRYPT
};

/// Checks a signature.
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
    /// Whether a body has the fields that it takes, and no others.
    pub(crate) fn takes(&self, body: &Map<String, Value>) -> bool {
        let is_known = |name: &String| self.fields.iter().any(|field| field.trim_end_matches('?') == name);
        let is_there = |field: &&str| field.ends_with('?') || body.contains_key(*field);
        body.iter().all(|(name, value)| is_known(name) && value.is_string()) && self.fields.iter().all(is_there)
    }

    /// The answer for the caller, of OpenBao's.
    fn answer_of(&self, mut document: SecretValue) -> SecretValue {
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

/// Carries out what was permitted, for the role or key of this URI.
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
        let reason = format!("this needs a URI that begins with {}://", operation.scheme);
        return Err(Error::new(Code::OperationNotSupported).because(reason));
    }
    let (mount, name) = uri.mount_and_name();
    if let Some(lease) = body.expose().get("lease_id").and_then(Value::as_str) {
        // Its id begins with the path that it was made at. Another role's is for another permit.
        if !lease.starts_with(&format!("{mount}/{}/{name}/", LEASE.path)) {
            let reason = "the lease belongs to another URI";
            return Err(CoreError::new(CoreCode::NotFound).about(uri.as_str().to_owned()).because(reason).into());
        }
        if operation.purpose == Purpose::RevokeLease && is_over(client, lease).await? {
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
    // If the response is lost, the request is sent once more, unless it creates a credential.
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
    Ok(Outcome::Answer(operation.answer_of(document)))
}

/// Whether the lease has ended already. If that can't be found out, it counts as running, and is revoked.
async fn is_over<H: Host>(client: &Client<H>, lease: &str) -> Result<bool> {
    let body = json!({"lease_id": lease}).into();
    match client.request("POST", "sys/leases/lookup", Some(&body)).await {
        Err(error) if error.code() == CoreCode::NotFound => Ok(true),
        Err(error) if !matches!(error.code(), CoreCode::PermissionDenied | CoreCode::Indeterminate) => {
            Err(error.into())
        }
        _ => Ok(false),
    }
}
