//! The HTTP proxy setting.

use std::fmt;

use secrecy::SecretString;

use super::origin::Origin;
use crate::error::{Code, Error, Reason, Result};

/// An HTTP proxy for all requests to the nodes, except those to a socket. `Debug` omits its credentials.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::Proxy;
///
/// # fn main() -> baokit_core::Result<()> {
/// let proxy = Proxy::parse("http://user:password@proxy.example:3128")?;
/// assert_eq!(format!("{proxy:?}"), "Proxy(http://proxy.example:3128)");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Proxy {
    address: Origin,
    url: SecretString,
}

impl Proxy {
    /// Parses `http://host:port` or `https://host:port`, with an optional `user:password@` before the host. The scheme
    /// defaults to `http`.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] if the URL is invalid. The error doesn't include the input.
    pub fn parse(text: &str) -> Result<Self> {
        let invalid_proxy = || {
            Error::new(Code::InvalidSetting)
                .because("a proxy must be http://host:port or http://user:password@host:port")
        };
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        // Split at the last `@`, since a password may contain one. `userinfo` includes that `@`, or is empty.
        let (userinfo, host) = match rest.rsplit_once('@') {
            Some((_, host)) => rest.split_at(rest.len() - host.len()),
            None => ("", rest),
        };
        let address = Origin::parse(&format!("{scheme}://{host}"))
            .map_err(|error| if error.has_reason(&Reason::BareIpv6) { error } else { invalid_proxy() })?;
        // In `http://user:pa/ss@host`, a URL parser ends the authority at the `/` and takes `user` for the host. So
        // `/`, `?` and `#` must be percent-encoded in the credentials.
        let is_escaped = userinfo.bytes().all(|byte| byte.is_ascii_graphic() && !b"/?#".contains(&byte));
        if !is_escaped || address.socket().is_some() || !address.prefix().is_empty() {
            return Err(invalid_proxy());
        }
        let url = address.as_str().replacen("://", &format!("://{userinfo}"), 1);
        Ok(Self { address, url: url.into() })
    }

    /// Returns the scheme, host and port.
    #[must_use]
    pub fn address(&self) -> &Origin {
        &self.address
    }

    /// Returns the full URL, including any credentials, for the host's HTTP library.
    #[must_use]
    pub fn url(&self) -> &SecretString {
        &self.url
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({})", self.address)
    }
}
