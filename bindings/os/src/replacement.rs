//! Replaces a file that holds secrets, so that readers see either the old or the whole new content.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use tempfile::{Builder, TempPath};

/// A temporary file beside its target, with mode 0600. Dropping it removes the file.
pub struct Replacement<'a> {
    target: &'a Path,
    temporary: TempPath,
}

impl<'a> Replacement<'a> {
    /// Creates the temporary file, whose name starts with the target's and ends in `.part`.
    pub fn create(target: &'a Path) -> io::Result<(Self, File)> {
        let (folder, name) = (target.parent().unwrap_or(target), target.file_name().unwrap_or_default());
        let (file, temporary) = Builder::new().prefix(name).suffix(".part").tempfile_in(folder)?.into_parts();
        Ok((Self { target, temporary }, file))
    }

    /// Syncs the file that [`create`](Self::create) returned, and renames it to the target.
    pub fn commit(self, file: File) -> io::Result<()> {
        file.sync_all()?;
        drop(file);
        // Unlike tempfile's `persist`, this works on Windows while a reader has the target open.
        fs::rename(&self.temporary, self.target)
    }
}
