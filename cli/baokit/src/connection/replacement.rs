//! Lets an env file's address or namespace replace the inherited ones. Otherwise an exported `OPENBAO_URL` would take
//! precedence over the file's `BAO_ADDR`.

use std::collections::BTreeSet;
use std::ffi::OsString;

use baokit::config::table::SETTINGS;
use baokit::{Origin, Provider};

use super::bao_login::store::TOKEN_PATHS;
use super::conflict::{names_nodes, nodes_of, prefixes};
use super::{ACCESS_TOKEN, SECRETS_API};
use crate::environment::{Environment, identity};

/// The variables of the env files, by their [`identity`].
#[derive(Default)]
pub struct FileNames {
    pub assigned: BTreeSet<OsString>,
    /// Those that a line with only a name inherits. They are kept, but replace nothing.
    pub kept: BTreeSet<OsString>,
}

impl FileNames {
    /// Removes from `environment` the `inherited` variables that the files replace.
    pub fn replace_inherited(&self, environment: &mut Environment, inherited: &Environment, provider: Provider) {
        let namespaces = variables(provider, &["NAMESPACE"]);
        if namespaces.iter().any(|name| self.assigns(name) && environment.text(name).is_some()) {
            self.remove_inherited(environment, &namespaces);
        }
        if inherited.text(SECRETS_API).is_some_and(|url| environment.text(SECRETS_API).is_some_and(|own| own != url)) {
            self.remove_credential(environment, ACCESS_TOKEN, Some(SECRETS_API));
        }
        let addresses = variables(provider, &["URL", "ADDR", "AGENT_ADDR"]);
        let assigned: Vec<_> =
            addresses.iter().filter(|name| self.assigns(name) && environment.text(name).is_some()).collect();
        if assigned.is_empty() {
            return;
        }
        self.remove_inherited(environment, &[SECRETS_API.to_owned()]);
        self.remove_inherited(environment, &addresses);
        // An agent stands for whichever server is behind it.
        if !assigned.iter().any(|name| name.ends_with("_AGENT_ADDR")) {
            let nodes = assigned.iter().filter_map(|name| nodes_of(environment, provider, name));
            let nodes: Vec<_> = nodes.flatten().collect();
            self.remove_credentials(environment, inherited, provider, &nodes);
        }
    }

    /// Removes the inherited credentials that belong to a server other than `nodes`.
    fn remove_credentials(
        &self,
        environment: &mut Environment,
        inherited: &Environment,
        provider: Provider,
        nodes: &[Origin],
    ) {
        let servers: Vec<_> =
            variables(provider, &["URL", "ADDR"]).into_iter().filter(|name| inherited.text(name).is_some()).collect();
        let has_own = prefixes(provider).into_iter().flat_map(credentials).any(|name| self.names(&name));
        for prefix in prefixes(provider) {
            // If its prefix has no address, a credential belongs to the server that the client would have used.
            let server = servers.iter().find(|name| name.starts_with(prefix)).or(servers.first());
            let Some(server) = server.filter(|name| !is_same_cluster(inherited, provider, name, nodes)) else {
                continue;
            };
            for name in credentials(prefix) {
                self.remove_credential(environment, &name, (!has_own).then_some(server));
            }
        }
    }

    /// Removes the credential `name`, unless the files have it. Warns that it is for `server`, if that is given.
    fn remove_credential(&self, environment: &mut Environment, name: &str, server: Option<&str>) {
        if self.names(name) || environment.text(name).is_none() {
            return;
        }
        environment.remove(name);
        if let Some(server) = server {
            log::warn!(
                "{name} is for {server}, and the env file names another server: to use it there, add a line with its \
                 name to the file"
            );
        }
    }

    /// Removes those of `names` that the files don't have.
    fn remove_inherited(&self, environment: &mut Environment, names: &[String]) {
        for name in names.iter().filter(|name| !self.names(name)) {
            environment.remove(name);
        }
    }

    fn assigns(&self, name: &str) -> bool {
        self.assigned.contains(&identity(name))
    }

    fn names(&self, name: &str) -> bool {
        self.assigns(name) || self.kept.contains(&identity(name))
    }
}

/// Returns `true` if `variable` names some of `nodes`, or all of them and others.
fn is_same_cluster(inherited: &Environment, provider: Provider, variable: &str, nodes: &[Origin]) -> bool {
    let known = nodes_of(inherited, provider, variable).unwrap_or_default();
    let is_known = |node: &Origin| known.iter().any(|it| it.is_same_server(node));
    names_nodes(inherited, provider, variable, nodes) || (!nodes.is_empty() && nodes.iter().all(is_known))
}

/// Returns the variables with `suffixes` that a client reads, by the precedence of their prefixes.
fn variables(provider: Provider, suffixes: &[&str]) -> Vec<String> {
    let with_prefix = |prefix| suffixes.iter().map(move |suffix| format!("{prefix}_{suffix}"));
    prefixes(provider).into_iter().flat_map(with_prefix).collect()
}

/// Returns the variables with `prefix` that hold a credential, except the path of the stored login.
fn credentials(prefix: &'static str) -> impl Iterator<Item = String> {
    let is_own = matches!(prefix, "OPENBAO" | "HASHICORP");
    let settings = SETTINGS.iter().filter(move |it| it.is_credential && (is_own || !it.has_own_prefix_only));
    let names = settings.flat_map(|it| it.variables).map(move |name| name.replacen('*', prefix, 1));
    names.filter(|name| !TOKEN_PATHS.contains(&name.as_str()))
}
