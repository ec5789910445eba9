//! Queries the PDP, and queries it again if the secret's owner changed while it decided.
//!
//! ```text
//! read the attributes ─► query the PDP ─ permit ─► read them again ─ unchanged ─► store the permit
//!                              ▲                          │
//!                              └───────── changed ────────┘
//! ```

use std::time::Duration;

use baokit_core::{Code as CoreCode, Error as CoreError, Host};

use super::record::Progress;
use super::{Access, DecidedOn, Enforcer, Permit};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::kv2::{self, Lookup, OnBehalfOf};
use crate::operation::Operation;
use crate::policy::pdp::{Attributes, Evaluation};
use crate::policy::{Basis, Binding, Pdp, Question, Store, Verdict};
use crate::resource::Resource;

/// The maximum number of PDP queries for one permit.
const MAX_QUERIES: usize = 3;

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Queries the PDP and stores its decision.
    pub(super) async fn query_pdp(
        &self,
        pdp: &Pdp,
        binding: &Binding,
        caller: &Caller,
        access: &Access,
        progress: &Progress,
    ) -> Result<(Verdict, DecidedOn)> {
        let mut attributes = self.attributes_to_read_by(access, caller).await.map_err(Error::without_details)?;
        let mut evaluation = self.evaluate(pdp, &self.question(caller, access, &attributes)).await?;
        Box::pin(self.confirm(pdp, caller, access, &mut attributes, &mut evaluation)).await?;
        let (mut decision, refusal) = evaluation;
        if let Some(refusal) = refusal {
            progress.denied_by(Basis::of(&decision));
            return Err(refusal);
        }
        if attributes.is_new {
            // Further uses would apply to a secret that another caller creates later.
            decision.max_uses = Some(1);
        }
        let verdict = self.grants.keep(&self.store, binding, &decision, self.host.now()).await?;
        Ok((verdict, needs_confirmation(access, &attributes).then(|| Box::new(attributes))))
    }

    /// Checks that the `attributes` behind a permit are still current. If not, replaces them and the `evaluation`.
    pub(super) async fn confirm(
        &self,
        pdp: &Pdp,
        caller: &Caller,
        access: &Access,
        attributes: &mut Attributes,
        evaluation: &mut Evaluation,
    ) -> Result<()> {
        let mut queries = 1;
        while evaluation.0.permit && needs_confirmation(access, attributes) {
            let current = self.attributes_again(caller, access, attributes).await?;
            if current == *attributes {
                break;
            }
            if queries == MAX_QUERIES {
                return Err(owner_changed());
            }
            queries += 1;
            *evaluation = self.evaluate(pdp, &self.question(caller, access, &current)).await?;
            *attributes = current;
        }
        Ok(())
    }

    /// Fails if the secret's owner has changed since `permit` was issued.
    pub(super) async fn require_same_owner(&self, permit: &Permit) -> Result<()> {
        let Some(before) = permit.decided_on.as_deref() else { return Ok(()) };
        let current = self.attributes_again(&permit.caller, &permit.access, before).await?;
        if current == *before { Ok(()) } else { Err(owner_changed()) }
    }

    /// Fetches the attributes after the PDP has permitted `access` based on `before`.
    async fn attributes_again(&self, caller: &Caller, access: &Access, before: &Attributes) -> Result<Attributes> {
        let lookup = if access.may_create && before.is_new {
            Lookup::Claim(OnBehalfOf { caller, wall: self.host.now().wall, shares_cache: false, is_verbatim: false })
        } else if access.purpose.changes_state() {
            Lookup::Leader
        } else {
            // Reads must keep working without a leader.
            return self.attributes_to_read_by(access, caller).await.map_err(Error::without_details);
        };
        self.attributes(access, caller, lookup).await.map_err(Error::without_details)
    }

    /// Returns `true` if `operation` would create a missing KVv2 secret.
    pub(super) fn may_create(&self, resource: &Resource, operation: &Operation, is_verbatim: bool) -> bool {
        let (Resource::Secret(uri), Some(value)) = (resource, operation.first_value()) else {
            return false;
        };
        let Some(client) = self.client_of(resource) else { return false };
        let value = kv2::valid_value(client, uri.uri(), value.clone());
        value.is_ok_and(|value| is_verbatim || client.reject_printed_secret(uri.uri(), &value).is_ok())
    }

    pub(super) fn question<'a>(
        &'a self,
        caller: &'a Caller,
        access: &'a Access,
        attributes: &Attributes,
    ) -> Question<'a> {
        Question {
            tenant_id: self.guard.tenant(),
            caller,
            purpose: access.purpose,
            resource: access.resource.as_str(),
            attributes: attributes.resource.clone(),
        }
    }

    async fn evaluate(&self, pdp: &Pdp, question: &Question<'_>) -> Result<Evaluation> {
        let started = self.host.now().monotonic;
        self.record_pdp_metrics(started, pdp.evaluate_with_reason(&self.host, question).await)
    }

    /// Records the latency of a PDP call, and whether it failed.
    pub(super) fn record_pdp_metrics<T>(&self, started: Duration, response: Result<T>) -> Result<T> {
        let metrics = self.audit.metrics();
        metrics.pdp_latency(self.host.now().monotonic.saturating_sub(started));
        response.inspect_err(|_| metrics.pdp_error())
    }
}

/// Returns `false` for a read of an existing secret. The caller could read it when the request began, and a second
/// lookup would add a request to every read.
pub(super) fn needs_confirmation(access: &Access, attributes: &Attributes) -> bool {
    access.purpose.changes_state() || attributes.is_new
}

fn owner_changed() -> Error {
    CoreError::new(CoreCode::CasConflict).because("the secret's owner changed while the PDP decided").into()
}
