//! The recorded calls of a workload, and which of them a lagging node may have served.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::Serialize;

use crate::attempts::FELL_BACK;
use crate::process::{Call, Op, Reply};

/// The name under which the final state is recorded.
pub(super) const AUDITOR: &str = "plain client";

/// One line of a history. See `call` in `porcupine/history.go`.
#[derive(Serialize)]
pub(super) struct Entry {
    pub(super) process: &'static str,
    start: u128,
    end: u128,
    #[serde(flatten)]
    pub(super) call: Call,
    pub(super) stamps: bool,
    pub(super) resent: bool,
    pub(super) unindexed: bool,
    stale: bool,
    /// Whether the process counted a fallback read during the call.
    #[serde(skip)]
    pub(super) fell_back: bool,
    pub(super) result: Reply,
}

impl Entry {
    pub(super) fn new(process: &'static str, time: Range<Duration>, call: Call, result: Reply) -> Self {
        let (start, end) = (time.start.as_nanos(), time.end.as_nanos());
        let (stamps, resent, unindexed, stale, fell_back) = Default::default();
        Self { process, start, end, call, stamps, resent, unindexed, stale, fell_back, result }
    }

    fn overlaps(&self, time: &Range<Duration>) -> bool {
        self.start <= time.end.as_nanos() && time.start.as_nanos() <= self.end
    }

    /// Returns `true` for a query that isn't `strong`, and for a write that can fail because of what it read first.
    fn has_plain_read(&self) -> bool {
        (self.call.op.is_query() && !self.call.strong)
            || matches!(self.call.op, Op::Put | Op::Write | Op::Rotate | Op::Patch)
    }
}

pub(super) struct History {
    /// The calls, in order of completion.
    pub(super) entries: Vec<Entry>,
    processes: Vec<&'static str>,
}

impl History {
    /// Returns a history in which a call may be stale if it fell back, or overlaps a time in `disputes`.
    pub(super) fn new(entries: Vec<Entry>, processes: Vec<&'static str>, disputes: &[Range<Duration>]) -> Self {
        let mut history = Self { entries, processes };
        history.allow_stale(|entry| entry.fell_back || disputes.iter().any(|time| entry.overlaps(time)));
        history
    }

    /// Marks more calls that a lagging node may have served. Strong reads and the final state are never marked.
    pub(super) fn allow_stale(&mut self, is_allowed: impl Fn(&Entry) -> bool) {
        for entry in self.entries.iter_mut().filter(|entry| entry.process != AUDITOR && entry.has_plain_read()) {
            entry.stale |= is_allowed(entry);
        }
    }

    /// Returns why some calls may be stale, if any may.
    pub(super) fn disturbance(&self) -> Option<&'static str> {
        let entry = self.calls().find(|entry| entry.stale)?;
        Some(if entry.fell_back { FELL_BACK } else { "two nodes may have claimed leadership" })
    }

    /// Describes the calls that failed with any other code. The checker accepts every such failure.
    pub(super) fn errors_other_than(&self, expected: &[&str]) -> Vec<String> {
        let failed = self.calls().filter(|it| !it.result.error.is_empty() && !expected.contains(&&*it.result.error));
        failed.map(|it| format!("{}: {:?} failed with {}", it.process, it.call, it.result.error)).collect()
    }

    /// Describes the processes that lack a successful query or change, whose calls are trivially linearizable.
    pub(super) fn idle_processes(&self) -> Vec<String> {
        let has = |name, is_query| {
            self.calls().any(|it| it.process == name && it.call.op.is_query() == is_query && it.result.error.is_empty())
        };
        let idle = self.processes.iter().filter(|name| !has(**name, true) || !has(**name, false));
        idle.map(|name| format!("{name} had no successful query, or no successful change")).collect()
    }

    fn calls(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.process != AUDITOR)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut errors = BTreeMap::<&str, usize>::new();
        for entry in self.calls().filter(|entry| !entry.result.error.is_empty()) {
            *errors.entry(&entry.result.error).or_default() += 1;
        }
        let secrets: BTreeSet<_> = self.calls().map(|entry| entry.call.path()).collect();
        write!(f, "{} calls to {} secrets, errors {errors:?}", self.calls().count(), secrets.len())?;
        let queries = || self.calls().filter(|entry| entry.call.op.is_query());
        let (fresh, fell_back) =
            (queries().filter(|it| !it.stale).count(), queries().filter(|it| it.fell_back).count());
        write!(f, ", {fresh} of {} queries had to be fresh, {fell_back} fell back", queries().count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_reads_that_fell_back_or_met_a_dispute_may_be_stale() {
        let time = |start, end| Duration::from_secs(start)..Duration::from_secs(end);
        let entry = |op, start, end| Entry::new("A", time(start, end), Call::new(op, "folder", "x"), Reply::default());
        let strong = Call { strong: true, ..Call::new(Op::Read, "folder", "x") };
        let (entries, expected): (Vec<_>, Vec<_>) = [
            (entry(Op::Read, 1, 2), false),
            (Entry { fell_back: true, ..entry(Op::List, 3, 4) }, true),
            (entry(Op::Read, 5, 11), true),
            (entry(Op::Rotate, 12, 13), true),
            (entry(Op::Destroy, 12, 13), false),
            (entry(Op::Cas, 12, 13), false),
            (Entry { call: strong, ..entry(Op::Read, 12, 13) }, false),
            (Entry { process: AUDITOR, ..entry(Op::Read, 12, 13) }, false),
            (entry(Op::Read, 21, 22), false),
        ]
        .into_iter()
        .unzip();
        let history = History::new(entries, vec!["A"], &[time(10, 20)]);
        assert_eq!(history.entries.iter().map(|entry| entry.stale).collect::<Vec<_>>(), expected);
    }
}
