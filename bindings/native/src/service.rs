//! What a native program brings to policy enforcement (`baokit-service`): where its audit goes, and the providers
//! that are files. With the feature `service`.

mod faults;
#[cfg(unix)]
mod files;
mod native;
mod queue;
mod server;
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

pub use faults::with_faults;
#[cfg(unix)]
pub use files::FileStrategy;
pub use native::{Enforcer, EnforcerBuilder, variable_names};
pub use queue::AuditQueue;
pub use server::{ServerSettings, TlsFiles};
pub use sinks::{JsonLines, TracingSink};
pub use validation::Validation;
pub use yaml::YamlStrategy;

use crate::host::{NativeHost, read_text};

/// The Secrets API on top of an [`Enforcer`]: what [`crate::axum::router`] serves. Clones share it.
#[derive(Clone)]
pub struct SecretsApi {
    api: baokit_service::SecretsApi<NativeHost, policy::AnyStore<NativeHost>>,
    /// Has one receiver for each request in progress.
    in_progress: watch::Sender<()>,
}

impl SecretsApi {
    /// The API on top of this enforcer.
    #[must_use]
    pub fn new(enforcer: Enforcer) -> Self {
        Self { api: baokit_service::SecretsApi::new(Arc::clone(&enforcer.0)), in_progress: watch::Sender::new(()) }
    }

    /// Refuses requests whose `Host` isn't this machine: see [`baokit_service::SecretsApi::only_local`].
    #[must_use]
    pub fn only_local(self) -> Self {
        Self { api: self.api.only_local(), ..self }
    }

    /// Counts a request as in progress until the result is dropped.
    #[cfg(feature = "axum")]
    pub(crate) fn begin_request(&self) -> watch::Receiver<()> {
        self.in_progress.subscribe()
    }

    /// Waits until all requests of [`crate::axum::router`] have ended, also those whose callers have hung up. Call it
    /// before the program ends, when its server takes no more requests: otherwise they would end with the runtime, and
    /// a change could be left half done.
    ///
    /// ```no_run
    /// # async fn example(api: baokit::SecretsApi, listener: tokio::net::TcpListener) -> std::io::Result<()> {
    /// let app = baokit::axum::router(api.clone());
    /// axum::serve(listener, app).with_graceful_shutdown(async { /* until a signal comes */ }).await?;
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

/// Longest file that a provider reads, in bytes: 1 MiB, as in OpenBao's Raft storage.
const MAX_FILE: usize = 1024 * 1024;

/// Reads a UTF-8 file, without its byte-order mark.
fn read_file(file: File) -> io::Result<Zeroizing<String>> {
    let size = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    if size > MAX_FILE {
        return Err(io::Error::other("it is longer than 1 MiB"));
    }
    let mut text = read_text(file, size, || "it grew while it was read".to_owned())?;
    if is_ascii_in_utf16(text.as_bytes()) {
        return Err(io::Error::other("it is UTF-16; save it as UTF-8"));
    }
    if text.starts_with('\u{feff}') {
        text.remove(0);
    }
    Ok(text)
}

/// Checks if exactly every second byte is zero. Without a byte-order mark, such UTF-16 is also valid UTF-8.
fn is_ascii_in_utf16(bytes: &[u8]) -> bool {
    let is_all = |is_unit: fn(&[u8]) -> bool| !bytes.is_empty() && bytes.chunks(2).all(is_unit);
    is_all(|unit| matches!(unit, [1..=0x7F, 0])) || is_all(|unit| matches!(unit, [0, 1..=0x7F]))
}

/// What is wrong with a file. Callers of the Secrets API may see it, so it leaves out the system's own text.
fn reason(error: &io::Error) -> String {
    if error.raw_os_error().is_some() { error.kind().to_string() } else { error.to_string() }
}

fn core_error(code: baokit_core::Code) -> Error {
    baokit_core::Error::new(code).into()
}

/// Runs a function that reads files, on a thread where it blocks nobody.
async fn blocking<T: Send + 'static>(read: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let stopped = || Error::new(Code::ProviderFailed).because("the tokio runtime is shutting down");
    tokio::task::spawn_blocking(read).await.unwrap_or_else(|_| Err(stopped()))
}
