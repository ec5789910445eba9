//! Settings in code, one method for each.

use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;

use super::draft::Draft;
use super::log_in::LogIn;
use super::{Credential, DpopKey, Pem, Settings};
use crate::error::Result;
use crate::uri::Provider;

/// A client that a [`Builder`] can create. Hosts implement this.
pub trait FromSettings: Sized {
    /// Makes the client. It sends nothing.
    ///
    /// # Errors
    /// [`InvalidSetting`](crate::Code::InvalidSetting) for a setting that the host can't use.
    fn from_settings(settings: Settings) -> Result<Self>;

    /// The value of a variable in the environment of the process.
    fn variable(name: &str) -> Option<String>;
}

/// Builds the settings of a client. [`Builder::build`] checks all of them and creates the client, or the [`Settings`]
/// alone. Its error names the method of the first illegal setting.
///
/// A client needs [`Builder::url`] or [`Builder::urls`], and one way to log in; of several, the last counts. Tokens, role
/// ids, secret ids, passwords and JWTs have [`MAX_CREDENTIAL`](super::MAX_CREDENTIAL) bytes at most.
/// A log-in is made at the first operation that needs one, and its errors are that operation's:
/// [`AuthenticationFailed`](crate::Code::AuthenticationFailed) where it is refused.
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
///     .deadline(Duration::from_secs(10))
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
    makes: PhantomData<fn() -> T>,
}

/// A [`Builder`] of [`Settings`], for a client that a host makes of them.
pub type SettingsBuilder = Builder<Settings>;

impl<T> Builder<T> {
    /// The defaults for a provider, without nodes and credential.
    pub fn new(provider: Provider) -> Self {
        Self { draft: Draft::new(provider), makes: PhantomData }
    }

    /// The settings that a function from variable to value finds, to be completed or overruled in code.
    pub fn from_lookup(provider: Provider, lookup: impl Fn(&str) -> Option<String>) -> Self {
        Self::new(provider).attempt(|draft| super::lookup::read(draft, &lookup))
    }

    /// The address of a single node, or of a load balancer: `https://host:port`, with a path where a reverse proxy
    /// serves OpenBao below one. `http` is taken too, with a warning where the host is not this machine, and
    /// `unix:///path` for the socket of an agent or a proxy. See [`Origin`](super::Origin).
    pub fn url(self, url: impl AsRef<str>) -> Self {
        self.urls([url])
    }

    /// The addresses of the nodes of one cluster, 1 to 64.
    pub fn urls<I>(self, urls: I) -> Self
    where
        I: IntoIterator,
        I::Item: AsRef<str>,
    {
        let urls: Vec<_> = urls.into_iter().collect();
        self.attempt(|draft| draft.put_urls("urls", urls.iter().map(AsRef::as_ref)))
    }

    /// The address of a Secrets API, which the client asks instead of OpenBao: for programs without a token of the cluster, such
    /// as those on phones. It is `https`, or `http` on this machine.
    ///
    /// [`token_from`](Self::token_from) gets the access tokens. The service decides which mounts may be used, so
    /// [`allowed_mounts`](Self::allowed_mounts) may be left out. The repository's page `docs/secrets-api.md` lists the
    /// operations; others fail with [`NotSupported`](crate::Code::NotSupported).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.secrets_api("https://crud.example").token_from(async || std::env::var("ACCESS_TOKEN")).build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn secrets_api(self, url: impl AsRef<str>) -> Self {
        self.attempt(|draft| draft.put_secrets_api(url.as_ref()))
    }

    /// The key that the access tokens for the Secrets API are bound to (DPoP, RFC 9449).
    pub fn dpop_key(mut self, key: DpopKey) -> Self {
        self.draft.values.dpop_key = Some(key);
        self
    }

    /// Sets a token that was obtained elsewhere. The client renews it while it is in use (see [`Credential::Token`]),
    /// but can't get another one once it has expired.
    pub fn token(self, token: impl Into<String>) -> Self {
        self.credential(Credential::token(token.into()))
    }

    /// AppRole at its default mount, `auth/approle`. End point: `POST auth/approle/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").app_role("role-id", "secret-id").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn app_role(self, role_id: impl Into<String>, secret_id: impl Into<String>) -> Self {
        self.try_credential(Credential::app_role(role_id.into(), secret_id.into()))
    }

    /// No credential: for [`Sys`](crate::Sys)' calls that need none, such as those that open a sealed
    /// server. Every other call fails with
    /// [`AuthenticationFailed`](crate::Code::AuthenticationFailed).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").without_credential().build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn without_credential(self) -> Self {
        self.credential(Credential::None)
    }

    /// Any credential, such as one at another mount:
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

    /// The same with a credential that may have failed to be made. [`build`](Self::build) reports the error.
    pub fn try_credential(self, credential: Result<Credential>) -> Self {
        self.attempt(|draft| {
            let credential = credential?;
            credential.check()?;
            draft.credential = Some(credential);
            // What was said in code about the log-in holds for any credential.
            let namespace = draft.log_in.namespace.take().filter(|raw| !raw.is_variable());
            draft.log_in = LogIn { inline: draft.log_in.inline, namespace, ..LogIn::default() };
            Ok(())
        })
    }

    /// The namespace, plain ASCII names separated by slashes; the root namespace where none is given.
    pub fn namespace(self, namespace: &str) -> Self {
        self.option("namespace", namespace)
    }

    /// The private authority that signs the nodes' certificates. No other is trusted then; without it, those of the
    /// system are.
    pub fn ca(self, ca: Pem) -> Self {
        self.attempt(|draft| draft.put_ca("ca", ca))
    }

    /// The same as PEM text.
    pub fn ca_pem(self, pem: impl Into<String>) -> Self {
        self.ca(Pem::Text(pem.into().into()))
    }

    /// The same from a file, or from a folder of files, which the host reads when it makes the client.
    pub fn ca_path(self, path: impl Into<String>) -> Self {
        self.ca(Pem::File(path.into()))
    }

    /// The certificate that the client shows, and its key. If one PEM file contains both, pass it twice.
    pub fn client_certificate(self, certificate: Pem, key: Pem) -> Self {
        let keys = ("client_certificate", "client_certificate key");
        self.attempt(|draft| draft.put_client_certificate(keys, certificate, key))
    }

    /// The same as PEM texts. `certificate` logs in with it.
    pub fn client_certificate_pem(self, certificate: impl Into<String>, key: impl Into<String>) -> Self {
        self.client_certificate(Pem::Text(certificate.into().into()), Pem::Text(key.into().into()))
    }

    /// Whether the nodes' certificates are verified; true by default. If not, anybody on the network path can read
    /// every secret, and a warning says so.
    pub fn verify_tls(mut self, verify: bool) -> Self {
        self.draft.put_verify("verify_tls", verify);
        self
    }

    /// The name that the nodes' certificates must have, where it is not the host of the URL: behind a tunnel or a
    /// load balancer that is reached by its address.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao).token("hvs.example");
    /// let built = builder.url("https://127.0.0.1:8200").tls_server_name("openbao.internal").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn tls_server_name(self, name: &str) -> Self {
        self.option("tls_server_name", name)
    }

    /// The HTTP proxy on the way to the nodes, `http://host:port` or `http://user:password@host:port`; none by default.
    /// `HTTP_PROXY` and `HTTPS_PROXY` don't count, since a proxy may see every token.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao).token("hvs.example");
    /// let built = builder.url("https://openbao.internal:8200").proxy("http://proxy.internal:3128").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn proxy(self, url: &str) -> Self {
        self.option("proxy", url)
    }

    /// The deadline of a whole operation, with its retries and log-ins; 30 s by default, above 0 and up to a day. An
    /// operation that isn't finished by then fails with [`DeadlineExceeded`](crate::Code::DeadlineExceeded), or with
    /// the error that it was retrying.
    pub fn deadline(self, deadline: Duration) -> Self {
        self.attempt(|draft| draft.put_deadline("deadline", deadline))
    }

    /// How long before its end a token is renewed, or replaced by a new log-in where it can't be: 600 s by default, 0
    /// to 30 days, and a third of its lease at most. This happens during an operation; nothing is sent in between. With
    /// 0, a token that was given is never renewed.
    pub fn renewal_threshold(self, threshold: Duration) -> Self {
        self.attempt(|draft| draft.put_renewal_threshold("renewal_threshold", threshold))
    }

    /// How many idle connections are kept for each node, 1 to 10,000: by default as many as operations may be in flight,
    /// since one more than is kept costs a handshake each time.
    pub fn pool_size(self, size: usize) -> Self {
        self.option("pool_size", &size.to_string())
    }

    /// How many operations may be in flight at once; 50 by default, 1 to 100,000. Others wait their turn, within
    /// their deadline.
    pub fn max_concurrent(self, operations: usize) -> Self {
        self.option("max_concurrent", &operations.to_string())
    }

    /// The tenant that errors name; `dev` by default, 1 to 128 bytes without white space.
    pub fn tenant_id(self, id: impl Into<String>) -> Self {
        self.option("tenant_id", &id.into())
    }

    /// The mounts that URIs may name; none by default. Any other is refused with
    /// [`TenantMountMismatch`](crate::Code::TenantMountMismatch) before anything is sent.
    pub fn allowed_mounts<I>(mut self, mounts: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        self.draft.put_mounts(mounts.into_iter().map(Into::into).collect(), true);
        self
    }

    /// Whether URIs with duplicate slashes, or white space around them, are forgiven; false by
    /// default. See [`ParseOptions::accept_legacy`](crate::uri::ParseOptions::accept_legacy).
    pub fn accept_legacy(mut self, accept: bool) -> Self {
        self.draft.values.accept_legacy = accept;
        self
    }

    /// Caches what [`Client::read`](crate::Client::read) has read, to answer later reads; off by default. Such a read
    /// may miss what other clients have changed meanwhile, but never what this client has changed; see
    /// [`CacheConfig`](super::CacheConfig).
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
        self.attempt(|draft| {
            cache.check("cache")?;
            draft.values.cache = Some(cache);
            Ok(())
        })
    }

    /// AppRole at its default mount with a secret id that came wrapped. It is unwrapped once, at the first operation,
    /// which fails with [`WrappingTokenSpent`](crate::Code::WrappingTokenSpent) if somebody else has unwrapped it
    /// before. [`Credential::wrapped_app_role`] also checks for which role it was made. End points: `POST
    /// sys/wrapping/unwrap`, once, and `POST auth/approle/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").wrapped_secret_id("role-id", "hvs.wrapping").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn wrapped_secret_id(self, role_id: impl Into<String>, wrapping_token: impl Into<String>) -> Self {
        self.try_credential(Credential::wrapped_app_role(role_id.into(), wrapping_token.into(), None))
    }

    /// A file with a token that somebody else keeps fresh, such as OpenBao's agent. It is read at the first operation,
    /// and again when its token has expired; see [`Credential::token_file`].
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").token_file("/run/openbao/token").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn token_file(self, path: impl Into<Arc<str>>) -> Self {
        self.credential(Credential::token_file(path))
    }

    /// An async function that returns a token, for a program that keeps it in another store. It is called at the first
    /// operation, and again when a server doesn't know the token any more; see [`Credential::token_from`].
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

    /// The service account of the pod, at `auth/kubernetes`; its token is read at each log-in from
    /// `/var/run/secrets/kubernetes.io/serviceaccount/token`. End point: `POST auth/kubernetes/login`.
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").kubernetes("app").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn kubernetes(self, role: impl Into<String>) -> Self {
        self.try_credential(Credential::kubernetes(role))
    }

    /// A JWT, at `auth/jwt`. End point: `POST auth/jwt/login`.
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

    /// A file with a JWT, which is read at each log-in, at `auth/jwt`. End point: `POST auth/jwt/login`. A file that
    /// can't be read ends the operation with [`InvalidSetting`](crate::Code::InvalidSetting).
    ///
    /// ```
    /// # let builder = baokit_core::Settings::builder(baokit_core::uri::Provider::OpenBao);
    /// let built = builder.url("https://openbao.internal:8200").jwt_file("app", "/run/identity/jwt").build();
    /// # assert!(built.is_ok());
    /// ```
    pub fn jwt_file(self, role: impl Into<String>, path: impl Into<Arc<str>>) -> Self {
        self.try_credential(Credential::jwt_file(role, path))
    }

    /// A user's name and password, at `auth/userpass`. End point: `POST auth/userpass/login/name`.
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

    /// The certificate of [`Builder::client_certificate`], at `auth/cert`: of the role of this name.
    /// [`Credential::certificate`] takes any role that fits as well. End point: `POST auth/cert/login`.
    pub fn certificate(self, name: impl Into<String>) -> Self {
        self.try_credential(Credential::certificate(Some(name.into())))
    }

    /// Sends the credential with every request, so that the server stores no token. See [`Credential::inline`] for which
    /// credentials it works, and for its limits. Others are refused.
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

    /// Runs a setter, unless one failed before it.
    pub(super) fn attempt(mut self, setter: impl FnOnce(&mut Draft) -> Result<()>) -> Self {
        if self.draft.fault.is_none() {
            self.draft.fault = setter(&mut self.draft).err();
        }
        self
    }
}

impl Builder<Settings> {
    /// Checks the settings.
    ///
    /// # Errors
    /// [`InvalidSetting`](crate::Code::InvalidSetting) for the first illegal setting,
    /// [`MissingSetting`](crate::Code::MissingSetting) where there are no nodes or no credential,
    /// [`UnsupportedEngine`](crate::Code::UnsupportedEngine) for a provider without a server.
    pub fn build(self) -> Result<Settings> {
        self.draft.finish()
    }
}

impl<T: FromSettings> Builder<T> {
    /// The settings of the environment for a provider: `OPENBAO_…` or `HASHICORP_…`, else `BAO_…`,
    /// else `VAULT_…`; [`config`](crate::config) lists them.
    pub fn from_env(provider: Provider) -> Self {
        Self::from_lookup(provider, T::variable)
    }

    /// Checks the settings and makes the client. Sends nothing.
    ///
    /// # Errors
    /// [`MissingSetting`](crate::Code::MissingSetting),
    /// [`InvalidSetting`](crate::Code::InvalidSetting); each names the setting.
    pub fn build(self) -> Result<T> {
        T::from_settings(self.draft.finish()?)
    }
}
