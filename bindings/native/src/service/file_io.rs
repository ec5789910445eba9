//! File access for the file-based providers.

use std::io;

use baokit_service::{Code, Error, Result};

/// Size limit for a provider's file: 1 MiB, the same as in OpenBao's Raft storage.
pub(super) const MAX_FILE: usize = 1024 * 1024;

/// Describes a file error. Omits the OS message, since Secrets API callers may see the result.
pub(super) fn reason(error: &io::Error) -> String {
    if error.raw_os_error().is_some() { error.kind().to_string() } else { error.to_string() }
}

pub(super) fn core_error(code: baokit_core::Code) -> Error {
    baokit_core::Error::new(code).into()
}

/// Runs file I/O on another thread.
pub(super) async fn blocking<T: Send + 'static>(read: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let failed = |error: io::Error| Error::new(Code::ProviderFailed).because(error.to_string());
    crate::threads::run_or_inline(read).await.map_err(failed)?
}
