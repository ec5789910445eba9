//! `rollback`: writes an earlier version's data as a new version.

use std::num::NonZeroU64;

use baokit::{Client, Code, ReadOptions, Rotation, Secret, SecretUri};
use serde_json::json;

use super::write::wrote;
use super::{Format, parse_whole};
use crate::base::{Base, FOR_CHANGE, Outcome};
use crate::difference::Difference;
use crate::error::{Error, FAILURE, Result};
use crate::{difference, output, shell};

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A secret; ?version=N selects the version
    #[arg(value_parser = crate::uri::argument)]
    pub uri: String,
    /// The version to restore, as `versions` lists it
    #[arg(value_parser = |text: &str| text.parse::<NonZeroU64>().map_err(|_| "versions are numbered from 1"))]
    version: Option<NonZeroU64>,
    #[command(flatten)]
    format: Format,
}

pub async fn execute(client: &Client, arguments: &Arguments) -> Result<()> {
    let given = parse_whole(client, &arguments.uri, "rollback")?;
    let ((Some(version), None) | (None, Some(version))) = (given.version(), arguments.version) else {
        return Err(Error::usage(
            "name the version either with ?version=N, or as a number after the path; `baokit versions` lists them",
        ));
    };
    let uri = given.with_version(None)?;
    let base = Base::read(client, &uri).await?;
    // This is the data that is written back, so it is confirmed last.
    let restored = read_confirmed(client, &uri.with_version(Some(version))?).await?;

    let print = |new_version: u64, text: &str| {
        arguments.format.print(&json!({"old_version": base.version, "new_version": new_version}), text)
    };
    let keys = difference::between(base.data(), restored.expose());
    if keys.is_empty() && base.secret.is_some() {
        return print(base.version, &format!("Version {} already has these values.", base.version));
    }
    let mut note = format!("restored version {version} ({})", describe_keys(&keys));
    let mut changes_target = false;
    // A Secrets API may not use KVv2, or show its metadata.
    if !client.settings().is_via_secrets_api() {
        let rotations = Rotations::since(&restored, base.version, &keys);
        rotations.require_no_steps(&uri, &restored)?;
        note.push_str(&rotations.describe());
        // Restoring a deleted secret replaces no value, so only a later rotation can have changed its target.
        let has_target = |(_, key): &(_, String)| Rotation::has_target(restored.custom_metadata(), Some(key));
        changes_target = (base.secret.is_some() || rotations.is_whole) && keys.iter().any(has_target);
    }
    let message = match Base::replace(client, &uri, base.version, restored.into_value()).await? {
        Outcome::Written { version: new_version } => {
            print(new_version, &wrote(new_version))?;
            output::note(note);
            if changes_target {
                warn_of_target(base.version);
            }
            return Ok(());
        }
        Outcome::Conflict => {
            format!("{uri} was changed during the rollback, and wasn't overwritten: check `baokit diff`, and try again")
        }
        Outcome::Overwrote { replaced } => {
            format!("{uri}: the rollback overwrote a concurrent write: compare it with ?version={replaced}")
        }
    };
    Err(Error::new(FAILURE, message))
}

/// The recorded rotations that a rollback reverts.
struct Rotations<'a> {
    /// The keys that the rollback changes, and that were rotated alone.
    keys: Vec<&'a str>,
    is_whole: bool,
}

impl<'a> Rotations<'a> {
    fn since(restored: &Secret, newest: u64, changed: &'a [(Difference, String)]) -> Self {
        let names = changed.iter().map(|(_, key)| key.as_str());
        Self {
            keys: names.filter(|key| Rotation::was_rotated_since(restored, newest, Some(key))).collect(),
            is_whole: Rotation::was_rotated_since(restored, newest, None),
        }
    }

    /// Fails if one of the keys has a target, which would reject its restored value.
    fn require_no_steps(&self, uri: &SecretUri, restored: &Secret) -> Result<()> {
        let has_steps = |key: &&str| Rotation::has_own_target(restored.custom_metadata(), key);
        let keys: Vec<_> = self.keys.iter().copied().filter(has_steps).collect();
        if keys.is_empty() {
            return Ok(());
        }
        let version = restored.version();
        let keys = output::printable(&keys.join(", "));
        let mut insist = "baokit read ".to_owned();
        shell::quote(&mut insist, &format!("{uri}?version={version}"));
        insist.push_str(" | baokit write ");
        shell::quote(&mut insist, uri.as_str());
        Err(Error::usage(format!(
            "{uri} wasn't rolled back: since version {version}, a rotation has changed {keys} in another system too, \
             which would reject the old value; restore the other keys with `baokit patch`, or all of them anyway with \
             `{insist}`"
        )))
    }

    /// Returns the end of the note about the rollback, which is empty if nothing was rotated.
    fn describe(&self) -> String {
        let rotated: Vec<_> = self.is_whole.then_some("the whole secret").iter().chain(&self.keys).copied().collect();
        if rotated.is_empty() { String::new() } else { format!("; rotated since then: {}", rotated.join(", ")) }
    }
}

/// Names every key: `added a, b; changed c`.
fn describe_keys(keys: &[(Difference, String)]) -> String {
    let verbs = [(Difference::Added, "added"), (Difference::Changed, "changed"), (Difference::Removed, "removed")];
    let mut groups = Vec::new();
    for (difference, verb) in verbs {
        let names: Vec<_> = difference.select(keys).into_iter().map(String::as_str).collect();
        if !names.is_empty() {
            groups.push(format!("{verb} {}", names.join(", ")));
        }
    }
    if groups.is_empty() { "no keys".to_owned() } else { groups.join("; ") }
}

/// Warns that a value of `old_version` was replaced in OpenBao, but not in its target.
fn warn_of_target(old_version: u64) {
    log::warn!(
        "this didn't change another system, which a rotation did: if that rejects the restored value, change it there \
         too, or roll back to version {old_version} and use `rotate --apply`"
    );
}

/// Reads one version, and confirms that it hasn't been deleted or destroyed, unless strong reads are blocked.
async fn read_confirmed(client: &Client, uri: &SecretUri) -> Result<Secret> {
    // A Secrets API confirms a numbered version only in a strong read, which its own token may not be allowed.
    if client.settings().is_via_secrets_api() {
        match client.read_uri(uri, ReadOptions::new().strong()).await {
            Err(error) if error.code() == Code::PermissionDenied => {}
            result => return Ok(result?),
        }
    }
    Ok(client.read_uri(uri, FOR_CHANGE).await?)
}
