//! Warns of copies that expire differently from their sources.
//!
//! A mount's `delete_version_after` causes that. It is in no secret's metadata, and a narrow token can't read the
//! mount's configuration, so this compares the versions' deletion times.

use super::snapshot::{Snapshot, deletion_time};
use crate::difference;

/// `pairs` are sources with their copies.
pub fn warn_of_changes<'a>(pairs: impl Iterator<Item = (&'a Snapshot<'a>, &'a Snapshot<'a>)>) {
    let mut earlier = Vec::new();
    let mut permanent = Vec::new();
    for (source, copy) in pairs {
        match [source, copy].map(|secret| secret.newest().and_then(deletion_time)) {
            [Some(_), None] => permanent.push(copy.uri.to_string()),
            [before, Some(after)] if before.is_none_or(|before| after < before) => earlier.push(copy.uri.to_string()),
            _ => {}
        }
    }
    warn(&earlier, "will expire earlier than the source: check delete_version_after of the destination and its mount");
    warn(&permanent, "will never expire, unlike the source: check delete_version_after of the source's mount");
}

fn warn(uris: &[String], change: &str) {
    let names = difference::names(&uris.iter().collect::<Vec<_>>());
    match uris.len() {
        0 => {}
        1 => log::warn!("1 copy ({names}) {change}"),
        count => log::warn!("{count} copies ({names}) {change}"),
    }
}
