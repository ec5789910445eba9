//! Converts results to Python objects, and declares their types for the stubs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use baokit::http::Response;
use baokit::{ChangeReason, Created, Entry, Error, SecretUri};
use pyo3::inspect::{PyStaticConstant, PyStaticExpr};
use pyo3::prelude::*;
use pyo3::types::{IntoPyDict, PyBytes};
use pyo3::{IntoPyObjectExt, PyTypeInfo, type_hint_identifier, type_hint_subscript, type_hint_union};
use serde_json::Value;

use crate::errors::{Causes, raise};
use crate::modules::import;
use crate::run::{self, ObjectResult};
use crate::send::ApiResponse;
use crate::transit::Plaintext;
use crate::uris::uri_parts;
use crate::values::{self, SecretValue, from_json};

/// A result that can be converted to a Python object.
pub trait IntoPython: Send + Sized + 'static {
    /// The Python type in the stubs.
    const TYPE: PyStaticExpr;

    fn into_python(self, py: Python<'_>) -> ObjectResult;
}

/// The return type of `Client` methods.
pub struct Blocking<T>(Py<PyAny>, PhantomData<T>);

/// The return type of `AsyncClient` methods.
pub struct Coroutine<T>(Py<PyAny>, PhantomData<T>);

impl<T: IntoPython> Blocking<T> {
    /// Blocks until the call completes.
    pub fn run<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        Self::run_with(py, client, Causes::default(), call)
    }

    /// Like [`run`](Self::run), for a call that may run the application's callbacks.
    pub fn run_with<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        causes: Causes,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        run::block(py, client, causes, |py, it: T| it.into_python(py), call).map(|it| Self(it, PhantomData))
    }

    /// The same as [`run`](Self::run), since no scope cancels a blocking call. See [`Coroutine::clean_up`].
    pub fn clean_up<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        Self::run(py, client, call)
    }

    /// Converts a value that is already available.
    pub fn of(py: Python<'_>, it: T) -> PyResult<Self> {
        it.into_python(py).map(|it| Self(it, PhantomData))
    }
}

impl<T: IntoPython> Coroutine<T> {
    /// Wraps the call in a coroutine.
    pub fn run<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        Self::run_with(py, client, Causes::default(), call)
    }

    /// Like [`run`](Self::run), for a call that may run the application's callbacks.
    pub fn run_with<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        causes: Causes,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        run::coroutine(py, client, causes, |py, it: T| it.into_python(py), call).map(|it| Self(it, PhantomData))
    }

    /// Like [`run`](Self::run), for cleanup that must complete even in a cancelled scope of anyio or trio.
    pub fn clean_up<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        let Self(coroutine, _) = Self::run(py, client, call)?;
        py.import("baokit._shield")?.call_method1("shield", (coroutine,)).map(Self::from_object)
    }
}

macro_rules! returned {
    ($($name:ident: $type:expr;)*) => {
        $(impl<T> $name<T> {
            /// Wraps the return value of a call that is implemented in Python.
            pub fn from_object(object: Bound<'_, PyAny>) -> Self {
                Self(object.unbind(), PhantomData)
            }
        }

        impl<'py, T: IntoPython> IntoPyObject<'py> for $name<T> {
            type Target = PyAny;
            type Output = Bound<'py, PyAny>;
            type Error = Infallible;
            const OUTPUT_TYPE: PyStaticExpr = $type;

            fn into_pyobject(self, py: Python<'py>) -> Result<Self::Output, Infallible> {
                Ok(self.0.into_bound(py))
            }
        })*
    };
}

const ANY: PyStaticExpr = type_hint_identifier!("typing", "Any");

returned! {
    Blocking: T::TYPE;
    Coroutine: type_hint_subscript!(type_hint_identifier!("collections.abc", "Coroutine"), ANY, ANY, T::TYPE);
}

/// Creates an instance of one of the package's classes.
fn instance(py: Python<'_>, module: &str, class: &str, fields: &[(&str, Py<PyAny>)]) -> ObjectResult {
    import(py, module)?.getattr(class)?.call((), Some(&fields.into_py_dict(py)?)).map(Bound::unbind)
}

// The build script generates the conversions of core's structs.
include!(concat!(env!("OUT_DIR"), "/results.rs"));

/// Implements [`IntoPython`] for types that map directly to a Python type or a pyclass.
macro_rules! direct {
    ($($type:ty: $hint:expr, |$py:ident, $it:ident| $into_python:expr;)*) => {
        $(impl IntoPython for $type {
            const TYPE: PyStaticExpr = $hint;

            fn into_python(self, $py: Python<'_>) -> ObjectResult {
                let $it = self;
                $into_python
            }
        })*
    };
}

/// A JSON object, returned as a dict.
pub struct JsonObject(pub Value);

/// Binary data, returned as `bytes`.
pub struct Bytes(pub Vec<u8>);

const NONE: PyStaticExpr = PyStaticExpr::Constant { value: PyStaticConstant::None };
const STR: PyStaticExpr = type_hint_identifier!("builtins", "str");
const INT: PyStaticExpr = type_hint_identifier!("builtins", "int");

direct! {
    (): NONE, |py, _it| Ok(py.None());
    bool: type_hint_identifier!("builtins", "bool"), |py, it| it.into_py_any(py);
    u8: INT, |py, it| it.into_py_any(py);
    u32: INT, |py, it| it.into_py_any(py);
    u64: INT, |py, it| it.into_py_any(py);
    i64: INT, |py, it| it.into_py_any(py);
    Duration: INT, |py, it| it.as_secs().into_py_any(py);
    String: STR, |py, it| it.into_py_any(py);
    ChangeReason: STR, |py, it| it.to_string().into_py_any(py);
    Created: STR, |py, it| it.to_string().into_py_any(py);
    SecretUri: type_hint_identifier!("baokit._uris", "SecretUri"),
        |py, it| import(py, "baokit._uris")?.getattr("SecretUri")?.call_method1("_of", uri_parts(&it)).map(Bound::unbind);
    Bytes: type_hint_identifier!("builtins", "bytes"), |py, it| PyBytes::new(py, &it.0).into_py_any(py);
    JsonObject: type_hint_subscript!(type_hint_identifier!("builtins", "dict"), STR, ANY),
        |py, it| from_json(py, &it.0).map(Bound::unbind);
    baokit::Secret: values::Secret::TYPE_HINT, |py, it| values::secret(py, it);
    baokit::SecretValue: SecretValue::TYPE_HINT, |py, it| SecretValue::from(it).into_py_any(py);
    baokit::Plaintext: Plaintext::TYPE_HINT, |py, it| Plaintext(it).into_py_any(py);
    Response: ApiResponse::TYPE_HINT, |py, it| ApiResponse::from(it).into_py_any(py);
}

impl IntoPython for baokit::DataKey {
    const TYPE: PyStaticExpr = type_hint_identifier!("baokit._answers", "DataKey");

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        let fields = [("plaintext", self.plaintext.into_python(py)?), ("ciphertext", self.ciphertext.into_python(py)?)];
        instance(py, "baokit._answers", "DataKey", &fields)
    }
}

impl<T: IntoPython> IntoPython for Option<T> {
    const TYPE: PyStaticExpr = type_hint_union!(T::TYPE, NONE);

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        self.map_or_else(|| Ok(py.None()), |it| it.into_python(py))
    }
}

/// An item of a batch: its value, or its exception.
impl<T: IntoPython> IntoPython for Result<T, Error> {
    const TYPE: PyStaticExpr = type_hint_union!(T::TYPE, type_hint_identifier!("baokit._errors", "BaokitError"));

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        self.map_or_else(|error| Ok(raise(py, error).into_value(py).into_any()), |it| it.into_python(py))
    }
}

impl<T: IntoPython + Clone + Sync> IntoPython for Arc<T> {
    const TYPE: PyStaticExpr = T::TYPE;

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        Self::unwrap_or_clone(self).into_python(py)
    }
}

impl<T: IntoPython> IntoPython for Vec<T> {
    const TYPE: PyStaticExpr = type_hint_subscript!(type_hint_identifier!("builtins", "list"), T::TYPE);

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        self.into_iter().map(|it| it.into_python(py)).collect::<PyResult<Vec<_>>>()?.into_py_any(py)
    }
}

impl<T: IntoPython> IntoPython for BTreeMap<String, T> {
    const TYPE: PyStaticExpr = type_hint_subscript!(type_hint_identifier!("builtins", "dict"), STR, T::TYPE);

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        let converted = self.into_iter().map(|(key, it)| Ok((key, it.into_python(py)?)));
        converted.collect::<PyResult<BTreeMap<_, _>>>()?.into_py_any(py)
    }
}

impl<T: PyTypeInfo + Send + Sync + 'static> IntoPython for Py<T> {
    const TYPE: PyStaticExpr = T::TYPE_HINT;

    fn into_python(self, _: Python<'_>) -> ObjectResult {
        Ok(self.into_any())
    }
}

/// The items of a folder listing: names or detailed entries.
pub struct Names<T = String> {
    names: Vec<T>,
    is_complete: bool,
}

pub type Entries = Names<Entry>;

direct! {
    Names: type_hint_identifier!("baokit._lists", "Names"), |py, it| it.instance(py, "Names", "names");
    Entries: type_hint_identifier!("baokit._lists", "Entries"), |py, it| it.instance(py, "Entries", "entries");
}

impl<T: IntoPython> Names<T> {
    fn instance(self, py: Python<'_>, class: &str, items: &str) -> ObjectResult {
        instance(
            py,
            "baokit._lists",
            class,
            &[(items, self.names.into_python(py)?), ("is_complete", self.is_complete.into_python(py)?)],
        )
    }
}

/// Fetches all pages of a list.
pub async fn names<T>(mut pages: baokit::Pages<T>) -> Result<Names<T>, Error> {
    let names = pages.all().await?;
    Ok(Names { names, is_complete: pages.is_complete() })
}

impl From<baokit::Scan> for Names {
    fn from(it: baokit::Scan) -> Self {
        Self { names: it.keys, is_complete: it.is_complete }
    }
}
