//! The settings of a client, from the environment or from code.
//!
//! This module doesn't read the environment itself. It takes a lookup function, which may read the process
//! environment, a Worker's bindings or a map in a test:
//!
//! ```
//! # use baokit_core as baokit;
//! use std::collections::HashMap;
//! use baokit::{config::Settings, uri::Provider};
//!
//! # fn main() -> baokit_core::Result<()> {
//! let environment = HashMap::from([
//!     ("OPENBAO_URL", "https://openbao-1.internal:8200, https://openbao-2.internal:8200"),
//!     ("VAULT_TOKEN", "hvs.example"),
//!     ("TENANT_ALLOWED_MOUNTS", "secret"),
//! ]);
//! let lookup = |key: &str| environment.get(key).map(|value| value.to_string());
//! let settings = Settings::from_lookup(Provider::OpenBao, lookup)?;
//! assert_eq!(settings.nodes().len(), 2);
//! # Ok(())
//! # }
//! ```
//!
//! [`Builder`] describes each setting with its default and limits. The repository's page `docs/settings.md` lists the
//! variables.

mod builder;
mod cache;
mod consistency;
mod credential;
mod dpop_key;
mod draft;
mod file_name;
mod headers;
mod login;
mod lookup;
mod options;
mod origin;
#[doc(hidden)]
pub mod parse;
mod proxy;
#[doc(hidden)]
pub mod realm;
#[doc(hidden)]
pub mod table;
mod warning;

use std::fmt;
use std::time::Duration;

use secrecy::SecretString;
use serde_json::Value;

pub use self::builder::{Builder, FromSettings, SettingsBuilder};
pub use self::cache::CacheConfig;
pub use self::consistency::Consistency;
pub use self::credential::{ComputedLogin, Credential, JwtSource, LoginRequest, SERVICE_ACCOUNT_TOKEN};
pub use self::dpop_key::DpopKey;
pub(crate) use self::draft::{DAY, invalid};
pub(crate) use self::file_name::redacted_path;
#[doc(hidden)]
pub use self::file_name::{credential_file_name, quotable_path};
#[doc(hidden)]
pub use self::login::precedence_table;
#[doc(hidden)]
pub use self::lookup::VariableNames;
pub use self::origin::{Origin, Scheme};
pub use self::proxy::Proxy;
use self::table::SETTINGS;
pub use self::warning::{Warning, WarningCode};
use crate::error::Result;
use crate::http::Header;
pub use crate::login::{MAX_CREDENTIAL, TokenFunction};
use crate::secret::json_object;
use crate::uri::tenant::{TenantGuard, TenantPrefix};
use crate::uri::{ParseOptions, Provider};

/// The maximum number of nodes.
pub const MAX_NODES: usize = 64;
const MAX_POOL_SIZE: usize = 10_000;

/// The validated settings of one client. [`Settings::from_lookup`] or a [`SettingsBuilder`] creates them, and they
/// can't be changed afterwards. `Debug` shows no credential.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::{Credential, Settings};
/// use baokit::uri::Provider;
///
/// # fn main() -> baokit_core::Result<()> {
/// let settings = Settings::builder(Provider::OpenBao)
///     .urls(["https://openbao.internal:8200"])
///     .credential(Credential::token("hvs.example"))
///     .build()?;
/// assert_eq!((settings.deadline().as_secs(), settings.pool_size(), settings.max_concurrent()), (30, 50, 50));
/// assert_eq!(settings.describe()["credential"], "token"); // only the kind, never the value
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Settings {
    nodes: Vec<Origin>,
    credential: Option<Credential>,
    credential_kind: &'static str,
    tenant: TenantGuard,
    values: Values,
    warnings: Vec<Warning>,
}

/// The provider and the simple settings: each has a default, and is copied from the builder into [`Settings`].
#[derive(Clone, Debug)]
struct Values {
    provider: Provider,
    namespace: Option<String>,
    consistency: Option<Consistency>,
    is_for_page: bool,
    tls: Tls,
    proxy: Option<Proxy>,
    headers: Vec<Header>,
    deadline: Duration,
    renewal_threshold: Duration,
    pool_size: Option<usize>,
    max_concurrent: usize,
    accept_legacy: bool,
    keep_token_alive: bool,
    is_via_secrets_api: bool,
    dpop_key: Option<DpopKey>,
    cache: Option<CacheConfig>,
    sources: Sources,
}

/// The variables or parameters that some settings came from. It is public for the `baokit` command, and isn't part of
/// the stable API.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Sources {
    pub address: Option<String>,
    pub namespace: Option<String>,
    pub timeout: Option<String>,
    pub credential_file: Option<String>,
}

impl Values {
    fn new(provider: Provider) -> Self {
        Self {
            provider,
            namespace: None,
            consistency: None,
            is_for_page: false,
            tls: Tls::default(),
            proxy: None,
            headers: Vec::new(),
            deadline: Duration::from_secs(30),
            renewal_threshold: Duration::from_secs(600),
            pool_size: None,
            max_concurrent: 50,
            accept_legacy: false,
            keep_token_alive: false,
            is_via_secrets_api: false,
            dpop_key: None,
            cache: None,
            sources: Sources::default(),
        }
    }
}

impl Settings {
    /// Reads the settings with `lookup`, which returns the value of a variable.
    ///
    /// # Errors
    /// [`Code::MissingSetting`](crate::Code::MissingSetting) and
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting), which name the key, and
    /// [`Code::UnsupportedEngine`](crate::Code::UnsupportedEngine) for a provider without a server.
    pub fn from_lookup(provider: Provider, lookup: impl Fn(&str) -> Option<String>) -> Result<Self> {
        SettingsBuilder::from_lookup(provider, lookup).build()
    }

    /// Creates a builder with default values and no nodes or credential.
    pub fn builder(provider: Provider) -> SettingsBuilder {
        SettingsBuilder::new(provider)
    }

    /// The provider whose secrets the client reads.
    #[must_use]
    pub fn provider(&self) -> Provider {
        self.values.provider
    }

    /// The nodes in the order given, without duplicates. Never empty.
    #[must_use]
    pub fn nodes(&self) -> &[Origin] {
        &self.nodes
    }

    /// The credential used to log in. Returns `None` once these settings belong to a client. The client takes the only
    /// copy of the credential, so that closing the client wipes it.
    #[must_use]
    pub fn credential(&self) -> Option<&Credential> {
        self.credential.as_ref()
    }

    pub(crate) fn take_credential(&mut self) -> Option<Credential> {
        self.credential.take()
    }

    /// The namespace, without leading or trailing slashes; `None` for the root namespace.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        self.values.namespace.as_deref()
    }

    /// Which changes a read is guaranteed to see.
    #[must_use]
    pub fn consistency(&self) -> Consistency {
        self.values.consistency.unwrap_or_default()
    }

    /// Adapts the settings for a web page whose origin differs from the server's. Such a page [can't
    /// send](crate::http::Request::from_page) the headers that direct a read to the leader. The consistency becomes
    /// [`Consistency::Session`].
    ///
    /// # Errors
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting) if [`Consistency::Leader`] was set explicitly.
    pub fn for_page(mut self) -> Result<Self> {
        self.values.is_for_page = true;
        match self.values.consistency.replace(Consistency::Session) {
            Some(Consistency::Leader) => Err(draft::invalid(
                "consistency",
                "OpenBao's CORS rules don't allow a web page the headers that leader needs; use session, and strong \
                 for single reads",
            )),
            _ => Ok(self),
        }
    }

    /// Returns `true` if the client runs in a cross-origin web page; see [`Settings::for_page`].
    pub(crate) fn is_for_page(&self) -> bool {
        self.values.is_for_page
    }

    pub(crate) fn headers(&self) -> &[Header] {
        &self.values.headers
    }

    /// The TLS settings.
    #[must_use]
    pub fn tls(&self) -> &Tls {
        &self.values.tls
    }

    /// The HTTP proxy for connections to the nodes, if set. Hosts use no other proxy.
    #[must_use]
    pub fn proxy(&self) -> Option<&Proxy> {
        self.values.proxy.as_ref()
    }

    /// Returns the name of the first setting that changes how connections are opened: a Unix socket, a proxy, or a TLS
    /// setting if a node uses `https`. A host that can't control its connections, such as a browser, must reject that
    /// setting instead of ignoring it.
    #[must_use]
    pub fn connection_setting(&self) -> Option<&str> {
        let tls = self.tls();
        if self.nodes.iter().any(|node| node.socket().is_some()) {
            Some("url, or *_URL, *_ADDR: a Unix socket")
        } else if self.proxy().is_some() {
            Some("proxy, or *_PROXY_ADDR, *_HTTP_PROXY")
        } else if self.nodes.iter().all(|node| node.scheme() != Scheme::Https) {
            None
        } else if tls.own_ca().is_some() {
            Some(tls.ca_setting())
        } else if tls.client().is_some() {
            Some(tls.client_settings().0)
        } else if tls.server_name().is_some() {
            Some("tls_server_name, or *_TLS_SERVER_NAME")
        } else {
            (!tls.verify()).then_some("verify_tls, or *_VERIFY_SSL, *_SKIP_VERIFY")
        }
    }

    /// The timeout of a whole operation, including retries and logins.
    #[must_use]
    pub fn deadline(&self) -> Duration {
        self.values.deadline
    }

    /// How long before its expiry a token is renewed. The client caps this at a third of the token's lease.
    #[must_use]
    pub fn renewal_threshold(&self) -> Duration {
        self.values.renewal_threshold
    }

    /// Whether the host runs `Client::keep_token_alive` in the background.
    #[must_use]
    pub fn keeps_token_alive(&self) -> bool {
        self.values.keep_token_alive
    }

    /// How many idle connections a host keeps for each node.
    #[must_use]
    pub fn pool_size(&self) -> usize {
        self.values.pool_size.unwrap_or(self.max_concurrent().min(MAX_POOL_SIZE))
    }

    /// Whether the pool size was set explicitly. A host that has no connection pool of its own uses this to warn that
    /// the setting is ignored.
    #[must_use]
    pub fn has_pool_size(&self) -> bool {
        self.values.pool_size.is_some()
    }

    /// The maximum number of concurrent operations.
    #[must_use]
    pub fn max_concurrent(&self) -> usize {
        self.values.max_concurrent
    }

    /// The tenant and its mounts.
    #[must_use]
    pub fn tenant(&self) -> &TenantGuard {
        &self.tenant
    }

    #[doc(hidden)]
    #[must_use]
    pub fn sources(&self) -> &Sources {
        &self.values.sources
    }

    pub(crate) fn with_tenant(&self, tenant: TenantGuard) -> Self {
        Self { tenant, ..self.clone() }
    }

    /// Whether URIs with duplicate slashes or surrounding whitespace are accepted.
    #[must_use]
    pub fn accept_legacy(&self) -> bool {
        self.values.accept_legacy
    }

    /// Whether the client calls a Secrets API instead of OpenBao.
    #[must_use]
    pub fn is_via_secrets_api(&self) -> bool {
        self.values.is_via_secrets_api
    }

    /// The DPoP key that access tokens are bound to, if any. The host signs with it.
    #[must_use]
    pub fn dpop_key(&self) -> Option<&DpopKey> {
        self.values.dpop_key.as_ref()
    }

    /// The cache settings, if the cache is enabled.
    #[must_use]
    pub fn cache(&self) -> Option<&CacheConfig> {
        self.values.cache.as_ref()
    }

    /// Parses a prefix using these settings, and checks that the tenant guard allows its mount.
    ///
    /// # Errors
    /// The errors of [`ParseOptions::parse_prefix`], and
    /// [`Code::TenantMountMismatch`](crate::Code::TenantMountMismatch).
    pub fn admit_prefix(&self, text: &str) -> Result<TenantPrefix> {
        let prefix = ParseOptions::new().accept_legacy(self.values.accept_legacy).parse_prefix(text)?;
        self.tenant.admit_prefix(prefix)
    }

    /// Warnings about settings that are probably mistakes. The host logs them once for each client.
    #[must_use]
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }

    /// Returns the settings as a JSON object, for diagnostics. Only the kind of the credential is included. The fields
    /// match `tests/vectors/config.json`, and durations are in seconds.
    #[must_use]
    pub fn describe(&self) -> Value {
        let file = |pem: &Pem, show: fn(&str) -> &str| match pem {
            Pem::File(path) => Value::from(show(path)),
            Pem::Text(_) => Value::from("[text]"),
        };
        let client = self.tls().client();
        let client = client.map(|it| vec![file(&it.certificate, redacted_path), file(&it.key, redacted_path)]);
        // These fields have no getter of their own in `SETTINGS`, so they are computed here.
        let derived = [
            ("nodes", self.nodes.iter().map(Origin::as_str).collect()),
            ("credential", self.credential_kind.into()),
            ("ca", self.tls().ca().map(|ca| file(ca, |path| path)).into()),
            ("client_certificate", client.into()),
            ("warnings", self.warnings.iter().map(|warning| warning.code().as_str()).collect::<Value>()),
        ];
        json_object(SETTINGS.iter().filter_map(|setting| Some((setting.name, setting.get?(self)))).chain(derived))
            .into()
    }
}

/// Returns the duration in seconds, as the closest float. It avoids `as_secs_f64`, which rounds twice and turns 1.14 s
/// into 1.1400000000000001.
fn seconds_to_json(duration: Duration) -> Value {
    (duration.as_nanos() as f64 / 1e9).into()
}

/// The TLS settings for connections to the nodes. A host that can't control TLS, such as a browser, must reject these
/// settings instead of ignoring them.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::{Credential, Pem, Settings};
/// use baokit::uri::Provider;
///
/// # fn main() -> baokit_core::Result<()> {
/// let settings = Settings::builder(Provider::OpenBao)
///     .urls(["https://openbao.internal:8200"])
///     .credential(Credential::token("hvs.example"))
///     .ca(Pem::File("/etc/ssl/openbao-ca.pem".to_owned()))
///     .build()?;
/// assert!(settings.tls().verify() && settings.tls().ca().is_some() && settings.tls().client().is_none());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Tls {
    ca: Option<Pem>,
    client: Option<ClientCertificate>,
    verify: bool,
    server_name: Option<String>,
    ca_setting: String,
    client_settings: (String, String),
}

/// By default, the server is verified with the system's CAs, and there is no client certificate.
impl Default for Tls {
    fn default() -> Self {
        let (ca_setting, client_settings) = Default::default();
        Self { ca: None, client: None, verify: true, server_name: None, ca_setting, client_settings }
    }
}

impl Tls {
    /// The private CA that signs the nodes' certificates, if any. A [`Pem::File`] may also be a directory, in which
    /// case all CAs in its files are trusted.
    #[must_use]
    pub fn ca(&self) -> Option<&Pem> {
        self.ca.as_ref()
    }

    /// Like [`Tls::ca`], but ignores the system-wide variables `REQUESTS_CA_BUNDLE` and `SSL_CERT_FILE`. For hosts
    /// whose platform has its own trust store.
    #[must_use]
    pub fn own_ca(&self) -> Option<&Pem> {
        self.ca().filter(|_| !["REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"].contains(&self.ca_setting()))
    }

    /// The client certificate, if any.
    #[must_use]
    pub fn client(&self) -> Option<&ClientCertificate> {
        self.client.as_ref()
    }

    /// Whether the nodes' certificates are verified.
    #[must_use]
    pub fn verify(&self) -> bool {
        self.verify
    }

    /// The server name for SNI and certificate verification, if it differs from the host in the URL.
    #[must_use]
    pub fn server_name(&self) -> Option<&str> {
        self.server_name.as_deref()
    }

    /// The setting that [`Tls::ca`] came from, such as `SSL_CERT_FILE` or `ca_pem`, for error messages.
    #[must_use]
    pub fn ca_setting(&self) -> &str {
        &self.ca_setting
    }

    /// The names of the settings that supplied the certificate and key of [`Tls::client`]. The names are equal if one
    /// setting supplied both.
    #[must_use]
    pub fn client_settings(&self) -> (&str, &str) {
        (&self.client_settings.0, &self.client_settings.1)
    }
}

/// A client certificate and its private key.
#[derive(Clone, Debug)]
pub struct ClientCertificate {
    /// The certificate, with its intermediates.
    pub certificate: Pem,
    /// The private key.
    pub key: Pem,
}

/// A source of PEM data.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::Pem;
///
/// let file = Pem::File("/etc/ssl/openbao-ca.pem".to_owned());
/// let text = Pem::Text("-----BEGIN PRIVATE KEY-----\n…".into());
/// assert_eq!(format!("{file:?} {text:?}"), r#"File("/etc/ssl/openbao-ca.pem") Text([redacted])"#);
/// ```
#[derive(Clone)]
pub enum Pem {
    /// The path of a file, which the host reads. For a CA, it may also be a directory.
    File(String),
    /// Inline PEM data.
    Text(SecretString),
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "File({:?})", redacted_path(path)),
            Self::Text(_) => f.write_str("Text([redacted])"),
        }
    }
}
