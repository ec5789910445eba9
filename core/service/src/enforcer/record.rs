//! Records the enforcer's audit events: denials and the outcomes of permitted operations, including cancelled ones.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use baokit_core::observe::metrics::CANCELLED_CODE;
use baokit_core::{Code as CoreCode, Host};

use super::{Access, Enforcer, Permit, Who};
use crate::audit::{Effect, Event, Kind, KvVersion};
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::operation::Outcome;
use crate::policy::{Basis, Store, tenant};
use crate::purpose::Purpose;
use crate::resource::Resource;

/// The caller's identity and the PDP's denial, filled in as the checks run. Used to audit a request that gets no
/// permit.
pub(super) struct Progress(Mutex<(Arc<Caller>, Option<Basis>)>);

impl Progress {
    pub fn new(who: &Who<'_>) -> Self {
        Self(Mutex::new((who.shared().clone(), None)))
    }

    pub fn identified(&self, caller: &Arc<Caller>) {
        self.lock().0.clone_from(caller);
    }

    pub fn caller(&self) -> Arc<Caller> {
        self.lock().0.clone()
    }

    pub fn denied_by(&self, basis: Basis) {
        self.lock().1 = Some(basis);
    }

    fn lock(&self) -> MutexGuard<'_, (Arc<Caller>, Option<Basis>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outcome of a permitted operation, for auditing.
#[derive(Default)]
pub(super) struct Completion {
    /// The versions that were read, created or changed.
    pub version: Option<KvVersion>,
    /// The error code, if the operation failed.
    pub code: Option<Code>,
    /// Whether the operation succeeded without changing anything.
    pub is_unchanged: bool,
    /// Whether the operation was dropped before it ended.
    pub is_cancelled: bool,
}

impl Completion {
    fn cancelled() -> Self {
        Self { is_cancelled: true, ..Self::default() }
    }

    pub fn failed(error: &Error) -> Self {
        Self { code: Some(error.code()), ..Self::default() }
    }

    /// Builds the completion for `result`. `named` holds the versions that the request targeted.
    pub fn of(result: &Result<Outcome>, named: Option<KvVersion>) -> Self {
        match result {
            Ok(outcome) => {
                let is_unchanged = matches!(outcome, Outcome::Unchanged);
                Self { version: version_of(outcome).or(named), is_unchanged, ..Self::default() }
            }
            Err(error) => Self { version: named, ..Self::failed(error) },
        }
    }
}

/// A guard that records an event exactly once, when dropped. If the caller disconnects and its future is dropped
/// early, the event reports that.
pub(super) struct OpenEvent<F: FnMut(Completion)> {
    record: F,
    completion: Option<Completion>,
}

impl<F: FnMut(Completion)> OpenEvent<F> {
    pub fn new(record: F) -> Self {
        Self { record, completion: Some(Completion::cancelled()) }
    }

    pub fn end(mut self, completion: Completion) {
        self.completion = Some(completion);
    }

    /// Records the event only on failure, since a success gets its own event later.
    pub fn end_if_failed<T>(mut self, result: &Result<T>) {
        self.completion = result.as_ref().err().map(Completion::failed);
    }
}

impl<F: FnMut(Completion)> Drop for OpenEvent<F> {
    fn drop(&mut self) {
        if let Some(completion) = self.completion.take() {
            (self.record)(completion);
        }
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Audits a rejection and returns `error`.
    #[doc(hidden)]
    pub fn refuse(&self, who: &Who<'_>, purpose: Purpose, resource: Option<&Resource>, error: Error) -> Error {
        self.record_refusal(error.code(), purpose, resource, who.caller(), None);
        error
    }

    /// Audits a request that got no permit because it was denied, a check failed, or the caller disconnected.
    pub(super) fn record_undecided(&self, completion: &Completion, access: &Access, progress: &Progress) {
        let (caller, denial) = progress.lock().clone();
        if let Some(code) = completion.code {
            self.record_refusal(code, access.purpose, Some(&access.resource), &caller, denial.as_ref());
        } else if completion.is_cancelled {
            let mut event = self.event(Kind::Error, Effect::Error, access.purpose, Some(&access.resource), &caller);
            event.code = Some(CANCELLED_CODE);
            self.audit.metrics().decision(Effect::Error);
            self.audit.metrics().error(CANCELLED_CODE);
            self.audit.record(event);
        }
    }

    pub(super) fn record_refusal(
        &self,
        code: Code,
        purpose: Purpose,
        resource: Option<&Resource>,
        caller: &Caller,
        denial: Option<&Basis>,
    ) {
        if let Some(resource) = resource {
            self.warn_if_denied(code, purpose, resource);
        }
        let mut event = self.count_refusal(code, purpose, resource.map(Resource::as_str), caller);
        if let Some(Basis { decision_id, policy_version, .. }) = denial {
            event.decision_id.clone_from(decision_id);
            event.policy_version.clone_from(policy_version);
        }
        self.audit.record(event);
    }

    /// Counts a rejection in the metrics, and returns the event to record.
    pub(super) fn count_refusal(&self, code: Code, purpose: Purpose, resource: Option<&str>, caller: &Caller) -> Event {
        let metrics = self.audit.metrics();
        let (effect, kind) = if code.is_refusal() { (Effect::Deny, Kind::Deny) } else { (Effect::Error, Kind::Error) };
        metrics.decision(effect);
        metrics.error_of(code);
        match code {
            Code::Core(CoreCode::TenantMountMismatch) => metrics.tenant_violation(),
            Code::ProofReplayed | Code::TokenReplayed => metrics.anti_replay(),
            _ => {}
        }
        let mut event = self.audit.event(kind, effect, purpose, caller, resource, self.host.now().wall);
        event.code = Some(code.as_str());
        event.caller_tenant = tenant::foreign(&self.settings, caller.tenants.as_deref()).map(|names| names.join(","));
        event
    }

    /// Audits the outcome of a permitted operation.
    pub(super) fn record_completion(&self, permit: &Permit, kind: Kind, completion: Completion) {
        let Permit { access: Access { purpose, resource, .. }, caller, basis, .. } = permit;
        // A change that was cancelled may still have been applied.
        let is_in_doubt = completion.is_cancelled && purpose.changes_state();
        let code = if is_in_doubt { Some(Code::Core(CoreCode::Indeterminate)) } else { completion.code };
        let name = code.map(Code::as_str).or(completion.is_cancelled.then_some(CANCELLED_CODE));
        let kind = match name {
            Some(_) => Kind::Error,
            None if completion.is_unchanged => Kind::Unchanged,
            None => kind,
        };
        let mut event = self.event(kind, Effect::Permit, *purpose, Some(resource), caller);
        event.decision_id.clone_from(&basis.decision_id);
        event.policy_version.clone_from(&basis.policy_version);
        event.kv_version = completion.version;
        event.code = name;
        if let Some(code) = code {
            self.audit.metrics().error_of(code);
            self.warn_if_denied(code, *purpose, resource);
        } else if completion.is_cancelled {
            self.audit.metrics().error(CANCELLED_CODE);
        }
        if basis.is_remembered && kind != Kind::Error {
            self.audit.record_hit(event);
        } else {
            self.audit.record(event);
        }
    }

    fn event(
        &self,
        kind: Kind,
        effect: Effect,
        purpose: Purpose,
        resource: Option<&Resource>,
        caller: &Caller,
    ) -> Event {
        let wall = self.host.now().wall;
        self.audit.event(kind, effect, purpose, caller, resource.map(Resource::as_str), wall)
    }
}

/// Returns the versions that an outcome refers to.
fn version_of(outcome: &Outcome) -> Option<KvVersion> {
    match outcome {
        Outcome::Value(found) => found.version.map(KvVersion::One),
        Outcome::Changed(changed) => {
            changed.new_version.map(|new| KvVersion::Replaced { old: changed.old_version, new })
        }
        _ => None,
    }
}
