//! Policy enforcement in a native program: core's checks on the native host.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use baokit_core::config::{Credential, FromSettings, SettingsBuilder};
use baokit_core::uri::Provider;
use baokit_core::{SecretValue, Settings as ClientSettings};
use baokit_service::audit::Sink;
use baokit_service::policy::{AnyStore, MemoryStore};
use baokit_service::providers::{Providers, Strategy};
use baokit_service::settings::misspelled;
use baokit_service::{Caller, Operation, Outcome, Result, Settings, Who};
use zeroize::Zeroize;

use super::yaml;
use crate::client::Client;
use crate::host::NativeHost;

/// The keys of the file with the authority of the issuer's and the PDP's certificates.
const BUNDLES: [&str; 2] = ["REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"];

/// Checks every access to a secret: tenant, token, scope and policy. It records each decision in the audit. Clones
/// share it.
///
/// ```no_run
/// # async fn example(uri: &str) -> Result<(), Box<dyn std::error::Error>> {
/// use baokit::{Caller, Client, Enforcer};
///
/// let enforcer = Enforcer::from_env(Client::from_env()?)?;
/// let mut caller = Caller::anonymous(); // as the host has authenticated it
/// caller.subject = Some("billing".to_owned());
/// caller.scopes.insert("secrets.read".to_owned());
/// let value = enforcer.get_credentials(uri, &caller).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Enforcer(pub(crate) Arc<baokit_service::Enforcer<NativeHost, AnyStore<NativeHost>>>);

impl Enforcer {
    /// An enforcer with the settings of the environment; [`settings`](crate::service::settings) lists all keys.
    ///
    /// With `SECRETS_STORE=openbao+kv2://mount/prefix`, several processes share grants and used proofs there. This client reads
    /// and writes them; see [`OpenBaoStore`](crate::service::policy::OpenBaoStore) for the policy that it needs. The mount must
    /// not be one that callers may name. Without the setting, each process has its own store.
    ///
    /// # Errors
    /// [`Code::MissingSetting`](crate::Code::MissingSetting), [`Code::InvalidSetting`](crate::Code::InvalidSetting);
    /// each names the key.
    pub fn from_env(client: Client) -> crate::Result<Self> {
        Self::builder_from_env(client)?.build()
    }

    /// The settings of the environment, to be completed in code.
    ///
    /// # Errors
    /// As [`Enforcer::from_env`].
    pub fn builder_from_env(client: Client) -> crate::Result<EnforcerBuilder> {
        Ok(Self::builder_from_lookup(client, Client::variable)?.check_spelling(variable_names(), &[]))
    }

    /// The same with settings that come from elsewhere: `lookup` returns the value of a key.
    ///
    /// # Errors
    /// As [`Enforcer::from_env`].
    pub fn builder_from_lookup(
        client: Client,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> crate::Result<EnforcerBuilder> {
        Self::builder(client, Settings::from_lookup(&lookup)?).with_lookup(&lookup)
    }

    /// An enforcer with these settings.
    #[must_use]
    pub fn builder(client: Client, settings: Settings) -> EnforcerBuilder {
        EnforcerBuilder {
            client,
            other_clients: Vec::new(),
            settings,
            issuer_and_pdp: ClientSettings::builder(Provider::OpenBao),
            store: AnyStore::Memory(MemoryStore::new()),
            strategies: Vec::new(),
            sinks: Vec::new(),
        }
    }

    /// Reads the file that `SECRETS_POLICY` names again. If its rules can't be used, the old ones stay.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting), which says what is wrong with the file or a rule.
    pub fn reload_rules(&self) -> crate::Result<()> {
        if let Some(policy) = &self.settings().policy {
            self.replace_rules(rules(policy)?.expose())?;
            log(self.rule_warnings());
        }
        Ok(())
    }

    /// The value behind a URI or a pointer, for a caller that the host has authenticated.
    ///
    /// # Errors
    /// Those of the checks, in their order, and those of the provider.
    pub async fn get_credentials(&self, uri: impl AsRef<str>, caller: &Caller) -> Result<SecretValue> {
        self.0.get_credentials(uri.as_ref(), caller).await
    }

    /// Checks a caller that the host has authenticated, and carries out what it asks for.
    ///
    /// # Errors
    /// Those of the checks, in their order, and those of the provider.
    pub async fn run(&self, uri: impl AsRef<str>, caller: &Caller, operation: Operation) -> Result<Outcome> {
        let mut who = Who::known(caller.clone());
        let resource = self.0.admit(&who, uri.as_ref(), &operation)?;
        self.0.run(&mut who, resource, operation).await
    }
}

impl Deref for Enforcer {
    type Target = baokit_service::Enforcer<NativeHost, AnyStore<NativeHost>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl fmt::Debug for Enforcer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Enforcer").field("settings", self.settings()).finish_non_exhaustive()
    }
}

/// What an [`Enforcer`] is made of.
pub struct EnforcerBuilder {
    client: Client,
    other_clients: Vec<Client>,
    settings: Settings,
    /// The connections to the issuer and the PDP.
    issuer_and_pdp: SettingsBuilder,
    store: AnyStore<NativeHost>,
    strategies: Vec<(String, Arc<dyn Strategy>)>,
    sinks: Vec<Box<dyn Sink>>,
}

impl EnforcerBuilder {
    /// Reads the settings that belong to the host: the CA of the issuer and the PDP, and the store.
    pub(super) fn with_lookup(mut self, lookup: &dyn Fn(&str) -> Option<String>) -> crate::Result<Self> {
        // The client's own settings are for OpenBao alone.
        let bundle = |key: &str| if BUNDLES.contains(&key) { lookup(key) } else { None };
        self.issuer_and_pdp = SettingsBuilder::from_lookup(Provider::OpenBao, bundle);
        self.store = AnyStore::from_lookup(&self.client.core, lookup)?;
        Ok(self)
    }

    /// Logs a warning for each of these variables that looks like a typo of a setting, or of one of `host_settings`.
    /// [`Enforcer::builder_from_env`] does this for the process's environment.
    #[must_use]
    pub fn check_spelling(self, variables: impl IntoIterator<Item = impl AsRef<str>>, host_settings: &[&str]) -> Self {
        log(misspelled(variables, host_settings));
        self
    }

    /// A client of another provider, for the URIs of that provider: `hashicorp+kv2`. Each provider has one.
    #[must_use]
    pub fn client(mut self, client: Client) -> Self {
        self.other_clients.push(client);
        self
    }

    /// The CA that signs the certificates of the issuer and the PDP; by default any CA of the system.
    #[must_use]
    pub fn ca_pem(mut self, pem: impl Into<String>) -> Self {
        self.issuer_and_pdp = self.issuer_and_pdp.ca_pem(pem);
        self
    }

    /// Keeps grants and used proofs in this memory. The default store remembers [`MemoryStore::CAPACITY`] proofs,
    /// enough for a thousand requests a second with DPoP; more are refused.
    #[must_use]
    pub fn memory_store(mut self, store: MemoryStore) -> Self {
        self.store = AnyStore::Memory(store);
        self
    }

    /// Keeps grants and used proofs in OpenBao, for several processes; see [`OpenBaoStore`](crate::service::policy::OpenBaoStore).
    ///
    /// # Errors
    /// [`Code::IllegalSegment`](crate::Code::IllegalSegment) and the others of mounts and paths;
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting) for a mount that callers may name, on whichever server.
    pub fn shared_store(mut self, client: &Client, mount: &str, prefix: &str) -> crate::Result<Self> {
        self.store = AnyStore::shared(&self.client.core, &client.core, mount, prefix)?;
        Ok(self)
    }

    /// Adds a provider besides OpenBao: it serves the URIs of this name, or for `db` the pointers. Files and `yaml://`
    /// are served if the settings name them.
    #[must_use]
    pub fn provider(mut self, name: impl Into<String>, strategy: impl Strategy + 'static) -> Self {
        self.strategies.push((name.into(), Arc::new(strategy)));
        self
    }

    /// Also sends the audit's events here.
    #[must_use]
    pub fn sink(mut self, sink: impl Sink + 'static) -> Self {
        self.sinks.push(Box::new(sink));
        self
    }

    /// Makes the enforcer. Warnings about its settings and rules are logged.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting) where the certificate of an authority can't be used, for two
    /// clients of one provider, for a provider's name that no URI can have, and for rules of `SECRETS_POLICY` that are wrong
    /// or about a mount that the tenant may not use;
    /// [`Code::LocalIo`](crate::Code::LocalIo) on a system without randomness.
    pub fn build(self) -> crate::Result<Enforcer> {
        log(self.settings.warnings());
        self.assemble().inspect(|enforcer| log(enforcer.rule_warnings()))
    }

    /// Builds the enforcer without logging warnings.
    pub(super) fn assemble(self) -> crate::Result<Enforcer> {
        let provider = |client: &Client| client.settings().provider();
        let mut served = BTreeSet::from([provider(&self.client)]);
        if !self.other_clients.iter().all(|client| served.insert(provider(client))) {
            let reason = "each provider can have only one client";
            return Err(crate::Error::new(crate::Code::InvalidSetting).about("client").because(reason));
        }
        let host = issuer_and_pdp(&self.settings, self.issuer_and_pdp)?;
        let providers = providers(&self.settings, self.strategies)?;
        let mut enforcer = baokit_service::Enforcer::try_with_store(self.client.core, host, self.settings, self.store)?;
        for client in self.other_clients {
            enforcer = enforcer.client(client.core);
        }
        enforcer = enforcer.providers(providers);
        if let Some(policy) = enforcer.settings().policy.clone() {
            enforcer = enforcer.rules(rules(&policy)?.expose())?;
        }
        for sink in self.sinks {
            enforcer = enforcer.sink(sink);
        }
        Ok(Enforcer(Arc::new(enforcer)))
    }
}

/// Returns the names of the process's environment variables.
#[must_use]
pub fn variable_names() -> Vec<String> {
    let names = std::env::vars_os().map(|(name, value)| {
        // The copy may be a credential.
        value.into_encoded_bytes().zeroize();
        name.to_string_lossy().into_owned()
    });
    names.collect()
}

fn log(warnings: Vec<impl fmt::Display>) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}

/// The providers that the settings name, and those that the program has added or replaced.
fn providers(settings: &Settings, strategies: Vec<(String, Arc<dyn Strategy>)>) -> crate::Result<Providers> {
    let mut providers = Providers::default();
    #[cfg(unix)]
    if !settings.allowed_files.is_empty() {
        providers = providers.with("file", Arc::new(super::FileStrategy::new(settings)))?;
    }
    if settings.yaml_file.is_some() {
        providers = providers.with("yaml", Arc::new(super::YamlStrategy::new(settings)?))?;
    }
    for (name, strategy) in strategies {
        providers = providers.with(&name, strategy)?;
    }
    Ok(providers)
}

/// The rules of `SECRETS_POLICY`: a list in JSON, or a YAML file with one.
fn rules(policy: &str) -> crate::Result<SecretValue> {
    let rules = if policy.starts_with('[') { yaml::parse(policy) } else { yaml::read(Path::new(policy)) };
    let invalid = |reason| crate::Error::new(crate::Code::InvalidSetting).about("SECRETS_POLICY").because(reason);
    rules.map_err(|reason| invalid(format!("the policy {reason}")))
}

/// The host for requests to the issuer and the PDP. It has its own settings, so that they never get the client
/// certificate that is for OpenBao.
fn issuer_and_pdp(settings: &Settings, builder: SettingsBuilder) -> crate::Result<NativeHost> {
    let mut origins: Vec<_> = settings.origins().iter().map(ToString::to_string).collect();
    if origins.is_empty() {
        // No request will be sent, but settings need a node.
        origins.push("http://localhost".to_owned());
    }
    NativeHost::new(&builder.credential(Credential::None).urls(origins).build()?)
}
