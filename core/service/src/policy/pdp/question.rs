//! PDP evaluation requests and their JSON encoding (AuthZEN 1.0, sections 5, 6.1 and 7.1).

use std::collections::BTreeMap;

use baokit_core::config::parse;
use baokit_core::uri::unescape;
use base16ct::lower;
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::pdp_error;
use crate::caller::{Caller, SenderKey};
use crate::error::Result;
use crate::json::without_nulls;
use crate::purpose::Purpose;

/// An evaluation request, which asks whether a caller may access a secret for a purpose.
///
/// ```json
/// {
///   "subject": {"type": "user", "id": "svc-billing", "properties": {"department": "billing"}},
///   "action": {"name": "execute"},
///   "resource": {
///     "type": "secret", "id": "openbao+kv2://secret/app/api",
///     "properties": {"key": "token", "version": 3, "owner": "team-a", …}
///   },
///   "context": {
///     "tenant_id": "dev",
///     "cnf_binding": {"jkt": "0ZcOCORZNYy-DWpqq30jZyJGHTN0d2HglBV3uiguA4I"},
///     "issuer": "https://issuer.example", "client_id": "billing", "aud": ["crud.secrets"], "token_jti": "…",
///     "correlation_id": "…", "workflow_run_id": "…", "node_id": "…", "system_id": "…",
///     "resource_attributes": {"owner": "team-a", "created_by": "ada", "created_at": "2026-01-01T00:00:00Z"}
///   }
/// }
/// ```
///
/// Missing values are omitted, never null. The secret's attributes appear both in `context` and in the resource's
/// `properties` (section 5.2.1), since Cerbos does not expose `context` to its conditions.
///
/// `resource.id` identifies the whole secret, so that a denial covers all its keys and versions. With
/// `PDP_RESOURCE_ID=sha256` it is the hash of that URI, and the URI moves to the `uri` property.
#[derive(Clone, Debug)]
pub struct Question<'a> {
    /// The tenant: `context.tenant_id`.
    pub tenant_id: &'a str,
    /// The caller. Its subject, or [`Caller::ANONYMOUS`], is sent as `subject.id`, its claims as `subject.properties`,
    /// and the rest in `context`.
    pub caller: &'a Caller,
    /// The purpose: `action.name`.
    pub purpose: Purpose,
    /// The canonical URI, including any `#key` and `?version=N`. For lists and searches, it is a prefix that ends in
    /// `/`. For audit events, it is `tenant:ID`.
    pub resource: &'a str,
    /// The attributes of the secret: `context.resource_attributes` and `resource.properties`.
    pub attributes: ResourceAttributes,
}

/// Attributes of a secret, from its `custom_metadata`. A field is `None` if its key isn't set there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ResourceAttributes {
    /// The secret's owner, which defaults to the subject that created it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The issuer of the caller that created the secret or last set its owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner_issuer: Option<String>,
    /// The subject that wrote the first version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// The creation time, in ISO 8601 format (UTC).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<String>,
}

/// Everything that a decision needs to know about a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub resource: ResourceAttributes,
    /// Whether the secret has neither a version nor an owner, so that its first writer will own it.
    pub is_new: bool,
}

impl Attributes {
    /// Extracts the attributes from a secret's `custom_metadata`.
    pub fn of(metadata: &BTreeMap<String, String>) -> Self {
        let of = |key: &str| metadata.get(key).cloned();
        let resource = ResourceAttributes {
            owner: of("owner"),
            owner_issuer: of("owner_issuer"),
            created_by: of("created_by"),
            created_at: of("created_at"),
        };
        Self { resource, is_new: false }
    }

    /// Returns the attributes of a secret that doesn't exist.
    pub fn missing() -> Self {
        Self { is_new: true, ..Self::default() }
    }
}

/// Splits a canonical URI into secret, key and version. This is safe because `#` and `?` are escaped within names.
pub(crate) fn parts(uri: &str) -> (&str, Option<&str>, Option<&str>) {
    let (uri, version) = uri.split_once("?version=").map_or((uri, None), |(uri, version)| (uri, Some(version)));
    uri.split_once('#').map_or((uri, None, version), |(whole, key)| (whole, Some(key), version))
}

/// Encodes an AuthZEN evaluation, omitting missing values. If `has_opaque_id` is set, the resource ID is hashed.
fn evaluation(question: &Question<'_>, has_opaque_id: bool) -> Value {
    let Question { tenant_id, caller, purpose, resource, attributes } = question;
    let ResourceAttributes { owner, owner_issuer, created_by, created_at } = attributes;
    // The member names come from RFC 9449 and RFC 8705.
    let sender_key = caller.sender_key.as_ref().map(|key| match key {
        SenderKey::Jkt(thumbprint) => json!({"jkt": thumbprint}),
        SenderKey::CertificateThumbprint(thumbprint) => json!({"x5t#S256": thumbprint}),
    });
    let (uri, key, version) = parts(resource);
    let id = if has_opaque_id { lower::encode_string(&Sha256::digest(uri)) } else { uri.to_owned() };
    // Send the version as a number if possible. Host-registered providers may have non-numeric versions.
    let version = version.map(|text| parse::whole(text).map_or_else(|_| json!(text), |number| json!(number)));
    let known = |object: Value| Some(without_nulls(object)).filter(|object| *object != json!({}));
    json!({
        "subject": without_nulls(json!({
            "type": "user", "id": caller.subject(), "properties": known(json!(caller.claims)),
        })),
        "action": {"name": purpose},
        "resource": without_nulls(json!({"type": "secret", "id": id, "properties": known(json!({
            "uri": has_opaque_id.then_some(uri),
            "key": key.map(unescape),
            "version": version,
            "owner": owner,
            "owner_issuer": owner_issuer,
            "created_by": created_by,
            "created_at": created_at,
        }))})),
        "context": without_nulls(json!({
            "tenant_id": tenant_id,
            "cnf_binding": sender_key,
            "issuer": caller.issuer,
            "client_id": caller.client_id,
            // Always a list, even if the token has a string, so that policies handle only one type.
            "aud": Some(&caller.audience).filter(|audience| !audience.is_empty()),
            "token_jti": caller.token_jti,
            "correlation_id": caller.context.correlation_id,
            "workflow_run_id": caller.context.workflow_run_id,
            "node_id": caller.context.node_id,
            "system_id": caller.context.system_id,
            "resource_attributes": known(json!({
                "owner": owner, "owner_issuer": owner_issuer, "created_by": created_by, "created_at": created_at,
            })),
        })),
    })
}

/// Encodes the body of a single evaluation request.
pub(super) fn one(question: &Question<'_>, has_opaque_id: bool) -> Result<Zeroizing<Vec<u8>>> {
    body(&evaluation(question, has_opaque_id))
}

/// Returns `true` if two requests give the same secret different properties.
pub(super) fn is_ambiguous(questions: &[Question<'_>]) -> bool {
    let mut seen = BTreeMap::new();
    questions.iter().any(|question| {
        let described = (question.resource, &question.attributes);
        *seen.entry(parts(question.resource).0).or_insert(described) != described
    })
}

/// Encodes the body of a batch request. Each evaluation is self-contained, which keeps the PDP's log readable.
pub(super) fn many(questions: &[Question<'_>], has_opaque_id: bool) -> Result<Zeroizing<Vec<u8>>> {
    let all: Vec<_> = questions.iter().map(|question| evaluation(question, has_opaque_id)).collect();
    body(&json!({"evaluations": all}))
}

fn body(value: &Value) -> Result<Zeroizing<Vec<u8>>> {
    baokit_core::to_json(value).map_err(|_| pdp_error("the request to the PDP can't be serialised as JSON"))
}
