//! The parts of an enforcer that differ on WebAssembly. It replaces the module `platform` there.

#[cfg(target_os = "unknown")]
mod workers;

use baokit_core::{Code, Error, Result, SecretValue};
use baokit_service::Settings;
use baokit_service::policy::MemoryStore;
use baokit_service::providers::Providers;
#[cfg(target_os = "wasi")]
use baokit_service::{audit::Sink, policy::AnyStore};

#[cfg(target_os = "unknown")]
pub use self::workers::Console;

/// Returns the store of an enforcer without `SECRETS_STORE`. All enforcers of an instance share their used tokens and
/// proofs, so that creating one for each request allows no replay.
pub(super) fn memory_store() -> MemoryStore {
    thread_local!(static SHARED: MemoryStore = MemoryStore::new());

    SHARED.with(MemoryStore::sharing_replay_records)
}

/// Rejects the settings of the file-based providers. `has_own_files` is `true` if the application has its own.
pub(super) fn providers(settings: &Settings, has_own_files: bool) -> Result<Providers> {
    let no_files = |key| Err(invalid(key, "files are not supported on WebAssembly: remove this setting"));
    if settings.yaml_file.is_some() {
        return no_files("YAML_VAULT_PATH");
    }
    if !settings.allowed_files.is_empty() && !has_own_files {
        return no_files("FILE_ALLOWED_NAMES");
    }
    Ok(Providers::default())
}

/// Parses the rules in `SECRETS_POLICY`.
pub(super) fn rules(policy: &str) -> Result<SecretValue> {
    let reason = "files are not supported on WebAssembly: set it to the rules themselves, as JSON";
    let rules: serde_json::Value = serde_json::from_str(policy).map_err(|_| invalid("SECRETS_POLICY", reason))?;
    Ok(rules.into())
}

/// Rejects checks that depend on the memory of earlier requests. A WASI runtime may start an instance for each request,
/// where they would always pass.
#[cfg(target_os = "wasi")]
pub(super) fn check_memory<H>(settings: &Settings, store: &AnyStore<H>, sinks: &[Box<dyn Sink>]) -> Result<()> {
    if let (Some(key), AnyStore::Memory(_)) = (settings.replay_setting(), store) {
        let reason = format!("{key} needs it on WASI: each instance would accept a used token or DPoP proof again");
        return Err(Error::new(Code::MissingSetting).about("SECRETS_STORE").because(reason));
    }
    if settings.audit_required && sinks.iter().any(|sink| sink.is_failing().is_none()) {
        let error = invalid("AUDIT_REQUIRED", "a new WASI instance doesn't know that an audit sink has failed");
        return Err(error.with_advice("remove the setting, or use sinks that implement is_failing"));
    }
    Ok(())
}

fn invalid(key: &'static str, reason: &'static str) -> Error {
    Error::new(Code::InvalidSetting).about(key).because(reason)
}
