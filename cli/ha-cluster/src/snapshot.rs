//! Saves snapshots from the leader, verifies them, and stores them under names that sort by time.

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

use baokit::sys::Leader;
use baokit::{Client, Code};
use tempfile::NamedTempFile;
use time::OffsetDateTime;
use time::macros::format_description;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use self::archive::Archive;
pub(crate) use self::archive::Member;
use crate::cluster::Cluster;
use crate::keys::Keys;
use crate::remote::query_all;
use crate::{Error, Result};

/// The deadline for a transfer: the maximum that a client accepts. [`STALL_TIMEOUT`] aborts a stalled transfer sooner.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// How long a transfer may go without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum number of attempts to get a snapshot that includes all earlier writes.
const MAX_ATTEMPTS: u8 = 20;

/// The pause between those attempts, in which a standby catches up.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);

/// The maximum number of status requests to reach the leader through a load balancer.
const MAX_QUERIES: u8 = 100;

/// The start of the message for a failed download.
const NOT_SAVED: &str = "no snapshot was saved";

/// A snapshot file whose SHA-256 checksums have been verified.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Snapshot {
    /// The path of the file.
    pub path: PathBuf,
    /// The file size in bytes.
    pub bytes: u64,
    /// When the snapshot was taken, according to the node's clock.
    pub taken: SystemTime,
    /// The index of the last Raft log entry in the snapshot.
    pub index: u64,
    archive: Archive,
}

impl Snapshot {
    /// Opens a snapshot and verifies the whole file.
    ///
    /// # Errors
    /// Fails if the file is unreadable, damaged, truncated, or not an OpenBao snapshot.
    pub async fn open(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        Self::verify(path, &path.display().to_string(), "choose another snapshot").await
    }

    /// Like [`Self::open`]. If the file is damaged, the error calls it `name`, and gives this `advice`.
    async fn verify(path: &Path, name: &str, advice: &str) -> Result<Self> {
        let copy = path.to_owned();
        let archive = spawn_blocking(move || Archive::read(&copy)).await.map_err(|_| interrupted())?;
        let archive = archive.map_err(|reason| Error::new(format!("{name} can't be used: {reason}"), advice))?;
        let path = path.to_owned();
        let bytes = fs::metadata(&path).map_err(|error| Error::file("read", &path, &error))?.len();
        let taken = UNIX_EPOCH + Duration::from_secs(archive.taken);
        Ok(Self { path, bytes, taken, index: archive.meta.index, archive })
    }

    /// Saves and verifies a snapshot of the cluster that includes all earlier writes. The client needs permission to
    /// read `sys/storage/raft/snapshot`, and must reach the leader, directly or through a load balancer.
    ///
    /// If `to` is a file, it is replaced once the new snapshot is complete. If it is a folder, the file is named after
    /// the cluster ID and the time: `openbao-7732c2d5-20261220T225615Z.snap`. A path with a trailing slash is a folder,
    /// and is created if needed. The file is readable only by its owner.
    ///
    /// # Errors
    /// Fails if there is no reachable leader, the request is denied, or the file can't be written.
    pub async fn save(client: &Client, to: impl AsRef<Path>) -> Result<Self> {
        save(client, to.as_ref(), "").await
    }

    /// Deletes all but the newest `keep` snapshots in this one's folder, and never this one. Only considers files that
    /// [`save`](Self::save) named for the same cluster. Returns the deleted paths.
    ///
    /// # Errors
    /// Fails if the folder can't be listed or a file can't be deleted.
    pub fn delete_older(&self, keep: usize) -> Result<Vec<PathBuf>> {
        let (folder, own) = (folder_of(&self.path), name_of(&self.path));
        let list = || fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>();
        let mut found = list().map_err(|error| Error::file("list", folder, &error))?;
        found.retain(|path| {
            is_own(name_of(path))
                && name_of(path).get(..ID_PREFIX_LEN) == own.get(..ID_PREFIX_LEN)
                && crate::files::is_regular(path)
        });
        found.sort();
        found.truncate(found.len().saturating_sub(keep.max(1)));
        found.retain(|path| *path != self.path);
        // Delete the remaining files even if one fails.
        let errors: Vec<Error> = found.iter().filter_map(|path| crate::files::remove(path).err()).collect();
        errors.into_iter().next().map_or(Ok(found), Err)
    }

    /// Returns `true` if `keys` can decrypt the snapshot. Clusters with auto-unseal have no such keys.
    pub(crate) fn opens_with(&self, keys: &Keys) -> bool {
        let shares = keys.shares().map(|share| Ok(share.expose_str()?.to_owned().into()));
        shares.collect::<baokit::Result<Vec<_>>>().is_ok_and(|shares| self.archive.opens_with(&shares))
    }

    /// Returns the members of the source cluster.
    pub(crate) fn members(&self) -> &[Member] {
        &self.archive.meta.configuration.servers
    }
}

/// Formats the path, the time, the source nodes and the size.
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
    /// Returns the cluster's snapshot folder. It is next to the cluster's folder, so `down --delete-data` keeps it.
    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        let mut path = self.path().as_os_str().to_owned();
        path.push(".snapshots");
        path.into()
    }

    /// Saves a snapshot in [`Cluster::snapshots`] before a risky operation. `what` names the operation, such as
    /// `upgrade`, and becomes part of the file name. [`Snapshot::delete_older`] never deletes the file.
    ///
    /// # Errors
    /// See [`Snapshot::save`].
    pub async fn snapshot_before(&self, what: &str) -> Result<Snapshot> {
        before(&self.operator()?, &self.snapshots(), what).await
    }
}

/// Like [`Cluster::snapshot_before`], for any client and folder.
pub(crate) async fn before(client: &Client, folder: &Path, what: &str) -> Result<Snapshot> {
    save(client, &folder.join(""), &format!("-before-{what}")).await
}

async fn save(client: &Client, to: &Path, reason: &str) -> Result<Snapshot> {
    if to.as_os_str().as_encoded_bytes().ends_with(b"/") {
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(to);
        created.map_err(|error| Error::file("create the folder", to, &error))?;
    }
    reject_other_file(to)?;
    let folder = if to.is_dir() { to } else { folder_of(to) };
    if matches!(folder.try_exists(), Ok(false)) {
        let what = format!("the folder {} doesn't exist", folder.display());
        return Err(Error::new(what, "create it, or choose another path"));
    }
    let (url, before) = leader(client).await?;
    for attempt in 0..MAX_ATTEMPTS {
        if attempt > 0 {
            sleep(ATTEMPT_PAUSE).await;
        }
        let file = tempfile::Builder::new().prefix(".openbao-").suffix(".part").tempfile_in(folder);
        // Keep only the kind, because the message names the temporary file.
        let file = file.map_err(|error| Error::file("write to", folder, &error.kind().into()))?;
        let copy = file.reopen().map_err(|error| Error::file("write", file.path(), &error))?;
        let (copy, moved) = CountingFile::new(copy);
        let patient = client.timeout(TRANSFER_TIMEOUT);
        let download = unless_stalled(patient.sys().at(&url)?.raft().snapshot(copy), &moved).await;
        let done = match download.map_err(|error| error.during(NOT_SAVED))? {
            // The load balancer chose a standby that serves no reads.
            Err(error) if error.code() == Code::RedirectRefused => continue,
            done => done.map_err(download_failed)?,
        };
        done.0.sync_all().map_err(|error| Error::file("write", file.path(), &error))?;
        // Don't name the temporary file, which is deleted before the user sees the error.
        let snapshot = Snapshot::verify(file.path(), "the download", "run the command again").await;
        let snapshot = snapshot.map_err(|error| error.during(NOT_SAVED))?;
        if snapshot.index >= before.raft_applied_index {
            return persist_snapshot(file, snapshot, to, &cluster_id(client, &url).await?, reason);
        }
    }
    Err(Error::new(
        format!("none of {MAX_ATTEMPTS} requests to {url} returned a snapshot with the latest writes"),
        "pass the nodes' own addresses to --url",
    ))
}

fn download_failed(mut error: baokit::Error) -> Error {
    if error.code() == Code::PermissionDenied {
        error = error.with_advice(
            r#"use a valid token whose policy has: path "sys/storage/raft/snapshot" { capabilities = ["read"] }"#,
        );
    }
    Error::from(error).during(NOT_SAVED)
}

/// Renames a verified temporary file to its final path.
fn persist_snapshot(
    file: NamedTempFile,
    mut snapshot: Snapshot,
    to: &Path,
    id: &str,
    reason: &str,
) -> Result<Snapshot> {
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
                // Another snapshot was taken in the same second, so try the name for the next second.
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

/// The length of the file name prefix that identifies the cluster.
const ID_PREFIX_LEN: usize = "openbao-7732c2d5".len();

fn name(cluster_id: &str, taken: SystemTime, reason: &str) -> Result<String> {
    let id: String = cluster_id.chars().filter(char::is_ascii_hexdigit).take(8).collect();
    let time = OffsetDateTime::from(taken);
    let time = time.format(format_description!("[year][month][day]T[hour][minute][second]Z"));
    let time = time.map_err(|error| Error::new(format!("the node's clock is wrong: {error}"), "correct it"))?;
    Ok(format!("openbao-{id:0>8}-{time}{reason}.snap"))
}

/// Returns `true` for a file name that [`name`] generates with an empty `reason`.
fn is_own(name: &str) -> bool {
    let pattern = "openbao-xxxxxxxx-00000000T000000Z.snap";
    name.len() == pattern.len()
        && name.bytes().zip(pattern.bytes()).all(|(byte, expected)| match expected {
            b'x' => byte.is_ascii_hexdigit(),
            b'0' => byte.is_ascii_digit(),
            _ => byte == expected,
        })
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Fails if `path` exists and is not a snapshot, to avoid overwriting an unrelated file.
fn reject_other_file(path: &Path) -> Result<()> {
    let is_other = match fs::metadata(path) {
        Ok(found) if found.is_file() => found.len() > 0 && !Archive::begins(path),
        Ok(found) => !found.is_dir(),
        Err(_) => false,
    };
    if is_other {
        let what = format!("{} exists and is not a snapshot; it was not touched", path.display());
        return Err(Error::new(what, "choose another name"));
    }
    Ok(())
}

async fn cluster_id(client: &Client, url: &str) -> Result<String> {
    Ok(client.sys().at(url)?.health().await?.cluster_id.unwrap_or_default())
}

/// Returns the leader's address and status. If several of the client's nodes claim leadership, picks the one with the
/// highest committed index, because a deposed leader lags behind.
pub(crate) async fn leader(client: &Client) -> Result<(String, Leader)> {
    let responses = query_all(client, leader_status).await;
    let Some(any) = responses.values().max_by_key(|response| response.leader_address.len()).cloned() else {
        // No node responded. Repeat the request, because `query_all` discards the errors.
        return Err(client.sys().leader().await.err().map_or_else(no_leader, Error::from));
    };
    let leaders = responses.into_iter().filter(|(_, response)| response.is_self);
    leaders.max_by_key(|(_, response)| response.raft_committed_index).ok_or_else(|| {
        if !any.ha_enabled {
            return Error::new("the server doesn't use Raft storage", "use the storage backend's own backup tools");
        }
        if any.leader_address.is_empty() {
            return no_leader();
        }
        Error::new(
            format!("the leader {} can't be reached from here", any.leader_address),
            "run this command from a host that can reach the nodes, and pass their own addresses to --url",
        )
    })
}

/// Queries `sys/leader` at `url`. The client's only address may be a load balancer, so the query is repeated until the
/// leader responds.
async fn leader_status(client: Client, url: String) -> baokit::Result<Leader> {
    let sys = client.sys().at(&url)?;
    let mut status = sys.leader().await?;
    for query in 0..MAX_QUERIES {
        if status.is_self || status.leader_address.is_empty() || client.settings().nodes().len() > 1 {
            break;
        }
        // Every other query closes its connection, so that one to the leader stays open for the next request.
        status = sys.leader_and_close(query % 2 == 0).await?;
    }
    Ok(status)
}

fn no_leader() -> Error {
    Error::new("the cluster has no leader", "make sure that a majority of nodes is up and unsealed, then try again")
}

/// A file that counts its reads and writes, so that a stalled transfer can be detected.
#[derive(Debug)]
pub(crate) struct CountingFile(File, Arc<AtomicU64>);

impl CountingFile {
    pub(crate) fn new(file: File) -> (Self, Arc<AtomicU64>) {
        let moved = Arc::new(AtomicU64::new(0));
        (Self(file, Arc::clone(&moved)), moved)
    }
}

impl Read for CountingFile {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.read(into)
    }
}

impl Write for CountingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Seek for CountingFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

/// Awaits a transfer, which may take hours, and fails if it stops making progress.
pub(crate) async fn unless_stalled<T>(transfer: impl Future<Output = T>, moved: &AtomicU64) -> Result<T> {
    let mut transfer = pin!(transfer);
    loop {
        let before = moved.load(Ordering::Relaxed);
        match timeout(STALL_TIMEOUT, &mut transfer).await {
            Ok(done) => return Ok(done),
            Err(_) if moved.load(Ordering::Relaxed) != before => {}
            Err(_) => {
                let what = format!("the snapshot transfer stalled for {} s", STALL_TIMEOUT.as_secs());
                return Err(Error::new(
                    what,
                    "run `doctor`: the leader may be overloaded, or unable to write its audit log",
                ));
            }
        }
    }
}

fn interrupted() -> Error {
    Error::new("the snapshot was not verified, because the process is exiting", "run the command again")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_names_sort_by_time_and_differ_from_other_files() {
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
