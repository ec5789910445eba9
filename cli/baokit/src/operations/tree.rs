//! `list --tree`: a folder and everything below it.

use std::vec;

use baokit::uri::path::SecretPath;
use baokit::{Client, Code};

use super::list::{INCOMPLETE, as_argument};
use crate::error::{DENIED, Error, FAILURE, Result};
use crate::output;

/// The limit for one folder, whose names are held in memory.
const MAX_NAMES: usize = 1_000_000;

/// A folder whose names are being printed.
struct Level {
    /// It ends in a slash.
    uri: String,
    /// The lines that continue from the folders above.
    indent: String,
    names: vec::IntoIter<String>,
}

/// Prints each folder as it arrives. The maximum length of a URI limits the depth.
pub async fn print(client: &Client, folder: &str) -> Result<()> {
    let top = names(client, folder).await??;
    if top.is_empty() {
        log::warn!("{folder} is empty, or isn't a folder");
        return Ok(());
    }
    let uri = format!("{}/", folder.trim_end_matches('/'));
    output::print_line(crate::uri::names(&uri))?;
    let mut levels = vec![Level { uri, indent: String::new(), names: top.into_iter() }];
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
        let uri = format!("{}{}/", level.uri, SecretPath::parse(name)?.wire());
        let indent = format!("{}{trunk}", level.indent);
        if let Ok(names) = names(client, &uri).await? {
            output::print_line(&line)?;
            levels.push(Level { uri, indent, names: names.into_iter() });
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

/// Returns all names in a folder. The inner error means that the token may not list it.
async fn names(client: &Client, folder: &str) -> Result<baokit::Result<Vec<String>>> {
    let mut pages = client.list(folder)?;
    let mut names = Vec::new();
    while names.len() <= MAX_NAMES {
        match pages.next().await {
            Ok(Some(page)) => names.extend(page),
            Ok(None) if pages.is_complete() => return Ok(Ok(names)),
            Ok(None) => return Err(Error::new(FAILURE, INCOMPLETE).context(folder)),
            Err(error) if error.code() == Code::PermissionDenied => return Ok(Err(error)),
            Err(error) => return Err(error.into()),
        }
    }
    Err(Error::new(FAILURE, format!("{folder} has more than {MAX_NAMES} names: list it without --tree")))
}
