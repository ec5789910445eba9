//! Compares a certificate with a client's own, for the hvac adapter.

use std::fs::File;

use baokit_core::config::Pem;
use pyo3::prelude::*;
use secrecy::ExposeSecret;

use crate::arguments::PemPath;
use crate::client::Client;

/// Returns whether the first certificate in a PEM file is the client's TLS certificate.
#[pyfunction]
pub fn _is_client_certificate(client: &Bound<'_, Client>, path: PemPath) -> PyResult<bool> {
    let client = client.get().0.any();
    let Some(identity) = client.settings().tls().client() else { return Ok(false) };
    let own = first_certificate(&identity.certificate)?;
    Ok(own.is_some() && own == first_certificate(&Pem::File(path.0))?)
}

/// Returns the base64 of the first certificate, without line breaks.
fn first_certificate(pem: &Pem) -> PyResult<Option<String>> {
    // The text stays a secret, because it may also contain the private key.
    let text = match pem {
        Pem::File(path) => baokit_os::read_text(File::open(path)?, baokit_os::MAX_PEM_FILE)?.as_str().into(),
        Pem::Text(text) => text.clone(),
    };
    let Some((_, rest)) = text.expose_secret().split_once("-----BEGIN CERTIFICATE-----") else { return Ok(None) };
    Ok(rest.split_once("-----END").map(|(base64, _)| base64.split_whitespace().collect()))
}
