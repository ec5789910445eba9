//! Parses URIs and pointers for the classes in `baokit/_uris.py`.

use std::borrow::Cow;

use baokit::{ParseOptions, SecretPointer, SecretRef, SecretUri};
use baokit_core::uri::PointerTarget;
use baokit_core::uri::path::Mount;
use pyo3::prelude::*;

use crate::arguments::{AcceptLegacy, FolderUri, KeyName, Mounts, Name, OtherMount, Uri, Wildcard};
use crate::errors::raise;

pub type UriParts = (String, &'static str, String, String, Option<String>, Option<u64>);

/// Parses a `SecretUri`. Returns its canonical form and its components.
#[pyfunction]
pub fn _parse_uri(
    py: Python<'_>,
    text: Uri,
    legacy: AcceptLegacy,
    mount: Option<OtherMount>,
    mounts: Option<Mounts>,
) -> PyResult<UriParts> {
    let mounts = parse_mounts(py, mounts)?;
    let it = options(&legacy, mount.as_ref(), &mounts).parse(&text.0).map_err(|error| raise(py, error))?;
    Ok(uri_parts(&it))
}

pub fn uri_parts(it: &SecretUri) -> UriParts {
    let (mount, path) = (it.mount().into_owned(), it.path().into_owned());
    let (fragment, version) = (it.fragment().map(Cow::into_owned), it.version().map(u64::from));
    (it.to_string(), it.provider().as_str(), mount, path, fragment, version)
}

type PrefixParts = (String, &'static str, String, String, bool);

/// Parses a `SecretPrefix`. Returns its canonical form and its components.
#[pyfunction]
pub fn _parse_prefix(
    py: Python<'_>,
    text: Uri,
    legacy: AcceptLegacy,
    wildcard: Wildcard,
    mount: Option<OtherMount>,
    mounts: Option<Mounts>,
) -> PyResult<PrefixParts> {
    let mounts = parse_mounts(py, mounts)?;
    let options = options(&legacy, mount.as_ref(), &mounts).wildcard(wildcard.0);
    let it = options.parse_prefix(&text.0).map_err(|error| raise(py, error))?;
    let (mount, path) = (it.mount().into_owned(), it.path().into_owned());
    Ok((it.to_string(), it.provider().as_str(), mount, path, it.is_wildcard()))
}

fn options<'a>(legacy: &AcceptLegacy, mount: Option<&'a OtherMount>, mounts: &'a [Mount]) -> ParseOptions<'a> {
    ParseOptions::new().accept_legacy(legacy.0).mount(mount.map(|it| it.0.as_str())).mounts(mounts)
}

fn parse_mounts(py: Python<'_>, mounts: Option<Mounts>) -> PyResult<Vec<Mount>> {
    let mounts = mounts.map_or_else(Vec::new, |it| it.0);
    mounts.iter().map(|mount| Mount::parse(mount).map_err(|error| raise(py, error))).collect()
}

/// Percent-encodes a literal name for use in a mount or path argument, where %XX is an escape. Names that baokit
/// returns are already escaped.
#[pyfunction]
pub fn escape(name: Name) -> String {
    baokit_core::uri::escape(&name.0).into_owned()
}

/// Returns the URI of a name in a folder, or of one key of that secret. Pass name as list returned it, and key as the
/// secret spells it. A name that ends in a slash yields the subfolder's URI.
#[pyfunction]
#[pyo3(signature = (folder, name, key = None))]
pub fn join_uri(py: Python<'_>, folder: FolderUri, name: Name, key: Option<KeyName>) -> PyResult<String> {
    let key = key.map(|it| it.0);
    baokit_core::uri::join(&folder.0, &name.0, key.as_deref()).map_err(|error| raise(py, error))
}

type PointerParts = (String, Option<(String, String)>, Option<String>);

/// Parses a `SecretPointer`. Returns its canonical form and the file or database row that it refers to.
#[pyfunction]
pub fn _parse_pointer(py: Python<'_>, text: Uri) -> PyResult<PointerParts> {
    let it = SecretPointer::parse(&text.0).map_err(|error| raise(py, error))?;
    let (file, id) = match it.target() {
        PointerTarget::File { store, name } => (Some((store.to_owned(), name.to_owned())), None),
        PointerTarget::DbCredentials { id } => (None, Some(id.to_owned())),
        _ => (None, None),
    };
    Ok((it.to_string(), file, id))
}

/// Parses a URI or a pointer. Returns whether it is a URI, and its canonical form.
#[pyfunction]
pub fn _parse_ref(py: Python<'_>, text: Uri) -> PyResult<(bool, String)> {
    let it = SecretRef::parse(&text.0).map_err(|error| raise(py, error))?;
    Ok((matches!(it, SecretRef::Uri(_)), it.as_str().to_owned()))
}
