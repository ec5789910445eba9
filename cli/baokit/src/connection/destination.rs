//! Handles a server that an env file names: it replaces the inherited one, but doesn't get that one's credentials.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;

use baokit::config::table::SETTINGS;
use baokit::config::{Credential, Proxy};
use baokit::{Origin, Provider, Settings, SettingsBuilder};

use super::bao_login::store::TOKEN_PATHS;
use super::conflict::{names_nodes, nodes_of, prefixes};
use super::{DEFAULT_ADDRESS, PREFIXES};
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};

const SERVERS: [&str; 3] = ["URL", "ADDR", "AGENT_ADDR"];
const ADDRESSES: [&str; 5] = ["URL", "ADDR", "AGENT_ADDR", "PROXY_ADDR", "HTTP_PROXY"];

/// The environment before any env file was loaded.
pub struct Inherited(Environment);

impl Inherited {
    pub fn of(environment: &Environment) -> Self {
        Self(environment.clone())
    }

    /// Removes the inherited addresses and namespaces if the env files, whose variables are `named`, have their own.
    /// Otherwise an exported `OPENBAO_URL` would take precedence over a file's `BAO_ADDR`.
    pub fn yield_to_env_files(&self, environment: &mut Environment, named: &BTreeSet<OsString>, provider: Provider) {
        let is_named = |name: &String| named.contains(&identity(name));
        let namespaces = prefixes(provider).map(|prefix| format!("{prefix}_NAMESPACE"));
        if namespaces.iter().any(|name| is_named(name) && environment.get(name).is_some()) {
            namespaces.iter().filter(|name| !is_named(name)).for_each(|name| environment.remove(name));
        }
        let servers = |prefix: &str| SERVERS.map(|suffix| format!("{prefix}_{suffix}"));
        let own: Vec<_> = prefixes(provider).into_iter().flat_map(servers).filter(is_named).collect();
        let Some(first) = own.iter().find(|name| environment.text(name).is_some()) else { return };
        let nodes: Vec<_> = own.iter().filter_map(|name| nodes_of(environment, provider, name)).flatten().collect();
        let is_agent = |name: &str| name.ends_with("_AGENT_ADDR");
        let has_credential = prefixes(provider).into_iter().flat_map(credentials).any(|name| is_named(&name));
        for prefix in prefixes(provider) {
            let replaced: Vec<_> =
                servers(prefix).into_iter().filter(|name| !is_named(name) && self.0.text(name).is_some()).collect();
            replaced.iter().for_each(|name| environment.remove(name));
            let is_same_server = replaced.iter().any(|name| names_nodes(&self.0, provider, name, &nodes));
            // An agent stands for whichever server is behind it.
            let address = replaced.iter().find(|name| !is_agent(name) && !is_agent(first) && !is_same_server);
            let Some(address) = address else { continue };
            for name in credentials(prefix).filter(|name| !is_named(name) && self.0.text(name).is_some()) {
                environment.remove(&name);
                if !has_credential {
                    log::warn!(
                        "{name} is for {address}, which the env file's {first} replaces: to use it there, add a line with \
                         its name to the file"
                    );
                }
            }
        }
    }

    /// Fails if `settings`, which come from `environment`, have an address that the inherited variables don't select.
    pub(super) fn check(&self, settings: &Settings, environment: &Environment) -> Result<()> {
        let names: Vec<_> = ADDRESSES.into_iter().flat_map(variables).collect();
        let is_changed = |name: &&str| environment.get(name).is_some() && environment.text(name) != self.0.text(name);
        let changed: Vec<_> = names.iter().map(String::as_str).filter(is_changed).collect();
        if changed.is_empty() {
            return Ok(());
        }
        let lookup = |name: &str| self.0.text(name).filter(|_| names.iter().any(|it| it == name));
        let builder = || SettingsBuilder::from_lookup(settings.provider(), lookup).without_credential();
        let own = builder().build().or_else(|_| builder().url(DEFAULT_ADDRESS).build());
        match destinations(settings).find(|address| !own.iter().flat_map(destinations).any(|it| it == *address)) {
            None => Ok(()),
            Some(address) => Err(Error::usage(format!(
                "the stored login isn't sent to {address}, which only an env file names: if you logged in there, \
                 export {} with the file's value; otherwise set a credential for that server",
                changed.join(" and ")
            ))),
        }
    }

    /// Returns `true` if a client's token file is where `login` stores its token.
    pub(super) fn names_token_file(&self, provider: Provider, environment: &Environment) -> bool {
        let settings =
            SettingsBuilder::from_lookup(provider, |name| environment.text(name)).url(DEFAULT_ADDRESS).build();
        let Some(Credential::TokenFile(file)) = settings.as_ref().ok().and_then(Settings::credential) else {
            return false;
        };
        let is_inherited = |name: &str| self.0.text(name).is_some_and(|path| path == **file);
        TOKEN_PATHS.into_iter().any(is_inherited)
            || (file.ends_with(".vault-token") && variables("TOKEN_FILE").iter().any(|name| is_inherited(name)))
    }
}

/// Omits the variables, which may be secret.
impl fmt::Debug for Inherited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inherited").finish_non_exhaustive()
    }
}

/// Returns the variables with `prefix` that hold a credential, except the path of the stored login.
fn credentials(prefix: &'static str) -> impl Iterator<Item = String> {
    let is_own = matches!(prefix, "OPENBAO" | "HASHICORP");
    let settings = SETTINGS.iter().filter(move |it| it.is_credential && (is_own || !it.has_own_prefix_only));
    let names = settings.flat_map(|it| it.variables).map(move |name| name.replacen('*', prefix, 1));
    names.filter(|name| !TOKEN_PATHS.contains(&name.as_str()))
}

fn variables(suffix: &str) -> [String; 4] {
    PREFIXES.map(|prefix| format!("{prefix}_{suffix}"))
}

fn destinations(settings: &Settings) -> impl Iterator<Item = &Origin> {
    settings.nodes().iter().chain(settings.proxy().map(Proxy::address))
}
