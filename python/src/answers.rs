//! What calls answer: how a result becomes an object of Python, and the type that the stubs give it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::marker::PhantomData;
use std::time::Duration;

use baokit::http::Response;
use baokit::{Created, Entry, Error, SecretUri};
use pyo3::inspect::{PyStaticConstant, PyStaticExpr};
use pyo3::prelude::*;
use pyo3::types::{IntoPyDict, PyBytes};
use pyo3::{IntoPyObjectExt, PyTypeInfo, type_hint_identifier, type_hint_subscript, type_hint_union};
use serde_json::Value;

use crate::run::{self, Answer};
use crate::send::ApiResponse;
use crate::uris::uri_parts;
use crate::values::{self, SecretValue, from_json};

/// The result of a call.
pub trait Shown: Send + Sized + 'static {
    /// Its type in Python.
    const TYPE: PyStaticExpr;

    fn show(self, py: Python<'_>) -> Answer;
}

/// What a method of `Client` returns.
pub struct Made<T>(Py<PyAny>, PhantomData<T>);

/// What a method of `AsyncClient` returns.
pub struct Coroutine<T>(Py<PyAny>, PhantomData<T>);

impl<T: Shown> Made<T> {
    /// Waits for a call.
    pub fn run<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        run::block(py, client, |py, it: T| it.show(py), call).map(|it| Self(it, PhantomData))
    }

    /// Shows what needs no call.
    pub fn of(py: Python<'_>, it: T) -> PyResult<Self> {
        it.show(py).map(|it| Self(it, PhantomData))
    }
}

impl<T: Shown> Coroutine<T> {
    /// Makes the coroutine of a call.
    pub fn run<C, F: Future<Output = Result<T, Error>> + Send + 'static>(
        py: Python<'_>,
        client: C,
        call: impl FnOnce(C) -> F,
    ) -> PyResult<Self> {
        run::coroutine(py, client, |py, it: T| it.show(py), call).map(|it| Self(it, PhantomData))
    }
}

macro_rules! returned {
    ($($name:ident: $type:expr;)*) => {
        $(impl<'py, T: Shown> IntoPyObject<'py> for $name<T> {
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
    Made: T::TYPE;
    Coroutine: type_hint_subscript!(type_hint_identifier!("collections.abc", "Coroutine"), ANY, ANY, T::TYPE);
}

/// Creates an instance of one of the package's classes.
fn instance(py: Python<'_>, module: &str, class: &str, fields: &[(&str, Py<PyAny>)]) -> Answer {
    py.import(module)?.getattr(class)?.call((), Some(&fields.into_py_dict(py)?)).map(Bound::unbind)
}

// The build script generates the conversions of core's structs.
include!(concat!(env!("OUT_DIR"), "/results.rs"));

/// Answers that Python has a type for, or that are classes of Rust's.
macro_rules! direct {
    ($($type:ty: $shown:expr, |$py:ident, $it:ident| $show:expr;)*) => {
        $(impl Shown for $type {
            const TYPE: PyStaticExpr = $shown;

            fn show(self, $py: Python<'_>) -> Answer {
                let $it = self;
                $show
            }
        })*
    };
}

/// The settings of a client by their names.
pub struct Described(pub Value);

/// The content of a file.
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
    Created: STR, |py, it| it.to_string().into_py_any(py);
    SecretUri: type_hint_identifier!("baokit._uris", "SecretUri"),
        |py, it| py.import("baokit._uris")?.getattr("SecretUri")?.call_method1("_of", uri_parts(&it)).map(Bound::unbind);
    Bytes: type_hint_identifier!("builtins", "bytes"), |py, it| PyBytes::new(py, &it.0).into_py_any(py);
    Described: type_hint_subscript!(type_hint_identifier!("builtins", "dict"), STR, ANY),
        |py, it| from_json(py, &it.0).map(Bound::unbind);
    baokit::Secret: values::Secret::TYPE_HINT, |py, it| values::secret(py, it);
    baokit::SecretValue: SecretValue::TYPE_HINT, |py, it| SecretValue::from(it).into_py_any(py);
    Response: ApiResponse::TYPE_HINT, |py, it| ApiResponse::from(it).into_py_any(py);
}

impl<T: Shown> Shown for Option<T> {
    const TYPE: PyStaticExpr = type_hint_union!(T::TYPE, NONE);

    fn show(self, py: Python<'_>) -> Answer {
        self.map_or_else(|| Ok(py.None()), |it| it.show(py))
    }
}

impl<T: Shown> Shown for Vec<T> {
    const TYPE: PyStaticExpr = type_hint_subscript!(type_hint_identifier!("builtins", "list"), T::TYPE);

    fn show(self, py: Python<'_>) -> Answer {
        self.into_iter().map(|it| it.show(py)).collect::<PyResult<Vec<_>>>()?.into_py_any(py)
    }
}

impl<T: Shown> Shown for BTreeMap<String, T> {
    const TYPE: PyStaticExpr = type_hint_subscript!(type_hint_identifier!("builtins", "dict"), STR, T::TYPE);

    fn show(self, py: Python<'_>) -> Answer {
        let shown = self.into_iter().map(|(key, it)| Ok((key, it.show(py)?)));
        shown.collect::<PyResult<BTreeMap<_, _>>>()?.into_py_any(py)
    }
}

impl<T: PyTypeInfo + Send + Sync + 'static> Shown for Py<T> {
    const TYPE: PyStaticExpr = T::TYPE_HINT;

    fn show(self, _: Python<'_>) -> Answer {
        Ok(self.into_any())
    }
}

/// The names in a folder, or more about each.
pub struct Names<T = String> {
    names: Vec<T>,
    is_complete: bool,
}

pub type Entries = Names<Entry>;

direct! {
    Names: type_hint_identifier!("baokit._lists", "Names"), |py, it| it.instance(py, "Names", "names");
    Entries: type_hint_identifier!("baokit._lists", "Entries"), |py, it| it.instance(py, "Entries", "entries");
}

impl<T: Shown> Names<T> {
    fn instance(self, py: Python<'_>, class: &str, items: &str) -> Answer {
        instance(
            py,
            "baokit._lists",
            class,
            &[(items, self.names.show(py)?), ("is_complete", self.is_complete.show(py)?)],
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
