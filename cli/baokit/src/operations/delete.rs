//! `delete`, `undelete` and `destroy`.

use std::io::{self, IsTerminal};
use std::time::Duration;

use baokit::{Client, Code, Family, ReadOptions, SecretUri, Versions};
use serde_json::json;

use super::folder::{self, Mode};
use super::{parse, prompt};
use crate::connection::Target;
use crate::error::{Error, FAILURE, Result};
use crate::{output, shell};

#[derive(Debug, clap::Args)]
pub struct Delete {
    /// A secret, or with -r a folder; ?version=N selects another version
    pub uri: String,
    #[command(flatten)]
    pub folder: folder::Options,
    #[command(flatten)]
    confirmation: folder::Confirmation,
}

impl Delete {
    pub fn check(&self) -> Result<()> {
        self.folder.check(&self.uri)
    }
}

#[derive(Debug, clap::Args)]
pub struct Undelete {
    #[command(flatten)]
    pub selection: Selection,
    #[command(flatten)]
    pub folder: folder::Options,
    /// With -r, which needs it: restores the secrets that were deleted at most this long ago, such as 1h
    #[arg(long, value_name = "DURATION", requires = "recursive", value_parser = within)]
    within: Option<Duration>,
    #[command(flatten)]
    confirmation: folder::Confirmation,
}

/// Parses `--within`. humantime reads `1M` as a month, so a typo for a minute could restore a leaked secret.
fn within(text: &str) -> std::result::Result<Duration, &'static str> {
    if text.contains('M') {
        return Err("M is ambiguous: use m for minutes, or d for days");
    }
    super::rotate::period(text)
}

impl Undelete {
    pub fn check(&self) -> Result<()> {
        if self.folder.recursive && !self.selection.versions.is_empty() {
            return Err(Error::usage("-r restores the newest version of each secret: remove the version numbers"));
        }
        self.folder.check(&self.selection.uri)
    }
}

#[derive(Debug, clap::Args)]
pub struct Destroy {
    #[command(flatten)]
    pub selection: Selection,
    /// Destroys all versions and the metadata, so that the name disappears
    #[arg(long)]
    all: bool,
    /// With --all, destroys all secrets below a folder, which must end in a slash. Delete them first
    #[arg(long, short, requires = "all")]
    recursive: bool,
    /// With --all, shows the plan and changes nothing
    #[arg(long, requires = "all")]
    dry_run: bool,
    /// Doesn't ask for confirmation on a terminal. Without a terminal, --all requires it
    #[arg(long, short)]
    yes: bool,
}

impl Destroy {
    pub fn check(&self) -> Result<()> {
        let Selection { uri, versions } = &self.selection;
        folder::check_argument(uri, self.recursive, "--all -r")?;
        if !self.all {
            return Ok(());
        }
        if !versions.is_empty() || uri.contains('?') {
            return Err(Error::usage("--all destroys every version: remove it to destroy only those that you named"));
        }
        folder::reject_empty_names(uri)
    }
}

#[derive(Debug, clap::Args)]
pub struct Selection {
    /// A secret, or with -r a folder; ?version=N selects one version
    pub uri: String,
    /// Version numbers, as `versions` lists them
    #[arg(value_name = "VERSION", value_parser = clap::value_parser!(u64).range(1..))]
    versions: Vec<u64>,
}

impl Selection {
    /// Returns the URI without a version, and the versions.
    fn split(&self) -> Result<(String, Vec<u64>)> {
        let uri = parse(&self.uri)?;
        match (uri.version(), self.versions.is_empty()) {
            (Some(version), true) => Ok((uri.with_version(None)?.to_string(), vec![version.into()])),
            (None, false) => Ok((self.uri.clone(), self.versions.clone())),
            _ => Err(Error::usage("name the versions either with ?version=N, or as numbers after the path")),
        }
    }
}

pub async fn delete(client: &Client, arguments: &Delete, target: Target<'_>) -> Result<()> {
    let Delete { uri, folder, confirmation } = arguments;
    if folder.recursive {
        return folder::delete::delete(client, uri, Mode::new(target, folder.dry_run, confirmation.yes)).await;
    }
    let parsed = parse(uri)?;
    reject_key(&parsed, "delete")?;
    require_existing(client, parsed.with_version(None)?.as_str(), parsed.version().map(u64::from)).await?;
    Ok(client.delete(uri).await?)
}

pub async fn undelete(client: &Client, arguments: &Undelete, target: Target<'_>) -> Result<()> {
    let Undelete { selection, folder, within, confirmation } = arguments;
    if folder.recursive {
        let reason = "a secret that was deleted earlier may have leaked, and must not come back";
        let within = within.ok_or_else(|| Error::usage(format!("-r needs a limit such as --within 1h: {reason}")))?;
        let mode = Mode::new(target, folder.dry_run, confirmation.yes);
        return folder::delete::undelete(client, &selection.uri, within, mode).await;
    }
    let (uri, versions) = &selection.split()?;
    client.undelete(uri, versions).await?;
    check_through_api(client, uri, |found| found.check_undeleted(uri, versions)).await
}

pub async fn destroy(client: &Client, arguments: &Destroy, target: Target<'_>) -> Result<()> {
    let Destroy { selection, all, recursive, dry_run, yes } = arguments;
    let mode = Mode::new(target, *dry_run, *yes);
    if *recursive {
        return folder::purge::folder(client, &selection.uri, mode).await;
    }
    reject_key(&parse(&selection.uri)?, "destroy")?;
    if *all {
        return folder::purge::secret(client, &selection.uri, mode).await;
    }
    let alternative = || Error::usage("to destroy the whole secret, name no version, and add --all");
    let (uri, versions) = &selection.split().map_err(|error| error.and(alternative()))?;
    output::note(target.describe());
    if !yes && io::stdin().is_terminal() {
        let numbers: Vec<_> = versions.iter().map(u64::to_string).collect();
        if !prompt::confirm(&format!("Permanently destroy version {} of {uri}?", numbers.join(", ")))? {
            return Err(Error::new(FAILURE, "cancelled: nothing was destroyed"));
        }
    }
    client.destroy(uri, versions).await?;
    check_through_api(client, uri, |found| found.check_destroyed(uri, versions)).await
}

/// Reports a change that has missed its target, as a direct client does itself. A Secrets API reports success.
async fn check_through_api(client: &Client, uri: &str, check: impl Fn(&Versions) -> baokit::Result<()>) -> Result<()> {
    if !client.settings().is_via_secrets_api() {
        return Ok(());
    }
    match client.versions(uri).await {
        Ok(found) => Ok(check(&found)?),
        Err(error) if error.code() == Code::SecretNotFound => Err(error.into()),
        // The change was accepted, and the token may lack the scope for metadata.
        Err(_) => Ok(()),
    }
}

/// Fails for a `#key`. The client would advise removing it from the URI, which deletes all the other keys too.
fn reject_key(uri: &SecretUri, command: &str) -> Result<()> {
    let Some(key) = uri.fragment() else { return Ok(()) };
    let mut patch = String::from("printf %s ");
    shell::quote(&mut patch, &json!({key: null}).to_string());
    patch.push_str(" | baokit patch ");
    shell::quote(&mut patch, uri.whole().with_version(None)?.as_str());
    let code = Code::FragmentNotAllowed;
    Err(Error::usage(format!(
        "{code}: `{command}` applies to all keys of a version. To write a new version without this key, use \
         `baokit edit`, or:\n  {patch}"
    )))
}

/// Fails if the secret or the version doesn't exist, which OpenBao would report as a success. Passes if the token may
/// not read the metadata.
async fn require_existing(client: &Client, uri: &str, number: Option<u64>) -> Result<()> {
    // A standby may not have the newest version yet. A Secrets API doesn't offer the option.
    let options = if client.settings().is_via_secrets_api() { ReadOptions::new() } else { ReadOptions::new().strong() };
    let metadata = match client.metadata_with(uri, options).await {
        Err(error) if error.code().family() == Family::Policy => return Ok(()),
        result => result?,
    };
    match number.filter(|number| metadata.versions().versions().iter().all(|it| it.version() != *number)) {
        Some(number) => Err(baokit::Error::new(Code::VersionNotFound).about(format!("{uri}?version={number}")).into()),
        None => Ok(()),
    }
}
