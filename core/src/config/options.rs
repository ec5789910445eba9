//! Options: settings as the bindings pass them, by name and in types that every language has.

use zeroize::Zeroizing;

use super::builder::Builder;
use super::draft::PROVIDER_ADVICE;
use super::lookup::RawSetting;
use super::parse;
use crate::error::Result;
use crate::uri::Provider;

/// Client settings as passed by the language bindings. Unset fields fall back to the environment, then to their
/// defaults. [`Builder`] documents the limits; errors name the field.
///
/// Numbers are `f64`, the only numeric type that all languages share. `Debug` isn't implemented, because it would
/// expose credentials.
#[derive(Clone, Default)]
pub struct Options {
    /// `openbao+kv2` (the default) or `hashicorp+kv2`.
    pub provider: Option<String>,
    /// The address of a node or load balancer: `https://host:port`.
    pub url: Option<String>,
    /// The addresses of a cluster's nodes, instead of `url`.
    pub urls: Option<Vec<String>>,
    /// A token that was obtained elsewhere.
    pub token: Option<String>,
    /// The AppRole role ID. Requires `secret_id`, and takes precedence over a token.
    pub role_id: Option<String>,
    /// The AppRole secret ID. Requires `role_id`.
    pub secret_id: Option<String>,
    /// The namespace; the root namespace by default.
    pub namespace: Option<String>,
    /// The private CA, as PEM text.
    pub ca_pem: Option<String>,
    /// The TLS client certificate, as PEM text. Without `client_key_pem`, it must contain the key too.
    pub client_certificate_pem: Option<String>,
    /// The client certificate's key, as PEM text.
    pub client_key_pem: Option<String>,
    /// Whether the nodes' certificates are verified.
    pub verify_tls: Option<bool>,
    /// The deadline for a whole operation, in seconds.
    pub timeout: Option<f64>,
    /// How long before expiry a token is renewed, in seconds.
    pub renewal_threshold: Option<f64>,
    /// The number of idle connections kept per node; an integer.
    pub pool_size: Option<f64>,
    /// The maximum number of concurrent operations; an integer.
    pub max_concurrent: Option<f64>,
    /// The tenant ID shown in errors.
    pub tenant_id: Option<String>,
    /// The mounts that URIs may refer to.
    pub allowed_mounts: Option<Vec<String>>,
    /// Whether URIs with duplicate slashes or surrounding whitespace are accepted.
    pub accept_legacy: Option<bool>,
}

/// The names that [`Builder::option`] accepted in version 0.2, besides the fields of [`Options`]. Like that struct,
/// this list is frozen; `docs/settings.md` in the repository lists all options.
pub const MORE_OPTIONS: &[&str] = &[
    "ca_path",
    "tls_server_name",
    "proxy",
    "auth_method",
    "auth_role",
    "auth_mount",
    "auth_namespace",
    "token_file",
    "id_token",
    "username",
    "password",
    "wrapped_secret_id",
    "inline",
    "cache_ttl",
    "cache_stale_if_error",
];

impl<T> Builder<T> {
    /// Reads settings through `lookup`, then applies `options` on top. A binding without an environment passes a lookup
    /// that always returns `None`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use std::convert::Infallible;
    /// use baokit::config::{Options, SettingsBuilder};
    ///
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let text = |text: &str| Some(text.to_owned());
    /// let options = Options { url: text("https://openbao.internal:8200"), timeout: Some(2.5), ..Options::default() };
    /// let lookup = |key: &str| Ok::<_, Infallible>(if key == "OPENBAO_TOKEN" { text("hvs.example") } else { None });
    /// let settings = SettingsBuilder::from_options(options, lookup)?.build()?;
    /// assert_eq!(settings.deadline().as_millis(), 2500);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The first error from `lookup`. Invalid settings are reported by [`Builder::build`].
    #[cfg_attr(not(semver_checks), doc(hidden))]
    pub fn from_options<E>(options: Options, lookup: impl Fn(&str) -> Result<Option<String>, E>) -> Result<Self, E> {
        let whole = |number: Option<f64>| number.map(|number| number.to_string());
        let flag = |flag: Option<bool>| flag.map(|flag| flag.to_string());
        let strings = [
            ("url", options.url),
            ("token", options.token),
            ("role_id", options.role_id),
            ("secret_id", options.secret_id),
            ("namespace", options.namespace),
            ("ca_pem", options.ca_pem),
            ("client_certificate_pem", options.client_certificate_pem),
            ("client_key_pem", options.client_key_pem),
            ("verify_tls", flag(options.verify_tls)),
            ("timeout", options.timeout.map(parse::seconds_text)),
            ("renewal_threshold", options.renewal_threshold.map(parse::seconds_text)),
            ("pool_size", whole(options.pool_size)),
            ("max_concurrent", whole(options.max_concurrent)),
            ("tenant_id", options.tenant_id),
            ("accept_legacy", flag(options.accept_legacy)),
        ];
        let strings = strings.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let mut builder = Self::from_environment(options.provider.as_deref(), lookup)?.options(strings);
        if let Some(urls) = options.urls {
            builder = builder.urls(urls);
        }
        if let Some(mounts) = options.allowed_mounts {
            builder = builder.allowed_mounts(mounts);
        }
        Ok(builder)
    }

    /// Reads settings through a fallible `lookup`. `provider` is the provider's name, and defaults to OpenBao.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::config::SettingsBuilder;
    ///
    /// let lookup = |key: &str| if key == "VAULT_TOKEN" { Err("access denied") } else { Ok(None) };
    /// assert_eq!(SettingsBuilder::from_environment(Some("hashicorp+kv2"), lookup).unwrap_err(), "access denied");
    /// ```
    ///
    /// # Errors
    /// The first error from `lookup`. Invalid settings are reported by [`Builder::build`].
    #[cfg_attr(not(semver_checks), doc(hidden))]
    pub fn from_environment<E>(
        provider: Option<&str>,
        lookup: impl Fn(&str) -> Result<Option<String>, E>,
    ) -> Result<Self, E> {
        match provider.map_or(Ok(Provider::OpenBao), str::parse) {
            Ok(provider) => Self::try_from_lookup(provider, lookup),
            Err(unknown) => Ok(Self::new(Provider::OpenBao).try_set(|_| Err(unknown.with_advice(PROVIDER_ADVICE)))),
        }
    }

    /// Records whether the `lookup` read an environment. A binding's constructor passes `false`, so that an error
    /// doesn't report a variable as unset when it was never read.
    #[doc(hidden)]
    pub fn has_environment(self, has_environment: bool) -> Self {
        self.try_set(|draft| {
            draft.has_environment = has_environment;
            Ok(())
        })
    }

    /// Sets an option by name; `docs/settings.md` in the repository lists them. `value` has the same syntax as an
    /// environment variable. For lists, use [`urls`](Self::urls) and [`allowed_mounts`](Self::allowed_mounts). Set a
    /// certificate before its key.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::{config::Settings, uri::Provider};
    ///
    /// let builder = Settings::builder(Provider::OpenBao).option("timeout", "2.5").option("proxy", "http://proxy:3128");
    /// ```
    pub fn option(self, name: &str, value: &str) -> Self {
        self.options([(name, value.to_owned())])
    }

    /// Sets several options in order, like [`option`](Self::option). All values are zeroized, including those that are
    /// skipped because an earlier option was invalid.
    pub fn options(self, options: impl IntoIterator<Item = (impl AsRef<str>, String)>) -> Self {
        options.into_iter().fold(self, |builder, (name, value)| {
            let raw = RawSetting { key: name.as_ref().to_owned(), value: Zeroizing::new(value) };
            builder.try_set(|draft| draft.put_option(name.as_ref(), raw))
        })
    }
}
