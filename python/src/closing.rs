//! The result of `AsyncClient.close`, which the caller may await or ignore.

use std::convert::Infallible;

use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::{type_hint_identifier, type_hint_subscript};
use tokio::sync::watch;

use crate::process::{ProcessClient, revoke};
use crate::results::{Coroutine, IntoPython};
use crate::run::background;

/// Completes when the client is closed. Unlike a coroutine, it has already started, and doesn't warn if it is ignored.
#[pyclass(name = "_Closing", module = "baokit._baokit", frozen)]
struct Closing(watch::Receiver<()>);

#[pymethods]
impl Closing {
    fn __await__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let wait = Coroutine::run(py, self.0.clone(), |mut done| async move {
            // Nothing is ever sent, so this returns when the sender is dropped.
            let _ = done.changed().await;
            Ok(())
        })?;
        wait.into_pyobject(py)?.call_method0("__await__")
    }
}

/// A [`Closing`], which the stubs declare as `Awaitable[None]`.
pub struct Awaitable(Py<Closing>);

impl<'py> IntoPyObject<'py> for Awaitable {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = Infallible;
    const OUTPUT_TYPE: PyStaticExpr =
        type_hint_subscript!(type_hint_identifier!("collections.abc", "Awaitable"), <() as IntoPython>::TYPE);

    fn into_pyobject(self, py: Python<'py>) -> Result<Self::Output, Infallible> {
        Ok(self.0.into_bound(py).into_any())
    }
}

/// Closes the client, or starts revoking its token, which closes it afterwards.
pub fn start(py: Python<'_>, client: &ProcessClient) -> PyResult<Awaitable> {
    let (sender, done) = watch::channel(());
    match client.to_revoke() {
        Some(native) => {
            let closing = client.clone().release_after(revoke(native));
            background(py, async move {
                let _sender = sender;
                closing.await
            })?;
        }
        None => client.close(py)?,
    }
    Py::new(py, Closing(done)).map(Awaitable)
}
