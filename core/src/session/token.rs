//! The client's token: its lifetime, its renewal or replacement, and the login that concurrent calls share.

use std::sync::Arc;
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};

use crate::call::auth::{LeasedProof, Proof, Renewal, look_up_lease, renew_proof};
use crate::call::{Call, Replay, RequestSpec};
use crate::config::Credential;
use crate::error::{Code, Error, Result};
use crate::login::backoff::LoginBackoff;
use crate::login::{Loader, Login, LoginStep, Method, Source};
use crate::rules::{Rule, Rules};
use crate::shared_request::{LEASE, Requester, SharedRequest, Waiter};
use crate::timeouts::Extension;

/// The cap on the expiry margin. A token isn't used in the last tenth of its lease, because it could expire in transit.
const MAX_EXPIRY_MARGIN: Duration = Duration::from_secs(30);

/// The minimum delay before retrying a renewal that got no response.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The delay between a supplied token's first use and its lookup: the first value applies during the first
/// [`FEW_USES`] requests, and the second after that. The delay spares short-lived processes an extra request, and
/// preserves the uses of a limited-use token.
const LOOK_UP_AFTER: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(2));
const FEW_USES: u32 = 5;

/// After this many requests, a supplied token probably has no limit on its uses.
const MANY_USES: u32 = 20;

/// A token's sequence number. A rejection applies only to that generation, never to a later token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Generation(u64);

#[derive(Clone, Debug)]
struct Token {
    proof: Proof,
    /// The accessor that its login reported.
    accessor: Option<String>,
    generation: Generation,
    /// `None` if the token doesn't expire or its lease is unknown.
    lease: Option<Lease>,
    /// Uses that no request has reserved yet; `None` if unlimited or unknown.
    uses_left: Option<u64>,
    /// The number of requests that have reserved a use.
    uses: u32,
    /// Whether the next request must renew or replace it, regardless of its lease.
    is_due: bool,
    /// When it expires according to `keep_token_alive`, which learns that before the lease is known. Only for `stats`.
    reported_expiry: Option<Duration>,
}

/// A token's lifetime, on the monotonic clock.
#[derive(Clone, Copy, Debug)]
struct Lease {
    /// The original lease duration.
    length: Duration,
    /// The expiry time, minus the safety margin.
    use_until: Duration,
    /// When the token is due for renewal or replacement.
    refresh_from: Duration,
    /// Whether a renewal can extend the lease.
    renewable: bool,
}

/// What a call must do to get a token.
pub(crate) enum Need {
    /// Use this token.
    Use(Proof, Generation),
    /// Obtain a token for all callers, starting with this step. The old token, if any, remains usable afterwards.
    Get(Requester, LoginStep, Purpose, Option<(Proof, Generation)>),
    /// Use this inline credential, while other calls wait to learn whether the server accepts it.
    Trial(Requester, Proof, Generation),
    /// Wait for another call to obtain a token, at most for the given duration.
    Wait(Waiter, Duration),
}

/// Why a call requests a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// There is no usable token.
    Login,
    /// The token expires soon, or its lease is still unknown. The token itself doesn't change.
    Renewal,
    /// The token expires soon and can't be renewed.
    Replacement,
}

/// The result of [`Tokens::refresh`].
pub(crate) enum Refresh {
    /// The next request renews or replaces the token.
    Requested,
    /// Another call is doing that. Wait for it, at most for the given duration.
    InFlight(Waiter, Duration),
    Impossible,
}

/// The outcome of a renewal.
pub(crate) enum Renewed {
    /// The new lease, and the time at which it was requested.
    Lease(LeasedProof, Duration),
    Refused,
    NoResponse,
}

#[derive(Debug)]
pub(crate) struct Tokens {
    pub login: Login,
    token: Option<Token>,
    generations: u64,
    /// The in-flight login, renewal, replacement or inline trial.
    request: SharedRequest,
    pub backoff: LoginBackoff,
    /// How long before expiry a token is renewed.
    threshold: Duration,
    /// Whether the last renewal or replacement ran out of time.
    renewal_timed_out: bool,
    extension: Extension,
    /// Set while the lease of a supplied token is unknown.
    unknown: Option<UnknownLease>,
    /// The last loaded token that a server rejected. The next load fails if it returns the same token; later loads may
    /// try that token again.
    dead: Option<Proof>,
    /// The number of unwrap requests that got no response. If nonzero, this client may have spent its wrapping token
    /// itself, so a spent token doesn't imply theft.
    pub lost_unwraps: u32,
    /// Whether a server has accepted any token of this client.
    pub was_accepted: bool,
    /// Why and when the last login failed, or the server rejected a token that has no replacement.
    pub failure: Option<(Error, Duration)>,
}

impl Tokens {
    pub fn new(credential: Option<Credential>, threshold: Duration) -> Self {
        let login = credential.as_ref().map(Login::from).unwrap_or_default();
        // An empty token is never sent, so that the agent adds its own.
        let given =
            login.supplied_token().cloned().or_else(|| matches!(login.method, Method::AutoAuth).then(Arc::default));
        let is_looked_up = login.supplied_token().is_some() && !threshold.is_zero();
        let mut tokens = Self {
            backoff: LoginBackoff::new(&login.method),
            login,
            token: None,
            generations: 0,
            request: SharedRequest::default(),
            threshold,
            renewal_timed_out: false,
            extension: Extension::default(),
            unknown: is_looked_up.then(UnknownLease::default),
            dead: None,
            lost_unwraps: 0,
            was_accepted: false,
            failure: None,
        };
        if let Some(token) = given {
            tokens.put(LeasedProof::lasting(Proof::Token(token)), None);
        }
        tokens
    }

    fn put(&mut self, grant: LeasedProof, lease: Option<Lease>) {
        self.generations += 1;
        self.token = Some(Token {
            proof: grant.proof,
            accessor: grant.accessor,
            generation: Generation(self.generations),
            lease,
            uses_left: grant.num_uses,
            uses: 0,
            is_due: false,
            reported_expiry: None,
        });
        (self.dead, self.failure) = (None, None);
    }

    /// Decides how a request gets its token. A supplied token is used immediately, and only looked up seconds later.
    pub fn token_for_request(&mut self, now: Duration, rules: Rules) -> Result<Need> {
        let is_supplied = self.is_supplied();
        let lease = self.token.as_ref().and_then(|token| token.lease);
        if lease.is_none_or(|lease| now < lease.use_until || is_supplied)
            && let Some((proof, generation)) = self.reserve_use()
        {
            if self.is_inline() && self.backoff.needs_trial(now) {
                return Ok(match self.request.in_flight(now) {
                    Some((waiter, left)) => Need::Wait(waiter, left),
                    None => Need::Trial(self.request.begin(now, LEASE), proof, generation),
                });
            }
            // Don't renew a limited-use token: the renewal would take a use that another request may have reserved.
            let may_renew = !self.has_limited_uses();
            let is_due = match (lease, &mut self.unknown) {
                (Some(lease), _) => now >= lease.refresh_from,
                (None, Some(unknown)) => unknown.is_due(now),
                (None, None) => false,
            };
            let is_due = is_due | self.token.as_mut().is_some_and(|token| std::mem::take(&mut token.is_due));
            if !is_due || self.request.is_in_flight(now) {
                return Ok(Need::Use(proof, generation));
            }
            let (step, purpose) = match (proof.token(), lease) {
                (_, None) if self.is_loaded() => (self.login.begin()?, Purpose::Replacement),
                (Some(token), None) => (LoginStep::Send(look_up_lease(token.clone())), Purpose::Renewal),
                (Some(token), Some(lease)) if lease.renewable && may_renew => {
                    (LoginStep::Send(renew_proof(token.clone())), Purpose::Renewal)
                }
                (_, Some(_)) if self.logs_in() => (self.login.begin()?, Purpose::Replacement),
                _ => return Ok(Need::Use(proof, generation)),
            };
            return Ok(Need::Get(self.request.begin(now, LEASE), step, purpose, Some((proof, generation))));
        }
        if let Some((waiter, left)) = self.request.in_flight(now)
            && rules.is_active(Rule::LoginIsShared)
        {
            return Ok(Need::Wait(waiter, left));
        }
        let step = self.login.begin()?;
        Ok(Need::Get(self.request.begin(now, LEASE), step, Purpose::Login, None))
    }

    /// Makes the next request renew the token, or replace it if it can't be renewed.
    pub fn refresh(&mut self, now: Duration) -> Refresh {
        if let Some((waiter, limit)) = self.request.in_flight(now) {
            return Refresh::InFlight(waiter, limit);
        }
        let is_replaceable = self.logs_in() || self.is_loaded() || self.unknown.is_some();
        match &mut self.token {
            Some(token) if is_replaceable || token.lease.is_some_and(|lease| lease.renewable) => {
                token.is_due = true;
                Refresh::Requested
            }
            _ => Refresh::Impossible,
        }
    }

    /// Returns `true` if the renewal or replacement that starts now may take longer than usual.
    pub fn extends_renewal(&mut self, now: Duration) -> bool {
        self.renewal_timed_out && self.extension.take(now)
    }

    /// Records the end of a renewal or replacement, with the code of its error if it failed.
    pub fn note_renewal(&mut self, failure: Option<Code>) {
        self.renewal_timed_out = failure == Some(Code::DeadlineExceeded);
        if failure.is_none() {
            self.extension.give_back();
        }
    }

    /// Returns the current token's generation, and until when it is usable according to its login or last renewal.
    pub fn usable_until(&self) -> Option<(Generation, Duration)> {
        self.token.as_ref().and_then(|token| Some((token.generation, token.lease?.use_until)))
    }

    /// Returns how long the token remains usable, which is zero if it was rejected and has no replacement yet.
    pub fn ttl(&self, now: Duration) -> Option<Duration> {
        let Some(token) = &self.token else { return (self.generations > 0).then_some(Duration::ZERO) };
        token.lease.map(|lease| lease.use_until).or(token.reported_expiry).map(|until| until.saturating_sub(now))
    }

    /// Records the expiry time that a lookup of the token reported.
    pub fn note_expiry(&mut self, expiry: Option<Duration>) {
        if let Some(token) = &mut self.token {
            token.reported_expiry = expiry;
        }
    }

    /// Returns `true` unless the token `generation` was evicted or replaced.
    pub fn is_current(&self, generation: Option<Generation>) -> bool {
        self.token.as_ref().map(|token| token.generation) == generation
    }

    /// Returns `true` if the token itself comes from a file or a function.
    fn is_loaded(&self) -> bool {
        !self.logs_in() && self.login.loader().is_some()
    }

    /// Returns the current token and reserves one of its uses. `None` if there is no token or no use left.
    pub fn reserve_use(&mut self) -> Option<(Proof, Generation)> {
        let token = self.token.as_mut()?;
        if let Some(uses) = &mut token.uses_left {
            *uses = uses.checked_sub(1)?;
        }
        token.uses = token.uses.saturating_add(1);
        Some((token.proof.clone(), token.generation))
    }

    /// Returns `true` if an optional request can't take a use that the application needs. Only a login reports a limit.
    pub fn has_spare_use(&self) -> bool {
        let is_supplied = matches!(self.login.method, Method::Token);
        !self.has_limited_uses() && (!is_supplied || self.token.as_ref().is_some_and(|token| token.uses > MANY_USES))
    }

    /// Returns `true` if the current token allows a limited number of requests.
    pub fn has_limited_uses(&self) -> bool {
        self.token.as_ref().is_some_and(|token| token.uses_left.is_some())
    }

    /// Adds a hint to a denial if the supplied token may be a wrapping token. The client can't check this: OpenBao's
    /// response doesn't reveal it, and the denied request spends the token.
    pub fn explain(&self, error: Error) -> Error {
        let is_denial = matches!(error.code(), Code::PermissionDenied | Code::AuthenticationFailed);
        let is_supplied =
            matches!(self.login.method, Method::Token) && matches!(self.login.loader(), None | Some(Loader::File(_)));
        if is_denial && is_supplied && !self.was_accepted {
            return error.with_hint("a wrapping token is denied like this too, and must be unwrapped instead");
        }
        error
    }

    /// Directs a login or token call to the login namespace. OpenBao renews a token only in the namespace that issued
    /// it.
    pub fn in_login_namespace<T>(&self, call: Call<T>) -> Call<T> {
        match &self.login.namespace {
            Some(namespace) => call.in_namespace(namespace),
            None => call,
        }
    }

    /// Returns the next step after loading the credential.
    pub fn loaded(&mut self, value: SecretString) -> Result<LoginStep> {
        let Some(loader) = self.login.loader().cloned() else { return self.login.begin() };
        self.backoff.loaded(&loader, value.expose_secret());
        match (self.login.on_loaded(value)?, self.dead.take()) {
            (LoginStep::Done(grant), Some(dead)) if grant.proof.is(&dead) => {
                let error = Error::new(Code::AuthenticationFailed).about(loader.name().to_owned());
                Err(error.because("it still holds a token that the server rejects"))
            }
            (step, _) => Ok(step),
        }
    }

    /// Returns the next step if another call has unwrapped the secret ID in the meantime.
    pub fn unwrapped(&self) -> Option<LoginStep> {
        self.login.begin().ok().filter(|_| matches!(self.login.source, Source::Value(_)))
    }

    /// Returns `true` if `spec` unwraps the secret ID, the only login step that can't be retried.
    pub fn unwraps(&self, spec: &RequestSpec) -> bool {
        matches!(self.login.source, Source::Wrapped { .. }) && spec.replay == Replay::Unsafe
    }

    /// Returns `true` if the application supplied the token. It may be renewed elsewhere, so it is used until rejected.
    fn is_supplied(&self) -> bool {
        self.login.supplied_token().is_some()
    }

    /// Extends the requester's claim on the shared login. Returns `false` if it stalled and another call took over.
    pub fn extend(&mut self, requester: &Requester, now: Duration) -> bool {
        self.request.extend(requester, now.saturating_add(LEASE))
    }

    /// Completes a login or replacement with a token that was requested at `sent`.
    pub fn obtained(&mut self, requester: &Requester, grant: LeasedProof, sent: Duration) {
        // If another call took over, its token is the one in use.
        if self.request.finish(requester, None) {
            let lease = self.lease(&grant, sent);
            self.put(grant, lease);
        }
    }

    /// Ends an inline trial, so that its waiters check the backoff again.
    pub fn end_trial(&mut self, requester: &Requester) {
        self.request.finish(requester, None);
    }

    /// Fails a login, and passes the error to all waiters with deadlines up to `until`.
    pub fn failed(&mut self, requester: &Requester, error: Error, until: Duration) {
        self.request.finish(requester, Some(Err((error, until))));
    }

    /// Completes a renewal, or a failed replacement, of the token `generation`. If there was no response, it is retried
    /// later. If the renewal was rejected or returned a shorter lease, the token is replaced next.
    ///
    /// Returns `true` if the lease was unknown before, in which case it may be about to expire.
    pub fn renewed(&mut self, requester: &Requester, generation: Generation, renewed: Renewed, now: Duration) -> bool {
        let before = self.token.as_ref().filter(|token| token.generation == generation).map(|token| token.lease);
        let (true, Some(before)) = (self.request.finish(requester, None), before) else { return false };
        let lease = match (renewed, before) {
            (Renewed::NoResponse, None) => {
                self.unknown.iter_mut().for_each(|unknown| unknown.postpone(now));
                return true;
            }
            (Renewed::NoResponse, Some(before)) => {
                let pause = (before.use_until.saturating_sub(now) / 4).max(MIN_RETRY_DELAY);
                Some(Lease { refresh_from: now.saturating_add(pause), ..before })
            }
            (Renewed::Refused, before) => before.map(|lease| Lease { renewable: false, refresh_from: now, ..lease }),
            (Renewed::Lease(grant, sent), before) => self.lease(&grant, sent).map(|lease| {
                let length = before.map_or(Duration::ZERO, |before| before.length);
                Lease {
                    renewable: lease.renewable && lease.length >= length,
                    length: lease.length.max(length),
                    ..lease
                }
            }),
        };
        self.set_lease(lease);
        before.is_none()
    }

    /// Updates the lease after the application renewed the token `generation` with a request sent at `sent`.
    pub fn renewed_by_caller(&mut self, generation: Generation, renewal: Renewal, sent: Duration) {
        let Some(token) = self.token.as_ref().filter(|token| token.generation == generation) else { return };
        if token.lease.is_some() || self.unknown.is_some() {
            let lease = self.lease(&renewal.of(token.proof.clone()), sent);
            self.set_lease(lease);
        }
    }

    fn set_lease(&mut self, lease: Option<Lease>) {
        self.unknown = None;
        if let Some(token) = &mut self.token {
            token.lease = lease;
        }
    }

    /// Computes the lease of a token that was requested at `sent`. Returns `None` if it doesn't expire.
    fn lease(&self, grant: &LeasedProof, sent: Duration) -> Option<Lease> {
        let (left, length) = (Duration::from_secs(grant.lease_duration), Duration::from_secs(grant.whole_lease));
        if left.is_zero() {
            return None;
        }
        let end = sent.saturating_add(left);
        // Cap the threshold at a third of a short lease. A supplied token can't be replaced, so renew it halfway, to
        // keep it from expiring between two requests.
        let before_end = if self.is_supplied() { length / 2 } else { self.threshold.min(length / 3) };
        let refresh_from = end.saturating_sub(before_end);
        let use_until = end.saturating_sub((length / 10).min(MAX_EXPIRY_MARGIN));
        Some(Lease { length, use_until, refresh_from, renewable: grant.renewable })
    }

    /// Returns `true` if the credential is sent with every request instead of a token.
    pub fn is_inline(&self) -> bool {
        self.login.is_inline
    }

    /// Returns `true` if a login may be tested with little time. The server would count a slow attempt with a wrong
    /// password unnoticed, a wrapped secret ID could be lost, and an inline login has no token to look up.
    pub fn may_cancel_login(&self) -> bool {
        let is_fragile = matches!(self.login.method, Method::Password { .. } | Method::Request)
            || matches!(self.login.source, Source::Wrapped { .. } | Source::WrappedInFile { .. });
        !is_fragile && !self.is_inline() && !self.backoff.risks_lockout()
    }

    /// Returns `true` if an Agent or Proxy adds its own token.
    pub fn is_auto_auth(&self) -> bool {
        matches!(self.login.method, Method::AutoAuth)
    }

    /// Returns `true` if the client can log in whenever it needs a new token.
    pub fn logs_in(&self) -> bool {
        self.login.logs_in()
    }

    /// Returns `true` if the client logs in, and has never had a token.
    pub fn awaits_first_login(&self) -> bool {
        self.logs_in() && self.generations == 0
    }

    /// Drops the rejected token `generation` if it can be replaced. Returns `true` if a new token can be obtained by a
    /// login or a reload.
    pub fn evict(&mut self, generation: Generation, rules: Rules) -> bool {
        let replaceable = self.is_loaded() || self.logs_in();
        let is_it =
            |token: &Token| token.generation == generation || !rules.is_active(Rule::OnlyRejectedTokenIsEvicted);
        if replaceable && self.token.as_ref().is_some_and(is_it) {
            let dead = self.token.take();
            if !self.logs_in() {
                self.dead = dead.map(|token| token.proof);
            }
        }
        replaceable
    }

    /// Returns the accessor of the current token, if its login reported one.
    pub fn accessor(&self) -> Option<&str> {
        self.token.as_ref()?.accessor.as_deref()
    }

    /// Drops the credential, so that no new token can be obtained, and returns the current token.
    pub fn retire(&mut self) -> Option<Arc<SecretString>> {
        self.login.namespace = std::mem::take(&mut self.login).namespace;
        self.token.as_ref().and_then(|token| token.proof.token().cloned())
    }

    /// Zeroizes the token and the credential, and cancels any in-flight login. Drop the returned requester after
    /// releasing the lock, to wake its waiters.
    pub fn forget(&mut self) -> Option<Requester> {
        (self.token, self.dead, self.login) = (None, None, Login::default());
        self.request.stop()
    }
}

/// Schedules the lookup of a supplied token's lease.
#[derive(Debug, Default)]
struct UnknownLease {
    uses: u32,
    first_use: Option<Duration>,
    not_before: Duration,
}

impl UnknownLease {
    /// Counts one use of the token. Returns `true` if the lookup is due.
    fn is_due(&mut self, now: Duration) -> bool {
        let first_use = *self.first_use.get_or_insert(now);
        let (long, short) = LOOK_UP_AFTER;
        let after = if self.uses < FEW_USES { long } else { short };
        self.uses = self.uses.saturating_add(1);
        now >= first_use.saturating_add(after).max(self.not_before)
    }

    /// Postpones a lookup that got no response until the token has been in use for twice as long.
    fn postpone(&mut self, now: Duration) {
        self.not_before = now.saturating_add(now.saturating_sub(self.first_use.unwrap_or_default()));
    }
}

#[cfg(test)]
mod tests;
