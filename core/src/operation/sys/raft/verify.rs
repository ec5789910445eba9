//! Verification of Raft snapshots: gzip-compressed tar archives of `meta.json`, `state.bin`, their SHA-256 checksums
//! (`SHA256SUMS`), and the checksums encrypted by the seal (`SHA256SUMS.sealed`).
//!
//! OpenBao streams the archive after sending status 200, so only the content shows whether it failed midway.

mod tar;

use std::fmt;
use std::io::{self, Write};

use flate2::GzHeader;
use flate2::write::GzDecoder;
use sha2::{Digest, Sha256};

use self::tar::{Event, Parser};
use crate::error::{Code, Error, Result};

/// The size limit of each file except `state.bin`. OpenBao applies the same limit when it restores a snapshot.
const MAX_SMALL_FILE_SIZE: u64 = 8192;

/// The longest file name or comment that OpenBao accepts in a gzip header. flate2 accepts longer ones.
const MAX_HEADER_STRING_SIZE: usize = 511;

const NOT_A_SNAPSHOT: &str = "it is not an OpenBao snapshot";

/// Verifies a snapshot incrementally, in constant memory.
///
/// [`Raft::snapshot`](crate::sys::Raft::snapshot) verifies each download. Use this type for a stored file. Only a
/// server can check that the sealed checksums decrypt with its key.
///
/// ```
/// # use baokit_core as baokit;
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let path = "testing/raft.snap";
/// let mut file = std::fs::File::open(path)?;
/// let mut verifier = baokit::sys::SnapshotVerifier::new();
/// std::io::copy(&mut file, &mut verifier)?;
/// assert!(verifier.finish()?.meta_json.starts_with(b"{"));
/// # Ok(())
/// # }
/// ```
pub struct SnapshotVerifier {
    gzip: GzDecoder<ArchiveParser>,
    is_gzip_invalid: bool,
}

/// The metadata of a verified snapshot. See [`SnapshotVerifier::finish`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SnapshotInfo {
    /// The content of `meta.json`: the Raft index, term and configuration.
    pub meta_json: Vec<u8>,
    /// The content of `SHA256SUMS.sealed`.
    pub sealed_checksums: Vec<u8>,
    /// When the snapshot was taken, in seconds since the Unix epoch by the node's clock.
    pub created: u64,
}

impl SnapshotVerifier {
    /// Creates a verifier. Write the snapshot to it, then call [`finish`](Self::finish). Writes never fail: only
    /// `finish` reports a defect.
    #[must_use]
    pub fn new() -> Self {
        Self { gzip: GzDecoder::new(ArchiveParser::default()), is_gzip_invalid: false }
    }

    /// Returns `true` if the input so far starts like a snapshot, even if the rest is truncated or damaged.
    #[must_use]
    pub fn starts_like_snapshot(&self) -> bool {
        self.gzip.get_ref().files.meta.is_some()
    }

    /// Checks that the archive is complete and that its checksums match.
    ///
    /// # Errors
    /// [`Code::InvalidValue`] if the input is truncated, damaged or not a snapshot.
    pub fn finish(self) -> Result<SnapshotInfo> {
        self.verify().map_err(|reason| {
            Error::new(Code::InvalidValue)
                .about("snapshot")
                .because(reason)
                .with_advice("use another snapshot, or save a new one")
        })
    }

    /// Like [`Self::finish`], but the error blames the server that sent the snapshot, and not the caller.
    fn finish_download(self) -> Result<()> {
        self.verify().map(drop).map_err(|reason| {
            let advice = "discard the output and check the node's log: OpenBao aborts a snapshot if its seal fails";
            Error::new(Code::MalformedAnswer).about("snapshot").because(format!("{reason}; {advice}"))
        })
    }

    fn verify(mut self) -> Result<SnapshotInfo, &'static str> {
        let has_gzip_header = self.gzip.header().is_some_and(is_valid_header);
        let is_crc_valid = self.gzip.try_finish().is_ok();
        let ArchiveParser { parser, files, defect } = std::mem::take(self.gzip.get_mut());
        match defect {
            Some(reason) => Err(reason),
            None if !has_gzip_header => Err(NOT_A_SNAPSHOT),
            None if self.is_gzip_invalid => Err("it is damaged or cut off: the gzip stream is invalid"),
            None if !parser.is_complete() => Err("it is cut off"),
            None => match files.verify()? {
                info if is_crc_valid => Ok(info),
                _ => Err("it is damaged or cut off: the gzip checksum is wrong or missing"),
            },
        }
    }

    fn feed(&mut self, input: &[u8]) {
        if !self.is_gzip_invalid {
            let written = self.decompress(input);
            // Flush even after an error: the decoder buffers output that `starts_like_snapshot` needs.
            self.is_gzip_invalid = written.and(self.gzip.flush()).is_err();
        }
    }

    fn decompress(&mut self, mut input: &[u8]) -> io::Result<()> {
        while !input.is_empty() {
            match self.gzip.write(input)? {
                // Ignore data after the gzip stream, as OpenBao does.
                0 => break,
                length => input = input.get(length..).unwrap_or_default(),
            }
        }
        Ok(())
    }
}

impl Default for SnapshotVerifier {
    fn default() -> Self {
        Self::new()
    }
}

impl Write for SnapshotVerifier {
    fn write(&mut self, input: &[u8]) -> io::Result<usize> {
        self.feed(input);
        Ok(input.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for SnapshotVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotVerifier").finish_non_exhaustive()
    }
}

fn is_valid_header(header: &GzHeader) -> bool {
    [header.filename(), header.comment()].into_iter().flatten().all(|string| string.len() <= MAX_HEADER_STRING_SIZE)
}

/// Checks a snapshot that was downloaded into memory.
pub(in crate::operation) fn verify_download(snapshot: &[u8]) -> Result<()> {
    let mut verifier = SnapshotVerifier::new();
    verifier.feed(snapshot);
    verifier.finish_download()
}

/// A writer that verifies the snapshot that passes through it.
pub(super) struct VerifyingWriter<W> {
    writer: W,
    verifier: SnapshotVerifier,
}

impl<W> VerifyingWriter<W> {
    pub fn new(writer: W) -> Self {
        Self { writer, verifier: SnapshotVerifier::new() }
    }

    /// Returns the inner writer, or an error if the download is incomplete or damaged.
    pub fn finish(self) -> Result<W> {
        self.verifier.finish_download().map(|()| self.writer)
    }
}

impl<W: Write> Write for VerifyingWriter<W> {
    fn write(&mut self, input: &[u8]) -> io::Result<usize> {
        self.writer.write_all(input)?;
        self.verifier.write(input)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

/// Parses the decompressed tar stream. After the first defect, it records the reason and ignores further input.
#[derive(Default)]
struct ArchiveParser {
    parser: Parser,
    files: Files,
    defect: Option<&'static str>,
}

impl Write for ArchiveParser {
    fn write(&mut self, input: &[u8]) -> io::Result<usize> {
        if self.defect.is_none() {
            self.defect = self.parser.feed(input, |event| self.files.handle_event(event)).err();
        }
        Ok(input.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The files seen so far. Only the hash of `state.bin` is kept.
#[derive(Default)]
struct Files {
    meta: Option<Vec<u8>>,
    state: Option<Sha256>,
    checksums: Option<Vec<u8>>,
    sealed_checksums: Option<Vec<u8>>,
    /// The file whose data is arriving.
    current: FileKind,
    /// The modification time of the latest file, in seconds since the Unix epoch.
    modified: u64,
}

#[derive(Clone, Copy, Default)]
enum FileKind {
    #[default]
    Meta,
    State,
    Checksums,
    SealedChecksums,
}

impl Files {
    fn handle_event(&mut self, event: Event<'_>) -> Result<(), &'static str> {
        match event {
            Event::File { name, size, modified } => {
                let (file, is_duplicate) = match name {
                    b"meta.json" => (FileKind::Meta, self.meta.replace(Vec::new()).is_some()),
                    b"state.bin" => (FileKind::State, self.state.replace(Sha256::new()).is_some()),
                    b"SHA256SUMS" => (FileKind::Checksums, self.checksums.replace(Vec::new()).is_some()),
                    b"SHA256SUMS.sealed" => {
                        (FileKind::SealedChecksums, self.sealed_checksums.replace(Vec::new()).is_some())
                    }
                    _ if self.meta.is_none() => return Err(NOT_A_SNAPSHOT),
                    _ => return Err("it is damaged: it contains an unknown file"),
                };
                if is_duplicate {
                    return Err("it is damaged: it contains a file twice");
                }
                if size > MAX_SMALL_FILE_SIZE && !matches!(file, FileKind::State) {
                    return Err("it is damaged: its metadata or checksums exceed 8192 bytes");
                }
                (self.current, self.modified) = (file, modified);
            }
            Event::Data(data) => match self.current {
                FileKind::Meta => self.meta.get_or_insert_default().extend_from_slice(data),
                FileKind::State => self.state.get_or_insert_default().update(data),
                FileKind::Checksums => self.checksums.get_or_insert_default().extend_from_slice(data),
                FileKind::SealedChecksums => self.sealed_checksums.get_or_insert_default().extend_from_slice(data),
            },
        }
        Ok(())
    }

    fn verify(self) -> Result<SnapshotInfo, &'static str> {
        let (Some(meta_json), Some(state), Some(checksums)) = (self.meta, self.state, self.checksums) else {
            return Err("it is incomplete: meta.json, state.bin or SHA256SUMS is missing");
        };
        let checksums = String::from_utf8_lossy(&checksums);
        let is_listed = |name: &str, hash: &[u8]| {
            let hex = base16ct::lower::encode_string(hash);
            checksums.lines().any(|line| line.split_whitespace().eq([hex.as_str(), name]))
        };
        if !is_listed("meta.json", &Sha256::digest(&meta_json)) {
            return Err("it is damaged: the SHA-256 checksum of meta.json is wrong");
        }
        if !is_listed("state.bin", &state.finalize()) {
            return Err("it is damaged: the SHA-256 checksum of state.bin is wrong");
        }
        let sealed = self.sealed_checksums.filter(|sealed| !sealed.is_empty());
        let sealed_checksums = sealed.ok_or("it is incomplete: SHA256SUMS.sealed is missing or empty")?;
        Ok(SnapshotInfo { meta_json, sealed_checksums, created: self.modified })
    }
}
