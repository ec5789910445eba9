//! The parts of an enforcer that differ on WebAssembly. It replaces the module `platform` there.

#[cfg(target_os = "unknown")]
mod workers;

use std::sync::Arc;

use baokit_core::{Result, SecretValue};
use baokit_service::policy::MemoryStore;
use baokit_service::providers::Providers;
use baokit_service::settings::{Settings, inline_rules};

#[cfg(target_os = "unknown")]
pub use self::workers::Console;
use super::native::CoreEnforcer;

/// Shares the enforcer. It gets no background probe, since a task can't outlive its request here.
#[expect(clippy::arc_with_non_send_sync, reason = "there is one thread")]
pub(super) fn share(enforcer: CoreEnforcer) -> Arc<CoreEnforcer> {
    Arc::new(enforcer)
}

/// Returns the store of an enforcer without `SECRETS_STORE`. All enforcers of an instance share their used tokens and
/// proofs, so that creating one for each request allows no replay.
pub(super) fn memory_store() -> MemoryStore {
    thread_local!(static SHARED: MemoryStore = MemoryStore::new());

    SHARED.with(MemoryStore::sharing_replay_records)
}

/// Rejects the settings of the file-based providers. `has_own_files` is `true` if the application has its own.
pub(super) fn providers(settings: &Settings, has_own_files: bool) -> Result<Providers> {
    settings.check_without_files(has_own_files)?;
    Ok(Providers::default())
}

/// Parses the rules in `SECRETS_POLICY`.
pub(super) fn rules(policy: &str) -> Result<SecretValue> {
    inline_rules(policy).map(SecretValue::from)
}
