//! Shutdown: a signal announces it. Later no more connections are accepted, and the requests in flight have a limited
//! time.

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
    /// Load balancers are told to send requests elsewhere.
    Announced,
    Begun,
}

/// The shutdown, which a signal starts.
#[derive(Clone)]
pub struct End {
    stage: watch::Receiver<Stage>,
    limit: Duration,
}

/// Listens for SIGINT and SIGTERM. The shutdown begins after this delay.
pub fn signal(delay: Duration, limit: Duration, audit: AuditQueue) -> std::io::Result<End> {
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    let (tell, stage) = watch::channel(Stage::Serving);
    tokio::spawn(async move {
        either(&mut interrupt, &mut terminate).await;
        tracing::info!(target: "baokit", "received a signal: the service shuts down");
        let _ = tell.send(Stage::Announced);
        if timeout(delay, either(&mut interrupt, &mut terminate)).await.is_err() {
            let _ = tell.send(Stage::Begun);
            either(&mut interrupt, &mut terminate).await;
        }
        // A second signal ends the program at once. Only the audit of what is done is still written.
        let _ = audit.finish(Duration::from_secs(1));
        std::process::exit(130);
    });
    Ok(End { stage, limit })
}

async fn either(interrupt: &mut Signal, terminate: &mut Signal) {
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

impl End {
    /// Waits until the shutdown begins.
    pub fn begins(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut stage = self.stage.clone();
        async move {
            let _ = stage.wait_for(|stage| *stage == Stage::Begun).await;
        }
    }

    /// Whether the shutdown is announced or has begun.
    pub fn is_near(&self) -> bool {
        *self.stage.borrow() != Stage::Serving
    }

    /// How long the requests in flight have.
    pub fn limit(&self) -> Duration {
        self.limit
    }
}
