//! `--pass-token`: gives the command baokit's token, in the variables that `bao`, `vault` and Terraform read.

use baokit::{Client, Provider};
use serde_json::Value;
use zeroize::Zeroizing;

use super::delivery::Delivery;
use crate::connection::token::Source;
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};

const TOOL_PREFIXES: [&str; 2] = ["BAO", "VAULT"];
/// The settings that a tool needs to reach and verify the server, besides its address.
const CONNECTION_SETTINGS: [&str; 6] =
    ["CACERT", "CACERT_BYTES", "CAPATH", "TLS_SERVER_NAME", "PROXY_ADDR", "HTTP_PROXY"];
const AGENT_HAS_TOKEN: &str = "--pass-token has no token to pass, because an agent adds its own: \
    remove the flag and point the command at the agent, or connect to OpenBao directly";

pub struct PassedToken(Client);

impl PassedToken {
    /// Fails if the client has no token for OpenBao. Sends no request.
    pub fn of(client: &Client) -> Result<Self> {
        if client.settings().is_via_secrets_api() {
            return Err(Error::usage(
                "--pass-token has no token to pass, because a Secrets API keeps its own: \
                 use --keep-credentials for the access token",
            ));
        }
        match Source::of(client) {
            Source::Agent => Err(Error::usage(AGENT_HAS_TOKEN)),
            Source::Nowhere => {
                Err(Error::usage("--pass-token has no token to pass, because this login creates none: use another"))
            }
            Source::Given | Source::Stored | Source::Login => Ok(Self(client.clone())),
        }
    }

    /// Returns `true` if the token comes from baokit's own login, so that it must be revoked after the command.
    pub fn needs_supervisor(&self) -> bool {
        Source::of(&self.0) == Source::Login
    }

    /// Points the tools at the client's server and namespace. Their own variables may name another server.
    pub fn point_at_server(&self, environment: &mut Environment) {
        let settings = self.0.settings();
        let precedence = match settings.provider() {
            Provider::HashiCorp => ["HASHICORP", "VAULT", "BAO"],
            _ => ["OPENBAO", "BAO", "VAULT"],
        };
        for suffix in CONNECTION_SETTINGS {
            // An empty variable counts, because it hides those after it.
            let value = precedence.iter().find_map(|prefix| environment.get(&format!("{prefix}_{suffix}")));
            let value = value.map(|value| value.to_string_lossy().into_owned());
            assign(environment, suffix, value.as_deref());
        }
        assign(environment, "ADDR", settings.nodes().first().map(|node| node.as_str()));
        assign(environment, "NAMESPACE", settings.namespace());
        assign(environment, "SKIP_VERIFY", (!settings.tls().verify()).then_some("true"));
        // It would override the address.
        assign(environment, "AGENT_ADDR", None);
    }

    /// Returns the client's current token, after logging in if necessary.
    pub async fn look_up(&self) -> Result<Zeroizing<String>> {
        let response = self.0.request("GET", "auth/token/lookup-self", None).await;
        let response = response.map_err(|error| Error::from(error).context("--pass-token"))?;
        // The number is negative if this lookup has taken the last use.
        if response.expose().pointer("/data/num_uses").and_then(Value::as_i64).is_some_and(|uses| uses < 0) {
            return Err(Error::usage("--pass-token: the token has no uses left for the command: raise its num_uses"));
        }
        // An agent that replaces the client's token removes it from the response.
        let token = response.expose().pointer("/data/id").and_then(Value::as_str).filter(|token| !token.is_empty());
        token.map(|token| token.to_owned().into()).ok_or_else(|| Error::usage(AGENT_HAS_TOKEN))
    }
}

pub fn set(environment: &mut Environment, token: &str) {
    assign(environment, "TOKEN", Some(token));
}

/// Fails if a secret would replace the token, or send it elsewhere.
pub fn check_collisions(delivery: &Delivery) -> Result<()> {
    let mut names = ["TOKEN", "ADDR", "AGENT_ADDR", "NAMESPACE"].into_iter().flat_map(variables);
    match names.find(|name| delivery.variables.contains_key(&identity(name))) {
        Some(name) => Err(Error::usage(format!("--pass-token and a secret would both set {name}: remove one of them"))),
        None => Ok(()),
    }
}

/// Sets or removes a setting for all tools.
fn assign(environment: &mut Environment, suffix: &str, value: Option<&str>) {
    for name in variables(suffix) {
        match value {
            Some(value) => environment.set(name, value),
            None => environment.remove(&name),
        }
    }
}

fn variables(suffix: &str) -> [String; 2] {
    TOOL_PREFIXES.map(|prefix| format!("{prefix}_{suffix}"))
}
