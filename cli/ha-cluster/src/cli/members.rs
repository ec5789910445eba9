//! The commands that change which nodes a cluster has, and their versions: of the one on this machine, or on real hosts.

use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args, CommandFactory, Subcommand, error::ErrorKind};
use ha_cluster::{Change, Cluster, Members, NodeId, Result, connect};

use crate::{Cli, Place, Which, print, show, tell};

#[derive(Subcommand)]
pub enum Command {
    /// Add a node, and wait until it votes
    Add {
        /// With --url: the new node's host, such as openbao-4.internal
        #[arg(requires = "url")]
        host: Option<String>,
        #[command(flatten)]
        how: How,
    },
    /// Put a new node in the place of one, with the same name and ports; its data may be broken or lost
    Replace {
        /// node-1 and so on, or leader; with --url, a member's id
        node: String,
        #[command(flatten)]
        how: How,
    },
    /// Remove a node from the cluster
    Remove {
        /// node-1 and so on, or leader; with --url, a member's id
        node: String,
        #[command(flatten)]
        how: How,
    },
    /// Bring all nodes to a newer OpenBao, one by one, the leader last; continues an upgrade that was interrupted
    Upgrade {
        /// The version, such as 2.7.2 [default: the newest that is found]
        #[arg(long)]
        version: Option<String>,
        #[command(flatten)]
        how: How,
    },
}

#[derive(Args)]
pub struct How {
    /// Check everything and show the plan, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// A cluster on other hosts, by the addresses of its nodes or of a load balancer, with the credential in OPENBAO_*.
    /// `remove` works there; the others print the commands for each host
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    url: Vec<String>,
    /// With --url: check the result, after you ran the commands
    #[arg(long, requires = "url", conflicts_with = "dry_run")]
    check: bool,
}

impl Command {
    pub async fn run(self, place: &Place) -> Result<ExitCode> {
        let (Self::Add { how, .. } | Self::Replace { how, .. } | Self::Remove { how, .. } | Self::Upgrade { how, .. }) =
            &self;
        if !how.url.is_empty() {
            print(&self.on_hosts(how).await?)?;
            return Ok(ExitCode::SUCCESS);
        }
        let mut cluster = Cluster::open(place.folder()?)?;
        let change = match &self {
            Self::Add { .. } => Change::Add,
            Self::Replace { node, .. } => Change::Replace(find(node, &cluster).await?),
            Self::Remove { node, .. } => Change::Remove(find(node, &cluster).await?),
            Self::Upgrade { version, .. } => Change::Upgrade(version.clone()),
        };
        let plan = cluster.plan(&change).await?;
        if plan.is_empty() {
            print(&format!("nothing to do: all nodes have OpenBao {}\n", cluster.version()))?;
        } else if how.dry_run {
            print(&plan.to_string())?;
        } else {
            tell(plan.to_string().trim_end());
            cluster.change(&change, &show).await?;
            print(&cluster.status().await?.to_string())?;
        }
        Ok(ExitCode::SUCCESS)
    }

    async fn on_hosts(&self, how: &How) -> Result<String> {
        let members = Members::look(connect(&how.url).await?).await?;
        match self {
            Self::Add { host: Some(host), .. } if how.check => members.check(Some(Members::id_on(host)), None),
            Self::Add { host: Some(host), .. } => members.to_add(host),
            Self::Add { host: None, .. } => wrong(ErrorKind::MissingRequiredArgument, "name the new node's host"),
            Self::Replace { node, .. } if how.check => members.check(Some(node), None),
            Self::Replace { node, .. } => members.to_replace(node),
            Self::Remove { node, .. } if how.check => members.check_removed(node),
            Self::Remove { node, .. } if how.dry_run => {
                members.removable(node).await?;
                Ok(format!("{node} can be removed\n"))
            }
            Self::Remove { node, .. } => members.remove(node).await,
            Self::Upgrade { version, .. } if how.check => members.check(None, version.as_deref()),
            Self::Upgrade { version: Some(version), .. } => members.to_upgrade(version),
            Self::Upgrade { version: None, .. } => wrong(ErrorKind::MissingRequiredArgument, "name the new --version"),
        }
    }
}

async fn find(node: &str, cluster: &Cluster) -> Result<NodeId> {
    match Which::from_str(node) {
        Ok(which) => which.find(cluster).await,
        Err(reason) => wrong(ErrorKind::InvalidValue, &format!("{node:?} is no node: {reason}")),
    }
}

/// Ends the program as for every wrong argument.
fn wrong(kind: ErrorKind, text: &str) -> ! {
    Cli::command().error(kind, text).exit()
}
