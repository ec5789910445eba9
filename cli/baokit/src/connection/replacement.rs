//! Lets an env file's address or namespace replace the inherited ones. Otherwise an exported `OPENBAO_URL` would take
//! precedence over the file's `BAO_ADDR`.

use std::collections::BTreeSet;
use std::ffi::OsString;

use baokit::config::realm::{Address, Realm, Source};
use baokit::{Origin, Provider};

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
        let realms = Realm::of(provider);
        let namespaces = realms.map(|realm| realm.variable("NAMESPACE"));
        if namespaces.iter().any(|name| self.assigns(name) && environment.text(name).is_some()) {
            self.remove_inherited(environment, &namespaces);
        }
        if inherited.text(SECRETS_API).is_some_and(|url| environment.text(SECRETS_API).is_some_and(|own| own != url)) {
            self.remove_credential(environment, ACCESS_TOKEN, Some(SECRETS_API));
        }
        let assigned = self.assigned_addresses(&realms, environment);
        if assigned.is_empty() {
            return;
        }
        self.remove_inherited(environment, [SECRETS_API]);
        self.remove_inherited(
            environment,
            realms.iter().flat_map(|realm| Realm::ADDRESSES.map(|it| realm.variable(it))),
        );
        if !assigned.iter().any(|address| address.is_agent()) {
            let nodes: Vec<_> = assigned.iter().flat_map(|address| address.valid_nodes()).cloned().collect();
            self.remove_credentials(environment, inherited, realms, &nodes);
        }
    }

    /// Removes the inherited credentials that belong to a server other than `nodes`.
    fn remove_credentials(
        &self,
        environment: &mut Environment,
        inherited: &Environment,
        realms: [Realm; 3],
        nodes: &[Origin],
    ) {
        let server_of = |realm: Realm| realm.server(&inherited.lookup());
        let has_own = realms.into_iter().flat_map(Realm::credentials).any(|name| self.names(&name));
        for realm in realms {
            // If its realm has no address, a credential belongs to the server that the client would have used.
            let Some(home) = server_of(realm).or_else(|| realms.into_iter().find_map(server_of)) else { continue };
            if !Source::Inherited.may_send(home.valid_nodes(), nodes) {
                for name in realm.credentials() {
                    self.remove_credential(environment, &name, (!has_own).then_some(&home.variable));
                }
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
    fn remove_inherited(&self, environment: &mut Environment, names: impl IntoIterator<Item = impl AsRef<str>>) {
        for name in names.into_iter().filter(|name| !self.names(name.as_ref())) {
            environment.remove(name.as_ref());
        }
    }

    /// Returns the addresses of `realms` that the files assign.
    pub(super) fn assigned_addresses(&self, realms: &[Realm], environment: &Environment) -> Vec<Address> {
        addresses(realms, environment).into_iter().filter(|address| self.assigns(&address.variable)).collect()
    }

    pub fn assigns(&self, name: &str) -> bool {
        self.assigned.contains(&identity(name))
    }

    /// Returns `true` if the files assign or keep `name`.
    pub fn names(&self, name: &str) -> bool {
        self.assigns(name) || self.kept.contains(&identity(name))
    }
}

/// Returns the addresses that `realms` have in `environment`.
pub(super) fn addresses(realms: &[Realm], environment: &Environment) -> Vec<Address> {
    let lookup = environment.lookup();
    realms.iter().flat_map(|realm| realm.addresses(&lookup)).collect()
}
