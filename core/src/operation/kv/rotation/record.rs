//! The rotation record in a secret's `custom_metadata`: the intent before any change, and the outcome afterwards. The
//! next step depends only on the record, so any process can resume an interrupted rotation.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::call::object::Object;
use crate::error::{Cause, Code, Error, Result};
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};
use crate::operation::Created;
use crate::secret::{from_json, to_json};

/// The key of `custom_metadata` that holds the record.
pub(super) const RECORD_KEY: &str = "baokit_rotation";

/// The maximum length of [`Record::marks`]. A mark is added each time a rotation is resumed before its write.
const MAX_MARKS: usize = 16;

/// The state of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// Running or interrupted.
    Begun,
    /// The rotation has written its new version.
    Finished,
    /// Abandoned after a conflicting write or a failed external change.
    Abandoned,
    /// Abandoned, and it is unknown whether this rotation or another writer created the next version.
    Unclear,
}

impl Phase {
    /// Returns the error for resuming a rotation that was given up in this phase.
    pub fn to_error(self) -> Error {
        if self == Self::Unclear {
            return Error::new(Code::Indeterminate)
                .because("the rotation was abandoned, and may have written a version");
        }
        let reason = "the rotation was abandoned: it conflicted with another write, or couldn't be applied";
        Error::new(Code::CasConflict).because(reason).with_advice("rotate again, with a new operation ID")
    }
}

/// The stored state of one rotation. It fits well within OpenBao's limit of 512 bytes per value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// The operation ID.
    pub op: String,
    /// The version that the rotation replaces.
    pub base: u64,
    pub phase: Phase,
    /// The lease's expiry, in seconds since the Unix epoch. No other process takes over before then.
    pub until: u64,
    /// The lease holder: a random ID of the call.
    pub by: String,
    /// The key being rotated, hashed by [`hash_fragment`].
    pub of: u64,
    /// Whether the rotation also changes an external system.
    pub applied: bool,
    /// The marks (16-bit hashes) of the values generated for this rotation. They show whether a version was written by
    /// this rotation or by another writer. A caller-supplied value has no mark.
    pub marks: Vec<u16>,
    /// What the rotation creates if there is nothing to replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<Created>,
    /// Whether the step `undo` has succeeded.
    #[serde(default, skip_serializing_if = "is_default")]
    pub undone: bool,
    /// How the rotation had ended, if a resume has taken the lease again to examine its staged value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reopened: Option<Phase>,
    /// How many calls with an external system have failed in a row for this key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failures: u8,
    /// Whether the lease holder has failed and returned.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stopped: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The next step, given the stored record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NextStep {
    /// No earlier rotation needs to be finished: record and start a new one.
    Begin,
    /// Acquire the lease and continue this rotation.
    TakeOver(Record),
    /// The rotation has already written its version.
    Finished(Record),
}

/// The call that wants to run a rotation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rotator<'a> {
    pub op: &'a str,
    /// Whether the call resumes a rotation, possibly one that another process started.
    pub resumes: bool,
    /// Whether this call has yet to try to acquire the lease. If so, an existing lease on its rotation was left by an
    /// earlier call.
    pub is_first: bool,
    /// The random ID that identifies this call as a lease holder.
    pub by: &'a str,
    /// The key to rotate, hashed by [`hash_fragment`].
    pub of: u64,
    /// Whether the call also changes an external system.
    pub applies: bool,
    /// Whether the caller supplied the new value. Such a call can't finish a rotation to a different value.
    pub has_value: bool,
}

/// Returns the next step, or the reason why `rotator` can't proceed.
pub(super) fn next_step(record: Option<Record>, rotator: Rotator<'_>, now: Duration) -> Result<NextStep> {
    let refused = |code, reason: String| Err(Error::new(code).because(reason));
    let busy = |record: &Record| {
        let left = record.until.saturating_sub(now.as_secs());
        let state = if record.stopped { "has failed" } else { "is running" };
        let reason = format!("rotation {} {state}; its lock expires in {left} s", record.op);
        refused(Code::RotationInProgress, reason)
    };
    let Some(record) = record.filter(|record| !rotator.resumes || record.op == rotator.op) else {
        if !rotator.resumes {
            return Ok(NextStep::Begin);
        }
        let reason = format!("the last rotation of this secret isn't {}", rotator.op);
        return refused(Code::RotationUnknown, reason);
    };
    let is_over = record.phase != Phase::Begun;
    let is_same_key = record.of == rotator.of;
    if record.op == rotator.op {
        if !is_same_key || (!is_over && record.applied != rotator.applies) {
            let reason = format!(
                "rotation {} was started for another key, or only one of the two calls has steps; resume it the same \
                 way",
                rotator.op
            );
            return refused(Code::RotationUnknown, reason);
        }
        return match record.phase {
            Phase::Finished => Ok(NextStep::Finished(record)),
            Phase::Unclear | Phase::Abandoned => Err(record.phase.to_error()),
            Phase::Begun if rotator.resumes || rotator.is_first => Ok(NextStep::TakeOver(record)),
            // Another process has resumed this rotation in the meantime.
            Phase::Begun => busy(&record),
        };
    }
    match record {
        _ if is_over => Ok(NextStep::Begin),
        // This call holds the lease: it has already taken over and run the other rotation, but couldn't record the
        // outcome.
        record if now.as_secs() < record.until && record.by == rotator.by => Ok(NextStep::TakeOver(record)),
        record if now.as_secs() < record.until => busy(&record),
        // The other rotation's lease has expired, but the external system may already use its value, which exists only
        // at the staging path. Only a `rotate_applied` of the same key can finish that rotation.
        record if record.applied && !(is_same_key && rotator.applies) => {
            let reason =
                format!("rotation {} stopped midway, and may have changed something outside OpenBao", record.op);
            Err(Error::new(Code::RotationInProgress).because(reason).caused_by(Cause::RotationInterrupted))
        }
        record if record.applied => Ok(NextStep::TakeOver(record)),
        // Take over only if both rotations generate their values, which are then interchangeable. Otherwise a caller
        // could be told that its supplied value was written when a different one was.
        record if is_same_key && !rotator.applies && !rotator.has_value && !record.marks.is_empty() => {
            Ok(NextStep::TakeOver(record))
        }
        // The expired rotation has either changed nothing or already written its version, so it can be ignored.
        _ => Ok(NextStep::Begin),
    }
}

impl Record {
    /// Parses the value of [`RECORD_KEY`].
    ///
    /// A value that doesn't parse belongs to another application, so it is an error and is never overwritten.
    pub fn parse(text: &str, secret: &str) -> Result<Self> {
        from_metadata_value::<Self>(text).filter(|record| is_valid_id(&record.op)).ok_or_else(|| {
            let reason = format!("{RECORD_KEY} in its custom_metadata isn't a rotation record");
            let error = Error::new(Code::RotationInProgress).about(secret.to_owned()).because(reason);
            error.with_advice("remove it if it is unused")
        })
    }

    /// Returns `true` if the lease has expired, so another process may have taken over.
    pub fn is_expired(&self, now: Duration) -> bool {
        now.as_secs() >= self.until
    }

    /// Returns `true` if the `stored` record shows that this one's holder no longer has the lease.
    pub fn is_taken_over(&self, stored: &Self) -> bool {
        stored.by != self.by || stored.phase != Phase::Begun
    }

    /// Records the mark (a 16-bit hash) of a value that is about to be written. Drops the oldest mark if the list is
    /// full.
    pub fn add_mark(&mut self, value: &Value) {
        if self.marks.len() >= MAX_MARKS {
            self.marks.remove(0);
        }
        self.marks.push(compute_mark(value));
    }

    /// Returns `true` if `value` matches the mark of a value generated for this rotation.
    pub fn matches_mark(&self, value: &Value) -> bool {
        self.marks.contains(&compute_mark(value))
    }
}

/// Returns the record in `custom_metadata`, unless it is missing or invalid.
pub(super) fn parse_record(custom_metadata: &BTreeMap<String, String>) -> Option<Record> {
    Record::parse(custom_metadata.get(RECORD_KEY)?, "").ok()
}

/// Parses the JSON object in a value of `custom_metadata`.
pub(super) fn from_metadata_value<T: DeserializeOwned>(text: &str) -> Option<T> {
    Object::from_document(from_json(text.as_bytes()).ok()?)?.parse()
}

/// Serializes `record` as a value of `custom_metadata`.
pub(super) fn to_metadata_value(record: &impl Serialize) -> Result<String> {
    String::from_utf8(std::mem::take(&mut *to_json(record)?))
        .map_err(|_| Error::new(Code::Internal).because("the rotation record isn't valid JSON"))
}

/// Returns a 16-bit hash of a generated value, which reveals at most 16 bits of it. Caller-supplied values may be
/// guessable, so they are never marked.
fn compute_mark(value: &Value) -> u16 {
    let hash = hash_value(value, FNV_OFFSET_BASIS);
    (hash ^ (hash >> 16) ^ (hash >> 32) ^ (hash >> 48)) as u16
}

/// Returns the hash of the fragment, or 0 for the whole secret.
pub(super) fn hash_fragment(fragment: Option<&str>) -> u64 {
    fragment.map_or(0, |fragment| fnv1a(FNV_OFFSET_BASIS, fragment.as_bytes()))
}

/// Hashes a JSON value. Numbers are hashed as `float64`, which is how OpenBao stores them.
fn hash_value(value: &Value, hash: u64) -> u64 {
    match value {
        Value::Null => fnv1a(hash, b"n"),
        Value::Bool(value) => fnv1a(hash, if *value { b"t" } else { b"f" }),
        Value::Number(number) => fnv1a(hash, &number.as_f64().unwrap_or_default().to_be_bytes()),
        Value::String(text) => fnv1a(fnv1a(hash, text.as_bytes()), b"\xff"),
        Value::Array(items) => items.iter().fold(fnv1a(hash, b"["), |hash, item| hash_value(item, hash)),
        // XOR makes the hash independent of the key order, which serde_json doesn't guarantee.
        Value::Object(map) => {
            let each = |(name, value): (&String, &Value)| hash_value(value, fnv1a(FNV_OFFSET_BASIS, name.as_bytes()));
            fnv1a(hash, b"{") ^ map.iter().map(each).fold(0, |all, one| all ^ one)
        }
    }
}

/// Returns `true` if `text` is a valid operation ID. The format is strict because IDs appear in error messages.
pub(super) fn is_valid_id(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn record(op: &str, phase: Phase) -> Record {
        Record {
            op: op.into(),
            base: 3,
            phase,
            until: 100,
            by: "b".into(),
            of: 7,
            applied: false,
            marks: vec![1],
            created: None,
            undone: false,
            reopened: None,
            failures: 0,
            stopped: false,
        }
    }

    fn rotator() -> Rotator<'static> {
        Rotator { op: "mine", resumes: false, is_first: true, by: "me", of: 7, applies: false, has_value: false }
    }

    #[test]
    fn rotation_begins_resumes_or_is_rejected_based_on_record() {
        const UNKNOWN: Result<NextStep, Code> = Err(Code::RotationUnknown);
        const BUSY: Result<NextStep, Code> = Err(Code::RotationInProgress);
        let mine = record("mine", Phase::Begun);
        let other = record("other", Phase::Begun);
        let applied = Record { applied: true, ..other.clone() };
        let given = Record { marks: Vec::new(), ..other.clone() };
        let over = |op| record(op, Phase::Finished);
        let resumes = Rotator { resumes: true, ..rotator() };
        let later = Rotator { is_first: false, ..rotator() };
        let another_key = Rotator { of: 8, ..rotator() };
        let applies = Rotator { applies: true, ..rotator() };
        let with_value = Rotator { has_value: true, ..rotator() };
        // The lease expires at 100 s.
        let cases = [
            // No rotation is running.
            (None, rotator(), 0, Ok(NextStep::Begin)),
            (None, resumes, 0, UNKNOWN),
            (Some(over("other")), rotator(), 0, Ok(NextStep::Begin)),
            (Some(record("other", Phase::Abandoned)), rotator(), 0, Ok(NextStep::Begin)),
            (Some(over("other")), resumes, 0, UNKNOWN),
            // Another process's rotation blocks until its lease expires. Then a compatible call takes it over.
            (Some(other.clone()), rotator(), 99, BUSY),
            (Some(other.clone()), Rotator { by: "b", ..rotator() }, 99, Ok(NextStep::TakeOver(other.clone()))),
            (Some(other.clone()), rotator(), 100, Ok(NextStep::TakeOver(other.clone()))),
            (Some(other.clone()), resumes, 100, UNKNOWN),
            (Some(other.clone()), another_key, 100, Ok(NextStep::Begin)),
            (Some(other.clone()), applies, 100, Ok(NextStep::Begin)),
            (Some(other), with_value, 100, Ok(NextStep::Begin)),
            (Some(given), rotator(), 100, Ok(NextStep::Begin)),
            (Some(applied.clone()), rotator(), 100, BUSY),
            (Some(applied.clone()), Rotator { of: 8, ..applies }, 100, BUSY),
            (Some(applied.clone()), Rotator { has_value: true, ..applies }, 100, Ok(NextStep::TakeOver(applied))),
            // A call takes over its own rotation immediately, unless another process has resumed it.
            (Some(mine.clone()), rotator(), 0, Ok(NextStep::TakeOver(mine.clone()))),
            (Some(mine.clone()), later, 0, BUSY),
            (Some(mine.clone()), Rotator { is_first: false, ..resumes }, 0, Ok(NextStep::TakeOver(mine.clone()))),
            (Some(mine.clone()), Rotator { of: 8, ..resumes }, 0, UNKNOWN),
            (Some(Record { applied: true, ..mine }), resumes, 0, UNKNOWN),
            (Some(over("mine")), resumes, 0, Ok(NextStep::Finished(over("mine")))),
        ];
        for (index, (record, rotator, seconds, next)) in cases.into_iter().enumerate() {
            let decided = next_step(record, rotator, Duration::from_secs(seconds)).map_err(|error| error.code());
            assert_eq!((index, decided), (index, next));
        }
    }

    #[test]
    fn record_round_trips_and_foreign_values_are_rejected() {
        let record = Record {
            op: "f".repeat(32),
            base: u64::MAX,
            phase: Phase::Abandoned,
            until: u64::MAX,
            by: "f".repeat(32),
            of: u64::MAX,
            applied: false,
            marks: vec![u16::MAX; MAX_MARKS],
            created: Some(Created::Secret),
            undone: true,
            reopened: Some(Phase::Abandoned),
            failures: u8::MAX,
            stopped: true,
        };
        let text = to_metadata_value(&record).unwrap();
        assert!(text.len() < 450, "{text}");
        assert_eq!(Record::parse(&text, "secret/app").unwrap(), record);
        for wrong in ["", "{}", "canary"] {
            let error = Record::parse(wrong, "secret/app").unwrap_err();
            assert_eq!(error.code(), Code::RotationInProgress);
            assert!(!error.to_string().contains("canary"));
        }
    }

    #[test]
    fn first_release_record_format_parses() {
        let phases = [Phase::Begun, Phase::Finished, Phase::Abandoned, Phase::Unclear];
        for (phase, name) in phases.into_iter().zip(["begun", "finished", "abandoned", "unclear"]) {
            for (marks, list) in [(vec![1, 65535], "[1,65535]"), (Vec::new(), "[]")] {
                let text = format!(
                    r#"{{"op":"0123456789abcdef0123456789abcdef","base":3,"phase":"{name}","until":1767225600,"by":"fedcba98","of":18446744073709551615,"applied":false,"marks":{list}}}"#
                );
                let record = Record {
                    op: "0123456789abcdef0123456789abcdef".into(),
                    base: 3,
                    phase,
                    until: 1_767_225_600,
                    by: "fedcba98".into(),
                    of: u64::MAX,
                    applied: false,
                    marks,
                    created: None,
                    undone: false,
                    reopened: None,
                    failures: 0,
                    stopped: false,
                };
                assert_eq!(Record::parse(&text, "secret/app").unwrap(), record);
            }
        }
    }

    #[test]
    fn record_recognizes_only_recently_marked_values() {
        let mut record = record("mine", Phase::Begun);
        record.add_mark(&json!({"password": "canary", "port": 1, "list": [true, null]}));
        assert!(record.matches_mark(&json!({"list": [true, null], "port": 1.0, "password": "canary"})));
        for other in [json!({"password": "canary", "port": 2, "list": [true, null]}), json!("canary"), json!(null)] {
            assert!(!record.matches_mark(&other));
        }
        (0..20).for_each(|i| record.add_mark(&json!(i)));
        assert_eq!(record.marks.len(), MAX_MARKS);
        assert!(record.matches_mark(&json!(19)) && !record.matches_mark(&json!({"password": "canary"})));
    }
}
