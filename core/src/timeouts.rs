//! The time limits of attempts and connections.
//!
//! A limit says when a request may be sent again. It doesn't cancel the oldest attempt, and it is extended while the
//! server is only slow ([`silence`]).
//!
//! A node that hangs can only be detected by a timeout, so a first attempt gets little time. But a slow link also
//! causes timeouts, and retries compete for its bandwidth. So the limits adapt, as TCP's retransmission timeout does: a
//! limit grows when it expires, and later requests get more time if recent ones needed it.
//!
//! | limit | first | after it expires |
//! |---|---|---|
//! | an attempt that another node can take over | 1 s at each of up to three nodes | 5 s, 10 s, 20 s… |
//! | a read at the [`leader`] | 1 s | a fallback to a standby |
//! | a wrapped read | 5 s, or half of the remaining time | 10 s, 20 s… |
//! | any other attempt that can be repeated | 5 s | 10 s, 20 s… |
//! | an attempt that can't be repeated, or is known to be slow | the deadline | |
//! | connecting | 2 s, and less than its attempt | 6 s, 12 s… |
//! | optional work, such as a renewal | 2 s | an [`Extension`] |

pub(crate) mod leader;
pub(crate) mod silence;

use std::time::Duration;

use crate::call::{NodeRequirement, RequestSpec, RetrySafety};
use crate::error::Code;
use crate::http::CONNECT_TIMEOUT;

/// The default time limit of an attempt, before any timeout has raised it.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// The initial time limit of an attempt that can be repeated at another node. OpenBao usually responds within
/// milliseconds.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The time limit after an attempt has exceeded [`ATTEMPT_TIMEOUT`]. Also the highest limit that a call starts with
/// because other calls have timed out.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(10);

/// The time to keep free before the deadline, for one more attempt, when a time limit is raised.
const LAST_ATTEMPT_RESERVE: Duration = Duration::from_secs(1);

/// How many attempts may time out with a short limit before the limit is raised. If this many nodes hang, a cluster of
/// five has no quorum.
const MAX_SHORT_ATTEMPTS: usize = 3;

/// The connect limit after a connect timeout. It is longer than glibc's 5 s timeout for an unresponsive DNS server.
const SLOW_CONNECT_TIMEOUT: Duration = Duration::from_secs(6);

/// The initial time limit of optional work: renewing a valid token, or refreshing a cached secret.
const OPTIONAL_WORK_TIMEOUT: Duration = Duration::from_secs(2);

/// The shortest time limit of a background job. No caller waits for it, so a short `timeout` would only make it abandon
/// requests that a slow server still executes.
pub(crate) const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(30);

/// If work times out even with an [`Extension`], no other extension is granted for this long.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(60);

/// The time in which a remembered latency halves, once responses are faster again.
const LATENCY_HALF_LIFE: Duration = Duration::from_secs(60);

/// The time limits of one attempt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limits {
    /// The limit for the whole attempt, unless the call's deadline comes first.
    pub attempt: Duration,
    /// The limit for connecting: DNS, the proxy and the TLS handshake. It is shorter than `attempt`, so that a slow
    /// connection can be told from a slow node.
    pub connect: Duration,
}

/// The limit that ended an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpiredLimit {
    Attempt,
    Connect,
}

/// Selects the time limit that an attempt gets before any timeout has raised it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum InitialLimit {
    /// [`SHORT_TIMEOUT`], for a request that can be repeated at another node.
    Short,
    /// The default: [`ATTEMPT_TIMEOUT`].
    Ordinary,
    /// For a read with response wrapping. It gets more time than `Short`, because OpenBao may keep the wrapped copy of
    /// the secret forever if the client abandons the read.
    Wrapped,
    /// A read waits this long for the leader, and then falls back to a standby.
    UntilFallback(Duration),
    /// The operation chose this limit, for example to keep time for checking or repeating the request.
    SetByOperation(Duration),
    /// Up to 20 s of the read's time, because the previous read needed all or most of its own. Keeping an attempt open
    /// doesn't help if its connect limit ends it, or if retries take the bandwidth that its download needs.
    Long,
}

/// How far a series of timeouts has raised the limits. `attempt` and `connect` are zero until they first grow.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Growth {
    attempt: Duration,
    connect: Duration,
    /// The number of attempts that timed out with a limit below [`ATTEMPT_TIMEOUT`].
    short_attempts: u8,
    /// The number of consecutive attempts that failed to connect within a limit of at most [`CONNECT_TIMEOUT`].
    short_connects: u8,
}

impl Growth {
    /// Returns `true` if the connect limit has grown since the last response.
    pub fn is_connecting_slowly(&self) -> bool {
        !self.connect.is_zero()
    }

    /// Records that one of `limits` has expired. `nodes` is the number of configured addresses. Returns `true` if the
    /// expired limit is raised for the next attempt.
    pub fn record(&mut self, expired: ExpiredLimit, limits: Limits, nodes: usize) -> bool {
        match expired {
            ExpiredLimit::Attempt => self.grow_attempt(limits.attempt, nodes),
            ExpiredLimit::Connect => self.grow_connect(limits.connect, nodes),
        }
    }

    fn grow_attempt(&mut self, limit: Duration, nodes: usize) -> bool {
        self.short_connects = 0;
        if limit < ATTEMPT_TIMEOUT {
            self.short_attempts = self.short_attempts.saturating_add(1);
            // One node that hangs doesn't mean that the link is slow, so try the others with the short limit first.
            if usize::from(self.short_attempts) < nodes.min(MAX_SHORT_ATTEMPTS) {
                return false;
            }
        }
        self.attempt = self.attempt.max(next_attempt_limit(limit));
        true
    }

    fn grow_connect(&mut self, limit: Duration, nodes: usize) -> bool {
        // A load balancer may pass one TLS handshake to a node that hangs, and the next to a healthy one. So a single
        // address gets as many short attempts as a list of nodes.
        let may_be_load_balancer = nodes == 1 && limit < CONNECT_TIMEOUT;
        let attempts = if may_be_load_balancer { MAX_SHORT_ATTEMPTS } else { nodes.min(MAX_SHORT_ATTEMPTS) };
        if limit <= CONNECT_TIMEOUT {
            self.short_connects = self.short_connects.saturating_add(1);
            if usize::from(self.short_connects) < attempts {
                return false;
            }
        }
        self.connect = self.connect.max(limit.saturating_mul(2)).max(SLOW_CONNECT_TIMEOUT);
        true
    }
}

/// Returns the limit for the next attempt, given that the previous one finished or timed out after `time`.
pub(crate) fn next_attempt_limit(time: Duration) -> Duration {
    ATTEMPT_TIMEOUT.max(time.saturating_mul(2))
}

/// A class of requests whose latency is tracked together. Slow reads raise the limits of all kinds, and slow writes
/// also those of `Other`. The reverse doesn't hold: a slow login or database must not delay the failover of reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    Read,
    /// A write with check-and-set, or a read with response wrapping, which only the leader can serve.
    Write,
    Other,
}

impl RequestKind {
    fn for_request(spec: &RequestSpec) -> Self {
        match spec.needs() {
            NodeRequirement::AnyNode => Self::Read,
            NodeRequirement::Leader if spec.may_time_out_early() => Self::Write,
            NodeRequirement::Leader => Self::Other,
        }
    }
}

/// How long one kind of request has recently taken.
#[derive(Clone, Copy, Debug, Default)]
struct Latency {
    /// The highest recent latency. Each faster response lowers it by an eighth, and halves it for each
    /// [`LATENCY_HALF_LIFE`] since the previous response.
    peak: Duration,
    last: Duration,
    /// When the last response arrived.
    updated: Option<Duration>,
}

impl Latency {
    fn record(&mut self, time: Duration, now: Duration) {
        if time < self.peak {
            let idle = now.saturating_sub(self.updated.unwrap_or(now));
            let halvings = (idle.as_secs() / LATENCY_HALF_LIFE.as_secs()).min(16);
            self.peak = self.peak.saturating_mul(7) / (8 << halvings);
        }
        self.peak = self.peak.max(time);
        self.last = time;
        self.updated = Some(now);
    }
}

/// Returns a time limit, with a safety margin, for a request that is expected to take `time`.
fn with_headroom(time: Duration) -> Duration {
    // On a new connection, a request takes up to four round trips: DNS, TCP, TLS and the request itself.
    time.saturating_mul(4).min(ATTEMPT_TIMEOUT).max(time.saturating_mul(2))
}

/// What a client has learned about the speed of its link and its servers.
#[derive(Debug, Default)]
pub(crate) struct Timeouts {
    reads: Latency,
    writes: Latency,
    others: Latency,
    /// The latency of the last request that is known to have opened a new connection.
    new_connection_latency: Duration,
    /// Whether a request on a new connection has ever taken [`CONNECT_TIMEOUT`] or longer. A later fast request doesn't
    /// reset this: some hosts can't close idle connections, so that request may have reused one.
    pub has_connected_slowly: bool,
    /// The raised connect limit that was in effect when a request last got a response after connect timeouts.
    slow_connect_limit: Duration,
    /// How far the limits have grown since the last response. It is shared because, in an outage, each probe may come
    /// from a different call, so per-call limits would never grow.
    shared_growth: Growth,
    /// Whether a read has used up all or most of its time, and no response has arrived since.
    needs_long_attempt: bool,
    /// Whether the server's queue may be longer than [`silence::COPY_DELAY`]. Every request would then be sent twice,
    /// and the queue would never drain.
    is_congested: bool,
    /// When a limit last expired.
    pub last_expiry: Option<Duration>,
    /// Until when attempts wait for a server that is slow but alive.
    pub slow_server_until: Duration,
}

impl Timeouts {
    /// Returns the limits of the next attempt of `spec`. `growth` is how far the request's earlier timeouts have raised
    /// them, and `left` is the time until its deadline.
    pub fn limits(&self, spec: &RequestSpec, first: InitialLimit, growth: &Growth, left: Duration) -> Limits {
        let kind = RequestKind::for_request(spec);
        // Cap the time that past latencies grant, so that one slow request in the past doesn't use up the time needed
        // for a failover. The cap is higher if the latest requests were slow too.
        let expected = self.expected_latency(kind);
        let max_allowance = ATTEMPT_TIMEOUT.max(left / 2).max(expected.saturating_add(expected / 4));
        let allowance = self.allowance(kind).min(max_allowance);

        // Keep the last second for one more attempt, in case this request is lost in an outage that ends meanwhile.
        let before_last_attempt = left.saturating_sub(LAST_ATTEMPT_RESERVE);
        let inherited = self.shared_growth.attempt.min(LONG_TIMEOUT);
        let raised = growth.attempt.max(inherited).max(self.time_to_connect(growth));
        let needed = raised.min(before_last_attempt.max(ATTEMPT_TIMEOUT)).max(allowance);
        let attempt = match first {
            InitialLimit::Short => needed.max(SHORT_TIMEOUT),
            InitialLimit::Ordinary => needed.max(ATTEMPT_TIMEOUT),
            InitialLimit::Wrapped => needed.max(SHORT_TIMEOUT).max(ATTEMPT_TIMEOUT.min(left / 2)),
            InitialLimit::UntilFallback(limit) => limit,
            InitialLimit::SetByOperation(limit) => needed.max(limit),
            InitialLimit::Long => {
                let attempt = left.min(2 * LONG_TIMEOUT);
                return Limits { attempt, connect: attempt.saturating_sub(attempt / 10) };
            }
        };

        // Set no limit if cancelling the request would gain nothing: it can't be repeated, or the server would keep
        // working on it.
        let is_set_by_operation = matches!(first, InitialLimit::SetByOperation(_));
        let is_unlimited = spec.is_expensive || (spec.replay == RetrySafety::Unsafe && !is_set_by_operation);
        let attempt = if is_unlimited { Duration::MAX } else { attempt };

        let remembered = self.slow_connect_limit.min(if is_set_by_operation { attempt } else { allowance });
        let connect = self.raised_connect_limit(growth).min(before_last_attempt).max(remembered).max(CONNECT_TIMEOUT);
        // The connect timeout must fire before the attempt's limit and the deadline. Only a connect timeout proves that
        // a change was never sent; after any other timeout, its outcome must be reported as indeterminate.
        let end = if spec.replay == RetrySafety::Harmless { attempt } else { attempt.min(left) };
        Limits { attempt, connect: connect.min(end.saturating_sub(end / 10)) }
    }

    /// Returns the connect limit as raised by the timeouts of this request or of others. Zero if it wasn't raised.
    fn raised_connect_limit(&self, growth: &Growth) -> Duration {
        growth.connect.max(self.shared_growth.connect.min(2 * SLOW_CONNECT_TIMEOUT))
    }

    /// Returns the time for a slow connection and the request that follows it, or zero if connecting isn't slow.
    pub fn time_to_connect(&self, growth: &Growth) -> Duration {
        let connect = self.raised_connect_limit(growth);
        connect.saturating_add(connect / 2)
    }

    /// Returns the highest `metric` among the latencies that predict a request of this `kind`.
    fn max_latency(&self, kind: RequestKind, metric: impl Fn(&Latency) -> Duration) -> Duration {
        // Until the first read completes, a login may be the only measurement of the link, so all kinds of request
        // count.
        let has_read = self.reads.updated.is_some();
        match kind {
            RequestKind::Read if has_read => metric(&self.reads),
            RequestKind::Write if has_read => metric(&self.reads).max(metric(&self.writes)),
            _ => metric(&self.reads).max(metric(&self.writes)).max(metric(&self.others)),
        }
    }

    /// Returns the time that a request may take on a healthy cluster, judging by recent ones.
    pub fn allowance(&self, kind: RequestKind) -> Duration {
        let peak = self.max_latency(kind, |latency| latency.peak);
        // Leave time to open a new connection, even if recent requests reused one.
        let connecting = self.new_connection_latency.saturating_add(self.new_connection_latency / 2);
        with_headroom(peak).max(connecting.min(peak.saturating_mul(4)))
    }

    /// Like [`Self::allowance`], for a read that has to open a connection.
    pub fn allowance_to_connect(&self) -> Duration {
        with_headroom(self.new_connection_latency).max(self.allowance(RequestKind::Read))
    }

    /// Returns how long the next request probably takes.
    pub fn expected_latency(&self, kind: RequestKind) -> Duration {
        self.max_latency(kind, |latency| latency.last)
    }

    /// Returns the time limit for optional work, such as a renewal, that consists of the given number of `requests`.
    pub fn optional_work_limit(&self, kind: RequestKind, requests: u32) -> Duration {
        OPTIONAL_WORK_TIMEOUT.max(self.allowance(kind).saturating_mul(requests))
    }

    /// Returns the time limit of a change that can't be repeated. The rest of `left`, the time until the deadline, is
    /// kept for a read that checks whether the change was applied.
    pub fn limit_before_check(left: Duration) -> Duration {
        ATTEMPT_TIMEOUT.max(left / 2)
    }

    /// Records any response, even an error, that took `time`. Resets the connect limit of the request's `growth`.
    pub fn record_response(&mut self, growth: &mut Growth, time: Duration) {
        if time < SHORT_TIMEOUT {
            // A fast response shows that earlier timeouts came from a node that hangs, not from a slow link. Keep
            // attempts short, because a new leader may be ready at any moment.
            growth.attempt = growth.attempt.min(ATTEMPT_TIMEOUT);
        }
        let connect = self.raised_connect_limit(growth);
        if !connect.is_zero() {
            self.slow_connect_limit = connect;
        }
        self.shared_growth = Growth::default();
        self.needs_long_attempt = false;
        growth.connect = Duration::ZERO;
        growth.short_connects = 0;
    }

    /// Records that a request took `time` on a new connection.
    pub fn record_connection(&mut self, time: Duration) {
        self.new_connection_latency = time;
        self.has_connected_slowly |= time >= CONNECT_TIMEOUT;
    }

    /// Records that a node took `time` to serve `spec`.
    pub fn record_latency(&mut self, spec: &RequestSpec, time: Duration, now: Duration) {
        if !spec.has_typical_latency() {
            return;
        }
        match RequestKind::for_request(spec) {
            // A status request measures the link but not the storage, so it may raise the limits but not lower them.
            _ if spec.is_node_status => {
                self.reads.peak = self.reads.peak.max(time);
                self.reads.last = self.reads.last.max(time);
            }
            RequestKind::Read => self.reads.record(time, now),
            RequestKind::Write => self.writes.record(time, now),
            RequestKind::Other => self.others.record(time, now),
        }
    }

    /// Records an expired limit for the whole client, so that other calls start with the raised limit too.
    pub fn share_expiry(&mut self, expired: ExpiredLimit, limits: Limits, nodes: usize) {
        self.shared_growth.record(expired, limits, nodes);
    }

    /// Records that a read, which started at `began`, has failed with `code`.
    pub fn record_failed_read(&mut self, began: Duration, code: Code) {
        let got_no_response = matches!(code, Code::DeadlineExceeded | Code::ServerUnreachable);
        self.needs_long_attempt |= got_no_response && self.last_expiry > Some(began);
    }

    /// Records a read that outlasted its limit, and succeeded with little time to spare. Its latency was capped at that
    /// limit, so the next read would fall back too early, and then share a slow link with its own fallback.
    pub fn record_barely_timely_read(&mut self) {
        self.needs_long_attempt = true;
    }

    /// Returns `true` if a read should start with [`InitialLimit::Long`]. Only one read gets `true`, because a node
    /// that hangs looks like a slow link.
    pub fn claim_long_attempt(&mut self) -> bool {
        std::mem::take(&mut self.needs_long_attempt)
    }

    /// Records that every node has just timed out with a short limit. The next request then starts with
    /// [`ATTEMPT_TIMEOUT`], instead of trying each node with the short limit again.
    pub fn record_all_nodes_timed_out(&mut self) {
        self.shared_growth.attempt = self.shared_growth.attempt.max(ATTEMPT_TIMEOUT);
    }
}

/// Grants more time to optional work that has timed out, which would otherwise never finish on a slow link. A hung
/// server looks the same as a slow link, so at most one call per minute gets the extra time.
#[derive(Debug, Default)]
pub(crate) struct Extension {
    not_before: Duration,
}

impl Extension {
    /// Returns the extended limit of a call with this `timeout`.
    pub fn limit(timeout: Duration) -> Duration {
        (timeout / 3).max(LONG_TIMEOUT)
    }

    /// Claims the extension for work that starts now. Returns `false` if it was claimed too recently.
    pub fn take(&mut self, now: Duration) -> bool {
        let is_available = now >= self.not_before;
        if is_available {
            self.not_before = now.saturating_add(EXTENSION_INTERVAL);
        }
        is_available
    }

    /// Makes the extension available again, because the work that got it has finished.
    pub fn give_back(&mut self) {
        self.not_before = Duration::ZERO;
    }
}
