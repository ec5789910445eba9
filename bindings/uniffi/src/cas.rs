//! Check-and-set by URI. These aren't methods, because applications may implement the client's generated interface.

use std::sync::Arc;

use baokit_core::WriteOptions;

use crate::client::Client;
use crate::error::Result;
use crate::results::{Change, IntoFfi};
use crate::timeout::Seconds;
use crate::value::Value;

/// Writes only if the secret's latest version is `cas`, where 0 means never written.
#[uniffi::export]
pub async fn write_with_cas(
    client: Arc<Client>,
    uri: String,
    value: Value,
    cas: u64,
    timeout: Option<Seconds>,
) -> Result<Change> {
    let options = WriteOptions::new().cas(cas);
    Ok(client.run(client.core(timeout).write_with(uri, value.into_secret()?, options)).await?.into_ffi())
}

/// Patches only if the secret's latest version is `cas`.
#[uniffi::export]
pub async fn patch_with_cas(
    client: Arc<Client>,
    uri: String,
    changes: Value,
    cas: u64,
    timeout: Option<Seconds>,
) -> Result<Change> {
    let options = WriteOptions::new().cas(cas);
    Ok(client.run(client.core(timeout).patch_with(uri, changes.into_secret()?, options)).await?.into_ffi())
}
