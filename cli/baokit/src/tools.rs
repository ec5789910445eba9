//! The diagnostic and development commands. They have their own exit codes.

mod dev_server;
mod doctor;
mod quickstart;
mod resolve;

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

use baokit::{Cause, Code, Provider, Settings};
use clap::CommandFactory;
use clap_complete::Shell;

use crate::connection::{Connection, Options, SECRETS_API};
use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result};

/// The exit code of `doctor` and `dev-server` if they can't run. They reserve 1 for findings and for the command.
const CANNOT_RUN: u8 = 2;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Checks a cluster for common production problems
    #[command(after_help = "\
Exit status: 0 if there are at most notes, 1 for errors or warnings, 2 if a check couldn't run.")]
    Doctor(doctor::Arguments),
    /// Shows how a URI and the settings are parsed, without sending requests or printing credentials
    Resolve {
        /// A secret's URI
        #[arg(value_parser = crate::uri::argument)]
        uri: String,
    },
    /// Writes, reads and rotates secret/baokit/quickstart on an in-memory server
    Quickstart,
    /// Serves an in-memory OpenBao-compatible server for tests. Never store real secrets in it
    DevServer(dev_server::Arguments),
    /// Prints a shell's completion script
    Completions {
        /// The shell
        shell: Shell,
    },
}

pub async fn execute(command: Command, options: &Options, environment: &Environment) -> Result<u8> {
    let (result, failure) = match command {
        Command::Doctor(arguments) => (doctor::execute(arguments, options, environment).await, CANNOT_RUN),
        Command::DevServer(arguments) => (dev_server::execute(arguments, options).await, CANNOT_RUN),
        Command::Resolve { uri } => (resolve::execute(&uri, options, environment).await.map(|()| 0), FAILURE),
        Command::Quickstart => (quickstart::execute(options).await.map(|()| 0), FAILURE),
        Command::Completions { shell } => return completions(shell, options).map(|()| 0),
    };
    result.map_err(|error| error.with_exit_code(failure))
}

fn completions(shell: Shell, options: &Options) -> Result<()> {
    if options.dev || options.secrets_api.is_some() {
        return Err(Error::usage("completions uses no server: remove --dev and --secrets-api"));
    }
    // Generate into a buffer, because clap panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut crate::Cli::command(), "baokit", &mut script);
    print(String::from_utf8_lossy(&script).trim_end())
}

/// Returns `true` if no server is configured. The tools don't fall back to `bao`'s default address.
fn lacks_address(options: &Options, environment: &Environment) -> bool {
    if options.dev || options.secrets_api.is_some() || environment.text(SECRETS_API).is_some() {
        return false;
    }
    let settings = Settings::from_lookup(Provider::OpenBao, |name| environment.text(name));
    settings.is_err_and(|error| error.known_cause() == Some(Cause::NoAddress))
}

/// Creates a client without sending a request to a configured server.
async fn open(options: &Options, environment: &Environment) -> Result<Connection> {
    if lacks_address(options, environment) {
        let error = baokit::Error::new(Code::MissingSetting).about("OPENBAO_URL").because("no server is configured");
        return Err(error.with_advice("set it or BAO_ADDR, or add --dev").into());
    }
    if options.dev {
        return options.connect(environment, &[quickstart::SECRET]).await;
    }
    options.open(environment, Provider::OpenBao)
}

/// Prints a row of a two-column table.
fn show(name: &str, value: impl Display) -> Result<()> {
    print(format_args!("{name:>20}  {value}"))
}

/// Prints a line. A closed pipe isn't an error, so that the exit code still reports the result.
fn print(line: impl Display) -> Result<()> {
    match writeln!(io::stdout(), "{line}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(Error::io("standard output", error)),
        _ => Ok(()),
    }
}
