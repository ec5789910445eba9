//! Lists folders and keys, and searches for secrets.

use baokit_core::uri::SecretUri;
use baokit_core::{Client, Code as CoreCode, Error as CoreError, Host, Pages, ReadOptions};
use serde_json::Value;

use super::require_whole_secret;
use crate::error::Result;
use crate::operation::{Outcome, Window};
use crate::providers::Listed;

/// The maximum number of names read from one folder.
const MAX_NAMES: usize = 100_000;

pub(super) async fn keys<H: Host>(client: &Client<H>, uri: &SecretUri) -> Result<Outcome> {
    require_whole_secret(uri)?;
    let keys = client.kv2_subkeys(uri.mount_wire(), uri.path_wire(), None, 1, ReadOptions::new()).await?;
    let names = match keys.expose() {
        Value::Object(map) => map.keys().cloned().collect::<Vec<_>>(),
        _ => Vec::new(),
    };
    let count = names.len();
    Ok(Outcome::Items(Listed::new(names, count)))
}

/// Returns a page of names. Every call reads the whole folder to compute the total.
pub(super) async fn names<H: Host>(client: &Client<H>, prefix: &str, window: Window) -> Result<Outcome> {
    let mut pages = client.list(prefix)?;
    let names = read(client, &mut pages, MAX_NAMES).await?;
    counted(names, pages.is_complete(), window)
}

/// Returns a page of the names after `name`, without reading the rest of the folder.
pub(super) async fn names_after<H: Host>(
    client: &Client<H>,
    prefix: &str,
    name: String,
    window: Window,
) -> Result<Outcome> {
    let is_first = name.is_empty() && window.offset == 0;
    let end = window.offset.saturating_add(window.limit.min(Window::MOST)).min(MAX_NAMES);
    // Fetch one extra name to detect whether more follow.
    let mut pages = client.list(prefix)?.after(name).limit(end + 1);
    let names = read(client, &mut pages, end + 1).await?;
    let complete = names.len() <= end && pages.is_complete();
    let items = paginate(names, complete, is_first, window)?;
    let count = items.len();
    Ok(Outcome::Page(Listed { complete, ..Listed::new(items, count) }))
}

pub(super) async fn search<H: Host>(client: &Client<H>, prefix: &str, text: &str, window: Window) -> Result<Outcome> {
    let found = client.search(prefix, text).await?;
    counted(found.uris.iter().map(ToString::to_string).collect(), found.is_complete, window)
}

async fn read<H: Host>(client: &Client<H>, pages: &mut Pages, max: usize) -> Result<Vec<String>> {
    let mut names = Vec::new();
    while names.len() < max
        && let Some(page) = pages.next(client).await?
    {
        names.extend(page);
    }
    Ok(names)
}

fn counted(items: Vec<String>, complete: bool, window: Window) -> Result<Outcome> {
    let total = items.len();
    let items = paginate(items, complete, window.offset == 0, window)?;
    Ok(Outcome::Items(Listed { complete, ..Listed::new(items, total) }))
}

/// Applies `window`. Paging past the end of an incomplete list fails, so that callers can't loop forever.
fn paginate(items: Vec<String>, complete: bool, is_first: bool, window: Window) -> Result<Vec<String>> {
    let items: Vec<_> = items.into_iter().skip(window.offset).take(window.limit.min(Window::MOST)).collect();
    if items.is_empty() && !complete && !is_first {
        let reason = "no more items can be listed, but the list isn't complete; a longer prefix may find the rest";
        return Err(CoreError::new(CoreCode::NotFound).because(reason).into());
    }
    Ok(items)
}
