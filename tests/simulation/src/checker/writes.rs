//! Write checks: an acknowledged write is applied exactly once, a failed write is never applied, and every conflict
//! is caused by another writer.

use std::collections::{BTreeMap, BTreeSet};

use super::CheckedOp;
use crate::cluster::Entry;
use crate::cluster::effect::Effect;
use crate::history::{Invariant, Kind, Operation, Outcome};
use crate::workload::copied;

pub(super) fn check(it: &CheckedOp<'_, '_>) {
    if it.op.kind.writes() {
        acknowledged(it);
        once(it, Invariant::DuplicateVersion);
    } else if it.op.kind == Kind::Delete {
        once(it, Invariant::DeletedTwice);
        late(it);
    } else {
        return;
    }
    match it.op.code() {
        // A move that failed after copying did write its destination, so it doesn't count as a failed write.
        Some(_) if is_half_done(it.op) => {}
        Some("CAS_CONFLICT") => conflict(it),
        Some("INDETERMINATE") | None => {}
        Some(_) => not_executed(it, 0),
    }
}

fn is_half_done(op: &Operation) -> bool {
    matches!(&op.outcome, Outcome::Failed(_, text) if matches!(op.kind, Kind::Transfer(_)) && copied(text).is_some())
}

/// Returns the operation's changes to its key, which excludes logins and a move's deletion of its source.
fn changes<'a>(it: &CheckedOp<'_, 'a>) -> impl Iterator<Item = (usize, usize, &'a Entry)> + use<'a> {
    let key = &it.op.key;
    it.entries().filter(move |(.., entry)| match &entry.effect {
        Effect::Wrote { key: of, .. } | Effect::DeletedLatest { key: of } => of == key,
        _ => false,
    })
}

fn acknowledged(it: &CheckedOp<'_, '_>) {
    let Outcome::Written { version } = it.op.outcome else { return };
    let mark = format!("\"{}\"", it.op.mark);
    let is_it = |pos: usize| {
        let wrote = it.case.wrote(pos).filter(|(key, number, _)| *key == it.op.key && *number == version);
        pos < it.op.end_length && wrote.is_some_and(|(.., value)| value.to_string().contains(&mark))
    };
    // Without `cas`, a write whose response was lost is recognised only by its value. Another client may have
    // moved that value away and back, creating a later version.
    let is_blind = matches!(it.op.kind, Kind::Put { cas: None });
    let is_stored = it.entries().any(|(pos, ..)| is_it(pos)) || (is_blind && (0..it.op.end_length).any(is_it));
    if !is_stored {
        it.violate(Invariant::AcknowledgedWriteLost, "no such version was committed");
    }
}

/// Checks that at most one of the operation's requests was applied per epoch. A request that the network duplicates
/// counts once. The limit is per epoch because check-and-set can't stop a request delayed until the key is recreated.
fn once(it: &CheckedOp<'_, '_>, invariant: Invariant) {
    let mut requests: BTreeMap<usize, BTreeSet<usize>> = BTreeMap::new();
    for (pos, send, _) in changes(it).filter(|(pos, ..)| !it.case.is_write_from_before_purge(*pos)) {
        requests.entry(it.epoch(pos)).or_default().insert(send);
    }
    for sends in requests.values().filter(|sends| sends.len() > 1) {
        it.violate(invariant, format!("the sends {sends:?} were all executed"));
    }
}

/// Checks that a delete of the latest version didn't execute after it was acknowledged, which would delete
/// a newer write. Network duplicates aren't the client's fault and are ignored.
fn late(it: &CheckedOp<'_, '_>) {
    let is_late = |pos: usize| it.op.outcome == Outcome::Done && pos >= it.op.end_length;
    let mut sends = BTreeSet::new();
    let mut originals = changes(it).filter(|(_, send, _)| sends.insert(*send));
    if let Some((pos, send, _)) = originals.find(|(pos, ..)| is_late(*pos)) {
        let text = format!("send {send} was executed as entry {pos}, after the operation's end");
        it.violate(Invariant::LateDelete, text);
    }
}

/// Checks that a failed write or delete was never applied at or after log position `from`, in the epoch in which the
/// operation ended. Every error except `INDETERMINATE` guarantees this.
fn not_executed(it: &CheckedOp<'_, '_>, from: usize) {
    let end = it.op.end_length.saturating_sub(1);
    let is_it = |pos: usize| pos >= from && it.epoch(pos) == it.epoch(end);
    if let Some((pos, send, _)) = changes(it).find(|(pos, ..)| is_it(*pos)) {
        let text = format!("send {send} was executed as entry {pos} (the operation ended after entry {end})");
        it.violate(Invariant::FailedButExecuted, text);
    }
}

fn conflict(it: &CheckedOp<'_, '_>) {
    let own = changes(it).find(|(pos, ..)| *pos < it.op.end_length);
    // After a snapshot restore the conflict may be genuine: another writer can build on the restored base version.
    let is_restored = |pos: usize| {
        let mut since = it.case.log.iter().take(it.op.end_length).skip(pos);
        since.any(|entry| matches!(entry.effect, Effect::Restored { .. }))
    };
    if let Some((pos, send, _)) = own {
        if !is_restored(pos) {
            it.violate(Invariant::FalseConflict, format!("its own send {send} created entry {pos}"));
        }
        return;
    }
    not_executed(it, it.op.end_length);
    let guards: Vec<_> = it.requests().filter_map(|sent| sent.cas).collect();
    let differed = |cas: &u64| it.span().any(|pos| it.case.timeline.current(&it.op.key, pos) != *cas);
    if !guards.iter().any(differed) {
        it.violate(Invariant::FalseConflict, format!("the version was {guards:?} throughout"));
    }
}
