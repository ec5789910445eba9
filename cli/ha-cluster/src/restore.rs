//! Restores a snapshot into a running cluster, or into a new one after all nodes were lost.

mod leader_loss;
mod new;
mod replace;
mod running;

use std::fmt;
use std::path::{Path, PathBuf};

use baokit::Client;
use zeroize::Zeroizing;

use self::new::New;
use crate::cluster::Cluster;
use crate::keys::Keys;
use crate::remote::lists_leader;
use crate::snapshot::{Snapshot, leader};
use crate::up::{Options, Outcome, Step};
use crate::{Error, Result, files};

/// Options for restoring a snapshot.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct RestoreOptions {
    /// The `keys.json` of the snapshot's source cluster, or its folder. Needed if the target is a different cluster.
    /// For a new local cluster, `ca.crt` and `ca.key` are read from the same folder.
    pub keys: Option<PathBuf>,
    /// Accepts another cluster's snapshot without its keys. The nodes stay sealed until they are unsealed manually.
    pub force: bool,
    /// The name, version and ports for a new cluster. The ports default to those in the snapshot.
    pub cluster: Options,
}

/// A validated restore that has not been run yet. `Display` prints the plan.
#[derive(Debug)]
pub struct Restore {
    snapshot: Snapshot,
    target: Target,
}

#[derive(Debug)]
enum Target {
    Running(Box<Running>),
    New(Box<New>),
}

/// A restore into an existing cluster that has a leader.
#[derive(Debug)]
struct Running {
    client: Client,
    /// The local cluster, or `None` for a remote one.
    cluster: Option<Cluster>,
    key_source: KeySource,
    /// The folder for the backup of the current data.
    backup: PathBuf,
}

/// Which keys unseal the restored data.
#[derive(Debug)]
enum KeySource {
    /// The target cluster's own keys.
    Own,
    With(OldKeys),
    /// The keys are unknown: `force` was set and no keys were given.
    Forced,
}

impl Restore {
    /// Prepares to restore a snapshot into the local cluster in `folder`, or into a new one if there is none. Changes
    /// nothing.
    ///
    /// # Errors
    /// Fails if the snapshot is damaged, the keys can't decrypt it, or the cluster has no leader.
    pub async fn prepare(
        folder: impl AsRef<Path>,
        snapshot: impl AsRef<Path>,
        options: &RestoreOptions,
    ) -> Result<Self> {
        let snapshot = Snapshot::open(snapshot).await?;
        let old = options.keys.as_deref().map(|path| OldKeys::load(path, &snapshot)).transpose()?;
        let folder = folder.as_ref();
        if !files::is_regular(&folder.join("cluster.json")) {
            let old = old.ok_or_else(|| {
                Error::new(
                    format!("there is no cluster in {}", folder.display()),
                    "to create one from the snapshot, pass the folder with the old keys.json, ca.crt and ca.key as \
                     --keys",
                )
            })?;
            let new = New::prepare(folder, &snapshot, old, &options.cluster).await?;
            return Ok(Self { snapshot, target: Target::New(Box::new(new)) });
        }
        let cluster = Cluster::open(folder)?;
        // Conflicting options, such as another version, suggest that a new cluster was meant. Don't overwrite this one.
        options.cluster.checked()?.require_met(cluster.folder(), cluster.state())?;
        let client = cluster.operator()?;
        leader(&client).await.map_err(|error| {
            let lost = "run `up` first. If the nodes lost their data, copy keys.json, ca.crt and ca.key to another folder, \
                        remove the cluster with `down --delete-data`, and restore with --keys FOLDER";
            Error::new(error.what(), lost)
        })?;
        let key_source = match old {
            _ if snapshot.opens_with(&Keys::load(cluster.folder())?) => KeySource::Own,
            Some(old) => KeySource::With(old),
            None => return Err(foreign(&snapshot)),
        };
        let backup = cluster.snapshots();
        let running = Running { client, cluster: Some(cluster), key_source, backup };
        Ok(Self { snapshot, target: Target::Running(Box::new(running)) })
    }

    /// Prepares to restore a snapshot into a remote cluster, using a client from [`connect`](crate::connect). The
    /// cluster's current data is backed up next to the snapshot.
    ///
    /// # Errors
    /// Fails if the snapshot is damaged, the keys can't decrypt it, or the cluster has no reachable leader.
    pub async fn over_api(client: Client, snapshot: impl AsRef<Path>, options: &RestoreOptions) -> Result<Self> {
        let snapshot = Snapshot::open(snapshot).await?;
        let key_source = match &options.keys {
            Some(path) => KeySource::With(OldKeys::load(path, &snapshot)?),
            None if options.force => KeySource::Forced,
            None => KeySource::Own,
        };
        let (url, _) = leader(&client).await?;
        if !lists_leader(&client).await {
            return Err(Error::new(
                format!("{url} also reaches standbys, which would seal themselves; nothing was restored"),
                "pass the nodes' own addresses to --url, or an address that reaches only the leader",
            ));
        }
        let backup = crate::snapshot::folder_of(&snapshot.path).to_owned();
        let running = Running { client, cluster: None, key_source, backup };
        Ok(Self { snapshot, target: Target::Running(Box::new(running)) })
    }

    /// Runs the restore, and returns once all nodes have the restored data. For a new cluster, this first stops and
    /// removes anything left by an interrupted restore.
    ///
    /// Standbys keep their cached keys, policies and mounts until they are restarted. This restarts those of a local
    /// cluster. For a remote one, it passes the steps to `progress`.
    ///
    /// # Errors
    /// Fails if a step fails. The message states what was done and what to do next.
    pub async fn run(self, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        match self.target {
            Target::New(new) => new.run(&self.snapshot, progress).await,
            Target::Running(running) => running.run(&self.snapshot, progress).await,
        }
    }
}

/// Runs `up`, which starts the nodes and recreates anything missing from the snapshot, such as the client credential.
async fn up(folder: &Path, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
    Cluster::up(folder, &Options::default(), progress).await.map(drop)
}

fn report(progress: &(dyn Fn(&Step<'_>) + Send + Sync), name: &str, text: String) {
    progress(&Step { name, text, outcome: Outcome::Changed });
}

fn foreign(snapshot: &Snapshot) -> Error {
    Error::new(
        format!(
            "{} was taken from another cluster, or before the unseal keys were changed; nothing was restored",
            snapshot.path.display()
        ),
        "choose another snapshot, or pass that cluster's keys with --keys, which replaces this cluster's keys",
    )
}

/// Formats the plan.
impl fmt::Display for Restore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "restore {}", self.snapshot)?;
        match &self.target {
            Target::New(new) => write!(f, "{new}")?,
            Target::Running(running) => {
                let Running { key_source, backup, .. } = running.as_ref();
                writeln!(f, "  1. back up the current data to {}", backup.display())?;
                writeln!(f, "  2. replace the data on all nodes; writes made after the snapshot are lost")?;
                match key_source {
                    KeySource::Own => writeln!(f, "  3. after about 10 s, restart the standbys one at a time"),
                    KeySource::With(_) => {
                        writeln!(f, "  3. restart all nodes, and unseal them with the old keys if those differ")
                    }
                    KeySource::Forced => writeln!(f, "  3. wait for all nodes to be restarted and unsealed manually"),
                }?;
            }
        }
        writeln!(
            f,
            "  warning: leases created after the snapshot are dropped without being revoked. Their database users and \
             other credentials stay valid: remove them where they were created"
        )?;
        writeln!(
            f,
            "  warning: secret IDs and tokens that were revoked after the snapshot work again, and newer ones are \
             lost. Revoke the old ones again, and issue new ones to the applications that lost theirs"
        )?;
        write!(
            f,
            "  warning: transit keys and key versions created after the snapshot are removed, so data encrypted with \
             them can't be decrypted"
        )?;
        match self.target {
            Target::New(_) => writeln!(f),
            Target::Running(_) => writeln!(
                f,
                ". Keep the backup from step 1, which has them, and stop applications that encrypt until the standbys \
                 have restarted"
            ),
        }
    }
}

/// The `keys.json` of the cluster that a snapshot was taken from.
struct OldKeys {
    keys: Keys,
    /// The original file content, to be saved unchanged.
    text: Zeroizing<String>,
    /// The folder that contains the file.
    folder: PathBuf,
}

impl fmt::Debug for OldKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OldKeys").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl OldKeys {
    /// Reads the keys and checks that they decrypt the snapshot.
    fn load(path: &Path, snapshot: &Snapshot) -> Result<Self> {
        let path = if path.is_dir() { path.join("keys.json") } else { path.to_owned() };
        let text = files::read(&path)?.map(Zeroizing::new).ok_or_else(|| {
            Error::new(format!("{} doesn't exist", path.display()), "specify the old keys.json or its folder")
        })?;
        let keys = Keys::parse(&text).ok_or_else(|| {
            let next = "specify the old keys.json; `bao operator init -format=json` prints the same format";
            Error::new(format!("{} doesn't contain unseal keys and a root token", path.display()), next)
        })?;
        if !snapshot.opens_with(&keys) {
            return Err(Error::new(
                format!("the keys in {} can't decrypt {}", path.display(), snapshot.path.display()),
                "specify the keys that the cluster had when the snapshot was taken; nothing was changed",
            ));
        }
        let folder = crate::snapshot::folder_of(&path).to_owned();
        Ok(Self { keys, text, folder })
    }
}
