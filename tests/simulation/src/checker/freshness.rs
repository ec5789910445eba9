//! Checks across clients: a read sees every earlier change unless it has a reason to fall back, and a change of one key
//! starts from a state that the secret had during the call.

use serde_json::{Map, Value};

use super::{CheckedOp, reads};
use crate::cluster::Era;
use crate::history::{Invariant, Kind, Role, Sent};

/// How often a strong read behind a load balancer is repeated before it settles for a plain response.
const STRONG_REPEATS: usize = 5;

pub(super) fn check(it: &CheckedOp<'_, '_>) {
    if reads::is_read(it.op) {
        reads_at_leader(it);
    }
    match &it.op.kind {
        kind if kind.writes_field() => starts_from_current_state(it),
        Kind::Recorded(recorded) if !recorded.whole => starts_from_current_state(it),
        _ => {}
    }
}

fn reads_at_leader(it: &CheckedOp<'_, '_>) {
    let Some(reader) = it.case.readers.get(&it.op.client) else { return };
    if it.case.history.partitions.contains_key(&it.id) {
        return;
    }
    // A node that has just reported being the leader may have lost that role when the read arrives.
    let is_legitimate = |sent: &Sent| match sent.source.map(|source| source.role) {
        Some(Role::Standby) => reader.seeks_leader(sent, it.op) || reader.may_use_standby(it.op),
        _ => true,
    };
    if sources(it).any(is_legitimate) {
        return;
    }
    if !it.matches_since(it.span().start) {
        it.violate(Invariant::MissedChange, format!("entry {} was committed before it began", it.span().start));
    } else if sources(it).next().is_some() && !it.requests().any(|sent| sent.is_wrapped) {
        it.violate(Invariant::NeedlessFallback, "a standby served it, although the leader wasn't shown to be gone");
    }
}

/// Returns `true` if the operation's client reads at the leader, but sent this read to any node.
pub(super) fn fell_back(it: &CheckedOp<'_, '_>) -> bool {
    sources(it).any(|sent| !sent.is_forwarded)
}

/// Returns the requests from which a read at the leader can have got its result.
fn sources<'a>(it: &CheckedOp<'_, 'a>) -> impl Iterator<Item = &'a Sent> {
    let responses = it.case.readers.get(&it.op.client).into_iter().flat_map(|reader| reader.responses(it.op));
    responses.filter(|sent| sent.source.is_some_and(|source| it.matches_at(source.length.saturating_sub(1))))
}

fn starts_from_current_state(it: &CheckedOp<'_, '_>) {
    let other_keys = |entry: Option<usize>| {
        let value = entry.and_then(|entry| it.case.wrote(entry)).and_then(|(.., value)| value.as_object());
        value.into_iter().flatten().filter(|(key, _)| *key != "f").collect::<Vec<(&String, &Value)>>()
    };
    for (written, send, _) in
        it.entries().filter(|(pos, ..)| it.case.wrote(*pos).is_some_and(|(key, ..)| key == it.op.key))
    {
        let kept = other_keys(Some(written));
        let is_base = |pos| other_keys(it.case.timeline.holds(&it.op.key, pos, None)) == kept;
        if !(it.span().start..written).any(is_base) && !may_be_stale(it, send, kept.is_empty()) {
            let kept: Map<_, _> = kept.into_iter().map(|(key, value)| (key.clone(), value.clone())).collect();
            it.violate(Invariant::StaleBase, format!("entry {written} keeps {kept:?} of an earlier state"));
        }
    }
}

/// Returns `true` if the write `send` may build on a stale response: a deposed leader's if it keeps nothing of it, or
/// the plain one that a strong read settles for behind a load balancer without indexes.
fn may_be_stale(it: &CheckedOp<'_, '_>, send: usize, keeps_nothing: bool) -> bool {
    let Some(write) = it.case.history.sent.get(send) else { return false };
    let reads: Vec<_> = it.requests().filter(|sent| sent.at <= write.at && sent.reads_secret()).collect();
    let is_deposed = |sent: &&Sent| sent.source.is_some_and(|source| source.role == Role::Deposed);
    let has_settled = it.case.era == Era::Unindexed
        && write.node.is_none()
        && reads.iter().filter(|sent| sent.is_wrapped).count() > if keeps_nothing { 0 } else { STRONG_REPEATS }
        && reads.last().is_some_and(|sent| !sent.is_wrapped);
    has_settled || (keeps_nothing && reads.iter().any(is_deposed))
}
