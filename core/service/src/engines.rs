//! Non-KV secrets engines. For example, `openbao+database://database/app` is the role `app` on the mount `database`.
//!
//! Core sends the requests. Each operation has one constant here and one entry in the route table.
//! Mounts are allowed per engine, with a
//! `TENANT_ALLOWED_MOUNTS` entry such as `openbao+database:database`.

use baokit_core::uri::tenant::TenantGuard;
use baokit_core::{Client, Code as CoreCode, EngineAction, Host, SecretValue};
use serde_json::{Map, Value, json};

use crate::error::{Code, Error, Result};
use crate::operation::Outcome;
use crate::purpose::Purpose;
use crate::resource::ForeignUri;

/// The engines' URI schemes. The part after `+` is OpenBao's mount type.
pub(crate) const SCHEMES: [&str; 3] = ["openbao+database", "openbao+transit", "openbao+pki"];

/// An operation on a non-KV secrets engine.
#[derive(Debug)]
pub struct EngineOperation {
    /// The name used in metrics.
    pub(crate) name: &'static str,
    pub(crate) purpose: Purpose,
    action: EngineAction,
    /// The request's string fields, passed to OpenBao unchanged. A trailing `?` marks an optional field.
    pub(crate) fields: &'static [&'static str],
    /// The OpenAPI schema names of the request and the response.
    pub(crate) schemas: [&'static str; 2],
}

/// Generates leased credentials.
pub(crate) const LEASE: EngineOperation = EngineOperation {
    name: "lease",
    purpose: Purpose::Lease,
    action: EngineAction::Lease,
    fields: &[],
    schemas: ["Role", "Lease"],
};

/// Renews a lease.
pub(crate) const RENEW_LEASE: EngineOperation = EngineOperation {
    name: "renew_lease",
    purpose: Purpose::RenewLease,
    action: EngineAction::RenewLease,
    fields: &["lease_id", "increment?"],
    schemas: ["Renewal", "Renewed"],
};

/// Revokes a lease and its credentials.
pub(crate) const REVOKE_LEASE: EngineOperation = EngineOperation {
    name: "revoke_lease",
    purpose: Purpose::RevokeLease,
    action: EngineAction::RevokeLease,
    fields: &["lease_id"],
    schemas: ["LeaseId", "Done"],
};

/// Encrypts with a Transit key. Plaintexts and inputs are base64-encoded, as in OpenBao's API.
pub(crate) const ENCRYPT: EngineOperation = EngineOperation {
    name: "encrypt",
    purpose: Purpose::Encrypt,
    action: EngineAction::Encrypt,
    fields: &["plaintext", "context?", "associated_data?"],
    schemas: ["Plaintext", "Ciphertext"],
};

/// Decrypts with a Transit key.
pub(crate) const DECRYPT: EngineOperation = EngineOperation {
    name: "decrypt",
    purpose: Purpose::Decrypt,
    action: EngineAction::Decrypt,
    fields: &["ciphertext", "context?", "associated_data?"],
    schemas: ["Encrypted", "Decrypted"],
};

/// Signs with a Transit key.
pub(crate) const SIGN: EngineOperation = EngineOperation {
    name: "sign",
    purpose: Purpose::Sign,
    action: EngineAction::Sign,
    fields: &["input", "context?", "hash_algorithm?", "signature_algorithm?"],
    schemas: ["Input", "Signature"],
};

/// Verifies a signature.
pub(crate) const VERIFY: EngineOperation = EngineOperation {
    name: "verify",
    purpose: Purpose::Verify,
    action: EngineAction::Verify,
    fields: &["input", "signature", "context?", "hash_algorithm?", "signature_algorithm?"],
    schemas: ["Signed", "Validity"],
};

/// Issues a certificate with a new private key.
pub(crate) const ISSUE: EngineOperation = EngineOperation {
    name: "issue",
    purpose: Purpose::Issue,
    action: EngineAction::Issue,
    fields: &["common_name", "alt_names?", "ip_sans?", "uri_sans?", "ttl?"],
    schemas: ["CertificateRequest", "Certificate"],
};

impl EngineOperation {
    /// Returns `true` if `body` has all required fields, no unknown ones, and only string values.
    pub(crate) fn takes(&self, body: &Map<String, Value>) -> bool {
        let is_known = |name: &String| self.fields.iter().any(|field| field.trim_end_matches('?') == name);
        let is_present = |field: &&str| field.ends_with('?') || body.contains_key(*field);
        body.iter().all(|(name, value)| is_known(name) && value.is_string()) && self.fields.iter().all(is_present)
    }

    /// Returns the fields of the response, besides `uri`.
    pub(crate) fn response_fields(&self) -> &'static [&'static str] {
        if self.action == EngineAction::RevokeLease { &["changed"] } else { self.action.response_fields() }
    }
}

/// Executes a permitted operation on the role or key that `uri` names.
pub(crate) async fn execute<H: Host>(
    client: &Client<H>,
    guard: &TenantGuard,
    uri: &ForeignUri,
    operation: &EngineOperation,
    body: &SecretValue,
) -> Result<Outcome> {
    let unsupported = |error: baokit_core::Error| match (error.code(), error.reason()) {
        (CoreCode::UnsupportedEngine | CoreCode::NotSupported, Some(reason)) if error.node().is_none() => {
            Error::new(Code::OperationNotSupported).because(reason.to_owned())
        }
        _ => error.into(),
    };
    let uri = guard.admit_engine(operation.action.engine(), uri.as_str()).map_err(unsupported)?;
    let lease = body.expose().get("lease_id").and_then(Value::as_str).unwrap_or_default();
    let is_revocation = operation.action == EngineAction::RevokeLease;
    if is_revocation || operation.action == EngineAction::RenewLease {
        let namespace = uri.check_lease(lease)?;
        if (is_revocation || !namespace.is_empty()) && !may_exist(client, lease, &namespace).await? {
            let missing = || Err(baokit_core::Error::new(CoreCode::NotFound).about(uri.to_string()).into());
            return if is_revocation { Ok(Outcome::Unchanged) } else { missing() };
        }
    }
    if !is_revocation {
        return client.call_engine(&uri, operation.action, body).await.map(Outcome::Answer).map_err(unsupported);
    }
    client.call_engine(&uri, operation.action, body).await?;
    Ok(Outcome::Done)
}

/// Returns `false` if the lease no longer exists, or isn't in the `namespace` that its URI names. OpenBao finds a lease
/// by its ID in any namespace, so a permit for one would otherwise cover all.
///
/// Without a namespace, returns `true` if the lookup is denied or its response is lost, so that revocation is attempted.
async fn may_exist<H: Host>(client: &Client<H>, lease: &str, namespace: &str) -> Result<bool> {
    let body = json!({"lease_id": lease}).into();
    match client.request("POST", "sys/leases/lookup", Some(&body)).await {
        Err(error) if error.code() == CoreCode::NotFound => Ok(false),
        Err(error)
            if namespace.is_empty() && matches!(error.code(), CoreCode::PermissionDenied | CoreCode::Indeterminate) =>
        {
            Ok(true)
        }
        Err(error) => Err(error.into()),
        Ok(found) => {
            let parent = client.settings().namespace().unwrap_or_default();
            let expected = format!("{parent}/{namespace}");
            let found = found.expose().pointer("/data/namespace_path").and_then(Value::as_str);
            Ok(namespace.is_empty() || found == Some(expected.trim_start_matches('/')))
        }
    }
}
