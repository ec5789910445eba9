//! Checks each request in a fixed order, and then carries it out.
//!
//! ```text
//! parse → tenant guard → authentication → audience → scope → replay → rules → PDP → provider → audit
//! ```
//!
//! The checks end with a [`Permit`]. Only the checks can make one, and no provider is called without it. Each operation
//! leaves one event, whether it succeeds, is refused, fails or is cut off.

mod authorize;
mod check;
mod outage;
mod provider;
mod readiness;
mod record;
mod rules;
mod transfer;
mod who;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use baokit_core::uri::Provider;
use baokit_core::{Client, Code as CoreCode, Error as CoreError, Host, SecretValue};
use serde_json::Value;

use self::provider::{Mounts, is_unreachable};
use self::record::{Completion, OpenEvent, Progress};
use self::rules::{Rule, Rules};
pub use self::who::Who;
use crate::audit::{Audit, Effect, Kind, Metrics, Sink, Subscription};
use crate::bearer::{Bearer, Signatures};
use crate::caller::Caller;
use crate::engines::Leases;
use crate::error::{Code, Error, Result};
use crate::operation::{Operation, Outcome};
use crate::policy::{self, Basis, Binding, Grants, MemoryStore, Pdp, Question, Store, Verdict};
use crate::providers::Providers;
use crate::purpose::Purpose;
use crate::resource::{Resource, ResourceGuard};
use crate::settings::Settings;
use crate::shared_answer::SharedAnswer;

/// How far back events are shown to a subscriber who comes back after a break.
const LONGEST_BREAK: Duration = Duration::from_secs(120);

/// Checks callers, and carries out what they may do.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::enforcer::Enforcer;
/// use baokit::service::{Caller, Host, Result};
///
/// async fn password<H: Host>(enforcer: &Enforcer<H>, caller: &Caller) -> Result<String> {
///     let value = enforcer.get_credentials("openbao+kv2://secret/app/db#password", caller).await?;
///     Ok(value.expose_str()?.to_owned())
/// }
/// ```
pub struct Enforcer<H, S = MemoryStore> {
    settings: Settings,
    clients: BTreeMap<Provider, Arc<Client<H>>>,
    providers: Providers,
    /// Speaks with the issuer and the PDP, whose certificates have other roots than OpenBao's.
    host: H,
    guard: ResourceGuard,
    mounts: Mounts,
    leases: Leases,
    readiness: SharedAnswer<Result<()>>,
    bearer: Bearer,
    pdp: Option<Pdp>,
    /// Without the rules of `SECRETS_POLICY`, nobody may do anything.
    rules: RwLock<Option<Rules>>,
    grants: Grants,
    store: S,
    last_attributes: outage::LastAttributes,
    audit: Audit,
}

/// What is to be permitted.
#[derive(Debug)]
struct Access {
    purpose: Purpose,
    resource: Resource,
    /// Whether another provider is asked if this one can't be reached.
    has_fallbacks: bool,
}

/// A decision that lets one operation pass.
#[derive(Debug)]
#[must_use]
pub struct Permit {
    access: Access,
    caller: Arc<Caller>,
    basis: Basis,
}

impl<H: Host> Enforcer<H> {
    /// An enforcer for the secrets of this client. `host` sends the requests to the issuer and the PDP.
    pub fn new(client: Arc<Client<H>>, host: H, settings: Settings) -> Self {
        Self::with_store(client, host, settings, MemoryStore::new())
    }
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// An enforcer that keeps permits and used proofs in this store. If the system has no randomness and `TENANT_SALT` is
    /// not set, references in the audit can be guessed; [`try_with_store`](Self::try_with_store) returns an error then.
    pub fn with_store(client: Arc<Client<H>>, host: H, settings: Settings, store: S) -> Self {
        let mut key = [0; 32];
        host.random(&mut key);
        Self::with_key(client, host, settings, store, key)
    }

    /// Like [`with_store`](Self::with_store), but fails on a system without randomness, and where each process would accept
    /// used tokens again.
    ///
    /// # Errors
    /// [`baokit_core::Code::LocalIo`]; [`baokit_core::Code::MissingSetting`] for `SECRETS_STORE`.
    pub fn try_with_store(client: Arc<Client<H>>, host: H, settings: Settings, store: S) -> baokit_core::Result<Self> {
        let mut key = [0; 32];
        if host.try_random(&mut key).is_err() {
            return Err(CoreError::new(CoreCode::LocalIo).about("the system's source of randomness"));
        }
        let needs_store = !settings.anti_replay_ttl.is_zero() && !settings.is_development();
        if needs_store && !store.begin(host.now()) {
            let reason =
                "ANTI_REPLAY_TTL_S needs it: without it, each process and each restart accepts a used token again";
            return Err(CoreError::new(CoreCode::MissingSetting).about("SECRETS_STORE").because(reason));
        }
        Ok(Self::with_key(client, host, settings, store, key))
    }

    fn with_key(client: Arc<Client<H>>, host: H, mut settings: Settings, store: S, key: [u8; 32]) -> Self {
        // Whose mounts are guarded is whose events are recorded.
        client.settings().tenant().tenant().clone_into(&mut settings.tenant_id);
        let guard = ResourceGuard::new(client.settings(), settings.allowed_files.clone());
        let audit = Audit::new(&settings, key);
        store.begin(host.now());
        client.hide_names();
        Self {
            clients: BTreeMap::from([(client.settings().provider(), client)]),
            providers: Providers::default(),
            guard,
            mounts: Mounts::default(),
            leases: Leases::default(),
            readiness: SharedAnswer::default(),
            bearer: Bearer::new(&settings),
            pdp: settings.pdp.as_ref().map(Pdp::new),
            rules: RwLock::new(settings.policy.as_ref().map(|_| Rules::default())),
            grants: Grants::new(&settings),
            store,
            last_attributes: Default::default(),
            audit,
            host,
            settings,
        }
    }

    /// Adds a client of another provider. Its URIs may name the mounts that this client allows.
    #[must_use]
    pub fn client(mut self, client: Arc<Client<H>>) -> Self {
        self.guard.add(client.settings());
        client.hide_names();
        self.clients.insert(client.settings().provider(), client);
        self
    }

    /// Adds the host's own providers, for the URIs of other schemes and for `file:` and `db:` pointers.
    #[must_use]
    pub fn providers(mut self, providers: Providers) -> Self {
        self.guard.set_providers(providers.names().map(str::to_owned).collect());
        self.audit = self.audit.with_metrics(Metrics::new(&providers.names().collect::<Vec<_>>()));
        self.providers = providers;
        self
    }

    /// Lets callers do only what these rules permit: a list, which `SECRETS_POLICY` has or names. If that is set, nobody may
    /// do anything before this call. Add all clients and providers first.
    ///
    /// ```
    /// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
    /// use baokit::service::Host;
    /// use baokit::service::enforcer::Enforcer;
    ///
    /// fn only_billing<H: Host>(enforcer: Enforcer<H>) -> baokit::Result<Enforcer<H>> {
    ///     enforcer.rules(&serde_json::json!([
    ///         {"client": "billing", "prefix": "openbao+kv2://secret/billing/", "purposes": ["execute", "rotate"]},
    ///     ]))
    /// }
    /// ```
    ///
    /// # Errors
    /// [`baokit_core::Code::InvalidSetting`], which says what is wrong with which rule.
    pub fn rules(self, rules: &Value) -> baokit_core::Result<Self> {
        self.replace_rules(rules)?;
        Ok(self)
    }

    /// The same while the enforcer works. If the new rules are refused, the old ones stay.
    ///
    /// # Errors
    /// As [`Enforcer::rules`].
    pub fn replace_rules(&self, rules: &Value) -> baokit_core::Result<()> {
        let rules = Rules::read(rules, |text| self.guard.rule(text))?;
        *self.rules.write().unwrap_or_else(PoisonError::into_inner) = Some(rules);
        Ok(())
    }

    /// Sends audit events to this sink too.
    #[must_use]
    pub fn sink(mut self, sink: impl Sink + 'static) -> Self {
        self.audit = self.audit.with_sink(sink);
        self
    }

    /// Has the signatures of tokens checked by the host's platform.
    #[must_use]
    pub fn signatures(mut self, signatures: impl Signatures + 'static) -> Self {
        self.bearer = self.bearer.with_signatures(signatures);
        self
    }

    /// The settings that are enforced.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The recorded audit events, and the metrics.
    #[must_use]
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// The value behind a URI or a pointer: [`Operation::Read`].
    ///
    /// # Errors
    /// Those of the checks, in their order, and those of the provider.
    pub async fn get_credentials(&self, uri: &str, caller: &Caller) -> Result<SecretValue> {
        let mut who = Who::known(caller.clone());
        let resource = self.admit(&who, uri, &Operation::Read)?;
        match self.run(&mut who, resource, Operation::Read).await? {
            Outcome::Value(found) => Ok(found.value),
            _ => Err(CoreError::new(CoreCode::Internal).into()),
        }
    }

    /// Parses a URI or pointer and checks that the tenant may use it. For a list or a search, it is a prefix.
    ///
    /// # Errors
    /// The codes for an illegal URI, `TENANT_MOUNT_MISMATCH`, and [`Code::PolicyDenied`] for a file that is not in
    /// `FILE_ALLOWED_NAMES`.
    pub fn admit(&self, who: &Who<'_>, text: &str, operation: &Operation) -> Result<Resource> {
        self.admit_with(who, text, operation, None, None)
    }

    /// The same for a URI whose mount or version may be given as parameters of their own.
    pub(crate) fn admit_with(
        &self,
        who: &Who<'_>,
        text: &str,
        operation: &Operation,
        mount: Option<&str>,
        version: Option<&str>,
    ) -> Result<Resource> {
        let admitted = if operation.window().is_some() {
            let provider = self.clients.keys().next().copied().unwrap_or(Provider::OpenBao);
            self.guard.prefix(provider, text, mount)
        } else {
            self.guard.secret(text, mount, version)
        };
        let resource = admitted.map_err(|error| self.refuse(who, operation.purpose(), None, error))?;
        Ok(resource.widened_for(operation).unwrap_or(resource))
    }

    /// Admits a secret or a pointer for this purpose.
    pub(crate) fn secret(&self, who: &Who<'_>, purpose: Purpose, text: &str) -> Result<Resource> {
        self.guard.secret(text, None, None).map_err(|error| self.refuse(who, purpose, None, error))
    }

    /// The tenant itself, for requests that are about no single secret.
    pub(crate) fn tenant(&self) -> Resource {
        Resource::Tenant(self.guard.tenant_resource())
    }

    /// Checks a caller, and carries out its operation. If the provider of a read can't be reached, the next one of
    /// `VAULT_FALLBACK_ORDER` is asked, with checks of its own.
    ///
    /// # Errors
    /// Those of the checks, in their order, and those of the provider.
    pub async fn run(&self, who: &mut Who<'_>, resource: Resource, operation: Operation) -> Result<Outcome> {
        let resource = resource.widened_for(&operation).unwrap_or(resource);
        let others: Vec<_> = match operation {
            Operation::Read | Operation::ReadAtLeast { strong: false, .. } => {
                self.fallbacks(&resource).into_iter().map(|other| (other, operation.clone())).collect()
            }
            _ => Vec::new(),
        };
        // Boxed, since the compiler follows futures into one another to a limited depth, of which callers need some.
        let mut result = Box::pin(self.run_at(who, resource, operation, !others.is_empty())).await;
        let mut others = others.into_iter();
        // An answer is final, also a refusal and that there is no such secret.
        while result.as_ref().is_err_and(is_unreachable)
            && let Some((other, operation)) = others.next()
        {
            let has_fallbacks = !others.as_slice().is_empty();
            result = Box::pin(self.run_at(who, other, operation, has_fallbacks)).await;
        }
        result
    }

    async fn run_at(
        &self,
        who: &mut Who<'_>,
        resource: Resource,
        operation: Operation,
        has_fallbacks: bool,
    ) -> Result<Outcome> {
        let permit = self.permit_access(who, Access { purpose: operation.purpose(), resource, has_fallbacks }).await?;
        self.carry_out(permit, operation).await
    }

    /// Authenticates the caller, unless an earlier operation of this request did.
    pub(crate) async fn authenticate(&self, who: &mut Who<'_>, purpose: Purpose) -> Result<()> {
        if who.is_identified() {
            return Ok(());
        }
        // A caller whom the host has named is on record by that name, even if it is refused.
        let caller = who.shared().clone();
        let seen = who.identify(&self.bearer, &self.host).await.map(drop);
        seen.inspect_err(|error| self.record_refusal(error.code(), purpose, None, &caller, None))
    }

    /// Makes all checks that come before the call to the provider. The mount is checked again, since the resource may
    /// come from the enforcer of another tenant.
    ///
    /// # Errors
    /// In the order of the checks: `TENANT_MOUNT_MISMATCH`; [`Code::TokenMissing`] and the others of authentication;
    /// [`Code::AudienceMismatch`]; [`Code::ScopeMissing`]; [`Code::ProofReplayed`], [`Code::TokenReplayed`],
    /// [`Code::ReplayStoreFull`]; [`Code::SenderKeyMismatch`], [`Code::PdpUnreachable`], [`Code::PolicyDenied`], and
    /// those of the provider, whose metadata the PDP judges by. [`Code::StoreUnreachable`] may come from the last two
    /// checks.
    pub async fn permit(&self, who: &mut Who<'_>, purpose: Purpose, resource: Resource) -> Result<Permit> {
        self.permit_access(who, Access { purpose, resource, has_fallbacks: false }).await
    }

    async fn permit_access(&self, who: &mut Who<'_>, access: Access) -> Result<Permit> {
        let started = self.host.now().monotonic;
        // A caller who hangs up meanwhile leaves an event too, under its name once that is known.
        let progress = Progress::new(who);
        let event = OpenEvent::new(|completion| self.record_undecided(&completion, &access, &progress));
        let decided = self.decide(who, &access, &progress).await;
        event.end_if_failed(&decided);
        let (caller, basis) = decided?;
        let spent = self.host.now().monotonic.saturating_sub(started);
        self.audit.metrics().pep_latency(basis.is_remembered, spent);
        self.audit.metrics().decision(Effect::Permit);
        Ok(Permit { access, caller, basis })
    }

    async fn decide(&self, who: &mut Who<'_>, access: &Access, progress: &Progress) -> Result<(Arc<Caller>, Basis)> {
        self.guard.check(&access.resource)?;
        let caller = self.check_caller(who, access.purpose, progress).await?;
        self.check_rules(&caller, access)?;
        let Some(pdp) = &self.pdp else { return Ok((caller, Basis::default())) };
        let binding = Binding::new(self.guard.tenant(), &caller, access.purpose, access.resource.as_str());
        let found = self.grants.find(&self.store, &binding, self.host.now()).await?;
        match &found {
            Some(Verdict::Granted(_)) => self.audit.metrics().grant_hit(),
            Some(Verdict::Denied(_)) => self.audit.metrics().grant_negative_hit(),
            None => self.audit.metrics().grant_miss(),
        }
        let verdict = match found {
            Some(found) => found,
            None => self.ask(pdp, &binding, &caller, access, progress).await?,
        };
        match verdict {
            Verdict::Granted(basis) => Ok((caller, basis)),
            Verdict::Denied(basis) => {
                progress.denied_by(basis);
                Err(Error::new(Code::PolicyDenied))
            }
        }
    }

    /// The checks that are about the caller alone.
    async fn check_caller(&self, who: &mut Who<'_>, purpose: Purpose, progress: &Progress) -> Result<Arc<Caller>> {
        let caller = who.identify(&self.bearer, &self.host).await?;
        progress.identified(&caller);
        policy::check_audience(&self.settings, &caller)?;
        policy::check_scope(&self.settings, &caller, purpose)?;
        // The refusal is an event, too: it shows whether the sink works again.
        if self.settings.audit_required && self.audit.is_failing() {
            return Err(Error::new(Code::AuditFailed));
        }
        who.admit_once(&self.settings, &self.store, &self.host).await?;
        Ok(caller)
    }

    /// Whether a rule permits it, where there are rules.
    fn check_rules(&self, caller: &Caller, Access { purpose, resource, .. }: &Access) -> Result<()> {
        let rules = self.rules.read().unwrap_or_else(PoisonError::into_inner);
        rules.as_ref().map_or(Ok(()), |rules| rules.check(caller, *purpose, resource.as_str()))
    }

    /// Returns a copy of the rules, which can be held across an `await`.
    fn current_rules(&self) -> Vec<Rule> {
        self.rules.read().unwrap_or_else(PoisonError::into_inner).as_ref().map(Rules::to_vec).unwrap_or_default()
    }

    /// Asks the PDP, and keeps its decision.
    async fn ask(
        &self,
        pdp: &Pdp,
        binding: &Binding,
        caller: &Caller,
        access: &Access,
        progress: &Progress,
    ) -> Result<Verdict> {
        let attributes = self.attributes_to_read_by(access, caller).await;
        let attributes = attributes.map_err(Error::without_details)?;
        let (tenant_id, purpose, resource) = (self.guard.tenant(), access.purpose, access.resource.as_str());
        let question = Question { tenant_id, caller, purpose, resource, attributes };
        let asked = self.host.now().monotonic;
        let (decision, refusal) = self.count_answer(asked, pdp.judge(&self.host, &question).await)?;
        if let Some(refusal) = refusal {
            progress.denied_by(Basis::of(&decision));
            return Err(refusal);
        }
        self.grants.keep(&self.store, binding, &decision, self.host.now()).await
    }

    /// Counts an answer of the PDP in the metrics.
    fn count_answer<T>(&self, asked: Duration, answer: Result<T>) -> Result<T> {
        let metrics = self.audit.metrics();
        metrics.pdp_latency(self.host.now().monotonic.saturating_sub(asked));
        answer.inspect_err(|_| metrics.pdp_error())
    }

    /// Carries out a permitted operation.
    ///
    /// # Errors
    /// Those of the provider; [`Code::OperationNotSupported`] if it does not support the operation;
    /// [`Code::PolicyDenied`] if the permit is for something else.
    pub async fn carry_out(&self, permit: Permit, operation: Operation) -> Result<Outcome> {
        let (name, kind, named) = (operation.name(), operation.event(), operation.versions());
        let began = self.host.now();
        let event = OpenEvent::new(|completion| self.record_completion(&permit, kind, completion));
        let Access { purpose, resource, .. } = &permit.access;
        let covers_it = *purpose == operation.purpose() && resource.widened_for(&operation).is_none();
        let result = if covers_it {
            self.perform(&permit, operation, began.wall).await
        } else {
            Err(Error::new(Code::PolicyDenied)
                .because("the permit is for another purpose, or for one key of the secret"))
        };
        let spent = self.host.now().monotonic.saturating_sub(began.monotonic);
        self.audit.metrics().provider_latency(permit.access.resource.provider(), name, spent);
        event.end(Completion::of(&result, named));
        result
    }

    /// Records a permit for which no provider is asked: to read the audit, or for a program that acts itself.
    pub(crate) fn record_read(&self, permit: Permit) {
        self.record_completion(&permit, Kind::Permit, Completion::default());
    }

    /// The events, for as long as the caller's authentication counts. A subscriber who comes back goes on after the
    /// last event, but is shown no more of the past than [`LONGEST_BREAK`].
    pub(crate) fn subscribe(&self, who: &Who<'_>, permit: Permit, after: Option<&str>) -> Subscription {
        let now = self.host.now();
        self.record_read(permit);
        let events = self.audit.subscribe(after).lasting(who.valid_for(now));
        events.not_before(now.wall.saturating_sub(LONGEST_BREAK))
    }

    /// Whether secrets can be read: each cluster has a node that is initialised and unsealed, or one cluster has if
    /// `VAULT_ENABLE_FALLBACK` is on. OpenBao is asked once a second at most, and has 900 ms to answer.
    ///
    /// # Errors
    /// That of the last node that was asked.
    pub async fn ready(&self) -> Result<()> {
        let (clients, any) = (self.clients.values().map(AsRef::as_ref), !self.settings.fallback.is_empty());
        readiness::check(&self.readiness, &self.host, clients, any).await
    }

    /// The monotonic clock.
    pub(crate) fn now(&self) -> Duration {
        self.host.now().monotonic
    }

    /// How the URIs of all allowed KVv2 mounts begin, such as `openbao+kv2://secret`.
    pub(crate) fn places(&self) -> Vec<String> {
        let places = |settings: &baokit_core::Settings| {
            // The others have their provider before them, such as `azure:vault`.
            let mounts = settings.tenant().mounts().iter().filter(|mount| !mount.wire().contains(':'));
            mounts.map(|mount| format!("{}://{}", settings.provider(), mount.wire())).collect::<Vec<_>>()
        };
        self.clients.values().flat_map(|client| places(client.settings())).collect()
    }

    /// How long a client has for one operation. The host's own providers have as long, and so have the failures of a
    /// bulk request together.
    pub(crate) fn deadline(&self) -> Duration {
        self.clients.values().next().map_or(Duration::ZERO, |client| client.settings().deadline())
    }

    fn client_of(&self, resource: &Resource) -> Option<&Client<H>> {
        let provider = match resource {
            Resource::Secret(uri) => uri.provider(),
            Resource::Prefix(prefix) => prefix.provider(),
            _ => return None,
        };
        self.clients.get(&provider).map(|client| &**client)
    }
}
