//! Atomic file writes: write a temporary file next to the target, sync it, then rename it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::{Error, Result};

/// The file mode for owner-only access.
pub(crate) const PRIVATE: u32 = 0o600;

/// The name prefix of temporary files.
const UNFINISHED: &str = ".ha-cluster.";

/// Returns the path of the temporary file for `path`.
pub(crate) fn unfinished(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.with_file_name(format!("{UNFINISHED}{name}.new"))
}

/// Atomically replaces a file, with owner-only access. After a power failure, it has either the old or the new content.
pub(crate) fn replace(path: &Path, content: &[u8]) -> Result<()> {
    begin(path)?.finish(content)
}

/// An open temporary file that has not been renamed yet.
pub(crate) struct Pending {
    file: File,
    path: PathBuf,
}

/// Creates the temporary file for `path`. Call this first, so that an unwritable folder is detected before generating
/// content that must not be lost.
///
/// The file is always newly created: an existing one could be a symlink to another file, or readable by others.
pub(crate) fn begin(path: &Path) -> Result<Pending> {
    let temporary = unfinished(path);
    remove(&temporary)?;
    let open = |path: &Path| OpenOptions::new().write(true).create_new(true).mode(PRIVATE).open(path);
    let file = open(&temporary).map_err(|error| Error::file("write", path, &error))?;
    Ok(Pending { file, path: path.to_owned() })
}

impl Pending {
    /// Writes `content`, syncs it to disk and renames the file to its target.
    pub(crate) fn finish(mut self, content: &[u8]) -> Result<()> {
        let mut write = || -> io::Result<()> {
            self.file.write_all(content)?;
            self.file.sync_all()?;
            rename_into_place(&self.path)
        };
        write().map_err(|error| Error::file("write", &self.path, &error))
    }
}

fn rename_into_place(path: &Path) -> io::Result<()> {
    fs::rename(unfinished(path), path)?;
    let folder = path.parent().unwrap_or(Path::new("/"));
    File::open(folder)?.sync_all()
}

/// Renames a fully written temporary file whose writer was killed before the rename.
pub(crate) fn adopt(path: &Path) -> Result<()> {
    let temporary = unfinished(path);
    let adopt = || -> io::Result<()> {
        fs::set_permissions(&temporary, fs::Permissions::from_mode(PRIVATE))?;
        File::open(&temporary)?.sync_all()?;
        rename_into_place(path)
    };
    adopt().map_err(|error| Error::file("write", path, &error))
}

/// Returns `true` if `path` is a regular file. Symlinks are not followed.
pub(crate) fn is_regular(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_file())
}

/// Writes `content` unless the file already has it. Returns `true` if the file changed.
pub(crate) fn write_if_changed(path: &Path, content: &str) -> Result<bool> {
    if read(path)?.as_deref() == Some(content) {
        return Ok(false);
    }
    replace(path, content.as_bytes())?;
    Ok(true)
}

/// Reads a file as a string. Returns `None` if it doesn't exist.
pub(crate) fn read(path: &Path) -> Result<Option<String>> {
    const MAX_FILE: usize = 64 * 1024 * 1024;
    // A crash can leave an unfinished file full of NULs, which the caller must be able to discard.
    let bytes = File::open(path).and_then(|file| baokit_os::read_without_mark(file, MAX_FILE));
    match bytes.and_then(|bytes| io::read_to_string(bytes.as_slice())) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::file("read", path, &error)),
    }
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::file("remove", path, &error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn existing_temporary_file_is_never_reused() {
        let folder = std::env::temp_dir().join(format!("ha-cluster-files-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let (path, theirs) = (folder.join("keys.json"), folder.join("theirs"));
        let mode = |path: &Path| fs::symlink_metadata(path).unwrap().permissions().mode();
        fs::write(&theirs, "mine").unwrap();

        symlink(&theirs, unfinished(&path)).unwrap();
        replace(&path, b"keys").unwrap();
        assert_eq!(fs::read_to_string(&theirs).unwrap(), "mine");
        assert!(is_regular(&path));

        // A world-readable file that another process holds open.
        fs::write(unfinished(&path), "old").unwrap();
        fs::set_permissions(unfinished(&path), fs::Permissions::from_mode(0o666)).unwrap();
        let mut held = File::open(unfinished(&path)).unwrap();
        replace(&path, b"keys").unwrap();
        assert_eq!(mode(&path) & 0o777, PRIVATE);
        assert_eq!(io::read_to_string(&mut held).unwrap(), "old");

        // A folder at that path is not removed.
        fs::create_dir(unfinished(&path)).unwrap();
        assert!(replace(&path, b"keys").is_err());
        fs::remove_dir_all(&folder).unwrap();
    }
}
