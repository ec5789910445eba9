//! Decides which of baokit's own credentials the command gets.

use baokit::config::realm::Realm;
use baokit::config::table::{Group, SETTINGS, Setting};
use baokit_devserver::DevServer;

use crate::connection::{ACCESS_TOKEN, SECRETS_API};
use crate::environment::Environment;

/// Removes the credentials of all providers.
pub fn remove(environment: &mut Environment) {
    environment.retain(|name, value| {
        let has_password = || value.as_encoded_bytes().contains(&b'@');
        let name = name.to_ascii_uppercase();
        let is_credential = match setting(&name).map(|setting| (setting.name, setting.is_credential)) {
            Some(("client_certificate_pem" | "client_key_pem" | "headers", _)) => true,
            Some(("proxy", _)) => has_password(),
            Some((_, is_credential)) => is_credential,
            None => name == ACCESS_TOKEN,
        };
        !is_credential
    });
}

/// Removes the settings that select a login method, with which baokit's libraries would ignore a token.
pub fn remove_login_method(environment: &mut Environment) {
    let selects_method =
        |setting: &Setting| matches!(setting.group, Group::Login) && setting.name != "keep_token_alive";
    environment.retain(|name, _| !setting(name).is_some_and(selects_method));
}

/// Replaces all connection settings with those of the in-memory server.
pub fn point_at(server: &DevServer, environment: &mut Environment) {
    environment.retain(|name, _| name != ACCESS_TOKEN && name != SECRETS_API && setting(name).is_none());
    for realm in Realm::ALL {
        environment.set(realm.variable("ADDR"), server.url());
        environment.set(realm.variable("TOKEN"), server.root_token());
    }
    if environment.get("TENANT_ALLOWED_MOUNTS").is_none() {
        environment.set("TENANT_ALLOWED_MOUNTS", "secret");
    }
}

/// Returns the setting that a provider's variable configures.
fn setting(variable: &str) -> Option<&'static Setting> {
    let (realm, suffix) =
        Realm::ALL.into_iter().find_map(|realm| Some((realm, variable.strip_prefix(realm.prefix())?)))?;
    let setting = SETTINGS.iter().find(|setting| setting.variables.contains(&format!("*{suffix}").as_str()))?;
    // With another prefix, the variable belongs to another tool.
    (realm.is_own() || !setting.has_own_prefix_only).then_some(setting)
}
