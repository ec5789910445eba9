//! Authorisation for applications that access the secrets themselves.

use std::pin::pin;
use std::sync::Arc;

use baokit_core::Host;

use super::record::{OpenEvent, Progress};
use super::{Access, Enforcer, Permit, Who};
use crate::audit::Effect;
use crate::caller::{Caller, traced};
use crate::error::{Code, Error, Result};
use crate::kv2::Lookup;
use crate::operation::Operation;
use crate::policy::pdp::Evaluation;
use crate::policy::{Basis, Decision, Store};
use crate::purpose::Purpose;

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Decides whether the caller may access each of `uris` for `purpose`, without executing anything. The decisions
    /// are audited, and returned in the order of `uris`.
    ///
    /// The PDP is queried in a batch. No permit is stored, so the application must enforce [`ttl`](Decision::ttl) and
    /// [`max_uses`](Decision::max_uses). If a PDP is configured, every permit has both limits.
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
        }
        Ok((caller, decisions))
    }

    /// Queries the PDP, or permits everything if no PDP is configured.
    async fn query_pdp_batch(&self, caller: &Caller, accesses: &[Access]) -> Result<Vec<Evaluation>> {
        let Some(pdp) = &self.pdp else {
            let permit = || (Decision { permit: true, ..Decision::default() }, None);
            return Ok(accesses.iter().map(|_| permit()).collect());
        };
        let mut fetched = Vec::with_capacity(accesses.len());
        let mut questions = Vec::with_capacity(accesses.len());
        for access in accesses {
            let attributes = self.attributes(access, caller, Lookup::AnyNode).await.map_err(Error::without_details)?;
            questions.push(self.question(caller, access, &attributes));
            fetched.push(attributes);
        }
        let started = self.host.now().monotonic;
        let mut decisions =
            self.record_pdp_metrics(started, pdp.evaluate_all_with_reasons(&self.host, &questions).await)?;
        for ((access, attributes), evaluation) in accesses.iter().zip(&mut fetched).zip(&mut decisions) {
            Box::pin(self.confirm(pdp, caller, access, attributes, evaluation)).await?;
        }
        for (decision, _) in decisions.iter_mut().filter(|(decision, _)| decision.permit) {
            decision.ttl.get_or_insert(self.settings.grant_ttl);
            decision.max_uses.get_or_insert(self.settings.grant_max_uses);
        }
        Ok(decisions)
    }
}
