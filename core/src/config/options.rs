//! Options: settings as another language hands them over, by name and in types that every language has.

use std::cell::RefCell;

use zeroize::Zeroizing;

use super::builder::Builder;
use super::lookup::RawSetting;
use super::parse;
use crate::error::Result;
use crate::uri::Provider;

/// The settings of a client as the bindings for other languages take them. What is left out comes from the environment,
/// or has its default. Limits are those of [`crate::config`]; errors name the field.
///
/// A number is an `f64`, the one type of numbers that all languages have. There is no `Debug`, since
/// it would show credentials.
#[derive(Clone, Default)]
pub struct Options {
    /// `openbao+kv2`, which is the default, or `hashicorp+kv2`.
    pub provider: Option<String>,
    /// The node, or a load balancer: `https://host:port`.
    pub url: Option<String>,
    /// The nodes of one cluster, in place of `url`.
    pub urls: Option<Vec<String>>,
    /// A token that somebody else obtained.
    pub token: Option<String>,
    /// AppRole's role id, which wins over a token and needs `secret_id`.
    pub role_id: Option<String>,
    /// AppRole's secret id, which needs `role_id`.
    pub secret_id: Option<String>,
    /// The namespace; the root namespace by default.
    pub namespace: Option<String>,
    /// The private CA, as PEM text.
    pub ca_pem: Option<String>,
    /// The certificate that the client shows, as PEM text. Without `client_key_pem`, it must contain the key too.
    pub client_certificate_pem: Option<String>,
    /// The key of that certificate, as PEM text.
    pub client_key_pem: Option<String>,
    /// Whether the nodes' certificates are verified.
    pub verify_tls: Option<bool>,
    /// The deadline of a whole operation, in seconds.
    pub timeout: Option<f64>,
    /// How long before its end a token is renewed, in seconds.
    pub renewal_threshold: Option<f64>,
    /// How many idle connections are kept for each node; a whole number.
    pub pool_size: Option<f64>,
    /// How many operations may be in flight at once; a whole number.
    pub max_concurrent: Option<f64>,
    /// The tenant that errors name.
    pub tenant_id: Option<String>,
    /// The mounts that URIs may name.
    pub allowed_mounts: Option<Vec<String>>,
    /// Whether URIs are read leniently.
    pub accept_legacy: Option<bool>,
}

/// The names that [`Builder::option`] accepted in version 0.2, besides the fields of [`Options`]. Like that struct, this
/// list doesn't grow; the repository's page `docs/settings.md` has all options.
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
    /// The settings that a lookup finds, completed and overruled by options. A binding without an environment passes a
    /// lookup that finds nothing.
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
    /// The first error of the lookup. What is illegal is reported by [`Builder::build`].
    pub fn from_options<E>(options: Options, lookup: impl Fn(&str) -> Result<Option<String>, E>) -> Result<Self, E> {
        let whole = |number: Option<f64>| number.map(|number| number.to_string());
        let flag = |flag: Option<bool>| flag.map(|flag| flag.to_string());
        let texts = [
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
        let texts = texts.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let mut builder = Self::from_environment(options.provider.as_deref(), lookup)?.options(texts);
        if let Some(urls) = options.urls {
            builder = builder.urls(urls);
        }
        if let Some(mounts) = options.allowed_mounts {
            builder = builder.allowed_mounts(mounts);
        }
        Ok(builder)
    }

    /// The settings that a lookup finds, which may fail. The provider is given by its name, and is OpenBao by default.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::config::SettingsBuilder;
    ///
    /// let lookup = |key: &str| if key == "VAULT_TOKEN" { Err("it may not be read") } else { Ok(None) };
    /// assert_eq!(SettingsBuilder::from_environment(Some("hashicorp+kv2"), lookup).unwrap_err(), "it may not be read");
    /// ```
    ///
    /// # Errors
    /// The first error of the lookup. What is illegal is reported by [`Builder::build`].
    pub fn from_environment<E>(
        provider: Option<&str>,
        lookup: impl Fn(&str) -> Result<Option<String>, E>,
    ) -> Result<Self, E> {
        let failure = RefCell::new(None);
        let lookup = |key: &str| {
            lookup(key).unwrap_or_else(|error| {
                failure.borrow_mut().get_or_insert(error);
                None
            })
        };
        let builder = match provider.map_or(Ok(Provider::OpenBao), str::parse) {
            Ok(provider) => Self::from_lookup(provider, lookup),
            Err(unknown) => Self::new(Provider::OpenBao).attempt(|_| Err(unknown)),
        };
        failure.into_inner().map_or(Ok(builder), Err)
    }

    /// Sets an option by its name; the repository's page `docs/settings.md` lists them. The value is written as in
    /// an environment. Lists are set by [`urls`](Self::urls) and [`allowed_mounts`](Self::allowed_mounts); a
    /// certificate is set before its key.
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

    /// Sets several options in order, like [`option`](Self::option). All values are wiped, even after an invalid one.
    pub fn options(self, options: impl IntoIterator<Item = (impl AsRef<str>, String)>) -> Self {
        options.into_iter().fold(self, |builder, (name, value)| {
            let raw = RawSetting { key: name.as_ref().to_owned(), value: Zeroizing::new(value) };
            builder.attempt(|draft| draft.put_option(name.as_ref(), raw))
        })
    }
}
