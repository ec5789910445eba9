//! `Kept` and `AsyncKept`: credentials that stay valid, and the iterators of their changes.

use std::future::ready;
use std::path::absolute;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use baokit::{CertificateRequest, Code, Error, KeptValue, Result};
use pyo3::exceptions::{PyStopAsyncIteration, PyStopIteration};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::types::PyTuple;
use pyo3::{IntoPyObjectExt, PyTypeInfo};
use tokio::runtime::Handle;

use crate::arguments::{PemPath, Timeout};
use crate::errors::Causes;
use crate::pool::PyPoolCredential;
use crate::process::require_process;
use crate::results::{Blocking, Coroutine, IntoPython};
use crate::run::{ObjectResult, runtime};
use crate::values::unpicklable;

/// A kept credential that only the process that created it can use. A forked child has no upkeep task, may have
/// inherited locked mutexes, and must not revoke its parent's lease.
#[derive(Clone)]
pub struct ProcessKept {
    process: u32,
    kept: baokit::Kept,
    pub causes: Causes,
}

impl ProcessKept {
    /// Obtains the credential in the caller's task, and runs its upkeep on `runtime`. On the runtime of blocking calls,
    /// a task that waits for the GIL to log would stall all I/O.
    pub async fn open(
        client: baokit::Client,
        uri: String,
        certificate: Option<CertificateRequest>,
        runtime: &Handle,
        causes: Causes,
    ) -> Result<Self> {
        let core: &baokit_core::Client<_> = &client;
        let kept = match &certificate {
            Some(request) => core.keep_certificate(&uri, request).await?,
            None => core.keep(&uri).await?,
        };
        let _runtime = runtime.enter();
        Ok(Self { process: std::process::id(), kept: baokit::Kept::start(kept)?, causes })
    }

    pub fn get(&self, py: Python<'_>) -> PyResult<&baokit::Kept> {
        require_process(py, self.process, "kept credential").map(|()| &self.kept)
    }

    fn is_inherited(&self) -> bool {
        self.process != std::process::id()
    }

    async fn close(self, timeout: Option<Timeout>) -> Result<()> {
        match timeout {
            _ if self.is_inherited() => {}
            Some(timeout) => self.kept.close_within(timeout.0).await,
            None => self.kept.close().await,
        }
        Ok(())
    }
}

/// Runs `work` on `runtime`, where the tasks that it spawns run too.
async fn run_on<T: Send + 'static>(
    runtime: &Handle,
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    runtime.spawn(work).await.map_err(|_| Error::new(Code::Internal))?
}

/// Writes the certificate file, and keeps it up to date until the handle is closed.
async fn write_pem(kept: baokit::Kept, path: String) -> Result<()> {
    // The application may change its working directory later.
    let file = kept.write_pem(absolute(&path).unwrap_or_else(|_| path.into())).await?;
    tokio::spawn(async move {
        let _closed = kept.next_change(u64::MAX).await;
        drop(file);
    });
    Ok(())
}

impl Drop for ProcessKept {
    fn drop(&mut self) {
        if self.is_inherited() {
            std::mem::forget(self.kept.clone());
        }
    }
}

/// The result of waiting for a change.
struct Next {
    /// `None` once the handle is closed.
    value: Option<Arc<KeptValue>>,
    seen: Arc<AtomicU64>,
    stop: fn() -> PyErr,
}

impl IntoPython for Next {
    const TYPE: PyStaticExpr = KeptValue::TYPE;

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        let value = self.value.ok_or_else(self.stop)?;
        // Recorded on delivery, so that a cancelled call skips no value.
        self.seen.fetch_max(value.generation, Ordering::Relaxed);
        value.into_python(py)
    }
}

/// Defines a handle class and its iterator class. `$of` wraps the return types of their methods.
macro_rules! kept {
    ($kept:ident, $changes:ident, $iter:ident, $next:ident, $stop:ident, $of:ident; $($methods:tt)*) => {
        /// A credential that the client keeps valid in the background. A forked child can't use its parent's handle.
        #[pyclass(module = "baokit", frozen, dict)]
        pub struct $kept(pub ProcessKept);

        #[pymethods]
        impl $kept {
            /// Returns the valid value, without blocking or sending a request. Fails with CREDENTIAL_EXPIRED if there
            /// is none, as in a long outage; refresh waits for the next.
            fn current(&self, py: Python<'_>) -> PyResult<Blocking<Arc<KeptValue>>> {
                Blocking::of(py, self.0.get(py)?.current().map_err(|error| self.0.causes.raise(py, error))?)
            }

            /// Returns an iterator that yields the current value and then each new one, until the handle is closed. A
            /// slow consumer gets only the latest.
            fn changes(&self) -> $changes {
                $changes { kept: self.0.clone(), seen: Arc::default() }
            }

            /// Reports that the value was rejected, and waits for a new one. Concurrent calls share one replacement.
            /// Fails with RATE_LIMITED after five replacements in a row.
            fn refresh(&self, py: Python<'_>) -> PyResult<$of<Arc<KeptValue>>> {
                let kept = self.0.get(py)?.clone();
                $of::run_with(py, kept, self.0.causes.clone(), |kept| async move { kept.refresh().await })
            }

            /// Writes the private key, the certificate and its CA chain to one PEM file that only its owner can read.
            /// Until the handle is closed, each new certificate replaces the file atomically. Fails with LOCAL_IO if
            /// the first write fails; later failures are logged and retried.
            fn write_pem(&self, py: Python<'_>, path: PemPath) -> PyResult<$of<()>> {
                let (kept, runtime) = (self.0.get(py)?.clone(), runtime(py)?);
                $of::run_with(py, kept, self.0.causes.clone(), |kept| run_on(runtime, write_pem(kept, path.0)))
            }

            /// Closes the handle. Closing the last one for its URI revokes the leases, or logs a warning if that fails
            /// or takes longer than timeout, by default 3 seconds. In a forked child, it does nothing.
            #[pyo3(signature = (*, timeout = None))]
            fn close(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::clean_up(py, self.0.clone(), |kept| async move { kept.close(timeout).await })
            }

            fn _for_pool(&self, py: Python<'_>) -> PyResult<PyPoolCredential> {
                PyPoolCredential::new(py, &self.0)
            }

            fn __repr__(&self) -> String {
                format!("{:?}", *self.0.kept).replacen("Kept", stringify!($kept), 1)
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($kept)))
            }

            $($methods)*
        }

        impl IntoPython for $kept {
            const TYPE: PyStaticExpr = Self::TYPE_HINT;

            fn into_python(self, py: Python<'_>) -> ObjectResult {
                self.into_py_any(py)
            }
        }

        /// Iterates over the values of a kept credential.
        #[pyclass(module = "baokit", frozen)]
        pub struct $changes {
            kept: ProcessKept,
            seen: Arc<AtomicU64>,
        }

        #[pymethods]
        impl $changes {
            fn $iter(this: Py<Self>) -> Py<Self> {
                this
            }

            fn $next(&self, py: Python<'_>) -> PyResult<$of<Next>> {
                let seen = self.seen.clone();
                $of::run(py, self.kept.get(py)?.clone(), |kept| async move {
                    let value = kept.next_change(seen.load(Ordering::Relaxed)).await.ok();
                    Ok(Next { value, seen, stop: || $stop::new_err(()) })
                })
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($changes)))
            }
        }
    };
}

kept! {
    Kept, KeptChanges, __iter__, __next__, PyStopIteration, Blocking;

    fn __enter__(this: Py<Self>) -> Py<Self> {
        this
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) -> PyResult<Blocking<()>> {
        self.close(py, None)
    }
}

kept! {
    AsyncKept, AsyncKeptChanges, __aiter__, __anext__, PyStopAsyncIteration, Coroutine;

    fn __aenter__(this: Py<Self>, py: Python<'_>) -> PyResult<Coroutine<Py<Self>>> {
        Coroutine::run(py, this, |this| ready(Ok(this)))
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __aexit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) -> PyResult<Coroutine<()>> {
        self.close(py, None)
    }
}
