//! Settings under construction. Each value is validated as it is set, whether from the environment or from code.

use std::ops::RangeInclusive;
use std::time::Duration;

use secrecy::ExposeSecret;

use super::login::LoginSettings;
use super::lookup::RawSetting;
use super::realm::Realm;
use super::table::{SETTINGS, Setting};
use super::{CacheConfig, ClientCertificate, MAX_NODES, Origin, Pem, Settings, Values, Warning, WarningCode, parse};
use crate::error::{Cause, Code, Error, Result};
use crate::login::Login;
use crate::uri::Provider;
use crate::uri::tenant::TenantGuard;

const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const DAY: Duration = Duration::from_secs(86_400);
const DEADLINE_RANGE: RangeInclusive<Duration> = Duration::from_nanos(1)..=DAY;
const RENEWAL_THRESHOLD_RANGE: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(30 * 86_400);
/// The parameter that lists the tenant's mounts.
const MOUNTS_OPTION: &str = "allowed_mounts";
/// The advice for a `provider` setting that no client can have.
pub(super) const PROVIDER_ADVICE: &str = "set provider to openbao+kv2 or hashicorp+kv2";
const NO_ENVIRONMENT_ADVICE: &str = "set it in code, or create the client from the environment";

/// The settings collected so far. It also remembers which variable or option set a value, so that errors and warnings
/// can name it.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub values: Values,
    urls: Vec<Origin>,
    /// The variable or option that set `urls`.
    urls_key: String,
    pub login: LoginSettings,
    /// A client certificate whose private key isn't set yet. If the key is never set, the certificate's PEM text must
    /// contain it.
    pub pending_certificate: Option<RawSetting>,
    warnings: Vec<Warning>,
    /// The variable or option that turned TLS verification on or off.
    verify_key: String,
    pub tenant_id: String,
    mounts: Vec<String>,
    /// Whether the mounts were set in code. If so, errors name `allowed_mounts` instead of `TENANT_ALLOWED_MOUNTS`.
    mounts_in_code: bool,
    /// Whether variables were read. If not, an error must not claim that a variable is unset.
    pub has_environment: bool,
    /// The error for the first invalid setting.
    pub first_error: Option<Error>,
}

impl Draft {
    /// Creates a draft with the defaults, and no nodes or credential.
    pub fn new(provider: Provider) -> Self {
        Self {
            values: Values::new(provider),
            urls: Vec::new(),
            urls_key: String::new(),
            login: LoginSettings::default(),
            pending_certificate: None,
            warnings: Vec::new(),
            verify_key: String::new(),
            tenant_id: "dev".to_owned(),
            mounts: Vec::new(),
            mounts_in_code: false,
            has_environment: false,
            first_error: None,
        }
    }

    /// Validates the settings as a whole and builds the [`Settings`]. Fails with the error of the first invalid
    /// setting.
    pub fn finish(self) -> Result<Settings> {
        let has_environment = self.has_environment;
        let is_for_vault = self.values.provider == Provider::HashiCorp;
        self.into_settings().map_err(|error| match error.code() {
            Code::MissingSetting if !has_environment => error.with_advice(NO_ENVIRONMENT_ADVICE),
            _ => error.for_vault(is_for_vault),
        })
    }

    fn into_settings(mut self) -> Result<Settings> {
        let has_environment = self.has_environment;
        let missing = |key: String, parameter| {
            let reason = if has_environment {
                format!("neither the variable nor the parameter {parameter} is set")
            } else {
                format!("the parameter {parameter} isn't set, and this client doesn't read variables")
            };
            Error::new(Code::MissingSetting).about(key).because(reason)
        };
        let prefix = variable_prefix(self.values.provider)?;
        if let Some(error) = self.first_error.take() {
            return Err(error);
        }
        if let Some(certificate) = self.pending_certificate.take() {
            let key = &certificate.key;
            if !certificate.has_private_key() {
                return Err(invalid("client_key_pem", format!("{key} is set without it, and contains no private key")));
            }
            self.put_client_certificate((key, key), certificate.pem(), certificate.pem())?;
        }
        // Setting any cache option enables the cache with a placeholder TTL of zero. If the TTL is still zero,
        // `cache_ttl` was never set.
        if self.values.cache.is_some_and(|cache| cache.ttl.is_zero()) {
            return Err(invalid("cache_ttl", "cache_stale_if_error is set without it"));
        }
        if self.urls.is_empty() {
            return Err(missing(format!("{prefix}_URL"), "url").caused_by(Cause::NoAddress));
        }
        if !self.urls_key.starts_with(|letter: char| letter.is_ascii_uppercase()) {
            self.login.release_withheld();
        }
        if let Some(file) = self.login.take_cli_token_file() {
            let reason = format!("it is the CLI's token file; to read the JWT from a file, set {prefix}_TOKEN_FILE");
            self.warn_ignored(&file.key, &reason);
        }
        self.login.prefix = prefix;
        let resolved = self.login.resolve(self.is_agent()).map_err(|error| {
            self.login.withheld_error().filter(|_| error.code() == Code::MissingSetting).unwrap_or(error)
        });
        let Some((credential, ignored_token)) = resolved? else {
            if let Some(error) = self.login.withheld_error() {
                return Err(error.caused_by(Cause::CredentialOfOtherServer));
            }
            let error = missing(format!("{prefix}_TOKEN, or {prefix}_ROLE_ID and {prefix}_SECRET_ID"), "token");
            let error = if has_environment { error.because("no credential is set") } else { error };
            return Err(error.caused_by(Cause::NoCredential));
        };
        let login = Login::from(&credential);
        self.check_secrets_api(&login)?;
        self.values.sources.credential_file = self.login.file_source(&login);
        let tenant = self.tenant_guard()?;
        self.warnings.extend(ignored_token);
        let nodes = self.take_nodes()?;
        if !self.values.tls.verify {
            let state = if self.verify_key.ends_with("SKIP_VERIFY") { "on" } else { "off" };
            let text = format!(
                "{} is {state}: others on the network can pose as OpenBao; set a private CA instead",
                self.verify_key
            );
            self.warnings.push(Warning::new(WarningCode::TlsNotVerified, text));
        }
        if self.values.is_via_secrets_api {
            // A threshold of zero disables token lookup and renewal. Both work only for OpenBao tokens, not for the
            // access tokens of a Secrets API.
            self.values.renewal_threshold = Duration::ZERO;
        }
        Ok(Settings {
            nodes,
            credential: Some(credential),
            credential_kind: login.kind(),
            tenant,
            values: self.values,
            warnings: self.warnings,
        })
    }

    /// Returns the addresses so far, and the variable or option that set them.
    pub fn urls(&self) -> (&[Origin], &str) {
        (&self.urls, &self.urls_key)
    }

    pub fn is_agent(&self) -> bool {
        self.urls_key.ends_with("_AGENT_ADDR") || self.urls.iter().all(|node| node.socket().is_some())
    }

    /// Rejects settings that don't apply to a Secrets API client, and Secrets API settings on any other client.
    fn check_secrets_api(&self, login: &Login) -> Result<()> {
        if self.values.is_via_secrets_api {
            if login.logs_in() || login.is_inline {
                return Err(invalid("secrets_api", "it needs an access token, not an OpenBao login"));
            }
            if self.values.headers.iter().any(|header| header.name() == "authorization") {
                return Err(invalid("headers", "authorization carries the access token of a Secrets API client"));
            }
            if self.values.cache.is_some() {
                return Err(invalid("cache_ttl", "a Secrets API client has no cache"));
            }
        } else if self.values.dpop_key.is_some() {
            return Err(invalid("dpop_key", "it is for a Secrets API, and secrets_api isn't set"));
        }
        Ok(())
    }

    fn tenant_guard(&self) -> Result<TenantGuard> {
        let guard = match TenantGuard::new(&self.tenant_id, &self.mounts) {
            // The guard's errors name `TENANT_ALLOWED_MOUNTS`, which would mislead if that variable isn't used.
            Ok(guard) if self.mounts_in_code || !self.has_environment => guard.listed_in(MOUNTS_OPTION),
            Err(error) if self.mounts_in_code && error.subject() != Some("TENANT_ID") => {
                return Err(error.about(MOUNTS_OPTION));
            }
            guard => guard?,
        };
        Ok(if self.values.is_via_secrets_api { guard.defer_to_server() } else { guard })
    }

    /// Returns the nodes without duplicates. Plain HTTP to a remote node causes a warning, or an error for a Secrets
    /// API.
    fn take_nodes(&mut self) -> Result<Vec<Origin>> {
        let urls = std::mem::take(&mut self.urls);
        let mut nodes: Vec<Origin> = Vec::with_capacity(urls.len());
        for node in urls {
            if nodes.contains(&node) {
                let text = format!("{} contains {node} twice; the second is ignored", self.urls_key);
                self.warnings.push(Warning::new(WarningCode::DuplicateNode, text));
                continue;
            }
            if node.scheme() == super::Scheme::Http && !node.is_loopback() {
                if self.values.is_via_secrets_api {
                    return Err(invalid(&self.urls_key, "use https; http is allowed only for this machine"));
                }
                let text = format!(
                    "{}: {node} is used without TLS: others on the network can read tokens and secrets",
                    self.urls_key
                );
                self.warnings.push(Warning::new(WarningCode::PlainHttp, text));
            }
            nodes.push(node);
        }
        Ok(nodes)
    }

    /// Parses and sets the option `name`.
    pub fn put_option(&mut self, name: &str, raw: RawSetting) -> Result<()> {
        let setting = SETTINGS.iter().find(|setting| setting.name == name);
        self.put(setting.ok_or_else(|| unknown_setting(name))?, raw)
    }

    /// Parses and applies the value of a variable or option.
    pub fn put(&mut self, setting: &Setting, raw: RawSetting) -> Result<()> {
        let set = setting.set.ok_or_else(|| unknown_setting(setting.name))?;
        self.warn_if_other_product(&raw.key);
        set(self, raw)
    }

    pub fn put_urls<'a>(&mut self, key: &str, urls: impl ExactSizeIterator<Item = &'a str>) -> Result<()> {
        if self.urls_key == "url" && key == "urls" {
            return Err(invalid(key, "url and urls can't both be given"));
        }
        let count = urls.len();
        if count > MAX_NODES {
            return Err(invalid(key, format!("{count} nodes; {MAX_NODES} are allowed")));
        }
        let label = |index: usize| if count == 1 { key.to_owned() } else { format!("{key}, entry {}", index + 1) };
        let urls = urls.enumerate().map(|(index, url)| Origin::parse(url).map_err(|error| error.about(label(index))));
        self.urls = urls.collect::<Result<_>>()?;
        self.warn_if_other_product(key);
        self.urls_key = key.to_owned();
        self.values.sources.address = Some(key.to_owned());
        Ok(())
    }

    /// Sets the address of a Secrets API, and discards the OpenBao login settings, which don't apply to it.
    pub fn put_secrets_api(&mut self, url: &str) -> Result<()> {
        self.values.is_via_secrets_api = true;
        let old_login = std::mem::take(&mut self.login);
        self.login.credential = old_login.credential;
        self.put_urls("secrets_api", [url].into_iter())
    }

    /// Adds a warning that the variable `key` has no effect.
    pub fn warn_ignored(&mut self, key: &str, reason: &str) {
        self.warnings.push(Warning::new(WarningCode::VariableIgnored, format!("{key} has no effect: {reason}")));
    }

    /// Warns if a client for Vault reads one of OpenBao's variables.
    fn warn_if_other_product(&mut self, key: &str) {
        if self.values.provider == Provider::HashiCorp && key.starts_with("BAO_") {
            let text = format!("{key} is meant for OpenBao, and this is a client for Vault: set VAULT_* instead");
            self.warnings.push(Warning::new(WarningCode::OtherProduct, text));
        }
    }

    pub fn put_ca(&mut self, key: &str, ca: Pem) -> Result<()> {
        self.values.tls.ca = Some(checked_pem(key, ca)?);
        self.values.tls.ca_setting = key.to_owned();
        Ok(())
    }

    /// Sets the client certificate and its key. `settings` names the variable or option of each, for errors.
    pub fn put_client_certificate(&mut self, settings: (&str, &str), certificate: Pem, key: Pem) -> Result<()> {
        let (certificate_setting, key_setting) = settings;
        let certificate = checked_pem(certificate_setting, certificate)?;
        let key = checked_pem(key_setting, key)?;
        self.warn_if_other_product(certificate_setting);
        self.pending_certificate = None;
        self.values.tls.client = Some(ClientCertificate { certificate, key });
        self.values.tls.client_settings = (certificate_setting.to_owned(), key_setting.to_owned());
        Ok(())
    }

    /// Sets the private key of the client certificate that was set earlier. Fails if there is no such certificate.
    pub fn put_client_key(&mut self, key: &RawSetting) -> Result<()> {
        let missing = || invalid("client_certificate_pem", "client_key_pem is set without it");
        let certificate = self.pending_certificate.take().ok_or_else(missing)?;
        self.put_client_certificate((&certificate.key, &key.key), certificate.pem(), key.pem())
    }

    /// Parses and sets whether TLS certificates are verified. The `*_SKIP_VERIFY` variables have the opposite meaning.
    pub fn put_raw_verify_tls(&mut self, raw: &RawSetting) -> Result<()> {
        let is_negated = raw.key.ends_with("SKIP_VERIFY");
        let verify = if is_negated { !raw.parse(parse::go_boolean)? } else { raw.parse(parse::boolean)? };
        self.put_verify_tls(&raw.key, verify);
        Ok(())
    }

    pub fn put_verify_tls(&mut self, key: &str, verify: bool) {
        self.values.tls.verify = verify;
        self.verify_key = key.to_owned();
    }

    pub fn put_namespace(&mut self, raw: &RawSetting) -> Result<()> {
        self.values.namespace = raw.parse(super::login::parse_namespace)?;
        self.values.sources.namespace = Some(raw.key.clone());
        Ok(())
    }

    pub fn put_timeout(&mut self, raw: &RawSetting) -> Result<()> {
        let key = &raw.key;
        let value = raw.value.as_str();
        let deadline = raw.parse(parse::seconds)?;
        // As in OpenBao's Go client, `*_CLIENT_TIMEOUT=0` keeps the default timeout.
        if deadline.is_zero() && key.ends_with("CLIENT_TIMEOUT") {
            return Ok(());
        }
        self.put_deadline(key, deadline)?;
        let has_unit = value.ends_with(|c: char| c.is_ascii_alphabetic());
        // `OPENBAO_TIMEOUT=30000` was probably meant as milliseconds, and would let a call hang for eight hours. Warn
        // about it.
        if deadline > HOUR && !has_unit {
            let text = format!("{key} is {value} seconds, more than an hour: it doesn't count milliseconds");
            self.warnings.push(Warning::new(WarningCode::LongTimeout, text));
        }
        Ok(())
    }

    pub fn put_deadline(&mut self, key: &str, deadline: Duration) -> Result<()> {
        self.values.deadline =
            check_range(key, &DEADLINE_RANGE, deadline, "a deadline must be above 0 and at most 86400 seconds")?;
        self.values.sources.timeout = Some(key.to_owned());
        Ok(())
    }

    pub fn put_renewal_threshold(&mut self, key: &str, threshold: Duration) -> Result<()> {
        self.values.renewal_threshold =
            check_range(key, &RENEWAL_THRESHOLD_RANGE, threshold, "it must be at most 2592000 seconds")?;
        Ok(())
    }

    /// Enables the cache and returns its settings. [`Draft::finish`] fails unless a TTL has been set by then.
    pub fn enable_cache(&mut self) -> &mut CacheConfig {
        self.values.cache.get_or_insert(CacheConfig::new(Duration::ZERO))
    }

    pub fn put_mounts(&mut self, mounts: Vec<String>, in_code: bool) {
        self.mounts = mounts;
        self.mounts_in_code = in_code;
    }
}

/// Returns the prefix of baokit's own environment variables for `provider`, such as `OPENBAO`. Errors name variables
/// with this prefix.
pub(super) fn variable_prefix(provider: Provider) -> Result<&'static str> {
    match provider {
        Provider::OpenBao => Ok(Realm::OpenBao.prefix()),
        Provider::HashiCorp => Ok(Realm::HashiCorp.prefix()),
        Provider::Yaml => {
            let error = Error::new(Code::UnsupportedEngine).about(provider.as_str());
            Err(error.because("this provider is a file, and a client needs a server").with_advice(PROVIDER_ADVICE))
        }
    }
}

/// Returns `value` if it is within `limits`, and otherwise an error with `reason`, which states the limits.
pub(super) fn check_range<T: PartialOrd>(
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
            Err(invalid(key, "a path must not be empty, contain control characters, or begin or end with whitespace"))
        }
        Pem::Text(text) if !text.expose_secret().contains("-----BEGIN ") => Err(invalid(key, "this isn't PEM text")),
        _ => Ok(pem),
    }
}

fn unknown_setting(name: &str) -> Error {
    invalid(name, "there is no such setting")
}

/// Builds the `InvalidSetting` error for the variable or option `key`.
pub(crate) fn invalid(key: &str, reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Code::InvalidSetting).about(key.to_owned()).because(reason)
}
