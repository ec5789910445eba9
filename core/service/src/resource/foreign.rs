//! URIs of host-registered providers, such as `azure://vault/name?version=abc`.
//!
//! Mount and path follow the usual URI rules, so each secret has one canonical form and dot segments can't escape a
//! policy's prefix. The scheme must be exactly the registered name, and fragment and version can't contain escapes.
//! The provider defines the version format.

use baokit_core::uri::{MAX_LENGTH, Provider, SecretPrefix, SecretUri};
use baokit_core::{Code, Error, Result};

/// The scheme substituted while parsing, because it has no provider-specific rules.
const GENERIC_SCHEME: &str = "yaml://";

/// The canonical URI of a secret in a host-registered provider: lower-case scheme, one of the tenant's mounts, path,
/// `#fragment` and `?version=`, in that order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ForeignUri {
    text: String,
    scheme: usize,
    /// The end offset of the path; `#fragment` may follow.
    name: usize,
    /// The end offset of the reference; `?version=` may follow.
    reference: usize,
}

impl ForeignUri {
    /// Parses a URI. Returns `None` if its scheme is not in `providers`.
    pub(super) fn parse(text: &str, providers: &[String], version: Option<&str>) -> Result<Option<Self>> {
        let Some((scheme, names, tail)) = split(text, providers)? else { return Ok(None) };
        let names = SecretUri::parse(&format!("{GENERIC_SCHEME}{names}"))?;
        let (fragment, query) = match tail.split_at_checked(1) {
            None => (None, None),
            Some(("#", tail)) => {
                tail.split_once('?').map_or((Some(tail), None), |(left, right)| (Some(left), Some(right)))
            }
            Some((_, tail)) => {
                tail.split_once('#').map_or((None, Some(tail)), |(left, right)| (Some(right), Some(left)))
            }
        };
        let mut canonical = names.as_str().replacen(GENERIC_SCHEME, &format!("{scheme}://"), 1);
        let name = canonical.len();
        if let Some(fragment) = fragment {
            if !is_plain(fragment) {
                return Err(Error::new(Code::InvalidFragment));
            }
            canonical = format!("{canonical}#{fragment}");
        }
        let reference = canonical.len();
        if let Some(version) = one_version(query, version)? {
            canonical = format!("{canonical}?version={version}");
        }
        checked(canonical, &scheme, name, reference).map(Some)
    }

    /// Like `parse`, but for a prefix. The result ends in a single slash.
    pub(super) fn parse_prefix(text: &str, providers: &[String]) -> Result<Option<Self>> {
        let Some((scheme, names, tail)) = split(text, providers)? else { return Ok(None) };
        match tail.chars().next() {
            Some('#') => return Err(Error::new(Code::FragmentNotAllowed)),
            Some(_) => return Err(Error::new(Code::VersionNotAllowed)),
            None => {}
        }
        let names = SecretPrefix::parse(&format!("{GENERIC_SCHEME}{names}"))?;
        let canonical = names.as_str().replacen(GENERIC_SCHEME, &format!("{scheme}://"), 1);
        let end = canonical.len();
        checked(canonical, &scheme, end, end).map(Some)
    }

    /// Returns the canonical URI.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the lower-case scheme.
    #[must_use]
    pub fn scheme(&self) -> &str {
        self.text.get(..self.scheme).unwrap_or_default()
    }

    /// Returns the mount and path, without decoding them.
    pub(super) fn names(&self) -> &str {
        self.text.get(self.scheme + "://".len()..self.name).unwrap_or_default()
    }

    /// Splits off the last path segment. The rest is the mount, which may have several segments.
    pub(crate) fn mount_and_name(&self) -> (&str, &str) {
        self.names().rsplit_once('/').unwrap_or_default()
    }

    /// Returns `true` if the URI has a fragment.
    #[must_use]
    pub fn has_fragment(&self) -> bool {
        self.name < self.reference
    }

    /// Returns the URI without its fragment.
    #[must_use]
    pub fn whole(&self) -> Self {
        let (name, version) = (self.text.get(..self.name), self.text.get(self.reference..));
        let text = [name.unwrap_or_default(), version.unwrap_or_default()].concat();
        Self { text, reference: self.name, ..*self }
    }

    /// Returns the URI without its version.
    #[must_use]
    pub fn reference(&self) -> &str {
        self.text.get(..self.reference).unwrap_or_default()
    }

    /// Returns the pinned version in the provider's own syntax, or `None` if the URI has no version.
    #[must_use]
    pub fn version(&self) -> Option<&str> {
        self.text.get(self.reference..).and_then(|query| query.strip_prefix("?version="))
    }
}

/// Splits the URI of a registered provider into its scheme, its mount and path, and the rest. Returns `None` for any
/// other scheme, for `yaml`, which uses the built-in syntax, and for `file`, which would bypass the file allowlist.
fn split<'a>(text: &'a str, providers: &[String]) -> Result<Option<(String, &'a str, &'a str)>> {
    let Some((scheme, rest)) = text.split_once("://") else { return Ok(None) };
    let scheme = scheme.to_ascii_lowercase();
    // Match the scheme exactly: allowing an engine suffix would give a secret a second name.
    if scheme == Provider::Yaml.as_str() || scheme == "file" || !providers.contains(&scheme) {
        return Ok(None);
    }
    let end = rest.find(['#', '?']).unwrap_or(rest.len());
    let (names, tail) = rest.split_at_checked(end).unwrap_or((rest, ""));
    Ok(Some((scheme, names, tail)))
}

/// Returns the version from either the URI's query or the parameter. Giving both is an error.
fn one_version<'a>(query: Option<&'a str>, parameter: Option<&'a str>) -> Result<Option<&'a str>> {
    let ambiguous = |reason| Error::new(Code::AmbiguousQuery).because(reason);
    let pinned = match query.map(|query| query.strip_prefix("version=")) {
        None => None,
        Some(None) => return Err(ambiguous("the only query key is version")),
        Some(version) => version,
    };
    let version = match (pinned, parameter) {
        (Some(_), Some(_)) => return Err(ambiguous("the version is given in the URI and as a parameter")),
        (pinned, parameter) => pinned.or(parameter),
    };
    match version {
        Some(version) if version.contains(['&', '=']) => Err(ambiguous("the only query key is version")),
        Some(version) if !is_plain(version) => Err(Error::new(Code::InvalidVersion)),
        version => Ok(version),
    }
}

/// Returns `true` if `text` is non-empty visible ASCII without `#`, `?` or `%`. Escapes would give a secret two names
/// in a provider that decodes them.
fn is_plain(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic() && !matches!(byte, b'#' | b'?' | b'%'))
}

fn checked(text: String, scheme: &str, name: usize, reference: usize) -> Result<ForeignUri> {
    if text.len() > MAX_LENGTH {
        return Err(Error::new(Code::UriTooLong));
    }
    Ok(ForeignUri { text, scheme: scheme.len(), name, reference })
}
