//! `baokit dev-server`: serves the in-memory server until it is killed, or while a command runs.

use std::ffi::OsString;

use baokit::Client;
use baokit_devserver::DevServer;
use clap::builder::NonEmptyStringValueParser;

use super::print;
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::{Error, Result};

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The port to listen on at 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "N")]
    port: Option<u16>,
    /// The root token [default: root]
    #[arg(long, value_name = "TOKEN", value_parser = NonEmptyStringValueParser::new())]
    root_token: Option<String>,
    /// Runs this command with OPENBAO_URL, OPENBAO_TOKEN and TENANT_ALLOWED_MOUNTS set, and exits with its status
    #[arg(trailing_var_arg = true)]
    command: Vec<OsString>,
}

pub async fn execute(Arguments { port, root_token, command }: Arguments, options: &Options) -> Result<u8> {
    if options.secrets_api.is_some() {
        return Err(Error::usage("--secrets-api can't be used with dev-server"));
    }
    let mut builder = DevServer::builder().port(port.unwrap_or_default());
    if let Some(token) = root_token {
        builder = builder.root_token(token);
    }
    let server = builder.start_blocking().map_err(|error| Error::io("can't listen", error))?;
    if let Some(file) = &options.seed {
        crate::transfer::seed(&Client::builder().url(server.url()).token(server.root_token()).build()?, file).await?;
    }
    if command.is_empty() {
        print(format!("listening on {}", server.url()))?;
        return std::future::pending().await;
    }
    crate::run::supervise(command, environment_for(&server)).await
}

/// Returns this process's environment, with the settings of `server` instead of those meant for another one.
fn environment_for(server: &DevServer) -> Environment {
    let mut environment = Environment::of_process();
    environment.retain(|name, _| !DevServer::is_server_variable(name));
    let settings =
        [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token()), ("TENANT_ALLOWED_MOUNTS", "secret")];
    settings.into_iter().for_each(|(name, value)| environment.set(name, value));
    environment
}
