//! Inspects, starts and stops a cluster's processes, and injects faults for tests.

use std::path::PathBuf;
use std::time::Duration;

use super::Cluster;
use crate::keys::Keys;
use crate::node::NodeId;
use crate::process::{ProcessState, Service};
use crate::{Error, Result, nodes, ports};

/// How long processes may take to exit after SIGTERM.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);

impl Cluster {
    pub(crate) fn service(&self, id: NodeId) -> Result<Service> {
        let id = self.state.node(id)?.id;
        let node = self.folder.node(id);
        Ok(Service::node(id.to_string(), &node.config(), node.path().to_owned(), node.log()))
    }

    pub(crate) fn balancer(&self) -> Service {
        let (config, log) = (self.folder.balancer_config(), self.folder.balancer_log());
        Service::balancer(&config, self.path().to_owned(), log)
    }

    /// Returns the state of a node's process.
    ///
    /// # Errors
    /// Fails if the node doesn't exist.
    pub fn process_state(&self, id: NodeId) -> Result<ProcessState> {
        Ok(self.service(id)?.find()?.state())
    }

    /// Returns a node's process IDs: usually one, and none if the node is down.
    ///
    /// # Errors
    /// See [`Cluster::process_state`].
    pub fn process_ids(&self, id: NodeId) -> Result<Vec<i32>> {
        Ok(self.service(id)?.find()?.pids().to_vec())
    }

    /// Kills a node with `SIGKILL` to simulate a crash. Its data is kept.
    ///
    /// # Errors
    /// Fails if the node is not running.
    pub async fn kill(&self, id: NodeId) -> Result<()> {
        self.service(id)?.kill().await
    }

    /// Pauses a node with `SIGSTOP` to simulate a hung machine: it accepts connections but never responds.
    ///
    /// # Errors
    /// Fails if the node is not running.
    pub async fn stop(&self, id: NodeId) -> Result<()> {
        self.service(id)?.stop().await
    }

    /// Resumes a paused node with `SIGCONT`.
    ///
    /// # Errors
    /// Fails if the node is not running.
    pub async fn continue_(&self, id: NodeId) -> Result<()> {
        self.service(id)?.resume().await
    }

    /// Starts or resumes one node and unseals it, without touching the others. Returns as soon as the node is unsealed,
    /// without waiting for a leader to be elected.
    ///
    /// # Errors
    /// Fails if the node doesn't come up, or the cluster is not initialised.
    pub async fn start(&self, id: NodeId) -> Result<()> {
        let keys = Keys::load(&self.folder)?;
        nodes::ensure_running(self, id).await?;
        nodes::wait_for_response(self, id).await?;
        nodes::open(self, &keys, &[id]).await.map(drop)
    }

    /// Stops all processes of the cluster. Its files are kept for the next `up`, unless `delete_data` is set. In that
    /// case, returns the files that were left in the folder because they don't belong to the cluster.
    ///
    /// # Errors
    /// Fails if another command holds the folder's lock, a process doesn't exit, or another process uses its ports.
    pub async fn down(mut self, delete_data: bool) -> Result<Vec<PathBuf>> {
        let _lock = self.folder.lock().await?;
        // Reload the state, because nodes may have been added since the cluster was opened.
        if let Some(state) = self.folder.load()? {
            self.state = state;
        }
        let mut services = vec![self.balancer()];
        for id in self.state.node_ids() {
            services.push(self.service(id)?);
        }
        for service in &services {
            service.terminate()?;
        }
        for service in &services {
            if service.settle(ProcessState::Down, SHUTDOWN_TIMEOUT).await.is_err() {
                service.ensure_down().await?;
            }
        }
        self.require_free_ports().await?;
        if delete_data { self.folder.delete() } else { Ok(Vec::new()) }
    }

    /// Fails if a process is still listening on one of the cluster's ports.
    async fn require_free_ports(&self) -> Result<()> {
        let used = ports::used(self.state.ports()).await;
        let Some(port) = used.first() else { return Ok(()) };
        let what = format!("all processes of {} have exited, but port {port} is still in use", self.path().display());
        Err(Error::new(
            what,
            format!(
                "stop the process that listens on it (see `lsof -i :{port}`), then run `down` again. No file was \
                     removed"
            ),
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::folder::Folder;
    use crate::ports::Ports;
    use crate::state::State;

    #[tokio::test]
    async fn down_stops_nodes_added_after_open() {
        let path = std::env::temp_dir().join(format!("ha-cluster-down-{}", std::process::id()));
        let folder = Folder::create(&path).unwrap();
        let base = Ports::choose(folder.path(), 4).unwrap().0.base();
        let save = |nodes| {
            let ports = Ports::at(base, nodes).unwrap();
            folder.save(&State::new("down".into(), "2.7.2".into(), "/bin/sh".into(), ports)).unwrap();
            Cluster::open(&path).unwrap()
        };
        let (opened, grown) = (save(3), save(4));
        let added = NodeId::new(4).unwrap();
        folder.create_node(added).unwrap();
        // The shell treats the argument `server` as a script name.
        std::fs::write(folder.node(added).path().join("server"), "while :; do sleep 0.1; done").unwrap();
        let service = grown.service(added).unwrap();
        service.start(Path::new("/bin/sh"), &[]).unwrap();
        service.settle(ProcessState::Running, SHUTDOWN_TIMEOUT).await.unwrap();

        opened.down(true).await.unwrap();
        let state = service.find().unwrap().state();
        service.ensure_down().await.unwrap();
        assert_eq!(state, ProcessState::Down);
        std::fs::remove_dir_all(&path).unwrap();
    }
}
