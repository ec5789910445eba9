//! Writes the files of `--file` and `--template`, and removes them.

mod access;
#[cfg(unix)]
mod lock;

use std::collections::BTreeMap;
#[cfg(unix)]
use std::collections::btree_map::Entry;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::{Builder, TempDir};

use super::reference::Bytes;
use crate::environment::Environment;
use crate::error::{Error, Result};
pub use access::Access;

const RETRIES: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Creates a directory that only its owner can list, preferably in memory.
pub fn private_directory(environment: &Environment, access: Access) -> Result<TempDir> {
    let mut builder = Builder::new();
    builder.prefix("baokit-");
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    // Other users can't enter this directory. After `su`, the variable may name another user's.
    let in_memory = environment.path("XDG_RUNTIME_DIR").filter(|_| !access.is_shared());
    let directory = in_memory.and_then(|parent| builder.tempdir_in(parent).ok()).map_or_else(|| builder.tempdir(), Ok);
    #[cfg(unix)]
    let directory = directory.and_then(|directory| {
        let mode = std::os::unix::fs::PermissionsExt::from_mode(if access.is_shared() { 0o711 } else { 0o700 });
        std::fs::set_permissions(&directory, mode).map(|()| directory)
    });
    directory.map_err(|error| Error::io("the directory for --file (set TMPDIR to move it)", error))
}

/// The files that were written, with their content. Dropping it removes them.
#[derive(Default)]
pub struct Files {
    access: Access,
    written: BTreeMap<PathBuf, Bytes>,
    #[cfg(unix)]
    locks: BTreeMap<PathBuf, lock::Lock>,
}

impl Files {
    pub fn new(access: Access) -> Self {
        let mut files = Self::default();
        files.access = access;
        files
    }

    /// Returns `true` if [`Self::update`] would change a file.
    pub fn differ_from(&self, wanted: &BTreeMap<PathBuf, Bytes>) -> bool {
        self.written != *wanted
    }

    /// Writes and removes files so that exactly `wanted` exist. Returns `true` if anything changed.
    pub fn update(&mut self, wanted: &BTreeMap<PathBuf, Bytes>) -> Result<bool> {
        let has_changed = self.differ_from(wanted);
        self.written.keys().filter(|path| !wanted.contains_key(*path)).for_each(|path| remove(path));
        self.written.retain(|path, _| wanted.contains_key(path));
        for (path, content) in wanted {
            if self.written.get(path) != Some(content) {
                let written = retry_while_open(|| self.write(path, content));
                written.map_err(|error| failure(error).context(path.display()))?;
                self.written.insert(path.clone(), content.clone());
            }
        }
        Ok(has_changed)
    }

    /// Writes a file beside `path` and renames it, so that a reader never sees part of a value.
    fn write(&mut self, path: &Path, content: &[u8]) -> io::Result<()> {
        let mut file = Builder::new().prefix(".baokit-").tempfile_in(path.parent().unwrap_or(path))?;
        file.write_all(content)?;
        self.access.apply(file.as_file())?;
        #[cfg(unix)]
        match self.locks.entry(path.to_owned()) {
            Entry::Occupied(entry) => entry.get().record(file.as_file())?,
            Entry::Vacant(entry) => entry.insert(lock::Lock::acquire(path)?).record(file.as_file())?,
        }
        if self.written.contains_key(path) { file.persist(path) } else { file.persist_noclobber(path) }?;
        Ok(())
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.written.keys().for_each(|path| remove(path));
    }
}

fn failure(error: io::Error) -> Error {
    match error.kind() {
        ErrorKind::AlreadyExists => Error::usage("the file exists: remove it, or choose another path"),
        ErrorKind::ResourceBusy => Error::usage("a running baokit uses the file: stop it, or choose another path"),
        _ if may_be_open(&error) => Error::io("can't write the file; close it if a process has it open", error),
        _ => Error::io("can't write the file", error),
    }
}

fn remove(path: &Path) {
    match retry_while_open(|| std::fs::remove_file(path)) {
        Err(error) if error.kind() != ErrorKind::NotFound => log::warn!("can't remove {}: {error}", path.display()),
        _ => {}
    }
}

/// Retries for a second on Windows, where a virus scanner or a terminated process may briefly keep a file open.
fn retry_while_open(mut operation: impl FnMut() -> io::Result<()>) -> io::Result<()> {
    for _ in 0..RETRIES {
        match operation() {
            Err(error) if may_be_open(&error) => std::thread::sleep(RETRY_DELAY),
            result => return result,
        }
    }
    operation()
}

/// Returns `true` for the errors with which Windows refuses to replace or remove an open file.
fn may_be_open(error: &io::Error) -> bool {
    const ERROR_ACCESS_DENIED: i32 = 5;
    const ERROR_SHARING_VIOLATION: i32 = 32;
    cfg!(windows) && matches!(error.raw_os_error(), Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION))
}
