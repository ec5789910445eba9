//! Core's rules for references, for `resolve_references` and the pydantic source.

use baokit::Secret;
use baokit_core::reference::{Kind, classify, classify_setting, is_own_setting, reject_encoded};
use pyo3::prelude::*;
use pyo3::types::PyString;

use crate::arguments::Uris;
use crate::client::Client;
use crate::errors::raise;
use crate::results::Blocking;

/// Returns the kind of a string, and the advice for a mistake.
#[pyfunction]
pub fn _classify(text: &Bound<'_, PyString>) -> (&'static str, Option<String>) {
    // A variable that isn't UTF-8 has surrogates.
    describe(classify(&text.to_string_lossy()))
}

/// Classifies a setting's value, and raises the error for one that must stop the start.
#[pyfunction]
pub fn _classify_setting(text: &Bound<'_, PyString>, is_variable: bool) -> PyResult<(&'static str, Option<String>)> {
    classify_setting(&text.to_string_lossy(), is_variable).map(describe).map_err(|error| raise(text.py(), error))
}

/// Raises the error for a setting's bytes, given as text, if they must stop the start.
#[pyfunction]
pub fn _reject_encoded(text: &Bound<'_, PyString>) -> PyResult<()> {
    reject_encoded(&text.to_string_lossy()).map_err(|error| raise(text.py(), error))
}

fn describe(kind: Kind<'_>) -> (&'static str, Option<String>) {
    match kind {
        Kind::Reference(reference) if reference.issuer().is_some() => ("lease", None),
        Kind::Reference(_) => ("reference", None),
        Kind::Placeholder => ("placeholder", None),
        Kind::Mistake(mistake) if mistake.is_bare => ("embedded", None),
        Kind::Mistake(mistake) => ("mistake", Some(mistake.advice)),
        Kind::Text => ("text", None),
    }
}

/// Returns whether a variable is one of baokit's own, whose value must not be resolved.
#[pyfunction]
pub fn _is_own_setting(name: &Bound<'_, PyString>) -> bool {
    is_own_setting(&name.to_string_lossy())
}

/// Returns one result for each reference. None is a missing optional secret.
#[pyfunction]
pub fn _read_references(
    client: &Bound<'_, Client>,
    references: Uris,
) -> PyResult<Blocking<Vec<baokit::Result<Option<Secret>>>>> {
    client.get().run(client.py(), None, |client| async move { client.read_references(&references.0).await })
}
