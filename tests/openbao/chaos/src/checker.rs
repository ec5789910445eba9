//! Checks a history against the cluster's final state and reports every rule violation.
//!
//! Clients aren't trusted: the cluster determines which value became which version. Each secret has one writer and each
//! value is written by one operation, so every rule is a simple comparison. The tests include a violating history for
//! each rule.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use baokit::Code;

use crate::history::{Kind, Operation, Outcome, Stored};

/// How far an operation may overrun its deadline. Generous, because the machine also runs three nodes.
const SLACK: Duration = Duration::from_secs(3);

/// The rules that every history must satisfy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Every acknowledged write is stored.
    Lost,
    /// Each write creates at most one version, and no two writes report the same version.
    Duplicate,
    /// No read is older than a version the client has seen, or than its `min_version`.
    Stale,
    /// Every value read was written.
    Unwritten,
    /// A sole writer can only conflict with its own earlier `Indeterminate` write.
    FalseConflict,
    /// A write that failed with an error other than `Indeterminate` was not applied.
    FailedButExecuted,
    /// Permission, mount and internal errors never occur, since no injected fault can cause them.
    FalseRefusal,
    /// Every operation finishes by its deadline.
    Late,
}

/// A breach of one [`Rule`] by one operation.
#[derive(Clone, Debug, PartialEq)]
pub struct Violation {
    /// The violated rule.
    pub rule: Rule,
    /// The offending operation and what is wrong with it.
    pub text: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.rule, self.text)
    }
}

/// The violations and statistics of a history.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Verdict {
    /// Every violation in the history. Empty if the history is valid.
    pub violations: Vec<Violation>,
    /// The number of acknowledged writes.
    pub acknowledged: usize,
    /// The number of completed reads.
    pub read: usize,
    /// The number of `Indeterminate` writes, and how many of them were applied.
    pub indeterminate: (usize, usize),
    /// The number of conflicts with the writer's own earlier `Indeterminate` write.
    pub own_conflicts: usize,
    /// The number of failed operations by error code, excluding `Indeterminate`.
    pub errors: BTreeMap<&'static str, usize>,
}

impl Verdict {
    fn add(&mut self, rule: Rule, operation: &Operation, text: impl fmt::Display) {
        let Operation { client, path, kind, start, end, outcome } = operation;
        let (start, end) = (start.as_secs_f64(), end.as_secs_f64());
        let text = format!("{path}, client {client}, {start:.4} to {end:.4} s, {kind:?}: {outcome:?}; {text}");
        self.violations.push(Violation { rule, text });
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unknown, applied) = self.indeterminate;
        write!(f, "{} writes and {} reads succeeded, {unknown} writes Indeterminate", self.acknowledged, self.read)?;
        write!(f, " ({applied} applied), {} conflicts with them", self.own_conflicts)?;
        for (code, count) in &self.errors {
            write!(f, ", {count} {code}")?;
        }
        Ok(())
    }
}

/// Checks a completed history against `truth`, the cluster's final state. `deadline` applies to every operation.
#[must_use]
pub fn check(history: &[Operation], truth: &Stored, deadline: Duration) -> Verdict {
    let mut verdict = Verdict::default();
    let index = ValueIndex::new(truth);
    for operation in history {
        count(&mut verdict, operation, &index);
        if operation.end.saturating_sub(operation.start) > deadline + SLACK {
            verdict.add(Rule::Late, operation, "finished long after its deadline");
        }
    }
    writes(&mut verdict, history, &index);
    conflicts(&mut verdict, history, &index);
    reads(&mut verdict, history, &index);
    verdict
}

/// The versions that hold each value, by secret.
struct ValueIndex<'a> {
    truth: &'a Stored,
    versions: BTreeMap<&'a str, BTreeMap<&'a str, Vec<u64>>>,
}

impl<'a> ValueIndex<'a> {
    fn new(truth: &'a Stored) -> Self {
        let mut versions: BTreeMap<&str, BTreeMap<&str, Vec<u64>>> = BTreeMap::new();
        for (path, held) in truth {
            for (version, value) in held {
                versions.entry(path).or_default().entry(value).or_default().push(*version);
            }
        }
        Self { truth, versions }
    }

    fn of(&self, path: &str, value: &str) -> &[u64] {
        self.versions.get(path).and_then(|values| values.get(value)).map_or(&[], Vec::as_slice)
    }

    fn holds(&self, path: &str, version: u64, value: &str) -> bool {
        self.truth.get(path).and_then(|held| held.get(&version)).is_some_and(|held| held == value)
    }
}

fn count(verdict: &mut Verdict, operation: &Operation, index: &ValueIndex<'_>) {
    let is_stored = operation.kind.value().is_some_and(|value| !index.of(&operation.path, value).is_empty());
    match &operation.outcome {
        Outcome::Wrote(_) => verdict.acknowledged += 1,
        Outcome::Read(..) | Outcome::Absent => verdict.read += 1,
        Outcome::Failed(Code::Indeterminate, _) => {
            verdict.indeterminate.0 += 1;
            verdict.indeterminate.1 += usize::from(is_stored);
        }
        Outcome::Failed(code, _) => *verdict.errors.entry(code.as_str()).or_default() += 1,
    }
    let Outcome::Failed(code, _) = &operation.outcome else { return };
    let refusals = [Code::PermissionDenied, Code::AuthenticationFailed, Code::MountNotFound, Code::RequestRejected];
    if refusals.contains(code) || matches!(code, Code::Internal | Code::MalformedAnswer | Code::PathRewritten) {
        verdict.add(Rule::FalseRefusal, operation, "no injected fault explains this error");
    }
    if is_stored && *code != Code::Indeterminate && *code != Code::CasConflict {
        verdict.add(Rule::FailedButExecuted, operation, "its value was stored");
    }
}

fn writes(verdict: &mut Verdict, history: &[Operation], index: &ValueIndex<'_>) {
    let mut reported = BTreeSet::new();
    for operation in history {
        let Some(value) = operation.kind.value() else { continue };
        let path = operation.path.as_str();
        let versions = index.of(path, value);
        if versions.len() > 1 {
            verdict.add(Rule::Duplicate, operation, format_args!("its value is in versions {versions:?}"));
        }
        let Outcome::Wrote(version) = operation.outcome else { continue };
        if !index.holds(path, version, value) {
            let held = index.truth.get(path).and_then(|held| held.get(&version));
            verdict.add(Rule::Lost, operation, format_args!("that version holds {held:?}"));
        }
        if !reported.insert((path, version)) {
            verdict.add(Rule::Duplicate, operation, "another write reported the same version");
        }
    }
}

fn conflicts(verdict: &mut Verdict, history: &[Operation], index: &ValueIndex<'_>) {
    // `Indeterminate` writes that were applied are the only legitimate cause of a conflict.
    let mut unknown: BTreeMap<&str, Vec<(&Operation, u64)>> = BTreeMap::new();
    for operation in history {
        if let (Outcome::Failed(Code::Indeterminate, _), Some(value)) = (&operation.outcome, operation.kind.value()) {
            let versions = index.of(&operation.path, value);
            unknown.entry(&operation.path).or_default().extend(versions.iter().map(|version| (operation, *version)));
        }
    }
    for operation in history {
        let (Outcome::Failed(Code::CasConflict, _), Some(value)) = (&operation.outcome, operation.kind.value()) else {
            continue;
        };
        let earlier = unknown.get(operation.path.as_str()).into_iter().flatten();
        let mut earlier = earlier.filter(|(other, _)| other.start < operation.start);
        if !index.of(&operation.path, value).is_empty() {
            verdict.add(Rule::FalseConflict, operation, "its own value was stored");
        } else if earlier.any(|(_, version)| !matches!(operation.kind, Kind::Cas(cas, _) if *version != cas + 1)) {
            verdict.own_conflicts += 1;
        } else {
            verdict.add(Rule::FalseConflict, operation, "the secret has no other writer");
        }
    }
}

/// A client's first observation of a version: the time, the version, and the operation's index in the history.
type Step = (Duration, u64, usize);

fn reads(verdict: &mut Verdict, history: &[Operation], index: &ValueIndex<'_>) {
    // For each client and secret, the points at which the highest seen version increased.
    let mut seen: BTreeMap<(usize, &str), Vec<Step>> = BTreeMap::new();
    for (at, operation) in history.iter().enumerate() {
        let Some(version) = operation.outcome.version() else { continue };
        let steps = seen.entry((operation.client, &operation.path)).or_default();
        if steps.last().is_none_or(|(_, highest, _)| version > *highest) {
            steps.push((operation.end, version, at));
        }
    }
    for operation in history {
        let Kind::Read(min_version) = operation.kind else { continue };
        let version = match &operation.outcome {
            Outcome::Read(version, value) => {
                if !index.holds(&operation.path, *version, value) {
                    verdict.add(Rule::Unwritten, operation, "that version holds a different value");
                }
                *version
            }
            Outcome::Absent => 0,
            _ => continue,
        };
        let steps = seen.get(&(operation.client, operation.path.as_str())).map_or(&[][..], Vec::as_slice);
        let known =
            steps.partition_point(|(end, ..)| *end < operation.start).checked_sub(1).and_then(|at| steps.get(at));
        if let Some((end, highest, at)) = known.filter(|(_, highest, _)| version < *highest) {
            let text = format!("at {:.4} s it had seen version {highest} (operation {at})", end.as_secs_f64());
            verdict.add(Rule::Stale, operation, text);
        } else if version < min_version {
            verdict.add(Rule::Stale, operation, "older than its min_version");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::slice::from_ref;

    const DEADLINE: Duration = Duration::from_secs(30);

    fn operation(client: usize, times: (u64, u64), kind: Kind, outcome: Outcome) -> Operation {
        let (start, end) = (Duration::from_millis(times.0), Duration::from_millis(times.1));
        Operation { client, path: "p".to_owned(), kind, start, end, outcome }
    }

    fn cas(times: (u64, u64), cas: u64, value: &str, outcome: Outcome) -> Operation {
        operation(1, times, Kind::Cas(cas, value.to_owned()), outcome)
    }

    fn read(client: usize, times: (u64, u64), outcome: Outcome) -> Operation {
        operation(client, times, Kind::Read(0), outcome)
    }

    fn found(version: u64, value: &str) -> Outcome {
        Outcome::Read(version, value.to_owned())
    }

    fn failed(code: Code) -> Outcome {
        Outcome::Failed(code, String::new())
    }

    /// Returns the rules that `history` violates if the cluster stores `held` as versions 1, 2, ….
    fn broken(history: &[Operation], held: &[&str]) -> Vec<Rule> {
        let held = (1..).zip(held.iter().map(|value| (*value).to_owned())).collect();
        let verdict = check(history, &Stored::from([("p".to_owned(), held)]), DEADLINE);
        verdict.violations.iter().map(|violation| violation.rule).collect()
    }

    #[test]
    fn valid_history_has_no_violations() {
        let history = [
            cas((0, 10), 0, "a", Outcome::Wrote(1)),
            read(1, (11, 12), found(1, "a")),
            // A stale read is allowed here, because client 2 hasn't seen any version yet.
            read(2, (11, 13), Outcome::Absent),
            // Version 1 is allowed here, because the read started before version 2 was acknowledged.
            read(1, (15, 30), found(1, "a")),
            cas((14, 20), 1, "b", Outcome::Wrote(2)),
            cas((31, 40), 2, "c", failed(Code::Indeterminate)),
            // This conflict is legitimate, because the `Indeterminate` write of "c" was applied.
            cas((41, 50), 2, "d", failed(Code::CasConflict)),
            cas((51, 60), 3, "e", failed(Code::NoLeader)),
            operation(1, (61, 70), Kind::Rotate("f".to_owned()), Outcome::Wrote(4)),
        ];
        let held = (1..).zip(["a", "b", "c", "f"].map(str::to_owned)).collect();
        let verdict = check(&history, &Stored::from([("p".to_owned(), held)]), DEADLINE);
        assert_eq!(verdict.violations, []);
        assert_eq!((verdict.acknowledged, verdict.read, verdict.indeterminate), (3, 3, (1, 1)));
        assert_eq!((verdict.own_conflicts, verdict.errors["NO_LEADER"]), (1, 1));
    }

    #[test]
    fn lost_write_is_detected() {
        assert_eq!(broken(&[cas((0, 9), 0, "a", Outcome::Wrote(1))], &[]), [Rule::Lost]);
        assert_eq!(broken(&[cas((0, 9), 0, "a", Outcome::Wrote(1))], &["x"]), [Rule::Lost]);
    }

    #[test]
    fn duplicate_version_is_detected() {
        let one = operation(1, (0, 9), Kind::Write("a".to_owned()), Outcome::Wrote(2));
        assert_eq!(broken(from_ref(&one), &["a", "a"]), [Rule::Duplicate]);
        let other = operation(1, (10, 19), Kind::Write("b".to_owned()), Outcome::Wrote(2));
        assert_eq!(broken(&[one, other], &["x", "a"]), [Rule::Lost, Rule::Duplicate]);
    }

    #[test]
    fn stale_read_is_detected() {
        let wrote = cas((0, 9), 1, "b", Outcome::Wrote(2));
        assert_eq!(broken(&[wrote.clone(), read(1, (10, 11), found(1, "a"))], &["a", "b"]), [Rule::Stale]);
        assert_eq!(broken(&[wrote.clone(), read(1, (10, 11), Outcome::Absent)], &["a", "b"]), [Rule::Stale]);
        assert_eq!(broken(&[wrote, read(2, (10, 11), found(1, "a"))], &["a", "b"]), []);
        let twice = [read(2, (0, 1), found(2, "b")), read(2, (2, 3), found(1, "a"))];
        assert_eq!(broken(&twice, &["a", "b"]), [Rule::Stale]);
        let too_old = operation(2, (0, 1), Kind::Read(2), found(1, "a"));
        assert_eq!(broken(&[too_old], &["a", "b"]), [Rule::Stale]);
    }

    #[test]
    fn read_of_unwritten_value_is_detected() {
        assert_eq!(broken(&[read(1, (0, 1), found(1, "z"))], &["a"]), [Rule::Unwritten]);
    }

    #[test]
    fn false_conflict_is_detected() {
        let alone = cas((0, 9), 0, "a", failed(Code::CasConflict));
        assert_eq!(broken(from_ref(&alone), &[]), [Rule::FalseConflict]);
        assert_eq!(broken(from_ref(&alone), &["a"]), [Rule::FalseConflict]);
        // An `Indeterminate` write doesn't explain a conflict if it wasn't applied, or created another version.
        let unknown = cas((0, 5), 0, "u", failed(Code::Indeterminate));
        let after = cas((6, 9), 0, "a", failed(Code::CasConflict));
        assert_eq!(broken(&[unknown.clone(), after], &["x"]), [Rule::FalseConflict]);
        let later = cas((6, 9), 4, "a", failed(Code::CasConflict));
        assert_eq!(broken(&[unknown, later], &["u"]), [Rule::FalseConflict]);
        let rotation = operation(1, (0, 9), Kind::Rotate("a".to_owned()), failed(Code::CasConflict));
        assert_eq!(broken(&[rotation], &["x"]), [Rule::FalseConflict]);
    }

    #[test]
    fn failed_but_applied_write_is_detected() {
        let history = [cas((0, 9), 0, "a", failed(Code::DeadlineExceeded))];
        assert_eq!(broken(&history, &["a"]), [Rule::FailedButExecuted]);
        assert_eq!(broken(&history, &[]), []);
    }

    #[test]
    fn spurious_errors_and_deadline_overruns_are_detected() {
        assert_eq!(broken(&[read(1, (0, 1), failed(Code::PermissionDenied))], &[]), [Rule::FalseRefusal]);
        assert_eq!(broken(&[read(1, (0, 1), failed(Code::Internal))], &[]), [Rule::FalseRefusal]);
        assert_eq!(broken(&[read(1, (0, 34_000), failed(Code::NoLeader))], &[]), [Rule::Late]);
    }
}
