//! The builder for client settings.

mod cloud;
mod paths;

use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;

use super::LoginRequest;
use super::draft::Draft;
use super::parse::with_fallible_lookup;
use super::{Consistency, Credential, DpopKey, Pem, Settings};
use crate::error::Result;
use crate::login::{JWT_FUNCTION_NAME, Loader, Login, TokenFunction};
use crate::uri::Provider;

/// A client that a [`Builder`] can create. Hosts implement this.
pub trait FromSettings: Sized {
    /// Creates the client without sending a request.
    ///
    /// # Errors
    /// [`InvalidSetting`](crate::Code::InvalidSetting) if the host doesn't support a setting.
    fn from_settings(settings: Settings) -> Result<Self>;

    /// Returns the value of an environment variable.
    fn variable(name: &str) -> Option<String>;
}

/// Builds the settings of a client. [`Builder::build`] validates them and creates the client, or just the
/// [`Settings`]. Its error names the method that set the first invalid value.
///
/// A client needs [`Builder::url`] or [`Builder::urls`], and a credential; if several are set, the last one wins.
/// Tokens, role IDs, secret IDs, passwords and JWTs are limited to [`MAX_CREDENTIAL`](super::MAX_CREDENTIAL) bytes.
/// The first operation that needs a token logs in, and fails with
/// [`AuthenticationFailed`](crate::Code::AuthenticationFailed) if the login is rejected.
///
/// ```
/// # use baokit_core as baokit;
/// use std::time::Duration;
/// use baokit::{config::Settings, uri::Provider};
///
/// # fn main() -> baokit_core::Result<()> {
/// let settings = Settings::builder(Provider::OpenBao)
///     .urls(["https://openbao-1.internal:8200", "https://openbao-2.internal:8200"])
///     .app_role("role-id", "secret-id")
///     .namespace("team")
///     .allowed_mounts(["secret"])
///     .tenant_id("billing")
///     .timeout(Duration::from_secs(10))
///     .renewal_threshold(Duration::from_secs(60))
///     .pool_size(4)
///     .max_concurrent(200)
///     .build()?;
/// assert_eq!((settings.deadline().as_secs(), settings.max_concurrent()), (10, 200));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder<T> {
    draft: Draft,
    target: PhantomData<fn() -> T>,
}

/// A [`Builder`] that produces [`Settings`], from which a host can create a client.
pub type SettingsBuilder = Builder<Settings>;

impl<T> Builder<T> {
    /// Creates a builder with the provider's defaults, and no nodes or credential.
    pub fn new(provider: Provider) -> Self {
        Self { draft: Draft::new(provider), target: PhantomData }
    }

    /// Reads settings through `lookup`, which maps variable names to values. Later builder calls can add to or override
    /// these settings.
    pub fn from_lookup(provider: Provider, lookup: impl Fn(&str) -> Option<String>) -> Self {
        Self::new(provider).try_set(|draft| super::lookup::read(draft, &lookup))
    }

    /// Like [`Builder::from_lookup`], for a `lookup` that can fail. [`Builder::build`] returns its first error.
    #[doc(hidden)]
    pub fn from_fallible_lookup(provider: Provider, lookup: impl Fn(&str) -> Result<Option<String>>) -> Self {
        Self::try_from_lookup(provider, lookup).unwrap_or_else(|error| Self::new(provider).try_set(|_| Err(error)))
    }

    pub(super) fn try_from_lookup<E>(
        provider: Provider,
        lookup: impl Fn(&str) -> Result<Option<String>, E>,
    ) -> Result<Self, E> {
        with_fallible_lookup(lookup, |lookup| Self::from_lookup(provider, lookup))
    }

    /// Sets the address of a single node or load balancer: `https://host:port`, with a path prefix if OpenBao is behind
    /// a reverse proxy. Also accepts `http`, with a warning unless the host is loopback, and `unix:///path` for the
    /// socket of an agent or proxy. See [`Origin`](super::Origin).
    pub fn url(self, url: impl AsRef<str>) -> Self {
        self.urls([url])
    }

    /// Sets the addresses of a cluster's nodes, 1 to 64.
    pub fn urls<I>(self, urls: I) -> Self
    where
        I: IntoIterator,
        I::Item: AsRef<str>,
    {
        let urls: Vec<_> = urls.into_iter().collect();
        self.try_set(|draft| draft.put_urls("urls", urls.iter().map(AsRef::as_ref)))
    }

    /// Connects to a Secrets API instead of OpenBao, for applications that have no OpenBao token, such as mobile apps.
    /// The URL must be `https`, or `http` on loopback.
    ///
    /// [`token_from`](Self::token_from) supplies the access tokens. The service decides which mounts may be used, so
    /// [`allowed_mounts`](Self::allowed_mounts) is optional. `docs/secrets-api.md` in the repository lists the
    /// supported operations; others fail with [`NotSupported`](crate::Code::NotSupported).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.secrets_api("https://crud.example").token_from(async || std::env::var("ACCESS_TOKEN")).build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn secrets_api(self, url: impl AsRef<str>) -> Self {
        self.try_set(|draft| draft.put_secrets_api(url.as_ref()))
    }

    /// Sets the key that access tokens for the Secrets API are bound to (DPoP, RFC 9449).
    pub fn dpop_key(mut self, key: DpopKey) -> Self {
        self.draft.values.dpop_key = Some(key);
        self
    }

    /// Sets a token that was obtained elsewhere. The client renews it while it is in use (see [`Credential::Token`]),
    /// but can't get another one once it has expired. For a `SecretString`, use [`secret_token`](Self::secret_token).
    pub fn token(self, token: impl Into<String>) -> Self {
        self.credential(Credential::token(token.into()))
    }

    /// Like [`token`](Self::token), but takes a `SecretString`. To use a `SecretString` with another login, create a
    /// [`Credential`] from it and pass that to [`credential`](Self::credential).
    pub fn secret_token(self, token: SecretString) -> Self {
        self.credential(Credential::token(token))
    }

    /// Logs in with AppRole at its default mount, `auth/approle`. Endpoint: `POST auth/approle/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").app_role("role-id", "secret-id").build();
    /// # assert!(built.is_ok());
    /// ```
    #[doc(alias = "approle")]
    pub fn app_role(self, role_id: impl Into<String>, secret_id: impl Into<String>) -> Self {
        self.try_credential(Credential::app_role(role_id.into(), secret_id.into()))
    }

    /// Sets no credential, for the unauthenticated calls of [`Sys`](crate::Sys), such as unsealing. All other calls
    /// fail with [`AuthenticationFailed`](crate::Code::AuthenticationFailed).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").without_credential().build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn without_credential(self) -> Self {
        self.credential(Credential::None)
    }

    /// Sets any [`Credential`], for example one with a custom mount:
    ///
    /// ```
    /// # fn main() -> baokit_core::Result<()> {
    /// # use baokit_core::config::Credential;
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let west = Credential::kubernetes("app")?.at("kubernetes-west")?; // auth/kubernetes-west
    /// let built = builder.url("https://openbao.internal:8200").credential(west).build();
    /// # built.map(drop)
    /// # }
    /// ```
    pub fn credential(self, credential: Credential) -> Self {
        self.try_credential(Ok(credential))
    }

    /// Like [`credential`](Self::credential), but takes a `Result`. [`build`](Self::build) reports the error.
    pub fn try_credential(self, credential: Result<Credential>) -> Self {
        self.try_set(|draft| {
            let credential = credential?;
            Login::from(&credential).check()?;
            draft.login.put_credential(credential);
            Ok(())
        })
    }

    /// Sets the namespace: plain ASCII names separated by slashes. Defaults to the root namespace.
    pub fn namespace(self, namespace: &str) -> Self {
        self.option("namespace", namespace)
    }

    /// Sets the private CA that signs the nodes' certificates. It replaces the system's CAs, which are the default.
    pub fn ca(self, ca: Pem) -> Self {
        self.try_set(|draft| draft.put_ca("ca", ca))
    }

    /// Sets the private CA from PEM text.
    pub fn ca_pem(self, pem: impl Into<String>) -> Self {
        self.ca(Pem::Text(pem.into().into()))
    }

    /// Sets the private CA from a file or directory, which the host reads when it creates the client. For a `Path`, use
    /// [`ca_file`](Self::ca_file).
    pub fn ca_path(self, path: impl Into<String>) -> Self {
        self.ca(Pem::File(path.into()))
    }

    /// Sets the TLS client certificate and its key. If one PEM file contains both, pass it twice.
    pub fn client_certificate(self, certificate: Pem, key: Pem) -> Self {
        let keys = ("client_certificate", "client_certificate key");
        self.try_set(|draft| draft.put_client_certificate(keys, certificate, key))
    }

    /// Sets the TLS client certificate and its key from PEM text. To log in with it, call `certificate`.
    pub fn client_certificate_pem(self, certificate: impl Into<String>, key: impl Into<String>) -> Self {
        self.client_certificate(Pem::Text(certificate.into().into()), Pem::Text(key.into().into()))
    }

    /// Sets whether the nodes' certificates are verified; `true` by default. Disabling this lets anyone on the network
    /// path read every secret, and produces a warning.
    pub fn verify_tls(mut self, verify: bool) -> Self {
        self.draft.put_verify_tls("verify_tls", verify);
        self
    }

    /// Sets the name to expect in the nodes' certificates if it differs from the URL's host, as with a tunnel or a
    /// load balancer that is reached by IP address.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao).token("hvs.example");
    /// let built = builder.url("https://127.0.0.1:8200").tls_server_name("openbao.internal").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn tls_server_name(self, name: &str) -> Self {
        self.option("tls_server_name", name)
    }

    /// Sets an HTTP proxy: `http://host:port` or `http://user:password@host:port`; none by default. `HTTP_PROXY` and
    /// `HTTPS_PROXY` are ignored, because a proxy may see every token.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao).token("hvs.example");
    /// let built = builder.url("https://openbao.internal:8200").proxy("http://proxy.internal:3128").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn proxy(self, url: &str) -> Self {
        self.option("proxy", url)
    }

    /// Adds a header that a gateway in front of the nodes requires. Its value is treated as a credential: it is
    /// redacted, and sent only to the configured addresses. Headers that baokit sets itself are rejected.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao).token("hvs.example");
    /// let built = builder.url("https://openbao.example").header("CF-Access-Client-Id", "id.access").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn header(self, name: &str, value: impl Into<SecretString>) -> Self {
        self.try_set(|draft| draft.put_header("headers", name, value.into()))
    }

    /// Sets the timeout for a whole operation, including retries and logins: 30 s by default, above 0 and at most a
    /// day. When the time is up, the operation fails with [`DeadlineExceeded`](crate::Code::DeadlineExceeded), or with
    /// the error that it was retrying.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.try_set(|draft| draft.put_deadline("timeout", timeout))
    }

    /// Sets how long before expiry a token is renewed, or replaced by a new login if it isn't renewable: 600 s by
    /// default, 0 to 30 days, capped at a third of the lease. Renewal happens during an operation, and in the
    /// background only with the option `keep_token_alive`. With 0, a supplied token is never renewed.
    pub fn renewal_threshold(self, threshold: Duration) -> Self {
        self.try_set(|draft| draft.put_renewal_threshold("renewal_threshold", threshold))
    }

    /// Sets the number of idle connections kept per node, 1 to 10,000. Defaults to `max_concurrent`, because every
    /// connection beyond the pool size costs a new handshake.
    pub fn pool_size(self, size: usize) -> Self {
        self.option("pool_size", &size.to_string())
    }

    /// Sets the maximum number of concurrent operations: 50 by default, 1 to 100,000. Further operations queue until
    /// their deadline.
    pub fn max_concurrent(self, operations: usize) -> Self {
        self.option("max_concurrent", &operations.to_string())
    }

    /// Sets which changes a read is guaranteed to see; [`Consistency::Leader`] by default.
    pub fn consistency(self, consistency: Consistency) -> Self {
        self.option("consistency", consistency.as_str())
    }

    /// Sets the tenant ID shown in errors: `dev` by default, 1 to 128 bytes without whitespace.
    pub fn tenant_id(self, id: impl Into<String>) -> Self {
        self.option("tenant_id", &id.into())
    }

    /// Sets the mounts that URIs may refer to; none by default. Any other mount is rejected with
    /// [`TenantMountMismatch`](crate::Code::TenantMountMismatch) before a request is sent.
    pub fn allowed_mounts<I>(mut self, mounts: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        self.draft.put_mounts(mounts.into_iter().map(Into::into).collect(), true);
        self
    }

    /// Sets whether URIs with duplicate slashes or surrounding whitespace are accepted; `false` by default. See
    /// [`ParseOptions::accept_legacy`](crate::uri::ParseOptions::accept_legacy).
    pub fn accept_legacy(mut self, accept: bool) -> Self {
        self.draft.values.accept_legacy = accept;
        self
    }

    /// Enables caching for [`Client::read`](crate::Client::read); off by default. A cached read may miss recent changes
    /// by other clients, but never this client's own. See [`CacheConfig`](super::CacheConfig).
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use std::time::Duration;
    /// use baokit::config::CacheConfig;
    ///
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao).token("hvs.example");
    /// # let builder = builder.url("https://openbao.internal:8200");
    /// let cache = CacheConfig::new(Duration::from_secs(60)).stale_if_error(Duration::from_secs(300));
    /// let built = builder.cache(cache).build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn cache(self, cache: super::CacheConfig) -> Self {
        self.try_set(|draft| {
            cache.check("cache")?;
            draft.values.cache = Some(cache);
            Ok(())
        })
    }

    /// Logs in with AppRole at its default mount, using a response-wrapped secret ID. The first operation unwraps it,
    /// and fails with [`WrappingTokenSpent`](crate::Code::WrappingTokenSpent) if someone else already has.
    /// [`Credential::wrapped_app_role`] can also check which role it was issued for. Endpoints:
    /// `POST sys/wrapping/unwrap` (once) and `POST auth/approle/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").wrapped_secret_id("role-id", "hvs.wrapping").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn wrapped_secret_id(self, role_id: impl Into<String>, wrapping_token: impl Into<String>) -> Self {
        self.try_credential(Credential::wrapped_app_role(role_id.into(), wrapping_token.into(), None))
    }

    /// Reads the token from a file that another process, such as OpenBao's agent, keeps up to date. The file is read on
    /// the first operation and again when the server rejects the token. See [`Credential::token_file`]. For a `Path`,
    /// use [`token_path`](Self::token_path).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").token_file("/run/openbao/token").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn token_file(self, path: impl Into<Arc<str>>) -> Self {
        self.credential(Credential::token_file(path))
    }

    /// Gets the token from an async function, for applications that store it elsewhere. The function is called on the
    /// first operation and again when the server rejects the token. See [`Credential::token_from`].
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// # let builder = builder.url("https://openbao.internal:8200");
    /// let built = builder.token_from(async || std::env::var("APP_TOKEN")).build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn token_from<F, S, E>(self, function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<S, E>> + Send + 'static,
        S: Into<SecretString>,
        E: Display,
    {
        self.credential(Credential::token_from(function))
    }

    /// Logs in with the request that an async function returns for each login. See [`Credential::login_from`].
    pub fn login_from<F, E>(self, function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<LoginRequest, E>> + Send + 'static,
        E: Display,
    {
        self.try_credential(Credential::login_from(function))
    }

    /// Logs in with the JWT that an async function returns for each login. Like the option `id_token`, it takes the
    /// role and the mount from `auth_role` and `auth_mount`. See [`Credential::jwt_from`].
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// # let builder = builder.url("https://openbao.internal:8200");
    /// let built = builder.option("auth_role", "app").jwt_from(async || std::env::var("APP_JWT")).build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn jwt_from<F, S, E>(self, function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<S, E>> + Send + 'static,
        S: Into<SecretString>,
        E: Display,
    {
        self.jwt_loader(Loader::Function(TokenFunction::new(function), JWT_FUNCTION_NAME))
    }

    /// Like [`Self::jwt_from`], but the host owns the function, and calls it in [`Host::load`](crate::Host::load).
    #[doc(hidden)]
    pub fn host_jwt(self) -> Self {
        self.jwt_loader(Loader::Host(JWT_FUNCTION_NAME))
    }

    fn jwt_loader(mut self, source: Loader) -> Self {
        self.draft.login.discard_env_credentials("id_token");
        self.draft.login.jwt_function = Some(source);
        self
    }

    /// Logs in with the pod's service account at `auth/kubernetes`. Each login reads its token from
    /// `/var/run/secrets/kubernetes.io/serviceaccount/token`. Endpoint: `POST auth/kubernetes/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").kubernetes("app").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn kubernetes(self, role: impl Into<String>) -> Self {
        self.try_credential(Credential::kubernetes(role))
    }

    /// Logs in with a JWT at `auth/jwt`. Endpoint: `POST auth/jwt/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// # let builder = builder.url("https://openbao.internal:8200");
    /// let built = builder.jwt("ci", "eyJhbGciOiJFUzI1NiJ9.e30.c2lnbmF0dXJl").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn jwt(self, role: impl Into<String>, jwt: impl Into<String>) -> Self {
        self.try_credential(Credential::jwt(role, jwt.into()))
    }

    /// Logs in at `auth/jwt` with a JWT that is read from a file on each login. Endpoint: `POST auth/jwt/login`. If the
    /// file can't be read, the operation fails with [`InvalidSetting`](crate::Code::InvalidSetting). For a `Path`, use
    /// [`jwt_path`](Self::jwt_path).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").jwt_file("app", "/run/identity/jwt").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn jwt_file(self, role: impl Into<String>, path: impl Into<Arc<str>>) -> Self {
        self.try_credential(Credential::jwt_file(role, path))
    }

    /// Logs in with a username and password at `auth/userpass`. Endpoint: `POST auth/userpass/login/name`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// # let builder = builder.url("https://openbao.internal:8200");
    /// let built = builder.userpass("ada", "correct horse battery staple").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn userpass(self, name: &str, password: impl Into<String>) -> Self {
        self.try_credential(Credential::user_pass(name, password.into()))
    }

    /// Logs in at `auth/cert` as the role `name`, with the certificate from [`Builder::client_certificate`]. To use any
    /// matching role, see [`Credential::certificate`]. Endpoint: `POST auth/cert/login`.
    pub fn certificate(self, name: impl Into<String>) -> Self {
        self.try_credential(Credential::certificate(Some(name.into())))
    }

    /// Sends the credential with every request, so that the server stores no token. See [`Credential::inline`] for the
    /// limits and the supported credentials; others are rejected.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// # let builder = builder.url("https://openbao.internal:8200");
    /// let built = builder.app_role("role-id", "secret-id").inline().build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn inline(self) -> Self {
        self.option("inline", "true")
    }

    /// Runs `setter` on the draft, and saves any error for `build` to report. Does nothing if an earlier setter failed.
    pub(super) fn try_set(mut self, setter: impl FnOnce(&mut Draft) -> Result<()>) -> Self {
        if self.draft.first_error.is_none() {
            self.draft.first_error = setter(&mut self.draft).err();
        }
        self
    }
}

impl Builder<Settings> {
    /// Validates and returns the settings.
    ///
    /// # Errors
    /// [`InvalidSetting`](crate::Code::InvalidSetting) for the first invalid setting,
    /// [`MissingSetting`](crate::Code::MissingSetting) if the nodes or the credential are missing,
    /// [`UnsupportedEngine`](crate::Code::UnsupportedEngine) if the provider isn't a server.
    pub fn build(self) -> Result<Settings> {
        self.draft.finish()
    }
}

impl<T: FromSettings> Builder<T> {
    /// Reads the provider's settings from the environment: `OPENBAO_…` or `HASHICORP_…`, falling back to `BAO_…` and
    /// `VAULT_…`. See [`config`](crate::config), and `docs/settings.md` in the repository for the variables.
    pub fn from_env(provider: Provider) -> Self {
        Self::from_lookup(provider, T::variable)
    }

    /// Validates the settings and creates the client, without sending a request.
    ///
    /// # Errors
    /// [`MissingSetting`](crate::Code::MissingSetting),
    /// [`InvalidSetting`](crate::Code::InvalidSetting); each names the setting.
    pub fn build(self) -> Result<T> {
        T::from_settings(self.draft.finish()?)
    }
}
