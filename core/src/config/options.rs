//! Options: settings as the bindings pass them, by name and as strings.

use zeroize::Zeroizing;

use super::builder::Builder;
use super::draft::PROVIDER_ADVICE;
use super::lookup::RawSetting;
use crate::error::Result;
use crate::uri::Provider;

impl<T> Builder<T> {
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
    #[doc(hidden)]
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
