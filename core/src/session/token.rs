//! The client's token: how long it is used, when it is renewed or replaced, and the one log-in for all who need it.

use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;

use super::log_in_step::{LogInStep, check_place, first, trim_file};
use crate::call::auth::{LeasedProof, LogInAnswer, Proof, Renewal, look_up_lease, renew_proof};
use crate::call::wrapping::unwrap_secret_id;
use crate::call::{Call, Replay, RequestSpec};
use crate::config::{Credential, Source};
use crate::error::{Code, Error, Result};
use crate::http::{Failure, FailureKind};
use crate::rules::{Rule, Rules};
use crate::shared_request::{LEASE, Requester, SharedRequest, Waiter};

/// A token is not sent any more so shortly before its end, since it could expire on the way: in the last tenth of its
/// lease, but no earlier than this.
const LONGEST_MARGIN: Duration = Duration::from_secs(30);

/// How long to wait, at least, after a renewal that got no answer.
const SOONEST_AGAIN: Duration = Duration::from_secs(1);

/// How long after its first use a token that was given is looked up: by one of the first [`FEW_USES`] requests, or by a
/// later one. So a program that runs for a moment sends nothing more, and a token that may be used only a few times keeps
/// its uses.
const LOOK_UP_AFTER: (Duration, Duration) = (Duration::from_secs(20), Duration::from_secs(2));
const FEW_USES: u32 = 5;

/// Which token it is, counted from the first. A refusal concerns the token that was refused and no later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Generation(u64);

#[derive(Clone, Debug)]
struct Token {
    proof: Proof,
    generation: Generation,
    /// None if it has no end, or none that is known.
    lease: Option<Lease>,
    /// Uses that no request has reserved yet; `None` if unlimited or unknown.
    uses_left: Option<u64>,
}

/// How long a token is good, on the monotonic clock.
#[derive(Clone, Copy, Debug)]
struct Lease {
    /// How long it was good when it was issued.
    length: Duration,
    /// Until when it is sent, the margin already taken off.
    use_until: Duration,
    /// From when on it is to be renewed, or replaced.
    refresh_from: Duration,
    /// Whether a renewal can extend it.
    renewable: bool,
}

/// What a call has to do for a token.
pub(crate) enum Need {
    /// Use this one.
    Use(Proof, Generation),
    /// Get one for all, beginning with this step. The call can use the old token after that, if there is one.
    Get(Requester, LogInStep, Purpose, Option<(Proof, Generation)>),
    /// Wait for another call to get one, but no longer than so long.
    Wait(Waiter, Duration),
}

/// Why a call asks for a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// There is none.
    LogIn,
    /// The one that there is ends soon, or its lease is not known yet: it stays the same.
    Renewal,
    /// The one that there is ends soon, and can't be renewed.
    Replacement,
}

/// What a renewal brought.
pub(crate) enum Renewed {
    /// A longer lease, asked for at this moment.
    Lease(LeasedProof, Duration),
    Refused,
    NoAnswer,
}

#[derive(Debug)]
pub(crate) struct Tokens {
    credential: Option<Credential>,
    /// The namespace of the log-in, if it is not the client's.
    namespace: Option<Arc<str>>,
    token: Option<Token>,
    generations: u64,
    /// The log-in, renewal or replacement that is under way.
    log_in: SharedRequest,
    /// How long before its end a token is renewed.
    threshold: Duration,
    /// The token was given, and its lease is still to be found out.
    unknown: Option<UnknownLease>,
    /// What was read and a server did not know. What is read next is compared with it once; the next operation tries it again.
    dead: Option<Proof>,
    /// How many requests for the wrapped secret id got no answer. Whoever finds it gone then need not look for a thief.
    pub unanswered_unwraps: u32,
    /// Whether a server has accepted any token of this client.
    pub was_accepted: bool,
}

impl Tokens {
    pub fn new(credential: Option<Credential>, threshold: Duration) -> Self {
        let (credential, namespace) = match credential {
            Some(Credential::Elsewhere(credential, namespace)) => (Some(*credential), Some(namespace)),
            credential => (credential, None),
        };
        let given = match &credential {
            Some(Credential::Token(text)) => Some(Arc::new(text.clone())),
            // An empty token is none, and is not sent.
            Some(Credential::AutoAuth) => Some(Arc::default()),
            _ => None,
        };
        let is_looked_up = matches!(credential, Some(Credential::Token(_))) && !threshold.is_zero();
        let mut tokens = Self {
            credential,
            namespace,
            token: None,
            generations: 0,
            log_in: SharedRequest::default(),
            threshold,
            unknown: is_looked_up.then(UnknownLease::default),
            dead: None,
            unanswered_unwraps: 0,
            was_accepted: false,
        };
        if let Some(token) = given {
            tokens.put(Proof::Token(token), None, None);
        }
        tokens
    }

    fn put(&mut self, proof: Proof, lease: Option<Lease>, uses_left: Option<u64>) {
        self.generations += 1;
        self.token = Some(Token { proof, generation: Generation(self.generations), lease, uses_left });
        self.dead = None;
    }

    /// What to do for a token at this moment. A token that was given is used at once; it is looked up only after seconds of
    /// use.
    pub fn token_for_request(&mut self, now: Duration, rules: Rules) -> Result<Need> {
        let is_given = self.is_given();
        let lease = self.token.as_ref().and_then(|token| token.lease);
        if lease.is_none_or(|lease| now < lease.use_until || is_given)
            && let Some((proof, generation)) = self.reserve_use()
        {
            // A renewal would take a use that another request may have reserved.
            let may_renew = !self.has_limited_uses();
            let is_due = match (lease, &mut self.unknown) {
                (Some(lease), _) => now >= lease.refresh_from,
                (None, Some(unknown)) => unknown.is_due(now),
                (None, None) => false,
            };
            if !is_due || self.log_in.is_under_way(now) {
                return Ok(Need::Use(proof, generation));
            }
            let (step, purpose) = match (proof.token(), lease) {
                (Some(token), None) => (LogInStep::Ask(look_up_lease(token.clone())), Purpose::Renewal),
                (Some(token), Some(lease)) if lease.renewable && may_renew => {
                    (LogInStep::Ask(renew_proof(token.clone())), Purpose::Renewal)
                }
                (_, Some(_)) if self.logs_in() => (self.step(None)?, Purpose::Replacement),
                _ => return Ok(Need::Use(proof, generation)),
            };
            return Ok(Need::Get(self.log_in.begin(now, LEASE), step, purpose, Some((proof, generation))));
        }
        if let Some((waiter, left)) = self.log_in.under_way(now)
            && rules.is_active(Rule::OneLogIn)
        {
            return Ok(Need::Wait(waiter, left));
        }
        let step = self.step(None)?;
        Ok(Need::Get(self.log_in.begin(now, LEASE), step, Purpose::LogIn, None))
    }

    /// Returns the current token and reserves one of its uses. `None` if there is no token or no use left.
    pub fn reserve_use(&mut self) -> Option<(Proof, Generation)> {
        let token = self.token.as_mut()?;
        if let Some(uses) = &mut token.uses_left {
            *uses = uses.checked_sub(1)?;
        }
        Some((token.proof.clone(), token.generation))
    }

    /// Returns `true` if the current token allows a limited number of requests.
    pub fn has_limited_uses(&self) -> bool {
        self.token.as_ref().is_some_and(|token| token.uses_left.is_some())
    }

    /// Adds a hint to a denial if the token may be a wrapping token. OpenBao's response doesn't show that, and the denied
    /// request spends the token, so it can't be looked up.
    pub fn explain(&self, error: Error) -> Error {
        let is_denial = matches!(error.code(), Code::PermissionDenied | Code::AuthenticationFailed);
        let is_supplied = matches!(self.credential, Some(Credential::Token(_) | Credential::TokenFile(..)));
        if is_denial && is_supplied && !self.was_accepted {
            return error.with_hint("a wrapping token is denied like this too, and must be unwrapped instead");
        }
        error
    }

    /// A request for a token, or about it, in the namespace of the log-in: OpenBao renews no token from another one.
    pub fn in_login_namespace<T>(&self, call: Call<T>) -> Call<T> {
        match &self.namespace {
            Some(namespace) => call.in_namespace(namespace),
            None => call,
        }
    }

    fn step(&self, loaded: Option<&SecretString>) -> Result<LogInStep> {
        first(self.credential.as_ref(), loaded)
    }

    /// The next step after the credential was read, or could not be.
    pub fn loaded(&mut self, loaded: std::result::Result<SecretString, Failure>) -> Result<LogInStep> {
        let source = self.credential.as_ref().and_then(Credential::source);
        let error = |code| Error::new(code).about(source.as_ref().map_or("", Source::name).to_owned());
        let text = loaded.map_err(|failure| {
            let code = match &source {
                Some(Source::File(..)) => Code::InvalidSetting,
                _ if failure.kind() == FailureKind::Timeout => Code::DeadlineExceeded,
                _ => Code::LocalIo,
            };
            error(code).because(failure.into_reason())
        })?;
        let step = self.step(Some(&trim_file(&text)))?;
        match (&step, self.dead.take()) {
            (LogInStep::Have(grant), Some(dead)) if grant.proof.is(&dead) => {
                Err(error(Code::AuthenticationFailed).because("it still holds a token that the server rejects"))
            }
            _ => Ok(step),
        }
    }

    /// The next step after an answer of a server.
    pub fn gained(&mut self, gain: LogInAnswer) -> Result<LogInStep> {
        match (gain, &mut self.credential) {
            (LogInAnswer::Proof(grant), _) => Ok(LogInStep::Have(grant)),
            (LogInAnswer::MadeAt(path), Some(Credential::WrappedAppRole { mount, role, wrapping_token, .. })) => {
                check_place(mount, role.as_ref(), &path)?;
                // It was asked once, and need not be again.
                *role = None;
                unwrap_secret_id(wrapping_token.clone()).map(LogInStep::Ask)
            }
            (LogInAnswer::SecretId(secret_id), Some(Credential::WrappedAppRole { mount, role_id, .. })) => {
                let (mount, role_id) = (mount.clone(), role_id.clone());
                self.credential = Some(Credential::AppRole { mount, role_id, secret_id });
                self.step(None)
            }
            _ => self.step(None),
        }
    }

    /// The next step if another call has unwrapped the secret id meanwhile.
    pub fn unwrapped(&self) -> Option<LogInStep> {
        let is_wrapped = matches!(self.credential, Some(Credential::WrappedAppRole { .. }) | None);
        self.step(None).ok().filter(|_| !is_wrapped)
    }

    /// Whether this request unwraps the secret id. It is the only one on the way to a token that is not sent twice.
    pub fn unwraps(&self, spec: &RequestSpec) -> bool {
        matches!(self.credential, Some(Credential::WrappedAppRole { .. })) && spec.replay == Replay::Unsafe
    }

    /// Whether somebody else obtained the token. It is used until a server refuses it, since it may be renewed elsewhere.
    fn is_given(&self) -> bool {
        matches!(self.credential, Some(Credential::Token(_)))
    }

    /// The call that gets a token shows progress at this moment. False if it was held up, and another took over.
    pub fn extend(&mut self, requester: &Requester, now: Duration) -> bool {
        self.log_in.extend(requester, now.saturating_add(LEASE))
    }

    /// Ends a log-in or replacement with a token that was asked for at `sent`.
    pub fn obtained(&mut self, requester: &Requester, grant: LeasedProof, sent: Duration) {
        // If another call took over, its token is the one in use.
        if self.log_in.finish(requester, None) {
            let lease = self.lease(&grant, sent);
            self.put(grant.proof, lease, grant.num_uses);
        }
    }

    /// Ends a log-in with an error, for all who wait for it with a deadline up to `until`.
    pub fn failed(&mut self, requester: &Requester, error: Error, until: Duration) {
        self.log_in.finish(requester, Some(Err((error, until))));
    }

    /// Ends the renewal of the token of this generation, or an attempt to replace it that brought none. Without an answer
    /// it is tried again later. If the renewal is refused, or gives less time than there was, the token is replaced next.
    ///
    /// True if the lease was not known before: it may be near its end.
    pub fn renewed(&mut self, requester: &Requester, generation: Generation, renewed: Renewed, now: Duration) -> bool {
        let before = self.token.as_ref().filter(|token| token.generation == generation).map(|token| token.lease);
        let (true, Some(before)) = (self.log_in.finish(requester, None), before) else { return false };
        let lease = match (renewed, before) {
            (Renewed::NoAnswer, None) => {
                self.unknown.iter_mut().for_each(|unknown| unknown.put_off(now));
                return true;
            }
            (Renewed::NoAnswer, Some(before)) => {
                let pause = (before.use_until.saturating_sub(now) / 4).max(SOONEST_AGAIN);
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

    /// The token of this generation was renewed because the caller wished so, by a request that was sent at `sent`.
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

    /// The lease of a token that was asked for at `sent`; none if it has no end.
    fn lease(&self, grant: &LeasedProof, sent: Duration) -> Option<Lease> {
        let (left, length) = (Duration::from_secs(grant.lease_duration), Duration::from_secs(grant.whole_lease));
        if left.is_zero() {
            return None;
        }
        let end = sent.saturating_add(left);
        // Of a short lease, a third is early enough. A token that can't be replaced is renewed from the middle on, so that
        // it does not expire between two requests.
        let before_end = if self.is_given() { length / 2 } else { self.threshold.min(length / 3) };
        let refresh_from = end.saturating_sub(before_end);
        let use_until = end.saturating_sub((length / 10).min(LONGEST_MARGIN));
        Some(Lease { length, use_until, refresh_from, renewable: grant.renewable })
    }

    /// Whether the log-in is sent with every request, and there is no token.
    pub fn is_inline(&self) -> bool {
        matches!(self.credential, Some(Credential::Inline(..)))
    }

    /// Whether a new token can be had at any time.
    pub fn logs_in(&self) -> bool {
        self.credential.as_ref().is_some_and(Credential::logs_in)
    }

    /// A server does not know the token of this generation. True if another can be had, or looked for.
    pub fn evict(&mut self, generation: Generation, rules: Rules) -> bool {
        let is_read = self.credential.as_ref().is_some_and(|credential| credential.source().is_some());
        let replaceable = is_read || self.logs_in();
        let is_it = |token: &Token| token.generation == generation || !rules.is_active(Rule::OnlyItsGeneration);
        if replaceable && self.token.as_ref().is_some_and(is_it) {
            let dead = self.token.take();
            if !self.logs_in() {
                self.dead = dead.map(|token| token.proof);
            }
        }
        replaceable
    }

    /// The token in use, if there is one. There will be no other.
    pub fn retire(&mut self) -> Option<Arc<SecretString>> {
        self.credential = None;
        self.token.as_ref().and_then(|token| token.proof.token().cloned())
    }

    /// Wipes token and credential, and ends the log-in that is under way.
    pub fn forget(&mut self) -> Option<Requester> {
        (self.token, self.dead, self.credential) = (None, None, None);
        self.log_in.stop()
    }
}

/// A token that was given, until its lease is known.
#[derive(Debug, Default)]
struct UnknownLease {
    uses: u32,
    first_use: Option<Duration>,
    not_before: Duration,
}

impl UnknownLease {
    /// Counts one more use of the token. True if it is to be looked up first.
    fn is_due(&mut self, now: Duration) -> bool {
        let first_use = *self.first_use.get_or_insert(now);
        let (long, short) = LOOK_UP_AFTER;
        let after = if self.uses < FEW_USES { long } else { short };
        self.uses = self.uses.saturating_add(1);
        now >= first_use.saturating_add(after).max(self.not_before)
    }

    /// No server answered: the next try comes when the token is in use for twice as long.
    fn put_off(&mut self, now: Duration) {
        self.not_before = now.saturating_add(now.saturating_sub(self.first_use.unwrap_or_default()));
    }
}

#[cfg(test)]
mod tests;
