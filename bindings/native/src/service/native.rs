//! Runs the policy enforcement of `baokit-service` on the native host.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use baokit_core::config::{Credential, SettingsBuilder};
use baokit_core::uri::tenant::TenantGuard;
use baokit_core::uri::{Engine, Provider};
use baokit_core::{SecretValue, Settings as ClientSettings};
use baokit_service::audit::Sink;
use baokit_service::policy::{AnyStore, MemoryStore};
use baokit_service::providers::Strategy;
use baokit_service::settings::{Language, binary_only, misspelled};
use baokit_service::{Caller, Operation, Outcome, Result, Settings, Who};

use super::platform;
use crate::client::Client;
use crate::host::NativeHost;
use crate::keep::{AbortOnDrop, keep_token_alive};

/// The variables that set the CA bundle for the issuer and the PDP.
const CA_BUNDLE_VARIABLES: [&str; 2] = ["REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"];

pub(super) type CoreEnforcer = baokit_service::Enforcer<NativeHost, AnyStore<NativeHost>>;

/// Checks tenant, token, scope and policy on every secret access, and records each decision in the audit log. Clones
/// share their state.
///
/// It serves a caller only if a check is enabled, or if `SECRETS_API_REQUIRE_AUTH` is `false`. An application that
/// authenticates its own callers, like this one, can set `SECRETS_ENFORCE_SCOPES=true`.
///
/// ```no_run
/// # async fn example(uri: &str) -> Result<(), Box<dyn std::error::Error>> {
/// use baokit::{Caller, Client, Enforcer};
///
/// let enforcer = Enforcer::from_env(Client::from_env()?)?;
/// let mut caller = Caller::anonymous(); // fill in the identity that your application authenticated
/// caller.subject = Some("billing".to_owned());
/// caller.scopes.insert("secrets.read".to_owned());
/// let value = enforcer.get_credentials(uri, &caller).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Enforcer(
    pub(crate) Arc<CoreEnforcer>,
    /// The tasks that keep the clients' tokens alive.
    pub(crate) Vec<Arc<AbortOnDrop>>,
);

impl Enforcer {
    /// Creates an enforcer from environment variables, which are listed in [`settings`](crate::service::settings).
    ///
    /// With `SECRETS_STORE=openbao+kv2://mount/prefix`, processes share grants and used DPoP proofs in that location,
    /// through `client`. See [`OpenBaoStore`](crate::service::policy::OpenBaoStore) for the required policy. The mount
    /// must not be accessible to callers. Without this setting, each process has its own store.
    ///
    /// Cloudflare Workers have no process environment. There, use `Enforcer::builder_from_worker_env` instead.
    ///
    /// # Errors
    /// [`Code::MissingSetting`](crate::Code::MissingSetting) or [`Code::InvalidSetting`](crate::Code::InvalidSetting),
    /// with the name of the variable.
    #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
    pub fn from_env(client: Client) -> crate::Result<Self> {
        Self::builder_from_env(client)?.build()
    }

    /// Returns a builder initialized from the environment.
    ///
    /// # Errors
    /// As [`Enforcer::from_env`].
    #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
    pub fn builder_from_env(client: Client) -> crate::Result<EnforcerBuilder> {
        use baokit_core::config::FromSettings;

        Ok(Self::builder_from_lookup(client, Client::variable)?.check_spelling(variable_names(), &[]))
    }

    /// Returns a builder initialized from the variables that `lookup` returns.
    ///
    /// # Errors
    /// [`Code::MissingSetting`](crate::Code::MissingSetting) or [`Code::InvalidSetting`](crate::Code::InvalidSetting),
    /// with the name of the variable.
    pub fn builder_from_lookup(
        client: Client,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> crate::Result<EnforcerBuilder> {
        Self::builder(client, Settings::from_lookup(&lookup)?).with_lookup(&lookup)
    }

    /// Returns a builder with the given settings.
    #[must_use]
    pub fn builder(client: Client, settings: Settings) -> EnforcerBuilder {
        EnforcerBuilder {
            client,
            other_clients: Vec::new(),
            settings,
            issuer_and_pdp: ClientSettings::builder(Provider::OpenBao),
            store: AnyStore::Memory(platform::memory_store()),
            strategies: Vec::new(),
            sinks: Vec::new(),
            logs_warnings: true,
            mount_limit: None,
            #[cfg(all(target_family = "wasm", target_os = "unknown"))]
            fetcher: None,
        }
    }

    /// Reloads the `SECRETS_POLICY` file. Keeps the old rules if the new ones are invalid.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting) if the file is unreadable or a rule is invalid.
    pub fn reload_rules(&self) -> crate::Result<()> {
        if let Some(policy) = &self.settings().policy {
            self.replace_rules(platform::rules(policy)?.expose())?;
            log(self.rule_warnings());
        }
        Ok(())
    }

    /// Resolves a URI or pointer to its value, for a caller that the application has already authenticated.
    ///
    /// # Errors
    /// The error of the first check that fails, or the provider's error.
    pub async fn get_credentials(&self, uri: impl AsRef<str>, caller: &Caller) -> Result<SecretValue> {
        self.0.get_credentials(uri.as_ref(), caller).await
    }

    /// Authorizes and executes `operation`, for a caller that the application has already authenticated.
    ///
    /// # Errors
    /// The error of the first check that fails, or the provider's error.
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

/// A builder for an [`Enforcer`].
pub struct EnforcerBuilder {
    client: Client,
    other_clients: Vec<Client>,
    settings: Settings,
    /// Connection settings for the issuer and the PDP.
    issuer_and_pdp: SettingsBuilder,
    store: AnyStore<NativeHost>,
    strategies: Vec<(String, Arc<dyn Strategy>)>,
    sinks: Vec<Box<dyn Sink>>,
    logs_warnings: bool,
    mount_limit: Option<TenantGuard>,
    /// The binding that reaches the issuer and the PDP.
    #[cfg(all(target_family = "wasm", target_os = "unknown"))]
    pub(super) fetcher: Option<wasm_bindgen::JsValue>,
}

impl EnforcerBuilder {
    /// Reads the host-specific settings: the CA for the issuer and the PDP, and the store.
    pub(super) fn with_lookup(mut self, lookup: &dyn Fn(&str) -> Option<String>) -> crate::Result<Self> {
        // Read only the CA bundle variables: all other client settings apply to OpenBao alone.
        let bundle = |key: &str| if CA_BUNDLE_VARIABLES.contains(&key) { lookup(key) } else { None };
        self.issuer_and_pdp = SettingsBuilder::from_lookup(Provider::OpenBao, bundle);
        if let shared @ AnyStore::OpenBao(_) = AnyStore::from_lookup(self.client.core(), lookup)? {
            self.store = shared;
        }
        Ok(self)
    }

    /// Logs a warning for each name in `variables` that looks like a typo of a baokit setting or of a name in
    /// `host_settings`, and for each setting of the `secrets-api` binary that isn't in `host_settings`.
    /// `Enforcer::builder_from_env` does this for the process's environment.
    #[must_use]
    pub fn check_spelling(self, variables: impl IntoIterator<Item = impl AsRef<str>>, host_settings: &[&str]) -> Self {
        let variables: Vec<_> = variables.into_iter().collect();
        self.check_variables(&variables, host_settings, Language::Rust)
    }

    /// Like [`check_spelling`](Self::check_spelling), with advice for an application in `language`.
    #[doc(hidden)]
    #[must_use]
    pub fn check_variables(self, variables: &[impl AsRef<str>], host_settings: &[&str], language: Language) -> Self {
        log(misspelled(variables, host_settings));
        log(binary_only(variables, host_settings, language));
        self
    }

    /// Adds a client for another provider's URIs, such as `hashicorp+kv2`. Each provider can have only one client.
    #[must_use]
    pub fn client(mut self, client: Client) -> Self {
        self.other_clients.push(client);
        self
    }

    /// Sets the CA for the certificates of the issuer and the PDP. The default is the system's trust store.
    #[must_use]
    pub fn ca_pem(mut self, pem: impl Into<String>) -> Self {
        self.issuer_and_pdp = self.issuer_and_pdp.ca_pem(pem);
        self
    }

    /// Keeps grants and used DPoP proofs in `store`. The default store holds [`MemoryStore::CAPACITY`] proofs, enough
    /// for 1000 DPoP requests per second; requests beyond that are rejected.
    #[must_use]
    pub fn memory_store(mut self, store: MemoryStore) -> Self {
        self.store = AnyStore::Memory(store);
        self
    }

    /// Records single-use tokens in `store`, so that they are also used up for its other enforcers. Permits are never
    /// shared. `SECRETS_STORE` takes precedence.
    #[doc(hidden)]
    #[must_use]
    pub fn share_used_tokens(self, store: &MemoryStore) -> Self {
        if self.settings.anti_replay_ttl.is_zero() || !matches!(self.store, AnyStore::Memory(_)) {
            return self;
        }
        self.memory_store(store.sharing_replay_records())
    }

    /// Omits the warnings of [`build`](Self::build), for settings whose warnings are already in the log.
    #[doc(hidden)]
    #[must_use]
    pub fn without_warnings(mut self) -> Self {
        self.logs_warnings = false;
        self
    }

    /// Requires each resource to pass `limit` as well as the guard of its client.
    #[doc(hidden)]
    #[must_use]
    pub fn limit_mounts(mut self, limit: Option<TenantGuard>) -> Self {
        self.mount_limit = limit;
        self
    }

    /// Keeps grants and used DPoP proofs in OpenBao, so that processes can share them. See
    /// [`OpenBaoStore`](crate::service::policy::OpenBaoStore).
    ///
    /// # Errors
    /// [`Code::IllegalSegment`](crate::Code::IllegalSegment) and other mount or path errors;
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting) if `mount` is an allowed mount, even on another server.
    pub fn shared_store(mut self, client: &Client, mount: &str, prefix: &str) -> crate::Result<Self> {
        self.store = AnyStore::shared(self.client.core(), client.core(), mount, prefix)?;
        Ok(self)
    }

    /// Adds a provider for URIs with the scheme `name`, or for pointers if `name` is `db`. The file and `yaml://`
    /// providers are added automatically if they are configured.
    #[must_use]
    pub fn provider(mut self, name: impl Into<String>, strategy: impl Strategy + 'static) -> Self {
        self.strategies.push((name.into(), Arc::new(strategy)));
        self
    }

    /// Adds a sink for audit events.
    #[must_use]
    pub fn sink(mut self, sink: impl Sink + 'static) -> Self {
        self.sinks.push(Box::new(sink));
        self
    }

    /// Builds the enforcer, and logs warnings about its settings and rules.
    ///
    /// If a database mount is allowed and a tokio runtime is running, it keeps the OpenBao client's token alive in the
    /// background, because the callers' leases expire with that token.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting) for an invalid CA certificate, two clients for one
    /// provider, a provider name that isn't valid in a URI, or `SECRETS_POLICY` rules that are invalid or refer to a
    /// mount outside the tenant's; [`Code::LocalIo`](crate::Code::LocalIo) if the system's random source fails.
    pub fn build(mut self) -> crate::Result<Enforcer> {
        let logs_warnings = self.logs_warnings;
        if logs_warnings {
            log(self.settings.warnings());
        }
        let mounts = self.client.settings().tenant().mounts();
        let serves_leases = mounts.iter().any(|mount| mount.wire().starts_with(Engine::Database.scheme()));
        for client in self.other_clients.iter_mut().chain([&mut self.client]) {
            if serves_leases && client.settings().provider() == Provider::OpenBao && client.token_upkeep().is_none() {
                let upkeep = keep_token_alive(client.core().clone()).ok().map(Arc::new);
                *client = Client::from_parts(client.core().clone(), upkeep);
            }
        }
        let enforcer = self.assemble()?;
        if logs_warnings {
            log(enforcer.rule_warnings());
            log(enforcer.store_warning());
        }
        Ok(enforcer)
    }

    /// Builds the enforcer without logging warnings.
    pub(super) fn assemble(self) -> crate::Result<Enforcer> {
        let provider = |client: &Client| client.settings().provider();
        let mut served = BTreeSet::from([provider(&self.client)]);
        if !self.other_clients.iter().all(|client| served.insert(provider(client))) {
            let reason = "each provider can have only one client";
            return Err(crate::Error::new(crate::Code::InvalidSetting).about("client").because(reason));
        }
        let clients = self.other_clients.iter().chain([&self.client]);
        let token_upkeep = clients.filter_map(Client::token_upkeep).collect();
        let host = issuer_and_pdp(&self.settings, self.issuer_and_pdp)?;
        #[cfg(all(target_family = "wasm", target_os = "unknown"))]
        if let Some(fetcher) = self.fetcher {
            host.set_fetcher(fetcher)?;
        }
        #[cfg(target_os = "wasi")]
        self.settings.check_stateless(&self.store, &self.sinks)?;
        let has_own_files = self.strategies.iter().any(|(name, _)| name == "file");
        let mut providers = platform::providers(&self.settings, has_own_files)?;
        // The application's providers may replace the configured ones.
        for (name, strategy) in self.strategies {
            providers = providers.with(&name, strategy)?;
        }
        let mut enforcer =
            baokit_service::Enforcer::try_with_store(self.client.core().clone(), host, self.settings, self.store)?;
        for client in self.other_clients {
            enforcer = enforcer.client(client.core().clone());
        }
        enforcer = enforcer.providers(providers);
        #[cfg(not(target_family = "wasm"))]
        let mut enforcer = enforcer.signatures(super::NativeSignatures);
        if let Some(policy) = enforcer.settings().policy.clone() {
            enforcer = enforcer.rules(platform::rules(&policy)?.expose())?;
        }
        // Set the limit after reading the rules, which may name any mount of the client.
        enforcer = enforcer.limit_mounts(self.mount_limit);
        for sink in self.sinks {
            enforcer = enforcer.sink(sink);
        }
        Ok(Enforcer(platform::share(enforcer), token_upkeep))
    }
}

/// Returns the names of the process's environment variables.
#[must_use]
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
pub fn variable_names() -> Vec<String> {
    use zeroize::Zeroize;

    let names = std::env::vars_os().map(|(name, value)| {
        // Zeroize the copy that `vars_os` makes of each value, which may be a credential.
        value.into_encoded_bytes().zeroize();
        name.to_string_lossy().into_owned()
    });
    names.collect()
}

fn log(warnings: impl IntoIterator<Item = impl fmt::Display>) {
    for warning in warnings {
        tracing::warn!("{warning}");
    }
}

/// Creates a separate host for the issuer and the PDP, so that they never receive the OpenBao client certificate.
fn issuer_and_pdp(settings: &Settings, builder: SettingsBuilder) -> crate::Result<NativeHost> {
    let mut origins: Vec<_> = settings.origins().iter().map(ToString::to_string).collect();
    if origins.is_empty() {
        // No request will be sent, but the settings require a node.
        origins.push("http://localhost".to_owned());
    }
    NativeHost::new(&builder.credential(Credential::None).urls(origins).build()?).map(NativeHost::logging_sends)
}
