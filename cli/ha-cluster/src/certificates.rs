//! Rotates the private CA without interrupting clients.
//!
//! 1. The new CA is added to `ca.crt`, and HAProxy is reloaded.
//! 2. Each node in turn gets a certificate from the new CA and loads it on SIGHUP.
//! 3. The old CA is removed from `ca.crt`.
//!
//! Each step inspects the files and the certificates that the nodes present, so an interrupted rotation can be resumed.

mod hosts;

use std::time::{Duration, SystemTime};

use baokit::Client;

pub use self::hosts::HostCertificates;
use crate::cluster::{Cluster, PROBE_TIMEOUT};
use crate::node::NodeId;
use crate::pki::{Ca, CaSet, Due};
use crate::process::ProcessState;
use crate::up::{Outcome, Step};
use crate::wait::Poller;
use crate::{Error, Result, balancer};

/// How long clients get to pick up the new `ca.crt`. A handshake that began with the old file finishes within this
/// time.
const CLIENT_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// How long to wait for a node to load its certificate. This is normally almost immediate.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

type Progress<'a> = &'a (dyn Fn(&Step<'_>) + Send + Sync);

impl Cluster {
    /// Adds a new CA to `ca.crt`, so that clients trust it before a node uses it. Nothing else changes until
    /// [`Cluster::rotate_certificates`].
    ///
    /// # Errors
    /// Fails if a node is not running, or HAProxy can't load the file.
    pub async fn add_ca(&self, progress: Progress<'_>) -> Result<()> {
        let _lock = self.folder().lock().await?;
        add(&self.running()?, progress).await.map(drop)
    }

    /// Rotates the private CA and the node certificates without downtime. Clients must be configured with the path of
    /// `ca.crt`, which baokit reloads automatically. Takes about 10 s, and resumes an interrupted rotation.
    ///
    /// # Errors
    /// Fails if a node is not running or doesn't load its new certificate. Clients then still trust both CAs.
    pub async fn rotate_certificates(&self, progress: Progress<'_>) -> Result<()> {
        let _lock = self.folder().lock().await?;
        replace(&self.running()?, progress).await
    }

    /// Reloads the cluster state. Fails unless all nodes are running, because each must load its new certificate.
    fn running(&self) -> Result<Self> {
        let cluster = Self::open(self.path())?;
        for (id, _) in cluster.nodes() {
            let state = cluster.process_state(id)?;
            if state != ProcessState::Running {
                let what = format!("{id} is {}, and no certificate was changed", state.as_str());
                return Err(Error::new(what, "run `up`, then this command again"));
            }
        }
        Ok(cluster)
    }
}

/// Performs the rotation step that is due if the CA expires soon. Called by `up`.
pub(crate) async fn renew(cluster: &Cluster, progress: Progress<'_>) -> Result<()> {
    let cas = CaSet::load(cluster.folder())?;
    match cas.due() {
        // The last rotation was interrupted in its final step. `up` has just made HAProxy load `ca.crt`, so finish it
        // now. Otherwise the next `rotate-certs` would only finish that rotation, without creating a new CA.
        Due::Nothing if cas.has_changed() => cas.remove_old_key(),
        Due::Nothing => Ok(()),
        Due::Add => add(cluster, progress).await.map(drop),
        Due::Replace => replace(cluster, progress).await,
    }
}

fn report(progress: Progress<'_>, text: String, outcome: Outcome) {
    progress(&Step { name: "certificates", text, outcome });
}

async fn add(cluster: &Cluster, progress: Progress<'_>) -> Result<CaSet> {
    let mut cas = CaSet::load(cluster.folder())?;
    let is_new = !cas.is_changing();
    if is_new {
        cas.add(cluster.name())?;
    }
    // HAProxy reads `ca.crt` only on a reload. Its configuration lists the CAs, so that adding one triggers a reload.
    balancer::ensure(cluster).await?;
    let text = format!("{} contains the old and the new CA, and clients trust both", cluster.ca_file().display());
    report(progress, text, if is_new { Outcome::Changed } else { Outcome::Unchanged });
    Ok(cas)
}

async fn replace(cluster: &Cluster, progress: Progress<'_>) -> Result<()> {
    let mut cas = CaSet::load(cluster.folder())?;
    if !cas.has_changed() {
        cas = add(cluster, progress).await?;
        wait_for_clients(cluster, progress).await;
        for (id, url) in cluster.nodes() {
            let outcome = renew_node(cluster, cas.newest()?, id, &url).await?;
            report(progress, format!("{id} presents a certificate from the new CA"), outcome);
        }
    }
    cas.remove_old()?;
    balancer::ensure(cluster).await?;
    cas.remove_old_key()?;
    let text = format!(
        "removed the old CA from {}; the new one expires on {}",
        cluster.ca_file().display(),
        cas.newest()?.last_day()
    );
    report(progress, text, Outcome::Changed);
    Ok(())
}

/// Waits for handshakes that may have started with the old `ca.crt`.
async fn wait_for_clients(cluster: &Cluster, progress: Progress<'_>) {
    let changed = std::fs::metadata(cluster.ca_file()).and_then(|file| file.modified());
    let age = changed.ok().and_then(|time| SystemTime::now().duration_since(time).ok()).unwrap_or_default();
    if let Some(rest) = CLIENT_GRACE_PERIOD.checked_sub(age).filter(|rest| !rest.is_zero()) {
        report(progress, format!("giving clients {} s to reload it", CLIENT_GRACE_PERIOD.as_secs()), Outcome::Waiting);
        tokio::time::sleep(rest).await;
    }
}

/// Issues a certificate from `ca` unless the node already has one from that CA, then waits until the node
/// presents it.
async fn renew_node(cluster: &Cluster, ca: &Ca, id: NodeId, url: &str) -> Result<Outcome> {
    let (service, mut outcome) = (cluster.service(id)?, Outcome::Unchanged);
    if !ca.has_signed(cluster.folder(), id)? {
        ca.sign(cluster.folder(), id)?;
        service.reload()?;
        outcome = Outcome::Changed;
    }
    let client = Client::builder().url(url).ca_pem(&ca.pem).without_credential().timeout(PROBE_TIMEOUT).build()?;
    let poller = Poller::new(RELOAD_TIMEOUT);
    while client.sys().seal_status().await.is_err() {
        if !poller.wait().await {
            return Err(Error::new(
                format!("{id} did not present its new certificate {}; {}", poller.within(), service.log_excerpt()),
                "fix the error in the log, then run the command again; clients still trust both CAs",
            ));
        }
        // Reload again, in case an earlier run was interrupted between writing the files and reloading.
        service.reload()?;
        outcome = Outcome::Changed;
    }
    Ok(outcome)
}
