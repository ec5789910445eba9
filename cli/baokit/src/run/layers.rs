//! The arguments that add variables and files, in the order in which they were given.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{ArgMatches, Args, FromArgMatches};

use super::env_files::EnvFiles;
use super::outputs::Output;
use super::treatment::Treatment;
use crate::connection::FileNames;
use crate::environment::Environment;
use crate::error::Result;

#[derive(Debug, clap::Args)]
struct Flags {
    /// Adds variables, references, placeholders and baokit's settings from a file. They replace those that are set
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Expands ${NAME} in env files also from the environment, and inside references
    #[arg(long, requires = "env_file")]
    expand: bool,
    /// Sets a variable for each key of a secret, or of a folder if the URI ends in a slash, in upper case
    #[arg(long, value_name = "[PREFIX=]URI")]
    from: Vec<String>,
    /// Writes a secret to a file that is removed on exit, and sets NAME to its path. A NAME with a slash is the path
    #[arg(long, value_name = "NAME=URI", group = "files")]
    file: Vec<String>,
    /// Fills the placeholders of IN, and writes OUT, which is removed on exit
    #[arg(long, value_name = "IN=OUT", group = "files", allow_hyphen_values = true)]
    template: Vec<String>,
    /// Resolves the reference or the placeholders in this inherited variable
    #[arg(long, value_name = "NAME")]
    render: Vec<String>,
    /// Resolves every inherited reference. Use it only if no variable holds a stranger's text, as in a container
    #[arg(long)]
    render_all: bool,
    /// Leaves the URI or the placeholders in this variable unresolved
    #[arg(long, value_name = "NAME")]
    literal: Vec<String>,
}

#[derive(Debug)]
pub struct Layers {
    flags: Flags,
    /// The position on the command line of each `--env-file`, `--from`, `--file` and `--template`.
    positions: [Vec<usize>; 4],
}

pub struct Loaded {
    /// All outputs in order. Inherited variables come first.
    pub outputs: Vec<Output>,
    /// The names that were expanded in env files.
    pub expanded: BTreeSet<String>,
    pub file_names: FileNames,
}

impl Layers {
    /// Loads the env files into `environment`, and parses the other arguments.
    pub fn load(&self, environment: &mut Environment) -> Result<Loaded> {
        let (flags, [env_file, from, file, template]) = (&self.flags, &self.positions);
        let treatment = Treatment::new(&flags.literal, &flags.render, flags.render_all)?;
        let mut env_files = EnvFiles::new(environment, &treatment, flags.expand);
        env_file.iter().zip(&flags.env_file).try_for_each(|(position, path)| env_files.load(*position, path))?;
        let expanded = env_files.used();
        let file_names = std::mem::take(&mut env_files.names);
        let mut outputs = env_files.finish()?;
        for (positions, arguments, parse) in [
            (from, &flags.from, Output::parse_keys as fn(&str) -> _),
            (file, &flags.file, Output::parse_file),
            (template, &flags.template, Output::parse_template),
        ] {
            for (position, argument) in positions.iter().zip(arguments) {
                outputs.push((*position, parse(argument)?));
            }
        }
        outputs.sort_by_key(|(position, _)| *position);
        Ok(Loaded { outputs: outputs.into_iter().map(|(_, output)| output).collect(), expanded, file_names })
    }

    /// Returns the names of `--literal`.
    pub fn literal(&self) -> &[String] {
        &self.flags.literal
    }
}

// The derive macro can't provide positions.
impl FromArgMatches for Layers {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let positions = |id| matches.indices_of(id).into_iter().flatten().collect();
        let positions = ["env_file", "from", "file", "template"].map(positions);
        Ok(Self { flags: Flags::from_arg_matches(matches)?, positions })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|layers| *self = layers)
    }
}

impl Args for Layers {
    fn augment_args(command: clap::Command) -> clap::Command {
        Flags::augment_args(command.group(clap::ArgGroup::new("files").multiple(true)))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}
