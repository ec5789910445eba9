//! Authorisation for applications that access the secrets themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;

use baokit_core::{Code as CoreCode, Error as CoreError, Host};

use super::query::needs_confirmation;
use super::record::{OpenEvent, Progress};
use super::{Access, Enforcer, Permit, Who};
use crate::audit::Effect;
use crate::caller::{Caller, traced};
use crate::concurrent::run_in_order;
use crate::error::{Code, Error, Result};
use crate::kv2::Lookup;
use crate::operation::Operation;
use crate::policy::pdp::{Attributes, Evaluation, parts};
use crate::policy::{Basis, Decision, Store};
use crate::purpose::Purpose;
use crate::resource::Resource;

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Decides whether the caller may access each of `uris` for `purpose`, without executing anything. The decisions
    /// are audited, and returned in the order of `uris`.
    ///
    /// The PDP is queried in a batch. No permit is stored, so the application must enforce [`ttl`](Decision::ttl) and
    /// [`max_uses`](Decision::max_uses). If a PDP is configured, every permit has both limits.
    ///
    /// The owner of each KVv2 secret is looked up once before the PDP decides. A permit for a change, or for a missing
    /// secret, is then confirmed with another lookup. Up to eight requests are in flight at a time.
    ///
    /// # Errors
    /// See [`permit`](Self::permit). A PDP denial is returned as a decision, not as an error.
    pub async fn authorize(
        &self,
        who: &mut Who<'_>,
        purpose: Purpose,
        uris: &[impl AsRef<str>],
    ) -> Result<Vec<Decision>> {
        let mut accesses = Vec::with_capacity(uris.len());
        for uri in uris {
            let text = uri.as_ref();
            let resource = match purpose {
                Purpose::ReadMetadata => self.admit_with(who, text, &Operation::Metadata, None, None).await?,
                _ => self.secret(who, purpose, text).await?,
            };
            accesses.push(Access::new(purpose, resource));
        }
        let progress = &Progress::new(who);
        let open = |access| OpenEvent::new(move |completion| self.record_undecided(&completion, access, progress));
        let events: Vec<_> = accesses.iter().map(open).collect();
        let trace_parent = who.caller().context.trace_parent;
        let decided = traced(trace_parent, pin!(self.decide_all(who, purpose, &accesses, progress))).await;
        events.into_iter().for_each(|event| event.end_if_failed(&decided));
        let (caller, decisions) = decided?;
        for (access, (decision, refusal)) in accesses.into_iter().zip(&decisions) {
            let basis = Basis::of(decision);
            if decision.permit {
                self.audit.metrics().decision(Effect::Permit);
                self.record_read(Permit { access, caller: caller.clone(), basis, decided_on: None });
            } else {
                let code = refusal.as_ref().map_or(Code::PolicyDenied, Error::code);
                self.record_refusal(code, purpose, Some(&access.resource), &caller, Some(&basis));
            }
        }
        Ok(decisions.into_iter().map(|(decision, _)| decision).collect())
    }

    async fn decide_all(
        &self,
        who: &mut Who<'_>,
        purpose: Purpose,
        accesses: &[Access],
        progress: &Progress,
    ) -> Result<(Arc<Caller>, Vec<Evaluation>)> {
        let caller = self.check_caller(who, purpose, progress).await?;
        let mut decisions = self.query_pdp_batch(&caller, accesses).await?;
        for (access, decision) in accesses.iter().zip(&mut decisions) {
            if self.check_rules(&caller, access).is_err() {
                *decision = Evaluation::default();
            }
            // The application accesses the secret itself, so no mount is verified on its behalf.
            if let Some(client) = self.client_of(&access.resource)
                && decision.0.permit
                && self.mounts.relies_on_namespace(client)
            {
                Box::pin(self.mounts.require_namespaces(client)).await?;
            }
        }
        Ok((caller, decisions))
    }

    /// Queries the PDP, or permits everything if no PDP is configured.
    async fn query_pdp_batch(&self, caller: &Caller, accesses: &[Access]) -> Result<Vec<Evaluation>> {
        let Some(pdp) = &self.pdp else {
            let permit = || (Decision { permit: true, ..Decision::default() }, None);
            return Ok(accesses.iter().map(|_| permit()).collect());
        };
        let mut fetched = self.attributes_of_all(caller, accesses).await.map_err(Error::without_details)?;
        let questions: Vec<_> = accesses
            .iter()
            .zip(&fetched)
            .map(|(access, attributes)| self.question(caller, access, attributes))
            .collect();
        let started = self.host.now().monotonic;
        let mut decisions =
            self.record_pdp_metrics(started, pdp.evaluate_all_with_reasons(&self.host, &questions).await)?;
        // Skip the decisions that need no request, which would otherwise take the place of those that do.
        let confirmations = accesses
            .iter()
            .zip(&mut fetched)
            .zip(&mut decisions)
            .filter(|((access, attributes), (decision, _))| decision.permit && needs_confirmation(access, attributes))
            .map(|((access, attributes), evaluation)| {
                Box::pin(self.confirm(pdp, caller, access, attributes, evaluation))
            });
        run_in_order(confirmations).await?;
        for (decision, _) in decisions.iter_mut().filter(|(decision, _)| decision.permit) {
            decision.ttl.get_or_insert(self.settings.grant_ttl);
            decision.max_uses.get_or_insert(self.settings.grant_max_uses);
        }
        Ok(decisions)
    }

    /// Returns the attributes for each of `accesses`, in order. Accesses to the same secret share one lookup.
    async fn attributes_of_all(&self, caller: &Caller, accesses: &[Access]) -> Result<Vec<Attributes>> {
        let mut seen = BTreeSet::new();
        let distinct: Vec<_> = accesses.iter().filter(|access| seen.insert(self.lookup_key(access))).collect();
        // Verify the mounts first. Concurrent lookups in a mount that isn't verified yet would each send that request.
        for Access { resource, .. } in &distinct {
            if let Some(client) = self.client_of(resource) {
                self.count_unreachable(resource, self.verify_mount(client, resource).await)?;
            }
        }
        let lookups = distinct.iter().map(|access| Box::pin(self.attributes(access, caller, Lookup::AnyNode)));
        let found = run_in_order(lookups).await?;
        let by_key: BTreeMap<_, _> = distinct.iter().map(|access| self.lookup_key(access)).zip(found).collect();
        let all: Option<Vec<_>> = accesses.iter().map(|access| by_key.get(self.lookup_key(access)).cloned()).collect();
        all.ok_or_else(|| CoreError::new(CoreCode::Internal).into())
    }

    /// Returns the URI that the attributes of `access` belong to. The keys and versions of a KVv2 secret share theirs,
    /// but a host-registered provider may give each key its own.
    fn lookup_key<'a>(&self, access: &'a Access) -> &'a str {
        match &access.resource {
            Resource::Secret(uri) if self.client_of(&access.resource).is_some() => parts(uri.as_str()).0,
            resource => resource.as_str(),
        }
    }
}
