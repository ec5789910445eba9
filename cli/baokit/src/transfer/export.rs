//! `baokit export`.

use std::io::{self, Write};
use std::path::PathBuf;
use std::pin::pin;

use baokit::{Client, Code};
use futures_util::TryStreamExt;
use indicatif::ProgressBar;

use super::batch::progress_counter;
use super::destination::{Destination, Replacement};
use super::encode::Encoder;
use super::format::{self, Format};
use super::location::{Entry, Location, Stages};
use super::{github, interruption};
use crate::connection;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::output::note;
use crate::streams::{self, Target};

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A secret, or a folder if it ends in a slash: secret/app/
    uri: String,
    /// Writes this file instead of standard output: atomically, and readable only by you
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// The format [default: inferred from the file name; json for standard output]
    #[arg(long, value_enum)]
    format: Option<Format>,
    #[command(flatten)]
    naming: format::Options,
    /// Lets a secret set a variable such as PATH or LD_PRELOAD
    #[arg(long, value_name = "NAME")]
    allow: Vec<String>,
    /// Prints the values on a terminal
    #[arg(long)]
    reveal: bool,
}

enum Failure {
    Source(Error),
    Destination(io::Error),
}

pub async fn execute(arguments: Arguments, options: &connection::Options, environment: &Environment) -> Result<()> {
    let Arguments { uri, output, format, naming, allow, reveal } = arguments;
    let target = Target::open(output.as_deref(), reveal)?;
    let format = naming.format(format.or(target.file().is_none().then_some(Format::Json)), target.file())?;
    if !allow.is_empty() && !format.has_variables() {
        return Err(Error::usage("--allow only applies to variables, not to JSON or YAML"));
    }
    if format == Format::Github && output.is_some() {
        return Err(Error::usage("--format github writes to $GITHUB_ENV: remove --output"));
    }
    let github_env = (format == Format::Github).then(|| github::open(environment)).transpose()?;
    let is_terminal = matches!(target, Target::Stream { is_terminal: true, .. });
    crate::uri::require_stored(&uri)?;
    let connection = options.connect(environment, &[&uri]).await?;
    let client = &connection.client;
    let location = Location::parse(client, &crate::kv1::resolve(client, &uri))?;
    let encoder = Encoder::new(format, location.is_folder(), &naming, &allow);
    let bar = if is_terminal || !location.is_folder() { ProgressBar::hidden() } else { progress_counter("Exporting") };

    let result = match target {
        // `eval` would run half a script, whatever the exit code.
        Target::Stream { writer, .. } => {
            let destination =
                github_env.map_or_else(|| Destination::stream(writer, format.has_variables()), Destination::held);
            export(client, &location, encoder, destination, &bar).await
        }
        Target::File(path) => {
            let file = async {
                let file = Replacement::new(path).map_err(Failure::Destination)?;
                export(client, &location, encoder, Destination::File(file), &bar).await
            };
            // Handle signals before the temporary file exists, so that it is always removed.
            tokio::select! {
                biased;
                code = interruption::wait() => {
                    Err(Failure::Source(Error::new(code, "interrupted: no file was written")))
                }
                result = file => result,
            }
        }
    };
    bar.finish_and_clear();
    match result {
        Ok(0) => Ok(()),
        Ok(skipped) => {
            note(format_args!("deleted secrets skipped: {skipped}"));
            Ok(())
        }
        Err(Failure::Source(error)) => Err(error),
        Err(Failure::Destination(error)) if format == Format::Github => {
            Err(Error::io("$GITHUB_ENV or standard output", error))
        }
        Err(Failure::Destination(error)) => Err(streams::write_failure(output.as_deref(), error)),
    }
}

/// Returns the number of deleted secrets that were skipped.
async fn export(
    client: &Client,
    location: &Location,
    mut encoder: Encoder<'_>,
    mut destination: Destination,
    bar: &ProgressBar,
) -> Result<usize, Failure> {
    let result = write_secrets(client, location, &mut encoder, &mut destination, bar).await;
    let ending = destination.write(if result.is_ok() { encoder.end() } else { encoder.abort() });
    let skipped = result?;
    ending.and_then(|()| destination.commit()).map_err(Failure::Destination)?;
    Ok(skipped)
}

async fn write_secrets(
    client: &Client,
    location: &Location,
    encoder: &mut Encoder<'_>,
    destination: &mut Destination,
    bar: &ProgressBar,
) -> Result<usize, Failure> {
    let (mut is_empty, mut skipped) = (true, 0);
    let stages = if encoder.format.has_variables() { Stages::Skip } else { Stages::Keep };
    let mut entries = pin!(location.entries(client, stages, bar));
    while let Some(Entry { path, uri, secret }) = entries.try_next().await.map_err(Failure::Source)? {
        match secret {
            Ok(secret) => {
                let text = encoder.secret(&path, &uri, secret.expose()).map_err(Failure::Source)?;
                io::stdout().write_all(encoder.masks(secret.expose()).as_bytes()).map_err(Failure::Destination)?;
                destination.write(&text).map_err(Failure::Destination)?;
                is_empty = false;
            }
            Err(_) if location.is_folder() => skipped += 1,
            Err(error) => {
                let error = Error::from(error).with_folder_hint("for a folder, end the path with a slash");
                return Err(Failure::Source(error));
            }
        }
    }
    match location.folder() {
        // A misspelt folder must not replace a good export with an empty one.
        Some(folder) if is_empty => {
            let error = baokit::Error::new(Code::SecretNotFound).about(folder);
            Err(Failure::Source(error.because("the folder has no secrets").into()))
        }
        _ => Ok(skipped),
    }
}
