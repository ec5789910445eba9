//! Runs one scenario and prints its statistics. Exits with 0 if there were no violations, 1 on a violation or error,
//! and 2 for invalid arguments.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use baokit_openbao::Version;
use chaos::{OutageKind, Report};
use clap::{Parser, Subcommand};
use ha_cluster::{Error, Result};

/// Runs baokit against a real cluster while injecting faults, and checks every result.
#[derive(Parser)]
#[command(name = "chaos", after_help = AFTER_HELP)]
struct Cli {
    /// The OpenBao version
    #[arg(long, global = true, default_value = "2.7.2", value_parser = version)]
    version: Version,
    /// Log baokit's requests and the injected faults to this file
    #[arg(long, global = true)]
    log: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

const AFTER_HELP: &str = "\
Each command creates a temporary cluster behind HAProxy and removes it afterwards. Progress goes to stderr, and a \
one-line summary to stdout. The exit status is 0 if there were no violations, 1 on a violation or error, and 2 for \
invalid arguments.";

#[derive(Subcommand)]
enum Command {
    /// Check read-after-write consistency over four routes
    Reads {
        /// Number of writes per route
        #[arg(long, default_value_t = 1000)]
        writes: u64,
    },
    /// Check read-after-write consistency through Traefik, HAProxy and Envoy, with a node sealed, dead, or one of each
    Proxies {
        /// Number of writes per load balancer and cluster state
        #[arg(long, default_value_t = 1000)]
        writes: u64,
        /// Number of nodes: 3 or 5. A three-node cluster only loses one at a time
        #[arg(long, default_value_t = 5)]
        nodes: u8,
    },
    /// Check with Porcupine that several processes see one linearizable store; needs OpenBao 2.7
    Shared {
        /// Number of calls per route
        #[arg(long, default_value_t = 5000)]
        calls: u64,
    },
    /// Check that one client's call sees the change that another has just made
    Sequences {
        /// Number of times that each sequence runs per route
        #[arg(long, default_value_t = 40)]
        times: usize,
    },
    /// Deadlock the leader with plain HTTP, and check that the same load through baokit doesn't
    Deadlock {
        /// Number of writes during baokit's reads
        #[arg(long, default_value_t = 500)]
        writes: u64,
    },
    /// Check that reads with a deadline of 2 s succeed while there is no leader
    Elections,
    /// Check that reads stay fresh while a rate limit on another mount throttles one; needs OpenBao 2.7
    Throttled,
    /// Check that reads through HAProxy stay fresh while a standby is cut off; needs OpenBao 2.7 and Linux
    Partition {
        /// Number of clients
        #[arg(long, default_value_t = 45)]
        readers: usize,
    },
    /// Repeatedly kill the leader (SIGKILL) under load
    Kills {
        /// Number of kills
        #[arg(long, default_value_t = 100)]
        kills: usize,
    },
    /// Repeatedly kill the leader under load from a client in another language; see tests/platforms/failover
    Driver {
        /// Number of kills
        #[arg(long, default_value_t = 5)]
        kills: usize,
        /// The driver's command
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
    /// Pause the leader until another is elected, then resume it during writes to destroyed secrets
    Pauses {
        /// Number of pauses
        #[arg(long, default_value_t = 20)]
        pauses: usize,
    },
    /// Inject a sequence of faults: kills, pauses, step-downs, seals, and cut or slow connections
    Mixed {
        /// Duration in minutes
        #[arg(long, default_value_t = 10.0)]
        minutes: f64,
    },
    /// Take down all nodes while clients keep starting operations
    Outage {
        /// Duration of the outage in seconds
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Operations started per second, split between two clients
        #[arg(long, default_value_t = 100)]
        rate: u64,
        /// How the nodes fail; runs one outage for each
        #[arg(long, value_enum, value_delimiter = ',', default_values = ["stopped", "killed"])]
        ways: Vec<OutageKind>,
    },
}

fn version(text: &str) -> Result<Version, String> {
    let known = Version::ALL.into_iter().find(|version| version.as_str() == text);
    known.ok_or_else(|| format!("supported versions are {}", Version::ALL.map(Version::as_str).join(" and ")))
}

#[tokio::main]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    match run(cli).await {
        Ok(report) => {
            println!("{}", report.summary);
            if report.is_clean() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => {
            eprintln!("chaos: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(cli: Cli) -> Result<Report> {
    if let Some(file) = &cli.log {
        chaos::log_to(file)?;
    }
    let nodes = if let Command::Proxies { nodes, .. } = cli.command { nodes } else { 3 };
    chaos::with_cluster(cli.version, nodes, async |cluster| match cli.command {
        Command::Reads { writes } => chaos::reads(cluster, writes).await,
        Command::Proxies { writes, .. } => chaos::proxies(cluster, writes).await,
        Command::Shared { calls } => chaos::shared(cluster, calls).await,
        Command::Sequences { times } => chaos::sequences(cluster, times).await,
        Command::Deadlock { writes } => chaos::deadlock(cluster, writes).await,
        Command::Elections => chaos::elections(cluster).await,
        Command::Throttled => chaos::throttled(cluster).await,
        Command::Partition { readers } => chaos::partition(cluster, readers).await,
        Command::Kills { kills } => chaos::shared_during(cluster, chaos::kills(cluster, kills)).await,
        Command::Driver { kills, command } => chaos::driver(cluster, &command, kills).await,
        Command::Pauses { pauses } => chaos::shared_during(cluster, chaos::pauses(cluster, pauses)).await,
        Command::Mixed { minutes } => {
            let length = Duration::try_from_secs_f64(minutes * 60.0);
            let length =
                length.map_err(|_| Error::new("--minutes is not a valid duration", "pass a number such as 0.5"))?;
            chaos::mixed(cluster, length).await
        }
        Command::Outage { seconds, rate, ways } => chaos::outage(cluster, seconds, rate, &ways).await,
    })
    .await
}
