//! The `add`, `replace`, `remove` and `upgrade` commands, for local and remote clusters.

use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args, CommandFactory, Subcommand, error::ErrorKind};
use ha_cluster::{Change, Cluster, Members, NodeId, Result, connect};

use crate::cli::login::Login;
use crate::{Cli, Location, NodeArg, eprint_line, print, print_step};

#[derive(Subcommand)]
pub enum Command {
    /// Add a node, and wait until it is a voter
    Add {
        /// With --url: the new node's host, such as openbao-4.internal, or its address
        #[arg(requires = "url")]
        host: Option<String>,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// Replace a node with a new one that has the same name and ports; works even if its data is corrupt or lost
    Replace {
        /// A node name such as node-1, or leader; with --url, a member ID
        node: String,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// Remove a node from the cluster
    Remove {
        /// A node name such as node-1, or leader; with --url, a member ID
        node: String,
        #[command(flatten)]
        how: ChangeArgs,
    },
    /// Upgrade OpenBao one node at a time, the leader last; resumes an interrupted upgrade
    Upgrade {
        /// The version, such as 2.7.2 [default: the newest one installed]
        #[arg(long)]
        version: Option<String>,
        #[command(flatten)]
        how: ChangeArgs,
    },
}

#[derive(Args)]
pub struct ChangeArgs {
    /// Check everything and show the plan, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Use a remote cluster: node or load balancer addresses, with the credential in OPENBAO_*. `remove` acts on it
    /// directly; the other commands print what to run on each host
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    url: Vec<String>,
    /// With --url: check the result after you have run the printed commands
    #[arg(long, requires = "url", conflicts_with = "dry_run")]
    check: bool,
}

impl Command {
    pub async fn run(self, location: &Location, login: &Login) -> Result<ExitCode> {
        let (Self::Add { how, .. } | Self::Replace { how, .. } | Self::Remove { how, .. } | Self::Upgrade { how, .. }) =
            &self;
        if let Err(status) = location.check_target(&how.url) {
            return Ok(status);
        }
        if !how.url.is_empty() {
            print(&self.on_hosts(how, login).await?)?;
            return Ok(ExitCode::SUCCESS);
        }
        let mut cluster = Cluster::open(location.folder()?)?;
        let change = match &self {
            Self::Add { .. } => Change::Add,
            Self::Replace { node, .. } => Change::Replace(find(node, &cluster).await?),
            Self::Remove { node, .. } => Change::Remove(find(node, &cluster).await?),
            Self::Upgrade { version, .. } => Change::Upgrade(version.clone()),
        };
        let plan = cluster.plan(&change).await?;
        if plan.is_empty() {
            print(&format!("nothing to do: all nodes run OpenBao {}\n", cluster.version()))?;
        } else if how.dry_run {
            print(&plan.to_string())?;
        } else {
            eprint_line(plan.to_string().trim_end());
            cluster.change(&change, &print_step).await?;
            print(&cluster.status().await?.to_string())?;
        }
        Ok(ExitCode::SUCCESS)
    }

    async fn on_hosts(&self, how: &ChangeArgs, login: &Login) -> Result<String> {
        let members = Members::look(login.track(connect(&how.url).await?)).await?;
        match self {
            Self::Add { host: Some(host), .. } if how.check => members.check(Some(Members::id_on(host)), None),
            Self::Add { host: Some(host), .. } => members.to_add(host),
            Self::Add { host: None, .. } => {
                usage_error(ErrorKind::MissingRequiredArgument, "specify the new node's host")
            }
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
            Self::Upgrade { version: None, .. } => {
                usage_error(ErrorKind::MissingRequiredArgument, "specify the new --version")
            }
        }
    }
}

async fn find(node: &str, cluster: &Cluster) -> Result<NodeId> {
    match NodeArg::from_str(node) {
        Ok(which) => which.find(cluster).await,
        Err(reason) => usage_error(ErrorKind::InvalidValue, &format!("{node:?} is not a node: {reason}")),
    }
}

/// Exits with a usage error in clap's format.
fn usage_error(kind: ErrorKind, text: &str) -> ! {
    Cli::command().error(kind, text).exit()
}
