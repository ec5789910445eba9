//! `rotate`: replaces a value, and with `--apply` also changes the system that checks it.

mod group;
mod steps;

use std::time::Duration;

use baokit::{Client, Generator, Rotated, Rotation};
use serde_json::json;

use self::steps::{Commands, Steps};
use super::parse;
use super::write::{self, report_replacement, wrote};
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::output;
use crate::transfer::{interruption, members};

pub const AFTER_HELP: &str = r#"Examples:
  baokit rotate secret/app#token --generate
  baokit rotate secret/db#password --if-older-than 30d --apply ./set-password --test ./log-in

Each step runs in the shell, and gets whole secrets as JSON on standard input:
  --apply, --undo  {"old": {...} or null, "new": {...}}
  --test           {"new": {...}}
  --issue          {"old": {...} or null, "generated": "..."}
Its output is hidden, because it may contain a secret."#;

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("recorded").args(["generate", "apply"]).multiple(true))]
pub struct Rotate {
    #[command(flatten)]
    pub target: write::Arguments,
    /// Allows a missing key or secret, and a value with other keys or types
    #[arg(long)]
    create: bool,
    /// Generates a random value for the key, and doesn't print it. It is the default with --apply
    #[arg(long, conflicts_with = "Input")]
    generate: bool,
    /// The generated value's length [default: 32]
    #[arg(long, requires = "recorded", conflicts_with = "Input")]
    length: Option<usize>,
    /// Lists each character to choose from, without ranges such as a-z or names such as hex [default: letters and digits]
    #[arg(long, requires = "recorded", conflicts_with = "Input", value_name = "CHARACTERS")]
    alphabet: Option<String>,
    /// Rotates only if the last rotation is this old, such as 30d, or has failed
    #[arg(long, requires = "recorded", conflicts_with = "Input", value_name = "DURATION", value_parser = period)]
    if_older_than: Option<Duration>,
    #[command(flatten)]
    commands: Commands,
}

/// Parses an age. It needs a unit, because `30` would more likely mean days than seconds.
pub fn period(text: &str) -> Result<Duration, &'static str> {
    baokit::config::parse::period(text).ok_or("use a duration with a unit, such as 23h or 30d")
}

pub async fn execute(client: &Client, arguments: &Rotate, environment: &Environment) -> Result<()> {
    let has_steps = arguments.commands.apply.is_some();
    if client.settings().is_via_secrets_api() {
        if has_steps {
            return Err(Error::usage("a Secrets API can't record a rotation: for --apply, connect to OpenBao"));
        }
        if arguments.generate {
            return Err(Error::usage("a Secrets API can't generate a value: supply it, or connect to OpenBao"));
        }
    }
    if !has_steps && !arguments.generate {
        return replace(client, arguments).await;
    }
    let rotation = arguments.rotation(client)?;
    let rotated = if has_steps {
        run_steps(client, arguments, &rotation, environment).await?
    } else {
        client.rotate_with(&arguments.target.uri, &rotation).await?
    };
    let format = arguments.target.format;
    if rotated.old_version == rotated.new_version {
        return format.print(&json!(rotated), "Not due: the last rotation is recent, or still holds its lock.");
    }
    if rotated.operation_id != rotation.operation_id() {
        output::note("this finished an earlier rotation; after a leak, rotate again without --if-older-than");
    }
    format.print(&json!(rotated), &wrote(rotated.new_version))
}

impl Rotate {
    fn rotation(&self, client: &Client) -> Result<Rotation> {
        let write::Arguments { uri, input, .. } = &self.target;
        let mut rotation = client.rotation();
        if self.create {
            rotation = rotation.or_create();
        }
        if let Some(period) = self.if_older_than {
            rotation = rotation.if_older_than(period);
        }
        if input.is_given() {
            return Ok(rotation.value(input.replacement(uri)?));
        }
        match (parse(uri)?.fragment(), &self.commands.issue) {
            (Some(_), Some(_)) => return Err(Error::usage("--issue prints a whole secret: remove the #key")),
            (None, None) => {
                return Err(Error::usage("a generated value needs a key: add #key to the URI, or use --issue"));
            }
            _ => {}
        }
        let mut generator = Generator::new();
        if let Some(length) = self.length {
            generator = generator.length(length);
        }
        if let Some(alphabet) = &self.alphabet {
            generator = generator.alphabet(alphabet)?;
        }
        Ok(rotation.generate(generator))
    }
}

/// Stores the user's value, without a record.
async fn replace(client: &Client, arguments: &Rotate) -> Result<()> {
    let write::Arguments { uri, input, format } = &arguments.target;
    let value = input.replacement(uri)?;
    let keys = members(value.expose()).map(|(key, _)| key.clone()).collect();
    let change =
        if arguments.create { client.rotate_or_create(uri, value).await? } else { client.rotate(uri, value).await? };
    report_replacement(client, uri, *format, &change, &keys).await
}

async fn run_steps(
    client: &Client,
    arguments: &Rotate,
    rotation: &Rotation,
    environment: &Environment,
) -> Result<Rotated> {
    let timeout = arguments.commands.timeout.unwrap_or_else(|| client.settings().deadline());
    let client = client.timeout(timeout);
    let steps = Steps::new(&arguments.commands, rotation, environment, timeout);
    // A signal drops the rotation, as a crash would. Failing the step instead could make a working value look wrong.
    tokio::select! {
        biased;
        code = interruption::wait() => {
            let message = "interrupted: to finish a rotation, run this again once its lock has expired; the test of \
                           an edited secret is repeated after 50 minutes or more";
            Err(Error::new(code, message))
        }
        rotated = Box::pin(client.rotate_applied(&arguments.target.uri, rotation, &steps)) => Ok(rotated?),
    }
}
