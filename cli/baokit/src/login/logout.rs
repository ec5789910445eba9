//! `baokit logout`. It never revokes a token that a variable supplies.

use super::server::{Failure, Server};
use crate::connection::{DEFAULT_ADDRESS, Options, Store, overriding_variables};
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::output;

pub async fn execute(revokes: bool, options: &Options, environment: &Environment) -> Result<()> {
    let mut environment = environment.clone();
    // Erasing the token needs no server. A malformed address is an error, because the address selects the token.
    if !revokes && Server::if_configured(options, &environment)?.is_none() {
        environment.set("BAO_ADDR", DEFAULT_ADDRESS);
    }
    let environment = &environment;
    let server = Server::configured(options, environment)?;
    let store = Store::configured(environment, server.settings())?;
    let outcome = match store.token()? {
        None => format!("Nobody is logged in: there is no token in {store}."),
        Some(token) => {
            let state = if revokes { revoke(&server, &token).await? } else { "wasn't revoked" };
            store.erase()?;
            format!("Logged out. The token was erased from {store}, and {state}.")
        }
    };
    if let Some(variables) = overriding_variables(environment) {
        log::warn!("other commands still have a credential until you unset {variables}");
    }
    output::print_line(&outcome)
}

/// Returns what became of the token. Fails if it may still be valid and revocable.
async fn revoke(server: &Server, token: &str) -> Result<&'static str> {
    match server.revoke(token).await {
        Ok(()) => Ok("revoked"),
        Err(Failure::Rejected(message)) if message.contains("batch") => {
            Ok("stays valid: a batch token can only expire")
        }
        Err(Failure::Rejected(_)) => {
            Ok("wasn't revoked: it has expired, belongs to another server, may not look up and revoke itself, or was \
                replaced by a proxy")
        }
        Err(Failure::Other(error)) => {
            Err(error.and(Error::usage("the token was kept: --no-revoke erases it without revoking it")))
        }
    }
}
