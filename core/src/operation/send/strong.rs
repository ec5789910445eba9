//! Strong reads: reads that no stale node can serve.
//!
//! A strong read requests a wrapped response and unwraps it. Wrapping writes to the cluster's log, so a standby
//! forwards the request and a deposed leader fails.
//!
//! A missing secret has nothing to wrap, so a stale node can send that 404. The read then sends a [`probe`], a small
//! write that only the leader can complete, and reads again at the address that passed. A load balancer may still
//! choose another node, so behind one address the read waits for several 404s.
//!
//! ```text
//! Read ──────┬─ a wrapping token ─────────────────────► Unwrap
//!            ├─ a 404 or a 500, before any probe ─────► Probe
//!            ├─ a 404 ────────────────────────────────► Read, or Done if it is the last one required
//!            └─ a 500 ────────────────────────────────► Read, or Probe for a plain read if no node can wrap it
//! Unwrap ────► Done; after a failure Unwrap or Read; with a control group Probe for a plain read
//! Probe ─────► Read or PlainRead; after a 500 Probe, and finally StandbysOnly
//! PlainRead ─► Done, or Probe if another node may have responded
//! ```
//!
//! The request loop handles elections, timeouts and rate limits for each of these requests.
//!
//! A write of one Raft entry before the read, such as `DELETE cubbyhole/NAME`, would be cheaper. But batch tokens have
//! no cubbyhole, and each way to tie the read to that write has a hole:
//!
//! - **Requiring its index.** A deposed leader stamps its response after the read, and can catch up in between. In 62
//!   pauses of a real leader, 9 of 175 stale responses had such an index.
//! - **Two reads that agree.** Five nodes can have two deposed leaders, and a 404 has no index.
//! - **Reading at the same address, without forwarding.** That address may be a load balancer.

mod probe;
mod unwrap;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use self::probe::PassedProbe;
use self::unwrap::Unwraps;
use super::{CallResponse, Operation};
use crate::call::{RequestSpec, wrapping};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::route::leader::StandbyMode;
use crate::route::{Route, Routing};
use crate::rules::Rule;
use crate::secret::SecretValue;
use crate::session::breaker::PROBE_INTERVAL;

/// The TTL of a strong read's wrapping token. The token is unwrapped immediately, so the TTL hardly matters. An unusual
/// value distinguishes this token from one that a control group returns with its own TTL.
const WRAP_TTL_SECONDS: u64 = 61;

/// How many 404s after a probe settle a read behind a load balancer. They needn't be consecutive, because beside a
/// deposed leader they never would be.
const NOT_FOUND_READS: usize = 3;

/// The same number for a secret that probably exists.
const UNEXPECTED_NOT_FOUND_READS: usize = 10;

/// How often wrapping must fail after a probe, behind a load balancer, before the read goes without it.
const MAX_FAILURES_TO_WRAP: u32 = 10;

/// How many rejections after a probe are ignored behind a load balancer.
const MAX_REJECTIONS: u32 = 3;

/// How many 500s behind a load balancer are retried without a pause. Standbys before OpenBao 2.6.2 send them, so a
/// healthy cluster can take several attempts, and pauses would use up a short timeout.
const QUICK_RETRIES: u32 = 15;

impl<H: Host> Operation<'_, H> {
    /// Sends a strong read. If only standbys respond, it retries until the deadline.
    pub(crate) async fn read_strong(&self, spec: &Arc<RequestSpec>) -> Result<CallResponse> {
        let mut strong_read = StrongRead::new(self, spec, StrongOptions::default());
        loop {
            if let Some(read) = strong_read.run().await? {
                return Ok(read);
            }
        }
    }
}

/// What the caller of a strong read knows.
#[derive(Clone, Copy, Default)]
pub(crate) struct StrongOptions<'a> {
    /// The secret's mount, which allows a probe that standbys forward.
    pub mount: Option<&'a str>,
    /// Whether the secret probably exists, for example because the client has seen it.
    pub is_expected: bool,
    /// When to stop early if only standbys respond.
    pub standby_deadline: Option<Duration>,
}

/// The next step of a strong read.
enum Step {
    Read,
    Unwrap(SecretValue),
    Probe,
    PlainRead,
    Done(CallResponse),
    /// Nodes respond, but none passes a probe.
    StandbysOnly,
}

/// The strongest response that a wrapped read has had, weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    /// Only server errors. No other evidence allows a plain read, whose response may be from any stale node.
    Nothing,
    /// A 404, which a deposed leader can send too, or a damaged response, which may have held a token.
    Unproven,
    /// A wrapping token, which only the leader can create.
    Found,
}

/// The state of one strong read.
pub(crate) struct StrongRead<'a, H> {
    operation: &'a Operation<'a, H>,
    spec: &'a Arc<RequestSpec>,
    options: StrongOptions<'a>,
    /// Whether OpenBao can wrap the response. If not, only a probe vouches for it.
    can_wrap: bool,
    evidence: Evidence,
    /// Whether the last wrapped read returned 404.
    is_missing: bool,
    probe: Option<PassedProbe>,
    /// The number of mount lookups that got a 500.
    failed_lookups: u32,
    /// The 404s after a probe, since the last wrapping token.
    not_found: Vec<CallResponse>,
    /// Whether any request has failed. A load balancer may then reach a stale node.
    has_failed: bool,
    /// The number of times that the read has tried to change its connection.
    reconnects: u32,
    /// The number of 500s that were retried.
    retries: u32,
    unwraps: Unwraps,
}

impl<'a, H: Host> StrongRead<'a, H> {
    pub fn new(operation: &'a Operation<'a, H>, spec: &'a Arc<RequestSpec>, options: StrongOptions<'a>) -> Self {
        Self {
            operation,
            spec,
            options,
            can_wrap: allows_wrapping(spec),
            evidence: Evidence::Nothing,
            is_missing: false,
            probe: None,
            failed_lookups: 0,
            not_found: Vec::new(),
            has_failed: false,
            reconnects: 0,
            retries: 0,
            unwraps: Unwraps::default(),
        }
    }

    /// Returns `true` if the last wrapped read found the secret missing.
    pub fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Returns `true` if the read has begun to confirm the 404 for an expected secret, and nothing has contradicted it.
    pub fn is_confirming_404(&self) -> bool {
        self.options.is_expected && !self.not_found.is_empty() && self.evidence != Evidence::Found
    }

    /// Reads from the leader. Returns `None` if the only responses come from standbys that can't forward the request,
    /// as before OpenBao 2.6.2. Calling it again continues the read.
    pub async fn run(&mut self) -> Result<Option<CallResponse>> {
        self.operation.acquire_slot().await?;
        if !self.operation.with_session(|session| session.rules.is_active(Rule::StrongReadsNeedLeader)) {
            return self.operation.send_request(self.spec.clone(), Routing::default()).await.map(Some);
        }
        // If standbys ended the last run, what made it give up on wrapping or on mount lookups may have passed.
        self.can_wrap = allows_wrapping(self.spec);
        self.failed_lookups = 0;
        let mut step = if self.can_wrap { Step::Read } else { Step::Probe };
        loop {
            step = match step {
                Step::Read => self.read_wrapped().await?,
                Step::Unwrap(token) => self.unwrap(token).await?,
                Step::Probe => self.send_probe().await?,
                Step::PlainRead => self.read_plain().await?,
                Step::Done(read) => return Ok(Some(read)),
                Step::StandbysOnly => return Ok(None),
            };
        }
    }

    async fn read_wrapped(&mut self) -> Result<Step> {
        // Without the probe's connection, all 404s could come from one stale node, so use a new connection for each.
        // While nodes fail, another call may have closed it too.
        let has_lost_connection = self.probe.is_some_and(|probe| probe.has_lost_connection);
        let may_be_at_stale_node = has_lost_connection || (self.has_failed && !self.not_found.is_empty());
        let closes = self.may_be_load_balancer() && may_be_at_stale_node;
        let result = self.send(RequestSpec { closes, ..self.spec.wrapped(WRAP_TTL_SECONDS) }, Duration::MAX).await;
        self.is_missing = matches!(&result, Ok((response, _)) if response.is_not_found());
        let (response, summary) = match result {
            Ok(read) => read,
            Err(error) if is_failure_to_wrap(&error) => return self.on_failure_to_wrap(error).await,
            Err(error) => return self.on_error(error),
        };
        self.evidence = self.evidence.max(Evidence::Unproven);
        if self.is_missing {
            return self.on_not_found((response, summary)).await;
        }
        // Return error responses to the caller, except the 404 for a deleted version. OpenBao normally wraps that 404,
        // so receiving it unwrapped means that wrapping failed.
        if !response.is_success() && !response.is_deleted_version() {
            return Ok(self.on_rejection((response, summary)));
        }
        let Some(token) = wrapping::token_of(self.spec, &response) else {
            return self.on_missing_wrapping_token(&response, &summary).await;
        };
        self.evidence = Evidence::Found;
        self.probe = None;
        self.not_found.clear();
        Ok(Step::Unwrap(token))
    }

    async fn on_not_found(&mut self, read: CallResponse) -> Result<Step> {
        let Some(probe) = self.probe else { return Ok(Step::Probe) };
        if read.1.node != probe.node {
            return self.probe_again(leader_read_error(self.spec)).await;
        }
        let is_out_of_time = probe.settles_at.is_some_and(|time| self.operation.now() >= time);
        // A wrapping token has shown that the secret existed, so a stale node's 404 must not settle the read early.
        let required = if is_out_of_time && self.evidence != Evidence::Found { 1 } else { self.required_not_found() };
        Ok(self.count_not_found(read, required).map_or_else(|| self.next_read(), Step::Done))
    }

    /// Counts a 404, and returns it if that makes the `required` number.
    fn count_not_found(&mut self, read: CallResponse, required: usize) -> Option<CallResponse> {
        self.not_found.push(read);
        if self.not_found.len() >= required { self.not_found.pop() } else { None }
    }

    /// Returns how many 404s after a probe show that the secret is missing.
    fn required_not_found(&self) -> usize {
        let is_expected = self.options.is_expected || self.evidence == Evidence::Found;
        match (self.can_wrap, is_expected) {
            _ if !self.may_reach_stale_node() => 1,
            (true, true) => UNEXPECTED_NOT_FOUND_READS,
            (true, false) => NOT_FOUND_READS,
            // Each further plain read could reach a stale node that still has an erased secret.
            (false, true) => NOT_FOUND_READS,
            (false, false) => 1,
        }
    }

    /// Handles a rejection. After a probe, it contradicts the first response, so a stale node may lack a new policy.
    fn on_rejection(&mut self, read: CallResponse) -> Step {
        let may_be_stale = self.may_reach_stale_node();
        let Some(probe) = self.probe.as_mut().filter(|probe| may_be_stale && probe.rejections < MAX_REJECTIONS) else {
            return Step::Done(read);
        };
        probe.rejections += 1;
        self.record_failure();
        Step::Read
    }

    /// Handles a 500. It comes from a standby before OpenBao 2.6.2, from a deposed leader, or from a leader that can't
    /// store this response.
    async fn on_failure_to_wrap(&mut self, error: Error) -> Result<Step> {
        let limit = if self.may_reach_stale_node() { MAX_FAILURES_TO_WRAP } else { 1 };
        let Some(probe) = &mut self.probe else { return Ok(Step::Probe) };
        probe.failures_to_wrap += 1;
        if probe.failures_to_wrap >= limit && self.evidence == Evidence::Nothing {
            self.can_wrap = false;
            return Ok(Step::Probe);
        }
        self.prepare_retry(error).await?;
        Ok(Step::Read)
    }

    /// Ends the read after a request has failed, with the last 404 if no further one can be had.
    fn on_error(&mut self, error: Error) -> Result<Step> {
        let settles = match error.code() {
            // The 404s may have spent the token's last use. Only the leader can count a use, so it has sent them.
            Code::AuthenticationFailed => true,
            Code::RateLimited => self.probe.is_some_and(|probe| probe.settles_at.is_some()),
            _ => false,
        };
        let last_404 = self.not_found.pop_if(|_| settles && self.evidence != Evidence::Found);
        last_404.map(Step::Done).ok_or_else(|| into_stale_read_error(self.spec, error))
    }

    fn next_read(&self) -> Step {
        if self.can_wrap { Step::Read } else { Step::PlainRead }
    }

    /// Returns `true` if two requests may reach different nodes, because the only address may be a load balancer.
    fn may_be_load_balancer(&self) -> bool {
        self.operation.client.settings.nodes().len() == 1
    }

    /// Returns `true` if a stale node may respond at an address that has passed a probe.
    fn may_reach_stale_node(&self) -> bool {
        let only_leader_responds = self.operation.with_session(|session| match session.leader.standbys() {
            StandbyMode::Absent => true,
            StandbyMode::Forward if !self.has_failed => true,
            // Only the leader can count the use of a token, so it serves every request with such a token.
            _ => session.tokens.has_limited_uses(),
        });
        self.may_be_load_balancer() && !only_leader_responds
    }

    /// Sends a wrapped read or a probe, and waits at most `limit` for its response.
    async fn send(&mut self, spec: RequestSpec, limit: Duration) -> Result<CallResponse> {
        let operation = self.operation.sub_operation(self.operation.node, limit);
        let result = operation.send_request(Arc::new(spec), Routing::new(Route::Leader)).await;
        if result.as_ref().map_or_else(|error| error.code() != Code::RateLimited, |(_, summary)| summary.has_failed) {
            self.record_failure();
        }
        result
    }

    fn record_failure(&mut self) {
        self.has_failed = true;
        if let Some(probe) = &mut self.probe {
            probe.settles_at = None;
            probe.has_lost_connection = true;
        }
    }

    /// Waits as long as necessary before a request that got the 500 `error` is sent again.
    async fn prepare_retry(&mut self, error: Error) -> Result<()> {
        let operation = self.operation;
        self.retries += 1;
        // A 500 has cost the leader no write, and may be due to an election, whose end must be noticed soon.
        let longest = PROBE_INTERVAL.max(operation.client.shared.platform.min_pause(self.retries));
        let pause =
            if self.retries > self.quick_retries() { operation.next_pause().min(longest) } else { Duration::ZERO };
        if operation.wait_to_retry_after(pause).await { Ok(()) } else { Err(into_stale_read_error(self.spec, error)) }
    }

    /// Returns how many 500s are retried without a pause. With a list of nodes, a request has already tried them all.
    fn quick_retries(&self) -> u32 {
        if self.may_be_load_balancer() { QUICK_RETRIES } else { 0 }
    }

    /// Pauses after `error`. Returns that error if no time is left.
    async fn back_off(&self, error: Error) -> Result<()> {
        let pause = self.operation.next_pause().max(error.retry_after().unwrap_or_default());
        if self.operation.wait_to_retry_after(pause).await { Ok(()) } else { Err(error) }
    }
}

/// Returns `false` for a path that contains `..`, which OpenBao's lease manager rejects. A `POST`, such as a transit
/// request, isn't wrapped either, because the server would store its response.
fn allows_wrapping(spec: &RequestSpec) -> bool {
    spec.method.is_read() && !spec.path().contains("..")
}

/// Returns `true` if every address has responded to a wrapped request with a 500 that names no cause.
fn is_failure_to_wrap(error: &Error) -> bool {
    error.code() == Code::ServerError && !error.is_outage()
}

/// Converts a transient or indeterminate failure into [`Code::StaleRead`]. Returns other errors unchanged.
fn into_stale_read_error(spec: &RequestSpec, error: Error) -> Error {
    match error.code() {
        code if code.is_retryable() || code == Code::Indeterminate => {
            let reason = error.as_cause_of(&format!("the read from the leader failed ({code})"));
            let mut stale = stale_read_error(spec.path(), reason).with_retry_after(error.retry_after());
            if code == Code::RateLimited || (error.is_outage() && code != Code::Indeterminate) {
                // Keep the original advice, because that of `StaleRead` blames outdated data.
                stale = stale.with_advice(error.advice());
            }
            match error.node() {
                Some(node) => stale.at(node, error.tries()),
                None => stale,
            }
        }
        _ => error,
    }
}

fn leader_read_error(spec: &RequestSpec) -> Error {
    stale_read_error(spec.path(), "the read from the leader failed")
}

pub(crate) fn stale_read_error(path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::StaleRead).about(path.to_owned()).because(reason)
}
