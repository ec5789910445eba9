//! Converts durations, which Python gives as a number of seconds or as a `datetime.timedelta`.

use std::time::Duration;

use baokit::Code;
use pyo3::prelude::*;
use pyo3::types::{PyDelta, PyFloat, PyInt};

use crate::arguments::{number, unsigned};
use crate::errors::{wrong_type, wrong_value};

/// Returns the length of a `timedelta` in seconds, or `None` for any other type.
pub fn timedelta(value: &Bound<'_, PyAny>) -> PyResult<Option<f64>> {
    // Numbers are checked first, because the check for a timedelta imports datetime.
    if value.is_instance_of::<PyInt>() || value.is_instance_of::<PyFloat>() || !value.is_instance_of::<PyDelta>() {
        return Ok(None);
    }
    value.call_method0("total_seconds")?.extract().map(Some)
}

/// Converts the duration of a setting. Core checks its range.
pub fn float_seconds(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<f64> {
    match timedelta(value)? {
        Some(seconds) => Ok(seconds),
        None => number(label, value, code).map_err(|_| wrong_type(label, "a number or a timedelta", value, code)),
    }
}

/// Converts a duration that must not be negative.
pub fn seconds(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Duration> {
    let seconds = float_seconds(label, value, code)?;
    let wrong = || wrong_value(value.py(), label, "it must be a non-negative number of seconds", code);
    Duration::try_from_secs_f64(seconds).map_err(|_| wrong())
}

/// Converts a `timedelta`. Rejects a number, because `30` for a period of days would mean seconds.
pub fn period(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Duration> {
    let seconds = timedelta(value)?.ok_or_else(|| wrong_type(label, "a datetime.timedelta", value, code))?;
    Duration::try_from_secs_f64(seconds).map_err(|_| wrong_value(value.py(), label, "it must not be negative", code))
}

/// Converts an int or a `timedelta`. Fractions of a second are rounded up, because 0 often means "no expiry".
pub fn whole_seconds(label: &str, value: &Bound<'_, PyAny>, code: Code) -> PyResult<u64> {
    match timedelta(value)? {
        Some(_) => Ok(seconds(label, value, code)?.as_secs_f64().ceil() as u64),
        None => unsigned(label, value, code),
    }
}
