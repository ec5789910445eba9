//! Keeps the stored login from a server or proxy that only an env file names. The token may be another server's.

use std::{fmt, slice};

use baokit::config::realm::{Realm, Source};
use baokit::config::{Credential, Proxy};
use baokit::{Origin, Provider, Settings, SettingsBuilder};

use super::DEFAULT_ADDRESS;
use super::bao_login::store::TOKEN_PATHS;
use crate::environment::Environment;
use crate::error::{Error, Result};

const ADDRESSES: [&str; 5] = ["URL", "ADDR", "AGENT_ADDR", "PROXY_ADDR", "HTTP_PROXY"];

/// The environment before any env file was loaded.
pub struct Inherited(Environment);

impl Inherited {
    pub fn of(environment: &Environment) -> Self {
        Self(environment.clone())
    }

    pub fn environment(&self) -> &Environment {
        &self.0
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
        let home: Vec<_> = own.iter().flat_map(destinations).cloned().collect();
        match destinations(settings).find(|address| !Source::StoredLogin.may_send(&home, slice::from_ref(address))) {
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

fn variables(suffix: &str) -> [String; 4] {
    Realm::ALL.map(|realm| realm.variable(suffix))
}

fn destinations(settings: &Settings) -> impl Iterator<Item = &Origin> {
    settings.nodes().iter().chain(settings.proxy().map(Proxy::address))
}
