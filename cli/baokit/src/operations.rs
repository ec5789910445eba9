//! The client's operations on KV secrets, as subcommands.

mod delete;
mod diff;
mod edit;
mod folder;
mod input;
mod list;
pub mod prompt;
mod read;
mod rollback;
mod rotate;
mod rotations;
mod tree;
mod write;

use std::time::Duration;

use baokit::{Client, Code, ParseOptions, SecretUri};
use serde_json::Value;

use crate::connection::token::Source;
use crate::connection::{Options, Target, mounts};
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::transfer::interruption;
use crate::{kv1, output, uri};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Prints a key's exact value, or a secret as JSON. A terminal shows masked values
    #[command(after_help = "Example: baokit read secret/tls#key > key.pem")]
    Read(read::Arguments),
    /// Sets a key, or replaces a secret with JSON, from standard input, a file or a prompt
    #[command(after_help = "Example: baokit write secret/tls#key --file key.pem")]
    Write(write::Update),
    /// Opens a secret in your editor, and saves it unless it has changed meanwhile
    #[command(after_help = edit::AFTER_HELP)]
    Edit {
        /// A secret, which is created if it doesn't exist
        #[arg(value_parser = crate::uri::argument)]
        uri: String,
    },
    /// Merges JSON into an existing secret; null removes a key
    #[command(after_help = r#"Example: echo '{"port": 5433, "old": null}' | baokit patch secret/db"#)]
    Patch(write::Update),
    /// Replaces an existing value, optionally when it is due and in a database too
    #[command(after_help = rotate::AFTER_HELP)]
    Rotate(Box<rotate::Rotate>),
    /// Shows the age and state of the rotated secrets below a folder
    #[command(after_help = rotations::AFTER_HELP)]
    Rotations(rotations::Arguments),
    /// Deletes the newest version of a secret, or of a folder's secrets, which `undelete` can restore
    #[command(after_help = "Example: baokit delete -r secret/app/ --dry-run")]
    Delete(delete::Delete),
    /// Restores deleted versions, or a folder's recently deleted secrets
    #[command(after_help = "Examples:\n  baokit undelete secret/db 3\n  baokit undelete -r secret/app/ --within 1h")]
    Undelete(delete::Undelete),
    /// Permanently destroys versions, a whole secret, or a deleted folder
    #[command(after_help = "Examples:\n  baokit destroy secret/db 1 2\n  baokit destroy --all -r secret/app/")]
    Destroy(delete::Destroy),
    /// Lists a secret's versions
    Versions {
        /// A secret
        #[arg(value_parser = crate::uri::argument)]
        uri: String,
        #[command(flatten)]
        format: Format,
    },
    /// Compares two secrets, versions or folders by key, without showing values
    #[command(after_help = diff::AFTER_HELP)]
    Diff(diff::Arguments),
    /// Restores an earlier version, by writing it as a new one
    #[command(after_help = "Example: baokit rollback secret/db 3")]
    Rollback(rollback::Arguments),
    /// Lists the names in a folder, or the mounts
    List {
        /// A folder, such as secret/app/. Without it, the mounts are listed
        folder: Option<String>,
        /// Includes all subfolders, as a tree
        #[arg(long, requires = "folder", conflicts_with = "json")]
        tree: bool,
        #[command(flatten)]
        format: Format,
    },
    /// Finds the secrets below a folder by path or owner
    Search {
        /// A folder, such as secret/app/
        #[arg(value_parser = crate::uri::argument)]
        folder: String,
        /// A part of the path or owner, in any case. Without it, every secret matches
        text: Option<String>,
        #[command(flatten)]
        format: Format,
    },
    /// Copies a secret or a folder
    #[command(after_help = "Example: baokit copy -r secret/staging/ secret/test/")]
    Copy(write::Transfer),
    /// Copies a secret or a folder, then deletes the copied versions from the source
    #[command(after_help = "Example: baokit move -r secret/old/ secret/new/ --dry-run")]
    Move {
        #[command(flatten)]
        transfer: write::Transfer,
        #[command(flatten)]
        confirmation: folder::Confirmation,
    },
    /// Prints a secret's version number, and a line for each change
    Watch {
        /// A secret
        #[arg(value_parser = crate::uri::argument)]
        uri: String,
        /// The time between polls
        #[arg(long, value_name = "SECONDS", default_value_t = 30)]
        #[arg(value_parser = clap::value_parser!(u64).range(1..=604_800))]
        interval: u64,
        #[command(flatten)]
        format: Format,
    },
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Format {
    /// Prints the result as JSON
    #[arg(long)]
    json: bool,
}

pub async fn execute(mut command: Command, options: &Options, environment: &Environment) -> Result<()> {
    command.check()?;
    command.expand_short_paths()?;
    let uris = command.uris();
    uris.iter().try_for_each(|uri| uri::require_stored(uri))?;
    let connection = options.connect(environment, &uris).await?;
    let client = &connection.client;
    let target = Target { settings: client.settings(), environment };
    let command = command.resolve(client)?;
    let result = match &command {
        Command::Read(arguments) => read::execute(client, arguments).await,
        Command::Write(arguments) => write::write(client, arguments).await,
        Command::Edit { uri } => edit::execute(client, uri, environment).await,
        Command::Diff(arguments) => diff::execute(client, arguments).await,
        Command::Rollback(arguments) => rollback::execute(client, arguments).await,
        Command::Patch(arguments) => write::patch(client, arguments).await,
        Command::Rotate(arguments) => rotate::execute(client, arguments, environment).await,
        Command::Rotations(arguments) => rotations::execute(&for_many_pages(client), arguments).await,
        Command::Copy(arguments) => write::copy(client, arguments, target).await,
        Command::Move { transfer, confirmation } => write::move_to(client, transfer, target, confirmation.yes).await,
        Command::Delete(arguments) => delete::delete(client, arguments, target).await,
        Command::Undelete(arguments) => delete::undelete(client, arguments, target).await,
        Command::Destroy(arguments) => delete::destroy(client, arguments, target).await,
        Command::Versions { uri, format } => list::versions(client, uri, *format).await,
        Command::List { folder: None, format, .. } => list::mounts(client, *format).await,
        Command::List { folder: Some(folder), tree: true, .. } => tree::print(client, folder).await,
        Command::List { folder: Some(folder), format, .. } => list::list(client, folder, *format).await,
        Command::Search { folder, text, format } => {
            list::search(&for_many_pages(client), folder, text.as_deref().unwrap_or_default(), *format).await
        }
        Command::Watch { uri, interval, format } => tokio::select! {
            biased;
            // The signal's default action would skip the logout.
            code = interruption::wait(), if Source::of(client) == Source::Login => Err(Error::silent(code)),
            result = list::watch(client, uri, Duration::from_secs(*interval), *format) => result,
        },
    };
    match command.flags_for_folder() {
        Some(flags) => {
            result.map_err(|error| error.with_folder_hint(&format!("for a folder, add {flags} and a final slash")))
        }
        None => result,
    }
}

/// Returns a client whose default timeout applies to each page. A timeout that the user has set covers all pages.
fn for_many_pages(client: &Client) -> Client {
    if client.settings().sources().timeout.is_some() { client.clone() } else { client.with_timeout_per_page() }
}

impl Command {
    /// Checks that the flags fit the paths, as they were typed.
    ///
    /// clap's `conflicts_with` can't do this: a conflict turns off `requires`, and `--dry-run` would be ignored.
    fn check(&self) -> Result<()> {
        match self {
            Self::Copy(transfer) | Self::Move { transfer, .. } => transfer.check(),
            Self::Delete(arguments) => arguments.check(),
            Self::Undelete(arguments) => arguments.check(),
            Self::Destroy(arguments) => arguments.check(),
            _ => Ok(()),
        }
    }

    /// Turns the short paths that were kept for [`Self::check`], and that must be in KVv2, into URIs.
    fn expand_short_paths(&mut self) -> Result<()> {
        match self {
            Self::Copy(transfer) | Self::Move { transfer, .. } => {
                if let Some(to) = uri::from_short_path(&transfer.to) {
                    transfer.to = uri::with_scheme(&to, mounts::provider(&[&transfer.from])?.as_str());
                }
            }
            Self::Delete(delete::Delete { uri, .. })
            | Self::Undelete(delete::Undelete { selection: delete::Selection { uri, .. }, .. })
            | Self::Destroy(delete::Destroy { selection: delete::Selection { uri, .. }, .. }) => {
                if let Some(expanded) = uri::from_short_path(uri) {
                    *uri = expanded;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Gives the short paths that may be in KVv1 their scheme, and rejects any other use of KVv1.
    fn resolve(mut self, client: &Client) -> Result<Self> {
        if let Self::Diff(diff::Arguments { old, new, .. }) = &mut self {
            std::iter::once(old).chain(new).for_each(|uri| *uri = kv1::resolve(client, uri));
            return Ok(self);
        }
        if let Self::Read(read::Arguments { uri, .. })
        | Self::List { folder: Some(uri), .. }
        | Self::Copy(write::Transfer { from: uri, .. })
        | Self::Move { transfer: write::Transfer { from: uri, .. }, .. } = &mut self
        {
            *uri = kv1::resolve(client, uri);
        }
        let sources = usize::from(matches!(self, Self::Read(_) | Self::List { .. } | Self::Copy(_)));
        self.uris().into_iter().skip(sources).try_for_each(|uri| kv1::reject(uri))?;
        Ok(self)
    }

    /// Returns the flags with which a command for one secret would take a folder, if it has any.
    fn flags_for_folder(&self) -> Option<&'static str> {
        match self {
            Self::Copy(transfer) | Self::Move { transfer, .. } if !transfer.folder.recursive => Some("-r"),
            Self::Delete(arguments) if !arguments.folder.recursive => Some("-r"),
            Self::Undelete(arguments) if !arguments.folder.recursive => Some("-r, --within"),
            _ => None,
        }
    }

    fn uris(&self) -> Vec<&String> {
        match self {
            Self::Read(read::Arguments { uri, .. })
            | Self::Edit { uri }
            | Self::Rollback(rollback::Arguments { uri, .. })
            | Self::Delete(delete::Delete { uri, .. })
            | Self::Undelete(delete::Undelete { selection: delete::Selection { uri, .. }, .. })
            | Self::Destroy(delete::Destroy { selection: delete::Selection { uri, .. }, .. })
            | Self::Versions { uri, .. }
            | Self::Watch { uri, .. } => vec![uri],
            Self::List { folder, .. } => folder.iter().collect(),
            Self::Diff(diff) => std::iter::once(&diff.old).chain(diff.new_path()).collect(),
            Self::Write(update) | Self::Patch(update) => vec![&update.target.uri],
            Self::Rotate(rotate) => vec![&rotate.target.uri],
            Self::Search { folder, .. } | Self::Rotations(rotations::Arguments { folder, .. }) => vec![folder],
            Self::Copy(transfer) | Self::Move { transfer, .. } => vec![&transfer.from, &transfer.to],
        }
    }
}

impl Format {
    fn print(self, json: &Value, text: &str) -> Result<()> {
        if self.json { output::print_json(json) } else { output::print_line(text) }
    }
}

/// Parses the URI of a command that applies to a whole secret.
fn parse_whole(client: &Client, uri: &str, command: &str) -> Result<SecretUri> {
    let uri = ParseOptions::new().accept_legacy(client.settings().accept_legacy()).parse(uri)?;
    if uri.fragment().is_some() {
        let advice = "remove the #key, or set that key with `baokit write`";
        return Err(Error::usage(format!("{}: `{command}` applies to all keys: {advice}", Code::FragmentNotAllowed)));
    }
    Ok(uri)
}

/// Parses a URI to inspect it. The client decides whether it accepts the legacy form.
fn parse(uri: &str) -> Result<SecretUri> {
    Ok(ParseOptions::new().accept_legacy(true).parse(&kv1::as_kv2(uri))?)
}
