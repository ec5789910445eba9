//! `write`, `patch`, `copy` and `move`: the commands that create a version.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::Duration;

use baokit::{Change, Client, CopyOptions, ReadOptions, SecretUri, WriteOptions};
use serde_json::json;

use super::input::Input;
use super::{Format, folder, parse};
use crate::connection::Target;
use crate::error::{Error, Result};
use crate::transfer::{foreign, members, without_own_envelope};
use crate::{difference, output, shell};

/// The limit for a read that only serves a note.
const NOTE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A secret, or one #key of it
    #[arg(value_parser = crate::uri::argument)]
    pub uri: String,
    #[command(flatten)]
    pub input: Input,
    #[command(flatten)]
    pub format: Format,
}

#[derive(Debug, clap::Args)]
pub struct Update {
    #[command(flatten)]
    pub target: Arguments,
    /// Fails unless this is the newest version; 0 means never written
    #[arg(long, value_name = "VERSION")]
    cas: Option<u64>,
}

#[derive(Debug, clap::Args)]
pub struct Transfer {
    /// The source secret, or with -r a folder
    pub from: String,
    /// The destination
    pub to: String,
    /// Allows a destination that already has versions
    #[arg(long)]
    pub overwrite: bool,
    /// Includes all readable versions, not just the newest
    #[arg(long)]
    all_versions: bool,
    #[command(flatten)]
    pub folder: folder::Options,
    #[command(flatten)]
    pub format: Format,
}

pub async fn write(client: &Client, Update { target, cas }: &Update) -> Result<()> {
    let Arguments { uri, input, format } = target;
    let value = input.replacement(uri)?;
    let keys = members(value.expose()).map(|(key, _)| key.clone()).collect();
    let change = client.write_with(uri, value, WriteOptions::new().cas(*cas)).await?;
    report_replacement(client, uri, *format, &change, &keys).await
}

/// Prints the new version, and a note if it lacks keys of the old one.
pub async fn report_replacement(
    client: &Client,
    uri: &str,
    format: Format,
    change: &Change,
    written: &BTreeSet<String>,
) -> Result<()> {
    format.print(&json!(change), &wrote(change.new_version))?;
    if let Some(note) = describe_removed(client, &parse(uri)?, change, written).await {
        output::note(note);
    }
    Ok(())
}

/// Names the keys of the replaced version that aren't among the `written` ones.
///
/// Returns `None` if that version can't be read, since the write has succeeded anyway. Reading it before the write
/// could spend a token's last use.
async fn describe_removed(
    client: &Client,
    uri: &SecretUri,
    change: &Change,
    written: &BTreeSet<String>,
) -> Option<String> {
    if uri.fragment().is_some() || change.created.is_some() {
        return None;
    }
    let version = NonZeroU64::new(change.old_version)?;
    let replaced = uri.with_version(Some(version)).ok()?;
    let replaced = client.timeout(NOTE_TIMEOUT).read_uri(&replaced, ReadOptions::new()).await.ok()?;
    let removed: Vec<_> =
        members(replaced.expose()).map(|(key, _)| key).filter(|key| !written.contains(*key)).collect();
    let removed = difference::counted_names(&removed)?;
    let mut undo = "baokit rollback ".to_owned();
    shell::quote(&mut undo, uri.as_str());
    Some(format!("removed {removed}; to undo the write: {undo} {version}"))
}

pub async fn patch(client: &Client, Update { target, cas }: &Update) -> Result<()> {
    let Arguments { uri, input, format } = target;
    let value = input.value(uri)?;
    if parse(uri)?.fragment().is_none() {
        foreign::reject_document(value.expose())?;
    }
    // A response of OpenBao isn't unwrapped here, so that there is a way to store data of that shape.
    let changes = without_own_envelope(value);
    let change = client.patch_with(uri, changes, WriteOptions::new().cas(*cas)).await?;
    format.print(&json!(change), &wrote(change.new_version))
}

pub async fn copy(client: &Client, arguments: &Transfer, target: Target<'_>) -> Result<()> {
    if arguments.folder.recursive {
        let mode = folder::Mode::new(target, arguments.folder.dry_run, true);
        return folder::copy::copy(client, arguments, mode).await;
    }
    let copied = client.copy_with(&arguments.from, &arguments.to, arguments.options()).await?;
    arguments.format.print(&json!(copied), &wrote(copied.new_version))
}

pub async fn move_to(client: &Client, arguments: &Transfer, target: Target<'_>, is_confirmed: bool) -> Result<()> {
    if arguments.folder.recursive {
        let mode = folder::Mode::new(target, arguments.folder.dry_run, is_confirmed);
        return folder::moving::move_to(client, arguments, mode).await;
    }
    let copied = client.move_with(&arguments.from, &arguments.to, arguments.options()).await?;
    arguments.format.print(&json!(copied), &wrote(copied.new_version))
}

impl Transfer {
    pub fn check(&self) -> Result<()> {
        self.folder.check(&self.from)?;
        if !self.folder.recursive {
            return Ok(());
        }
        if self.all_versions {
            let reason = "readers of the destination would see old values meanwhile";
            return Err(Error::usage(format!(
                "-r copies only newest versions, because {reason}: remove --all-versions"
            )));
        }
        self.folder.check(&self.to)
    }

    fn options(&self) -> CopyOptions {
        CopyOptions::new().overwrite(self.overwrite).all_versions(self.all_versions)
    }
}

pub fn wrote(version: u64) -> String {
    format!("Wrote version {version}.")
}
