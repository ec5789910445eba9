//! Gathers facts from a cluster. Each request has a short timeout, and large collections are only sampled.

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

/// Timeout for a single request, unless the health checks show a slow link.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a new leader's autopilot to hear from the other members.
const AUTOPILOT_SETTLE_TIME: Duration = Duration::from_secs(10);
/// How long to keep starting requests for the items of one collection, such as all tokens.
const COLLECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of requests in flight.
const CONCURRENCY: usize = 16;
/// The maximum number of items to read from one collection, such as policies, roles or tokens.
const MAX_ITEMS: usize = 1000;
/// The maximum number of secret IDs to read per role.
const MAX_SECRET_IDS: usize = 20;

impl Facts {
    /// Checks the health of each node, then reads the cluster's members, mounts, policies, tokens and roles. The report
    /// lists anything that the token can't read. Usually takes a few seconds. Each request has a timeout, but there is
    /// no overall deadline.
    pub async fn ask(&mut self, client: &Client) {
        let nodes = client.settings().nodes();
        let probes = join_all(nodes.iter().map(|node| timed_probe(client, node))).await;
        // A request may need a login and a new connection first.
        let slowest = probes.iter().filter_map(|(_, time)| *time).max().unwrap_or_default();
        let request_timeout = REQUEST_TIMEOUT.max(slowest * 3);
        self.nodes = probes.into_iter().map(|(node, _)| node).collect();
        let responding = nodes.iter().zip(&self.nodes).filter(|(_, probed)| probed.health.is_some());
        let presented = join_all(responding.map(|(node, _)| certificate::of_node(client, node))).await;
        self.certificates = presented.into_iter().flatten().collect();
        self.certificates.extend(certificate::latest_ca(client.settings()));
        // Probe the leader again so that the client prefers it: only the leader serves every endpoint.
        let leads = |node: &&Node| node.health.as_ref().is_some_and(|health| !health.sealed && !health.standby);
        if let Some(leader) = self.nodes.iter().find(leads).and_then(|node| Origin::parse(&node.url).ok()) {
            probe(client, &leader).await;
        }
        self.is_vault = is_vault(&client.timeout(request_timeout), &self.nodes).await;
        if self.is_vault {
            self.left_out.push("whether Vault is up to date. The fixes are written for OpenBao".to_owned());
        }
        let mut collector = Collector { client: client.timeout(request_timeout), facts: self, is_down: false };
        if collector.facts.nodes.iter().any(|node| node.health.as_ref().is_some_and(|health| !health.sealed)) {
            collector.collect_cluster().await;
            collector.probe_headers().await;
            collector.collect_access().await;
        } else {
            collector.not_checked("the cluster's state", "no node is reachable and unsealed");
        }
    }
}

/// OpenBao's versions start at 2.0. From there on, only Vault reports whether it is the enterprise edition.
async fn is_vault(client: &Client, nodes: &[Node]) -> bool {
    let Some(health) = nodes.iter().find_map(|node| node.health.as_ref()) else { return false };
    if health.version.starts_with("1.") {
        return true;
    }
    let request = client.send("GET", "sys/health").without_token().namespace("");
    let states = ["standbycode", "performancestandbycode", "sealedcode", "uninitcode"];
    let response = states.into_iter().fold(request, |request, state| request.query(state, "200")).await;
    response.and_then(|it| it.value()).is_ok_and(|health| health.expose().get("enterprise").is_some())
}

/// Also returns how long the node took, if it responded.
async fn timed_probe(client: &Client, node: &Origin) -> (Node, Option<Duration>) {
    let start = Instant::now();
    let node = probe(client, node).await;
    let time = node.health.is_some().then(|| start.elapsed());
    (node, time)
}

/// Checks a node's health. The client waits for a silent node only until another shows that the link is fast.
async fn probe(client: &Client, node: &Origin) -> Node {
    let now = || SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let (url, start) = (node.as_str().to_owned(), now());
    let sys = client.sys().at(node.as_str());
    let response = match &sys {
        Ok(sys) => sys.health().await,
        Err(error) => Err(error.clone()),
    };
    let end = now();
    let leader = match (&response, sys) {
        (Ok(health), Ok(sys)) if health.initialized && !health.sealed && !health.standby => sys.leader().await.ok(),
        _ => None,
    };
    match response {
        Ok(health) => {
            // Use the smallest possible skew: the node reports whole seconds, sampled between `start` and `end`.
            let least = i128::from(health.server_time_utc) - i128::from(end.as_secs()) - 1;
            let most = i128::from(health.server_time_utc) + 1 - i128::from(start.as_secs());
            let ahead = if least > 0 { least } else { most.min(0) };
            let clock_ahead = i64::try_from(ahead).unwrap_or(i64::MAX);
            let leader = leader.map(|leader| leader.leader_address);
            Node { url, health: Some(health), leader, clock_ahead, ..Node::default() }
        }
        Err(error) => {
            let is_tls_refused = error.code() == Code::TlsFailed;
            // The finding has its own fix, which takes the place of guesses.
            let is_guess = error.has_default_advice() && error.known_cause().is_none();
            let error = if is_guess { error.without_advice() } else { message(&error) };
            Node { url, is_tls_refused, error, ..Node::default() }
        }
    }
}

struct Collector<'a> {
    client: Client,
    facts: &'a mut Facts,
    /// Set if the cluster is unavailable or the login failed. Further requests are then skipped.
    is_down: bool,
}

impl Collector<'_> {
    fn not_checked(&mut self, what: &str, reason: impl Into<String>) {
        self.facts.unchecked.push(Unchecked { what: what.to_owned(), reason: reason.into() });
    }

    /// Records why `what` couldn't be read, and the policy rule to add if permission was denied. If the cluster is
    /// unavailable or the login failed, sets `is_down`, which skips the remaining checks.
    fn failed(&mut self, what: &str, (path, capabilities): (&str, &str), error: &Error) {
        if error.code() == Code::PermissionDenied {
            let rule = format!("path \"{path}\" {{ capabilities = [{capabilities}] }}");
            return self.not_checked(what, format!("permission denied; add to the token's policy: {rule}"));
        }
        self.facts.has_no_leader |= error.code() == Code::NoLeader;
        if error.code() == Code::ServerError && error.server_messages().expose().to_string().contains("internal error")
        {
            self.facts.internal_errors.push(message(error));
        }
        // Each such request is retried until its timeout, and the second shows that it isn't about one endpoint.
        let is_down = self.facts.internal_errors.len() > 1
            || matches!(error.code().family(), Family::Transport)
            || matches!(error.code(), Code::NoLeader | Code::ServerSealed | Code::AuthenticationFailed);
        let more = if is_down { " and all remaining checks" } else { "" };
        self.is_down |= is_down;
        self.not_checked(&format!("{what}{more}"), message(error));
    }

    async fn fetch<T>(
        &mut self,
        what: &str,
        permission: (&str, &str),
        response: impl Future<Output = Result<T>>,
    ) -> Option<T> {
        if self.is_down {
            return None;
        }
        response.await.inspect_err(|error| self.failed(what, permission, error)).ok()
    }

    /// Calls `read` concurrently for each of `names`, within [`MAX_ITEMS`] and [`COLLECTION_TIMEOUT`], and returns the
    /// successful results. Records the number of skipped names and the first error for the report.
    async fn fetch_each<I, T, F: Future<Output = Result<T>>>(
        &mut self,
        what: &str,
        permission: (&str, &str),
        names: Vec<I>,
        read: impl Fn(Client, I) -> F,
    ) -> Vec<T> {
        let (all, start, client) = (names.len(), Instant::now(), self.client.clone());
        let responses: Vec<Result<T>> = stream::iter(names)
            .take(if self.is_down { 0 } else { MAX_ITEMS })
            .take_while(|_| ready(start.elapsed() < COLLECTION_TIMEOUT))
            .map(|name| read(client.clone(), name))
            .buffered(CONCURRENCY)
            .collect()
            .await;
        if responses.len() < all && !self.is_down {
            self.facts.left_out.push(format!("{} of {all} {what}", all - responses.len()));
        }
        // Ignore missing items: tokens and secret IDs may expire between the list and the lookup.
        let is_gone = |error: &Error| {
            // OpenBao reports an unknown token accessor with 403.
            matches!(error.code(), Code::NotFound | Code::RequestRejected)
                || error.server_messages().expose().to_string().contains("invalid accessor")
        };
        if let Some(Err(error)) = responses.iter().find(|it| it.as_ref().is_err_and(|error| !is_gone(error))) {
            self.failed(what, permission, error);
        }
        responses.into_iter().flatten().collect()
    }

    async fn collect_cluster(&mut self) {
        let client = self.client.clone();
        let sys = client.sys();
        self.facts.seal = self.fetch("the seal", ("sys/seal-status", "\"read\""), sys.seal_status()).await;
        if self.facts.seal.as_ref().is_some_and(|seal| seal.storage_type == "raft") {
            let permission = ("sys/storage/raft/configuration", "\"read\"");
            self.facts.members = self.fetch("the members", permission, sys.raft().configuration()).await;
            self.collect_autopilot(&client).await;
        }
        let nodes = self.fetch("the nodes' versions", ("sys/ha-status", "\"read\""), sys.ha_status()).await;
        self.facts.ha_nodes = nodes.unwrap_or_default();
        let given = |node: &str| Origin::parse(node).is_ok_and(|node| client.settings().nodes().contains(&node));
        let others: Vec<_> = self.facts.ha_nodes.iter().filter(|it| !given(&it.api_address)).collect();
        if !others.is_empty() {
            let others = Vec::from_iter(BTreeSet::from_iter(others.iter().map(|node| node.api_address.as_str())));
            let text = format!("certificate and clock of {}: add these nodes to the address list", others.join(", "));
            self.facts.left_out.push(text);
        }
        if self.is_down {
            return;
        }
        let path = "sys/config/state/sanitized";
        match data(&client, path).await {
            // A standby rejects this request instead of forwarding it.
            Err(error) if error.code() == Code::RequestRejected => {
                self.facts.left_out.push("a node's configuration: use the leader's address".to_owned());
            }
            response => {
                self.facts.configuration =
                    self.fetch("a node's configuration", (path, "\"read\""), ready(response)).await
            }
        }
        let permission = ("sys/audit", "\"read\", \"sudo\"");
        self.facts.audit = self.fetch("audit devices", permission, sys.audit_devices()).await;
        let count = async {
            let request = client.send("GET", "sys/leases/count").query("type", "irrevocable");
            let response = request.query("include_child_namespaces", "true").await?.value()?;
            Ok(response.expose().pointer("/data/lease_count").and_then(Value::as_u64).unwrap_or(0))
        };
        let stuck = self.fetch("leases that can't be revoked", ("sys/leases/count", "\"read\""), count).await;
        self.facts.stuck_leases = stuck.unwrap_or(0);
        // Ignore errors: a listener may have metrics disabled, and the token count serves as a fallback.
        let metrics = client.request("GET", "sys/metrics", None).await;
        let gauges = metrics.iter().filter_map(|metrics| metrics.expose().get("Gauges")?.as_array()).flatten();
        let is_count = |gauge: &&Value| {
            gauge.get("Name").and_then(Value::as_str).is_some_and(|name| name.ends_with("expire.num_leases"))
        };
        self.facts.leases = gauges.filter(is_count).filter_map(|gauge| gauge.get("Value")?.as_u64()).max().unwrap_or(0);
    }

    /// Checks that the consistency headers pass in both directions. Every node rejects a malformed one that reaches it.
    async fn probe_headers(&mut self) {
        if self.is_down || !super::cluster::has_indexes(self.facts) {
            return;
        }
        for header in ["X-Vault-Index", "X-Vault-Inconsistent"] {
            if self.client.send("GET", "sys/leader").header(header, "baokit-doctor").await.is_ok() {
                self.facts.removed_headers.push(format!("{header} from requests"));
            }
        }
        let response = self.client.send("GET", "sys/internal/ui/mounts").without_token().await;
        if response.is_ok_and(|response| response.header_value("x-vault-index").is_none()) {
            self.facts.removed_headers.push("X-Vault-Index from responses".to_owned());
        }
    }

    /// Reads the autopilot state, retrying because a new leader reports its peers as unhealthy for a few seconds.
    async fn collect_autopilot(&mut self, client: &Client) {
        let is_open = |node: &&Node| node.health.as_ref().is_some_and(|health| !health.sealed);
        let failed = self.facts.nodes.len() - self.facts.nodes.iter().filter(is_open).count();
        let (raft, start) = (client.sys().raft(), Instant::now());
        loop {
            let permission = ("sys/storage/raft/autopilot/state", "\"read\"");
            self.facts.autopilot = self.fetch("the health of the members", permission, raft.autopilot_state()).await;
            let servers = self.facts.autopilot.iter().flat_map(|state| state.servers.values());
            if servers.filter(|server| !server.healthy).count() <= failed || start.elapsed() > AUTOPILOT_SETTLE_TIME {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    async fn collect_access(&mut self) {
        let client = self.client.clone();
        let sys = client.sys();
        self.facts.mounts = self.fetch("mounts", ("sys/mounts", "\"read\""), sys.mounts()).await.unwrap_or_default();
        let auths = self.fetch("auth methods", ("sys/auth", "\"read\""), data(&client, "sys/auth")).await;
        self.facts.auths = auths.unwrap_or_default();
        self.collect_lockouts(&client).await;

        let permission = ("sys/policies/acl", "\"list\"");
        let names = self.fetch("policies", permission, sys.policies()).await.unwrap_or_default();
        self.facts.policy_names.clone_from(&names);
        let readable = names.into_iter().filter(|name| name != "root").collect();
        let read = async |client: Client, name: String| client.sys().policy(&name).await.map(|text| (name, text));
        let permission = ("sys/policies/acl/*", "\"read\"");
        self.facts.policies = self.fetch_each("policies", permission, readable, read).await;

        let permission = ("auth/token/accessors", "\"list\", \"sudo\"");
        let mut accessors = self.fetch("tokens", permission, sys.token_accessors()).await.unwrap_or_default();
        // Put the client's own token first, so that it is checked even if the list is truncated.
        if let Ok(own) = client.lookup_self().await {
            accessors.sort_by_key(|accessor| accessor != own.accessor());
        }
        self.facts.leases = self.facts.leases.max(accessors.len() as u64);
        let permission = ("auth/token/lookup-accessor", "\"update\"");
        let read = async |client: Client, accessor: String| client.sys().token(&accessor).await;
        self.facts.tokens = self.fetch_each("tokens", permission, accessors, read).await;

        let names: BTreeSet<String> = self.facts.tokens.iter().filter_map(token_role).map(str::to_owned).collect();
        let read = async |client: Client, name: String| {
            data(&client, &format!("auth/token/roles/{}", escape(&name))).await.map(|role| (name, role))
        };
        let roles =
            self.fetch_each("token roles", ("auth/token/roles/+", "\"read\""), Vec::from_iter(names), read).await;
        self.facts.token_roles = roles.into_iter().collect();

        let of_app_role = self.facts.auths.iter().filter(|(_, auth)| auth.kind == "approle");
        let mounts: Vec<String> = of_app_role.map(|(path, _)| path.trim_end_matches('/').to_owned()).collect();
        for mount in &mounts {
            self.collect_roles(mount).await;
        }
    }

    async fn collect_lockouts(&mut self, client: &Client) {
        let read = async {
            match data(client, "sys/locked-users").await {
                // Vault before 1.13 has no lockout.
                Err(error) if matches!(error.code(), Code::NotFound | Code::NotSupported) => Ok(Value::Null),
                response => response,
            }
        };
        let locked = self.fetch("lockouts", ("sys/locked-users", "\"read\""), read).await;
        let namespaces = locked.iter().filter_map(|locked| locked.get("by_namespace")?.as_array()).flatten();
        let mounts = namespaces.filter_map(|namespace| namespace.get("mount_accessors")?.as_array()).flatten();
        let count = |it: &Value| Some((it.get("mount_accessor")?.as_str()?.to_owned(), it.get("counts")?.as_u64()?));
        self.facts.locked = mounts.filter_map(count).collect();
    }

    async fn collect_roles(&mut self, mount: &str) {
        let client = self.client.clone();
        let path = format!("auth/{mount}/role");
        let list = async { client.sys().app_role(mount)?.roles().await };
        let names = self.fetch("AppRole roles", (&path, "\"list\""), list).await.unwrap_or_default();
        let names: Vec<String> = names.iter().map(|name| escape(name).into_owned()).collect();
        let read = |client: Client, name: String| {
            let path = format!("{path}/{name}");
            async move { Ok(Role { path: path.clone(), ..data(&client, &path).await? }) }
        };
        let roles = self.fetch_each("AppRole roles", (&format!("{path}/+"), "\"read\""), names.clone(), read).await;
        self.facts.roles.extend(roles);

        let read = |client: Client, name: String| async move {
            let accessors = client.sys().app_role(mount)?.secret_id_accessors(&name).await?;
            Ok((name, accessors))
        };
        let permission = format!("{path}/+/secret-id/");
        let mut accessors = Vec::new();
        for (name, all) in self.fetch_each("secret ID lists", (&permission, "\"list\""), names, read).await {
            if let Some(more) = all.len().checked_sub(MAX_SECRET_IDS).filter(|more| *more > 0) {
                self.facts.left_out.push(format!("{more} of {} secret IDs of {path}/{name}", all.len()));
            }
            accessors.extend(all.into_iter().take(MAX_SECRET_IDS).map(|accessor| (name.clone(), accessor)));
        }
        let read = |client: Client, (name, accessor): (String, String)| {
            let path = format!("{path}/{name}");
            async move { Ok((path, client.sys().app_role(mount)?.secret_id_info(&name, &accessor).await?)) }
        };
        let permission = format!("{path}/+/secret-id-accessor/lookup");
        let found = self.fetch_each("secret IDs", (&permission, "\"update\""), accessors, read).await;
        self.facts.secret_ids.extend(found);
    }
}

/// Reads `path` and deserializes the response's `data` field.
async fn data<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T> {
    let response = client.request("GET", path, None).await?;
    let data = response.expose().get("data").unwrap_or(&Value::Null);
    T::deserialize(data).map_err(|_| Error::new(Code::MalformedAnswer).because("its fields don't match OpenBao's"))
}

/// Returns an error's message for the report, whose reader configures the client with variables.
fn message(error: &Error) -> String {
    error.to_exit_message(|name| std::env::var(name).ok())
}
