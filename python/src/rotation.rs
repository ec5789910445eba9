//! Resumable rotations.

use baokit::{Client, Generator};
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;

use crate::arguments::{Alphabet, Data, Length, MustExist, OperationId};
use crate::errors::{raise, with_code};
use crate::values::unpicklable;

/// A rotation's new value, and the operation ID by which any process can resume it. Created by Client.rotation.
#[pyclass(module = "baokit", frozen)]
pub struct Rotation(pub baokit::Rotation);

#[pymethods]
impl Rotation {
    /// The operation ID. Save it before starting, so that you can resume with rotation(operation_id=…).
    #[getter]
    fn operation_id(&self) -> &str {
        self.0.operation_id()
    }

    fn __repr__(&self) -> String {
        format!("Rotation(operation_id='{}')", self.0.operation_id())
    }

    fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
        Err(unpicklable("Rotation"))
    }
}

/// Builds a rotation that writes `value`, or a generated value if `value` is `None`.
pub fn rotation(
    py: Python<'_>,
    client: &Client,
    value: Option<Data>,
    length: Option<Length>,
    alphabet: Option<Alphabet>,
    must_exist: Option<MustExist>,
    operation_id: Option<OperationId>,
) -> PyResult<Rotation> {
    let mut rotation = match operation_id {
        Some(id) => client.resume_rotation(id.0),
        None => client.rotation(),
    };
    if let Some(Data(value)) = value {
        if length.is_some() || alphabet.is_some() {
            let message = "value can't be combined with length or alphabet".to_owned();
            return Err(with_code::<PyTypeError>(py, message, baokit::Code::InvalidValue));
        }
        rotation = rotation.value(value);
    } else {
        let mut generator = Generator::new();
        if let Some(Length(length)) = length {
            generator = generator.length(usize::try_from(length).unwrap_or(usize::MAX));
        }
        if let Some(Alphabet(alphabet)) = alphabet {
            generator = generator.alphabet(&alphabet).map_err(|error| raise(py, error))?;
        }
        rotation = rotation.generate(generator);
    }
    Ok(Rotation(if matches!(must_exist, Some(MustExist(false))) { rotation.or_create() } else { rotation }))
}
