//! Audit events, hashed resource references, and metrics. See `docs/secrets-api.md` in the repository for all events,
//! fields and metrics.
//!
//! Every operation records one event per secret, whether it succeeds, is denied or fails. A move also records the read
//! of its source. Events go to the host's [`Sink`]s and to subscribers, and the latest [`RECENT_EVENTS`] are kept in
//! memory. A sink failure increments `audit_sink_failed_total` but doesn't fail the operation. With `AUDIT_REQUIRED`,
//! later operations are rejected and the service isn't ready until the sink recovers.

mod client_metrics;
mod event;
mod metrics;
mod monitored;
mod recent;
mod reference;
mod time;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

pub use self::event::{Effect, Event, Kind, KvVersion, MAX_TEXT, MAX_VERSIONS};
pub use self::metrics::{MILLISECONDS, Metrics, SECONDS};
pub use self::recent::{Delivery, Page, RECENT_EVENTS, Subscription};
pub use self::reference::References;
pub use self::time::rfc3339;

pub(crate) use self::client_metrics::render as render_client_metrics;
use self::monitored::MonitoredSink;
use self::recent::Recent;
use crate::caller::{Caller, SenderKey};
use crate::policy::pdp::parts;
use crate::purpose::Purpose;
use crate::settings::Settings;
use crate::shared::Shared;

/// A destination for audit events, such as a file or a logging system.
pub trait Sink: Shared {
    /// Records one event. This blocks the request, so a slow sink should use a queue.
    ///
    /// # Errors
    /// [`SinkFailed`] if the event was or may have been lost. The operation continues regardless.
    fn record(&self, event: &Event) -> Result<(), SinkFailed>;

    /// Returns whether the sink is failing now, if it can tell without recording an event. A sink that writes in the
    /// background should implement this, and must not block.
    ///
    /// With the default, `None`, the sink is failing if [`record`](Self::record) last failed. With `AUDIT_REQUIRED`,
    /// each readiness check then passes that event to it again.
    fn is_failing(&self) -> Option<bool> {
        None
    }
}

impl<S: Sink + ?Sized> Sink for Box<S> {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        (**self).record(event)
    }

    fn is_failing(&self) -> Option<bool> {
        (**self).is_failing()
    }
}

/// A sink failed to record an event. The sink is responsible for reporting the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an audit sink could not record an event")]
pub struct SinkFailed;

/// The audit log. It sends events to sinks and keeps the latest in memory.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use std::time::Duration;
///
/// use baokit::service::audit::{Audit, Effect, Event, Kind, Sink, SinkFailed};
/// use baokit::service::caller::Caller;
/// use baokit::service::purpose::Purpose;
/// use baokit::service::settings::Settings;
///
/// struct Printer;
///
/// impl Sink for Printer {
///     fn record(&self, event: &Event) -> Result<(), SinkFailed> {
///         println!("{}", serde_json::to_string(event).map_err(|_| SinkFailed)?);
///         Ok(())
///     }
/// }
///
/// # fn main() -> baokit_core::Result<()> {
/// let settings = Settings::from_lookup(|_| None)?;
/// let random = [7; 32]; // use the host's random number generator
/// let audit = Audit::new(&settings, random).with_sink(Printer);
///
/// let (uri, now) = ("openbao+kv2://secret/app/api", Duration::from_secs(1_767_225_600));
/// let event = audit.event(Kind::Permit, Effect::Permit, Purpose::Execute, &Caller::anonymous(), Some(uri), now);
/// audit.record(event);
/// assert_eq!(audit.recent(Some("SECRET_PERMIT"), 0, 10).total, 1);
/// # Ok(())
/// # }
/// ```
pub struct Audit {
    tenant: String,
    references: References,
    sample: u32,
    hits: AtomicU32,
    sinks: Vec<MonitoredSink>,
    recent: Arc<Recent>,
    metrics: Metrics,
}

impl Audit {
    /// Creates an audit log. `random` must be securely generated, since it keys the hashes if `TENANT_SALT` is unset.
    #[must_use]
    pub fn new(settings: &Settings, random: [u8; 32]) -> Self {
        // Derive the source ID from `random`, without revealing the bytes themselves.
        let source_id = References::new(None, random).salt_id().to_owned();
        Self {
            tenant: settings.tenant_id.clone(),
            references: References::new(settings.salt.as_ref(), random),
            sample: settings.sample_cache_hits.max(1),
            hits: AtomicU32::new(0),
            sinks: Vec::new(),
            recent: Arc::new(Recent::new(source_id)),
            metrics: Metrics::default(),
        }
    }

    /// Adds a sink.
    #[must_use]
    pub fn with_sink(mut self, sink: impl Sink + 'static) -> Self {
        self.sinks.push(MonitoredSink::new(Box::new(sink)));
        self
    }

    /// Replaces the metrics, for example to add labels for host-registered providers.
    pub(crate) fn with_metrics(mut self, metrics: Metrics) -> Self {
        self.metrics = metrics;
        self
    }

    /// Returns the hasher that computes `resource_ref` and `secret_ref` values.
    #[must_use]
    pub fn references(&self) -> &References {
        &self.references
    }

    /// Returns the metrics.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Builds an event from the caller and the settings. `resource` is the canonical URI, of which only hashes are
    /// kept, and `now` is the time since the Unix epoch. Set the remaining fields before recording it.
    #[must_use]
    pub fn event(
        &self,
        kind: Kind,
        effect: Effect,
        purpose: Purpose,
        caller: &Caller,
        resource: Option<&str>,
        now: Duration,
    ) -> Event {
        let (cnf_jkt, mtls_thumbprint) = match &caller.sender_key {
            Some(SenderKey::Jkt(thumbprint)) => (Some(thumbprint.clone()), None),
            Some(SenderKey::CertificateThumbprint(thumbprint)) => (None, Some(thumbprint.clone())),
            None => (None, None),
        };
        let context = &caller.context;
        Event {
            event: kind,
            ts: rfc3339(now),
            tenant_id: self.tenant.clone(),
            caller_tenant: None,
            subject: caller.subject().to_owned(),
            subject_unproven: false,
            issuer: caller.issuer.clone(),
            client_id: caller.client_id.clone(),
            purpose,
            effect,
            resource_ref: resource.map(|resource| self.references.of(resource)),
            salt_id: self.references.salt_id().to_owned(),
            decision_id: None,
            policy_version: None,
            kv_version: None,
            code: None,
            system_id: context.system_id.clone(),
            workflow_run_id: context.workflow_run_id.clone(),
            node_id: context.node_id.clone(),
            correlation_id: context.correlation_id.clone(),
            trace_id: context.trace_id.clone().or_else(|| Some(context.trace_parent.as_ref()?.trace_id().to_owned())),
            cnf_jkt,
            mtls_thumbprint,
            token_jti: caller.token_jti.clone(),
            sampled: 1,
            secret_ref: resource.map(|resource| self.references.of(parts(resource).0)),
            kv_version_count: None,
            source_id: String::new(),
            sequence: 0,
        }
    }

    /// Records an event, and sets its `source_id` and `sequence`. This is infallible and only blocks on the sinks, so
    /// it is safe to call from `Drop`.
    pub fn record(&self, event: Event) {
        let recorded = self.recent.push(event.bounded());
        for sink in &self.sinks {
            if sink.record(&recorded).is_err() {
                self.metrics.sink_failed();
            }
        }
    }

    /// Returns `true` if a sink is failing. See [`Sink::is_failing`].
    #[must_use]
    pub fn is_failing(&self) -> bool {
        self.sinks.iter().any(MonitoredSink::is_failing)
    }

    /// Retries the sinks that failed, and returns `true` if all work. Failures are counted, so that alerts keep firing
    /// after load balancers have stopped sending requests.
    pub(crate) fn probe(&self) -> bool {
        self.sinks.iter().for_each(MonitoredSink::retry);
        let is_failing = self.is_failing();
        if is_failing {
            self.metrics.sink_failed();
        }
        !is_failing
    }

    /// Records an event for an operation that used a stored permit. Returns `false` if sampling skipped the event.
    ///
    /// One in every `AUDIT_SAMPLE_CACHE_HIT_N` [`Kind::Permit`] events is recorded, starting with the first. Events of
    /// other kinds are always recorded.
    pub fn record_hit(&self, mut event: Event) -> bool {
        if event.event == Kind::Permit {
            let next = |hits: u32| Some(if hits + 1 >= self.sample { 0 } else { hits + 1 });
            let hits = self.hits.try_update(Ordering::Relaxed, Ordering::Relaxed, next).unwrap_or_default();
            if hits != 0 {
                return false;
            }
            event.sampled = self.sample;
        }
        self.record(event);
        true
    }

    /// Returns a page of the last [`RECENT_EVENTS`] events, newest first. `filter` matches a substring of a string
    /// field, such as the kind, subject or code.
    #[must_use]
    pub fn recent(&self, filter: Option<&str>, offset: usize, limit: usize) -> Page {
        self.recent.page(filter, offset, limit)
    }

    /// Subscribes to new events, or resumes after a [`Delivery::id`] (`Last-Event-ID`). If that event is no longer in
    /// memory or came from another process, the subscription starts at the oldest event in memory.
    #[must_use]
    pub fn subscribe(&self, after: Option<&str>) -> Subscription {
        Subscription::new(Arc::clone(&self.recent), after)
    }
}

impl fmt::Debug for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { tenant, references, sinks, .. } = self;
        let sinks = sinks.len();
        f.debug_struct("Audit")
            .field("tenant", tenant)
            .field("references", references)
            .field("sinks", &sinks)
            .finish_non_exhaustive()
    }
}
