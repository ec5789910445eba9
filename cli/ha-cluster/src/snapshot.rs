//! Snapshots: saved from the leader, checked, and kept under names that sort by time.

mod archive;

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baokit::Client;
use baokit::sys::Leader;
use tempfile::NamedTempFile;
use time::OffsetDateTime;
use time::macros::format_description;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use self::archive::Archive;
pub(crate) use self::archive::Member;
use crate::cluster::Cluster;
use crate::keys::Keys;
use crate::remote::ask_all;
use crate::{Error, Result};

/// The longest deadline that a client takes. What stands still is given up long before.
pub(crate) const TRANSFER: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a transfer may stand still.
const STALLS: Duration = Duration::from_secs(120);

/// How often a snapshot is taken anew that lacks what was written before it.
const TRIES: u8 = 5;

/// A snapshot file that is complete: its SHA-256 sums are right.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Snapshot {
    /// The file.
    pub path: PathBuf,
    /// Its size.
    pub bytes: u64,
    /// When it was taken, by the clock of the node that made it.
    pub taken: SystemTime,
    /// The newest entry of the Raft log that it contains.
    pub index: u64,
    archive: Archive,
}

impl Snapshot {
    /// Opens a snapshot and checks all of it.
    ///
    /// # Errors
    /// If it can't be read, is damaged or cut off, or is no snapshot of OpenBao.
    pub async fn open(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref().to_owned();
        spawn_blocking(move || Self::read(path)).await.map_err(|_| interrupted())?
    }

    fn read(path: PathBuf) -> Result<Self> {
        let archive = Archive::read(&path).map_err(|reason| {
            Error::new(format!("{} can't be used: {reason}", path.display()), "choose another snapshot")
        })?;
        let bytes = fs::metadata(&path).map_err(|error| Error::file("read", &path, &error))?.len();
        let taken = UNIX_EPOCH + Duration::from_secs(archive.taken);
        Ok(Self { path, bytes, taken, index: archive.meta.index, archive })
    }

    /// Saves a snapshot of the client's cluster and checks it. It comes from the leader, so it has everything that was
    /// written before. The client needs a token that may read `sys/storage/raft/snapshot`, and must know the leader's own
    /// address: [`connect`](crate::connect) finds it.
    ///
    /// `to` is a file, which is replaced once the new snapshot is complete, or a folder, in which it gets a name with the
    /// cluster's id and the time: `openbao-7732c2d5-20261220T225615Z.snap`. A path that ends with a slash is a folder, and
    /// is made if it is missing. Only you can read the file.
    ///
    /// # Errors
    /// If there is no leader, it can't be reached or refuses, or the file can't be written.
    pub async fn save(client: &Client, to: impl AsRef<Path>) -> Result<Self> {
        save(client, to.as_ref(), "").await
    }

    /// Deletes older snapshots in the same folder, and keeps `keep` with this one. Only files that
    /// [`save`](Self::save) named count, and only those of the same cluster. Returns what was deleted.
    ///
    /// # Errors
    /// If the folder can't be listed or a file can't be deleted.
    pub fn delete_older(&self, keep: usize) -> Result<Vec<PathBuf>> {
        let (folder, own) = (folder_of(&self.path), name_of(&self.path));
        let list = || fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>();
        let mut found = list().map_err(|error| Error::file("list", folder, &error))?;
        found.retain(|path| {
            is_own(name_of(path)) && name_of(path).get(..ID) == own.get(..ID) && crate::files::is_regular(path)
        });
        found.sort();
        found.truncate(found.len().saturating_sub(keep.max(1)));
        found.retain(|path| *path != self.path);
        // One that can't be deleted doesn't keep the others.
        let errors: Vec<Error> = found.iter().filter_map(|path| crate::files::remove(path).err()).collect();
        errors.into_iter().next().map_or(Ok(found), Err)
    }

    /// Whether these keys open the cluster as the snapshot has it. Clusters that unseal themselves have no such keys.
    pub(crate) fn opens_with(&self, keys: &Keys) -> bool {
        let shares = keys.shares().map(|share| Ok(share.expose_str()?.to_owned().into()));
        shares.collect::<baokit::Result<Vec<_>>>().is_ok_and(|shares| self.archive.opens_with(&shares))
    }

    /// The nodes of the cluster that it was taken from.
    pub(crate) fn members(&self) -> &[Member] {
        &self.archive.meta.configuration.servers
    }
}

/// Its file, when it was taken, and from which nodes.
impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let taken = OffsetDateTime::from(self.taken);
        let taken = taken.format(format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC"));
        let nodes: Vec<&str> = self.members().iter().map(|member| member.id.as_str()).collect();
        let (path, taken) = (self.path.display(), taken.map_err(|_| fmt::Error)?);
        write!(f, "{path}, taken {taken} from {} ({} bytes)", nodes.join(", "), self.bytes)
    }
}

impl Cluster {
    /// The folder for the cluster's snapshots. It is beside the cluster's own folder, so `down --delete-data` keeps it.
    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        let mut path = self.path().as_os_str().to_owned();
        path.push(".snapshots");
        path.into()
    }

    /// Saves a snapshot in that folder before something that could lose data, such as an `upgrade`. `what` becomes a part
    /// of its name, and [`Snapshot::delete_older`] never deletes it.
    ///
    /// # Errors
    /// Those of [`Snapshot::save`].
    pub async fn snapshot_before(&self, what: &str) -> Result<Snapshot> {
        before(&self.operator()?, &self.snapshots(), what).await
    }
}

/// The same for any cluster and folder.
pub(crate) async fn before(client: &Client, folder: &Path, what: &str) -> Result<Snapshot> {
    save(client, &folder.join(""), &format!("-before-{what}")).await
}

async fn save(client: &Client, to: &Path, reason: &str) -> Result<Snapshot> {
    if to.as_os_str().as_encoded_bytes().ends_with(b"/") {
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(to);
        made.map_err(|error| Error::file("make the folder", to, &error))?;
    }
    refuse_other_file(to)?;
    let folder = if to.is_dir() { to } else { folder_of(to) };
    let (url, before) = leader(client).await?;
    for _ in 0..TRIES {
        let file = tempfile::Builder::new().prefix(".openbao-").suffix(".part").tempfile_in(folder);
        let file = file.map_err(|error| Error::file("write to", folder, &error))?;
        let copy = file.reopen().map_err(|error| Error::file("write", file.path(), &error))?;
        let (copy, moved) = Watched::new(copy);
        let patient = client.timeout(TRANSFER);
        let done = unless_stalled(patient.sys().at(&url)?.raft().snapshot(copy), &moved).await??;
        done.0.sync_all().map_err(|error| Error::file("write", file.path(), &error))?;
        let snapshot = Snapshot::open(file.path()).await?;
        if snapshot.index >= before.raft_applied_index {
            return place(file, snapshot, to, &cluster_id(client, &url).await?, reason);
        }
    }
    Err(Error::new(
        format!("{url} gave {TRIES} snapshots that lack the last writes: several nodes answer there"),
        "give --url the nodes' own addresses",
    ))
}

/// Puts a complete file in its place.
fn place(file: NamedTempFile, mut snapshot: Snapshot, to: &Path, id: &str, reason: &str) -> Result<Snapshot> {
    if !to.is_dir() {
        to.clone_into(&mut snapshot.path);
        file.persist(to).map_err(|error| Error::file("write", to, &error.error))?;
    } else {
        let (mut file, mut time) = (file, snapshot.taken);
        loop {
            let path = to.join(name(id, time, reason)?);
            match file.persist_noclobber(&path) {
                Ok(_) => {
                    snapshot.path = path;
                    break;
                }
                // The second of the same second.
                Err(error) if error.error.kind() == io::ErrorKind::AlreadyExists => {
                    (file, time) = (error.file, time + Duration::from_secs(1));
                }
                Err(error) => return Err(Error::file("write", &path, &error.error)),
            }
        }
    }
    let folder = folder_of(&snapshot.path);
    File::open(folder).and_then(|it| it.sync_all()).map_err(|error| Error::file("write to", folder, &error))?;
    Ok(snapshot)
}

/// How long the part of a name is that names the cluster.
const ID: usize = "openbao-7732c2d5".len();

fn name(cluster_id: &str, taken: SystemTime, reason: &str) -> Result<String> {
    let id: String = cluster_id.chars().filter(char::is_ascii_hexdigit).take(8).collect();
    let time = OffsetDateTime::from(taken);
    let time = time.format(format_description!("[year][month][day]T[hour][minute][second]Z"));
    let time = time.map_err(|error| Error::new(format!("the node's clock is wrong: {error}"), "set it right"))?;
    Ok(format!("openbao-{id:0>8}-{time}{reason}.snap"))
}

/// Whether a name is one that [`name`] makes without a reason.
fn is_own(name: &str) -> bool {
    let pattern = "openbao-xxxxxxxx-00000000T000000Z.snap";
    name.len() == pattern.len()
        && name.bytes().zip(pattern.bytes()).all(|(byte, place)| match place {
            b'x' => byte.is_ascii_hexdigit(),
            b'0' => byte.is_ascii_digit(),
            _ => byte == place,
        })
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Refuses to replace a file that is no snapshot.
fn refuse_other_file(path: &Path) -> Result<()> {
    let is_other = match fs::metadata(path) {
        Ok(found) if found.is_file() => found.len() > 0 && !Archive::begins(path),
        Ok(found) => !found.is_dir(),
        Err(_) => false,
    };
    if is_other {
        let what = format!("{} exists and is no snapshot; it was not touched", path.display());
        return Err(Error::new(what, "choose another name"));
    }
    Ok(())
}

async fn cluster_id(client: &Client, url: &str) -> Result<String> {
    Ok(client.sys().at(url)?.health().await?.cluster_id.unwrap_or_default())
}

/// The leader among the client's nodes, by its own address. A leader that was deposed and doesn't know it has the older
/// log.
pub(crate) async fn leader(client: &Client) -> Result<(String, Leader)> {
    let answers = ask_all(client, |client, url| async move { client.sys().at(&url)?.leader().await }).await;
    let Some(any) = answers.values().max_by_key(|answer| answer.leader_address.len()).cloned() else {
        // The client's own error says why nobody answers.
        return Err(client.sys().leader().await.err().map_or_else(no_leader, Error::from));
    };
    let leaders = answers.into_iter().filter(|(_, answer)| answer.is_self);
    leaders.max_by_key(|(_, answer)| answer.raft_committed_index).ok_or_else(|| {
        if !any.ha_enabled {
            return Error::new("the server doesn't use Raft storage", "back its storage up by the storage's own means");
        }
        if any.leader_address.is_empty() {
            return no_leader();
        }
        Error::new(
            format!("the leader {} can't be reached from here", any.leader_address),
            "run this command where the nodes can be reached, and give --url their own addresses",
        )
    })
}

fn no_leader() -> Error {
    Error::new("the cluster has no leader", "more than half of its nodes must run and be unsealed; then try again")
}

/// A file that counts its reads and writes.
#[derive(Debug)]
pub(crate) struct Watched(File, Arc<AtomicU64>);

impl Watched {
    pub(crate) fn new(file: File) -> (Self, Arc<AtomicU64>) {
        let moved = Arc::new(AtomicU64::new(0));
        (Self(file, Arc::clone(&moved)), moved)
    }
}

impl Read for Watched {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.read(into)
    }
}

impl Write for Watched {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Seek for Watched {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

/// Carries out a transfer, which may take hours but must not stand still.
pub(crate) async fn unless_stalled<T>(transfer: impl Future<Output = T>, moved: &AtomicU64) -> Result<T> {
    let mut transfer = pin!(transfer);
    loop {
        let before = moved.load(Ordering::Relaxed);
        match timeout(STALLS, &mut transfer).await {
            Ok(done) => return Ok(done),
            Err(_) if moved.load(Ordering::Relaxed) != before => {}
            Err(_) => {
                let what = format!("the transfer of the snapshot stood still for {} s", STALLS.as_secs());
                return Err(Error::new(what, "see whether the leader is overloaded, then try again"));
            }
        }
    }
}

fn interrupted() -> Error {
    Error::new("the snapshot was not checked, because the program is ending", "run the command again")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_sort_by_time_and_only_own_names_count() {
        let at = |seconds| name("7732c2d5-081c-2cee", UNIX_EPOCH + Duration::from_secs(seconds), "").unwrap();
        assert_eq!(at(1_797_807_375), "openbao-7732c2d5-20261220T225615Z.snap");
        assert!(at(1_797_807_375) < at(1_797_807_376) && at(1_797_807_376) < at(1_800_000_000));
        assert!(is_own(&at(0)) && is_own(&name("", UNIX_EPOCH, "").unwrap()));
        let kept = name("7732c2d5", UNIX_EPOCH, "-before-upgrade").unwrap();
        for other in ["", "backup.snap", "openbao-7732c2d5-20261220T225615Z.snap.old", &kept] {
            assert!(!is_own(other), "{other}");
        }
    }
}
