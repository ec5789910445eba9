//! `list`, `search`, `versions` and `watch`: the commands that show metadata, and never a value.

use std::time::Duration;

use baokit::{Client, Version};
use serde_json::json;

use super::Format;
use crate::connection::mounts;
use crate::error::{Error, FAILURE, Result};
use crate::output;

pub const INCOMPLETE: &str = "the list may be incomplete: a policy hides names and limits the page size";

/// Escapes the characters of a name that would start a key or a version in a path.
pub fn as_argument(name: &str) -> String {
    name.replace('#', "%23").replace('?', "%3F")
}

/// Prints the mounts that the token has access to and the tenant may use.
pub async fn mounts(client: &Client, format: Format) -> Result<()> {
    let blocked = || Error::new(FAILURE, "the mounts can't be listed here: name one, as in `baokit list secret/`");
    if client.settings().is_via_secrets_api() {
        return Err(blocked());
    }
    // An unknown namespace isn't a missing secret, which scripts may tolerate.
    let as_failure = |error: Error| if error.is_not_found() { error.with_exit_code(FAILURE) } else { error };
    let mounts = mounts::list(client, "the list of mounts").await.map_err(as_failure)?;
    let (mut mounts, tenant) = (mounts.ok_or_else(blocked)?, client.settings().tenant());
    mounts.retain(|path, kind| {
        let entry = if kind == "kv2" { path.clone() } else { format!("openbao+{kind}:{path}") };
        let is_built_in = matches!(kind.trim_start_matches("ns_"), "system" | "identity" | "cubbyhole");
        let is_allowed = [entry, format!("openbao+lease:{path}")].iter().any(|entry| tenant.check(entry).is_ok());
        !is_built_in && (tenant.mounts().is_empty() || is_allowed)
    });
    if mounts.is_empty() {
        log::warn!(
            "the token can't use any mount here: set OPENBAO_NAMESPACE, or on a new server run \
             `bao secrets enable -path=secret -version=2 kv`"
        );
    }
    let rows = mounts.into_iter().map(|(path, kind)| [format!("{path}/"), kind]);
    if format.json {
        return output::print_json(&rows.map(|[path, kind]| json!({"path": path, "type": kind})).collect());
    }
    output::print_table(["MOUNT", "TYPE"], rows)
}

/// Prints each page as it arrives. After a failure, the JSON array stays open, so that it can't pass for complete.
pub async fn list(client: &Client, folder: &str, format: Format) -> Result<()> {
    let mut pages = client.list(folder)?;
    let mut is_first = true;
    while let Some(names) = pages.next().await? {
        let mut page = String::new();
        for name in names {
            let separator = if std::mem::take(&mut is_first) { '[' } else { ',' };
            if format.json {
                page.push(separator);
                page += &output::printable(&json!(name).to_string());
            } else {
                page += &(output::printable(&as_argument(&name)) + "\n");
            }
        }
        output::print(&page)?;
    }
    if !pages.is_complete() {
        return Err(Error::new(FAILURE, INCOMPLETE));
    }
    if is_first && !format.json {
        let namespace = client.settings().namespace().map(|name| format!(" in the namespace {name}"));
        log::warn!("{folder} is empty, or isn't a folder{}", namespace.unwrap_or_default());
    }
    if format.json { output::print(if is_first { "[]\n" } else { "]\n" }) } else { Ok(()) }
}

pub async fn search(client: &Client, folder: &str, text: &str, format: Format) -> Result<()> {
    let found = client.search(folder, text).await?;
    let mut uris = found.uris.iter().map(|uri| uri.as_str());
    if format.json {
        output::print_json(&uris.collect())?;
    } else {
        uris.try_for_each(output::print_line)?;
    }
    if !found.is_complete {
        let rule = client.settings().admit_prefix(folder)?.prefix().detailed_metadata_rule();
        let advice = "check that the policy denies no metadata in the folder";
        let needs = format!("over 1,000 secrets also need list on {rule}, and OpenBao 2.2 or later");
        return Err(Error::new(FAILURE, format!("the search is incomplete: {advice}; {needs}")));
    }
    Ok(())
}

pub async fn versions(client: &Client, uri: &str, format: Format) -> Result<()> {
    let versions = client.versions(uri).await?;
    if format.json {
        return output::print_json(&json!(versions));
    }
    let row = |version: &Version| {
        let deletion = if version.is_destroyed() { "destroyed" } else { version.deletion_time().unwrap_or("-") };
        [version.version().to_string(), version.created_time().to_owned(), deletion.to_owned()]
    };
    output::print_table(["VERSION", "CREATED", "DELETION"], versions.versions().iter().map(row))
}

/// Runs until it is interrupted, or fails permanently.
pub async fn watch(client: &Client, uri: &str, interval: Duration, format: Format) -> Result<()> {
    let mut watch = client.watch(uri)?.every(interval);
    loop {
        let change = watch.next_change().await?;
        let state = if change.is_deleted { " deleted" } else { "" };
        format.print(&json!(change), &format!("version {}{state}", change.version))?;
    }
}
