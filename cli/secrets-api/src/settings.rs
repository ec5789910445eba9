//! Reads the server's own settings and describes its mode.

use baokit::service::{ServerSettings, Settings as Enforced};

use crate::Error;
use crate::check::describe;

/// Reads the environment. The error has one line for each invalid variable.
pub fn from_env() -> Result<ServerSettings, Error> {
    ServerSettings::from_lookup(|key| std::env::var_os(key))
        .map_err(|errors| errors.iter().map(|error| describe(error)).collect::<Vec<_>>().join("\n").into())
}

/// Describes the mode, why it was selected, and what it exposes.
pub fn mode(settings: &ServerSettings, enforced: &Enforced) -> String {
    let (name, is_set) = (&enforced.environment, settings.is_environment_set);
    let chosen = if is_set { format!("ENVIRONMENT is {name}") } else { "ENVIRONMENT is not set".to_owned() };
    if enforced.is_development() {
        let http = if enforced.allow_http { ", plain http to the issuer and the PDP" } else { "" };
        return format!(
            "development mode, since {chosen}. It allows GET /api/secrets/audit, yaml://{http}, and disabled checks. \
             Set ENVIRONMENT=production to forbid these"
        );
    }
    format!("production mode, since {chosen}")
}

/// Returns `true` if only local clients are served, without authentication.
pub fn is_local_only(settings: &ServerSettings, enforced: &Enforced) -> bool {
    !enforced.require_auth && settings.bind.ip().is_loopback()
}
