//! `--pass-token`: gives the command baokit's token, in the variables that `bao`, `vault` and Terraform read.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use baokit::config::realm::Realm;
use baokit::observe::{Kind, Observer, Outcome, Span};
use baokit::{Client, Origin, Pem, Scheme};
use baokit_core::is_token_replaced;
use serde_json::Value;
use zeroize::Zeroizing;

use super::delivery::Delivery;
use crate::connection::token::Source;
use crate::environment::{Environment, identity};
use crate::error::{Error, Result};

const CA_SETTINGS: [&str; 3] = ["CACERT", "CACERT_BYTES", "CAPATH"];
/// The settings that a tool needs to reach and verify the server, besides its address and CA.
const CONNECTION_SETTINGS: [&str; 3] = ["TLS_SERVER_NAME", "PROXY_ADDR", "HTTP_PROXY"];
const LOOKUP: &str = "auth/token/lookup-self";
const AGENT_HAS_TOKEN: &str = "--pass-token has no token to pass, because an agent adds its own: \
    remove the flag and point the command at the agent, or connect to OpenBao directly";

/// Replaces the CA and proxy of the application's own Vault with those of the `client`, whose token the tools will send.
pub fn adopt_connection_settings(client: &Environment, environment: &mut Environment) {
    for name in CA_SETTINGS.into_iter().chain(CONNECTION_SETTINGS).map(|suffix| Realm::Vault.variable(suffix)) {
        match client.get(&name) {
            Some(value) => environment.set(name, value),
            None => environment.remove(&name),
        }
    }
}

pub struct PassedToken {
    client: Client,
    responder: Responder,
}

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
            Source::Given | Source::Stored | Source::Login => {
                let responder = Responder { nodes: client.settings().nodes().to_vec(), last: Arc::default() };
                client.observe(responder.clone())?;
                Ok(Self { client: client.clone(), responder })
            }
        }
    }

    /// Returns `true` if the token comes from baokit's own login, so that it must be revoked after the command.
    pub fn needs_supervisor(&self) -> bool {
        Source::of(&self.client) == Source::Login
    }

    /// Points the tools at the client's server and namespace. Their own variables may name another server.
    pub fn point_at_server(&self, environment: &mut Environment) {
        let settings = self.client.settings();
        let realms = Realm::of(settings.provider());
        let ca = self.ca_in_use(environment);
        for suffix in CA_SETTINGS.into_iter().chain(CONNECTION_SETTINGS) {
            // An empty variable counts, because it hides those after it.
            let value = realms.iter().find_map(|realm| environment.lookup()(&realm.variable(suffix)));
            assign(environment, suffix, value.as_deref());
        }
        if let Some((chosen, value)) = ca {
            for suffix in CA_SETTINGS {
                assign(environment, suffix, (suffix == chosen).then_some(value.as_str()));
            }
        }
        assign(environment, "ADDR", settings.nodes().first().map(|node| node.as_str()));
        assign(environment, "NAMESPACE", settings.namespace());
        assign(environment, "SKIP_VERIFY", (!settings.tls().verify()).then_some("true"));
        // It would override the address.
        assign(environment, "AGENT_ADDR", None);
    }

    /// Returns the CA that verifies the server, as a tool's setting and its value. The client also reads variables
    /// that tools don't, such as `REQUESTS_CA_BUNDLE`.
    fn ca_in_use(&self, environment: &Environment) -> Option<(&'static str, String)> {
        let settings = self.client.settings();
        let tls = settings.tls();
        // The client tolerates a broken bundle that it doesn't need, but a tool wouldn't start.
        if !tls.verify() || !settings.nodes().iter().any(|node| node.scheme() == Scheme::Https) {
            return None;
        }
        Some(match tls.ca()? {
            Pem::File(path) if Path::new(path).is_dir() => ("CAPATH", path.clone()),
            Pem::File(path) => ("CACERT", path.clone()),
            Pem::Text(_) => ("CACERT_BYTES", environment.text(tls.ca_setting())?),
        })
    }

    /// Returns the client's current token, after logging in if necessary.
    pub async fn look_up(&self) -> Result<Zeroizing<String>> {
        let response = self.client.request("GET", LOOKUP, None).await;
        let response = response.map_err(|error| Error::from(error).context("--pass-token"))?;
        // The number is negative if this lookup has taken the last use.
        if response.expose().pointer("/data/num_uses").and_then(Value::as_i64).is_some_and(|uses| uses < 0) {
            return Err(Error::usage("--pass-token: the token has no uses left for the command: raise its num_uses"));
        }
        let token = response.expose().pointer("/data/id").and_then(Value::as_str).unwrap_or_default();
        if is_token_replaced(None, token) {
            return Err(Error::usage(AGENT_HAS_TOKEN));
        }
        Ok(token.to_owned().into())
    }

    /// Gives the tools the result of [`Self::look_up`], and the node that responded to it. They have no failover.
    pub fn set(&self, environment: &mut Environment, token: &str) {
        assign(environment, "TOKEN", Some(token));
        if let Some(node) = &*self.responder.last.lock().unwrap_or_else(PoisonError::into_inner) {
            assign(environment, "ADDR", Some(node.as_str()));
        }
    }
}

/// Records which of the configured nodes last served or redirected a lookup of the token.
#[derive(Clone)]
struct Responder {
    nodes: Vec<Origin>,
    last: Arc<Mutex<Option<Origin>>>,
}

impl Observer for Responder {
    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        if let Kind::Attempt(attempt) = &span.kind
            && attempt.expose_target().ends_with(LOOKUP)
            && outcome.status().is_some_and(|status| status < 400)
            && self.nodes.contains(&attempt.node)
        {
            *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some(attempt.node.clone());
        }
    }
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
    [Realm::Bao, Realm::Vault].map(|realm| realm.variable(suffix))
}
