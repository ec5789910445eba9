//! Holds the data gathered about a cluster and its clients' settings, and builds the report from it.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::config::Origin;
use crate::sys::{
    AuditDevice, AutopilotState, HaNode, Health, Mount, RaftConfiguration, SealStatus, SecretIdInfo, SnapshotVerifier,
    Token,
};

use super::certificate::Certificate;
use super::checks::{SNAPSHOT_BROKEN, SNAPSHOT_NONE, SNAPSHOT_OLD};
use super::settings::SettingsReport;
use super::{Finding, Report, Unchecked, access, cluster, settings, shell_quote};

/// The data gathered about a cluster and its clients' settings.
#[derive(Default)]
#[cfg_attr(test, derive(serde::Deserialize), serde(default, deny_unknown_fields))]
pub struct Facts {
    /// When the data was gathered, in Unix time.
    pub(super) now: i64,
    /// The client's configured nodes.
    pub(super) nodes: Vec<Node>,
    pub(super) certificates: Vec<Certificate>,
    /// Whether the server is HashiCorp Vault, whose version numbers overlap with OpenBao's.
    pub(super) is_vault: bool,
    /// Whether a node reported that there is no leader.
    pub(super) has_no_leader: bool,
    /// The errors of the requests that kept failing with OpenBao's "internal error".
    pub(super) internal_errors: Vec<String>,
    /// Each consistency header that a proxy removes, with its direction.
    pub(super) removed_headers: Vec<String>,
    pub(super) seal: Option<SealStatus>,
    pub(super) members: Option<RaftConfiguration>,
    pub(super) autopilot: Option<AutopilotState>,
    pub(super) ha_nodes: Vec<HaNode>,
    /// The sanitized configuration of the node that responded.
    pub(super) configuration: Option<serde_json::Value>,
    pub(super) audit: Option<BTreeMap<String, AuditDevice>>,
    pub(super) leases: u64,
    pub(super) stuck_leases: u64,
    pub(super) mounts: BTreeMap<String, Mount>,
    pub(super) auths: BTreeMap<String, Auth>,
    /// The number of locked users or roles, by the accessor of their auth method.
    pub(super) locked: BTreeMap<String, u64>,
    /// The name and source of each policy.
    pub(super) policies: Vec<(String, String)>,
    /// The names of all policies, including those that weren't read.
    pub(super) policy_names: Vec<String>,
    pub(super) tokens: Vec<Token>,
    /// The token roles that issued any of the tokens, by name.
    pub(super) token_roles: BTreeMap<String, TokenRole>,
    pub(super) roles: Vec<Role>,
    /// Secret IDs, each with the path of its role.
    pub(super) secret_ids: Vec<(String, SecretIdInfo)>,
    pub(super) snapshots: Option<Snapshots>,
    #[cfg_attr(test, serde(skip))]
    pub(super) settings: Option<SettingsReport>,
    #[cfg_attr(test, serde(skip))]
    pub(super) unchecked: Vec<Unchecked>,
    #[cfg_attr(test, serde(skip))]
    pub(super) left_out: Vec<String>,
}

/// Omits all fields, since they include token accessors.
impl fmt::Debug for Facts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Facts").finish_non_exhaustive()
    }
}

/// The result of probing a node.
#[derive(Debug, Default)]
#[cfg_attr(test, derive(serde::Deserialize), serde(default))]
pub(super) struct Node {
    pub url: String,
    pub health: Option<Health>,
    /// The leader address, if the node claims to be the leader. Differs from `url` behind a load balancer.
    pub leader: Option<String>,
    /// The error, if the health check failed.
    pub error: String,
    pub is_tls_refused: bool,
    /// The smallest clock skew consistent with the response, in seconds. Positive if the node's clock is ahead.
    pub clock_ahead: i64,
}

/// An auth method.
#[derive(Debug, serde::Deserialize)]
pub(super) struct Auth {
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default)]
    pub accessor: String,
    #[serde(default)]
    pub config: serde_json::Value,
}

/// An AppRole role.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(default)]
pub(super) struct Role {
    /// The role's API path, such as `auth/approle/role/app`.
    pub path: String,
    pub bind_secret_id: bool,
    pub secret_id_ttl: i64,
    pub secret_id_num_uses: i64,
    pub secret_id_bound_cidrs: Option<Vec<String>>,
    pub token_bound_cidrs: Option<Vec<String>>,
    pub token_ttl: i64,
    pub token_max_ttl: i64,
    pub token_explicit_max_ttl: i64,
    pub token_period: i64,
    pub token_policies: Option<Vec<String>>,
    pub token_type: String,
}

/// A role under `auth/token/roles`.
#[derive(Debug, Default, serde::Deserialize)]
#[serde(default)]
pub(super) struct TokenRole {
    pub token_period: i64,
    pub token_explicit_max_ttl: i64,
}

/// Returns the name of the token role that issued a token, if any. The role's `path_suffix` may follow the name in the
/// token's path.
pub(super) fn token_role(token: &Token) -> Option<&str> {
    token.path.strip_prefix("auth/token/create/")?.split('/').next()
}

/// A folder of snapshots.
#[derive(Debug)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Snapshots {
    pub folder: String,
    pub newest: Option<Snapshot>,
}

#[derive(Debug)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Snapshot {
    pub name: String,
    /// The modification time, in Unix time.
    pub time: i64,
    pub is_whole: bool,
}

/// The maximum age of the newest snapshot, in seconds: one day, plus two hours for the backup to run.
const MAX_SNAPSHOT_AGE: i64 = 26 * 60 * 60;

pub(super) fn seconds_since_1970(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |time| i64::try_from(time.as_secs()).unwrap_or(i64::MAX))
}

impl Facts {
    /// Creates an empty set of facts.
    #[must_use]
    pub fn new() -> Self {
        Self { now: seconds_since_1970(SystemTime::now()), ..Self::default() }
    }

    /// Finds the newest `*.snap` file in `folder` and verifies its integrity. A missing folder is treated as empty.
    ///
    /// # Errors
    /// Fails if the folder or a snapshot in it can't be read.
    pub fn add_snapshots(&mut self, folder: impl AsRef<Path>) -> io::Result<()> {
        let folder = folder.as_ref();
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            entries => Some(entries?),
        };
        let mut newest: Option<Snapshot> = None;
        for entry in entries.into_iter().flatten() {
            let entry = entry?;
            let (path, metadata) = (entry.path(), fs::metadata(entry.path()));
            let Some(metadata) = metadata.ok().filter(fs::Metadata::is_file) else { continue };
            let time = seconds_since_1970(metadata.modified()?);
            if path.extension().is_some_and(|it| it == "snap") && newest.as_ref().is_none_or(|it| it.time < time) {
                newest = Some(Snapshot { name: path.display().to_string(), time, is_whole: is_whole(&path)? });
            }
        }
        self.snapshots = Some(Snapshots { folder: folder.display().to_string(), newest });
        Ok(())
    }

    /// Reads the settings of CRUDService or the Secrets API from an env file for Docker Compose or systemd.
    ///
    /// # Errors
    /// Fails if the file is unreadable, larger than 1 MiB, or not UTF-8.
    pub fn add_env_file(&mut self, path: impl AsRef<Path>) -> io::Result<()> {
        self.settings = Some(settings::read(path.as_ref())?);
        Ok(())
    }

    /// Returns `true` if all nodes are on loopback, which indicates a trial setup rather than production.
    pub(super) fn is_one_machine(&self) -> bool {
        let is_here = |node: &Node| Origin::parse(&node.url).is_ok_and(|url| url.is_loopback());
        // A port-forward or a tunnel is on loopback too, but the nodes behind it advertise their real addresses.
        let leaders = self.nodes.iter().filter_map(|node| node.leader.as_deref());
        let mut advertised = leaders.chain(self.ha_nodes.iter().map(|node| node.api_address.as_str()));
        let is_elsewhere = |url| Origin::parse(url).is_ok_and(|url| !url.is_loopback() && url.host() != "0.0.0.0");
        !self.nodes.is_empty() && self.nodes.iter().all(is_here) && !advertised.any(is_elsewhere)
    }

    /// Runs all checks on the gathered facts. Does no I/O.
    #[must_use]
    pub fn report(&self) -> Report {
        let mut findings = cluster::findings(self);
        findings.extend(access::findings(self));
        findings.extend(self.snapshots.as_ref().and_then(|snapshots| snapshots.finding(self)));
        let (mut unchecked, mut left_out) = (self.unchecked.clone(), self.left_out.clone());
        unchecked.extend(access::unparsable(self));
        if let Some(settings) = &self.settings {
            findings.extend(settings.findings.iter().cloned());
            findings.extend(settings::unknown_mounts(&settings.mounts, &self.mounts));
            left_out.extend(settings.left_out.iter().cloned());
        }
        findings.sort_by_key(|finding| (finding.severity, finding.code));
        Report { cluster: cluster::summary(self), findings, unchecked, left_out }
    }
}

fn is_whole(path: &Path) -> io::Result<bool> {
    let mut verifier = SnapshotVerifier::new();
    io::copy(&mut File::open(path)?, &mut verifier)?;
    Ok(verifier.finish().is_ok())
}

impl Snapshots {
    fn finding(&self, facts: &Facts) -> Option<Finding> {
        let folder = shell_quote(&self.folder);
        let save =
            format!("mkdir -p {folder} && bao operator raft snapshot save {folder}/$(date -u +%Y%m%dT%H%M%SZ).snap");
        let Some(newest) = &self.newest else {
            let finding = SNAPSHOT_NONE.found(format!("there is no snapshot in {} yet", self.folder), save);
            return Some(if facts.is_one_machine() { finding.into_note() } else { finding });
        };
        if !newest.is_whole {
            return Some(SNAPSHOT_BROKEN.found(format!("{} is not a snapshot, or is truncated", newest.name), save));
        }
        let age = facts.now - newest.time;
        let what = format!("the last snapshot is {} hours old: {}", age / 3600, newest.name);
        (age > MAX_SNAPSHOT_AGE).then(|| SNAPSHOT_OLD.found(what, save))
    }
}
