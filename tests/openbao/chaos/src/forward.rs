//! A TCP proxy in front of one node, which counts traffic and can delay, drop or refuse it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ha_cluster::{Cluster, Error, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The maximum lifetime of a connection.
const MAX_LIFETIME: Duration = Duration::from_secs(600);

/// How a forwarder treats its connections.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Traffic {
    /// Forwards everything.
    Pass,
    /// Accepts connections but discards all data.
    Blackhole,
    /// Closes existing connections and refuses new ones.
    Refuse,
    /// Delays responses.
    Delay(Duration),
    /// Limits each direction to this many bytes per second.
    Throttle(u32),
}

/// A TCP proxy that listens on its own port until dropped.
pub(crate) struct Forwarder {
    address: SocketAddr,
    arrived: Arc<AtomicU64>,
    traffic: watch::Sender<Traffic>,
    task: JoinHandle<()>,
}

impl Forwarder {
    /// Starts a forwarder for each node, in node order.
    pub(crate) async fn start_all(cluster: &Cluster) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for url in cluster.urls() {
            let wrong =
                |what: String| Error::new(format!("could not start a forwarder for {url}: {what}"), "please report it");
            let node = url.trim_start_matches("https://").parse().map_err(|_| wrong("invalid address".to_owned()))?;
            all.push(Self::start(node).await.map_err(|error| wrong(error.to_string()))?);
        }
        Ok(all)
    }

    async fn start(node: SocketAddr) -> std::io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, arrived, traffic) = (listener.local_addr()?, Arc::default(), watch::Sender::new(Traffic::Pass));
        let connection = Connection { node, arrived: Arc::clone(&arrived), traffic: traffic.subscribe() };
        let task = tokio::spawn(listen(listener, address, connection));
        Ok(Self { address, arrived, traffic, task })
    }

    /// Returns the URL that clients connect to.
    pub(crate) fn url(&self) -> String {
        format!("https://{}", self.address)
    }

    /// Returns an upper bound on the number of requests so far: the connections accepted, plus the chunks that clients
    /// sent after a connection's first response. Each request counts as one or two.
    pub(crate) fn arrived(&self) -> u64 {
        self.arrived.load(Ordering::Relaxed)
    }

    /// Sets the traffic mode. Leaving `Blackhole` closes the connections that may have lost data.
    pub(crate) fn set(&self, traffic: Traffic) {
        self.traffic.send_replace(traffic);
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// State shared by a forwarder's connections.
#[derive(Clone)]
struct Connection {
    node: SocketAddr,
    arrived: Arc<AtomicU64>,
    traffic: watch::Receiver<Traffic>,
}

async fn listen(mut listener: TcpListener, address: SocketAddr, connection: Connection) {
    let mut traffic = connection.traffic.clone();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((client, _)) = accepted else { return };
                connection.arrived.fetch_add(1, Ordering::Relaxed);
                tokio::spawn(connection.clone().serve(client));
            }
            () = until(&mut traffic, |traffic| *traffic == Traffic::Refuse) => {
                // Drop the listener so that the OS refuses connections.
                drop(listener);
                until(&mut traffic, |traffic| *traffic != Traffic::Refuse).await;
                listener = match TcpListener::bind(address).await {
                    Ok(listener) => listener,
                    Err(_) => return,
                };
            }
        }
    }
}

/// Waits until the traffic mode satisfies `is_true`, or the forwarder is dropped.
async fn until(traffic: &mut watch::Receiver<Traffic>, is_true: fn(&Traffic) -> bool) {
    let _ = traffic.wait_for(is_true).await;
}

impl Connection {
    /// Serves a client until either side closes the connection or a fault breaks it.
    async fn serve(self, client: TcpStream) {
        let broken = self.clone().until_broken();
        let _ = tokio::time::timeout(MAX_LIFETIME, async {
            tokio::select! {
                () = self.forward(client) => {}
                () = broken => {}
            }
        })
        .await;
    }

    /// Completes on entering `Refuse` or leaving `Blackhole`, since discarded data can't be recovered.
    async fn until_broken(mut self) {
        until(&mut self.traffic, |traffic| matches!(traffic, Traffic::Refuse | Traffic::Blackhole)).await;
        until(&mut self.traffic, |traffic| *traffic != Traffic::Blackhole).await;
    }

    async fn forward(self, mut client: TcpStream) {
        if *self.traffic.borrow() == Traffic::Blackhole {
            return std::future::pending().await;
        }
        let Ok(mut node) = TcpStream::connect(self.node).await else { return };
        // Disable Nagle's algorithm, which would delay small requests and responses.
        let _ = (client.set_nodelay(true), node.set_nodelay(true));
        let (mut request, mut response) = (vec![0; 16 * 1024], vec![0; 16 * 1024]);
        let mut has_responded = false;
        loop {
            let (is_response, read) = tokio::select! {
                read = client.read(&mut request) => (false, read),
                read = node.read(&mut response) => (true, read),
            };
            let (to, buffer) = if is_response { (&mut client, &response) } else { (&mut node, &request) };
            // An empty read means EOF.
            let Some(piece) = read.ok().filter(|length| *length > 0).and_then(|length| buffer.get(..length)) else {
                return;
            };
            if !is_response && has_responded {
                self.arrived.fetch_add(1, Ordering::Relaxed);
            }
            has_responded |= is_response;
            let traffic = *self.traffic.borrow();
            match traffic {
                Traffic::Blackhole => continue,
                Traffic::Delay(time) if is_response => tokio::time::sleep(time).await,
                Traffic::Throttle(rate) => tokio::time::sleep(Duration::from_secs(piece.len() as u64) / rate).await,
                _ => {}
            }
            if to.write_all(piece).await.is_err() {
                return;
            }
        }
    }
}
