//! The parts of an enforcer that depend on the platform. On WebAssembly, the module `edge` replaces this one.

use std::path::Path;
use std::sync::{Arc, Weak};

use baokit_core::SecretValue;
use baokit_service::Settings;
use baokit_service::policy::MemoryStore;
use baokit_service::providers::Providers;
use tokio::runtime::Handle;

use super::native::CoreEnforcer;
use super::yaml;

/// Shares the enforcer, and lets it probe a slow cluster in the background. The task runs on the runtime of the check
/// that timed out, since there may be none yet. Its reference is weak, so that it ends with the enforcer.
pub(super) fn share(enforcer: CoreEnforcer) -> Arc<CoreEnforcer> {
    Arc::new_cyclic(|shared: &Weak<CoreEnforcer>| {
        let shared = shared.clone();
        enforcer.patient_probes(move |probe| {
            let Ok(runtime) = Handle::try_current() else { return };
            let shared = shared.clone();
            runtime.spawn(async move {
                while let Some(enforcer) = shared.upgrade() {
                    if !enforcer.probe_patiently(&probe).await {
                        break;
                    }
                }
            });
        })
    })
}

/// Returns the store of an enforcer without `SECRETS_STORE`.
pub(super) fn memory_store() -> MemoryStore {
    MemoryStore::new()
}

/// Builds the configured providers. `has_own_files` is `true` if the application replaces the file provider.
#[cfg_attr(unix, expect(unused_variables, reason = "the application's provider only has to exist elsewhere"))]
pub(super) fn providers(settings: &Settings, has_own_files: bool) -> crate::Result<Providers> {
    let mut providers = Providers::default();
    #[cfg(unix)]
    if !settings.allowed_files.is_empty() {
        providers = providers.with("file", Arc::new(super::FileStrategy::new(settings)))?;
    }
    // Without `openat`, a link that is created during a read could leave the store's folder.
    #[cfg(not(unix))]
    if !settings.allowed_files.is_empty() && !has_own_files {
        let reason = "file pointers need Unix, where a read can't be redirected out of the store's folder: remove \
                      this setting, and keep the secrets in OpenBao";
        return Err(crate::Error::new(crate::Code::InvalidSetting).about("FILE_ALLOWED_NAMES").because(reason));
    }
    if settings.yaml_file.is_some() {
        providers = providers.with("yaml", Arc::new(super::YamlStrategy::new(settings)?))?;
    }
    Ok(providers)
}

/// Loads the rules from `SECRETS_POLICY`, which is either a JSON array or the path of a YAML file.
pub(super) fn rules(policy: &str) -> crate::Result<SecretValue> {
    let rules = if policy.starts_with('[') { yaml::parse(policy) } else { yaml::read(Path::new(policy)) };
    let invalid = |reason| crate::Error::new(crate::Code::InvalidSetting).about("SECRETS_POLICY").because(reason);
    rules.map_err(|reason| invalid(format!("the policy {reason}")))
}
