//! The `rotate-certs` command.

use std::process::ExitCode;

use clap::Subcommand;
use ha_cluster::{Cluster, HostCertificates, Result, connect, settings_from_env};

use crate::cli::login::Login;
use crate::{Location, eprint_line, print, print_step};

#[derive(Subcommand)]
pub enum Command {
    /// Rotate the CA and the node certificates without downtime; resumes an interrupted rotation
    RotateCerts {
        /// Only add the new CA to ca.crt. Then restart applications that read that file only at startup, and run
        /// `rotate-certs` to finish
        #[arg(long)]
        prepare: bool,
        /// Show the plan, but change nothing
        #[arg(long)]
        dry_run: bool,
        /// Use a remote cluster (needs OPENBAO_CACERT): show the issuer of each node's certificate, and print the
        /// commands for the next step
        #[arg(long, value_name = "URL", value_delimiter = ',', conflicts_with_all = ["prepare", "dry_run"])]
        url: Vec<String>,
        /// With --url: only check that every node, and each address in --url, presents a certificate from the newest CA in OPENBAO_CACERT
        #[arg(long, requires = "url")]
        check: bool,
    },
}

impl Command {
    pub async fn run(self, location: &Location, login: &Login) -> Result<ExitCode> {
        let Self::RotateCerts { prepare, dry_run, url, check } = self;
        if let Err(status) = location.check_target(&url) {
            return Ok(status);
        }
        if !url.is_empty() {
            let given = settings_from_env().urls(&url).build()?;
            let certificates = HostCertificates::look_through(&login.track(connect(&url).await?), &given).await?;
            print(&certificates.to_string())?;
            if !check {
                print(&certificates.next_step())?;
            }
            let is_well = if check { certificates.is_new() } else { certificates.is_trusted() };
            return Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        let cluster = Cluster::open(location.folder()?)?;
        let plan = plan(&cluster, prepare);
        if dry_run {
            print(&plan)?;
            return Ok(ExitCode::SUCCESS);
        }
        eprint_line(plan.trim_end());
        if prepare {
            cluster.add_ca(&print_step).await?;
        } else {
            cluster.rotate_certificates(&print_step).await?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn plan(cluster: &Cluster, prepare: bool) -> String {
    let first = "1. add a new CA to ca.crt, so that clients trust the old one and the new one\n";
    if prepare {
        return format!(
            "{first}This usually takes 1 s. Then restart applications that read ca.crt only at startup, and run \
             `rotate-certs` to finish.\n"
        );
    }
    let nodes: Vec<String> = cluster.nodes().map(|(id, _)| id.to_string()).collect();
    format!(
        "{first}2. issue certificates from the new CA to {}, one by one, without a restart\n\
         3. remove the old CA from ca.crt\n\
         This usually takes 10 s. baokit clients reload ca.crt automatically; if others don't, start with --prepare.\n",
        nodes.join(", ")
    )
}
