//! The methods of [`Tokens`] that depend on the kind of credential, such as a supplied token, a file or a wrapped
//! secret ID.

use secrecy::{ExposeSecret, SecretString};

use super::Tokens;
use crate::call::{Call, RequestSpec, RetrySafety};
use crate::error::{Cause, Code, Error, Result};
use crate::login::{LoginStep, Method, Source};

impl Tokens {
    /// Returns `true` if the token itself comes from a file or a function.
    pub fn has_token_loader(&self) -> bool {
        !self.logs_in() && self.login.loader().is_some()
    }

    /// Returns `true` if the token comes from a file or function, and was never loaded.
    pub fn awaits_load(&self) -> bool {
        self.has_token_loader() && self.generations == 0
    }

    /// Makes a login or token call use the login's namespace, because OpenBao renews a token only in the namespace that
    /// issued it.
    pub fn in_login_namespace<T>(&self, call: Call<T>) -> Call<T> {
        match &self.login.namespace {
            Some(namespace) => call.in_namespace(namespace),
            None => call,
        }
    }

    /// Takes the credential that was loaded from a file or function, and returns the next login step.
    pub fn step_after_load(&mut self, value: SecretString) -> Result<LoginStep> {
        let Some(loader) = self.login.loader().cloned() else { return self.login.begin() };
        self.backoff.record_loaded_secret(&loader, value.expose_secret());
        let step = self.login.on_loaded(value)?;
        let rejected = self.rejected_token.take();
        match (step, rejected) {
            // The file or function hasn't been updated since the rejection, so sending its token again would only fail
            // again.
            (LoginStep::Done(grant), Some(rejected)) if grant.proof.is_same_credential(&rejected) => {
                let error = Error::new(Code::AuthenticationFailed).about(loader.name());
                let cause = if loader.is_token_function() { Cause::TokenFunction } else { Cause::TokenRejected };
                let reason = "it still holds a token that the server rejects";
                let error = match self.api_rejection.take() {
                    // An application that forwards a visitor's token must be able to pass the 401 on.
                    Some(rejection) => error
                        .because(format!("{reason}: {}", rejection.reason().unwrap_or_default()))
                        .with_response_of(&rejection),
                    None => error.because(reason),
                };
                Err(error.caused_by(cause))
            }
            (step, _) => Ok(step),
        }
    }

    /// Returns the next login step if another call has unwrapped the secret ID in the meantime.
    pub fn step_if_already_unwrapped(&self) -> Option<LoginStep> {
        self.login.begin().ok().filter(|_| matches!(self.login.source, Source::Value(_)))
    }

    /// Returns `true` if `spec` unwraps the secret ID, the only login step that can't be retried.
    pub fn is_unwrap_request(&self, spec: &RequestSpec) -> bool {
        matches!(self.login.source, Source::Wrapped { .. } | Source::WrappedInFile { .. })
            && spec.replay == RetrySafety::Unsafe
    }

    /// Returns `true` if the application supplied the token as a value.
    pub(super) fn is_supplied(&self) -> bool {
        self.login.supplied_token().is_some()
    }

    /// Returns `true` if the credential is sent with every request instead of a token.
    pub fn is_inline(&self) -> bool {
        self.login.is_inline
    }

    /// Returns `true` if a health check may start a login with a short time limit, which may cancel it.
    pub fn may_cancel_login(&self) -> bool {
        // The server counts a wrong password towards a lockout. If the login were cancelled, the client wouldn't learn
        // that the password is wrong.
        let may_send_password = matches!(self.login.method, Method::Password { .. } | Method::Request);
        // A secret ID can be unwrapped only once, so cancelling that request could lose it.
        let is_wrapped = matches!(self.login.source, Source::Wrapped { .. } | Source::WrappedInFile { .. });
        // An inline credential is sent with each request, so there is no token that the health check could look up.
        let is_inline = self.is_inline();
        !may_send_password && !is_wrapped && !is_inline && !self.backoff.risks_lockout()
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
}
