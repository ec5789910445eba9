//! Fresh reads: reads that the leader serves, without the write to the cluster's log that [`super::leader`] needs.
//!
//! | server | one address | list of nodes |
//! |---|---|---|
//! | OpenBao 2.7 | a standby forwards the read | the same, but the read is sent to the leader if that is listed |
//! | OpenBao 2.5 and 2.6 | no way | the read is sent to a node that has just reported being the leader |
//! | others | every response is the leader's | the same |
//!
//! Forwarding needs an index from an earlier response, so a client's first read may have to be repeated. No request is
//! sent in advance to get one, because most servers that are read without a login don't need it.

use std::sync::Arc;
use std::time::Duration;

use super::leader::LeaderRead;
use super::{CallResponse, Operation};
use crate::call::status::{self, NodeStatus};
use crate::call::{Call, RequestSpec};
use crate::error::{Code, Reason, Result};
use crate::host::{Host, Notice};
use crate::observe::count_fallback_read;
use crate::request_loop::{Route, Routing, ServedBy};
use crate::rules::Rule;
use crate::session::Session;
use crate::session::cache::Partition;
use crate::session::leader::{LEADER_WAIT, RETRY_INTERVAL, Standbys};
use crate::session::nodes::NodeId;
use crate::shared_request::{Requester, Waiter};

/// How long a node's report that it is the leader is trusted. No successor is ready this soon: it takes at least 0.6 s.
const LEADER_LEASE: Duration = Duration::from_millis(250);

/// The interval between searches if standbys forward reads. A former leader then only costs an extra hop.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// The ways to the leader that the client knows.
pub(super) struct Survey {
    /// Whether standbys forward a read on request.
    is_forwarded: bool,
    standbys: Standbys,
    has_list: bool,
}

impl Survey {
    fn of(session: &Session) -> Self {
        let is_forwarded = session.index.unreachable().is_some();
        Self { is_forwarded, standbys: session.leader.standbys, has_list: session.nodes.len() > 1 }
    }
}

/// The next step in finding the leader among the listed nodes.
enum Search {
    Done(Option<NodeId>),
    Run(Requester),
    Wait(Waiter, Duration),
}

impl<H: Host> Operation<'_, H> {
    /// Returns how long a read waits for the leader.
    pub(super) fn leader_wait(&self) -> Duration {
        LEADER_WAIT.min(self.client.timeout / 2)
    }

    /// Sends a read as the setting `consistency` requires. Concurrent reads in `partition` may share the request.
    pub(super) async fn send_read(
        &self,
        spec: &Arc<RequestSpec>,
        partition: Option<Partition>,
    ) -> Result<CallResponse> {
        self.enter().await?;
        let now = self.client.host.now().monotonic;
        let should_try_leader =
            self.session(|session| session.rules.is_active(Rule::ReadsGoToLeader) && session.leader.admits_read(now));
        let route = if should_try_leader { Route::PreferLeader(self.leader_wait()) } else { Route::Any };
        let is_diverted = !should_try_leader && self.session(|session| session.leader.is_unavailable());
        self.send_fresh(spec, route, partition, true).await.inspect(|(_, run)| match run.served_by {
            ServedBy::Fallback(_) => count_fallback_read(),
            ServedBy::Unknown if is_diverted => count_fallback_read(),
            ServedBy::Unknown | ServedBy::Leader => {}
        })
    }

    /// Sends a read along `route`. If `confirms_missing` is `false`, any node's "not found" is accepted.
    pub(super) async fn send_fresh(
        &self,
        spec: &Arc<RequestSpec>,
        route: Route,
        partition: Option<Partition>,
        confirms_missing: bool,
    ) -> Result<CallResponse> {
        let mut routing = Routing::new(route, None);
        if route != Route::Any && self.client.settings.nodes().len() > 1 {
            routing = Box::pin(self.route_to_listed(route)).await?;
        }
        routing.partition = partition;
        let mut reply = self.send_routed(spec.clone(), routing).await?;
        if route == Route::Any {
            return Ok(reply);
        }
        let (response, run) = &reply;
        let is_missing = response.response.status() == 404 && !response.is_deleted_version();
        if run.served_by == ServedBy::Unknown
            && (response.is_success() || response.is_deleted_version() || (is_missing && confirms_missing))
            && self.session(|session| may_improve(session, route, is_missing))
            && !spec.is_about_client()
        {
            // Boxed so that this rare path doesn't enlarge the future of every read.
            reply = Box::pin(self.repeat_fresh(spec, route, reply)).await?;
        }
        self.track_leader(reply.1.served_by);
        Ok(reply)
    }

    /// Improves on the response of an unknown node, if the client has found a way to the leader since.
    async fn repeat_fresh(
        &self,
        spec: &Arc<RequestSpec>,
        route: Route,
        mut first: CallResponse,
    ) -> Result<CallResponse> {
        let Survey { is_forwarded, standbys, has_list } = self.survey().await;
        // A node that responds without an index would ignore the next request's index too.
        if is_forwarded && (!first.0.is_success() || first.0.response.header_value("x-vault-index").is_some()) {
            return match self.send_routed(spec.clone(), Routing::new(route, None)).await {
                // The first request may have been the token's last use, and then the leader has served it.
                Err(error) if error.code() == Code::AuthenticationFailed => Ok(first),
                Err(error) if error.is_retryable() && route != Route::Leader => {
                    first.1.served_by = ServedBy::Fallback(self.client.host.now().monotonic);
                    Ok(first)
                }
                repeated => repeated,
            };
        }
        first.1.served_by = match (standbys, route) {
            (Standbys::Forward, _) if !is_forwarded => ServedBy::Leader,
            (Standbys::Serve, Route::PreferLeader(_)) if has_list && !is_forwarded => {
                ServedBy::Fallback(self.client.host.now().monotonic)
            }
            _ => ServedBy::Unknown,
        };
        Ok(first)
    }

    /// Repeats a request that a standby may have rejected only because it lags behind. Returns `rejected` if there is
    /// no way to the leader. The response is never wrapped, because that would store it.
    pub(super) async fn confirm_rejection(
        &self,
        spec: &Arc<RequestSpec>,
        rejected: CallResponse,
    ) -> Result<CallResponse> {
        let Survey { is_forwarded, standbys, has_list } = self.survey().await;
        if is_forwarded || (standbys == Standbys::Serve && has_list) {
            let repeated = self.send_fresh(spec, Route::Leader, None, false).await?;
            if is_forwarded || repeated.1.served_by == ServedBy::Leader {
                return Ok(repeated);
            }
        } else if standbys == Standbys::Forward {
            return Ok(rejected);
        }
        let mut leader_read = LeaderRead::new(self, spec);
        leader_read.standby_deadline = self.client.host.now().monotonic.saturating_add(self.leader_wait() / 2);
        match leader_read.attempt().await {
            Err(error) if error.has_reason(&Reason::ProbeDenied) => Ok(rejected),
            // Only standbys respond, and they have had time to catch up.
            Ok(None) => self.send_routed(spec.clone(), Routing::default()).await,
            Ok(Some(confirmed)) => Ok(confirmed),
            Err(error) => Err(error),
        }
    }

    /// Tells the host when standbys start or stop serving reads in place of the leader.
    fn track_leader(&self, served_by: ServedBy) {
        let notice = match served_by {
            ServedBy::Leader if self.session(|session| session.leader.responded()) => Notice::LeaderAvailable,
            ServedBy::Fallback(time) if self.session(|session| session.leader.failed(time)) => {
                Notice::LeaderUnavailable
            }
            _ => return,
        };
        self.client.host.notice(&notice);
    }

    /// Finds out how standbys handle reads, and gets an index if the server has one, unless the client already knows.
    /// The requests have no token, so they don't spend a use of it.
    pub(super) async fn survey(&self) -> Survey {
        let known = || self.session(|session| Survey::of(session));
        let until = self.deadline.min(self.client.host.now().monotonic.saturating_add(self.leader_wait()));
        if matches!(known(), Survey { is_forwarded: false, standbys: Standbys::Unknown, .. })
            && let Some(status) = self.query(status::of_any_node(), None, until).await
        {
            self.session(|session| session.leader.standbys = Standbys::of(status.as_ref().ok()));
        }
        if self.session(|session| session.leader.standbys == Standbys::Serve && session.index.is_unknown()) {
            self.query(status::with_index(), None, until).await;
        }
        known()
    }

    /// Sends a status request. Returns `None` if no node responds, and an error if the response is unusable.
    async fn query<T>(&self, call: Call<T>, node: Option<NodeId>, until: Duration) -> Option<Result<T>> {
        let (response, _) = self.send_to(call.spec.clone(), node, until, false, Routing::default()).await.ok()?;
        // A truncated response says nothing about the server or a proxy, so it must not be remembered.
        let is_truncated = response.response.is_json() && response.response.value().is_err();
        (!is_truncated).then(|| call.parse(response))
    }

    /// Returns the routing of a read with the leader among the listed nodes. The search uses up the read's time for the
    /// leader.
    async fn route_to_listed(&self, route: Route) -> Result<Routing> {
        self.enter().await?;
        let host = &self.client.host;
        let began = host.now().monotonic;
        // If standbys forward reads, leave them half of the time.
        let is_forwarded = self.session(|session| session.index.unreachable().is_some());
        let until = self.deadline.min(began.saturating_add(self.leader_wait() / if is_forwarded { 2 } else { 1 }));
        let mut now = began;
        let leader = loop {
            match self.session(|session| next_search(session, began, now, until)) {
                Search::Done(leader) => break leader,
                Search::Wait(waiter, limit) => waiter.wait(host, limit).await,
                Search::Run(requester) => {
                    let (sent, leader) = self.search_listed(until).await;
                    self.session(|session| {
                        session.leader.last_search = Some((sent, leader));
                        session.leader.search.finish(&requester, None);
                    });
                    now = host.now().monotonic;
                    break leader;
                }
            }
            now = host.now().monotonic;
        };
        let route = match route {
            Route::PreferLeader(limit) => Route::PreferLeader(limit.saturating_sub(now.saturating_sub(began))),
            route => route,
        };
        Ok(Routing::new(route, leader))
    }

    /// Queries each node's health until one reports being the leader. Also returns when the last query was sent.
    async fn search_listed(&self, until: Duration) -> (Duration, Option<NodeId>) {
        let mut sent = self.client.host.now().monotonic;
        let (nodes, latency) = self.session(|session| (session.nodes.in_order(), session.nodes.latency()));
        for node in nodes {
            sent = self.client.host.now().monotonic;
            if sent >= until {
                break;
            }
            // A node that hangs must leave time for the others.
            let limit = ((until - sent) / 2).max(latency * 4);
            let status = self.query(status::of_node(), Some(node), until.min(sent.saturating_add(limit))).await;
            let is_last = self.session(|session| record_status(session, node, status.as_ref()));
            if is_last {
                return (
                    sent,
                    Some(node).filter(|_| {
                        status.is_some_and(|status| status.is_ok_and(|it| it.leads() && it.standbys_serve()))
                    }),
                );
            }
        }
        (sent, None)
    }
}

/// Returns `true` if the client can do more about the response of an unknown node than accept it.
fn may_improve(session: &Session, route: Route, is_missing: bool) -> bool {
    let Survey { is_forwarded, standbys, has_list } = Survey::of(session);
    // "Not found" has no index, so it doesn't reveal whether standbys can forward reads.
    let may_forward = is_missing && session.index.is_unknown();
    is_forwarded
        || match standbys {
            Standbys::Unknown => may_forward || route == Route::Leader,
            Standbys::Serve => may_forward || has_list,
            Standbys::Forward | Standbys::Hidden => false,
        }
}

/// Decides whether a read that started at `began` can use the last search's result.
fn next_search(session: &mut Session, began: Duration, now: Duration, until: Duration) -> Search {
    let is_forwarded = session.index.unreachable().is_some();
    let standbys = session.leader.standbys;
    if (standbys == Standbys::Forward && !is_forwarded) || session.tokens.has_limited_uses() {
        return Search::Done(None);
    }
    if let Some((sent, leader)) = session.leader.last_search {
        let validity = match leader {
            _ if is_forwarded && !session.leader.is_unavailable() => SEARCH_INTERVAL,
            Some(_) => LEADER_LEASE,
            None if standbys == Standbys::Hidden => SEARCH_INTERVAL,
            None => RETRY_INTERVAL,
        };
        if began < sent.saturating_add(validity) && leader.is_none_or(|leader| session.nodes.is_healthy(leader)) {
            return Search::Done(leader);
        }
    }
    // During an outage, only the circuit breaker's probes may be sent.
    if now >= until || session.breaker.is_open() {
        return Search::Done(None);
    }
    match session.leader.search.in_flight(now) {
        Some((waiter, limit)) => Search::Wait(waiter, limit.min(until - now)),
        None => Search::Run(session.leader.search.begin(now, until - now)),
    }
}

/// Records a node's response to the search, or the lack of one. Returns `true` if that ends the search.
fn record_status(session: &mut Session, node: NodeId, status: Option<&Result<NodeStatus>>) -> bool {
    match status {
        None => session.nodes.failed(node),
        Some(Ok(status)) if status.is_sealed() => session.nodes.failed(node),
        Some(Ok(status)) => {
            session.leader.standbys = Standbys::of(Some(status));
            if status.leads() {
                // Healthy nodes were queried first, so a suspect node gets here only if none of them leads.
                session.nodes.acknowledged(node);
            }
            return status.leads() || !status.standbys_serve();
        }
        Some(Err(_)) if session.leader.standbys == Standbys::Unknown => session.leader.standbys = Standbys::Hidden,
        Some(Err(_)) => {}
    }
    false
}
