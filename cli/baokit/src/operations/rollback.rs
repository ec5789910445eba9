//! `rollback`: writes an earlier version's data as a new version.

use std::num::NonZeroU64;

use baokit::{Client, Code, ReadOptions, Rotation, Secret, SecretUri};
use serde_json::json;

use super::write::wrote;
use super::{Format, parse_whole};
use crate::base::{Base, FOR_CHANGE, Outcome};
use crate::error::{Error, FAILURE, Result};
use crate::{difference, output};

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
    let changes_target = base
        .secret
        .as_ref()
        .is_some_and(|newest| keys.iter().any(|(_, key)| Rotation::has_target(newest.custom_metadata(), Some(key))));
    let message = match Base::replace(client, &uri, base.version, restored.into_value()).await? {
        Outcome::Written { version: new_version } => {
            print(new_version, &wrote(new_version))?;
            output::note(format_args!("restored version {version} ({})", difference::summary(keys.iter())));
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

/// Warns that a value of `old_version` was replaced in OpenBao, but not in its target.
fn warn_of_target(old_version: u64) {
    log::warn!(
        "the last rotation also changed another system, which this didn't: change the value there too, or roll back to \
         version {old_version} and use `rotate --apply`"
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
