//! Changes of a cluster on real hosts. A program can't start servers there, so it writes the commands for each host down,
//! and checks afterwards what became of them. Removing a member needs OpenBao's API only.

use std::fmt::Write;
use std::net::IpAddr;
use std::time::Duration;

use baokit::sys::{AutopilotState, RaftServer};
use baokit::{Client, Code, Origin};
use semver::Version;

use crate::change::{refuse_older, require_majority};
use crate::cluster::PROBE;
use crate::remote::{host_in, node_at, usual_url};
use crate::wait::Patience;
use crate::{Error, Result};

/// How long the leader may take to remove a member.
const LEAVES: Duration = Duration::from_secs(10);

/// How long a new leader may take to hear from the others.
const KNOWS: Duration = Duration::from_secs(15);

/// The members of a cluster on real hosts, as its leader sees them.
#[derive(Clone, Debug)]
pub struct Members {
    client: Client,
    members: Vec<Member>,
    /// How many people unseal a node.
    threshold: u8,
}

#[derive(Clone, Debug)]
struct Member {
    id: String,
    /// The address for clients, where the node is up.
    url: Option<String>,
    /// The address for other nodes, such as `openbao-1.internal:8201`.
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

    /// Where people unseal it.
    fn api(&self) -> String {
        self.url.clone().unwrap_or_else(|| usual_url(&self.address))
    }
}

impl Members {
    /// Asks the cluster of a client, such as that of [`connect`](crate::connect).
    ///
    /// # Errors
    /// Where no node leads, or the client may not ask about the members.
    pub async fn look(client: Client) -> Result<Self> {
        let mut autopilot = client.sys().raft().autopilot_state().await?;
        // A leader that has just taken over calls all others unwell for some seconds.
        let is_new = |state: &AutopilotState| {
            state.servers.len() > 1 && state.servers.values().all(|server| server.id == state.leader || !server.healthy)
        };
        let patience = Patience::of(KNOWS);
        while is_new(&autopilot) && patience.wait().await {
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

    /// Refuses where a member has no vote, is unwell, or has another version than this one, or than the others. Returns
    /// how things are, in one line.
    ///
    /// # Errors
    /// Those.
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
                problems.push(format!("{} does not vote yet", member.id));
            } else if member.version != version {
                problems.push(format!("{} has OpenBao {}, not {version}", member.id, member.version));
            }
        }
        if problems.is_empty() {
            return Ok(format!("{} nodes vote and are well, all with OpenBao {version}\n", self.members.len()));
        }
        Err(Error::new(problems.join("; "), "mend that, or wait where a node has just been started; then check again"))
    }

    /// Checks the cluster after a member was removed. Returns how things are, in one line.
    ///
    /// # Errors
    /// If `id` is still a member, or [`Members::check`] fails.
    pub fn check_removed(&self, id: &str) -> Result<String> {
        if self.member(id).is_ok() {
            return Err(Error::new(format!("{id} is still a member"), "run the command without --check to remove it"));
        }
        self.check(None, None)
    }

    /// Removes a member whose server was stopped.
    ///
    /// # Errors
    /// Where it still runs, since it would go on answering with old secrets; where the others have no majority; and where
    /// fewer than three nodes would be left of a cluster that is well.
    pub async fn remove(&self, id: &str) -> Result<String> {
        self.removable(id).await?;
        let raft = self.client.sys().raft();
        raft.remove_peer(id).await?;
        let patience = Patience::of(LEAVES);
        while raft.configuration().await?.servers.iter().any(|server| server.node_id == id) {
            if !patience.wait().await {
                let what = format!("the leader did not remove {id} {}", patience.within());
                return Err(Error::new(what, "run the command again"));
            }
        }
        Ok(format!("{id} is removed; {} nodes are left\n", self.members.len() - 1))
    }

    /// Refuses as [`Members::remove`] does, and changes nothing.
    ///
    /// # Errors
    /// Those.
    pub async fn removable(&self, id: &str) -> Result<()> {
        let member = self.member(id)?;
        self.require_quorum_without(id)?;
        if !self.runs(member).await? {
            return Ok(());
        }
        let voters = self.members.iter().filter(|member| member.votes).count();
        if member.votes && voters <= 3 {
            return Err(Error::new(
                format!("without {id}, the cluster has {} voters, and stops when one fails", voters - 1),
                "add a node first, or replace this one",
            ));
        }
        Err(Error::new(
            format!("{id} still runs: once removed, it would go on answering with old secrets"),
            format!(
                "stop it first (`ssh {} sudo systemctl disable --now openbao`), then run this again after 10 s",
                member.host()
            ),
        ))
    }

    /// Whether a member still runs. If that can't be seen from here, the leader knows: it misses a node after 10 s.
    async fn runs(&self, member: &Member) -> Result<bool> {
        let Some(url) = &member.url else { return Ok(member.healthy) };
        // The same authority and client certificate as for the cluster.
        let client = Client::builder_from_env().urls([url]).without_credential().deadline(PROBE).build()?;
        let known: Vec<&str> = self.client.settings().nodes().iter().map(Origin::as_str).collect();
        let mut others = self.members.iter().filter(|other| other.id != member.id).filter_map(|it| it.url.as_deref());
        let reaches_others = others.any(|url| known.contains(&url));
        Ok(match client.sys().health().await {
            Ok(_) => true,
            // Nothing listens there.
            Err(error) if error.code() == Code::ServerUnreachable && reaches_others => false,
            Err(_) => member.healthy,
        })
    }

    /// The id that a new node on this host gets: the host's name without its domain, or the whole IP address.
    #[must_use]
    pub fn id_on(host: &str) -> &str {
        if host.parse::<IpAddr>().is_ok() { host } else { host.split('.').next().unwrap_or(host) }
    }

    /// The commands that add a node on this host.
    ///
    /// # Errors
    /// Where a member on another host has its id: the new node would take that member's place.
    pub fn to_add(&self, host: &str) -> Result<String> {
        let id = Self::id_on(host);
        if let Some(member) = self.members.iter().find(|member| member.id == id && member.host() != host) {
            return Err(Error::new(
                format!("{id} is a member already, on {}", member.host()),
                "name a host whose first label no member has as its id",
            ));
        }
        let mut text = format!(
            "{}\n# Its /etc/openbao/openbao.hcl is that of the other nodes, with its own certificate and these lines:\n\
             #   api_addr     = \"https://{host}:8200\"\n\
             #   cluster_addr = \"https://{host}:8201\"\n\
             #   node_id      = \"{id}\"\n\
             ssh {host} sudo apt-get install -y openbao={}\n",
            self.address(),
            self.newest()
        );
        self.start(&mut text, host, &format!("https://{host}:8200"));
        Ok(text)
    }

    /// The commands that put a new node in the place of one.
    ///
    /// # Errors
    /// Where there is no such member, or the others have no majority without it.
    pub fn to_replace(&self, id: &str) -> Result<String> {
        let member = self.member(id)?;
        self.require_quorum_without(id)?;
        let host = member.host();
        // Not this one, which is stopped before it is removed.
        let other = self.members.iter().find(|other| other.id != id && other.healthy).unwrap_or(member);
        let mut text = format!("export BAO_ADDR={}\n", other.api());
        Self::stop(&mut text, member);
        let _ = writeln!(text, "bao operator raft remove-peer {id}");
        let _ = writeln!(text, "# It joins as a new node, without the old data.");
        let _ = writeln!(text, "ssh {host} sudo mv /opt/openbao/data /opt/openbao/data.$(date +%s)");
        let _ = writeln!(text, "ssh {host} sudo install -d -o openbao -g openbao -m 700 /opt/openbao/data");
        self.start(&mut text, host, &member.api());
        Ok(text)
    }

    /// The commands that bring all nodes to a version, standbys first. They stop at the first failure, and wait until all
    /// nodes are well before they stop the next one.
    ///
    /// # Errors
    /// Where a node has a newer version, one is unwell, or the others have no majority while one restarts.
    pub fn to_upgrade(&self, version: &str) -> Result<String> {
        let version = &crate::server::checked_version(version)?;
        refuse_older(version, self.members.iter().map(|member| (&member.id, member.version.as_str())))?;
        let mut members: Vec<&Member> = self.members.iter().filter(|member| member.version != *version).collect();
        if members.is_empty() {
            return Ok(format!("# All nodes have OpenBao {version}.\n"));
        }
        for member in &members {
            self.require_quorum_without(&member.id)?;
        }
        if let Some(member) = self.members.iter().find(|member| !member.healthy) {
            return Err(Error::new(
                format!("{} is down or behind", member.id),
                "mend that first: every node is needed",
            ));
        }
        members.sort_by_key(|member| member.leads);
        let mut text = format!(
            "(\nset -e\n{}\n# The only way back:\nha-cluster snapshot --url $BAO_ADDR before-upgrade-$(date +%s).snap\n",
            self.address()
        );
        for member in members {
            let _ = writeln!(text, "\n# {}", member.id);
            Self::stop(&mut text, member);
            let _ = writeln!(text, "ssh {} sudo apt-get install -y openbao={version}", member.host());
            self.start(&mut text, member.host(), &member.api());
            text.push_str("until ha-cluster autopilot --url $BAO_ADDR; do sleep 5; done\n");
        }
        Ok(text + ")\n")
    }

    /// Has a node finish its requests, which a stop alone cuts off, and stops it.
    fn stop(text: &mut String, member: &Member) {
        if member.leads {
            text.push_str("bao operator step-down\nsleep 10 # until then, OpenBao couldn't finish its requests\n");
        }
        let _ = writeln!(text, "bao operator seal -address={}", member.api());
        let _ = writeln!(text, "ssh {} sudo systemctl stop openbao", member.host());
    }

    fn start(&self, text: &mut String, host: &str, url: &str) {
        let _ = writeln!(text, "ssh {host} sudo systemctl enable --now openbao");
        let _ = writeln!(text, "# {} people, each with another key:", self.threshold);
        let _ = writeln!(text, "bao operator unseal -address={url}");
    }

    /// Where the commands find the cluster: any node passes on what it can't do.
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
            Error::new(format!("{id} is no member of the cluster"), format!("name one of {}", names.join(", ")))
        })
    }

    fn require_quorum_without(&self, id: &str) -> Result<()> {
        let voters = self.members.iter().filter(|member| member.votes).count();
        let others = self.members.iter().filter(|member| member.votes && member.healthy && member.id != id).count();
        require_majority(id, others, voters, "bring the others back first, or add nodes")
    }
}
