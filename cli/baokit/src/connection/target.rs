//! Names the server that a command is about to change, because baokit and `bao` can read different variables.

use baokit::config::realm::Realm;
use baokit::{Origin, Settings};

use crate::environment::Environment;

#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub settings: &'a Settings,
    pub environment: &'a Environment,
}

impl Target<'_> {
    pub fn address(&self) -> String {
        self.settings.nodes().iter().map(Origin::as_str).collect::<Vec<_>>().join(",")
    }

    /// Returns a line with the address, the namespace and their variables, and the variables of `bao` that disagree.
    pub fn describe(&self) -> String {
        if self.settings.is_via_secrets_api() {
            return format!("Secrets API {}", self.address());
        }
        let sources = self.settings.sources();
        let address = format!("server {}{}", self.address(), self.origin(sources.address.as_deref()));
        let namespace = match self.settings.namespace() {
            Some(name) => format!("namespace {name}{}", self.origin(sources.namespace.as_deref())),
            None => "root namespace".to_owned(),
        };
        match (self.ignored_address(), self.ignored_namespace()) {
            (None, None) => format!("{address}, {namespace}"),
            (Some(name), None) | (None, Some(name)) => format!("{address}, {namespace}; {name} is ignored"),
            (Some(first), Some(second)) => format!("{address}, {namespace}; {first} and {second} are ignored"),
        }
    }

    /// Returns a setting's variable in parentheses. The default address and `--dev` have none.
    fn origin(&self, source: Option<&str>) -> String {
        let variable = source.filter(|name| self.environment.text(name).is_some());
        variable.map(|name| format!(" ({name})")).unwrap_or_default()
    }

    fn ignored_address(&self) -> Option<String> {
        let address =
            self.official().into_iter().find_map(|realm| realm.address("ADDR", &self.environment.lookup()))?;
        (!address.is_among(self.settings.nodes())).then_some(address.variable)
    }

    fn ignored_namespace(&self) -> Option<String> {
        let with_namespace = |realm: Realm| Some((realm, realm.namespace(&self.environment.lookup())?));
        let (realm, namespace) = self.official().into_iter().find_map(with_namespace)?;
        (namespace != self.settings.namespace().unwrap_or_default()).then(|| realm.variable("NAMESPACE"))
    }

    /// Returns the realms that `bao` or `vault` reads, in their order of precedence.
    fn official(&self) -> [Realm; 2] {
        let [_, official @ ..] = Realm::of(self.settings.provider());
        official
    }
}
