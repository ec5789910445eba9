//! Checks for copies and moves: the copy is a value that the source held during the call, nothing is overwritten
//! unless requested, and a move deletes only what it copied. [`super::writes`] checks for duplicate versions.

use serde_json::Value;

use super::{CheckedOp, reads};
use crate::cluster::Era;
use crate::cluster::effect::Effect;
use crate::history::{Invariant, Kind, Outcome, Role, Transfer};
use crate::workload::{copied, number_after};

/// The checks for a single copy or move.
struct TransferCheck<'c, 'a> {
    it: CheckedOp<'c, 'a>,
    transfer: &'a Transfer,
}

pub(super) fn check(it: &CheckedOp<'_, '_>) {
    let Kind::Transfer(transfer) = &it.op.kind else { return };
    let copying = TransferCheck { it: *it, transfer };
    copying.check_writes();
    copying.check_deletions();
    match &it.op.outcome {
        Outcome::Copied { source, old, new } => copying.done(*source, *old, *new),
        Outcome::Failed(code, text) => copying.failed(code, text),
        _ => {}
    }
}

impl<'a> TransferCheck<'_, 'a> {
    fn value(&self, pos: usize) -> Option<&'a Value> {
        self.it.case.wrote(pos).map(|(.., value)| value)
    }

    /// Returns the entry that wrote the source's `version` (by default the latest), if it is readable as of `pos`.
    fn held(&self, pos: usize, version: Option<u64>) -> Option<usize> {
        self.it.case.timeline.holds(&self.transfer.from, pos, version)
    }

    /// Returns the entries that wrote the source's values from just before the operation's start to `end`.
    fn sources(&self, end: usize) -> impl Iterator<Item = usize> {
        (self.it.span().start..end).filter_map(|pos| self.held(pos, self.transfer.pin))
    }

    /// Returns the operation's writes to the destination.
    fn versions(&self) -> impl Iterator<Item = usize> {
        let is_it = |pos: &usize| self.it.case.wrote(*pos).is_some_and(|(key, ..)| key == self.it.op.key);
        self.it.entries().map(|(pos, ..)| pos).filter(is_it)
    }

    /// Checks that each write is a value the source held between the operation's start and that write.
    fn check_writes(&self) {
        for pos in self.versions() {
            if !self.sources(pos).any(|source| self.value(source) == self.value(pos)) {
                let text = format!("entry {pos} has a value that the source never held during the call");
                self.it.violate(Invariant::CopiedOther, text);
            }
            if !self.transfer.overwrite && self.it.case.timeline.current(&self.it.op.key, pos - 1) != 0 {
                self.it.violate(Invariant::Overwrote, format!("entry {pos} overwrites an existing secret"));
            }
        }
    }

    /// Checks that the reported copy exists. After a retry, another writer's identical value also counts, because
    /// the two are indistinguishable.
    fn done(&self, source: u64, old: u64, new: u64) {
        let (case, end) = (self.it.case, self.it.op.end_length);
        let is_in_doubt = self.it.requests().filter(|sent| sent.cas == Some(old)).count() > 1;
        let own: Vec<_> = self.versions().collect();
        let is_written =
            |pos: &usize| case.is_version(*pos, &self.it.op.key, new) && (is_in_doubt || own.contains(pos));
        let copies: Vec<_> = (0..end).filter(is_written).filter_map(|pos| self.value(pos)).collect();
        let is_copied = |pos: &usize| {
            case.wrote(*pos).is_some_and(|(_, version, value)| version == source && copies.contains(&value))
        };
        let copied: Vec<_> = self.sources(end).filter(is_copied).collect();
        let is_guarded = new == old + 1 && (self.transfer.overwrite || old == 0);
        if !is_guarded || copied.is_empty() {
            self.it.violate(Invariant::AcknowledgedWriteLost, "no such copy of that version was committed");
        }
        // If the source version was written during the call, check it only from that write onwards. If several entries
        // have this version number, only one of them has to be deleted.
        let stays = |entry: &usize| {
            let mut since = self.it.span().filter(|pos| pos >= entry);
            since.all(|pos| self.held(pos, Some(source)) == Some(*entry))
        };
        if self.transfer.moves && copied.iter().all(stays) {
            self.it.violate(Invariant::MoveKept, "the source was never deleted");
        }
    }

    /// Returns `true` if a strong read accepted a 404 from a load balancer: a deposed leader's, or a plain one without
    /// indexes. No request can prove there that a secret is missing, which docs/limits/consistency.md lists as an exception.
    fn settled_for_not_found(&self, code: &str) -> bool {
        let reads: Vec<_> = self.it.requests().filter(|sent| sent.reads_secret()).collect();
        let Some(last) = reads.last().filter(|sent| sent.node.is_none()) else { return false };
        let is_from_deposed = last.source.is_some_and(|source| source.role == Role::Deposed);
        let is_plain = !last.is_wrapped && self.it.case.era == Era::Unindexed;
        code.ends_with("NOT_FOUND") && reads.iter().any(|sent| sent.is_wrapped) && (is_from_deposed || is_plain)
    }

    /// Checks that the operation deleted only what it had copied.
    fn check_deletions(&self) {
        for (pos, send, entry) in self.it.entries() {
            let before = pos.saturating_sub(1);
            let newest = [self.it.case.timeline.current(&self.transfer.from, before)];
            let versions: &[u64] = match &entry.effect {
                Effect::Deleted { key, versions } if *key == self.transfer.from => versions,
                Effect::DeletedLatest { key } if *key == self.transfer.from => &newest,
                Effect::Deleted { .. } | Effect::DeletedLatest { .. } => {
                    self.it.violate(Invariant::MoveLost, format!("entry {pos} deletes another secret"));
                    continue;
                }
                _ => continue,
            };
            for version in versions {
                let Some(held) = self.held(before, Some(*version)) else { continue };
                let may_go = self.is_copied(held, pos) || self.was_replaced(*version, held, send, pos);
                if !self.transfer.moves || !may_go {
                    let text = format!("entry {pos} deletes version {version}, which it has not copied");
                    self.it.violate(Invariant::MoveLost, text);
                }
            }
        }
    }

    /// Returns `true` if the value written by entry `held` was copied to the destination before `pos`.
    fn is_copied(&self, held: usize, pos: usize) -> bool {
        let is_in_doubt = self.it.requests().filter(|sent| sent.cas.is_some()).count() > 1;
        let own: Vec<_> = self.versions().collect();
        let is_copy = |at: &usize| {
            let wrote = self.it.case.wrote(*at).filter(|(key, ..)| *key == self.it.op.key);
            wrote.is_some_and(|(.., value)| self.value(held) == Some(value)) && (is_in_doubt || own.contains(at))
        };
        let copy = (0..pos).rfind(is_copy);
        // Another writer's equal value counts even if it was stored before the source had it.
        let copied_by = |copy: usize| if own.contains(&copy) { copy } else { pos };
        copy.is_some_and(|copy| self.sources(copied_by(copy)).any(|source| source == held))
    }

    /// Returns `true` if the version was replaced between the move's final read and its delete. The client can't
    /// prevent this race, because OpenBao deletes by version number.
    fn was_replaced(&self, version: u64, held: usize, send: usize, pos: usize) -> bool {
        let request_line = format!("GET /v1/secret/data/{}?version={version}", self.transfer.from);
        let is_source_read = |sent: &&crate::history::Sent| {
            sent.op.is_some_and(|op| op.0 == self.it.id) && sent.request_line == request_line
        };
        let last_read = self.it.case.history.sent.iter().take(send).rfind(is_source_read);
        let is_other = |at: usize| self.held(at, Some(version)) != Some(held);
        last_read.is_some_and(|last_read| (last_read.length.saturating_sub(1)..pos).any(is_other))
    }

    fn failed(&self, code: &str, text: &str) {
        let (case, from, end) = (self.it.case, &self.transfer.from, self.it.op.end_length);
        let Some(new) = copied(text) else {
            let source_read = self.transfer.source_read();
            let visible_at = |pos| case.timeline.shows(case.log, from, pos, &source_read, &self.it.op.outcome);
            if reads::is_absent(code) && !self.it.span().any(visible_at) && !self.settled_for_not_found(code) {
                self.it.violate(Invariant::StaleRead, "the source existed throughout");
            }
            return;
        };
        if !(0..end).any(|pos| case.is_version(pos, &self.it.op.key, new)) {
            self.it.violate(Invariant::AcknowledgedWriteLost, "no such copy was committed");
        }
        let source = number_after(text, "deleting version ");
        let first = self.held(self.it.span().start, source);
        if code == "CAS_CONFLICT" && self.it.span().all(|pos| self.held(pos, source) == first) {
            self.it.violate(Invariant::FalseConflict, "the source never changed");
        }
        let epoch = |pos: usize| case.timeline.epoch(from, pos);
        let is_deletion = |effect: &Effect| matches!(effect, Effect::Deleted { .. } | Effect::DeletedLatest { .. });
        let mut deletions = self.it.entries().filter(|(.., entry)| is_deletion(&entry.effect));
        if code != "INDETERMINATE"
            && let Some((pos, ..)) = deletions.find(|(pos, ..)| epoch(*pos) == epoch(end.saturating_sub(1)))
        {
            self.it.violate(Invariant::FailedButExecuted, format!("entry {pos} deletes the source"));
        }
    }
}
