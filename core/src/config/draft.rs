//! Settings that are not complete yet. Each is checked as it is set, whether it comes from an environment or from code.

use std::ops::RangeInclusive;
use std::time::Duration;

use secrecy::ExposeSecret;

use super::log_in::{self, LogIn};
use super::lookup::RawSetting;
use super::origin::name_or_v4;
use super::{
    ClientCertificate, Credential, DpopKey, MAX_NODES, Origin, Pem, Proxy, Settings, Tls, Warning, WarningCode, parse,
};
use crate::error::{Code, Error, Result};
use crate::uri::Provider;
use crate::uri::tenant::TenantGuard;

const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const DAY: Duration = Duration::from_secs(86_400);
const DEADLINE: RangeInclusive<Duration> = Duration::from_nanos(1)..=DAY;
const RENEWAL: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(30 * 86_400);
const POOL_SIZE: RangeInclusive<usize> = 1..=10_000;
const MAX_CONCURRENT: RangeInclusive<usize> = 1..=100_000;
/// The parameter that lists the tenant's mounts.
const MOUNTS: &str = "allowed_mounts";

/// The settings so far. It also keeps the keys that set them, since errors and warnings name those.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub provider: Provider,
    urls: Vec<Origin>,
    urls_key: String,
    /// A credential that was made in code.
    pub credential: Option<Credential>,
    /// The log-in as an environment or another language describes it.
    pub log_in: LogIn,
    /// A client certificate whose key isn't set yet. If it never is, the certificate's PEM text must contain it.
    certificate: Option<RawSetting>,
    warnings: Vec<Warning>,
    namespace: Option<String>,
    tls: Tls,
    verify_key: String,
    proxy: Option<Proxy>,
    deadline: Duration,
    renewal_threshold: Duration,
    /// None means as many as operations may be in flight.
    pool_size: Option<usize>,
    max_concurrent: usize,
    tenant_id: String,
    mounts: Vec<String>,
    /// Whether the mounts were given in code, where errors name the parameter.
    mounts_in_code: bool,
    pub accept_legacy: bool,
    is_via_secrets_api: bool,
    pub dpop_key: Option<DpopKey>,
    pub cache: Option<super::CacheConfig>,
    /// The first setting that was refused.
    pub fault: Option<Error>,
}

impl Draft {
    /// The defaults, without nodes and credential.
    pub fn new(provider: Provider) -> Self {
        Self {
            provider,
            urls: Vec::new(),
            urls_key: String::new(),
            credential: None,
            log_in: LogIn::default(),
            certificate: None,
            warnings: Vec::new(),
            namespace: None,
            tls: Tls {
                ca: None,
                client: None,
                verify: true,
                server_name: None,
                ca_setting: String::new(),
                client_settings: Default::default(),
            },
            verify_key: String::new(),
            proxy: None,
            deadline: Duration::from_secs(30),
            renewal_threshold: Duration::from_secs(600),
            pool_size: None,
            max_concurrent: 50,
            tenant_id: "dev".to_owned(),
            mounts: Vec::new(),
            mounts_in_code: false,
            accept_legacy: false,
            is_via_secrets_api: false,
            dpop_key: None,
            cache: None,
            fault: None,
        }
    }

    /// Checks how the settings fit together. Reports the first one that was refused.
    pub fn finish(mut self) -> Result<Settings> {
        let missing = |key: String, parameter| {
            let reason = format!("neither the variable nor the parameter {parameter} is set");
            Err(Error::new(Code::MissingSetting).about(key).because(reason))
        };
        let prefix = variable_prefix(self.provider)?;
        if let Some(fault) = self.fault.take() {
            return Err(fault);
        }
        if let Some(certificate) = self.certificate.take() {
            let key = &certificate.key;
            if !certificate.has_private_key() {
                return Err(invalid("client_key_pem", format!("{key} is set without it, and contains no private key")));
            }
            self.put_client_certificate((key, key), certificate.pem(), certificate.pem())?;
        }
        if self.cache.is_some_and(|cache| cache.ttl.is_zero()) {
            return Err(invalid("cache_ttl", "cache_stale_if_error is set without it"));
        }
        if self.urls.is_empty() {
            return missing(format!("{prefix}_URL"), "url");
        }
        let is_agent = self.urls_key.ends_with("_AGENT_ADDR") || self.urls.iter().all(|node| node.socket().is_some());
        if let Some(file) = self.log_in.take_cli_token_file() {
            self.ignore(&file.key, "it is the CLI's token file; to read the JWT from a file, set OPENBAO_TOKEN_FILE");
        }
        let ignored_token = self.log_in.ignored_token();
        let Some(credential) = self.log_in.credential(self.credential, is_agent, prefix)? else {
            return missing(format!("{prefix}_TOKEN, or {prefix}_ROLE_ID and {prefix}_SECRET_ID"), "token");
        };
        if self.is_via_secrets_api {
            if credential.logs_in() || matches!(credential, Credential::Inline(..)) {
                return Err(invalid("secrets_api", "it takes an access token, and none of OpenBao's log-ins"));
            }
            if self.cache.is_some() {
                return Err(invalid("cache_ttl", "a client of a Secrets API has no cache"));
            }
        } else if self.dpop_key.is_some() {
            return Err(invalid("dpop_key", "it is for a Secrets API, and secrets_api isn't set"));
        }
        let tenant = match TenantGuard::new(&self.tenant_id, &self.mounts) {
            Ok(guard) if self.mounts_in_code => guard.listed_in(MOUNTS),
            Err(error) if self.mounts_in_code && error.subject() != Some("TENANT_ID") => {
                return Err(error.about(MOUNTS));
            }
            guard => guard?,
        };
        let tenant = if self.is_via_secrets_api { tenant.left_to_server() } else { tenant };
        let mut warnings = self.warnings;
        warnings.extend(ignored_token);
        let mut nodes: Vec<Origin> = Vec::with_capacity(self.urls.len());
        for node in self.urls {
            if nodes.contains(&node) {
                let text = format!("{} contains {node} twice; the second is ignored", self.urls_key);
                warnings.push(Warning::new(WarningCode::DuplicateNode, text));
                continue;
            }
            if node.scheme() == super::Scheme::Http && !node.is_loopback() {
                if self.is_via_secrets_api {
                    return Err(invalid(&self.urls_key, "use https; http is allowed only for this machine"));
                }
                let text = format!(
                    "{}: {node} is used without TLS: others on the network can read tokens and secrets",
                    self.urls_key
                );
                warnings.push(Warning::new(WarningCode::PlainHttp, text));
            }
            nodes.push(node);
        }
        if !self.tls.verify {
            let state = if self.verify_key.ends_with("SKIP_VERIFY") { "on" } else { "off" };
            let text = format!(
                "{} is {state}: others on the network can pose as OpenBao; set a private CA instead",
                self.verify_key
            );
            warnings.push(Warning::new(WarningCode::TlsNotVerified, text));
        }
        Ok(Settings {
            provider: self.provider,
            nodes,
            credential_kind: credential.kind(),
            credential: Some(credential),
            namespace: self.namespace,
            tls: self.tls,
            proxy: self.proxy,
            deadline: self.deadline,
            // An access token is nothing that OpenBao could look up.
            renewal_threshold: if self.is_via_secrets_api { Duration::ZERO } else { self.renewal_threshold },
            pool_size: self.pool_size.unwrap_or(self.max_concurrent.min(*POOL_SIZE.end())),
            max_concurrent: self.max_concurrent,
            tenant,
            accept_legacy: self.accept_legacy,
            is_via_secrets_api: self.is_via_secrets_api,
            dpop_key: self.dpop_key,
            cache: self.cache,
            warnings,
        })
    }

    /// Sets a setting by its name, from text as an environment has it. A certificate must be set before its key.
    pub fn put(&mut self, setting: &str, raw: RawSetting) -> Result<()> {
        let RawSetting { key, value } = &raw;
        let illegal = |reason| invalid(key, reason);
        self.warn_of_other_product(key);
        let credentials =
            ["token", "role_id", "secret_id", "username", "password", "token_file", "id_token", "wrapped_secret_id"];
        if !raw.is_variable() && credentials.contains(&setting) {
            self.credential = None;
            self.log_in.overrule(setting);
        }
        match setting {
            "url" => self.put_urls(key, [value.as_str()].into_iter())?,
            "secrets_api" => self.put_secrets_api(value)?,
            "namespace" => self.namespace = log_in::namespace(value).map_err(illegal)?,
            "ca_path" => self.put_ca(key, raw.file())?,
            "ca_pem" => self.put_ca(key, raw.pem())?,
            "client_key_pem" => {
                let lacks = || invalid("client_certificate_pem", "client_key_pem is set without it");
                let certificate = self.certificate.take().ok_or_else(lacks)?;
                self.put_client_certificate((&certificate.key, key), certificate.pem(), raw.pem())?;
            }
            "tls_server_name" => self.tls.server_name = Some(name_or_v4(value).map_err(illegal)?),
            "proxy" => self.proxy = Some(Proxy::parse(value).map_err(|error| error.about(key.clone()))?),
            "verify_tls" if key.ends_with("SKIP_VERIFY") => {
                self.put_verify(key, !parse::go_boolean(value).map_err(illegal)?);
            }
            "verify_tls" => self.put_verify(key, parse::boolean(value).map_err(illegal)?),
            "timeout" => {
                let deadline = parse::seconds(value).map_err(illegal)?;
                // The Go client keeps its default timeout if this variable is zero.
                if deadline.is_zero() && key.ends_with("CLIENT_TIMEOUT") {
                    return Ok(());
                }
                self.put_deadline(key, deadline)?;
                if deadline > HOUR && !value.ends_with(|c: char| c.is_ascii_alphabetic()) {
                    let text =
                        [key, " is ", value, " seconds, more than an hour: it doesn't count milliseconds"].concat();
                    self.warnings.push(Warning::new(WarningCode::LongTimeout, text));
                }
            }
            "renewal_threshold" => self.put_renewal_threshold(key, parse::seconds(value).map_err(illegal)?)?,
            "pool_size" => {
                let size = parse::whole(value).map_err(illegal)?;
                self.pool_size = Some(within(key, &POOL_SIZE, size, "it must be 1 to 10000")?);
            }
            "max_concurrent" => {
                let operations = parse::whole(value).map_err(illegal)?;
                self.max_concurrent = within(key, &MAX_CONCURRENT, operations, "it must be 1 to 100000")?;
            }
            "tenant_id" => self.tenant_id = value.to_string(),
            "accept_legacy" => self.accept_legacy = parse::boolean(value).map_err(illegal)?,
            "cache_ttl" | "cache_stale_if_error" => {
                let cache = self.cache.get_or_insert(super::CacheConfig::new(Duration::ZERO));
                cache.put(setting, parse::seconds(value).map_err(illegal)?)?;
            }
            "inline" => self.log_in.inline = parse::boolean(value).map_err(illegal)?,
            _ => {
                let slot = match setting {
                    "client_certificate_pem" => &mut self.certificate,
                    "token" => &mut self.log_in.token,
                    "role_id" => &mut self.log_in.role_id,
                    "secret_id" => &mut self.log_in.secret_id,
                    "auth_method" => &mut self.log_in.method,
                    "auth_role" => &mut self.log_in.role,
                    "auth_mount" => &mut self.log_in.mount,
                    "auth_namespace" => &mut self.log_in.namespace,
                    "token_file" => &mut self.log_in.token_file,
                    "id_token" => &mut self.log_in.id_token,
                    "username" => &mut self.log_in.username,
                    "password" => &mut self.log_in.password,
                    "wrapped_secret_id" => &mut self.log_in.wrapped_secret_id,
                    _ => return Err(invalid(setting, "there is no such setting")),
                };
                *slot = Some(raw);
            }
        }
        Ok(())
    }

    pub fn put_urls<'a>(&mut self, key: &str, urls: impl ExactSizeIterator<Item = &'a str>) -> Result<()> {
        if self.urls_key == "url" && key == "urls" {
            return Err(invalid(key, "url and urls can't both be given"));
        }
        let count = urls.len();
        if count > MAX_NODES {
            return Err(invalid(key, format!("{count} nodes; {MAX_NODES} are allowed")));
        }
        let place = |index: usize| if count == 1 { key.to_owned() } else { format!("{key}, entry {}", index + 1) };
        let urls = urls.enumerate().map(|(index, url)| Origin::parse(url).map_err(|error| error.about(place(index))));
        self.urls = urls.collect::<Result<_>>()?;
        self.warn_of_other_product(key);
        self.urls_key = key.to_owned();
        Ok(())
    }

    /// Sets the address of a Secrets API. What an environment says of OpenBao's log-in is not for that.
    pub fn put_secrets_api(&mut self, url: &str) -> Result<()> {
        (self.is_via_secrets_api, self.log_in) = (true, LogIn::default());
        self.put_urls("secrets_api", [url].into_iter())
    }

    /// Warns of a variable that has no effect.
    pub fn ignore(&mut self, key: &str, reason: &str) {
        self.warnings.push(Warning::new(WarningCode::VariableIgnored, format!("{key} has no effect: {reason}")));
    }

    /// Warns if a client for Vault reads one of OpenBao's variables.
    fn warn_of_other_product(&mut self, key: &str) {
        if self.provider == Provider::HashiCorp && key.starts_with("BAO_") {
            let text = format!("{key} is meant for OpenBao, and this is a client for Vault: set VAULT_* instead");
            self.warnings.push(Warning::new(WarningCode::OtherProduct, text));
        }
    }

    pub fn put_ca(&mut self, key: &str, ca: Pem) -> Result<()> {
        self.tls.ca = Some(checked_pem(key, ca)?);
        self.tls.ca_setting = key.to_owned();
        Ok(())
    }

    pub fn put_client_certificate(&mut self, keys: (&str, &str), certificate: Pem, key: Pem) -> Result<()> {
        let (certificate, key) = (checked_pem(keys.0, certificate)?, checked_pem(keys.1, key)?);
        self.warn_of_other_product(keys.0);
        self.certificate = None;
        self.tls.client = Some(ClientCertificate { certificate, key });
        self.tls.client_settings = (keys.0.to_owned(), keys.1.to_owned());
        Ok(())
    }

    pub fn put_verify(&mut self, key: &str, verify: bool) {
        self.tls.verify = verify;
        self.verify_key = key.to_owned();
    }

    pub fn put_deadline(&mut self, key: &str, deadline: Duration) -> Result<()> {
        self.deadline = within(key, &DEADLINE, deadline, "a deadline must be above 0 and at most 86400 seconds")?;
        Ok(())
    }

    pub fn put_renewal_threshold(&mut self, key: &str, threshold: Duration) -> Result<()> {
        self.renewal_threshold = within(key, &RENEWAL, threshold, "it must be at most 2592000 seconds")?;
        Ok(())
    }

    pub fn put_mounts(&mut self, mounts: Vec<String>, in_code: bool) {
        self.mounts = mounts;
        self.mounts_in_code = in_code;
    }
}

/// The prefix of a provider's own variables, which errors name.
pub(super) fn variable_prefix(provider: Provider) -> Result<&'static str> {
    match provider {
        Provider::OpenBao => Ok("OPENBAO"),
        Provider::HashiCorp => Ok("HASHICORP"),
        Provider::Yaml => {
            let error = Error::new(Code::UnsupportedEngine).about(provider.as_str());
            Err(error.because("this provider is a file, and a client needs a server"))
        }
    }
}

/// Returns a value that is within its limits. The reason names them.
pub(super) fn within<T: PartialOrd>(
    key: &str,
    limits: &RangeInclusive<T>,
    value: T,
    reason: &'static str,
) -> Result<T> {
    if limits.contains(&value) { Ok(value) } else { Err(invalid(key, reason)) }
}

fn checked_pem(key: &str, pem: Pem) -> Result<Pem> {
    match &pem {
        Pem::File(path) if path.is_empty() || path.contains(char::is_control) || path.trim() != path => {
            Err(invalid(key, "a path must not be empty, contain control characters, or begin or end with blanks"))
        }
        Pem::Text(text) if !text.expose_secret().contains("-----BEGIN ") => Err(invalid(key, "this isn't PEM text")),
        _ => Ok(pem),
    }
}

pub(super) fn invalid(key: &str, reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Code::InvalidSetting).about(key.to_owned()).because(reason)
}
