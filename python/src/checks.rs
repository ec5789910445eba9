//! What `baokit/_checks.py` needs from core to decide whose access checks apply to a client.

use std::sync::Arc;

use baokit::service::policy::MemoryStore;
use baokit_core::uri::Provider;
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

    /// Names a tenant, with the same namespace for every provider, and enables no check.
    #[staticmethod]
    fn of_tenant(tenant_id: &str, namespace: Option<&str>) -> Self {
        let lookup = |name: &str| match name {
            "TENANT_ID" => Some(tenant_id.to_owned()),
            _ => namespace.filter(|_| name.ends_with("_NAMESPACE")).map(str::to_owned),
        };
        Self { checks: Arc::new(baokit::service::settings::Checks::from_lookup(lookup)), is_environ: false }
    }

    /// Keeps only the namespace of `client`'s provider. If there is none, another provider's still names the tenant.
    fn for_client(&self, client: &AsyncClient) -> Self {
        let only = |provider| (*self.checks).clone().for_provider(provider);
        let own = only(client.0.any().settings().provider());
        // YAML has no namespaces.
        let has_namespace = own.tenant_changed_in(&only(Provider::Yaml)).is_some();
        if has_namespace { Self { checks: Arc::new(own), is_environ: self.is_environ } } else { self.clone() }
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
    fn tenant_changed_in(&self, other: &Self) -> Option<&str> {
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
