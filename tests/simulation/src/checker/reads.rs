//! Read checks: a read returns a committed value, and nothing older than its client has already seen. A cached
//! value must have been fetched for the same partition.

use std::time::Duration;

use super::{Case, CheckedOp, freshness, watches};
use crate::cluster::Era;
use crate::cluster::effect::Effect;
use crate::history::{ClientId, Invariant, Kind, Operation, Outcome, Transfer};

/// A state of a key that a client observed, and when.
pub(super) struct Observation<'a> {
    client: ClientId,
    key: &'a str,
    /// The log position of the observed entry. Anything older is stale for this client.
    entry: usize,
    /// Whether the entry is the client's own deletion.
    is_deletion: bool,
    at: Duration,
    /// Whether the observation revealed the key's latest value or metadata. A pinned read doesn't, and a write reveals
    /// only the version number.
    shows_newest: bool,
    /// Whether this was a pinned read, whose version could belong to any epoch of the key.
    is_pinned: bool,
}

pub(super) fn check(it: &CheckedOp<'_, '_>) {
    let partition = it.case.history.partitions.get(&it.id);
    if let Outcome::Read { .. } = it.op.outcome {
        if partition.is_some_and(|partition| !was_fetched(it, *partition)) {
            it.violate(Invariant::CrossPartitionRead, "that value was never fetched for this partition");
        }
        let Some(written) = source(it) else {
            return it.violate(Invariant::UncommittedRead, "that value was never written");
        };
        if let Some(entry) = own_destruction(it, written) {
            return it.violate(Invariant::DestroyedRead, format!("the client had destroyed it with entry {entry}"));
        }
        if let Some(op) = reported_destruction(it, written) {
            return it.violate(Invariant::DestroyedRead, format!("op {op} had reported it as destroyed"));
        }
    }
    // A cache may miss other clients' changes until its TTL expires. That exempts cached reads from the index
    // check, and cached pinned reads from all staleness checks.
    if partition.is_some() && matches!(it.op.kind, Kind::ReadPinned(_)) {
        return;
    }
    // A not-found result can't expose a deleted value, so it is never stale relative to a deletion.
    let shows = matches!(it.op.outcome, Outcome::Read { .. } | Outcome::Versions { .. });
    let newer = newer(it).filter(|newer| can_detect(it, newer.entry) && (shows || !newer.is_deletion));
    if let Some(Observation { entry, is_deletion, .. }) = newer {
        let invariant = if *is_deletion { Invariant::StaleAfterDelete } else { Invariant::StaleRead };
        it.violate(invariant, format!("the client had already seen the newer entry {entry}"));
    } else if let Some(entry) = behind_index(it).filter(|_| partition.is_none()) {
        let text = format!("the client had already seen entry {entry}, for another secret");
        it.violate(Invariant::BehindIndex, text);
    }
}

/// Returns the entry with which the client destroyed the version that entry `written` created, if that was acknowledged
/// before the read began and the version hasn't come back since, as a restore can cause.
fn own_destruction(it: &CheckedOp<'_, '_>, written: usize) -> Option<usize> {
    let (key, version, _) = it.case.wrote(written)?;
    let destroys = it.case.operations().filter(|CheckedOp { op, .. }| {
        // `destroy` reports a missing secret or version only after its request was acknowledged.
        let is_acknowledged =
            op.outcome == Outcome::Done || matches!(op.code(), Some("SECRET_NOT_FOUND" | "VERSION_NOT_FOUND"));
        let is_earlier = is_acknowledged && op.end.is_some_and(|end| end < it.op.start);
        is_earlier && op.client == it.op.client && op.key == key && op.kind == Kind::Destroy(version)
    });
    let mut entries = destroys.flat_map(|other| other.entries().filter(move |(pos, ..)| *pos < other.op.end_length));
    let (pos, ..) = entries.find(|(pos, _, entry)| {
        matches!(entry.effect, Effect::Destroyed { .. })
            && it.case.timeline.writes(key, *pos).contains(&written)
            && !it.matches_since(*pos)
    })?;
    Some(pos)
}

/// Returns an earlier read with which the client reported the version that entry `written` created as destroyed, if
/// that version hasn't come back since.
fn reported_destruction(it: &CheckedOp<'_, '_>, written: usize) -> Option<usize> {
    let (key, version, _) = it.case.wrote(written)?;
    let timeline = &it.case.timeline;
    let mut reports = it.case.operations().filter(|CheckedOp { op, .. }| {
        let is_earlier = op.end.is_some_and(|end| end < it.op.start);
        let is_report = matches!(op.code(), Some("SECRET_DESTROYED" | "VERSION_DESTROYED")) && is_read(op);
        is_earlier && is_report && op.client == it.op.client && op.key == key
    });
    let report = reports.find(|report| {
        let is_about_version = |pos: usize| {
            let reported = if let Kind::ReadPinned(pin) = report.op.kind { pin } else { timeline.current(key, pos) };
            reported == version && timeline.writes(key, pos).contains(&written)
        };
        // The outcome doesn't name the version, so every state that could have produced it must be about this one.
        let states: Vec<_> = (0..report.op.end_length).filter(|pos| report.matches_at(*pos)).collect();
        states.iter().copied().all(is_about_version) && states.first().is_some_and(|first| !it.matches_since(*first))
    })?;
    Some(report.id)
}

/// Returns `true` if a cached result came from a real request: a read for the same partition that started before
/// this one ended and had the same outcome.
fn was_fetched(it: &CheckedOp<'_, '_>, partition: u64) -> bool {
    let is_source = |other: &CheckedOp<'_, '_>| {
        let (op, source) = (it.op, other.op);
        it.case.history.partitions.get(&other.id) == Some(&partition)
            && (source.client, &source.key, &source.kind) == (op.client, &op.key, &op.kind)
            && source.outcome == op.outcome
            && op.end.is_none_or(|end| source.start <= end)
    };
    it.case.operations().any(|other| is_source(&other) && other.requests().next().is_some())
}

/// Returns the latest entry that the client has seen for any secret, if this read is behind that entry. Always
/// returns `None` for servers older than 2.7 and for not-found responses, because neither provides an index.
fn behind_index(it: &CheckedOp<'_, '_>) -> Option<usize> {
    let has_index = !matches!(it.op.code(), Some("SECRET_NOT_FOUND" | "VERSION_NOT_FOUND"));
    if it.case.era == Era::Unindexed || !has_index || !is_read(it.op) {
        return None;
    }
    // After a fallback, only the client's own changes constrain its reads of other secrets.
    let is_fallback = freshness::fell_back(it);
    let is_own = |entry: usize| {
        let op = it.case.log.get(entry).and_then(|entry| it.case.history.operation_of(entry.by?));
        // A cancelled change has no response from which the client could learn its index.
        let is_acknowledged = |op: &Operation| op.code().is_none() && op.outcome != Outcome::Cancelled;
        op.and_then(|op| it.case.history.get(op))
            .is_some_and(|op| op.client == it.op.client && is_acknowledged(op) && op.kind.writes())
    };
    let entry = seen_by(it, it.op.start).map(|seen| seen.entry).filter(|entry| !is_fallback || is_own(*entry)).max()?;
    (!it.matches_since(entry)).then_some(entry)
}

/// Counts the reads that returned data from an earlier epoch of the key without the client being able to detect it.
pub(super) fn old_epochs(case: &Case<'_>) -> usize {
    case.operations().filter(|it| newer(it).is_some_and(|newer| !can_detect(it, newer.entry))).count()
}

pub(super) fn is_read(op: &Operation) -> bool {
    let found = matches!(op.outcome, Outcome::Read { .. } | Outcome::Versions { .. });
    let absent = op.code().is_some_and(is_absent);
    found || (absent && op.kind.only_reads())
}

/// Returns `true` if `code` means that the secret or version is missing, deleted or destroyed.
pub(super) fn is_absent(code: &str) -> bool {
    let (what, state) = code.split_once('_').unwrap_or_default();
    matches!(what, "SECRET" | "VERSION") && matches!(state, "NOT_FOUND" | "DELETED" | "DESTROYED")
}

/// Returns the client's latest earlier observation of the key, if this read is older than that observation. A read is
/// older if its outcome matches no state between the observation and the end of the read.
fn newer<'c>(it: &CheckedOp<'c, '_>) -> Option<&'c Observation<'c>> {
    // Exempt pinned reads before 2.7: a version's value is immutable, and the client can't detect that another client
    // pruned, deleted or undeleted the version.
    let of_others = matches!(it.op.kind, Kind::ReadPinned(_)) && it.case.era == Era::Unindexed;
    if !is_read(it.op) || of_others {
        return None;
    }
    // The same holds for a fallback, which only has to see the client's own changes.
    let is_pinned_fallback = matches!(it.op.kind, Kind::ReadPinned(_)) && freshness::fell_back(it);
    let seen = seen_of_key(it, it.op.start).filter(|seen| !is_pinned_fallback || seen.is_deletion);
    let newest = seen.max_by_key(|seen| seen.entry);
    newest.filter(|newest| !it.matches_since(newest.entry) && !is_gone_since(it, newest.entry))
}

/// Returns `true` if the read found its version deleted, and the same version is the newest and has no data in a state
/// from entry `seen` on. The client remembers that a version is gone, but not whether it was deleted or destroyed.
fn is_gone_since(it: &CheckedOp<'_, '_>, seen: usize) -> bool {
    let served = it.requests().filter_map(|sent| sent.source?.length.checked_sub(1)).last();
    let Some(served) = served.filter(|_| it.op.code() == Some("SECRET_DELETED")) else { return false };
    let (timeline, key) = (&it.case.timeline, &it.op.key);
    (seen..it.op.end_length).any(|pos| {
        timeline.newest(key, pos) == timeline.newest(key, served) && timeline.holds(key, pos, None).is_none()
    })
}

/// Returns `true` if the client can detect that the result is older than the entry `seen`: the result is from the
/// same epoch, or from one that the client knows has ended.
fn can_detect(it: &CheckedOp<'_, '_>, seen: usize) -> bool {
    // A not-found result has no entry of its own, so use the state that served it, or the last one that matches.
    let served = it.requests().filter_map(|sent| sent.source?.length.checked_sub(1)).last();
    let served =
        served.filter(|pos| matches!(it.op.code(), Some("SECRET_DELETED" | "SECRET_DESTROYED")) && it.matches_at(*pos));
    let origin = source(it).or(served).or_else(|| (0..seen).rev().find(|pos| it.matches_at(*pos)));
    let Some(origin) = origin.filter(|origin| it.epoch(*origin) != it.epoch(seen)) else { return true };
    // A pinned read reveals nothing about the latest version, and its number could exist in any epoch.
    if matches!(it.op.kind, Kind::ReadPinned(_)) {
        return false;
    }
    let version = it.case.timeline.current(&it.op.key, origin);
    known_to_be_over(it, it.op.start, origin, version).is_some_and(|later| !it.matches_since(later))
}

/// Returns an entry from a later epoch that the client saw before time `before`, if that entry proves that `version`
/// (at log position `entry`) belongs to an epoch that has ended.
///
/// There is no proof if `version` is higher than any the client has seen, because it looks like the next version
/// in the new epoch. The same applies once the client has accepted such a version from the old epoch.
pub(super) fn known_to_be_over(it: &CheckedOp<'_, '_>, before: Duration, entry: usize, version: u64) -> Option<usize> {
    let of_key: Vec<_> = seen_of_key(it, before).filter(|seen| !seen.is_deletion).collect();
    let highest = of_key.iter().map(|seen| it.case.timeline.current(&it.op.key, seen.entry)).max()?;
    let last = of_key.iter().filter(|seen| seen.shows_newest).max_by_key(|seen| seen.at)?.entry;
    (version <= highest && it.epoch(last) != it.epoch(entry) && entry < last).then_some(last)
}

/// Collects the observations of all clients.
pub(super) fn observations<'a>(case: &Case<'a>) -> Vec<Observation<'a>> {
    let mut all = Vec::new();
    for it in case.operations() {
        let (op, Some(at)) = (it.op, it.op.end) else { continue };
        let shows_newest = matches!(op.kind, Kind::Read | Kind::Versions);
        let is_pinned = matches!(op.kind, Kind::ReadPinned(_));
        let own = seen(&it).map(|(entry, is_deletion)| (op.key.as_str(), entry, is_deletion));
        all.extend(own.into_iter().chain(seen_of_source(&it)).map(|(key, entry, is_deletion)| Observation {
            client: op.client,
            key,
            entry,
            is_deletion,
            at,
            shows_newest,
            is_pinned,
        }));
    }
    let of_watchers = case.history.notified.iter().filter_map(|notified| {
        let op = case.history.get(notified.op)?;
        let (client, entry) = (op.client, watches::source(case, &op.key, notified)?);
        let (is_deletion, shows_newest, is_pinned) = (false, true, false);
        Some(Observation { client, key: &op.key, entry, is_deletion, at: notified.at, shows_newest, is_pinned })
    });
    all.extend(of_watchers);
    all
}

/// Returns the observations that the operation's client made before `before`.
fn seen_by<'c>(it: &CheckedOp<'c, '_>, before: Duration) -> impl Iterator<Item = &'c Observation<'c>> + use<'c> {
    let client = it.op.client;
    let all: &'c [Observation<'c>] = &it.case.observations;
    all.iter().filter(move |seen| seen.client == client && seen.at < before)
}

/// Like `seen_by`, but only for the operation's key.
fn seen_of_key<'c>(it: &CheckedOp<'c, '_>, before: Duration) -> impl Iterator<Item = &'c Observation<'c>> {
    let key = &it.op.key;
    seen_by(it, before).filter(move |seen| seen.key == key)
}

/// Returns the latest entry of the key that the client saw before `before` and can compare with `entry`. Deleting
/// the latest version reveals no version number, and a pinned read reveals nothing about other epochs.
pub(super) fn last_seen(it: &CheckedOp<'_, '_>, before: Duration, entry: usize) -> Option<usize> {
    let is_comparable = |seen: &&Observation<'_>| !seen.is_pinned || it.epoch(seen.entry) == it.epoch(entry);
    seen_of_key(it, before).filter(|seen| !seen.is_deletion).filter(is_comparable).map(|seen| seen.entry).max()
}

/// Returns what a copy or move observed of its source, and a move's deletion, as `(key, entry, is_deletion)`.
fn seen_of_source<'a>(it: &CheckedOp<'_, 'a>) -> Vec<(&'a str, usize, bool)> {
    let (Kind::Transfer(Transfer { from, .. }), Outcome::Copied { source, .. }) = (&it.op.kind, &it.op.outcome) else {
        return Vec::new();
    };
    let visible = (0..it.op.end_length).find(|pos| it.case.is_version(*pos, from, *source));
    let is_deletion = |entry: &crate::cluster::Entry| matches!(entry.effect, Effect::Deleted { .. });
    let deletion = it.entries().find(|(pos, _, entry)| *pos < it.op.end_length && is_deletion(entry));
    let request_line = format!("POST /v1/secret/delete/{from}");
    // As in `seen`, a deletion counts as observed only if the server sends an index and the delete was sent once.
    let is_observed =
        it.case.era == Era::Indexed && it.requests().filter(|sent| sent.request_line == request_line).count() == 1;
    let deleted = deletion.filter(|_| is_observed).map(|(pos, ..)| (from.as_str(), pos, true));
    visible.map(|pos| (from.as_str(), pos, false)).into_iter().chain(deleted).collect()
}

/// Returns the entry that an operation's result came from, and whether it is the operation's own deletion. If
/// several entries match, returns the earliest.
fn seen(it: &CheckedOp<'_, '_>) -> Option<(usize, bool)> {
    let of_versions = |effect: &Effect| {
        matches!(effect, Effect::DeletedLatest { .. } | Effect::Deleted { .. } | Effect::Destroyed { .. })
    };
    match it.op.outcome {
        Outcome::Written { .. } | Outcome::Copied { .. } => {
            Some((it.entries().find(|(pos, ..)| it.case.wrote(*pos).is_some())?.0, false))
        }
        Outcome::Rotated { new, .. } => {
            Some(((0..it.op.end_length).find(|pos| it.case.is_version(*pos, &it.op.key, new))?, false))
        }
        // A delete counts as observed only on 2.7, whose response reveals the node's log position, and only if it was
        // sent once. Otherwise the response may come from an attempt that was a no-op.
        Outcome::Done if it.case.era == Era::Indexed && it.requests().count() == 1 => {
            // An entry committed after the operation ended hasn't been observed.
            let mut committed = it.entries().filter(|(pos, ..)| *pos < it.op.end_length);
            Some((committed.find(|(.., entry)| of_versions(&entry.effect))?.0, true))
        }
        _ => Some((source(it)?, false)),
    }
}

/// Returns the entry that wrote the version that was read, or `None` if the operation read no committed version.
fn source(it: &CheckedOp<'_, '_>) -> Option<usize> {
    let (version, read) = match &it.op.outcome {
        Outcome::Read { version, value } => (*version, Some(value)),
        Outcome::Versions { current } => (*current, None),
        _ => return None,
    };
    let is_it = |pos: &usize| {
        let wrote = it.case.wrote(*pos).filter(|(key, number, _)| *key == it.op.key && *number == version);
        wrote.is_some_and(|(.., value)| read.is_none_or(|read| read == value))
    };
    (0..it.op.end_length).find(is_it)
}
