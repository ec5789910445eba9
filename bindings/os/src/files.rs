//! Reads files and pipes up to a limit, without leaving copies in memory.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use baokit_core::config::MAX_CREDENTIAL;
use baokit_core::config::parse::without_mark;
use baokit_core::http::{Failure, FailureKind};
use secrecy::SecretString;
use zeroize::Zeroizing;

/// The size of the first buffer, which holds most credentials and certificates.
const FIRST_BUFFER: usize = 8 * 1024;
const MIB: usize = 1024 * 1024;

/// The limit for a PEM file. A full system CA bundle has about 250 kB.
pub const MAX_PEM_FILE: usize = 16 * MIB;

/// Reads a credential from a file.
///
/// # Errors
/// [`FailureKind::Caller`], with a reason that never quotes the file.
pub fn read_credential(path: &str) -> Result<SecretString, Failure> {
    let text = open_regular(path).and_then(|file| read_text(file, MAX_CREDENTIAL + "\r\n".len()));
    text.map(|text| text.as_str().into()).map_err(|error| {
        let error = if error.kind() == ErrorKind::FileTooLarge { too_long(MAX_CREDENTIAL) } else { error };
        Failure::new(FailureKind::Caller, error.to_string())
    })
}

/// Opens a regular file. Rejects other file types: a pipe, for example, could block the thread forever.
pub fn open_regular(path: impl AsRef<Path>) -> io::Result<File> {
    if !fs::metadata(&path)?.is_file() {
        return Err(io::Error::other("it isn't a regular file"));
    }
    File::open(path)
}

/// Reads UTF-8 text like [`read_without_mark`]. A NUL is an error, because it is a sign of another encoding.
pub fn read_text(source: impl Read, limit: usize) -> io::Result<Zeroizing<String>> {
    let bytes = read_without_mark(source, limit)?;
    let problem = match str::from_utf8(&bytes) {
        Ok(text) if !text.contains('\0') => return Ok(Zeroizing::new(text.to_owned())),
        Ok(_) => "it has a NUL byte; remove it, or save the file as UTF-8",
        Err(_) => "it isn't UTF-8; save it as UTF-8",
    };
    Err(io::Error::new(ErrorKind::InvalidData, problem))
}

/// Like [`read_bytes`], but removes a leading UTF-8 byte-order mark.
pub fn read_without_mark(source: impl Read, limit: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = read_bytes(source, limit)?;
    // A PEM file may have comments in another encoding, so only its start is known to be UTF-8.
    let start = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let mark = start.len() - without_mark(start).len();
    bytes.drain(..mark);
    Ok(bytes)
}

/// Reads a file or a pipe to its end.
///
/// # Errors
/// [`ErrorKind::FileTooLarge`] as soon as there are more than `limit` bytes.
pub fn read_bytes(mut source: impl Read, limit: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::new());
    while bytes.len() <= limit {
        let size = (8 * bytes.len()).max(FIRST_BUFFER).min(limit + 1);
        // A `Vec` that grows by itself leaves its old buffer unwiped. The spare byte keeps `read_to_end` from growing it.
        let mut larger = Zeroizing::new(Vec::with_capacity(size + 1));
        larger.extend_from_slice(&bytes);
        source.by_ref().take((size - bytes.len()) as u64).read_to_end(&mut larger)?;
        if larger.len() < size {
            return Ok(larger);
        }
        bytes = larger;
    }
    Err(too_long(limit))
}

fn too_long(limit: usize) -> io::Error {
    let size = if limit.is_multiple_of(MIB) { format!("{} MiB", limit / MIB) } else { format!("{limit} bytes") };
    io::Error::new(ErrorKind::FileTooLarge, format!("it is longer than {size}"))
}
