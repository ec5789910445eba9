//! A resource as a request names it, before the tenant guard has admitted it.

use baokit_core::uri::path::Mount;
use baokit_core::uri::{Provider, SecretRef};

use super::{ForeignUri, Resource, ResourceGuard, pinned, prefix_uri};
use crate::error::Result;

/// A URI, pointer or prefix, with its `mount` and `version` parameters.
#[derive(Clone, Copy)]
pub(crate) struct Requested<'a> {
    pub text: &'a str,
    pub mount: Option<&'a str>,
    pub version: Option<&'a str>,
    /// If `text` is a prefix, the provider to use if it names none.
    pub prefix_of: Option<Provider>,
}

impl<'a> Requested<'a> {
    pub fn secret(text: &'a str) -> Self {
        Self { text, mount: None, version: None, prefix_of: None }
    }
}

impl ResourceGuard {
    /// Parses and checks a secret or prefix.
    pub fn admit(&self, Requested { text, mount, version, prefix_of }: Requested<'_>) -> Result<Resource> {
        let resource = match prefix_of {
            Some(provider) => self.prefix(provider, text, mount),
            None => self.secret(text, mount, version),
        }?;
        self.check_limit(&resource).map(|()| resource)
    }

    /// Returns the canonical form of a denied resource for the audit, or `None` if it is also malformed.
    pub fn canonical(&self, Requested { text, mount, version, prefix_of }: Requested<'_>) -> Option<String> {
        if let Some(provider) = prefix_of {
            return self.canonical_prefix(provider, text, mount).ok();
        }
        if let Some(foreign) = ForeignUri::parse(text, &self.providers, version).ok()? {
            return Some(foreign.as_str().to_owned());
        }
        match self.parsing().mount(mount).parse_ref(text).ok()? {
            SecretRef::Pointer(pointer) => Some(pointer.as_str().to_owned()),
            SecretRef::Uri(uri) => Some(pinned(uri, version).ok()?.as_str().to_owned()),
            _ => None,
        }
    }

    fn canonical_prefix(&self, provider: Provider, text: &str, mount: Option<&str>) -> Result<String> {
        if let Some(foreign) = ForeignUri::parse_prefix(text, &self.providers)? {
            return Ok(foreign.as_str().to_owned());
        }
        let prefix = match mount {
            Some(mount) if !text.contains("://") => {
                self.parsing().parse_prefix(&prefix_uri(provider, &Mount::parse(mount)?, text))?
            }
            mount => self.parsing().mount(mount).parse_prefix(text)?,
        };
        Ok(prefix.as_str().to_owned())
    }
}
