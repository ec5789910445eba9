//! `copy -r` and `move -r`.
//!
//! A move copies everything before it deletes anything, and never purges. So each value is always live at the source,
//! at the destination or at both.

use std::collections::BTreeSet;

use baokit::{Client, MetadataChange, ReadOptions, SecretUri};
use serde_json::{Value, json};

use super::snapshot::Snapshot;
use super::{Folder, Mode, count, metadata, reject_rotations, require_none};
use crate::base::{Base, FOR_CHANGE};
use crate::difference::Difference;
use crate::error::{Error, Result, is_missing};
use crate::operations::write::Transfer;
use crate::output::{self, note};
use crate::transfer::{Step, batch};

pub async fn copy(client: &Client, arguments: &Transfer) -> Result<()> {
    let mode = Mode::new(arguments.folder.dry_run, true);
    let (from, to) = parse(client, arguments)?;
    let sources = from.plan().await?;
    let plan = Plan::new(&from, &to, &sources, arguments.overwrite).await?;
    plan.show("copy", mode, arguments)?;
    if plan.copies.is_empty() {
        return Err(from.nothing_found("there is nothing to copy, because every secret is deleted"));
    }
    let missing = plan.copies.iter().filter(|copy| copy.write.is_some()).count();
    let summary = format!("{missing} of {} from {} to {}", count(plan.copies.len(), "secret"), from.uri(), to.uri());
    if mode.confirm(&format!("copy {summary}"))? {
        plan.apply(client, "copy").await?;
        note(format_args!("copied {summary}"));
    }
    Ok(())
}

pub async fn move_to(client: &Client, arguments: &Transfer, is_confirmed: bool) -> Result<()> {
    let mode = Mode::new(arguments.folder.dry_run, is_confirmed);
    let (from, to) = parse(client, arguments)?;
    from.reject_mount("move")?;
    let sources = from.plan().await?;
    let plan = Plan::new(&from, &to, &sources, arguments.overwrite).await?;
    plan.show("move", mode, arguments)?;
    if plan.copies.is_empty() {
        return report_nothing_to_move(&from, &to, &sources).await;
    }
    if mode == Mode::Ask {
        note("first stop whatever writes or rotates these secrets, or it will recreate them at the old path");
    }
    let summary = format!("{} from {} to {}", count(plan.copies.len(), "secret"), from.uri(), to.uri());
    if !mode.confirm(&format!("move {summary}"))? {
        return Ok(());
    }
    let copied: Vec<_> = plan.copies.iter().map(|copy| copy.source).collect();
    plan.apply(client, "move").await?;
    let deleted = batch::apply("Deleting", copied.into_iter().map(Snapshot::delete)).await;
    deleted.inspect_err(|_| note(format_args!("every secret was already copied to {}", to.uri())))?;
    let advice = "stop whatever writes there, and repeat the command; --overwrite replaces an outdated copy";
    require_none(&from.live_secrets().await?, "the move is incomplete: the source still has", advice)?;
    note(format_args!("moved {summary}"));
    note("the history stays at the source, where older versions are still readable; `destroy --all -r` removes it");
    Ok(())
}

fn parse<'a>(client: &'a Client, arguments: &Transfer) -> Result<(Folder<'a>, Folder<'a>)> {
    let from = Folder::parse(client, &arguments.from)?;
    let to = Folder::parse(client, &arguments.to)?;
    if from.uri().starts_with(to.uri()) || to.uri().starts_with(from.uri()) {
        let advice = "choose another destination, or go through a third folder";
        return Err(Error::usage(format!("{} and {} overlap: {advice}", from.uri(), to.uri())));
    }
    Ok((from, to))
}

/// Succeeds if an earlier move may have finished, so that a script can repeat an interrupted one.
async fn report_nothing_to_move(from: &Folder<'_>, to: &Folder<'_>, sources: &[Snapshot<'_>]) -> Result<()> {
    let live = BTreeSet::from_iter(to.live_secrets().await?);
    if !sources.iter().any(|source| live.contains(&destination(from, to, source))) {
        let reason = "there is nothing to move: every secret is deleted, and the destination has none of them";
        return Err(from.nothing_found(reason));
    }
    note(format_args!("there is nothing to move: every secret in {} is deleted or was moved", from.uri()));
    Ok(())
}

/// Returns the URI in `to` that corresponds to `source` in `from`.
fn destination(from: &Folder<'_>, to: &Folder<'_>, source: &Snapshot<'_>) -> String {
    source.uri.as_str().replacen(from.uri(), to.uri(), 1)
}

struct Plan<'a> {
    copies: Vec<SecretCopy<'a>>,
    /// The sources without a live version.
    skipped: Vec<&'a Snapshot<'a>>,
}

impl<'a> Plan<'a> {
    async fn new(from: &Folder<'_>, to: &Folder<'a>, sources: &'a [Snapshot<'a>], overwrites: bool) -> Result<Self> {
        reject_rotations(sources).await?;
        let copies = batch::read("Comparing", sources.iter().map(|source| SecretCopy::plan(from, to, source))).await?;
        let mut plan = Self { copies: Vec::new(), skipped: Vec::new() };
        for (source, copy) in sources.iter().zip(copies) {
            match copy {
                Some(copy) => plan.copies.push(copy),
                None => plan.skipped.push(source),
            }
        }
        if !overwrites {
            let conflicts = plan.copies.iter().filter(|copy| copy.replacement().is_some());
            let conflicts: Vec<_> = conflicts.map(|copy| copy.uri.to_string()).collect();
            let problem = "nothing was changed: the destination has a different or deleted version of";
            require_none(&conflicts, problem, "compare with --overwrite --dry-run, and then add --overwrite")?;
        }
        Ok(plan)
    }

    fn show(&self, command: &str, mode: Mode, arguments: &Transfer) -> Result<()> {
        if arguments.format.json {
            let copies = self.copies.iter().map(SecretCopy::to_json);
            let skipped = self.skipped.iter().map(|source| json!({"from": source.uri, "action": "skip"}));
            mode.show(&format!("{}\n", *output::json(&copies.chain(skipped).collect())?))?;
        } else {
            let copies = self.copies.iter().map(|copy| copy.describe(command));
            let skipped = self.skipped.iter().map(|source| source.describe_skipped());
            mode.show(&copies.chain(skipped).collect::<String>())?;
        }
        for SecretCopy { uri, .. } in self.copies.iter().filter(|copy| copy.has_other_metadata()) {
            log::warn!("{uri} keeps its own settings and custom metadata, which differ from the source's");
        }
        Ok(())
    }

    async fn apply(self, client: &Client, command: &str) -> Result<()> {
        batch::apply("Copying", self.copies.into_iter().map(|copy| copy.apply(client, command))).await
    }
}

/// The planned copy of one live secret.
struct SecretCopy<'a> {
    source: &'a Snapshot<'a>,
    /// The destination.
    uri: SecretUri,
    /// `None` if the destination has no metadata yet.
    existing: Option<Snapshot<'a>>,
    /// `None` if the destination already has the same data.
    write: Option<Step>,
}

impl<'a> SecretCopy<'a> {
    /// Returns `None` if the source isn't live.
    async fn plan(from: &Folder<'_>, to: &Folder<'a>, source: &'a Snapshot<'a>) -> Result<Option<Self>> {
        let client = to.client;
        let secret = match client.read_uri(&source.uri, ReadOptions::new().strong()).await {
            Err(error) if is_missing(&error) => return Ok(None),
            result => result?,
        };
        if secret.version() != source.version() {
            return Err(source.changed_error());
        }
        let uri = SecretUri::parse(&destination(from, to, source))?;
        let existing = Snapshot::read(client, uri.clone(), FOR_CHANGE).await?;
        let base = match &existing {
            Some(existing) => {
                existing.reject_rotation().await?;
                Base::read(client, &uri).await?
            }
            None => Base { version: 0, secret: None },
        };
        let data = secret.into_value();
        client.check_value(&uri, &data)?;
        let write = Step::compare(uri.clone(), &base, data, true);
        Ok(Some(Self { source, uri, existing, write }))
    }

    async fn apply(self, client: &Client, command: &str) -> Result<()> {
        match (&self.existing, &self.write) {
            // The metadata goes first. A rerun counts equal data as done, and `delete_version_after` applies only to
            // later writes.
            (None, _) => self.create_metadata(client).await?,
            // No check-and-set covers an equal destination, which may have been deleted while the prompt was open.
            (Some(existing), None) => existing.recheck().await?,
            (Some(_), Some(_)) => {}
        }
        match self.write {
            Some(write) => write.apply(client, command).await,
            None => Ok(()),
        }
    }

    async fn create_metadata(&self, client: &Client) -> Result<()> {
        let change = self.source_metadata();
        if change == MetadataChange::new() {
            return Ok(());
        }
        let admitted = client.settings().tenant().admit(self.uri.clone())?;
        let uri = admitted.uri();
        Ok(client.kv2(uri.mount()).write_metadata(uri.path(), change).cas(0).await?)
    }

    fn source_metadata(&self) -> MetadataChange {
        let expires = self.source.newest().is_some_and(|version| version.deletion_time().is_some());
        metadata::portable(&self.source.metadata, expires)
    }

    fn has_other_metadata(&self) -> bool {
        self.existing.as_ref().is_some_and(|it| metadata::portable(&it.metadata, true) != self.source_metadata())
    }

    /// Returns the write if it goes over an existing version.
    fn replacement(&self) -> Option<&Step> {
        self.write.as_ref().filter(|write| write.base > 0)
    }

    fn describe(&self, command: &str) -> String {
        let line = format!("{command} {} -> {}", self.source.uri, self.uri);
        match self.replacement() {
            Some(write) => format!("{line} (overwrites version {})\n{}", write.base, write.describe()),
            None if self.write.is_none() => format!("{line} (already equal)\n"),
            None => format!("{line}\n"),
        }
    }

    fn to_json(&self) -> Value {
        let (action, removed) = match self.replacement() {
            Some(write) => ("overwrite", Difference::Removed.select(&write.keys)),
            None if self.write.is_none() => ("equal", Vec::new()),
            None => ("create", Vec::new()),
        };
        json!({"from": self.source.uri, "to": self.uri, "action": action, "removed": removed})
    }
}
