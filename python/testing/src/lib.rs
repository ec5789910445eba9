//! The class behind `baokit.testing`: runs the dev server on a background thread of the Python process.
//!
//! It is a separate crate, so that the client crate only has to register the class in the extension module.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyo3::exceptions::{PyRuntimeError, PyValueError};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::type_hint_identifier;
use pyo3::types::PyString;

#[derive(FromPyObject)]
enum Elapsed {
    #[pyo3(annotation = "float")]
    Seconds(f64),
    #[pyo3(annotation = "timedelta")]
    Delta(Duration),
}

/// An in-memory OpenBao-compatible server on a free port of 127.0.0.1. For tests only.
#[pyclass(module = "baokit.testing", frozen)]
pub struct DevServer(Mutex<Option<baokit_devserver::DevServer>>);

impl DevServer {
    fn lock(&self) -> MutexGuard<'_, Option<baokit_devserver::DevServer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with<T>(&self, look: impl FnOnce(&baokit_devserver::DevServer) -> T) -> PyResult<T> {
        self.lock()
            .as_ref()
            .map(look)
            .ok_or_else(|| PyRuntimeError::new_err("the dev server was stopped: create a new one"))
    }
}

/// A `Request` of `baokit/_answers.py`.
struct Request(Py<PyAny>);

impl<'py> IntoPyObject<'py> for Request {
    type Target = PyAny;
    type Output = Bound<'py, PyAny>;
    type Error = Infallible;
    const OUTPUT_TYPE: PyStaticExpr = type_hint_identifier!("baokit._answers", "Request");

    fn into_pyobject(self, py: Python<'py>) -> Result<Self::Output, Infallible> {
        Ok(self.0.into_bound(py))
    }
}

#[pymethods]
impl DevServer {
    /// Starts the server. It runs until close() or the end of the with block.
    #[new]
    #[pyo3(signature = (*, root_token = "root", port = 0))]
    fn new(py: Python<'_>, root_token: &str, port: u16) -> PyResult<Self> {
        let builder = baokit_devserver::DevServer::builder().root_token(root_token).port(port);
        Ok(Self(Mutex::new(Some(py.detach(|| builder.start_blocking())?))))
    }

    /// The server's address: http://127.0.0.1:port.
    #[getter]
    fn url(&self) -> PyResult<String> {
        self.with(|server| server.url().to_owned())
    }

    /// The root token.
    #[getter]
    fn root_token(&self) -> PyResult<String> {
        self.with(|server| server.root_token().to_owned())
    }

    /// The environment variables for connecting to this server: Client.from_env(server.env).
    #[getter]
    fn env(&self) -> PyResult<BTreeMap<&'static str, String>> {
        Ok(BTreeMap::from([
            ("OPENBAO_URL", self.url()?),
            ("OPENBAO_TOKEN", self.root_token()?),
            ("TENANT_ALLOWED_MOUNTS", "secret".to_owned()),
        ]))
    }

    /// Returns whether a variable could lead a test to a real server.
    #[staticmethod]
    fn _is_server_variable(name: &Bound<'_, PyString>) -> bool {
        // A variable that isn't UTF-8 has surrogates.
        baokit_devserver::DevServer::is_server_variable(&name.to_string_lossy())
    }

    /// The requests that the server handled, oldest first.
    #[getter]
    fn requests(&self, py: Python<'_>) -> PyResult<Vec<Request>> {
        static REQUEST: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let class = REQUEST.import(py, "baokit._answers", "Request")?;
        let requests = self.with(baokit_devserver::DevServer::requests)?;
        let request = |it| class.call1(it).map(|it| Request(it.unbind()));
        requests.into_iter().map(|it| request((it.method, it.target, it.headers, it.status))).collect()
    }

    /// Clears the request log.
    fn clear_requests(&self) -> PyResult<()> {
        self.with(baokit_devserver::DevServer::clear_requests)
    }

    /// Advances the server's clock by a number of seconds or a timedelta, so that tokens and secret IDs expire sooner.
    fn advance(&self, seconds: Elapsed) -> PyResult<()> {
        let seconds = match seconds {
            Elapsed::Seconds(seconds) => seconds,
            Elapsed::Delta(delta) => delta.as_secs_f64(),
        };
        let by = Duration::try_from_secs_f64(seconds).map_err(|error| PyValueError::new_err(error.to_string()))?;
        self.with(|server| server.advance(by))
    }

    /// Seals the server. It responds to every request with 503 until unseal().
    fn seal(&self) -> PyResult<()> {
        self.with(|server| server.with_model(baokit_devserver::model::Model::seal))
    }

    /// Unseals the server.
    fn unseal(&self) -> PyResult<()> {
        self.with(|server| server.with_model(baokit_devserver::model::Model::unseal))
    }

    /// Stops the server.
    fn close(&self, py: Python<'_>) {
        let server = self.lock().take();
        // Release the GIL, because dropping the server joins its thread.
        py.detach(|| drop(server));
    }

    fn __enter__(this: Py<Self>) -> Py<Self> {
        this
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyAny>) {
        self.close(py);
    }

    fn __repr__(&self) -> String {
        self.url().map_or_else(|_| "DevServer(stopped)".to_owned(), |url| format!("DevServer({url})"))
    }
}
