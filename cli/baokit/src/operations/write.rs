//! `write`, `patch`, `rotate`, `copy` and `move`: the commands that create a version.

use baokit::{Client, CopyOptions, Generator};
use serde_json::json;

use super::Format;
use super::input::Input;
use crate::error::{Error, Result};

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A secret, or one #key of it
    #[arg(value_parser = crate::uri::argument)]
    pub uri: String,
    #[command(flatten)]
    input: Input,
    #[command(flatten)]
    format: Format,
}

#[derive(Debug, clap::Args)]
pub struct Rotate {
    #[command(flatten)]
    pub target: Arguments,
    /// Creates a missing key or secret instead of failing. A Secrets API requires it
    #[arg(long)]
    create: bool,
    /// Generates a random value for the key, and doesn't print it
    #[arg(long, conflicts_with = "Input")]
    generate: bool,
    /// The generated value's length [default: 32]
    #[arg(long, requires = "generate", conflicts_with = "Input")]
    length: Option<usize>,
    /// The generated value's characters [default: letters and digits]
    #[arg(long, requires = "generate", conflicts_with = "Input", value_name = "CHARACTERS")]
    alphabet: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct Transfer {
    /// The source secret
    pub from: String,
    /// The destination
    pub to: String,
    /// Allows a destination that already has versions
    #[arg(long)]
    overwrite: bool,
    /// Includes all readable versions, not just the newest
    #[arg(long)]
    all_versions: bool,
    #[command(flatten)]
    format: Format,
}

pub async fn write(client: &Client, Arguments { uri, input, format }: &Arguments) -> Result<()> {
    let change = client.write(uri, input.replacement(uri)?).await?;
    format.print(&json!(change), &wrote(change.new_version))
}

pub async fn patch(client: &Client, Arguments { uri, input, format }: &Arguments) -> Result<()> {
    let change = client.patch(uri, input.value(uri)?).await?;
    format.print(&json!(change), &wrote(change.new_version))
}

pub async fn rotate(client: &Client, arguments: &Rotate) -> Result<()> {
    let Arguments { uri, input, format } = &arguments.target;
    if client.settings().is_via_secrets_api() && (arguments.generate || !arguments.create) {
        return Err(Error::usage(
            "a Secrets API can't generate a value or check that one exists: supply the value, and add --create",
        ));
    }
    if !arguments.generate {
        let value = input.replacement(uri)?;
        let change = if arguments.create {
            client.rotate(uri, value).await?
        } else {
            client.rotate_existing(uri, value).await?
        };
        return format.print(&json!(change), &wrote(change.new_version));
    }
    let mut generator = Generator::new();
    if let Some(length) = arguments.length {
        generator = generator.length(length);
    }
    if let Some(alphabet) = &arguments.alphabet {
        generator = generator.alphabet(alphabet)?;
    }
    let rotation = client.rotation().generate(generator);
    let rotated = client.rotate_with(uri, &if arguments.create { rotation } else { rotation.must_exist() }).await?;
    format.print(&json!(rotated), &wrote(rotated.new_version))
}

pub async fn copy(client: &Client, arguments: &Transfer) -> Result<()> {
    let copied = client.copy_with(&arguments.from, &arguments.to, arguments.options()).await?;
    arguments.format.print(&json!(copied), &wrote(copied.new_version))
}

pub async fn move_to(client: &Client, arguments: &Transfer) -> Result<()> {
    let copied = client.move_with(&arguments.from, &arguments.to, arguments.options()).await?;
    arguments.format.print(&json!(copied), &wrote(copied.new_version))
}

impl Transfer {
    fn options(&self) -> CopyOptions {
        CopyOptions::new().overwrite(self.overwrite).all_versions(self.all_versions)
    }
}

fn wrote(version: u64) -> String {
    format!("Wrote version {version}.")
}
