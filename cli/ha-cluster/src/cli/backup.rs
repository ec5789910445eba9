//! The commands that save and restore a cluster, and say how many nodes may fail.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use baokit::Client;
use clap::{Args, Subcommand};
use ha_cluster::{Autopilot, Cluster, Error, Options, Restore, RestoreOptions, Result, Snapshot, connect};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep_until};

use crate::{Place, StatusFormat, print, show, tell};

/// When a snapshot is tried again that failed.
const AGAIN: Duration = Duration::from_secs(60);

#[derive(Subcommand)]
pub enum Command {
    /// Save a snapshot from the leader, and print its path
    Snapshot {
        /// A file, or a folder in which the snapshot gets a name with the time [default: the folder NAME.snapshots beside
        /// the cluster's]
        path: Option<PathBuf>,
        /// Repeat it until the program is stopped: 30m, 1h, 1d. A snapshot that fails is tried again after a minute
        #[arg(long, value_parser = duration)]
        every: Option<Duration>,
        /// Keep the newest N snapshots in the folder, and delete older ones that this command made
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
        keep: Option<u16>,
        #[command(flatten)]
        hosts: Hosts,
    },
    /// Restore a snapshot, into the cluster or into a new one
    Restore {
        file: PathBuf,
        /// The old keys.json, or the folder with it. For a new cluster, the old ca.crt and ca.key lie beside it
        #[arg(long, value_name = "PATH")]
        keys: Option<PathBuf>,
        /// With --url: accept another cluster's snapshot without its keys. People unseal the nodes afterwards
        #[arg(long, requires = "url")]
        force: bool,
        /// Check everything and show the plan, but change nothing
        #[arg(long)]
        dry_run: bool,
        /// For a new cluster: the load balancer's port [default: the old one]
        #[arg(long, conflicts_with = "url")]
        port_base: Option<u16>,
        /// For a new cluster: the version of OpenBao [default: as for `up`]
        #[arg(long, conflicts_with = "url")]
        version: Option<String>,
        #[command(flatten)]
        hosts: Hosts,
    },
    /// Show each node's lag, and how many nodes may fail; the exit status says whether all are well
    Autopilot {
        #[arg(long, value_enum, default_value_t)]
        format: StatusFormat,
        #[command(flatten)]
        hosts: Hosts,
    },
}

/// A cluster on other hosts.
#[derive(Args)]
pub struct Hosts {
    /// A cluster on other hosts: the address of a node or a load balancer, or several with commas. OPENBAO_TOKEN,
    /// OPENBAO_CACERT and so on are used as by every baokit client
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub url: Vec<String>,
}

impl Hosts {
    /// A client of these hosts, or else of this machine's cluster, with the rights of an operator.
    async fn client(&self, place: &Place) -> Result<Client> {
        if self.url.is_empty() { Cluster::open(place.folder()?)?.operator() } else { connect(&self.url).await }
    }
}

impl Command {
    pub async fn run(self, place: &Place) -> Result<ExitCode> {
        match self {
            Self::Snapshot { path, every, keep, hosts } => {
                let path = match path {
                    Some(path) => path,
                    None if hosts.url.is_empty() => Cluster::open(place.folder()?)?.snapshots().join(""),
                    None => return Ok(wrong("--url needs a file or a folder for the snapshot")),
                };
                // A folder stays one if it is moved away meanwhile.
                let path = if path.is_dir() { path.join("") } else { path };
                if keep.is_some() && !path.as_os_str().as_encoded_bytes().ends_with(b"/") {
                    return Ok(wrong("--keep needs a folder; end the path with a slash to make one"));
                }
                let stopped = stopped()?;
                let work = async {
                    let Some(every) = every else {
                        return delete_older(&save(&hosts, place, &path).await?, keep);
                    };
                    // Wrong settings end it at once.
                    hosts.client(place).await?;
                    repeat(every, async || save(&hosts, place, &path).await, keep).await
                };
                tokio::select! {
                    done = work => done?,
                    // The file that was begun goes away with the work.
                    () = stopped => {
                        if every.is_none() {
                            return Err(Error::new("stopped, and no snapshot was saved", "run the command again"));
                        }
                    }
                }
            }
            Self::Restore { file, keys, force, dry_run, port_base, version, hosts } => {
                let cluster = Options { name: place.name_of_cluster(), port_base, version, ..Options::default() };
                let options = RestoreOptions { keys, force, cluster };
                let restore = if hosts.url.is_empty() {
                    Restore::prepare(place.folder()?, file, &options).await?
                } else {
                    Restore::over_api(connect(&hosts.url).await?, file, &options).await?
                };
                tell(restore.to_string().trim_end());
                if !dry_run {
                    restore.run(&show).await?;
                }
            }
            Self::Autopilot { format, hosts } => {
                let autopilot = Autopilot::look(&hosts.client(place).await?).await?;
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

/// Arguments that don't fit together.
fn wrong(what: &str) -> ExitCode {
    tell(&format!("ha-cluster: {what}"));
    ExitCode::from(2)
}

async fn save(hosts: &Hosts, place: &Place, path: &Path) -> Result<Snapshot> {
    let snapshot = Snapshot::save(&hosts.client(place).await?, path).await?;
    print(&format!("{}\n", snapshot.path.display()))?;
    Ok(snapshot)
}

fn delete_older(snapshot: &Snapshot, keep: Option<u16>) -> Result<()> {
    for path in keep.map_or_else(|| Ok(Vec::new()), |keep| snapshot.delete_older(keep.into()))? {
        tell(&format!("deleted {}", path.display()));
    }
    Ok(())
}

/// Saves snapshots again and again. A failure is reported, and tried again soon.
async fn repeat(every: Duration, save: impl AsyncFn() -> Result<Snapshot>, keep: Option<u16>) -> Result<()> {
    loop {
        let begun = Instant::now();
        let pause = match save().await {
            Ok(snapshot) => {
                // The snapshot is there all the same. Another one soon would only fill the disk.
                if let Err(error) = delete_older(&snapshot, keep) {
                    tell(&format!("ha-cluster: {error}"));
                }
                every
            }
            Err(error) => {
                let pause = every.min(AGAIN);
                tell(&format!("ha-cluster: no snapshot, next try in {} s: {error}", pause.as_secs()));
                pause
            }
        };
        sleep_until(begun + pause).await;
    }
}

/// Returns when the program is asked to end. In a container, the first process isn't ended otherwise.
fn stopped() -> Result<impl Future<Output = ()>> {
    let listen = |kind| signal(kind).map_err(|error| Error::new(format!("no signals: {error}"), "leave --every out"));
    let (mut terminate, mut interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// `90s`, `30m`, `1h` or `1d`.
fn duration(text: &str) -> Result<Duration, String> {
    let units = [("s", 1), ("m", 60), ("h", 60 * 60), ("d", 24 * 60 * 60)];
    let found =
        units.into_iter().find_map(|(unit, seconds)| Some((text.strip_suffix(unit)?.parse::<u32>().ok()?, seconds)));
    match found {
        Some((number @ 1.., seconds)) => Ok(Duration::from_secs(u64::from(number) * seconds)),
        _ => Err("write a number and its unit, such as 90s, 30m, 1h or 1d".to_owned()),
    }
}
