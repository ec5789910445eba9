//! File access for the file-based providers.

use std::fs::File;
use std::io;

use baokit_service::{Code, Error, Result};
use zeroize::Zeroizing;

/// Size limit for a provider's file: 1 MiB, the same as in OpenBao's Raft storage.
pub(super) const MAX_FILE: usize = 1024 * 1024;

/// Reads a UTF-8 file, without its byte-order mark.
pub(super) fn read_file(file: File) -> io::Result<Zeroizing<String>> {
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
