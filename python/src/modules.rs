//! Imports Python modules, also for a call from `__del__` during interpreter shutdown, when `import` no longer works.

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyDelta, PyList};

/// The list that `baokit._shutdown.save_modules` returned. Its only item is a function that returns the saved modules.
static SAVED: PyOnceLock<Py<PyList>> = PyOnceLock::new();

/// Returns the module `name`, or an object with its attributes if the interpreter has already unloaded it.
pub fn import<'py>(py: Python<'py>, name: &str) -> PyResult<Bound<'py, PyAny>> {
    py.import(name).map(Bound::into_any).or_else(|error| saved(py, name).ok_or(error))
}

/// Returns an attribute of a module, which is looked up once.
pub fn cached_import<'a, 'py>(
    py: Python<'py>,
    module: &str,
    name: &str,
    cache: &'a PyOnceLock<Py<PyAny>>,
) -> PyResult<&'a Bound<'py, PyAny>> {
    let attribute = cache.get_or_try_init(py, || import(py, module)?.getattr(name).map(Bound::unbind))?;
    Ok(attribute.bind(py))
}

/// Saves the modules that calls need, unless they are already saved. Fails if imports no longer work.
pub fn save(py: Python<'_>) -> PyResult<()> {
    if SAVED.get(py).is_some() {
        return Ok(());
    }
    let saved = py.import("baokit._shutdown")?.call_method0("save_modules")?.cast_into::<PyList>()?;
    SAVED.get_or_init(py, || saved.unbind());
    // pyo3 imports this type on first use, and panics if that fails.
    py.import("datetime")?;
    py.get_type::<PyDelta>();
    Ok(())
}

fn saved<'py>(py: Python<'py>, name: &str) -> Option<Bound<'py, PyAny>> {
    let modules = SAVED.get(py)?.bind(py).get_item(0).ok()?.call0().ok()?;
    modules.getattr("by_name").ok()?.get_item(name).ok()
}
