//! Request bodies in memory, and bodies that are streamed to or from the caller.

use std::fmt;
use std::io::{Read, Seek, SeekFrom, Write};
use std::sync::{Arc, Mutex, PoisonError};

use zeroize::Zeroizing;

use super::{Failure, FailureKind};

/// A request body. It is wiped after the last attempt.
#[derive(Clone)]
pub struct Body(Arc<Zeroizing<Vec<u8>>>);

impl Body {
    pub(crate) fn new(bytes: Zeroizing<Vec<u8>>) -> Self {
        Self(Arc::new(bytes))
    }
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[redacted, {} bytes]", self.0.len())
    }
}

/// A body, such as a snapshot, that is streamed to or from the caller instead of being buffered in memory. All attempts
/// of a call share it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Transfer {
    /// The host writes a successful response's body to the sink instead of the [`Response`](super::Response), without
    /// applying [`MAX_ANSWER_BYTES`](super::MAX_ANSWER_BYTES). Other responses are read as usual.
    Download(Sink),
    /// The host rewinds the source and sends it as the request body.
    Upload(Source),
}

/// The destination of a download.
#[derive(Clone)]
pub struct Sink(Arc<Mutex<dyn Write + Send>>);

impl Sink {
    /// Returns the sink, and a handle for getting the writer back.
    pub(crate) fn new<W: Write + Send + 'static>(writer: W) -> (Self, Arc<Mutex<W>>) {
        let shared = Arc::new(Mutex::new(writer));
        (Self(shared.clone()), shared)
    }

    /// Writes one chunk.
    ///
    /// # Errors
    /// [`FailureKind::Caller`], with the writer's error message.
    pub fn write(&self, piece: &[u8]) -> Result<(), Failure> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write_all(piece).map_err(caller_failure)
    }
}

impl fmt::Debug for Sink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sink")
    }
}

trait ReadSeek: Read + Seek + Send {}

impl<T: Read + Seek + Send> ReadSeek for T {}

/// The source of an upload.
#[derive(Clone)]
pub struct Source(Arc<Mutex<dyn ReadSeek>>);

impl Source {
    pub(crate) fn new(reader: impl Read + Seek + Send + 'static) -> Self {
        Self(Arc::new(Mutex::new(reader)))
    }

    /// Seeks to the start and returns the total length in bytes.
    ///
    /// # Errors
    /// [`FailureKind::Caller`], with the reader's error message.
    pub fn rewind(&self) -> Result<u64, Failure> {
        let mut reader = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let length = reader.seek(SeekFrom::End(0)).map_err(caller_failure)?;
        reader.rewind().map_err(caller_failure)?;
        Ok(length)
    }

    /// Reads the next chunk into `buffer`. Returns its length, or 0 at the end of the stream.
    ///
    /// # Errors
    /// [`FailureKind::Caller`], with the reader's error message.
    pub fn read(&self, buffer: &mut [u8]) -> Result<usize, Failure> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).read(buffer).map_err(caller_failure)
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Source")
    }
}

fn caller_failure(error: std::io::Error) -> Failure {
    Failure::new(FailureKind::Caller, error.to_string())
}
