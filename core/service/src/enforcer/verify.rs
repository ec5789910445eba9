//! Verifies a request's credentials once, for an application that then makes any number of calls on its behalf.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use baokit_core::Host;
use serde_json::{Map, Value};

use super::record::Progress;
use super::{Enforcer, Who};
use crate::bearer::unverified_claims;
use crate::caller::{Caller, Context};
use crate::error::{Code, Error, Result};
use crate::policy::Store;
use crate::purpose::Purpose;
use crate::settings::{Endpoint, Settings};

/// A caller whose token and sender are verified, and whose proof is marked as used. Only an enforcer can create one,
/// and it is valid only for the request that it came from.
#[doc(hidden)]
#[derive(Clone)]
pub struct VerifiedCaller(Arc<Verification>);

struct Verification {
    caller: Arc<Caller>,
    /// All claims of the token, since another enforcer may read other ones.
    claims: Map<String, Value>,
    /// The verifier's `AUTH_JWKS_URL`. With it, an issuer's name alone doesn't identify the keys.
    jwks_url: Option<Endpoint>,
    /// Whether the token is marked as used too, because the verifier has `ANTI_REPLAY_TTL_S`.
    is_spent: bool,
}

impl VerifiedCaller {
    /// Returns the correlation IDs of the request.
    #[must_use]
    pub fn context(&self) -> &Context {
        &self.0.caller.context
    }

    pub(super) fn is_spent(&self) -> bool {
        self.0.is_spent
    }

    /// Returns the caller as an enforcer with `settings` would have read it from the token. An enforcer without an
    /// issuer accepts any, as it does for a caller that the application supplies.
    pub(super) fn caller_for(&self, settings: &Settings) -> Result<Caller> {
        let Verification { caller, claims, jwks_url, .. } = &*self.0;
        let is_trusted = settings.issuers().any(|issuer| Some(issuer) == caller.issuer.as_deref());
        if settings.issuer.is_some() && !(is_trusted && *jwks_url == settings.jwks_url) {
            let reason = "the token was verified for another OIDC_ISSUER or AUTH_JWKS_URL";
            let advice = "authenticate the request with the API of the same tenant";
            return Err(Error::new(Code::TokenInvalid).because(reason).with_advice(advice));
        }
        let mut caller = Caller { scopes: BTreeSet::new(), tenants: None, ..Caller::clone(caller) };
        caller.read_claims(settings, claims)?;
        Ok(caller)
    }
}

impl fmt::Debug for VerifiedCaller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("VerifiedCaller").field(&self.0.caller).finish()
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Runs the checks that need neither a purpose nor a resource, and audits a failure. Returns `None` if the request
    /// has no token and needs none.
    pub(crate) async fn verify(&self, who: &mut Who<'_>) -> Result<Option<VerifiedCaller>> {
        let progress = Progress::new(who);
        let verified = self.verify_unaudited(who, &progress).await;
        verified
            .inspect_err(|error| self.record_refusal(error.code(), Purpose::Execute, None, &progress.caller(), None))
    }

    async fn verify_unaudited(&self, who: &mut Who<'_>, progress: &Progress) -> Result<Option<VerifiedCaller>> {
        let caller = self.check_identity(who, progress).await?;
        who.admit_once(&self.settings, &self.store, &self.host).await?;
        let claims = who.credentials().map(unverified_claims).transpose()?.flatten();
        let jwks_url = self.settings.jwks_url.clone();
        let is_spent = !self.settings.anti_replay_ttl.is_zero();
        Ok(claims.map(|claims| VerifiedCaller(Arc::new(Verification { caller, claims, jwks_url, is_spent }))))
    }
}
