//! Decides where a credential may be sent. It is public for the `baokit` command, and isn't part of the stable API.
//!
//! The variables with one prefix are a [`Realm`]: an address, a namespace, and the credentials for that address.

use super::table::SETTINGS;
use super::{Origin, login, parse};
use crate::uri::Provider;

/// Maps a variable's name to its value, even if that is empty.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A prefix of variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Realm {
    /// baokit's own variables for OpenBao.
    OpenBao,
    /// Those of the `bao` command.
    Bao,
    /// baokit's own variables for Vault.
    HashiCorp,
    /// Those of the `vault` command.
    Vault,
}

impl Realm {
    /// The realms of both providers.
    pub const ALL: [Self; 4] = [Self::OpenBao, Self::Bao, Self::HashiCorp, Self::Vault];

    /// The suffixes of the variables that hold an address.
    pub const ADDRESSES: [&str; 3] = ["URL", "ADDR", "AGENT_ADDR"];

    /// Returns the realms that a client reads, by precedence: baokit's own, the official client's, and the other
    /// product's.
    #[must_use]
    pub fn of(provider: Provider) -> [Self; 3] {
        match provider {
            Provider::HashiCorp => [Self::HashiCorp, Self::Vault, Self::Bao],
            _ => [Self::OpenBao, Self::Bao, Self::Vault],
        }
    }

    /// Returns the prefix, without an underscore.
    #[must_use]
    pub fn prefix(self) -> &'static str {
        match self {
            Self::OpenBao => "OPENBAO",
            Self::Bao => "BAO",
            Self::HashiCorp => "HASHICORP",
            Self::Vault => "VAULT",
        }
    }

    /// Returns `true` if only baokit reads these variables.
    #[must_use]
    pub fn is_own(self) -> bool {
        matches!(self, Self::OpenBao | Self::HashiCorp)
    }

    /// Returns the name of a variable, such as `BAO_TOKEN` for `TOKEN`.
    #[must_use]
    pub fn variable(self, suffix: &str) -> String {
        format!("{}_{suffix}", self.prefix())
    }

    /// Returns the variables that can hold a credential.
    pub fn credentials(self) -> impl Iterator<Item = String> {
        let settings = SETTINGS.iter().filter(move |it| it.is_credential && (self.is_own() || !it.has_own_prefix_only));
        let names = settings.flat_map(|it| it.variables).filter_map(|name| name.strip_prefix("*_"));
        // `BAO_TOKEN_PATH` is where `baokit login` stores its token, whichever server that is for.
        names.filter(move |name| self.is_own() || *name != "TOKEN_PATH").map(move |name| self.variable(name))
    }

    /// Returns the address in the variable with `suffix`, unless it is unset or empty.
    pub fn address(self, suffix: &str, lookup: Lookup<'_>) -> Option<Address> {
        let variable = self.variable(suffix);
        let text = lookup(&variable).filter(|text| !text.is_empty())?;
        // Only the official clients call the address `…_ADDR`.
        let is_read = !(self.is_own() && suffix == "ADDR");
        let urls = parse::plain(&text).and_then(parse::list).ok().filter(|_| is_read).unwrap_or_default();
        let nodes: Vec<_> = urls.iter().filter_map(|url| Origin::parse(url).ok()).collect();
        Some(Address { variable, is_valid: !urls.is_empty() && nodes.len() == urls.len(), nodes })
    }

    /// Returns all addresses that are set, including an agent's.
    pub fn addresses(self, lookup: Lookup<'_>) -> impl Iterator<Item = Address> {
        Self::ADDRESSES.into_iter().filter_map(move |suffix| self.address(suffix, lookup))
    }

    /// Returns the server that the realm's credentials are for, if it names one.
    pub fn server(self, lookup: Lookup<'_>) -> Option<Address> {
        self.address("URL", lookup).or_else(|| self.address("ADDR", lookup))
    }

    /// Returns the namespace if its variable is set: empty for the root, and as it was written if it is invalid.
    pub fn namespace(self, lookup: Lookup<'_>) -> Option<String> {
        let text = lookup(&self.variable("NAMESPACE"))?;
        Some(parse::plain(&text).and_then(login::parse_namespace).map_or(text, Option::unwrap_or_default))
    }
}

/// The value of an address variable.
#[derive(Clone, Debug)]
pub struct Address {
    /// The variable's name.
    pub variable: String,
    /// Its valid entries. The others are dropped, because they may contain a password.
    pub nodes: Vec<Origin>,
    is_valid: bool,
}

impl Address {
    /// Returns the nodes, or none if a client would reject the value.
    #[must_use]
    pub fn valid_nodes(&self) -> &[Origin] {
        if self.is_valid { &self.nodes } else { &[] }
    }

    /// Returns `true` if it is valid, and names only some of `nodes`.
    #[must_use]
    pub fn is_among(&self, nodes: &[Origin]) -> bool {
        are_among(self.valid_nodes(), nodes)
    }

    /// Returns `true` for an agent, which stands for whichever server is behind it.
    #[must_use]
    pub fn is_agent(&self) -> bool {
        self.variable.ends_with("_AGENT_ADDR")
    }
}

/// Where a credential comes from. The less its owner has to do with the other address, the more must match.
#[derive(Clone, Copy, Debug)]
pub enum Source {
    /// A variable, beside a variable of another realm that selects the nodes.
    Variable,
    /// An inherited variable, while an env file selects the nodes.
    Inherited,
    /// The stored login, which has no address of its own, while an env file selects the nodes or a proxy.
    StoredLogin,
}

impl Source {
    /// Returns `true` if a credential for the server at `home` may be sent to `nodes`.
    #[must_use]
    pub fn may_send(self, home: &[Origin], nodes: &[Origin]) -> bool {
        match self {
            Self::Variable => home.iter().any(|node| is_among(node, nodes)),
            Self::Inherited => are_among(home, nodes) || are_among(nodes, home),
            Self::StoredLogin => nodes.iter().all(|node| home.contains(node)),
        }
    }
}

fn is_among(node: &Origin, nodes: &[Origin]) -> bool {
    nodes.iter().any(|other| other.is_same_server(node))
}

fn are_among(some: &[Origin], nodes: &[Origin]) -> bool {
    !some.is_empty() && some.iter().all(|node| is_among(node, nodes))
}
