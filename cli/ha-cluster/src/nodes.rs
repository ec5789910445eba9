//! Starts individual nodes, waits for them to respond, and unseals them.

use std::time::{Duration, Instant};

use baokit::sys::SealStatus;
use baokit::{Client, Code};

use crate::cluster::Cluster;
use crate::keys::{Keys, lost_keys_advice};
use crate::node::NodeId;
use crate::process::ProcessState;
use crate::wait::Poller;
use crate::{Error, Result};

/// How long a node may take to respond after starting on a busy machine.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long nodes may take to join and unseal. Joining takes 2 to 4 s.
const UNSEAL_TIMEOUT: Duration = Duration::from_secs(60);

/// How long unsealed nodes may take to elect a leader. An election takes up to 20 s.
pub(crate) const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// The delay before shares are resubmitted to a node that accepted them but stayed sealed.
const RESUBMIT_DELAY: Duration = Duration::from_secs(5);

/// How many times a node may reject the shares before unsealing fails. Retries are needed because a node that is still
/// joining rejects valid shares as an invalid key.
const MAX_REJECTIONS: u8 = 3;

/// The status message for an uninitialised node.
const NOT_JOINED: &str = "did not join the cluster";

/// Starts a node that is down, or resumes a paused one. Returns the action taken, if any. Also rotates the node's audit
/// log if it is too large.
pub(crate) async fn ensure_running(cluster: &Cluster, id: NodeId) -> Result<Option<&'static str>> {
    let service = cluster.service(id)?;
    let state = service.find()?.state();
    if cluster.folder().node(id).rotate_audit_log()? && state != ProcessState::Down {
        service.reload()?;
    }
    match state {
        ProcessState::Running => Ok(None),
        ProcessState::Stopped => {
            service.resume().await?;
            Ok(Some("continued"))
        }
        ProcessState::Down => {
            cluster.folder().require_space()?;
            let node = cluster.state().node(id)?;
            node.check_ports().await?;
            // Pass `extra.hcl` only if it exists: OpenBao fails to start if a `-config` file is missing.
            let extra = Some(cluster.folder().node(id).extra_config()).filter(|path| path.exists());
            let extra: Vec<String> = extra.iter().map(|path| format!("-config={}", path.display())).collect();
            service.start(&node.program, &extra)?;
            Ok(Some("started"))
        }
    }
}

/// Waits until a node responds, and returns its seal status.
pub(crate) async fn wait_for_response(cluster: &Cluster, id: NodeId) -> Result<SealStatus> {
    let service = cluster.service(id)?;
    let client = cluster.probe([cluster.url(id)?])?;
    let poller = Poller::new(STARTUP_TIMEOUT);
    let mut was_down = false;
    loop {
        let error = match client.sys().seal_status().await {
            Ok(status) => return Ok(status),
            Err(error) => error,
        };
        // A process that has just been spawned isn't listed under its name yet, so check twice.
        let is_down = service.find()?.state() == ProcessState::Down;
        if is_down && std::mem::replace(&mut was_down, true) {
            cluster.folder().require_space()?;
            return Err(Error::new(
                format!("{id} exited after it was started; {}", service.log_excerpt()),
                format!(
                    "fix the error in the log and run `up` again; if the node's data is corrupt, run `replace {id}` \
                     to resync it from the other nodes"
                ),
            ));
        }
        if error.code() == Code::TlsFailed {
            // Reload the node, which may still be presenting a certificate that has since been reissued.
            service.reload()?;
        }
        if !poller.wait().await {
            let what = format!("{id} did not respond {}: {error}; {}", poller.within(), service.log_excerpt());
            return Err(Error::new(what, format!("run `kill {id}`, then `up` again")));
        }
    }
}

/// Waits for the nodes to join the cluster and unseals each one as it joins. Returns the nodes that were sealed.
pub(crate) async fn open(cluster: &Cluster, keys: &Keys, ids: &[NodeId]) -> Result<Vec<NodeId>> {
    open_within(cluster, keys, ids, UNSEAL_TIMEOUT).await
}

async fn open_within(cluster: &Cluster, keys: &Keys, ids: &[NodeId], limit: Duration) -> Result<Vec<NodeId>> {
    let client = cluster.probe(cluster.urls())?;
    let poller = Poller::new(limit);
    let mut waiting: Vec<Waiting> =
        ids.iter().map(|id| Waiting { id: *id, given: None, refusals: 0, seen: String::new() }).collect();
    let mut opened = Vec::new();
    while !waiting.is_empty() {
        let mut still = Vec::new();
        for mut node in waiting {
            match node.advance(cluster, &client, keys).await? {
                Progress::Open if node.given.is_some() => opened.push(node.id),
                Progress::Open => {}
                Progress::Waiting => still.push(node),
            }
        }
        waiting = still;
        if let Some(node) = waiting.first()
            && !poller.wait().await
        {
            cluster.folder().require_space()?;
            return Err(node.timeout_error(cluster, &poller));
        }
    }
    opened.sort();
    Ok(opened)
}

enum Progress {
    Open,
    Waiting,
}

/// A node that is not unsealed yet.
struct Waiting {
    id: NodeId,
    /// When shares were last submitted.
    given: Option<Instant>,
    /// How many times the node has rejected the shares.
    refusals: u8,
    /// The last observed state, for error messages.
    seen: String,
}

impl Waiting {
    async fn advance(&mut self, cluster: &Cluster, client: &Client, keys: &Keys) -> Result<Progress> {
        let sys = client.sys().at(&cluster.url(self.id)?)?;
        let status = match sys.seal_status().await {
            Ok(status) => status,
            Err(error) => {
                self.seen = format!("does not respond: {}", Error::from(error).what());
                return Ok(Progress::Waiting);
            }
        };
        if !status.initialized {
            NOT_JOINED.clone_into(&mut self.seen);
            return Ok(Progress::Waiting);
        }
        if !status.sealed {
            return Ok(Progress::Open);
        }
        "accepted the unseal keys but stayed sealed".clone_into(&mut self.seen);
        if self.given.is_none_or(|at| at.elapsed() >= RESUBMIT_DELAY) {
            self.given = Some(Instant::now());
            self.unseal(cluster, keys).await?;
        }
        Ok(Progress::Waiting)
    }

    /// Submits the unseal key shares to the node.
    async fn unseal(&mut self, cluster: &Cluster, keys: &Keys) -> Result<()> {
        let client = cluster.unseal_client(self.id)?;
        match keys.open(&client, &cluster.url(self.id)?).await {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Code::RequestRejected && self.refusals + 1 == MAX_REJECTIONS => {
                // Check the disk first: a node that can't write to it also reports valid keys as invalid.
                cluster.folder().require_space()?;
                Err(self.keys_rejected_error(cluster, error))
            }
            // The next poll retries.
            Err(error) => {
                self.refusals += u8::from(error.code() == Code::RequestRejected);
                self.seen = format!("could not be unsealed: {}", Error::from(error).what());
                Ok(())
            }
        }
    }

    fn keys_rejected_error(&self, cluster: &Cluster, error: baokit::Error) -> Error {
        let data = cluster.folder().node(self.id).data();
        Error::new(
            format!(
                "{} rejected this cluster's unseal keys: either {} contains the data of another cluster, or keys.json \
                 belongs to another one: {}",
                self.id,
                data.display(),
                Error::from(error).what()
            ),
            format!(
                "if only this node rejects them, run `replace {}` to move its data aside and rejoin it as a new node. \
                 Otherwise, {}",
                self.id,
                lost_keys_advice()
            ),
        )
    }

    fn timeout_error(&self, cluster: &Cluster, poller: &Poller) -> Error {
        let words = cluster.service(self.id).map(|service| service.log_excerpt()).unwrap_or_default();
        let what = format!("{} {} ({}); {words}", self.id, self.seen, poller.within());
        if self.seen == NOT_JOINED {
            let next = "fix the error in the log and run `up` again. Joining needs a leader, and an election needs a \
                        majority of the members running with their data: put back any `data` folders that were moved \
                        away";
            return Error::new(what, next);
        }
        Error::new(
            what,
            format!(
                "fix the error in the log and run `up` again, or run `replace {}` to rejoin it as a new node",
                self.id
            ),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Folder;
    use crate::ports::Ports;
    use crate::state::State;
    use crate::{config, files, pki, server};

    #[tokio::test]
    async fn join_timeout_names_node_and_quotes_log() {
        let path = std::env::temp_dir().join(format!("ha-cluster-join-{}", std::process::id()));
        let folder = Folder::create(&path).unwrap();
        let found = server::find(Some("2.7.2"), None).await.unwrap();
        let (ports, _reserved) = Ports::choose(folder.path(), 3).unwrap();
        let state = State::new("join".into(), found.version, found.program, ports);
        let id = NodeId::new(2).unwrap();
        folder.create_node(id).unwrap();
        pki::ensure(&folder, "join", [id].into_iter()).unwrap();
        let text = config::node(&folder, &state, state.node(id).unwrap());
        files::write_if_changed(&folder.node(id).config(), &text).unwrap();
        let keys = r#"{"unseal_keys_b64":["a"],"unseal_threshold":1,"root_token":"s.x"}"#;
        files::write_if_changed(&folder.keys(), keys).unwrap();
        let keys = Keys::load(&folder).unwrap();

        let cluster = Cluster::new(folder, state);
        ensure_running(&cluster, id).await.unwrap();
        let responded = wait_for_response(&cluster, id).await;
        let opened = open_within(&cluster, &keys, &[id], Duration::from_secs(1)).await;
        cluster.service(id).unwrap().ensure_down().await.unwrap();
        assert!(!responded.unwrap().initialized);
        let error = opened.unwrap_err().to_string();
        for words in ["node-2 did not join the cluster", "server.log ends with", "refused", "`data` folders"] {
            assert!(error.contains(words), "{words} is missing in {error}");
        }
        std::fs::remove_dir_all(path).unwrap();
    }
}
