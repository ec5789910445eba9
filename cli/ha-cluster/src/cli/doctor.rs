//! The `doctor` command.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use baokit::doctor::Facts;
use clap::Subcommand;
use ha_cluster::{Cluster, Error, Result};

use crate::cli::login::Login;
use crate::{Location, eprint_line, print};

#[derive(Subcommand)]
pub enum Command {
    /// Check a cluster for common production problems; use --url for a remote cluster
    #[command(after_help = "\
The exit status is 0 if there are only notes, 1 for errors and warnings, and 2 for invalid arguments or if a check \
could not run.

With --url, the CA and the credential come from OPENBAO_CACERT, OPENBAO_TOKEN and related variables.")]
    Doctor {
        /// Use a remote cluster: comma-separated node addresses, or its load balancer
        #[arg(long, value_delimiter = ',')]
        url: Vec<String>,
        /// The env file of CRUDService or the Secrets API, in Docker Compose or systemd format
        #[arg(long)]
        env_file: Option<PathBuf>,
        /// The snapshot folder [default: the one that `snapshot` uses]
        #[arg(long)]
        snapshots: Option<PathBuf>,
        /// Print the report as JSON
        #[arg(long)]
        json: bool,
    },
}

impl Command {
    pub async fn run(self, location: &Location, login: &Login) -> Result<ExitCode> {
        // Exit with status 2 if the checks can't run, because status 1 is reserved for findings.
        self.examine(location, login).await.or_else(|error| {
            eprint_line(&format!("ha-cluster: {error}"));
            Ok(ExitCode::from(2))
        })
    }

    async fn examine(self, location: &Location, login: &Login) -> Result<ExitCode> {
        let Self::Doctor { url, env_file, snapshots, json } = self;
        if let Err(status) = location.check_target(&url) {
            return Ok(status);
        }
        let mut facts = Facts::new();
        let unreadable = |path: &Path, error: &io::Error| {
            Error::new(format!("could not read {}: {error}", path.display()), "check the path and the file's contents")
        };
        if let Some(path) = &env_file {
            facts.add_env_file(path).map_err(|error| unreadable(path, &error))?;
        }
        let (client, snapshots) = if url.is_empty() {
            let cluster = Cluster::open(location.folder()?)?;
            (cluster.operator()?, snapshots.or_else(|| Some(cluster.snapshots())))
        } else {
            (login.track(ha_cluster::connect(url).await?), snapshots)
        };
        if let Some(path) = &snapshots {
            facts.add_snapshots(path).map_err(|error| unreadable(path, &error))?;
        }
        facts.ask(&client).await;
        let report = facts.report();
        print(&if json { report.to_json() + "\n" } else { format!("{report}\n") })?;
        Ok(report.exit_status().into())
    }
}
