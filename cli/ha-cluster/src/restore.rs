//! Restores a snapshot: into a running cluster, or into a new one after all nodes were lost.

mod new;
mod replace;

use std::fmt;
use std::path::{Path, PathBuf};

use baokit::Client;
use zeroize::Zeroizing;

use self::new::New;
use self::replace::{Unseal, sealed, send, served};
use crate::cluster::Cluster;
use crate::keys::Keys;
use crate::snapshot::{Snapshot, leader};
use crate::up::{Options, Outcome, Step};
use crate::{Error, Result, files};

/// What a restore needs beside the snapshot.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct RestoreOptions {
    /// The keys of the cluster that the snapshot was taken from, if it isn't the one that is to hold it: its `keys.json`,
    /// or the folder with it. For a new cluster on this machine, `ca.crt` and `ca.key` lie beside it.
    pub keys: Option<PathBuf>,
    /// Accepts another cluster's snapshot without its keys. The nodes stay sealed until people unseal them.
    pub force: bool,
    /// For a new cluster: its name, version and ports. The ports are the old ones if nothing is given.
    pub cluster: Options,
}

/// A restore whose checks have passed. Nothing has been changed yet. Its text is the plan.
#[derive(Debug)]
pub struct Restore {
    snapshot: Snapshot,
    into: Into,
}

#[derive(Debug)]
enum Into {
    Running(Box<Running>),
    New(Box<New>),
}

/// A cluster that has a leader.
#[derive(Debug)]
struct Running {
    client: Client,
    /// None on other hosts.
    cluster: Option<Cluster>,
    other: Other,
    /// Where the present content is saved.
    backup: PathBuf,
}

/// Whose snapshot it is.
#[derive(Debug)]
enum Other {
    /// The cluster's own, or its keys are the same.
    No,
    With(OldKeys),
    /// Nobody could check the keys.
    Forced,
}

impl Restore {
    /// Prepares to restore a snapshot into the cluster in this folder of this machine. If there is none, a new one is made.
    ///
    /// # Errors
    /// If the snapshot is damaged, the keys don't open it, or the cluster has no leader.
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
                    "to make a new one of the snapshot, name the folder with the old keys.json, ca.crt and ca.key: --keys",
                )
            })?;
            let new = New::prepare(folder, &snapshot, old, &options.cluster).await?;
            return Ok(Self { snapshot, into: Into::New(Box::new(new)) });
        }
        let cluster = Cluster::open(folder)?;
        // Another version or other ports mean a new cluster, so don't overwrite this one.
        options.cluster.checked()?.require_met(cluster.folder(), cluster.state())?;
        let client = cluster.operator()?;
        leader(&client).await.map_err(|error| {
            let lost = "run `up` first. If the nodes lost their data, copy keys.json, ca.crt and ca.key to another folder, \
                        remove the cluster with `down --delete-data`, and restore with --keys FOLDER";
            Error::new(error.what(), lost)
        })?;
        let other = match old {
            _ if snapshot.opens_with(&Keys::load(cluster.folder())?) => Other::No,
            Some(old) => Other::With(old),
            None => return Err(foreign(&snapshot)),
        };
        let backup = cluster.snapshots();
        let running = Running { client, cluster: Some(cluster), other, backup };
        Ok(Self { snapshot, into: Into::Running(Box::new(running)) })
    }

    /// Prepares to restore a snapshot into a cluster on other hosts. The client is one of [`connect`](crate::connect).
    /// What the cluster holds now is saved beside the snapshot.
    ///
    /// # Errors
    /// If the snapshot is damaged, the keys don't open it, or the cluster has no leader that can be reached.
    pub async fn over_api(client: Client, snapshot: impl AsRef<Path>, options: &RestoreOptions) -> Result<Self> {
        let snapshot = Snapshot::open(snapshot).await?;
        let other = match &options.keys {
            Some(path) => Other::With(OldKeys::load(path, &snapshot)?),
            None if options.force => Other::Forced,
            None => Other::No,
        };
        leader(&client).await?;
        let backup = crate::snapshot::folder_of(&snapshot.path).to_owned();
        let running = Running { client, cluster: None, other, backup };
        Ok(Self { snapshot, into: Into::Running(Box::new(running)) })
    }

    /// Carries the plan out, and returns once all nodes serve what the snapshot holds.
    ///
    /// # Errors
    /// If a step fails. The text says what was done and what to do next.
    pub async fn run(self, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
        let Self { snapshot, into } = self;
        let Running { client, cluster, other, backup } = match into {
            Into::New(new) => return new.run(&snapshot, progress).await,
            Into::Running(running) => *running,
        };
        let lock = match &cluster {
            Some(cluster) => Some(cluster.folder().lock().await?),
            None => None,
        };
        let saved = crate::snapshot::before(&client, &backup, "restore").await?;
        say(progress, "save", format!("what the cluster held until now is in {}", saved.path.display()));
        let kept = saved.path.with_extension("keys.json");
        if let (Some(cluster), Other::With(_)) = (&cluster, &other)
            && let Some(text) = files::read(&cluster.folder().keys())?.map(Zeroizing::new)
        {
            // Only they open what was just saved.
            files::replace(&kept, text.as_bytes())?;
        }
        let sent = send(&client, &snapshot, !matches!(other, Other::No)).await?;
        let waiting = "the leader has the snapshot; the nodes apply it, which takes about 10 s".to_owned();
        progress(&Step { name: "restore", text: waiting, outcome: Outcome::Waiting });
        match (&cluster, &other) {
            (Some(cluster), Other::With(old)) => {
                // The nodes have the snapshot's keys from here on.
                files::replace(&cluster.folder().keys(), old.text.as_bytes())?;
                say(progress, "keys", format!("keys.json is the snapshot's; the one until now is {}", kept.display()));
                sealed(&client, &sent).await?;
                for (id, _) in cluster.nodes() {
                    cluster.service(id)?.ensure_down().await?;
                }
            }
            (_, Other::No) => served(&client, &sent, Unseal::Same, progress).await?,
            (_, Other::With(old)) => served(&client, &sent, Unseal::With(&old.keys), progress).await?,
            (_, Other::Forced) => served(&client, &sent, Unseal::ByHand, progress).await?,
        }
        drop(lock);
        match cluster {
            Some(cluster) => up(cluster.path(), progress).await,
            None => Ok(()),
        }
    }
}

/// Repairs what the snapshot doesn't have, such as the client's credential.
async fn up(folder: &Path, progress: &(dyn Fn(&Step<'_>) + Send + Sync)) -> Result<()> {
    Cluster::up(folder, &Options::default(), progress).await.map(drop)
}

fn say(progress: &(dyn Fn(&Step<'_>) + Send + Sync), name: &str, text: String) {
    progress(&Step { name, text, outcome: Outcome::Changed });
}

fn foreign(snapshot: &Snapshot) -> Error {
    Error::new(
        format!(
            "{} was taken from another cluster, or before the unseal keys were changed; nothing was restored",
            snapshot.path.display()
        ),
        "choose another snapshot; or name the keys of that cluster with --keys, which replaces this cluster's own",
    )
}

/// The plan.
impl fmt::Display for Restore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "restore {}", self.snapshot)?;
        match &self.into {
            Into::New(new) => write!(f, "{new}"),
            Into::Running(running) => {
                let Running { other, backup, .. } = running.as_ref();
                writeln!(f, "  1. save what the cluster holds now in {}", backup.display())?;
                writeln!(f, "  2. replace it on all nodes; what was written after the snapshot is lost")?;
                match other {
                    Other::No => writeln!(f, "  3. check that all nodes serve it, after about 10 s"),
                    Other::With(_) => writeln!(f, "  3. restart all nodes, and unseal them with the old keys"),
                    Other::Forced => writeln!(f, "  3. wait until people have restarted and unsealed all nodes"),
                }
            }
        }
    }
}

/// The `keys.json` of the cluster that a snapshot was taken from.
struct OldKeys {
    keys: Keys,
    /// The file as it was, to be kept.
    text: Zeroizing<String>,
    /// The folder that it lies in.
    folder: PathBuf,
}

impl fmt::Debug for OldKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OldKeys").field("folder", &self.folder).finish_non_exhaustive()
    }
}

impl OldKeys {
    /// Reads the keys, and refuses those that don't open the snapshot.
    fn load(path: &Path, snapshot: &Snapshot) -> Result<Self> {
        let path = if path.is_dir() { path.join("keys.json") } else { path.to_owned() };
        let text = files::read(&path)?.map(Zeroizing::new).ok_or_else(|| {
            Error::new(format!("{} doesn't exist", path.display()), "name the old keys.json, or the folder with it")
        })?;
        let text = Zeroizing::new(text.trim_start_matches('\u{feff}').to_owned());
        let keys = Keys::parse(&text).ok_or_else(|| {
            let next = "name the old keys.json; `bao operator init -format=json` prints such a file, too";
            Error::new(format!("{} doesn't hold unseal keys and a root token", path.display()), next)
        })?;
        if !snapshot.opens_with(&keys) {
            return Err(Error::new(
                format!("the keys in {} don't open {}", path.display(), snapshot.path.display()),
                "name the keys that the cluster had when the snapshot was taken; nothing was changed",
            ));
        }
        let folder = crate::snapshot::folder_of(&path).to_owned();
        Ok(Self { keys, text, folder })
    }
}
