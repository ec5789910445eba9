//! `edit`: opens a secret in the user's editor, and saves it with check-and-set.
//!
//! ```text
//! read ─► editor ─► parse ─► confirm the base ─► write with `cas`
//!           ▲         │            │                   │
//!           └─────────┴────────────┴───────────────────┘
//!             an error or a conflict, with a note in the file
//! ```

mod draft;
mod editor;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::{Duration, SystemTime};

use baokit::{Client, SecretUri, SecretValue};
use futures_util::FutureExt;
use serde_json::{Map, Value};

use self::draft::{Content, Draft};
use self::editor::Editor;
use super::write::wrote;
use super::{parse_whole, prompt};
use crate::base::{Base, Outcome};
use crate::difference;
use crate::environment::Environment;
use crate::error::{Error, FAILURE, INTERRUPTED, QUIT, Result};
use crate::output;
use crate::transfer::{interruption, members};

pub const AFTER_HELP: &str = "\
The editor is $VISUAL or $EDITOR. One that opens a window must wait:

  EDITOR='code --wait' baokit edit secret/db

An error reopens the editor. An unchanged or empty file cancels.";

/// The limit for a script that acts as the editor, and keeps producing errors.
const MAX_ROUNDS: usize = 50;

/// How long saving may take before the user is told why the terminal stays blank.
const QUIET_TIME: Duration = Duration::from_secs(2);

const DISCARDED: &str = "the edit was discarded";

/// One edit, across its rounds in the editor.
struct Session<'a> {
    client: &'a Client,
    uri: &'a SecretUri,
    /// The version that the file's content is based on.
    base: Base,
    draft: &'a Draft,
    editor: &'a mut Editor,
    phase: &'a Cell<Phase>,
}

/// What the edit is waiting for. It decides what a signal means.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Editing,
    Asking,
    Saving,
}

/// The file after a round in the editor.
struct Edited {
    content: Content,
    was_saved: bool,
}

/// The result of an attempt to save, unless it is an error that the user may be able to correct.
enum Attempt {
    Unchanged,
    Written { version: u64, summary: String },
    Overwrote { replaced: u64 },
    Conflict { edited: SecretValue, current: Base },
}

pub async fn execute(client: &Client, uri: &str, environment: &Environment) -> Result<()> {
    let uri = &parse_whole(client, uri, "edit")?;
    if uri.version().is_some() {
        return Err(Error::usage(
            "only the newest version can be edited: remove ?version=, or run `baokit rollback` first",
        ));
    }
    let mut editor = Editor::from_environment(environment)?;
    let base = Base::read(client, uri).await?;

    // A terminal sends Ctrl-C to the editor too, and the editor decides what it means. Emacs sends it for Ctrl-G.
    let phase = Cell::new(Phase::Editing);
    let has_terminal = editor.has_terminal();
    let is_for_editor = |code| has_terminal && phase.get() == Phase::Editing && matches!(code, INTERRUPTED | QUIT);
    let mut signal = pin!(interruption::wait_except(is_for_editor));
    // The first poll installs the handlers. They must exist before the file does, so that it is always removed.
    if let Some(code) = signal.as_mut().now_or_never() {
        return Err(Error::silent(code));
    }

    let draft = Draft::new(environment)?;
    let session = Session { client, uri, base, draft: &draft, editor: &mut editor, phase: &phase };
    let result = tokio::select! {
        biased;
        code = signal => Err(interrupted(code, phase.get() == Phase::Saving)),
        result = session.run() => result,
    };
    // An editor may write a recovery file as it exits, so it must end before the folder is removed.
    editor.stop().await;
    draft.remove();
    result
}

async fn noting_delay<T>(saving: impl Future<Output = T>) -> T {
    let mut saving = pin!(saving);
    if let Ok(result) = tokio::time::timeout(QUIET_TIME, &mut saving).await {
        return result;
    }
    output::note("still saving; if that fails, the editor reopens with your text");
    saving.await
}

fn interrupted(code: u8, was_saving: bool) -> Error {
    if was_saving {
        return Error::new(code, "interrupted: the edit may have been saved; check with `baokit versions`");
    }
    Error::new(code, format!("interrupted: {DISCARDED}"))
}

impl Session<'_> {
    async fn run(mut self) -> Result<()> {
        let mut content = self.first_content()?;
        // The error that the file's note describes. Cancelling doesn't turn it into a success.
        let mut failure: Option<Error> = None;
        for round in 1..=MAX_ROUNDS {
            let Edited { content: saved, was_saved } = match self.open_editor(round, &content).await {
                Ok(edited) => edited,
                Err(error) => return Err(discarded(failure, error)),
            };
            // After an outage or a conflict, there is nothing to correct. A user who saves again means to retry.
            let can_retry = self.editor.has_terminal() && failure.as_ref().is_some_and(|error| !error.is_usage());
            let is_retry = can_retry && was_saved;
            if saved.is_empty() || (saved.is_same_as(&content) && !is_retry) {
                // vim's `:x` doesn't write an unchanged file, so it can't be told from `:q`.
                if can_retry && !saved.is_empty() {
                    match self.confirm_discard().await {
                        Ok(true) => {}
                        Ok(false) => continue,
                        Err(error) => return Err(discarded(failure, error)),
                    }
                }
                let Some(failure) = failure else { return self.cancel() };
                return Err(failure.and(Error::new(FAILURE, DISCARDED)));
            }
            self.phase.set(Phase::Saving);
            let attempt = noting_delay(self.save(&saved)).await;
            self.phase.set(Phase::Editing);

            let (error, next) = match attempt {
                Ok(Attempt::Unchanged) => return self.cancel(),
                Ok(Attempt::Written { version, summary }) => {
                    output::print_line(&wrote(version))?;
                    output::note(format_args!("saved the edit ({summary})"));
                    return Ok(());
                }
                Ok(Attempt::Overwrote { replaced }) => {
                    let reason = format!("the edit overwrote a concurrent write: compare it with ?version={replaced}");
                    return Err(Error::new(FAILURE, reason).context(self.uri));
                }
                Ok(Attempt::Conflict { edited, current }) => self.rebase(&edited, current)?,
                Err(error) => {
                    let next = saved.with_error(&error);
                    (error, next)
                }
            };
            content = next;
            failure = Some(error);
        }
        Err(discarded(failure, Error::new(FAILURE, format!("{DISCARDED} after {MAX_ROUNDS} attempts"))))
    }

    fn first_content(&self) -> Result<Content> {
        let content = Content::of(self.base.data())?;
        let state = match (&self.base.secret, self.base.version) {
            (Some(_), _) => return Ok(content),
            (None, 0) => format!("{} doesn't exist. Its path needs no data/, and can't be a folder.", self.uri),
            (None, version) => format!("Version {version} of {} is deleted or destroyed.", self.uri),
        };
        Ok(content.with_note(&[&state, r#"Add keys, such as "user": "app", to create it. An unchanged file cancels."#]))
    }

    async fn open_editor(&mut self, round: usize, content: &Content) -> Result<Edited> {
        let path = self.draft.write(round, content)?;
        let opened = SystemTime::now();
        self.editor.open(&path).await.map_err(|error| error.and(Error::new(FAILURE, DISCARDED)))?;
        Ok(Edited { content: Content::read(&path)?, was_saved: Draft::was_saved(&path, opened) })
    }

    async fn confirm_discard(&self) -> Result<bool> {
        output::note("the editor didn't save the file. To keep your edit, answer no, and save it (in vim, with :wq)");
        self.phase.set(Phase::Asking);
        // Read on another thread, so that a signal still removes the file.
        let answer = baokit::threads::run(|| prompt::confirm("Discard the edit?")).await;
        self.phase.set(Phase::Editing);
        // At the thread limit, the question can't be asked, so keep the edit.
        answer.unwrap_or(Ok(false))
    }

    fn cancel(&self) -> Result<()> {
        output::note("cancelled: there are no changes to save");
        if self.editor.has_returned_immediately() {
            output::note("if the editor opens a window, make it wait, as in EDITOR='code --wait'");
        }
        Ok(())
    }

    async fn save(&self, saved: &Content) -> Result<Attempt> {
        let Self { client, uri, base, .. } = self;
        let edited = saved.parse()?;
        client.check_value(uri, &edited)?;
        let keys = difference::between(base.data(), edited.expose());
        if keys.is_empty() {
            return Ok(Attempt::Unchanged);
        }
        // `cas` alone would pass after a destroy, and bring the destroyed values back.
        let current = Base::read(client, uri).await?;
        if !current.is_same_as(base) {
            return Ok(Attempt::Conflict { edited, current });
        }
        Ok(match Base::replace(client, uri, base.version, edited.clone()).await? {
            Outcome::Written { version } => Attempt::Written { version, summary: difference::summary(keys.iter()) },
            Outcome::Overwrote { replaced } => Attempt::Overwrote { replaced },
            Outcome::Conflict => Attempt::Conflict { edited, current: Base::read(client, uri).await? },
        })
    }

    /// Applies the user's changes to `current`, which becomes the base. Returns the conflict, and the file to review.
    fn rebase(&mut self, edited: &SecretValue, current: Base) -> Result<(Error, Content)> {
        let event = if current.secret.is_some() { "changed" } else { "deleted or destroyed" };
        let reason = format!("{} was {event} during the edit, and wasn't overwritten: edit it again", self.uri);
        let conflict = Error::new(FAILURE, reason);
        // A script wouldn't read the note, and could overwrite the other change in its next round.
        if !self.editor.has_terminal() {
            return Err(conflict.and(Error::new(FAILURE, DISCARDED)));
        }
        let ours = changed_keys(self.base.data(), edited.expose());
        let theirs = changed_keys(self.base.data(), current.data());
        let both: Vec<_> = ours.intersection(&theirs).collect();
        let effect = if current.secret.is_none() {
            "Below are only the keys that you changed.".to_owned()
        } else if both.is_empty() {
            format!("Below is version {} with your changes, which concern other keys.", current.version)
        } else {
            format!(
                "Below is version {} with your changes, which REPLACE: {}",
                current.version,
                difference::names(&both)
            )
        };
        let note = [
            &format!("Conflict: the secret was {event} while you edited it."),
            &effect,
            "To accept this, save the file. To discard the edit, quit without saving.",
        ];
        let content = Content::of(merge(current.data(), edited.expose(), &ours).expose())?.with_note(&note);
        self.base = current;
        Ok((conflict, content))
    }
}

/// Adds the error of an earlier round, if any. It comes first, because its exit code may mean that a write was applied.
fn discarded(earlier: Option<Error>, error: Error) -> Error {
    match earlier {
        Some(earlier) if !error.is_interruption() => earlier.and(error),
        _ => error,
    }
}

/// Returns the keys that were added, changed or removed.
fn changed_keys(old: &Value, new: &Value) -> BTreeSet<String> {
    difference::between(old, new).into_iter().map(|(_, key)| key).collect()
}

/// Returns `current`, with the keys in `ours` as `edited` has or lacks them.
fn merge(current: &Value, edited: &Value, ours: &BTreeSet<String>) -> SecretValue {
    let kept = members(current).filter(|(key, _)| !ours.contains(*key));
    let changed = members(edited).filter(|(key, _)| ours.contains(*key));
    let merged: Map<_, _> = kept.chain(changed).map(|(key, value)| (key.clone(), value.clone())).collect();
    Value::Object(merged).into()
}
