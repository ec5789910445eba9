//! Client credentials. Secret fields are zeroized on drop and redacted in `Debug` output.

mod computed;

use std::fmt;
use std::sync::Arc;

use secrecy::SecretString;

pub use self::computed::{ComputedLogin, LoginRequest};
use super::draft::invalid;
#[cfg(doc)]
use crate::error::Code;
use crate::error::Result;
use crate::login::{Login, TokenFunction};
use crate::uri::path::{ApiPath, Mount};

/// The path of a Kubernetes pod's service account token.
pub const SERVICE_ACCOUNT_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// A token, or the credentials to log in and obtain one.
///
/// Auth methods use their default mounts, unless [`Credential::at`] sets another.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::Credential;
///
/// # fn main() -> baokit_core::Result<()> {
/// let _given = Credential::token("hvs.example");
/// let _agent = Credential::token_file("/run/openbao/token");
/// let _pod = Credential::kubernetes("app")?.at("kubernetes-west")?;
/// let _ci = Credential::jwt("deploy", "eyJhbGciOiJFUzI1NiJ9.e30.c2lnbmF0dXJl")?;
/// let _delivered = Credential::wrapped_app_role("role-id", "hvs.wrapping-token", Some("app"))?;
/// let _person = Credential::user_pass("ada", "correct horse battery staple")?;
/// let _machine = Credential::certificate(Some("app".to_owned()))?;
/// let _job = Credential::app_role("role-id", "secret-id")?.inline();
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[doc(alias("login", "auth"))]
#[non_exhaustive]
pub enum Credential {
    /// No credential, for unauthenticated calls such as unsealing.
    None,
    /// A token that was obtained elsewhere. The client can't replace it once it expires.
    ///
    /// While in use, the token is renewed halfway through its lease. To learn the lease, the client calls
    /// `auth/token/lookup-self` once, which the default policy allows. This lookup precedes the next request after the
    /// token has been in use for 20 s, or for 2 s if it has already been used five times. The lookup consumes one use
    /// of a limited-use token. A [`renewal_threshold`](super::SettingsBuilder::renewal_threshold) of 0 disables the
    /// lookup.
    Token(SecretString),
    /// A token file that another process, such as OpenBao's agent, keeps up to date. It is read when a token is first
    /// needed, and again when the server rejects that token.
    TokenFile(Arc<str>),
    /// AppRole: the client logs in with a role ID and a secret ID, and again when its token expires.
    AppRole {
        /// The mount path under `auth/`; `approle` by default.
        mount: ApiPath,
        /// The role ID.
        role_id: SecretString,
        /// The secret ID.
        secret_id: SecretString,
    },
    /// AppRole for a role that needs no secret ID (`bind_secret_id=false`).
    AppRoleId {
        /// The mount path under `auth/`; `approle` by default.
        mount: ApiPath,
        /// The role ID.
        role_id: SecretString,
    },
    /// The client sends no credential: an agent or proxy with auto-auth adds its own token to each request.
    AutoAuth,
    /// A credential that logs in to a namespace other than the client's. See [`Credential::in_namespace`].
    Elsewhere(Box<Credential>, Arc<str>),
    /// AppRole with a response-wrapped secret ID. It is unwrapped on the first login and then kept only in memory.
    WrappedAppRole {
        /// The mount path under `auth/`; `approle` by default.
        mount: ApiPath,
        /// The role ID.
        role_id: SecretString,
        /// The token that wraps the secret ID.
        wrapping_token: Arc<SecretString>,
        /// The role name. If set, the client checks before unwrapping that the token wraps a secret ID of this role.
        role: Option<Mount>,
    },
    /// A username and password.
    UserPass {
        /// The mount path under `auth/`; `userpass` by default.
        mount: ApiPath,
        /// The username.
        name: Mount,
        /// The password.
        password: SecretString,
    },
    /// A JWT for the `jwt` or `kubernetes` auth method.
    Jwt {
        /// The mount path under `auth/`; `jwt` or `kubernetes` by default.
        mount: ApiPath,
        /// The role, or `None` for the mount's default role.
        role: Option<String>,
        /// The JWT, or a file to read it from on each login.
        jwt: JwtSource,
    },
    /// The TLS certificate of [`SettingsBuilder::client_certificate`](super::SettingsBuilder::client_certificate).
    Certificate {
        /// The mount path under `auth/`; `cert` by default.
        mount: ApiPath,
        /// The role, or `None` for any role that matches the certificate.
        name: Option<String>,
    },
    /// A credential that is sent with every request instead of a token. The server authenticates that one request and
    /// stores nothing. See [`Credential::inline`].
    Inline(Box<Credential>),
    /// A token returned by an application callback. See [`Credential::token_from`].
    TokenFrom(TokenFunction),
    /// Like `TokenFrom`, but the host owns the callback and calls it in [`Host::load`](crate::Host::load). For hosts
    /// whose functions can't leave their thread, such as JavaScript.
    HostToken,
    /// A login whose request is computed again each time: by a function, from a file, or from a cloud's identity.
    Computed {
        /// The mount path under `auth/`. A login function returns its own path instead.
        mount: ApiPath,
        /// How the request is built.
        login: ComputedLogin,
    },
}

/// Where a JWT comes from.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::{Credential, JwtSource};
///
/// # fn main() -> baokit_core::Result<()> {
/// let credential = Credential::jwt_file("app", "/run/identity/jwt")?;
/// assert!(matches!(credential, Credential::Jwt { jwt: JwtSource::File(_), .. }));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub enum JwtSource {
    /// The JWT itself.
    Text(SecretString),
    /// A file that is read on each login, because the issuer replaces the JWT before it expires.
    File(Arc<str>),
}

impl Credential {
    /// Uses an existing token.
    #[must_use]
    pub fn token(token: impl Into<SecretString>) -> Self {
        Self::Token(token.into())
    }

    /// Logs in with AppRole at its default mount. Endpoint: `POST auth/approle/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn app_role(role_id: impl Into<SecretString>, secret_id: impl Into<SecretString>) -> Result<Self> {
        Self::app_role_at("approle", role_id, secret_id)
    }

    /// Logs in with AppRole at a custom mount, such as `team-approle`. Endpoint: `POST auth/team-approle/login`.
    ///
    /// # Errors
    /// See [`ApiPath::parse`].
    pub fn app_role_at(
        mount: &str,
        role_id: impl Into<SecretString>,
        secret_id: impl Into<SecretString>,
    ) -> Result<Self> {
        let mount = ApiPath::parse(mount)?;
        Ok(Self::AppRole { mount, role_id: role_id.into(), secret_id: secret_id.into() })
    }

    /// Logs in with AppRole at its default mount, without a secret ID. Endpoint: `POST auth/approle/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn app_role_id(role_id: impl Into<SecretString>) -> Result<Self> {
        Ok(Self::AppRoleId { mount: ApiPath::parse("approle")?, role_id: role_id.into() })
    }

    /// Logs in and renews the token in `namespace` instead of the client's namespace; `/` is the root.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] if the namespace is invalid.
    pub fn in_namespace(self, namespace: &str) -> Result<Self> {
        let path = super::login::parse_namespace(namespace).map_err(|reason| invalid("auth_namespace", reason))?;
        Ok(Self::Elsewhere(Box::new(self), path.unwrap_or_default().into()))
    }

    /// Sets the auth method's mount path under `auth/`, such as `team-approle`. Has no effect on a token.
    ///
    /// # Errors
    /// See [`ApiPath::parse`].
    pub fn at(mut self, path: &str) -> Result<Self> {
        let path = ApiPath::parse(path)?;
        if let Some(mount) = self.mount_mut() {
            *mount = path;
        }
        Ok(self)
    }

    fn mount_mut(&mut self) -> Option<&mut ApiPath> {
        match self {
            Self::AppRole { mount, .. }
            | Self::AppRoleId { mount, .. }
            | Self::WrappedAppRole { mount, .. }
            | Self::UserPass { mount, .. }
            | Self::Jwt { mount, .. }
            | Self::Computed { mount, .. }
            | Self::Certificate { mount, .. } => Some(mount),
            Self::Inline(inner) | Self::Elsewhere(inner, _) => inner.mount_mut(),
            Self::None
            | Self::AutoAuth
            | Self::Token(_)
            | Self::TokenFile(..)
            | Self::TokenFrom(_)
            | Self::HostToken => None,
        }
    }

    /// Reads the token from a file, such as the one that OpenBao's agent writes. One trailing newline is ignored.
    ///
    /// If the server rejects the token, the file is read again. If it still contains the same token, the operation
    /// fails with [`Code::AuthenticationFailed`].
    #[must_use]
    pub fn token_file(path: impl Into<Arc<str>>) -> Self {
        Self::TokenFile(path.into())
    }

    /// Gets the token from `function`, which might query another secret store. It is called when a token is first
    /// needed, and again when the server rejects that token. Concurrent operations share one call. If the calling
    /// operation is dropped, the call is cancelled and another operation repeats it. So if the function spends a
    /// single-use refresh token, it must spawn a task, and hold a lock there until it has stored the next one.
    ///
    /// The client doesn't renew or revoke the token, except through `renew_self` and `revoke_self`. One trailing
    /// newline is ignored.
    ///
    /// The operation fails with [`Code::LocalIo`] and the function's message if the function fails, with
    /// [`Code::DeadlineExceeded`] if it misses the deadline, with [`Code::InvalidSetting`] if it returns a malformed
    /// token, and with [`Code::AuthenticationFailed`] if it returns a token that the server has rejected. The next
    /// operation calls the function again. The function's error messages aren't redacted, so they must not contain the
    /// token.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::config::Credential;
    ///
    /// let credential = Credential::token_from(async || std::env::var("APP_TOKEN"));
    /// assert_eq!(format!("{credential:?}"), "token_from([redacted])");
    /// ```
    pub fn token_from<F, T, E>(function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Into<SecretString>,
        E: fmt::Display,
    {
        Self::TokenFrom(TokenFunction::new(function))
    }

    /// Logs in with AppRole and a response-wrapped secret ID (`X-Vault-Wrap-TTL`). The system that delivers the secret
    /// ID never sees it, and the client detects if it was unwrapped in transit.
    ///
    /// Endpoints: `POST sys/wrapping/lookup` if `role` is set and `POST sys/wrapping/unwrap` (once each), and
    /// `POST auth/approle/login`.
    ///
    /// The first operation fails with [`Code::WrappingTokenSpent`] if the token was already unwrapped, with
    /// [`Code::AuthenticationFailed`] if it wraps anything but a secret ID of `role`, and with [`Code::Indeterminate`]
    /// if the unwrap response was lost. In the last case, the secret ID is most likely lost too.
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] if the role name is invalid.
    pub fn wrapped_app_role(
        role_id: impl Into<SecretString>,
        wrapping_token: impl Into<SecretString>,
        role: Option<&str>,
    ) -> Result<Self> {
        Ok(Self::WrappedAppRole {
            mount: ApiPath::parse("approle")?,
            role_id: role_id.into(),
            wrapping_token: Arc::new(wrapping_token.into()),
            role: role.map(Mount::one_name).transpose()?,
        })
    }

    /// Logs in with a username and password. Endpoint: `POST auth/userpass/login/name`.
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] if `name` isn't a valid path segment.
    pub fn user_pass(name: &str, password: impl Into<SecretString>) -> Result<Self> {
        Ok(Self::UserPass {
            mount: ApiPath::parse("userpass")?,
            name: Mount::one_name(name)?,
            password: password.into(),
        })
    }

    /// Logs in with an LDAP username and password. Endpoint: `POST auth/ldap/login/name`.
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] if `name` isn't a valid path segment.
    pub fn ldap(name: &str, password: impl Into<SecretString>) -> Result<Self> {
        Self::user_pass(name, password)?.at("ldap")
    }

    /// Logs in with a role and a JWT. Endpoint: `POST auth/jwt/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn jwt(role: impl Into<String>, jwt: impl Into<SecretString>) -> Result<Self> {
        let mount = ApiPath::parse("jwt")?;
        Ok(Self::Jwt { mount, role: Some(role.into()), jwt: JwtSource::Text(jwt.into()) })
    }

    /// Logs in with a JWT that is read from a file on each login. One trailing newline is ignored. Endpoint:
    /// `POST auth/jwt/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn jwt_file(role: impl Into<String>, path: impl Into<Arc<str>>) -> Result<Self> {
        let mount = ApiPath::parse("jwt")?;
        Ok(Self::Jwt { mount, role: Some(role.into()), jwt: JwtSource::File(path.into()) })
    }

    /// Logs in with a Kubernetes pod's service account token, which is read from [`SERVICE_ACCOUNT_TOKEN`] on each
    /// login. Endpoint: `POST auth/kubernetes/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn kubernetes(role: impl Into<String>) -> Result<Self> {
        Self::jwt_file(role, SERVICE_ACCOUNT_TOKEN)?.at("kubernetes")
    }

    /// Logs in with the [TLS client certificate](super::SettingsBuilder::client_certificate), as the role `name` or,
    /// if that is `None`, as any matching role. Endpoint: `POST auth/cert/login`.
    ///
    /// # Errors
    /// Never fails in practice: the default mount is a valid path.
    pub fn certificate(name: Option<String>) -> Result<Self> {
        Ok(Self::Certificate { mount: ApiPath::parse("cert")?, name })
    }

    /// Sends the credential with every request (inline auth, OpenBao 2.4 and later). There is no separate login, and
    /// the server stores no token that could outlive the client. Supports AppRole, userpass and JWT.
    ///
    /// Requests are slower, because the server verifies the credential each time. `lookup_self` and `renew_self` fail
    /// without a stored token (403, 400), as do requests that create a lease or a child token. Each request, including
    /// retries, consumes one use of a limited-use secret ID. Response wrapping and strong reads work.
    #[must_use]
    pub fn inline(self) -> Self {
        Self::Inline(Box::new(self))
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TokenFile(path) => write!(f, "TokenFile({:?})", super::redacted_path(path)),
            Self::Inline(inner) => write!(f, "Inline({inner:?})"),
            Self::Elsewhere(inner, namespace) => write!(f, "{inner:?} in {namespace:?}"),
            Self::None | Self::AutoAuth | Self::Certificate { .. } => f.write_str(Login::from(self).kind()),
            _ => write!(f, "{}([redacted])", Login::from(self).kind()),
        }
    }
}
