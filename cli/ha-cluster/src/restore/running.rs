//! Restores a snapshot into a cluster that has a leader: backs it up, replaces its data, and restarts its standbys.

use std::iter;
use std::path::PathBuf;

use baokit::{Client, Origin};
use zeroize::Zeroizing;

use super::replace::{Sent, Unseal, sealed, send, served};
use super::{KeySource, OldKeys, Running, report, up};
use crate::cluster::Cluster;
use crate::snapshot::{Snapshot, leader};
use crate::up::{Outcome, Step};
use crate::{Error, Result, files};

type Progress<'a> = &'a (dyn Fn(&Step<'_>) + Send + Sync);

const RESTORED: &str = "all nodes serve the restored data";

impl Running {
    pub(super) async fn run(mut self, snapshot: &Snapshot, progress: Progress<'_>) -> Result<()> {
        match self.cluster.take() {
            Some(cluster) => self.restore_local(&cluster, snapshot, progress).await,
            None => self.restore_remote(snapshot, progress).await,
        }
    }

    async fn restore_local(mut self, cluster: &Cluster, snapshot: &Snapshot, progress: Progress<'_>) -> Result<()> {
        let lock = cluster.folder().lock().await?;
        let saved = self.back_up(progress).await?;
        let key_change = match &self.key_source {
            KeySource::With(old) => Some(KeyChange::prepare(cluster, old, &saved)?),
            KeySource::Own | KeySource::Forced => None,
        };
        let sent = self.upload(snapshot, progress).await?;
        let applied = match key_change {
            Some(change) => change.apply(&self.client, &sent, progress).await?.map(|()| true),
            None => self.wait_until_served(&sent, progress).await,
        };
        let has_fresh_caches = match applied {
            Ok(has_fresh_caches) => has_fresh_caches,
            Err(error) => return Err(sent.contain(&self.client, cluster, error).await),
        };
        if !has_fresh_caches {
            cluster.restart_standbys(progress).await.map_err(|error| stale_standbys(&error))?;
        }
        drop(lock);
        up(cluster.path(), progress).await?;
        report(progress, "restore", RESTORED.to_owned());
        Ok(())
    }

    async fn restore_remote(mut self, snapshot: &Snapshot, progress: Progress<'_>) -> Result<()> {
        self.back_up(progress).await?;
        let sent = self.upload(snapshot, progress).await?;
        let has_fresh_caches = self.wait_until_served(&sent, progress).await?;
        if has_fresh_caches || sent.receiver.standbys == Some(0) {
            report(progress, "restore", RESTORED.to_owned());
            return Ok(());
        }
        progress(&Step { name: "restart", text: restart_steps(&self.client, &sent).await, outcome: Outcome::Waiting });
        let text = "the leader serves the restored data; each standby does once you have restarted it";
        report(progress, "restore", text.to_owned());
        Ok(())
    }

    async fn back_up(&mut self, progress: Progress<'_>) -> Result<Snapshot> {
        let saved = crate::snapshot::before(&self.client, &self.backup, "restore").await?;
        report(progress, "save", format!("backed up the current data to {}", saved.path.display()));
        // The given keys may be the cluster's own. No node seals then, and one that does must not be unsealed.
        if matches!(&self.key_source, KeySource::With(old) if saved.opens_with(&old.keys)) {
            self.key_source = KeySource::Own;
        }
        Ok(saved)
    }

    async fn upload(&self, snapshot: &Snapshot, progress: Progress<'_>) -> Result<Sent> {
        let sent = send(&self.client, snapshot, !matches!(self.key_source, KeySource::Own)).await?;
        let text = "the leader has received the snapshot; applying it takes about 10 s".to_owned();
        progress(&Step { name: "restore", text, outcome: Outcome::Waiting });
        Ok(sent)
    }

    /// Waits until the leader serves the restored data. Returns `true` if the standbys have dropped their caches.
    async fn wait_until_served(&self, sent: &Sent, progress: Progress<'_>) -> Result<bool> {
        let unseal = match &self.key_source {
            KeySource::Own => Unseal::Same,
            KeySource::With(old) => Unseal::With(&old.keys),
            KeySource::Forced => Unseal::Manual,
        };
        served(&self.client, sent, unseal, progress).await
    }
}

/// Replaces a local cluster's `keys.json` with the keys of the snapshot.
struct KeyChange<'a> {
    cluster: &'a Cluster,
    snapshot_keys: &'a OldKeys,
    /// The cluster's own keys, and the path of their copy.
    own_keys: Option<Zeroizing<String>>,
    copy: PathBuf,
}

impl<'a> KeyChange<'a> {
    /// Saves the current keys with the `backup`, which can't be decrypted without them.
    fn prepare(cluster: &'a Cluster, snapshot_keys: &'a OldKeys, backup: &Snapshot) -> Result<Self> {
        let copy = backup.path.with_extension("keys.json");
        let own_keys = files::read(&cluster.folder().keys())?.map(Zeroizing::new);
        if let Some(text) = &own_keys {
            files::replace(&copy, text.as_bytes())?;
        }
        Ok(Self { cluster, snapshot_keys, own_keys, copy })
    }

    /// Installs the snapshot's keys, and stops the nodes once they have sealed. The outer error is a local failure. The
    /// inner one means that the cluster didn't confirm the restore.
    async fn apply(self, client: &Client, sent: &Sent, progress: Progress<'_>) -> Result<Result<()>> {
        let path = self.cluster.folder().keys();
        files::replace(&path, self.snapshot_keys.text.as_bytes())?;
        let text = format!("keys.json now has the snapshot's keys; the previous file is {}", self.copy.display());
        report(progress, "keys", text);

        if let Err(error) = sealed(client, sent).await {
            if let Some(text) = self.own_keys
                && sent.require_not_lost(client).await.is_err()
            {
                files::replace(&path, text.as_bytes())?;
                report(progress, "keys", "keys.json has the previous keys again".to_owned());
            }
            return Ok(Err(error));
        }
        for (id, _) in self.cluster.nodes() {
            self.cluster.service(id)?.ensure_down().await?;
        }
        Ok(Ok(()))
    }
}

/// Returns the instructions for restarting the standbys of a remote cluster.
async fn restart_steps(client: &Client, sent: &Sent) -> String {
    let current = leader(client).await.map_or_else(|_| sent.receiver.url.clone(), |(url, _)| url);
    let mut standbys: Vec<&str> = client.settings().nodes().iter().map(Origin::as_str).collect();
    standbys.retain(|url| *url != current);
    let unlisted = sent.receiver.standbys.unwrap_or(1).saturating_sub(standbys.len());
    standbys.extend(iter::repeat_n("STANDBY_URL", unlisted));
    let steps = "\n  systemctl restart openbao    # on the host of URL, or delete its pod\
                 \n  bao operator unseal -address=URL";
    let steps: String = standbys.iter().map(|url| steps.replace("URL", url)).collect();
    format!(
        "standbys keep their cached keys, policies and mounts, so what they encrypt may never decrypt. Restart every \
         standby now, one at a time:{steps}"
    )
}

fn stale_standbys(cause: &Error) -> Error {
    Error::new(
        format!("the data is restored, but standbys may still use their previous keys and policies: {}", cause.what()),
        "restart all nodes with `down` and then `up`; `up` alone restarts none",
    )
}
