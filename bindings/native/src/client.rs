//! The Rust client, which runs the core client on the native host. This module has its constructors and the methods
//! that aren't about secrets, which are in [`operations`].

mod operations;
mod send;

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::config::{FromSettings, Settings};
use baokit_core::http::ApiRequest;
use baokit_core::uri::Provider;
use baokit_core::uri::tenant::TenantGuard;
use baokit_core::{Reply, Result, SecretValue};
use secrecy::SecretString;

use crate::boxed;
use crate::host::NativeHost;
use crate::keep::{AbortOnDrop, keep_token_alive};
use crate::kv2::Kv2;
pub use send::Request;

/// The operator API. See [`Client::sys`] and each method for examples.
pub type Sys<'a> = baokit_core::Sys<'a, NativeHost>;

/// A transit key with its options, which borrows the client. See [`Client::transit`].
/// [`TransitKey`](crate::TransitKey) owns its client instead.
pub type Transit<'a> = baokit_core::Transit<'a, NativeHost>;

/// A builder for a [`Client`]. See [`baokit_core::config::Builder`] for the settings.
///
/// ```
/// use std::time::Duration;
///
/// # fn main() -> baokit::Result<()> {
/// let client = baokit::Client::builder()
///     .url("https://openbao.internal:8200")
///     .kubernetes("app")
///     .allowed_mounts(["secret"])
///     .timeout(Duration::from_secs(10))
///     .build()?;
/// assert_eq!(client.settings().nodes().len(), 1);
/// # Ok(())
/// # }
/// ```
pub type Builder = baokit_core::config::Builder<Client>;

/// A client for one OpenBao cluster. Clones share the token, connections and limits.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let server = baokit_devserver::DevServer::start().await?;
/// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
/// # let client = builder.allowed_mounts(["secret"]).build()?;
/// let client = client.clone(); // shares everything
/// client.write("openbao+kv2://secret/app/api#token", "value").await?;
/// let task = tokio::spawn(async move { client.read("openbao+kv2://secret/app/api#token").await });
/// assert_eq!(task.await??.expose_str()?, "value");
/// # Ok(())
/// # }
/// ```
///
/// Create one with [`Client::from_env`] or [`Client::builder`]. The main operations are listed first. The others come
/// from [`baokit_core::Client`] through `Deref`.
#[derive(Clone)]
pub struct Client(Arc<Shared>);

#[derive(Clone)]
struct Shared {
    core: Arc<baokit_core::Client<NativeHost>>,
    /// The task of `keep_token_alive`, which ends with the last clone.
    #[cfg_attr(not(feature = "service"), expect(dead_code, reason = "dropping it stops the task"))]
    token_upkeep: Option<Arc<AbortOnDrop>>,
}

impl Client {
    pub(crate) fn from_parts(
        core: Arc<baokit_core::Client<NativeHost>>,
        token_upkeep: Option<Arc<AbortOnDrop>>,
    ) -> Self {
        Self(Arc::new(Shared { core, token_upkeep }))
    }

    /// Returns a clone that runs its operations on `core`.
    fn with_core(&self, core: baokit_core::Client<NativeHost>) -> Self {
        Self(Arc::new(Shared { core: Arc::new(core), ..Shared::clone(&self.0) }))
    }

    pub(crate) fn core(&self) -> &Arc<baokit_core::Client<NativeHost>> {
        &self.0.core
    }

    #[cfg(feature = "service")]
    pub(crate) fn token_upkeep(&self) -> Option<Arc<AbortOnDrop>> {
        self.0.token_upkeep.clone()
    }

    /// Creates a client from environment variables: `OPENBAO_URL` and `OPENBAO_TOKEN` (or `OPENBAO_ROLE_ID` and
    /// `OPENBAO_SECRET_ID`), falling back to the prefixes `BAO_` and `VAULT_`, and `TENANT_ALLOWED_MOUNTS`.
    /// [`baokit_core::config`] lists all variables with their units, defaults and bounds.
    ///
    /// Sends no request: the client logs in on its first operation.
    ///
    /// Cloudflare Workers have no process environment. There, use `Client::from_worker_env(&env)` instead.
    ///
    /// ```
    /// match baokit::Client::from_env() {
    ///     Ok(client) => println!("{} nodes", client.settings().nodes().len()),
    ///     Err(error) => eprintln!("{error}"), // MISSING_SETTING: OPENBAO_URL: …
    /// }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::MissingSetting`] or [`crate::Code::InvalidSetting`], with the name of the variable.
    #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
    pub fn from_env() -> Result<Self> {
        Self::builder_from_env().build()
    }

    /// Returns a builder initialized from the environment, whose settings can be extended or overridden in code.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// let client = baokit::Client::builder_from_env()
    ///     .url("https://openbao.internal:8200")
    ///     .kubernetes("app") // overrides a token or AppRole from the environment
    ///     .timeout(Duration::from_secs(10))
    ///     .build();
    /// # let _ = client;
    /// ```
    #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
    pub fn builder_from_env() -> Builder {
        Builder::from_env(Provider::OpenBao)
    }

    /// Returns a [`Builder`] for configuring a client in code. It also sets the login, such as [`Builder::app_role`];
    /// the client logs in on its first operation. Set [`Builder::allowed_mounts`] too, or every URI is rejected.
    #[doc(alias("login", "connect"))]
    pub fn builder() -> Builder {
        Builder::new(Provider::OpenBao)
    }

    /// Creates a client that calls a Secrets API instead of OpenBao, for applications without an OpenBao token. `token`
    /// returns an access token. It is called on the first operation, and again whenever the service rejects the token.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> baokit::Result<()> {
    /// let client = baokit::Client::via_secrets_api("https://crud.example", async || std::env::var("ACCESS_TOKEN"))?;
    /// # if false {
    /// let token = client.read("openbao+kv2://secret/app/api#token").await?;
    /// # let _ = token;
    /// # }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Use [`Builder::secrets_api`] for more settings, such as a DPoP key. `docs/secrets-api.md` in the repository
    /// lists the supported operations; others fail with [`NotSupported`](crate::Code::NotSupported).
    ///
    /// # Errors
    /// [`crate::Code::InvalidSetting`] if the URL is neither `https` nor local.
    pub fn via_secrets_api<F, S, E>(url: impl AsRef<str>, token: impl Fn() -> F + Send + Sync + 'static) -> Result<Self>
    where
        F: Future<Output = Result<S, E>> + Send + 'static,
        S: Into<SecretString>,
        E: fmt::Display,
    {
        Self::builder().secrets_api(url).token_from(token).build()
    }

    /// Creates a client from `settings` and logs their warnings.
    ///
    /// ```
    /// use baokit::{Client, Credential, Provider, Settings};
    ///
    /// # fn main() -> baokit::Result<()> {
    /// let settings = Settings::builder(Provider::OpenBao)
    ///     .urls(["https://openbao.internal:8200"])
    ///     .credential(Credential::token("hvs.example"))
    ///     .build()?;
    /// let client = Client::new(settings)?;
    /// assert!(client.settings().warnings().is_empty());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`crate::Code::InvalidSetting`] if a certificate or key is unreadable or invalid;
    /// [`crate::Code::NoRuntime`] with `keep_token_alive` outside a tokio runtime.
    pub fn new(settings: Settings) -> Result<Self> {
        Self::with_host(settings, NativeHost::new)
    }

    /// Like [`Client::new`], but an AWS login signs with `keys`, if given. It is public for the Python binding.
    #[cfg(all(feature = "aws", not(target_family = "wasm")))]
    #[doc(hidden)]
    pub fn with_aws_keys(settings: Settings, keys: Option<Arc<baokit_core::identity::AwsCredentials>>) -> Result<Self> {
        Self::with_host(settings, |settings| Ok(NativeHost::new(settings)?.with_aws_keys(keys)))
    }

    fn with_host(settings: Settings, host: impl FnOnce(&Settings) -> Result<NativeHost>) -> Result<Self> {
        for warning in settings.warnings() {
            tracing::warn!(code = warning.code().as_str(), "{}", warning.text());
        }
        let host = host(&settings)?;
        let core = Arc::new(baokit_core::Client::new(host, settings));
        let token_upkeep = core.settings().keeps_token_alive().then(|| keep_token_alive(core.clone())).transpose()?;
        Ok(Self::from_parts(core, token_upkeep.map(Arc::new)))
    }

    /// Returns a clone whose operations have `timeout` as their deadline, including logins, waits and retries. The
    /// maximum is one day. The clone shares everything else and reports the same settings.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/app#token", "value").await?;
    /// use std::time::Duration;
    ///
    /// let token = client.timeout(Duration::from_secs(2)).read("openbao+kv2://secret/app#token").await?;
    /// assert_eq!(token.expose_str()?, "value");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn timeout(&self, timeout: Duration) -> Self {
        self.with_core(self.core().timeout(timeout))
    }

    /// Returns a clone whose writes, patches and rotations accept a string that contains `[redacted]` or is `**********`,
    /// also through [`Client::kv2`]. Use it for data that doesn't come from your own structs, such as a user's input or a
    /// copy of another secret.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// let uri = "openbao+kv2://secret/app/logs#mask";
    /// assert!(client.write(uri, "[redacted]").await.is_err());
    /// client.allow_redacted_text().write(uri, "[redacted]").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn allow_redacted_text(&self) -> Self {
        self.with_core(self.core().allow_redacted_text())
    }

    /// Returns a clone whose searches restart the timeout for each page. It is public for the `baokit` command, and
    /// isn't part of the stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn with_timeout_per_page(&self) -> Self {
        self.with_core(self.core().with_timeout_per_page())
    }

    /// Returns `true` if a clone, a call, a handle or a background task can still use the client. It is public for
    /// Python's garbage collector.
    #[cfg(not(target_family = "wasm"))]
    #[doc(hidden)]
    #[must_use]
    pub fn is_shared(&self) -> bool {
        // Check from the outside in: another thread can turn an outer reference into an inner one.
        Arc::strong_count(&self.0) > 1 || Arc::strong_count(self.core()) > 1 || self.host().is_shared()
    }

    /// See [`baokit_core::Client::with_tenant`].
    #[doc(hidden)]
    #[must_use]
    pub fn with_tenant(&self, tenant: TenantGuard) -> Self {
        self.with_core(self.core().with_tenant(tenant))
    }

    /// Returns a handle to the KVv2 engine at `mount`, bypassing URIs and the tenant guard. Sends no request: with an
    /// invalid mount, the first call fails with [`IllegalSegment`](crate::Code::IllegalSegment).
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// let secrets = client.kv2("secret");
    /// secrets.write("app/api", serde_json::json!({"token": "one"})).await?;
    /// assert_eq!(secrets.read("app/api").await?.version(), 1);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn kv2(&self, mount: impl Into<String>) -> Kv2 {
        Kv2::new(self.clone(), mount.into())
    }

    /// Calls an endpoint that baokit has no method for, with the usual failover, retries and redaction. `LIST` and
    /// `SCAN` are valid methods, as in OpenBao.
    ///
    /// Returns the whole JSON document, including any lease. A text response such as PEM becomes a string, and an empty
    /// one null. For a deleted version, the document's `data` is null. Writes aren't retried after an attempt that may
    /// have been executed. [`Client::send`] also returns the status and headers, and has more options.
    ///
    /// Since OpenBao 2.7, reads see this client's earlier writes. Older servers don't report how current a node is, so
    /// a standby may return stale data for about 0.1 s after a write. The secret operations detect this.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.sys().enable_mount("database", &baokit::sys::MountConfig::new("kv")).await?;
    /// # client.request("POST", "database/creds/app", Some(serde_json::json!({"username": "v-1"}).into())).await?;
    /// let user = client.request("GET", "database/creds/app", None).await?;
    /// println!("{} for {} s", user.expose()["data"]["username"], user.lease_duration());
    /// if let Some(lease) = user.lease_id() {
    ///     client.sys().renew_lease(lease, None).await?;
    ///     client.sys().revoke_lease(lease).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`IllegalSegment`](crate::Code::IllegalSegment) for a path that a server or proxy could interpret differently;
    /// [`NotSupported`](crate::Code::NotSupported) for a method other than `GET`, `HEAD`, `LIST`, `SCAN`, `POST`,
    /// `PUT`, `PATCH` and `DELETE`; [`Indeterminate`](crate::Code::Indeterminate) if a write was sent but got no
    /// response; [`NotFound`](crate::Code::NotFound), [`PermissionDenied`](crate::Code::PermissionDenied) or
    /// [`RequestRejected`](crate::Code::RequestRejected), depending on OpenBao's response.
    pub async fn request(&self, method: &str, path: &str, body: Option<SecretValue>) -> Result<Reply> {
        boxed::request(self.core(), method, path, body.as_ref()).await.map(Reply::from)
    }

    /// Sends a request to OpenBao's API and returns the status, headers and body, with the usual failover, retries,
    /// deadline and redaction. Set options on the returned [`Request`] before awaiting it.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// let mounts = client.send("GET", "sys/mounts").await?;
    /// assert_eq!((mounts.status(), mounts.header_value("content-type")), (200, Some("application/json")));
    ///
    /// let absent = client.send("GET", "secret/data/absent").as_received().await?; // no error for a 404
    /// assert_eq!(absent.status(), 404);
    /// # Ok(())
    /// # }
    /// ```
    pub fn send(&self, method: impl Into<String>, path: impl Into<String>) -> Request {
        Request { client: self.clone(), request: ApiRequest::new(method, path) }
    }

    /// Closes the client and its connections, and wipes its token and credential. Later operations of all its clones
    /// fail with [`ClientClosed`](crate::Code::ClientClosed). [`baokit_core::Client::close`] describes what happens to
    /// operations in flight; the connections stay open until their requests end.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let client = baokit::Client::builder().url(server.url()).token(server.root_token()).build()?;
    /// client.close();
    /// assert_eq!(client.lookup_self().await.unwrap_err().code(), baokit::Code::ClientClosed);
    /// # Ok(())
    /// # }
    /// ```
    pub fn close(&self) {
        self.core().close();
        self.host().disconnect();
    }

    /// Revokes the client's token, if it has one, and closes the client like [`Client::close`].
    ///
    /// A direct client first loads its token from a file or function, if it has yet to do so. If the token may be
    /// shared, use [`Client::log_out`].
    ///
    /// # Errors
    /// Those of [`baokit_core::Client::revoke_self`]. The client is closed anyway.
    pub async fn revoke_self(&self) -> Result<()> {
        let result = boxed::revoke_self(self.core()).await;
        self.host().disconnect();
        result
    }

    /// Closes the client like [`Client::close`], and first revokes the token if it came from a login.
    ///
    /// # Errors
    /// Those of [`baokit_core::Client::log_out`]. The client is closed anyway.
    pub async fn log_out(&self) -> Result<()> {
        let result = boxed::log_out(self.core()).await;
        self.host().disconnect();
        result
    }
}

impl Deref for Client {
    type Target = baokit_core::Client<NativeHost>;

    fn deref(&self) -> &Self::Target {
        self.core()
    }
}

impl FromSettings for Client {
    fn from_settings(settings: Settings) -> Result<Self> {
        Self::new(settings)
    }

    /// Reads an environment variable. Non-Unicode values are converted lossily, so that they are rejected instead of
    /// treated as unset: no setting accepts the replacement character.
    fn variable(name: &str) -> Option<String> {
        // Avoid a copy: the value may be a credential, and the caller zeroizes only what is returned.
        let value = std::env::var_os(name)?;
        Some(value.into_string().unwrap_or_else(|value| value.to_string_lossy().into_owned()))
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("nodes", &self.settings().nodes()).finish_non_exhaustive()
    }
}
