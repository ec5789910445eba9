//! Graceful shutdown. The first signal makes `/readyz` fail. After a delay, the server stops accepting connections and
//! drains in-flight requests, up to a timeout.

use std::future::Future;
use std::time::Duration;

use baokit::service::AuditQueue;
use tokio::signal::unix::{Signal, SignalKind, signal as listen};
use tokio::sync::watch;
use tokio::time::timeout;

/// The stages of a shutdown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Serving,
    /// `/readyz` fails, so that load balancers route requests elsewhere.
    Announced,
    Draining,
}

/// A handle for observing shutdown.
#[derive(Clone)]
pub struct Shutdown {
    stage: watch::Receiver<Stage>,
    limit: Duration,
}

/// Listens for SIGINT and SIGTERM. Shutdown starts `delay` after the first signal, and in-flight requests then have
/// `limit` to finish. A second signal exits the process with status 130.
pub fn signal(delay: Duration, limit: Duration, audit: AuditQueue) -> std::io::Result<Shutdown> {
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    let (sender, stage) = watch::channel(Stage::Serving);
    tokio::spawn(async move {
        either(&mut interrupt, &mut terminate).await;
        tracing::info!(target: "baokit", "received a signal; shutting down");
        let _ = sender.send(Stage::Announced);
        if timeout(delay, either(&mut interrupt, &mut terminate)).await.is_err() {
            let _ = sender.send(Stage::Draining);
            either(&mut interrupt, &mut terminate).await;
        }
        // A second signal exits immediately, after flushing the audit events of completed requests.
        let _ = audit.finish(Duration::from_secs(1));
        std::process::exit(130);
    });
    Ok(Shutdown { stage, limit })
}

async fn either(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

impl Shutdown {
    /// Waits until shutdown starts.
    pub fn started(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut stage = self.stage.clone();
        async move {
            let _ = stage.wait_for(|stage| *stage == Stage::Draining).await;
        }
    }

    /// Returns `true` if shutdown has been announced or has started.
    pub fn is_announced(&self) -> bool {
        *self.stage.borrow() != Stage::Serving
    }

    /// Returns how long in-flight requests have to finish.
    pub fn limit(&self) -> Duration {
        self.limit
    }
}
