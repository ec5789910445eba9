//! Connects to a remote cluster, given only its addresses.

use std::collections::BTreeMap;
use std::time::Duration;

use baokit::sys::{HaNode, Leader};
use baokit::{Builder, Client, Origin};
use tokio::task::JoinSet;

use crate::Result;
use crate::cluster::PROBE_TIMEOUT;

/// How many new connections must all reach the leader before an address is taken for its own.
const CONNECTIONS: usize = 10;

/// How long a node that hangs delays the query of the next one.
const LEADER_QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a client for the cluster at `urls`, which may be nodes or a load balancer. The credential, the CA and all
/// other settings come from `OPENBAO_*`, as for every baokit client.
///
/// If `urls` doesn't include the leader, this discovers the nodes' own addresses from the cluster and uses the
/// reachable ones, so that the client can address the leader directly.
///
/// # Errors
/// Fails if settings are malformed or missing. An unreachable cluster is reported by the client's first call.
pub async fn connect<U: AsRef<str>>(urls: impl IntoIterator<Item = U>) -> Result<Client> {
    discover(settings_from_env().urls(urls), true).await
}

/// Like [`connect`], but discovers only the leader. That needs no token, so a single-use one remains unused.
///
/// # Errors
/// See [`connect`].
pub async fn connect_to_leader<U: AsRef<str>>(urls: impl IntoIterator<Item = U>) -> Result<Client> {
    discover(settings_from_env().urls(urls), false).await
}

/// Returns the settings of `OPENBAO_*`, for clients that log in only when a call needs a token.
///
/// With an application's `OPENBAO_KEEP_TOKEN_ALIVE`, each probe would log in as soon as it is created: at an address
/// that isn't confirmed yet, and for a token that is never revoked.
pub fn settings_from_env() -> Builder {
    Client::builder_from_env().option("keep_token_alive", "false")
}

async fn discover(settings: Builder, finds_standbys: bool) -> Result<Client> {
    let client = settings.clone().build()?;
    let given = client.settings().nodes().to_vec();
    let settings = for_advertised_address(settings);
    let Some(status) = leader_of(&client, &given).await else { return Ok(client) };
    let at_api_addr = settings.clone().urls([&status.leader_address]).timeout(PROBE_TIMEOUT).build();
    let has_own_api_addr = match &at_api_addr {
        Ok(probe) => lists_leader(probe).await,
        Err(_) => false,
    };
    let own_address = |api: &str, cluster: &str| match has_own_api_addr {
        true => Origin::parse(api).ok(),
        false => beside_cluster_address(api, cluster),
    };
    let Some(leader) = own_address(&status.leader_address, &status.leader_cluster_address) else { return Ok(client) };
    if given.contains(&leader) || (!has_own_api_addr && lists_leader(&client).await) {
        return Ok(client);
    }

    let mut nodes = vec![leader.clone()];
    let members = if finds_standbys { client.sys().ha_status().await.unwrap_or_default() } else { Vec::new() };
    for node in members {
        nodes.extend(own_address(&node.api_address, &node.cluster_address).filter(|origin| !nodes.contains(origin)));
    }
    let mut nodes = confirmed(&client, &settings, nodes).await;
    if !nodes.contains(&leader) {
        // The load balancer reaches the leader at least some of the time.
        nodes = confirmed(&client, &settings, Vec::from_iter(Origin::parse(&status.leader_address))).await;
    }
    if nodes.is_empty() {
        return Ok(client);
    }
    // Listing the standbys may have needed a login. Failing to revoke its token must not block a restore.
    drop(client.timeout(PROBE_TIMEOUT).log_out().await);
    Ok(settings.urls(nodes.iter().map(Origin::as_str)).build()?)
}

/// Removes the setting `headers`, which is a credential for the addresses that the user has given.
pub(crate) fn for_advertised_address(settings: Builder) -> Builder {
    settings.option("headers", "{}")
}

/// Returns those of the advertised `nodes` that belong to the client's cluster. A misconfigured `api_addr`, such as
/// `https://127.0.0.1:8200`, may lead to a different server from this host.
async fn confirmed(client: &Client, settings: &Builder, mut nodes: Vec<Origin>) -> Vec<Origin> {
    // Never send the token over plain HTTP just because a node advertises such an address.
    nodes.retain(|node| client.settings().nodes().iter().any(|given| given.scheme() == node.scheme()));
    let Ok(probe) = settings.clone().urls(nodes.iter().map(Origin::as_str)).timeout(PROBE_TIMEOUT).build() else {
        return Vec::new();
    };
    let (cluster, found) = (clusters(&client.timeout(PROBE_TIMEOUT)).await, clusters(&probe).await);
    nodes.retain(|node| found.get(node.as_str()).is_some_and(|id| cluster.values().any(|known| known == id)));
    nodes
}

/// Returns the status of the first node that knows the leader.
async fn leader_of(client: &Client, nodes: &[Origin]) -> Option<Leader> {
    let client = client.timeout(LEADER_QUERY_TIMEOUT);
    for node in nodes {
        if let Ok(sys) = client.sys().at(node.as_str())
            && let Ok(response) = sys.leader().await
            && !response.leader_address.is_empty()
        {
            return Some(response);
        }
    }
    None
}

/// Returns `true` if one of the client's addresses reaches the leader, and no other node.
pub(crate) async fn lists_leader(client: &Client) -> bool {
    let is_leaders = |client: Client, url: String| async move {
        for _ in 0..CONNECTIONS {
            if !client.sys().at(&url)?.leader_and_close(true).await?.is_self {
                return Ok(false);
            }
        }
        Ok(true)
    };
    query_all(client, is_leaders).await.into_values().any(|is_leaders| is_leaders)
}

/// Returns the likely address of a node whose `api_addr` is the load balancer's. By default, OpenBao's cluster port
/// follows the API's.
fn beside_cluster_address(api: &str, cluster: &str) -> Option<Origin> {
    let (scheme, cluster) = (api.split_once("://")?.0, Origin::parse(cluster).ok()?);
    Origin::parse(&format!("{scheme}://{}:{}", cluster.host(), cluster.port().checked_sub(1)?)).ok()
}

/// Returns the cluster ID reported at each of the client's addresses.
async fn clusters(client: &Client) -> BTreeMap<String, String> {
    let responses = query_all(client, |client, url| async move { client.sys().at(&url)?.health().await }).await;
    responses.into_iter().filter_map(|(url, health)| Some((url, health.cluster_id?))).collect()
}

/// Finds the node with this cluster address, such as `openbao-1.internal:8201`. Returns `None` if it isn't listed:
/// OpenBao drops a node from its HA status soon after the node goes down.
pub(crate) fn node_at<'a>(nodes: &'a [HaNode], address: &str) -> Option<&'a HaNode> {
    nodes.iter().find(|node| node.cluster_address.ends_with(&format!("//{address}")))
}

/// Returns the host part of a `host:port` address.
pub(crate) fn host_in(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Guesses the API address of a node that is down from its cluster address, whose port usually follows the API's.
pub(crate) fn default_url(address: &str) -> String {
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok()?.checked_sub(1));
    format!("https://{}:{}", host_in(address), port.unwrap_or(8200))
}

/// Queries all of the client's nodes concurrently. Returns the successful responses by node address.
pub(crate) async fn query_all<T, F>(client: &Client, query: impl Fn(Client, String) -> F) -> BTreeMap<String, T>
where
    T: Send + 'static,
    F: Future<Output = baokit::Result<T>> + Send + 'static,
{
    let mut requests = JoinSet::new();
    for node in client.settings().nodes() {
        let url = node.as_str().to_owned();
        let request = query(client.clone(), url.clone());
        requests.spawn(async move { Some((url, request.await.ok()?)) });
    }
    requests.join_all().await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_address_follows_from_cluster_address() {
        let guess = |cluster| beside_cluster_address("http://127.0.0.1:80", cluster).map(|it| it.to_string());
        assert_eq!(guess("https://openbao-1.internal:8201").as_deref(), Some("http://openbao-1.internal:8200"));
        assert_eq!(guess("https://[::1]:8211").as_deref(), Some("http://[::1]:8210"));
        assert_eq!(guess(""), None);
    }
}
