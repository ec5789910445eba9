//! `baokit doctor`: checks a cluster, an env file and a snapshot folder.

use std::path::{Path, PathBuf};

use baokit::doctor::Facts;

use super::{lacks_address, open, print};
use crate::connection::Options;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::{output, streams};

/// The width of the report's first column.
const SEVERITY_WIDTH: usize = 9;

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Comma-separated node URLs; overrides OPENBAO_URL
    #[arg(long)]
    url: Option<String>,
    /// Also checks the settings of CRUDService or the Secrets API
    #[arg(long, value_name = "FILE")]
    env_file: Option<PathBuf>,
    /// Also checks the age of the newest *.snap file
    #[arg(long, value_name = "FOLDER")]
    snapshots: Option<PathBuf>,
    /// Prints one JSON object
    #[arg(long)]
    json: bool,
}

/// Prints the report, and returns its exit status.
pub async fn execute(arguments: Arguments, options: &Options, environment: &Environment) -> Result<u8> {
    let Arguments { url, env_file, snapshots, json } = arguments;
    let mut environment = environment.clone();
    if let Some(url) = url.filter(|url| !url.is_empty()) {
        if options.dev || options.secrets_api.is_some() {
            return Err(Error::usage("--url can't be used with --dev or --secrets-api"));
        }
        environment.set("OPENBAO_URL", url);
        // The flag settles which server is meant. As with an address from code, the credential applies to it.
        ["BAO_URL", "BAO_ADDR", "VAULT_URL", "VAULT_ADDR"].into_iter().for_each(|name| environment.remove(name));
    }
    let mut facts = Facts::new();
    if let Some(path) = &env_file {
        let path = streams::file(path).unwrap_or(Path::new("/dev/stdin"));
        facts.add_env_file(path).map_err(|error| Error::io(path.display(), error))?;
    }
    if let Some(path) = &snapshots {
        facts.add_snapshots(path).map_err(|error| Error::io(path.display(), error))?;
    }
    let checks_files = env_file.is_some() || snapshots.is_some();
    if !checks_files || !lacks_address(options, &environment) {
        let connection = open(options, &environment).await?;
        facts.ask(&connection.client).await;
    }
    let report = facts.report();
    print(if json { report.to_json() } else { output::wrapped(&report.to_string(), SEVERITY_WIDTH) })?;
    Ok(report.exit_status())
}
