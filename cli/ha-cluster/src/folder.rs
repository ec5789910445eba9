//! A cluster's folder: its location, ownership, layout and lock.
//!
//! The file `cluster.json` marks a folder as a cluster's. Any other non-empty folder is rejected and left untouched.

use std::env;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::OFlags;
use zeroize::Zeroizing;

use crate::files;
use crate::node::NodeId;
use crate::state::State;
use crate::wait::Poller;
use crate::{Error, Result};

/// The folder mode for owner-only access.
const PRIVATE_FOLDER: u32 = 0o700;

/// The maximum length of a cluster name, which appears in paths and messages.
const MAX_NAME: usize = 64;

/// The minimum free disk space for a node.
const MIN_FREE_SPACE: u64 = 32 * 1024 * 1024;

/// How long to keep trying to take the lock. A command that is killed while spawning a process holds it a little
/// longer.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// The folder of one cluster. Its canonical path also identifies the cluster's processes.
#[derive(Clone, Debug)]
pub(crate) struct Folder {
    path: PathBuf,
}

/// An exclusive lock on a folder, released on drop or when the process exits.
pub(crate) struct Lock {
    _file: File,
}

impl Folder {
    /// Returns `$XDG_STATE_HOME/baokit/ha-cluster/NAME`, with `$HOME/.local/state` as the fallback for
    /// `$XDG_STATE_HOME`.
    pub(crate) fn of_name(name: &str) -> Result<PathBuf> {
        check_name(name)?;
        // The XDG specification says to ignore relative paths.
        let absolute = |key: &str| env::var_os(key).map(PathBuf::from).filter(|path| path.is_absolute());
        let state = absolute("XDG_STATE_HOME").or_else(|| absolute("HOME").map(|home| home.join(".local/state")));
        match state {
            Some(state) => Ok(state.join("baokit/ha-cluster").join(name)),
            None => Err(Error::new(
                "can't locate the cluster's folder: neither XDG_STATE_HOME nor HOME is set",
                "set one of them, or specify a folder with --dir",
            )),
        }
    }

    /// Opens the folder, creating it if needed, and restricts it to its owner. A folder with unrelated files is
    /// rejected and left untouched.
    pub(crate) fn create(path: &Path) -> Result<Self> {
        if path.as_os_str().is_empty() {
            return Err(Error::usage("the folder path is empty", "specify a folder with --dir"));
        }
        reject_foreign(path)?;
        reject_special_chars(&resolve_path(path)?)?;
        DirBuilder::new()
            .recursive(true)
            .mode(PRIVATE_FOLDER)
            .create(path)
            .map_err(|error| Error::file("create the folder", path, &error))?;
        let folder = Self::at(path)?;
        fs::set_permissions(&folder.path, fs::Permissions::from_mode(PRIVATE_FOLDER))
            .map_err(|error| Error::file("restrict access to", path, &error))?;
        Ok(folder)
    }

    /// Opens the folder of an existing cluster.
    pub(crate) fn existing(path: &Path) -> Result<Self> {
        if !files::is_regular(&path.join(MARKER)) {
            return Err(Error::new(
                format!("there is no cluster in {}", path.display()),
                "create one with `up`, or select another with --name or --dir, or on other hosts with --url",
            ));
        }
        Self::at(path)
    }

    fn at(path: &Path) -> Result<Self> {
        let path = path.canonicalize().map_err(|error| Error::file("open the folder", path, &error))?;
        reject_special_chars(&path)?;
        Ok(Self { path })
    }

    /// Restricts the cluster's files to their owner. Returns the paths that others had access to.
    pub(crate) fn make_private(&self, state: &State) -> Result<Vec<PathBuf>> {
        let mut ours = vec![self.keys(), self.credentials(), self.ca(), self.ca_key()];
        ours.extend([self.balancer_config(), self.balancer_log(), self.path.join(MARKER), self.path.join(LOCK)]);
        for node in state.node_ids().map(|id| self.node(id)) {
            ours.extend([node.data(), node.config(), node.extra_config(), node.log()]);
            ours.extend(node.audit_logs());
            ours.extend([node.certificate(), node.key(), node.0]);
        }
        let mut fixed = Vec::new();
        for path in ours {
            let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
            let mode = if metadata.is_dir() { PRIVATE_FOLDER } else { files::PRIVATE };
            // Leave symlinks and their targets alone: the user created them.
            if !metadata.is_symlink() && metadata.mode() & 0o077 != 0 {
                fs::set_permissions(&path, fs::Permissions::from_mode(mode))
                    .map_err(|error| Error::file("restrict access to", &path, &error))?;
                fixed.push(path);
            }
        }
        Ok(fixed)
    }

    /// Locks the folder against concurrent changes by other commands.
    pub(crate) async fn lock(&self) -> Result<Lock> {
        let path = self.path.join(LOCK);
        let poller = Poller::new(LOCK_WAIT);
        loop {
            let file = OpenOptions::new()
                .create(true)
                .truncate(false)
                .write(true)
                .mode(files::PRIVATE)
                // Don't follow a symlink to an unrelated file.
                .custom_flags(OFlags::NOFOLLOW.bits().cast_signed())
                .open(&path)
                .map_err(|error| Error::file("lock", &path, &error))?;
            match file.try_lock() {
                // `down --delete-data` unlinks the lock file while holding the lock, so check that the path still
                // refers to the file that was locked.
                Ok(()) if is_same(&file, &path) => return Ok(Lock { _file: file }),
                Ok(()) | Err(TryLockError::WouldBlock) => {}
                Err(TryLockError::Error(error)) => return Err(Error::file("lock", &path, &error)),
            }
            if !poller.wait().await {
                return Err(Error::new(
                    format!("another ha-cluster command is running in {}", self.path.display()),
                    "wait until it is done, then run this one again",
                ));
            }
        }
    }

    /// Loads `cluster.json`. Returns `None` before the first `up`.
    pub(crate) fn load(&self) -> Result<Option<State>> {
        let path = self.path.join(MARKER);
        let Some(text) = files::read(&path)? else { return Ok(None) };
        State::parse(&text).map(Some).map_err(|reason| {
            Error::new(
                format!("{} can't be parsed: {reason}", path.display()),
                "use the ha-cluster version that wrote it, or restore the file; nothing was changed",
            )
        })
    }

    pub(crate) fn save(&self, state: &State) -> Result<()> {
        files::write_if_changed(&self.path.join(MARKER), &state.to_text()?).map(drop)
    }

    /// Fails if the disk is full, which makes nodes exit or reject valid unseal keys.
    pub(crate) fn require_space(&self) -> Result<()> {
        let disk = rustix::fs::statvfs(&self.path)
            .map_err(|errno| Error::file("check the free space of", &self.path, &errno.into()))?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        if free >= MIN_FREE_SPACE {
            return Ok(());
        }
        Err(Error::new(
            format!("the disk of {} is full: {} MiB are free", self.path.display(), free / 1024 / 1024),
            "free some space, then run `up`",
        ))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the private CA's certificate, which clients trust.
    pub(crate) fn ca(&self) -> PathBuf {
        self.path.join("ca.crt")
    }

    pub(crate) fn ca_key(&self) -> PathBuf {
        self.path.join("ca.key")
    }

    /// Returns the path of the file with the unseal keys and the root token.
    pub(crate) fn keys(&self) -> PathBuf {
        self.path.join("keys.json")
    }

    /// Returns the path of the file with the client's role ID and secret ID.
    pub(crate) fn credentials(&self) -> PathBuf {
        self.path.join("client.json")
    }

    pub(crate) fn balancer_config(&self) -> PathBuf {
        self.path.join("haproxy.cfg")
    }

    pub(crate) fn balancer_log(&self) -> PathBuf {
        self.path.join("haproxy.log")
    }

    pub(crate) fn node(&self, id: NodeId) -> NodeFolder {
        NodeFolder(self.path.join(id.to_string()))
    }

    /// Creates a node's folders if they are missing.
    pub(crate) fn create_node(&self, id: NodeId) -> Result<()> {
        let data = self.node(id).data();
        DirBuilder::new()
            .recursive(true)
            .mode(PRIVATE_FOLDER)
            .create(&data)
            .map_err(|error| Error::file("create the folder", &data, &error))
    }

    /// Moves a node's data aside, along with any partially written keys, and returns the data's new path. Neither is
    /// deleted, because they might still be needed.
    pub(crate) fn abandon_data(&self, id: NodeId) -> Result<PathBuf> {
        let node = self.node(id);
        let time = node.unused_timestamp("abandoned");
        let (data, keys) = (node.data(), files::unfinished(&self.keys()));
        let backup = node.0.join(format!("data.abandoned-{time}"));
        // Copy the keys first and remove them last, so that an interruption can't lose them.
        if let Some(text) = files::read(&keys)?.map(Zeroizing::new).filter(|text| !text.is_empty()) {
            files::replace(&node.0.join(format!("keys.json.abandoned-{time}")), text.as_bytes())?;
        }
        fs::rename(&data, &backup).map_err(|error| Error::file("move aside", &data, &error))?;
        files::remove(&keys)?;
        Ok(backup)
    }

    /// Moves a removed node's data aside and returns its new path, or `None` if it had no data.
    pub(crate) fn retire_data(&self, id: NodeId) -> Result<Option<PathBuf>> {
        let node = self.node(id);
        let backup = node.0.join(format!("{REPLACED}{}", node.unused_timestamp("replaced")));
        match fs::rename(node.data(), &backup) {
            Ok(()) => Ok(Some(backup)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::file("move aside", &node.data(), &error)),
        }
    }

    /// Removes the files that `up` created and returns the unrelated files that remain. `cluster.json` is removed last,
    /// so that an interrupted deletion can be repeated.
    pub(crate) fn delete(&self) -> Result<Vec<PathBuf>> {
        // Include the folders of removed nodes.
        let is_node =
            |path: &PathBuf| path.file_name().and_then(|name| name.to_str()?.parse::<NodeId>().ok()).is_some();
        let nodes: Vec<PathBuf> = entries(&self.path)?.into_iter().filter(is_node).collect();
        for node in nodes.iter().cloned().map(NodeFolder) {
            node.delete_data()?;
            let files = [node.config(), node.log(), node.certificate(), node.key()];
            for file in files.iter().chain(&node.audit_logs()) {
                remove_with_unfinished(file)?;
            }
            remove_if_empty(&node.0)?;
        }
        for file in [self.keys(), self.credentials(), self.ca(), self.ca_key(), self.balancer_config()] {
            remove_with_unfinished(&file)?;
        }
        files::remove(&self.balancer_log())?;
        remove_with_unfinished(&self.path.join(MARKER))?;
        files::remove(&self.path.join(LOCK))?;
        remove_if_empty(&self.path)?;
        if !self.path.exists() {
            return Ok(Vec::new());
        }
        let mut left = Vec::new();
        for entry in entries(&self.path)? {
            // List leftover files in a node's folder individually.
            if nodes.contains(&entry) {
                left.extend(entries(&entry)?);
            } else {
                left.push(entry);
            }
        }
        Ok(left)
    }
}

/// The file that marks a cluster's folder.
const MARKER: &str = "cluster.json";

/// The lock file, which is created before the marker.
const LOCK: &str = ".ha-cluster.lock";

/// The size in bytes at which a node's audit log is rotated, by `up` or when the node is started.
const MAX_AUDIT_LOG: u64 = 256 * 1024 * 1024;

/// The name prefix for the data folder of a replaced or removed node.
const REPLACED: &str = "data.replaced-";

/// The folder of one node.
pub(crate) struct NodeFolder(PathBuf);

impl NodeFolder {
    pub(crate) fn config(&self) -> PathBuf {
        self.0.join("node.hcl")
    }

    /// Returns the path of the user's additional configuration, which the node also loads. It is never overwritten.
    pub(crate) fn extra_config(&self) -> PathBuf {
        self.0.join("extra.hcl")
    }

    /// Returns the paths of the current and the previous audit log.
    fn audit_logs(&self) -> [PathBuf; 2] {
        ["audit.log", "audit.log.1"].map(|name| self.0.join(name))
    }

    /// Rotates the audit log if it is too large, overwriting the previous one. If this returns `true`, a running node
    /// must be reloaded.
    pub(crate) fn rotate_audit_log(&self) -> Result<bool> {
        let [log, before] = self.audit_logs();
        if !fs::symlink_metadata(&log).is_ok_and(|log| log.len() >= MAX_AUDIT_LOG) {
            return Ok(false);
        }
        fs::rename(&log, before).map_err(|error| Error::file("move aside", &log, &error))?;
        Ok(true)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.0.join("data")
    }

    pub(crate) fn certificate(&self) -> PathBuf {
        self.0.join("tls.crt")
    }

    pub(crate) fn key(&self) -> PathBuf {
        self.0.join("tls.key")
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.0.join("server.log")
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the first timestamp, starting from now, that no `data.{why}-*` folder uses yet.
    fn unused_timestamp(&self, why: &str) -> u64 {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        (now..).find(|time| !self.0.join(format!("data.{why}-{time}")).exists()).unwrap_or(now)
    }

    /// Removes the node's data, including that of earlier nodes with the same name.
    fn delete_data(&self) -> Result<()> {
        let is_data = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name == "data" || name.starts_with(REPLACED)
        };
        for data in entries(&self.0)?.into_iter().filter(is_data) {
            fs::remove_dir_all(&data).map_err(|error| Error::file("remove", &data, &error))?;
        }
        Ok(())
    }
}

/// Validates a cluster name: letters, digits, `-`, `_` and `.`, with no leading dot.
pub(crate) fn check_name(name: &str) -> Result<()> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if !name.is_empty() && name.len() <= MAX_NAME && name.chars().all(plain) && !name.starts_with('.') {
        return Ok(());
    }
    Err(Error::usage(
        format!("{name:?} is not a valid cluster name"),
        format!("use 1 to {MAX_NAME} letters, digits, - _ and ., with no leading dot"),
    ))
}

/// Fails unless the folder is missing, empty, contains `cluster.json`, or was left by an `up` that was interrupted
/// before it wrote that file. Also fails if the folder belongs to another user.
pub(crate) fn reject_foreign(path: &Path) -> Result<()> {
    let metadata = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(Error::file("inspect", path, &error)),
        Ok(metadata) => metadata,
    };
    let refuse = |what: &str| {
        Err(Error::new(
            format!("{} {what}; nothing in it was touched", path.display()),
            "move it away, or specify an empty or new folder with --dir",
        ))
    };
    if !metadata.is_dir() {
        return refuse("is not a folder");
    }
    if metadata.uid() != rustix::process::geteuid().as_raw() {
        return refuse("belongs to another user");
    }
    let entries = entries(path)?;
    let marker = path.join(MARKER);
    // The only files that can exist before the marker.
    let first = [path.join(LOCK), files::unfinished(&marker)];
    if files::is_regular(&marker) || entries.iter().all(|entry| first.contains(entry) && files::is_regular(entry)) {
        return Ok(());
    }
    refuse("contains files that don't belong to a cluster")
}

/// Returns the canonical path that a folder will have once it is created.
fn resolve_path(path: &Path) -> Result<PathBuf> {
    let failed = |error| Error::file("open the folder", path, &error);
    let path = std::path::absolute(path).map_err(failed)?;
    let existing = path.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(Path::new("/"));
    let rest = path.strip_prefix(existing).unwrap_or(Path::new(""));
    Ok(existing.canonicalize().map_err(failed)?.join(rest))
}

/// Rejects paths with characters that can't be escaped the same way in OpenBao's and HAProxy's configuration.
fn reject_special_chars(path: &Path) -> Result<()> {
    let odd = |c: char| c.is_control() || matches!(c, '"' | '\\' | '$');
    match path.to_str() {
        Some(text) if !text.contains(odd) => Ok(()),
        _ => Err(Error::usage(
            format!("{} can't be used in a configuration file", path.display()),
            "use --dir to specify a folder without quotes, backslashes, dollar signs or control characters",
        )),
    }
}

fn entries(path: &Path) -> Result<Vec<PathBuf>> {
    let read = || fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>();
    read().map_err(|error| Error::file("list", path, &error))
}

fn is_same(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::metadata(path)) {
        (Ok(held), Ok(on_disk)) => (held.dev(), held.ino()) == (on_disk.dev(), on_disk.ino()),
        _ => false,
    }
}

fn remove_with_unfinished(path: &Path) -> Result<()> {
    files::remove(path)?;
    files::remove(&files::unfinished(path))
}

fn remove_if_empty(path: &Path) -> Result<()> {
    match fs::remove_dir(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::DirectoryNotEmpty) => Ok(()),
        Err(error) => Err(Error::file("remove", path, &error)),
        Ok(()) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    /// A temporary folder that is removed on drop.
    struct TestDir(PathBuf);

    impl TestDir {
        fn new(name: &str) -> Self {
            let path = env::temp_dir().join(format!("ha-cluster-folder-{}-{name}", std::process::id()));
            fs::create_dir_all(&path).unwrap();
            Self(path.canonicalize().unwrap())
        }
    }

    impl Drop for TestDir {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn folder_with_unrelated_files_is_rejected_untouched() {
        let dir = TestDir::new("foreign");
        fs::set_permissions(&dir.0, fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(dir.0.join("thesis.txt"), "mine").unwrap();
        let error = Folder::create(&dir.0).unwrap_err().to_string();
        assert!(error.contains("nothing in it was touched"), "{error}");
        assert_eq!(entries(&dir.0).unwrap(), [dir.0.join("thesis.txt")]);
        assert_eq!(fs::metadata(&dir.0).unwrap().mode() & 0o777, 0o755);
        // A file where the folder should be.
        assert!(Folder::create(&dir.0.join("thesis.txt")).is_err());
    }

    #[tokio::test]
    async fn new_folder_is_private_and_can_be_reopened() {
        let dir = TestDir::new("begun");
        let path = dir.0.join("a/b");
        let folder = Folder::create(&path).unwrap();
        assert_eq!(fs::metadata(folder.path()).unwrap().mode() & 0o777, 0o700);
        drop(folder.lock().await.unwrap());
        assert!(Folder::create(&path).is_ok());
        assert!(Folder::existing(&path).is_err());
        // Files whose names merely resemble ours count as unrelated.
        for name in [".ha-cluster.folder", ".ha-cluster.notes.new", ".ha-cluster.keys.json.new"] {
            fs::write(path.join(name), "mine").unwrap();
            assert!(Folder::create(&path).is_err(), "{name}");
            fs::remove_file(path.join(name)).unwrap();
        }
        fs::write(dir.0.join("theirs"), "mine").unwrap();
        for name in [MARKER, ".ha-cluster.cluster.json.new"] {
            symlink(dir.0.join("theirs"), path.join(name)).unwrap();
            assert!(Folder::create(&path).is_err() && Folder::existing(&path).is_err(), "{name}");
            fs::remove_file(path.join(name)).unwrap();
        }
        assert!(Folder::create(&path).is_ok());
    }

    #[tokio::test]
    async fn second_lock_fails_while_first_is_held() {
        let dir = TestDir::new("lock");
        let folder = Folder::create(&dir.0).unwrap();
        let held = folder.lock().await.unwrap();
        assert!(folder.lock().await.is_err());
        drop(held);
        assert!(folder.lock().await.is_ok());
    }

    #[test]
    fn path_with_special_characters_is_rejected() {
        let dir = TestDir::new("odd");
        for odd in ["a\"b", "a\\b", "a${b}", "a\nb"] {
            assert!(Folder::create(&dir.0.join(odd).join("c")).is_err(), "{odd}");
        }
        assert!(entries(&dir.0).unwrap().is_empty(), "nothing was created");
        assert!(Folder::create(&dir.0.join("a 'b' #ü")).is_ok());
    }

    #[test]
    fn make_private_fixes_and_reports_loose_permissions() {
        let dir = TestDir::new("modes");
        let folder = Folder::create(&dir.0).unwrap();
        let ports = crate::ports::Ports::at(8200, 3).unwrap();
        let state = State::new("default".into(), "2.7.2".into(), "/opt/bao".into(), ports);
        folder.save(&state).unwrap();
        let (data, theirs) = (folder.node(NodeId::new(2).unwrap()).data(), dir.0.join("notes.txt"));
        state.node_ids().for_each(|id| folder.create_node(id).unwrap());
        fs::write(&theirs, "mine").unwrap();
        symlink(&theirs, folder.ca()).unwrap();
        files::replace(&folder.keys(), b"keys").unwrap();
        assert!(folder.make_private(&state).unwrap().is_empty());
        for (path, mode) in [(&folder.keys(), 0o644), (&data, 0o755), (&theirs, 0o644)] {
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        }
        assert_eq!(folder.make_private(&state).unwrap(), [folder.keys(), data.clone()]);
        let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
        assert_eq!((mode(&folder.keys()), mode(&data), mode(&theirs)), (0o600, 0o700, 0o644));
    }

    #[test]
    fn delete_keeps_unrelated_files() {
        let dir = TestDir::new("delete");
        let folder = Folder::create(&dir.0).unwrap();
        let ports = crate::ports::Ports::at(8200, 3).unwrap();
        let state = State::new("default".into(), "2.7.2".into(), "/opt/bao".into(), ports);
        folder.save(&state).unwrap();
        for id in state.node_ids() {
            folder.create_node(id).unwrap();
            fs::write(folder.node(id).log(), "log").unwrap();
        }
        fs::write(dir.0.join("notes.txt"), "mine").unwrap();
        fs::create_dir(dir.0.join("node-1/data.abandoned-1")).unwrap();
        assert!(folder.retire_data(NodeId::new(2).unwrap()).unwrap().is_some_and(|backup| backup.exists()));
        assert_eq!(folder.retire_data(NodeId::new(2).unwrap()).unwrap(), None);
        let mut left = folder.delete().unwrap();
        left.sort();
        assert_eq!(left, [dir.0.join("node-1/data.abandoned-1"), dir.0.join("notes.txt")]);
        fs::remove_file(dir.0.join("notes.txt")).unwrap();
        fs::remove_dir(dir.0.join("node-1/data.abandoned-1")).unwrap();
        folder.save(&state).unwrap();
        assert!(folder.delete().unwrap().is_empty());
        assert!(!dir.0.exists());
    }

    #[test]
    fn abandon_data_keeps_keys_and_never_overwrites() {
        let dir = TestDir::new("aside");
        let folder = Folder::create(&dir.0).unwrap();
        let id = NodeId::new(1).unwrap();
        let mut seen = Vec::new();
        for text in ["first", "second"] {
            folder.create_node(id).unwrap();
            fs::write(folder.node(id).data().join("vault.db"), text).unwrap();
            fs::write(files::unfinished(&folder.keys()), text).unwrap();
            let backup = folder.abandon_data(id).unwrap();
            assert!(!seen.contains(&backup) && !folder.node(id).data().exists());
            assert_eq!(fs::read_to_string(backup.join("vault.db")).unwrap(), text);
            let keys = backup.to_str().unwrap().replace("/data.", "/keys.json.");
            assert_eq!(fs::read_to_string(keys).unwrap(), text);
            seen.push(backup);
        }
        assert!(!files::unfinished(&folder.keys()).exists());
    }

    #[test]
    fn invalid_cluster_names_are_rejected() {
        for wrong in ["", ".", "..", ".hidden", "a/b", "a b", "ä", &"a".repeat(65)] {
            assert!(check_name(wrong).is_err(), "{wrong}");
        }
        assert!(check_name("team-1_b.test").is_ok());
    }
}
