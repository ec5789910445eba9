//! Native support for policy enforcement (`baokit-service`): audit sinks and file-based providers. Requires the
//! `service` feature.

mod errors;
#[cfg(unix)]
mod files;
mod native;
mod queue;
mod server;
mod signatures;
mod sinks;
mod validation;
mod yaml;

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::sync::Arc;

pub use baokit_service::*;
use tokio::sync::watch;
use zeroize::Zeroizing;

pub use errors::with_faults;
#[cfg(unix)]
pub use files::FileStrategy;
pub use native::{Enforcer, EnforcerBuilder, variable_names};
pub use queue::AuditQueue;
pub use server::{ServerSettings, TlsFiles};
pub use signatures::NativeSignatures;
pub use sinks::{JsonLines, TracingSink};
pub use validation::Validation;
pub use yaml::YamlStrategy;
#[doc(hidden)]
pub use yaml::parse_yaml;

use crate::host::NativeHost;
use crate::keep::AbortOnDrop;

/// Providers other than OpenBao. To add one, implement [`Strategy`](baokit_service::providers::Strategy).
pub mod providers {
    // If these were inlined, `Strategy::read` would rank above `Client::read` in the reference's search.
    #[doc(no_inline)]
    pub use baokit_service::providers::*;
}

/// The Secrets API, backed by an [`Enforcer`] and served by [`crate::axum::router`]. Clones share their state.
#[derive(Clone)]
pub struct SecretsApi {
    api: baokit_service::SecretsApi<NativeHost, policy::AnyStore<NativeHost>>,
    /// Tracks in-flight requests, each of which holds a receiver.
    in_progress: watch::Sender<()>,
    _token_upkeep: Vec<Arc<AbortOnDrop>>,
}

impl SecretsApi {
    /// Creates the API on top of `enforcer`.
    #[must_use]
    pub fn new(enforcer: Enforcer) -> Self {
        let Enforcer(enforcer, token_upkeep) = enforcer;
        let api = baokit_service::SecretsApi::new(enforcer);
        Self { api, in_progress: watch::Sender::new(()), _token_upkeep: token_upkeep }
    }

    /// Rejects requests whose `Host` isn't local. See [`baokit_service::SecretsApi::only_local`].
    #[must_use]
    pub fn only_local(self) -> Self {
        Self { api: self.api.only_local(), ..self }
    }

    /// Marks a request as in progress until the returned guard is dropped.
    #[cfg(feature = "axum")]
    pub(crate) fn begin_request(&self) -> watch::Receiver<()> {
        self.in_progress.subscribe()
    }

    /// Waits for all requests of [`crate::axum::router`] to finish, including those whose callers have disconnected.
    /// Call it before exiting, once the server has stopped accepting requests. Otherwise the runtime cancels them, and
    /// a write could be left half done.
    ///
    /// ```no_run
    /// # async fn example(api: baokit::SecretsApi, listener: tokio::net::TcpListener) -> std::io::Result<()> {
    /// let app = baokit::axum::router(api.clone());
    /// axum::serve(listener, app).with_graceful_shutdown(async { /* wait for a signal */ }).await?;
    /// api.finished().await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn finished(&self) {
        self.in_progress.closed().await;
    }
}

impl Deref for SecretsApi {
    type Target = baokit_service::SecretsApi<NativeHost, policy::AnyStore<NativeHost>>;

    fn deref(&self) -> &Self::Target {
        &self.api
    }
}

/// Size limit for a provider's file: 1 MiB, the same as in OpenBao's Raft storage.
const MAX_FILE: usize = 1024 * 1024;

/// Reads a UTF-8 file, without its byte-order mark.
fn read_file(file: File) -> io::Result<Zeroizing<String>> {
    let size = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    if size > MAX_FILE {
        return Err(io::Error::other("it is longer than 1 MiB"));
    }
    let mut text = baokit_os::read_text(file, size, || "it grew while it was read".to_owned())?;
    if is_ascii_in_utf16(text.as_bytes()) {
        return Err(io::Error::other("it is UTF-16; save it as UTF-8"));
    }
    if text.starts_with('\u{feff}') {
        text.remove(0);
    }
    Ok(text)
}

/// Returns `true` if `bytes` is ASCII text encoded as UTF-16. Without a byte-order mark, such text is also valid UTF-8.
fn is_ascii_in_utf16(bytes: &[u8]) -> bool {
    let is_all = |is_unit: fn(&[u8]) -> bool| !bytes.is_empty() && bytes.chunks(2).all(is_unit);
    is_all(|unit| matches!(unit, [1..=0x7F, 0])) || is_all(|unit| matches!(unit, [0, 1..=0x7F]))
}

/// Describes a file error. Omits the OS message, since Secrets API callers may see the result.
fn reason(error: &io::Error) -> String {
    if error.raw_os_error().is_some() { error.kind().to_string() } else { error.to_string() }
}

fn core_error(code: baokit_core::Code) -> Error {
    baokit_core::Error::new(code).into()
}

/// Runs file I/O on another thread.
async fn blocking<T: Send + 'static>(read: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let failed = |error: io::Error| Error::new(Code::ProviderFailed).because(error.to_string());
    crate::threads::run_or_inline(read).await.map_err(failed)?
}
