//! The record of a rotation in the secret's `custom_metadata`: the intent before anything is changed, the end
//! afterwards. What to do next follows from the record alone, so that any process can go on with a rotation that
//! another one left.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::call::object::Object;
use crate::error::{Code, Error, Result};
use crate::hash::{EMPTY, hash_on};
use crate::operation::Created;
use crate::secret::{from_json, to_json};

/// The key of `custom_metadata` that holds the record.
pub(super) const KEY: &str = "baokit_rotation";

/// How many marks are kept: one is added each time that a rotation is resumed before it has written.
const MARKS: usize = 16;

/// How far a rotation has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// It is under way, or was cut off.
    Begun,
    /// The version that follows the base was made.
    Finished,
    /// It was given up: another writer came first, or what is outside OpenBao could not be changed.
    Abandoned,
    /// It was given up, and nobody can say who wrote the version that follows the base.
    Unclear,
}

/// One rotation. It fits well into the 512 bytes that OpenBao allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// The operation id.
    pub op: String,
    /// The version that was the newest when it began.
    pub base: u64,
    pub phase: Phase,
    /// The end of the lease, in seconds since the Unix epoch: until then no other process goes on with it.
    pub until: u64,
    /// Who has the lease: a random text of the call.
    pub by: String,
    /// Which key it changes, as [`key_of`] says.
    pub of: u64,
    /// Whether something outside OpenBao is changed too.
    pub applied: bool,
    /// The marks of the values that were generated for it. They tell its version from another writer's. A given value
    /// has none.
    pub marks: Vec<u16>,
    /// What it creates because there is nothing to replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<Created>,
}

/// What follows from the record that is there.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Nothing is under way that matters: write the intent.
    Begin,
    /// Carry this rotation on, once its lease is ours.
    TakeUp(Record),
    /// It has made its version.
    Finished(Record),
}

/// Who asks what to do next.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rotator<'a> {
    pub op: &'a str,
    /// It resumes a rotation, which perhaps another process has begun.
    pub resumes: bool,
    /// This call has not asked for the lease yet. If the rotation has one, an earlier call of the same owner took it.
    pub is_first: bool,
    /// This call, as the holder of a lease.
    pub by: &'a str,
    pub of: u64,
    pub applies: bool,
    /// It has a value of its own, and can't finish a rotation to another value.
    pub has_value: bool,
}

/// What to do next, or why this rotator can't go on.
pub(super) fn decide(record: Option<Record>, rotator: Rotator<'_>, now: Duration) -> Result<Next> {
    let refused = |code, reason: String| Err(Error::new(code).because(reason));
    let busy = |record: &Record| {
        let left = record.until.saturating_sub(now.as_secs());
        let reason = format!("rotation {} is running; its lease expires in {left} s", record.op);
        refused(Code::RotationInProgress, reason)
    };
    let Some(record) = record.filter(|record| !rotator.resumes || record.op == rotator.op) else {
        if !rotator.resumes {
            return Ok(Next::Begin);
        }
        let reason = format!("the last rotation of this secret isn't {}", rotator.op);
        return refused(Code::RotationUnknown, reason);
    };
    let is_over = record.phase != Phase::Begun;
    let is_same_key = record.of == rotator.of;
    if record.op == rotator.op {
        if !is_same_key || (!is_over && record.applied != rotator.applies) {
            let reason = format!(
                "rotation {} was started for another key, or by another method (rotate_with or rotate_applied); \
                 resume it the same way",
                rotator.op
            );
            return refused(Code::RotationUnknown, reason);
        }
        return match record.phase {
            Phase::Finished => Ok(Next::Finished(record)),
            Phase::Unclear => {
                let reason = "the rotation was abandoned, and may have written a version";
                refused(Code::Indeterminate, reason.to_owned())
            }
            Phase::Abandoned => {
                let reason = "the rotation was abandoned: another writer came first, or it couldn't be applied";
                refused(Code::CasConflict, reason.to_owned())
            }
            Phase::Begun if rotator.resumes || rotator.is_first => Ok(Next::TakeUp(record)),
            // Another process has resumed it meanwhile.
            Phase::Begun => busy(&record),
        };
    }
    match record {
        _ if is_over => Ok(Next::Begin),
        // This call has carried it out, and its end could not be recorded.
        record if now.as_secs() < record.until && record.by == rotator.by => Ok(Next::TakeUp(record)),
        record if now.as_secs() < record.until => busy(&record),
        // Its value may be in force outside already, and only the stage has it.
        record if record.applied && !(is_same_key && rotator.applies) => {
            let reason = format!(
                "rotation {} stopped midway, and may have changed something outside OpenBao; resume it the way it was \
                 started",
                record.op
            );
            refused(Code::RotationInProgress, reason)
        }
        record if record.applied => Ok(Next::TakeUp(record)),
        // It can be finished with another generated value. A given value is its owner's, who must not be told that it
        // was written if another one was.
        record if is_same_key && !rotator.applies && !rotator.has_value && !record.marks.is_empty() => {
            Ok(Next::TakeUp(record))
        }
        // It has changed nothing, or has made its version.
        _ => Ok(Next::Begin),
    }
}

impl Record {
    /// Reads the text of [`KEY`].
    ///
    /// A text that can't be read belongs to somebody else, and is not replaced.
    pub fn read(text: &str, secret: &str) -> Result<Self> {
        let document = from_json(text.as_bytes()).ok();
        let read = document.and_then(Object::of).and_then(|record| record.parse::<Self>());
        read.filter(|record| is_id(&record.op)).ok_or_else(|| {
            let reason = format!(
                "{KEY} in its custom_metadata isn't a record of a rotation; remove it if nobody \
                 needs it"
            );
            Error::new(Code::RotationInProgress).about(secret.to_owned()).because(reason)
        })
    }

    pub fn write(&self) -> Result<String> {
        String::from_utf8(std::mem::take(&mut *to_json(self)?))
            .map_err(|_| Error::new(Code::Internal).because("a record that is no JSON"))
    }

    /// Keeps the mark of a value that is going to be written.
    pub fn mark(&mut self, value: &Value) {
        if self.marks.len() >= MARKS {
            self.marks.remove(0);
        }
        self.marks.push(mark_of(value));
    }

    /// Whether the value is one that was generated for it.
    pub fn knows(&self, value: &Value) -> bool {
        self.marks.contains(&mark_of(value))
    }
}

/// A mark of a generated value. Whoever reads it learns 16 bits of the value and no more, whatever they
/// compute; so a given value, which might be guessed, has none.
fn mark_of(value: &Value) -> u16 {
    let hash = hashed(value, EMPTY);
    (hash ^ (hash >> 16) ^ (hash >> 32) ^ (hash >> 48)) as u16
}

/// The key of the secret that a fragment names, as a number; 0 for the whole secret.
pub(super) fn key_of(fragment: Option<&str>) -> u64 {
    fragment.map_or(0, |fragment| hash_on(EMPTY, fragment.as_bytes()))
}

/// Numbers count as OpenBao stores them, as `float64`.
fn hashed(value: &Value, hash: u64) -> u64 {
    match value {
        Value::Null => hash_on(hash, b"n"),
        Value::Bool(value) => hash_on(hash, if *value { b"t" } else { b"f" }),
        Value::Number(number) => hash_on(hash, &number.as_f64().unwrap_or_default().to_be_bytes()),
        Value::String(text) => hash_on(hash_on(hash, text.as_bytes()), b"\xff"),
        Value::Array(items) => items.iter().fold(hash_on(hash, b"["), |hash, item| hashed(item, hash)),
        // In the order of the keys, which a map of serde_json may not have.
        Value::Object(map) => {
            let each = |(name, value): (&String, &Value)| hashed(value, hash_on(EMPTY, name.as_bytes()));
            hash_on(hash, b"{") ^ map.iter().map(each).fold(0, |all, one| all ^ one)
        }
    }
}

/// Whether a text can be an operation id: it is shown in errors.
fn is_id(text: &str) -> bool {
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
        }
    }

    fn rotator() -> Rotator<'static> {
        Rotator { op: "mine", resumes: false, is_first: true, by: "me", of: 7, applies: false, has_value: false }
    }

    #[test]
    fn what_is_next_follows_from_the_record_the_rotator_and_the_time() {
        const UNKNOWN: Result<Next, Code> = Err(Code::RotationUnknown);
        const BUSY: Result<Next, Code> = Err(Code::RotationInProgress);
        let (mine, other) = (record("mine", Phase::Begun), record("other", Phase::Begun));
        let applied = Record { applied: true, ..other.clone() };
        let given = Record { marks: Vec::new(), ..other.clone() };
        let over = |op| record(op, Phase::Finished);
        let (resumes, later) = (Rotator { resumes: true, ..rotator() }, Rotator { is_first: false, ..rotator() });
        let (another_key, applies) = (Rotator { of: 8, ..rotator() }, Rotator { applies: true, ..rotator() });
        let with_value = Rotator { has_value: true, ..rotator() };
        // The lease ends at 100 s.
        let cases = [
            // Nothing is under way.
            (None, rotator(), 0, Ok(Next::Begin)),
            (None, resumes, 0, UNKNOWN),
            (Some(over("other")), rotator(), 0, Ok(Next::Begin)),
            (Some(record("other", Phase::Abandoned)), rotator(), 0, Ok(Next::Begin)),
            (Some(over("other")), resumes, 0, UNKNOWN),
            // Another's rotation is left alone until its lease is over, and then taken up by one of its kind.
            (Some(other.clone()), rotator(), 99, BUSY),
            (Some(other.clone()), Rotator { by: "b", ..rotator() }, 99, Ok(Next::TakeUp(other.clone()))),
            (Some(other.clone()), rotator(), 100, Ok(Next::TakeUp(other.clone()))),
            (Some(other.clone()), resumes, 100, UNKNOWN),
            (Some(other.clone()), another_key, 100, Ok(Next::Begin)),
            (Some(other.clone()), applies, 100, Ok(Next::Begin)),
            (Some(other), with_value, 100, Ok(Next::Begin)),
            (Some(given), rotator(), 100, Ok(Next::Begin)),
            (Some(applied.clone()), rotator(), 100, BUSY),
            (Some(applied.clone()), Rotator { of: 8, ..applies }, 100, BUSY),
            (Some(applied.clone()), Rotator { has_value: true, ..applies }, 100, Ok(Next::TakeUp(applied))),
            // One's own is taken up at once, unless another process has resumed it meanwhile.
            (Some(mine.clone()), rotator(), 0, Ok(Next::TakeUp(mine.clone()))),
            (Some(mine.clone()), later, 0, BUSY),
            (Some(mine.clone()), Rotator { is_first: false, ..resumes }, 0, Ok(Next::TakeUp(mine.clone()))),
            (Some(mine.clone()), Rotator { of: 8, ..resumes }, 0, UNKNOWN),
            (Some(Record { applied: true, ..mine }), resumes, 0, UNKNOWN),
            (Some(over("mine")), resumes, 0, Ok(Next::Finished(over("mine")))),
        ];
        for (place, (record, rotator, seconds, next)) in cases.into_iter().enumerate() {
            let decided = decide(record, rotator, Duration::from_secs(seconds)).map_err(|error| error.code());
            assert_eq!((place, decided), (place, next));
        }
    }

    #[test]
    fn a_record_is_read_as_it_was_written_and_anything_else_is_left_alone() {
        let record = Record {
            op: "f".repeat(32),
            base: u64::MAX,
            phase: Phase::Abandoned,
            until: u64::MAX,
            by: "f".repeat(32),
            of: u64::MAX,
            applied: false,
            marks: vec![u16::MAX; MARKS],
            created: Some(Created::Secret),
        };
        let text = record.write().unwrap();
        assert!(text.len() < 400, "{text}");
        assert_eq!(Record::read(&text, "secret/app").unwrap(), record);
        for wrong in ["", "{}", "canary"] {
            let error = Record::read(wrong, "secret/app").unwrap_err();
            assert_eq!(error.code(), Code::RotationInProgress);
            assert!(!error.to_string().contains("canary"));
        }
    }

    #[test]
    fn a_record_of_the_first_release_is_read_whole() {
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
                };
                assert_eq!(Record::read(&text, "secret/app").unwrap(), record);
            }
        }
    }

    #[test]
    fn a_value_is_known_by_its_mark_as_openbao_stores_it_and_the_last_ones_are_kept() {
        let mut record = record("mine", Phase::Begun);
        record.mark(&json!({"password": "canary", "port": 1, "list": [true, null]}));
        assert!(record.knows(&json!({"list": [true, null], "port": 1.0, "password": "canary"})));
        for other in [json!({"password": "canary", "port": 2, "list": [true, null]}), json!("canary"), json!(null)] {
            assert!(!record.knows(&other));
        }
        (0..20).for_each(|i| record.mark(&json!(i)));
        assert_eq!(record.marks.len(), MARKS);
        assert!(record.knows(&json!(19)) && !record.knows(&json!({"password": "canary"})));
    }
}
