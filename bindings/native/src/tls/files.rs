//! Reloads certificates and keys when their files change, so that they can be renewed without a new client.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use baokit_core::Result;
use baokit_core::config::Pem;

/// Retry interval after a failed reload. Even if the files look unchanged, their permissions or another required file
/// may have been fixed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A value that is reloaded when its files change. Each call to [`current`](Self::current) checks their metadata.
pub(crate) struct Reloading<T> {
    paths: Vec<PathBuf>,
    read: Box<dyn Fn() -> Result<T> + Send + Sync>,
    last: Mutex<Loaded<T>>,
}

struct Loaded<T> {
    /// The file stamps from just before the last load.
    files: Vec<FileStamp>,
    /// The time of the last load, if it failed.
    failed: Option<Instant>,
    value: Arc<T>,
}

/// A file's size, modification time and creation time, or `None` if it is missing. The creation time detects a file
/// that was renamed into place with the same size and modification time.
type FileStamp = Option<(u64, Option<SystemTime>, Option<SystemTime>)>;

impl<T> Reloading<T> {
    /// Loads the initial value. It can be reloaded only if one of `sources` is a file.
    pub fn new<'a>(
        sources: impl IntoIterator<Item = &'a Pem>,
        read: impl Fn() -> Result<T> + Send + Sync + 'static,
    ) -> Result<Self> {
        let path = |source: &Pem| match source {
            Pem::File(path) => Some(PathBuf::from(path)),
            Pem::Text(_) => None,
        };
        let paths: Vec<_> = sources.into_iter().filter_map(path).collect();
        let (files, value) = (stamps(&paths), Arc::new(read()?));
        Ok(Self { paths, read: Box::new(read), last: Mutex::new(Loaded { files, failed: None, value }) })
    }

    /// Returns `true` if any source is a file.
    pub fn can_change(&self) -> bool {
        !self.paths.is_empty()
    }

    /// Returns the value, reloading it if the files changed. On failure, warns once and keeps the last good value.
    pub fn current(&self) -> Arc<T> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let files = stamps(&self.paths);
        let is_known = last.files == files;
        if is_known && last.failed.is_none_or(|at| at.elapsed() < RETRY_INTERVAL) {
            return last.value.clone();
        }
        last.files = files;
        let read = (self.read)().map(|value| last.value = Arc::new(value));
        last.failed = read.is_err().then(Instant::now);
        let value = last.value.clone();
        // Unlock before logging: the application's logger may block on other threads.
        drop(last);
        match read {
            Ok(()) => tracing::info!(files = ?self.paths, "certificates reloaded"),
            Err(_) if is_known => {}
            Err(error) => tracing::warn!("{error}; the previously loaded certificates stay in use"),
        }
        value
    }
}

impl<T> fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reloading").field("paths", &self.paths).finish_non_exhaustive()
    }
}

/// Returns the stamps of `paths`, including every entry of those that are directories.
fn stamps(paths: &[PathBuf]) -> Vec<FileStamp> {
    let mut stamps = Vec::new();
    for path in paths {
        stamps.push(stamp(path));
        if let Ok(entries) = fs::read_dir(path) {
            stamps.extend(entries.flatten().map(|entry| stamp(&entry.path())));
        }
    }
    stamps
}

fn stamp(path: &Path) -> FileStamp {
    let file = fs::metadata(path).ok()?;
    Some((file.len(), file.modified().ok(), file.created().ok()))
}
