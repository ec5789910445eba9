//! Verifies, before a mount's first use, that it has the expected engine and is really in the tenant's namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use baokit_core::uri::Provider;
use baokit_core::{Client, Code as CoreCode, Error as CoreError, Host};
use serde_json::Value;

use crate::error::Result;
use crate::settings::Settings;

/// The KV engine's name in errors. Other engines use their OpenBao type name.
pub(super) const KV2: &str = "KVv2";

/// The results of the checks, which last as long as the enforcer.
pub(super) struct Mounts {
    has_named_tenant: bool,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The provider, path and engine of each mount that has passed.
    verified: BTreeSet<(Provider, String, String)>,
    ignores_namespaces: BTreeMap<Provider, bool>,
}

impl Mounts {
    pub fn new(settings: &Settings) -> Self {
        Self { has_named_tenant: settings.has_named_tenant(), known: Mutex::default() }
    }

    /// Checks that `mount` uses `engine`, and that the server honours the tenant's namespace.
    ///
    /// The first check also passes if the token may not look up the mount. Such a token usually has no access below the
    /// mount either; if it does, a request to a KVv1 mount fails later.
    pub async fn verify<H: Host>(&self, client: &Client<H>, mount: &str, engine: &str) -> Result<()> {
        let seen = (client.settings().provider(), mount.to_owned(), engine.to_owned());
        if self.lock().verified.contains(&seen) {
            return Ok(());
        }
        // Boxed to keep the future small once the mount is verified.
        match Box::pin(require_engine(client, mount, engine)).await {
            Err(error) if error.code() == CoreCode::UnsupportedEngine => {
                return Err(error.about(format!("mount \"{mount}\"")).into());
            }
            Err(error) if error.code() != CoreCode::PermissionDenied => return Err(error.into()),
            Ok(()) | Err(_) => {}
        }
        if self.relies_on_namespace(client) {
            Box::pin(self.require_namespaces(client)).await?;
        }
        self.lock().verified.insert(seen);
        Ok(())
    }

    /// Returns `true` if the namespace of `client` may be all that separates its tenant from others.
    pub fn relies_on_namespace<H: Host>(&self, client: &Client<H>) -> bool {
        let namespace = client.settings().namespace().filter(|namespace| namespace.trim_matches('/') != "root");
        self.has_named_tenant && namespace.is_some() && !client.settings().is_via_secrets_api()
    }

    /// Fails if the server ignores namespaces, as Vault Community does. All tenants would then share their secrets.
    pub async fn require_namespaces<H: Host>(&self, client: &Client<H>) -> Result<()> {
        let provider = client.settings().provider();
        let known = self.lock().ignores_namespaces.get(&provider).copied();
        let is_ignored = match known {
            Some(is_ignored) => is_ignored,
            None => client.ignores_namespaces().await?,
        };
        self.lock().ignores_namespaces.insert(provider, is_ignored);
        if !is_ignored {
            return Ok(());
        }
        // Several variables and an option can set the namespace, so the error names none of them.
        let error = CoreError::new(CoreCode::InvalidSetting).about(format!("the namespace of {provider}"));
        let reason = "the server ignores namespaces, so all tenants would share the same secrets";
        let advice = "remove the namespace setting, and give each tenant separate mounts unless a gateway sets it";
        Err(error.because(reason).with_advice(advice).into())
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Looks up the mount's type in OpenBao, and fails unless it is `engine`.
pub(super) async fn require_engine<H: Host>(client: &Client<H>, mount: &str, engine: &str) -> baokit_core::Result<()> {
    let found = client.request("GET", &format!("sys/internal/ui/mounts/{mount}"), None).await?;
    let is = |field, text| found.expose().pointer(field).and_then(Value::as_str) == Some(text);
    let (kind, version) = if engine == KV2 { ("kv", Some("2")) } else { (engine, None) };
    if is("/data/type", kind) && version.is_none_or(|version| is("/data/options/version", version)) {
        return Ok(());
    }
    let error = CoreError::new(CoreCode::UnsupportedEngine).because(format!("it is not a {engine} mount"));
    Err(error.with_advice("correct the mount's entry in TENANT_ALLOWED_MOUNTS"))
}
