//! `list --tree`: a folder and everything below it.

use std::collections::VecDeque;
use std::vec;

use baokit::uri::path::SecretPath;
use baokit::{Client, Code};
use futures_util::future::try_join_all;

use super::list::{INCOMPLETE, as_argument};
use crate::error::{DENIED, Error, FAILURE, Result};
use crate::output;

/// The limit for one folder, whose names are held in memory.
const MAX_NAMES: usize = 1_000_000;

/// How many subfolders of one folder are listed at a time.
const CONCURRENCY: usize = 16;

/// A folder whose names are being printed.
struct Level {
    /// It ends in a slash.
    uri: String,
    /// The lines that continue from the folders above.
    indent: String,
    names: vec::IntoIter<String>,
    /// The content of its next subfolders, in their order.
    listed: VecDeque<Listing>,
}

impl Level {
    fn new(uri: String, indent: String, names: Vec<String>) -> Self {
        Self { uri, indent, names: names.into_iter(), listed: VecDeque::new() }
    }

    fn uri_of(&self, subfolder: &str) -> Result<String> {
        Ok(format!("{}{}/", self.uri, SecretPath::parse(subfolder)?.wire()))
    }

    /// Returns the content of `subfolder`, whose name was just taken. Lists the following subfolders together with it.
    async fn list(&mut self, client: &Client, subfolder: &str) -> Result<Option<Listing>> {
        if self.listed.is_empty() {
            let following = self.names.as_slice().iter().filter_map(|name| name.strip_suffix('/'));
            let batch = [subfolder].into_iter().chain(following).take(CONCURRENCY);
            let uris: Vec<_> = batch.map(|name| self.uri_of(name)).collect::<Result<_>>()?;
            self.listed = try_join_all(uris.iter().map(|uri| list(client, uri))).await?.into();
        }
        Ok(self.listed.pop_front())
    }
}

/// The result of listing one folder.
enum Listing {
    Names(Vec<String>),
    Denied(baokit::Error),
}

/// Prints each folder as it arrives. The maximum length of a URI limits the depth.
pub async fn print(client: &Client, folder: &str) -> Result<()> {
    let top = match list(client, folder).await? {
        Listing::Names(names) => names,
        Listing::Denied(error) => return Err(error.into()),
    };
    if top.is_empty() {
        log::warn!("{folder} is empty, or isn't a folder");
        return Ok(());
    }
    let uri = format!("{}/", folder.trim_end_matches('/'));
    output::print_line(crate::uri::names(&uri))?;
    let mut levels = vec![Level::new(uri, String::new(), top)];
    let mut denied = 0;
    while let Some(level) = levels.last_mut() {
        let Some(name) = level.names.next() else {
            levels.pop();
            continue;
        };
        let (branch, trunk) = if level.names.len() == 0 { ("└── ", "    ") } else { ("├── ", "│   ") };
        let line = format!("{}{branch}{}", level.indent, as_argument(&name));
        let Some(name) = name.strip_suffix('/') else {
            output::print_line(&line)?;
            continue;
        };
        let uri = level.uri_of(name)?;
        let indent = format!("{}{trunk}", level.indent);
        if let Some(Listing::Names(names)) = level.list(client, name).await? {
            output::print_line(&line)?;
            levels.push(Level::new(uri, indent, names));
        } else {
            output::print_line(&format!("{line} (denied)"))?;
            denied += 1;
        }
    }
    if denied > 0 {
        let advice = "the token's policies need the capability list there";
        return Err(Error::new(DENIED, format!("the tree lacks the content of {denied} of its folders: {advice}")));
    }
    Ok(())
}

/// Returns all names in a folder.
async fn list(client: &Client, folder: &str) -> Result<Listing> {
    let mut pages = client.list(folder)?;
    let mut names = Vec::new();
    while names.len() <= MAX_NAMES {
        match pages.next().await {
            Ok(Some(page)) => names.extend(page),
            Ok(None) if pages.is_complete() => return Ok(Listing::Names(names)),
            Ok(None) => return Err(Error::new(FAILURE, INCOMPLETE).context(folder)),
            Err(error) if error.code() == Code::PermissionDenied => return Ok(Listing::Denied(error)),
            Err(error) => return Err(error.into()),
        }
    }
    Err(Error::new(FAILURE, format!("{folder} has more than {MAX_NAMES} names: list it without --tree")))
}
