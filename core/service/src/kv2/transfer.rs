//! Copies and moves secrets. A move preserves the owner and the other metadata.

use std::time::Duration;

use baokit_core::uri::SecretUri;
use baokit_core::{
    Cause, Client, Code as CoreCode, Copied, CopyOptions, Error as CoreError, Host, Metadata, MetadataChange,
    ReadOptions, Unmoved,
};

use super::owner::{
    add_stamp, attributes_of, find_metadata, has_more_than_stamp, has_other_owner, has_versions, stamp, stamp_of,
    stamp_unguarded,
};
use super::{OnBehalfOf, require_whole_secret};
use crate::error::{Code, Error, Result};
use crate::resource::Resource;

/// A permitted copy or move.
pub(crate) struct Transfer<'a> {
    pub overwrite: bool,
    pub moves: bool,
    /// Whether the PDP has decided on a destination without versions or an owner.
    pub expects_new: bool,
    pub behalf: OnBehalfOf<'a>,
}

/// A secret whose value has been copied.
pub(crate) struct Transferred {
    pub copied: Copied,
    /// Why a new destination didn't get all its metadata before its value, or `None` if it did.
    unstamped: Option<Unmoved>,
}

/// Copies a secret. A new destination gets the caller as its creator and owner, or for a move the source's
/// metadata. The source of a move must be a whole secret, not a single version or key.
pub(crate) async fn copy<H: Host>(
    client: &Client<H>,
    from: &Resource,
    to: &Resource,
    transfer: Transfer<'_>,
) -> Result<Transferred> {
    let (from, to) = (from.uri()?.uri(), to.uri()?.uri());
    let mut options = CopyOptions::new().overwrite(transfer.overwrite);
    if transfer.moves {
        require_whole_secret(from)?;
        options = options.for_move();
    }
    let skipped = match Box::pin(stamp_first(client, from, to, options, &transfer)).await {
        // Continuing would give the value to the destination's new owner.
        Err(error) if error.code() == CoreCode::CasConflict && transfer.expects_new => {
            return Err(error.because("another request has just created the destination").into());
        }
        Err(error) if error.code() == CoreCode::PermissionDenied => Some(Unmoved::Denied),
        Err(error) if error.code() == CoreCode::NotSupported => Some(Unmoved::Unguarded),
        skipped => skipped?,
    };
    let copied = client.copy_with(from.as_str(), to.as_str(), options).await?;
    let unstamped = skipped.filter(|_| copied.old_version == 0);
    if unstamped.is_some() && !transfer.moves {
        // A failure doesn't invalidate the copy. For a move, `finish_move` stamps, and keeps the source if that fails.
        let _ = stamp_unguarded(client, to, &stamp_of(&transfer.behalf)).await;
    }
    Ok(Transferred { copied, unstamped })
}

/// Stamps the destination before its value is written, so that no failure can leave a value without an owner. A
/// move stores the source's other metadata with the stamp. Returns the reason if either was skipped.
async fn stamp_first<H: Host>(
    client: &Client<H>,
    from: &SecretUri,
    to: &SecretUri,
    options: CopyOptions,
    transfer: &Transfer<'_>,
) -> baokit_core::Result<Option<Unmoved>> {
    // A lagging standby may miss an unowned destination, which the stamp would then take over, or the source's owner.
    let at_leader = ReadOptions::new().for_change();
    let stored = find_metadata(client, to, at_leader).await?;
    if transfer.expects_new && !attributes_of(stored.as_ref()).is_new {
        return Err(CoreError::new(CoreCode::CasConflict).about(to.to_string()));
    }
    if has_versions(stored.as_ref()) {
        return Ok(Some(Unmoved::Exists));
    }
    // A missing source must leave no metadata behind.
    client.check_copy(from, to, options).await?;
    let source = match find_metadata(client, from, at_leader).await {
        Err(error) if error.code() == CoreCode::PermissionDenied => None,
        source => source?,
    };
    let stamp_to_store = match (transfer.moves, &source) {
        (true, source) => source.as_ref().map(|source| source.custom_metadata().clone()).unwrap_or_default(),
        (false, _) => stamp_of(&transfer.behalf),
    };
    // Another transfer has stamped the destination. If this one wrote the value first, it would belong to that owner.
    let check_owner = |stored: Option<&Metadata>| {
        if transfer.overwrite || !has_other_owner(stored, &stamp_to_store) {
            return Ok(());
        }
        let error = CoreError::new(CoreCode::CasConflict).about(to.to_string());
        Err(error.because("the destination has another owner").caused_by(Cause::DestinationExists))
    };
    check_owner(stored.as_ref())?;
    let keeps_its_own = transfer.moves
        && stored.as_ref().zip(source.as_ref()).is_some_and(|(stored, source)| {
            has_more_than_stamp(source) && !stored.matches(&source.for_move(from, transfer.behalf.wall))
        });
    let stamped = match source {
        // Vault doesn't version metadata and ignores its `cas`, so the stamp could replace a concurrent one.
        Some(source) if source.versions().metadata_version().is_none() => return Ok(Some(Unmoved::Unguarded)),
        None if transfer.moves => return Ok(Some(Unmoved::Denied)),
        Some(source) if transfer.moves && stored.is_none() => {
            create_metadata_like(client, &source, from, to, transfer.behalf.wall).await
        }
        Some(_) if transfer.moves => add_stamp(client, to, stored.as_ref(), &stamp_to_store).await,
        _ => stamp(client, to, stored.as_ref(), &transfer.behalf).await,
    };
    match stamped {
        Err(error) if error.code() == CoreCode::CasConflict && !transfer.expects_new => {
            check_owner(find_metadata(client, to, at_leader).await?.as_ref())?;
            Ok(Some(Unmoved::Exists))
        }
        stamped => stamped.map(|()| keeps_its_own.then_some(Unmoved::Exists)),
    }
}

/// Gives the new destination of a move the metadata of its `source`, which includes the stamp.
async fn create_metadata_like<H: Host>(
    client: &Client<H>,
    source: &Metadata,
    from: &SecretUri,
    to: &SecretUri,
    now: Duration,
) -> baokit_core::Result<()> {
    let change = source.for_move(from, now);
    // As in a direct move, other settings alone cost no request.
    let is_plain = source.custom_metadata().is_empty() && source.delete_version_after().is_zero();
    if is_plain || change == MetadataChange::new() {
        return Ok(());
    }
    client.kv2_write_metadata(to.mount_wire(), to.path_wire(), &change, Some(0)).await
}

/// Completes a move after the copy: stamps a new destination if that is still due, then deletes the source.
pub(crate) async fn finish_move<H: Host>(
    client: &Client<H>,
    from: &Resource,
    to: &Resource,
    Transferred { copied, unstamped }: &Transferred,
) -> Result<()> {
    let (from, to) = (from.uri()?.uri(), to.uri()?.uri());
    let moved = async {
        if let Some(cause) = *unstamped {
            let source = copy_stamp(client, from, to).await?;
            if source.as_ref().is_none_or(has_more_than_stamp) {
                client.warn_of_unmoved_metadata(to, copied, cause);
            }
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
/// secret stays unowned. Returns the source's metadata, if it can be read.
async fn copy_stamp<H: Host>(
    client: &Client<H>,
    from: &SecretUri,
    to: &SecretUri,
) -> baokit_core::Result<Option<Metadata>> {
    let source = match client.metadata(from.as_str()).await {
        // If the source's metadata is unreadable, the PDP never saw its owner either, so skip the stamp.
        Err(error) if error.code() == CoreCode::PermissionDenied => return Ok(None),
        source => source?,
    };
    stamp_unguarded(client, to, source.custom_metadata()).await?;
    Ok(Some(source))
}
