//! Tells a slow cluster from a hung one. A readiness check must respond within a second, so it can't wait for a slow
//! cluster, and a load balancer would drop every instance although their requests succeed. After a timeout, a
//! background task therefore repeats the probe with more time, and its result stands in for later timeouts.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use baokit_core::uri::Provider;
use baokit_core::{Host, Result};

use super::{Enforcer, Limits, Requirement, probe};
use crate::policy::Store;

const PATIENT: Limits = Limits { timeout: Duration::from_secs(5), hedge_delay: Duration::from_millis(750) };
/// The pause between two patient probes.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a result is valid. It outlasts the pause and the next probe.
const MAX_AGE: Duration = Duration::from_secs(7);
/// How long the task continues after the last timeout. If one quick response stopped it, a cluster that is slow only
/// some of the time would keep failing the check.
const LINGER: Duration = Duration::from_secs(60);

/// A request to the host to run [`Enforcer::probe_patiently`]. A cluster has at most one at a time.
#[derive(Debug)]
pub struct PatientProbe(Arc<Provider>);

type Spawn = Box<dyn Fn(PatientProbe) + Send + Sync>;

/// The patient probes of all clusters.
#[derive(Default)]
pub(super) struct PatientProbes {
    /// `None` if the host has no background tasks. It is called without the lock, so a panic corrupts nothing.
    spawn: Option<AssertUnwindSafe<Spawn>>,
    clusters: Mutex<BTreeMap<Provider, SlowCluster>>,
}

/// A cluster whose quick probe has timed out.
#[derive(Default)]
struct SlowCluster {
    last_timeout: Duration,
    last_result: Option<(Duration, Result<()>)>,
    /// Dangles once the task has ended or was cancelled.
    task: Weak<Provider>,
}

impl PatientProbes {
    /// Starts the cluster's task unless it is running, and returns its result if that is recent.
    pub fn after_timeout(&self, provider: Provider, now: Duration) -> Option<Result<()>> {
        let AssertUnwindSafe(spawn) = self.spawn.as_ref()?;
        let mut clusters = self.lock();
        let cluster = clusters.entry(provider).or_default();
        cluster.last_timeout = now;
        let recent = cluster.last_result.clone().filter(|(at, _)| now.saturating_sub(*at) < MAX_AGE);
        if cluster.task.strong_count() == 0 {
            let task = Arc::new(provider);
            cluster.task = Arc::downgrade(&task);
            drop(clusters);
            spawn(PatientProbe(task));
        }
        recent.map(|(_, result)| result)
    }

    /// Replaces the result that stands in for the cluster's timeouts, if it has had any.
    pub fn record(&self, provider: Provider, now: Duration, result: Result<()>) {
        if let Some(cluster) = self.lock().get_mut(&provider) {
            cluster.last_result = Some((now, result));
        }
    }

    fn is_needed(&self, provider: Provider, now: Duration) -> bool {
        self.lock().get(&provider).is_some_and(|cluster| now.saturating_sub(cluster.last_timeout) < LINGER)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Provider, SlowCluster>> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Keeps the instance ready while OpenBao is slow. `spawn` must start a task that calls
    /// [`probe_patiently`](Self::probe_patiently) until it returns `false`. It is public for the native host, and isn't
    /// part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn patient_probes(mut self, spawn: impl Fn(PatientProbe) + Send + Sync + 'static) -> Self {
        self.readiness.patient.spawn = Some(AssertUnwindSafe(Box::new(spawn)));
        self
    }

    /// Checks a slow cluster and its login once, then pauses. Returns `true` if it should be called again.
    #[doc(hidden)]
    pub async fn probe_patiently(&self, task: &PatientProbe) -> bool {
        let provider = *task.0;
        let Some(client) = self.clients.get(&provider) else { return false };
        let checks = async {
            probe(&self.host, client, Requirement::Unsealed, PATIENT).await?;
            client.check_login(PATIENT.timeout).await
        };
        let result = checks.await;
        if result.is_ok() {
            self.mark_up(client);
        }
        self.readiness.patient.record(provider, self.now(), result);
        self.host.sleep(PAUSE).await;
        self.readiness.patient.is_needed(provider, self.now())
    }
}
