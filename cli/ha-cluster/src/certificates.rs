//! Replaces the private CA without cutting a client off.
//!
//! 1. `ca.crt` gets the new CA beside the old one, and HAProxy loads it.
//! 2. The nodes get certificates of the new CA, one by one, by SIGHUP.
//! 3. The old CA leaves `ca.crt`.
//!
//! Each step looks at the files and at what the nodes show, so a change that was interrupted goes on where it was.

mod hosts;

use std::time::{Duration, SystemTime};

use baokit::Client;

pub use self::hosts::HostCertificates;
use crate::cluster::{Cluster, PROBE};
use crate::node::NodeId;
use crate::pki::{Authorities, Authority, Due};
use crate::process::ProcessState;
use crate::up::{Outcome, Step};
use crate::wait::Patience;
use crate::{Error, Result, balancer};

/// How long clients have to read `ca.crt`: a handshake that began with the old file takes no longer.
const READ: Duration = Duration::from_secs(5);

/// How long a node may take to load its certificate. It needs a moment.
const LOADS: Duration = Duration::from_secs(30);

type Progress<'a> = &'a (dyn Fn(&Step<'_>) + Send + Sync);

impl Cluster {
    /// Adds a new CA to `ca.crt`, so that clients trust it before a node uses it. Nothing else changes until
    /// [`Cluster::rotate_certificates`].
    ///
    /// # Errors
    /// Where a node doesn't run, or HAProxy can't load the file.
    pub async fn add_authority(&self, progress: Progress<'_>) -> Result<()> {
        let _lock = self.folder().lock().await?;
        add(&self.running()?, progress).await.map(drop)
    }

    /// Replaces the private CA and the nodes' certificates while clients work. They need `ca.crt` as a file, which
    /// baokit's clients read again by themselves. Takes about 10 s; a change that was interrupted goes on.
    ///
    /// # Errors
    /// Where a node doesn't run, or doesn't load its new certificate. Clients then still trust both CAs.
    pub async fn rotate_certificates(&self, progress: Progress<'_>) -> Result<()> {
        let _lock = self.folder().lock().await?;
        replace(&self.running()?, progress).await
    }

    /// The cluster with the nodes that it has now. One that is down could not show that it has its new certificate.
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

/// Does what `up` has to do about a CA that ends soon.
pub(crate) async fn renew(cluster: &Cluster, progress: Progress<'_>) -> Result<()> {
    let authorities = Authorities::load(cluster.folder())?;
    match authorities.due() {
        // `up` has just made HAProxy read `ca.crt`. Otherwise the next `rotate-certs` would end this change, and make no CA.
        Due::Nothing if authorities.has_changed() => authorities.remove_old_key(),
        Due::Nothing => Ok(()),
        Due::Add => add(cluster, progress).await.map(drop),
        Due::Replace => replace(cluster, progress).await,
    }
}

fn say(progress: Progress<'_>, text: String, outcome: Outcome) {
    progress(&Step { name: "certificates", text, outcome });
}

async fn add(cluster: &Cluster, progress: Progress<'_>) -> Result<Authorities> {
    let mut authorities = Authorities::load(cluster.folder())?;
    let is_new = !authorities.is_changing();
    if is_new {
        authorities.add(cluster.name())?;
    }
    // It reads the file only when it loads its configuration, which names the CAs.
    balancer::ensure(cluster).await?;
    let text = format!("{} holds the old CA and the new one, and clients trust both", cluster.ca_file().display());
    say(progress, text, if is_new { Outcome::Changed } else { Outcome::Unchanged });
    Ok(authorities)
}

async fn replace(cluster: &Cluster, progress: Progress<'_>) -> Result<()> {
    let mut authorities = Authorities::load(cluster.folder())?;
    if !authorities.has_changed() {
        authorities = add(cluster, progress).await?;
        wait_for_clients(cluster, progress).await;
        for (id, url) in cluster.nodes() {
            let outcome = renew_node(cluster, authorities.newest()?, id, &url).await?;
            say(progress, format!("{id} shows a certificate of the new CA"), outcome);
        }
    }
    authorities.remove_old()?;
    balancer::ensure(cluster).await?;
    authorities.remove_old_key()?;
    let text = format!(
        "the old CA is gone from {}; the new one ends on {}",
        cluster.ca_file().display(),
        authorities.newest()?.last_day()
    );
    say(progress, text, Outcome::Changed);
    Ok(())
}

/// Connections that are being made may have begun with the old file.
async fn wait_for_clients(cluster: &Cluster, progress: Progress<'_>) {
    let changed = std::fs::metadata(cluster.ca_file()).and_then(|file| file.modified());
    let age = changed.ok().and_then(|time| SystemTime::now().duration_since(time).ok()).unwrap_or_default();
    if let Some(rest) = READ.checked_sub(age).filter(|rest| !rest.is_zero()) {
        say(progress, format!("clients have {} s to read it", READ.as_secs()), Outcome::Waiting);
        tokio::time::sleep(rest).await;
    }
}

/// Gives a node a certificate of this CA where it has none, and waits until the node shows it.
async fn renew_node(cluster: &Cluster, authority: &Authority, id: NodeId, url: &str) -> Result<Outcome> {
    let (service, mut outcome) = (cluster.service(id)?, Outcome::Unchanged);
    if !authority.has_signed(cluster.folder(), id)? {
        authority.sign(cluster.folder(), id)?;
        service.reload()?;
        outcome = Outcome::Changed;
    }
    let client = Client::builder().url(url).ca_pem(&authority.pem).without_credential().deadline(PROBE).build()?;
    let patience = Patience::of(LOADS);
    while client.sys().seal_status().await.is_err() {
        if !patience.wait().await {
            return Err(Error::new(
                format!("{id} does not show its new certificate {}; {}", patience.within(), service.last_words()),
                "clients still trust both CAs: mend what the log names, then run the command again",
            ));
        }
        // Whoever wrote the files may have been interrupted before this.
        service.reload()?;
        outcome = Outcome::Changed;
    }
    Ok(outcome)
}
