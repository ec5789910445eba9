//! The command that replaces the CA and the nodes' certificates.

use std::process::ExitCode;

use clap::Subcommand;
use ha_cluster::{Cluster, HostCertificates, Result, connect};

use crate::{Place, print, show, tell};

#[derive(Subcommand)]
pub enum Command {
    /// Replace the CA and the nodes' certificates while clients work; continues a change that was interrupted
    RotateCerts {
        /// Only add the new CA to ca.crt. Restart the programs that read that file only when they start; the next
        /// `rotate-certs` does the rest
        #[arg(long)]
        prepare: bool,
        /// Show the plan, but change nothing
        #[arg(long)]
        dry_run: bool,
        /// A cluster on other hosts, with OPENBAO_CACERT: show which CA signed what each node shows, and print the
        /// commands for the next step
        #[arg(long, value_name = "URL", value_delimiter = ',', conflicts_with_all = ["prepare", "dry_run"])]
        url: Vec<String>,
        /// With --url: only check whether every node shows a certificate of the newest CA in OPENBAO_CACERT
        #[arg(long, requires = "url")]
        check: bool,
    },
}

impl Command {
    pub async fn run(self, place: &Place) -> Result<ExitCode> {
        let Self::RotateCerts { prepare, dry_run, url, check } = self;
        if !url.is_empty() {
            let certificates = HostCertificates::look(&connect(&url).await?).await?;
            print(&certificates.to_string())?;
            if !check {
                print(&certificates.next_step())?;
            }
            let is_well = if check { certificates.is_new() } else { certificates.is_trusted() };
            return Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        let cluster = Cluster::open(place.folder()?)?;
        let plan = plan(&cluster, prepare);
        if dry_run {
            print(&plan)?;
            return Ok(ExitCode::SUCCESS);
        }
        tell(plan.trim_end());
        if prepare {
            cluster.add_authority(&show).await?;
        } else {
            cluster.rotate_certificates(&show).await?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn plan(cluster: &Cluster, prepare: bool) -> String {
    let first = "1. add a new CA to ca.crt, so that clients trust the old one and the new one\n";
    if prepare {
        return format!(
            "{first}This usually takes 1 s. Then restart the programs that read ca.crt only when they start, and run \
             `rotate-certs` for the rest.\n"
        );
    }
    let nodes: Vec<String> = cluster.nodes().map(|(id, _)| id.to_string()).collect();
    format!(
        "{first}2. give certificates of the new CA to {}, one by one, without a restart\n3. remove the old CA from ca.crt\n\
         This usually takes 10 s. baokit's clients read ca.crt again by themselves; if others don't, begin with --prepare.\n",
        nodes.join(", ")
    )
}
