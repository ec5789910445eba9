//! HAProxy before the nodes: found, started, and seen to serve.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cluster::Cluster;
use crate::node::NodeId;
use crate::process::ProcessState;
use crate::wait::Patience;
use crate::{Error, Result, config, files, ports, server};

/// How long HAProxy may take until a node answers through it.
const READY: Duration = Duration::from_secs(10);

/// Where Debian and others keep it, which is not on every user's `PATH`.
const SYSTEM_FOLDERS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/// The program: `HAPROXY_BIN`, else on `PATH`, else where systems keep it.
pub(crate) fn find() -> Result<PathBuf> {
    let next = "install the package haproxy (apt-get install haproxy, brew install haproxy), or name the program with \
                HAPROXY_BIN, then run the command again";
    if let Some(named) = env::var_os("HAPROXY_BIN").filter(|named| !named.is_empty()) {
        let program = Path::new(&named);
        return program
            .canonicalize()
            .ok()
            .filter(|program| program.is_file())
            .ok_or_else(|| Error::new(format!("HAPROXY_BIN names {}, which is no file", program.display()), next));
    }
    let kept = SYSTEM_FOLDERS.iter().map(|folder| Path::new(folder).join("haproxy")).filter(|path| path.is_file());
    let found = server::on_path("haproxy").into_iter().chain(kept).next();
    found.ok_or_else(|| Error::new("HAProxy, the load balancer, is not installed", next))
}

/// What stands at the end of a configuration that HAProxy may not have read yet.
const UNREAD: &str = "# Not loaded yet.\n";

/// Brings HAProxy to serving all nodes; says what was done, nothing where it was right already.
pub(crate) async fn ensure(cluster: &Cluster) -> Result<Option<&'static str>> {
    bring_to(cluster, &config::balancer(cluster.folder(), cluster.state())).await
}

/// Sends new connections to the other nodes; those that there are go on.
pub(crate) async fn leave_out(cluster: &Cluster, id: NodeId) -> Result<()> {
    let mut others = cluster.state().clone();
    others.nodes.retain(|node| node.id != id);
    bring_to(cluster, &config::balancer(cluster.folder(), &others)).await.map(drop)
}

async fn bring_to(cluster: &Cluster, text: &str) -> Result<Option<&'static str>> {
    let service = cluster.balancer();
    let config = cluster.folder().balancer_config();
    let mut done = match service.find().state() {
        ProcessState::Running => None,
        ProcessState::Stopped => {
            service.resume().await?;
            Some("continued, it was stopped")
        }
        ProcessState::Down => Some("started"),
    };
    if done == Some("started") || files::read(&config)?.as_deref() != Some(text) {
        // Whoever is interrupted before the new process runs leaves the mark, so that the next `up` starts one.
        files::replace(&config, format!("{text}{UNREAD}").as_bytes())?;
        start(cluster).await?;
        done = done.or(Some("loaded its new configuration; connections go on"));
    }
    if !serves(cluster).await? {
        if done.is_none() {
            service.ensure_down().await?;
            start(cluster).await?;
            done = Some("started anew, since nothing came through it");
        }
        if !serves(cluster).await? {
            return Err(Error::new(
                format!("no node answers through HAProxy within {} s; {}", READY.as_secs(), service.last_words()),
                "see what the log says and whether the nodes are up (`status`), then run `up` again",
            ));
        }
    }
    files::bring_to(&config, text)?;
    Ok(done)
}

/// Starts HAProxy. One that runs hands the port over: it finishes the connections that it has, and ends.
async fn start(cluster: &Cluster) -> Result<()> {
    let program = find()?;
    let service = cluster.balancer();
    let old: Vec<String> = service.find().pids().iter().map(i32::to_string).collect();
    if old.is_empty() {
        ports::check(cluster.state().balancer_port, "haproxy").await?;
        return service.start(&program, &[]);
    }
    service.start(&program, &[vec!["-sf".to_owned()], old].concat())
}

/// Waits until a node answers through it; false where none does, or it ended.
async fn serves(cluster: &Cluster) -> Result<bool> {
    let client = cluster.probe([cluster.balancer_url()])?;
    let patience = Patience::of(READY);
    while client.sys().health().await.is_err() {
        if !patience.wait().await {
            return Ok(false);
        }
    }
    Ok(true)
}
