//! Operations on the client's own token: look it up, renew it, revoke it, and check the login.

use std::sync::Arc;
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};

use super::{Client, Operation};
use crate::call::auth::{Renewal, TokenInfo, is_token_replaced};
use crate::call::{self, Call};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::route::{LeaderAccess, Route};
use crate::session::token::TokenOrigin;

/// How long `check_login` keeps reporting a failed login that it can't retry itself. After this time the check
/// succeeds, so that a real request can attempt the login.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(30);

/// Why a token is revoked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RevocationReason {
    /// The application called `revoke_self`. If the client already holds a token, the request is sent without checking
    /// whether a proxy replaces that token with its own.
    Requested,
    /// The application called `log_out`. Only the token from the client's own login may be revoked.
    OwnLogin,
}

impl<H: Host> Client<H> {
    /// Looks up the client's own token. If the token has limited uses, this consumes one.
    ///
    /// Endpoint: `GET auth/token/lookup-self`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let token = client.lookup_self().await?;
    /// println!("{:?}, for {} s", token.policies(), token.ttl()); // 0 s: never expires
    /// assert_eq!(token.policies(), ["root"]);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied) if the token lacks the default policy.
    pub async fn lookup_self(&self) -> Result<TokenInfo> {
        let work = async {
            let call = self.in_login_namespace(call::auth::lookup_self());
            self.begin().run(call).await
        };
        self.span("lookup_self", "").run(work).await
    }

    /// Renews the client's token for `increment` seconds, or for its own period if `None`. The client also renews the
    /// token automatically before it expires.
    ///
    /// Endpoint: `POST auth/token/renew-self`. The increment becomes the remaining TTL, so a small one shortens the
    /// lease.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"auth":{"client_token":"hvs.x","lease_duration":1800,"renewable":true}}"#);
    /// assert_eq!(client.renew_self(Some(1800)).await?.lease_duration(), 1800); // seconds
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if the token can't be renewed.
    pub async fn renew_self(&self, increment: Option<u64>) -> Result<Renewal> {
        let work = async {
            let sent = self.host.now();
            let call = self.in_login_namespace(call::auth::renew_self(increment)?);
            let operation = self.begin();
            let (response, summary) = operation.route_and_send(&call.spec).await?;
            let (renewal, summary) = operation.annotate_result(call.parse(response), summary)?;
            if let Some(generation) = summary.generation {
                let jitter = self.jitter();
                self.shared
                    .with(|session| session.tokens.record_renewal_by_caller(generation, renewal.clone(), sent, jitter));
            }
            Ok(renewal)
        };
        self.span("renew_self", "").run(work).await
    }

    /// Revokes the client's token, if it has one, and closes the client like [`Client::close`].
    ///
    /// It never logs in, but a direct client loads its token from a file or function if it has yet to do so. If the
    /// token may be shared, like one in an Agent's sink file, use [`Client::log_out`].
    ///
    /// Behind an Agent or proxy that replaces the token with its own, this revokes that token instead. Only a token
    /// that this call loads is looked up first to prevent that.
    ///
    /// A token that is already invalid counts as revoked. A standby can reject a new token too, so the client confirms a
    /// rejection at the leader, which can take two status requests. That needs OpenBao 2.7 or a list of nodes.
    ///
    /// Endpoint: `POST auth/token/revoke-self`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.revoke_self().await?;
    /// assert!(client.lookup_self().await.is_err());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Network errors, and [`RequestRejected`](crate::Code::RequestRejected) for a batch token. If the token must be
    /// loaded, also the errors of its file or function and of [`Client::lookup_self`], and
    /// [`NotSupported`](crate::Code::NotSupported) if a proxy replaces it. The client is closed anyway, and the token
    /// stays valid until it expires.
    ///
    /// [`ClientClosed`](crate::Code::ClientClosed) if the client was already closed without revoking its token.
    pub async fn revoke_self(&self) -> Result<()> {
        self.revoke_and_close("revoke_self", RevocationReason::Requested).await
    }

    async fn revoke_and_close(&self, name: &'static str, kind: RevocationReason) -> Result<()> {
        let revocation = async {
            if let Some(origin) = self.shared.with(|session| session.tokens.unrevoked.filter(|_| session.closed)) {
                return Err(unrevoked_error(origin));
            }
            let awaits_load = self.shared.with(|session| session.tokens.awaits_load());
            let result = if awaits_load && !self.settings.is_via_secrets_api() {
                self.begin().load_and_revoke_token().await
            } else {
                // Prevent further logins: their tokens would never be revoked.
                let Some(token) = self.shared.with(|session| session.tokens.retire()) else { return Ok(()) };
                self.begin().revoke_token(token, kind).await
            };
            match result {
                // Already revoked, perhaps by an earlier attempt whose response was lost.
                Err(error) if error.code() == Code::AuthenticationFailed => Ok(()),
                // A concurrent call has revoked the token, and closed the client under this one.
                Err(_) if self.shared.with(|session| session.closed && session.tokens.unrevoked.is_none()) => Ok(()),
                result => result,
            }
        };
        let result = self.span(name, "").run(revocation).await;
        if result.is_ok() {
            self.shared.with(|session| {
                session.close();
                session.tokens.unrevoked = None;
            });
            // Revoking the token has revoked its leases too. Close the kept credentials now, so that `close` doesn't
            // warn about unrevoked leases.
            self.close_kept_credentials();
        }
        self.close();
        result
    }

    /// Closes the client like [`Client::close`], and first revokes the token if it came from a login. A token supplied
    /// by the application stays valid, because it may be shared. So does a batch token, which can't be revoked.
    ///
    /// It looks the token up first, because an Agent or Proxy may replace the client's token with its own. Other
    /// applications use that token, so it must not be revoked.
    ///
    /// Endpoints: `GET auth/token/lookup-self`, `POST auth/token/revoke-self`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.log_out().await?;
    /// assert!(client.lookup_self().await.is_err()); // the client is closed
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Network errors, and [`NotSupported`](crate::Code::NotSupported) if a proxy replaces the token. The client is
    /// closed anyway, and the token stays valid until it expires.
    ///
    /// [`ClientClosed`](crate::Code::ClientClosed) if the client was already closed without revoking such a token.
    pub async fn log_out(&self) -> Result<()> {
        let has_own_token = self
            .shared
            .with(|session| session.tokens.logs_in() || session.tokens.unrevoked == Some(TokenOrigin::OwnLogin));
        if has_own_token {
            return self.revoke_and_close("log_out", RevocationReason::OwnLogin).await;
        }
        self.close();
        Ok(())
    }

    /// Returns the origin of the token that a closed client didn't revoke. JavaScript frees such a client, and passes
    /// this to its replacement.
    #[doc(hidden)]
    pub fn unrevoked_token(&self) -> Option<TokenOrigin> {
        self.shared.with(|session| session.tokens.unrevoked)
    }

    /// Closes the client, as the replacement of one whose [`Client::unrevoked_token`] was `unrevoked`.
    #[doc(hidden)]
    pub fn close_with_unrevoked_token(&self, unrevoked: Option<TokenOrigin>) {
        self.close();
        self.shared.with(|session| session.tokens.unrevoked = unrevoked);
    }

    /// Directs a call about the client's own token to the namespace that issued the token.
    pub(super) fn in_login_namespace<T>(&self, call: Call<T>) -> Call<T> {
        self.shared.with(|session| session.tokens.in_login_namespace(call))
    }

    /// Checks that the client can log in, for a readiness check. It is public for the Secrets API, and isn't part of
    /// the stable API.
    ///
    /// If the last login failed, this retries the login for at most `limit`, provided that the login is safe to cancel.
    /// It fails unless the retry succeeds. If the retry is skipped or times out, it reports the last failure until that
    /// is 30 s old. With `keep_token_alive`, it also fails until the first login has succeeded.
    #[doc(hidden)]
    pub async fn check_login(&self, limit: Duration) -> Result<()> {
        let operation = self.begin_without_slot().sub_operation(None, limit);
        let failure = || operation.with_session(|session| session.tokens.failure.clone());
        // Fail until the background task has completed the first login. Otherwise a deployment with a wrong role would
        // pass its readiness check.
        if self.settings.keeps_token_alive() && operation.with_session(|session| session.tokens.awaits_first_login()) {
            let pending = || {
                let error = Error::new(Code::AuthenticationFailed).because("the first login hasn't finished yet");
                error.with_advice("try again in a moment")
            };
            return Err(failure().map_or_else(pending, |(error, _)| error));
        }
        let last_failure = failure();
        let now = operation.now();
        let Some((error, time)) = last_failure else { return Ok(()) };
        let (is_backing_off, may_cancel) = operation.with_session(|session| {
            (session.tokens.backoff.blocking_error(now).is_some(), session.tokens.may_cancel_login())
        });
        // Trigger a login by sending a request. During the login backoff this is always safe, because the client then
        // only checks whether the credential's file has changed.
        if is_backing_off || may_cancel {
            drop(operation.run(self.in_login_namespace(call::auth::lookup_self())).await);
            let Some((newer, _)) = failure() else { return Ok(()) };
            // Restore the original failure time, so that this check's own attempts don't extend `MAX_FAILURE_AGE`.
            operation
                .with_session(|session| session.tokens.failure.iter_mut().for_each(|it| *it = (error.clone(), time)));
            // Ignore a timeout: a slow login may still succeed for a caller with a longer deadline.
            if newer.code() != Code::DeadlineExceeded {
                return Err(newer);
            }
        }
        if now < time.saturating_add(MAX_FAILURE_AGE) { Err(error) } else { Ok(()) }
    }
}

impl<H: Host> Operation<'_, H> {
    /// Loads the token from its file or function, and revokes it unless the server receives another one in its place.
    async fn load_and_revoke_token(&self) -> Result<()> {
        // A rejected token is dropped, so this lookup can't be repeated as in `run_with_token`.
        let access = self.require_leader_access().await;
        // Like any request, the lookup loads the token, or waits for a call that is loading it.
        let lookup = self.client.in_login_namespace(call::auth::lookup_token_id());
        let shown = if access.is_ok() { self.run_at_leader(lookup).await } else { self.run(lookup).await };
        let shown = shown.map_err(|error| match error.code() {
            Code::AuthenticationFailed => access.err().unwrap_or(error),
            Code::PermissionDenied => {
                error.with_advice("grant read on auth/token/lookup-self, then revoke the token with a new client")
            }
            _ => error,
        })?;
        let Some(token) = self.with_session(|session| session.tokens.retire()) else {
            // During the lookup, the client was closed, or another call found the token invalid.
            let is_closed = self.with_session(|session| session.closed);
            return if is_closed { Err(Error::new(Code::ClientClosed)) } else { Ok(()) };
        };
        if is_token_replaced(Some(token.expose_secret()), shown.expose_secret()) {
            return Err(replaced_token_error());
        }
        self.revoke_token(token, RevocationReason::Requested).await
    }

    async fn revoke_token(&self, token: Arc<SecretString>, kind: RevocationReason) -> Result<()> {
        if kind == RevocationReason::OwnLogin {
            let seen = self.run_with_token(call::auth::lookup_self, &token).await?;
            let accessor = self.with_session(|session| session.tokens.accessor().map(str::to_owned));
            // A batch token has no accessor, and can't be revoked.
            if seen.is_batch && accessor.as_deref().is_none_or(|own| own == seen.accessor()) {
                return Ok(());
            }
            if is_token_replaced(accessor.as_deref(), seen.accessor()) {
                return Err(replaced_token_error());
            }
        }
        self.run_with_token(call::auth::revoke_self, &token).await
    }

    /// Sends a call with `token`, and repeats it at the leader if the token is rejected. A standby also rejects a new
    /// token that hasn't reached it yet, which would otherwise count as revoked.
    async fn run_with_token<T>(&self, build: fn() -> Call<T>, token: &Arc<SecretString>) -> Result<T> {
        let call = || self.client.in_login_namespace(build()).with_token(token.clone());
        let rejection = match self.run(call()).await {
            Err(error) if error.code() == Code::AuthenticationFailed => error,
            result => return result,
        };
        match self.require_leader_access().await? {
            LeaderAccess::AnyNode => Err(rejection),
            _ => self.run_at_leader(call()).await,
        }
    }

    /// Finds out how to reach the leader. Keeps most of the time for the revocation.
    async fn require_leader_access(&self) -> Result<LeaderAccess> {
        let limited = self.sub_operation(None, self.deadline().saturating_sub(self.now()) / 4);
        match limited.discover_leader_access().await? {
            LeaderAccess::Unknown => Err(Error::new(Code::NoLeader)
                .about("auth/token/revoke-self")
                .because("a node rejected the token, but it may be a standby that doesn't have it yet")
                .with_advice("revoke the token with a new client once sys/health responds")),
            access => Ok(access),
        }
    }

    /// Like [`Self::run`], for a call that is safe to repeat, and whose response must come from the leader.
    async fn run_at_leader<T>(&self, call: Call<T>) -> Result<T> {
        let (response, summary) = self.send_read(&call.spec, Route::Leader, None).await?;
        call.parse(response).map_err(|error| self.annotate_error(&summary, error))
    }
}

fn replaced_token_error() -> Error {
    Error::new(Code::NotSupported)
        .about("auth/token/revoke-self")
        .because("an Agent or proxy replaces the client's token with its own, which would be revoked instead")
        .with_advice("connect to OpenBao directly, or remove the client's credential and use the proxy's token")
}

/// Returns the error for a revocation on a closed client, whose token is wiped but may still be valid.
fn unrevoked_error(origin: TokenOrigin) -> Error {
    let advice = match origin {
        TokenOrigin::OwnLogin => "let the token expire, or have an operator revoke it",
        TokenOrigin::Supplied => "revoke the token with a new client",
    };
    Error::new(Code::ClientClosed).because("its token wasn't revoked, and may still be valid").with_advice(advice)
}
