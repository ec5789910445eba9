//! A cluster that is known by its addresses only, as on real hosts.

use std::collections::BTreeMap;

use baokit::sys::HaNode;
use baokit::{Client, Origin};
use tokio::task::JoinSet;

use crate::Result;
use crate::cluster::PROBE;

/// Makes a client for the cluster at these addresses: its nodes, or a load balancer. The credential, the CA and all
/// other settings come from `OPENBAO_*`, as for every baokit client.
///
/// The client knows the leader, even if the addresses are those of a load balancer or of standbys. In that case it gets
/// the nodes' own addresses from the cluster, and uses those that can be reached from here.
///
/// # Errors
/// For malformed or missing settings. A cluster that doesn't answer is reported by the first call of the client.
pub async fn connect<U: AsRef<str>>(urls: impl IntoIterator<Item = U>) -> Result<Client> {
    let settings = Client::builder_from_env().urls(urls);
    let client = settings.clone().build()?;
    let given = client.settings().nodes().to_vec();
    let Some(leader) = leader_of(&client, &given).await else { return Ok(client) };
    if given.contains(&leader) {
        return Ok(client);
    }

    let mut nodes = vec![leader.clone()];
    for node in client.sys().ha_status().await.unwrap_or_default() {
        nodes.extend(Origin::parse(&node.api_address).ok().filter(|origin| !nodes.contains(origin)));
    }
    // No token leaves TLS because a node advertises a plain address.
    nodes.retain(|node| given.iter().any(|given| given.scheme() == node.scheme()));
    // `https://127.0.0.1:8200`, a frequent mistake in api_addr, is another server here.
    let cluster = clusters(&client.timeout(PROBE)).await;
    let Ok(probe) = settings.clone().urls(nodes.iter().map(Origin::as_str)).deadline(PROBE).build() else {
        return Ok(client);
    };
    let found = clusters(&probe).await;
    nodes.retain(|node| found.get(node.as_str()).is_some_and(|id| cluster.values().any(|known| known == id)));
    if !nodes.contains(&leader) {
        return Ok(client);
    }
    Ok(settings.urls(nodes.iter().map(Origin::as_str)).build()?)
}

/// The leader's address, as the first of these nodes says that knows one.
async fn leader_of(client: &Client, nodes: &[Origin]) -> Option<Origin> {
    for node in nodes {
        if let Ok(sys) = client.sys().at(node.as_str())
            && let Ok(answer) = sys.leader().await
            && let Ok(leader) = Origin::parse(&answer.leader_address)
        {
            return Some(leader);
        }
    }
    None
}

/// The ids of the clusters that answer at the client's addresses.
async fn clusters(client: &Client) -> BTreeMap<String, String> {
    let answers = ask_all(client, |client, url| async move { client.sys().at(&url)?.health().await }).await;
    answers.into_iter().filter_map(|(url, health)| Some((url, health.cluster_id?))).collect()
}

/// The node that the others reach at this address, such as `openbao-1.internal:8201`. One that is down is soon missing.
pub(crate) fn node_at<'a>(nodes: &'a [HaNode], address: &str) -> Option<&'a HaNode> {
    nodes.iter().find(|node| node.cluster_address.ends_with(&format!("//{address}")))
}

/// The host in such an address.
pub(crate) fn host_in(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Where clients are expected to reach a node that is down.
pub(crate) fn usual_url(address: &str) -> String {
    format!("https://{}:8200", host_in(address))
}

/// Asks all nodes of a client at once. Returns the answers by the nodes' addresses, without those that failed.
pub(crate) async fn ask_all<T, F>(client: &Client, ask: impl Fn(Client, String) -> F) -> BTreeMap<String, T>
where
    T: Send + 'static,
    F: Future<Output = baokit::Result<T>> + Send + 'static,
{
    let mut questions = JoinSet::new();
    for node in client.settings().nodes() {
        let url = node.as_str().to_owned();
        let question = ask(client.clone(), url.clone());
        questions.spawn(async move { Some((url, question.await.ok()?)) });
    }
    questions.join_all().await.into_iter().flatten().collect()
}
