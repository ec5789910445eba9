//! The command that examines a cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use baokit::doctor::Facts;
use clap::Subcommand;
use ha_cluster::{Cluster, Error, Result};

use crate::{Place, print, tell};

#[derive(Subcommand)]
pub enum Command {
    /// Examine a cluster for what goes wrong in production; with --url any other one
    #[command(after_help = "\
The exit status is 0 if nothing above a note is found, 1 for errors and warnings, and 2 for wrong arguments or if \
something can't be checked.

With --url, the CA and the credential come from OPENBAO_CACERT, OPENBAO_TOKEN and the like.")]
    Doctor {
        /// The address of another cluster: its nodes, separated by commas, or its load balancer
        #[arg(long, value_delimiter = ',')]
        url: Vec<String>,
        /// The settings of CRUDService or the Secrets API, as Docker Compose or systemd read them
        #[arg(long)]
        env_file: Option<PathBuf>,
        /// Where the snapshots are [default: where `snapshot` puts them]
        #[arg(long)]
        snapshots: Option<PathBuf>,
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
}

impl Command {
    pub async fn run(self, place: &Place) -> Result<ExitCode> {
        // 1 means that something was found.
        self.examine(place).await.or_else(|error| {
            tell(&format!("ha-cluster: {error}"));
            Ok(ExitCode::from(2))
        })
    }

    async fn examine(self, place: &Place) -> Result<ExitCode> {
        let Self::Doctor { url, env_file, snapshots, json } = self;
        let mut facts = Facts::new();
        let unreadable = |path: &Path, error: &io::Error| {
            Error::new(format!("could not read {}: {error}", path.display()), "name another one, or correct it")
        };
        if let Some(path) = &env_file {
            facts.add_env_file(path).map_err(|error| unreadable(path, &error))?;
        }
        let (client, snapshots) = if url.is_empty() {
            let cluster = Cluster::open(place.folder()?)?;
            (cluster.operator()?, snapshots.or_else(|| Some(cluster.snapshots())))
        } else {
            (ha_cluster::connect(url).await?, snapshots)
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
