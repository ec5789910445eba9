//! Tells a file that a killed baokit left behind from a file of the user or of a running baokit.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

const MAX_STAMP: u64 = 256;

/// The locked file `.NAME.baokit-lock`, which identifies what baokit wrote to `NAME`. Dropping it removes it.
pub struct Lock {
    path: PathBuf,
    file: File,
}

impl Lock {
    /// Locks `target`, and removes it if an earlier run wrote it and it is unchanged.
    pub fn acquire(target: &Path) -> io::Result<Self> {
        let path = target.with_file_name(format!(".{}.baokit-lock", target.file_name().unwrap_or_default().display()));
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&path, flags, Mode::RUSR | Mode::WUSR)?);
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other(format!("{} isn't this user's lock file; remove it", path.display())));
        }
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => return Err(ErrorKind::ResourceBusy.into()),
            result => result?,
        }
        let (lock, mut recorded) = (Self { path, file }, String::new());
        (&lock.file).take(MAX_STAMP).read_to_string(&mut recorded)?;
        if fs::symlink_metadata(target).is_ok_and(|metadata| stamp(&metadata) == recorded) {
            fs::remove_file(target)?;
        }
        Ok(lock)
    }

    /// Records the complete file that is about to be renamed to the target.
    pub fn record(&self, file: &File) -> io::Result<()> {
        // Overwrite before truncating, because a full disk may not return a freed block.
        let stamp = stamp(&file.metadata()?);
        self.file.write_all_at(stamp.as_bytes(), 0)?;
        self.file.set_len(stamp.len() as u64)
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        super::remove(&self.path);
    }
}

/// Returns a string that changes if the file is edited or replaced, but not if it is renamed.
fn stamp(file: &Metadata) -> String {
    format!("{} {} {}.{}\n", file.ino(), file.len(), file.mtime(), file.mtime_nsec())
}
