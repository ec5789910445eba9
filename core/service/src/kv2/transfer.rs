//! Copies and moves secrets. A move preserves the owner.

use baokit_core::uri::SecretUri;
use baokit_core::{Client, Code as CoreCode, Copied, CopyOptions, Host, ReadOptions};

use super::owner::{IGNORED_STAMP_ERRORS, add_stamp, find_metadata, stamp, stamp_change};
use super::{OnBehalfOf, require_whole_secret};
use crate::error::{Code, Error, Result};
use crate::resource::Resource;

/// A secret whose value has been copied.
pub(crate) struct Transferred {
    pub copied: Copied,
    /// Whether the destination is new, and couldn't be stamped before its value was written.
    lacks_stamp: bool,
}

/// Copies a secret. A new destination gets the caller as its creator and owner, or for a move those of the source. The
/// source of a move must be a whole secret, not a single version or key.
pub(crate) async fn copy<H: Host>(
    client: &Client<H>,
    from: &Resource,
    to: &Resource,
    overwrite: bool,
    moves: bool,
    behalf: OnBehalfOf<'_>,
) -> Result<Transferred> {
    let (from, to) = (from.uri()?.uri(), to.uri()?.uri());
    let mut options = CopyOptions::new().overwrite(overwrite);
    if moves {
        require_whole_secret(from)?;
        options = options.for_move();
    }
    let is_stamped = match Box::pin(stamp_first(client, from, to, options, moves, &behalf)).await {
        Err(error) if IGNORED_STAMP_ERRORS.contains(&error.code()) => false,
        is_stamped => is_stamped?,
    };
    let copied = client.copy_with(from.as_str(), to.as_str(), options).await?;
    let lacks_stamp = copied.old_version == 0 && !is_stamped;
    // A failure here doesn't invalidate the copy. For a move, `finish_move` does this, and keeps the source if it fails.
    if lacks_stamp
        && !moves
        && let Ok(metadata) = client.metadata(to.as_str()).await
    {
        let _ = stamp(client, to, Some(&metadata), &behalf).await;
    }
    Ok(Transferred { copied, lacks_stamp })
}

/// Stamps the destination before its value is written, so that no failure can leave a value without an owner. Returns
/// `false` if the destination already has versions.
async fn stamp_first<H: Host>(
    client: &Client<H>,
    from: &SecretUri,
    to: &SecretUri,
    options: CopyOptions,
    moves: bool,
    behalf: &OnBehalfOf<'_>,
) -> baokit_core::Result<bool> {
    // A lagging standby may miss an unowned destination, which the stamp would then take over, or the source's owner.
    let at_leader = ReadOptions::new().for_change();
    let stored = find_metadata(client, to, at_leader).await?;
    if stored.as_ref().is_some_and(|stored| stored.versions().current_version() > 0) {
        return Ok(false);
    }
    // A missing source must leave no metadata behind.
    client.check_copy(from, to, options).await?;
    if moves {
        let source = client.metadata_with(from.as_str(), at_leader).await?;
        add_stamp(client, to, stored.as_ref(), source.custom_metadata()).await?;
    } else {
        stamp(client, to, stored.as_ref(), behalf).await?;
    }
    Ok(true)
}

/// Completes a move after the copy: stamps a new destination if that is still due, then deletes the source.
pub(crate) async fn finish_move<H: Host>(
    client: &Client<H>,
    from: &Resource,
    to: &Resource,
    Transferred { copied, lacks_stamp }: &Transferred,
) -> Result<()> {
    let (from, to) = (from.uri()?.uri(), to.uri()?.uri());
    let moved = async {
        if *lacks_stamp {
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
