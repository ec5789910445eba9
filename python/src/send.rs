//! Raw requests and their responses.

use std::collections::BTreeMap;

use baokit::Request;
use baokit_core::http::Response;
use pyo3::exceptions::{PyRuntimeWarning, PyTypeError};
use pyo3::prelude::*;
use pyo3::types::{PyByteArray, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString};

use crate::arguments::{Body, Checked, Content, Headers, Namespace, Query, Token};
use crate::errors::raise;
use crate::values::{NoKey, SecretValue, from_json, unpicklable};

/// Applies the optional arguments of `send` to `request`.
pub fn with_options(
    mut request: Request,
    query: Option<Query>,
    headers: Option<Headers>,
    body: Option<Body>,
    token: Option<Token>,
    namespace: Option<Namespace>,
    checked: Option<Checked>,
) -> Request {
    for (name, value) in query.into_iter().flat_map(|it| it.0) {
        request = request.query(&name, &value);
    }
    for (name, value) in headers.into_iter().flat_map(|it| it.0) {
        request = request.header(name, value);
    }
    request = match body {
        Some(Body(Content::Json(value))) => request.json(value),
        Some(Body(Content::Bytes(bytes))) => request.body(bytes),
        None => request,
    };
    request = match token {
        Some(Token(token)) if token.is_empty() => request.without_token(),
        Some(Token(token)) => request.token(token),
        None => request,
    };
    if let Some(namespace) = namespace {
        request = request.namespace(namespace.0);
    }
    if matches!(checked, Some(Checked(false))) { request.as_received() } else { request }
}

/// A response from OpenBao. Only expose() and expose_bytes() return its body; printing shows [redacted].
#[pyclass(module = "baokit", frozen, mapping)]
pub struct ApiResponse(Response);

impl From<Response> for ApiResponse {
    fn from(it: Response) -> Self {
        Self(it)
    }
}

#[pymethods]
impl ApiResponse {
    /// The HTTP status.
    #[getter]
    fn status(&self) -> u16 {
        self.0.status()
    }

    /// The headers, with names in lower case.
    #[getter]
    fn headers(&self) -> BTreeMap<&str, &str> {
        self.0.headers().collect()
    }

    /// Returns the JSON body as plain Python values. Other text, such as PEM, is a str; an empty body is None.
    fn expose<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        from_json(py, self.0.value().map_err(|error| raise(py, error))?.expose())
    }

    /// Returns the body, unchanged.
    fn expose_bytes<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.body())
    }

    fn __getitem__(&self, _key: NoKey) -> PyResult<()> {
        Err(PyTypeError::new_err("a response can't be indexed: use response.expose()[key]"))
    }

    // Unlike a secret, a response has no single value: it has a status, headers, and a body in two forms.
    fn __eq__(&self, other: &Bound<'_, PyAny>) -> PyResult<Py<PyAny>> {
        let py = other.py();
        if could_be_body(other) {
            let message = c"comparing a response doesn't compare its body, so == is always False and != always True: \
                compare the result of expose()";
            PyErr::warn(py, &py.get_type::<PyRuntimeWarning>(), message, 1)?;
        }
        Ok(py.NotImplemented())
    }

    fn __hash__(this: &Bound<'_, Self>) -> usize {
        this.as_ptr().addr()
    }

    fn __repr__(&self) -> String {
        format!("ApiResponse(status={}, [redacted])", self.0.status())
    }

    fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
        Err(unpicklable("response"))
    }
}

/// Returns `true` for the types that a caller could expect to equal a response's body.
fn could_be_body(value: &Bound<'_, PyAny>) -> bool {
    value.is_instance_of::<PyString>()
        || value.is_instance_of::<PyBytes>()
        || value.is_instance_of::<PyByteArray>()
        || value.is_instance_of::<PyInt>()
        || value.is_instance_of::<PyFloat>()
        || value.is_instance_of::<PyDict>()
        || value.is_instance_of::<PyList>()
        || value.is_instance_of::<SecretValue>()
}
