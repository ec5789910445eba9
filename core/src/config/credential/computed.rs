//! Logins whose request is computed again for each login: from a function, a file or a cloud's identity.

use std::fmt;

use secrecy::SecretString;
use serde_json::Value;

use super::Credential;
#[cfg(doc)]
use crate::error::Code;
use crate::error::Result;
use crate::login::{JWT_FUNCTION_NAME, LOGIN_FUNCTION_NAME, Loader, Method, Source, TokenFunction};
use crate::secret::{SecretValue, json_object, to_json};
use crate::uri::path::ApiPath;

/// What a login function returns. See [`Credential::login_from`].
#[derive(Clone, Debug)]
pub struct LoginRequest {
    path: String,
    body: SecretValue,
}

impl LoginRequest {
    /// Creates a login request. `path` must start with `auth/`, as in `auth/gcp/login`, and `body` must be a JSON
    /// object.
    pub fn new(path: impl Into<String>, body: impl Into<SecretValue>) -> Self {
        Self { path: path.into(), body: body.into() }
    }

    /// Serialises the request to the JSON format that hosts return; see [`Credential::host_login`].
    fn into_json(mut self) -> Result<SecretString> {
        let request = SecretValue::from(json_object([("path", Value::from(self.path)), ("body", self.body.take())]));
        Ok(String::from_utf8_lossy(&to_json(request.expose())?).as_ref().into())
    }
}

/// How a [`Credential::Computed`] builds its request.
#[derive(Clone)]
pub struct ComputedLogin(pub(crate) Method, pub(crate) Source);

impl Credential {
    /// Creates a credential that logs in at `mount`. Before each login, `loader` supplies the secret, such as a JWT.
    pub(in crate::config) fn from_loader(mount: &str, method: Method, loader: Loader) -> Result<Self> {
        Self::from_source(mount, method, Source::Loaded(loader))
    }

    pub(in crate::config) fn from_source(mount: &str, method: Method, source: Source) -> Result<Self> {
        Ok(Self::Computed { mount: ApiPath::parse(mount)?, login: ComputedLogin(method, source) })
    }

    /// Logs in with the request that `function` returns, which suits any auth method or plugin. The function is called
    /// for each login, and the client renews and replaces the token as usual.
    ///
    /// Its failures are reported as for [`Credential::token_from`]. A path outside `auth/`, or a body that isn't an
    /// object, fails the operation with [`Code::InvalidSetting`].
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::config::{Credential, LoginRequest};
    ///
    /// # fn main() -> baokit_core::Result<()> {
    /// let credential = Credential::login_from(async || {
    ///     let jwt = std::env::var("APP_JWT")?;
    ///     Ok::<_, std::env::VarError>(LoginRequest::new("auth/gcp/login", serde_json::json!({"role": "app", "jwt": jwt})))
    /// })?;
    /// assert_eq!(format!("{credential:?}"), "login_from([redacted])");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Never fails in practice.
    pub fn login_from<F, E>(function: impl Fn() -> F + Send + Sync + 'static) -> Result<Self>
    where
        F: Future<Output = Result<LoginRequest, E>> + Send + 'static,
        E: fmt::Display,
    {
        let function = TokenFunction::new(move || {
            let request = function();
            async { request.await.map_err(|error| error.to_string())?.into_json().map_err(|error| error.to_string()) }
        });
        Self::from_loader("login", Method::Request, Loader::Function(function, LOGIN_FUNCTION_NAME))
    }

    /// Like [`Credential::login_from`], but the host owns the function, and calls it in
    /// [`Host::load`](crate::Host::load). The function returns the JSON `{"path": …, "body": {…}}`.
    ///
    /// # Errors
    /// Never fails in practice.
    #[doc(hidden)]
    pub fn host_login() -> Result<Self> {
        Self::from_loader("login", Method::Request, Loader::Host(LOGIN_FUNCTION_NAME))
    }

    /// Logs in with the JWT that `function` returns for each login. Its failures are reported as for
    /// [`Credential::token_from`]. Endpoint: `POST auth/jwt/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn jwt_from<F, T, E>(role: impl Into<String>, function: impl Fn() -> F + Send + Sync + 'static) -> Result<Self>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Into<SecretString>,
        E: fmt::Display,
    {
        let loader = Loader::Function(TokenFunction::new(function), JWT_FUNCTION_NAME);
        Self::from_loader("jwt", Method::Jwt { role: Some(role.into()) }, loader)
    }
}
