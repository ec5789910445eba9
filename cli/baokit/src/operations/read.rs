//! `read`: exact bytes for a pipe, and masked values for a terminal.

use std::io::{self, IsTerminal, Write};

use baokit::{Client, ReadOptions, SecretValue};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{Format, parse};
use crate::error::Result;
use crate::output;

/// Its length is fixed, to hide the value's.
const MASK: &str = "********";

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// A secret, or one #key of it; ?version=N selects a version
    pub uri: String,
    /// Shows values on a terminal
    #[arg(long)]
    reveal: bool,
    /// Confirms the read with a quorum, in case the leader was deposed
    #[arg(long)]
    strong: bool,
    #[command(flatten)]
    format: Format,
}

pub async fn execute(client: &Client, Arguments { uri, reveal, strong, format }: &Arguments) -> Result<()> {
    let is_key = parse(uri)?.fragment().is_some();
    let options = if *strong { ReadOptions::new().strong() } else { ReadOptions::new() };
    let secret = client.read_with(uri, options).await?;
    let is_terminal = io::stdout().is_terminal();
    let is_masked = is_terminal && !reveal;
    let masked = is_masked.then(|| mask(secret.expose(), is_key));
    let value = masked.as_ref().unwrap_or(secret.expose());

    match value {
        _ if format.json => {
            let result = json!({"version": secret.version(), "created_time": secret.created_time(), "value": value});
            output::print_json(SecretValue::from(result).expose())?;
        }
        Value::String(text) if is_terminal => {
            output::print(Zeroizing::new(output::printable_lines(text.strip_suffix('\n').unwrap_or(text))))?;
            output::print("\n")?;
        }
        Value::String(text) => output::print(text)?,
        Value::Object(keys) if is_terminal && !is_key => {
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            output::print_table(["KEY", "VALUE"], keys.iter().map(|(key, value)| [key.clone(), text(value)]))?;
        }
        _ if is_key && !is_terminal => output::print(output::json(value)?)?,
        _ => output::print_json(value)?,
    }
    if is_masked {
        // A failure to print has nowhere to be reported.
        let _ = writeln!(io::stderr(), "Add --reveal to show values.");
    }
    Ok(())
}

/// Keeps only the names of a secret's keys.
fn mask(value: &Value, is_key: bool) -> Value {
    match value {
        Value::Object(keys) if !is_key => keys.keys().map(|key| (key.clone(), Value::from(MASK))).collect(),
        _ => MASK.into(),
    }
}
