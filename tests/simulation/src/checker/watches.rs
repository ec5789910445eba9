//! Watch checks: a watcher receives committed versions in order, without duplicates, nothing older than its client
//! has seen, and the latest version soon after healing. A client's watchers of one key share their polls.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Case, CheckedOp, reads};
use crate::cluster::Era;
use crate::history::{ClientId, Ending, Invariant, Kind, Notification, Operation, Outcome};

/// Time allowed beyond two intervals for the latest version to arrive after healing.
const GRACE: Duration = Duration::from_secs(5);

/// The maximum reads per second that polls start for one client and key. Polls are a second apart, but one whose result
/// may be stale repeats a plain read and a leader read every 100 ms.
const MAX_POLL_READS: usize = 2 * 10;

pub(super) fn check(it: &CheckedOp<'_, '_>) {
    let Kind::Watch { every, duration } = &it.op.kind else { return };
    let notified: Vec<_> = it.case.history.notified.iter().filter(|notified| notified.op.0 == it.id).collect();
    in_order(it, &notified);
    for notified in &notified {
        since_seen(it, notified);
    }
    // Only an authentication failure or an address that never verified may end a watch.
    let is_final = |code| code == "AUTHENTICATION_FAILED" || (code == "TLS_FAILED" && !it.has_verified_address());
    if it.op.code().is_some_and(|code| !is_final(code)) {
        it.violate(Invariant::GaveUp, "the watch should have continued");
    }
    if duration.is_none() && it.op.outcome == Outcome::Done {
        in_time(it, *every, notified.last());
    }
}

/// Checks that a client's watchers of one key share one poll per interval.
pub(super) fn shared_polls(case: &Case<'_>) {
    // Per client and key: the first watcher, the shortest interval, and when the first full-run watcher ended.
    let mut watched: BTreeMap<(ClientId, &str), (usize, Duration, Duration)> = BTreeMap::new();
    for CheckedOp { id, op, .. } in case.operations() {
        if let Kind::Watch { every, .. } = op.kind {
            let of_key = watched.entry((op.client, &op.key));
            let (_, shortest, first_end) = of_key.or_insert((id, every, Duration::MAX));
            *shortest = every.min(*shortest);
            if let Some(end) = op.end.filter(|_| runs_to_end(op)) {
                *first_end = end.min(*first_end);
            }
        }
    }
    let rest = rest(case);
    // The history has requests rather than reads, and a read can fail over to every node without backoff.
    let max_requests = MAX_POLL_READS * case.nodes;
    for ((client, key), (id, every, first_end)) in watched {
        let is_poll = |op: &Operation| op.client == client && op.key == key && matches!(op.kind, Kind::Watch { .. });
        let polls = case.history.sent.iter().filter(|sent| {
            let op = sent.op.and_then(|op| case.history.get(op));
            op.is_some_and(is_poll) && sent.request_line.starts_with("GET /v1/secret/metadata/")
        });
        let served: Vec<_> = polls.clone().filter(|sent| sent.ending == Ending::Served).map(|sent| sent.at).collect();
        let polls: Vec<_> = polls.map(|sent| sent.at).collect();
        let come_within = |polls: &[Duration], count: usize, time: Duration| {
            let span =
                |many: &[Duration]| many.last().zip(many.first()).map(|(last, first)| last.saturating_sub(*first));
            polls.windows(count).filter_map(span).any(|span| span < time)
        };
        let from = rest.map_or(polls.len(), |rest| polls.partition_point(|at| *at <= rest));
        // Ignore polls after the first watcher ends: if it stops during a poll, another takes over and may poll early.
        let to = polls.partition_point(|at| *at < first_end);
        let at_rest = polls.get(from..to).unwrap_or_default();
        let text = if come_within(&polls, max_requests + 1, Duration::from_secs(1)) {
            format!("more than {max_requests} requests within a second")
        } else if come_within(&served, MAX_POLL_READS + 1, Duration::from_secs(1)) {
            format!("more than {MAX_POLL_READS} served requests within a second")
        } else if come_within(at_rest, 2, every.saturating_mul(3) / 4) {
            "two polls in one interval in a quiet cluster".to_owned()
        } else {
            continue;
        };
        case.operation(id).into_iter().for_each(|it| it.violate(Invariant::TooManyPolls, &text));
    }
}

/// Returns `true` if `op` watches until the end of the run.
fn runs_to_end(op: &Operation) -> bool {
    matches!(op.kind, Kind::Watch { duration: None, .. })
}

/// Returns when the last operation ended, not counting full-run watchers, or `None` if none ran after healing.
fn rest(case: &Case<'_>) -> Option<Duration> {
    let has_healed = case.operations().any(|it| it.op.fresh.is_some());
    let ends = case.operations().filter(|it| !runs_to_end(it.op)).filter_map(|it| it.op.end);
    ends.max().filter(|_| has_healed)
}

/// Returns the entry that wrote the notified version, or `None` if no write has that number and creation time.
pub(super) fn source(case: &Case<'_>, key: &str, notified: &Notification) -> Option<usize> {
    let is_then = |pos: usize| case.log.get(pos).is_some_and(|entry| entry.at == notified.created);
    (0..notified.length).find(|pos| case.is_version(*pos, key, notified.version) && is_then(*pos))
}

/// Checks that versions arrive in the order in which they were the latest. A version may repeat only if it stopped
/// being the latest in between, as when a snapshot restores it.
fn in_order(it: &CheckedOp<'_, '_>, notified: &[&Notification]) {
    // The last notified entry, and the earliest position at which it could have been seen.
    let mut last: Option<(usize, usize)> = None;
    for notified in notified {
        let Some(entry) = source(it.case, &it.op.key, notified) else {
            let text = format!("no version {} was written at {} ms", notified.version, notified.created.as_millis());
            it.violate(Invariant::UncommittedRead, text);
            continue;
        };
        let is_newest = |pos: &usize| it.case.timeline.newest(&it.op.key, *pos) == Some(entry);
        let from = match last {
            Some((before, at)) if before == entry => (at..notified.length).find(|pos| !is_newest(pos)),
            Some((_, at)) => Some(at),
            None => Some(0),
        };
        let seen = from.and_then(|from| (from..notified.length).find(is_newest));
        // Without an index, versions are ordered only within an epoch. A restored version belongs to the epoch in which
        // it was seen, not to the one in which it was written.
        let is_comparable = |(_, at): (usize, usize)| it.case.era == Era::Indexed || it.epoch(at) == it.epoch(entry);
        if seen.is_none() && last.is_none_or(is_comparable) {
            let text = format!("version {} of entry {entry} is older than the previous notification", notified.version);
            it.violate(Invariant::WentBack, text);
        }
        last = Some((entry, seen.unwrap_or(entry)));
    }
}

/// Checks that a notification isn't detectably older than what the client had seen when the watcher requested it.
fn since_seen(it: &CheckedOp<'_, '_>, notified: &Notification) {
    let Some(entry) = source(it.case, &it.op.key, notified) else { return };
    let Some(seen) = reads::last_seen(it, notified.requested_at, entry) else { return };
    let seen = match it.case.era {
        // The index also orders entries across epochs.
        Era::Indexed => Some(seen),
        Era::Unindexed if it.epoch(entry) == it.epoch(seen) => Some(seen),
        Era::Unindexed => reads::known_to_be_over(it, notified.requested_at, entry, notified.version),
    };
    let is_newest = |pos| it.case.timeline.newest(&it.op.key, pos) == Some(entry);
    if let Some(seen) = seen.filter(|seen| !(*seen..notified.length).any(is_newest)) {
        let text = format!("it received entry {entry} after its client had seen entry {seen}");
        it.violate(Invariant::StaleRead, text);
    }
}

/// Checks that the last notification is the version that was the latest shortly before the end, if there was one.
fn in_time(it: &CheckedOp<'_, '_>, every: Duration, notified: Option<&&Notification>) {
    let since = it.op.end.unwrap_or_default().saturating_sub(every.saturating_mul(2)).saturating_sub(GRACE);
    let from = it.case.log.partition_point(|entry| entry.at <= since).saturating_sub(1);
    let entry = notified.and_then(|notified| source(it.case, &it.op.key, notified));
    let newest = |pos| it.case.timeline.newest(&it.op.key, pos);
    if !(from..it.op.end_length).any(|pos| newest(pos).is_none_or(|newest| Some(newest) == entry)) {
        it.violate(Invariant::MissedUpdate, format!("it knows entry {entry:?}"));
    }
}
