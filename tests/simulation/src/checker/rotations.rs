//! Checks for recorded rotations: each operation ID creates one version, no matter how often or by which client
//! it is resumed, and its result and record are accurate.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Case, CheckedOp};
use crate::cluster::effect::{Effect, Phase, Record};
use crate::history::{Invariant, Kind, Outcome, Violation};
use crate::rotations::Recorded;
use crate::tally::{Fault, Tally};

/// The versions that rotations created.
struct RotationVersions {
    /// The operation ID for each log entry that wrote such a version.
    ids: BTreeMap<usize, String>,
    /// The IDs of rotations whose call started before the key was deleted or restored from a snapshot, but whose
    /// request executed afterwards. Check-and-set can't prevent this, because version numbers are reused.
    late: BTreeSet<String>,
}

impl RotationVersions {
    fn new(case: &Case<'_>) -> Self {
        let ids: BTreeMap<_, _> = (0..case.log.len()).filter_map(|pos| Some((pos, writer_of(case, pos)?.1))).collect();
        let recorded = case.log.iter().enumerate().filter_map(|(pos, entry)| match &entry.effect {
            Effect::Metadata { record: Some(record), .. } => Some((pos, &record.id)),
            _ => None,
        });
        let all = ids.iter().map(|(pos, id)| (*pos, id)).chain(recorded);
        let late = all.filter(|(pos, _)| is_late(case, *pos)).map(|(_, id)| id.clone()).collect();
        Self { ids, late }
    }

    fn is_for(&self, pos: usize, id: &str) -> bool {
        self.ids.get(&pos).is_some_and(|written| written == id)
    }

    /// Returns the entries among `positions` that were written for rotation `id`.
    fn of(&self, id: &str, positions: impl IntoIterator<Item = usize>) -> Vec<usize> {
        positions.into_iter().filter(|pos| self.is_for(*pos, id)).collect()
    }
}

/// Returns `true` if the call that created this entry started in a different epoch of the key.
fn is_late(case: &Case<'_>, pos: usize) -> bool {
    let Some(entry) = case.log.get(pos) else { return false };
    let op = entry.by.and_then(|send| case.history.get(case.history.operation_of(send)?));
    op.zip(entry.effect.key()).is_some_and(|(op, key)| {
        case.timeline.epoch(key, op.start_length.saturating_sub(1)) != case.timeline.epoch(key, pos)
    })
}

/// Returns `true` if the entry at `pos` is the write of a rotation that ended as unclear, and arrived only after
/// another call had taken that rotation over.
fn is_late_write_of_unclear_rotation(case: &Case<'_>, pos: usize) -> bool {
    let Some((writer, id)) = writer_of(case, pos) else { return false };
    let is_in = |phase, record: &Option<Record>| record.as_ref().is_some_and(|it| it.id == id && it.phase == phase);
    let mut effects = case.log.iter().map(|entry| &entry.effect);
    let is_unclear = effects.any(|it| matches!(it, Effect::Metadata { record, .. } if is_in(Phase::Unclear, record)));
    let last_intent = case.history.sent.iter().rfind(|sent| is_in(Phase::Begun, &sent.record));
    is_unclear && last_intent.is_some_and(|sent| sent.op.is_some_and(|op| op.0 != writer) && sent.length <= pos)
}

/// Returns the call that wrote the entry at `pos` and the ID of the rotation it was for. The ID comes from the call's
/// most recent intent record, because a call may finish another rotation before its own.
fn writer_of(case: &Case<'_>, pos: usize) -> Option<(usize, String)> {
    let ((key, ..), send) = (case.wrote(pos)?, case.log.get(pos)?.by?);
    let id = case.history.operation_of(send)?;
    let op = case.history.get(id).filter(|op| op.key == key)?;
    let Kind::Recorded(recorded) = &op.kind else { return None };
    let before = case.history.sent.iter().take(send.0).rev().filter(|sent| sent.op == Some(id));
    let intent = before.filter_map(|sent| sent.record.as_ref()).find(|record| record.phase == Phase::Begun);
    Some((id.0, intent.map_or(recorded.id(), |record| &record.id).to_owned()))
}

/// Returns the calls that started or resumed rotation `id`.
fn calls<'c, 'a>(case: &'c Case<'a>, id: &str) -> impl Iterator<Item = CheckedOp<'c, 'a>> {
    case.operations().filter(move |it| matches!(&it.op.kind, Kind::Recorded(recorded) if recorded.id() == id))
}

pub(super) fn check(case: &Case<'_>) {
    let written = RotationVersions::new(case);
    for pos in written.ids.keys() {
        version(case, &written, *pos);
    }
    finished(case, &written);
    for it in case.operations() {
        let Kind::Recorded(recorded) = &it.op.kind else { continue };
        let is_by_this_call = |pos: &&usize| writer_of(case, **pos).is_some_and(|(by, _)| by == it.id);
        if recorded.applied
            && written.ids.keys().filter(is_by_this_call).filter(|pos| !is_late(case, **pos)).count() > 1
        {
            it.violate(Invariant::RotatedTwice, "one call published several versions");
        }
        match &it.op.outcome {
            Outcome::Rotated { id, old, new, .. } => {
                let is_it = |pos| written.is_for(pos, id) && case.is_version(pos, &it.op.key, *new);
                // Only an applied rotation ends after it has finished another. Others must create their own version.
                let is_expected = id == recorded.id() || recorded.applied;
                if *new != old + 1 || !is_expected || !(0..it.op.end_length).any(is_it) {
                    it.violate(Invariant::RotationLost, "no such version was written for this rotation");
                }
            }
            Outcome::Failed(code, _) => failed(&it, &written, recorded, code),
            _ => {}
        }
        let final_codes = ["CAS_CONFLICT", "INDETERMINATE", "ROTATION_UNKNOWN", "AUTHENTICATION_FAILED"];
        let is_over = matches!(it.op.outcome, Outcome::Rotated { .. })
            || it.op.code().is_some_and(|it| final_codes.contains(&it));
        if it.op.fresh.is_some() && !is_over && !needs_repair_after_restore(&it) {
            it.violate(Invariant::NeverFinished, "the rotation failed after healing");
        }
    }
}

/// Returns `true` if the call's steps failed after a restore had discarded the last value that was staged or published.
/// The external system may still have that value, so no stored one passes `test` until an operator repairs it.
fn needs_repair_after_restore(it: &CheckedOp<'_, '_>) -> bool {
    let stage = format!("{}.baokit-stage", it.op.key);
    let stores_value = |pos: &usize| it.case.wrote(*pos).is_some_and(|(key, ..)| *key == it.op.key || *key == stage);
    let Some(last) = (0..it.op.end_length).rfind(stores_value) else { return false };
    let mut since = it.case.log.iter().take(it.op.end_length).skip(last);
    let is_discarded = since.any(|entry| matches!(entry.effect, Effect::Restored { length } if length <= last));
    is_discarded && it.op.code() == Some("ROTATION_FAILED")
}

/// Returns `true` if any of the operation's requests was denied.
fn was_refused(it: &CheckedOp<'_, '_>) -> bool {
    it.requests().any(|sent| sent.refused)
}

/// Checks that the version written at `pos` is its rotation's only one, follows a recorded intent, and has the value
/// that the caller supplied.
fn version(case: &Case<'_>, written: &RotationVersions, pos: usize) {
    let Some(((by, id), (key, _, value))) = writer_of(case, pos).zip(case.wrote(pos)) else { return };
    let Some(it) = case.operation(by) else { return };
    let all = written.of(&id, case.timeline.writes(key, pos).iter().copied());
    if all.len() > 1 && !written.late.contains(&id) {
        it.violate(Invariant::RotatedTwice, format!("the entries {all:?} were all written for rotation {id}"));
    }
    let is_intent = |record: &Record| record.id == id && record.phase == Phase::Begun;
    let is_announced = it.entries().take_while(|(at, ..)| *at < pos).any(|(.., entry)| match &entry.effect {
        Effect::Metadata { record: Some(record), .. } => is_intent(record),
        _ => false,
    });
    // Exempt denied calls: without permission on the metadata, a rotation can't record its intent.
    if !is_announced && !was_refused(&it) {
        it.violate(Invariant::IntentLast, format!("entry {pos} was written without a recorded intent"));
    }
    let mut requested =
        case.history.rotations(key).map(|(recorded, _)| recorded).filter(|recorded| recorded.id() == id);
    if requested.next().is_some_and(|requested| requested.given && !value.to_string().contains(&requested.mark())) {
        let text = format!("entry {pos} was written for rotation {id}, which supplied a different value");
        it.violate(Invariant::OtherValue, text);
    }
}

/// Checks that a rotation recorded as finished has its version, unless the epoch changed during the call.
fn finished(case: &Case<'_>, written: &RotationVersions) {
    for (pos, entry) in case.log.iter().enumerate() {
        let Effect::Metadata { key, record: Some(record), .. } = &entry.effect else { continue };
        let by = entry.by.and_then(|send| case.operation(case.history.operation_of(send)?.0));
        let Some(it) = by.filter(|_| record.phase == Phase::Finished) else { continue };
        // Compare values: after a restore, a copy can bring back the version that the rotation had written.
        let value = |pos: usize| case.wrote(pos).map(|(.., value)| value);
        let is_own = |at: usize| written.of(&record.id, 0..pos).into_iter().any(|own| value(own) == value(at));
        let mut versions = case.timeline.writes(key, pos).iter().copied();
        let has_version = versions.any(|at| case.is_version(at, key, record.base + 1) && is_own(at));
        if !has_version && !is_late(case, pos) {
            it.violate(Invariant::FalseFinish, format!("entry {pos} marks rotation {} as finished", record.id));
        }
    }
}

/// Returns `true` if a delayed write of rotation `id` has recreated its stage after a purge. The stage then holds
/// another value than the one that was published.
fn has_revived_stage(it: &CheckedOp<'_, '_>, id: &str) -> bool {
    let stage = format!("{}.baokit-stage", it.op.key);
    let revives = |pos: usize| {
        it.case.wrote(pos).is_some_and(|(key, ..)| key == stage) && it.case.is_write_from_before_purge(pos)
    };
    calls(it.case, id).flat_map(|call| call.entries()).any(|(pos, ..)| pos < it.op.end_length && revives(pos))
}

fn failed(it: &CheckedOp<'_, '_>, written: &RotationVersions, recorded: &Recorded, code: &str) {
    let (case, key, id) = (it.case, &it.op.key, recorded.id());
    let end = it.op.end_length.saturating_sub(1);
    // Restoring a snapshot brings back earlier records and versions, and discards later ones.
    let is_restored = it.span().any(|pos| it.epoch(pos) != it.epoch(end));
    let records = || it.span().map(|pos| case.timeline.record(key, pos));
    let own = |pos| written.of(id, case.timeline.writes(key, pos).iter().copied());
    let before = own(end);
    let after = written.of(id, (it.op.end_length..case.log.len()).filter(|pos| it.epoch(*pos) == it.epoch(end)));
    match code {
        "CAS_CONFLICT" => {
            if !before.is_empty() && !is_restored && !written.late.contains(id) && !has_revived_stage(it, id) {
                it.violate(Invariant::FalseConflict, format!("its own version was written by entries {before:?}"));
            }
            // A conflict applies only to the epoch that the call saw. In a new epoch, another call may start over.
            if !after.is_empty() && !is_restored {
                it.violate(
                    Invariant::FailedButExecuted,
                    format!("the entries {after:?} were written for it afterwards"),
                );
            }
            if before.is_empty() && after.is_empty() && !recorded.applied && !has_rival(it, written, id) {
                it.violate(Invariant::FalseConflict, "no other writer changed the secret");
            }
        }
        "ROTATION_UNKNOWN" => {
            if records().all(|record| record.is_some_and(|record| record.id == id)) {
                it.violate(Invariant::RotationForgotten, "its record existed throughout");
            }
            let is_completed = it.span().all(|pos| !own(pos).is_empty()) && !written.late.contains(id);
            if is_completed && !calls(case, id).any(|it| was_refused(&it)) && records().all(|record| record.is_none()) {
                it.violate(Invariant::RotationForgotten, "its version exists without a record");
            }
        }
        "ROTATION_IN_PROGRESS" => {
            let is_started = |record: Option<&Record>| record.is_some_and(|record| record.phase == Phase::Begun);
            if !records().any(is_started) && !is_restored {
                it.violate(Invariant::FalseBusy, "no rotation is recorded as begun");
            }
        }
        "INDETERMINATE" => {}
        _ => {
            let by_this = |pos: &usize| writer_of(case, *pos).is_some_and(|(by, _)| by == it.id);
            let executed: Vec<_> = before.into_iter().chain(after).filter(by_this).collect();
            if !executed.is_empty() {
                it.violate(Invariant::FailedButExecuted, format!("it wrote entries {executed:?}"));
            }
        }
    }
}

/// Returns `true` if another writer created a version, or the epoch changed, since the rotation started.
fn has_rival(it: &CheckedOp<'_, '_>, written: &RotationVersions, id: &str) -> bool {
    let started = calls(it.case, id).map(|call| call.op.start_length).min().unwrap_or_default();
    let mut since = it.case.log.iter().enumerate().take(it.op.end_length).skip(started);
    since.any(|(pos, entry)| match &entry.effect {
        Effect::Wrote { key, .. } => *key == it.op.key && !written.is_for(pos, id),
        Effect::Gone { key } => *key == it.op.key,
        Effect::Restored { .. } => true,
        _ => false,
    })
}

/// Checks that the external system has the secret's latest value at the end of the run. Skipped after a snapshot
/// restore, which doesn't affect the external system, or a clock jump, which defeats leases.
pub(crate) fn external(case: &Case<'_>, held: &BTreeMap<String, Value>, tally: &Tally) {
    let is_disrupted = tally.of_fault(Fault::ClockJump) + tally.of_fault(Fault::ForeignRestore) > 0;
    let last = case.log.len().saturating_sub(1);
    for (key, value) in held.iter().filter(|_| !is_disrupted) {
        let Some(record) = case.timeline.record(key, last) else { continue };
        let mut writes = case.timeline.writes(key, last).iter().rev().copied();
        let newest = writes.next();
        let previous = writes.next();
        let value_at = |pos: Option<usize>| pos.and_then(|pos| case.wrote(pos)).map_or(&Value::Null, |(.., it)| it);
        let wanted = value_at(newest);
        // docs/limits/rotation.md: an interrupted call's write may arrive after a resume has undone the change.
        let is_late_write = newest.is_some_and(|pos| is_late_write_of_unclear_rotation(case, pos));
        let may_differ = match record.phase {
            Phase::Begun => true,
            Phase::Unclear => is_late_write,
            // A later rotation that loses to that write restores the previous value too.
            Phase::Abandoned => is_late_write && value == value_at(previous),
            Phase::Finished => false,
        };
        if value != wanted && !may_differ {
            let text = format!("{key} holds {wanted}, but the external system has {value}");
            case.found.borrow_mut().push(Violation { invariant: Invariant::ExternalMismatch, text });
        }
    }
}
