//! Gathers facts from a cluster. Every question has a short limit, and of what there may be thousands only a part is
//! asked for.

use std::collections::BTreeSet;
use std::future::{Future, ready};
use std::time::{Duration, Instant, SystemTime};

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::sleep;

use super::Unchecked;
use super::certificate;
use super::facts::{Facts, Node, Role, token_role};
use crate::config::Origin;
use crate::{Client, Code, Error, Family, Result, escape};

/// How long one question may take.
const ANSWER: Duration = Duration::from_secs(10);
/// How long a node may take to say how it is.
const HEALTH: Duration = Duration::from_secs(5);
/// How long a new leader's autopilot may take to hear of the others.
const SETTLES: Duration = Duration::from_secs(10);
/// How long one kind of questions may take in all.
const KIND: Duration = Duration::from_secs(15);
/// How many questions are in flight.
const AT_ONCE: usize = 16;
/// How many policies, roles and tokens are looked at.
const MOST: usize = 1000;
/// How many secret ids of a role are looked at.
const MOST_IDS: usize = 20;

impl Facts {
    /// Asks each node of the client how it is, and the cluster about its members, mounts, policies, tokens and roles.
    /// What the token may not see is listed in the report. Takes some seconds, and at most a minute.
    pub async fn ask(&mut self, client: &Client) {
        let nodes = client.settings().nodes();
        self.nodes = join_all(nodes.iter().map(|node| look_at(client, node))).await;
        let shown = join_all(nodes.iter().map(|node| certificate::of_node(client, node))).await;
        self.certificates = shown.into_iter().flatten().collect();
        self.certificates.extend(certificate::of_authorities(client.settings()));
        // The node that answered last is asked first from now on, and only the leader can answer everything.
        let leads = |node: &&Node| node.health.as_ref().is_some_and(|health| !health.sealed && !health.standby);
        if let Some(leader) = self.nodes.iter().find(leads).and_then(|node| Origin::parse(&node.url).ok()) {
            look_at(client, &leader).await;
        }
        let mut questions = Questions { client: client.timeout(ANSWER), facts: self, is_down: false };
        if questions.facts.nodes.iter().any(|node| node.health.as_ref().is_some_and(|health| !health.sealed)) {
            questions.about_cluster().await;
            questions.about_access().await;
        } else {
            questions.not_checked("all that a cluster tells", "no node is there that answers and is unsealed");
        }
    }
}

async fn look_at(client: &Client, node: &Origin) -> Node {
    let client = client.timeout(HEALTH);
    let now = || SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let (url, start) = (node.as_str().to_owned(), now());
    let sys = client.sys().at(node.as_str());
    let answer = match &sys {
        Ok(sys) => sys.health().await,
        Err(error) => Err(error.clone()),
    };
    let end = now();
    let leader = match (&answer, sys) {
        (Ok(health), Ok(sys)) if health.initialized && !health.sealed && !health.standby => sys.leader().await.ok(),
        _ => None,
    };
    match answer {
        Ok(health) => {
            // The node's clock is given in whole seconds, and was read at some moment between the two.
            let least = i128::from(health.server_time_utc) - i128::from(end.as_secs()) - 1;
            let most = i128::from(health.server_time_utc) + 1 - i128::from(start.as_secs());
            let ahead = if least > 0 { least } else { most.min(0) };
            let clock_ahead = i64::try_from(ahead).unwrap_or(i64::MAX);
            let leader = leader.map(|leader| leader.leader_address);
            Node { url, health: Some(health), leader, clock_ahead, ..Node::default() }
        }
        Err(error) => {
            Node { url, is_tls_refused: error.code() == Code::TlsFailed, error: error.to_string(), ..Node::default() }
        }
    }
}

struct Questions<'a> {
    client: Client,
    facts: &'a mut Facts,
    /// Every further question would only wait.
    is_down: bool,
}

impl Questions<'_> {
    fn not_checked(&mut self, what: &str, reason: impl Into<String>) {
        self.facts.unchecked.push(Unchecked { what: what.to_owned(), reason: reason.into() });
    }

    /// Notes why something couldn't be asked. `right` is the path and the capabilities that it needs.
    fn failed(&mut self, what: &str, (path, capabilities): (&str, &str), error: &Error) {
        if error.code() == Code::PermissionDenied {
            let rule = format!("path \"{path}\" {{ capabilities = [{capabilities}] }}");
            return self.not_checked(what, format!("the token may not see it; add to its policy: {rule}"));
        }
        self.facts.has_no_leader |= error.code() == Code::NoLeader;
        let is_down = matches!(error.code().family(), Family::Transport)
            || matches!(error.code(), Code::NoLeader | Code::ServerSealed | Code::AuthenticationFailed);
        let more = if is_down { ", and all that follows" } else { "" };
        self.is_down |= is_down;
        self.not_checked(&format!("{what}{more}"), error.to_string());
    }

    async fn ask<T>(&mut self, what: &str, right: (&str, &str), answer: impl Future<Output = Result<T>>) -> Option<T> {
        if self.is_down {
            return None;
        }
        answer.await.inspect_err(|error| self.failed(what, right, error)).ok()
    }

    /// Asks about each of these, several at a time.
    async fn each<I, T, F: Future<Output = Result<T>>>(
        &mut self,
        what: &str,
        right: (&str, &str),
        names: Vec<I>,
        read: impl Fn(Client, I) -> F,
    ) -> Vec<T> {
        let (all, start, client) = (names.len(), Instant::now(), self.client.clone());
        let answers: Vec<Result<T>> = stream::iter(names)
            .take(if self.is_down { 0 } else { MOST })
            .take_while(|_| ready(start.elapsed() < KIND))
            .map(|name| read(client.clone(), name))
            .buffered(AT_ONCE)
            .collect()
            .await;
        if answers.len() < all && !self.is_down {
            self.facts.left_out.push(format!("{} of {all} {what}", all - answers.len()));
        }
        // Tokens and secret ids may end between the list and the question.
        let is_gone = |error: &Error| matches!(error.code(), Code::NotFound | Code::RequestRejected);
        if let Some(Err(error)) = answers.iter().find(|it| it.as_ref().is_err_and(|error| !is_gone(error))) {
            self.failed(what, right, error);
        }
        answers.into_iter().flatten().collect()
    }

    async fn about_cluster(&mut self) {
        let client = self.client.clone();
        let sys = client.sys();
        self.facts.seal = self.ask("the seal", ("sys/seal-status", "\"read\""), sys.seal_status()).await;
        if self.facts.seal.as_ref().is_some_and(|seal| seal.storage_type == "raft") {
            let right = ("sys/storage/raft/configuration", "\"read\"");
            self.facts.members = self.ask("the members", right, sys.raft().configuration()).await;
            self.about_members(&client).await;
        }
        let nodes = self.ask("the nodes' versions", ("sys/ha-status", "\"read\""), sys.ha_status()).await;
        self.facts.ha_nodes = nodes.unwrap_or_default();
        let given = |node: &str| Origin::parse(node).is_ok_and(|node| client.settings().nodes().contains(&node));
        let others: Vec<_> = self.facts.ha_nodes.iter().filter(|it| !given(&it.api_address)).collect();
        if !others.is_empty() {
            let others: Vec<_> = others.iter().map(|node| node.api_address.as_str()).collect();
            let text = format!("certificate and clock of {}: name these nodes too", others.join(", "));
            self.facts.left_out.push(text);
        }
        if self.is_down {
            return;
        }
        let path = "sys/config/state/sanitized";
        match data(&client, path).await {
            // A standby that was asked to forward the question.
            Err(error) if error.code() == Code::RequestRejected => {
                self.facts.left_out.push("a node's configuration: name the leader's address".to_owned());
            }
            answer => {
                self.facts.configuration = self.ask("a node's configuration", (path, "\"read\""), ready(answer)).await
            }
        }
        let right = ("sys/audit", "\"read\", \"sudo\"");
        self.facts.audit = self.ask("audit devices", right, sys.audit_devices()).await;
        let count = async {
            let request = client.send("GET", "sys/leases/count").query("type", "irrevocable");
            let answer = request.query("include_child_namespaces", "true").await?.value()?;
            Ok(answer.expose().pointer("/data/lease_count").and_then(Value::as_u64).unwrap_or(0))
        };
        let stuck = self.ask("leases that can't be revoked", ("sys/leases/count", "\"read\""), count).await;
        self.facts.stuck_leases = stuck.unwrap_or(0);
        // Listeners may have no metrics. The number of tokens is known in any case.
        let metrics = client.request("GET", "sys/metrics", None).await;
        let gauges = metrics.iter().filter_map(|metrics| metrics.expose().get("Gauges")?.as_array()).flatten();
        let is_count = |gauge: &&Value| {
            gauge.get("Name").and_then(Value::as_str).is_some_and(|name| name.ends_with("expire.num_leases"))
        };
        self.facts.leases = gauges.filter(is_count).filter_map(|gauge| gauge.get("Value")?.as_u64()).max().unwrap_or(0);
    }

    /// In the first seconds of a leader, its autopilot knows nothing of the others and calls them unwell.
    async fn about_members(&mut self, client: &Client) {
        let is_open = |node: &&Node| node.health.as_ref().is_some_and(|health| !health.sealed);
        let failed = self.facts.nodes.len() - self.facts.nodes.iter().filter(is_open).count();
        let (raft, start) = (client.sys().raft(), Instant::now());
        loop {
            let right = ("sys/storage/raft/autopilot/state", "\"read\"");
            self.facts.autopilot = self.ask("the health of the members", right, raft.autopilot_state()).await;
            let servers = self.facts.autopilot.iter().flat_map(|state| state.servers.values());
            if servers.filter(|server| !server.healthy).count() <= failed || start.elapsed() > SETTLES {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn about_access(&mut self) {
        let client = self.client.clone();
        let sys = client.sys();
        self.facts.mounts = self.ask("mounts", ("sys/mounts", "\"read\""), sys.mounts()).await.unwrap_or_default();
        let auths = self.ask("auth methods", ("sys/auth", "\"read\""), data(&client, "sys/auth")).await;
        self.facts.auths = auths.unwrap_or_default();

        let right = ("sys/policies/acl", "\"list\"");
        let names = self.ask("policies", right, sys.policies()).await.unwrap_or_default();
        self.facts.policy_names.clone_from(&names);
        let readable = names.into_iter().filter(|name| name != "root").collect();
        let read = async |client: Client, name: String| client.sys().policy(&name).await.map(|text| (name, text));
        let right = ("sys/policies/acl/*", "\"read\"");
        self.facts.policies = self.each("policies", right, readable, read).await;

        let right = ("auth/token/accessors", "\"list\", \"sudo\"");
        let mut accessors = self.ask("tokens", right, sys.token_accessors()).await.unwrap_or_default();
        // The client's own is among those that are looked at, also if there are too many.
        if let Ok(own) = client.lookup_self().await {
            accessors.sort_by_key(|accessor| accessor != own.accessor());
        }
        self.facts.leases = self.facts.leases.max(accessors.len() as u64);
        let right = ("auth/token/lookup-accessor", "\"update\"");
        let read = async |client: Client, accessor: String| client.sys().token(&accessor).await;
        self.facts.tokens = self.each("tokens", right, accessors, read).await;

        let names: BTreeSet<String> = self.facts.tokens.iter().filter_map(token_role).map(str::to_owned).collect();
        let read = async |client: Client, name: String| {
            data(&client, &format!("auth/token/roles/{}", escape(&name))).await.map(|role| (name, role))
        };
        let roles = self.each("token roles", ("auth/token/roles/+", "\"read\""), Vec::from_iter(names), read).await;
        self.facts.token_roles = roles.into_iter().collect();

        let of_app_role = self.facts.auths.iter().filter(|(_, auth)| auth.kind == "approle");
        let mounts: Vec<String> = of_app_role.map(|(path, _)| path.trim_end_matches('/').to_owned()).collect();
        for mount in &mounts {
            self.about_roles(mount).await;
        }
    }

    async fn about_roles(&mut self, mount: &str) {
        let client = self.client.clone();
        let path = format!("auth/{mount}/role");
        let list = async { client.sys().app_role(mount)?.roles().await };
        let names = self.ask("AppRole roles", (&path, "\"list\""), list).await.unwrap_or_default();
        let names: Vec<String> = names.iter().map(|name| escape(name).into_owned()).collect();
        let read = |client: Client, name: String| {
            let path = format!("{path}/{name}");
            async move { Ok(Role { path: path.clone(), ..data(&client, &path).await? }) }
        };
        let roles = self.each("AppRole roles", (&format!("{path}/+"), "\"read\""), names.clone(), read).await;
        self.facts.roles.extend(roles);

        let read = |client: Client, name: String| async move {
            let accessors = client.sys().app_role(mount)?.secret_id_accessors(&name).await?;
            Ok((name, accessors))
        };
        let right = format!("{path}/+/secret-id/");
        let mut accessors = Vec::new();
        for (name, all) in self.each("lists of secret ids", (&right, "\"list\""), names, read).await {
            if let Some(more) = all.len().checked_sub(MOST_IDS).filter(|more| *more > 0) {
                self.facts.left_out.push(format!("{more} of {} secret ids of {path}/{name}", all.len()));
            }
            accessors.extend(all.into_iter().take(MOST_IDS).map(|accessor| (name.clone(), accessor)));
        }
        let read = |client: Client, (name, accessor): (String, String)| {
            let path = format!("{path}/{name}");
            async move { Ok((path, client.sys().app_role(mount)?.secret_id_info(&name, &accessor).await?)) }
        };
        let right = format!("{path}/+/secret-id-accessor/lookup");
        let found = self.each("secret ids", (&right, "\"update\""), accessors, read).await;
        self.facts.secret_ids.extend(found);
    }
}

/// The field `data` of an answer.
async fn data<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T> {
    let answer = client.request("GET", path, None).await?;
    let data = answer.expose().get("data").unwrap_or(&Value::Null);
    T::deserialize(data).map_err(|_| Error::new(Code::MalformedAnswer).because("it has other fields than OpenBao's"))
}
