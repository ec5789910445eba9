//! Watched secrets, as iterators for `for` and `async for`.

use std::sync::Arc;

use baokit::Watched;
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::process::require_process;
use crate::results::{Blocking, Coroutine};
use crate::values::unpicklable;

/// A watch shared by threads or tasks. Each change is delivered to one of them.
type Shared = Arc<Mutex<baokit::Watch>>;

/// Defines an iterator class for changes. `$of` wraps the return type of its `$next` method.
macro_rules! watch {
    ($(#[$about:meta])* $watch:ident, $iter:ident, $next:ident, $of:ident) => {
        $(#[$about])*
        #[pyclass(module = "baokit", frozen)]
        pub struct $watch(u32, Shared);

        #[pymethods]
        impl $watch {
            fn $iter(this: Py<Self>) -> Py<Self> {
                this
            }

            fn $next(&self, py: Python<'_>) -> PyResult<$of<Watched>> {
                require_process(py, self.0, "watch")?;
                $of::run(py, self.1.clone(), |watch| async move { watch.lock().await.next_change().await })
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($watch)))
            }
        }

        impl $watch {
            pub fn new(watch: baokit::Watch) -> Self {
                Self(std::process::id(), Arc::new(Mutex::new(watch)))
            }
        }
    };
}

watch! {
    /// Iterates over a secret's changes: its latest version, then each new version and deletion.
    Watch, __iter__, __next__, Blocking
}

watch! {
    /// Iterates over a secret's changes with `async for`: its latest version, then each new version and deletion.
    AsyncWatch, __aiter__, __anext__, Coroutine
}
