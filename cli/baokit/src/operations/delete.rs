//! `delete`, `undelete` and `destroy`.

use std::io::{self, IsTerminal};

use baokit::{Client, Code, Family, ReadOptions, SecretUri, Version};
use serde_json::json;

use super::{parse, prompt};
use crate::error::{Error, FAILURE, Result};
use crate::shell;

#[derive(Debug, clap::Args)]
pub struct Selection {
    /// A secret; ?version=N selects one version
    #[arg(value_parser = crate::uri::argument)]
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

pub async fn delete(client: &Client, uri: &str) -> Result<()> {
    let parsed = parse(uri)?;
    reject_key(&parsed, "delete")?;
    find(client, parsed.with_version(None)?.as_str(), parsed.version().map(u64::from).as_slice()).await?;
    Ok(client.delete(uri).await?)
}

pub async fn undelete(client: &Client, selection: &Selection) -> Result<()> {
    let (uri, versions) = &selection.split()?;
    if let Some(destroyed) = find(client, uri, versions).await?.iter().find(|version| version.is_destroyed()) {
        return Err(version_error(Code::VersionDestroyed, uri, destroyed.version()));
    }
    Ok(client.undelete(uri, versions).await?)
}

pub async fn destroy(client: &Client, selection: &Selection, is_confirmed: bool) -> Result<()> {
    reject_key(&parse(&selection.uri)?, "destroy")?;
    let (uri, versions) = &selection.split()?;
    find(client, uri, versions).await?;
    if !is_confirmed && io::stdin().is_terminal() {
        let numbers: Vec<_> = versions.iter().map(u64::to_string).collect();
        if !prompt::confirm(&format!("Permanently destroy version {} of {uri}?", numbers.join(", ")))? {
            return Err(Error::new(FAILURE, "cancelled: nothing was destroyed"));
        }
    }
    Ok(client.destroy(uri, versions).await?)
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

/// Fails if the secret or a version doesn't exist, which OpenBao would report as a success.
///
/// Returns the versions, or none if the token may not read the metadata.
async fn find(client: &Client, uri: &str, numbers: &[u64]) -> Result<Vec<Version>> {
    // A standby may not have the newest version yet. A Secrets API doesn't offer the option.
    let options = if client.settings().is_via_secrets_api() { ReadOptions::new() } else { ReadOptions::new().strong() };
    let metadata = match client.metadata_with(uri, options).await {
        Err(error) if error.code().family() == Family::Policy => return Ok(Vec::new()),
        result => result?,
    };
    let find = |&number: &u64| {
        let version = metadata.versions().versions().iter().find(|version| version.version() == number);
        version.cloned().ok_or_else(|| version_error(Code::VersionNotFound, uri, number))
    };
    numbers.iter().map(find).collect()
}

fn version_error(code: Code, uri: &str, version: u64) -> Error {
    baokit::Error::new(code).about(format!("{uri}?version={version}")).into()
}
