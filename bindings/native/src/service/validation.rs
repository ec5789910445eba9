//! Runs the service's startup validation without starting it, for `secrets-api --check` and doctor.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use baokit_service::Settings;
use baokit_service::settings::misspelled;

use super::server::{ServerSettings, invalid};
use super::{Enforcer, native, with_faults};
use crate::host::NativeHost;
use crate::{Client, Credential, Error, Provider, Result, Settings as ClientSettings};

/// The result of validating all settings of the Secrets API and the files that they name.
///
/// Invalid values are replaced by placeholders, so that one error doesn't hide the next. Use the settings only if there
/// are no errors.
#[derive(Debug)]
#[non_exhaustive]
pub struct Validation {
    /// The server settings, with defaults in place of invalid values.
    pub server: ServerSettings,
    /// The client settings, or `None` if they can't be read even with placeholders.
    pub client: Option<ClientSettings>,
    /// The policy enforcement settings, or `None` if they can't be read even with placeholders.
    pub enforced: Option<Settings>,
    /// The errors that would stop the service. Their subject starts with the name of the variable.
    pub errors: Vec<Error>,
    /// A warning for each variable that looks like a typo of a setting.
    pub misspelled: Vec<String>,
    /// A warning for each rule of `SECRETS_POLICY` that probably grants nothing.
    pub rule_warnings: Vec<String>,
}

impl Validation {
    /// Validates an environment, given the names of its variables and a function that returns their values. Sends no
    /// request and writes no file.
    pub fn new(names: impl IntoIterator<Item = impl AsRef<str>>, lookup: impl Fn(&str) -> Option<OsString>) -> Self {
        let text =
            |key: &str| Some(lookup(key)?.into_string().unwrap_or_else(|raw| raw.to_string_lossy().into_owned()));
        let (enforced, mut errors) = with_faults(text, |lookup| Settings::from_lookup(lookup));
        let (client, of_client) = with_faults(text, |lookup| ClientSettings::from_lookup(Provider::OpenBao, lookup));
        let (server, of_server) = ServerSettings::read(&lookup);
        errors.extend(of_client.into_iter().chain(of_server));
        errors.extend(server.tls.as_ref().and_then(|files| files.load().err()));
        errors.extend(server.audit_file.as_deref().and_then(|path| check_audit_file(path).err()));
        errors.extend(enforced.as_ref().and_then(|enforced| enforced.check_public().err()));
        errors.extend(client.as_ref().and_then(|client| NativeHost::new(client).err()));
        let misspelled = misspelled(names, &server.variables);
        let mut validation = Self { server, client, enforced, errors, misspelled, rule_warnings: Vec::new() };
        if let Err(error) = validation.build_enforcer(&text) {
            validation.errors.push(error);
        }
        validation
    }

    /// Returns `true` if the subject of any error is exactly `variable`.
    #[must_use]
    pub fn has_error(&self, variable: &str) -> bool {
        self.errors.iter().any(|error| error.subject() == Some(variable))
    }

    /// Builds the enforcer twice, without and with the rules, so that a settings error doesn't hide a rule error.
    fn build_enforcer(&mut self, lookup: &dyn Fn(&str) -> Option<String>) -> Result<()> {
        let (Some(client), Some(enforced)) = (&self.client, &self.enforced) else { return Ok(()) };
        let (client, mut without_rules, mut rules_only) = (unconnected(client)?, enforced.clone(), enforced.clone());
        without_rules.policy = None;
        rules_only.anti_replay_ttl = Duration::ZERO;
        if self.has_error("OIDC_ISSUER") {
            rules_only.issuer = None;
        }
        let builder = Enforcer::builder(client.clone(), without_rules).with_lookup(lookup);
        self.errors.extend(builder.and_then(native::EnforcerBuilder::assemble).err());
        if rules_only.policy.is_some() && !self.has_error("SECRETS_POLICY") {
            self.rule_warnings = Enforcer::builder(client, rules_only).assemble()?.rule_warnings();
        }
        Ok(())
    }
}

/// Creates a client for validation only. It sends no requests, so its certificate files aren't loaded.
fn unconnected(settings: &ClientSettings) -> Result<Client> {
    let plain = ClientSettings::builder(Provider::OpenBao).credential(Credential::None).urls(["http://localhost"]);
    let core = baokit_core::Client::new(NativeHost::new(&plain.build()?)?, settings.clone());
    Ok(Client::from_parts(Arc::new(core), None))
}

/// Checks that the audit log's folder exists and that the path isn't itself a folder. Doesn't create the file.
fn check_audit_file(path: &Path) -> Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    if path.is_dir() {
        Err(invalid("AUDIT_FILE", "it is a folder, not a file"))
    } else if folder.is_some_and(|folder| !folder.is_dir()) {
        Err(invalid("AUDIT_FILE", "its folder doesn't exist"))
    } else {
        Ok(())
    }
}
