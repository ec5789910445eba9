//! Watches in the workload. Every delivered version is recorded, and every watch eventually stops.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use baokit_core::{Client, Code};

use crate::cluster::simulation_time;
use crate::history::{Notification, OpId, Outcome};
use crate::network::SimulatedHost;
use crate::operations::failed;
use crate::tally::Event;
use crate::world::World;

/// How long a watch continues after healing: enough for the last rotation to finish and for the latest
/// version to be delivered.
const WATCH_AFTER_HEALING: Duration = Duration::from_secs(80);

/// The delay before retrying after an error.
const PAUSE: Duration = Duration::from_secs(1);

/// Errors that core treats as permanent but that are transient here: a node lacked the policy or mount, a body
/// was truncated, or a standby behind the load balancer redirected to a node that the client doesn't know.
const TRANSIENT: [Code; 4] =
    [Code::PermissionDenied, Code::MountNotFound, Code::MalformedAnswer, Code::RedirectRefused];

/// Records the versions that one watch delivers.
pub(crate) struct Watcher {
    world: Rc<World>,
    op: OpId,
}

impl Watcher {
    pub(crate) fn new(world: &Rc<World>, op: OpId) -> Self {
        Self { world: world.clone(), op }
    }

    /// Watches a secret for `duration`, or until the end of the run if that is `None`.
    pub(crate) async fn watch(
        &self,
        client: &Client<SimulatedHost>,
        uri: &str,
        every: Duration,
        duration: Option<Duration>,
    ) -> Outcome {
        let mut end = pin!(self.end(duration));
        let mut work = pin!(self.follow(client, uri, every));
        poll_fn(|context| match work.as_mut().poll(context) {
            Poll::Ready(outcome) => Poll::Ready(outcome),
            Poll::Pending => end.as_mut().poll(context).map(|()| Outcome::Done),
        })
        .await
    }

    async fn end(&self, duration: Option<Duration>) {
        let Some(duration) = duration else {
            while !self.world.healed.get() {
                self.world.clock.sleep(PAUSE).await;
            }
            return self.world.clock.sleep(WATCH_AFTER_HEALING).await;
        };
        self.world.clock.sleep(duration).await;
    }

    /// Records each version until a permanent error occurs.
    async fn follow(&self, client: &Client<SimulatedHost>, uri: &str, every: Duration) -> Outcome {
        let mut watch = match client.watch(uri) {
            Ok(watch) => watch.every(every),
            Err(error) => return failed(&error),
        };
        loop {
            let requested_at = self.world.now();
            match client.next_version(&mut watch).await {
                Ok(version) => self.record(version.version(), version.created_time(), requested_at),
                Err(error) if TRANSIENT.contains(&error.code()) => self.world.clock.sleep(PAUSE).await,
                Err(error) => return failed(&error),
            }
        }
    }

    fn record(&self, version: u64, created_time: &str, requested_at: Duration) {
        let world = &self.world;
        world.note(Event::VersionNotified);
        world.trace(|| format!("op {} receives version {version}, created {created_time}", self.op.0));
        // A timestamp that doesn't parse must not match any log entry.
        let created = simulation_time(created_time).unwrap_or(Duration::MAX);
        let notified =
            Notification { op: self.op, version, created, requested_at, at: world.now(), length: world.log_length() };
        world.history.borrow_mut().notified.push(notified);
    }
}
