//! A rotation from its recorded intent to its recorded end. The steps between them are in [`super::steps`].
//!
//! ```text
//! leader read of the metadata ─► read of the data ─► intent (metadata_cas)
//!   ─► [stage ─► apply ─► test] ─► write (cas = base) ─► [stage removed] ─► finished
//! ```
//!
//! Each step is guarded by a check-and-set parameter, and what to do next follows from what the server
//! holds ([`super::record`]). So a rotation that is cut off anywhere, or meets another one, makes exactly one
//! version: whoever goes on finds either the base still the newest, or the version that follows it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::apply::{Apply, Stage};
use super::record::{KEY, Next, Phase, Record, Rotator, decide, key_of};
use super::request::{Rotated, Rotation, random_text};
use super::steps::{Outcome, readable};
use crate::call::kv2::{Address, VersionState};
use crate::call::metadata::{CustomMetadata, MetadataChange};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::operation::change::{Change, Created, new_data, require_there};
use crate::operation::confirm::Purpose;
use crate::operation::{Operation, ReadOptions};
use crate::rules::Rule;
use crate::secret::SecretValue;
use crate::uri::SecretUri;

/// How often a rotation starts over because another process has changed the metadata.
const ROUNDS: usize = 8;

/// How much longer the lease is than the deadline of the operation.
const GRACE: Duration = Duration::from_secs(30);

/// One call of the client that carries a rotation out.
pub(super) struct Protocol<'a, H, A> {
    pub operation: &'a Operation<'a, H>,
    pub uri: &'a SecretUri,
    pub at: Address<'a>,
    pub rotation: &'a Rotation,
    /// What is changed outside OpenBao, and where the new value is kept until that is done.
    pub outside: Option<(Stage, &'a A)>,
    /// This call, as the holder of a lease.
    by: String,
}

/// The metadata as it was read.
pub(super) struct SeenMetadata {
    version: u64,
    custom: BTreeMap<String, String>,
    /// The newest version of the data.
    pub current: u64,
    /// Whether the server compares versions of metadata. It can't be seen before there is any.
    is_compared: Option<bool>,
}

impl SeenMetadata {
    /// Whether the record that is there now may have replaced one that was written after this was seen.
    fn is_overtaken_by(&self, now: &Self) -> bool {
        now.version > self.version.saturating_add(1) && now.custom.get(KEY) != self.custom.get(KEY)
    }
}

/// A record with this call's lease, written or about to be.
pub(super) struct Intent {
    pub record: Record,
    /// The rotation begins with this call: nothing was done for it before.
    pub is_new: bool,
    /// The newest version.
    pub held: VersionState,
    /// The new value, where the newest version is still the base.
    pub value: Option<SecretValue>,
}

impl<'a, H: Host, A: Apply> Protocol<'a, H, A> {
    pub fn new(
        operation: &'a Operation<'a, H>,
        uri: &'a SecretUri,
        rotation: &'a Rotation,
        apply: Option<&'a A>,
    ) -> Result<Self> {
        let at = Address::of(uri);
        let outside = apply.map(|apply| Ok((Stage::beside(at)?, apply))).transpose()?;
        let by = random_text(&operation.client.host)?;
        Ok(Self { operation, uri, at, rotation, outside, by })
    }

    pub async fn run(&self) -> Result<Rotated> {
        // The intent that was sent last, the version it was to follow, and its error, if it may have been recorded.
        let mut tried: Option<(Intent, u64, Error)> = None;
        // The metadata as it was before this rotation may have been recorded.
        let mut before: Option<SeenMetadata> = None;
        let (mut is_first, mut in_doubt) = (true, false);
        let told = |error: Error, in_doubt| if in_doubt { error.into_indeterminate() } else { error };
        for _ in 0..ROUNDS {
            let found = match self.metadata().await {
                // Only at first: once the intent may be recorded, another process can take it up and make its version,
                // and one without a record would be the second.
                Err(error) if is_first && error.code() == Code::PermissionDenied => {
                    return self.unrecorded(error).await;
                }
                Ok(found) if is_first && found.is_compared == Some(false) => {
                    return self.unrecorded(self.not_compared()).await;
                }
                found => found.map_err(|error| told(error, in_doubt))?,
            };
            let record = self.record_in(&found)?;
            let intent = match tried.take() {
                // It was recorded.
                Some((intent, ..)) if record.as_ref() == Some(&intent.record) => match self.go_on(found, intent).await?
                {
                    Some(rotated) => return Ok(rotated),
                    None => continue,
                },
                // Nobody has changed the metadata. What answered may not be OpenBao, and would answer so again.
                Some((_, version, error)) if version == found.version => return Err(error),
                _ => match self.decide(record, is_first)? {
                    Next::Finished(record) => return Ok(rotated(&record)),
                    // Another process may have finished this rotation before the next one began.
                    Next::Begin if before.as_ref().is_some_and(|before| before.is_overtaken_by(&found)) => {
                        let reason = "other rotations ran in between, and may have finished this one";
                        return Err(self.error(Code::Indeterminate, reason));
                    }
                    Next::Begin => self.prepare_intent(&found, None).await?,
                    Next::TakeUp(record) => self.prepare_intent(&found, Some(record)).await?,
                },
            };
            let was_first = std::mem::take(&mut is_first);
            let is_recorded = self.operation.session(|session| session.rules.is_active(Rule::IntentIsFirst));
            let written = if is_recorded { self.write_record(&found, &intent.record).await } else { Ok(()) };
            match written {
                Ok(()) => {
                    let version = found.version.saturating_add(u64::from(is_recorded));
                    let found = SeenMetadata { version, ..found };
                    let is_unseen = found.is_compared.is_none();
                    if is_unseen && self.metadata().await.is_ok_and(|now| now.is_compared == Some(false)) {
                        self.end(found, Record { phase: Phase::Abandoned, ..intent.record }).await;
                        return self.unrecorded(self.not_compared()).await;
                    }
                    if let Some(rotated) = self.go_on(found, intent).await? {
                        return Ok(rotated);
                    }
                }
                // Another process was quicker.
                Err(error) if error.code() == Code::CasConflict => {}
                Err(error) if error.code() == Code::Indeterminate => {
                    (tried, in_doubt) = (Some((intent, found.version, error)), true);
                    if tried.as_ref().is_some_and(|(intent, ..)| intent.is_new) {
                        before.get_or_insert(found);
                    }
                }
                Err(error) if was_first && error.code() == Code::PermissionDenied => {
                    return self.unrecorded(error).await;
                }
                Err(error) => return Err(told(error, in_doubt)),
            }
        }
        Err(self.error(Code::RotationInProgress, "others kept changing the metadata"))
    }

    fn decide(&self, record: Option<Record>, is_first: bool) -> Result<Next> {
        let rotator = Rotator {
            op: &self.rotation.op,
            resumes: self.rotation.resumes,
            is_first,
            by: &self.by,
            of: key_of(self.uri.fragment().as_deref()),
            applies: self.outside.is_some(),
            has_value: self.rotation.given.is_some(),
        };
        let next = decide(record, rotator, self.operation.client.host.now().wall);
        next.map_err(|error| error.about(self.at.key()))
    }

    pub fn error(&self, code: Code, reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
        Error::new(code).about(self.at.key()).because(reason)
    }

    /// The metadata as the leader has it: it does not change with the data, so that its version would not show that a
    /// lagging node has an old version of the data.
    pub async fn metadata(&self) -> Result<SeenMetadata> {
        let metadata = match self.operation.metadata(self.at, ReadOptions::new().strong()).await {
            // If nothing is there, a leader read takes a right that only the default policy grants.
            Err(error) if error.code() == Code::PermissionDenied => {
                self.operation.metadata(self.at, ReadOptions::new()).await?.0
            }
            result => result?.0,
        };
        Ok(match metadata.map(|metadata| metadata.into_versions()) {
            Some(versions) => SeenMetadata {
                version: versions.metadata_version().unwrap_or_default(),
                custom: versions.custom_metadata().clone(),
                current: versions.current_version(),
                is_compared: Some(versions.metadata_version().is_some()),
            },
            None => SeenMetadata { version: 0, custom: BTreeMap::new(), current: 0, is_compared: None },
        })
    }

    fn not_compared(&self) -> Error {
        let reason = "the server has no versions of metadata, so two processes could rotate at once";
        Error::new(Code::NotSupported).about(self.at.metadata_path()).because(reason)
    }

    pub fn record_in(&self, found: &SeenMetadata) -> Result<Option<Record>> {
        found.custom.get(KEY).map(|text| Record::read(text, &self.at.key())).transpose()
    }

    /// Prepares the record, with this call's lease, and the new value. A generated value leaves a mark in the record, by which
    /// a later call recognises it; a given one might be guessed from a mark.
    async fn prepare_intent(&self, found: &SeenMetadata, left: Option<Record>) -> Result<Intent> {
        let client = self.operation.client;
        let (mut held, mut run) = self.operation.read_version(self.at, None, ReadOptions::new()).await?;
        // A standby may still show a newer version, from before a snapshot was restored.
        if held.version() != found.current {
            (held, run) = self.operation.read_version(self.at, None, ReadOptions::new().strong()).await?;
        }
        let is_new = left.is_none();
        let mut record = left.unwrap_or_else(|| Record {
            op: self.rotation.op.clone(),
            base: held.version(),
            phase: Phase::Begun,
            until: 0,
            by: String::new(),
            of: key_of(self.uri.fragment().as_deref()),
            applied: false,
            marks: Vec::new(),
            created: None,
        });
        let lease = client.timeout.saturating_add(GRACE);
        record.until = client.host.now().wall.saturating_add(lease).as_secs();
        record.by.clone_from(&self.by);
        record.applied |= self.outside.is_some();
        let mut value = None;
        if held.version() == record.base {
            if is_new && self.rotation.must_exist {
                held = require_there(self.uri, held).map_err(|error| self.operation.with_node(&run, error))?;
            }
            record.created = Created::by(self.uri, &held);
            let new = self.rotation.new_value(&client.host, self.uri, readable(&held))?;
            if self.rotation.given.is_none() && !self.is_known_by_stage(&record) {
                record.mark(new.expose());
            }
            value = Some(new);
        }
        Ok(Intent { record, is_new, held, value })
    }

    /// Writes the record, if the metadata is still as it was found.
    async fn write_record(&self, found: &SeenMetadata, record: &Record) -> Result<()> {
        self.operation.check_mount(self.at).await?;
        let change = MetadataChange::new().custom(KEY, record.write()?).onto(&found.custom);
        self.operation.change_metadata_after(self.at, &change, CustomMetadata::Replace, Some(found.version)).await
    }

    /// Carries on the rotation whose lease this call has. None if that was another process's: it is over now, and this
    /// call's own begins.
    async fn go_on(&self, found: SeenMetadata, intent: Intent) -> Result<Option<Rotated>> {
        let record = intent.record.clone();
        let is_left = record.op != self.rotation.op;
        let (phase, result) = match self.carry_out(intent).await {
            Outcome::Written => (Phase::Finished, Ok(())),
            Outcome::Abandoned(error) if error.code() == Code::Indeterminate => (Phase::Unclear, Err(error)),
            Outcome::Abandoned(error) => (Phase::Abandoned, Err(error)),
            Outcome::Unfinished(error) => return Err(error),
        };
        if let Some((stage, _)) = &self.outside
            && !self.is_late(&record)
        {
            stage.remove(self.operation).await;
        }
        self.end(found, Record { phase, ..record.clone() }).await;
        match result {
            // It was another process's, and the caller wants a new value after that one: it may have leaked.
            Ok(()) if is_left => Ok(None),
            Ok(()) => Ok(Some(rotated(&record))),
            Err(error) if is_left && error.code() != Code::RotationFailed => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether only the stage can tell the value of another process's rotation: it was given there, or this call has a
    /// value of its own.
    pub fn is_known_by_stage(&self, record: &Record) -> bool {
        record.op != self.rotation.op && (record.marks.is_empty() || self.rotation.given.is_some())
    }

    /// Whether the lease has ended, so that another process may be at work.
    pub fn is_late(&self, record: &Record) -> bool {
        self.operation.client.host.now().wall.as_secs() >= record.until
    }

    /// Whether another process has taken the rotation over, or has recorded its end.
    pub fn is_lost(&self, record: &Record, theirs: &Record) -> bool {
        theirs.op != record.op || theirs.by != record.by || theirs.phase != Phase::Begun
    }

    /// Records the end, as far as that can be done: what counts is the version.
    async fn end(&self, mut found: SeenMetadata, record: Record) {
        for _ in 0..ROUNDS {
            match self.write_record(&found, &record).await {
                Err(error) if matches!(error.code(), Code::CasConflict | Code::Indeterminate) => {}
                _ => return,
            }
            let Ok(newer) = self.metadata().await else { return };
            match self.record_in(&newer) {
                Ok(Some(theirs)) if !self.is_lost(&record, &theirs) => found = newer,
                // Recorded already, or another rotation has begun since.
                _ => return,
            }
        }
    }

    /// Rotates without a record: the token has no right to it, or the server has no versions of metadata.
    async fn unrecorded(&self, denied: Error) -> Result<Rotated> {
        let Self { operation, uri, rotation, .. } = self;
        if self.outside.is_some() || rotation.resumes {
            return Err(denied);
        }
        let purpose = if rotation.must_exist { Purpose::RotateExisting } else { Purpose::Rotate };
        let make = |held: VersionState| {
            let value = rotation.new_value(&operation.client.host, uri, readable(&held))?;
            new_data(uri, held, &value)
        };
        let Change { old_version, new_version, created } = operation.replace_newest(uri, purpose, make).await?;
        let operation_id = rotation.op.clone();
        Ok(Rotated { operation_id, old_version, new_version, is_recorded: false, created })
    }
}

fn rotated(record: &Record) -> Rotated {
    Rotated {
        operation_id: record.op.clone(),
        old_version: record.base,
        new_version: record.base.saturating_add(1),
        is_recorded: true,
        created: record.created,
    }
}
