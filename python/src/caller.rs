//! Reads the caller that the application authenticated from a request's `state`.

use baokit::Code;
use baokit::service::caller::SenderKey;
use baokit::service::{Caller, Settings};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyString;

use crate::arguments::{strings, text};
use crate::enforcer::raise;
use crate::values::secret_value;

const CODE: Code = Code::InvalidValue;

/// Reads the attributes of `state`. Missing ones stay unset.
pub fn read(state: &Bound<'_, PyAny>, settings: &Settings) -> PyResult<Caller> {
    let attribute = |name| Ok::<_, PyErr>(state.getattr_opt(name)?.filter(|value| !value.is_none()));
    let one = |name| attribute(name)?.map(|value| text(name, &value, CODE)).transpose();
    // Convert IDs with `str()`, since they may be of another type, such as UUID.
    let id = |name| attribute(name)?.map(|value| text(name, value.str()?.as_any(), CODE)).transpose();
    let mut caller = Caller::anonymous();
    caller.subject = one("subject")?;
    caller.issuer = one("issuer")?;
    caller.client_id = one("client_id")?.map_or_else(|| one("azp"), |client| Ok(Some(client)))?;
    caller.audience = match attribute("aud")? {
        Some(value) if value.is_instance_of::<PyString>() => vec![text("aud", &value, CODE)?],
        Some(value) => strings("aud", &value, CODE)?,
        None => Vec::new(),
    };
    caller.token_jti = id("token_jti")?;
    let (jkt, certificate) = (one("cnf_jkt")?, one("mtls_thumbprint")?);
    caller.sender_key = jkt.map(SenderKey::Jkt).or(certificate.map(SenderKey::CertificateThumbprint));
    caller.context.correlation_id = id("correlation_id")?;
    caller.context.workflow_run_id = id("workflow_run_id")?;
    caller.context.node_id = id("node_id")?;
    caller.context.system_id = id("system_id")?;
    read_claims(&mut caller, state, settings)?;
    Ok(caller)
}

/// Reads the claims that the settings name. `_claims.py` finds them, and core interprets them as it does a token's.
fn read_claims(caller: &mut Caller, state: &Bound<'_, PyAny>, settings: &Settings) -> PyResult<()> {
    static COLLECT: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let py = state.py();
    let subject_claims = settings.pdp.as_ref().map(|pdp| pdp.subject_claims.as_slice()).unwrap_or_default();
    let collect = COLLECT.import(py, "baokit._claims", "collect")?;
    let claims = collect.call1((state, &settings.scope_claims, subject_claims))?;
    if let Some(claims) = secret_value("request.state", &claims, CODE)?.expose().as_object() {
        caller.read_claims(settings, claims).map_err(|error| raise(py, &error))?;
    }
    Ok(())
}
