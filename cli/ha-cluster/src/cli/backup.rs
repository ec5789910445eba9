//! The `snapshot`, `restore` and `autopilot` commands.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use baokit::Client;
use clap::{Args, Subcommand};
use ha_cluster::{
    Autopilot, Cluster, Error, Options, Restore, RestoreOptions, Result, Snapshot, connect, connect_to_leader,
};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep_until};

use crate::cli::login::Login;
use crate::{Location, StatusFormat, eprint_line, print, print_step};

/// The delay before a failed snapshot is retried.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// The longest interval between snapshots. Adding a much longer one to the clock would overflow.
const MAX_INTERVAL: Duration = Duration::from_secs(u32::MAX as u64 * 24 * 60 * 60);

#[derive(Subcommand)]
pub enum Command {
    /// Save a snapshot from the leader, and print its path
    Snapshot {
        /// The output file, or a folder for timestamped snapshots [default: NAME.snapshots next to the cluster's
        /// folder]
        path: Option<PathBuf>,
        /// Repeat at this interval until stopped: 30m, 1h30m, 1d. A failed snapshot is retried after a minute
        #[arg(long, value_parser = interval)]
        every: Option<Duration>,
        /// Keep the newest N snapshots in the folder, and delete older ones that this command created
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
        keep: Option<u16>,
        #[command(flatten)]
        hosts: Hosts,
    },
    /// Restore a snapshot into the existing cluster or a new one
    Restore {
        file: PathBuf,
        /// The old keys.json, or its folder. For a new cluster, put the old ca.crt and ca.key next to it
        #[arg(long, value_name = "PATH")]
        keys: Option<PathBuf>,
        /// With --url: accept another cluster's snapshot without its keys. You must then unseal the nodes manually
        #[arg(long, requires = "url")]
        force: bool,
        /// Check everything and show the plan, but change nothing
        #[arg(long)]
        dry_run: bool,
        /// For a new cluster: the load balancer's port [default: the old one]
        #[arg(long, conflicts_with = "url")]
        port_base: Option<u16>,
        /// For a new cluster: the OpenBao version [default: as for `up`]
        #[arg(long, conflicts_with = "url")]
        version: Option<String>,
        #[command(flatten)]
        hosts: Hosts,
    },
    /// Show each node's lag and how many nodes may fail; exits with 0 only if all nodes are healthy
    Autopilot {
        #[arg(long, value_enum, default_value_t)]
        format: StatusFormat,
        #[command(flatten)]
        hosts: Hosts,
    },
}

/// The `--url` option, which selects a remote cluster.
#[derive(Args)]
pub struct Hosts {
    /// Use a remote cluster: comma-separated node or load balancer addresses. OPENBAO_TOKEN, OPENBAO_CACERT and the
    /// other baokit settings apply
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub url: Vec<String>,
}

impl Hosts {
    /// Returns an operator client for the remote cluster, or for the local one if no URL was given.
    async fn client(&self, location: &Location) -> Result<Client> {
        if self.url.is_empty() { Cluster::open(location.folder()?)?.operator() } else { connect(&self.url).await }
    }

    /// Like [`Self::client`], but a remote client may reach only the leader.
    async fn leader_client(&self, location: &Location) -> Result<Client> {
        if self.url.is_empty() { self.client(location).await } else { connect_to_leader(&self.url).await }
    }
}

impl Command {
    pub async fn run(self, location: &Location, login: &Login) -> Result<ExitCode> {
        let (Self::Snapshot { hosts, .. } | Self::Restore { hosts, .. } | Self::Autopilot { hosts, .. }) = &self;
        if let Err(status) = location.check_target(&hosts.url) {
            return Ok(status);
        }
        match self {
            Self::Snapshot { path, every, keep, hosts } => {
                let path = match path {
                    Some(path) => path,
                    None if hosts.url.is_empty() => Cluster::open(location.folder()?)?.snapshots().join(""),
                    None => return Ok(usage_error("--url needs a file or a folder for the snapshot")),
                };
                // The trailing slash keeps the path a folder even if the folder is moved away later.
                let path = if path.is_dir() { path.join("") } else { path };
                let is_folder = path.as_os_str().as_encoded_bytes().ends_with(b"/");
                if keep.is_some() && !is_folder {
                    return Ok(usage_error("--keep needs a folder; end the path with a slash to create one"));
                }
                if every.is_some() && !is_folder {
                    eprint_line("warning: each snapshot replaces this file; to keep them, end the path with a slash");
                }
                let stopped = shutdown_signal()?;
                let work = async {
                    let Some(every) = every else {
                        return delete_older(&save(&hosts, location, login, &path).await?, keep);
                    };
                    // Fail immediately on invalid settings instead of retrying.
                    hosts.leader_client(location).await?;
                    let save_and_log_out = async || {
                        let saved = save(&hosts, location, login, &path).await;
                        login.log_out().await;
                        saved
                    };
                    repeat(every, save_and_log_out, keep).await
                };
                tokio::select! {
                    done = work => done?,
                    // Dropping `work` deletes the partial file.
                    () = stopped => {
                        if every.is_none() {
                            return Err(Error::new("interrupted; no snapshot was saved", "run the command again"));
                        }
                    }
                }
            }
            Self::Restore { file, keys, force, dry_run, port_base, version, hosts } => {
                let cluster = Options { name: location.name_of_cluster(), port_base, version, ..Options::default() };
                let options = RestoreOptions { keys, force, cluster };
                let restore = if hosts.url.is_empty() {
                    Restore::prepare(location.folder()?, file, &options).await?
                } else {
                    Restore::over_api(login.track(connect(&hosts.url).await?), file, &options).await?
                };
                eprint_line(restore.to_string().trim_end());
                if !dry_run {
                    restore.run(&print_step).await?;
                }
            }
            Self::Autopilot { format, hosts } => {
                let autopilot = Autopilot::look(&login.track(hosts.client(location).await?)).await?;
                print(&match format {
                    StatusFormat::Table => autopilot.to_string(),
                    StatusFormat::Json => autopilot.to_json()?,
                })?;
                return Ok(if autopilot.healthy { ExitCode::SUCCESS } else { ExitCode::FAILURE });
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Reports an invalid combination of arguments, and returns exit status 2.
fn usage_error(what: &str) -> ExitCode {
    eprint_line(&format!("ha-cluster: {what}"));
    ExitCode::from(2)
}

async fn save(hosts: &Hosts, location: &Location, login: &Login, path: &Path) -> Result<Snapshot> {
    let snapshot = Snapshot::save(&login.track(hosts.leader_client(location).await?), path).await?;
    print(&format!("{}\n", snapshot.path.display()))?;
    Ok(snapshot)
}

fn delete_older(snapshot: &Snapshot, keep: Option<u16>) -> Result<()> {
    for path in keep.map_or_else(|| Ok(Vec::new()), |keep| snapshot.delete_older(keep.into()))? {
        eprint_line(&format!("deleted {}", path.display()));
    }
    Ok(())
}

/// Saves a snapshot at each interval. A failure is reported and retried after at most [`RETRY_DELAY`].
async fn repeat(every: Duration, save: impl AsyncFn() -> Result<Snapshot>, keep: Option<u16>) -> Result<()> {
    loop {
        let started = Instant::now();
        let pause = match save().await {
            Ok(snapshot) => {
                // Keep the normal interval if pruning fails: an early retry would only fill the disk.
                if let Err(error) = delete_older(&snapshot, keep) {
                    eprint_line(&format!("ha-cluster: {error}"));
                }
                every
            }
            Err(error) => {
                let pause = every.min(RETRY_DELAY);
                eprint_line(&format!("ha-cluster: snapshot failed, retrying in {} s: {error}", pause.as_secs()));
                pause
            }
        };
        sleep_until(started + pause).await;
    }
}

/// Resolves on SIGTERM or SIGINT. PID 1 in a container ignores these signals unless it handles them.
fn shutdown_signal() -> Result<impl Future<Output = ()>> {
    let listen = |kind| {
        signal(kind).map_err(|error| Error::new(format!("could not install a signal handler: {error}"), "omit --every"))
    };
    let (mut terminate, mut interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Parses an interval of whole seconds, such as `90s`, `1h30m` or `1d`.
fn interval(text: &str) -> Result<Duration, &'static str> {
    // humantime reads `30M` as months, so a typo for minutes would stop the snapshots for years.
    if text.contains('M') {
        return Err("M is ambiguous: use m for minutes, or d for days");
    }
    let interval = baokit::config::parse::period(text.strip_prefix('+').unwrap_or(text))
        .ok_or("expected numbers with units, such as 90s, 30m, 1h30m or 1d")?;
    if interval.is_zero() || interval.subsec_nanos() != 0 {
        return Err("expected whole seconds, and at least 1s");
    }
    if interval > MAX_INTERVAL {
        return Err("the interval is too long: use a shorter one, such as 1d");
    }
    Ok(interval)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_accepts_single_and_combined_units() {
        let cases = [("90s", 90), ("30m", 1800), ("+1h", 3600), ("01h", 3600), ("1h30m", 5400), ("7d", 604_800)];
        for (text, seconds) in cases {
            assert_eq!(interval(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
    }

    #[test]
    fn interval_rejects_zero_months_and_fractions_of_a_second() {
        for text in ["", "1", "h", "0", "0s", "-1h", "30M", "1h30M", "500ms", "1.5s", "18446744073709551615s"] {
            assert!(interval(text).is_err(), "{text}");
        }
    }
}
