//! Notices if the environment names another cluster than the practice one.

use std::env;

use baokit::Origin;
use baokit::config::parse;
use ha_cluster::Cluster;

/// The variables that give baokit and `bao` their address, in baokit's order.
const VARIABLES: [&str; 5] = ["OPENBAO_URL", "BAO_URL", "VAULT_URL", "BAO_ADDR", "VAULT_ADDR"];

/// Returns the first variable with an address that isn't one of `cluster`'s.
pub fn variable_for_other_cluster(cluster: &Cluster) -> Option<&'static str> {
    let urls = cluster.urls().into_iter().chain([cluster.balancer_url()]);
    let ports: Vec<u16> = urls.filter_map(|url| Some(Origin::parse(&url).ok()?.port())).collect();
    let is_own =
        |url: &str| Origin::parse(url.trim()).is_ok_and(|url| url.is_loopback() && ports.contains(&url.port()));
    VARIABLES.into_iter().find(|name| {
        let value = env::var(name).unwrap_or_default();
        let value = parse::plain(&value).unwrap_or(&value);
        !value.is_empty() && !value.split(',').all(is_own)
    })
}
