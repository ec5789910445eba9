//! The `file:<store>:<name>` provider, for secrets that an orchestrator mounts as files, as in Docker's `/run/secrets`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use baokit_core::uri::{PointerTarget, SecretPointer};
use baokit_service::providers::{AllowedFiles, BoxFuture, Found, Strategy};
use baokit_service::settings::Settings;
use baokit_service::{Code, Error, Result};
use rustix::fs::{CWD, Mode, OFlags, openat};
use rustix::io::Errno;

use super::file_io::{MAX_FILE, blocking, core_error, reason};

/// The default store, for pointers that don't specify one.
const PRIMARY: &str = "primary";
/// How many times to try resolving a symlink. Kubernetes deletes the old target when it updates a secret volume.
const ATTEMPTS: usize = 3;
const NOT_REGULAR: &str = "it isn't a regular file";

/// A read-only provider for file pointers, restricted to an allowlist of names.
///
/// - Files that aren't in [`AllowedFiles`] are denied by policy, whether or not they exist.
/// - A name is a single path segment in its store's folder. Symlinks are followed if they resolve inside that folder,
///   as in a Kubernetes secret volume. Other symlinks, folders and pipes are rejected.
/// - A file must be UTF-8 without a NUL, and at most 1 MiB. The value is its content without a byte-order mark and, for
///   a single line, without the trailing `\n` or `\r\n` that editors and `echo` add. Files are read on every access and
///   aren't versioned.
///
/// ```
/// use baokit::service::FileStrategy;
/// use baokit_service::providers::Providers;
/// use baokit_service::settings::Settings;
///
/// # fn main() -> baokit::Result<()> {
/// let allowed = |key: &str| (key == "FILE_ALLOWED_NAMES").then(|| "db-password, certs:key".to_owned());
/// let files = FileStrategy::new(&Settings::from_lookup(allowed)?).with_store("certs", "/etc/certs");
/// let providers = Providers::default().with("file", std::sync::Arc::new(files))?;
/// # drop(providers);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct FileStrategy {
    folders: Arc<BTreeMap<String, PathBuf>>,
    allowed: Arc<AllowedFiles>,
}

impl FileStrategy {
    /// Creates a provider with `FILE_MOUNT_PATH` as the `primary` store and `FILE_ALLOWED_NAMES` as the allowlist.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        let folders = BTreeMap::from([(PRIMARY.to_owned(), PathBuf::from(&settings.file_folder))]);
        Self { folders: Arc::new(folders), allowed: Arc::new(settings.allowed_files.clone()) }
    }

    /// Adds a store backed by `folder`. Its files must be allowed as `store:name`.
    #[must_use]
    pub fn with_store(mut self, store: &str, folder: impl Into<PathBuf>) -> Self {
        Arc::make_mut(&mut self.folders).insert(store.to_owned(), folder.into());
        self
    }

    fn file(&self, reference: &str) -> Result<(PathBuf, String)> {
        let pointer = SecretPointer::parse(reference)?;
        let PointerTarget::File { store, name } = pointer.target() else {
            return Err(core_error(baokit_core::Code::InvalidPointer));
        };
        self.allowed.admit(&pointer)?;
        let folder = self.folders.get(store);
        let folder = folder.ok_or_else(|| Error::new(Code::ProviderFailed).because("the store has no folder"))?;
        Ok((folder.clone(), name.to_owned()))
    }
}

impl Strategy for FileStrategy {
    fn read<'a>(&'a self, reference: &'a str, version: Option<&'a str>) -> BoxFuture<'a, Result<Found>> {
        Box::pin(async move {
            if version.is_some() {
                return Err(core_error(baokit_core::Code::VersionNotAllowed));
            }
            let (folder, name) = self.file(reference)?;
            blocking(move || read(&folder, &name)).await
        })
    }

    fn is_read_only(&self) -> bool {
        true
    }
}

fn read(folder: &Path, name: &str) -> Result<Found> {
    let folder = folder.canonicalize().ok().filter(|folder| folder.is_dir()).ok_or_else(|| {
        Error::new(Code::ProviderFailed).because("the store's folder can't be opened: check FILE_MOUNT_PATH")
    })?;
    let mut text = baokit_os::read_text(open(&folder, name)?, MAX_FILE).map_err(|error| failed(&error))?;
    if let Some(line) = text.strip_suffix('\n').filter(|line| !line.contains('\n')) {
        let length = line.strip_suffix('\r').unwrap_or(line).len();
        text.truncate(length);
    }
    Ok(Found::new(std::mem::take(&mut *text)))
}

/// Opens a regular file inside `folder`, which is a canonical path.
fn open(folder: &Path, name: &str) -> Result<File> {
    let path = folder.join(name);
    for _ in 0..ATTEMPTS {
        let opened = match path.canonicalize() {
            Ok(target) => {
                let outside = |_| denied("it is a symlink that leaves the store's folder");
                open_without_symlinks(folder, target.strip_prefix(folder).map_err(outside)?)
            }
            Err(error) => Err(error),
        };
        return match opened {
            Ok(file) if file.metadata().map_err(|error| failed(&error))?.is_file() => Ok(file),
            Err(error) => match Errno::from_io_error(&error) {
                Some(Errno::NOENT) => continue,
                // The errors for a symlink or a socket, which differ between systems.
                Some(Errno::LOOP | Errno::MLINK | Errno::NXIO | Errno::NOTDIR) => Err(denied(NOT_REGULAR)),
                _ => Err(failed(&error)),
            },
            Ok(_) => Err(denied(NOT_REGULAR)),
        };
    }
    let (cause, advice) = if path.is_symlink() {
        ("the file is a symlink whose target doesn't exist", "create the target, or correct the symlink")
    } else {
        ("the store's folder has no file with this name", "create or mount it, or correct FILE_MOUNT_PATH")
    };
    Err(core_error(baokit_core::Code::SecretNotFound).because(cause).with_advice(advice))
}

/// Opens a resolved path one segment at a time, so that a symlink created after it was resolved can't leave the folder.
fn open_without_symlinks(folder: &Path, relative: &Path) -> io::Result<File> {
    // NONBLOCK keeps a pipe from waiting for a writer. NOCTTY keeps a terminal from becoming the controlling terminal.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let mut opened = openat(CWD, folder, flags | OFlags::DIRECTORY, Mode::empty())?;
    for segment in relative {
        opened = openat(&opened, segment, flags, Mode::empty())?;
    }
    Ok(opened.into())
}

fn denied(reason: &'static str) -> Error {
    Error::new(Code::PolicyDenied)
        .because(format!("the file is in FILE_ALLOWED_NAMES, but {reason}"))
        .with_advice("ask the operator to put a regular file in its place")
}

fn failed(error: &io::Error) -> Error {
    Error::new(Code::ProviderFailed).because(reason(error))
}
