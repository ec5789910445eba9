//! `diff`: compares two secrets, versions or folders by key.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::pin::pin;

use baokit::{Client, Code, ReadOptions, Secret, SecretValue};
use futures_util::TryStreamExt;
use indicatif::ProgressBar;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::Format;
use super::list::as_argument;
use crate::difference::{self, Difference};
use crate::error::{DIFFERENT, Error, NOT_FOUND, Result};
use crate::output;
use crate::transfer::{Entry, Location, MAX_DOCUMENT, Stages, batch};

pub const AFTER_HELP: &str = "\
Each line is a key that NEW adds (+), changes (~) or removes (-).

Examples:
  baokit diff secret/db
  baokit diff 'secret/db?version=2'
  baokit diff secret/staging/ secret/prod/";

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A secret, one ?version=N of it, or a folder if it ends in a slash
    pub old: String,
    /// What to compare it with. Without it, the newest version is compared with ?version=N, or else the previous one
    pub new: Option<String>,
    /// Shows the values that differ
    #[arg(long)]
    reveal: bool,
    /// Exits with 7 instead of 0 if there are differences
    #[arg(long)]
    exit_code: bool,
    #[command(flatten)]
    format: Format,
}

/// Secrets by their path below a folder. A single secret has the empty path.
type Secrets = BTreeMap<String, Secret>;

/// A secret that differs. Its data is null on the side that lacks it.
struct Changed<'a> {
    path: &'a str,
    old: &'a Value,
    new: &'a Value,
    keys: Vec<(Difference, String)>,
}

impl Arguments {
    /// Returns the second argument, unless it is a number: `rollback` takes a version there.
    pub fn new_path(&self) -> Option<&String> {
        self.new.as_ref().filter(|new| new.parse::<u64>().is_err())
    }
}

pub async fn execute(client: &Client, arguments: &Arguments) -> Result<()> {
    if arguments.new.is_some() && arguments.new_path().is_none() {
        return Err(Error::usage("the second argument must be a path: to compare a version, write 'PATH?version=N'"));
    }
    let old = Location::parse(client, &arguments.old)?;
    let (old, new) = match &arguments.new {
        Some(new) => read_both(client, &old, &Location::parse(client, new)?).await?,
        None => read_versions(client, &old).await?,
    };
    let paths: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    let changed: Vec<_> = paths.into_iter().filter_map(|path| Changed::find(path, &old, &new)).collect();

    let printed = if arguments.format.json {
        let report: Value = changed.iter().map(|secret| secret.to_json(arguments.reveal)).collect();
        output::print_json(SecretValue::from(report).expose())
    } else {
        changed.iter().try_for_each(|secret| secret.print(arguments.reveal))
    };
    match printed {
        Err(error) if !error.is_silent() => Err(error),
        // A closed pipe, as with `| head`, must not pass for "no differences".
        _ if arguments.exit_code && !changed.is_empty() => Err(Error::silent(DIFFERENT)),
        printed => printed,
    }
}

async fn read_both(client: &Client, old: &Location, new: &Location) -> Result<(Secrets, Secrets)> {
    if old.is_folder() != new.is_folder() {
        return Err(Error::usage("a secret can't be compared with a folder: end both paths with a slash, or neither"));
    }
    Ok((read(client, old).await?, read(client, new).await?))
}

/// Reads the version that `location` names, or else the previous one, and the newest version.
async fn read_versions(client: &Client, location: &Location) -> Result<(Secrets, Secrets)> {
    let Location::Secret(uri) = location else {
        return Err(Error::usage("only a KVv2 secret has versions to compare: add a second path"));
    };
    // A deleted version has no keys. Comparing with it shows what a rollback would restore.
    let (newest, number) = match client.read_uri(&uri.with_version(None)?, ReadOptions::new()).await {
        Ok(secret) => {
            let number = secret.version();
            (Secrets::from([(String::new(), secret)]), number)
        }
        Err(error) if matches!(error.code(), Code::SecretDeleted | Code::SecretDestroyed) => {
            let number = client.versions(uri.with_version(None)?.as_str()).await?.current_version();
            log::warn!("the newest version ({number}) is deleted or destroyed");
            (Secrets::new(), number)
        }
        Err(error) => return Err(with_folder_hint(error)),
    };
    let previous = NonZeroU64::new(number.saturating_sub(1));
    let Some(version) = uri.version().or(previous) else {
        return Err(Error::new(NOT_FOUND, format!("{uri} has only one version: add a second path to compare it with")));
    };
    match client.read_uri(&uri.with_version(Some(version))?, ReadOptions::new()).await {
        Ok(secret) => Ok((Secrets::from([(String::new(), secret)]), newest)),
        // The user didn't name this version, and may just have replaced it because it was deleted.
        Err(error)
            if uri.version().is_none() && matches!(error.code(), Code::VersionDeleted | Code::VersionDestroyed) =>
        {
            log::warn!("the previous version ({version}) is deleted or destroyed");
            Ok((Secrets::new(), newest))
        }
        Err(error) => Err(error.into()),
    }
}

/// Reads a secret, or those of a folder that aren't deleted.
async fn read(client: &Client, location: &Location) -> Result<Secrets> {
    let bar = if location.is_folder() { batch::progress_counter("Reading") } else { ProgressBar::hidden() };
    let mut entries = pin!(location.entries(client, Stages::Skip, &bar));
    let mut secrets = Secrets::new();
    let mut size = 0;
    while let Some(Entry { path, secret, .. }) = entries.try_next().await? {
        let secret = match secret {
            Ok(secret) => secret,
            Err(_) if location.is_folder() => continue,
            Err(error) => return Err(with_folder_hint(error)),
        };
        size += path.len() + baokit::to_json(secret.expose())?.len();
        if size > MAX_DOCUMENT {
            return Err(Error::usage(format!("a folder exceeds {} MiB: compare its subfolders", MAX_DOCUMENT >> 20)));
        }
        secrets.insert(path, secret);
    }
    match location.folder() {
        // Two misspelt folders must not pass for equal.
        Some(folder) if secrets.is_empty() => {
            Err(baokit::Error::new(Code::SecretNotFound).about(folder).because("the folder has no secrets").into())
        }
        _ => Ok(secrets),
    }
}

fn with_folder_hint(error: baokit::Error) -> Error {
    Error::from(error).with_folder_hint("for a folder, end the path with a slash")
}

impl<'a> Changed<'a> {
    /// Returns `None` if the secret at `path` is the same on both sides.
    fn find(path: &'a str, old: &'a Secrets, new: &'a Secrets) -> Option<Self> {
        let is_on_one_side = old.contains_key(path) != new.contains_key(path);
        let [old, new] = [old, new].map(|secrets| secrets.get(path).map_or(&Value::Null, Secret::expose));
        let mut keys = difference::between(old, new);
        keys.sort_by(|(_, a), (_, b)| a.cmp(b));
        (is_on_one_side || !keys.is_empty()).then_some(Self { path, old, new, keys })
    }

    fn print(&self, reveal: bool) -> Result<()> {
        let path = as_argument(self.path);
        if self.keys.is_empty() {
            let difference = if self.new.is_null() { Difference::Removed } else { Difference::Added };
            return output::print_line(&format!("{} {path}", difference.sign()));
        }
        for (difference, key) in &self.keys {
            let name = if path.is_empty() { key.clone() } else { format!("{path}#{key}") };
            if !reveal {
                output::print_line(&format!("{} {name}", difference.sign()))?;
                continue;
            }
            for (side, data) in [(Difference::Removed, self.old), (Difference::Added, self.new)] {
                if let Some(value) = data.get(key) {
                    let value = output::json(value)?;
                    output::print_line(&Zeroizing::new(format!("{} {name}: {}", side.sign(), value.as_str())))?;
                }
            }
        }
        Ok(())
    }

    fn to_json(&self, reveal: bool) -> Value {
        let [added, changed, removed] = Difference::ALL.map(|difference| difference.select(&self.keys));
        let mut report = json!({"path": self.path, "added": added, "changed": changed, "removed": removed});
        if reveal && let Some(fields) = report.as_object_mut() {
            for (side, data) in [("old", self.old), ("new", self.new)] {
                let values = self.keys.iter().filter_map(|(_, key)| Some((key.clone(), data.get(key)?.clone())));
                fields.insert(side.to_owned(), values.collect());
            }
        }
        report
    }
}
