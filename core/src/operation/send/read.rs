//! Sends reads as [`crate::route`] directs, together with the status requests that find the way.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};

use super::strong::StrongRead;
use super::{CallResponse, Operation};
use crate::call::status::{self, NodeStatus};
use crate::call::{Call, RequestSpec, ServerResponse};
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::observe::count_fallback_read;
use crate::route::leader::{LEADER_WAIT, Standbys};
use crate::route::search::{HealthSearch, SearchReason, SearchStep};
use crate::route::{LeaderAccess, Review, Route, Routing, ServedBy};
use crate::session::cache::Partition;
use crate::session::nodes::NodeId;
use crate::timeouts::{ATTEMPT_TIMEOUT, RequestKind};

/// A node's response to the search for the leader.
struct Report {
    node: NodeId,
    sent: Duration,
    /// `None` if there was no response, and an error if it was unusable.
    status: Option<Result<NodeStatus>>,
    timed_out: bool,
}

impl<H: Host> Operation<'_, H> {
    /// Returns how long the operation may spend on finding the leader.
    pub(crate) fn leader_wait(&self) -> Duration {
        let needed = self.session(|session| session.timeouts.allowance(RequestKind::Read));
        LEADER_WAIT.max(needed.saturating_mul(2)).min(self.client.timeout / 2)
    }

    /// Sends a request that is safe to repeat along `route`. Concurrent reads in `partition` may share it.
    pub(crate) async fn send_read(
        &self,
        spec: &Arc<RequestSpec>,
        route: Route,
        partition: Option<Partition>,
    ) -> Result<CallResponse> {
        self.enter().await?;
        let began = self.now();
        let mut routing = self.session(|session| Routing::of_read(route, session, began, self.client.timeout));
        routing.partition = partition;
        // The boxes keep the rare paths from enlarging the future of every read.
        if routing.wants_leader() && self.client.settings.nodes().len() > 1 {
            routing.leader = Box::pin(self.find_listed_leader(SearchReason::BeforeRead, began)).await;
            routing.spend(self.now().saturating_sub(began));
        }
        let (mut response, mut run) =
            self.send_request(spec.clone(), routing).await.inspect_err(|_| self.report(ServedBy::Unknown, began))?;
        routing.served_by = run.served_by;
        loop {
            let now = self.now();
            match self.session(|session| routing.review(session, now, spec, &response)) {
                Review::Accept => break,
                Review::Discover => match Box::pin(self.discover_leader_access()).await {
                    // A rate limit is no reason to accept a standby's response. A change confirms it anyway.
                    Err(error) if route == Route::Read => return Err(error),
                    _ => {}
                },
                Review::Search => {
                    routing.leader = Box::pin(self.find_listed_leader(SearchReason::NoOtherAccess, now)).await;
                    if routing.leader.is_none() && self.cuts_search_short(now) {
                        routing.served_by = ServedBy::Fallback;
                    }
                }
                Review::Repeat => match Box::pin(self.send_request(spec.clone(), routing)).await {
                    Ok(repeated) => (routing.served_by, (response, run)) = (repeated.1.served_by, repeated),
                    // The first request may have been the token's last use, and then the leader has served it.
                    Err(error) if error.code() == Code::AuthenticationFailed => break,
                    Err(error) if error.is_outage() && error.retry_after().is_none() && route == Route::Read => {
                        routing.served_by = ServedBy::Fallback
                    }
                    Err(error) => return Err(error),
                },
            }
        }
        run.served_by = routing.served_by;
        self.report(run.served_by, began);
        Ok((response, run))
    }

    /// Counts a fallback, and tells the host when reads stop or resume reaching the leader.
    fn report(&self, served_by: ServedBy, began: Duration) {
        if served_by == ServedBy::Fallback {
            count_fallback_read();
        }
        // Only a fallback needs the time, and reading the clock is slow in some hosts.
        let now = if served_by == ServedBy::Fallback { self.now() } else { began };
        if let Some(notice) = self.session(|session| session.leader.notice(served_by, began, now)) {
            self.client.host.notice(&notice);
        }
    }

    /// Repeats a request that a standby may have rejected only because it lags behind. Returns `rejected` if there is
    /// no way to the leader. The response is never wrapped, because that would store it.
    pub(crate) async fn confirm_rejection(
        &self,
        spec: &Arc<RequestSpec>,
        rejected: CallResponse,
    ) -> Result<CallResponse> {
        let way = self.discover_leader_access().await.unwrap_or(LeaderAccess::Unknown);
        if way == LeaderAccess::AnyNode {
            return Ok(rejected);
        }
        if matches!(way, LeaderAccess::Forwarded | LeaderAccess::Listed) {
            let repeated = self.send_read(spec, Route::LeaderIfFound, None).await?;
            if way == LeaderAccess::Forwarded || repeated.1.served_by >= ServedBy::Leader {
                return Ok(repeated);
            }
        }
        match StrongRead::new(self, spec, Some(self.leader_wait() / 2)).attempt().await {
            Err(error) if error.has_reason(&Reason::ProbeDenied) => Ok(rejected),
            // Only standbys respond, and they have had time to catch up.
            Ok(None) => self.send_request(spec.clone(), Routing::default()).await,
            Ok(Some(confirmed)) => Ok(confirmed),
            Err(error) => Err(error),
        }
    }

    /// Finds out the way, unless it is known. The requests have no token, so they don't spend a use of it. Fails
    /// only if a rate limit outlasts the deadline.
    pub(crate) async fn discover_leader_access(&self) -> Result<LeaderAccess> {
        let known = || self.session(|session| (LeaderAccess::of(session), session.leader.standbys()));
        if known() == (LeaderAccess::Unknown, Standbys::Unknown) {
            let call = status::of_any_node();
            if let Some(response) = self.send_discovery(&call.spec).await?.filter(|response| !response.is_truncated()) {
                self.session(|session| session.leader.note_status(call.parse(response).ok().as_ref()));
            }
        }
        if known() == (LeaderAccess::Unknown, Standbys::Serve) {
            self.send_discovery(&status::with_index().spec).await?;
        }
        Ok(known().0)
    }

    /// Sends a request of the discovery. Returns `None` if no node responds in time.
    async fn send_discovery(&self, spec: &Arc<RequestSpec>) -> Result<Option<ServerResponse>> {
        let is_throttled = |error: &Error| error.code() == Code::RateLimited || error.retry_after().is_some();
        let mut result = self.limited(None, self.leader_wait()).send_request(spec.clone(), Routing::default()).await;
        // Waiting for `Retry-After` doesn't count against the leader.
        if result.as_ref().is_err_and(is_throttled) {
            result = self.send_request(spec.clone(), Routing::default()).await;
        }
        match result {
            Ok((response, _)) => Ok(Some(response)),
            Err(error) if is_throttled(&error) => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Sends a status request. Returns `None` if no node responds, and an error if the response is unusable.
    async fn query<T>(&self, call: Call<T>) -> Option<Result<T>> {
        let (response, _) = self.send_request(call.spec.clone(), Routing::default()).await.ok()?;
        (!response.is_truncated()).then(|| call.parse(response))
    }

    /// Returns `true` if the deadline leaves too little time for a search that starts at `began`. Its failure then says
    /// nothing about the cluster, and must not send other reads to standbys.
    fn cuts_search_short(&self, began: Duration) -> bool {
        self.deadline < began.saturating_add(self.leader_wait())
    }

    /// Returns when a search that started at `began` ends on a fast link.
    fn usual_search_deadline(&self, began: Duration) -> Duration {
        // If standbys forward reads, leave them half of the time.
        let divisor = if self.session(|session| LeaderAccess::of(session)) == LeaderAccess::Forwarded { 2 } else { 1 };
        self.deadline.min(began.saturating_add(LEADER_WAIT.min(self.client.timeout / 2) / divisor))
    }

    /// Returns when that search must end. Responses that show a slow link postpone that.
    fn search_deadline(&self, reason: SearchReason, began: Duration) -> Duration {
        let needed = self.session(|session| HealthSearch::allowance(session, reason, None)).saturating_mul(2);
        let on_slow_link = began.saturating_add(needed.min(self.client.timeout / 2));
        self.usual_search_deadline(began).max(on_slow_link.min(self.deadline))
    }

    /// Returns the listed node that a read that started at `began` should go to.
    async fn find_listed_leader(&self, reason: SearchReason, began: Duration) -> Option<NodeId> {
        let requester = loop {
            let (now, until) = (self.now(), self.search_deadline(reason, began));
            match self.session(|session| HealthSearch::next_step(session, reason, began, now, until)) {
                SearchStep::Done(leader) => return leader,
                SearchStep::Wait(waiter, limit) => waiter.wait(&self.client.host, limit).await,
                SearchStep::Run(requester) => break requester,
            }
        };
        let (nodes, concurrency) = self.session(|session| HealthSearch::plan(session, reason));
        let mut unqueried = nodes.into_iter();
        let mut running = FuturesUnordered::new();
        let mut last_sent = began;
        let mut is_silent = true;
        loop {
            let until = self.search_deadline(reason, began);
            self.session(|session| HealthSearch::extend(session, &requester, until));
            let now = self.now();
            let left = until.saturating_sub(now);
            while !left.is_zero()
                && running.len() < concurrency
                && let Some(node) = unqueried.next()
            {
                // A node that hangs must leave time for the others.
                let share = self.usual_search_deadline(began).saturating_sub(now) / 2;
                let needed = self.session(|session| HealthSearch::allowance(session, reason, Some(node)));
                running.push(self.query_role(node, left.min(share.max(needed))));
            }
            let Some(Report { node, sent, status, timed_out }) = running.next().await else { break };
            last_sent = sent;
            is_silent &= timed_out;
            if status.is_none() && self.cuts_search_short(began) {
                continue;
            }
            if self.session(|session| HealthSearch::record(session, node, status)) {
                return self.session(|session| HealthSearch::finish(session, &requester, sent, Some(node)));
            }
            if !self.session(|session| HealthSearch::is_worthwhile(session, reason)) {
                self.session(|session| HealthSearch::abandon(session, &requester));
                return None;
            }
        }
        if self.cuts_search_short(began) {
            // Dropping `requester` lets a waiting read take over the search.
            return None;
        }
        self.session(|session| {
            // The link may be slow. The read finds that out, and then searches again with enough time.
            if is_silent && reason == SearchReason::BeforeRead {
                session.timeouts.all_nodes_expired();
                HealthSearch::abandon(session, &requester);
                return None;
            }
            HealthSearch::finish(session, &requester, last_sent, None)
        })
    }

    /// Queries a node's role, for at most `limit`.
    async fn query_role(&self, node: NodeId, limit: Duration) -> Report {
        let sent = self.now();
        let operation = self.limited(Some(node), limit).with_attempt_limit(limit.max(ATTEMPT_TIMEOUT));
        let status = operation.query(status::of_node()).await;
        let timed_out = status.is_none() && self.now().saturating_sub(sent) >= limit / 2;
        Report { node, sent, status, timed_out }
    }
}
