//! Where an export is written.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use zeroize::Zeroizing;

use super::MAX_DOCUMENT;

pub enum Destination {
    /// Written as the secrets arrive.
    Stream(BufWriter<Box<dyn Write>>),
    /// Written only after the whole export has succeeded.
    Held {
        parts: Vec<Zeroizing<String>>,
        size: usize,
        target: Box<dyn Write>,
    },
    File(Replacement),
}

impl Destination {
    pub fn stream(writer: Box<dyn Write>, is_held: bool) -> Self {
        if is_held { Self::held(writer) } else { Self::Stream(BufWriter::new(writer)) }
    }

    pub fn held(target: impl Write + 'static) -> Self {
        Self::Held { parts: Vec::new(), size: 0, target: Box::new(target) }
    }

    pub fn write(&mut self, text: &str) -> io::Result<()> {
        match self {
            Self::Stream(writer) => writer.write_all(text.as_bytes()),
            Self::File(replacement) => replacement.write(text.as_bytes()),
            Self::Held { parts, size, .. } => {
                *size += text.len();
                if *size > MAX_DOCUMENT {
                    return Err(io::Error::other(format!("the export exceeds {MAX_DOCUMENT} bytes: use --output")));
                }
                parts.push(Zeroizing::new(text.to_owned()));
                Ok(())
            }
        }
    }

    pub fn commit(self) -> io::Result<()> {
        match self {
            Self::Stream(mut writer) => writer.flush(),
            Self::Held { parts, mut target, .. } => parts.iter().try_for_each(|part| target.write_all(part.as_bytes())),
            Self::File(replacement) => replacement.commit(),
        }
    }
}

/// A temporary file with mode 0600, which replaces the path on success and is removed otherwise.
pub struct Replacement(NamedTempFile, PathBuf);

impl Replacement {
    pub fn new(path: &Path) -> io::Result<Self> {
        let path = match fs::metadata(path) {
            // Replace a symlink's target, not the link.
            Ok(metadata) if metadata.is_file() => fs::canonicalize(path)?,
            Ok(_) => return Err(io::Error::other("it isn't a regular file: omit --output, and redirect the output")),
            Err(error) if error.kind() == ErrorKind::NotFound => std::path::absolute(path)?,
            Err(error) => return Err(error),
        };
        require_folder(&path)?;
        Ok(Self(NamedTempFile::with_prefix_in(".baokit-export-", path.parent().unwrap_or(&path))?, path))
    }

    pub fn file(&self) -> &File {
        self.0.as_file()
    }

    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }

    pub fn commit(self) -> io::Result<()> {
        self.file().sync_all()?;
        self.0.persist(self.1).map(drop).map_err(|error| error.error)
    }
}

/// Fails if the folder of `path` is missing. Otherwise the error would name a temporary file.
pub fn require_folder(path: &Path) -> io::Result<()> {
    match path.parent().filter(|folder| *folder != Path::new("") && matches!(folder.try_exists(), Ok(false))) {
        Some(folder) => Err(io::Error::other(format!("the folder {} doesn't exist: create it", folder.display()))),
        None => Ok(()),
    }
}
