//! The ha-cluster command line.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;

use clap::{Args, Parser, Subcommand, ValueEnum};
use ha_cluster::{Cluster, Error, NodeId, Options, Outcome, Reach, Result, Step};

use crate::cli::login::Login;

mod cli {
    pub mod address;
    pub mod backup;
    pub mod certificates;
    pub mod doctor;
    pub mod login;
    pub mod members;
}

/// The default cluster name.
const DEFAULT: &str = "default";

/// Runs a real OpenBao cluster locally: Raft nodes with TLS behind HAProxy.
#[derive(Parser)]
#[command(name = "ha-cluster", after_help = AFTER)]
struct Cli {
    #[command(flatten)]
    location: Location,
    #[command(subcommand)]
    command: Command,
}

const AFTER: &str = "\
The exit status is 0 on success, 1 on failure (for `status`: if the cluster is not healthy), and 2 for invalid \
arguments.

  eval \"$(ha-cluster env)\" && cargo run -p quickstart

Set BAO_BIN and HAPROXY_BIN to override the binaries found on PATH.";

#[derive(Args)]
struct Location {
    /// The cluster's name; its folder is baokit/ha-cluster/NAME under $XDG_STATE_HOME or $HOME/.local/state [default:
    /// default]
    #[arg(long, global = true)]
    name: Option<String>,
    /// The cluster's folder, instead of a name
    #[arg(long, global = true, conflicts_with = "name")]
    dir: Option<PathBuf>,
}

#[derive(Subcommand)]
enum Command {
    /// Start or repair the cluster, and print the environment for a client
    Up {
        /// The number of nodes [default: 3]
        #[arg(long, value_parser = ["3", "5"])]
        nodes: Option<String>,
        /// The OpenBao version, such as 2.7.2 or 2.6.2 [default: that of BAO_BIN or PATH, otherwise 2.7.2]
        #[arg(long)]
        version: Option<String>,
        /// The load balancer's port; node N uses this port + 10*N and the next one [default: free ports]
        #[arg(long)]
        port_base: Option<u16>,
        /// Create the cluster without HAProxy; clients get the nodes' addresses
        #[arg(long)]
        no_balancer: bool,
    },
    /// Show the status of the nodes and the load balancer; exits with 0 only if the cluster is healthy
    Status {
        #[arg(long, value_enum, default_value_t)]
        format: StatusFormat,
    },
    /// Print the environment for a client: address, CA, and the AppRole credential
    Env {
        #[arg(long, value_enum, default_value_t)]
        format: EnvironmentFormat,
        /// Print the node addresses instead of the load balancer's
        #[arg(long)]
        nodes: bool,
    },
    /// Kill a node (SIGKILL); `up` restarts it
    Kill { node: NodeArg },
    /// Pause a node (SIGSTOP): it accepts connections but never responds
    Stop { node: NodeArg },
    /// Resume a paused node (SIGCONT)
    Continue { node: NodeArg },
    /// Make the leader step down
    StepDown,
    /// Show the last log lines of one node, or of all nodes and the load balancer
    Logs {
        node: Option<NodeArg>,
        /// The number of lines per log
        #[arg(long, default_value_t = 50)]
        lines: usize,
    },
    /// Stop all processes; the data is kept for the next `up`
    Down {
        /// Also delete the cluster's files, including all secrets
        #[arg(long)]
        delete_data: bool,
    },
    #[command(flatten)]
    Members(cli::members::Command),
    #[command(flatten)]
    Certificates(cli::certificates::Command),
    #[command(flatten)]
    Backup(cli::backup::Command),
    #[command(flatten)]
    Doctor(cli::doctor::Command),
}

#[derive(Clone, Copy, Default, ValueEnum)]
enum EnvironmentFormat {
    /// Commands for a shell's eval
    #[default]
    Shell,
    /// A JSON object
    Json,
}

#[derive(Clone, Copy, Default, ValueEnum)]
enum StatusFormat {
    /// A human-readable table
    #[default]
    Table,
    /// A JSON object
    Json,
}

/// A node argument: a node name or `leader`.
#[derive(Clone, Copy)]
enum NodeArg {
    Node(NodeId),
    Leader,
}

impl FromStr for NodeArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "leader" => Ok(Self::Leader),
            _ => text.parse().map(Self::Node).map_err(|_| "expected node-1, node-2 and so on, or leader".to_owned()),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Cli { location, command } = Cli::parse();
    let login = Login::default();
    let result = run(&location, &login, command).await;
    login.log_out().await;
    match result {
        Ok(status) => status,
        Err(error) => {
            eprint_line(&format!("ha-cluster: {error}"));
            if error.is_usage() { ExitCode::from(2) } else { ExitCode::FAILURE }
        }
    }
}

async fn run(location: &Location, login: &Login, command: Command) -> Result<ExitCode> {
    // Commands with --url need no folder, and a systemd unit may have no HOME to derive one from.
    let open = || Cluster::open(location.folder()?);
    match command {
        Command::Up { nodes, version, port_base, no_balancer } => {
            let nodes = nodes.and_then(|nodes| nodes.parse().ok());
            let options = Options { name: location.name_of_cluster(), nodes, version, port_base, no_balancer };
            let cluster = Cluster::up(&location.folder()?, &options, &print_step).await?;
            print(&cluster.environment(Reach::Balancer)?.to_shell())?;
        }
        Command::Status { format } => {
            let status = open()?.status().await?;
            match format {
                StatusFormat::Table => print(&status.to_string())?,
                StatusFormat::Json => print(&status.to_json()?)?,
            }
            return Ok(if status.is_healthy() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        Command::Env { format, nodes } => {
            let environment = open()?.environment(if nodes { Reach::Nodes } else { Reach::Balancer })?;
            print(&match format {
                EnvironmentFormat::Shell => environment.to_shell(),
                EnvironmentFormat::Json => environment.to_json(),
            })?;
        }
        Command::Kill { node } => {
            let cluster = open()?;
            let id = node.find(&cluster).await?;
            cluster.kill(id).await?;
            print(&format!("killed {id}; `up` restarts it\n"))?;
        }
        Command::Stop { node } => {
            let cluster = open()?;
            let id = node.find(&cluster).await?;
            cluster.stop(id).await?;
            print(&format!("stopped {id}; `continue {id}` resumes it\n"))?;
        }
        Command::Continue { node } => {
            let cluster = open()?;
            let id = node.find(&cluster).await?;
            cluster.continue_(id).await?;
            print(&format!("resumed {id}\n"))?;
        }
        Command::StepDown => {
            let (before, after) = open()?.step_down().await?;
            print(&format!("{before} stepped down; {after} is the leader\n"))?;
        }
        Command::Logs { node, lines } => logs(&open()?, node, lines).await?,
        Command::Down { delete_data } => {
            let left = open()?.down(delete_data).await?;
            let text =
                if delete_data { "the cluster is down and its files are removed" } else { "the cluster is down" };
            print(&format!("{text}\n"))?;
            for path in left {
                print(&format!("kept a file that doesn't belong to the cluster: {}\n", path.display()))?;
            }
        }
        Command::Members(command) => return command.run(location, login).await,
        Command::Certificates(command) => return command.run(location, login).await,
        Command::Backup(command) => return command.run(location, login).await,
        Command::Doctor(command) => return command.run(location, login).await,
    }
    Ok(ExitCode::SUCCESS)
}

impl Location {
    fn folder(&self) -> Result<PathBuf> {
        match &self.dir {
            Some(dir) => Ok(dir.clone()),
            None => Cluster::folder_of(self.name.as_deref().unwrap_or(DEFAULT)),
        }
    }

    /// Names the practice cluster if a command that also accepts `--url` is about to use it.
    ///
    /// Reports an error and returns the exit status if the environment points to another cluster, and neither `--name`
    /// nor `--dir` chose this one. Otherwise a forgotten `--url` would replace a backup with the practice cluster's.
    fn check_target(&self, urls: &[String]) -> Result<(), ExitCode> {
        let Some(cluster) = self.folder().and_then(Cluster::open).ok().filter(|_| urls.is_empty()) else {
            return Ok(());
        };
        let other = cli::address::variable_for_other_cluster(&cluster);
        let is_chosen = self.name.is_some() || self.dir.is_some();
        if let Some(variable) = other
            && !is_chosen
        {
            let error = Error::new(
                format!("{variable} points to another cluster, but without --url this command uses the practice one"),
                format!("pass --url \"${variable}\", or --name {DEFAULT} for the practice cluster"),
            );
            eprint_line(&format!("ha-cluster: {error}"));
            return Err(ExitCode::from(2));
        }
        eprint_line(&format!("using the practice cluster {} in {}", cluster.name(), cluster.path().display()));
        if let Some(variable) = other {
            eprint_line(&format!(
                "warning: {variable} points to another cluster, and ha-cluster ignores it. To use that one, pass \
                 --url \"${variable}\""
            ));
        }
        Ok(())
    }

    /// Returns the cluster's name, or `None` with `--dir`, which doesn't imply a name.
    fn name_of_cluster(&self) -> Option<String> {
        if self.dir.is_some() { None } else { Some(self.name.clone().unwrap_or_else(|| DEFAULT.to_owned())) }
    }
}

impl NodeArg {
    async fn find(self, cluster: &Cluster) -> Result<NodeId> {
        match self {
            Self::Node(id) => Ok(id),
            Self::Leader => cluster.leader().await,
        }
    }
}

/// Prints progress to stderr, keeping stdout for machine-readable output.
fn print_step(step: &Step<'_>) {
    let mark = match step.outcome {
        Outcome::Changed => "done",
        Outcome::Unchanged => "ok",
        Outcome::Waiting => "...",
    };
    eprint_line(&format!("{mark:>6}  {:<13}  {}", step.name, step.text));
}

/// Like `eprintln!`, but ignores write errors, so that a closed pipe or a full disk doesn't abort the command.
fn eprint_line(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

async fn logs(cluster: &Cluster, node: Option<NodeArg>, lines: usize) -> Result<()> {
    let files = match node {
        Some(which) => vec![cluster.log_file(which.find(cluster).await?)?],
        None => {
            let nodes = cluster.nodes().map(|(id, _)| cluster.log_file(id));
            nodes.chain([Ok(cluster.balancer_log_file())]).collect::<Result<_>>()?
        }
    };
    for file in files {
        let text = last_lines(&file, lines)?;
        print(&format!("==> {} <==\n{text}", file.display()))?;
    }
    Ok(())
}

fn last_lines(path: &Path, lines: usize) -> Result<String> {
    match File::open(path).and_then(|file| tail(file, lines)) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok("(nothing yet)\n".to_owned()),
        Err(error) => {
            let next = "check its owner and permissions";
            Err(Error::new(format!("could not read {}: {error}", path.display()), next))
        }
    }
}

/// Returns the last lines of a file, reading backwards because logs can be large.
fn tail(mut file: impl Read + Seek, lines: usize) -> io::Result<Vec<u8>> {
    const BLOCK: u64 = 64 * 1024;
    let mut start = file.seek(SeekFrom::End(0))?;
    let mut end = Vec::new();
    let begin_of_lines = loop {
        // A trailing line feed doesn't start a new line.
        let feeds = end.iter().enumerate().rev().skip(1).filter(|(_, byte)| **byte == b'\n');
        match feeds.map(|(at, _)| at + 1).nth(lines.saturating_sub(1)) {
            _ if lines == 0 => break end.len(),
            Some(at) => break at,
            None if start == 0 => break 0,
            None => {}
        }
        let length = start.min(BLOCK.max(end.len() as u64));
        start -= length;
        file.seek(SeekFrom::Start(start))?;
        let mut block = Vec::new();
        file.by_ref().take(length).read_to_end(&mut block)?;
        block.append(&mut end);
        end = block;
    };
    let mut text = end.split_off(begin_of_lines);
    if text.last().is_some_and(|last| *last != b'\n') {
        text.push(b'\n');
    }
    Ok(text)
}

/// Like `print!`, but ignores a broken pipe (`| head`).
fn print(text: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Error::new(format!("could not write the output: {error}"), "check where stdout is redirected"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

    use super::*;
    use std::io::Cursor;

    #[test]
    fn tail_matches_last_lines_of_full_text() {
        let long: String = (0..40_000).map(|number| format!("line {number}\n")).collect();
        for text in ["", "\n", "a", "a\n", "a\nb", "\n\na\n", &long, &format!("{long}{}", "x".repeat(200_000))] {
            let all: Vec<&str> = text.lines().collect();
            for lines in [0, 1, 2, 3, 30_000, 100_000] {
                let last = all.iter().skip(all.len().saturating_sub(lines));
                let expected: String = last.map(|line| format!("{line}\n")).collect();
                let found = tail(Cursor::new(text), lines).unwrap();
                assert!(found == expected.as_bytes(), "{lines} of {} bytes", text.len());
            }
        }
    }

    #[test]
    fn tail_reads_only_end_of_large_log() {
        /// Counts the bytes read.
        struct Counted(Cursor<Vec<u8>>, usize);
        impl Read for Counted {
            fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
                let read = self.0.read(into)?;
                self.1 += read;
                Ok(read)
            }
        }
        impl Seek for Counted {
            fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
                self.0.seek(to)
            }
        }
        let mut log = Counted(Cursor::new(b"a line of a log\n".repeat(1_000_000)), 0);
        assert_eq!(tail(&mut log, 50).unwrap().len(), 50 * 16);
        assert!(log.1 <= 64 * 1024, "{}", log.1);
    }
}
