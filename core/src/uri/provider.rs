//! The providers: the part of a URI before `://`.

use std::fmt;
use std::str::FromStr;

use super::{Engine, KV1_ADVICE, Kv1Uri, excerpt};
use crate::error::{Code, Error, Result};

/// The kind of server that stores a secret, and its engine.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::uri::Provider;
///
/// # fn main() -> baokit_core::Result<()> {
/// assert_eq!("OpenBao+KV2".parse::<Provider>()?.as_str(), "openbao+kv2");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Provider {
    /// `openbao+kv2`: OpenBao's KV engine, version 2.
    OpenBao,
    /// `hashicorp+kv2`: HashiCorp Vault, which uses the same wire protocol.
    HashiCorp,
    /// `yaml`: a file, for development only.
    Yaml,
}

impl Provider {
    const ALL: [Self; 3] = [Self::OpenBao, Self::HashiCorp, Self::Yaml];

    /// The canonical name, such as `openbao+kv2`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        self.prefix().strip_suffix("://").unwrap_or_default()
    }

    /// The start of this provider's canonical URIs, such as `openbao+kv2://`.
    pub(super) const fn prefix(self) -> &'static str {
        match self {
            Self::OpenBao => "openbao+kv2://",
            Self::HashiCorp => "hashicorp+kv2://",
            Self::Yaml => "yaml://",
        }
    }

    /// Splits off the provider and returns what follows `://`.
    pub(super) fn split_scheme(text: &str) -> Result<(Self, &str)> {
        let exact = |provider: &Self| text.strip_prefix(provider.prefix()).map(|rest| (*provider, rest));
        if let Some(canonical) = Self::ALL.iter().find_map(exact) {
            return Ok(canonical);
        }
        for provider in Self::ALL {
            if let Some((head, rest)) = text.split_at_checked(provider.prefix().len())
                && is_same_scheme(head, provider.prefix())
            {
                return Ok((provider, rest));
            }
        }
        let error = unknown_provider_error(text);
        Err(match other_engine_advice(text) {
            Some(advice) => error.because("this operation needs a KVv2 secret").with_advice(advice),
            None => error,
        })
    }

    /// Returns the advice for a URI of this provider that was passed to a client for another one.
    pub(crate) const fn mismatch_advice(self) -> &'static str {
        match self {
            Self::OpenBao => "begin the URI with hashicorp+ instead, or use a client whose provider is openbao+kv2",
            Self::HashiCorp => "begin the URI with openbao+ instead, or use a client whose provider is hashicorp+kv2",
            Self::Yaml => "begin the URI with the client's provider; only a Secrets API reads yaml://",
        }
    }
}

/// Compares two schemes, ignoring case. A space matches `+`, because form decoders turn `+` into a space.
pub(super) fn is_same_scheme(given: &str, canonical: &str) -> bool {
    let pairs = given.bytes().zip(canonical.bytes());
    given.len() == canonical.len()
        && pairs
            .into_iter()
            .all(|(given, canonical)| given.to_ascii_lowercase() == canonical || (given == b' ' && canonical == b'+'))
}

/// Returns what to do with a URI of one of baokit's other engines, or `None` if its scheme is unknown.
fn other_engine_advice(text: &str) -> Option<&'static str> {
    if Kv1Uri::split(text).is_some() {
        return Some(KV1_ADVICE);
    }
    Some(match Engine::split_scheme(text)?.0 {
        Engine::Database | Engine::Lease => "get a role's credentials with lease or keep",
        Engine::Transit => "use the key with transit",
        Engine::Pki => "get a certificate with issue",
    })
}

/// Builds the error for an unknown provider. It quotes only the scheme, which isn't secret: the rest could be a token
/// passed by mistake.
fn unknown_provider_error(text: &str) -> Error {
    let Some((scheme, _)) = text.split_once("://") else {
        return Error::new(Code::InvalidUri).because("it must begin with provider://");
    };
    let scheme = if scheme.contains('+') { scheme.to_owned() } else { scheme.replacen(' ', "+", 1) };
    let legal = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'-' | b'.'));
    if legal {
        Error::new(Code::UnsupportedEngine).about(excerpt(&scheme))
    } else {
        Error::new(Code::InvalidUri).because("the text before :// isn't a provider")
    }
}

impl fmt::Display for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for Provider {
    type Err = Error;

    /// Parses the part before `://`, such as `openbao+kv2`, ignoring case.
    fn from_str(text: &str) -> Result<Self> {
        Self::ALL
            .into_iter()
            .find(|provider| is_same_scheme(text, provider.as_str()))
            .ok_or_else(|| unknown_provider_error(&format!("{text}://")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn from_str_accepts_only_provider_names() {
        for provider in Provider::ALL {
            assert_eq!(provider.as_str().to_uppercase().parse::<Provider>().unwrap(), provider);
        }
        let code = |text: &str| text.parse::<Provider>().unwrap_err().code();
        assert_eq!(code("openbao+kv1"), Code::UnsupportedEngine);
        assert_eq!(code("openbao+kv2://"), Code::UnsupportedEngine);
        assert_eq!(code(""), Code::InvalidUri);
    }
}
