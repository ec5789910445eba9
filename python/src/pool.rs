//! Core's rules for connection pools, which `_pool_connector.py` applies.

use std::sync::Arc;
use std::time::Duration;

use baokit::pool::{self, Attempts, Checkout, Login};
use baokit::{PoolCredential, Result};
use pyo3::prelude::*;

use crate::keep::ProcessKept;
use crate::results::{Blocking, Coroutine};

/// A kept credential as one connection pool uses it. See baokit_core::pool.
#[pyclass(module = "baokit", name = "_PoolCredential", frozen)]
pub struct PyPoolCredential {
    pool: Arc<PoolCredential>,
    kept: ProcessKept,
}

/// The user and password of one connection.
#[pyclass(module = "baokit", name = "_Login", frozen)]
pub struct PyLogin(Arc<Login>);

/// The failed logins of one connection.
#[pyclass(module = "baokit", name = "_Attempts", frozen)]
pub struct PyAttempts(Arc<Attempts>);

impl PyPoolCredential {
    pub fn new(py: Python<'_>, kept: &ProcessKept) -> PyResult<Self> {
        Ok(Self { pool: Arc::new(kept.get(py)?.for_pool()), kept: kept.clone() })
    }

    fn call<T>(&self, py: Python<'_>, call: impl FnOnce(&PoolCredential) -> Result<T>) -> PyResult<T> {
        self.kept.get(py)?;
        call(&self.pool).map_err(|error| self.kept.causes.raise(py, error))
    }

    fn recovery(
        &self,
        py: Python<'_>,
        attempts: &PyAttempts,
        rejected: Option<&PyLogin>,
        timeout: f64,
    ) -> PyResult<impl Future<Output = Result<bool>> + use<>> {
        self.kept.get(py)?;
        let (pool, attempts, rejected) = (self.pool.clone(), attempts.0.clone(), rejected.map(|login| login.0.clone()));
        let timeout = Duration::try_from_secs_f64(timeout.max(0.0)).unwrap_or(Duration::MAX);
        Ok(async move {
            let recovery = tokio::time::timeout(timeout, pool.recover(&attempts, rejected.as_deref()));
            recovery.await.ok().transpose().map(|recovered| recovered.is_some())
        })
    }
}

#[pymethods]
impl PyPoolCredential {
    #[getter]
    fn check_query(&self) -> &'static str {
        pool::CHECK_QUERY
    }

    #[getter]
    fn maintenance_interval(&self) -> f64 {
        pool::MAINTENANCE_INTERVAL.as_secs_f64()
    }

    #[getter]
    fn ownership_query(&self) -> &'static str {
        pool::OWNERSHIP_QUERY
    }

    #[getter]
    fn switched_role_query(&self) -> &'static str {
        pool::SWITCHED_ROLE_QUERY
    }

    #[getter]
    fn probe_timeout(&self) -> f64 {
        pool::PROBE_TIMEOUT.as_secs_f64()
    }

    #[staticmethod]
    fn is_rejected_login(sqlstate: Option<&str>, message: &str) -> bool {
        pool::is_rejected_login(sqlstate, message)
    }

    fn login(&self, py: Python<'_>) -> PyResult<Option<PyLogin>> {
        Ok(self.call(py, PoolCredential::login)?.map(Arc::new).map(PyLogin))
    }

    fn probe(&self, py: Python<'_>) -> PyResult<Option<PyLogin>> {
        Ok(self.call(py, PoolCredential::probe)?.map(Arc::new).map(PyLogin))
    }

    fn probe_failed(&self) {
        self.pool.probe_failed();
    }

    fn accept(&self, login: &PyLogin) {
        self.pool.accept(&login.0);
    }

    /// Returns False after timeout seconds.
    fn recover(
        &self,
        py: Python<'_>,
        attempts: &PyAttempts,
        rejected: Option<&PyLogin>,
        timeout: f64,
    ) -> PyResult<Blocking<bool>> {
        Blocking::run_with(py, self.recovery(py, attempts, rejected, timeout)?, self.kept.causes.clone(), |it| it)
    }

    /// Returns False after timeout seconds.
    fn recover_async(
        &self,
        py: Python<'_>,
        attempts: &PyAttempts,
        rejected: Option<&PyLogin>,
        timeout: f64,
    ) -> PyResult<Coroutine<bool>> {
        Coroutine::run_with(py, self.recovery(py, attempts, rejected, timeout)?, self.kept.causes.clone(), |it| it)
    }

    /// Returns use, check or close.
    fn check_out(&self, py: Python<'_>, login: &PyLogin) -> PyResult<&'static str> {
        self.call(py, |pool| pool.check_out(&login.0)).map(Checkout::as_str)
    }

    fn check_in(&self, login: &PyLogin) -> bool {
        self.pool.check_in(&login.0)
    }

    fn check_failed(&self) {
        self.pool.check_failed();
    }

    fn oldest_generation(&self, py: Python<'_>) -> PyResult<u64> {
        self.call(py, PoolCredential::oldest_generation)
    }

    fn ownership_check(&self, py: Python<'_>) -> PyResult<Option<PyLogin>> {
        Ok(self.call(py, |pool| Ok(pool.ownership_check()))?.map(Arc::new).map(PyLogin))
    }

    fn record_ownership(&self, login: &PyLogin, session_user: &str, objects: u64) {
        self.pool.record_ownership(&login.0, session_user, objects);
    }
}

#[pymethods]
impl PyLogin {
    #[getter]
    fn username(&self) -> &str {
        self.0.username()
    }

    #[getter]
    fn generation(&self) -> u64 {
        self.0.generation()
    }

    fn expose_password(&self) -> &str {
        self.0.expose_password()
    }

    fn query_failed(&self, sqlstate: &str) -> bool {
        self.0.query_failed(sqlstate)
    }
}

#[pymethods]
impl PyAttempts {
    #[new]
    fn new() -> Self {
        Self(Arc::default())
    }
}
