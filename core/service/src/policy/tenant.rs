//! Checks that a caller belongs to the service's tenant. The mount guard can't tell: it sees only the URI.
//!
//! `docs/access.md` in the repository has these rules as a table. They apply only if the tenant isn't `dev`.

use serde_json::Value;

use super::{format_names, has_listed_client};
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::settings::table::DEFAULT_AUDIENCE;
use crate::settings::{Settings, TenantClaim};

/// The checks that can stand in for a missing tenant claim.
#[derive(Clone, Copy)]
pub(crate) struct OtherChecks {
    /// Whether rules or a PDP decide on the caller.
    pub has_policy: bool,
    /// Whether the caller comes from a verified token, whose audience is checked even if it has no `aud`.
    pub has_token: bool,
}

/// Parses a tenant claim: a string, a number, a list of them, or an object keyed by name (Keycloak's organizations).
/// Returns `None` for null. Any other value names no tenant.
pub(crate) fn names(claim: &Value) -> Option<Vec<String>> {
    let name = |value: &Value| match value {
        Value::String(name) => Some(name.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    };
    match claim {
        Value::Null => None,
        Value::Array(list) => Some(list.iter().filter_map(name).collect()),
        Value::Object(by_name) => Some(by_name.keys().cloned().collect()),
        single => Some(name(single).into_iter().collect()),
    }
}

/// Returns the tenants in `claimed`, if the service's own isn't among them.
pub(crate) fn foreign<'a>(settings: &Settings, claimed: Option<&'a [String]>) -> Option<&'a [String]> {
    let ours = settings.named_tenant.as_ref()?;
    claimed.filter(|claimed| !claimed.contains(ours))
}

/// Rejects a caller whose claim doesn't name this tenant. No other check can outweigh that.
pub(crate) fn reject_foreign(settings: &Settings, caller: &Caller) -> Result<()> {
    let (Some(theirs), Some(ours)) = (foreign(settings, caller.tenants.as_deref()), &settings.named_tenant) else {
        return Ok(());
    };
    let theirs = format_names(&mut theirs.iter().map(String::as_str));
    Err(Error::new(Code::TenantMismatch).because(format!("the caller's tenant is {theirs}, but TENANT_ID is {ours}")))
}

/// Rejects a caller without a tenant claim, unless another check ties it to this tenant. The caller must have passed
/// [`reject_foreign`] and the audience check.
pub(crate) fn reject_unknown(settings: &Settings, caller: &Caller, others: OtherChecks) -> Result<()> {
    let Some(ours) = &settings.named_tenant else { return Ok(()) };
    let is_tied = others.has_policy || settings.is_open || is_tied_by_audience(settings, caller, others.has_token);
    let (reason, advice) = match (&settings.tenant_claim, &caller.tenants) {
        (_, Some(_)) => return Ok(()),
        (TenantClaim::Required(claim), None) => (
            format!("the caller has no {claim}, which SECRETS_TENANT_CLAIM requires"),
            "give the caller that claim, with the value of TENANT_ID",
        ),
        _ if is_tied => return Ok(()),
        (TenantClaim::Optional, None) => (
            format!("nothing ties the caller to the tenant {ours}"),
            "give the caller that tenant_id, or set SECRETS_AUDIENCE to an aud that only this tenant's callers have",
        ),
        (TenantClaim::Ignored, None) => (
            format!("nothing ties the caller to the tenant {ours}"),
            "set SECRETS_TENANT_CLAIM to the claim that names it, or SECRETS_AUDIENCE to an aud that only this \
             tenant's callers have",
        ),
    };
    Err(Error::new(Code::TenantMismatch).because(reason).with_advice(advice))
}

/// Returns `true` if the caller has an audience or a client that the operator chose. The default audience doesn't
/// count, because every tenant has it.
fn is_tied_by_audience(settings: &Settings, caller: &Caller, has_token: bool) -> bool {
    if has_listed_client(settings, caller) {
        return true;
    }
    // The audience check passes a caller that the application supplied without `aud`. That counts as the default.
    let was_checked = has_token || !caller.audience.is_empty();
    settings.has_own_audience && (was_checked || settings.audiences().any(|ours| ours == DEFAULT_AUDIENCE))
}
