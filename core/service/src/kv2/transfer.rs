//! Copies and moves secrets. A move preserves the owner.

use baokit_core::uri::SecretUri;
use baokit_core::{Client, Code as CoreCode, Copied, CopyOptions, Host};

use super::owner::{stamp, stamp_change};
use super::{OnBehalfOf, require_whole_secret};
use crate::error::{Code, Error, Result};
use crate::resource::Resource;

/// Copies a secret. If the destination is new, this records its creator and owner; for a move, [`finish_move`] does
/// that instead. The source of a move must be a whole secret, not a single version or key.
pub(crate) async fn copy<H: Host>(
    client: &Client<H>,
    from: &Resource,
    to: &Resource,
    overwrite: bool,
    moves: bool,
    behalf: OnBehalfOf<'_>,
) -> Result<Copied> {
    let (from, to) = (from.uri()?.uri(), to.uri()?.uri());
    let mut options = CopyOptions::new().overwrite(overwrite);
    if moves {
        require_whole_secret(from)?;
        options = options.for_move();
    }
    let copied = client.copy_with(from.as_str(), to.as_str(), options).await?;
    if copied.old_version == 0 && !moves {
        // Stamp after copying, so that a missing source leaves no metadata behind. A failure here doesn't invalidate
        // the copy.
        if let Ok(metadata) = client.metadata(to.as_str()).await {
            let _ = stamp(client, to, Some(&metadata), &behalf).await;
        }
    }
    Ok(copied)
}

/// Completes a move after the copy: gives a new destination the source's owner, then deletes the source.
pub(crate) async fn finish_move<H: Host>(
    client: &Client<H>,
    from: &Resource,
    to: &Resource,
    copied: &Copied,
) -> Result<()> {
    let (from, to) = (from.uri()?.uri(), to.uri()?.uri());
    let moved = async {
        if copied.old_version == 0 {
            copy_stamp(client, from, to).await?;
        }
        client.delete_copied(from.as_str(), copied).await
    };
    moved.await.map_err(|error| {
        let Copied { source_version, new_version, .. } = copied;
        let code = error.code();
        let reason = format!(
            "version {new_version} was written, but version {source_version} of the source was not deleted ({code})"
        );
        Error::new(Code::MoveIncomplete).because(reason)
    })
}

/// Copies the creator, creation time and owner from `from` to `to`, keeping any that `to` already has. An unowned
/// secret stays unowned.
async fn copy_stamp<H: Host>(client: &Client<H>, from: &SecretUri, to: &SecretUri) -> baokit_core::Result<()> {
    let source = match client.metadata(from.as_str()).await {
        // If the source's metadata is unreadable, the PDP never saw its owner either, so skip the stamp.
        Err(error) if error.code() == CoreCode::PermissionDenied => return Ok(()),
        source => source?,
    };
    let stored = client.metadata(to.as_str()).await?;
    let Some(change) = stamp_change(source.custom_metadata(), stored.custom_metadata()) else { return Ok(()) };
    // An unguarded write is safe, because no one else knows about the new secret yet.
    let (change, cas) = (change.allow_unguarded(), stored.versions().metadata_version());
    client.kv2_patch_metadata(to.mount_wire(), to.path_wire(), &change, cas).await
}
