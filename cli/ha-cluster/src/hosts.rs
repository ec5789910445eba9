//! Membership changes for a remote cluster. ha-cluster can't start servers on other hosts, so it prints the commands
//! for each host and checks the result afterwards. Only removing a member is done directly, through OpenBao's API.

use std::fmt::Write;
use std::net::IpAddr;
use std::time::Duration;

use baokit::config::Pem;
use baokit::sys::{AutopilotState, RaftServer};
use baokit::{Client, Code, Origin};
use semver::Version;

use crate::change::{reject_downgrade, require_majority};
use crate::cluster::PROBE_TIMEOUT;
use crate::environment::quoted;
use crate::remote::{default_url, host_in, node_at};
use crate::wait::Poller;
use crate::{Error, Result};

/// How long the leader may take to remove a member.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a new leader may take to contact the other nodes.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(15);

/// The members of a remote cluster, as reported by its leader.
#[derive(Clone, Debug)]
pub struct Members {
    client: Client,
    members: Vec<Member>,
    /// The number of key shares needed to unseal a node.
    threshold: u8,
}

#[derive(Clone, Debug)]
struct Member {
    id: String,
    /// The API address, if the node is up.
    url: Option<String>,
    /// The cluster address, such as `openbao-1.internal:8201`.
    address: String,
    leads: bool,
    votes: bool,
    healthy: bool,
    version: String,
}

impl Member {
    fn host(&self) -> &str {
        host_in(&self.address)
    }

    /// Returns the API address, or a guess if the node is down.
    fn api(&self) -> String {
        self.url.clone().unwrap_or_else(|| default_url(&self.address))
    }
}

impl Members {
    /// Queries the cluster's members. The client usually comes from [`connect`](crate::connect).
    ///
    /// # Errors
    /// Fails if there is no leader, or the client may not list the members.
    pub async fn look(client: Client) -> Result<Self> {
        let mut autopilot = client.sys().raft().autopilot_state().await?;
        let poller = Poller::new(CONTACT_TIMEOUT);
        while lags_behind_election(&autopilot) && poller.wait().await {
            autopilot = client.sys().raft().autopilot_state().await?;
        }
        let servers = client.sys().raft().configuration().await?.servers;
        let up = client.sys().ha_status().await?;
        let threshold = client.sys().seal_status().await?.threshold;
        let member = |server: RaftServer| {
            let seen = autopilot.servers.get(&server.node_id);
            Member {
                url: node_at(&up, &server.address).map(|node| node.api_address.clone()),
                leads: server.node_id == autopilot.leader,
                votes: server.voter,
                healthy: seen.is_some_and(|seen| seen.healthy),
                version: seen.map(|seen| seen.version.clone()).unwrap_or_default(),
                id: server.node_id,
                address: server.address,
            }
        };
        Ok(Self { members: servers.into_iter().map(member).collect(), client, threshold })
    }

    /// Checks that all members are healthy voters on `version` (by default, the newest among them), and that `id`, if
    /// given, is a member. Returns a one-line summary.
    ///
    /// # Errors
    /// Fails if any of these checks fails.
    pub fn check(&self, id: Option<&str>, version: Option<&str>) -> Result<String> {
        if let Some(id) = id {
            self.member(id)?;
        }
        let newest = self.newest();
        let version = version.map_or(newest, |version| version.trim_start_matches('v'));
        let mut problems = Vec::new();
        for member in &self.members {
            if !member.healthy {
                problems.push(format!("{} is down or behind", member.id));
            } else if !member.votes {
                problems.push(format!("{} is not a voter yet", member.id));
            } else if member.version != version {
                problems.push(format!("{} runs OpenBao {}, not {version}", member.id, member.version));
            }
        }
        if problems.is_empty() {
            return Ok(format!("{} nodes are healthy voters, all on OpenBao {version}\n", self.members.len()));
        }
        Err(Error::new(problems.join("; "), "fix the node, or wait if it has just started; then check again"))
    }

    /// Checks the cluster after a member was removed. Returns a one-line summary.
    ///
    /// # Errors
    /// Fails if `id` is still a member, or [`Members::check`] fails.
    pub fn check_removed(&self, id: &str) -> Result<String> {
        if self.member(id).is_ok() {
            return Err(Error::new(format!("{id} is still a member"), "run the command without --check to remove it"));
        }
        self.check(None, None)
    }

    /// Removes a member whose server was stopped. Returns a one-line summary.
    ///
    /// # Errors
    /// Fails if `id` is not a member, if the other members have no quorum, or if the member is still running, since it
    /// would keep serving stale secrets.
    pub async fn remove(&self, id: &str) -> Result<String> {
        self.removable(id).await?;
        let raft = self.client.sys().raft();
        raft.remove_peer(id).await?;
        let poller = Poller::new(REMOVE_TIMEOUT);
        while raft.configuration().await?.servers.iter().any(|server| server.node_id == id) {
            if !poller.wait().await {
                let what = format!("the leader did not remove {id} {}", poller.within());
                return Err(Error::new(what, "run the command again"));
            }
        }
        Ok(format!("removed {id}; {} nodes are left\n", self.members.len() - 1))
    }

    /// Performs the checks of [`Members::remove`] without changing anything.
    ///
    /// # Errors
    /// See [`Members::remove`].
    pub async fn removable(&self, id: &str) -> Result<()> {
        let member = self.member(id)?;
        self.require_quorum_without(id)?;
        if !self.runs(member).await? {
            return Ok(());
        }
        let voters = self.members.iter().filter(|member| member.votes).count();
        if member.votes && voters <= 3 {
            return Err(Error::new(
                format!("without {id}, the cluster would have {} voters and tolerate no failure", voters - 1),
                "add a node first, or replace this one",
            ));
        }
        Err(Error::new(
            format!("{id} is still running: once removed, it would keep serving stale secrets"),
            format!(
                "stop it first (`ssh {} sudo systemctl disable --now openbao`), then run this again after 10 s",
                member.host()
            ),
        ))
    }

    /// Checks whether a member is still running. If a direct probe is inconclusive, relies on the leader, which notices
    /// a missing node after 10 s.
    async fn runs(&self, member: &Member) -> Result<bool> {
        let Some(url) = &member.url else { return Ok(member.healthy) };
        // Build from the environment to use the same CA and client certificate as the main client.
        let settings = crate::remote::for_advertised_address(crate::settings_from_env());
        let client = settings.urls([url]).without_credential().timeout(PROBE_TIMEOUT).build()?;
        let known: Vec<&str> = self.client.settings().nodes().iter().map(Origin::as_str).collect();
        let mut others = self.members.iter().filter(|other| other.id != member.id).filter_map(|it| it.url.as_deref());
        let reaches_others = others.any(|url| known.contains(&url));
        Ok(match client.sys().health().await {
            Ok(_) => true,
            // The other nodes are reachable from here, so this one is down.
            Err(error) if error.code() == Code::ServerUnreachable && reaches_others => false,
            Err(_) => member.healthy,
        })
    }

    /// Returns the ID for a new node on `host`: the first label of a host name, or the whole IP address. `host` may
    /// have a scheme and a port.
    #[must_use]
    pub fn id_on(host: &str) -> &str {
        let (_, host, _) = split_address(host);
        if host.parse::<IpAddr>().is_ok() { host } else { host.split('.').next().unwrap_or(host) }
    }

    /// Returns the commands that add a node on `host`, which may have a scheme and a port.
    ///
    /// # Errors
    /// Fails if `host` is invalid, or if a member on another host has the same ID, because the new node would replace
    /// it.
    pub fn to_add(&self, host: &str) -> Result<String> {
        let id = Self::id_on(host);
        let (scheme, host, port) = split_address(host);
        let in_url = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let api = Origin::parse(&format!("{scheme}://{in_url}:{port}")).ok().filter(|api| api.prefix().is_empty());
        let api = api.ok_or_else(|| {
            Error::usage("the new node's host is invalid", "pass openbao-4.internal or https://openbao-4.internal:8200")
        })?;
        let cluster_port = api.port().saturating_add(1);
        if let Some(member) = self.members.iter().find(|member| member.id == id && member.host() != host) {
            return Err(Error::new(
                format!("{id} is already a member, on {}", member.host()),
                "choose a host whose first label is not the ID of a member",
            ));
        }
        let mut text = format!(
            "{}\n# Copy /etc/openbao/openbao.hcl from another node, and change the certificate and these lines:\n\
             #   api_addr     = \"{api}\"\n\
             #   cluster_addr = \"https://{in_url}:{cluster_port}\"\n\
             #   node_id      = \"{id}\"\n",
            self.address(),
        );
        Self::install(&mut text, host, self.newest());
        let leader = self.members.iter().find(|member| member.leads);
        self.start(&mut text, host, api.as_str(), leader);
        Ok(text)
    }

    /// Returns the commands that replace member `id` with a new node.
    ///
    /// # Errors
    /// Fails if there is no such member, or the others have no quorum without it.
    pub fn to_replace(&self, id: &str) -> Result<String> {
        let member = self.member(id)?;
        self.require_quorum_without(id)?;
        let host = member.host();
        // Send the commands to another node, because this one is stopped before it is removed.
        let other = self.members.iter().find(|other| other.id != id && other.healthy).unwrap_or(member);
        let mut text = format!("export BAO_ADDR={}\n", other.api());
        Self::stop(&mut text, member);
        let _ = writeln!(text, "bao operator raft remove-peer {id}");
        let _ = writeln!(text, "# It joins as a new node, without the old data.");
        let _ = writeln!(text, "ssh {host} sudo mv /opt/openbao/data /opt/openbao/data.$(date +%s)");
        let _ = writeln!(text, "ssh {host} sudo install -d -o openbao -g openbao -m 700 /opt/openbao/data");
        self.start(&mut text, host, &member.api(), Some(other));
        Ok(text)
    }

    /// Returns the commands that upgrade all nodes to `version`, standbys first. The script exits on the first failure,
    /// stops a node only after its package is installed, and waits until all nodes are healthy before the next one.
    ///
    /// # Errors
    /// Fails if a node runs a newer version or is unhealthy, or if restarting a node would lose the quorum.
    pub fn to_upgrade(&self, version: &str) -> Result<String> {
        let version = &crate::server::checked_version(version)?;
        reject_downgrade(version, self.members.iter().map(|member| (&member.id, member.version.as_str())))?;
        let mut members: Vec<&Member> = self.members.iter().filter(|member| member.version != *version).collect();
        if members.is_empty() {
            return Ok(format!("# All nodes run OpenBao {version}.\n"));
        }
        for member in &members {
            self.require_quorum_without(&member.id)?;
        }
        if let Some(member) = self.members.iter().find(|member| !member.healthy) {
            return Err(Error::new(
                format!("{} is down or behind", member.id),
                "fix it first: an upgrade needs every node",
            ));
        }
        members.sort_by_key(|member| member.leads);
        let mut text = format!(
            "(\nset -e\n{}\n# The only way to roll back:\nha-cluster snapshot --url $BAO_ADDR before-upgrade-$(date \
             +%s).snap\n",
            self.address()
        );
        for member in members {
            let _ = writeln!(text, "\n# {}", member.id);
            Self::install(&mut text, member.host(), version);
            Self::stop(&mut text, member);
            self.start(&mut text, member.host(), &member.api(), None);
            text.push_str("until ha-cluster autopilot --url $BAO_ADDR; do sleep 5; done\n");
        }
        Ok(text + ")\n")
    }

    /// Appends the commands that install `version`. They keep the node's configuration and leave it running:
    /// needrestart would otherwise restart it, and it would come back sealed.
    fn install(text: &mut String, host: &str, version: &str) {
        let install = "NEEDRESTART_SUSPEND=1 apt-get install -y -o Dpkg::Options::=--force-confold";
        let _ = writeln!(text, "ssh {host} sudo apt-get update");
        let _ = writeln!(text, "ssh {host} sudo {install} openbao={version}");
    }

    /// Appends the commands that drain a node and stop it. Stopping alone would abort its requests.
    fn stop(text: &mut String, member: &Member) {
        if member.leads {
            text.push_str("bao operator step-down\nsleep 10 # OpenBao can't drain requests right after a step-down\n");
        }
        let _ = writeln!(text, "bao operator seal -address={}", member.api());
        let _ = writeln!(text, "ssh {} sudo systemctl stop openbao", member.host());
    }

    /// Appends the commands that start and unseal the node at `url`. A node without data first joins the cluster
    /// through the member `join`, because its configuration may have no `retry_join`.
    fn start(&self, text: &mut String, host: &str, url: &str, join: Option<&Member>) {
        let _ = writeln!(text, "ssh {host} sudo systemctl enable --now openbao");
        if let Some(member) = join {
            // The new node verifies that member's certificate, and doesn't use its listener's CA for that.
            let ca = match self.client.settings().tls().ca() {
                Some(Pem::File(path)) => format!(" -leader-ca-cert=@{}", quoted(path)),
                _ => String::new(),
            };
            let _ = writeln!(text, "# Not needed if the node's configuration has retry_join:");
            let _ = writeln!(text, "bao operator raft join -address={url}{ca} {}", member.api());
        }
        let _ = writeln!(text, "# Run by {} key holders, each with their own key:", self.threshold);
        let _ = writeln!(text, "bao operator unseal -address={url}");
    }

    /// Returns the `BAO_ADDR` export. Any node will do, because standbys forward requests to the leader.
    fn address(&self) -> String {
        let node = self.client.settings().nodes().first().map(|node| node.as_str().to_owned());
        format!("export BAO_ADDR={}", node.unwrap_or_default())
    }

    fn newest(&self) -> &str {
        let versions = self.members.iter().map(|member| member.version.as_str());
        versions.max_by_key(|version| Version::parse(version).ok()).unwrap_or_default()
    }

    fn member(&self, id: &str) -> Result<&Member> {
        self.members.iter().find(|member| member.id == id).ok_or_else(|| {
            let names: Vec<&str> = self.members.iter().map(|member| member.id.as_str()).collect();
            Error::new(format!("{id} is not a member of the cluster"), format!("specify one of {}", names.join(", ")))
        })
    }

    fn require_quorum_without(&self, id: &str) -> Result<()> {
        let voters = self.members.iter().filter(|member| member.votes).count();
        let others = self.members.iter().filter(|member| member.votes && member.healthy && member.id != id).count();
        require_majority(id, others, voters, "restore the other nodes first, or add nodes")
    }
}

/// Returns `true` if fewer voters are reported as healthy than it took to elect the leader. A new leader reports each
/// other node as unhealthy until it has that node's heartbeat, which takes a few seconds.
fn lags_behind_election(state: &AutopilotState) -> bool {
    let is_healthy = |id: &&String| state.servers.get(*id).is_some_and(|server| server.healthy);
    state.voters.iter().filter(is_healthy).count() <= state.voters.len() / 2
}

/// Splits `[scheme://]host[:port]`, with OpenBao's defaults. An IPv6 address is returned without brackets.
fn split_address(text: &str) -> (&str, &str, &str) {
    let (scheme, rest) = text.trim_end_matches('/').split_once("://").unwrap_or(("https", text));
    let has_no_port = rest.ends_with(']') || rest.parse::<IpAddr>().is_ok();
    let (host, port) = rest.rsplit_once(':').filter(|_| !has_no_port).unwrap_or((rest, "8200"));
    (scheme, host.trim_matches(['[', ']']), port)
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::*;

    #[test]
    fn health_is_outdated_while_it_lacks_a_quorum() {
        for (healthy, voters, expected) in [(1, 1, false), (1, 3, true), (2, 3, false), (2, 4, true), (3, 4, false)] {
            let server = |number: usize| {
                let id = number.to_string();
                let server = json!({
                    "id": id, "address": "", "node_status": "alive", "status": "voter", "healthy": number < healthy,
                    "last_contact": "0s", "last_index": 1,
                });
                (id, server)
            };
            let servers: Map<_, _> = (0..voters).map(server).collect();
            let ids: Vec<_> = servers.keys().collect();
            let state =
                json!({"healthy": false, "failure_tolerance": 0, "leader": "0", "voters": ids, "servers": servers});
            let state = serde_json::from_value(state).unwrap();
            assert_eq!(lags_behind_election(&state), expected, "{healthy} of {voters}");
        }
    }

    #[test]
    fn new_host_may_be_an_address() {
        for (text, expected) in [
            ("bao-4.internal", ("https", "bao-4.internal", "8200")),
            ("https://bao-4.internal:8200", ("https", "bao-4.internal", "8200")),
            ("http://bao-4.internal:9200/", ("http", "bao-4.internal", "9200")),
            ("10.0.0.4:8300", ("https", "10.0.0.4", "8300")),
            ("fd00::4", ("https", "fd00::4", "8200")),
            ("https://[fd00::4]:8300", ("https", "fd00::4", "8300")),
        ] {
            assert_eq!(split_address(text), expected);
        }
    }
}
