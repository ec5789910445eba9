//! Converts the caller that `baokit/_callers.py` found in an `execution_context`.

use baokit::Code;
use baokit::service::caller::{Context, SenderKey};
use baokit::service::{self, Caller, Settings, Who, enforcer};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyString;

use crate::arguments::{strings, text};
use crate::enforcer::raise;
use crate::values::secret_value;

const CODE: Code = Code::InvalidValue;

/// The result of `SecretsApi.authenticate` for one request.
#[pyclass(name = "_VerifiedCaller", module = "baokit._baokit", frozen)]
pub struct VerifiedCaller(pub enforcer::VerifiedCaller);

/// What an `execution_context` has, which determines the advice if its caller is rejected.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ContextKind {
    /// No caller, so the call is the process's own.
    Own,
    /// A tenant, but no request.
    TenantOnly,
    Request,
}

/// Returns the caller that `found` describes: a `Caller` of `_callers.py`, or `None` for the process itself.
pub fn read(found: &Bound<'_, PyAny>, settings: &Settings) -> PyResult<(Who<'static>, ContextKind)> {
    let has_request = !found.is_none() && found.getattr("has_request")?.is_truthy()?;
    if found.is_none() || !(has_request || settings.has_named_tenant()) {
        return Ok((Who::known(Caller::anonymous()), ContextKind::Own));
    }
    let state = found.getattr("state")?;
    let mut who = match found.getattr("verified")?.extract::<Option<PyRef<'_, VerifiedCaller>>>()? {
        Some(verified) => {
            let context = read_context(&state, verified.0.context().clone())?;
            Who::verified(verified.0.clone(), settings, context)
        }
        None => Who::known(read_state(&state, settings)?).for_request(true),
    };
    if settings.has_named_tenant() {
        for tenant in found.call_method1("other_tenants", (settings.tenant_claim(),))?.try_iter()? {
            who = who.acting_for(secret_value("tenant_id", &tenant?, CODE)?.expose(), settings);
        }
    }
    Ok((who, if has_request { ContextKind::Request } else { ContextKind::TenantOnly }))
}

/// Replaces the advice for an HTTP client or an operator, if the cause is a context without a caller.
pub fn explain(error: service::Error, kind: ContextKind) -> service::Error {
    use service::Code::{Core, ScopeMissing, TenantMismatch, TokenMissing};

    let without_request = |error: service::Error, variable| {
        error.because(format!("the call has no request, and {variable} requires a caller")).with_advice(
            "pass an execution_context: the result of the API's authenticate(request), or one whose request.state has \
             a subject, a scope and a tenant_id",
        )
    };
    match (kind, error.code()) {
        (ContextKind::Request, TokenMissing) => error.with_advice(
            "pass the result of the API's authenticate(request) as execution_context, or set its request.state.subject",
        ),
        (ContextKind::Own, TokenMissing) => without_request(error, "OIDC_ISSUER"),
        (ContextKind::Own, ScopeMissing) => without_request(error, "SECRETS_ENFORCE_SCOPES"),
        // The default advice is for a context that names another tenant.
        (ContextKind::TenantOnly, TenantMismatch) if error.has_default_advice() => error,
        (ContextKind::TenantOnly, TokenMissing | ScopeMissing | TenantMismatch | Core(Code::MissingSetting)) => error
            .because(
                "the execution_context has a tenant_id, so the call isn't the process's own, but it has no request",
            )
            .with_advice("give it a request.state with a subject, a scope and the tenant, or pass no context"),
        _ => error,
    }
}

/// Reads the caller that the application authenticated from the attributes of `state`. Missing ones stay unset.
fn read_state(state: &Bound<'_, PyAny>, settings: &Settings) -> PyResult<Caller> {
    let one = |name| attribute(state, name)?.map(|value| text(name, &value, CODE)).transpose();
    let mut caller = Caller::anonymous();
    caller.subject = one("subject")?;
    caller.issuer = one("issuer")?;
    caller.client_id = one("client_id")?.map_or_else(|| one("azp"), |client| Ok(Some(client)))?;
    caller.audience = match attribute(state, "aud")? {
        Some(value) if value.is_instance_of::<PyString>() => vec![text("aud", &value, CODE)?],
        Some(value) => strings("aud", &value, CODE)?,
        None => Vec::new(),
    };
    caller.token_jti = id(state, "token_jti")?;
    let (jkt, certificate) = (one("cnf_jkt")?, one("mtls_thumbprint")?);
    caller.sender_key = jkt.map(SenderKey::Jkt).or(certificate.map(SenderKey::CertificateThumbprint));
    caller.context = read_context(state, Context::default())?;
    read_claims(&mut caller, state, settings)?;
    Ok(caller)
}

/// Overrides the IDs in `context` with those that `state` has.
fn read_context(state: &Bound<'_, PyAny>, mut context: Context) -> PyResult<Context> {
    context.correlation_id = id(state, "correlation_id")?.or(context.correlation_id);
    context.workflow_run_id = id(state, "workflow_run_id")?.or(context.workflow_run_id);
    context.node_id = id(state, "node_id")?.or(context.node_id);
    context.system_id = id(state, "system_id")?.or(context.system_id);
    Ok(context)
}

/// Reads the claims that the settings name. `_claims.py` finds them, and core interprets them as it does a token's.
fn read_claims(caller: &mut Caller, state: &Bound<'_, PyAny>, settings: &Settings) -> PyResult<()> {
    static COLLECT: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let py = state.py();
    let subject_claims = settings.pdp.as_ref().map(|pdp| pdp.subject_claims.as_slice()).unwrap_or_default();
    let collect = COLLECT.import(py, "baokit._claims", "collect")?;
    let claims = collect.call1((state, &settings.scope_claims, subject_claims, settings.tenant_claim()))?;
    if let Some(claims) = secret_value("request.state", &claims, CODE)?.expose().as_object() {
        caller.read_claims(settings, claims).map_err(|error| raise(py, &error))?;
    }
    Ok(())
}

/// Reads an ID with `str()`, since it may be of another type, such as UUID.
fn id(state: &Bound<'_, PyAny>, name: &'static str) -> PyResult<Option<String>> {
    attribute(state, name)?.map(|value| text(name, value.str()?.as_any(), CODE)).transpose()
}

fn attribute<'py>(state: &Bound<'py, PyAny>, name: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
    Ok(state.getattr_opt(name)?.filter(|value| !value.is_none()))
}
