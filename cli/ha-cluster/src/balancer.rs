//! Finds, starts and health-checks HAProxy, the load balancer in front of the nodes.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Cluster;
use crate::node::NodeId;
use crate::process::ProcessState;
use crate::wait::Poller;
use crate::{Error, Result, config, files, ports, server};

/// How long to wait for a node to respond through HAProxy.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// Where Debian and other systems install HAProxy. These folders are not on every user's `PATH`.
const SYSTEM_FOLDERS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/// Finds the HAProxy binary: `HAPROXY_BIN`, then `PATH`, then the system folders.
pub(crate) fn find() -> Result<PathBuf> {
    let next = "install the package haproxy (apt-get install haproxy, brew install haproxy) or set HAPROXY_BIN, then \
                run the command again";
    if let Some(named) = env::var_os("HAPROXY_BIN").filter(|named| !named.is_empty()) {
        let program = Path::new(&named);
        return program.canonicalize().ok().filter(|program| program.is_file()).ok_or_else(|| {
            Error::new(format!("HAPROXY_BIN is set to {}, which is not a file", program.display()), next)
        });
    }
    let kept = SYSTEM_FOLDERS.iter().map(|folder| Path::new(folder).join("haproxy")).filter(|path| path.is_file());
    let found = server::on_path("haproxy").into_iter().chain(kept).next();
    found.ok_or_else(|| Error::new("HAProxy, the load balancer, is not installed", next))
}

/// A marker appended to the configuration until HAProxy is known to have loaded it.
const NOT_LOADED: &str = "# Not loaded yet.\n";

/// Ensures that HAProxy, if the cluster has one, serves all nodes. Returns the action taken, if any.
pub(crate) async fn ensure(cluster: &Cluster) -> Result<Option<&'static str>> {
    apply_config(cluster, &config::balancer(cluster.folder(), cluster.state())).await
}

/// Stops routing new connections to node `id`. Existing connections stay open.
pub(crate) async fn leave_out(cluster: &Cluster, id: NodeId) -> Result<()> {
    let mut others = cluster.state().clone();
    others.nodes.retain(|node| node.id != id);
    apply_config(cluster, &config::balancer(cluster.folder(), &others)).await.map(drop)
}

async fn apply_config(cluster: &Cluster, text: &str) -> Result<Option<&'static str>> {
    if cluster.state().no_balancer {
        return Ok(None);
    }
    let service = cluster.balancer();
    let config = cluster.folder().balancer_config();
    let mut done = match service.find()?.state() {
        ProcessState::Running => None,
        ProcessState::Stopped => {
            service.resume().await?;
            Some("resumed")
        }
        ProcessState::Down => Some("started"),
    };
    if done == Some("started") || files::read(&config)?.as_deref() != Some(text) {
        // If the command is interrupted before the new process runs, the marker makes the next `up` start HAProxy.
        files::replace(&config, format!("{text}{NOT_LOADED}").as_bytes())?;
        start(cluster).await?;
        done = done.or(Some("reloaded; existing connections stay open"));
    }
    if !serves(cluster).await? {
        if done.is_none() {
            service.ensure_down().await?;
            start(cluster).await?;
            done = Some("restarted because it was not forwarding requests");
        }
        if !serves(cluster).await? {
            return Err(Error::new(
                format!(
                    "no node responded through HAProxy within {} s; {}",
                    READY_TIMEOUT.as_secs(),
                    service.log_excerpt()
                ),
                "check the log and whether the nodes are up (`status`), then run `up` again",
            ));
        }
    }
    files::write_if_changed(&config, text)?;
    Ok(done)
}

/// Starts HAProxy. If an instance is already running, it hands over the port, drains its connections and exits.
async fn start(cluster: &Cluster) -> Result<()> {
    let program = find()?;
    let service = cluster.balancer();
    let old: Vec<String> = service.find()?.pids().iter().map(i32::to_string).collect();
    if old.is_empty() {
        ports::check(cluster.state().balancer_port, "haproxy").await?;
        return service.start(&program, &[]);
    }
    service.start(&program, &[vec!["-sf".to_owned()], old].concat())
}

/// Waits until a node responds through HAProxy. Returns `false` on timeout.
async fn serves(cluster: &Cluster) -> Result<bool> {
    let client = cluster.probe([cluster.balancer_url()])?;
    let poller = Poller::new(READY_TIMEOUT);
    while client.sys().health().await.is_err() {
        if !poller.wait().await {
            return Ok(false);
        }
    }
    Ok(true)
}
