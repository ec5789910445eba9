//! What `baokit/_checks.py` needs from core to decide whose access checks apply to a client.

use std::sync::Arc;

use baokit::service::policy::MemoryStore;
use pyo3::prelude::*;

use crate::client::AsyncClient;
use crate::settings;

/// The access checks that a mapping of variables enables, and the tenant that it names.
#[pyclass(name = "_Checks", module = "baokit._baokit", frozen)]
#[derive(Clone, Default)]
pub struct Checks {
    checks: Arc<baokit::service::settings::Checks>,
    /// Whether the mapping was `os.environ`.
    #[pyo3(get)]
    is_environ: bool,
}

#[pymethods]
impl Checks {
    #[new]
    pub fn new(env: &Bound<'_, PyAny>) -> PyResult<Self> {
        // Accept values of any type: a client must not fail because of variables that it doesn't use.
        let lookup = |name: &str| Some(env.get_item(name).ok().filter(|value| !value.is_none())?.to_string());
        let checks = Arc::new(baokit::service::settings::Checks::from_lookup(lookup));
        Ok(Self { checks, is_environ: env.is(settings::environment(env.py(), None)?) })
    }

    /// Returns the checks of the variables that `client` was created from.
    #[staticmethod]
    fn of(client: &AsyncClient) -> Self {
        client.0.checks.clone()
    }

    /// Returns the variable of a check that `other` doesn't enable.
    fn missing_in(&self, other: &Self) -> Option<&'static str> {
        self.checks.missing_in(&other.checks)
    }

    /// Returns the variable of a check that `other` doesn't enable, or configures differently.
    fn changed_in(&self, other: &Self) -> Option<&'static str> {
        self.checks.changed_in(&other.checks)
    }

    /// Returns the variable of an explicit tenant or namespace that `other` doesn't have.
    fn tenant_changed_in(&self, other: &Self) -> Option<&'static str> {
        self.checks.tenant_changed_in(&other.checks)
    }
}

/// The single-use tokens that the enforcers of a process have accepted.
#[pyclass(name = "_UsedTokens", module = "baokit._baokit", frozen)]
pub struct UsedTokens(pub MemoryStore);

#[pymethods]
impl UsedTokens {
    #[new]
    fn new() -> Self {
        Self(MemoryStore::new())
    }
}

/// Returns the variables of the client and the service.
#[pyfunction]
pub fn _setting_names() -> Vec<String> {
    baokit::service::settings::names().into_iter().collect()
}
