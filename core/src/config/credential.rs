//! What a client logs in with. Every part is wiped when it is dropped, and no `Debug` shows one.

mod check;
mod source;

use std::fmt;
use std::sync::Arc;

use secrecy::SecretString;

pub use self::check::MAX_CREDENTIAL;
pub(crate) use self::check::{check_secret, check_token};
pub(crate) use self::source::Source;
pub use self::source::TokenFunction;
use super::draft::invalid;
#[cfg(doc)]
use crate::error::Code;
use crate::error::Result;
use crate::uri::path::{ApiPath, Mount};

/// Where Kubernetes puts the token of a pod's service account.
pub const SERVICE_ACCOUNT_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// A token, or what the client logs in with to get one.
///
/// The methods are expected at their default mounts; [`Credential::at`] names another.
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
#[non_exhaustive]
pub enum Credential {
    /// Nothing: for calls that need no token, such as those that open a sealed server.
    None,
    /// A token that somebody else obtained. When it has expired, the client can't get another one.
    ///
    /// While it stays in use it is renewed, from the middle of its lease on. For that it is looked up once
    /// (`auth/token/lookup-self`, which the default policy allows), on the way of a later request: 2 s after the first
    /// at the earliest, and the first five within 20 s are left alone. That takes one use of a token that counts its
    /// uses. With a [`renewal_threshold`](super::SettingsBuilder::renewal_threshold) of 0 it is never looked up.
    Token(SecretString),
    /// A file with a token that somebody else keeps fresh, such as OpenBao's agent. It is read when a token is
    /// first needed, and again when a server does not know the token that it held.
    TokenFile(Arc<str>, Gate),
    /// AppRole: the client logs in with a role id and a secret id, and again when its token has expired.
    AppRole {
        /// Where the method is mounted, below `auth/`; `approle` by default.
        mount: ApiPath,
        /// The role id.
        role_id: SecretString,
        /// The secret id.
        secret_id: SecretString,
    },
    /// AppRole with a role that needs no secret id (`bind_secret_id=false`).
    AppRoleId {
        /// Where the method is mounted, below `auth/`; `approle` by default.
        mount: ApiPath,
        /// The role id.
        role_id: SecretString,
    },
    /// No credential is shown: an agent or proxy with auto-auth adds its own token to each request.
    AutoAuth,
    /// Another credential, which logs in in this namespace instead of the client's. See [`Credential::in_namespace`].
    Elsewhere(Box<Credential>, Arc<str>),
    /// AppRole with a secret id that came wrapped. It is unwrapped once, at the first log-in, and kept from then
    /// on in the client's memory only.
    #[non_exhaustive]
    WrappedAppRole {
        /// Where the method is mounted, below `auth/`; `approle` by default.
        mount: ApiPath,
        /// The role id.
        role_id: SecretString,
        /// The wrapping token that stands for the secret id.
        wrapping_token: Arc<SecretString>,
        /// The name of the role. Where it is known, the wrapping token must have been made for a secret id of
        /// this role, which is asked before it is unwrapped.
        role: Option<Mount>,
    },
    /// A user's name and password.
    #[non_exhaustive]
    UserPass {
        /// Where the method is mounted, below `auth/`; `userpass` by default.
        mount: ApiPath,
        /// The name.
        name: Mount,
        /// The password.
        password: SecretString,
    },
    /// A JWT that the method of that name checks, or the one for Kubernetes.
    #[non_exhaustive]
    Jwt {
        /// Where the method is mounted, below `auth/`; `jwt` or `kubernetes` by default.
        mount: ApiPath,
        /// The role; the default role of the mount where there is none.
        role: Option<String>,
        /// The JWT, or the file that it is read from at each log-in.
        jwt: JwtSource,
    },
    /// The TLS certificate of [`SettingsBuilder::client_certificate`](super::SettingsBuilder::client_certificate).
    #[non_exhaustive]
    Certificate {
        /// Where the method is mounted, below `auth/`; `cert` by default.
        mount: ApiPath,
        /// The role; any that fits the certificate where there is none.
        name: Option<String>,
    },
    /// Another credential, sent with every request in place of a token: the server logs in for that one request and
    /// stores nothing. See [`Credential::inline`].
    Inline(Box<Credential>, Gate),
    /// A token that a function of the program returns. See [`Credential::token_from`].
    TokenFrom(TokenFunction),
    /// The same where the host has the function, which it calls in [`Host::load`](crate::Host::load): for hosts whose
    /// functions stay on one thread, such as JavaScript's. It has 5 s.
    HostToken,
}

/// A field that only this crate can create. Variants of [`Credential`] that contain it can be matched, but are built by
/// their constructors.
#[derive(Clone, Copy, Debug)]
pub struct Gate(());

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
    /// The text itself.
    Text(SecretString),
    /// A file, which is read at each log-in: whoever issues JWTs replaces them before they expire.
    File(Arc<str>),
}

impl Credential {
    /// A token.
    #[must_use]
    pub fn token(token: impl Into<SecretString>) -> Self {
        Self::Token(token.into())
    }

    /// AppRole at its default mount. End point: `POST auth/approle/login`.
    ///
    /// # Errors
    /// None in practice: the default mount is a legal path.
    pub fn app_role(role_id: impl Into<SecretString>, secret_id: impl Into<SecretString>) -> Result<Self> {
        Self::app_role_at("approle", role_id, secret_id)
    }

    /// AppRole at another mount, such as `team-approle`. End point: `POST auth/team-approle/login`.
    ///
    /// # Errors
    /// Those of [`ApiPath::parse`].
    pub fn app_role_at(
        mount: &str,
        role_id: impl Into<SecretString>,
        secret_id: impl Into<SecretString>,
    ) -> Result<Self> {
        let mount = ApiPath::parse(mount)?;
        Ok(Self::AppRole { mount, role_id: role_id.into(), secret_id: secret_id.into() })
    }

    /// AppRole at its default mount, with a role that needs no secret id. End point: `POST auth/approle/login`.
    ///
    /// # Errors
    /// None in practice: the default mount is a legal path.
    pub fn app_role_id(role_id: impl Into<SecretString>) -> Result<Self> {
        Ok(Self::AppRoleId { mount: ApiPath::parse("approle")?, role_id: role_id.into() })
    }

    /// Logs in, and renews the token, in this namespace instead of the client's; `/` is the root.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] for an illegal namespace.
    pub fn in_namespace(self, namespace: &str) -> Result<Self> {
        let path = super::log_in::namespace(namespace).map_err(|reason| invalid("auth_namespace", reason))?;
        Ok(Self::Elsewhere(Box::new(self), path.unwrap_or_default().into()))
    }

    /// The same method at another mount below `auth/`, such as `team-approle`. A token has none and stays as it is.
    ///
    /// # Errors
    /// Those of [`ApiPath::parse`].
    pub fn at(mut self, path: &str) -> Result<Self> {
        let path = ApiPath::parse(path)?;
        if let Some(mount) = self.mount() {
            *mount = path;
        }
        Ok(self)
    }

    fn mount(&mut self) -> Option<&mut ApiPath> {
        match self {
            Self::AppRole { mount, .. }
            | Self::AppRoleId { mount, .. }
            | Self::WrappedAppRole { mount, .. }
            | Self::UserPass { mount, .. }
            | Self::Jwt { mount, .. }
            | Self::Certificate { mount, .. } => Some(mount),
            Self::Inline(inner, _) | Self::Elsewhere(inner, _) => inner.mount(),
            Self::None
            | Self::AutoAuth
            | Self::Token(_)
            | Self::TokenFile(..)
            | Self::TokenFrom(_)
            | Self::HostToken => None,
        }
    }

    /// Whether the client can log in with it at any time to get a new token.
    pub(crate) fn logs_in(&self) -> bool {
        !matches!(
            self,
            Self::None
                | Self::AutoAuth
                | Self::Token(_)
                | Self::TokenFile(..)
                | Self::TokenFrom(_)
                | Self::HostToken
                | Self::Inline(..)
        )
    }

    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Token(_) => "token",
            Self::TokenFile(..) => "token_file",
            Self::AppRole { .. } | Self::AppRoleId { .. } => "app_role",
            Self::AutoAuth => "auto_auth",
            Self::Elsewhere(inner, _) => inner.kind(),
            Self::WrappedAppRole { .. } => "wrapped_app_role",
            Self::UserPass { .. } => "user_pass",
            Self::Jwt { .. } => "jwt",
            Self::Certificate { .. } => "certificate",
            Self::Inline(..) => "inline",
            Self::TokenFrom(_) | Self::HostToken => "token_from",
        }
    }

    /// A file with a token, as OpenBao's agent writes it; one line break at its end does not count.
    ///
    /// Where a server does not know the token, the file is read again. If it still holds the same, the operation
    /// ends with [`Code::AuthenticationFailed`].
    #[must_use]
    pub fn token_file(path: impl Into<Arc<str>>) -> Self {
        Self::TokenFile(path.into(), Gate(()))
    }

    /// A token that a function of the program returns, such as one that asks another store of secrets. It is called when
    /// a token is first needed, and again when a server doesn't know the one that it returned. All operations that need
    /// the token wait for one call. Where its caller is dropped, the call is too, and another operation calls it.
    ///
    /// The client neither renews nor revokes the token, except by `renew_self` and `revoke_self`. One line break at its
    /// end does not count.
    ///
    /// The operation fails with [`Code::LocalIo`] and the function's own words where the function fails, with
    /// [`Code::DeadlineExceeded`] where it isn't done by the deadline, with [`Code::InvalidSetting`] where it returns no
    /// token, and with [`Code::AuthenticationFailed`] where it returns one that the server has rejected. The next
    /// operation calls it again. Its errors are shown, so they must not contain the token.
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

    /// AppRole with a secret id that came wrapped (`X-Vault-Wrap-TTL`): whoever delivers it never sees it, and if
    /// anybody else unwrapped it on the way, this client finds out.
    ///
    /// End points: `POST sys/wrapping/lookup` where `role` is given, `POST sys/wrapping/unwrap`, both once, and
    /// `POST auth/approle/login`.
    ///
    /// The first operation fails with [`Code::WrappingTokenSpent`] where it was unwrapped before, and with
    /// [`Code::AuthenticationFailed`] where it was made for something else than a secret id of `role`; with
    /// [`Code::Indeterminate`] where the answer to the unwrapping was lost, and the secret id most likely with it.
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] for an illegal name of a role.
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

    /// A user's name and password. End point: `POST auth/userpass/login/name`.
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] for a name that can't be part of a path.
    pub fn user_pass(name: &str, password: impl Into<SecretString>) -> Result<Self> {
        Ok(Self::UserPass {
            mount: ApiPath::parse("userpass")?,
            name: Mount::one_name(name)?,
            password: password.into(),
        })
    }

    /// A role and a JWT. End point: `POST auth/jwt/login`.
    ///
    /// # Errors
    /// None in practice: the default mount is a legal path.
    pub fn jwt(role: impl Into<String>, jwt: impl Into<SecretString>) -> Result<Self> {
        let mount = ApiPath::parse("jwt")?;
        Ok(Self::Jwt { mount, role: Some(role.into()), jwt: JwtSource::Text(jwt.into()) })
    }

    /// The same with a file that the JWT is read from at each log-in; one line break at its end does not count. End
    /// point: `POST auth/jwt/login`.
    ///
    /// # Errors
    /// None in practice: the default mount is a legal path.
    pub fn jwt_file(role: impl Into<String>, path: impl Into<Arc<str>>) -> Result<Self> {
        let mount = ApiPath::parse("jwt")?;
        Ok(Self::Jwt { mount, role: Some(role.into()), jwt: JwtSource::File(path.into()) })
    }

    /// The service account of a pod in Kubernetes, whose token is read from [`SERVICE_ACCOUNT_TOKEN`] at each
    /// log-in. End point: `POST auth/kubernetes/login`.
    ///
    /// # Errors
    /// None in practice: the default mount is a legal path.
    pub fn kubernetes(role: impl Into<String>) -> Result<Self> {
        Self::jwt_file(role, SERVICE_ACCOUNT_TOKEN)?.at("kubernetes")
    }

    /// The TLS certificate of [`SettingsBuilder::client_certificate`](super::SettingsBuilder::client_certificate),
    /// with a role or with any that fits. End point: `POST auth/cert/login`.
    ///
    /// # Errors
    /// None in practice: the default mount is a legal path.
    pub fn certificate(name: Option<String>) -> Result<Self> {
        Ok(Self::Certificate { mount: ApiPath::parse("cert")?, name })
    }

    /// Sends the credential with every request (OpenBao's inline auth, since 2.4): there is no log-in before, no token
    /// is stored on the server, and none is left when the client ends. For AppRole, user and password, and JWT.
    ///
    /// The server checks the credential at every request, which takes it longer. `lookup_self` and `renew_self` don't
    /// work without a stored token (403, 400), nor do requests that create a lease or a child token. Each request,
    /// retries included, takes one use of a secret id that counts its uses. Response wrapping works, and so do leader
    /// reads.
    #[must_use]
    pub fn inline(self) -> Self {
        Self::Inline(Box::new(self), Gate(()))
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TokenFile(path, _) => write!(f, "TokenFile({path:?})"),
            Self::Inline(inner, _) => write!(f, "Inline({inner:?})"),
            Self::Elsewhere(inner, namespace) => write!(f, "{inner:?} in {namespace:?}"),
            Self::None | Self::AutoAuth | Self::Certificate { .. } => f.write_str(self.kind()),
            _ => write!(f, "{}([redacted])", self.kind()),
        }
    }
}
