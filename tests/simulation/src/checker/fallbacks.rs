//! Decides when a client that reads at the leader may read from standbys instead.
//!
//! | client | a read may give up on the leader after |
//! |---|---|
//! | one address | 8 attempts that were silent or found no leader |
//! | list of nodes | 2 failed attempts, or a timeout at the node that reported being the leader |
//! | any | failing for 4 s (1 s with a list), or for half of its remaining time |
//! | list of nodes, no index | a search that found no leader |
//! | any, before its first index | any failed request, or such a search; this starts no fallback period |
//! | any, during a fallback period | one failed attempt |
//!
//! Giving up starts a fallback period, in which other reads may go straight to standbys. It lasts 3 s, or until the
//! leader serves a read. A rate limit is never a failure, nor is a failure to connect to the only address.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Case;
use crate::cluster::Era;
use crate::history::{ClientId, Ending, Kind, Operation, Role, Sent};
use crate::network::SLACK;

const MISSES_AT_ONE_ADDRESS: usize = 8;
const MISSES_AT_LISTED_NODES: usize = 2;

/// How long a read keeps trying the leader, unless half of its remaining time is less.
const PATIENCE_AT_ONE_ADDRESS: Duration = Duration::from_secs(4);
const PATIENCE_AT_LISTED_NODES: Duration = Duration::from_secs(1);

/// The length of a fallback period.
const PERIOD: Duration = Duration::from_secs(3);

/// How long a client trusts a node's report that it is the leader, if standbys can't forward reads.
const LEADER_LEASE: Duration = Duration::from_millis(250);

/// How long a client relies on a search that found no leader.
const SEARCH_VALIDITY: Duration = Duration::from_secs(1);

/// A request, and the operation that sent it.
type Request<'a> = (&'a Sent, &'a Operation);

/// A time in which reads may go straight to standbys.
struct Period {
    start: Duration,
    end: Duration,
}

/// The requests of a client that reads at the leader, and its legitimate fallback periods.
pub(super) struct Reader<'a> {
    era: Era,
    nodes: usize,
    timeout: Duration,
    has_list: bool,
    requests: Vec<Request<'a>>,
    periods: Vec<Period>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(case: &Case<'a>, client: ClientId, timeout: Duration) -> Self {
        let history = case.history;
        let requests = history.sent.iter().filter_map(|sent| Some((sent, history.get(sent.op?)?)));
        let requests: Vec<_> = requests.filter(|(sent, op)| op.client == client && !sent.is_liveness_query()).collect();
        let has_list = requests.iter().any(|(sent, _)| sent.node.is_some());
        let mut reader = Self { era: case.era, nodes: case.nodes, timeout, has_list, requests, periods: Vec::new() };
        // A read gives up before a request to any node. A client's first read may return an earlier response instead.
        let fallbacks = reader.requests.iter().filter(|(sent, op)| {
            sent.is_plain_read() && !sent.is_forwarded && (case.era == Era::Indexed || !reader.seeks_leader(sent, op))
        });
        let unserved = reader.requests.iter().filter(|(sent, _)| {
            !matches!(sent.ending, Ending::Served | Ending::Leads) && (sent.is_plain_read() || sent.is_status())
        });
        // It may also give up while it waits for an outage to end, without sending anything.
        let ends = unserved.flat_map(|(sent, op)| {
            let waited = sent.at.saturating_add(reader.patience().min(timeout / 2));
            let is_waiting = op.end.is_none_or(|end| waited < end);
            // A watch outlasts its poll, whose only attempt may end at its deadline.
            [op.end, is_waiting.then_some(waited), sent.ended].into_iter().flatten().map(|at| (at, *op))
        });
        let mut moments: Vec<_> = fallbacks.map(|(sent, op)| (sent.at, *op)).chain(ends).collect();
        moments.sort_by_key(|(at, _)| *at);
        moments.dedup_by(|a, b| a.0 == b.0 && std::ptr::eq(a.1, b.1));
        for (at, op) in moments {
            if reader.may_give_up(op, at) {
                reader.periods.push(Period { start: at, end: reader.period_end(op, at) });
            }
        }
        reader
    }

    /// Returns the requests whose response `op` may have used: its own, and those that it could share.
    pub(super) fn responses(&self, op: &'a Operation) -> impl Iterator<Item = &'a Sent> {
        let is_during = move |sent: &Sent| sent.at >= op.start && sent.ended.is_some_and(|at| Some(at) <= op.end);
        let of_key =
            self.requests.iter().filter(move |(sent, of)| of.key == op.key || sent.request_line.contains(&op.key));
        of_key.map(|(sent, _)| *sent).filter(move |sent| sent.ending == Ending::Served && is_during(sent))
    }

    /// Returns `true` if the request must be forwarded, or was sent to a node that has just reported being the leader.
    pub(super) fn seeks_leader(&self, sent: &Sent, op: &Operation) -> bool {
        let since = self.began(op, sent.at).saturating_sub(LEADER_LEASE);
        let is_trusted = |report: &Sent| report.ending == Ending::Leads && report.at >= since;
        sent.is_forwarded || self.last_report(sent).is_some_and(is_trusted)
    }

    /// Returns `true` if `op` may have used a standby's response.
    pub(super) fn may_use_standby(&self, op: &Operation) -> bool {
        let end = op.end.unwrap_or(Duration::MAX);
        let own = || self.before(end).filter(|(_, of)| std::ptr::eq(*of, op)).map(|(sent, _)| *sent);
        let has_failed = own().any(|sent| sent.ending == Ending::Unreachable || self.is_failure(sent, end));
        let lacks_way = !self.before(op.start).any(|(sent, _)| sent.is_forwarded)
            && own().filter(|sent| sent.reads_secret()).last().is_some_and(|first| !first.is_forwarded)
            && (has_failed || self.found_only_followers(op.start.saturating_sub(SEARCH_VALIDITY), end));
        // During an outage, a read may wait for the circuit breaker or for a login until its deadline, and never get to
        // send its request to the leader.
        let mut during = self.before(end).take_while(|(sent, _)| sent.at >= op.start);
        let is_outage = during.any(|(sent, _)| self.is_failure(sent, end));
        let has_waited = is_outage && end.saturating_sub(op.start) >= self.timeout;
        lacks_way || has_waited || self.is_in_period(op.start, end)
    }

    /// Returns `true` if every listed node reported between `since` and `at` that it isn't the leader.
    fn found_only_followers(&self, since: Duration, at: Duration) -> bool {
        let reports = self.before(at).filter(|(sent, _)| sent.at < at && sent.ended.is_none_or(|ended| ended >= since));
        let followers = reports.filter(|(sent, _)| sent.ending == Ending::Follows).map(|(sent, _)| sent.node);
        self.has_list && followers.collect::<BTreeSet<_>>().len() == self.nodes
    }

    fn patience(&self) -> Duration {
        if self.has_list { PATIENCE_AT_LISTED_NODES } else { PATIENCE_AT_ONE_ADDRESS }
    }

    fn is_in_period(&self, from: Duration, to: Duration) -> bool {
        self.periods.iter().any(|period| period.start <= to && from <= period.end)
    }

    /// Returns when the period that `op` starts at `start` ends.
    fn period_end(&self, op: &Operation, start: Duration) -> Duration {
        // The client may record the failure as late as the end of the operation.
        let recorded = op.end.unwrap_or(Duration::MAX);
        let served = self.requests.iter().filter(|(sent, later)| {
            let is_leaders = sent.ending == Ending::Served && sent.source.is_some_and(|it| it.role == Role::Leader);
            is_leaders
                && later.start > recorded
                && later.kind.only_reads()
                && later.code().is_none()
                && sent.is_forwarded
        });
        served.filter_map(|(_, later)| later.end).fold(start.saturating_add(PERIOD), Duration::min)
    }

    /// Returns the earliest time at which the read that `op` runs at `at` can have begun. A watch runs many reads.
    fn began(&self, op: &Operation, at: Duration) -> Duration {
        if !matches!(op.kind, Kind::Watch { .. }) {
            return op.start;
        }
        let own = self.before(at).filter(|(_, of)| std::ptr::eq(*of, op)).map(|(sent, _)| *sent);
        let served = own.clone().filter(|sent| sent.reads_secret() && sent.ending == Ending::Served);
        let is_last_of_poll = |ended: &Duration| *ended < at && !own.clone().any(|next| next.at == *ended);
        served
            .filter_map(|sent| sent.ended)
            .find(is_last_of_poll)
            .unwrap_or(op.start)
            .max(at.saturating_sub(self.timeout))
    }

    /// Returns the requests that were sent up to `at`, newest first.
    fn before(&self, at: Duration) -> impl Iterator<Item = &Request<'a>> + Clone {
        let count = self.requests.partition_point(|(sent, _)| sent.at <= at);
        self.requests.iter().take(count).rev()
    }

    /// Returns the last response in which the request's node reported its role.
    fn last_report(&self, sent: &Sent) -> Option<&'a Sent> {
        let node = sent.node?;
        self.before(sent.at).map(|(report, _)| *report).find(|report| {
            let is_report = matches!(report.ending, Ending::Leads | Ending::Follows);
            is_report && report.node == Some(node) && report.ended <= Some(sent.at)
        })
    }

    /// Returns `true` if the read that `op` runs at `at` has a reason to give up on the leader. The attempts of other
    /// operations count too, because reads share requests.
    fn may_give_up(&self, op: &Operation, at: Duration) -> bool {
        let began = self.began(op, at);
        let is_search_needed = self.has_list && self.era == Era::Unindexed;
        let since = if is_search_needed { began.saturating_sub(SEARCH_VALIDITY) } else { began };
        let attempts =
            self.before(at).filter(|(sent, _)| sent.at < at && sent.ended.is_none_or(|ended| ended >= since));
        let misses: Vec<_> = attempts
            .filter(|(sent, of)| self.is_failure(sent, at) && (sent.is_status() || self.seeks_leader(sent, of)))
            .map(|(sent, _)| *sent)
            .collect();
        if is_search_needed {
            return !misses.is_empty() || self.found_only_followers(since, at);
        }
        let is_enough = if self.has_list {
            let is_silent_leader = |sent: &&Sent| {
                sent.ending_at(at) == Ending::Silent
                    && self.last_report(sent).is_some_and(|it| it.ending == Ending::Leads)
            };
            misses.len() >= MISSES_AT_LISTED_NODES || misses.iter().any(is_silent_leader)
        } else {
            let counted = misses.iter().filter(|sent| matches!(sent.ending_at(at), Ending::Silent | Ending::NoLeader));
            counted.count() >= MISSES_AT_ONE_ADDRESS
        };
        let deadline = began.saturating_add(self.timeout);
        // The search for a listed leader uses up the same time.
        let own = self.before(at).take_while(|(sent, _)| sent.at >= began).filter(|(_, of)| std::ptr::eq(*of, op));
        let search = own.filter(|(sent, _)| self.has_list && sent.is_status()).last().map(|(sent, _)| sent.at);
        let has_waited_since = |first: Duration| {
            let patience = self.patience().min(deadline.saturating_sub(first) / 2);
            at.saturating_sub(first).saturating_add(SLACK) >= patience.saturating_add(self.exempt_time(op, first, at))
        };
        // After a rate limit, the read's time starts again, and half of what remains then may be less.
        let has_waited = |miss: &&Sent| has_waited_since(miss.at.max(began)) || search.is_some_and(has_waited_since);
        is_enough || misses.iter().any(has_waited) || (!misses.is_empty() && self.is_in_period(began, at))
    }

    /// Returns `true` if, as of `at`, the request counts against the leader.
    fn is_failure(&self, sent: &Sent, at: Duration) -> bool {
        match sent.ending_at(at) {
            Ending::Silent | Ending::NoLeader | Ending::Failed => true,
            Ending::Unreachable => self.has_list,
            Ending::Served | Ending::Leads | Ending::Follows | Ending::Throttled => false,
        }
    }

    /// Returns how long `op` waited between `from` and `to` for a rate limit, or for its only address.
    fn exempt_time(&self, op: &Operation, from: Duration, to: Duration) -> Duration {
        let own = self.before(to).take_while(|(sent, _)| sent.at >= from).filter(|(_, of)| std::ptr::eq(*of, op));
        let (mut next, mut total) = (to, Duration::ZERO);
        for (sent, _) in own {
            if sent.ending == Ending::Throttled || (sent.ending == Ending::Unreachable && !self.has_list) {
                total += next.saturating_sub(sent.at);
            }
            next = sent.at;
        }
        total
    }
}
