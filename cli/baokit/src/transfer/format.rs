//! The file formats, and the options that select one.

use std::path::Path;

use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::error::{Error, Result};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// NAME=value lines
    Dotenv,
    /// export NAME='value' lines, for eval in a POSIX shell
    Shell,
    /// An object of keys; for a folder, an object of paths
    Json,
    /// The same structure as JSON
    Yaml,
    /// NAME=value lines without quotes, for docker run --env-file
    Docker,
    /// Appends to $GITHUB_ENV, and masks the values in the job's log
    Github,
}

impl Format {
    /// Infers the format from a name such as `app.json`, `app.sh` or `.env.local`.
    pub fn of_file(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        match name.rsplit_once('.')?.1 {
            "json" => Some(Self::Json),
            "yaml" | "yml" => Some(Self::Yaml),
            "sh" | "envrc" => Some(Self::Shell),
            _ => name.split('.').skip(1).any(|part| part == "env").then_some(Self::Dotenv),
        }
    }

    /// Returns `true` if the format holds variables instead of keys.
    pub fn has_variables(self) -> bool {
        matches!(self, Self::Dotenv | Self::Shell | Self::Docker | Self::Github)
    }

    /// Returns the value parser of `import --format`.
    pub fn importable() -> impl TypedValueParser<Value = Self> {
        let formats = [Self::Dotenv, Self::Shell, Self::Json, Self::Yaml];
        PossibleValuesParser::new(formats.iter().filter_map(Self::to_possible_value))
            .try_map(|it| Self::from_str(&it, false))
    }
}

#[derive(Debug, Default, clap::Args)]
#[group(id = "format_options")]
pub struct Options {
    /// The prefix of every variable's name, such as APP_
    #[arg(long)]
    prefix: Option<String>,
    /// Keeps the case of the keys and the prefix in variables' names
    #[arg(long)]
    pub keep_case: bool,
}

impl Options {
    /// Returns the `chosen` format, or else that of `file`.
    pub fn format(&self, chosen: Option<Format>, file: Option<&Path>) -> Result<Format> {
        let unknown = || Error::usage("the format can't be inferred: add --format dotenv, shell, json or yaml");
        let format = chosen.or_else(|| Format::of_file(file?)).ok_or_else(unknown)?;
        for (flag, is_given) in [("--prefix", self.prefix.is_some()), ("--keep-case", self.keep_case)] {
            if is_given && !format.has_variables() {
                return Err(Error::usage(format!("{flag} only applies to variables, not to JSON or YAML")));
            }
        }
        Ok(format)
    }

    pub fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }
}
