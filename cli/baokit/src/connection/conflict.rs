//! Finds variables that name different servers. baokit prefers `OPENBAO_URL`, but `bao` reads `BAO_ADDR`, so a user who
//! sets the latter for one command would otherwise change the wrong server.

use baokit::config::realm::Realm;
use baokit::{Origin, Provider};

use crate::environment::Environment;
use crate::error::{Error, Result};

/// Fails if baokit's own variables and those of the official client name different servers or namespaces.
pub fn reject(environment: &Environment, provider: Provider) -> Result<()> {
    let [own, official, _] = Realm::of(provider);
    let lookup = &environment.lookup();
    if let Some(url) = own.address("URL", lookup).or_else(|| official.address("URL", lookup))
        && let Some(address) = official.address("ADDR", lookup)
        && !url.valid_nodes().is_empty()
        && !address.is_among(&url.nodes)
    {
        let nodes = url.nodes.iter().map(Origin::as_str).collect::<Vec<_>>().join(",");
        return Err(Error::usage(format!(
            "{} is none of the nodes in {} ({nodes}), so it is unclear which server you mean: unset one of them",
            address.variable, url.variable
        )));
    }
    // An empty `BAO_NAMESPACE` selects the root namespace.
    if environment.text(&own.variable("NAMESPACE")).is_some()
        && official.namespace(lookup).is_some_and(|namespace| Some(namespace) != own.namespace(lookup))
    {
        let [own, official] = [own, official].map(|realm| realm.variable("NAMESPACE"));
        return Err(Error::usage(format!(
            "{own} and {official} differ, so it is unclear which namespace you mean: unset one of them; an empty one means the root"
        )));
    }
    Ok(())
}
