//! Policy enforcement for `baokit.crudservice` and `baokit.asgi`, which have its classes as theirs.

use std::cell::Cell;

use baokit::service::audit::{Effect, Event, Kind, Sink, SinkFailed};
use baokit::service::caller::SenderKey;
use baokit::service::policy::Decision;
use baokit::service::providers::{BoxFuture, Found, Strategy};
use baokit::service::purpose::Purpose;
use baokit::service::{Caller, Code, Error, Operation, Outcome, Result, Who};
use pyo3::exceptions::PyBaseException;
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyString};
use serde_json::json;

use crate::answers::{Coroutine, Described, Shown};
use crate::arguments::{Data, Uri, text, texts};
use crate::client::AsyncClient;
use crate::errors;
use crate::run::Answer;
use crate::settings;

/// Checks callers by the settings of the environment, and carries out what they may do. The audit goes to the logger
/// `baokit.audit`.
#[pyclass(name = "_Enforcer", module = "baokit._baokit", frozen)]
pub struct Enforcer {
    pub enforcer: baokit::Enforcer,
    process: u32,
}

impl Drop for Enforcer {
    fn drop(&mut self) {
        if self.process != std::process::id() {
            // Never dropped in a fork: that would end the parent's connections.
            std::mem::forget(self.enforcer.clone());
        }
    }
}

#[pymethods]
impl Enforcer {
    /// `providers` are the names of those whose secrets Python reads, so that they need a decision alone.
    #[new]
    fn new(
        py: Python<'_>,
        client: &AsyncClient,
        env: Option<Bound<'_, PyAny>>,
        providers: Vec<String>,
    ) -> PyResult<Self> {
        let (env, failure) = (settings::environment(py, env)?, Cell::new(None));
        let lookup = |key: &str| {
            settings::value_of(&env, key).unwrap_or_else(|error| {
                failure.set(Some(error));
                None
            })
        };
        let builder = baokit::Enforcer::builder_from_lookup(client.0.get(py)?, lookup);
        if let Some(error) = failure.take() {
            return Err(error);
        }
        let builder = builder.map_err(|error| errors::raise(py, error))?.sink(AuditLog);
        let builder = builder.check_spelling(variable_names(&env)?, &[]);
        let enforcer = providers.into_iter().fold(builder, |builder, name| builder.provider(name, Elsewhere)).build();
        let enforcer = errors::logged(py, enforcer)?;
        if enforcer.settings().audit_required {
            let error = baokit::Error::new(baokit::Code::InvalidSetting).about("AUDIT_REQUIRED");
            let error = error.because("it can't be kept here: Python's logging hides whether an event was written");
            return Err(errors::raise(py, error));
        }
        Ok(Self { enforcer, process: std::process::id() })
    }

    /// Reads a secret or one key of it.
    fn read(&self, py: Python<'_>, uri: Uri, caller: Known) -> PyResult<Coroutine<Checked<baokit::SecretValue>>> {
        Coroutine::run(py, self.enforcer.clone(), |enforcer| async move {
            Ok(Checked(enforcer.get_credentials(uri.0, &caller.0).await))
        })
    }

    /// Replaces a secret or one key of it.
    fn rotate(&self, py: Python<'_>, uri: Uri, value: Data, caller: Known) -> PyResult<Coroutine<Checked<Described>>> {
        Coroutine::run(py, self.enforcer.clone(), |enforcer| async move {
            Ok(Checked(rotate(&enforcer, &uri.0, value.0, caller.0).await))
        })
    }

    /// Decides whether the caller may do this with each of these secrets.
    fn authorize(
        &self,
        py: Python<'_>,
        uris: Vec<Uri>,
        purpose: &str,
        caller: Known,
    ) -> PyResult<Coroutine<Checked<Vec<Described>>>> {
        let Some(purpose) = Purpose::ALL.into_iter().find(|known| known.as_str() == purpose) else {
            let known = Purpose::ALL.map(Purpose::as_str).join(", ");
            let code = baokit::Code::InvalidValue;
            return Err(errors::wrong_value(py, "purpose", &format!("it must be one of {known}"), code));
        };
        Coroutine::run(py, self.enforcer.clone(), |enforcer| async move {
            let uris: Vec<_> = uris.into_iter().map(|uri| uri.0).collect();
            let decisions = enforcer.authorize(&mut Who::known(caller.0), purpose, &uris).await;
            Ok(Checked(decisions.map(|decisions| decisions.iter().map(decision).collect())))
        })
    }

    /// The error of a decision that is a denial.
    #[staticmethod]
    fn denial(py: Python<'_>) -> Py<PyBaseException> {
        raise(py, &Error::new(Code::PolicyDenied)).into_value(py)
    }
}

/// Returns the string keys of an environment. An object that only supports lookups has none.
fn variable_names(env: &Bound<'_, PyAny>) -> PyResult<Vec<String>> {
    let Some(keys) = env.getattr_opt("keys")? else { return Ok(Vec::new()) };
    let keys = keys.call0()?.try_iter()?.collect::<PyResult<Vec<_>>>()?;
    Ok(keys.iter().filter_map(|key| key.extract().ok()).collect())
}

async fn rotate(
    enforcer: &baokit::Enforcer,
    uri: &str,
    value: baokit::SecretValue,
    caller: Caller,
) -> Result<Described> {
    let (mut who, operation) = (Who::known(caller), Operation::Rotate(value));
    let resource = enforcer.admit(&who, uri, &operation)?;
    let resource_ref = enforcer.audit().references().of(resource.as_str());
    let Outcome::Changed(changed) = (**enforcer).run(&mut who, resource, operation).await? else {
        return Err(baokit::Error::new(baokit::Code::Internal).into());
    };
    let (old_version, new_version) = (changed.old_version, changed.new_version);
    Ok(Described(json!({"old_version": old_version, "new_version": new_version, "resource_ref": resource_ref})))
}

fn decision(decision: &Decision) -> Described {
    let mut obligations = serde_json::Map::new();
    if let (Some(ttl), Some(max_uses)) = (decision.ttl, decision.max_uses) {
        obligations.insert("ttl_seconds".to_owned(), ttl.as_secs_f64().into());
        obligations.insert("max_uses".to_owned(), max_uses.into());
    }
    Described(json!({
        "permit": decision.permit,
        "obligations": obligations,
        "decision_id": decision.decision_id,
        "policy_version": decision.policy_version,
    }))
}

/// The result of a call whose errors are the service's.
struct Checked<T>(Result<T>);

impl<T: Shown> Shown for Checked<T> {
    const TYPE: PyStaticExpr = T::TYPE;

    fn show(self, py: Python<'_>) -> Answer {
        self.0.map_err(|error| raise(py, &error))?.show(py)
    }
}

/// The exception for an error of the service. Those of checks have codes that the client's table doesn't know.
fn raise(py: Python<'_>, error: &Error) -> PyErr {
    if let Some(error) = error.core() {
        return errors::raise(py, error.clone());
    }
    let (code, fields) = (error.code(), PyDict::new(py));
    let class = if code.is_refusal() { "PolicyError" } else { "ServerError" };
    let made = py.import("baokit").and_then(|module| module.getattr(class)?.call1((error.to_string(),)));
    let made = made.and_then(|made| {
        fields.set_item("code", code.as_str())?;
        fields.set_item("http_status", code.status())?;
        fields.set_item("retryable", code.status() == 503)?;
        fields.set_item("advice", code.advice())?;
        made.getattr("__dict__")?.call_method1("update", (fields,))?;
        Ok(made)
    });
    made.map_or_else(|failed| failed, PyErr::from_value)
}

/// Sends the audit's events to the logger `baokit.audit`, each as a line of JSON.
struct AuditLog;

impl Sink for AuditLog {
    fn record(&self, event: &Event) -> std::result::Result<(), SinkFailed> {
        let line = serde_json::to_string(event).map_err(|_| SinkFailed)?;
        let is_success = event.effect == Effect::Permit && event.event != Kind::Error;
        let level = if is_success { log::Level::Info } else { log::Level::Warn };
        log::log!(target: "baokit::audit", level, "{line}");
        Ok(())
    }
}

/// A provider whose secrets Python reads itself, once they are permitted.
struct Elsewhere;

impl Strategy for Elsewhere {
    fn read<'a>(&'a self, _: &'a str, _: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
        Box::pin(async { Err(Error::new(Code::OperationNotSupported)) })
    }
}

/// The caller, as the `state` of a request describes whom the program has authenticated. What is not there is not known.
struct Known(Caller);

impl FromPyObject<'_, '_> for Known {
    type Error = PyErr;

    fn extract(state: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        const CODE: baokit::Code = baokit::Code::InvalidValue;
        let there = |name| Ok::<_, PyErr>(state.getattr_opt(name)?.filter(|value| !value.is_none()));
        let one = |name| there(name)?.map(|value| text(name, &value, CODE)).transpose();
        // An id may have a type of its own, such as UUID.
        let id = |name| there(name)?.map(|value| text(name, value.str()?.as_any(), CODE)).transpose();
        let several = |name| match there(name)? {
            Some(value) if value.is_instance_of::<PyString>() => Ok(Some(vec![text(name, &value, CODE)?])),
            Some(value) => texts(name, &value, CODE).map(Some),
            None => Ok::<_, PyErr>(None),
        };
        let mut caller = Caller::anonymous();
        caller.subject = one("subject")?;
        caller.issuer = one("issuer")?;
        caller.client_id = one("client_id")?.map_or_else(|| one("azp"), |client| Ok(Some(client)))?;
        caller.audience = several("aud")?.unwrap_or_default();
        let scopes = several("scope")?.map_or_else(|| several("scp"), |scopes| Ok(Some(scopes)))?;
        caller.scopes =
            scopes.iter().flatten().flat_map(|scopes| scopes.split_whitespace()).map(str::to_owned).collect();
        caller.token_jti = id("token_jti")?;
        let (jkt, certificate) = (one("cnf_jkt")?, one("mtls_thumbprint")?);
        caller.sender_key = jkt.map(SenderKey::Jkt).or(certificate.map(SenderKey::CertificateThumbprint));
        caller.context.correlation_id = id("correlation_id")?;
        caller.context.workflow_run_id = id("workflow_run_id")?;
        caller.context.node_id = id("node_id")?;
        caller.context.system_id = id("system_id")?;
        Ok(Self(caller))
    }
}
