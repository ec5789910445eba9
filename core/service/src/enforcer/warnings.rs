//! Warns the operator of mistakes that only callers would otherwise notice.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use baokit_core::{Code as CoreCode, Host, Notice};

use super::{Enforcer, readiness};
use crate::api::LogHint;
use crate::error::{Code, Error};
use crate::policy::{AnyStore, Store};
use crate::purpose::Purpose;
use crate::resource::Resource;
use crate::settings::InboundAuth;

/// The minimum time between two log messages of a kind that callers can cause at will.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The rate limit of each kind of message.
#[derive(Default)]
pub(super) struct LogLimits {
    denial: Limiter,
    unknown_issuer: Limiter,
    unready: Limiter,
    /// The error code of the last `/readyz` response, if it failed.
    unready_code: Mutex<Option<Code>>,
}

/// When the next message may be logged.
#[derive(Default)]
struct Limiter(Mutex<Duration>);

impl Limiter {
    fn try_acquire(&self, now: Duration) -> bool {
        let mut next = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if now < *next {
            return false;
        }
        *next = now.saturating_add(LOG_INTERVAL);
        true
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Selects one token with an unknown issuer per minute for the log. Such a token needs no valid signature, so
    /// anonymous clients could otherwise flood the log.
    pub(crate) fn error_log_hint(&self, error: &Error) -> Option<LogHint> {
        let is_due = error.is_unknown_issuer && self.log_limits.unknown_issuer.try_acquire(self.now());
        is_due.then_some(LogHint::UnknownIssuer)
    }

    /// Limits the log of `/readyz` to changes of its error `code`, and one reminder per minute.
    pub(crate) fn readiness_log_hint(&self, code: Option<Code>) -> Option<LogHint> {
        let mut last = self.log_limits.unready_code.lock().unwrap_or_else(PoisonError::into_inner);
        let has_changed = *last != code;
        *last = code;
        if code.is_none() {
            return has_changed.then_some(LogHint::ReadyAgain);
        }
        let is_due = self.log_limits.unready.try_acquire(self.now());
        if has_changed || is_due { None } else { Some(LogHint::StillUnready) }
    }

    /// Warns if `code` means that OpenBao denied the service's own token. The message omits the path, which would reveal
    /// the secret behind an audit reference.
    pub(super) fn warn_if_denied(&self, code: Code, purpose: Purpose, resource: &Resource) {
        if code != Code::Core(CoreCode::PermissionDenied) {
            return;
        }
        let is_engine = resource.as_str().starts_with("openbao+");
        let is_from_openbao = is_engine || self.client_of(resource).is_some();
        if is_from_openbao && self.log_limits.denial.try_acquire(self.now()) {
            let message = format!(
                "OpenBao or a proxy denied this service's request (purpose: {}); the audit event with the code \
                 PERMISSION_DENIED identifies the secret (resource_ref); if callers should reach it, check the \
                 service's policy: run `baokit doctor` with a token that can read policies, and without \
                 OPENBAO_ROLE_ID (logged at most once a minute)",
                purpose.as_str()
            );
            self.host.notice(&Notice::ServiceDenied { message: &message });
        }
    }
}

impl<H: Host> Enforcer<H, AnyStore<H>> {
    /// Returns a warning for the host to log if stale reads are enabled, but every read needs the shared store.
    #[doc(hidden)]
    #[must_use]
    pub fn store_warning(&self) -> Option<&'static str> {
        let is_shared = matches!(self.store, AnyStore::OpenBao(_));
        let serves_stale = self.clients.values().any(|client| !readiness::stale_if_error(client).is_zero());
        let checks_replay = !self.settings.anti_replay_ttl.is_zero() || self.settings.inbound == InboundAuth::Dpop;
        let reads_need_store = self.pdp.is_some() || checks_replay;
        (is_shared && serves_stale && reads_need_store).then_some(
            "CACHE_STALE_IF_ERROR can't cover an outage of the cluster that holds SECRETS_STORE: with a PDP, DPoP or \
             single-use tokens, every read needs the store; unset CACHE_STALE_IF_ERROR, or an embedded client's \
             cache_stale_if_error, so that /readyz reports the outage",
        )
    }
}
