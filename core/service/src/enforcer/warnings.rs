//! Warns the operator of mistakes that only callers would otherwise notice.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use baokit_core::{Code as CoreCode, Host, Notice};

use super::{Enforcer, readiness};
use crate::error::Code;
use crate::policy::{AnyStore, Store};
use crate::purpose::Purpose;
use crate::resource::Resource;
use crate::settings::InboundAuth;

/// The minimum time between two warnings about OpenBao's denials, which callers can cause at will.
const DENIAL_INTERVAL: Duration = Duration::from_secs(60);

/// When the next denial may be logged.
#[derive(Default)]
pub(super) struct DenialLimiter(Mutex<Duration>);

impl DenialLimiter {
    fn try_acquire(&self, now: Duration) -> bool {
        let mut next = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if now < *next {
            return false;
        }
        *next = now.saturating_add(DENIAL_INTERVAL);
        true
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Warns if `code` means that OpenBao denied the service's own token. The message omits the path, which would reveal
    /// the secret behind an audit reference.
    pub(super) fn warn_if_denied(&self, code: Code, purpose: Purpose, resource: &Resource) {
        if code != Code::Core(CoreCode::PermissionDenied) {
            return;
        }
        let is_engine = resource.as_str().starts_with("openbao+");
        let is_from_openbao = is_engine || self.client_of(resource).is_some();
        if is_from_openbao && self.denial_limiter.try_acquire(self.now()) {
            let message = format!(
                "OpenBao's policy denies this service a request with the purpose {}; if callers should reach that \
                 path, run `baokit doctor` with a token that can read policies (logged at most once a minute)",
                purpose.as_str()
            );
            self.host.notice(&Notice::ServiceDenied { message: &message });
        }
    }
}

impl<H: Host> Enforcer<H, AnyStore<H>> {
    /// Returns a warning for the host to log if stale reads are enabled, but every read needs the shared store.
    #[must_use]
    pub fn store_warning(&self) -> Option<&'static str> {
        let is_shared = matches!(self.store, AnyStore::OpenBao(_));
        let serves_stale = self.clients.values().any(|client| !readiness::stale_if_error(client).is_zero());
        let checks_replay = !self.settings.anti_replay_ttl.is_zero() || self.settings.inbound == InboundAuth::Dpop;
        let reads_need_store = self.pdp.is_some() || checks_replay;
        (is_shared && serves_stale && reads_need_store).then_some(
            "CACHE_STALE_IF_ERROR can't cover an outage of the cluster that holds SECRETS_STORE: with a PDP, DPoP or \
             single-use tokens, every read needs the store; unset CACHE_STALE_IF_ERROR, so that /readyz reports the \
             outage",
        )
    }
}
