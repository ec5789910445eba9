//! Reads the settings of this program itself, and describes its mode.

use baokit::service::{ServerSettings, Settings as Enforced};

use crate::Error;

/// Reads the environment. The error has one line for each invalid variable.
pub fn from_env() -> Result<ServerSettings, Error> {
    ServerSettings::from_lookup(|key| std::env::var_os(key))
        .map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n").into())
}

/// The mode, what has chosen it, and what it opens.
pub fn mode(settings: &ServerSettings, enforced: &Enforced) -> String {
    let (name, is_set) = (&enforced.environment, settings.is_environment_set);
    let chosen = if is_set { format!("ENVIRONMENT is {name}") } else { "ENVIRONMENT is not set".to_owned() };
    if enforced.is_development() {
        let http = if enforced.allow_http { ", plain http to the issuer and the PDP" } else { "" };
        return format!(
            "development mode, since {chosen}. It opens GET /api/secrets/audit, yaml://{http}, and checks may be off. \
             ENVIRONMENT=production closes this"
        );
    }
    format!("production mode, since {chosen}")
}

/// Whether only programs of this machine are to be served, which are let in without a token.
pub fn is_open_to_this_machine(settings: &ServerSettings, enforced: &Enforced) -> bool {
    !enforced.require_auth && settings.bind.ip().is_loopback()
}
