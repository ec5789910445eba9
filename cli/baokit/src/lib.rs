//! The `baokit` command: runs any application with its secrets, and reads and writes them from a shell.

mod base;
mod connection;
mod difference;
mod environment;
mod error;
mod expansion;
mod kv1;
mod login;
mod operations;
mod output;
mod private_folder;
mod run;
mod shell;
#[cfg(unix)]
mod signals;
mod streams;
mod tools;
mod transfer;
mod uri;
mod usage;
mod variables;
mod warnings;

use std::ffi::OsString;

use clap::{Parser, Subcommand};

use crate::environment::Environment;
use crate::error::Result;
pub use crate::warnings::Warnings;

const AFTER_HELP: &str = "\
A URI is openbao+kv2://secret/db#password, or in arguments just secret/db#password.

After `baokit login` or `bao login`, no further setup is needed. To try a command without OpenBao, add --dev.

Exit codes: 2 wrong usage, 3 not found, 4 denied, 5 unavailable, 6 a change may have been applied, 1 any other failure.";

/// Runs any application with its secrets from OpenBao.
#[derive(Debug, Parser)]
#[command(name = "baokit", bin_name = "baokit", version, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connection: connection::Options,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs a command with secrets in its environment
    Run(Box<run::Arguments>),
    /// Fills the placeholders of a template with secrets
    Inject(run::inject::Arguments),
    #[command(flatten)]
    Operation(operations::Command),
    #[command(flatten)]
    Transfer(transfer::Command),
    #[command(flatten)]
    Login(login::Command),
    #[command(flatten)]
    Tool(tools::Command),
}

/// Runs the command and returns its exit code. The first argument is the program's name.
///
/// `baokit run` may replace the process instead of returning.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> u8 {
    let arguments: Vec<_> = arguments.into_iter().collect();
    let result = match Cli::try_parse_from(&arguments) {
        Ok(cli) => execute(cli),
        Err(mut error) => {
            usage::add_hint(&mut error, &arguments);
            usage::redact(&mut error, &arguments);
            usage::print(&error);
            return if error.use_stderr() { error::USAGE } else { 0 };
        }
    };
    result.unwrap_or_else(|error| error.report())
}

fn execute(Cli { command, mut connection }: Cli) -> Result<u8> {
    warnings::print_to_stderr();
    connection.seeder = Some(|client, file| Box::pin(transfer::seed(client, file)));
    // If the token expires during an edit, a login in another terminal saves the work.
    connection.follows_login = matches!(command, Command::Operation(operations::Command::Edit { .. }));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error::Error::io("the async runtime", error))?;
    let environment = Environment::of_process();
    let result = runtime.block_on(async {
        match command {
            Command::Run(arguments) => run::execute(*arguments, &mut connection, environment).await,
            Command::Inject(arguments) => run::inject::execute(arguments, &connection, &environment).await.map(|()| 0),
            Command::Operation(command) => operations::execute(command, &connection, &environment).await.map(|()| 0),
            Command::Transfer(command) => transfer::execute(command, &connection, &environment).await.map(|()| 0),
            Command::Login(command) => login::execute(command, &connection, &environment).await.map(|()| 0),
            Command::Tool(command) => tools::execute(command, &connection, &environment).await,
        }
    });
    runtime.block_on(connection.own_login.revoke());
    // Don't wait for a blocked DNS lookup or read.
    runtime.shutdown_background();
    result
}
