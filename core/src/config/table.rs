//! The table of all client settings. It drives the lookup of environment variables, the options of all languages,
//! [`Settings::describe`] and `docs/settings.md`.
//!
//! It is public for the bindings and for `tests/docs`, and isn't part of the stable API.

use serde_json::Value;

use self::DefaultValue::{Literal, Words};
use self::Group::{Cache, Cluster, Internal, Load, Login, Tenant, Tls};
use self::Kind::{Bool, Choice, Count, List, Map, Path, Seconds, Text};
use super::draft::Draft;
use super::lookup::{self, RawSetting, Variables};
use super::origin::parse_host;
use super::{Consistency, MAX_POOL_SIZE, Proxy, Settings, login, parse, seconds_to_json};
use crate::error::Result;
use crate::identity;

const AUTH_METHODS: &[&str] = &["approle", "aws", "cert", "jwt", "kubernetes", "ldap", "token", "userpass", "none"];

/// All settings, in the order in which they are applied. If several are invalid, the first is reported.
#[rustfmt::skip]
pub const SETTINGS: &[Setting] = &[
    Setting::new("provider", Cluster, Text)
        .doc("The kind of server: `openbao+kv2`, or `hashicorp+kv2` for Vault")
        .note("In Rust: `Builder::new(Provider::HashiCorp)`")
        .default(Words("`openbao+kv2`"))
        .getter(|settings| settings.provider().as_str().into()),
    // Setting `secrets_api` resets the login settings, so this row must come before all credentials.
    Setting::new("secrets_api", Internal, Text).setter(|draft, raw| draft.put_secrets_api(&raw.value)),
    Setting::new("url", Cluster, Text)
        .doc("The address of a node or load balancer: `https://host:port`, with a path prefix behind a reverse proxy, \
              or `unix:///path`")
        .variables(&["*_URL", "*_AGENT_ADDR", "*_ADDR"])
        .note("A variable may list a cluster's nodes, comma-separated. `OPENBAO_AGENT_ADDR` is an agent or proxy \
               that adds its own token; it overrides all addresses except `OPENBAO_URL`")
        .default(Words("required"))
        .reader(lookup::read_urls)
        .setter(|draft, raw| draft.put_urls(&raw.key, [raw.value.as_str()].into_iter())),
    Setting::new("urls", Cluster, List).doc("The addresses of up to 64 nodes of one cluster, instead of `url`"),
    Setting::new("token", Login, Text)
        .doc("The token. An AppRole takes precedence")
        .variables(&["*_TOKEN"])
        .credential()
        .setter(|draft, raw| draft.login.put("token", raw)),
    Setting::new("role_id", Login, Text)
        .doc("The AppRole role ID")
        .variables(&["*_ROLE_ID"])
        .credential()
        .setter(|draft, raw| draft.login.put("role_id", raw)),
    Setting::new("secret_id", Login, Text)
        .doc("The AppRole secret ID")
        .variables(&["*_SECRET_ID"])
        .credential()
        .setter(|draft, raw| draft.login.put("secret_id", raw)),
    Setting::new("secret_id_file", Login, Path)
        .doc("A file with the AppRole secret ID, which is read for each login")
        .variables(&["*_SECRET_ID_FILE"])
        .own_prefix_only()
        .credential()
        .setter(|draft, raw| draft.login.put("secret_id_file", raw)),
    Setting::new("wrapped_secret_id", Login, Text)
        .doc("The token that wraps an AppRole secret ID. Requires `role_id`. Only one client can unwrap it")
        .variables(&["*_WRAPPED_SECRET_ID"])
        .own_prefix_only()
        .credential()
        .setter(|draft, raw| draft.login.put("wrapped_secret_id", raw)),
    Setting::new("wrapped_secret_id_file", Login, Path)
        .doc("A file with the token that wraps an AppRole secret ID, which is read for the first login")
        .variables(&["*_WRAPPED_SECRET_ID_FILE"])
        .own_prefix_only()
        .credential()
        .setter(|draft, raw| draft.login.put("wrapped_secret_id_file", raw)),
    Setting::new("auth_method", Login, Choice(AUTH_METHODS))
        .doc("The login method: `approle` (secret ID optional), `aws`, `cert`, `jwt`, `kubernetes`, `ldap`, `token`, \
              `userpass`, or `none` for an agent that adds its own token")
        .variables(&["*_AUTH_METHOD"])
        .default(Words("inferred from the other settings"))
        .setter(|draft, raw| draft.login.put("auth_method", raw)),
    Setting::new("auth_role", Login, Text)
        .doc("The role for `aws`, `cert`, `jwt` and `kubernetes`, or the role that `wrapped_secret_id` must belong to")
        .variables(&["*_AUTH_ROLE"])
        .setter(|draft, raw| draft.login.put("auth_role", raw)),
    Setting::new("auth_mount", Login, Text)
        .doc("The auth method's mount path, with or without `auth/`")
        .variables(&["*_AUTH_MOUNT", "*_AUTH_PATH"])
        .default(Words("the method's name"))
        .setter(|draft, raw| draft.login.put("auth_mount", raw)),
    Setting::new("auth_namespace", Login, Text)
        .doc("The namespace to log in to")
        .variables(&["*_AUTH_NAMESPACE"])
        .default(Words("the client's namespace"))
        .setter(|draft, raw| draft.login.put("auth_namespace", raw)),
    Setting::new("token_file", Login, Path)
        .doc("The JWT file for `jwt` and `kubernetes`; without a method, a token file that an agent keeps up to date")
        .variables(&["*_TOKEN_FILE", "*_TOKEN_PATH"])
        .note("`BAO_TOKEN_PATH` and `VAULT_TOKEN_PATH` are the CLI's token file: `kubernetes` ignores them with a \
               warning, and so does `jwt` if `OPENBAO_ID_TOKEN` is set")
        .default(Words("for `kubernetes`, the pod's service account"))
        .credential()
        .setter(|draft, raw| draft.login.put("token_file", raw)),
    Setting::new("id_token", Login, Text)
        .doc("The JWT for `jwt`. Requires `auth_role`")
        .variables(&["*_ID_TOKEN"])
        .credential()
        .setter(|draft, raw| draft.login.put("id_token", raw)),
    Setting::new("identity", Login, Choice(&["github", "gcp", "azure"]))
        .doc("Logs in to `jwt` with an identity token of GitHub Actions (`github`), Google Cloud (`gcp`) or Azure's \
              managed identity (`azure`). Requires `auth_role` and `identity_audience`")
        .variables(&["*_IDENTITY"])
        .note("`github` also reads `ACTIONS_ID_TOKEN_REQUEST_URL` and `ACTIONS_ID_TOKEN_REQUEST_TOKEN`")
        .own_prefix_only()
        .reader(lookup::read_identity)
        .credential()
        .setter(|draft, raw| draft.login.put("identity", raw)),
    Setting::new("identity_audience", Login, Text)
        .doc("The identity token's audience; for Azure, the resource")
        .variables(&["*_IDENTITY_AUDIENCE"])
        .own_prefix_only()
        .setter(|draft, raw| draft.login.put("identity_audience", raw)),
    Setting::new("identity_client_id", Login, Text)
        .doc("The client ID of a user-assigned identity in Azure")
        .variables(&["*_IDENTITY_CLIENT_ID"])
        .own_prefix_only()
        .setter(|draft, raw| draft.login.put("identity_client_id", raw)),
    Setting::new("identity_url", Login, Text)
        .doc("The address of the metadata service of Google Cloud, Azure or EC2, or GitHub's endpoint. It must use HTTPS, \
              unless it is on this machine")
        .variables(&["*_IDENTITY_URL"])
        .default(Words("the platform's"))
        .own_prefix_only()
        .setter(|draft, raw| raw.parse(identity::check_url).and_then(|()| draft.login.put("identity_url", raw))),
    Setting::new("aws_region", Login, Text)
        .doc("The region of the STS endpoint that the server's `aws` method uses. `AWS_REGION` has no effect on it")
        .variables(&["*_AWS_REGION"])
        .default(Words("the global endpoint"))
        .own_prefix_only()
        .setter(|draft, raw| raw.parse(login::check_region).and_then(|()| draft.login.put("aws_region", raw))),
    Setting::new("aws_server_id", Login, Text)
        .doc("The `iam_server_id_header_value` of the server's `aws` method")
        .variables(&["*_AWS_SERVER_ID"])
        .own_prefix_only()
        .setter(|draft, raw| {
            raw.parse(login::check_header_value).and_then(|()| draft.login.put("aws_server_id", raw))
        }),
    Setting::new("username", Login, Text)
        .doc("The username for `userpass` and `ldap`")
        .variables(&["*_USERNAME"])
        .note("The variable applies only to `password_file`")
        .own_prefix_only()
        .credential()
        .setter(|draft, raw| draft.login.put("username", raw)),
    Setting::new("password", Login, Text)
        .doc("The password for `userpass` and `ldap`")
        .credential()
        .setter(|draft, raw| draft.login.put("password", raw)),
    Setting::new("password_file", Login, Path)
        .doc("A file with the password, which is read for each login")
        .variables(&["*_PASSWORD_FILE"])
        .own_prefix_only()
        .credential()
        .setter(|draft, raw| draft.login.put("password_file", raw)),
    Setting::new("inline", Login, Bool)
        .doc("Sends the credential with every request, so the server stores no token")
        .default(Words("false"))
        .setter(|draft, raw| store(&mut draft.login.inline, raw.parse(parse::boolean)?)),
    Setting::new("revoke_on_close", Login, Bool)
        .doc("Revokes the login's token when the client is closed. A token that you supply stays valid, and so does \
              that of an Agent or Proxy that replaces the client's")
        .note("In Rust and Swift: `log_out`, `logOut`")
        .default(Words("false")),
    Setting::new("keep_token_alive", Login, Bool)
        .doc("Logs in immediately, and renews the token in the background even if the client is idle")
        .variables(&["*_KEEP_TOKEN_ALIVE"])
        .default(Literal("false"))
        .setter(|draft, raw| store(&mut draft.values.keep_token_alive, raw.parse(parse::boolean)?))
        .getter(|settings| settings.keeps_token_alive().into()),
    Setting::new("namespace", Cluster, Text)
        .doc("The namespace: ASCII names separated by slashes")
        .variables(&["*_NAMESPACE"])
        .default(Words("the root namespace"))
        .setter(|draft, raw| draft.put_namespace(&raw))
        .getter(|settings| settings.namespace().into()),
    Setting::new("consistency", Cluster, Choice(&["leader", "session"]))
        .doc("With `leader`, a read sees the completed changes of all clients. With `session`, standbys serve reads, \
              which see at least what this client has changed or seen")
        .variables(&["*_CONSISTENCY"])
        .note("See [reads](reads.md). A web page of another origin uses `session`")
        .default(Literal("leader"))
        .setter(|draft, raw| store(&mut draft.values.consistency, raw.parse(Consistency::parse)?))
        .getter(|settings| settings.consistency().as_str().into()),
    Setting::new("headers", Cluster, Map)
        .doc("Headers for a gateway in front of the nodes, such as Cloudflare Access. They are treated as credentials, \
              and sent only to the configured addresses")
        .variables(&["*_HEADERS"])
        .note("As text, it is a JSON object of up to 32 strings. Headers that baokit sets, such as `X-Vault-…`, `Host` \
               and `User-Agent`, are rejected")
        .own_prefix_only()
        .setter(|draft, raw| draft.put_headers(&raw)),
    Setting::new("tls_server_name", Tls, Text)
        .doc("The name to expect in the nodes' certificates")
        .variables(&["*_TLS_SERVER_NAME"])
        .default(Words("the URL's host"))
        .setter(|draft, raw| store(&mut draft.values.tls.server_name, raw.parse(parse_host)?))
        .getter(|settings| settings.tls().server_name().into()),
    Setting::new("proxy", Tls, Text)
        .doc("An HTTP proxy: `http://host:port` or `http://user:password@host:port`")
        .variables(&["*_PROXY_ADDR", "*_HTTP_PROXY"])
        .note("`HTTP_PROXY` and `HTTPS_PROXY` are ignored")
        .setter(|draft, raw| store(&mut draft.values.proxy, Proxy::parse(&raw.value).map_err(|e| e.about(raw.key))?))
        .getter(|settings| settings.proxy().map(|proxy| proxy.address().as_str()).into()),
    Setting::new("ca_pem", Tls, Text)
        .doc("The private CA as PEM text, instead of `ca_path`")
        .setter(|draft, raw| draft.put_ca(&raw.key, raw.pem())),
    Setting::new("ca_path", Tls, Path)
        .doc("The private CA: a file or directory")
        .variables(&["*_CACERT", "*_CACERT_BYTES", "*_CAPATH", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE"])
        .note("A file has at most 16 MiB. `OPENBAO_CACERT_BYTES` contains PEM text")
        .default(Words("the system's CAs"))
        .setter(|draft, raw| draft.put_ca(&raw.key, raw.file_or_pem())),
    Setting::new("client_certificate_pem", Tls, Text)
        .doc("The client certificate, optionally with its key before or after it")
        .variables(lookup::CLIENT_CERT_VARIABLES)
        .note("`OPENBAO_CLIENT_CERT` is a path; `OPENBAO_CLIENT_CERT_BYTES` and the option are PEM text")
        .reader(lookup::read_client_certificate)
        .setter(|draft, raw| store(&mut draft.pending_certificate, raw)),
    Setting::new("client_key_pem", Tls, Text)
        .doc("The client certificate's key")
        .variables(lookup::CLIENT_KEY_VARIABLES)
        .note("`OPENBAO_CLIENT_KEY` is a path; `OPENBAO_CLIENT_KEY_BYTES` and the option are PEM text")
        .default(Words("the key in the certificate's PEM"))
        .reader(|_, _, _| Ok(())) // Read with the certificate.
        .setter(|draft, raw| draft.put_client_key(&raw)),
    Setting::new("verify_tls", Tls, Bool)
        .doc("Verifies the nodes' certificates")
        .variables(&["*_VERIFY_SSL", "*_SKIP_VERIFY"])
        .note("`OPENBAO_SKIP_VERIFY` is the inverse, and also accepts `t` and `f`")
        .default(Literal("true"))
        .setter(|draft, raw| draft.put_raw_verify_tls(&raw))
        .getter(|settings| settings.tls().verify().into()),
    Setting::new("timeout", Load, Seconds)
        .doc("The deadline for a whole operation, including login, retries and queueing")
        .variables(&["*_TIMEOUT", "*_CLIENT_TIMEOUT"])
        .note("`OPENBAO_CLIENT_TIMEOUT=0` selects the default, as in OpenBao's Go client")
        .default(Literal("30s"))
        .setter(|draft, raw| draft.put_timeout(&raw))
        .getter(|settings| seconds_to_json(settings.deadline())),
    Setting::new("pool_size", Load, Count)
        .doc("The number of idle connections kept per node, except in JavaScript, OkHttp and URLSession")
        .variables(&["*_POOL_SIZE"])
        .note("It also limits the [requests of one call](reads.md#requests-at-a-time), but not below 8")
        .default(Words("the value of `max_concurrent`"))
        .setter(|draft, raw| store(&mut draft.values.pool_size, raw.parse_count(1..=MAX_POOL_SIZE)?))
        .getter(|settings| settings.pool_size().into()),
    Setting::new("renewal_threshold", Load, Seconds)
        .doc("How long before expiry a login's token is renewed, capped at a third of its lease. A token that you \
              supply is renewed halfway through its lease instead. With 0, a supplied token is never renewed")
        .variables(&["*_TOKEN_RENEWAL_THRESHOLD"])
        .default(Literal("600s"))
        .setter(|draft, raw| draft.put_renewal_threshold(&raw.key, raw.parse(parse::seconds)?))
        .getter(|settings| seconds_to_json(settings.renewal_threshold())),
    Setting::new("max_concurrent", Load, Count)
        .doc("The maximum number of concurrent operations. Others queue until their deadline")
        .variables(&["*_MAX_CONCURRENT_OPERATIONS"])
        .note("There is also a [limit for one secret](reads.md#many-requests-for-one-secret)")
        .default(Literal("50"))
        .setter(|draft, raw| store(&mut draft.values.max_concurrent, raw.parse_count(1..=100_000)?))
        .getter(|settings| settings.max_concurrent().into()),
    Setting::new("tenant_id", Tenant, Text)
        .doc("The tenant ID shown in errors, 1 to 128 bytes")
        .variables(&["TENANT_ID"])
        .default(Literal("dev"))
        .setter(|draft, raw| store(&mut draft.tenant_id, raw.value.as_str()))
        .getter(|settings| settings.tenant().tenant().into()),
    Setting::new("allowed_mounts", Tenant, List)
        .doc("The mounts that URIs may use, including nested ones such as `team/kv`. `*`, `sys`, `auth`, `identity` \
              and `cubbyhole` are rejected")
        .variables(&["TENANT_ALLOWED_MOUNTS"])
        .note("The variable is comma-separated. For custom providers of the Secrets API: `azure:vault`, \
               `db:credentials`")
        .default(Words("none, so all URIs are rejected"))
        .reader(lookup::read_mounts)
        .getter(|settings| settings.tenant().mounts().iter().map(|mount| mount.decoded()).collect()),
    Setting::new("accept_legacy", Tenant, Bool)
        .doc("Accepts URIs with double slashes or surrounding whitespace")
        .variables(&["SECRET_URI_ACCEPT_LEGACY"])
        .note("See [URIs](uris.md#old-uris)")
        .default(Literal("false"))
        .setter(|draft, raw| store(&mut draft.values.accept_legacy, raw.parse(parse::boolean)?))
        .getter(|settings| settings.accept_legacy().into()),
    Setting::new("cache_ttl", Cache, Seconds)
        .doc("How long a secret is cached, from 1 s to a day. A cached read may miss changes by other clients")
        .default(Words("no cache"))
        .setter(|draft, raw| draft.enable_cache().put_ttl(&raw.key, raw.parse(parse::seconds)?)),
    Setting::new("cache_stale_if_error", Cache, Seconds)
        .doc("How long an expired secret may be served while the cluster is unreachable, sealed or without a leader. \
              The maximum is a day")
        .default(Words("0"))
        .setter(|draft, raw| draft.enable_cache().put_stale_if_error(&raw.key, raw.parse(parse::seconds)?)),
];

/// A row of [`SETTINGS`].
pub struct Setting {
    /// The option's name in Rust and Python.
    pub name: &'static str,
    /// The section that lists it in the docs.
    pub group: Group,
    /// The option's type.
    pub kind: Kind,
    /// The description in Markdown, for the docs and for editor tooltips.
    pub doc: &'static str,
    /// The setting's environment variables; the first that is set wins. `*` stands for each of the provider's prefixes,
    /// such as `OPENBAO`, `BAO` and `VAULT`.
    pub variables: &'static [&'static str],
    /// Extra text that appears only in `docs/settings.md`.
    pub note: &'static str,
    /// The documented default.
    pub default: DefaultValue,
    /// Whether the setting is a credential, or part of one. Setting it in code overrides credentials from the
    /// environment.
    pub is_credential: bool,
    /// Whether its variable exists only with baokit's own prefix, and not as `BAO_…` or `VAULT_…`.
    pub has_own_prefix_only: bool,
    /// Reads the variables into the draft.
    pub(super) read: ReadFn,
    /// Validates and stores a value. `None` for lists, and for options that a binding applies itself.
    pub(super) set: Option<SetFn>,
    /// Returns the value for [`Settings::describe`]. `None` if `describe` omits the setting or computes it separately.
    pub(super) get: Option<fn(&Settings) -> Value>,
}

type ReadFn = fn(&mut Draft, &Variables<'_>, &Setting) -> Result<()>;
type SetFn = fn(&mut Draft, RawSetting) -> Result<()>;

/// A section of `docs/settings.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Addresses and namespace.
    Cluster,
    /// Credentials and auth methods.
    Login,
    /// TLS and proxy.
    Tls,
    /// Timeouts and concurrency.
    Load,
    /// Tenant and URIs.
    Tenant,
    /// The cache.
    Cache,
    /// Set by a binding's own constructors, and not documented as an option.
    Internal,
}

/// The type of an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A string.
    Text,
    /// One of these strings.
    Choice(&'static [&'static str]),
    /// The path of a file or directory.
    Path,
    /// A list of strings.
    List,
    /// A map from strings to strings. In a variable or string option, it is written as a JSON object.
    Map,
    /// A boolean.
    Bool,
    /// An integer.
    Count,
    /// A duration.
    Seconds,
}

/// A default value as shown in the docs.
#[derive(Clone, Copy, Debug)]
pub enum DefaultValue {
    /// The default as a literal value for the setting's first variable. `tests/docs` checks that setting the variable
    /// to this value changes nothing.
    Literal(&'static str),
    /// A description of the default in prose.
    Words(&'static str),
}

impl Setting {
    /// Returns `true` if [`Builder::option`](super::Builder::option) accepts the setting.
    #[must_use]
    pub fn is_option(&self) -> bool {
        self.set.is_some()
    }

    /// Returns `false` if a client of a Secrets API has no use for the option, because it concerns OpenBao itself.
    #[must_use]
    pub fn applies_to_secrets_api(&self) -> bool {
        !matches!(self.group, Login | Cache | Internal)
            && !matches!(self.name, "url" | "urls" | "namespace" | "consistency" | "renewal_threshold")
    }

    /// Returns the option's name in JavaScript and Kotlin.
    #[must_use]
    pub fn camel_case_name(&self) -> String {
        let mut name = String::new();
        for word in self.name.split('_') {
            let mut letters = word.chars();
            if !name.is_empty() {
                name.extend(letters.next().map(|letter| letter.to_ascii_uppercase()));
            }
            name.extend(letters);
        }
        name
    }

    const fn new(name: &'static str, group: Group, kind: Kind) -> Self {
        Self {
            name,
            group,
            kind,
            doc: "",
            variables: &[],
            note: "",
            default: Words("none"),
            is_credential: false,
            has_own_prefix_only: false,
            read: lookup::read_first,
            set: None,
            get: None,
        }
    }

    const fn doc(self, doc: &'static str) -> Self {
        Self { doc, ..self }
    }

    const fn variables(self, variables: &'static [&'static str]) -> Self {
        Self { variables, ..self }
    }

    const fn note(self, note: &'static str) -> Self {
        Self { note, ..self }
    }

    const fn default(self, default: DefaultValue) -> Self {
        Self { default, ..self }
    }

    const fn own_prefix_only(self) -> Self {
        Self { has_own_prefix_only: true, read: lookup::read_own_prefix_only, ..self }
    }

    const fn credential(self) -> Self {
        Self { is_credential: true, ..self }
    }

    const fn reader(self, read: ReadFn) -> Self {
        Self { read, ..self }
    }

    const fn setter(self, set: SetFn) -> Self {
        Self { set: Some(set), ..self }
    }

    const fn getter(self, get: fn(&Settings) -> Value) -> Self {
        Self { get: Some(get), ..self }
    }
}

#[allow(clippy::unnecessary_wraps, reason = "it is the last call of a setter")]
fn store<T>(slot: &mut T, value: impl Into<T>) -> Result<()> {
    *slot = value.into();
    Ok(())
}
