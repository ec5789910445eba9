//! Deletes, restores and destroys versions. OpenBao reports success even if nothing changed, so the metadata is checked
//! first.

use std::time::Duration;

use baokit_core::uri::SecretUri;
use baokit_core::{Client, Code as CoreCode, Host, ReadOptions, Version, Versions};

use super::require_whole_secret;
use crate::audit::rfc3339;
use crate::error::{Code, Error, Result};
use crate::operation::{Operation, Outcome};

/// The length of an RFC 3339 timestamp up to whole seconds. Fractions aren't compared, since their format varies.
const TO_THE_SECOND: usize = "2026-01-01T00:00:00".len();

/// Executes a delete, undelete or destroy, unless it would change nothing. A deletion sets `deleted` to its version.
pub(super) async fn change<H: Host>(
    client: &Client<H>,
    uri: &SecretUri,
    operation: &Operation,
    wall: Duration,
    deleted: &mut Option<u64>,
) -> Result<Outcome> {
    match operation {
        Operation::Delete if uri.fragment().is_none() => *deleted = uri.version().map(u64::from),
        // Skip the metadata check for an invalid version list, which the client rejects without sending a request.
        Operation::Undelete(versions) | Operation::Destroy(versions)
            if versions.is_empty() || versions.contains(&0) =>
        {
            return send(client, uri, operation).await;
        }
        _ => require_whole_secret(uri)?,
    }
    let Prediction::Changes { newest } = predict(client, uri, operation, wall).await? else {
        // An earlier request may have destroyed the secret, and failed before its stage.
        let destroyed_stage = matches!(operation, Operation::DestroyAll)
            && client.kv2_destroy_orphaned_stage(uri.mount_wire(), uri.path_wire()).await?;
        return Ok(if destroyed_stage { Outcome::Done } else { Outcome::Unchanged });
    };
    if deletes_newest(uri, operation) {
        // OpenBao doesn't report the version. Deleting it by number would need another capability in the token's policy.
        *deleted = newest;
    }
    send(client, uri, operation).await
}

fn deletes_newest(uri: &SecretUri, operation: &Operation) -> bool {
    matches!(operation, Operation::Delete) && uri.version().is_none()
}

async fn send<H: Host>(client: &Client<H>, uri: &SecretUri, operation: &Operation) -> Result<Outcome> {
    let text = uri.as_str();
    Outcome::done(match operation {
        Operation::Delete => client.delete(text).await,
        Operation::Undelete(versions) => client.undelete_unchecked(text, versions).await,
        Operation::Destroy(versions) => client.destroy_unchecked(text, versions).await,
        Operation::DestroyAll => client.kv2_destroy_secret_unchecked(uri.mount_wire(), uri.path_wire()).await,
        _ => return Err(Error::new(Code::OperationNotSupported)),
    })
}

/// What an operation would do, according to the metadata.
enum Prediction {
    Unchanged,
    /// `newest` is the secret's newest version, if the metadata is readable.
    Changes {
        newest: Option<u64>,
    },
}

/// Checks whether `operation` would change anything. A negative result is confirmed with the leader, since a standby
/// may not have seen another process's write yet.
async fn predict<H: Host>(
    client: &Client<H>,
    uri: &SecretUri,
    operation: &Operation,
    wall: Duration,
) -> Result<Prediction> {
    let (whole, now) = (uri.whole(), rfc3339(wall));
    // A lagging standby would name the wrong version in the audit event.
    let first = if deletes_newest(uri, operation) { ReadOptions::new().for_change() } else { ReadOptions::new() };
    for options in [first, ReadOptions::new().strong()] {
        match client.metadata_with(whole.as_str(), options).await {
            Ok(metadata) if would_change(metadata.versions(), uri, operation, &now) => {
                return Ok(Prediction::Changes { newest: Some(metadata.versions().current_version()) });
            }
            // Without permission to read the metadata, assume that the operation has an effect.
            Err(error) if error.code() == CoreCode::PermissionDenied => {
                return Ok(Prediction::Changes { newest: None });
            }
            Err(error) if error.code() != CoreCode::SecretNotFound => return Err(error.into()),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(Prediction::Unchanged)
}

fn would_change(existing: &Versions, uri: &SecretUri, operation: &Operation, now: &str) -> bool {
    // A version with a future deletion time is still live.
    let is_deleted = |version: &Version| {
        version.deletion_time().is_some_and(|time| time.get(..TO_THE_SECOND) <= now.get(..TO_THE_SECOND))
    };
    let mut versions = existing.versions().iter().filter(|version| !version.is_destroyed());
    match operation {
        Operation::Delete => {
            let number = uri.version().map_or(existing.current_version(), u64::from);
            versions.any(|version| version.version() == number && !is_deleted(version))
        }
        Operation::Undelete(named) => {
            versions.any(|version| named.contains(&version.version()) && version.deletion_time().is_some())
        }
        Operation::Destroy(named) => versions.any(|version| named.contains(&version.version())),
        _ => true,
    }
}
