//! Finds variables that name different servers. baokit prefers `OPENBAO_URL`, but `bao` reads `BAO_ADDR`, so a user who
//! sets the latter for one command would otherwise change the wrong server.

use baokit::{Origin, Provider, Settings, SettingsBuilder};

use super::DEFAULT_ADDRESS;
use crate::environment::Environment;
use crate::error::{Error, Result};

/// Returns the prefixes that a client reads: baokit's own, the official client's, and the other product's.
pub fn prefixes(provider: Provider) -> [&'static str; 3] {
    if provider == Provider::HashiCorp { ["HASHICORP", "VAULT", "BAO"] } else { ["OPENBAO", "BAO", "VAULT"] }
}

/// Fails if baokit's own variables and those of the official client name different servers or namespaces.
pub fn reject(environment: &Environment, provider: Provider) -> Result<()> {
    let [own, official, _] = prefixes(provider);
    let address = format!("{official}_ADDR");
    let url =
        [own, official].map(|prefix| format!("{prefix}_URL")).into_iter().find(|url| environment.text(url).is_some());
    if let Some(url) = url
        && let Some(nodes) = nodes_of(environment, provider, &url)
        && environment.text(&address).is_some()
        && !names_nodes(environment, provider, &address, &nodes)
    {
        let nodes = nodes.iter().map(Origin::as_str).collect::<Vec<_>>().join(",");
        return Err(Error::usage(format!(
            "{address} is none of the nodes in {url} ({nodes}), so it is unclear which server you mean: unset one of them"
        )));
    }
    let (own, official) = (format!("{own}_NAMESPACE"), format!("{official}_NAMESPACE"));
    let namespace = |name| namespace_of(environment, provider, name);
    // An empty `BAO_NAMESPACE` selects the root namespace.
    if environment.text(&own).is_some()
        && environment.get(&official).is_some()
        && namespace(&own) != namespace(&official)
    {
        return Err(Error::usage(format!(
            "{own} and {official} differ, so it is unclear which namespace you mean: unset one of them; an empty one means the root"
        )));
    }
    Ok(())
}

/// Returns `true` if `variable` is valid, and names only some of `nodes`.
pub fn names_nodes(environment: &Environment, provider: Provider, variable: &str, nodes: &[Origin]) -> bool {
    let is_node = |address: &Origin| nodes.iter().any(|node| node.is_same_server(address));
    nodes_of(environment, provider, variable).is_some_and(|addresses| addresses.iter().all(is_node))
}

/// Returns the nodes that `variable` alone would select, unless it is unset or invalid.
pub fn nodes_of(environment: &Environment, provider: Provider, variable: &str) -> Option<Vec<Origin>> {
    Some(settings_of(environment, provider, variable).build().ok()?.nodes().to_vec())
}

/// Returns the namespace that `variable` alone would select, which is empty for the root, unless it is invalid.
pub fn namespace_of(environment: &Environment, provider: Provider, variable: &str) -> Option<String> {
    let settings: Settings = settings_of(environment, provider, variable).url(DEFAULT_ADDRESS).build().ok()?;
    Some(settings.namespace().unwrap_or_default().to_owned())
}

fn settings_of(environment: &Environment, provider: Provider, variable: &str) -> SettingsBuilder {
    let lookup = |name: &str| environment.text(name).filter(|_| name == variable);
    SettingsBuilder::from_lookup(provider, lookup).without_credential()
}
