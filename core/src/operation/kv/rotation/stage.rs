//! The stage: a secret at `PATH.baokit-stage`, with the values that a target may have but that aren't published.
//!
//! All keys of a secret share it. Its top level is the newest value. The list `carried` has the others, until their key
//! publishes a value.

use serde_json::{Map, Value};

use super::record::{Phase, Record, is_valid_id};
use crate::call::kv2::{SecretLocation, VersionState};
use crate::call::{Observation, metadata};
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::operation::Operation;
use crate::operation::kv::cas::CasState;
use crate::operation::kv::guarantee::Guarantee;
use crate::secret::{SecretValue, json_object};
use crate::uri::path::{Mount, SecretPath};

/// Appended to a secret's path to form the path of its stage.
pub(super) const STAGE_SUFFIX: &str = ".baokit-stage";

/// The maximum number of staged values of all keys.
const MAX_VALUES: usize = 32;

/// A staged value. A stored one may have only `op` and `value`.
#[derive(Clone)]
pub(super) struct Staged {
    /// The operation ID of its rotation.
    pub op: String,
    pub value: SecretValue,
    /// The rotated key, as in [`Record::of`].
    pub of: Option<u64>,
    /// The secret's newest version when the value was staged.
    pub base: Option<u64>,
    /// Whether there was no value to replace.
    pub creates: bool,
    /// Whether the value may be [marked](Record::marks).
    pub is_generated: bool,
    /// Whether the value must gain the secret's other keys before it is published.
    pub is_partial: bool,
    pub is_undone: bool,
    /// When the lease of the call that staged it expires, as in [`Record::until`].
    pub until: u64,
}

impl Staged {
    fn parse(fields: &Value) -> Option<Self> {
        let number = |name: &str| fields.get(name)?.as_str()?.parse().ok();
        let flag = |name: &str| fields.get(name) == Some(&Value::Bool(true));
        Some(Self {
            op: fields.get("operation_id")?.as_str().filter(|op| is_valid_id(op))?.to_owned(),
            value: fields.get("value")?.into(),
            of: number("of"),
            base: number("base"),
            creates: flag("creates"),
            is_generated: flag("generated"),
            is_partial: flag("partial"),
            is_undone: flag("undone"),
            until: number("until").unwrap_or_default(),
        })
    }

    fn to_fields(&self) -> Map<String, Value> {
        // The server would round a large number.
        let number = |number: Option<u64>| Value::from(number.map(|number| number.to_string()));
        let mut fields = json_object([
            ("operation_id", self.op.as_str().into()),
            ("value", self.value.expose().clone()),
            ("of", number(self.of)),
            ("base", number(self.base)),
            ("creates", self.creates.into()),
            ("generated", self.is_generated.into()),
            ("undone", self.is_undone.into()),
            ("until", number(Some(self.until))),
        ]);
        if self.is_partial {
            fields.insert("partial".to_owned(), true.into());
        }
        fields
    }

    /// Returns `true` if `record` is that of this value's rotation. An application may use one ID for several keys.
    pub fn belongs_to(&self, record: &Record) -> bool {
        self.op == record.op && self.of.is_none_or(|of| of == record.of)
    }

    /// Returns `true` if the value may be for the key `of`. If its key is unknown, only the target can tell.
    fn may_be_for(&self, of: u64) -> bool {
        let fits = of != 0 || self.value.expose().is_object();
        self.of.map_or(fits, |own| own == of)
    }
}

/// The content of the stage, as the rotation of one key sees it.
pub(super) struct Stage {
    /// The key's values, newest first.
    pub own: Vec<Staged>,
    others: Vec<Staged>,
    version: Observation,
}

impl Stage {
    /// Returns `true` if the rotation `record` has a value in this stage.
    pub fn has_value_of(&self, record: &Record) -> bool {
        self.own.iter().any(|staged| staged.belongs_to(record))
    }
}

/// The location of a secret's stage.
pub(super) struct StagingPath {
    mount: Mount,
    path: SecretPath,
}

impl StagingPath {
    pub fn for_secret(at: SecretLocation<'_>) -> Result<Self> {
        let (mount, path) = at.parts();
        Ok(Self { mount: Mount::parse(mount)?, path: SecretPath::parse(&format!("{path}{STAGE_SUFFIX}"))? })
    }

    pub fn address(&self) -> SecretLocation<'_> {
        SecretLocation::new(&self.mount, &self.path)
    }

    /// Reads the stage for a rotation of the key `of`. `last` is the last rotation's record, which knows how it ended.
    pub async fn read<H: Host>(&self, operation: &Operation<'_, H>, of: u64, last: Option<&Record>) -> Result<Stage> {
        // A wrong "not found" would lose the value of an unfinished rotation.
        let is_recovery = last.is_some_and(|record| record.applied && record.phase != Phase::Finished);
        let guarantee = if is_recovery { Guarantee::StrongExpected } else { Guarantee::Strong };
        let (held, _) = operation.read_version(self.address(), None, guarantee).await?;
        let mut stage = Stage { own: Vec::new(), others: Vec::new(), version: held.observation() };
        let VersionState::Data(secret) = held else { return Ok(stage) };
        let newest = secret.value.expose();
        let carried = newest.get("carried").and_then(Value::as_array).into_iter().flatten();
        for mut staged in std::iter::once(newest).chain(carried).take(MAX_VALUES).filter_map(Staged::parse) {
            if let Some(record) = last.filter(|record| staged.belongs_to(record)) {
                if record.phase == Phase::Finished {
                    continue;
                }
                staged.is_undone |= record.undone;
                if staged.of.is_none() {
                    staged.of = Some(record.of);
                    staged.base = Some(record.base);
                    staged.creates = record.created.is_some();
                    staged.is_generated = record.matches_mark(staged.value.expose());
                }
            }
            let list = if staged.may_be_for(of) { &mut stage.own } else { &mut stage.others };
            list.push(staged);
        }
        Ok(stage)
    }

    /// Fails if `stage` can't take another value.
    pub fn require_room(&self, stage: &Stage) -> Result<()> {
        if stage.own.len() + stage.others.len() < MAX_VALUES {
            return Ok(());
        }
        let error = Error::new(Code::RotationFailed).about(self.address().key());
        let advice =
            "retry in a few minutes, starting with the keys that failed, or delete the stage if the stored values work";
        Err(error.because("it is full of the values of failed rotations").with_advice(advice))
    }

    /// Stores `stage`, unless it has changed since it was read. Deletes an empty one with all its versions.
    pub async fn write<H: Host>(&self, operation: &Operation<'_, H>, stage: &Stage) -> Result<()> {
        let mut values = stage.own.iter().chain(&stage.others).map(Staged::to_fields);
        let Some(mut data) = values.next() else {
            let _invalidation = operation.invalidate_on_drop(self.address());
            operation.with_session(|session| session.seen.expect_deletion(&self.address().key(), true));
            return operation.run(metadata::delete(self.address())).await;
        };
        data.insert("carried".to_owned(), values.collect());
        operation.write(self.address(), &data.into(), Some(CasState::new(stage.version))).await.map(drop)
    }

    /// Removes a key's values after the rotation `record` has published. A failure is only a warning.
    pub async fn purge<H: Host>(&self, operation: &Operation<'_, H>, record: &Record) {
        // A deletion has no check-and-set, so make sure that no later rotation has staged its value.
        let purged = match self.read(operation, record.of, None).await {
            Ok(stage) if stage.has_value_of(record) => {
                if record.is_expired(operation.client.host.now().wall) {
                    return;
                }
                self.write(operation, &Stage { own: Vec::new(), ..stage }).await
            }
            result => result.map(drop),
        };
        if let Err(error) = purged {
            let client = operation.client;
            let key = self.address().key();
            client.host.notice(&Notice::StageNotDeleted { stage: client.shared.name(&key), code: error.code() });
        }
    }
}
