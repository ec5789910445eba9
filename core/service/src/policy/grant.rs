//! Grants: PDP permits that are stored for reuse by later requests. Denials can be stored too.
//!
//! ```text
//! Grants::find ─ Granted ──────────────────────────────→ provider
//!      │        └ Denied ──────────────────────────────→ 403
//!      └ nothing  → Pdp::evaluate → Grants::keep ─ Granted → provider
//!                                       └ Denied ──────→ 403
//! ```
//!
//! A use is consumed before the provider is called, and isn't refunded on failure. The request that creates a grant
//! counts as its first use, so with `max_uses` 1 every request queries the PDP.

use std::fmt;
use std::time::Duration;

use baokit_core::Now;
use secrecy::ExposeSecret;
use serde_json::Value;

use super::key::KeyHasher;
use super::{Decision, Key, Remembered, Store, Taken};
use crate::caller::{Caller, SenderKey};
use crate::error::{Code, Error, Result};
use crate::purpose::Purpose;
use crate::settings::{PdpCredential, PdpSettings, Settings};

/// The request attributes that a grant is bound to. A request that differs in any of them needs a new decision:
///
/// - tenant, purpose, and the canonical URI with fragment and version;
/// - the secret's namespace, if [given](Binding::in_namespace);
/// - issuer, subject, client, audience, and the claims sent to the PDP;
/// - the token's `jti`, or its hash if it has none;
/// - the workflow run, node and system IDs;
/// - the sender key. A request that differs only in this is rejected until the grant expires.
///
/// A grant never outlives the token. The correlation ID, trace and secret metadata are not bound, so a grant stays
/// valid after the secret's owner changes.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::{caller::Caller, policy::Binding, purpose::Purpose};
///
/// let caller = Caller::anonymous();
/// let read = Binding::new("dev", &caller, Purpose::Read, "openbao+kv2://secret/app");
/// assert_eq!(read, Binding::new("dev", &caller, Purpose::Read, "openbao+kv2://secret/app"));
/// assert_ne!(read, Binding::new("dev", &caller, Purpose::Write, "openbao+kv2://secret/app"));
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Binding {
    key: Key,
    namespace: Option<String>,
    sender: Option<Key>,
    /// The token's wall-clock expiry time.
    expires: Option<Duration>,
}

impl Binding {
    /// Creates the binding for a request. `resource` is the canonical URI.
    #[must_use]
    pub fn new(tenant_id: &str, caller: &Caller, purpose: Purpose, resource: &str) -> Self {
        let sender = caller.sender_key.as_ref().map(|key| match key {
            SenderKey::Jkt(thumbprint) => Key::of("jkt", &[Some(thumbprint)]),
            SenderKey::CertificateThumbprint(thumbprint) => Key::of("x5t#S256", &[Some(thumbprint)]),
        });
        // Prefer the jti, since one token can have two encodings. Without a token, use the sender key, so that two
        // instances of a service with different keys don't compete for one grant.
        let known_by = match (&caller.token_jti, caller.token_hash) {
            (Some(_), _) => None,
            (None, Some(hash)) => Some(Key::from_bytes(hash).to_hex()),
            (None, None) => sender.map(|key| key.to_hex()),
        };
        // Bind the claims too: without a token, a host can pass the same subject with different claims on each request.
        let claims = (!caller.claims.is_empty()).then(|| Value::from(caller.claims.clone()).to_string());
        let parts = [
            Some(tenant_id),
            Some(purpose.as_str()),
            Some(resource),
            caller.issuer.as_deref(),
            caller.subject.as_deref(),
            caller.client_id.as_deref(),
            caller.token_jti.as_deref(),
            known_by.as_deref(),
            claims.as_deref(),
            caller.context.workflow_run_id.as_deref(),
            caller.context.node_id.as_deref(),
            caller.context.system_id.as_deref(),
        ];
        // The audiences go last, since their number varies.
        let audience = caller.audience.iter().map(|audience| Some(audience.as_str()));
        let key = Key::of_all("grant", parts.into_iter().chain(audience));
        Self { key, namespace: None, sender, expires: caller.end() }
    }

    /// Binds the grant to the secret's namespace. In another one, the same URI is another secret with its own owner.
    #[must_use]
    pub fn in_namespace(self, namespace: Option<&str>) -> Self {
        Self { namespace: namespace.map(str::to_owned), ..self }
    }

    /// Returns the store key of the grant's sender binding. [`Grants`] derives the decision's key from it.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.key
    }
}

impl fmt::Debug for Binding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Binding").field("key", &self.key).field("sender", &self.sender).finish_non_exhaustive()
    }
}

/// The decision about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The request is permitted, and has consumed one use of the grant.
    Granted(Basis),
    /// The PDP denied the request, either just now or in a stored decision.
    Denied(Basis),
}

/// The PDP's decision behind a permit or a denial.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Basis {
    /// The decision ID that the PDP reported, if any.
    pub decision_id: Option<String>,
    /// The policy version that the PDP reported, if any.
    pub policy_version: Option<String>,
    /// Whether the decision came from the store rather than the PDP.
    pub is_remembered: bool,
}

impl Basis {
    /// Creates the basis for a fresh PDP decision.
    pub(crate) fn of(decision: &Decision) -> Self {
        let Decision { decision_id, policy_version, .. } = decision.clone();
        Self { decision_id, policy_version, is_remembered: false }
    }
}

/// Stores and looks up permits and denials, applying default limits if the PDP sets none.
///
/// Services with different PDPs can share a store, so a grant has two entries:
///
/// | entry | key | shared by |
/// |---|---|---|
/// | the remaining uses, or a denial | derived from [`Binding::key`] | services with the same PDP, default limits and namespace |
/// | the sender binding: a grant with 0 uses | [`Binding::key`] | all services |
#[derive(Clone, Debug)]
pub struct Grants {
    ttl: Duration,
    max_uses: u32,
    negative_ttl: Duration,
    /// The start of every decision's key: the hash of the settings that a stored decision depends on.
    prefix: KeyHasher,
}

impl Grants {
    /// Reads the default limits from `GRANT_TTL_DEFAULT`, `GRANT_MAX_USES_DEFAULT` and `NEGATIVE_CACHE_TTL_S`, and
    /// binds decisions to them and to the configured PDP.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        let ttl = settings.grant_ttl;
        let max_uses = settings.grant_max_uses;
        let negative_ttl = settings.negative_ttl;
        let pdp = settings.pdp.as_ref().map(|pdp| pdp_identity(pdp).to_hex());
        let limits = format!("{} {max_uses} {}", ttl.as_millis(), negative_ttl.as_millis());
        let mut prefix = KeyHasher::new("decision");
        prefix.push(Some(&Key::of("source", &[pdp.as_deref(), Some(&limits)]).to_hex()));
        Self { ttl, max_uses, negative_ttl, prefix }
    }

    /// Consumes one use of a stored grant, or returns a stored denial. `None` means that the PDP must be queried.
    ///
    /// # Errors
    /// [`Code::SenderKeyMismatch`]; [`Code::StoreUnreachable`].
    pub async fn find<S: Store>(&self, store: &S, binding: &Binding, now: Now) -> Result<Option<Verdict>> {
        if binding.expires.is_some_and(|end| end <= now.wall) {
            return Ok(None);
        }
        let sender = binding.sender.as_ref();
        Ok(match store.take_use(&self.decision_key(binding), sender, now).await? {
            Taken::Nothing => match store.take_use(&binding.key, sender, now).await? {
                Taken::OtherSender => return Err(mismatch()),
                // All services share this key, so a decision that is stored under it may be another PDP's.
                Taken::Nothing | Taken::Use(_) | Taken::Denied(_) => None,
            },
            Taken::Use(Remembered { decision_id, policy_version, .. }) => {
                Some(Verdict::Granted(Basis { decision_id, policy_version, is_remembered: true }))
            }
            Taken::Denied(Remembered { decision_id, policy_version, .. }) => {
                Some(Verdict::Denied(Basis { decision_id, policy_version, is_remembered: true }))
            }
            Taken::OtherSender => return Err(mismatch()),
        })
    }

    /// Stores a PDP decision and applies it to this request.
    ///
    /// This request is a permit's first use. The remaining `max_uses` are stored until the TTL or the token expires. A
    /// denial is stored for `NEGATIVE_CACHE_TTL_S`.
    ///
    /// # Errors
    /// [`Code::SenderKeyMismatch`] if a caller with a different sender key obtained the same grant concurrently;
    /// [`Code::StoreUnreachable`].
    pub async fn keep<S: Store>(&self, store: &S, binding: &Binding, decision: &Decision, now: Now) -> Result<Verdict> {
        let basis = Basis::of(decision);
        let Basis { decision_id, policy_version, .. } = basis.clone();
        let uses = decision.permit.then(|| decision.max_uses.unwrap_or(self.max_uses).saturating_sub(1));
        let ttl = if decision.permit { decision.ttl.unwrap_or(self.ttl) } else { self.negative_ttl };
        let end = now.wall.saturating_add(ttl);
        let until = binding.expires.map_or(end, |expires| end.min(expires));
        let sender = binding.sender;
        // A grant without further uses is kept only if it binds a sender key.
        let is_kept = until > now.wall && (uses != Some(0) || sender.is_some());
        let new = Remembered { sender, uses, until, decision_id, policy_version };
        if is_kept && !self.put(store, binding, new, now).await? && decision.permit {
            return Err(mismatch());
        }
        Ok(if decision.permit { Verdict::Granted(basis) } else { Verdict::Denied(basis) })
    }

    /// Writes the entries of a decision. Returns `false` if a grant is bound to a different sender key.
    async fn put<S: Store>(&self, store: &S, binding: &Binding, new: Remembered, now: Now) -> Result<bool> {
        if let Some(uses) = new.uses {
            // Bind the sender key first, so that the loser of a race between two keys stores no uses.
            let bound = Remembered { uses: Some(0), decision_id: None, policy_version: None, ..new };
            let is_bound = store.put(&binding.key, bound, now).await?;
            if !is_bound || uses == 0 {
                return Ok(is_bound);
            }
        }
        store.put(&self.decision_key(binding), new, now).await
    }

    fn decision_key(&self, binding: &Binding) -> Key {
        let mut hasher = self.prefix.clone();
        hasher.push(Some(&binding.key.to_hex()));
        hasher.push(binding.namespace.as_deref());
        hasher.finish()
    }
}

/// Hashes the settings that select a policy or change the requests to it. That includes the service's identity, since
/// a PDP can serve several policies at one URL and choose by credential.
fn pdp_identity(pdp: &PdpSettings) -> Key {
    // The selected claims are already part of each binding.
    let PdpSettings { url, credential, token_scope, token_audience, has_opaque_ids, subject_claims: _ } = pdp;
    let identity = credential.as_ref().map(|credential| match credential {
        PdpCredential::Token(token) => Key::of("pdp-token", &[Some(token.expose_secret())]).to_hex(),
        PdpCredential::Client { id, token_url, .. } => {
            Key::of("pdp-client", &[Some(id), Some(&token_url.to_string())]).to_hex()
        }
    });
    let url = format!("{}{}", url.origin(), url.join("/"));
    let id_format = has_opaque_ids.then_some("sha256");
    Key::of("pdp", &[Some(&url), identity.as_deref(), token_scope.as_deref(), token_audience.as_deref(), id_format])
}

fn mismatch() -> Error {
    Error::new(Code::SenderKeyMismatch).because("an earlier request with this token used another key")
}
