//! Rejects whatever needs a background task. An edge runtime stops an instance, or its timers, after the response.

use std::convert::Infallible;
use std::sync::Arc;

use baokit_core::{CertificateRequest, Code, Error, Kept, Result};

use super::NativeHost;
use crate::client::Client;

// Without these methods, `Deref` would offer those of core, which return handles that are never renewed.
impl Client {
    /// Always fails on WebAssembly. Use [`Client::read`] with the cache, or [`Client::lease`].
    ///
    /// # Errors
    /// Always [`Code::NotSupported`].
    pub async fn keep(&self, _uri: impl AsRef<str>) -> Result<Kept<NativeHost>> {
        Err(no_tasks(Code::NotSupported, "keep").with_advice("use read with the cache, or lease"))
    }

    /// Always fails on WebAssembly. Use [`Client::issue`].
    ///
    /// # Errors
    /// Always [`Code::NotSupported`].
    pub async fn keep_certificate(
        &self,
        _uri: impl AsRef<str>,
        _request: &CertificateRequest,
    ) -> Result<Kept<NativeHost>> {
        Err(no_tasks(Code::NotSupported, "keep_certificate").with_advice("use issue"))
    }
}

/// The handle of a background task, which can't exist here.
pub(crate) type AbortOnDrop = Infallible;

pub(crate) fn keep_token_alive(_: Arc<baokit_core::Client<NativeHost>>) -> Result<AbortOnDrop> {
    Err(no_tasks(Code::InvalidSetting, "keep_token_alive")
        .with_advice("remove the setting, and log in with a role or call renew_self"))
}

fn no_tasks(code: Code, subject: &'static str) -> Error {
    Error::new(code).about(subject).because("it needs a background task, which baokit can't run on WebAssembly")
}
